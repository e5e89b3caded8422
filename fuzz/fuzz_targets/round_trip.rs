//! A decoded frame is encoded exactly if its version can represent it, and then decodes to the same frame.

#![no_main]

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use stomp_proto::codec::{ContentLength, Decoder, DecoderConfig, EncodeError, Item, encode};
use stomp_proto::frame::name;
use stomp_proto::{Command, Version};
use stomp_test::decoding::{self, Plain, Setup};

fuzz_target!(|input: &[u8]| {
    let Some((first, bytes)) = input.split_first() else { return };
    let version = Version::ALL[usize::from(*first) % 3];
    let mut decoder = Decoder::new(DecoderConfig::default());
    decoder.set_version(version);
    decoder.push(bytes);
    while let Ok(Some(item)) = decoder.next_item() {
        let Item::Frame(frame) = item else { continue };
        let decoding::Item::Frame(mut plain) = frame.as_frame_ref().into() else { continue };
        // Those are not written.
        plain.malformed.clear();
        let representable = is_representable(frame.command(), &plain, version);
        let mut out = BytesMut::new();
        match encode(frame.as_frame_ref(), version, ContentLength::Automatic, &mut out) {
            Ok(()) => {
                assert!(representable && has_exact_length(&plain), "{version}: {frame:?}");
                assert_eq!(decoded(version, &out), with_length(plain));
                continue;
            }
            Err(EncodeError::ContentLengthMismatch { .. }) if !has_exact_length(&plain) => {}
            Err(EncodeError::Unrepresentable { .. }) if !representable => {}
            Err(error) => panic!("{version}: {error}: {frame:?}"),
        }
        assert!(out.is_empty());
    }
});

/// Applies the rules that `encode` documents for header names and values.
fn is_representable(command: Command, frame: &Plain, version: Version) -> bool {
    let is_handshake = matches!(command, Command::Connect | Command::Stomp | Command::Connected);
    let has_escapes = version != Version::V1_0 && !is_handshake;
    let can_write = |character| match character {
        '\0' => false,
        '\n' => has_escapes,
        '\r' => has_escapes && version == Version::V1_2,
        _ => true,
    };
    frame.headers.iter().all(|(name, value)| {
        name.chars().chain(value.chars()).all(can_write)
            && (has_escapes || !name.contains(':'))
            && !(version == Version::V1_0 && value.starts_with([' ', '\t']))
    })
}

/// Returns whether every `content-length` is the length of the body, in digits only.
fn has_exact_length(frame: &Plain) -> bool {
    let mut lengths = frame.headers.iter().filter(|(name, _)| name == name::CONTENT_LENGTH);
    lengths.all(|(_, value)| !value.starts_with('+') && value.parse() == Ok(frame.body.len()))
}

fn decoded(version: Version, bytes: &[u8]) -> Plain {
    let mut setup = Setup { version: Some(version), ..Setup::default() };
    // With the `content-length` that was added there may be one more than before.
    setup.config.limits.max_headers += 1;
    setup.config.limits.max_head_len += 100;
    let outcome = setup.decode([bytes]);
    assert_eq!(outcome.rest, Ok(Vec::new()));
    match <[_; 1]>::try_from(outcome.items) {
        Ok([decoding::Item::Frame(frame)]) => frame,
        other => panic!("{other:?}"),
    }
}

fn with_length(mut frame: Plain) -> Plain {
    let announced = frame.headers.iter().any(|(name, _)| name == name::CONTENT_LENGTH);
    if !announced && !frame.body.is_empty() {
        frame.headers.push((name::CONTENT_LENGTH.into(), frame.body.len().to_string()));
    }
    frame
}
