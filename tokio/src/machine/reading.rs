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
//! [`MessageQueue::is_full`]: crate::runtime::message_queue::MessageQueue::is_full
//! [`MessageQueue::is_near_limit`]: crate::runtime::message_queue::MessageQueue::is_near_limit
//! [`MessageQueue::pause_for_others`]: crate::runtime::message_queue::MessageQueue::pause_for_others

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::call::Key;
use super::subscription::Subscriptions;
use crate::runtime::message_queue::Pause;

/// Whether the connection task takes the next frame.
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
    /// A resubscribe, a flush, or [catching up](super::Machine::catch_up).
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
