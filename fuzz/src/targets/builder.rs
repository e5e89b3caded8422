//! A frame with any command, headers and body is either refused, or encoded to bytes that decode to
//! the same frame. `FrameWriter` agrees with `encode`.

use bytes::BytesMut;
use stomp_proto::codec::{ContentLength, FrameWriter, encode};
use stomp_proto::frame::name;
use stomp_proto::{Command, Frame, Version};
use stomp_test::decoding::{Item, PlainFrame, Setup};

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((first, bytes)) = input.split_first() else { return };
    let version = Version::ALL[usize::from(*first) % 3];
    let lengths = [ContentLength::Automatic, ContentLength::Omit];
    let content_length = lengths[usize::from(first / 3) % 2];
    let Some(frame) = parse_frame(bytes) else { return };
    // Stay below the decoder's default limit of 128 headers.
    if frame.headers.len() > 100 {
        return;
    }
    let headers = frame.headers.iter();
    let start = Frame::builder(frame.command).body(frame.body.clone());
    let built = headers.fold(start, |built, (name, value)| built.header(name, value)).build();
    let mut out = BytesMut::from("before");
    let encoded = encode(built.as_frame_ref(), version, content_length, &mut out);
    let mut from_parts = b"before".to_vec();
    let writer = FrameWriter::new(&mut from_parts, frame.command, version, &frame.body);
    let written = writer.and_then(|mut writer| {
        frame.headers.iter().try_for_each(|(name, value)| writer.header(name, value))?;
        writer.finish(content_length)
    });
    assert_eq!((&written, &from_parts[..]), (&encoded, &out[..]));
    if encoded.is_err() {
        assert_eq!(out, "before");
        return;
    }
    let setup = Setup { version: Some(version), ..Setup::default() };
    let outcome = setup.decode([&out["before".len()..]]);
    assert_eq!((outcome.rest, outcome.finish), (Ok(Vec::new()), Ok(())));
    let [Item::Frame(mut decoded)] = <[_; 1]>::try_from(outcome.items).unwrap() else {
        panic!("no frame")
    };
    if decoded.headers.len() > frame.headers.len() {
        let (name, value) = decoded.headers.pop().unwrap();
        assert_eq!((&*name, value), (name::CONTENT_LENGTH, frame.body.len().to_string()));
    }
    assert_eq!(decoded, frame);
}

/// Reads a command byte, and then fields that are separated by 0xFF. The last field is the body, and
/// the others are header names and values.
fn parse_frame(bytes: &[u8]) -> Option<PlainFrame> {
    let (command, rest) = bytes.split_first()?;
    let command = Command::ALL[usize::from(*command) % Command::ALL.len()];
    let mut texts: Vec<_> = rest.split(|byte| *byte == 0xff).collect();
    let body = texts.pop()?.to_vec();
    let text = |bytes: &&[u8]| String::from_utf8(bytes.to_vec()).ok();
    let headers = texts.chunks_exact(2).map(|pair| Some((text(&pair[0])?, text(&pair[1])?)));
    Some(PlainFrame { command, headers: headers.collect::<Option<_>>()?, malformed: vec![], body })
}
