//! Checks that heart-beats are written on time.

use core::time::Duration;

/// Tracks when the next heart-beat is due in one direction, and counts those written.
#[derive(Clone, Copy, Debug)]
pub struct HeartBeatCheck {
    since: Duration,
    /// When bytes were last written.
    pub last: Duration,
    /// The idle time after which a heart-beat is due.
    pub after: Duration,
    pub beats: u64,
    /// Whether the socket was full, which excuses a late write.
    is_blocked: bool,
}

impl HeartBeatCheck {
    /// Expects heart-beats a quarter of the agreed interval early, but at most 5 s early.
    pub fn new(interval: Duration, now: Duration) -> Self {
        let after = interval.saturating_sub((interval / 4).min(Duration::from_secs(5)));
        Self { since: now, last: now, after, beats: 0, is_blocked: false }
    }

    /// Asserts that a heart-beat is written exactly when due, and anything else no later.
    pub(crate) fn check_write(&mut self, is_beat: bool, now: Duration) {
        let due = self.last + self.after;
        if is_beat {
            assert!(self.is_blocked || now == due, "a heart-beat at {now:?} was due at {due:?}");
            self.beats += 1;
        }
        assert!(
            self.is_blocked || now <= due,
            "no write until {now:?}, but one was due at {due:?}"
        );
        self.last = now;
    }

    pub(crate) fn set_blocked(&mut self, is_blocked: bool) {
        self.is_blocked = is_blocked;
    }

    /// Asserts that the gap between two reads is no longer than the writer may stay idle, plus jitter.
    pub(crate) fn check_read(&self, last_read: Duration, jitter: Duration, now: Duration) {
        let pause = now.saturating_sub(last_read);
        let max_pause = self.after + jitter;
        assert!(
            self.since > last_read || pause <= max_pause,
            "no read for {pause:?} until {now:?}"
        );
    }
}
