//! Who erred: how a session ended, what the peer did wrong, and why a request was refused.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

use super::ReceiptId;
use super::foreign::ForeignProtocol;
use crate::codec::{DecodeError, EncodeError};
use crate::frame::{Command, Frame, SharedStr, name};
use crate::version::{Version, VersionSet};

/// How a session ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CloseReason {
    /// As agreed, by DISCONNECT.
    Disconnected,
    /// The peer ended its stream between two frames.
    Eof,
    /// The transport died.
    Lost,
    /// The peer did not answer in time, or a client took nothing of a full outbox in time.
    TimedOut,
    /// The peer let its heart-beats fail.
    PeerSilent,
    /// The peer broke the protocol.
    Protocol(ProtocolError),
    /// Client: the broker sent ERROR. `Display` shows its `message` and the first line of its body.
    Error {
        /// The ERROR.
        frame: Box<Frame>,
        /// The receipt that the broker says has failed with it.
        receipt: Option<ReceiptId>,
    },
    /// Server: the application failed the session with ERROR.
    Failed {
        /// The `message` of the ERROR, as it was written.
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

/// The first line of the body of an ERROR, cut after 200 bytes. Further lines can be a stack trace, or a copy
/// of the refused frame with its credentials.
pub(crate) fn explanation(error: &Frame) -> Cow<'_, str> {
    let body = error.body().trim_ascii_start();
    let line = body.get(..200).unwrap_or(body).split(|byte| *byte == b'\n').next();
    String::from_utf8_lossy(line.unwrap_or_default().trim_ascii_end())
}

/// The peer broke the protocol. Fatal: the session ends with it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProtocolError {
    /// What it sent is no STOMP frame.
    Decode(DecodeError),
    /// It speaks another protocol.
    Foreign(ForeignProtocol),
    /// A frame that has no place there: in this state, from this end, or in this version.
    UnexpectedFrame(Command),
    /// A frame of a client that has not sent CONNECT.
    NotConnected(Command),
    /// A second CONNECT or STOMP.
    AlreadyConnected(Command),
    /// A command of servers, from a client.
    ServerCommand(Command),
    /// Something that the version of the session does not have, where the server's
    /// [`Dialect`](crate::server::Dialect) does not tolerate it.
    NotInVersion {
        /// What it is.
        what: &'static str,
        /// The first version that has it.
        since: Version,
        /// The version of the session.
        version: Version,
    },
    /// A frame without a header that it must have.
    MissingHeader {
        /// The command of the frame.
        command: Command,
        /// The name of the header.
        name: &'static str,
    },
    /// A header with a value that means nothing.
    InvalidHeader {
        /// The command of the frame.
        command: Command,
        /// The name of the header.
        name: &'static str,
        /// Which header line: 1 is the one behind the command line.
        line: usize,
    },
    /// A CONNECT with a body, which only 1.0 tolerates.
    UnexpectedBody(Command),
    /// No version in common.
    NoCommonVersion {
        /// Those that the client listed and that are known here.
        offered: VersionSet,
        /// Those that this connection can speak: what the server is configured for, or of that the
        /// one that the WebSocket subprotocol settled.
        available: VersionSet,
        /// The version of the WebSocket subprotocol, if one was agreed.
        subprotocol: Option<Version>,
    },
    /// The broker chose a version that was not offered.
    VersionNotOffered(SharedStr),
    /// The broker chose another version than the WebSocket handshake.
    SubprotocolMismatch {
        /// Of the WebSocket subprotocol.
        subprotocol: Version,
        /// In CONNECTED.
        version: Version,
    },
    /// A second subscription of the same id.
    DuplicateSubscription,
    /// UNSUBSCRIBE of a subscription that does not exist.
    UnknownSubscription,
    /// A second transaction of the same name.
    DuplicateTransaction,
    /// A frame for a transaction that was not begun.
    UnknownTransaction,
    /// ACK or NACK of a message that was never delivered for it, or is no longer open.
    UnknownDelivery,
    /// On 1.2, ACK or NACK of the `message-id` of an open delivery, instead of its `ack`.
    AckByMessageId(Command),
    /// On 1.1, ACK or NACK of a `message-id` that is open, but not in the subscription that it names.
    WrongSubscription(Command),
    /// More than allowed.
    LimitExceeded(LimitExceeded),
}

impl ProtocolError {
    /// The first header of that name, which is there, has a value that means nothing.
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

/// What was offered, what can be had on this connection, and why.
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

/// What the caller did wrong. It could have known: the same call fails again.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UsageError {
    /// The frame cannot be written under the version of the session.
    Encode(EncodeError),
    /// A header that the session writes itself.
    OwnedHeader(SharedStr),
    /// A number in that header of a frame of the application's own that the session may draw for
    /// something of its own.
    ReservedNumber(&'static str),
    /// A request without a destination.
    MissingDestination,
    /// A client configuration that offers 1.1 or later without a host.
    MissingHost,
    /// A client configuration that offers no version.
    NoVersion,
    /// A token or id of another session, or of one that ended.
    Stale,
    /// A subscription id that is in use.
    DuplicateSubscription,
    /// A receipt that is owed already.
    DuplicateReceipt,
    /// A message-id that is open in the same subscription.
    DuplicateMessageId,
    /// An acknowledgement id that is open.
    DuplicateAckId,
    /// There is no such subscription any more, or not yet.
    UnknownSubscription,
    /// Headers that the version cannot carry, and a dialect that refuses to drop them.
    HeadersNotCarried(usize),
    /// A frame of a command that this end does not send.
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

/// Why a request was refused. Nothing changed, and nothing was queued.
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
    /// The session accepts no requests now: CONNECTED has not come, or DISCONNECT was queued.
    NotConnected,
    /// The session has ended, or the transport is lost.
    Ended,
    /// A limit is reached. The request can succeed later in the same session.
    Full(LimitExceeded),
    /// The request is wrong.
    Usage(UsageError),
}

/// A request that was refused, with the value that was moved into it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused<T, E = RequestError> {
    /// Why.
    pub error: E,
    /// The value, back.
    pub value: T,
}

impl RequestError {
    /// Whether the same request can succeed later in the same session: there is room when output was
    /// written, or when the peer has answered.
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

/// A limit of [`Limits`](crate::codec::Limits) that a peer or a caller has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitExceeded {
    /// What is limited.
    pub kind: LimitKind,
    /// The largest allowed number.
    pub max: usize,
}

/// What [`Limits`](crate::codec::Limits) limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LimitKind {
    /// Subscriptions, live or ended with open deliveries.
    Subscriptions,
    /// Open deliveries.
    Unacknowledged,
    /// Open transactions.
    Transactions,
    /// Frames in a transaction.
    TransactionFrames,
    /// Bytes in the transactions of a session.
    TransactionBytes,
    /// Receipts owed.
    PendingReceipts,
    /// Bytes to be written.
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
    fn says_what_the_peer_did() {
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
    fn only_what_is_full_is_transient() {
        let full = LimitExceeded { kind: LimitKind::OutboxBytes, max: 1 };
        assert!(RequestError::Full(full).is_transient());
        for error in [RequestError::Ended, RequestError::NotConnected, UsageError::Stale.into()] {
            assert!(!error.is_transient(), "{error}");
        }
    }

    #[test]
    fn what_is_behind_an_error_is_its_source() {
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
