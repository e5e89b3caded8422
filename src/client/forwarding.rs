//! Selects the headers that the copy of a received message keeps.

use crate::frame::{Frame, Header, name};

/// RabbitMQ declares the destination of a SEND with these flags.
const QUEUE_FLAGS: [&str; 4] = ["durable", "persistent", "auto-delete", "exclusive"];

/// RabbitMQ declares the destination of a SEND with these arguments. A test compares them with those
/// of the module `destination`.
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

/// The headers that apply only to the original message: its expiry, sender, deliveries, schedule
/// and duplicate id.
const ORIGINAL_HEADERS: [&str; 10] = [
    "expiration",
    "expires",
    "user-id",
    "redelivered",
    "x-delivery-count",
    "x-acquired-count",
    "x-stream-offset",
    "scheduledJobId",
    "_AMQ_SCHED_DELIVERY",
    "_AMQ_DUPL_ID",
];

/// Returns the headers of a received `message` that a copy for `destination` keeps, in their order.
///
/// [`SendRequest::forward`](super::SendRequest::forward) and stomp-tokio's `forward` copy these. Call
/// this function only if you build or store the copy yourself.
///
/// # Headers that are not copied
///
/// | headers | reason |
/// |---|---|
/// | `destination`, `content-length`, `message-id`, `subscription`, `ack`, `receipt`, `transaction` | They belong to the session that received the message. |
/// | `durable`, `persistent`, `auto-delete`, `exclusive` | RabbitMQ would declare the new queue with these flags, and could delete it along with the copy. |
/// | `x-queue-type`, `x-dead-letter-exchange`, `x-dead-letter-routing-key`, `x-max-age`, `x-expires`, `x-message-ttl`, `x-max-length`, `x-max-length-bytes`, `x-max-priority`, `x-stream-max-segment-size-bytes`, `x-stream-filter-size-bytes` | RabbitMQ would declare the new queue with these arguments. |
/// | `expiration`, `expires` | The copy would expire. Set an expiry again if you want one. |
/// | `user-id` | RabbitMQ ends the session if it names another user. |
/// | `timestamp` or `priority`, unless it is an unsigned integer; `reply-to:/reply-queue/` without a name | An AMQP producer can cause these values, and RabbitMQ ends the session at them. |
/// | `redelivered`, `x-delivery-count`, `x-acquired-count`, `x-stream-offset`, `scheduledJobId` | They describe the delivery of the original. |
/// | `_AMQ_SCHED_DELIVERY` | On Artemis it would override a new delay. |
/// | `_AMQ_DUPL_ID` | Artemis would discard a retry as a duplicate. Set it again if the destination should discard a repeated copy. |
/// | `destination-type`, if it is `MULTICAST` or the copy goes to `/topic/…` or a JMS `reply-to` | On Artemis the wrong type would lose the copy. |
/// | `_AMQ_LARGE_COMPRESSED`, `_AMQ_LARGE_SIZE`, if Artemis has decompressed the body | Its Java client could not read the copy. |
///
/// The copy also lacks [malformed lines](Frame::malformed_headers), and what the broker does not show
/// over STOMP, such as RabbitMQ's `x-death`.
pub fn forwarded_headers<'a>(
    message: &'a Frame,
    destination: &str,
) -> impl Iterator<Item = Header<'a>> {
    let filter = CopyFilter::new(message, destination);
    message.headers().iter().filter(move |header| filter.keeps(*header))
}

/// Decides for each header of one message whether its copy keeps it.
pub(super) struct CopyFilter<'a> {
    destination: &'a str,
    is_decompressed: bool,
}

impl<'a> CopyFilter<'a> {
    pub(super) fn new(message: &Frame, destination: &'a str) -> Self {
        let full_len = message.header("_AMQ_LARGE_SIZE");
        let is_decompressed = full_len.is_some_and(|len| len.parse() == Ok(message.body().len()));
        Self { destination, is_decompressed }
    }

    pub(super) fn keeps(&self, header: Header<'_>) -> bool {
        let is_omitted = match &*header.name() {
            // On Artemis the wrong type loses the message. Only a new queue needs the original's.
            "destination-type" => {
                header.value() == "MULTICAST"
                    || self.destination.starts_with("/topic/")
                    || self.destination.contains("://")
            }
            // Since 2.55 Artemis decompresses a body, but leaves the headers that call it compressed.
            "_AMQ_LARGE_COMPRESSED" | "_AMQ_LARGE_SIZE" => self.is_decompressed,
            // An AMQP producer can set these to anything, and RabbitMQ would end the session.
            "timestamp" | "priority" => header.value().parse::<u64>().is_err(),
            "reply-to" => header.value() == "/reply-queue/",
            other => {
                name::is_session_specific(other.as_bytes())
                    || QUEUE_FLAGS.contains(&other)
                    || QUEUE_ARGUMENTS.contains(&other)
                    || ORIGINAL_HEADERS.contains(&other)
            }
        };
        !is_omitted
    }
}
