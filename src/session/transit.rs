//! Allows for output that has left the outbox, but may not have reached the peer.
//!
//! A WebSocket library or a socket buffer can take megabytes at once and then show no progress. A
//! timeout for progress therefore applies to each [`BLOCK_LEN`] bytes that are in transit.

use core::time::Duration;

use super::keep_alive::LONGEST_TIMEOUT;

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
