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
pub(super) struct Allowance {
    bytes: usize,
    /// The bytes that the session has added beyond a limit since it last settled a message.
    excess: usize,
    /// The bytes that the session has added beyond a limit, less those that it has settled since.
    surplus: usize,
    /// While the session yields, the result of [`Self::taken`] at its last message beyond a limit.
    yielding_at: Option<usize>,
}

/// In these methods, `overshoot` is the number of bytes by which the limit is exceeded.
impl Allowance {
    /// Records a message beyond a limit. The caller decides again whether the session yields.
    pub(super) fn note_excess(&mut self, bytes: usize, overshoot: usize) {
        self.excess = self.excess.saturating_add(bytes);
        // The cap lets a worker that stops overdrawing get its allowance back soon.
        self.surplus = (self.surplus + bytes).min(overshoot + 2 * self.bytes);
        self.yielding_at = None;
    }

    /// Returns the bytes that other sessions have freed and this one has filled again.
    fn taken(&self, overshoot: usize) -> usize {
        self.surplus.saturating_sub(overshoot)
    }

    /// Whether the session has taken more of the capacity that others freed than it holds.
    pub(super) fn has_overdrawn(&self, overshoot: usize) -> bool {
        self.taken(overshoot) > self.bytes
    }

    pub(super) fn start_yielding(&mut self, overshoot: usize) {
        self.yielding_at = Some(self.taken(overshoot));
    }

    /// Restores the allowance. If the others have freed nothing in the meantime, the session keeps
    /// it until they do.
    pub(super) fn stop_yielding(&mut self, overshoot: usize) {
        let Some(before) = self.yielding_at.take() else { return };
        if self.taken(overshoot) <= before {
            self.surplus = self.surplus.min(overshoot + self.bytes);
        }
    }

    fn may_exceed(&self) -> bool {
        if self.yielding_at.is_some() { self.excess == 0 } else { self.excess < self.bytes }
    }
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
        allowance.surplus = allowance.surplus.saturating_sub(bytes);
        if allowance.bytes == 0 {
            entry.remove();
        }
    }

    /// Whether the session may send another request to the queue although it is full.
    ///
    /// This ignores how far others have exceeded the limit, and the size of the request. Otherwise
    /// one large message, or a retry that adds a header, would stop every worker.
    pub(super) fn may_exceed(&self, session: SessionId, queue: QueueId) -> bool {
        self.0.get(&(session, queue)).is_some_and(Allowance::may_exceed)
    }

    pub(super) fn is_yielding(&self, session: SessionId, queue: QueueId) -> bool {
        self.0.get(&(session, queue)).is_some_and(|allowance| allowance.yielding_at.is_some())
    }

    pub(super) fn get_mut(&mut self, session: SessionId, queue: QueueId) -> Option<&mut Allowance> {
        self.0.get_mut(&(session, queue))
    }

    /// Returns the queues from which a session holds messages.
    pub(super) fn queues(&self, session: SessionId) -> impl Iterator<Item = QueueId> {
        self.0.range(session.all_queues()).map(|((_, queue), _)| *queue)
    }
}
