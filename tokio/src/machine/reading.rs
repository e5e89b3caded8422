//! Decides when the client stops decoding, because the messages of a subscription are not taken.
//!
//! Who is waiting decides how much a full message queue accepts:
//!
//! | waiting for the broker | decoding pauses                                                   |
//! |------------------------|-------------------------------------------------------------------|
//! | nobody                 | at the queue's capacity; see [`MessageQueue::is_full`]            |
//! | the client itself      | at half of `max_parked_len`; see [`MessageQueue::is_near_limit`]  |
//! | another reader         | there too, for a time; see [`MessageQueue::pause_for_others`]     |
//! | a call                 | never                                                             |
//!
//! The last row that applies counts. A flush counts as a call only while the transport is blocked.
//!
//! [`MessageQueue::is_full`]: crate::handoff::message_queue::MessageQueue::is_full
//! [`MessageQueue::is_near_limit`]: crate::handoff::message_queue::MessageQueue::is_near_limit
//! [`MessageQueue::pause_for_others`]: crate::handoff::message_queue::MessageQueue::pause_for_others

use std::collections::BTreeSet;

use bytes::BytesMut;
use tokio::time::Instant;

use super::call::Key;
use super::session::Session;
use super::subscription::Subscriptions;
use super::{Machine, TransportState};
use crate::handoff::message_queue::Pause;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reading {
    On,
    /// The subscription with this key has no capacity.
    Paused {
        by: Key,
        until: Option<Instant>,
    },
}

/// Who waits for the broker's next frames, if no call does.
#[derive(Clone, Copy)]
pub(super) enum Waiter {
    Nobody,
    /// A resubscribe, a flush, or [catching up](Machine::catch_up).
    Client,
    Reader,
}

/// The message queues that may object to each kind of waiter. Only a new message adds one.
#[derive(Default)]
pub(super) struct FullQueues {
    at_capacity: BTreeSet<Key>,
    near_limit: BTreeSet<Key>,
    holding_back: BTreeSet<Key>,
}

impl Machine {
    /// Decodes what has been read, including the chunks that were read ahead.
    ///
    /// A subscription that ends would otherwise treat messages that arrived long ago as in flight, and
    /// a reader that polls without waiting would get none while another queue is full.
    pub(crate) fn catch_up(
        &mut self,
        mut next_chunk: impl FnMut() -> Option<BytesMut>,
        now: Instant,
    ) {
        loop {
            self.take_events(Waiter::Client, now);
            if self.is_paused() || self.close_reason.is_some() {
                return;
            }
            let Some(session) = self.connection.session_mut() else { return };
            let Some(chunk) = next_chunk() else { return };
            session.protocol.receive(&chunk);
        }
    }

    /// Decides whether to take the next frame, by the table at the top of this file.
    pub(super) fn decide_reading(&mut self, waiter: Waiter, now: Instant) -> Reading {
        let Some(session) = self.connection.session() else { return Reading::On };
        if session.transport == TransportState::Ending || self.has_waiting_call(session) {
            return Reading::On;
        }
        let waiter = if self.signals.has_waiting_reader() {
            Waiter::Reader
        } else if self.ledger.resubscribes() > 0 || self.ledger.has_flushes() {
            // The reader of a full queue may be waiting for the status `Active`. One that flushes is
            // about to pause, and RabbitMQ closes a connection that is not read.
            Waiter::Client
        } else {
            waiter
        };
        self.full_queues.decide(waiter, &self.subscriptions, now)
    }

    /// Returns whether a call of the application may need the broker's next frames to be read.
    pub(super) fn has_waiting_call(&self, session: &Session) -> bool {
        // A flush expects no frame, but a broker may stop reading until it can write.
        let is_flush_blocked =
            self.ledger.has_flushes() && session.transport == TransportState::Blocked;
        self.ledger.has_calls() || is_flush_blocked || !self.replies.is_empty() || self.is_leaving()
    }
}

impl FullQueues {
    pub(super) fn add(&mut self, key: Key, is_near_limit: bool) {
        self.at_capacity.insert(key);
        if is_near_limit {
            self.near_limit.insert(key);
            self.holding_back.insert(key);
        }
    }

    pub(super) fn remove(&mut self, key: Key) {
        self.at_capacity.remove(&key);
        self.near_limit.remove(&key);
        self.holding_back.remove(&key);
    }

    /// Returns whether to keep decoding. This runs for every frame, so it stops at the first message
    /// queue that objects, and forgets those that do not.
    pub(super) fn decide(
        &mut self,
        waiter: Waiter,
        subscriptions: &Subscriptions,
        now: Instant,
    ) -> Reading {
        let candidates = match waiter {
            Waiter::Nobody => &mut self.at_capacity,
            Waiter::Client => &mut self.near_limit,
            Waiter::Reader => &mut self.holding_back,
        };
        while let Some(&by) = candidates.first() {
            if let Some(subscription) = subscriptions.get(by) {
                let messages = &subscription.messages;
                let pause = match waiter {
                    Waiter::Nobody => messages.is_full().then_some(Pause::Indefinite),
                    Waiter::Client => messages.is_near_limit().then_some(Pause::Indefinite),
                    Waiter::Reader => messages.pause_for_others(now),
                };
                match pause {
                    Some(Pause::Indefinite) => return Reading::Paused { by, until: None },
                    Some(Pause::Until(time)) => return Reading::Paused { by, until: Some(time) },
                    None => {}
                }
            }
            candidates.pop_first();
        }
        Reading::On
    }
}
