//! Keeps a worker that sends to its own full queue from starving the other senders.
//!
//! Each ACK renews a worker's allowance, so it could take all the capacity that other consumers
//! free. A worker that has done so yields: its ACKs allow one request each, and further ones wait
//! in line. While it waits its ACKs do too, so it yields only if someone else drains the queue.

use super::Core;
use crate::backend::memory::queue::{Queue, QueueId, SessionId};

impl Core {
    /// Records that a session has added `bytes` to a full queue, and decides whether it yields.
    pub(super) fn note_excess(&mut self, session: SessionId, id: QueueId, bytes: usize) {
        let Some(queue) = self.queues.get(&id) else { return };
        let overshoot = self.overshoot(queue);
        let Some(holding) = self.holdings.get_mut(session, id) else { return };
        holding.note_excess(bytes, overshoot);
        let must_yield = holding.has_overdrawn(overshoot)
            && self.lines.has_ordinary_sender(&queue.name)
            && self.has_other_active_consumer(queue, session);
        if !must_yield {
            return;
        }
        if let Some(holding) = self.holdings.get_mut(session, id) {
            holding.start_yielding(overshoot);
        }
    }

    /// Restores the allowance of a waiting worker, because the other consumers may have stalled.
    pub(super) fn stop_yielding(&mut self, session: SessionId) {
        let Some(waiter) = self.lines.get(session) else { return };
        let Some(queue) = self.queue_named(&waiter.shortage.queue) else { return };
        let overshoot = self.overshoot(queue);
        if let Some(holding) = self.holdings.get_mut(session, queue.id) {
            holding.stop_yielding(overshoot);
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
                && self.lines.get(consumer.session).is_none()
                && !self.holdings.is_yielding(consumer.session, queue.id)
        })
    }
}
