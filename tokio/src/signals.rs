//! State that the handles and the connection task share without a lock.

use core::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use core::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// How late the connection task may be before readers yield to it. Tokio's timers have a resolution
/// of 1 ms.
const GRACE_PERIOD: Duration = Duration::from_millis(2);
const NEVER: u64 = u64::MAX;

pub(crate) struct Signals {
    /// Wakes the connection task.
    pub(crate) work: Notify,
    /// Wakes the connection task only if it has paused reading.
    pub(crate) readers: Notify,
    /// How many sessions have ended with unwritten frames whose calls had returned `Ok`.
    pub(crate) losses: AtomicU64,
    /// How many sessions with lost frames `flush` has reported to any clone of the client.
    reported_losses: AtomicU64,
    /// Whether the application has called `disconnect`, after which no acknowledgement is accepted.
    is_leaving: AtomicBool,
    /// When the connection task next has to run, in microseconds since `epoch`.
    due: AtomicU64,
    epoch: Instant,
}

impl Signals {
    pub(crate) fn new() -> Self {
        Self {
            work: Notify::new(),
            readers: Notify::new(),
            losses: AtomicU64::new(0),
            reported_losses: AtomicU64::new(0),
            is_leaving: AtomicBool::new(false),
            due: AtomicU64::new(NEVER),
            epoch: Instant::now(),
        }
    }

    pub(crate) fn set_leaving(&self) {
        self.is_leaving.store(true, Relaxed);
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.is_leaving.load(Relaxed)
    }

    /// Publishes when the connection task next has to run.
    pub(crate) fn set_due(&self, time: Option<Instant>) {
        self.due.store(time.map_or(NEVER, |time| self.micros(time)), Relaxed);
    }

    /// Wakes the connection task to write a frame for which no caller waits.
    pub(crate) fn request_write(&self, now: Instant) {
        self.due.fetch_min(self.micros(now), Relaxed);
        self.work.notify_one();
    }

    /// Returns whether the connection task should have run by now, which suggests that the caller
    /// occupies its thread.
    pub(crate) fn is_task_late(&self) -> bool {
        let due = self.due.load(Relaxed);
        due != NEVER && self.epoch.elapsed() > Duration::from_micros(due) + GRACE_PERIOD
    }

    fn micros(&self, time: Instant) -> u64 {
        (time - self.epoch).as_micros().try_into().unwrap_or(NEVER)
    }
}

/// Tracks which [sessions with lost frames](Signals::losses) `flush` has to report to one clone of
/// the client.
pub(crate) struct LossCursor(AtomicU64);

impl LossCursor {
    pub(crate) fn new() -> Self {
        Self(AtomicU64::new(NEVER))
    }

    /// Records that this clone of the client may queue frames without a receipt, so that its
    /// `flush` reports frames lost from now on.
    pub(crate) fn arm(&self, signals: &Signals) {
        if self.0.load(Relaxed) == NEVER {
            self.0.fetch_min(signals.losses.load(Relaxed), Relaxed);
        }
    }

    /// Returns how many sessions with lost frames this clone need not report. One that no clone has
    /// reported yet always has to be.
    pub(crate) fn known(&self, signals: &Signals) -> u64 {
        self.0.load(Relaxed).min(signals.reported_losses.load(Relaxed))
    }

    pub(crate) fn reported(&self, signals: &Signals) {
        let losses = signals.losses.load(Relaxed);
        self.0.fetch_max(losses, Relaxed);
        signals.reported_losses.fetch_max(losses, Relaxed);
    }
}
