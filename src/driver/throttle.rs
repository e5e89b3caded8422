//! Slows the application's work down to the pace of the peer.

use core::time::Duration;

use crate::session::timers::later;
use crate::session::transit::transfer_timeout;
use crate::session::{Instant, Outbox};

/// A peer that accepts no output for this long no longer holds work back. Otherwise a loop would
/// never see the end of its channel, and never disconnect.
const STALL_TIME: Duration = Duration::from_secs(5);

/// The longest stall time, for a transport that is flushing a large frame.
const MAX_STALL_TIME: Duration = Duration::from_secs(60);

/// Holds work back while the outbox is above its low-water mark.
pub(super) struct Throttle<I> {
    wait: Option<Wait<I>>,
}

struct Wait<I> {
    /// The count of written bytes at which work resumes. It is fixed when the wait begins, so that
    /// the responses to later events cannot starve work.
    resume_at: u64,
    /// The count of written bytes at the last check.
    written: u64,
    /// When the peer counts as stalled, unless more is written.
    stalled_at: Option<I>,
}

impl<I: Instant> Throttle<I> {
    pub(super) fn new() -> Self {
        Self { wait: None }
    }

    /// Returns whether work can be taken now. `flushed` is the link's count of flushed bytes.
    pub(super) fn admits(&mut self, outbox: &Outbox, mark: usize, flushed: u64, now: I) -> bool {
        if outbox.len() <= mark {
            self.wait = None;
            return true;
        }
        let written = outbox.written();
        let stalled_at = || {
            let unflushed = written.saturating_sub(flushed);
            later(now, transfer_timeout(STALL_TIME, unflushed).min(MAX_STALL_TIME))
        };
        let wait = self.wait.get_or_insert_with(|| Wait {
            resume_at: outbox.end().saturating_sub(mark as u64),
            written,
            stalled_at: stalled_at(),
        });
        if wait.written != written {
            wait.written = written;
            wait.stalled_at = stalled_at();
        }
        written >= wait.resume_at || wait.stalled_at.is_some_and(|at| at <= now)
    }

    /// Makes the next work wait for the output of the work that was just taken.
    pub(super) fn note_work(&mut self) {
        self.wait.take_if(|wait| wait.written >= wait.resume_at);
    }

    /// Returns the future time at which the peer will count as stalled.
    pub(super) fn deadline(&self, now: I) -> Option<I> {
        self.wait.as_ref()?.stalled_at.filter(|at| now < *at)
    }
}
