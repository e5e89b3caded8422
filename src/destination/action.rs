//! One step of what a broker does for a frame.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;

use super::properties::Properties;
use crate::frame::{AckMode, SharedStr};

/// One step of a plan. The steps are carried out in order; if one fails, the remaining ones are not
/// carried out, and the session ends (see [`Planner`](super::Planner)).
///
/// The enum is exhaustive: a broker that leaves a step out does something else than RabbitMQ does.
/// Names may be longer than the 255 bytes that AMQP 0-9-1 allows.
#[derive(Clone, Debug)]
pub enum Action<'a> {
    /// Check that the user may read from a topic exchange with that key.
    CheckTopicRead {
        /// The exchange.
        exchange: SharedStr,
        /// The routing key, which can contain wildcards.
        key: SharedStr,
    },
    /// Declare a queue. A queue that exists with the same flags and arguments stays as it is.
    Declare {
        /// The queue.
        queue: SharedStr,
        /// When it is deleted, and who may use it.
        flags: QueueFlags,
        /// Its arguments, `x-queue-type` among them.
        arguments: Arguments,
    },
    /// Bind a queue to an existing exchange.
    Bind {
        /// The queue.
        queue: SharedStr,
        /// The exchange.
        exchange: SharedStr,
        /// The routing key, which can contain wildcards.
        key: SharedStr,
    },
    /// Limit the unacknowledged messages of each consumer.
    ///
    /// RabbitMQ 4.3.5 has one channel for a session, so this applies to consumers that start later.
    Qos {
        /// The limit; 0 is no limit.
        prefetch_count: u16,
    },
    /// Start a consumer.
    Consume {
        /// The queue.
        queue: SharedStr,
        /// The name of the consumer in the session.
        tag: ConsumerTag,
        /// How its messages are acknowledged: [`AckMode::Auto`] is `no_ack`, [`AckMode::Client`]
        /// acknowledges with `multiple`.
        mode: AckMode,
        /// Its arguments.
        arguments: Arguments,
    },
    /// Publish the body of the SEND. `mandatory` is not set: a message that reaches no queue is dropped.
    Publish {
        /// The exchange, which may not exist. Empty: the default exchange.
        exchange: SharedStr,
        /// The routing key.
        key: SharedStr,
        /// The properties and headers of the message.
        properties: Properties<'a>,
    },
    /// End a consumer.
    Cancel {
        /// Its name.
        tag: ConsumerTag,
    },
    /// Delete a queue.
    Delete {
        /// The queue.
        queue: SharedStr,
    },
}

/// When a queue is deleted, and who may use it. `None`: the scheme does not say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueFlags {
    /// Whether it survives a restart of the broker.
    pub durable: Option<bool>,
    /// Whether it is deleted when its last consumer ends.
    pub auto_delete: Option<bool>,
    /// Whether only the connection that declared it may use it. It is deleted with that connection.
    pub exclusive: Option<bool>,
}

/// The arguments of a queue or consumer, by name.
pub type Arguments = Vec<(&'static str, Argument)>;

/// The value of an argument, with the AMQP 0-9-1 type that RabbitMQ gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Argument {
    /// `longstr`.
    Text(SharedStr),
    /// `long`.
    Integer(i64),
    /// `bool`.
    Boolean(bool),
    /// `timestamp`: seconds since 1970.
    Timestamp(u64),
    /// `array` of `longstr`.
    Texts(Vec<SharedStr>),
}

/// What the id of a subscription to a temporary queue begins with.
pub(super) const TEMP_QUEUE_ID: &str = "/temp-queue/";

/// The name of a consumer in its session.
///
/// It has RabbitMQ's form, because RabbitMQ writes it into its errors: `T_` and the id of the
/// subscription, or `Q_` and the destination of a subscription without an id.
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

    /// The tag of a subscription with an id. A temporary queue has the id `/temp-queue/` and its name.
    #[must_use]
    pub fn of_id(id: &str) -> Self {
        Self(SharedStr::new(&format!("{}{id}", Self::ID)))
    }

    /// The tag of a subscription without an id, by the `destination` header.
    #[must_use]
    pub fn of_destination(destination: &str) -> Self {
        Self(SharedStr::new(&format!("{}{destination}", Self::DESTINATION)))
    }

    /// The tag as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The `subscription` of its MESSAGEs; `None` if the SUBSCRIBE had no id.
    #[must_use]
    pub fn subscription_id(&self) -> Option<&str> {
        self.0.strip_prefix(Self::ID)
    }

    /// The header that identifies its SUBSCRIBE, as RabbitMQ's errors write it.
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
