//! Formats and parses the ids that a session generates.

use crate::frame::text;
use crate::server::tables::Index;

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
    /// The maximum length of an id: a letter, the digits of a `u64`, a hyphen, and the digits of a
    /// `u32`.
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
pub(super) fn parse_ack(id: &[u8]) -> Option<(u64, Index)> {
    parse(id.strip_prefix(&[ACK_PREFIX])?)
}

/// Parses a generated `ack` id of `auto` mode into its tag.
pub(super) fn parse_consumed(id: &str) -> Option<u64> {
    match number(id.strip_prefix(char::from(CONSUMED_PREFIX))?.as_bytes())? {
        (tag, []) => Some(tag),
        _ => None,
    }
}

/// Parses a generated `message-id`, without its prefix, into its tag and slot.
#[inline]
pub(super) fn parse(id: &[u8]) -> Option<(u64, Index)> {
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
