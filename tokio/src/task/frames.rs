//! Building blocks for the requests of the sans-IO client.

use std::sync::LazyLock;

use bytes::{Bytes, BytesMut};
use stomp_proto::client::{ReceiptId, SendRequest};
use stomp_proto::{Command, Frame};
use tokio::time::Instant;

use super::call::{OutgoingMessage, OwnedHeaders};
use crate::error::CallError;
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

/// Queues a SEND outside of any transaction.
pub(super) fn queue_send(
    protocol: &mut ProtoClient,
    message: &OutgoingMessage,
    peer: &Peer,
    buffer: &mut BodyBuffer,
) -> Result<Queued, CallError> {
    let request = send_request(message, peer, buffer);
    if !message.has_receipt && !message.has_relay_receipt(peer) {
        protocol.send(&request)?;
        return Ok(Queued::Frame);
    }
    let receipt = protocol.next_receipt();
    protocol.send(&request.receipt(receipt))?;
    Ok(Queued::Pending(receipt))
}

pub(super) fn send_request<'a>(
    message: &'a OutgoingMessage,
    peer: &Peer,
    buffer: &mut BodyBuffer,
) -> SendRequest<'a> {
    let (destination, routing_type) = peer.route(&message.destination);
    let request = if message.always_has_length {
        SendRequest::relay(&FRAME_WITH_LENGTH).destination(destination)
    } else {
        SendRequest::new(destination).content_length(message.content_length)
    };
    let mut request = request.body(buffer.duplicate(&message.body));
    if let Some(content_type) = peer.content_type(destination, &message.body) {
        if message.header("content-type").is_none() {
            request = request.header("content-type", content_type);
        }
    }
    if let Some(routing_type) = routing_type {
        if message.header("destination-type").is_none() {
            request = request.header("destination-type", routing_type);
        }
    }
    let persistent = message.header("persistent");
    // This precedes the caller's headers, because RabbitMQ lets only a later `durable` override it.
    if persistent.is_none() {
        request = request.header("persistent", "true");
    }
    // Without the header the message is not persistent either, but its queue is an ordinary one.
    let omits_persistent = persistent.is_some_and(|value| value.eq_ignore_ascii_case("false"))
        && peer.broker().declares_with_persistent;
    for (name, value) in &message.headers {
        if !(omits_persistent && name == "persistent") {
            request = request.header(name, value);
        }
    }
    request
}

pub(super) fn with_headers<'a, R>(
    request: R,
    headers: &'a OwnedHeaders,
    add: impl Fn(R, &'a str, &'a str) -> R,
) -> R {
    headers.iter().fold(request, |request, (name, value)| add(request, name, value))
}
