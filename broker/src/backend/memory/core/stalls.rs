//! Finds the subscribers that do not keep up, and takes memory back from them.

use tokio::time::Instant;
use tracing::warn;

use super::Store;
use crate::backend::memory::queue::{Queue, QueueId, SessionId};

impl Store {
    /// Whether the subscriber of an exclusive queue has a full outbox or an exhausted prefetch.
    pub(super) fn is_blocked(&self, queue: &Queue) -> bool {
        let owner = queue.owner.and_then(|owner| self.sessions.get(&owner));
        owner.is_none_or(|owner| owner.is_congested) || !queue.consumers.have_credit()
    }

    /// Whether only the client of an exclusive queue can reduce its messages.
    fn waits_for_client(&self, queue: &Queue) -> bool {
        let Some(owner) = queue.owner.and_then(|owner| self.sessions.get(&owner)) else {
            return false;
        };
        self.is_blocked(queue)
            || (queue.ready_bytes() == 0 && !owner.mailbox.has_message_from(queue.id))
    }

    pub(in crate::backend::memory) fn set_congested(&mut self, id: SessionId, is_congested: bool) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        session.is_congested = is_congested;
        if !is_congested || self.wait_lists.is_empty() {
            return;
        }
        // Senders do not wait for a blocked subscriber.
        for (_, queue) in self.backlogs.range(id.all_queues()) {
            if let Some(queue) = self.queues.get(queue) {
                self.wait_lists.note_change(&queue.name);
            }
        }
        self.serve_waiting();
    }

    /// Marks the subscribers that do not keep up, so that they cannot make a sender time out.
    ///
    /// However many senders wait, this works only once per interval, which is the time that a
    /// subscriber gets to make progress.
    pub(super) fn check_for_stalls(&mut self, now: Instant) {
        if self.last_stall_check.is_some_and(|last| now < last + self.limits.stall_check()) {
            return;
        }
        self.last_stall_check = Some(now);
        let mut backlogs = core::mem::take(&mut self.backlogs);
        backlogs.retain(|(_, id)| {
            let waits = self.queues.get(id).is_some_and(|queue| self.waits_for_client(queue));
            let Some(queue) = self.queues.get_mut(id) else { return false };
            queue.is_in_backlogs = queue.bytes() > 0;
            if queue.is_in_backlogs && waits {
                queue.check_activity();
                if queue.is_stalled() {
                    self.reclaimable.insert(*id);
                    self.wait_lists.note_change(&queue.name);
                }
            }
            queue.is_in_backlogs
        });
        self.backlogs = backlogs;
    }

    /// Drops the backlogs of stalled subscribers until less than `level` bytes are in use. Returns
    /// whether that freed any memory.
    pub(super) fn reclaim(&mut self, level: usize) -> bool {
        let before = self.usage.bytes();
        while self.usage.bytes() >= level {
            let Some(id) = self.reclaimable.pop_first() else { break };
            if self.queues.get(&id).is_some_and(Queue::is_stalled) {
                self.trim(id, self.limits.share());
            }
        }
        self.usage.bytes() < before
    }

    /// Drops the newest undelivered messages of an exclusive queue until it holds at most `bytes`.
    pub(super) fn trim(&mut self, id: QueueId, bytes: usize) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        let had_gap = queue.has_gap();
        self.dropped += queue.shrink_to(bytes, &mut self.usage);
        if !had_gap && queue.has_gap() {
            let owner = queue.owner.and_then(|owner| self.sessions.get(&owner));
            warn!(
                session = owner.map(|owner| &owner.name),
                queue = %queue.name,
                "slow consumer: its subscription ends after its backlog; see --max-queue-size and --memory"
            );
        }
        self.dispatch(id);
    }
}
