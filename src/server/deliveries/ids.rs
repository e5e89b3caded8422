//! Finds the delivery that an ACK or NACK refers to.
//!
//! The first rule that matches decides:
//!
//! * An unacknowledged delivery matches all of the frame's ids.
//! * A settled delivery matched them all. A repeated ACK must not settle another subscription's
//!   copy.
//! * An available delivery matches by `message-id` alone, which the dialect may accept.
//! * The id belonged, or may have belonged, to a settled delivery.

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;

use smallvec::SmallVec;

use super::{Available, Deliveries, Hold, Receiver};
use crate::frame::{SharedStr, text};
use crate::server::config::{AckInAuto, Dialect};
use crate::server::subscriptions::Subscriptions;
use crate::server::tables::{Fingerprint, Index, Recent};
use crate::session::Tolerance;
use crate::version::Version;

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
        if self.remembers(|it| it.consumed.contains(Fingerprint::of(id))) {
            return Lookup::Consumed;
        }
        if self.remembers(|it| it.ack_ids.contains(Fingerprint::of(id))) {
            return Lookup::Settled;
        }
        let tolerance = self.dialect.ack_by_message_id;
        let consumed =
            parse_consumed(id).filter(|_| self.dialect.ack_in_auto == AckInAuto::Written);
        match self.by_message_id_alone(id, tolerance) {
            Some(lookup) => lookup,
            None if parse_ack(id.as_bytes()).is_some_and(|id| self.is_gone(id)) => Lookup::Settled,
            None if consumed.is_some_and(|tag| self.was_delivered(tag)) => Lookup::Consumed,
            None if tolerance.accepts() => self.by_message_id(id),
            None => Lookup::Unknown,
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
        let chosen =
            chosen.iter().flat_map(|it| it.in_subscriptions(message_id, Fingerprint::of(id)));
        let named =
            chosen.chain(self.deliveries.with_generated_message_id(message_id)).filter(|index| {
                entries.get(*index).is_some_and(|entry| subscriptions.has_id(entry.list, id))
            });
        if let Some(lookup) = self.first_available(named) {
            return lookup;
        }
        // Generated ids are not recorded, so any real subscription may have settled this one.
        // Ignoring the frame risks a redelivery, whereas settling another copy could lose it.
        let may_be_repeated = self.deliveries.remembered.pairs
            && self
                .deliveries
                .parse_message_id(message_id)
                .is_some_and(|it| it.0 <= self.deliveries.last_generated && self.is_gone(it))
            && (subscriptions.by_id(id).is_some() || subscriptions.remembers_id(id));
        if may_be_repeated
            || self.remembers(|it| it.pairs.contains(Fingerprint::of(id).and(message_id)))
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
        let (transaction, entry) = (self.transaction?, self.deliveries.entries.get(index)?);
        let held = &self.deliveries.lists.get(&entry.list)?.transacted.as_ref()?.held;
        // That frame names this delivery or a newer one.
        let first = Hold { transaction, tag: entry.tag, list: entry.list };
        let mut holds = held.range(first..=Hold { tag: u64::MAX, ..first });
        holds.find(|(_, held)| held.contains(entry.tag)).map(|(hold, _)| *hold)
    }

    /// Classifies a `message-id` that matches no unacknowledged delivery.
    fn past_message(&self, message_id: &str) -> Lookup {
        let is_settled =
            self.deliveries.parse_message_id(message_id).is_some_and(|id| self.is_gone(id))
                || self.remembers(|it| it.message_ids.contains(Fingerprint::of(message_id)));
        if is_settled { Lookup::Settled } else { Lookup::Unknown }
    }

    fn remembers(&self, question: impl FnOnce(&ChosenIdIndex) -> bool) -> bool {
        self.deliveries.chosen.as_deref().is_some_and(question)
    }

    /// Returns whether the tag was issued but does not occupy the slot now.
    fn is_gone(&self, (tag, index): (u64, Index)) -> bool {
        self.was_delivered(tag) && self.deliveries.entries.get(index).is_none_or(|it| it.tag != tag)
    }

    fn was_delivered(&self, tag: u64) -> bool {
        (1..self.deliveries.next_tag).contains(&tag)
    }
}

impl<T> Deliveries<T> {
    /// Finds the unacknowledged delivery with this `ack` id.
    #[inline]
    pub(in crate::server) fn with_ack_id(&self, id: &[u8]) -> Option<Index> {
        if let Some(index) = self.chosen.as_ref().and_then(|it| it.with_ack_id(id)) {
            return Some(index);
        }
        let (tag, index) = parse_ack(id)?;
        let entry = self.entries.get(index)?;
        (entry.tag == tag && entry.ids.ack_id.is_none()).then_some(index)
    }

    /// Whether a subscription has an unacknowledged delivery with that `message-id`.
    pub(in crate::server) fn has_message_id(&self, receiver: Receiver, id: &str) -> bool {
        let generated =
            self.with_generated_message_id(id).and_then(|index| self.entries.get(index));
        generated.is_some_and(|entry| entry.list == receiver.subscription.index)
            || self.chosen.as_ref().is_some_and(|it| it.has_message_id(receiver, id))
    }

    /// Returns the unacknowledged deliveries with this `message-id`, oldest first. One with a
    /// generated id is the oldest, because ids in use are never generated.
    fn with_message_id(&self, id: &str) -> impl Iterator<Item = Index> {
        let chosen = self.chosen.iter().flat_map(move |it| it.with_message_id(id));
        self.with_generated_message_id(id).into_iter().chain(chosen)
    }

    /// Like `with_message_id`, but skips deliveries that a transaction holds.
    fn available_with_message_id(&self, id: &str) -> impl Iterator<Item = Available> {
        let chosen = self.chosen.iter().flat_map(move |it| it.maybe_available(id));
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
        let Self { entries, lists, .. } = self;
        let entry = entries.get(index)?;
        let is_available = entry.links.is_some()
            || lists.get(&entry.list)?.transacted.as_ref()?.reopened.contains(entry.tag);
        is_available.then_some(Available { tag: entry.tag, index, list: entry.list })
    }

    fn parse_message_id(&self, id: &str) -> Option<(u64, Index)> {
        parse(id.strip_prefix(&*self.message_id_prefix)?.as_bytes())
    }

    fn with_generated_message_id(&self, id: &str) -> Option<Index> {
        let (tag, index) = self.parse_message_id(id)?;
        let entry = self.entries.get(index)?;
        (entry.tag == tag && entry.ids.message_id.is_none()).then_some(index)
    }
}

/// Starts a generated `ack` id in the client modes, so that it differs from the `message-id`.
const ACK_PREFIX: u8 = b'a';

/// Starts a generated `ack` id in `auto` mode.
const CONSUMED_PREFIX: u8 = b'c';

/// The generated ids of one delivery.
///
/// The `message-id` consists of the tag and the slot, as in `7-3`, so an ACK finds its delivery
/// without a search. In `auto` mode there is no slot. The `ack` id adds a leading letter. The
/// configured `message_id_prefix` is not stored here.
pub(in crate::server) struct GeneratedId {
    bytes: [u8; Self::MAX_LEN],
    start: usize,
}

impl GeneratedId {
    /// A letter, the digits of a `u64`, a hyphen, and the digits of a `u32`.
    const MAX_LEN: usize = 32;

    #[inline]
    pub(super) fn new(tag: u64, index: Option<Index>) -> Self {
        let mut bytes = [0; Self::MAX_LEN];
        let mut write_before = |end: usize, sign: u8, number: u64| {
            let start = text::write_decimal(number, bytes.get_mut(..end).unwrap_or_default()) - 1;
            if let Some(first) = bytes.get_mut(start) {
                *first = sign;
            }
            start
        };
        let start = match index {
            Some(index) => {
                let hyphen = write_before(Self::MAX_LEN, b'-', index.into());
                write_before(hyphen, ACK_PREFIX, tag)
            }
            None => write_before(Self::MAX_LEN, CONSUMED_PREFIX, tag),
        };
        Self { bytes, start }
    }

    pub(in crate::server) fn message_id(&self) -> &[u8] {
        self.bytes.get(self.start + 1..).unwrap_or_default()
    }

    pub(in crate::server) fn ack_id(&self) -> &[u8] {
        self.bytes.get(self.start..).unwrap_or_default()
    }
}

/// Parses a generated `ack` id of the client modes into its tag and slot.
fn parse_ack(id: &[u8]) -> Option<(u64, Index)> {
    parse(id.strip_prefix(&[ACK_PREFIX])?)
}

/// Parses a generated `ack` id of `auto` mode into its tag.
fn parse_consumed(id: &str) -> Option<u64> {
    match number(id.strip_prefix(char::from(CONSUMED_PREFIX))?.as_bytes())? {
        (tag, []) => Some(tag),
        _ => None,
    }
}

/// Parses a generated `message-id`, without its prefix, into its tag and slot.
#[inline]
fn parse(id: &[u8]) -> Option<(u64, Index)> {
    let (tag, [b'-', index @ ..]) = number(id)? else { return None };
    match number(index)? {
        (index, []) => Some((tag, Index::try_from(index).ok()?)),
        _ => None,
    }
}

/// Splits a leading number from `text`. Parsing stops after an initial zero, because [`GeneratedId`]
/// never writes leading zeros.
#[inline]
fn number(text: &[u8]) -> Option<(u64, &[u8])> {
    let [first @ b'0'..=b'9', rest @ ..] = text else { return None };
    let (mut number, mut rest) = (u64::from(first - b'0'), rest);
    if number == 0 {
        return Some((0, rest));
    }
    while let [digit @ b'0'..=b'9', after @ ..] = rest {
        number = number.wrapping_mul(10).wrapping_add(u64::from(digit & 0x0f));
        rest = after;
    }
    // Up to 19 digits cannot overflow, and no session makes more deliveries.
    (text.len() - rest.len() < 20).then_some((number, rest))
}

/// The ids that the application chose for one delivery. Those that are `None` are generated.
#[derive(Debug, Default)]
pub(in crate::server) struct ChosenIds {
    pub(in crate::server) message_id: Option<SharedStr>,
    pub(in crate::server) ack_id: Option<SharedStr>,
}

/// Selects the kinds of settled ids to remember: only those that can change how an ACK is handled.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::server) struct Remembered {
    ack_ids: bool,
    message_ids: bool,
    pairs: bool,
}

impl Remembered {
    pub(in crate::server) fn new(dialect: &Dialect, version: Version) -> Self {
        let late = dialect.ack_of_settled.accepts();
        let by_message_id = dialect.ack_by_message_id.accepts();
        Self {
            ack_ids: late || by_message_id,
            message_ids: late && (version != Version::V1_2 || by_message_id),
            pairs: version == Version::V1_1
                && (late || dialect.ack_with_wrong_subscription.accepts()),
        }
    }
}

/// The number of settled ids remembered, per kind.
const REMEMBERED: usize = 4096;

/// Indexes deliveries by the ids that the application chose. Generated ids contain their slot and
/// need no index.
#[derive(Debug, Default)]
pub(super) struct ChosenIdIndex {
    by_ack_id: BTreeMap<SharedStr, Index>,
    /// One entry per `message-id`, even if many subscriptions received the message.
    messages: BTreeMap<SharedStr, Message>,
    /// Keyed by message key and delivery tag.
    by_age: BTreeMap<(u64, u64), Index>,
    /// Keyed by message key, hash of the subscription's id, and subscription number.
    by_subscription: BTreeMap<(u64, Fingerprint, u64), Index>,
    /// Counts aborted holds. Each invalidates every `Message::held_below`.
    pub(super) aborts: u64,
    /// This and the next two fields hold the ids of recently settled deliveries.
    ack_ids: Recent<REMEMBERED>,
    message_ids: Recent<REMEMBERED>,
    /// Combined hashes of subscription id and `message-id`.
    pairs: Recent<REMEMBERED>,
    /// The `ack` ids of recent deliveries in `auto` mode.
    pub(super) consumed: Recent<REMEMBERED>,
}

#[derive(Debug)]
struct Message {
    /// A short substitute for the `message-id`: the tag of its first delivery.
    key: u64,
    deliveries: usize,
    /// All of its deliveries with a lower tag are held, as long as `aborts` equals the index's
    /// count.
    held_below: u64,
    aborts: u64,
}

impl ChosenIdIndex {
    pub(super) fn insert(&mut self, ids: &ChosenIds, to: Receiver, tag: u64, index: Index) {
        if let Some(id) = &ids.ack_id {
            self.by_ack_id.insert(id.clone(), index);
        }
        if let Some(id) = &ids.message_id {
            let message = self.messages.entry(id.clone()).or_insert(Message {
                key: tag,
                deliveries: 0,
                held_below: 0,
                aborts: 0,
            });
            message.deliveries += 1;
            self.by_age.insert((message.key, tag), index);
            self.by_subscription.insert((message.key, to.id, to.subscription.number), index);
        }
    }

    /// Removes the ids of a delivery that is settled.
    pub(super) fn remove(&mut self, ids: ChosenIds, to: Receiver, tag: u64, keep: Remembered) {
        if let Some(id) = ids.ack_id {
            self.by_ack_id.remove(&id);
            if keep.ack_ids {
                self.ack_ids.push(Fingerprint::of(&id));
            }
        }
        let Some(id) = ids.message_id else { return };
        if keep.message_ids {
            self.message_ids.push(Fingerprint::of(&id));
        }
        if keep.pairs {
            self.pairs.push(to.id.and(&id));
        }
        let Entry::Occupied(mut entry) = self.messages.entry(id) else { return };
        let message = entry.get_mut();
        self.by_age.remove(&(message.key, tag));
        self.by_subscription.remove(&(message.key, to.id, to.subscription.number));
        message.deliveries -= 1;
        if message.deliveries == 0 {
            entry.remove();
        }
    }

    fn with_ack_id(&self, id: &[u8]) -> Option<Index> {
        self.by_ack_id.get(core::str::from_utf8(id).ok()?).copied()
    }

    /// Returns a message's deliveries, oldest first.
    fn with_message_id(&self, id: &str) -> impl Iterator<Item = Index> {
        let all = |it: &Message| self.by_age.range((it.key, 0)..=(it.key, u64::MAX));
        self.messages.get(id).into_iter().flat_map(all).map(|(_, index)| *index)
    }

    /// Like `with_message_id`, but skips the leading deliveries that are known to be held.
    pub(super) fn maybe_available(&self, id: &str) -> impl Iterator<Item = Index> {
        let rest = |it: &Message| {
            let first = if it.aborts == self.aborts { it.held_below } else { 0 };
            self.by_age.range((it.key, first)..=(it.key, u64::MAX))
        };
        self.messages.get(id).into_iter().flat_map(rest).map(|(_, index)| *index)
    }

    fn note_held_below(&mut self, id: &str, tag: u64) {
        if let Some(message) = self.messages.get_mut(id) {
            (message.held_below, message.aborts) = (tag, self.aborts);
        }
    }

    /// Returns a message's deliveries to the subscriptions whose id has this hash, newest first.
    fn in_subscriptions(&self, id: &str, of: Fingerprint) -> impl Iterator<Item = Index> {
        let all = move |it: &Message| {
            self.by_subscription.range((it.key, of, 0)..=(it.key, of, u64::MAX))
        };
        self.messages.get(id).into_iter().flat_map(all).rev().map(|(_, index)| *index)
    }

    fn has_message_id(&self, to: Receiver, id: &str) -> bool {
        let Some(message) = self.messages.get(id) else { return false };
        self.by_subscription.contains_key(&(message.key, to.id, to.subscription.number))
    }

    pub(super) fn collides_with(&self, prefix: &str, generated: &GeneratedId) -> bool {
        let mut message_id = SmallVec::<[u8; 64]>::from_slice(prefix.as_bytes());
        message_id.extend_from_slice(generated.message_id());
        self.messages.contains_key(&SharedStr::from_checked(&message_id))
            || self.by_ack_id.contains_key(&SharedStr::from_checked(generated.ack_id()))
    }

    /// Frees the nodes that the maps retain. All of them must be empty.
    pub(super) fn shrink(&mut self) {
        debug_assert!(self.by_ack_id.is_empty() && self.messages.is_empty());
        debug_assert!(self.by_age.is_empty() && self.by_subscription.is_empty());
        (self.by_ack_id, self.messages, self.by_age, self.by_subscription) = Default::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_id_round_trips() {
        for (tag, index, text) in [
            (1, 0, "1-0"),
            (90, 305, "90-305"),
            (9_999_999_999_999_999_999, Index::MAX, "9999999999999999999-4294967295"),
        ] {
            let id = GeneratedId::new(tag, Some(index));
            assert_eq!(id.message_id(), text.as_bytes());
            assert_eq!(parse(text.as_bytes()), Some((tag, index)));
        }
    }

    #[test]
    fn malformed_generated_ids_do_not_parse() {
        for text in [
            "",
            "-",
            "1",
            "1-",
            "-1",
            "01-1",
            "1-01",
            "+1-1",
            "1-1-1",
            "1:-1",
            "1-1:",
            "1/-1",
            "1-4294967296",
            "c1-1",
            "18446744073709551616-0",
        ] {
            assert_eq!(parse(text.as_bytes()), None, "{text:?}");
        }
        assert_eq!(
            (parse_consumed("c7"), parse_consumed("7"), parse_consumed("c07")),
            (Some(7), None, None)
        );
    }
}
