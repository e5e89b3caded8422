//! Names of the headers that RabbitMQ adds to STOMP.

use crate::frame::name::CONTENT_TYPE;

/// `auto-delete`: whether a queue is deleted when its last consumer ends.
pub const AUTO_DELETE: &str = "auto-delete";
/// `durable`: whether a queue survives a broker restart. In UNSUBSCRIBE, `true` deletes the queue
/// of a topic subscription.
pub const DURABLE: &str = "durable";
/// `exclusive`: whether only the connection that declared a queue may use it.
pub const EXCLUSIVE: &str = "exclusive";
/// `persistent`: the delivery mode in SEND and MESSAGE. It is also an alias of [`DURABLE`], except
/// for `false` in a SEND: see [`Scheme::Current`](super::Scheme::Current).
pub const PERSISTENT: &str = "persistent";
/// `prefetch-count`: how many unacknowledged messages a consumer may have.
pub const PREFETCH_COUNT: &str = "prefetch-count";
/// `x-queue-name`: the name of the queue of a subscription to an exchange or topic.
pub const X_QUEUE_NAME: &str = "x-queue-name";
/// `x-queue-type`: the type of a queue, which is `classic`, `quorum` or `stream`.
pub const X_QUEUE_TYPE: &str = "x-queue-type";

/// `x-priority`: the priority of a consumer.
pub const X_PRIORITY: &str = "x-priority";
/// `x-stream-filter`: the comma-separated filter values that a stream consumer asks for.
pub const X_STREAM_FILTER: &str = "x-stream-filter";
/// `x-stream-match-unfiltered`: whether a consumer wants messages without a filter value as well.
pub const X_STREAM_MATCH_UNFILTERED: &str = "x-stream-match-unfiltered";
/// `x-stream-offset`: where in a stream a consumer starts.
pub const X_STREAM_OFFSET: &str = "x-stream-offset";

/// `amqp-message-id`: the AMQP property `message-id`.
pub const AMQP_MESSAGE_ID: &str = "amqp-message-id";
/// `app-id`: the AMQP property that identifies the publishing application.
pub const APP_ID: &str = "app-id";
/// `content-encoding`: the AMQP property that names the body's encoding, such as `gzip`.
pub const CONTENT_ENCODING: &str = "content-encoding";
/// `correlation-id`: the AMQP property that matches a reply to its request.
pub const CORRELATION_ID: &str = "correlation-id";
/// `expiration`: the AMQP property for a message's time to live, in milliseconds.
pub const EXPIRATION: &str = "expiration";
/// `priority`: the AMQP property for a message's priority.
pub const PRIORITY: &str = "priority";
/// `reply-to`: the destination for replies, which may be a temporary queue.
pub const REPLY_TO: &str = "reply-to";
/// `timestamp`: the AMQP property for a message's time, in seconds since the Unix epoch.
pub const TIMESTAMP: &str = "timestamp";
/// `type`: the AMQP property for an application-defined message type.
pub const TYPE: &str = "type";
/// `user-id`: the AMQP property that identifies the publishing user.
pub const USER_ID: &str = "user-id";

/// `redelivered`, in MESSAGE: whether the message was delivered before.
pub const REDELIVERED: &str = "redelivered";

/// The SEND headers that map to AMQP properties, and back to headers in MESSAGE.
///
/// A MESSAGE has `persistent:true` if its delivery mode is 2, and no such header otherwise. Convert
/// `reply-to` with [`message_reply_to`](super::message_reply_to).
pub const PROPERTIES: [&str; 12] = [
    CONTENT_TYPE,
    CONTENT_ENCODING,
    PERSISTENT,
    PRIORITY,
    CORRELATION_ID,
    REPLY_TO,
    EXPIRATION,
    AMQP_MESSAGE_ID,
    TIMESTAMP,
    TYPE,
    USER_ID,
    APP_ID,
];
