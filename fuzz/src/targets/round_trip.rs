//! A decoded frame can be encoded if and only if its version can represent it. The result decodes to
//! the same frame. Lookups and copies of the frame agree with its list of headers.

use bytes::BytesMut;
use stomp_proto::codec::{ContentLength, Decoder, DecoderConfig, EncodeError, Item, encode};
use stomp_proto::frame::name;
use stomp_proto::{Frame, Version};
use stomp_test::decoding::{self, PlainFrame, Setup};

use super::rules::is_representable;

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((first, bytes)) = input.split_first() else { return };
    let version = Version::ALL[usize::from(*first) % 3];
    let mut decoder = Decoder::new(DecoderConfig::default());
    decoder.set_version(version);
    decoder.push(bytes);
    while let Ok(Some(item)) = decoder.next_item() {
        let Item::Frame(frame) = item else { continue };
        let decoding::Item::Frame(mut plain) = frame.as_frame_ref().into() else { continue };
        check_lookups(&frame, &plain);
        // The builder and the encoder omit malformed lines.
        plain.malformed.clear();
        let copy = frame.to_builder().build();
        assert_eq!(decoding::Item::from(copy.as_frame_ref()), decoding::Item::Frame(plain.clone()));
        let representable = plain
            .headers
            .iter()
            .all(|(name, value)| is_representable(plain.command, version, name, value));
        let mut out = BytesMut::new();
        match encode(frame.as_frame_ref(), version, ContentLength::Automatic, &mut out) {
            Ok(()) => {
                assert!(representable && has_exact_length(&plain), "{version}: {frame:?}");
                assert_eq!(decode_one(version, &out), with_length(plain));
                continue;
            }
            Err(EncodeError::ContentLengthMismatch { .. }) if !has_exact_length(&plain) => {}
            Err(EncodeError::Unrepresentable { .. }) if !representable => {}
            Err(error) => panic!("{version}: {error}: {frame:?}"),
        }
        assert!(out.is_empty());
    }
}

/// A lookup finds the headers that the iterator yields, and the first of them wins.
fn check_lookups(frame: &Frame, plain: &PlainFrame) {
    // Looking up every name would take quadratic time.
    for (name, _) in plain.headers.iter().rev().take(3) {
        let headers = plain.headers.iter().filter(|header| header.0 == *name);
        let values: Vec<_> = headers.map(|header| header.1.as_str()).collect();
        assert_eq!(frame.header(name).as_deref(), Some(values[0]));
        assert!(frame.headers().get_all(name).eq(values));
    }
}

/// Returns whether every `content-length` is the length of the body, in digits only.
fn has_exact_length(frame: &PlainFrame) -> bool {
    let mut lengths = frame.headers.iter().filter(|(name, _)| name == name::CONTENT_LENGTH);
    lengths.all(|(_, value)| !value.starts_with('+') && value.parse() == Ok(frame.body.len()))
}

fn decode_one(version: Version, bytes: &[u8]) -> PlainFrame {
    let mut setup = Setup { version: Some(version), ..Setup::default() };
    // The encoder may have added `content-length` to a frame that was at the limits.
    setup.config.limits.max_headers += 1;
    setup.config.limits.max_head_len += 100;
    let outcome = setup.decode([bytes]);
    assert_eq!(outcome.rest, Ok(Vec::new()));
    match <[_; 1]>::try_from(outcome.items) {
        Ok([decoding::Item::Frame(frame)]) => frame,
        other => panic!("{other:?}"),
    }
}

fn with_length(mut frame: PlainFrame) -> PlainFrame {
    let announced = frame.headers.iter().any(|(name, _)| name == name::CONTENT_LENGTH);
    if !announced && !frame.body.is_empty() {
        frame.headers.push((name::CONTENT_LENGTH.into(), frame.body.len().to_string()));
    }
    frame
}
