//! A session's subscriptions, indexed by handle, by the client's id and by destination.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::fmt;

use super::config::MissingIdOn1_0;
use super::tables::{Fingerprint, Index, Recent, Slots};
use crate::frame::{AckMode, SharedStr};
use crate::session::{Owner, UsageError};
use crate::version::Version;

/// Identifies a subscription within a server session.
///
/// It is distinct from the client's `id` header: reusing that header creates a new
/// `SubscriptionId`. Ids from different sessions are unequal, and other sessions reject them as
/// [stale](UsageError::Stale).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubscriptionId {
    /// A sequence number that is never reused.
    pub(super) number: u64,
    /// The subscription's slot, which may be reused.
    pub(super) index: Index,
    pub(super) owner: Owner,
}

#[cfg(test)]
impl SubscriptionId {
    pub(super) const fn without_owner(number: u64, index: Index) -> Self {
        Self { number, index, owner: Owner::NONE }
    }
}

impl fmt::Debug for SubscriptionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SubscriptionId({})", self.number)
    }
}

/// Invariant: `by_id` and `by_destination` refer only to subscriptions that have not ended.
#[derive(Debug)]
pub(super) struct Subscriptions {
    owner: Owner,
    slots: Slots<SubscriptionRecord>,
    by_id: BTreeMap<SharedStr, Index>,
    /// The subscriptions that UNSUBSCRIBE may name by destination: all on 1.0, and otherwise those
    /// without an id. They are sorted by destination, then by age.
    by_destination: Vec<Index>,
    /// The number of subscriptions created so far.
    created: u64,
    /// The number for the next `auto-N` name of a subscription without an id.
    next_number: u64,
    /// Names of recently ended subscriptions, for recognising a repeated UNSUBSCRIBE or ACK.
    ended: Recent<64>,
}

#[derive(Debug)]
pub(super) struct SubscriptionRecord {
    handle: SubscriptionId,
    pub(super) name: Name,
    /// The hash of `name`.
    pub(super) fingerprint: Fingerprint,
    pub(super) destination: SharedStr,
    pub(super) ack_mode: AckMode,
    pub(super) stage: Stage,
}

/// A subscription's name.
#[derive(Clone, Debug)]
pub(super) enum Name {
    /// The id that the client gave.
    Given(WireId),
    /// `auto-N`, for a subscription without an id.
    Numbered(u64),
}

/// A client's subscription id, in decoded and raw form.
#[derive(Clone, Debug)]
pub(super) struct WireId {
    pub(super) text: SharedStr,
    /// MESSAGE echoes these bytes unchanged.
    pub(super) raw: SharedStr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The application has not confirmed the subscription yet.
    Requested,
    Active,
    /// The client has unsubscribed. The entry is kept until its deliveries are settled.
    Ended,
    /// The subscription has ended, and the application has taken back every delivery that no
    /// transaction holds.
    Released,
}

impl Subscriptions {
    pub(super) fn new(owner: Owner) -> Self {
        Self {
            owner,
            slots: Slots::new(),
            by_id: BTreeMap::new(),
            by_destination: Vec::new(),
            created: 0,
            next_number: 1,
            ended: Recent::default(),
        }
    }

    /// Counts active subscriptions, plus ended ones with unacknowledged deliveries.
    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Returns whether the session has had a subscription, even if it has ended.
    pub(super) fn has_subscribed(&self) -> bool {
        self.created > 0
    }

    /// Adds a subscription. Returns `None` if its id is in use.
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

    /// Adds a subscription without an id. In any version, it is indexed as on 1.0.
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
            let replaced = self.by_id.insert(text, handle.index);
            debug_assert!(replaced.is_none(), "names in use were skipped");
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
        self.created += 1;
        let index = self.slots.next_index();
        let handle = SubscriptionId { number: self.created, index, owner: self.owner };
        if version == Version::V1_0 {
            let position = self.position(&destination, handle.number);
            self.by_destination.insert(position, index);
        }
        let stage = Stage::Requested;
        let fingerprint = Fingerprint::of(&name.text());
        self.slots.insert(SubscriptionRecord {
            handle,
            name,
            fingerprint,
            destination,
            ack_mode,
            stage,
        });
        handle
    }

    #[inline]
    pub(super) fn get(&self, handle: SubscriptionId) -> Option<&SubscriptionRecord> {
        self.slots.get(handle.index).filter(|record| record.handle == handle)
    }

    fn get_mut(&mut self, handle: SubscriptionId) -> Option<&mut SubscriptionRecord> {
        self.slots.get_mut(handle.index).filter(|record| record.handle == handle)
    }

    /// Returns the error for delivering to a handle that is not active.
    #[cold]
    pub(super) fn refusal(&self, handle: SubscriptionId) -> UsageError {
        if handle.owner == self.owner { UsageError::UnknownSubscription } else { UsageError::Stale }
    }

    /// Finds the active subscription with this id.
    pub(super) fn by_id(&self, id: &str) -> Option<SubscriptionId> {
        Some(self.indexed(*self.by_id.get(id)?)?.handle)
    }

    /// Finds the oldest active subscription to `destination`. After 1.0, it must have no id.
    pub(super) fn by_destination(&self, destination: &str) -> Option<SubscriptionId> {
        let index = *self.by_destination.get(self.position(destination, 0))?;
        let subscription = self.indexed(index)?;
        (*subscription.destination == *destination).then_some(subscription.handle)
    }

    /// Returns the subscription that an entry of `by_id` or `by_destination` refers to.
    fn indexed(&self, index: Index) -> Option<&SubscriptionRecord> {
        let subscription = self.slots.get(index);
        debug_assert!(
            subscription
                .is_some_and(|found| matches!(found.stage, Stage::Requested | Stage::Active)),
            "an ended subscription is still indexed"
        );
        subscription
    }

    /// Returns a subscription's position or insertion point in `by_destination`.
    fn position(&self, destination: &str, number: u64) -> usize {
        self.by_destination.partition_point(|index| {
            let of = self.indexed(*index);
            of.is_some_and(|record| {
                (&*record.destination, record.handle.number) < (destination, number)
            })
        })
    }

    pub(super) fn confirm(&mut self, handle: SubscriptionId) {
        if let Some(subscription) = self.get_mut(handle)
            && subscription.stage == Stage::Requested
        {
            subscription.stage = Stage::Active;
        }
    }

    /// Ends a subscription; its id is free again.
    pub(super) fn end(&mut self, handle: SubscriptionId) {
        let Some(subscription) = self.get(handle) else { return };
        let name = subscription.name.text();
        let destination = subscription.destination.clone();
        // An `auto-N` that is only a display name may equal another subscription's real id.
        if self.by_id.get(&*name) == Some(&handle.index) {
            self.by_id.remove(&*name);
        }
        let position = self.position(&destination, handle.number);
        if self.by_destination.get(position) == Some(&handle.index) {
            self.by_destination.remove(position);
            if self.by_destination.len() < self.by_destination.capacity() / 4 {
                self.by_destination.shrink_to_fit();
            }
        }
        if let Some(subscription) = self.get_mut(handle) {
            subscription.stage = Stage::Ended;
        }
    }

    /// Records a call of `Server::release`. It has a lasting effect only after UNSUBSCRIBE.
    pub(super) fn mark_released(&mut self, handle: SubscriptionId) {
        if let Some(ended) = self.get_mut(handle).filter(|record| record.stage == Stage::Ended) {
            ended.stage = Stage::Released;
        }
    }

    /// Undoes `mark_released`, because the subscription has available deliveries again. Returns whether
    /// it was marked.
    pub(super) fn take_released(&mut self, handle: SubscriptionId) -> bool {
        match self.get_mut(handle) {
            Some(record) if record.stage == Stage::Released => {
                record.stage = Stage::Ended;
                true
            }
            _ => false,
        }
    }

    /// Drops a subscription that has ended and whose deliveries are settled.
    pub(super) fn forget_ended(&mut self, handle: SubscriptionId) {
        if self
            .get(handle)
            .is_some_and(|record| matches!(record.stage, Stage::Ended | Stage::Released))
        {
            self.slots.remove(handle.index);
            self.slots.compact();
        }
    }

    /// Records the names by which a late frame could refer to this subscription.
    pub(super) fn remember_ended(&mut self, handle: SubscriptionId, version: Version) {
        debug_assert!(self.get(handle).is_some(), "the subscription is not forgotten yet");
        let Some(subscription) = self.slots.get(handle.index) else { return };
        if self.by_id.get(&subscription.name.text()) == Some(&handle.index) {
            self.ended.refresh(subscription.fingerprint);
        }
        if version == Version::V1_0 {
            self.ended.refresh(destination_fingerprint(&subscription.destination));
        }
    }

    /// Returns whether a subscription with this id ended recently.
    pub(super) fn remembers_id(&self, id: &str) -> bool {
        self.ended.contains(Fingerprint::of(id))
    }

    /// Returns whether a subscription to `destination` ended recently (1.0 only).
    pub(super) fn remembers_destination(&self, destination: &str) -> bool {
        self.ended.contains(destination_fingerprint(destination))
    }

    /// Frees spare capacity.
    pub(super) fn shrink(&mut self) {
        self.slots.shrink();
        if self.by_id.is_empty() {
            self.by_id = BTreeMap::new();
        }
        self.by_destination.shrink_to_fit();
    }

    /// Returns whether the subscription at `index`, active or ended, has this client id.
    pub(super) fn has_id(&self, index: Index, id: &str) -> bool {
        debug_assert!(self.slots.get(index).is_some(), "a subscription outlives its deliveries");
        let given = self.slots.get(index).and_then(|record| record.name.id());
        given.is_some_and(|given| given.text == *id)
    }

    /// Returns the client's id, or `auto-N` if it gave none.
    pub(super) fn name(&self, handle: SubscriptionId) -> Option<SharedStr> {
        Some(self.get(handle)?.name.text())
    }
}

impl Name {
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

/// Hashes a destination so that it differs from an id with the same text.
fn destination_fingerprint(destination: &str) -> Fingerprint {
    Fingerprint::of("").and(destination)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::Identity;

    fn subscriptions() -> Subscriptions {
        Subscriptions::new(Identity::new().owner())
    }

    fn subscribe(to: &mut Subscriptions, id: Option<&str>, destination: &str) -> SubscriptionId {
        let destination = destination.into();
        let ack_mode = AckMode::Client;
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
    fn destination_finds_the_oldest_active_subscription() {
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
    fn only_ended_subscriptions_are_forgotten() {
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
    fn slots_are_reused_in_any_order() {
        for step in [1, 7, 13] {
            let mut all = subscriptions();
            let created: Vec<_> = (0..64).map(|_| subscribe(&mut all, None, "/q")).collect();
            for count in 0..64 {
                let handle = created[count * step % 64];
                assert_eq!(all.len(), 64);
                all.end(handle);
                all.forget_ended(handle);
                assert!(all.get(handle).is_none());
                assert_eq!(subscribe(&mut all, None, "/q").index, handle.index);
            }
        }
    }

    #[test]
    fn generated_names_skip_ids_in_use() {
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
        assert_eq!(unnamed(&mut all).1, "auto-4", "numbers are not reused");
    }

    #[test]
    fn ending_an_unnamed_subscription_keeps_an_equal_id() {
        let mut all = subscriptions();
        let unnamed = subscribe(&mut all, None, "/q");
        let named = subscribe(&mut all, Some("auto-1"), "/q");
        all.end(unnamed);
        assert_eq!(all.by_id("auto-1"), Some(named));
    }

    #[test]
    fn confirm_activates_only_requested_subscriptions() {
        let mut all = subscriptions();
        let handle = subscribe(&mut all, Some("a"), "/q");
        for (stage, confirmed) in [(Stage::Requested, Stage::Active), (Stage::Ended, Stage::Ended)]
        {
            if stage == Stage::Ended {
                all.end(handle);
            }
            assert_eq!(all.get(handle).unwrap().stage, stage);
            all.confirm(handle);
            assert_eq!(all.get(handle).unwrap().stage, confirmed);
        }
    }

    #[test]
    fn the_last_64_names_are_remembered_each_once() {
        let mut all = subscriptions();
        let end = |all: &mut Subscriptions, id: &str| {
            let handle = insert(all, id).unwrap();
            all.remember_ended(handle, Version::V1_2);
            all.end(handle);
        };
        (0..64).for_each(|id| end(&mut all, &format!("{id}")));
        end(&mut all, "9");
        assert!(all.remembers_id("0"), "a repeated name evicts nothing");
        assert!(!all.remembers_destination("0"), "an id is no destination");
        end(&mut all, "0");
        end(&mut all, "one more");
        assert_eq!(["0", "1", "2"].map(|id| all.remembers_id(id)), [true, false, true]);
    }
}
