//! The errors of a session, grouped by who caused them.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

use super::ReceiptId;
use super::foreign::ForeignProtocol;
use crate::codec::{DecodeError, EncodeError};
use crate::frame::{Command, Frame, SharedStr, name};
use crate::version::{Version, VersionSet};

/// The reason a session ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CloseReason {
    /// The session ended gracefully, after DISCONNECT. See also
    /// [`Client::is_disconnect_confirmed`](crate::Client::is_disconnect_confirmed).
    Disconnected,
    /// The peer closed the connection between two frames, without DISCONNECT.
    Eof,
    /// The transport failed.
    Lost,
    /// The handshake or the disconnect exceeded its timeout in [`Limits`](crate::Limits), or a
    /// client read nothing for [`write_timeout`](crate::ServerConfig::write_timeout).
    TimedOut,
    /// The heart-beat timeout expired: the peer sent nothing within the agreed interval and its
    /// [tolerance](crate::HeartBeatTiming).
    PeerSilent,
    /// The peer violated the protocol.
    Protocol(ProtocolError),
    /// The broker sent an ERROR frame (client only). `Display` shows its `message` header and the
    /// first line of its body.
    Error {
        /// The ERROR frame as received.
        frame: Box<Frame>,
        /// The pending request that the ERROR's `receipt-id` identified, if any.
        receipt: Option<ReceiptId>,
    },
    /// The application called [`Server::fail`](crate::Server::fail) (server only).
    Failed {
        /// The `message` header of the ERROR that was sent.
        message: SharedStr,
    },
}

impl core::error::Error for CloseReason {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        match self {
            Self::Protocol(error) => Some(error),
            _ => None,
        }
    }
}

impl fmt::Display for CloseReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disconnected => f.write_str("disconnected"),
            Self::Eof => f.write_str("peer closed the connection"),
            Self::Lost => f.write_str("connection was lost"),
            Self::TimedOut => f.write_str("peer did not answer in time"),
            Self::PeerSilent => f.write_str("peer fell silent"),
            Self::Protocol(error) => write!(f, "protocol error: {error}"),
            Self::Error { frame, .. } => {
                let (message, why) = (frame.header(name::MESSAGE), explanation(frame));
                match &message {
                    Some(message) => write!(f, "broker reported {message:?}")?,
                    None => f.write_str("broker reported an error")?,
                }
                if why.is_empty() || message.as_ref() == Some(&why) {
                    return Ok(());
                }
                write!(f, ": {why:?}")
            }
            Self::Failed { message } => write!(f, "failed by the application: {message:?}"),
        }
    }
}

/// Returns the first line of an ERROR's body, truncated to 200 bytes. Later lines may hold a stack
/// trace, or a copy of the rejected frame with its credentials.
pub(crate) fn explanation(error: &Frame) -> Cow<'_, str> {
    let body = error.body().trim_ascii_start();
    let line = body.get(..200).unwrap_or(body).split(|byte| *byte == b'\n').next();
    String::from_utf8_lossy(line.unwrap_or_default().trim_ascii_end())
}

/// A protocol violation by the peer. It always ends the session.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProtocolError {
    /// The input is not a valid STOMP frame.
    Decode(DecodeError),
    /// The peer speaks a protocol other than STOMP.
    Foreign(ForeignProtocol),
    /// The peer sent a command that is not valid for its role or the session's state.
    UnexpectedFrame(Command),
    /// The client sent another command before CONNECT.
    NotConnected(Command),
    /// The client sent a second CONNECT or STOMP.
    AlreadyConnected(Command),
    /// The client sent a command that only servers may send.
    ServerCommand(Command),
    /// The client used a feature that the negotiated version lacks, and the
    /// [`Dialect`](crate::server::Dialect) does not allow it.
    NotInVersion {
        /// The name of the feature, such as `NACK`.
        what: &'static str,
        /// The version that introduced the feature.
        since: Version,
        /// The negotiated version.
        version: Version,
    },
    /// A frame lacks a required header.
    MissingHeader {
        /// The command of the frame.
        command: Command,
        /// The name of the missing header.
        name: &'static str,
    },
    /// A header has an invalid value.
    InvalidHeader {
        /// The command of the frame.
        command: Command,
        /// The name of the invalid header.
        name: &'static str,
        /// The header's line number, where 1 is the line after the command.
        line: usize,
    },
    /// A CONNECT, STOMP or CONNECTED frame has a body, which is accepted only on 1.0.
    UnexpectedBody(Command),
    /// The client offered no version that the server supports.
    NoCommonVersion {
        /// The versions that the client offered, excluding unknown ones.
        offered: VersionSet,
        /// The server's configured versions, restricted to the WebSocket subprotocol if there is
        /// one.
        available: VersionSet,
        /// The version of the WebSocket subprotocol, if one was agreed.
        subprotocol: Option<Version>,
    },
    /// The broker chose a version that was not offered.
    VersionNotOffered(SharedStr),
    /// The version in CONNECTED differs from the WebSocket subprotocol.
    SubprotocolMismatch {
        /// The version that the WebSocket handshake selected.
        subprotocol: Version,
        /// The version that CONNECTED selected.
        version: Version,
    },
    /// SUBSCRIBE reused the id of an active subscription.
    DuplicateSubscription,
    /// UNSUBSCRIBE referred to a subscription that does not exist.
    UnknownSubscription,
    /// BEGIN reused the id of an open transaction.
    DuplicateTransaction,
    /// A frame referred to a transaction that is not open.
    UnknownTransaction,
    /// ACK or NACK referred to a message that was never delivered or is already acknowledged.
    UnknownDelivery,
    /// A 1.2 ACK or NACK used the message's `message-id` instead of its `ack` header.
    AckByMessageId(Command),
    /// A 1.1 ACK or NACK referred to an unacknowledged message of a different subscription.
    WrongSubscription(Command),
    /// The peer exceeded one of the session's [`Limits`](crate::Limits).
    LimitExceeded(LimitExceeded),
}

impl ProtocolError {
    /// Builds the error for the first header called `name`, which must be present.
    #[cold]
    pub(crate) fn invalid_header(frame: &Frame, name: &'static str) -> Self {
        let mut names = frame.headers().raw_names();
        let found = names.find(|(_, raw)| *raw == name.as_bytes());
        let line = found.map_or(0, |(position, _)| position).saturating_add(1);
        Self::InvalidHeader { command: frame.command(), name, line }
    }
}

impl From<DecodeError> for ProtocolError {
    fn from(error: DecodeError) -> Self {
        Self::Decode(error)
    }
}

impl fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decode(error) => error.fmt(f),
            Self::Foreign(foreign) => foreign.fmt(f),
            Self::UnexpectedFrame(command) => write!(f, "unexpected {command}"),
            Self::NotConnected(command) => write!(f, "{command} before CONNECT"),
            Self::AlreadyConnected(command) => {
                write!(f, "{command} in a session that is connected already")
            }
            Self::ServerCommand(command) => write!(f, "{command} is a command of servers"),
            Self::NotInVersion { what, since, version } => {
                write!(f, "{what} needs STOMP {since}; this connection speaks {version}")
            }
            Self::MissingHeader { command, name } => write!(f, "{command} without {name}"),
            Self::InvalidHeader { command, name, line } => {
                write!(f, "header line {line} ({name}) of {command} is ")?;
                match *name {
                    name::DESTINATION => f.write_str("empty"),
                    name::ACK => write!(f, "none of {MODES}"),
                    name::HEART_BEAT => f.write_str("not two numbers of milliseconds, as in 0,0"),
                    _ => f.write_str("invalid"),
                }
            }
            Self::UnexpectedBody(command) => write!(f, "body on {command}"),
            Self::NoCommonVersion { offered, available, subprotocol } => {
                no_common_version(*offered, *available, *subprotocol, f)
            }
            Self::VersionNotOffered(version) => {
                write!(f, "broker chose version {version:?}, which was not offered")
            }
            Self::SubprotocolMismatch { subprotocol, version } => {
                write!(f, "broker chose {version} after the subprotocol of {subprotocol}")
            }
            Self::DuplicateSubscription => {
                f.write_str("SUBSCRIBE with the id of a subscription that has not ended")
            }
            Self::UnknownSubscription => f.write_str("UNSUBSCRIBE names no open subscription"),
            Self::DuplicateTransaction => {
                f.write_str("BEGIN of a transaction that is open already")
            }
            Self::UnknownTransaction => f.write_str("names a transaction that is not open"),
            Self::UnknownDelivery => {
                f.write_str("acknowledges no open delivery: never made, or settled already")
            }
            Self::AckByMessageId(command) => write!(
                f,
                "id of {command} is the message-id of an open delivery, but has to be what the ack \
                 header of its MESSAGE says"
            ),
            Self::WrongSubscription(command) => write!(
                f,
                "message-id of {command} is of an open delivery, but not of the subscription that it \
                 names"
            ),
            Self::LimitExceeded(limit) => limit.fmt(f),
        }
    }
}

const MODES: &str = "auto, client and client-individual";

fn no_common_version(
    offered: VersionSet,
    available: VersionSet,
    subprotocol: Option<Version>,
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    if offered.is_empty() {
        f.write_str("CONNECT offers no STOMP version that is known here")?;
    } else {
        write!(f, "CONNECT offers STOMP {offered}")?;
    }
    match subprotocol {
        Some(version) if available.is_empty() => {
            let name = version.subprotocol();
            write!(f, "; subprotocol {name} was agreed, which this server is not configured for")
        }
        Some(version) => {
            let name = version.subprotocol();
            write!(
                f,
                "; subprotocol {name} was agreed, so this connection can only speak {available}"
            )
        }
        None => write!(f, "; this server speaks {available}"),
    }
}

impl core::error::Error for ProtocolError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        match self {
            Self::Decode(error) => Some(error),
            _ => None,
        }
    }
}

/// A mistake by the caller. Repeating the same call fails again.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UsageError {
    /// The negotiated STOMP version cannot represent the frame.
    Encode(EncodeError),
    /// The caller added a header that the session writes itself.
    OwnedHeader(SharedStr),
    /// The named header has a numeric id, which could collide with one that the session generates.
    ReservedNumber(&'static str),
    /// The request's destination is missing or empty.
    MissingDestination,
    /// The client configuration offers 1.1 or later but has no host.
    MissingHost,
    /// The client configuration leaves no STOMP version to offer.
    NoVersion,
    /// A token, handle or id belongs to another session, which may have been dropped.
    ///
    /// Clients and servers are numbered by a process-wide atomic counter. On targets without 64-bit
    /// atomics it wraps after 2<sup>32</sup> of them. Targets without 32-bit atomic
    /// read-modify-write operations, such as `thumbv6m`, use a heap address instead. There a new
    /// session may accept a dropped session's tokens and responders, so drop those together with
    /// their session.
    Stale,
    /// An active subscription already uses this id.
    DuplicateSubscription,
    /// A pending request already uses this receipt id.
    DuplicateReceipt,
    /// An unacknowledged message of the same subscription already uses this `message-id`.
    DuplicateMessageId,
    /// An unacknowledged message already uses this `ack` id.
    DuplicateAckId,
    /// The subscription has ended or, on a server, has not been confirmed yet.
    UnknownSubscription,
    /// The negotiated version cannot represent this many of a delivery's headers, and
    /// [`unrepresentable_header`](crate::server::Dialect::unrepresentable_header) forbids omitting
    /// them.
    HeadersNotCarried(usize),
    /// [`Client::send_frame`](crate::Client::send_frame) does not allow this command.
    WrongCommand(Command),
}

impl From<EncodeError> for UsageError {
    fn from(error: EncodeError) -> Self {
        Self::Encode(error)
    }
}

impl fmt::Display for UsageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Encode(error) => error.fmt(f),
            Self::OwnedHeader(name) => write!(f, "header {name:?} is written by the session"),
            Self::ReservedNumber(name) => {
                write!(f, "number in header {name:?} is reserved for the session")
            }
            Self::MissingDestination => f.write_str("request without a destination"),
            Self::MissingHost => f.write_str("STOMP 1.1 and later need a host"),
            Self::NoVersion => f.write_str("no version to offer"),
            Self::Stale => f.write_str("token of another session"),
            Self::DuplicateSubscription => f.write_str("subscription id is in use"),
            Self::DuplicateReceipt => f.write_str("receipt is owed already"),
            Self::DuplicateMessageId => f.write_str("message-id is open in this subscription"),
            Self::DuplicateAckId => f.write_str("acknowledgement id is open"),
            Self::UnknownSubscription => f.write_str("no such subscription"),
            Self::HeadersNotCarried(count) => {
                write!(f, "{count} headers that this version cannot carry")
            }
            Self::WrongCommand(command) => write!(f, "{command} is not sent by this end"),
        }
    }
}

impl core::error::Error for UsageError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        match self {
            Self::Encode(error) => Some(error),
            _ => None,
        }
    }
}

/// The reason a request or delivery was refused. The call changed nothing and queued nothing.
///
/// ```
/// use stomp_proto::RequestError;
/// # fn handle(error: RequestError) -> Result<(), RequestError> {
/// match error {
///     RequestError::Full(limit) => println!("later: {limit}"),
///     RequestError::NotConnected | RequestError::Ended => println!("in another session"),
///     RequestError::Usage(error) => return Err(error.into()),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The handshake is not complete, or DISCONNECT has been queued.
    NotConnected,
    /// The session has ended, or the transport is lost.
    Ended,
    /// A limit is reached. The request can succeed later in the same session.
    Full(LimitExceeded),
    /// The request is invalid, and retrying will not help.
    Usage(UsageError),
}

/// An error that returns ownership of a value to the caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused<T, E = RequestError> {
    /// The reason the call was refused.
    pub error: E,
    /// The value you passed, returned so that you can retry.
    pub value: T,
}

impl RequestError {
    /// Returns `true` if the same request may succeed later in this session, once output has been
    /// written or the peer has replied.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Full(_))
    }
}

impl From<UsageError> for RequestError {
    fn from(error: UsageError) -> Self {
        Self::Usage(error)
    }
}

impl From<EncodeError> for RequestError {
    fn from(error: EncodeError) -> Self {
        Self::Usage(error.into())
    }
}

impl From<LimitExceeded> for RequestError {
    fn from(limit: LimitExceeded) -> Self {
        Self::Full(limit)
    }
}

impl<T, E> Refused<T, E> {
    pub(crate) fn new(error: E, value: T) -> Self {
        Self { error, value }
    }
}

impl fmt::Display for RequestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotConnected => f.write_str("session is not connected"),
            Self::Ended => f.write_str("session has ended"),
            Self::Full(limit) => limit.fmt(f),
            Self::Usage(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for RequestError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        match self {
            Self::NotConnected | Self::Ended => None,
            Self::Full(limit) => Some(limit),
            Self::Usage(error) => Some(error),
        }
    }
}

impl<T, E: fmt::Display> fmt::Display for Refused<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

impl<T: fmt::Debug, E: core::error::Error + 'static> core::error::Error for Refused<T, E> {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        Some(&self.error)
    }
}

/// The error for exceeding one of a session's [`Limits`](crate::codec::Limits).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitExceeded {
    /// The limit that was exceeded.
    pub kind: LimitKind,
    /// The configured value of the limit.
    pub max: usize,
}

/// Identifies the field of [`Limits`](crate::codec::Limits) that was exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LimitKind {
    /// `max_subscriptions`: active subscriptions, plus ended ones with unacknowledged messages.
    Subscriptions,
    /// `max_unacknowledged`: messages that the client has not acknowledged.
    Unacknowledged,
    /// `max_transactions`: transactions that are open at once.
    Transactions,
    /// `max_transaction_frames`: frames in one transaction.
    TransactionFrames,
    /// `max_transaction_len`: bytes in all open transactions of a session.
    TransactionBytes,
    /// `max_pending_receipts`: requests that are waiting for a receipt.
    PendingReceipts,
    /// `max_outbox_len`: bytes that are queued but not yet written.
    OutboxBytes,
}

impl LimitExceeded {
    /// Refuses a `count` above `max`.
    #[inline]
    pub(crate) fn check(kind: LimitKind, count: usize, max: usize) -> Result<(), Self> {
        if count > max { Err(Self { kind, max }) } else { Ok(()) }
    }
}

impl core::error::Error for LimitExceeded {}

impl fmt::Display for LimitExceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.kind {
            LimitKind::Subscriptions => "subscriptions",
            LimitKind::Unacknowledged => "open deliveries",
            LimitKind::Transactions => "open transactions",
            LimitKind::TransactionFrames => "frames in a transaction",
            LimitKind::TransactionBytes => "bytes in transactions",
            LimitKind::PendingReceipts => "receipts owed",
            LimitKind::OutboxBytes => "bytes to be written",
        };
        write!(f, "more than {} {what}", self.max)
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use core::error::Error;

    use super::*;
    use crate::codec::{DecodeErrorKind, Position};

    #[test]
    fn names_the_error_of_the_application_on_one_line() {
        let message = SharedStr::new("Bad\u{2028}CONNECT\n");
        let says = r#"failed by the application: "Bad\u{2028}CONNECT\n""#;
        assert_eq!(CloseReason::Failed { message }.to_string(), says);
        assert!(CloseReason::Lost.source().is_none());
    }

    fn decode() -> DecodeError {
        let position = Position::HeaderLine { line: 3, name: Some("ack"), byte: 5 };
        DecodeError { kind: DecodeErrorKind::NotUtf8, offset: 70, position }
    }

    #[test]
    fn protocol_errors_display_their_cause() {
        for (error, says) in [
            (decode().into(), "header line 3 (ack) is not UTF-8 at byte 5 (stream offset 70)"),
            (ProtocolError::UnexpectedFrame(Command::Ack), "unexpected ACK"),
        ] {
            assert_eq!(error.to_string(), says);
            let reason = CloseReason::Protocol(error);
            assert_eq!(reason.to_string(), alloc::format!("protocol error: {says}"));
        }
    }

    #[test]
    fn the_error_of_the_decoder_is_the_source() {
        let error = ProtocolError::from(decode());
        let bytes = error.source().and_then(|source| source.downcast_ref());
        assert_eq!(bytes, Some(&decode()));
        let reason = CloseReason::Protocol(error.clone());
        let protocol = reason.source().and_then(|source| source.downcast_ref());
        assert_eq!(protocol, Some(&error));
        assert!(ProtocolError::UnknownDelivery.source().is_none());
    }

    #[test]
    fn only_full_is_transient() {
        let full = LimitExceeded { kind: LimitKind::OutboxBytes, max: 1 };
        assert!(RequestError::Full(full).is_transient());
        for error in [RequestError::Ended, RequestError::NotConnected, UsageError::Stale.into()] {
            assert!(!error.is_transient(), "{error}");
        }
    }

    #[test]
    fn wrapped_errors_are_sources() {
        let limit = LimitExceeded { kind: LimitKind::OutboxBytes, max: 1 };
        let full = RequestError::from(limit);
        assert_eq!(full.source().and_then(|source| source.downcast_ref()), Some(&limit));

        let error = RequestError::from(EncodeError::EmptyName);
        let usage = UsageError::from(EncodeError::EmptyName);
        assert_eq!(error.source().and_then(|source| source.downcast_ref()), Some(&usage));
        let encode = usage.source().and_then(|source| source.downcast_ref());
        assert_eq!(encode, Some(&EncodeError::EmptyName));

        let refused = Refused::new(error.clone(), 'a');
        assert_eq!(refused.source().and_then(|source| source.downcast_ref()), Some(&error));
        assert!(RequestError::Ended.source().is_none() && UsageError::Stale.source().is_none());
    }
}
