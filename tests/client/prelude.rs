//! Imports and helpers shared by this suite.

pub(crate) use core::time::Duration;

pub(crate) use bytes::{Buf, BytesMut};
pub(crate) use stomp_proto::codec::{ContentLength, DecodeErrorKind, EncodeError, encode};
pub(crate) use stomp_proto::{client::*, *};
pub(crate) use stomp_test::{client_end::*, end::End, *};

/// The close reason for a MESSAGE that lacks the header `name`.
pub(crate) fn missing(name: &'static str) -> CloseReason {
    CloseReason::Protocol(ProtocolError::MissingHeader { command: Command::Message, name })
}
