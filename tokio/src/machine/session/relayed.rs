//! Times out the receipts that the client requests by itself through Spring's relay.
//!
//! The relay's broker confirms a message, but a controller under the same prefix does not. Only the
//! missing receipt tells them apart.

use core::time::Duration;
use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::machine::call::Key;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(in crate::machine) struct Relayed {
    queued_at: BTreeMap<Key, Instant>,
    /// When the oldest call was last confirmed. The others wait for their turn on a slow connection,
    /// so their timeout starts again then.
    progress_at: Option<Instant>,
    has_new_progress: bool,
}

impl Relayed {
    pub(in crate::machine) fn add(&mut self, key: Key, now: Instant) {
        self.queued_at.insert(key, now);
    }

    pub(in crate::machine) fn contains(&self, key: Key) -> bool {
        self.queued_at.contains_key(&key)
    }

    pub(in crate::machine) fn confirm(&mut self, key: Key) {
        let Some((oldest, _)) = self.queued_at.first_key_value() else { return };
        self.has_new_progress |= *oldest == key;
        self.remove(key);
    }

    pub(in crate::machine) fn remove(&mut self, key: Key) {
        self.queued_at.remove(&key);
    }

    pub(in crate::machine) fn deadline(&self) -> Option<Instant> {
        let (_, &queued_at) = self.queued_at.first_key_value()?;
        Some(self.progress_at.map_or(queued_at, |time| time.max(queued_at)) + TIMEOUT)
    }

    /// Returns the oldest call if it has timed out.
    pub(in crate::machine) fn overdue(&mut self, now: Instant) -> Option<Key> {
        if self.has_new_progress {
            self.has_new_progress = false;
            self.progress_at = Some(now);
        }
        if self.deadline()? > now {
            return None;
        }
        self.queued_at.keys().next().copied()
    }
}
