//! A queue, which keeps messages in order and assigns them to its consumers in turn.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;

use stomp_proto::SharedStr;
use stomp_proto::destination::{ConsumerTag, QueueFlags};
use stomp_proto::frame::AckMode;

use super::message::{Attempt, MemoryUsage, Message};
use crate::backend::interface::{Outcome, QueueRecord};

/// Identifies a queue. Ids are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueueId(pub(super) u64);

/// Identifies a session within the backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SessionId(pub(super) u64);

/// The sequence number of a message in its queue.
type Position = u64;

/// The number of entries below which a queue does not shrink its buffer.
const SPARE: usize = 16;

/// Identifies a delivery of the in-memory backend.
#[derive(Clone, Copy, Debug)]
pub struct Token {
    pub(super) queue: QueueId,
    position: Position,
}

#[derive(Debug)]
pub(super) struct Queue {
    pub(super) id: QueueId,
    pub(super) name: SharedStr,
    pub(super) flags: QueueFlags,
    /// The session that owns the queue, if it is exclusive.
    pub(super) owner: Option<SessionId>,
    /// Messages that have never been assigned.
    fresh: VecDeque<Entry>,
    /// Requeued messages. All are older than those that were never assigned.
    returned: BTreeMap<Position, Entry>,
    /// Assigned messages, each with the number of its consumer's [`Slot`].
    unsettled: BTreeMap<Position, (Entry, u64)>,
    /// The next message position or slot number.
    next: u64,
    bytes: usize,
    /// The size in bytes of the messages that are not assigned to a consumer.
    ready_bytes: usize,
    /// The number of messages dropped because the subscriber was too slow.
    pub(super) dropped: u64,
    activity: Activity,
    /// The queue's consumers, in round-robin order.
    consumers: VecDeque<Slot>,
}

/// Whether the subscriber of an exclusive queue keeps up while senders wait.
///
/// To become active again it must consume as many messages as it held when it was first checked. An
/// occasional ACK is not enough, or it would set the pace of its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    Active,
    /// The subscriber has this many messages left to consume before the next check.
    Watched(usize),
    /// The subscriber was too slow at the last check, and has this many messages left to consume.
    Stalled(usize),
}

impl Activity {
    fn after_consuming(self) -> Self {
        match self {
            Self::Watched(left @ 2..) => Self::Watched(left - 1),
            Self::Stalled(left @ 2..) => Self::Stalled(left - 1),
            _ => Self::Active,
        }
    }
}

/// Identifies a consumer across sessions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Consumer {
    pub(super) session: SessionId,
    pub(super) tag: ConsumerTag,
}

#[derive(Debug)]
struct Entry {
    position: Position,
    message: Arc<Message>,
    attempt: Attempt,
}

#[derive(Debug)]
struct Slot {
    number: u64,
    consumer: Consumer,
    /// The maximum number of unsettled deliveries.
    credit: usize,
    mode: AckMode,
    unsettled: usize,
}

/// A message that has been assigned to a consumer.
#[derive(Debug)]
pub(super) struct Assignment {
    pub(super) consumer: Consumer,
    pub(super) token: Token,
    pub(super) message: Arc<Message>,
    pub(super) attempt: Attempt,
}

impl Queue {
    pub(super) fn new(
        id: QueueId,
        name: SharedStr,
        flags: QueueFlags,
        owner: Option<SessionId>,
    ) -> Self {
        Self {
            id,
            name,
            flags,
            owner,
            fresh: VecDeque::new(),
            returned: BTreeMap::new(),
            unsettled: BTreeMap::new(),
            next: 0,
            bytes: 0,
            ready_bytes: 0,
            dropped: 0,
            activity: Activity::Active,
            consumers: VecDeque::new(),
        }
    }

    pub(super) fn record(&self) -> QueueRecord {
        QueueRecord {
            name: self.name.as_str().to_owned(),
            ready: self.fresh.len() + self.returned.len(),
            unacknowledged: self.unsettled.len(),
            bytes: self.bytes,
            consumers: self.consumers.len(),
        }
    }

    /// Returns the size of all messages, unsettled ones included.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn ready_bytes(&self) -> usize {
        self.ready_bytes
    }

    /// Whether some consumer can receive more without an ACK from its client.
    pub(super) fn has_credit(&self) -> bool {
        self.consumers.iter().any(|slot| slot.mode == AckMode::Auto || slot.unsettled < slot.credit)
    }

    pub(super) fn is_stalled(&self) -> bool {
        matches!(self.activity, Activity::Stalled(_))
    }

    /// Records that a periodic check found the queue waiting for its client.
    pub(super) fn check_activity(&mut self) {
        self.activity = match self.activity {
            Activity::Active => Activity::Watched(self.unsettled.len()),
            Activity::Watched(left) | Activity::Stalled(left) => Activity::Stalled(left),
        };
    }

    pub(super) fn push(&mut self, message: Arc<Message>, usage: &mut MemoryUsage) {
        self.bytes += message.bytes();
        self.ready_bytes += message.bytes();
        usage.add(&message);
        self.fresh.push_back(Entry { position: self.next, message, attempt: Attempt::First });
        self.next += 1;
    }

    /// Removes the oldest unassigned message.
    fn pop(&mut self) -> Option<Entry> {
        if self.fresh.capacity() > SPARE.max(4 * self.fresh.len()) {
            self.fresh.shrink_to(2 * self.fresh.len());
        }
        let returned = self.returned.pop_first().map(|(_, entry)| entry);
        let entry = returned.or_else(|| self.fresh.pop_front())?;
        self.ready_bytes -= entry.message.bytes();
        Some(entry)
    }

    /// Iterates over all messages, unsettled ones included.
    pub(super) fn messages(&self) -> impl Iterator<Item = &Message> {
        let unsettled = self.unsettled.values().map(|(entry, _)| entry);
        self.fresh
            .iter()
            .chain(self.returned.values())
            .chain(unsettled)
            .map(|entry| &*entry.message)
    }

    /// Drops the oldest unassigned messages down to `bytes`. Returns whether this was the queue's
    /// first drop.
    pub(super) fn shrink_to(&mut self, bytes: usize, usage: &mut MemoryUsage) -> bool {
        let had_dropped = self.dropped > 0;
        while self.bytes > bytes {
            let Some(entry) = self.pop() else { break };
            usage.remove(&entry.message);
            self.bytes -= entry.message.bytes();
            self.dropped += 1;
        }
        !had_dropped && self.dropped > 0
    }

    /// Assigns the next message to the next consumer that has credit and whose session passes
    /// `may_have`.
    pub(super) fn assign(
        &mut self,
        mut may_have: impl FnMut(SessionId) -> bool,
    ) -> Option<Assignment> {
        if self.fresh.is_empty() && self.returned.is_empty() {
            return None;
        }
        let is_free = |slot: &Slot| slot.unsettled < slot.credit && may_have(slot.consumer.session);
        let turn = self.consumers.iter().position(is_free)?;
        self.consumers.rotate_left(turn + 1);
        let entry = self.pop()?;
        let slot = self.consumers.back_mut()?;
        slot.unsettled += 1;
        let (position, message, attempt) = (entry.position, entry.message.clone(), entry.attempt);
        self.unsettled.insert(position, (entry, slot.number));
        let token = Token { queue: self.id, position };
        Some(Assignment { consumer: slot.consumer.clone(), token, message, attempt })
    }

    /// Settles a delivery. A requeued message keeps its position, and a removed one is returned.
    pub(super) fn settle(
        &mut self,
        token: Token,
        outcome: Outcome,
        usage: &mut MemoryUsage,
    ) -> Option<Arc<Message>> {
        let (mut entry, number) = self.unsettled.remove(&token.position)?;
        if let Some(slot) = self.consumers.iter_mut().find(|slot| slot.number == number) {
            slot.unsettled -= 1;
        }
        match outcome {
            Outcome::Consumed | Outcome::Rejected => {
                self.bytes -= entry.message.bytes();
                usage.remove(&entry.message);
                self.activity = self.activity.after_consuming();
                return Some(entry.message);
            }
            Outcome::GivenBack => entry.attempt = Attempt::Redelivery,
            Outcome::Unsent => {}
        }
        self.ready_bytes += entry.message.bytes();
        self.returned.insert(entry.position, entry);
        None
    }

    pub(super) fn consume(&mut self, consumer: Consumer, credit: usize, mode: AckMode) {
        self.consumers.push_back(Slot { number: self.next, consumer, credit, mode, unsettled: 0 });
        self.next += 1;
    }

    /// Removes a consumer. Its deliveries remain unsettled.
    pub(super) fn cancel(&mut self, consumer: &Consumer) {
        self.consumers.retain(|slot| slot.consumer != *consumer);
    }

    /// Removes all consumers of a session.
    pub(super) fn cancel_all(&mut self, session: SessionId) {
        self.consumers.retain(|slot| slot.consumer.session != session);
    }

    pub(super) fn consumers(&self) -> impl Iterator<Item = &Consumer> {
        self.consumers.iter().map(|slot| &slot.consumer)
    }
}
