//! How much each session may add to a full queue: as much as it has unacknowledged from it.
//!
//! A worker's ACK comes after its SEND. If that SEND waited for the queue that only the ACK can
//! shorten, it would wait forever. So a session may add to a full queue as much as it holds from it.

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;

use super::queue::{QueueId, SessionId};

/// The allowances of all sessions. Deliveries in `auto` mode do not count, because they need no ACK.
#[derive(Debug, Default)]
pub(super) struct Allowances(BTreeMap<(SessionId, QueueId), Allowance>);

#[derive(Debug, Default)]
struct Allowance {
    bytes: usize,
    /// The bytes that the session has added beyond a limit since it last settled a message.
    excess: usize,
}

impl Allowances {
    pub(super) fn add(&mut self, session: SessionId, queue: QueueId, bytes: usize) {
        self.0.entry((session, queue)).or_default().bytes += bytes;
    }

    pub(super) fn remove(&mut self, session: SessionId, queue: QueueId, bytes: usize) {
        let Entry::Occupied(mut entry) = self.0.entry((session, queue)) else { return };
        let allowance = entry.get_mut();
        allowance.bytes -= bytes;
        allowance.excess = 0;
        if allowance.bytes == 0 {
            entry.remove();
        }
    }

    /// Whether the session may send another request to the queue although it is full.
    ///
    /// This ignores how far others have exceeded the limit, and the size of the request. Otherwise
    /// one large message, or a retry that adds a header, would stop every worker.
    pub(super) fn may_exceed(&self, session: SessionId, queue: QueueId) -> bool {
        self.0.get(&(session, queue)).is_some_and(|allowance| allowance.excess < allowance.bytes)
    }

    pub(super) fn note_excess(&mut self, session: SessionId, queue: QueueId, bytes: usize) {
        if let Some(allowance) = self.0.get_mut(&(session, queue)) {
            allowance.excess = allowance.excess.saturating_add(bytes);
        }
    }

    /// Returns the queues from which a session holds messages.
    pub(super) fn queues(&self, session: SessionId) -> impl Iterator<Item = QueueId> {
        self.0.range(session.all_queues()).map(|((_, queue), _)| *queue)
    }
}
