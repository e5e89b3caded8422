//! Decides whether a message is accepted, its sender waits, or a slow subscriber loses messages.
//!
//! The more of `MemoryLimits::max_len` is in use, the fewer messages are accepted:
//!
//! | in use, up to | accepted |
//! |---|---|
//! | 1/2 (the pool) | any message |
//! | 3/4 | messages for an exclusive queue, or for an empty queue with a consumer |
//! | all | messages that fit into their queue's share |
//!
//! A client that fills queues therefore stops at half of the memory, and other traffic continues.
//!
//! Only exclusive queues (topic subscriptions and reply queues) drop messages, and only if the client
//! is the cause of the backlog. When the broker's own delivery lags, the sender waits.

use alloc::collections::{BTreeMap, BTreeSet};

use stomp_proto::SharedStr;
use stomp_proto::server::ErrorResponse;
use tokio::time::Instant;
use tracing::warn;

use super::Core;
use crate::backend::memory::queue::{Queue, QueueId, SessionId};
use crate::backend::memory::refusal;

/// The queues of slow subscribers, each with the size to cut it to after a message is added.
pub(super) type Trims = BTreeMap<QueueId, usize>;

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
    queue: SharedStr,
    bytes: usize,
    /// The bytes that the whole request adds to the memory in use.
    total: usize,
    cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Lag,
    QueueSize,
    Pool,
    PoolForConsumers,
    Unacknowledged,
}

/// Whether a sender waits for delivery that lags although there is memory for its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::backend::memory) enum Pacing {
    On,
    /// The sender has waited long enough. Lag alone must never end its session.
    Off,
}

enum Decision {
    Accept,
    TrimTo(usize),
    Wait(Cause),
}

impl Core {
    /// Decides on a request that adds `total` bytes to the memory in use. Fails if it can never fit.
    pub(super) fn admit<'a>(
        &self,
        total: usize,
        demands: impl Iterator<Item = Demand<'a>>,
        pacing: Pacing,
    ) -> Result<Admission, ErrorResponse> {
        let (mut trims, mut shortage) = (Trims::new(), None);
        for demand in demands {
            if total > self.limits.pool() && demand.bytes > self.limits.share() {
                return Err(refusal::too_large(demand.name, &self.limits));
            }
            match self.decide(total, demand, pacing) {
                Decision::Accept => {}
                Decision::TrimTo(bytes) => trims.extend(demand.queue.map(|it| (it.id, bytes))),
                Decision::Wait(cause) => shortage = Some((demand, cause)),
            }
        }
        Ok(shortage.map_or(Admission::Accept(trims), |(Demand { name, bytes, .. }, cause)| {
            Admission::Wait(Shortage { queue: SharedStr::new(name), bytes, total, cause })
        }))
    }

    fn decide(&self, total: usize, demand: Demand<'_>, pacing: Pacing) -> Decision {
        let limits = &self.limits;
        let (in_use, len) = (self.usage.bytes() + total, demand.queue.map_or(0, Queue::bytes));
        let share = || if in_use <= limits.max_len { limits.share() } else { 0 };
        let is_consumed = |it: &Queue| it.owner.is_some() || (len == 0 && it.has_credit());
        let cause = if len > 0 && len >= limits.max_queue_len {
            Some(Cause::QueueSize)
        } else if in_use <= limits.pool() || len + demand.bytes <= share() {
            None
        } else if let Some(queue) = demand.queue.filter(|queue| is_consumed(queue)) {
            // Delivered messages cannot be dropped, so each subscriber gets only a fraction of what is free.
            let is_hoarding =
                |free| len - queue.ready_bytes() > free / 16 && !self.is_blocked(queue);
            match limits.pool_for_consumers().checked_sub(in_use) {
                Some(free) => is_hoarding(free).then_some(Cause::Unacknowledged),
                None => Some(Cause::PoolForConsumers),
            }
        } else {
            Some(Cause::Pool)
        };
        if let Some(queue) = demand.queue.filter(|queue| queue.owner.is_some()) {
            let is_pool_full = in_use > limits.pool();
            let is_far_behind =
                cause == Some(Cause::QueueSize) || (is_pool_full && len > limits.max_backlog());
            let is_stalled = cause.is_some() && queue.is_stalled();
            if is_stalled || (is_far_behind && self.is_blocked(queue)) {
                let max = limits.max_queue_len;
                return Decision::TrimTo(if is_pool_full { max.min(share()) } else { max });
            }
            let is_lagging = queue.ready_bytes() > limits.max_lag() && !self.is_blocked(queue);
            if is_lagging && pacing == Pacing::On {
                return Decision::Wait(Cause::Lag);
            }
        }
        cause.map_or(Decision::Accept, Decision::Wait)
    }

    /// Whether the subscriber of an exclusive queue has a full outbox or an exhausted prefetch.
    fn is_blocked(&self, queue: &Queue) -> bool {
        let owner = queue.owner.and_then(|owner| self.sessions.get(&owner));
        owner.is_none_or(|owner| owner.is_congested) || !queue.has_credit()
    }

    /// Whether an exclusive queue holds messages and only its client can reduce them.
    fn waits_for_client(&self, queue: &Queue) -> bool {
        let Some(owner) = queue.owner.and_then(|owner| self.sessions.get(&owner)) else {
            return false;
        };
        let is_all_sent = || queue.ready_bytes() == 0 && !owner.mailbox.has_message_from(queue.id);
        queue.bytes() > 0 && (self.is_blocked(queue) || is_all_sent())
    }

    /// Marks the subscribers that do not keep up while `sender` waits, so that they cannot make it
    /// time out. If the sender lacks memory, their backlog is dropped.
    pub(in crate::backend::memory) fn check_for_stalls(&mut self, sender: SessionId, now: Instant) {
        let Some(shortage) = self.shortage(sender) else { return };
        let needs_memory = shortage.cause == Cause::PoolForConsumers;
        let is_exclusive = self.queue_named(&shortage.queue).is_some_and(|it| it.owner.is_some());
        if !needs_memory && (!is_exclusive || shortage.cause == Cause::Lag) {
            return;
        }
        // Several senders may wait, and a subscriber gets a full interval to make progress.
        let is_due =
            self.last_stall_check.is_none_or(|last| now >= last + self.limits.stall_check());
        if is_due {
            self.last_stall_check = Some(now);
        }
        let quiet = self.queues.values().filter(|queue| self.waits_for_client(queue));
        for id in quiet.map(|queue| queue.id).collect::<Vec<_>>() {
            let Some(queue) = self.queues.get_mut(&id) else { continue };
            if is_due {
                queue.check_activity();
            }
            if needs_memory && queue.is_stalled() {
                self.trim(id, self.limits.share());
            }
        }
        self.wake_senders();
    }

    /// Drops the oldest undelivered messages of an exclusive queue until it holds at most `bytes`.
    pub(super) fn trim(&mut self, id: QueueId, bytes: usize) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        if queue.shrink_to(bytes, &mut self.usage) {
            let owner = queue.owner.and_then(|owner| self.sessions.get(&owner));
            warn!(
                session = owner.map(|owner| &owner.name),
                queue = %queue.name,
                "slow consumer: its oldest messages are dropped; see --max-queue-size and --memory"
            );
        }
    }

    /// Records what a sender waits for. If it was already waiting, it keeps its position.
    pub(super) fn wait(&mut self, sender: SessionId, shortage: Shortage) {
        match self.waiting.iter_mut().find(|(id, _)| *id == sender) {
            Some((_, previous)) => *previous = shortage,
            None => return self.waiting.push((sender, shortage)),
        }
        // It may have been woken for a queue that the next sender can use.
        self.wake_senders();
    }

    pub(super) fn end_wait(&mut self, sender: SessionId) {
        self.waiting.retain(|(id, _)| *id != sender);
    }

    fn shortage(&self, sender: SessionId) -> Option<&Shortage> {
        self.waiting.iter().find(|(id, _)| *id == sender).map(|(_, shortage)| shortage)
    }

    /// Wakes, for each queue, the longest-waiting sender whose message now fits. Its retry wakes the
    /// next one. If all were woken at once, the same one would win every time and the others would
    /// time out.
    pub(super) fn wake_senders(&self) {
        let mut served = BTreeSet::new();
        for (sender, Shortage { queue, bytes, total, .. }) in &self.waiting {
            if served.contains(queue.as_str()) {
                continue;
            }
            let demand = Demand { name: queue, queue: self.queue_named(queue), bytes: *bytes };
            let must_wait = matches!(self.decide(*total, demand, Pacing::On), Decision::Wait(_));
            if let Some(sender) = self.sessions.get(sender).filter(|_| !must_wait) {
                sender.wake.notify_one();
                served.insert(queue.as_str());
            }
        }
    }

    /// Returns the ERROR for a sender that cannot wait any longer.
    pub(in crate::backend::memory) fn timeout_error(&self, sender: SessionId) -> ErrorResponse {
        let error = ErrorResponse::new("queue is full");
        let Some(Shortage { queue, cause, .. }) = self.shortage(sender) else { return error };
        let limits = &self.limits;
        let reason = match cause {
            Cause::Lag => "is still delivering earlier messages".to_owned(),
            Cause::QueueSize => format!(
                "has reached its limit of {} bytes (--max-queue-size)",
                limits.max_queue_len
            ),
            Cause::Pool | Cause::PoolForConsumers | Cause::Unacknowledged => format!(
                "gets no more memory while all queues together hold {} of {} bytes (--memory)",
                self.usage.bytes(),
                limits.max_len
            ),
        };
        error.explanation(format!(
            "queue '{queue}' {reason}\na SEND waits at most {:?} (--request-timeout)\n",
            limits.max_wait
        ))
    }
}
