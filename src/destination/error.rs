//! Destination and planning errors, and the matching RabbitMQ ERROR messages.

use alloc::format;
use alloc::string::String;
use core::fmt;

use super::action::ConsumerTag;
use super::grammar::Kind;
use crate::frame::{Command, SharedStr};

/// An error from parsing a [`Destination`](super::Destination).
///
/// ```
/// use stomp_proto::destination::Destination;
/// let error = Destination::parse("/queue/a/b").unwrap_err();
/// assert_eq!(error.message(), "Invalid destination");
/// assert_eq!(error.body(), "'/a/b' is not a valid queue destination\n");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DestinationError {
    /// The destination is an empty string.
    #[doc(alias = "Empty")]
    Blank,
    /// The prefix is known, but a segment after it is missing, extra, empty or wrongly encoded.
    Invalid {
        /// The kind of destination that the prefix selects.
        kind: Kind,
        /// The text after the prefix, including the leading slash.
        rest: SharedStr,
    },
    /// The destination contains a slash but does not start with a known prefix.
    Unknown(SharedStr),
}

/// The reason a [`Planner`](super::Planner) refused a frame. The planner is left unchanged.
///
/// [`PlanError::message`] and [`PlanError::body`] return the contents of the ERROR that RabbitMQ
/// 4.3.5 would send. RabbitMQ keeps the connection open after most of these errors, whereas a
/// [`Server`](crate::Server) closes after any ERROR.
///
/// ```
/// use stomp_proto::destination::{Planner, PlannerConfig};
/// use stomp_proto::{Command, Frame};
/// let mut planner = Planner::new(PlannerConfig::default());
/// let send = Frame::builder(Command::Send).build();
/// let error = planner.send(send.headers(), |_| String::new()).unwrap_err();
/// assert_eq!(error.message(), "Missing destination");
/// assert_eq!(error.body(), "\"SEND\" must include a 'destination' header\n");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PlanError {
    /// The `destination` header could not be parsed.
    Destination(DestinationError),
    /// A frame with this command has no `destination` header.
    MissingDestination(Command),
    /// The destination is a temporary queue, which is valid only in `reply-to`.
    TempQueue {
        /// The command of the refused frame.
        command: Command,
        /// The value of the `destination` header.
        destination: SharedStr,
    },
    /// The destination is not valid in [`Scheme::Original`](super::Scheme::Original).
    OutsideOriginal(SharedStr),
    /// A SEND has a `message-id` header, which only the broker may set.
    MessageIdOnSend,
    /// The SUBSCRIBE or UNSUBSCRIBE of a durable subscription has no `id` header.
    MissingId,
    /// A header has an invalid value.
    InvalidValue {
        /// The name of the header whose value is invalid.
        name: &'static str,
    },
    /// A subscription with the same id already exists or, if there is no id, one with the same
    /// destination.
    Duplicate(ConsumerTag),
    /// An UNSUBSCRIBE names a subscription that does not exist.
    UnknownSubscription(ConsumerTag),
    /// An UNSUBSCRIBE has neither an `id` nor a `destination` header.
    MissingIdAndDestination,
    /// An UNSUBSCRIBE names a temporary queue, which lasts until the session ends.
    UnsubscribeTempQueue,
    /// The broker cancelled a consumer. No frame was refused, but RabbitMQ reports this in an ERROR
    /// with a `subscription` header.
    Cancelled(ConsumerTag),
    /// The frame would exceed a limit in [`PlannerConfig`](super::PlannerConfig).
    LimitExceeded {
        /// The limit that would be exceeded.
        kind: PlannerLimit,
        /// The configured value of the limit that would be exceeded.
        max: usize,
    },
}

/// Identifies the [`PlannerConfig`](super::PlannerConfig) limit that was exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlannerLimit {
    /// The limit on active subscriptions,
    /// [`max_subscriptions`](super::PlannerConfig::max_subscriptions).
    Subscriptions,
    /// The limit on temporary queues, [`max_temp_queues`](super::PlannerConfig::max_temp_queues).
    TempQueues,
}

impl DestinationError {
    /// Returns the `message` header that RabbitMQ sends for this error.
    #[must_use]
    pub fn message(&self) -> &'static str {
        match self {
            Self::Blank | Self::Invalid { .. } => INVALID_DESTINATION,
            Self::Unknown(_) => UNKNOWN_DESTINATION,
        }
    }

    /// Returns the ERROR body that RabbitMQ sends for this error.
    #[must_use]
    pub fn body(&self) -> String {
        match self {
            Self::Blank => "Destination cannot be blank".into(),
            Self::Invalid { kind, rest } => {
                format!("'{rest}' is not a valid {kind} destination\n")
            }
            Self::Unknown(destination) => format!(
                "'{destination}' is not a valid destination.\n\
                 Valid destination types are: \
                 /temp-queue, /exchange, /topic, /queue, /amq/queue, /reply-queue/.\n"
            ),
        }
    }
}

impl PlanError {
    /// Returns the `message` header that RabbitMQ sends for this error.
    #[must_use]
    pub fn message(&self) -> &'static str {
        match self {
            Self::Destination(error) => error.message(),
            Self::MissingDestination(_) => "Missing destination",
            Self::TempQueue { .. } => INVALID_DESTINATION,
            Self::OutsideOriginal(_) => UNKNOWN_DESTINATION,
            Self::MessageIdOnSend => "Invalid header",
            Self::MissingId => "Missing Header",
            Self::InvalidValue { .. } => PROCESSING_ERROR,
            Self::Duplicate(_) => "Duplicated subscription identifier",
            Self::UnknownSubscription(_) => "No subscription found",
            Self::MissingIdAndDestination => "Missing destination or id",
            Self::UnsubscribeTempQueue => "Invalid id",
            Self::Cancelled(_) => "Server cancelled subscription",
            Self::LimitExceeded { .. } => "Limit exceeded",
        }
    }

    /// Returns the ERROR body that RabbitMQ sends for this error.
    #[must_use]
    pub fn body(&self) -> String {
        match self {
            Self::Destination(error) => error.body(),
            Self::MissingDestination(command) => {
                format!("\"{command}\" must include a 'destination' header\n")
            }
            Self::TempQueue { command, destination } => {
                format!("'{destination}' is not a valid destination for '{command}'\n")
            }
            Self::OutsideOriginal(destination) => destination.as_str().into(),
            Self::MessageIdOnSend => "'message-id' is not allowed on 'SEND'.\n".into(),
            Self::MissingId => "Header 'id' is required for durable subscriptions".into(),
            Self::InvalidValue { .. } => PROCESSING_ERROR.into(),
            Self::Duplicate(tag) => {
                format!("A subscription identified by '{tag}' already exists.")
            }
            Self::UnknownSubscription(tag) => format!(
                "UNSUBSCRIBE must refer to an existing subscription.\n\
                 Subscription to \"{}\" not found.\n",
                tag.origin()
            ),
            Self::MissingIdAndDestination => {
                "UNSUBSCRIBE must include a 'destination' or 'id' header".into()
            }
            Self::UnsubscribeTempQueue => {
                "UNSUBSCRIBE 'id' may not start with /temp-queue/\n".into()
            }
            Self::Cancelled(tag) => format!(
                "The server has canceled a subscription.\n\
                 No more messages will be delivered for \"{}\".\n",
                tag.origin()
            ),
            // This text is our own, because RabbitMQ 4.3.5 has no such limit.
            Self::LimitExceeded { kind, max } => format!("more than {max} {kind}\n"),
        }
    }
}

impl From<DestinationError> for PlanError {
    fn from(error: DestinationError) -> Self {
        Self::Destination(error)
    }
}

impl fmt::Display for DestinationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Blank => f.write_str("the destination is empty"),
            Self::Invalid { kind, rest } => write!(f, "{rest:?} is not a valid {kind} destination"),
            Self::Unknown(destination) => {
                write!(f, "{destination:?} does not start with a known prefix such as /queue/")
            }
        }
    }
}

impl core::error::Error for DestinationError {}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Destination(error) => error.fmt(f),
            Self::MissingDestination(command) => write!(f, "{command} has no destination header"),
            Self::TempQueue { command, destination } => {
                write!(
                    f,
                    "{command} cannot use the temporary queue {destination:?} as its destination"
                )
            }
            Self::OutsideOriginal(destination) => {
                write!(f, "{destination:?} is not a valid destination in Scheme::Original")
            }
            Self::MessageIdOnSend => f.write_str("SEND must not have a message-id header"),
            Self::MissingId => f.write_str("a durable subscription requires an id header"),
            Self::InvalidValue { name } => write!(f, "the {name} header has an invalid value"),
            Self::Duplicate(tag) => write!(f, "subscription with {} already exists", tag.origin()),
            Self::UnknownSubscription(tag) => {
                write!(f, "there is no subscription with {}", tag.origin())
            }
            Self::MissingIdAndDestination => {
                f.write_str("UNSUBSCRIBE requires an id or destination header")
            }
            Self::UnsubscribeTempQueue => f.write_str("UNSUBSCRIBE cannot end a temporary queue"),
            Self::Cancelled(tag) => {
                write!(f, "subscription with {} was cancelled by the broker", tag.origin())
            }
            Self::LimitExceeded { kind, max } => {
                let setting = match kind {
                    PlannerLimit::Subscriptions => "max_subscriptions",
                    PlannerLimit::TempQueues => "max_temp_queues",
                };
                write!(f, "limit exceeded: more than {max} {kind} (PlannerConfig::{setting})")
            }
        }
    }
}

impl core::error::Error for PlanError {}

impl fmt::Display for PlannerLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Subscriptions => "subscriptions",
            Self::TempQueues => "temporary queues",
        })
    }
}

const INVALID_DESTINATION: &str = "Invalid destination";
const UNKNOWN_DESTINATION: &str = "Unknown destination";
const PROCESSING_ERROR: &str = "Processing error";
