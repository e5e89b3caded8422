//! Which delivery an ACK or NACK names.
//!
//! The first answer counts:
//!
//! 1. An unacknowledged delivery fits all that the frame says.
//! 2. A settled delivery fitted all of it. A second ACK must not settle the copy of another subscription.
//! 3. An open delivery fits by its `message-id` alone, which a dialect may accept.
//! 4. The id was, or may have been, that of a settled delivery.

use super::ids::{self, ChosenIdIndex};
use super::{Deliveries, Hold, Open, Receiver};
use crate::server::config::{AckInAuto, Dialect};
use crate::server::subscriptions::Subscriptions;
use crate::server::tables::Fingerprint;
use crate::server::tables::Index;
use crate::session::Tolerance;

/// What the id in an ACK or NACK names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server) enum Lookup {
    Open(Open),
    /// A delivery that another transaction holds. To ignore the frame would lose it if that one is aborted.
    Held,
    /// A delivery that is settled, or that the transaction of the frame holds already.
    Settled,
    /// A delivery in the mode `auto`, which was consumed when it was made.
    Consumed,
    /// Only the `message-id` fits, and the dialect refuses that or several deliveries have it.
    Misnamed,
    /// No delivery of this session.
    Unknown,
}

/// The deliveries as one ACK or NACK sees them.
pub(in crate::server) struct Search<'a, T> {
    pub(in crate::server) deliveries: &'a Deliveries<T>,
    pub(in crate::server) dialect: &'a Dialect,
    /// The number of the transaction of the frame.
    pub(in crate::server) transaction: Option<u64>,
}

impl<T> Search<'_, T> {
    /// 1.2: the delivery whose `ack` is `id`.
    pub(in crate::server) fn by_ack_id(&self, id: &[u8]) -> Lookup {
        if let Some(index) = self.deliveries.with_ack_id(id) {
            return self.state(index);
        }
        let id = core::str::from_utf8(id).unwrap_or_default();
        if self.remembers(|it| it.consumed.contains(Fingerprint::of(id))) {
            return Lookup::Consumed;
        }
        if self.remembers(|it| it.ack_ids.contains(Fingerprint::of(id))) {
            return Lookup::Settled;
        }
        let tolerance = self.dialect.ack_by_message_id;
        let consumed =
            ids::parse_consumed(id).filter(|_| self.dialect.ack_in_auto == AckInAuto::Written);
        match self.by_message_id_alone(id, tolerance) {
            Some(lookup) => lookup,
            None if ids::parse_ack(id.as_bytes()).is_some_and(|id| self.is_gone(id)) => {
                Lookup::Settled
            }
            None if consumed.is_some_and(|tag| self.was_delivered(tag)) => Lookup::Consumed,
            None if tolerance.accepts() => self.by_message_id(id),
            None => Lookup::Unknown,
        }
    }

    /// 1.1: the delivery with that `message-id` in the newest subscription that has or had that `id`.
    pub(in crate::server) fn by_subscription(
        &self,
        id: &str,
        message_id: &str,
        subscriptions: &Subscriptions,
    ) -> Lookup {
        let Deliveries { entries, chosen, .. } = self.deliveries;
        let chosen =
            chosen.iter().flat_map(|it| it.in_subscriptions(message_id, Fingerprint::of(id)));
        let named =
            chosen.chain(self.deliveries.with_made_message_id(message_id)).filter(|index| {
                entries.get(*index).is_some_and(|entry| subscriptions.has_id(entry.list, id))
            });
        if let Some(lookup) = self.first_open(named) {
            return lookup;
        }
        if self.remembers(|it| it.pairs.contains(Fingerprint::of(id).and(message_id))) {
            return Lookup::Settled;
        }
        let tolerance = self.dialect.ack_with_wrong_subscription;
        match self.by_message_id_alone(message_id, tolerance) {
            Some(lookup) => lookup,
            None if tolerance.accepts() => self.by_message_id(message_id),
            None => self.past_message(message_id),
        }
    }

    /// 1.0: the oldest delivery with that `message-id`.
    pub(in crate::server) fn by_message_id(&self, message_id: &str) -> Lookup {
        if let Some(open) = self.deliveries.open_with_message_id(message_id).next() {
            return Lookup::Open(open);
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

    /// For a frame whose other headers name nothing. `None`: no open delivery has that `message-id`.
    fn by_message_id_alone(&self, message_id: &str, tolerance: Tolerance) -> Option<Lookup> {
        let mut open = self.deliveries.open_with_message_id(message_id);
        let first = open.next()?;
        let is_accepted = tolerance.accepts() && open.next().is_none();
        Some(if is_accepted { Lookup::Open(first) } else { Lookup::Misnamed })
    }

    /// The first delivery that is open, or why none is. `None`: there are no deliveries.
    fn first_open(&self, deliveries: impl Iterator<Item = Index>) -> Option<Lookup> {
        let mut found = None;
        for index in deliveries {
            if let Some(open) = self.deliveries.open(index) {
                return Some(Lookup::Open(open));
            }
            if found != Some(Lookup::Settled) {
                found = Some(self.state(index));
            }
        }
        found
    }

    fn state(&self, index: Index) -> Lookup {
        match self.deliveries.open(index) {
            Some(open) => Lookup::Open(open),
            None if self.own_hold(index).is_some() => Lookup::Settled,
            None => Lookup::Held,
        }
    }

    /// The earlier frame of the same transaction that holds a delivery.
    fn own_hold(&self, index: Index) -> Option<Hold> {
        let (transaction, entry) = (self.transaction?, self.deliveries.entries.get(index)?);
        let held = &self.deliveries.lists.get(&entry.list)?.transacted.as_ref()?.held;
        // That frame names this delivery or a newer one.
        let first = Hold { transaction, tag: entry.tag, list: entry.list };
        let mut holds = held.range(first..=Hold { tag: u64::MAX, ..first });
        holds.find(|(_, set)| set.contains(entry.tag)).map(|(hold, _)| *hold)
    }

    /// What a `message-id` names if it names nothing that is unacknowledged.
    fn past_message(&self, message_id: &str) -> Lookup {
        let is_settled = ids::parse(message_id.as_bytes()).is_some_and(|id| self.is_gone(id))
            || self.remembers(|it| it.message_ids.contains(Fingerprint::of(message_id)));
        if is_settled { Lookup::Settled } else { Lookup::Unknown }
    }

    fn remembers(&self, question: impl FnOnce(&ChosenIdIndex) -> bool) -> bool {
        self.deliveries.chosen.as_deref().is_some_and(question)
    }

    /// Whether a delivery with that number was made and is not at that index.
    fn is_gone(&self, (tag, index): (u64, Index)) -> bool {
        self.was_delivered(tag) && self.deliveries.entries.get(index).is_none_or(|it| it.tag != tag)
    }

    fn was_delivered(&self, tag: u64) -> bool {
        (1..self.deliveries.next_tag).contains(&tag)
    }
}

impl<T> Deliveries<T> {
    /// The unacknowledged delivery with that `ack` id.
    pub(in crate::server) fn with_ack_id(&self, id: &[u8]) -> Option<Index> {
        if let Some(index) = self.chosen.as_ref().and_then(|it| it.with_ack_id(id)) {
            return Some(index);
        }
        let (tag, index) = ids::parse_ack(id)?;
        let entry = self.entries.get(index)?;
        (entry.tag == tag && entry.ids.ack_id.is_none()).then_some(index)
    }

    /// Whether a subscription has an unacknowledged delivery with that `message-id`.
    pub(in crate::server) fn has_message_id(&self, receiver: Receiver, id: &str) -> bool {
        let made = self.with_made_message_id(id).and_then(|index| self.entries.get(index));
        made.is_some_and(|entry| entry.list == receiver.subscription.index)
            || self.chosen.as_ref().is_some_and(|it| it.has_message_id(receiver, id))
    }

    /// The unacknowledged deliveries with that `message-id`, oldest first. One whose id was made is the
    /// oldest, because the session makes no id that is in use.
    fn with_message_id(&self, id: &str) -> impl Iterator<Item = Index> {
        let chosen = self.chosen.iter().flat_map(move |it| it.with_message_id(id));
        self.with_made_message_id(id).into_iter().chain(chosen)
    }

    /// Those of them that are open.
    fn open_with_message_id(&self, id: &str) -> impl Iterator<Item = Open> {
        let chosen = self.chosen.iter().flat_map(move |it| it.maybe_open(id));
        self.with_made_message_id(id).into_iter().chain(chosen).filter_map(|index| self.open(index))
    }

    /// Notes how far the deliveries of a message are held, so that the next ACKs do not pass over them again.
    pub(in crate::server) fn skip_held(&mut self, message_id: &str) {
        let Some(chosen) = &self.chosen else { return };
        let first = chosen.maybe_open(message_id).find_map(|index| self.open(index));
        if let Some(chosen) = &mut self.chosen {
            chosen.note_held_below(message_id, first.map_or(self.next_tag, |open| open.tag));
        }
    }

    fn open(&self, index: Index) -> Option<Open> {
        let Self { entries, lists, .. } = self;
        let entry = entries.get(index)?;
        let is_open = entry.links.is_some()
            || lists.get(&entry.list)?.transacted.as_ref()?.reopened.contains(entry.tag);
        is_open.then_some(Open { tag: entry.tag, index, list: entry.list })
    }

    fn with_made_message_id(&self, id: &str) -> Option<Index> {
        let (tag, index) = ids::parse(id.as_bytes())?;
        let entry = self.entries.get(index)?;
        (entry.tag == tag && entry.ids.message_id.is_none()).then_some(index)
    }
}
