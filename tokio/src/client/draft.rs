//! A message while it is being built, and the rules for forwarding a received one.

use bytes::Bytes;
use stomp_proto::Headers;
use stomp_proto::codec::ContentLength;

use super::message::Message;
use crate::task::Shared;
use crate::task::call::OutgoingMessage;

/// A forwarded body up to this many bytes is copied, because it can be a small part of its read
/// buffer. The core's `relay` copies the same.
const MAX_COPIED_BODY_LEN: usize = 64 << 10;

/// The headers that belong to the session of a received message. The core's `relay` omits the same.
const SESSION_HEADERS: [&str; 7] = [
    "destination",
    "content-length",
    "receipt",
    "transaction",
    "message-id",
    "subscription",
    "ack",
];

/// RabbitMQ declares the destination of a SEND with these flags.
const QUEUE_FLAGS: [&str; 3] = ["durable", "auto-delete", "exclusive"];

/// RabbitMQ declares the destination of a SEND with these arguments. A test compares them with those
/// of `stomp_proto::destination`.
const QUEUE_ARGUMENTS: [&str; 11] = [
    "x-queue-type",
    "x-dead-letter-exchange",
    "x-dead-letter-routing-key",
    "x-max-age",
    "x-expires",
    "x-message-ttl",
    "x-max-length",
    "x-max-length-bytes",
    "x-max-priority",
    "x-stream-max-segment-size-bytes",
    "x-stream-filter-size-bytes",
];

/// The headers that apply only to the original message: its expiry, sender, schedule and deliveries.
const ORIGINAL_HEADERS: [&str; 9] = [
    "expiration",
    "expires",
    "user-id",
    "redelivered",
    "x-delivery-count",
    "x-acquired-count",
    "x-stream-offset",
    "scheduledJobId",
    "_AMQ_SCHED_DELIVERY",
];

/// The contents of a [`Send`](crate::Send) or a [`TransactionSend`](crate::TransactionSend).
///
/// The headers that `forward` copies are kept apart until [`finish`](Self::finish), so that the
/// caller's own headers, removals and `content_length` take precedence in any order of calls. The
/// body is not kept apart: `forward` replaces one that the caller has set earlier.
pub(super) struct Draft {
    pub(super) message: OutgoingMessage,
    /// The caller's choice, if there is one.
    pub(super) content_length: Option<ContentLength>,
    forwarded: Option<Forwarded>,
    removed_names: Vec<String>,
}

struct Forwarded {
    headers: Vec<(String, String)>,
    had_length: bool,
}

impl Draft {
    pub(super) fn new(destination: String, has_receipt: bool) -> Self {
        Self {
            message: OutgoingMessage::new(destination, has_receipt),
            content_length: None,
            forwarded: None,
            removed_names: Vec::new(),
        }
    }

    pub(super) fn forward(&mut self, original: &Message, sender: &Shared) {
        let is_same_broker = sender.has_same_broker(&original.shared);
        let body = original.body();
        self.message.body = if body.len() <= MAX_COPIED_BODY_LEN {
            Bytes::copy_from_slice(body)
        } else {
            body.clone()
        };
        self.forwarded = Some(Forwarded {
            headers: forwardable(original.headers(), &self.message.destination, is_same_broker),
            had_length: original.header("content-length").is_some(),
        });
    }

    pub(super) fn remove_header(&mut self, name: &str) {
        self.message.headers.retain(|(added, _)| added != name);
        self.removed_names.push(name.to_owned());
    }

    pub(super) fn finish(self) -> OutgoingMessage {
        let mut message = self.message;
        if let Some(Forwarded { mut headers, had_length }) = self.forwarded {
            headers.retain(|(name, _)| {
                let is_overridden = message.headers.iter().any(|(added, _)| added == name);
                !is_overridden && !self.removed_names.contains(name)
            });
            message.headers.append(&mut headers);
            // ActiveMQ reads a message without `content-length` as text.
            message.always_has_length = had_length && self.content_length.is_none();
            if !had_length && is_text(&message.body) {
                message.content_length = ContentLength::Omit;
            }
        }
        if let Some(content_length) = self.content_length {
            message.content_length = content_length;
        }
        message
    }
}

/// Copies the headers that are safe to send to `destination`.
fn forwardable(
    headers: Headers<'_>,
    destination: &str,
    is_same_broker: bool,
) -> Vec<(String, String)> {
    // RabbitMQ also reads this header as `durable`, so `false` would declare an exclusive queue.
    let is_persistent = headers.get("persistent").as_deref() == Some("true");
    // Artemis discards a message whose duplicate id the address has seen. A bridge to any other
    // address or broker relies on that.
    let is_returning = is_same_broker && has_been_at(headers, destination);
    // The prefix of `ADDRESS::QUEUE` need not match the address's type, which the message has.
    let has_right_type = is_same_broker && names_queue_of_own_address(headers, destination);
    let omitted: [&[&str]; 4] =
        [&SESSION_HEADERS, &QUEUE_FLAGS, &QUEUE_ARGUMENTS, &ORIGINAL_HEADERS];
    let mut copies = Vec::new();
    for header in headers {
        let name = header.name();
        let is_omitted = match &*name {
            "persistent" => !is_persistent,
            "destination-type" => {
                !has_right_type && contradicts_prefix(&header.value(), destination)
            }
            "_AMQ_DUPL_ID" => is_returning,
            name => omitted.iter().any(|names| names.contains(&name)),
        };
        if !is_omitted {
            copies.push((name.into_owned(), header.value().into_owned()));
        }
    }
    copies
}

/// On Artemis, `destination-type` overrides the prefix, so the wrong one loses the message. A name
/// without a prefix can need the header.
fn contradicts_prefix(destination_type: &str, destination: &str) -> bool {
    match destination_type {
        "MULTICAST" => destination.starts_with("/queue/"),
        "ANYCAST" => destination.starts_with("/topic/"),
        _ => false,
    }
}

/// Returns whether `destination` is the address of a message, or its address before it expired or
/// became a dead letter.
fn has_been_at(headers: Headers<'_>, destination: &str) -> bool {
    ["destination", "_AMQ_ORIG_ADDRESS"]
        .into_iter()
        .filter_map(|name| headers.get(name))
        .any(|earlier| address(&earlier) == address(destination))
}

/// Returns whether `destination` is `ADDRESS::QUEUE`, with the address of the message.
fn names_queue_of_own_address(headers: Headers<'_>, destination: &str) -> bool {
    destination.contains("::")
        && headers.get("destination").is_some_and(|own| address(&own) == address(destination))
}

/// Returns a destination without its prefix, and without the queue of `ADDRESS::QUEUE`.
fn address(destination: &str) -> &str {
    let name = destination.strip_prefix("/queue/").or_else(|| destination.strip_prefix("/topic/"));
    let name = name.unwrap_or(destination);
    name.split_once("::").map_or(name, |(address, _)| address)
}

fn is_text(body: &[u8]) -> bool {
    !body.contains(&0) && core::str::from_utf8(body).is_ok()
}
