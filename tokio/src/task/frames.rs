//! Building blocks for the requests of the sans-IO client.

use std::sync::LazyLock;

use bytes::{Bytes, BytesMut};
use stomp_proto::client::{ReceiptId, SendRequest};
use stomp_proto::{Command, Frame};
use tokio::time::Instant;

use super::call::{OutgoingMessage, OwnedHeaders};
use crate::profile::Peer;

/// A body of up to this many bytes is cheaper to copy than to share.
const MAX_COPIED_LEN: usize = 512;

/// The core writes `content-length` for an empty body only if it relays a frame with that header.
static FRAME_WITH_LENGTH: LazyLock<Frame> =
    LazyLock::new(|| Frame::builder(Command::Send).header("content-length", "0").build());

/// The sans-IO client.
pub(super) type ProtoClient = stomp_proto::Client<Instant>;

/// What a call has added to the outbox.
pub(super) enum Queued {
    Nothing,
    /// A frame whose call is now complete.
    Frame,
    /// A frame whose call waits for this receipt.
    Pending(ReceiptId),
}

/// Provides the body of a request, while the message keeps its own for a later attempt.
///
/// The first clone of a `Bytes` that was made from a `Vec` or a `String` allocates a reference
/// count. So a small body is copied to this buffer instead, which the next request reuses.
#[derive(Default)]
pub(super) struct BodyBuffer(BytesMut);

impl BodyBuffer {
    fn duplicate(&mut self, body: &Bytes) -> Bytes {
        if body.len() > MAX_COPIED_LEN || !body.is_unique() {
            return body.clone();
        }
        self.0.extend_from_slice(body);
        self.0.split().freeze()
    }
}

impl From<Option<ReceiptId>> for Queued {
    fn from(receipt: Option<ReceiptId>) -> Self {
        receipt.map_or(Self::Frame, Self::Pending)
    }
}

/// Returns how many bytes the session has queued since it began.
pub(super) fn queued_len(protocol: &mut ProtoClient) -> u64 {
    protocol.stats().bytes_written + protocol.outbox().len() as u64
}

pub(super) fn send_request<'a>(
    message: &'a OutgoingMessage,
    peer: &Peer,
    buffer: &mut BodyBuffer,
) -> SendRequest<'a> {
    let request = if message.always_has_length {
        SendRequest::relay(&FRAME_WITH_LENGTH).destination(&message.destination)
    } else {
        SendRequest::new(&message.destination).content_length(message.content_length)
    };
    let mut request = request.body(buffer.duplicate(&message.body));
    let added_type = peer.content_type(&message.destination, &message.headers, &message.body);
    if let Some(content_type) = added_type {
        request = request.header("content-type", content_type);
    }
    with_headers(request, &message.headers, SendRequest::header)
}

pub(super) fn with_headers<'a, R>(
    request: R,
    headers: &'a OwnedHeaders,
    add: impl Fn(R, &'a str, &'a str) -> R,
) -> R {
    headers.iter().fold(request, |request, (name, value)| add(request, name, value))
}
