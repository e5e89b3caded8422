//! Limits how many messages are pending while messages of several lost sessions are resent.
//!
//! One of them may be what ends the sessions, and each such session stores the messages that are in
//! flight with it once more. But the network may be the cause, and then sending one message per
//! round trip would make the last ones time out. So each session starts with one pending message,
//! and admits more as the broker confirms them.

use std::collections::BTreeSet;

use crate::machine::call::Key;

/// The window applies while a message that was written in this many lost sessions is unfinished.
const LOSSES_BEFORE_WINDOW: u8 = 2;
/// A message that was written in this many lost sessions is resent alone. No other message can then
/// cost it its receipt, so the broker stores it at most once more.
const LOSSES_BEFORE_ISOLATION: u8 = 3;
/// How many confirmations widen the window by one message.
const CONFIRMATIONS_PER_STEP: usize = 4;
/// The widest window. If its session is lost too, each message in it costs a round trip.
const MAX_WIDTH: usize = 64;

#[derive(Default)]
pub(super) struct Window {
    /// The unfinished messages that have reached [`LOSSES_BEFORE_WINDOW`].
    limited: BTreeSet<Key>,
    /// The unfinished messages that have reached [`LOSSES_BEFORE_ISOLATION`].
    isolated: BTreeSet<Key>,
}

impl Window {
    /// Returns whether the next message has to wait for the result of a pending one. The arguments
    /// count the messages of the current session.
    pub(super) fn is_full(&self, pending: usize, confirmed: usize) -> bool {
        let width = if self.isolated.is_empty() {
            (1 + confirmed / CONFIRMATIONS_PER_STEP).min(MAX_WIDTH)
        } else {
            1
        };
        !self.limited.is_empty() && pending >= width
    }

    /// Records that the next session resends a message that was written in `losses` lost sessions.
    pub(super) fn resend(&mut self, key: Key, losses: u8) {
        if losses >= LOSSES_BEFORE_WINDOW {
            self.limited.insert(key);
        }
        if losses >= LOSSES_BEFORE_ISOLATION {
            self.isolated.insert(key);
        }
    }

    pub(super) fn release(&mut self, key: Key) {
        let was_limited = self.limited.remove(&key);
        if was_limited {
            self.isolated.remove(&key);
        }
    }
}
