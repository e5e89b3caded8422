//! Ends a subscription that a transaction would starve forever.
//!
//! Artemis delivers only while the unacknowledged messages fit into a window of bytes, and the client
//! holds a transaction's acknowledgements until its commit. A program that waits for the next message
//! before it commits would hang.

use tokio::time::Instant;
use tracing::warn;

use super::ClientState;
use crate::error::EndReason;

impl ClientState {
    pub(super) fn next_stall_check(&self) -> Option<Instant> {
        self.live.as_ref()?.transactions.next_stall_check
    }

    pub(super) fn end_stalled_subscriptions(&mut self, now: Instant) {
        let Some(live) = &mut self.live else { return };
        if live.transactions.next_stall_check.is_none_or(|time| time > now) {
            return;
        }
        let mut stalled = Vec::new();
        for held in live.transactions.take_idle(now) {
            for key in self.subscriptions.keys() {
                let Some(entry) = self.subscriptions.get(key) else { continue };
                let unacked = &entry.messages.unacked;
                let Some(window) = unacked.scope().window else { continue };
                let own = held.iter().filter(|(ticket, _)| ticket.belongs_to(unacked));
                let held_len: usize = own.map(|(_, len)| len).sum();
                if held_len >= window && entry.messages.has_waiting_reader() {
                    let reason = EndReason::WindowFull { window };
                    warn!(destination = entry.options.destination, %reason, "subscription ended");
                    entry.messages.end(reason);
                    stalled.push(key);
                }
            }
        }
        // UNSUBSCRIBE waits for the transaction, so that it can still be committed.
        for key in stalled {
            self.subscriptions.release(key);
        }
    }
}
