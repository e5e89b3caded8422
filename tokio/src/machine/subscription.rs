//! The life of each subscription across sessions, and the turns in which suspects subscribe again.
//!
//! A refused SUBSCRIBE ends the whole session, and each reconnect redelivers the unacknowledged
//! messages of all queues. RabbitMQ deletes a quorum queue's message after 20 deliveries. So the
//! suspects take turns, and share one delay that grows fast.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tokio::time::Instant;

use super::call::Key;
use super::replies::REPLY_QUEUE;
use super::session::blame::TurnsTaken;
use crate::backoff::Backoff;
use crate::error::EndReason;
use crate::handoff::message_queue::MessageQueue;
use crate::profile::{SubscribeOptions, value_of};

pub(super) struct Subscriptions {
    by_key: BTreeMap<Key, Subscription>,
    /// The subscriptions that have had a SUBSCRIBE, by their [ids](Subscription::ids).
    by_id: BTreeMap<String, Key>,
    /// The number that the last generated id counted from.
    last_number: u64,
    pub(super) turns: Turns,
}

pub(super) struct Subscription {
    pub(super) options: Arc<SubscribeOptions>,
    pub(super) messages: Arc<MessageQueue>,
    pub(super) life: Life,
    /// The `id` of its first SUBSCRIBE. Later sessions reuse it, because it can name a durable queue.
    pub(super) id: Option<String>,
    /// How many sessions have ended with it as a suspect, since the broker last accepted it.
    pub(super) suspicions: u8,
    pub(super) has_warned_of_window: bool,
}

/// The life of a subscription. Once it is dropped, only its [route](super::session) is left, because
/// nothing of it outlives that session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Life {
    /// Each session subscribes at once.
    Wanted,
    /// It may have ended a session, so it waits for its turn, until `since + resubscribe_timeout`.
    Suspect { since: Instant },
    /// It accepts no more messages, and ends with its handle or with the session.
    Draining,
}

pub(super) struct Turns {
    backoff: Backoff,
    timeout: Duration,
    /// The suspects, in the order in which they are retried.
    pub(super) order: VecDeque<Key>,
    /// How many sessions have ended with a refusal since `order` was last empty.
    refusals: u32,
    /// The time of the next turn. It is kept across sessions, so that short sessions cannot postpone
    /// the turn forever.
    pub(super) next_at: Option<Instant>,
    /// Whether a turn waits until the other subscriptions are confirmed, because the order of the
    /// server's answers does not show which one it has refused.
    pub(super) are_alone: bool,
}

impl Subscription {
    /// Returns the id on the wire and the one that the application has set, which can differ.
    fn ids(&self) -> impl Iterator<Item = &String> {
        self.id.iter().chain(&self.options.id)
    }
}

impl Subscriptions {
    pub(super) fn new(backoff: Backoff, timeout: Duration) -> Self {
        let order = VecDeque::new();
        let turns = Turns { backoff, timeout, order, refusals: 0, next_at: None, are_alone: false };
        Self { by_key: BTreeMap::new(), by_id: BTreeMap::new(), last_number: 0, turns }
    }

    pub(super) fn add(
        &mut self,
        key: Key,
        options: Arc<SubscribeOptions>,
        messages: Arc<MessageQueue>,
    ) {
        let subscription = Subscription {
            options,
            messages,
            life: Life::Wanted,
            id: None,
            suspicions: 0,
            has_warned_of_window: false,
        };
        self.by_key.insert(key, subscription);
    }

    pub(super) fn remove(&mut self, key: Key) -> Option<Subscription> {
        self.clear(key);
        let subscription = self.by_key.remove(&key)?;
        for id in subscription.ids() {
            if self.by_id.get(id) == Some(&key) {
                self.by_id.remove(id);
            }
        }
        Some(subscription)
    }

    pub(super) fn get(&self, key: Key) -> Option<&Subscription> {
        self.by_key.get(&key)
    }

    pub(super) fn get_mut(&mut self, key: Key) -> Option<&mut Subscription> {
        self.by_key.get_mut(&key)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Key, &Subscription)> {
        self.by_key.iter().map(|(key, subscription)| (*key, subscription))
    }

    pub(super) fn keys(&self, life: Life) -> Vec<Key> {
        self.iter().filter(|(_, other)| other.life == life).map(|(key, _)| key).collect()
    }

    pub(super) fn reads_as_anycast(&self, destination: &str) -> bool {
        self.by_key.values().any(|Subscription { options, .. }| {
            options.destination == destination
                && value_of(&options.headers, "subscription-type") == Some("ANYCAST")
        })
    }

    pub(super) fn key_of_id(&self, id: &str) -> Option<Key> {
        self.by_id.get(id).copied()
    }

    /// Returns the next number that is not an id here, and for which `is_used` is `false`.
    pub(super) fn free_id(&self, is_used: impl Fn(&str) -> bool) -> String {
        let mut ids = (self.last_number + 1..).map(|number| number.to_string());
        ids.find(|id| !self.by_id.contains_key(id) && !is_used(id)).unwrap_or_default()
    }

    pub(super) fn set_id(&mut self, key: Key, id: String) {
        let Some(subscription) = self.by_key.get_mut(&key) else { return };
        if subscription.id.is_none() {
            let generated = if subscription.options.id.is_none() { id.parse().ok() } else { None };
            self.last_number = generated.unwrap_or(self.last_number + 1);
        }
        subscription.id = Some(id);
        self.by_id.extend(subscription.ids().map(|id| (id.clone(), key)));
    }
}

// The turns.
impl Subscriptions {
    /// Starts the delay of the next turn, if the last session ended with a refusal.
    pub(super) fn start_delay(&mut self, has_low_delivery_limit: bool, now: Instant) {
        let first = self.turns.order.front().and_then(|key| self.by_key.get(key));
        let (Some(Life::Suspect { since }), None) =
            (first.map(|first| first.life), self.turns.next_at)
        else {
            return;
        };
        let turns = &mut self.turns;
        turns.refusals = turns.refusals.saturating_add(1);
        let wait = turns.backoff.wait_to_resubscribe(turns.refusals, has_low_delivery_limit);
        turns.next_at = now.checked_add(wait.min(turns.timeout.saturating_sub(now - since)));
    }

    pub(super) fn turns_taken(&self, key: Key, now: Instant) -> TurnsTaken {
        match self.get(key).map(|subscription| subscription.life) {
            _ if key == REPLY_QUEUE => TurnsTaken::Never,
            Some(Life::Suspect { since }) => {
                TurnsTaken::Some { has_time: now - since < self.turns.timeout }
            }
            _ => TurnsTaken::NoneYet { has_time: !self.turns.timeout.is_zero() },
        }
    }

    /// Gives a subscription the last turn, unless it is draining.
    pub(super) fn give_turn(&mut self, key: Key, now: Instant) {
        let Some(subscription) = self.by_key.get_mut(&key) else { return };
        match subscription.life {
            Life::Wanted => subscription.life = Life::Suspect { since: now },
            Life::Suspect { .. } => self.turns.order.retain(|other| *other != key),
            Life::Draining => return,
        }
        self.turns.order.push_back(key);
        self.turns.next_at = None;
    }

    /// Ends the suspicion of a subscription. If it had its turn, the next one is due at once.
    pub(super) fn clear(&mut self, key: Key) {
        let Some(subscription) = self.by_key.get_mut(&key) else { return };
        subscription.suspicions = 0;
        if !matches!(subscription.life, Life::Suspect { .. }) {
            return;
        }
        subscription.life = Life::Wanted;
        let turns = &mut self.turns;
        if let Some(index) = turns.order.iter().position(|other| *other == key) {
            turns.order.remove(index);
        }
        if turns.order.is_empty() {
            turns.refusals = 0;
            turns.next_at = None;
        }
    }
}

/// Ends the subscriptions when the client closes or its runtime shuts down.
impl Drop for Subscriptions {
    fn drop(&mut self) {
        for Subscription { messages, .. } in self.by_key.values() {
            messages.custody.abandon();
            messages.end(EndReason::Closed);
        }
    }
}
