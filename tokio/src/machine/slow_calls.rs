//! Logs what a call waits for, once it has waited for long.
//!
//! A default timeout would turn an outage or an alarm into failures. So the call keeps waiting, and
//! the log explains why. Only the oldest call is watched, because the later ones usually wait for the
//! same cause.

use core::time::Duration;

use tokio::time::Instant;
use tracing::warn;

use super::Machine;
use super::call::{Key, Operation};
use super::ledger::Stage;

const SLOW_CALL: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
pub(super) struct OldestCall {
    key: Key,
    /// When to log it, or `None` once that is done.
    pub(super) warn_at: Option<Instant>,
}

impl Machine {
    pub(super) fn watch_oldest_call(&mut self, now: Instant) {
        match self.oldest_call {
            Some(OldestCall { key, warn_at }) if self.ledger.contains(key) => {
                if warn_at.is_some_and(|time| time <= now) {
                    self.oldest_call = Some(OldestCall { key, warn_at: None });
                    self.warn_of_slow_call(key);
                }
            }
            _ => {
                let watch = |key| OldestCall { key, warn_at: Some(now + SLOW_CALL) };
                self.oldest_call = self.ledger.oldest_call().map(watch);
            }
        }
    }

    fn warn_of_slow_call(&self, key: Key) {
        let Some(entry) = self.ledger.get(key) else { return };
        let cause = match (self.connection.session(), self.ledger.stage(entry)) {
            (None, _) => "a connection",
            (_, Stage::Deferred) => "the receipts of earlier messages (`max_pending`)",
            (_, Stage::AwaitingSlot) => {
                "another transaction to end, because the broker allows no more"
            }
            (Some(session), Stage::Pending(receipt)) if session.pending.is_flushed(receipt) => {
                "the broker's receipt"
            }
            (_, Stage::Pending(_)) => "the broker to read",
            (_, Stage::Ready) => "the broker to read or confirm earlier frames",
        };
        let (call, destination) = match &entry.call.operation {
            Operation::Send { message, .. } | Operation::SendInTransaction { message, .. } => {
                ("send", Some(&message.destination))
            }
            Operation::Subscribe(options) => ("subscribe", Some(&options.destination)),
            Operation::Unsubscribe { .. } => ("unsubscribe", None),
            Operation::Settle(_) | Operation::SettleInTransaction { .. } => ("acknowledge", None),
            Operation::Begin { .. } => ("begin", None),
            Operation::Commit { .. } => ("commit", None),
            Operation::Abort { .. } => ("abort", None),
            Operation::Flush { .. } => ("flush", None),
        };
        warn!(call, destination, "a call has waited {} s for {cause}", SLOW_CALL.as_secs());
    }
}
