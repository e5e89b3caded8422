//! Finds the delivery that an ACK or NACK refers to.
//!
//! The first rule that matches decides:
//!
//! * An unacknowledged delivery matches all of the frame's ids.
//! * A settled delivery matched them all. A repeated ACK must not settle another subscription's
//!   copy.
//! * An available delivery matches by `message-id` alone, which the dialect may accept.
//! * The id belonged, or may have belonged, to a settled delivery.
//! * Another session may have generated the id.

use super::chosen::ChosenIdIndex;
use super::generated::AckId;
use super::{Available, Deliveries, Hold, Receiver, Transacted};
use crate::server::config::{AckInAuto, Dialect};
use crate::server::subscriptions::Subscriptions;
use crate::server::tables::{Fingerprint, Index};
use crate::session::Tolerance;

/// The result of looking up the id in an ACK or NACK.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server) enum Lookup {
    Available(Available),
    /// Another transaction holds the delivery. Ignoring the frame would lose the acknowledgement if
    /// that transaction aborts.
    Held,
    /// The delivery is settled, or the frame's own transaction already holds it.
    Settled,
    /// The delivery was consumed when it was sent, in `auto` mode.
    Consumed,
    /// Only the `message-id` matches, and the dialect forbids that or the match is ambiguous.
    Mismatched,
    /// The id looks like one that another session generated.
    Foreign,
    /// The same, for a delivery in `auto` mode.
    ForeignConsumed,
    /// The id matches no delivery of this session.
    Unknown,
}

/// The context for looking up one ACK or NACK.
pub(in crate::server) struct Search<'a, T> {
    pub(in crate::server) deliveries: &'a Deliveries<T>,
    pub(in crate::server) dialect: &'a Dialect,
    /// The sequence number of the frame's transaction.
    pub(in crate::server) transaction: Option<u64>,
}

impl<T> Search<'_, T> {
    /// Finds a delivery by its `ack` header (1.2).
    pub(in crate::server) fn by_ack_id(&self, id: &[u8]) -> Lookup {
        if let Some(index) = self.deliveries.with_ack_id(id) {
            return self.state(index);
        }
        let id = core::str::from_utf8(id).unwrap_or_default();
        if self.remembers(|chosen| chosen.consumed.contains(Fingerprint::of(id))) {
            return Lookup::Consumed;
        }
        if self.remembers(|chosen| chosen.ack_ids.contains(Fingerprint::of(id))) {
            return Lookup::Settled;
        }
        let tolerance = self.dialect.ack_by_message_id;
        if let Some(lookup) = self.by_message_id_alone(id, tolerance) {
            return lookup;
        }
        let prefix = &self.deliveries.prefix;
        let has_ack_in_auto = self.dialect.ack_in_auto == AckInAuto::Written;
        match prefix.parse_ack_id(id.as_bytes()) {
            Some(AckId::Tracked(id)) if self.is_gone(id) => return Lookup::Settled,
            Some(AckId::Consumed(tag)) if has_ack_in_auto && self.was_delivered(tag) => {
                return Lookup::Consumed;
            }
            _ => {}
        }
        let lookup = if tolerance.accepts() { self.by_message_id(id) } else { Lookup::Unknown };
        match (lookup, prefix.parse_foreign_ack_id(id.as_bytes())) {
            (Lookup::Unknown, Some(AckId::Tracked(_))) => Lookup::Foreign,
            (Lookup::Unknown, Some(AckId::Consumed(_))) if has_ack_in_auto => {
                Lookup::ForeignConsumed
            }
            _ => lookup,
        }
    }

    /// Finds a delivery by `message-id` in the newest subscription that has or had `id` (1.1).
    pub(in crate::server) fn by_subscription(
        &self,
        id: &str,
        message_id: &str,
        subscriptions: &Subscriptions,
    ) -> Lookup {
        let Deliveries { entries, chosen, .. } = self.deliveries;
        let chosen = chosen
            .iter()
            .flat_map(|chosen| chosen.in_subscriptions(message_id, Fingerprint::of(id)));
        let named =
            chosen.chain(self.deliveries.with_generated_message_id(message_id)).filter(|index| {
                entries.get(*index).is_some_and(|entry| subscriptions.has_id(entry.list, id))
            });
        if let Some(lookup) = self.first_available(named) {
            return lookup;
        }
        // Generated ids are not recorded, so any real subscription may have settled this
        // `message-id`. Ignoring the ACK risks a redelivery, whereas settling another copy could
        // lose it.
        let may_be_repeated = self.deliveries.remembered.pairs
            && self.deliveries.prefix.parse_message_id(message_id).is_some_and(|(tag, index)| {
                tag <= self.deliveries.last_generated && self.is_gone((tag, index))
            })
            && (subscriptions.by_id(id).is_some() || subscriptions.remembers_id(id));
        if may_be_repeated
            || self.remembers(|chosen| chosen.pairs.contains(Fingerprint::of(id).and(message_id)))
        {
            return Lookup::Settled;
        }
        let tolerance = self.dialect.ack_with_wrong_subscription;
        match self.by_message_id_alone(message_id, tolerance) {
            Some(lookup) => lookup,
            None if tolerance.accepts() => self.by_message_id(message_id),
            None => self.past_message(message_id),
        }
    }

    /// Finds the oldest delivery with this `message-id` (1.0).
    pub(in crate::server) fn by_message_id(&self, message_id: &str) -> Lookup {
        if let Some(available) = self.deliveries.available_with_message_id(message_id).next() {
            return Lookup::Available(available);
        }
        let mut held = self.deliveries.with_message_id(message_id).peekable();
        if held.peek().is_none() {
            return self.past_message(message_id);
        }
        if held.any(|index| self.own_hold(index).is_some()) {
            Lookup::Settled
        } else {
            Lookup::Held
        }
    }

    /// The fallback when the frame's other headers match nothing. Returns `None` if no available
    /// delivery has this `message-id`.
    fn by_message_id_alone(&self, message_id: &str, tolerance: Tolerance) -> Option<Lookup> {
        let mut available = self.deliveries.available_with_message_id(message_id);
        let first = available.next()?;
        let is_accepted = tolerance.accepts() && available.next().is_none();
        Some(if is_accepted { Lookup::Available(first) } else { Lookup::Mismatched })
    }

    /// Returns the first available candidate, or the reason that none is. Returns `None` if there
    /// are no candidates.
    fn first_available(&self, deliveries: impl Iterator<Item = Index>) -> Option<Lookup> {
        let mut found = None;
        for index in deliveries {
            if let Some(available) = self.deliveries.available(index) {
                return Some(Lookup::Available(available));
            }
            if found != Some(Lookup::Settled) {
                found = Some(self.state(index));
            }
        }
        found
    }

    fn state(&self, index: Index) -> Lookup {
        match self.deliveries.available(index) {
            Some(available) => Lookup::Available(available),
            None if self.own_hold(index).is_some() => Lookup::Settled,
            None => Lookup::Held,
        }
    }

    /// Finds the earlier frame of the same transaction that holds this delivery.
    fn own_hold(&self, index: Index) -> Option<Hold> {
        let transaction = self.transaction?;
        let entry = self.deliveries.entries.get(index)?;
        let held = &self.deliveries.transacted(entry.list)?.held;
        // The ACK or NACK that holds a delivery names that delivery or a newer one.
        let first = Hold { transaction, tag: entry.tag, list: entry.list };
        let mut holds = held.range(first..=Hold { tag: u64::MAX, ..first });
        holds.find(|(_, held)| held.contains(entry.tag)).map(|(hold, _)| *hold)
    }

    /// Classifies a `message-id` that matches no unacknowledged delivery.
    fn past_message(&self, message_id: &str) -> Lookup {
        let prefix = &self.deliveries.prefix;
        let is_settled = prefix.parse_message_id(message_id).is_some_and(|id| self.is_gone(id))
            || self.remembers(|chosen| chosen.message_ids.contains(Fingerprint::of(message_id)));
        if is_settled {
            Lookup::Settled
        } else if prefix.is_foreign_message_id(message_id) {
            Lookup::Foreign
        } else {
            Lookup::Unknown
        }
    }

    fn remembers(&self, question: impl FnOnce(&ChosenIdIndex) -> bool) -> bool {
        self.deliveries.chosen.as_deref().is_some_and(question)
    }

    /// Returns whether the tag was issued but does not occupy the slot now.
    fn is_gone(&self, (tag, index): (u64, Index)) -> bool {
        self.was_delivered(tag)
            && self.deliveries.entries.get(index).is_none_or(|entry| entry.tag != tag)
    }

    fn was_delivered(&self, tag: u64) -> bool {
        (1..self.deliveries.next_tag).contains(&tag)
    }
}

impl<T> Deliveries<T> {
    /// Finds the unacknowledged delivery with this `ack` id.
    #[inline]
    pub(in crate::server) fn with_ack_id(&self, id: &[u8]) -> Option<Index> {
        if let Some(index) = self.chosen.as_ref().and_then(|chosen| chosen.with_ack_id(id)) {
            return Some(index);
        }
        let AckId::Tracked((tag, index)) = self.prefix.parse_ack_id(id)? else { return None };
        let entry = self.entries.get(index)?;
        (entry.tag == tag && entry.ids.ack_id.is_none()).then_some(index)
    }

    /// Whether a subscription has an unacknowledged delivery with that `message-id`.
    pub(in crate::server) fn has_message_id(&self, receiver: Receiver, id: &str) -> bool {
        let generated =
            self.with_generated_message_id(id).and_then(|index| self.entries.get(index));
        generated.is_some_and(|entry| entry.list == receiver.subscription.index)
            || self.chosen.as_ref().is_some_and(|chosen| chosen.has_message_id(receiver, id))
    }

    /// Returns the unacknowledged deliveries with this `message-id`, oldest first. One with a
    /// generated id is the oldest, because ids in use are never generated.
    fn with_message_id(&self, id: &str) -> impl Iterator<Item = Index> {
        let chosen = self.chosen.iter().flat_map(move |chosen| chosen.with_message_id(id));
        self.with_generated_message_id(id).into_iter().chain(chosen)
    }

    /// Returns the unacknowledged deliveries with this `message-id` that no transaction holds.
    fn available_with_message_id(&self, id: &str) -> impl Iterator<Item = Available> {
        let chosen = self.chosen.iter().flat_map(move |chosen| chosen.maybe_available(id));
        self.with_generated_message_id(id)
            .into_iter()
            .chain(chosen)
            .filter_map(|index| self.available(index))
    }

    /// Records how many of a message's deliveries are held, so that later ACKs need not scan them
    /// again.
    pub(in crate::server) fn skip_held(&mut self, message_id: &str) {
        let Some(chosen) = &self.chosen else { return };
        let first = chosen.maybe_available(message_id).find_map(|index| self.available(index));
        if let Some(chosen) = &mut self.chosen {
            chosen.note_held_below(
                message_id,
                first.map_or(self.next_tag, |available| available.tag),
            );
        }
    }

    #[inline]
    fn available(&self, index: Index) -> Option<Available> {
        debug_assert!(self.entries.get(index).is_some(), "an id resolves only to a used slot");
        let entry = self.entries.get(index)?;
        let is_available =
            entry.links.is_some() || self.transacted(entry.list)?.reopened.contains(entry.tag);
        is_available.then_some(Available { tag: entry.tag, index, list: entry.list })
    }

    /// Returns where a list keeps its deliveries that are not in the chain. It must have one.
    fn transacted(&self, list: Index) -> Option<&Transacted> {
        let transacted = self.lists.get(&list).and_then(|list| list.transacted.as_deref());
        debug_assert!(transacted.is_some(), "only a transaction unlinks a delivery that stays");
        transacted
    }

    fn with_generated_message_id(&self, id: &str) -> Option<Index> {
        let (tag, index) = self.prefix.parse_message_id(id)?;
        let entry = self.entries.get(index)?;
        (entry.tag == tag && entry.ids.message_id.is_none()).then_some(index)
    }
}
