//! The broker operations that make up a plan.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;

use super::properties::Properties;
use crate::frame::{AckMode, SharedStr};

/// An AMQP 0-9-1 operation that a broker must perform for a STOMP frame.
///
/// Perform the actions of a plan in order. If one fails, skip the rest and end the session (see
/// [`Planner`](super::Planner)).
///
/// The enum is exhaustive because a broker must handle every action to behave like RabbitMQ. Names
/// are not checked against AMQP's limit of 255 bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action<'a> {
    /// Check that the user may read from a topic exchange with the given routing key.
    CheckTopicRead {
        /// The name of the topic exchange.
        exchange: SharedStr,
        /// The routing key, which can contain wildcards.
        key: SharedStr,
    },
    /// Declare a queue. This has no effect if it already exists with the same flags and arguments.
    Declare {
        /// The name of the queue to declare.
        queue: SharedStr,
        /// The queue's durable, auto-delete and exclusive flags.
        flags: QueueFlags,
        /// The queue's optional arguments, such as `x-queue-type`.
        arguments: Arguments,
    },
    /// Bind a queue to an existing exchange.
    Bind {
        /// The name of the queue to bind.
        queue: SharedStr,
        /// The name of the exchange to bind to.
        exchange: SharedStr,
        /// The routing key, which can contain wildcards.
        key: SharedStr,
    },
    /// Limit the unacknowledged messages of each consumer.
    ///
    /// RabbitMQ 4.3.5 uses one channel per session, so the limit also applies to later consumers.
    #[doc(alias = "prefetch")]
    Qos {
        /// The maximum number of unacknowledged messages, or 0 for no limit.
        prefetch_count: u16,
    },
    /// Start a consumer.
    Consume {
        /// The name of the queue to consume from.
        queue: SharedStr,
        /// The tag that identifies the consumer within the session.
        tag: ConsumerTag,
        /// The acknowledgement mode. [`AckMode::Auto`] maps to AMQP's `no_ack`, and
        /// [`AckMode::Client`] to acknowledgements with `multiple` set.
        mode: AckMode,
        /// The consumer's optional arguments, such as `x-stream-offset`.
        arguments: Arguments,
    },
    /// Publish the body of the SEND. RabbitMQ's plugin does not set `mandatory`, so it drops a message that
    /// reaches no queue.
    Publish {
        /// The name of the exchange, or an empty string for the default exchange. The planner does
        /// not check that it exists.
        exchange: SharedStr,
        /// The routing key of the message.
        key: SharedStr,
        /// The properties and headers of the message.
        properties: Properties<'a>,
    },
    /// Cancel a consumer.
    Cancel {
        /// The tag of the consumer to cancel.
        tag: ConsumerTag,
    },
    /// Delete a queue.
    Delete {
        /// The name of the queue to delete.
        queue: SharedStr,
    },
}

/// The flags of a queue declaration. A flag is `None` if the scheme leaves it to the broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueFlags {
    /// Whether the queue survives a broker restart.
    pub durable: Option<bool>,
    /// Whether the queue is deleted when its last consumer is cancelled.
    pub auto_delete: Option<bool>,
    /// Whether the queue is private to the connection that declared it, and deleted when that
    /// connection closes.
    pub exclusive: Option<bool>,
}

/// The optional arguments of a queue or consumer, as name-value pairs.
pub type Arguments = Vec<(&'static str, Argument)>;

/// The value of an argument, with the AMQP 0-9-1 type that RabbitMQ gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Argument {
    /// A string (AMQP type `longstr`).
    Text(SharedStr),
    /// A signed integer (AMQP type `long`).
    Integer(i64),
    /// A boolean (AMQP type `bool`).
    Boolean(bool),
    /// A time in seconds since the Unix epoch (AMQP type `timestamp`).
    Timestamp(u64),
    /// A list of strings (an AMQP `array` of `longstr`).
    Texts(Vec<SharedStr>),
}

/// The prefix of the subscription id of a temporary queue.
pub(super) const TEMP_QUEUE_ID: &str = "/temp-queue/";

/// Identifies a consumer within its session.
///
/// The tag is `T_` followed by the subscription id, or `Q_` followed by the destination if there is
/// no id. This is RabbitMQ's format, which clients see in its error messages.
///
/// ```
/// use stomp_proto::destination::ConsumerTag;
/// assert_eq!(ConsumerTag::of_id("0").as_str(), "T_0");
/// assert_eq!(ConsumerTag::of_id("0").subscription_id(), Some("0"));
/// assert_eq!(ConsumerTag::of_destination("/queue/a").subscription_id(), None);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConsumerTag(SharedStr);

impl ConsumerTag {
    pub(super) const ID: &str = "T_";
    const DESTINATION: &str = "Q_";

    /// Creates the tag for a subscription id. The id of a temporary queue is `/temp-queue/<name>`.
    #[must_use]
    pub fn of_id(id: &str) -> Self {
        Self(SharedStr::new(&format!("{}{id}", Self::ID)))
    }

    /// Creates the tag for a subscription without an id from its `destination` header.
    #[must_use]
    pub fn of_destination(destination: &str) -> Self {
        Self(SharedStr::new(&format!("{}{destination}", Self::DESTINATION)))
    }

    /// Returns the tag as a string slice.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the subscription id, or `None` if the SUBSCRIBE had no id.
    #[must_use]
    pub fn subscription_id(&self) -> Option<&str> {
        self.0.strip_prefix(Self::ID)
    }

    /// Formats the header that identifies the subscription, as RabbitMQ's errors quote it.
    pub(super) fn origin(&self) -> String {
        let text = self.as_str();
        match self.subscription_id() {
            Some(id) => format!("id='{id}'"),
            None => {
                format!("destination='{}'", text.strip_prefix(Self::DESTINATION).unwrap_or(text))
            }
        }
    }
}

impl Borrow<str> for ConsumerTag {
    fn borrow(&self) -> &str {
        self.as_str()
    }
}

impl fmt::Display for ConsumerTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
