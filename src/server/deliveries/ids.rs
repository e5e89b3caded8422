//! The ids of deliveries: those that the session makes, and those that the application chooses.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{ChosenIds, DeliveryTag, Index};
use crate::frame::{SharedStr, value};

/// Starts every `ack` id that a session makes, so that none equals a `message-id`.
pub(in crate::server) const ACK_PREFIX: &str = "a";

/// Starts every `ack` id that a session makes in the mode `auto`. The number of the delivery follows,
/// without an index: the delivery was consumed when it was made.
pub(in crate::server) const CONSUMED_PREFIX: &str = "c";

/// The number and the index of a delivery, in the form in which they are written.
#[derive(Clone, Copy)]
pub(in crate::server) struct MadeId {
    bytes: [u8; Self::MAX_LEN],
    start: usize,
}

impl MadeId {
    /// The digits of a `u64`, a hyphen, and the digits of a `u32`.
    const MAX_LEN: usize = 31;

    pub(in crate::server) fn new(DeliveryTag(tag): DeliveryTag, index: Index) -> Self {
        let mut id = Self { bytes: [b'-'; Self::MAX_LEN], start: Self::MAX_LEN };
        id.prepend(index.into());
        id.start -= 1;
        id.prepend(tag);
        id
    }

    fn prepend(&mut self, number: u64) {
        let unused = self.bytes.get_mut(..self.start).unwrap_or_default();
        self.start = value::write_decimal(number, unused);
    }

    pub(in crate::server) fn as_bytes(&self) -> &[u8] {
        self.bytes.get(self.start..).unwrap_or_default()
    }
}

/// The number in an `ack` id that a session made in the mode `auto`.
pub(super) fn parse_consumed(id: &str) -> Option<u64> {
    match number(id.strip_prefix(CONSUMED_PREFIX)?.as_bytes())? {
        (tag, []) => Some(tag),
        _ => None,
    }
}

/// The number and the index in an id that a session made.
pub(super) fn parse(id: &str) -> Option<(u64, Index)> {
    let (tag, [b'-', index @ ..]) = number(id.as_bytes())? else { return None };
    match number(index)? {
        (index, []) => Some((tag, Index::try_from(index).ok()?)),
        _ => None,
    }
}

/// The number at the start of `text` in the form that [`MadeId`] writes, and what is behind it. An id
/// with a leading zero was chosen by the application.
fn number(text: &[u8]) -> Option<(u64, &[u8])> {
    let (mut number, mut len) = (0u64, 0);
    for digit in text.iter().map(|byte| byte.wrapping_sub(b'0')).take_while(|digit| *digit < 10) {
        number = number.checked_mul(10)?.checked_add(digit.into())?;
        len += 1;
    }
    let is_made = len == 1 || (len > 1 && !text.starts_with(b"0"));
    is_made.then_some((number, text.get(len..)?))
}

/// Finds a delivery by a chosen id. An id that the session made contains the index, and is not here.
///
/// `None` until the application chooses an id: most choose none.
#[derive(Debug)]
pub(super) struct ChosenIdIndex(Option<Box<Maps>>);

#[derive(Debug, Default)]
struct Maps {
    /// With the number of the delivery, since several subscriptions can get the same message.
    by_message_id: BTreeMap<(SharedStr, u64), Index>,
    by_ack_id: BTreeMap<SharedStr, Index>,
    settled: RecentlySettled,
}

impl ChosenIdIndex {
    pub(super) fn new() -> Self {
        Self(None)
    }

    /// Whether no unacknowledged delivery has a chosen id.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.0.as_ref().is_none_or(|it| it.by_message_id.is_empty() && it.by_ack_id.is_empty())
    }

    #[inline]
    pub(super) fn insert(&mut self, ids: &ChosenIds, tag: u64, index: Index) {
        if ids.message_id.is_none() && ids.ack_id.is_none() {
            return;
        }
        let maps = self.0.get_or_insert_default();
        if let Some(message_id) = &ids.message_id {
            maps.by_message_id.insert((message_id.clone(), tag), index);
        }
        if let Some(ack_id) = &ids.ack_id {
            maps.by_ack_id.insert(ack_id.clone(), index);
        }
    }

    /// Removes the ids of a delivery that is settled, and remembers them.
    #[inline]
    pub(super) fn settle(&mut self, ids: ChosenIds, tag: u64) {
        let Some(maps) = &mut self.0 else { return };
        if let Some(ack_id) = ids.ack_id {
            maps.by_ack_id.remove(&*ack_id);
            maps.settled.remember(SettledId::Ack(ack_id));
        }
        if let Some(message_id) = ids.message_id {
            maps.by_message_id.remove(&(message_id.clone(), tag));
            maps.settled.remember(SettledId::Message(message_id));
        }
    }

    /// Remembers the `ack` id of a delivery in the mode `auto`.
    pub(super) fn consume(&mut self, ack_id: SharedStr) {
        self.0.get_or_insert_default().settled.remember(SettledId::Consumed(ack_id));
    }

    #[inline]
    pub(super) fn by_ack_id(&self, ack_id: &str) -> Option<Index> {
        self.0.as_ref()?.by_ack_id.get(ack_id).copied()
    }

    pub(super) fn by_message_id(&self, message_id: &str) -> impl Iterator<Item = Index> {
        let all = self.0.as_ref().map(|maps| {
            let key = SharedStr::new(message_id);
            maps.by_message_id.range((key.clone(), 0)..=(key, u64::MAX))
        });
        all.into_iter().flatten().map(|(_, index)| *index)
    }

    /// Whether a delivery with that id was settled not long ago.
    pub(super) fn was_settled(&self, id: &SettledId) -> bool {
        self.0.as_ref().is_some_and(|maps| maps.settled.contains(id))
    }

    /// Gives back the memory of the maps, which are empty when nothing is unacknowledged.
    pub(super) fn shrink(&mut self) {
        debug_assert!(self.is_empty());
        if let Some(maps) = &mut self.0 {
            (maps.by_message_id, maps.by_ack_id) = (BTreeMap::new(), BTreeMap::new());
        }
    }
}

/// How many ids are remembered.
pub(super) const REMEMBERED: usize = 4096;

/// A settled id. A `message-id` and an `ack` id with the same text are two ids.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SettledId {
    Message(SharedStr),
    Ack(SharedStr),
    /// The acknowledgement id of a delivery in the mode `auto`.
    Consumed(SharedStr),
}

/// The last [`REMEMBERED`] settled ids.
///
/// Invariant: both fields hold the same ids.
#[derive(Debug, Default)]
pub(super) struct RecentlySettled {
    ids: BTreeSet<SettledId>,
    /// Oldest first.
    by_age: VecDeque<SettledId>,
}

impl RecentlySettled {
    pub(super) fn contains(&self, id: &SettledId) -> bool {
        self.ids.contains(id)
    }

    pub(super) fn remember(&mut self, id: SettledId) {
        if !self.ids.insert(id.clone()) {
            return;
        }
        // Remove before adding: one id more would double the capacity of the queue.
        if self.by_age.len() >= REMEMBERED {
            if let Some(oldest) = self.by_age.pop_front() {
                self.ids.remove(&oldest);
            }
        }
        self.by_age.push_back(id);
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn a_made_id_reads_back() {
        for (tag, index, text) in [
            (1, 0, "1-0"),
            (90, 305, "90-305"),
            (u64::MAX, Index::MAX, "18446744073709551615-4294967295"),
        ] {
            let id = MadeId::new(DeliveryTag(tag), index);
            assert_eq!(id.as_bytes(), text.as_bytes());
            assert_eq!(parse(text), Some((tag, index)));
        }
    }

    #[test]
    fn other_forms_are_no_made_id() {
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
            assert_eq!(parse(text), None, "{text:?}");
        }
        assert_eq!(
            (parse_consumed("c7"), parse_consumed("7"), parse_consumed("c07")),
            (Some(7), None, None)
        );
    }

    fn ack(id: &str) -> SettledId {
        SettledId::Ack(id.into())
    }

    #[test]
    fn an_id_is_known_for_what_it_was() {
        let mut settled = RecentlySettled::default();
        settled.remember(SettledId::Message("m".into()));
        assert!(settled.contains(&SettledId::Message("m".into())));
        assert!(!settled.contains(&ack("m")));
    }

    #[test]
    fn the_oldest_is_forgotten() {
        let mut settled = RecentlySettled::default();
        for number in 0..REMEMBERED {
            settled.remember(ack(&format!("{number}")));
        }
        settled.remember(ack("0"));
        assert!(settled.contains(&ack("0")), "known already: none makes room");
        settled.remember(ack("one more"));
        assert!(!settled.contains(&ack("0")) && settled.contains(&ack("1")));
        assert_eq!((settled.ids.len(), settled.by_age.len()), (REMEMBERED, REMEMBERED));
    }
}
