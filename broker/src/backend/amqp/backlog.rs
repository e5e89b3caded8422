//! Finds the queues for which RabbitMQ may be delaying a session's settlements.
//!
//! While a quorum queue has many of a channel's settlements to commit, the channel delays further
//! ones. `basic.cancel` sends them, but closing drops them. Cancelling has its own cost: it
//! activates the standby of a single-active-consumer queue, which can overtake the messages that
//! the session still holds. So a session that leaves cancels only where it has to.

use alloc::collections::{BTreeMap, BTreeSet};

use super::quorum::QueueName;
use super::step::Leftovers;

/// RabbitMQ's default `quorum_commands_soft_limit`. It delays nothing up to this many
/// uncommitted settlements per queue and channel.
const QUORUM_SOFT_LIMIT: usize = 32;

/// Counts the settlements of cancelled consumers, which share that limit with the active ones.
#[derive(Default)]
pub(super) struct Backlogs {
    /// The queues of the unsettled deliveries of cancelled consumers, by delivery tag.
    unsettled: BTreeMap<u64, QueueName>,
    /// For each queue with an active consumer, how many of those were settled while it had one.
    /// Earlier settlements are committed before a consumer starts.
    late: BTreeMap<QueueName, usize>,
}

impl Backlogs {
    pub(super) fn note_consume(&mut self, queue: &QueueName) {
        self.late.entry(queue.clone()).or_default();
    }

    /// Records that the session no longer consumes from a queue.
    pub(super) fn note_last_cancel(&mut self, queue: &QueueName) {
        self.late.remove(queue);
    }

    /// Records the unsettled deliveries of a cancelled consumer.
    pub(super) fn note_leftovers(&mut self, queue: &QueueName, leftovers: &Leftovers) {
        let tags = leftovers.unacked.keys().chain(leftovers.unsent.keys());
        self.unsettled.extend(tags.map(|tag| (*tag, queue.clone())));
    }

    pub(super) fn note_settlement(&mut self, tag: u64) {
        let Some(queue) = self.unsettled.remove(&tag) else { return };
        if let Some(late) = self.late.get_mut(&queue) {
            *late += 1;
        }
    }

    /// Returns the queues whose settlements RabbitMQ may be delaying, given the most that each active
    /// consumer can have uncommitted.
    ///
    /// Any queue may be a quorum queue that has not been recognised yet.
    pub(super) fn at_risk<'a>(
        &self,
        consumers: impl Iterator<Item = (&'a QueueName, usize)>,
    ) -> BTreeSet<QueueName> {
        let mut totals = self.late.clone();
        for (queue, uncommitted) in consumers {
            *totals.entry(queue.clone()).or_default() += uncommitted;
        }
        totals.retain(|_, total| *total > QUORUM_SOFT_LIMIT);
        totals.into_keys().collect()
    }
}
