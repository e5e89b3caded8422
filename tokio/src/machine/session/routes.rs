//! How the messages of each subscription arrive in one session.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use stomp_proto::Frame;
use stomp_proto::client::{ReceiptId, SubscriptionHandle};

use super::acks::{AckStatus, Acks};
use super::ids::EndedIds;
use super::untaken::Untaken;
use crate::error::CallError;
use crate::handoff::ticket::Ticket;
use crate::machine::call::{Key, Settlement};
use crate::profile::SubscribeOptions;

pub(super) struct Routes {
    /// A node of the map has space for eleven values, and most clients have one or two.
    by_key: BTreeMap<Key, Box<Route>>,
    by_handle: BTreeMap<SubscriptionHandle, Key>,
    /// The routes that have not ended, by their [ids](Route::ids).
    by_id: BTreeMap<String, Key>,
    /// The routes that have become [`Ending`](RouteState::Ending), in that order.
    pub(super) ending: VecDeque<Key>,
    pub(super) ended_ids: EndedIds,
    /// Whether this is a lenient STOMP 1.0 session, in which RabbitMQ escapes the colons of an id.
    accepts_escaped_ids: bool,
}

pub(super) struct Route {
    pub(super) state: RouteState,
    pub(super) options: Arc<SubscribeOptions>,
    /// The id that the messages have.
    pub(super) id: String,
    pub(super) expects_acks: bool,
    /// How many bytes the unacknowledged messages can have, if the broker limits those.
    pub(super) window: Option<usize>,
    pub(super) acks: Acks,
    pub(super) untaken: Untaken,
}

/// The life of a route. It only moves down this list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RouteState {
    /// SUBSCRIBE is queued. The first message stands in for this receipt.
    Subscribing(SubscriptionHandle, ReceiptId),
    Active(SubscriptionHandle),
    /// The broker delivers to a temporary queue without a SUBSCRIBE, with the destination as its id.
    TempQueue,
    /// The subscription has ended. UNSUBSCRIBE waits for open transactions, and unless the
    /// subscription is abandoned, until every taken message is settled or dropped.
    Dropped(SubscriptionHandle),
    /// UNSUBSCRIBE waits for the outbox, and for earlier acknowledgements.
    Ending(SubscriptionHandle),
    /// A call's UNSUBSCRIBE is queued. Messages of `auto` mode are accepted until that call ends.
    Unsubscribing,
    /// Only messages that can still be settled, or that a transaction has, keep the route.
    Ended,
}

impl Route {
    /// Returns the id on the wire and the one that the application has set, which can differ.
    fn ids(&self) -> impl Iterator<Item = &String> {
        [&self.id].into_iter().chain(&self.options.id)
    }

    /// Returns the sans-IO client's subscription, until UNSUBSCRIBE is queued.
    pub(super) fn handle(&self) -> Option<SubscriptionHandle> {
        match self.state {
            RouteState::Subscribing(handle, _)
            | RouteState::Active(handle)
            | RouteState::Dropped(handle)
            | RouteState::Ending(handle) => Some(handle),
            RouteState::TempQueue | RouteState::Unsubscribing | RouteState::Ended => None,
        }
    }
}

// Methods that add and end routes.
impl Routes {
    pub(super) fn new(accepts_escaped_ids: bool) -> Self {
        Self {
            by_key: BTreeMap::new(),
            by_handle: BTreeMap::new(),
            by_id: BTreeMap::new(),
            ending: VecDeque::new(),
            ended_ids: EndedIds::default(),
            accepts_escaped_ids,
        }
    }

    pub(super) fn add(&mut self, key: Key, route: Route) {
        self.by_handle.extend(route.handle().map(|handle| (handle, key)));
        self.by_id.extend(route.ids().map(|id| (id.clone(), key)));
        self.by_key.insert(key, Box::new(route));
    }

    pub(super) fn get(&self, key: Key) -> Option<&Route> {
        self.by_key.get(&key).map(Box::as_ref)
    }

    pub(super) fn get_mut(&mut self, key: Key) -> Option<&mut Route> {
        self.by_key.get_mut(&key).map(Box::as_mut)
    }

    pub(super) fn key_of_id(&self, id: &str) -> Option<Key> {
        self.by_id.get(id).copied()
    }

    /// Moves a route to a later state, and as far beyond that as it can go.
    pub(super) fn enter(&mut self, key: Key, state: RouteState) {
        let Some(route) = self.by_key.get_mut(&key) else { return };
        let handle = route.handle();
        let was_temp_queue = route.state == RouteState::TempQueue;
        route.state = state;
        if let (Some(handle), None) = (handle, route.handle()) {
            self.by_handle.remove(&handle);
            route.acks.unsubscribed();
        }
        match state {
            RouteState::Ending(_) => {
                route.acks.custody.abandon();
                self.ending.push_back(key);
            }
            RouteState::Ended => {
                for id in route.ids() {
                    if self.by_id.get(id) == Some(&key) {
                        self.by_id.remove(id);
                    }
                }
                if let (Some(id), false) = (&route.options.id, was_temp_queue) {
                    self.ended_ids.record(id);
                }
            }
            _ => {}
        }
        self.review(key);
    }

    /// Moves on a route that has waited for its messages. Call it when one may have ended.
    pub(super) fn review(&mut self, key: Key) {
        let Some(Route { state, acks, .. }) = self.get(key) else { return };
        if acks.is_in_transaction() {
            return;
        }
        match *state {
            RouteState::Dropped(handle) if acks.len() == 0 || acks.custody.is_abandoned() => {
                self.enter(key, RouteState::Ending(handle));
            }
            RouteState::Ended if acks.len() == 0 => {
                self.by_key.remove(&key);
            }
            _ => {}
        }
    }
}

// Methods that find the route of a message.
impl Routes {
    /// Returns the key of a message's route. `handle` is what the sans-IO client has found.
    pub(super) fn find(&self, handle: Option<SubscriptionHandle>, message: &Frame) -> Option<Key> {
        if let Some(handle) = handle {
            return self.by_handle.get(&handle).copied();
        }
        let id = self.id_of(message)?;
        let key = self.key_of_id(&id)?;
        (self.get(key)?.id == id).then_some(key)
    }

    /// Returns the subscription id that a message names. As in the sans-IO client, a literal id
    /// takes precedence over the unescaped one.
    pub(super) fn id_of<'a>(&self, message: &'a Frame) -> Option<Cow<'a, str>> {
        let id = message.header("subscription")?;
        if !self.accepts_escaped_ids
            || self.by_id.contains_key(&*id)
            || self.ended_ids.contains(&id)
        {
            return Some(id);
        }
        Some(id.replace(r"\c", ":").into())
    }

    /// Returns the table that has a message of this session, while it can be settled.
    pub(super) fn acks(&mut self, ticket: &Ticket) -> Result<&mut Acks, CallError> {
        let route = self.get_mut(ticket.subscription()).ok_or(CallError::Stale)?;
        Ok(&mut route.acks)
    }

    pub(super) fn status(&self, ticket: &Ticket, transaction: Option<Key>) -> AckStatus {
        match self.get(ticket.subscription()) {
            Some(route) => route.acks.status(ticket, transaction),
            None => AckStatus::Ended(ticket.state()),
        }
    }

    pub(super) fn release(&mut self, ack: &Settlement, is_forgotten: bool) {
        if let Ok(acks) = self.acks(&ack.ticket) {
            acks.release(ack, is_forgotten);
        }
        self.review(ack.ticket.subscription());
    }
}
