//! When to subscribe again after a reconnect.
//!
//! A refused SUBSCRIBE ends the whole session. So a subscription that was refused waits for a while
//! in the next session, during which the others work.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use crate::backoff::Backoff;
use crate::command::Key;

pub(super) struct Resubscribes {
    backoff: Backoff,
    timeout: Duration,
    refusals: BTreeMap<Key, Refusals>,
    /// The attempts that are planned in the current session.
    schedule: BTreeSet<(Instant, Key)>,
}

/// The consecutive refusals of one subscription.
struct Refusals {
    count: u32,
    since: Instant,
    /// The time of the next attempt. It is kept across sessions, so that short sessions cannot
    /// postpone the attempt forever.
    next_attempt: Option<Instant>,
}

impl Resubscribes {
    pub(super) fn new(backoff: Backoff, timeout: Duration) -> Self {
        Self { backoff, timeout, refusals: BTreeMap::new(), schedule: BTreeSet::new() }
    }

    /// Plans the attempt of a subscription in the current session.
    pub(super) fn plan(&mut self, key: Key, now: Instant) {
        let time = self.refusals.get_mut(&key).map_or(Some(now), |refusals| {
            let remaining = self.timeout.saturating_sub(now - refusals.since);
            let wait = self.backoff.wait(refusals.count).min(remaining);
            refusals.next_attempt = refusals.next_attempt.or(now.checked_add(wait));
            refusals.next_attempt
        });
        self.schedule.extend(time.map(|time| (time, key)));
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.schedule.first().map(|(time, _)| *time)
    }

    pub(super) fn next_due(&mut self, now: Instant) -> Option<Key> {
        self.deadline().filter(|time| *time <= now)?;
        self.schedule.pop_first().map(|(_, key)| key)
    }

    /// Records a refusal that may be temporary. Returns whether to try again.
    pub(super) fn refused(&mut self, key: Key, now: Instant) -> bool {
        let first = Refusals { count: 0, since: now, next_attempt: None };
        let refusals = self.refusals.entry(key).or_insert(first);
        (refusals.count, refusals.next_attempt) = (refusals.count.saturating_add(1), None);
        now - refusals.since < self.timeout
    }

    /// Forgets the refusals of a subscription that was confirmed or has ended.
    pub(super) fn forget(&mut self, key: Key) {
        self.refusals.remove(&key);
    }

    pub(super) fn end_session(&mut self) {
        self.schedule.clear();
    }
}
