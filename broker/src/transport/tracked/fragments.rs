//! Makes the task yield inside a WebSocket message with many fragments.

#[cfg(test)]
mod tests;

use core::mem;
use core::task::{Context, Poll};

use tokio::task::coop;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;

/// The number of fragments that cost one unit of tokio's cooperative budget.
const FRAGMENTS_PER_UNIT: usize = 32;
/// The number of fragments that cost a task's whole budget.
const FRAGMENTS_PER_YIELD: usize = 128 * FRAGMENTS_PER_UNIT;
/// The number of consecutive empty fragments after which a yield no longer counts as new data, so
/// that they cannot keep a session alive for ever. They fill a receive buffer of 6 MiB.
const MAX_EMPTY_FRAGMENTS: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Fragments {
    /// The number of data frames without FIN that have not been charged to the task's budget.
    uncharged: usize,
    /// The number of consecutive data frames with neither payload nor FIN.
    empty: usize,
    /// Whether the last read has spent the task's budget on fragments.
    pub(super) has_spent_budget: bool,
}

impl Fragments {
    /// Counts a data frame with `len` bytes of payload.
    pub(super) fn count(&mut self, header: &FrameHeader, len: u64) {
        self.uncharged += usize::from(!header.is_final);
        let is_empty = len == 0 && !header.is_final;
        self.empty = if is_empty { self.empty.saturating_add(1) } else { 0 };
    }

    /// Charges fragments to the task's cooperative budget, so that the socket's next read yields.
    /// tungstenite does not return between fragments, and tokio counts only reads, each of which can
    /// contain thousands.
    ///
    /// This follows a read, and takes the whole budget or nothing. Otherwise the next step could lack
    /// the budget to read before it checks the heart-beat deadline.
    ///
    /// Returns whether it has caused a yield that counts as new data.
    pub(super) fn charge(&mut self, context: &mut Context<'_>) -> bool {
        self.has_spent_budget = self.uncharged >= FRAGMENTS_PER_YIELD;
        if !self.has_spent_budget {
            return false;
        }
        let fragments = mem::take(&mut self.uncharged);
        for _ in 0..fragments / FRAGMENTS_PER_UNIT {
            let Poll::Ready(unit) = coop::poll_proceed(context) else { break };
            unit.made_progress();
        }
        self.empty <= MAX_EMPTY_FRAGMENTS
    }
}
