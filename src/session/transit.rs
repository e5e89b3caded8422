//! Allows for output that has left the outbox, but may not have reached the peer.
//!
//! A WebSocket library or a socket buffer can take megabytes at once and then show no progress. A
//! timeout for progress therefore applies to each [`BLOCK_LEN`] bytes that are in transit.

use core::time::Duration;

use super::timers::{Instant, LONGEST_TIMEOUT, later};

/// A peer that is alive is assumed to read at least this many bytes within a timeout.
const BLOCK_LEN: u32 = 64 << 10;

/// Extends a timeout for progress in proportion to the `len` bytes that are in transit.
pub(crate) fn transfer_timeout(timeout: Duration, len: u64) -> Duration {
    if len <= BLOCK_LEN.into() {
        return timeout;
    }
    let len = u32::try_from(len).unwrap_or(u32::MAX);
    (timeout.saturating_mul(len) / BLOCK_LEN).min(LONGEST_TIMEOUT)
}

/// Estimates how much of the written output has reached the peer.
///
/// Receipts confirm output. The rest is assumed to arrive at one block per timeout, so that a long
/// session without receipts does not accumulate bytes in transit.
pub(super) struct Transit<I> {
    /// The number of bytes that count as arrived.
    arrived: u64,
    /// When the next block counts as arrived.
    next_block_at: I,
}

impl<I: Instant> Transit<I> {
    pub(super) fn new(now: I) -> Self {
        Self { arrived: 0, next_block_at: now }
    }

    /// Records that the peer has received the first `len` bytes.
    #[inline]
    pub(super) fn confirm(&mut self, len: u64) {
        self.arrived = self.arrived.max(len);
    }

    /// Returns how many of the `written` bytes may be in transit.
    pub(super) fn len(&self, written: u64) -> u64 {
        written.saturating_sub(self.arrived)
    }

    /// Lets time pass for the bytes that were `written` before `now`.
    #[inline]
    pub(super) fn advance(&mut self, now: I, written: u64, timeout: Duration) {
        while self.next_block_at <= now {
            self.arrived = self.arrived.saturating_add(BLOCK_LEN.into()).min(written);
            let start = if self.arrived == written { now } else { self.next_block_at };
            self.next_block_at = later(start, timeout).unwrap_or(now);
            if self.arrived == written {
                break;
            }
        }
    }
}
