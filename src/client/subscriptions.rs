//! The subscriptions of a client, live and ended, and to which of them a MESSAGE belongs.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::ToString;
use alloc::vec::Vec;
use core::fmt;
use core::num::NonZeroU64;

use super::request::SubscribeRequest;
use super::subscription_index::{Group, SubscriptionIndex};
use crate::codec::{EncodeError, HeadWriter};
use crate::frame::{AckMode, name};
use crate::session::{LimitExceeded, LimitKind, Owner, RequestError, UsageError};

/// A subscription of a client: the result of [`Client::subscribe`](super::Client::subscribe).
///
/// It is not the `id` header. It stays valid until the subscription ends, also in the sessions that
/// follow when the client [reconnects](super::Client::reconnect).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubscriptionHandle {
    pub(super) number: NonZeroU64,
    pub(super) owner: Owner,
}

impl fmt::Debug for SubscriptionHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SubscriptionHandle({})", self.number)
    }
}

/// A live subscription, with what its SUBSCRIBE said.
#[derive(Clone, Debug)]
pub(super) struct Subscription {
    pub(super) handle: SubscriptionHandle,
    /// The `id` header.
    pub(super) id: Box<str>,
    pub(super) destination: Box<str>,
    pub(super) ack_mode: AckMode,
    pub(super) headers: Box<[(Box<str>, Box<str>)]>,
}

impl Subscription {
    pub(super) fn number(&self) -> u64 {
        self.handle.number.get()
    }

    /// Whether the client acknowledges its messages.
    pub(super) fn is_by_client(&self) -> bool {
        self.ack_mode.is_by_client()
    }

    /// Writes the headers of SUBSCRIBE, without `receipt`.
    pub(super) fn write(&self, head: &mut HeadWriter<'_>) -> Result<(), EncodeError> {
        head.header(name::ID.as_bytes(), self.id.as_bytes())?;
        head.header(name::DESTINATION.as_bytes(), self.destination.as_bytes())?;
        match self.ack_mode {
            // The default in all versions.
            AckMode::Auto => {}
            AckMode::Client => head.header(name::ACK.as_bytes(), b"client")?,
            AckMode::ClientIndividual => head.header(name::ACK.as_bytes(), b"client-individual")?,
        }
        for (name, value) in &self.headers {
            head.header(name.as_bytes(), value.as_bytes())?;
        }
        Ok(())
    }
}

/// A subscription that has ended. Messages that arrive late still belong to it.
#[derive(Debug)]
pub(super) struct EndedSubscription {
    pub(super) id: Box<str>,
    pub(super) destination: Box<str>,
    /// Whether the client acknowledges its messages.
    pub(super) is_by_client: bool,
}

impl From<Subscription> for EndedSubscription {
    fn from(subscription: Subscription) -> Self {
        let is_by_client = subscription.is_by_client();
        let Subscription { id, destination, .. } = subscription;
        Self { id, destination, is_by_client }
    }
}

/// The subscription to which a message belongs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Receiver {
    /// The live subscription; `None` if it has ended or is not known.
    pub(super) subscription: Option<SubscriptionHandle>,
    /// Whether the client acknowledges the message.
    pub(super) is_by_client: bool,
    /// Whether the message may belong to an earlier subscription with the same id and the mode `auto`.
    pub(super) may_be_auto: bool,
}

/// Invariant: `by_id` has all live ones in `slots`. So has `index`, if there is one, and all of `ended`.
///
/// Invariant: without an index, `slots` and `ended` together have at most [`MAX_WITHOUT_INDEX`].
///
/// Invariant: at most half of `slots`, rounded up, are empty.
#[derive(Debug)]
pub(super) struct Subscriptions {
    owner: Owner,
    /// In the order of their numbers.
    slots: Vec<Slot>,
    by_id: BTreeMap<Box<[u8]>, Live>,
    /// Oldest first. Their messages may still arrive and be acknowledged.
    ended: VecDeque<EndedSubscription>,
    index: Option<Box<SubscriptionIndex>>,
    /// Whether one in the mode `auto` has ended and was removed from `ended`.
    has_forgotten_auto: bool,
    /// The last number that was given to a subscription. It goes on from session to session.
    last_number: u64,
}

/// A subscription, or the gap that it has left. Gaps are closed many at once, because closing one
/// moves all slots behind it.
#[derive(Debug)]
struct Slot {
    number: u64,
    subscription: Option<Subscription>,
}

/// What a MESSAGE needs to know of a live subscription.
#[derive(Clone, Copy, Debug)]
struct Live {
    handle: SubscriptionHandle,
    is_by_client: bool,
    may_be_auto: bool,
}

/// As many are searched one by one, which takes less memory than an index.
const MAX_WITHOUT_INDEX: usize = 16;

impl Subscriptions {
    pub(super) fn new(owner: Owner) -> Self {
        Self {
            owner,
            slots: Vec::new(),
            by_id: BTreeMap::new(),
            ended: VecDeque::new(),
            index: None,
            has_forgotten_auto: false,
            last_number: 0,
        }
    }

    /// Begins the next session: the live ones stay, and no message of an ended one can arrive.
    pub(super) fn reconnect(&mut self) {
        self.ended = VecDeque::new();
        self.has_forgotten_auto = false;
        for live in self.by_id.values_mut() {
            live.may_be_auto = false;
        }
        self.index = None;
        self.index_if_many();
    }

    /// The subscription that a request makes, unless it is refused. It is not added yet.
    pub(super) fn prepare(
        &self,
        request: &SubscribeRequest<'_>,
        max: usize,
    ) -> Result<Subscription, RequestError> {
        if self.len() >= max {
            return Err(LimitExceeded { kind: LimitKind::Subscriptions, max }.into());
        }
        let (number, id) = match request.id {
            Some(id) if self.is_live(id.as_bytes()) => {
                return Err(UsageError::DuplicateSubscription.into());
            }
            Some(id) => (self.last_number.saturating_add(1), id.into()),
            None => self.next_id(),
        };
        let headers = request.headers();
        Ok(Subscription {
            handle: SubscriptionHandle {
                number: NonZeroU64::MIN.saturating_add(number.saturating_sub(1)),
                owner: self.owner,
            },
            id,
            destination: request.destination().into(),
            ack_mode: request.ack_mode,
            headers: headers.map(|(name, value)| (name.into(), value.into())).collect(),
        })
    }

    /// The next number whose decimal text is not the id of another subscription.
    fn next_id(&self) -> (u64, Box<str>) {
        let mut number = self.last_number;
        loop {
            number = number.saturating_add(1);
            let id: Box<str> = number.to_string().into();
            if !self.is_live(id.as_bytes()) && !self.ended_of_id(&id).has_ended() {
                return (number, id);
            }
        }
    }

    /// Adds a subscription whose SUBSCRIBE was queued.
    pub(super) fn add(&mut self, subscription: Subscription) -> SubscriptionHandle {
        let handle = subscription.handle;
        let live = Live {
            handle,
            is_by_client: subscription.is_by_client(),
            // One that was forgotten may have had this id.
            may_be_auto: self.has_forgotten_auto
                || self.ended_of_id(&subscription.id).has_ended_auto(),
        };
        self.by_id.insert(subscription.id.as_bytes().into(), live);
        if let Some(index) = &mut self.index {
            index.add(&subscription);
        }
        self.last_number = subscription.number();
        self.slots.push(Slot { number: self.last_number, subscription: Some(subscription) });
        self.index_if_many();
        handle
    }

    /// The live subscription of a handle.
    pub(super) fn get(&self, handle: SubscriptionHandle) -> Result<&Subscription, UsageError> {
        if handle.owner != self.owner {
            return Err(UsageError::Stale);
        }
        let slot = self.position(handle).and_then(|at| self.slots.get(at));
        let subscription = slot.and_then(|slot| slot.subscription.as_ref());
        subscription.ok_or(UsageError::UnknownSubscription)
    }

    /// The live ones, oldest first.
    pub(super) fn live(&self) -> impl Iterator<Item = &Subscription> {
        self.slots.iter().filter_map(|slot| slot.subscription.as_ref())
    }

    /// How many are live.
    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Removes a subscription that this session has not made: no message of it can arrive.
    pub(super) fn remove(&mut self, handle: SubscriptionHandle) {
        self.take(handle);
    }

    /// Ends a subscription. At most `max` ended ones are remembered.
    pub(super) fn end(&mut self, handle: SubscriptionHandle, max: usize) {
        let Some(subscription) = self.take(handle) else { return };
        let ended = EndedSubscription::from(subscription);
        if let Some(index) = &mut self.index {
            index.remember(&ended);
        }
        self.ended.push_back(ended);
        while self.ended.len() > max {
            let Some(forgotten) = self.ended.pop_front() else { break };
            self.has_forgotten_auto |= !forgotten.is_by_client;
            if let Some(index) = &mut self.index {
                index.forget(&forgotten);
            }
        }
        self.index_if_many();
    }

    fn take(&mut self, handle: SubscriptionHandle) -> Option<Subscription> {
        let at = self.position(handle)?;
        let subscription = self.slots.get_mut(at)?.subscription.take()?;
        self.by_id.remove(subscription.id.as_bytes());
        if let Some(index) = &mut self.index {
            index.remove(&subscription);
        }
        if self.slots.len() > 2 * self.len() {
            self.slots.retain(|slot| slot.subscription.is_some());
        }
        Some(subscription)
    }

    /// Whether a live one has that id.
    pub(super) fn is_live(&self, id: &[u8]) -> bool {
        self.by_id.contains_key(id)
    }

    /// The subscription of a message with that `subscription` header.
    #[inline]
    pub(super) fn by_id(&self, id: &[u8]) -> Receiver {
        match self.by_id.get(id) {
            Some(&Live { handle, is_by_client, may_be_auto }) => {
                Receiver { subscription: Some(handle), is_by_client, may_be_auto }
            }
            None => self.ended_by_id(id),
        }
    }

    #[cold]
    fn ended_by_id(&self, id: &[u8]) -> Receiver {
        let group = core::str::from_utf8(id).map(|id| self.ended_of_id(id));
        Self::of_ended(group.unwrap_or_default())
    }

    /// The subscription of a message of 1.0 without a `subscription` header: the only one of its
    /// destination.
    pub(super) fn by_destination(&self, destination: &[u8]) -> Receiver {
        let group = core::str::from_utf8(destination).map(|it| self.of_destination(it));
        let group = group.unwrap_or_default();
        if !group.has_live() {
            return Self::of_ended(group);
        }
        // If there are several, the client acknowledges the message only if it acknowledges those of
        // all of them.
        let number = group.only_live().and_then(NonZeroU64::new);
        Receiver {
            subscription: number.map(|number| SubscriptionHandle { number, owner: self.owner }),
            is_by_client: group.are_live_by_client(),
            may_be_auto: false,
        }
    }

    /// The subscription of a message with that `subscription` header, if this session has or had one
    /// with that id.
    #[cold]
    pub(super) fn known_by_id(&self, id: &[u8]) -> Option<Receiver> {
        let has_ended =
            || core::str::from_utf8(id).is_ok_and(|id| self.ended_of_id(id).has_ended());
        (self.is_live(id) || has_ended()).then(|| self.by_id(id))
    }

    /// The subscription of a message of that destination, if exactly one live subscription has it, or
    /// if only ended ones have it.
    #[cold]
    pub(super) fn only_by_destination(&self, destination: &[u8]) -> Option<Receiver> {
        let group = self.of_destination(core::str::from_utf8(destination).ok()?);
        let is_known =
            if group.has_live() { group.only_live().is_some() } else { group.has_ended() };
        is_known.then(|| self.by_destination(destination))
    }

    /// The subscription of a message of a group without live ones.
    fn of_ended(group: Group) -> Receiver {
        let is_by_client = group.is_last_ended_by_client();
        Receiver { subscription: None, is_by_client, may_be_auto: true }
    }

    /// The ended ones of an id.
    fn ended_of_id(&self, id: &str) -> Group {
        match &self.index {
            Some(index) => index.ended_of_id(id),
            None => self.search_ended_of_id(id),
        }
    }

    fn search_ended_of_id(&self, id: &str) -> Group {
        let mut group = Group::default();
        self.ended.iter().filter(|ended| *ended.id == *id).for_each(|ended| group.end(ended));
        group
    }

    /// All of a destination.
    fn of_destination(&self, destination: &str) -> Group {
        match &self.index {
            Some(index) => index.of_destination(destination),
            None => self.search_destination(destination),
        }
    }

    fn search_destination(&self, destination: &str) -> Group {
        let mut group = Group::default();
        let live = self.live().filter(|it| *it.destination == *destination);
        live.for_each(|subscription| group.add(subscription));
        let ended = self.ended.iter().filter(|it| *it.destination == *destination);
        ended.for_each(|ended| group.end(ended));
        group
    }

    fn index_if_many(&mut self) {
        if self.index.is_none() && self.slots.len() + self.ended.len() > MAX_WITHOUT_INDEX {
            let index = SubscriptionIndex::of(self.live(), self.ended.iter());
            self.index = Some(Box::new(index));
        }
    }

    /// Frees memory that is not needed now.
    pub(super) fn shrink(&mut self) {
        self.slots.retain(|slot| slot.subscription.is_some());
        self.slots.shrink_to_fit();
        self.ended.shrink_to_fit();
        if self.by_id.is_empty() {
            self.by_id = BTreeMap::new();
        }
        if self.slots.len() + self.ended.len() <= MAX_WITHOUT_INDEX {
            self.index = None;
        }
    }

    fn position(&self, handle: SubscriptionHandle) -> Option<usize> {
        self.slots.binary_search_by_key(&handle.number.get(), |slot| slot.number).ok()
    }
}

#[cfg(test)]
mod tests {

    use alloc::format;

    use proptest::prelude::*;

    use super::*;
    use crate::session::Identity;

    fn subscriptions() -> Subscriptions {
        Subscriptions::new(Identity::new().owner())
    }

    fn add(
        subscriptions: &mut Subscriptions,
        request: &SubscribeRequest<'_>,
    ) -> SubscriptionHandle {
        let subscription = subscriptions.prepare(request, 100).unwrap();
        subscriptions.add(subscription)
    }

    fn ids(subscriptions: &Subscriptions) -> Vec<&str> {
        subscriptions.live().map(|it| &*it.id).collect()
    }

    #[test]
    fn a_default_id_differs_from_every_explicit_id() {
        let mut subscriptions = subscriptions();
        let default = SubscribeRequest::new("/q");
        let gone = add(&mut subscriptions, &default.clone().id("3"));
        subscriptions.end(gone, 10);
        add(&mut subscriptions, &default.clone().id("2"));
        add(&mut subscriptions, &default);
        add(&mut subscriptions, &default);
        assert_eq!(ids(&subscriptions), ["2", "4", "5"], "messages of 3 may still arrive");
        let taken = subscriptions.prepare(&default.id("4"), 10);
        assert_eq!(taken.unwrap_err(), UsageError::DuplicateSubscription.into());
    }

    #[test]
    fn subscriptions_end_by_handle_and_are_found_by_id() {
        let mut subscriptions = subscriptions();
        let request = SubscribeRequest::new("/q").ack_mode(AckMode::Client);
        let handles: Vec<_> = (0..5).map(|_| add(&mut subscriptions, &request)).collect();
        subscriptions.end(handles[1], 10);
        subscriptions.end(handles[1], 10);
        assert_eq!(ids(&subscriptions), ["1", "3", "4", "5"]);
        for (handle, id) in handles.iter().zip(["1", "2", "3", "4", "5"]) {
            let live = Some(*handle).filter(|handle| *handle != handles[1]);
            assert_eq!(subscriptions.get(*handle).map(|it| it.handle).ok(), live);
            let receiver = subscriptions.by_id(id.as_bytes());
            assert_eq!((receiver.subscription, receiver.is_by_client), (live, true));
        }
        assert_eq!(subscriptions.by_id(b"6"), Subscriptions::of_ended(Group::default()));
    }

    #[test]
    fn the_oldest_ended_ones_above_the_limit_are_forgotten() {
        let mut subscriptions = subscriptions();
        for number in 0..5 {
            let id = format!("s{number}");
            let request = SubscribeRequest::new("/q").id(&id).ack_mode(AckMode::ClientIndividual);
            let handle = add(&mut subscriptions, &request);
            subscriptions.end(handle, 2);
        }
        let known = |id: &str| subscriptions.by_id(id.as_bytes()).is_by_client;
        assert_eq!(["s0", "s1", "s2", "s3", "s4"].map(known), [false, false, false, true, true]);
        subscriptions.reconnect();
        assert!(subscriptions.ended.is_empty());
    }

    /// requirement M-012
    #[test]
    fn a_destination_finds_its_only_subscription() {
        let mut subscriptions = subscriptions();
        let by_client = SubscribeRequest::new("/q").ack_mode(AckMode::Client);
        let first = add(&mut subscriptions, &by_client);
        let found = |subscriptions: &Subscriptions, destination: &str| {
            let receiver = subscriptions.by_destination(destination.as_bytes());
            (receiver.subscription, receiver.is_by_client)
        };
        assert_eq!(found(&subscriptions, "/q"), (Some(first), true));
        assert_eq!(found(&subscriptions, "/other"), (None, false));
        let second = add(&mut subscriptions, &by_client);
        assert_eq!(found(&subscriptions, "/q"), (None, true));
        let third = add(&mut subscriptions, &SubscribeRequest::new("/q"));
        assert_eq!(found(&subscriptions, "/q"), (None, false));
        for handle in [second, third, first] {
            subscriptions.end(handle, 10);
        }
        assert_eq!(found(&subscriptions, "/q"), (None, true), "as the one that ended last");
    }

    /// requirement M-008
    #[test]
    fn a_message_may_be_of_an_earlier_one_in_auto_that_is_remembered_or_not() {
        let request = |id, ack_mode| SubscribeRequest::new("/q").id(id).ack_mode(ack_mode);
        for (ack_mode, max, may_be_auto) in [
            (AckMode::Client, 1, false),
            (AckMode::Client, 2, false),
            (AckMode::Auto, 1, true),
            (AckMode::Auto, 2, true),
        ] {
            let mut subscriptions = subscriptions();
            for request in [request("d", ack_mode), request("e", AckMode::Client)] {
                let handle = add(&mut subscriptions, &request);
                subscriptions.end(handle, max);
            }
            add(&mut subscriptions, &request("d", AckMode::Client));
            let receiver = subscriptions.by_id(b"d");
            assert_eq!((receiver.is_by_client, receiver.may_be_auto), (true, may_be_auto), "{max}");
            subscriptions.reconnect();
            assert!(!subscriptions.by_id(b"d").may_be_auto, "not in the next session");
        }
    }

    /// Neither a MESSAGE nor the end of a subscription searches all subscriptions.
    #[test]
    fn many_subscriptions_are_indexed_and_their_gaps_closed_seldom() {
        const MANY: usize = 16_000;
        let mut subscriptions = subscriptions();
        let request = SubscribeRequest::new("/q").ack_mode(AckMode::Client);
        let prepared = |subscriptions: &mut Subscriptions| {
            let subscription = subscriptions.prepare(&request, MANY).unwrap();
            subscriptions.add(subscription)
        };
        let handles: Vec<_> = (0..MANY).map(|_| prepared(&mut subscriptions)).collect();
        let mut moves = 0;
        for handle in handles {
            let before = subscriptions.slots.len();
            subscriptions.end(handle, MANY);
            assert!(subscriptions.index.is_some(), "nothing is searched");
            if subscriptions.slots.len() < before {
                moves += subscriptions.slots.len();
            }
        }
        assert!(moves <= 2 * MANY, "{moves}");
        assert_eq!((subscriptions.slots.len(), subscriptions.ended.len()), (0, MANY));
        subscriptions.reconnect();
        assert!(subscriptions.index.is_none() && subscriptions.ended.is_empty());
    }

    #[test]
    fn the_index_holds_no_more_than_what_is_remembered() {
        let mut subscriptions = subscriptions();
        for number in 0..1000 {
            let destination = format!("/q/{number}");
            let handle = add(&mut subscriptions, &SubscribeRequest::new(&destination));
            subscriptions.end(handle, 20);
        }
        let index = subscriptions.index.as_ref().unwrap();
        assert_eq!(index.len(), 40, "20 ids and 20 destinations");
    }

    #[derive(Clone, Debug)]
    enum Step {
        Add { id: Option<u8>, destination: u8, ack_mode: AckMode },
        End { position: usize, max: usize },
        Remove(usize),
        Shrink,
        Reconnect,
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let ack_mode = prop_oneof![Just(AckMode::Auto), Just(AckMode::Client)];
        let add = (prop::option::of(0..6_u8), 0..3_u8, ack_mode);
        let step = prop_oneof![
            10 => add.prop_map(|(id, destination, ack_mode)| Step::Add { id, destination, ack_mode }),
            8 => (0..40_usize, 0..20_usize).prop_map(|(position, max)| Step::End { position, max }),
            1 => (0..40_usize).prop_map(Step::Remove),
            1 => Just(Step::Shrink),
            1 => Just(Step::Reconnect),
        ];
        prop::collection::vec(step, 0..120)
    }

    proptest! {
        #[test]
        fn an_index_finds_what_a_search_finds(steps in steps()) {
            let mut subscriptions = subscriptions();
            let mut live = Vec::new();
            for step in steps {
                match step {
                    Step::Add { id, destination, ack_mode } => {
                        let id = id.map(|id| format!("n{id}"));
                        let destination = format!("/{destination}");
                        let mut request = SubscribeRequest::new(&destination).ack_mode(ack_mode);
                        if let Some(id) = &id {
                            request = request.id(id);
                        }
                        if let Ok(subscription) = subscriptions.prepare(&request, 30) {
                            live.push(subscriptions.add(subscription));
                        }
                    }
                    Step::End { position, max } if position < live.len() => {
                        subscriptions.end(live.remove(position), max);
                    }
                    Step::Remove(position) if position < live.len() => {
                        subscriptions.remove(live.remove(position));
                    }
                    Step::End { .. } | Step::Remove(_) => {}
                    Step::Shrink => subscriptions.shrink(),
                    Step::Reconnect => subscriptions.reconnect(),
                }
                prop_assert!(subscriptions.live().map(|it| it.handle).eq(live.iter().copied()));
                prop_assert_eq!(subscriptions.len(), live.len());
                prop_assert!(subscriptions.slots.len() <= 2 * live.len());
                let few = subscriptions.slots.len() + subscriptions.ended.len() <= MAX_WITHOUT_INDEX;
                prop_assert!(few || subscriptions.index.is_some());
                for id in (0..6).map(|id| format!("n{id}")) {
                    let found = subscriptions.search_ended_of_id(&id);
                    prop_assert_eq!(subscriptions.ended_of_id(&id), found);
                }
                for destination in (0..3).map(|destination| format!("/{destination}")) {
                    let found = subscriptions.search_destination(&destination);
                    prop_assert_eq!(subscriptions.of_destination(&destination), found);
                }
            }
        }
    }
}
