//! Decides whether a message is accepted, its sender waits, or a slow subscriber's queue overflows.
//!
//! The more of `MemoryLimits::max_len` is in use, the fewer messages are accepted:
//!
//! | in use, up to | accepted |
//! |---|---|
//! | 1/2 (the pool) | any message |
//! | 5/8 | a worker's messages for the queue that it consumes, a request whose turn has come, and dead letters from the pool |
//! | 3/4 | messages for an exclusive queue, or for an empty queue with a consumer |
//! | all | messages that fit into their queue's share, and dead letters from the pool that add nothing |
//!
//! [`Memory`](crate::backend::Memory#slow-subscribers) describes which queues overflow.

use alloc::collections::{BTreeMap, BTreeSet};
use core::cmp::Reverse;

use stomp_proto::SharedStr;

use super::Store;
use super::dead_letters::Replaced;
use crate::backend::memory::limits::MemoryLimits;
use crate::backend::memory::queue::{Queue, QueueId, SessionId};
use crate::backend::memory::refusal::{self, Refusal};

/// The queues of slow subscribers, each with the size to cut it to after a message is added.
pub(super) type Trims = BTreeMap<QueueId, usize>;

/// The session that made a request, and what the request has earned by waiting.
#[derive(Debug)]
pub(super) struct Sender {
    pub(super) session: SessionId,
    pub(super) pacing: Pacing,
    /// The full queues at which its turn has come. It does not wait for them again, because
    /// several busy queues never have capacity at the same moment.
    pub(super) turns: BTreeSet<QueueId>,
    /// Whether it takes the memory that a younger request would get otherwise.
    pub(super) has_memory_turn: bool,
    /// What its dead letters replace, as of its latest attempt.
    pub(super) replaced: Option<Replaced>,
    /// The queue that makes the request, if it dead-letters an expired message.
    pub(super) expired_in: Option<QueueId>,
}

impl Sender {
    pub(super) fn new(session: SessionId) -> Self {
        Self {
            session,
            pacing: Pacing::On,
            turns: BTreeSet::new(),
            has_memory_turn: false,
            replaced: None,
            expired_in: None,
        }
    }

    /// Returns the sender of a queue's expired messages. It has no timeout that could end its pacing.
    pub(super) fn of_expired(queue: QueueId) -> Self {
        Self { pacing: Pacing::Off, expired_in: Some(queue), ..Self::new(queue.own_session()) }
    }
}

/// Whether a sender waits for delivery that lags although there is memory for its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pacing {
    On,
    /// The sender has waited long enough. Lag alone must never end its session.
    Off,
}

/// The bytes that a request adds to one queue.
#[derive(Clone, Copy)]
pub(super) struct Demand<'a> {
    pub(super) name: &'a str,
    /// The target queue, or `None` if the request also declares it.
    pub(super) queue: Option<&'a Queue>,
    pub(super) bytes: usize,
}

pub(super) enum Admission {
    Accept(Trims),
    Wait(Shortage),
}

/// The capacity that a waiting sender needs.
#[derive(Debug)]
pub(super) struct Shortage {
    pub(super) queue: SharedStr,
    pub(super) bytes: usize,
    /// The bytes that the whole request adds to the memory in use.
    pub(super) total: usize,
    pub(super) cause: Cause,
    /// Whether the request may exceed the limit of the queue.
    pub(super) may_exceed: bool,
}

/// Why a request waits. If it has several causes, it waits for the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    Lag,
    /// The request fits when the memory in use is below this level.
    Memory(Reverse<usize>),
    QueueSize,
}

pub(super) enum Decision {
    Accept,
    TrimTo(usize),
    Wait(Cause),
}

impl Store {
    /// Decides on a request that adds `total` bytes to the memory in use. Fails if it can never fit.
    pub(super) fn admit<'a>(
        &self,
        sender: &Sender,
        total: usize,
        demands: impl Iterator<Item = Demand<'a>>,
    ) -> Result<Admission, Refusal> {
        let mut trims = Trims::new();
        let mut worst: Option<(Demand<'a>, Cause)> = None;
        for demand in demands {
            if self.can_never_fit(total, demand.bytes) {
                return Err(refusal::too_large(demand.name, &self.limits));
            }
            match self.decide(sender, total, demand) {
                Decision::Accept => {}
                Decision::TrimTo(bytes) => {
                    if let Some(queue) = demand.queue {
                        trims.insert(queue.id, bytes);
                    }
                }
                // Among equals the last one counts, because subscribers are woken in this order.
                Decision::Wait(cause) => {
                    if worst.is_none_or(|(_, worst)| cause >= worst) {
                        worst = Some((demand, cause));
                    }
                }
            }
        }
        let Some((Demand { name, queue, bytes }, cause)) = worst else {
            return Ok(Admission::Accept(trims));
        };
        let may_exceed = queue.is_some_and(|queue| self.may_exceed(sender, queue));
        let queue = SharedStr::new(name);
        Ok(Admission::Wait(Shortage { queue, bytes, total, cause, may_exceed }))
    }

    /// Whether a request of `total` bytes, which adds `bytes` to one of its queues, is too large even
    /// for an empty store.
    pub(super) fn can_never_fit(&self, total: usize, bytes: usize) -> bool {
        total > self.limits.pool() && bytes > self.limits.share()
    }

    pub(super) fn decide(&self, sender: &Sender, total: usize, demand: Demand<'_>) -> Decision {
        let limits = &self.limits;
        let in_use = self.usage.bytes() + total;
        let is_pool_full = in_use > limits.pool();
        let mut cause = None;
        if demand.queue.is_some_and(|queue| self.is_full_for(sender, queue)) {
            cause = Some(Cause::QueueSize);
        } else if is_pool_full {
            let ceiling = self.memory_ceiling(sender, total, demand);
            if in_use > ceiling {
                cause = Some(Cause::Memory(Reverse((ceiling + 1).saturating_sub(total))));
            }
        }
        if let Some(queue) = demand.queue.filter(|queue| queue.owner.is_some()) {
            let is_far_behind = cause == Some(Cause::QueueSize)
                || (is_pool_full && queue.bytes() > limits.max_backlog());
            let is_stalled = cause.is_some() && queue.is_stalled();
            if queue.has_gap() || is_stalled || (is_far_behind && self.is_blocked(queue)) {
                let share = if in_use <= limits.max_len { limits.share() } else { 0 };
                let max = limits.max_queue_len;
                return Decision::TrimTo(if is_pool_full { max.min(share) } else { max });
            }
            let is_lagging = queue.ready_bytes() > limits.max_lag() && !self.is_blocked(queue);
            if is_lagging && sender.pacing == Pacing::On {
                return Decision::Wait(Cause::Lag);
            }
        }
        cause.map_or(Decision::Accept, Decision::Wait)
    }

    fn may_exceed(&self, sender: &Sender, queue: &Queue) -> bool {
        // Otherwise two full queues that dead-letter to each other would wait forever.
        sender.expired_in.is_some()
            || sender.turns.contains(&queue.id)
            || self.allowances.may_exceed(sender.session, queue.id)
    }

    fn is_full_for(&self, sender: &Sender, queue: &Queue) -> bool {
        let len = queue.bytes();
        let max = self.limits.max_queue_len;
        len > 0 && len >= max && (len / 2 >= max || !self.may_exceed(sender, queue))
    }

    /// Returns the memory use up to which a demand is accepted. See the table above.
    fn memory_ceiling(&self, sender: &Sender, total: usize, demand: Demand<'_>) -> usize {
        let limits = &self.limits;
        let len = demand.queue.map_or(0, Queue::bytes);
        if len + demand.bytes <= limits.share() {
            return limits.max_len;
        }
        let is_from_pool = sender.replaced.is_some_and(|replaced| replaced.is_in_pool);
        if is_from_pool && total == 0 {
            return limits.max_len;
        }
        let is_worker =
            demand.queue.is_some_and(|queue| self.allowances.may_exceed(sender.session, queue.id));
        let mut ceiling = limits.pool();
        if is_worker || is_from_pool || sender.has_memory_turn {
            ceiling += limits.max_excess();
        }
        let Some(queue) = demand.queue else { return ceiling };
        if queue.owner.is_some() || (len == 0 && queue.consumers.have_credit()) {
            // Delivered messages cannot be dropped, so each subscriber gets only a fraction of what
            // is free.
            let delivered = if self.is_blocked(queue) { 0 } else { len - queue.ready_bytes() };
            let headroom = delivered.saturating_mul(16);
            ceiling = ceiling.max(limits.pool_for_consumers().saturating_sub(headroom));
        }
        ceiling
    }
}

impl Shortage {
    /// Returns the refusal of a sender that cannot wait any longer while `usage` bytes are in use.
    pub(super) fn timeout_error(&self, usage: usize, limits: &MemoryLimits) -> Refusal {
        let reason = match self.cause {
            Cause::Lag => "is still delivering earlier messages".to_owned(),
            Cause::QueueSize => format!(
                "has reached its limit of {} bytes (--max-queue-size)",
                limits.max_queue_len
            ),
            Cause::Memory(_) => format!(
                "gets no more memory while all queues together hold {usage} of {} bytes (--memory)",
                limits.max_len
            ),
        };
        let response = refusal::full().explanation(format!(
            "queue '{}' {reason}\na SEND waits at most {:?} (--request-timeout)\n",
            self.queue, limits.max_wait
        ));
        let warning = match self.cause {
            Cause::Lag => "a sender timed out while delivery lagged; see --request-timeout",
            Cause::QueueSize => {
                "a sender timed out at a full queue; see --max-queue-size and --request-timeout"
            }
            Cause::Memory(_) => {
                "a sender timed out waiting for memory; see --memory and --request-timeout"
            }
        };
        Refusal::Limit { response, queue: Box::from(&*self.queue), warning }
    }
}
