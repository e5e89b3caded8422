//! Rewrites the two kinds of frames from RabbitMQ with which lapin 4.13 loses messages.
//!
//! * It closes the connection at a routing key, header name or property that is not UTF-8, such as a
//!   binary `correlation-id`. Each reconnect then uses up a delivery of every prefetched message, until
//!   a quorum queue deletes them.
//! * It drops a delivery that precedes its consumer's `consume-ok`, as those of a stream can.
//!
//! Anything else passes unchanged, including malformed frames, which lapin reports.

use core::{mem, str};

use bytes::{BufMut, BytesMut};
use tracing::warn;

use super::short_strings;
use super::step::ConsumerNumber;

// AMQP 0-9-1, 4.2.3: a frame has a type, a channel, the length of its payload, that payload, and an end.
const HEAD_LEN: usize = 7;
const METHOD: u8 = 1;
const CONTENT_HEADER: u8 = 2;
const FRAME_END: u8 = 0xce;
/// The longest payload that lapin accepts.
const MAX_PAYLOAD_LEN: usize = 16 << 20;

// The class and method ids of `basic.consume-ok` and `basic.deliver`. The consumer's tag follows them.
const CONSUME_OK: [u8; 4] = [0, 60, 0, 21];
const DELIVER: [u8; 4] = [0, 60, 0, 60];

/// Repairs the bytes of one connection, in reads of any size.
#[derive(Default)]
pub(super) struct Repairer {
    /// The start of a frame that has to be examined whole.
    held: Vec<u8>,
    /// The remaining length of a frame that passes unexamined, such as a body.
    passing: usize,
    /// The newest consumer whose `consume-ok` lapin has been given. Consumers start one at a time, and
    /// their numbers ascend from 1.
    confirmed: ConsumerNumber,
    has_warned: bool,
}

impl Repairer {
    /// Appends `input` to `output`, except for an incomplete frame that may need a repair.
    pub(super) fn feed(&mut self, mut input: &[u8], output: &mut BytesMut) {
        while !input.is_empty() {
            if self.passing > 0 {
                let bytes = take(&mut input, self.passing);
                output.put_slice(bytes);
                self.passing -= bytes.len();
                continue;
            }
            let missing = HEAD_LEN.saturating_sub(self.held.len());
            self.held.extend_from_slice(take(&mut input, missing));
            let Some(&[kind, _, _, len @ ..]) = self.held.first_chunk::<HEAD_LEN>() else { return };
            let len = u32::from_be_bytes(len) as usize;
            if !matches!(kind, METHOD | CONTENT_HEADER) || len > MAX_PAYLOAD_LEN {
                output.put_slice(&self.held);
                self.held.clear();
                self.passing = len.saturating_add(1);
                continue;
            }
            let missing = HEAD_LEN + len + 1 - self.held.len();
            self.held.extend_from_slice(take(&mut input, missing));
            if self.held.len() <= HEAD_LEN + len {
                return;
            }
            let mut frame = mem::take(&mut self.held);
            self.repair_text(kind, &mut frame);
            if kind == METHOD {
                self.pass_method(&frame, output);
            } else {
                output.put_slice(&frame);
            }
            frame.clear();
            self.held = frame;
        }
        if self.held.is_empty() {
            // One large frame must not keep its memory for the rest of the session.
            self.held.shrink_to(1024);
        }
    }

    /// Moves `consume-ok` before its consumer's first delivery, which proves that the consumer exists.
    fn pass_method(&mut self, frame: &[u8], output: &mut BytesMut) {
        match consumer_of(frame) {
            Some((CONSUME_OK, number)) if number <= self.confirmed => return,
            Some((CONSUME_OK, number)) => self.confirmed = number,
            Some((_, number)) if number > self.confirmed => {
                self.confirmed = number;
                put_consume_ok(frame, output);
            }
            _ => {}
        }
        output.put_slice(frame);
    }

    /// Makes the text of a delivery valid UTF-8.
    fn repair_text(&mut self, kind: u8, frame: &mut [u8]) {
        let Some([payload @ .., _end]) = frame.get_mut(HEAD_LEN..) else { return };
        let is_repaired = match (kind, payload.split_first_chunk_mut()) {
            (CONTENT_HEADER, _) => short_strings::repair_content_header(payload),
            (_, Some((&mut DELIVER, arguments))) => short_strings::repair_deliver(arguments),
            _ => None,
        };
        if is_repaired == Some(true) && !self.has_warned {
            self.has_warned = true;
            warn!(
                "a routing key, a header name or a property such as correlation-id is not UTF-8; \
                 its non-ASCII bytes are delivered as ?"
            );
        }
    }
}

/// Removes and returns up to `len` bytes from the start of `input`.
fn take<'a>(input: &mut &'a [u8], len: usize) -> &'a [u8] {
    let (taken, rest) = input.split_at(len.min(input.len()));
    *input = rest;
    taken
}

/// Returns the method and the consumer of a `consume-ok` or `deliver`, if its tag is a number.
fn consumer_of(frame: &[u8]) -> Option<([u8; 4], ConsumerNumber)> {
    let (method, tag) = method_and_tag(frame)?;
    Some((method, str::from_utf8(tag).ok()?.parse().ok()?))
}

fn method_and_tag(frame: &[u8]) -> Option<([u8; 4], &[u8])> {
    let (method, arguments) = frame.get(HEAD_LEN..)?.split_first_chunk()?;
    if !matches!(*method, CONSUME_OK | DELIVER) {
        return None;
    }
    let (len, rest) = arguments.split_first()?;
    Some((*method, rest.get(..usize::from(*len))?))
}

/// Writes a `consume-ok` for the channel and the consumer of a `deliver`.
fn put_consume_ok(deliver: &[u8], output: &mut BytesMut) {
    let Some(type_and_channel) = deliver.first_chunk::<3>() else { return };
    let Some((_, tag)) = method_and_tag(deliver) else { return };
    output.put_slice(type_and_channel);
    output.put_uint((CONSUME_OK.len() + 1 + tag.len()) as u64, 4);
    output.put_slice(&CONSUME_OK);
    output.put_uint(tag.len() as u64, 1);
    output.put_slice(tag);
    output.put_u8(FRAME_END);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        let len = u32::try_from(payload.len()).unwrap().to_be_bytes();
        [&[kind, 0, 1][..], &len, payload, &[FRAME_END]].concat()
    }

    fn method(id: [u8; 4], tag: &str) -> Vec<u8> {
        let rest: &[u8] = if id == DELIVER { &[0; 11] } else { &[] };
        frame(METHOD, &[&id[..], &[tag.len().try_into().unwrap()], tag.as_bytes(), rest].concat())
    }

    /// Encodes every property. The table and the numbers are not UTF-8.
    fn properties(text: &[u8]) -> Vec<u8> {
        let text = &[&[text.len().try_into().unwrap()], text].concat();
        let start = [0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xfc];
        let table_and_numbers = b"\0\0\0\x08\x01hS\0\0\0\x01\xff\xff\xff";
        let parts = [
            &start[..],
            &text.repeat(2),
            table_and_numbers,
            &text.repeat(4),
            &[0xff; 8],
            &text.repeat(4),
        ];
        frame(CONTENT_HEADER, &parts.concat())
    }

    fn assert_repaired(input: &[Vec<u8>], expected: &[Vec<u8>]) {
        let input = input.concat();
        for len in 1..=input.len() {
            let mut repairer = Repairer::default();
            let mut output = BytesMut::new();
            for read in input.chunks(len) {
                repairer.feed(read, &mut output);
            }
            assert_eq!(output, expected.concat(), "in reads of {len}");
        }
    }

    #[test]
    fn only_properties_that_are_not_utf_8_change() {
        let body = frame(3, &properties(b"\xff"));
        let valid = properties("caf\u{e9}".as_bytes());
        assert_repaired(
            &[properties(b"a\x9a\xf1"), body.clone(), valid.clone(), frame(8, b"")],
            &[properties(b"a??"), body, valid, frame(8, b"")],
        );
    }

    #[test]
    fn routing_key_changes_only_in_a_delivery() {
        let with_key = |id: [u8; 4], key: &[u8]| {
            frame(METHOD, &[&id[..], b"\x01x", &[0xff; 9], b"\0\x02", key].concat())
        };
        let other = with_key([0, 60, 0, 80], b"k\xf6");
        assert_repaired(
            &[with_key(DELIVER, b"k\xf6"), other.clone()],
            &[with_key(DELIVER, b"k?"), other],
        );
    }

    #[test]
    fn consume_ok_precedes_its_first_delivery_and_comes_once() {
        let ok = |tag| method(CONSUME_OK, tag);
        let deliver = |tag| method(DELIVER, tag);
        assert_repaired(
            &[ok("1"), deliver("2"), deliver("1"), deliver("2"), ok("2"), ok("2-probe"), ok("10")],
            &[ok("1"), ok("2"), deliver("2"), deliver("1"), deliver("2"), ok("2-probe"), ok("10")],
        );
    }

    #[test]
    fn malformed_input_passes_unchanged() {
        let mut frames = Vec::new();
        for whole in [properties(b"a"), method(DELIVER, "x")] {
            let payload = &whole[HEAD_LEN..];
            frames
                .extend((0..payload.len()).step_by(3).map(|len| frame(whole[0], &payload[..len])));
        }
        frames.push(b"\x02\0\x01\xff\xff\xff\xff is too long to hold".to_vec());
        assert_repaired(&frames, &frames);
    }
}
