//! Writes the headers that a SEND takes from a received frame.

use super::broker::{BrokerKind, PRIORITY};
use super::forwarding::CopyFilter;
use super::request::SendRequest;
use crate::codec::{EncodeError, HeadWriter};
use crate::frame::{Command, Frame, name};

/// A relayed SEND omits the headers that a session owns in this command. Unlike those of SEND, they
/// include the ones with which a broker identifies a message.
pub(super) const RELAY_OWNER: Command = Command::Message;

const REPLY_TO: &str = "reply-to";
const CORRELATION_ID: &str = "correlation-id";

pub(super) static RELAYED: Rules =
    Rules { has_destination: has_own_destination, write: write_relayed, is_verbatim: true };
pub(super) static FORWARDED: Rules =
    Rules { has_destination: has_own_destination, write: write_forwarded, is_verbatim: false };
pub(super) static ANSWERED: Rules =
    Rules { has_destination: has_reply_destination, write: write_reply, is_verbatim: false };

/// The frame that a request relays, forwards or answers.
#[derive(Clone, Copy)]
pub(super) struct Original<'a> {
    pub(super) frame: &'a Frame,
    pub(super) rules: &'static Rules,
}

/// How a SEND uses its original. As pointers, the functions stay out of firmware that only sends new
/// messages.
pub(super) struct Rules {
    /// Returns whether the frame supplies a destination, for a request that has none.
    pub(super) has_destination: fn(&Frame, BrokerKind) -> bool,
    /// Writes the headers that the SEND takes from the frame.
    pub(super) write: WriteHeaders,
    /// Whether the caller's own headers stay as they are, whatever the broker needs.
    pub(super) is_verbatim: bool,
}

type WriteHeaders =
    fn(&SendRequest<'_>, &Frame, BrokerKind, &mut HeadWriter<'_>) -> Result<(), EncodeError>;

fn has_own_destination(frame: &Frame, _: BrokerKind) -> bool {
    frame.headers().find(name::DESTINATION).is_some_and(|header| !header.raw_value().is_empty())
}

/// Writes the headers that a [relayed](SendRequest::relay) frame keeps.
fn write_relayed(
    request: &SendRequest<'_>,
    frame: &Frame,
    _: BrokerKind,
    head: &mut HeadWriter<'_>,
) -> Result<(), EncodeError> {
    let original = frame.headers().find(name::DESTINATION);
    if let (None, Some(original)) = (request.destination, original) {
        head.entry(original)?;
    }
    // The type of a queue's message would make Artemis turn the topic into a queue for good. The type
    // of a SEND is its sender's choice.
    let omits_anycast = frame.command() == Command::Message
        && request.destination.is_some_and(|destination| destination.starts_with("/topic/"));
    for (_, header) in request.headers.retained_from(frame, RELAY_OWNER) {
        if omits_anycast && header.name() == "destination-type" && header.value() == "ANYCAST" {
            continue;
        }
        head.entry(header)?;
    }
    Ok(())
}

/// Writes the additions of a new message, and the headers that a [forwarded](SendRequest::forward) one
/// keeps. They are selected only now, because the caller can still replace the destination.
fn write_forwarded(
    request: &SendRequest<'_>,
    frame: &Frame,
    broker: BrokerKind,
    head: &mut HeadWriter<'_>,
) -> Result<(), EncodeError> {
    // Also for an unidentified broker, where the copy of a persistent message would otherwise be transient.
    request.write_additions(broker, head);
    let destination = request.destination.unwrap_or_default();
    let has_added_type = broker.needs_anycast(destination);
    let filter = CopyFilter::new(frame, destination);
    for (_, header) in request.headers.retained_from(frame, RELAY_OWNER) {
        let is_replaced = has_added_type && header.name() == "destination-type";
        if !filter.keeps(header) || is_replaced {
            continue;
        }
        if header.raw_name() == PRIORITY.as_bytes()
            && let Some(nearest) = broker.nearest_priority(&header.value_bytes())
        {
            head.raw_header(PRIORITY, nearest);
        } else {
            head.entry(header)?;
        }
    }
    Ok(())
}

/// Returns whether a message has a `reply-to`, even a malformed one.
pub(super) fn expects_reply(message: &Frame) -> bool {
    message.headers().find(REPLY_TO).is_some() || has_malformed(message, REPLY_TO)
}

/// A malformed `reply-to` counts, because [`write_reply`] has a better error for it.
fn has_reply_destination(message: &Frame, broker: BrokerKind) -> bool {
    message.header(REPLY_TO).is_none_or(|reply_to| !broker.route(&reply_to).0.is_empty())
}

/// Writes the destination, the additions and the `correlation-id` of a [reply](SendRequest::reply).
fn write_reply(
    request: &SendRequest<'_>,
    message: &Frame,
    broker: BrokerKind,
    head: &mut HeadWriter<'_>,
) -> Result<(), EncodeError> {
    if request.destination.is_none() {
        let reply_to =
            message.header(REPLY_TO).ok_or_else(|| head.unrepresentable(REPLY_TO.as_bytes()))?;
        let (destination, routing_type) = broker.route(&reply_to);
        head.header(name::DESTINATION.as_bytes(), destination.as_bytes())?;
        if let Some(routing_type) = routing_type
            && !request.headers.is_chosen("destination-type")
        {
            head.header(b"destination-type", routing_type.as_bytes())?;
        }
    }
    if broker != BrokerKind::Generic {
        request.write_additions(broker, head);
    }
    let mut retained = request.headers.retained_from(message, RELAY_OWNER);
    if let Some((_, id)) = retained.find(|(_, header)| header.name() == CORRELATION_ID) {
        return head.entry(id);
    }
    // Without its id, the requester could not match the reply.
    if has_malformed(message, CORRELATION_ID) && !request.headers.is_chosen(CORRELATION_ID) {
        return Err(head.unrepresentable(CORRELATION_ID.as_bytes()));
    }
    Ok(())
}

fn has_malformed(message: &Frame, name: &str) -> bool {
    message
        .malformed_headers()
        .any(|line| line.strip_prefix(name.as_bytes()).is_some_and(|rest| rest.starts_with(b":")))
}
