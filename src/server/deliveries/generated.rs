//! Writes and recognises the ids that a session generates.
//!
//! | id | form | example |
//! |---|---|---|
//! | `message-id` | prefix, tag, slot | `p-7-3` |
//! | `ack` | prefix, `a`, tag, slot | `p-a7-3` |
//! | `message-id` in `auto` mode | prefix, tag | `p-7` |
//! | `ack` in `auto` mode | prefix, `c`, tag | `p-c7` |
//!
//! With the slot, an ACK finds its delivery without a search.

use alloc::boxed::Box;

use super::TagAndSlot;
use crate::codec::HeadWriter;
use crate::frame::text;
use crate::server::tables::Index;
use crate::session::Owner;

/// Marks a generated `ack` id in the client modes, so that it differs from the `message-id`.
const ACK_MARK: u8 = b'a';

/// Marks a generated `ack` id in `auto` mode.
const CONSUMED_MARK: u8 = b'c';

/// The characters of a default prefix. They are all lower case, because consumers store ids in
/// databases that ignore case.
const DIGITS: &[u8; 32] = b"0123456789abcdefghijklmnopqrstuv";

/// The length of a default prefix: 60 bits and a hyphen. With more, few ids would fit into
/// `SharedStr::INLINE`, and a client of this crate would allocate for each ACK.
const DEFAULT_PREFIX_LEN: usize = 13;

const MESSAGE_ID_START: &[u8] = b"message-id:";

/// The text that starts each generated id, and tells it from those of other sessions.
///
/// It is stored after [`MESSAGE_ID_START`], so that one copy writes both.
#[derive(Debug, Default)]
pub(in crate::server) struct IdPrefix(Box<[u8]>);

/// What a generated `ack` id refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AckId {
    /// A delivery in one of the client modes.
    Tracked(TagAndSlot),
    /// The tag of a delivery in `auto` mode.
    Consumed(u64),
}

impl IdPrefix {
    pub(in crate::server) fn new(prefix: &[u8]) -> Self {
        Self([MESSAGE_ID_START, prefix].concat().into())
    }

    /// Creates the default prefix, which differs for each session.
    pub(in crate::server) fn unique(session: Owner) -> Self {
        let mut number = session.unique_number();
        let mut prefix = [b'-'; DEFAULT_PREFIX_LEN];
        for digit in prefix.iter_mut().rev().skip(1) {
            *digit = DIGITS.get((number % 32) as usize).copied().unwrap_or(b'0');
            number /= 32;
        }
        Self::new(&prefix)
    }

    #[inline]
    fn text(&self) -> &[u8] {
        self.0.get(MESSAGE_ID_START.len()..).unwrap_or_default()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.text().is_empty()
    }

    /// Generates the ids of a delivery. One in `auto` mode has no slot.
    #[inline]
    pub(super) fn generate(&self, tag: u64, index: Option<Index>) -> GeneratedId<'_> {
        let mut bytes = [b'\n'; MAX_SUFFIX_LEN + 1];
        let mut write_before = |end: usize, sign: u8, number: u64| {
            let start = text::write_decimal(number, bytes.get_mut(..end).unwrap_or_default()) - 1;
            if let Some(first) = bytes.get_mut(start) {
                *first = sign;
            }
            start
        };
        let start = match index {
            Some(index) => {
                let hyphen = write_before(MAX_SUFFIX_LEN, b'-', index.into());
                write_before(hyphen, ACK_MARK, tag)
            }
            None => write_before(MAX_SUFFIX_LEN, CONSUMED_MARK, tag),
        };
        GeneratedId { prefix: self, bytes, start }
    }

    /// Parses a `message-id` of this session's client modes.
    pub(super) fn parse_message_id(&self, id: &str) -> Option<TagAndSlot> {
        parse_tag_and_slot(id.as_bytes().strip_prefix(self.text())?)
    }

    /// Parses an `ack` id of this session.
    #[inline]
    pub(super) fn parse_ack_id(&self, id: &[u8]) -> Option<AckId> {
        parse_ack_suffix(id.strip_prefix(self.text())?)
    }

    /// Returns whether another session may have generated this `message-id`.
    ///
    /// Many ids end with two numbers, such as `order-2026-17`, so the other prefix must have the
    /// length of this one.
    pub(super) fn is_foreign_message_id(&self, id: &str) -> bool {
        let Some((prefix, suffix)) = id.as_bytes().split_at_checked(self.text().len()) else {
            return false;
        };
        self.is_sibling(prefix) && parse_tag_and_slot(suffix).is_some()
    }

    /// Parses an `ack` id that another session may have generated.
    pub(super) fn parse_foreign_ack_id(&self, id: &[u8]) -> Option<AckId> {
        let mark = memchr::memrchr2(ACK_MARK, CONSUMED_MARK, id)?;
        let (prefix, suffix) = id.split_at_checked(mark)?;
        if self.is_sibling(prefix) { parse_ack_suffix(suffix) } else { None }
    }

    /// Returns whether `other` looks like the prefix of another session of the same server.
    fn is_sibling(&self, other: &[u8]) -> bool {
        let own = self.text();
        let has_separator = own.last().is_some_and(|last| !last.is_ascii_alphanumeric());
        if has_separator && other.last() != own.last() {
            return false;
        }
        if other.len() == own.len() {
            return other != own;
        }
        // A counter without padding changes the length. But if one prefix is part of the other, the
        // client has more likely cut or extended the id.
        let (short, long) = if other.len() < own.len() { (other, own) } else { (own, other) };
        has_separator && !long.starts_with(short) && !long.ends_with(short)
    }
}

/// The maximum length of an id after its prefix: a letter, the digits of a `u64`, a hyphen, and the
/// digits of a `u32`.
const MAX_SUFFIX_LEN: usize = 32;

/// The generated ids of one delivery. They need no escaping.
pub(in crate::server) struct GeneratedId<'a> {
    prefix: &'a IdPrefix,
    /// The suffix at the end, followed by LF.
    bytes: [u8; MAX_SUFFIX_LEN + 1],
    /// The position of the mark in `bytes`.
    start: usize,
}

impl GeneratedId<'_> {
    /// Returns the prefix and the suffix of the `message-id`.
    pub(super) fn message_id(&self) -> [&[u8]; 2] {
        [self.prefix.text(), self.bytes.get(self.start + 1..MAX_SUFFIX_LEN).unwrap_or_default()]
    }

    /// Returns the prefix and the suffix of the `ack` id.
    pub(super) fn ack_id(&self) -> [&[u8]; 2] {
        [self.prefix.text(), self.bytes.get(self.start..MAX_SUFFIX_LEN).unwrap_or_default()]
    }

    #[inline]
    pub(in crate::server) fn write_message_id(&self, head: &mut HeadWriter<'_>) {
        head.raw(&self.prefix.0);
        head.raw(self.bytes.get(self.start + 1..).unwrap_or_default());
    }

    #[inline]
    pub(in crate::server) fn write_ack_id(&self, head: &mut HeadWriter<'_>) {
        head.raw(b"ack:");
        head.raw(self.prefix.text());
        head.raw(self.bytes.get(self.start..).unwrap_or_default());
    }
}

#[inline]
fn parse_ack_suffix(suffix: &[u8]) -> Option<AckId> {
    match suffix {
        [ACK_MARK, rest @ ..] => parse_tag_and_slot(rest).map(AckId::Tracked),
        [CONSUMED_MARK, rest @ ..] => match number(rest)? {
            (tag, []) => Some(AckId::Consumed(tag)),
            _ => None,
        },
        _ => None,
    }
}

#[inline]
fn parse_tag_and_slot(text: &[u8]) -> Option<TagAndSlot> {
    let (tag, [b'-', index @ ..]) = number(text)? else { return None };
    match number(index)? {
        (index, []) => Some((tag, Index::try_from(index).ok()?)),
        _ => None,
    }
}

/// Splits a leading number from `text`. Parsing stops after an initial zero, because generated ids
/// have no leading zeros.
#[inline]
fn number(text: &[u8]) -> Option<(u64, &[u8])> {
    let [first @ b'0'..=b'9', rest @ ..] = text else { return None };
    let mut number = u64::from(first - b'0');
    let mut rest = rest;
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

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn generated_id_round_trips() {
        for prefix in ["", "a1-"] {
            let ids = IdPrefix::new(prefix.as_bytes());
            for (tag, index, text) in [
                (1, 0, "1-0"),
                (90, 305, "90-305"),
                (9_999_999_999_999_999_999, Index::MAX, "9999999999999999999-4294967295"),
            ] {
                let id = ids.generate(tag, Some(index));
                let message_id = format!("{prefix}{text}");
                assert_eq!(id.message_id().concat(), message_id.as_bytes());
                assert_eq!(ids.parse_message_id(&message_id), Some((tag, index)));
                let ack_id = id.ack_id().concat();
                assert_eq!(ids.parse_ack_id(&ack_id), Some(AckId::Tracked((tag, index))));
                let ack_id = ids.generate(tag, None).ack_id().concat();
                assert_eq!(ids.parse_ack_id(&ack_id), Some(AckId::Consumed(tag)));
            }
        }
    }

    #[test]
    fn malformed_generated_ids_do_not_parse() {
        let ids = IdPrefix::default();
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
            assert_eq!(ids.parse_message_id(text), None, "{text:?}");
        }
        for text in ["7", "a7", "c07", "c7-1"] {
            assert_eq!(ids.parse_ack_id(text.as_bytes()), None, "{text:?}");
        }
    }
}
