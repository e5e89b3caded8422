//! Turns rejected messages into dead letters, and finds the memory that they take over.

use alloc::sync::Arc;

use super::Store;
use crate::backend::interface::Outcome;
use crate::backend::memory::message::StoredMessage;
use crate::backend::memory::queue::Queue;
use crate::backend::memory::step::MemoryStep;

/// The messages that a request replaces with dead letters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replaced {
    /// The memory that they free, in bytes.
    pub(super) bytes: usize,
    /// Whether each of them was accepted before the pool was full. A later message uses memory that is
    /// reserved for active queues, which its dead letter would keep for good.
    pub(super) is_in_pool: bool,
}

impl Store {
    /// Adds a step that publishes each rejected message whose queue has a dead-letter route.
    ///
    /// The NACK is then admitted like a transaction of those SENDs and an ACK: it waits for a full
    /// queue, and if it fails, the messages stay in their queues.
    pub(super) fn add_dead_letters(&self, steps: &mut Vec<MemoryStep>) {
        let letters = self.rejected(steps).filter_map(|(queue, message)| {
            let letter = message.dead_letter(queue.dead_letters.as_deref()?);
            Some(MemoryStep::Publish { message: Arc::new(letter) })
        });
        let mut letters = letters.collect();
        steps.append(&mut letters);
    }

    /// Returns what the dead letters of a request replace, or `None` if it has none.
    pub(super) fn replaced_by(&self, steps: &[MemoryStep]) -> Option<Replaced> {
        let routed = self.rejected(steps).filter(|(queue, _)| queue.dead_letters.is_some());
        let each = routed.map(|(_, message)| Replaced {
            bytes: message.freed_by_removal(),
            is_in_pool: message.is_in_pool(),
        });
        each.reduce(|all, one| Replaced {
            bytes: all.bytes + one.bytes,
            is_in_pool: all.is_in_pool && one.is_in_pool,
        })
    }

    /// Marks the messages of a request that is about to be executed, unless the pool is already full.
    pub(super) fn mark_in_pool(&self, steps: &[MemoryStep]) {
        if self.usage.bytes() > self.limits.pool() {
            return;
        }
        for step in steps {
            if let MemoryStep::Publish { message } = step {
                message.set_in_pool();
            }
        }
    }

    fn rejected(&self, steps: &[MemoryStep]) -> impl Iterator<Item = (&Queue, &StoredMessage)> {
        let tokens = steps.iter().flat_map(|step| match step {
            MemoryStep::Settle { outcome: Outcome::Rejected, deliveries } => deliveries.as_slice(),
            _ => &[],
        });
        tokens.filter_map(|token| {
            let queue = self.queues.get(&token.queue)?;
            Some((queue, queue.unsettled_message(*token)?))
        })
    }
}
