//! A builder's edits give the same frame as those edits on a plain list of headers. That frame is
//! either refused, or encoded to bytes that decode to the same frame. `FrameWriter` agrees with `encode`.

use bytes::BytesMut;
use stomp_proto::codec::{Buffer, ContentLength, EncodeError, FrameWriter, SliceBuffer, encode};
use stomp_proto::frame::{FrameBuilder, name};
use stomp_proto::{Command, Frame, Version};
use stomp_test::decoding::{Item, PlainFrame, Setup};

use super::rules::log_line;

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((first, bytes)) = input.split_first() else { return };
    let version = Version::ALL[usize::from(*first) % 3];
    let lengths = [ContentLength::Automatic, ContentLength::Omit];
    let content_length = lengths[usize::from(first / 3) % 2];
    let Some((command, edits, body)) = parse(bytes) else { return };
    // Stay below the decoder's default limit of 128 headers.
    if edits.len() > 100 {
        return;
    }
    let start = Frame::builder(command).body(body.to_vec());
    let built = edits.iter().fold(start, |builder, edit| edit.apply(builder)).build();
    let frame = model(command, &edits, body);
    assert_eq!(Item::from(built.as_frame_ref()), Item::Frame(frame.clone()), "{edits:?}");

    let mut out = BytesMut::from("before");
    let encoded = encode(built.as_frame_ref(), version, content_length, &mut out);
    let mut from_parts = b"before".to_vec();
    let written = write(&frame, version, content_length, &mut from_parts);
    assert_eq!((&written, &from_parts[..]), (&encoded, &out[..]));
    if let Err(error) = encoded {
        log_line(&error);
        assert_eq!(out, "before");
        return;
    }
    let bytes = &out["before".len()..];
    check_slices(&frame, version, content_length, bytes);
    let setup = Setup { version: Some(version), ..Setup::default() };
    let outcome = setup.decode([bytes]);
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

fn write(
    frame: &PlainFrame,
    version: Version,
    content_length: ContentLength,
    out: &mut impl Buffer,
) -> Result<(), EncodeError> {
    let mut writer = FrameWriter::new(out, frame.command, version, &frame.body)?;
    for (name, value) in &frame.headers {
        writer.header(name, value)?;
    }
    writer.finish(content_length)
}

/// A slice of exactly the frame's length is enough. A shorter one is refused, and stays empty.
fn check_slices(frame: &PlainFrame, version: Version, length: ContentLength, expected: &[u8]) {
    let needed = expected.len();
    for available in [needed, needed - 1, needed / 2] {
        let mut memory = vec![0; available];
        let mut out = SliceBuffer::new(&mut memory);
        let written = write(frame, version, length, &mut out);
        if available == needed {
            assert_eq!((written, out.filled()), (Ok(()), expected));
        } else {
            assert_eq!(written, Err(EncodeError::BufferTooSmall { needed, available }));
            assert_eq!(out.filled(), b"");
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Edit<'a> {
    Add(&'a str, &'a str),
    Set(&'a str, &'a str),
    Remove(&'a str),
    Body(&'a [u8]),
    /// Builds the frame, and continues with `Frame::to_builder`.
    Copy,
}

impl<'a> Edit<'a> {
    /// Adds a header, unless the name starts with one of four bytes that UTF-8 does not use.
    fn parse(name: &'a [u8], value: &'a [u8]) -> Option<Self> {
        let text = |bytes| core::str::from_utf8(bytes).ok();
        Some(match name {
            [0xfe, name @ ..] => Self::Set(text(name)?, text(value)?),
            [0xfd, name @ ..] => Self::Remove(text(name)?),
            [0xfc, ..] => Self::Body(value),
            [0xfb, ..] => Self::Copy,
            _ => Self::Add(text(name)?, text(value)?),
        })
    }

    fn apply(self, builder: FrameBuilder) -> FrameBuilder {
        match self {
            Self::Add(name, value) => builder.header(name, value),
            Self::Set(name, value) => builder.set_header(name, value),
            Self::Remove(name) => builder.remove_header(name),
            Self::Body(body) => builder.body(body.to_vec()),
            Self::Copy => builder.build().to_builder(),
        }
    }
}

/// Applies the edits to a plain list, by the rules that `FrameBuilder` documents.
fn model(command: Command, edits: &[Edit<'_>], body: &[u8]) -> PlainFrame {
    let mut headers: Vec<(String, String)> = Vec::new();
    let mut body = body.to_vec();
    let mut has_copied_length = false;
    for edit in edits {
        match *edit {
            Edit::Add(name, value) => headers.push((name.into(), value.into())),
            Edit::Set(name, value) => set(&mut headers, name, value),
            Edit::Remove(name) => headers.retain(|header| header.0 != name),
            Edit::Body(new) => {
                body = new.to_vec();
                if has_copied_length {
                    set(&mut headers, name::CONTENT_LENGTH, &body.len().to_string());
                }
            }
            Edit::Copy => {
                has_copied_length = headers.iter().any(|header| header.0 == name::CONTENT_LENGTH);
            }
        }
        if let Edit::Set(name::CONTENT_LENGTH, _) | Edit::Remove(name::CONTENT_LENGTH) = *edit {
            has_copied_length = false;
        }
    }
    PlainFrame { command, headers, malformed: Vec::new(), body }
}

fn set(headers: &mut Vec<(String, String)>, name: &str, value: &str) {
    let first = headers.iter().position(|header| header.0 == name).unwrap_or(headers.len());
    headers.retain(|header| header.0 != name);
    headers.insert(first, (name.into(), value.into()));
}

/// Reads a command byte, and then fields that are separated by 0xFF. The last field is the first
/// body, and each pair of the others is an edit.
fn parse(bytes: &[u8]) -> Option<(Command, Vec<Edit<'_>>, &[u8])> {
    let (command, rest) = bytes.split_first()?;
    let command = Command::ALL[usize::from(*command) % Command::ALL.len()];
    let mut fields: Vec<_> = rest.split(|byte| *byte == 0xff).collect();
    let body = fields.pop()?;
    let edits = fields.as_chunks().0.iter().map(|&[name, value]| Edit::parse(name, value));
    Some((command, edits.collect::<Option<_>>()?, body))
}
