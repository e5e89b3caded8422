//! The subscriptions: which reader gets a message, whether the driver reads on, and who is gone.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use stomp_proto::client::{Message, SubscriptionHandle};
use tokio::time::Instant;
use tracing::warn;

use crate::command::{Interest, Key};
use crate::error::EndReason;
use crate::inbox::{Delivery, Inbox, Level};

pub(super) const TEMP_QUEUE: &str = "/temp-queue/";
/// How many bytes of replies wait for the application to subscribe to their temporary queue.
const MAX_EARLY_LEN: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Inboxes {
    entries: BTreeMap<Key, Entry>,
    by_handle: BTreeMap<SubscriptionHandle, Key>,
    /// Those that were full at the last look.
    full: BTreeSet<Key>,
    /// Subscriptions that the session has and nobody wants. It must end them, or not renew them.
    pub(super) unwanted: VecDeque<SubscriptionHandle>,
    early_replies: VecDeque<Delivery>,
    early_len: usize,
    last_id: u64,
}

pub(super) struct Entry {
    pub(super) interest: Arc<Interest>,
    pub(super) inbox: Arc<Inbox>,
    pub(super) route: Route,
}

/// How the messages of a subscription are recognised. The text is their `subscription` header.
pub(super) enum Route {
    /// SUBSCRIBE is not queued.
    None,
    Live(SubscriptionHandle, String),
    /// UNSUBSCRIBE is queued, and messages are still under way.
    Ending(String),
    /// The broker sends to this temporary queue without a SUBSCRIBE, and uses the destination as its id.
    TempQueue,
}

/// Whether the driver takes the next frame, if no call waits for the broker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reading {
    On,
    Paused { until: Option<Instant> },
}

impl Inboxes {
    pub(super) fn add(&mut self, key: Key, interest: Arc<Interest>, inbox: Arc<Inbox>) {
        self.entries.insert(key, Entry { interest, inbox, route: Route::None });
    }

    pub(super) fn get(&self, key: Key) -> Option<&Entry> {
        self.entries.get(&key)
    }

    pub(super) fn keys(&self) -> Vec<Key> {
        self.entries.keys().copied().collect()
    }

    pub(super) fn key_of(&self, handle: SubscriptionHandle) -> Option<Key> {
        self.by_handle.get(&handle).copied()
    }

    pub(super) fn key_of_id(&self, id: &str) -> Option<Key> {
        let found = self.entries.iter().find(|(_, entry)| match &entry.route {
            Route::None => false,
            Route::Live(_, own) | Route::Ending(own) => own == id,
            Route::TempQueue => entry.interest.destination == id,
        });
        found.map(|(key, _)| *key)
    }

    /// The next number that the application has not chosen as an id.
    pub(super) fn free_id(&self) -> (u64, String) {
        let mut number = self.last_id + 1;
        while self.key_of_id(&number.to_string()).is_some() {
            number += 1;
        }
        (number, number.to_string())
    }

    /// SUBSCRIBE is queued. `number` is that of `free_id`.
    pub(super) fn subscribed(
        &mut self,
        key: Key,
        handle: SubscriptionHandle,
        number: u64,
        id: String,
    ) {
        self.last_id = number;
        self.set_route(key, Route::Live(handle, id));
        self.by_handle.insert(handle, key);
    }

    /// Opens the route of a temporary queue, and delivers the replies that came before.
    pub(super) fn listen(&mut self, key: Key, destination: &str) {
        self.set_route(key, Route::TempQueue);
        for reply in core::mem::take(&mut self.early_replies) {
            if reply.frame.header("subscription").as_deref() == Some(destination) {
                self.early_len -= reply.len();
                self.deliver(key, reply);
            } else {
                self.early_replies.push_back(reply);
            }
        }
    }

    /// Returns the handle of the earlier route.
    pub(super) fn set_route(&mut self, key: Key, route: Route) -> Option<SubscriptionHandle> {
        let earlier = core::mem::replace(&mut self.entries.get_mut(&key)?.route, route);
        let Route::Live(handle, _) = earlier else { return None };
        self.by_handle.remove(&handle);
        Some(handle)
    }

    /// Takes a subscription out of the session. Its inbox stays.
    pub(super) fn detach(&mut self, key: Key) {
        let handle = self.set_route(key, Route::None);
        self.unwanted.extend(handle);
    }

    pub(super) fn end(&mut self, key: Key, reason: EndReason) {
        self.detach(key);
        self.full.remove(&key);
        let Some(entry) = self.entries.remove(&key) else { return };
        if !matches!(reason, EndReason::Closed | EndReason::Drained) {
            warn!(destination = entry.interest.destination, %reason, "subscription ended");
        }
        entry.inbox.end(reason);
    }

    pub(super) fn receiver_of(&self, message: &Message) -> Option<Key> {
        match message.subscription() {
            Some(handle) => self.key_of(handle),
            None => self.key_of_id(&message.headers().get("subscription")?),
        }
    }

    pub(super) fn deliver(&mut self, key: Key, delivery: Delivery) {
        match self.entries.get(&key).map(|entry| entry.inbox.put(delivery)) {
            Some(Ok(true)) => drop(self.full.insert(key)),
            Some(Err(overflow)) => self.end(key, overflow),
            Some(Ok(false)) | None => {}
        }
    }

    /// A message without a receiver is of a subscription that has ended, or a reply that has come early.
    pub(super) fn keep_if_reply(&mut self, delivery: &Delivery) {
        if !delivery.frame.header("subscription").is_some_and(|id| id.starts_with(TEMP_QUEUE)) {
            return;
        }
        while self.early_len > MAX_EARLY_LEN {
            let Some(oldest) = self.early_replies.pop_front() else { break };
            self.early_len -= oldest.len();
            warn!("dropped a reply: nobody subscribes to its temporary queue");
        }
        let reply = delivery.to_compact();
        self.early_len += reply.len();
        self.early_replies.push_back(reply);
    }

    pub(super) fn reading(&mut self, now: Instant) -> Reading {
        let mut until = None;
        self.full.retain(|key| match self.entries.get(key).map(|entry| entry.inbox.level()) {
            Some(Level::Full) => true,
            Some(Level::NearLimit(time)) => {
                until = until.max(Some(time).filter(|time| now < *time));
                true
            }
            Some(Level::Awaited | Level::HasRoom) | None => false,
        });
        let is_awaited = || self.entries.values().any(|it| it.inbox.level() == Level::Awaited);
        if self.full.is_empty() || (until.is_none() && is_awaited()) {
            return Reading::On;
        }
        Reading::Paused { until }
    }
}

/// The client ends, or its runtime does.
impl Drop for Inboxes {
    fn drop(&mut self) {
        for entry in self.entries.values() {
            entry.inbox.end(EndReason::Closed);
        }
    }
}
