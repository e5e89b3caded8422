//! Keeps a worker that sends to its own full queue from starving the other senders.
//!
//! Each ACK renews a worker's allowance, so it could take all the capacity that other consumers
//! free. A worker that has done so yields: its ACKs allow one request each, and further ones wait
//! for their turn. While it waits its ACKs do too, so it yields only if someone else drains the
//! queue.

use super::Store;
use crate::backend::memory::queue::{Queue, QueueId, SessionId};

impl Store {
    /// Records that a session has added `bytes` to a full queue, and decides whether it yields.
    pub(super) fn note_excess(&mut self, session: SessionId, id: QueueId, bytes: usize) {
        let Some(queue) = self.queues.get(&id) else { return };
        let overshoot = self.overshoot(queue);
        let Some(allowance) = self.allowances.get_mut(session, id) else { return };
        allowance.note_excess(bytes, overshoot);
        let must_yield = allowance.has_overdrawn(overshoot)
            && self.wait_lists.has_ordinary_sender(&queue.name)
            && self.has_other_active_consumer(queue, session);
        if !must_yield {
            return;
        }
        if let Some(allowance) = self.allowances.get_mut(session, id) {
            allowance.start_yielding(overshoot);
        }
    }

    /// Restores the allowance of a waiting worker, because the other consumers may have stalled.
    pub(super) fn stop_yielding(&mut self, session: SessionId) {
        let Some(waiter) = self.wait_lists.get(session) else { return };
        let Some(queue) = self.queue_named(&waiter.shortage.queue) else { return };
        let overshoot = self.overshoot(queue);
        if let Some(allowance) = self.allowances.get_mut(session, queue.id) {
            allowance.stop_yielding(overshoot);
        }
    }

    /// Returns the bytes by which the queue or the pool exceeds its limit, whichever is more.
    fn overshoot(&self, queue: &Queue) -> usize {
        let beyond_queue = queue.bytes().saturating_sub(self.limits.max_queue_len);
        beyond_queue.max(self.usage.bytes().saturating_sub(self.limits.pool()))
    }

    /// Whether another session consumes from the queue, and neither waits nor yields.
    fn has_other_active_consumer(&self, queue: &Queue, session: SessionId) -> bool {
        queue.consumers.iter().any(|consumer| {
            consumer.session != session
                && self.wait_lists.get(consumer.session).is_none()
                && !self.allowances.is_yielding(consumer.session, queue.id)
        })
    }
}
