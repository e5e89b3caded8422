//! The subscriptions of a client: routing messages, pausing the reads, and unsubscribing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use stomp_proto::client::{Message, ReceiptId, SubscriptionHandle};
use stomp_proto::{Frame, UsageError};
use tokio::time::Instant;
use tracing::warn;

use crate::command::{Key, SubscribeOptions};
use crate::error::{CallError, EndReason};
use crate::inbox::{Delivery, Inbox, Level};
use crate::unacked::{Phase, Scope, Ticket, Unacked};

pub(super) const TEMP_QUEUE: &str = "/temp-queue/";
/// How many bytes of replies are kept until the application subscribes to their temporary queue.
const MAX_EARLY_LEN: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Inboxes {
    entries: BTreeMap<Key, Entry>,
    by_handle: BTreeMap<SubscriptionHandle, Key>,
    /// The inboxes that were full when last checked.
    full: BTreeSet<Key>,
    /// Dropped subscriptions that stay active until their messages are settled.
    lingering: BTreeSet<Key>,
    /// Ended subscriptions whose UNSUBSCRIBE is not queued yet.
    pub(super) unwanted: VecDeque<(SubscriptionHandle, Arc<Unacked>)>,
    early_replies: VecDeque<Delivery>,
    early_len: usize,
    last_id: u64,
}

pub(super) struct Entry {
    pub(super) options: Arc<SubscribeOptions>,
    pub(super) inbox: Arc<Inbox>,
    pub(super) route: Route,
    /// The `id` of the subscription's first SUBSCRIBE. Later sessions reuse it, because it can name
    /// a durable queue.
    id: Option<String>,
    /// The receipt id of the subscription's SUBSCRIBE, until the first message arrives.
    receipt: Option<ReceiptId>,
}

/// How the messages of a subscription arrive in the current session.
#[derive(Clone, Copy)]
pub(super) enum Route {
    /// SUBSCRIBE is not queued.
    None,
    Live(SubscriptionHandle),
    /// UNSUBSCRIBE is queued, and messages may still be in flight.
    Ending,
    /// The broker delivers to this temporary queue without a SUBSCRIBE, with the destination as its id.
    TempQueue,
}

/// Whether the connection task takes the next frame, provided that no call is waiting for the
/// broker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reading {
    On,
    Paused { until: Option<Instant> },
}

// Subscribing and unsubscribing.
impl Inboxes {
    pub(super) fn add(&mut self, key: Key, options: Arc<SubscribeOptions>, inbox: Arc<Inbox>) {
        // A dropped subscription that is still active must give up its id to the new one.
        let namesake = options.id.as_deref().and_then(|id| self.key_of_id(id));
        if let Some(old) = namesake.filter(|old| self.lingering.contains(old)) {
            self.end(old, EndReason::Closed);
        }
        let entry = Entry { options, inbox, route: Route::None, id: None, receipt: None };
        self.entries.insert(key, entry);
    }

    pub(super) fn get(&self, key: Key) -> Option<&Entry> {
        self.entries.get(&key)
    }

    pub(super) fn keys(&self) -> Vec<Key> {
        self.entries.keys().copied().collect()
    }

    fn key_of_id(&self, id: &str) -> Option<Key> {
        let found = self.entries.iter().find(|(_, entry)| match entry.route {
            Route::TempQueue => entry.options.destination == id,
            _ => entry.id.as_deref() == Some(id),
        });
        found.map(|(key, _)| *key)
    }

    /// Returns the `id` for the next SUBSCRIBE of a subscription.
    pub(super) fn id_for(&self, key: Key) -> Result<String, CallError> {
        let entry = self.get(key).ok_or(CallError::LOST)?;
        let has_id =
            |other: &Entry| other.id == entry.options.id && !matches!(other.route, Route::Ending);
        match (&entry.id, &entry.options.id) {
            (None, Some(_)) if self.entries.values().any(has_id) => {
                Err(UsageError::DuplicateSubscription.into())
            }
            (Some(id), _) | (None, Some(id)) => Ok(id.clone()),
            (None, None) => Ok(self.free_number().to_string()),
        }
    }

    /// Returns the next number that the application has not chosen as an id.
    fn free_number(&self) -> u64 {
        let mut number = self.last_id + 1;
        while self.key_of_id(&number.to_string()).is_some() {
            number += 1;
        }
        number
    }

    /// Records that SUBSCRIBE is queued.
    pub(super) fn subscribed(
        &mut self,
        key: Key,
        handle: SubscriptionHandle,
        id: String,
        receipt: Option<ReceiptId>,
        scope: Scope,
    ) {
        if self.get(key).is_some_and(|entry| entry.id.is_none()) {
            self.last_id = self.free_number();
        }
        let Some(entry) = self.entries.get_mut(&key) else { return };
        (entry.route, entry.id, entry.receipt) = (Route::Live(handle), Some(id), receipt);
        entry.inbox.unacked.set_scope(scope);
        self.by_handle.insert(handle, key);
    }

    /// Opens the route of a temporary queue, and delivers the replies that arrived early.
    pub(super) fn listen(&mut self, key: Key, destination: &str) -> Result<(), CallError> {
        if self.key_of_id(destination).is_some_and(|other| other != key) {
            return Err(UsageError::DuplicateSubscription.into());
        }
        self.entries.get_mut(&key).ok_or(CallError::LOST)?.route = Route::TempQueue;
        for reply in core::mem::take(&mut self.early_replies) {
            if reply.frame.header("subscription").as_deref() == Some(destination) {
                self.early_len -= reply.len();
                self.deliver(key, reply, true);
            } else {
                self.early_replies.push_back(reply);
            }
        }
        Ok(())
    }

    /// Records that a call has queued UNSUBSCRIBE.
    pub(super) fn unsubscribed(&mut self, key: Key) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        entry.inbox.unacked.enter(Phase::Unsubscribed);
        if let Route::Live(handle) = core::mem::replace(&mut entry.route, Route::Ending) {
            self.by_handle.remove(&handle);
        }
    }

    /// Marks a subscription as dropped. It ends once it has no acknowledgement to wait for.
    pub(super) fn release(&mut self, key: Key) {
        if let Some(entry) = self.entries.get(&key) {
            entry.inbox.end(EndReason::Closed);
            entry.inbox.discard(|_| true);
            self.lingering.insert(key);
        }
    }

    /// Ends the dropped subscriptions that have no acknowledgement to wait for.
    pub(super) fn end_settled(&mut self) {
        if self.lingering.is_empty() {
            return;
        }
        for key in core::mem::take(&mut self.lingering) {
            if self.get(key).is_some_and(|entry| entry.inbox.unacked.delays_unsubscribe()) {
                self.lingering.insert(key);
            } else {
                self.end(key, EndReason::Closed);
            }
        }
    }

    pub(super) fn end(&mut self, key: Key, reason: EndReason) {
        self.full.remove(&key);
        let Some(Entry { options, inbox, route, .. }) = self.entries.remove(&key) else { return };
        if let Route::Live(handle) = route {
            self.by_handle.remove(&handle);
            self.unwanted.push_back((handle, Arc::clone(&inbox.unacked)));
        }
        if !matches!(reason, EndReason::Closed | EndReason::Drained) {
            warn!(destination = options.destination, %reason, "subscription ended");
        }
        inbox.unacked.enter(Phase::Abandoned);
        inbox.end(reason);
    }

    /// Detaches all subscriptions from a session that has ended. Returns their handles in it.
    pub(super) fn end_session(&mut self) -> Vec<SubscriptionHandle> {
        self.entries.retain(|_, entry| {
            (entry.route, entry.receipt) = (Route::None, None);
            entry.inbox.unacked.end_session();
            if entry.options.acks_on_take {
                entry.inbox.discard(|it| it.ticket.is_some());
            }
            entry.inbox.end_reason().is_none()
        });
        let unwanted = self.unwanted.drain(..).map(|(handle, _)| handle);
        core::mem::take(&mut self.by_handle).into_keys().chain(unwanted).collect()
    }
}

// Routing messages to their subscriptions.
impl Inboxes {
    /// Finds the subscription of a message and records the message as unacknowledged. For a
    /// subscription's first message in a session, also returns the receipt id of its SUBSCRIBE.
    pub(super) fn route(
        &mut self,
        message: &Message,
        session: u64,
    ) -> Option<(Key, Option<Arc<Ticket>>, Option<ReceiptId>)> {
        let key = match message.subscription() {
            Some(handle) => self.by_handle.get(&handle).copied(),
            None => self.key_of_id(&message.headers().get("subscription")?),
        };
        let Some(key) = key else {
            self.keep_if_reply(message.as_frame());
            return None;
        };
        let entry = self.entries.get_mut(&key)?;
        let ticket = message.token().map(|token| entry.inbox.unacked.add(session, &token));
        Some((key, ticket, entry.receipt.take()))
    }

    pub(super) fn deliver(&mut self, key: Key, delivery: Delivery, can_pause: bool) {
        match self.entries.get(&key).map(|entry| entry.inbox.put(delivery, can_pause)) {
            Some(Ok(true)) => drop(self.full.insert(key)),
            Some(Err(overflow)) => self.end(key, overflow),
            Some(Ok(false)) | None => {}
        }
    }

    /// Keeps a reply that arrived before the application subscribed to its temporary queue. Any
    /// other message without a subscription belongs to one that has ended, and is dropped.
    fn keep_if_reply(&mut self, frame: &Frame) {
        if !frame.header("subscription").is_some_and(|id| id.starts_with(TEMP_QUEUE)) {
            return;
        }
        while self.early_len > MAX_EARLY_LEN {
            let Some(oldest) = self.early_replies.pop_front() else { break };
            self.early_len -= oldest.len();
            warn!("dropped a reply, because its temporary queue has no subscription");
        }
        let reply = Delivery { frame: frame.to_compact(), ticket: None };
        self.early_len += reply.len();
        self.early_replies.push_back(reply);
    }

    /// Returns whether to keep reading. Reading pauses while an inbox is full, unless another
    /// reader is waiting and that inbox can buffer more messages.
    pub(super) fn reading(&mut self, now: Instant) -> Reading {
        if self.full.is_empty() {
            return Reading::On;
        }
        let (mut until, mut is_blocked) = (None, false);
        self.full.retain(|key| match self.entries.get(key).map(|entry| entry.inbox.level()) {
            Some(Level::Full) => true,
            Some(Level::NearLimit(time)) => {
                is_blocked |= time.is_none_or(|time| now < time);
                until = until.max(time.filter(|time| now < *time));
                true
            }
            Some(Level::Awaited | Level::HasCapacity) | None => false,
        });
        let is_awaited = || self.entries.values().any(|it| it.inbox.level() == Level::Awaited);
        if self.full.is_empty() || (!is_blocked && is_awaited()) {
            return Reading::On;
        }
        Reading::Paused { until }
    }
}

/// Ends the subscriptions when the client closes or its runtime shuts down.
impl Drop for Inboxes {
    fn drop(&mut self) {
        for entry in self.entries.values() {
            entry.inbox.unacked.enter(Phase::Unsubscribed);
            entry.inbox.end(EndReason::Closed);
        }
    }
}
