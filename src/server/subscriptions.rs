//! The subscriptions of a session, live and ended: by handle, by the client's id, and on 1.0 by destination.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::fmt;

use slab::Slab;

use super::dialect::MissingIdOn1_0;
use crate::frame::{AckMode, SharedStr};
use crate::session::Owner;
use crate::{UsageError, Version};

/// Names a subscription of one session, live or ended. An id that the client uses again names another
/// subscription.
///
/// Ids of different sessions are never equal while both sessions exist, and an id is unknown to every
/// session but its own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubscriptionId {
    /// Counts the subscriptions of the session. It is never used again.
    pub(super) number: u64,
    /// The place of the subscription. It is used again.
    pub(super) index: u32,
    pub(super) owner: Owner,
}

#[cfg(test)]
impl SubscriptionId {
    pub(super) const fn of_nobody(number: u64, index: u32) -> Self {
        Self { number, index, owner: Owner::NOBODY }
    }
}

impl fmt::Debug for SubscriptionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SubscriptionId({})", self.number)
    }
}

/// Invariant: `by_id` and `by_destination` contain the indexes of subscriptions that have not ended, and
/// no others.
#[derive(Debug)]
pub(super) struct Subscriptions {
    owner: Owner,
    slots: Slab<Subscription>,
    by_id: BTreeMap<SharedStr, u32>,
    /// On 1.0 only, where UNSUBSCRIBE may name the destination: sorted by destination, then by age.
    by_destination: Vec<u32>,
    /// How many were made.
    made: u64,
    /// The number of the next one without an id, which is in its name.
    next_number: u64,
    ended: EndedNames,
}

#[derive(Debug)]
pub(super) struct Subscription {
    handle: SubscriptionId,
    pub(super) name: Name,
    pub(super) destination: SharedStr,
    pub(super) ack_mode: AckMode,
    pub(super) stage: Stage,
}

/// What a subscription is called.
#[derive(Clone, Debug)]
pub(super) enum Name {
    /// The id that the client gave.
    Given(WireId),
    /// The number of one without an id.
    Numbered(u64),
}

/// The id that the client gave.
#[derive(Clone, Debug)]
pub(super) struct WireId {
    pub(super) text: SharedStr,
    /// As the client wrote it: MESSAGE repeats these bytes.
    pub(super) raw: SharedStr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The application has not confirmed it yet.
    Requested,
    Live,
    /// It gets no more deliveries. It stays until those that it has are settled.
    Ended,
}

impl Subscriptions {
    pub(super) fn new(owner: Owner) -> Self {
        Self {
            owner,
            slots: Slab::new(),
            by_id: BTreeMap::new(),
            by_destination: Vec::new(),
            made: 0,
            next_number: 1,
            ended: EndedNames::new(),
        }
    }

    /// Live ones, and ended ones with unacknowledged deliveries.
    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Adds a subscription with an id; `None`: the id is in use.
    pub(super) fn insert(
        &mut self,
        id: WireId,
        destination: SharedStr,
        ack_mode: AckMode,
        version: Version,
    ) -> Option<SubscriptionId> {
        let text = id.text.clone();
        if self.by_id.contains_key(&*text) {
            return None;
        }
        let handle = self.push(Name::Given(id), destination, ack_mode, version);
        self.by_id.insert(text, handle.index);
        Some(handle)
    }

    /// Adds a subscription without an id, which only 1.0 has.
    pub(super) fn insert_without_id(
        &mut self,
        destination: SharedStr,
        ack_mode: AckMode,
        missing: MissingIdOn1_0,
    ) -> SubscriptionId {
        let mut name = Name::Numbered(self.next_number);
        if missing == MissingIdOn1_0::Numbered {
            while self.by_id.contains_key(&*name.text()) {
                self.next_number += 1;
                name = Name::Numbered(self.next_number);
            }
        }
        self.next_number += 1;
        let text = name.text();
        let handle = self.push(name, destination, ack_mode, Version::V1_0);
        if missing == MissingIdOn1_0::Numbered {
            self.by_id.insert(text, handle.index);
        }
        handle
    }

    fn push(
        &mut self,
        name: Name,
        destination: SharedStr,
        ack_mode: AckMode,
        version: Version,
    ) -> SubscriptionId {
        self.made += 1;
        // So many as would not fit into this type do not fit into memory.
        let index = u32::try_from(self.slots.vacant_key()).unwrap_or(u32::MAX);
        let handle = SubscriptionId { number: self.made, index, owner: self.owner };
        if version == Version::V1_0 {
            let place = self.place(&destination, handle.number);
            self.by_destination.insert(place, index);
        }
        let stage = Stage::Requested;
        self.slots.insert(Subscription { handle, name, destination, ack_mode, stage });
        handle
    }

    #[inline]
    pub(super) fn get(&self, handle: SubscriptionId) -> Option<&Subscription> {
        self.slots.get(handle.index as usize).filter(|it| it.handle == handle)
    }

    fn get_mut(&mut self, handle: SubscriptionId) -> Option<&mut Subscription> {
        self.slots.get_mut(handle.index as usize).filter(|it| it.handle == handle)
    }

    fn handle(&self, index: u32) -> Option<SubscriptionId> {
        self.slots.get(index as usize).map(|subscription| subscription.handle)
    }

    /// Why there is no subscription to deliver to.
    #[cold]
    pub(super) fn refusal(&self, handle: SubscriptionId) -> UsageError {
        if handle.owner == self.owner { UsageError::UnknownSubscription } else { UsageError::Stale }
    }

    /// The subscription of that id that has not ended.
    pub(super) fn by_id(&self, id: &str) -> Option<SubscriptionId> {
        self.handle(*self.by_id.get(id)?)
    }

    /// On 1.0, the oldest subscription to that destination that has not ended.
    pub(super) fn by_destination(&self, destination: &str) -> Option<SubscriptionId> {
        let index = *self.by_destination.get(self.place(destination, 0))?;
        let subscription = self.slots.get(index as usize)?;
        (*subscription.destination == *destination).then_some(subscription.handle)
    }

    /// Where a subscription of that destination and number is in `by_destination`, or would be.
    fn place(&self, destination: &str, number: u64) -> usize {
        self.by_destination.partition_point(|index| {
            let of = self.slots.get(*index as usize);
            of.is_some_and(|it| (&*it.destination, it.handle.number) < (destination, number))
        })
    }

    pub(super) fn confirm(&mut self, handle: SubscriptionId) {
        if let Some(subscription) = self.get_mut(handle) {
            if subscription.stage == Stage::Requested {
                subscription.stage = Stage::Live;
            }
        }
    }

    /// Ends a subscription; its id is free again.
    pub(super) fn end(&mut self, handle: SubscriptionId) {
        let Some(subscription) = self.get_mut(handle) else { return };
        subscription.stage = Stage::Ended;
        let name = subscription.name.text();
        let destination = subscription.destination.clone();
        // A number that is no id can be the id of another subscription.
        if self.by_id.get(&*name) == Some(&handle.index) {
            self.by_id.remove(&*name);
        }
        let place = self.place(&destination, handle.number);
        if self.by_destination.get(place) == Some(&handle.index) {
            self.by_destination.remove(place);
        }
    }

    /// Drops a subscription that has ended and whose deliveries are settled.
    pub(super) fn forget_ended(&mut self, handle: SubscriptionId) {
        if self.get(handle).is_some_and(|it| it.stage == Stage::Ended) {
            self.slots.try_remove(handle.index as usize);
        }
    }

    /// Remembers the names that a client may use to end that subscription again.
    pub(super) fn remember_ended(&mut self, handle: SubscriptionId, version: Version) {
        let Self { slots, ended, .. } = self;
        let Some(subscription) = slots.get(handle.index as usize) else { return };
        if let Name::Given(id) = &subscription.name {
            ended.remember(EndedName::Id(&id.text));
        }
        if version == Version::V1_0 {
            ended.remember(EndedName::Destination(&subscription.destination));
        }
    }

    /// Whether a subscription of that name has ended not long ago.
    pub(super) fn has_ended(&self, name: EndedName<'_>) -> bool {
        self.ended.contains(name)
    }

    /// Gives back the memory of empty collections.
    pub(super) fn shrink(&mut self) {
        self.slots.shrink_to_fit();
        if self.by_id.is_empty() {
            self.by_id = BTreeMap::new();
        }
        self.by_destination.shrink_to_fit();
    }

    /// How far a subscription is preferred among those that have or had that id: live before ended, then
    /// the newest. `None`: it never had that id.
    pub(super) fn rank(&self, handle: SubscriptionId, id: &str) -> Option<(bool, SubscriptionId)> {
        let subscription = self.get(handle)?;
        let is_meant = subscription.name.id().is_some_and(|its| *its.text == *id);
        is_meant.then_some((subscription.stage != Stage::Ended, handle))
    }

    /// What a broker may call it: the client's id, or `auto-N`, which MESSAGE never has.
    pub(super) fn name(&self, handle: SubscriptionId) -> Option<SharedStr> {
        Some(self.get(handle)?.name.text())
    }
}

impl Name {
    /// The id that the client gave.
    pub(super) fn id(&self) -> Option<&WireId> {
        match self {
            Self::Given(id) => Some(id),
            Self::Numbered(_) => None,
        }
    }

    fn text(&self) -> SharedStr {
        match self {
            Self::Given(id) => id.text.clone(),
            Self::Numbered(number) => SharedStr::new(&format!("auto-{number}")),
        }
    }
}

/// The name of a subscription that has ended. An id and a destination with the same text are two names.
#[derive(Clone, Copy, Debug)]
pub(super) enum EndedName<'a> {
    Id(&'a str),
    /// On 1.0, where a subscription may end by its destination.
    Destination(&'a str),
}

/// The last [`EndedNames::MAX`] names, each as a hash of 64 bits: at most 512 bytes in a session, however
/// long the names are.
///
/// If an unknown name has the hash of a known one, an UNSUBSCRIBE of it gets a RECEIPT instead of an
/// ERROR. Nothing else happens.
#[derive(Debug)]
pub(super) struct EndedNames(Vec<u64>);

impl EndedNames {
    pub(super) const MAX: usize = 64;

    pub(super) fn new() -> Self {
        Self(Vec::new())
    }

    pub(super) fn remember(&mut self, name: EndedName<'_>) {
        let hash = name.hash();
        if self.0.contains(&hash) {
            return;
        }
        if self.0.len() >= Self::MAX {
            self.0.remove(0);
        }
        self.0.push(hash);
    }

    pub(super) fn contains(&self, name: EndedName<'_>) -> bool {
        self.0.contains(&name.hash())
    }
}

impl EndedName<'_> {
    /// FNV-1a over the kind and the name.
    fn hash(self) -> u64 {
        const OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
        const PRIME: u64 = 0x0100_0000_01b3;
        let (kind, name) = match self {
            Self::Id(name) => (0, name),
            Self::Destination(name) => (1, name),
        };
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(PRIME);
        name.bytes().fold(step(OFFSET, kind), step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::Identity;

    fn subscriptions() -> Subscriptions {
        Subscriptions::new(Identity::new().owner())
    }

    fn subscribe(to: &mut Subscriptions, id: Option<&str>, destination: &str) -> SubscriptionId {
        let (destination, ack_mode) = (destination.into(), AckMode::Client);
        match id {
            Some(id) => to.insert(wire(id), destination, ack_mode, Version::V1_0).unwrap(),
            None => to.insert_without_id(destination, ack_mode, MissingIdOn1_0::Unnamed),
        }
    }

    fn wire(id: &str) -> WireId {
        WireId { text: id.into(), raw: id.into() }
    }

    fn insert(to: &mut Subscriptions, id: &str) -> Option<SubscriptionId> {
        to.insert(wire(id), "/t".into(), AckMode::Auto, Version::V1_2)
    }

    #[test]
    fn an_id_leads_to_the_live_one_and_is_free_when_that_ends() {
        let mut all = subscriptions();
        let one = subscribe(&mut all, Some("a"), "/q");
        assert_eq!(all.by_id("a"), Some(one));
        assert_eq!((insert(&mut all, "a"), all.len()), (None, 1), "in use");
        all.end(one);
        assert_eq!((all.by_id("a"), all.len()), (None, 1));
        all.forget_ended(one);
        assert_eq!(all.len(), 0);
        let two = subscribe(&mut all, Some("a"), "/q");
        assert!(one < two, "a handle is never given again");
        assert!(all.get(one).is_none(), "though the other has its place");
        assert_eq!(all.by_id("a"), Some(two));
    }

    #[test]
    fn a_destination_leads_to_the_oldest_live_one() {
        let mut all = subscriptions();
        let handles: Vec<_> = [("/q", None), ("/r", None), ("/q", Some("a")), ("/q", None)]
            .map(|(destination, id)| subscribe(&mut all, id, destination))
            .into();
        for (found, destination) in [(0, "/q"), (2, "/q"), (3, "/q"), (1, "/r")] {
            assert_eq!(all.by_destination(destination), Some(handles[found]));
            all.end(handles[found]);
        }
        assert_eq!((all.by_destination("/q"), all.len()), (None, 4));
    }

    #[test]
    fn only_an_ended_one_is_forgotten() {
        let mut all = subscriptions();
        let handle = subscribe(&mut all, None, "/q");
        all.forget_ended(handle);
        assert_eq!(all.name(handle).unwrap(), "auto-1");
        all.end(handle);
        assert_eq!(all.name(handle).unwrap(), "auto-1");
        all.forget_ended(handle);
        assert_eq!(all.name(handle), None);
        all.end(handle);
        all.forget_ended(handle);
        assert_eq!(all.len(), 0);
    }

    #[test]
    fn places_are_used_again_whatever_the_order() {
        for step in [1, 7, 13] {
            let mut all = subscriptions();
            let made: Vec<_> = (0..64).map(|_| subscribe(&mut all, None, "/q")).collect();
            for count in 0..64 {
                let handle = made[count * step % 64];
                assert_eq!(all.len(), 64);
                all.end(handle);
                all.forget_ended(handle);
                assert!(all.get(handle).is_none());
                assert_eq!(subscribe(&mut all, None, "/q").index, handle.index);
            }
        }
    }

    #[test]
    fn numbers_count_those_without_an_id_and_pass_over_ids_in_use() {
        let mut all = subscriptions();
        let unnamed = |all: &mut Subscriptions| {
            let handle =
                all.insert_without_id("/t".into(), AckMode::Auto, MissingIdOn1_0::Numbered);
            (handle, all.name(handle).unwrap())
        };
        subscribe(&mut all, Some("a"), "/t");
        let (first, name) = unnamed(&mut all);
        assert_eq!(name, "auto-1");
        subscribe(&mut all, Some("auto-2"), "/t");
        let (third, name) = unnamed(&mut all);
        assert_eq!(name, "auto-3");
        assert_eq!(insert(&mut all, "auto-1"), None, "in use");
        assert_eq!((all.by_id("auto-1"), all.by_id("auto-3")), (Some(first), Some(third)));
        all.end(first);
        assert_eq!(all.by_id("auto-1"), None);
        assert_eq!(unnamed(&mut all).1, "auto-4", "never drawn again");
    }

    #[test]
    fn a_number_that_is_no_id_frees_none() {
        let mut all = subscriptions();
        let unnamed = subscribe(&mut all, None, "/q");
        let named = subscribe(&mut all, Some("auto-1"), "/q");
        all.end(unnamed);
        assert_eq!(all.by_id("auto-1"), Some(named));
    }

    #[test]
    fn confirming_makes_a_requested_one_live_and_revives_none() {
        let mut all = subscriptions();
        let handle = subscribe(&mut all, Some("a"), "/q");
        for (stage, confirmed) in [(Stage::Requested, Stage::Live), (Stage::Ended, Stage::Ended)] {
            if stage == Stage::Ended {
                all.end(handle);
            }
            assert_eq!(all.get(handle).unwrap().stage, stage);
            all.confirm(handle);
            assert_eq!(all.get(handle).unwrap().stage, confirmed);
        }
    }

    #[test]
    fn live_ranks_before_ended_and_then_the_newest() {
        let mut all = subscriptions();
        let mut handles = Vec::new();
        for _ in 0..3 {
            let handle = subscribe(&mut all, Some("a"), "/q");
            all.end(handle);
            handles.push(handle);
        }
        let other = subscribe(&mut all, Some("b"), "/q");
        let nameless = subscribe(&mut all, None, "/q");
        let rank = |handle: &SubscriptionId| all.rank(*handle, "a");
        assert_eq!(handles.iter().max_by_key(|handle| rank(handle)), handles.last());
        assert_eq!((rank(&other), rank(&nameless)), (None, None));
        let live = subscribe(&mut all, Some("a"), "/q");
        assert!(all.rank(live, "a") > all.rank(handles[2], "a"));
    }

    #[test]
    fn the_oldest_name_is_forgotten() {
        let mut ended = EndedNames::new();
        ended.remember(EndedName::Id("a"));
        assert!(ended.contains(EndedName::Id("a")));
        assert!(!ended.contains(EndedName::Destination("a")), "an id is no destination");
        for number in 1..EndedNames::MAX {
            ended.remember(EndedName::Id(&format!("{number}")));
        }
        ended.remember(EndedName::Id("1"));
        assert!(ended.contains(EndedName::Id("a")), "one that is known takes no room");
        ended.remember(EndedName::Id("one more"));
        assert!(!ended.contains(EndedName::Id("a")) && ended.contains(EndedName::Id("1")));
    }
}
