//! Imports and helpers shared by this suite.

pub(crate) use core::iter::once;

pub(crate) use bytes::{Buf, BytesMut};
pub(crate) use stomp_proto::codec::{self, DecodeErrorKind::*, *};
pub(crate) use stomp_proto::frame::name;
pub(crate) use stomp_proto::{Command, Frame, Version};
pub(crate) use stomp_test::decoding::{Item, Item::Eol, Outcome, PlainFrame, Setup, take_items};
pub(crate) use stomp_test::{expect::*, *};

pub(crate) use crate::errors::assert_malformed;

pub(crate) fn written(frame: &Frame, version: Version) -> Result<String, EncodeError> {
    written_as(frame, version, ContentLength::Automatic)
}

/// Encodes into a non-empty buffer, and checks that an error leaves the buffer unchanged.
pub(crate) fn written_as(
    frame: &Frame,
    version: Version,
    content_length: ContentLength,
) -> Result<String, EncodeError> {
    let mut out = BytesMut::from("before");
    let result = encode(frame.as_frame_ref(), version, content_length, &mut out);
    let after = out.strip_prefix(b"before");
    assert_eq!(after.is_some_and(<[u8]>::is_empty), result.is_err(), "{out:?}");
    result.map(|()| String::from_utf8_lossy(after.unwrap_or_default()).into_owned())
}
