//! Applies or refuses the arguments of queues and consumers.

use stomp_proto::SharedStr;
use stomp_proto::destination::name::{X_QUEUE_TYPE, X_STREAM_FILTER, X_STREAM_OFFSET};
use stomp_proto::destination::{Argument, Arguments};

use super::refusal::{self, Refusal};

/// The arguments that would change which messages are kept or delivered. Ignoring any other one, such
/// as a priority, changes only their order or which consumer gets them.
const UNSUPPORTED: [&str; 7] = [
    "x-expires",
    "x-max-age",
    "x-max-length",
    "x-max-length-bytes",
    "x-message-ttl",
    X_STREAM_FILTER,
    X_STREAM_OFFSET,
];

/// Where a queue publishes the messages that are rejected or have expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DeadLetterRoute {
    pub(super) exchange: SharedStr,
    /// `None` keeps the routing key of the message.
    pub(super) key: Option<SharedStr>,
}

impl DeadLetterRoute {
    /// Reads the route from the arguments of a queue, if they have one.
    pub(super) fn of(queue: &str, arguments: &Arguments) -> Result<Option<Box<Self>>, Refusal> {
        let key = text(arguments, "x-dead-letter-routing-key").cloned();
        match text(arguments, "x-dead-letter-exchange") {
            Some(exchange) => Ok(Some(Box::new(Self { exchange: exchange.clone(), key }))),
            None if key.is_none() => Ok(None),
            None => Err(refusal::dead_letter_route(queue, "x-dead-letter-routing-key needs it")),
        }
    }
}

/// Refuses an argument that this backend cannot apply and must not ignore.
pub(super) fn check_supported(arguments: &Arguments) -> Result<(), Refusal> {
    if text(arguments, X_QUEUE_TYPE).is_some_and(|kind| *kind == "stream") {
        return Err(refusal::unsupported(X_QUEUE_TYPE));
    }
    match arguments.iter().find(|(name, _)| UNSUPPORTED.contains(name)) {
        Some((name, _)) => Err(refusal::unsupported(name)),
        None => Ok(()),
    }
}

fn text<'a>(arguments: &'a Arguments, name: &str) -> Option<&'a SharedStr> {
    match arguments.iter().find(|(known, _)| *known == name)? {
        (_, Argument::Text(text)) => Some(text),
        _ => None,
    }
}
