//! The consumers of one queue, which take turns. Busy consumers add nothing to the cost of a turn.

use alloc::collections::{BTreeMap, BTreeSet};
use core::ops::Bound::{Excluded, Unbounded};

use stomp_proto::destination::ConsumerTag;
use stomp_proto::frame::AckMode;

use super::queue::{QueueId, SessionId};

/// Identifies a consumer. Ids are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConsumerId {
    pub(super) queue: QueueId,
    pub(super) number: u64,
}

#[derive(Debug)]
pub(super) struct Consumer {
    pub(super) id: ConsumerId,
    pub(super) session: SessionId,
    pub(super) tag: ConsumerTag,
    pub(super) mode: AckMode,
    /// The number of further messages that it can be assigned before one is settled.
    pub(super) credit: usize,
}

impl Consumer {
    fn needs_ack(&self) -> bool {
        self.credit == 0 && self.mode != AckMode::Auto
    }
}

#[derive(Debug, Default)]
pub(super) struct Consumers {
    /// Boxed, because a node of the map has space for eleven, and most queues have one.
    all: BTreeMap<u64, Box<Consumer>>,
    /// The consumers that have credit, except those that wait for space in their mailbox.
    available: BTreeSet<u64>,
    /// The consumer that had the last turn.
    last: u64,
    /// The number of consumers that can receive nothing until their client acknowledges a message.
    needing_ack: usize,
}

impl Consumers {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Consumer> {
        self.all.values().map(Box::as_ref)
    }

    /// Whether some consumer can receive more without an ACK from its client.
    pub(super) fn have_credit(&self) -> bool {
        self.needing_ack < self.all.len()
    }

    pub(super) fn add(&mut self, consumer: Consumer) {
        let number = consumer.id.number;
        self.needing_ack += usize::from(consumer.needs_ack());
        self.all.insert(number, Box::new(consumer));
        self.resume(number);
    }

    pub(super) fn remove(&mut self, number: u64) {
        let Some(consumer) = self.all.remove(&number) else { return };
        self.needing_ack -= usize::from(consumer.needs_ack());
        self.available.remove(&number);
    }

    /// Takes one credit from the next consumer that passes `has_space`. Those that fail it get no
    /// further turn until they are [resumed](Self::resume).
    pub(super) fn take_turn(
        &mut self,
        mut has_space: impl FnMut(&Consumer) -> bool,
    ) -> Option<&Consumer> {
        loop {
            let mut later = self.available.range((Excluded(self.last), Unbounded));
            self.last = *later.next().or_else(|| self.available.first())?;
            if self.all.get(&self.last).is_some_and(|consumer| has_space(consumer)) {
                break;
            }
            self.available.remove(&self.last);
        }
        let consumer = self.all.get_mut(&self.last)?;
        consumer.credit -= 1;
        if consumer.credit == 0 {
            self.available.remove(&self.last);
            self.needing_ack += usize::from(consumer.needs_ack());
        }
        Some(consumer)
    }

    /// Gives a consumer turns again, if it has credit.
    pub(super) fn resume(&mut self, number: u64) {
        if self.all.get(&number).is_some_and(|consumer| consumer.credit > 0) {
            self.available.insert(number);
        }
    }

    /// Returns the credit of a settled delivery.
    pub(super) fn refund(&mut self, number: u64) {
        let Some(consumer) = self.all.get_mut(&number) else { return };
        if consumer.credit == 0 {
            self.needing_ack -= usize::from(consumer.needs_ack());
            self.available.insert(number);
        }
        consumer.credit += 1;
    }
}
