//! Tracks a session's unacknowledged deliveries.
//!
//! A slab makes lookup by id constant-time. A linked list per subscription makes a cumulative ACK
//! linear in the number of deliveries it settles. A delivery is *held* while an open transaction
//! has an ACK or NACK for it, and *available* otherwise.

mod chosen;
mod generated;
mod lookup;
mod tag_set;
#[cfg(test)]
mod tests;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::{fmt, iter, mem};

use self::chosen::ChosenIdIndex;
pub(super) use self::chosen::{ChosenIds, Remembered};
use self::generated::GeneratedId;
pub(super) use self::generated::IdPrefix;
pub(super) use self::lookup::{Lookup, Search};
use self::tag_set::TagSet;
use super::config::AckScope;
use super::subscriptions::SubscriptionId;
use super::tables::{Fingerprint, Index, Slots};

/// A delivery's sequence number. Tags increase within a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeliveryTag(u64);

impl fmt::Display for DeliveryTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A delivery that was awaiting acknowledgement, returned when it is settled or the session ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnackedDelivery<T> {
    /// The delivery's sequence number, as in [`Delivered::tag`](super::Delivered::tag).
    pub tag: DeliveryTag,
    /// The subscription that the message was delivered to.
    pub subscription: SubscriptionId,
    /// The value you passed to [`Server::deliver`](crate::Server::deliver).
    pub value: T,
}

/// Invariant: a subscription has a list if and only if it has entries, and its slot is not reused
/// during that time.
#[derive(Debug)]
pub(super) struct Deliveries<T> {
    entries: Slots<Entry<T>>,
    /// Each subscription's deliveries, keyed by the subscription's slot.
    lists: BTreeMap<Index, List>,
    prefix: IdPrefix,
    next_tag: u64,
    /// The tag of the newest delivery that was added with a generated `message-id`, or 0.
    last_generated: u64,
    /// The index of the application's own ids. It is `None` until one is used, so that generated
    /// ids skip these lookups.
    chosen: Option<Box<ChosenIdIndex>>,
    /// The peak number of unacknowledged deliveries.
    max_len: usize,
    pub(super) remembered: Remembered,
}

#[derive(Debug)]
struct Entry<T> {
    tag: u64,
    list: Index,
    /// The delivery's neighbours in its linked list. `None` once a transaction has held the
    /// delivery, which from then on is in the [`Transacted`] of its list.
    links: Option<Links>,
    ids: ChosenIds,
    value: T,
}

#[derive(Clone, Copy, Debug)]
struct Links {
    previous: Option<Index>,
    next: Option<Index>,
}

/// The properties of a subscription that its deliveries need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Receiver {
    pub(super) subscription: SubscriptionId,
    /// The hash of the client's subscription id.
    pub(super) id: Fingerprint,
    pub(super) scope: AckScope,
}

/// The unacknowledged deliveries of one subscription.
#[derive(Debug)]
struct List {
    receiver: Receiver,
    /// The ends of the chain: a linked list of the deliveries that were never held, oldest first.
    first: Option<Index>,
    last: Option<Index>,
    transacted: Option<Box<Transacted>>,
    /// The number of deliveries, available or held.
    len: usize,
}

/// The deliveries that a transaction holds or held. Where ACKs are cumulative, they are older than
/// all deliveries in the subscription's linked list.
#[derive(Debug, Default)]
struct Transacted {
    held: BTreeMap<Hold, Held>,
    /// Deliveries that an ABORT made available again.
    reopened: TagSet,
}

/// The deliveries held by one ACK or NACK in a transaction.
#[derive(Debug, Default)]
struct Held {
    /// Deliveries that an aborted transaction held before.
    again: TagSet,
    /// The remaining, newer deliveries, oldest first. A vector defers the cost of building a set to
    /// ABORT.
    first_time: Vec<TagAndSlot>,
}

/// The tag and the index of a delivery.
type TagAndSlot = (u64, Index);

impl Held {
    fn contains(&self, tag: u64) -> bool {
        self.again.contains(tag)
            || self.first_time.binary_search_by_key(&tag, |(tag, _)| *tag).is_ok()
    }

    fn into_vec(mut self) -> Vec<TagAndSlot> {
        self.first_time.splice(..0, self.again.into_vec());
        self.first_time
    }
}

/// The key of a [`Held`] set, valid until COMMIT or ABORT.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Hold {
    transaction: u64,
    /// The tag of the delivery that the frame refers to.
    tag: u64,
    list: Index,
}

/// The location of an unacknowledged delivery that no transaction holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Available {
    tag: u64,
    index: Index,
    list: Index,
}

impl<T> Deliveries<T> {
    pub(super) fn new(prefix: IdPrefix) -> Self {
        Self {
            prefix,
            entries: Slots::new(),
            lists: BTreeMap::new(),
            next_tag: 1,
            last_generated: 0,
            chosen: None,
            max_len: 0,
            remembered: Remembered::default(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn len_of(&self, subscription: SubscriptionId) -> usize {
        match self.lists.get(&subscription.index) {
            // The slot may belong to a later subscription, or to one of another session.
            Some(list) if list.receiver.subscription == subscription => list.len,
            _ => 0,
        }
    }

    pub(super) fn max_len(&self) -> usize {
        self.max_len
    }

    pub(super) fn has_unacknowledged(&self, subscription: SubscriptionId) -> bool {
        self.lists.contains_key(&subscription.index)
    }

    /// Returns the ids to generate for the next delivery.
    #[inline]
    pub(super) fn next_id(&self, is_auto: bool) -> GeneratedId<'_> {
        self.prefix.generate(self.next_tag, (!is_auto).then(|| self.entries.next_index()))
    }

    pub(super) fn has_prefix(&self) -> bool {
        !self.prefix.is_empty()
    }

    pub(super) fn has_chosen_ids(&self) -> bool {
        self.chosen.is_some()
    }

    /// Skips tags until the next generated ids collide with no chosen id. Collisions are likely in
    /// a proxy that forwards the ids of another session of this crate.
    pub(super) fn skip_chosen_ids(&mut self, is_auto: bool) {
        let Some(chosen) = &self.chosen else { return };
        while chosen.collides_with(&self.next_id(is_auto)) {
            self.next_tag += 1;
        }
    }

    /// Assigns a tag to an `auto` delivery, which needs no entry. `ack_id` is the application's
    /// choice, if any.
    pub(super) fn consume(&mut self, ack_id: Option<&str>) -> DeliveryTag {
        if let Some(ack_id) = ack_id {
            self.chosen.get_or_insert_default().consumed.push(Fingerprint::of(ack_id));
        }
        self.next_tag += 1;
        DeliveryTag(self.next_tag - 1)
    }

    /// Appends a delivery to its subscription's list.
    pub(super) fn insert(&mut self, receiver: Receiver, ids: ChosenIds, value: T) -> DeliveryTag {
        let tag = self.next_tag;
        let index = self.entries.next_index();
        self.next_tag += 1;
        if ids.message_id.is_none() {
            self.last_generated = tag;
        }
        if ids.message_id.is_some() || ids.ack_id.is_some() {
            self.chosen.get_or_insert_default().insert(&ids, receiver, tag, index);
        }
        let empty = || List { receiver, first: None, last: None, transacted: None, len: 0 };
        let list = self.lists.entry(receiver.subscription.index).or_insert_with(empty);
        debug_assert_eq!(list.receiver, receiver, "the slot was reused while it had deliveries");
        list.len += 1;
        let previous = list.last.replace(index);
        match links_mut(&mut self.entries, previous) {
            Some(links) => links.next = Some(index),
            None => list.first = Some(index),
        }
        let links = Some(Links { previous, next: None });
        self.entries.insert(Entry { tag, list: receiver.subscription.index, links, ids, value });
        self.max_len = self.max_len.max(self.entries.len());
        DeliveryTag(tag)
    }

    /// Removes and returns the deliveries that an ACK or NACK covers, oldest first.
    pub(super) fn settle(
        &mut self,
        named: Available,
    ) -> Option<(Receiver, Vec<UnackedDelivery<T>>)> {
        let settled = self.remove(named.list, |list| Covered {
            unlinked: list.take_reopened(named).map_or_else(Vec::new, TagSet::into_vec),
            chain: list.chain_through(named),
        });
        debug_assert_eq!(
            settled.as_ref().and_then(|(_, settled)| settled.last()).map(|newest| newest.tag.0),
            Some(named.tag),
            "the named delivery is the newest that is settled"
        );
        settled
    }

    /// Holds the deliveries that an ACK or NACK covers, until COMMIT or ABORT.
    pub(super) fn hold(&mut self, named: Available, transaction: u64) -> Option<(Receiver, Hold)> {
        debug_assert!(self.lists.contains_key(&named.list), "an available delivery has a list");
        let list = self.lists.get_mut(&named.list)?;
        let again = list.take_reopened(named).unwrap_or_default();
        let mut chain = list.chain_through(named);
        let first_time =
            iter::from_fn(|| list.unlink_next(&mut chain, &mut self.entries)).collect();
        let hold = Hold { transaction, tag: named.tag, list: named.list };
        let covered = Held { again, first_time };
        debug_assert!(covered.contains(named.tag), "the named delivery was available");
        let replaced = list.transacted.get_or_insert_default().held.insert(hold, covered);
        debug_assert!(replaced.is_none(), "a transaction holds a delivery only once");
        Some((list.receiver, hold))
    }

    /// Removes and returns the deliveries that a transaction's ACK or NACK covers, oldest first.
    pub(super) fn settle_held(&mut self, hold: Hold) -> Vec<UnackedDelivery<T>> {
        debug_assert!(self.has_hold(hold), "a hold ends only once");
        let settled = self.remove(hold.list, |list| {
            let taken =
                list.transacted.as_mut().and_then(|transacted| transacted.held.remove(&hold));
            let unlinked = taken.unwrap_or_default().into_vec();
            Covered { unlinked, chain: Chain { next: None, last_tag: 0 } }
        });
        settled.map_or_else(Vec::new, |(_, settled)| settled)
    }

    /// Makes the deliveries of an aborted ACK or NACK available again.
    pub(super) fn abort(&mut self, hold: Hold) {
        debug_assert!(self.has_hold(hold), "a hold ends only once");
        if let Some(chosen) = &mut self.chosen {
            chosen.aborts += 1;
        }
        let list = self.lists.get_mut(&hold.list);
        if let Some(Transacted { held, reopened }) =
            list.and_then(|list| list.transacted.as_deref_mut())
        {
            let Held { again, first_time } = held.remove(&hold).unwrap_or_default();
            reopened.join(again);
            for (tag, index) in first_time {
                reopened.join(TagSet::One { tag, index });
            }
        }
    }

    /// Removes and returns a subscription's available deliveries, oldest first.
    pub(super) fn release(&mut self, subscription: SubscriptionId) -> Vec<UnackedDelivery<T>> {
        let released = self.remove(subscription.index, |list| {
            let reopened =
                list.transacted.as_mut().map(|transacted| mem::take(&mut transacted.reopened));
            let unlinked = reopened.unwrap_or_default().into_vec();
            Covered { unlinked, chain: Chain { next: list.first, last_tag: u64::MAX } }
        });
        let Some((_, mut released)) = released else { return Vec::new() };
        released.sort_unstable_by_key(|delivery| delivery.tag);
        released
    }

    /// Removes everything, oldest first.
    pub(super) fn drain(&mut self) -> Vec<UnackedDelivery<T>> {
        let empty = Self { max_len: self.max_len, ..Self::new(IdPrefix::default()) };
        let Self { entries, lists, .. } = mem::replace(self, empty);
        debug_assert_eq!(lists.values().map(|list| list.len).sum::<usize>(), entries.len());
        let open = entries.into_values().filter_map(|Entry { tag, list, value, .. }| {
            debug_assert!(lists.contains_key(&list), "every delivery has a list");
            let subscription = lists.get(&list)?.receiver.subscription;
            Some(UnackedDelivery { tag: DeliveryTag(tag), subscription, value })
        });
        let mut open: Vec<_> = open.collect();
        open.sort_unstable_by_key(|delivery| delivery.tag);
        open
    }

    /// Frees spare capacity if nothing is unacknowledged.
    pub(super) fn shrink(&mut self) {
        debug_assert_eq!(self.lists.is_empty(), self.entries.len() == 0);
        if self.lists.is_empty() {
            self.entries = Slots::new();
            self.lists = BTreeMap::new();
            if let Some(chosen) = &mut self.chosen {
                chosen.shrink();
            }
        }
    }

    fn has_hold(&self, hold: Hold) -> bool {
        let transacted = self.lists.get(&hold.list).and_then(|list| list.transacted.as_ref());
        transacted.is_some_and(|transacted| transacted.held.contains_key(&hold))
    }

    /// Removes the deliveries that `choose` takes from a list.
    fn remove(
        &mut self,
        key: Index,
        choose: impl FnOnce(&mut List) -> Covered,
    ) -> Option<(Receiver, Vec<UnackedDelivery<T>>)> {
        let list = self.lists.get_mut(&key)?;
        let Covered { unlinked, mut chain } = choose(list);
        let mut removed = Vec::with_capacity(unlinked.len() + 1);
        let mut unlinked = unlinked.iter().copied();
        let subscription = list.receiver.subscription;
        while let Some((listed_tag, index)) =
            unlinked.next().or_else(|| list.unlink_next(&mut chain, &mut self.entries))
        {
            let entry = self.entries.remove(index);
            debug_assert_eq!(
                entry.as_ref().map(|entry| (entry.tag, entry.list)),
                Some((listed_tag, key)),
                "a list refers only to its own deliveries"
            );
            let Some(Entry { tag, ids, value, .. }) = entry else { continue };
            if let Some(chosen) = &mut self.chosen {
                chosen.remove(ids, list.receiver, tag, self.remembered);
            }
            removed.push(UnackedDelivery { tag: DeliveryTag(tag), subscription, value });
        }
        let receiver = list.receiver;
        list.len -= removed.len();
        debug_assert_eq!(list.len == 0, list.is_empty(), "`len` counts the list's deliveries");
        if list.len == 0 {
            self.lists.remove(&key);
        }
        self.entries.compact();
        Some((receiver, removed))
    }
}

/// The deliveries of one subscription that are about to be removed or held: some that are not in
/// its linked list, plus a section of that list.
struct Covered {
    unlinked: Vec<TagAndSlot>,
    chain: Chain,
}

/// A section of a subscription's linked list, from `next` up to and including `last_tag`.
struct Chain {
    next: Option<Index>,
    last_tag: u64,
}

impl List {
    /// Returns whether the list refers to no delivery, without relying on `len`.
    fn is_empty(&self) -> bool {
        let is_unused = |transacted: &Transacted| {
            transacted.held.is_empty() && matches!(transacted.reopened, TagSet::Empty)
        };
        self.first.or(self.last).is_none() && self.transacted.as_deref().is_none_or(is_unused)
    }

    /// Returns the section of the linked list that an ACK or NACK covers (STOMP 1.2, "SUBSCRIBE ack
    /// Header").
    #[inline]
    fn chain_through(&self, named: Available) -> Chain {
        let next = match self.receiver.scope {
            AckScope::Cumulative => self.first,
            AckScope::Individual => Some(named.index),
        };
        Chain { next, last_tag: named.tag }
    }

    /// Takes the deliveries that an ACK or NACK covers from those that an ABORT has made available
    /// again.
    #[inline]
    fn take_reopened(&mut self, named: Available) -> Option<TagSet> {
        let reopened = &mut self.transacted.as_mut()?.reopened;
        let mut covered = reopened.split_through(named.tag);
        if self.receiver.scope == AckScope::Individual {
            reopened.join(covered.split_through(named.tag - 1));
        }
        Some(covered)
    }

    /// Takes the first delivery of `chain` out of the list.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "it is most of the work for each settled delivery")]
    fn unlink_next<T>(
        &mut self,
        chain: &mut Chain,
        entries: &mut Slots<Entry<T>>,
    ) -> Option<TagAndSlot> {
        let index = chain.next?;
        let entry = entries.get_mut(index).filter(|entry| entry.tag <= chain.last_tag)?;
        let tag = entry.tag;
        let Links { previous, next } = entry.links.take()?;
        match links_mut(entries, previous) {
            Some(links) => links.next = next,
            None => self.first = next,
        }
        match links_mut(entries, next) {
            Some(links) => links.previous = previous,
            None => self.last = previous,
        }
        chain.next = if tag < chain.last_tag { next } else { None };
        Some((tag, index))
    }
}

#[inline]
fn links_mut<T>(entries: &mut Slots<Entry<T>>, index: Option<Index>) -> Option<&mut Links> {
    let links = entries.get_mut(index?).and_then(|entry| entry.links.as_mut());
    debug_assert!(links.is_some(), "a link refers to a delivery that is in the chain");
    links
}
