//! The unacknowledged deliveries of a session: what was delivered in a client mode and is not settled.
//!
//! A slab, so that an id leads to its delivery at once, and a linked list for each subscription, so that
//! a cumulative ACK costs what it settles and no more.

mod ids;
#[cfg(test)]
mod tests;

use alloc::format;
use alloc::vec::Vec;
use core::fmt;

use slab::Slab;

use self::ids::{ChosenIdIndex, SettledId};
use super::dialect::AckScope;
use super::subscriptions::SubscriptionId;
use crate::frame::SharedStr;

pub(super) use self::ids::{ACK_PREFIX, CONSUMED_PREFIX, MadeId};

/// Invariant: every entry has its list, at the index of its subscription. The index of a subscription
/// is not given to another one while the list has entries.
#[derive(Debug)]
pub(super) struct Deliveries<T> {
    entries: Entries<T>,
    /// An empty list belongs to no subscription; the next delivery at its index replaces it.
    lists: Vec<List>,
    next_tag: u64,
    chosen: ChosenIdIndex,
    /// The most that were unacknowledged.
    max_len: u32,
}

/// What the id in an ACK or NACK names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    /// An open delivery.
    Open { index: Index, subscription: SubscriptionId },
    /// A delivery that a transaction settles.
    Held,
    /// A delivery that is settled.
    Settled,
    /// A delivery in the mode `auto`, which was consumed when it was made.
    Consumed,
    /// No delivery of this session.
    Unknown,
}

/// Deliveries that one ACK or NACK in a transaction settles. They wait for COMMIT or ABORT.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "held deliveries are either settled or restored"]
pub(super) struct HeldDeliveries(Vec<Index>);

impl<T> Deliveries<T> {
    pub(super) fn new() -> Self {
        let (entries, lists, chosen) = (Entries::new(), Vec::new(), ChosenIdIndex::new());
        Self { entries, lists, next_tag: 1, chosen, max_len: 0 }
    }

    /// How many are unacknowledged, in all subscriptions.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The most that were unacknowledged.
    pub(super) fn max_len(&self) -> usize {
        self.max_len as usize
    }

    /// Whether a subscription has unacknowledged deliveries.
    pub(super) fn is_settled(&self, subscription: SubscriptionId) -> bool {
        self.list(subscription).is_none()
    }

    /// The number and the index that the next [`Deliveries::insert`] uses.
    pub(super) fn upcoming(&self) -> (DeliveryTag, Index) {
        (DeliveryTag(self.next_tag), self.entries.next_index())
    }

    /// Skips numbers until the ids of the next delivery differ from those that the application chose for
    /// open deliveries: it may have them from another session of this crate.
    #[inline]
    pub(super) fn skip_chosen_ids(&mut self) {
        if !self.chosen.is_empty() {
            self.skip_ids_in_use();
        }
    }

    #[cold]
    fn skip_ids_in_use(&mut self) {
        loop {
            let (DeliveryTag(tag), index) = self.upcoming();
            let id = format!("{tag}-{index}");
            let ack_ids = [format!("{ACK_PREFIX}{id}"), format!("{CONSUMED_PREFIX}{tag}")];
            let is_chosen = self.chosen.by_message_id(&id).next().is_some()
                || ack_ids.iter().any(|id| self.chosen.by_ack_id(id).is_some());
            if !is_chosen {
                break;
            }
            self.next_tag += 1;
        }
    }

    /// Numbers a delivery in the mode `auto`, which is settled at once. `ack_id` is what the
    /// application chose.
    pub(super) fn consume(&mut self, ack_id: Option<SharedStr>) -> DeliveryTag {
        if let Some(ack_id) = ack_id {
            self.chosen.consume(ack_id);
        }
        let tag = self.next_tag;
        self.next_tag += 1;
        DeliveryTag(tag)
    }

    /// Adds a delivery behind all others of its subscription.
    pub(super) fn insert(
        &mut self,
        subscription: SubscriptionId,
        scope: AckScope,
        ids: ChosenIds,
        value: T,
    ) -> DeliveryTag {
        let (DeliveryTag(tag), index) = self.upcoming();
        self.next_tag += 1;
        self.chosen.insert(&ids, tag, index);
        let list = subscription.index;
        self.entries.insert(Entry::new(tag, list, ids, value));
        self.max_len = self.max_len.max(u32::try_from(self.entries.len()).unwrap_or(u32::MAX));

        let Self { entries, lists, .. } = self;
        let empty = List::new(subscription, scope);
        if lists.len() <= list as usize {
            lists.resize(list as usize + 1, empty);
        }
        if let Some(list) = lists.get_mut(list as usize) {
            if list.len == 0 {
                *list = empty;
            }
            list.len += 1;
            list.link(list.last, index, None, entries);
        }
        DeliveryTag(tag)
    }

    /// The delivery whose `ack` on 1.2 is `id`.
    pub(super) fn find_by_ack_id(&self, id: &str) -> Lookup {
        if let Some(found) = self.chosen.by_ack_id(id).and_then(|index| self.at(index)) {
            return self.lookup(found);
        }
        let made = id.strip_prefix(ACK_PREFIX).and_then(ids::parse);
        match made.and_then(|made| self.with_made_id(made)) {
            Some(found) if found.1.ids.ack_id.is_none() => self.lookup(found),
            None if made.is_some_and(|(tag, _)| self.is_drawn(tag)) => Lookup::Settled,
            _ => self.if_settled(&SettledId::Ack(SharedStr::new(id))),
        }
    }

    /// Whether `id` was the `ack` of a delivery in the mode `auto`.
    pub(super) fn was_consumed(&self, id: &str) -> bool {
        let is_made = ids::parse_consumed(id).is_some_and(|tag| self.is_drawn(tag));
        is_made || self.chosen.was_settled(&SettledId::Consumed(SharedStr::new(id)))
    }

    /// Of the unacknowledged deliveries with that `message-id`, the one with the highest rank; `None` as
    /// the rank leaves one out. An open delivery is preferred over one that a transaction holds.
    pub(super) fn find_by_message_id<R: Ord>(
        &self,
        message_id: &str,
        rank: impl Fn(SubscriptionId, DeliveryTag) -> Option<R>,
    ) -> Lookup {
        let ranked = self.with_message_id(message_id).filter_map(|(index, entry)| {
            let subscription = self.lists.get(entry.list as usize)?.subscription;
            let rank = rank(subscription, DeliveryTag(entry.tag))?;
            Some(((entry.hold == Hold::Open, rank), (index, entry)))
        });
        match ranked.max_by(|one, other| one.0.cmp(&other.0)) {
            Some((_, found)) => self.lookup(found),
            None if ids::parse(message_id).is_some_and(|made| self.was_made(made)) => {
                Lookup::Settled
            }
            None => self.if_settled(&SettledId::Message(SharedStr::new(message_id))),
        }
    }

    /// The open deliveries with that `message-id`, in all subscriptions.
    pub(super) fn open_with_message_id(&self, message_id: &str) -> impl Iterator<Item = Lookup> {
        let all = self.with_message_id(message_id).map(|found| self.lookup(found));
        all.filter(|found| matches!(found, Lookup::Open { .. }))
    }

    /// Whether the subscription has an unacknowledged delivery with that `message-id`.
    pub(super) fn has_message_id(&self, subscription: SubscriptionId, message_id: &str) -> bool {
        self.with_message_id(message_id).any(|(_, entry)| entry.list == subscription.index)
    }

    /// Whether an unacknowledged delivery has that `ack` id, or one that is settled had it if the
    /// session made it.
    pub(super) fn has_ack_id(&self, ack_id: &str) -> bool {
        let made = ack_id.strip_prefix(ACK_PREFIX).and_then(ids::parse);
        self.chosen.by_ack_id(ack_id).is_some() || made.is_some_and(|(tag, _)| self.is_drawn(tag))
    }

    /// Settles what an ACK or NACK of an open delivery covers, in the order of the list.
    pub(super) fn settle_through(
        &mut self,
        index: Index,
        subscription: SubscriptionId,
    ) -> Vec<UnackedDelivery<T>> {
        let mut settled = Vec::with_capacity(1);
        let mut next = self.first_covered(index, subscription);
        while let Some(at) = next {
            next = self.settle(at, &mut settled).filter(|_| at != index);
        }
        settled
    }

    /// Holds what an ACK or NACK of an open delivery covers, until COMMIT or ABORT.
    pub(super) fn hold_through(
        &mut self,
        index: Index,
        subscription: SubscriptionId,
    ) -> HeldDeliveries {
        let mut held = Vec::with_capacity(1);
        let mut next = self.first_covered(index, subscription);
        while let Some((at, entry)) = next.and_then(|at| Some((at, self.entries.get_mut(at)?))) {
            entry.hold = Hold::Held;
            let (list, before, after) = (entry.list as usize, entry.previous, entry.next);
            if let Some(list) = self.lists.get_mut(list) {
                list.join(before, after, &mut self.entries);
            }
            held.push(at);
            next = after.filter(|_| at != index);
        }
        HeldDeliveries(held)
    }

    /// Settles what a transaction held.
    pub(super) fn settle_held(&mut self, held: HeldDeliveries) -> Vec<UnackedDelivery<T>> {
        let mut settled = Vec::with_capacity(held.0.len());
        for index in held.0 {
            self.settle(index, &mut settled);
        }
        settled
    }

    /// Opens again what transactions held.
    pub(super) fn restore(&mut self, held: impl Iterator<Item = HeldDeliveries>) {
        let Self { entries, lists, .. } = self;
        let mut held: Vec<_> = held.flat_map(|held| held.0).collect();
        held.sort_unstable_by_key(|index| entries.get(*index).map(|entry| (entry.list, entry.tag)));
        // The list of the entry before, and that entry.
        let mut before = (None, None);
        for index in held {
            let Some(entry) = entries.get_mut(index) else { continue };
            entry.hold = Hold::Open;
            let (at, tag) = (entry.list, entry.tag);
            let Some(list) = lists.get_mut(at as usize) else { continue };
            let start = if before.0 == Some(at) { before.1 } else { None };
            let previous = list.place(tag, start, entries);
            let next = list.after(previous, entries);
            list.link(previous, index, next, entries);
            before = (Some(at), Some(index));
        }
    }

    /// Settles the open deliveries of a subscription without an ACK, oldest first. Those that a
    /// transaction holds stay.
    pub(super) fn release(&mut self, subscription: SubscriptionId) -> Vec<UnackedDelivery<T>> {
        let mut released = Vec::new();
        let mut next = self.list(subscription).and_then(|list| list.first);
        while let Some(at) = next {
            next = self.settle(at, &mut released);
        }
        released.sort_unstable_by_key(|delivery| delivery.tag);
        released
    }

    /// Removes everything, oldest first.
    pub(super) fn drain(&mut self) -> Vec<UnackedDelivery<T>> {
        let empty = Self { max_len: self.max_len, ..Self::new() };
        let Self { entries, lists, .. } = core::mem::replace(self, empty);
        let open = entries.into_values().filter_map(|Entry { tag, list, value, .. }| {
            let subscription = lists.get(list as usize)?.subscription;
            Some(UnackedDelivery { tag: DeliveryTag(tag), subscription, value })
        });
        let mut open: Vec<_> = open.collect();
        open.sort_unstable_by_key(|delivery| delivery.tag);
        open
    }

    /// Gives back the memory of empty collections.
    pub(super) fn shrink(&mut self) {
        if self.entries.len() == 0 {
            (self.entries, self.lists) = (Entries::new(), Vec::new());
            self.chosen.shrink();
        }
    }

    /// Moves a delivery to `settled`. The result is the one behind it in the list.
    fn settle(&mut self, index: Index, settled: &mut Vec<UnackedDelivery<T>>) -> Option<Index> {
        let Entry { tag, list, hold, previous, next, ids, value } = self.entries.remove(index)?;
        let list = self.lists.get_mut(list as usize)?;
        list.len -= 1;
        if hold == Hold::Open {
            list.join(previous, next, &mut self.entries);
        }
        self.chosen.settle(ids, tag);
        let (tag, subscription) = (DeliveryTag(tag), list.subscription);
        settled.push(UnackedDelivery { tag, subscription, value });
        next
    }

    /// What an ACK or NACK of a subscription with open deliveries covers.
    pub(super) fn scope(&self, subscription: SubscriptionId) -> AckScope {
        self.list(subscription).map_or(AckScope::Individual, |list| list.scope)
    }

    /// The first delivery that an ACK or NACK of `index` covers; `index` is the last.
    fn first_covered(&self, index: Index, subscription: SubscriptionId) -> Option<Index> {
        let list = self.list(subscription)?;
        match list.scope {
            AckScope::Cumulative => list.first,
            AckScope::Individual => Some(index),
        }
    }

    fn list(&self, subscription: SubscriptionId) -> Option<&List> {
        let list = self.lists.get(subscription.index as usize)?;
        (list.len > 0 && list.subscription == subscription).then_some(list)
    }

    fn lookup(&self, (index, entry): (Index, &Entry<T>)) -> Lookup {
        match (entry.hold, self.lists.get(entry.list as usize)) {
            (Hold::Open, Some(list)) => Lookup::Open { index, subscription: list.subscription },
            (Hold::Held, _) | (_, None) => Lookup::Held,
        }
    }

    fn if_settled(&self, id: &SettledId) -> Lookup {
        if self.chosen.was_settled(id) { Lookup::Settled } else { Lookup::Unknown }
    }

    fn with_message_id(&self, message_id: &str) -> impl Iterator<Item = (Index, &Entry<T>)> {
        let made = ids::parse(message_id).and_then(|made| self.with_made_id(made));
        let made = made.filter(|(_, entry)| entry.ids.message_id.is_none());
        let chosen = self.chosen.by_message_id(message_id);
        chosen.filter_map(|index| self.at(index)).chain(made)
    }

    fn at(&self, index: Index) -> Option<(Index, &Entry<T>)> {
        Some((index, self.entries.get(index)?))
    }

    /// The unacknowledged delivery with that number at that index.
    fn with_made_id(&self, (tag, index): (u64, Index)) -> Option<(Index, &Entry<T>)> {
        self.at(index).filter(|(_, entry)| entry.tag == tag)
    }

    /// Whether a delivery with that number was made that is no longer at that index.
    fn was_made(&self, (tag, index): (u64, Index)) -> bool {
        self.is_drawn(tag) && self.with_made_id((tag, index)).is_none()
    }

    fn is_drawn(&self, tag: u64) -> bool {
        (1..self.next_tag).contains(&tag)
    }
}

/// The number of a delivery, in the order in which a session made them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeliveryTag(pub(super) u64);

impl DeliveryTag {
    pub(in crate::server) fn number(self) -> u64 {
        self.0
    }
}

impl fmt::Display for DeliveryTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A delivery that needs an acknowledgement: unacknowledged, or just settled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnackedDelivery<T> {
    /// Its number.
    pub tag: DeliveryTag,
    /// The subscription that it was for.
    pub subscription: SubscriptionId,
    /// What the broker gave to [`Server::deliver`](crate::Server::deliver).
    pub value: T,
}

/// The place of a delivery in the slab.
pub(in crate::server) type Index = u32;

/// Invariant: while it is open, it is linked in the list of its subscription; while it is held, it is not,
/// and `previous` and `next` say nothing.
#[derive(Debug)]
pub(super) struct Entry<T> {
    pub(super) tag: u64,
    /// The index of its list, and of its subscription.
    pub(super) list: u32,
    pub(super) hold: Hold,
    pub(super) previous: Option<Index>,
    pub(super) next: Option<Index>,
    pub(super) ids: ChosenIds,
    pub(super) value: T,
}

impl<T> Entry<T> {
    /// An open delivery that is not linked yet.
    pub(super) fn new(tag: u64, list: u32, ids: ChosenIds, value: T) -> Self {
        Self { tag, list, hold: Hold::Open, previous: None, next: None, ids, value }
    }
}

/// Whether a transaction settles a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hold {
    /// None does: an ACK or NACK can settle it.
    Open,
    /// One does, and waits for COMMIT.
    Held,
}

/// The ids that the application chose for one delivery. `None`: the session makes the id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct ChosenIds {
    pub(in crate::server) message_id: Option<SharedStr>,
    pub(in crate::server) ack_id: Option<SharedStr>,
}

/// All unacknowledged deliveries of a session. An index is used again after its delivery was settled.
#[derive(Debug)]
pub(super) struct Entries<T>(Slab<Entry<T>>);

impl<T> Entries<T> {
    pub(super) fn new() -> Self {
        Self(Slab::new())
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The index that the next [`Entries::insert`] uses.
    pub(super) fn next_index(&self) -> Index {
        // More would not fit into any memory.
        Index::try_from(self.0.vacant_key()).unwrap_or(Index::MAX)
    }

    pub(super) fn insert(&mut self, entry: Entry<T>) {
        self.0.insert(entry);
    }

    #[inline]
    pub(super) fn get(&self, index: Index) -> Option<&Entry<T>> {
        self.0.get(index as usize)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, index: Index) -> Option<&mut Entry<T>> {
        self.0.get_mut(index as usize)
    }

    #[inline]
    pub(super) fn remove(&mut self, index: Index) -> Option<Entry<T>> {
        self.0.try_remove(index as usize)
    }

    pub(super) fn into_values(self) -> impl Iterator<Item = Entry<T>> {
        self.0.into_iter().map(|(_, entry)| entry)
    }
}

/// The unacknowledged deliveries of one subscription.
///
/// Those that are held are not linked: an ACK that covers all before it would visit them again and again.
/// If an ACK settles all before it, the list is sorted by tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct List {
    pub(super) subscription: SubscriptionId,
    /// What an ACK of one of them settles.
    pub(super) scope: AckScope,
    pub(super) first: Option<Index>,
    pub(super) last: Option<Index>,
    /// How many are open or held.
    pub(super) len: usize,
}

impl List {
    pub(super) const fn new(subscription: SubscriptionId, scope: AckScope) -> Self {
        Self { subscription, scope, first: None, last: None, len: 0 }
    }

    /// Links an entry between two neighbours; `None` is an end of the list.
    pub(super) fn link<T>(
        &mut self,
        previous: Option<Index>,
        index: Index,
        next: Option<Index>,
        entries: &mut Entries<T>,
    ) {
        self.join(previous, Some(index), entries);
        self.join(Some(index), next, entries);
    }

    /// Makes two entries neighbours; `None` is an end of the list.
    pub(super) fn join<T>(
        &mut self,
        previous: Option<Index>,
        next: Option<Index>,
        entries: &mut Entries<T>,
    ) {
        match previous.and_then(|previous| entries.get_mut(previous)) {
            Some(previous) => previous.next = next,
            None => self.first = next,
        }
        match next.and_then(|next| entries.get_mut(next)) {
            Some(next) => next.previous = previous,
            None => self.last = previous,
        }
    }

    /// The entry after `index`; with `None` the first one.
    pub(super) fn after<T>(&self, index: Option<Index>, entries: &Entries<T>) -> Option<Index> {
        match index {
            Some(index) => entries.get(index)?.next,
            None => self.first,
        }
    }

    /// Where an entry is linked again: the entry that it comes behind. The search begins at `start`, and
    /// `None` is the front.
    ///
    /// If an ACK settles all before it, the entry gets its old place, which is near the front: only
    /// others that are linked again are before it. Otherwise its place says nothing, and it goes to the
    /// end.
    pub(super) fn place<T>(
        &self,
        tag: u64,
        start: Option<Index>,
        entries: &Entries<T>,
    ) -> Option<Index> {
        if self.scope == AckScope::Individual {
            return self.last;
        }
        let mut place = start;
        while let Some(next) = self.after(place, entries) {
            if entries.get(next).is_none_or(|next| next.tag > tag) {
                break;
            }
            place = Some(next);
        }
        place
    }
}
