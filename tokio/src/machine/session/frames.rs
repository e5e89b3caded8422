//! Building blocks for the requests of the sans-IO client.

use bytes::{Bytes, BytesMut};
use stomp_proto::client::ReceiptId;
use tokio::time::Instant;

use crate::profile::OwnedHeaders;

/// A body of up to this many bytes is cheaper to copy than to share.
const MAX_COPIED_LEN: usize = 512;

pub(crate) type ProtoClient = stomp_proto::Client<Instant>;

/// What a call has added to the outbox.
#[derive(Clone, Copy)]
pub(in crate::machine) enum Queued {
    Nothing,
    /// A frame whose call is now complete.
    Frame,
    /// A frame whose call waits for this receipt.
    Pending(ReceiptId),
    /// A resubscribe without a receipt. It is pending under this id, which no frame has, so that it
    /// can be the cause of an ERROR until a message or enough time shows otherwise.
    Unproven(ReceiptId),
}

/// Provides the body of a request, while the message keeps its own for a later attempt.
///
/// The first clone of a `Bytes` that was made from a `Vec` or a `String` allocates a reference
/// count. So a small body is copied to this buffer instead, which the next request reuses.
#[derive(Default)]
pub(super) struct BodyBuffer(BytesMut);

impl BodyBuffer {
    pub(super) fn duplicate(&mut self, body: &Bytes) -> Bytes {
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
pub(crate) fn queued_len(protocol: &mut ProtoClient) -> u64 {
    protocol.stats().bytes_written + protocol.outbox().len() as u64
}

pub(super) fn with_headers<'a, R>(
    request: R,
    headers: &'a OwnedHeaders,
    add: impl Fn(R, &'a str, &'a str) -> R,
) -> R {
    headers.iter().fold(request, |request, (name, value)| add(request, name, value))
}
