//! The errors of a session, grouped by who caused them.
//!
//! Each error prints its cause, so that a plain `{}` is complete. None returns that cause from
//! `source`, or a reporter such as anyhow would print it twice.

mod request;

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

pub use self::request::{LimitExceeded, LimitKind, Refused, RequestError, UsageError};
use super::foreign::ForeignProtocol;
use super::{ReceiptId, SubscriptionHandle};
use crate::codec::DecodeError;
use crate::frame::{Command, Frame, SharedStr, name};
use crate::version::{Version, VersionSet};

/// The reason a session ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CloseReason {
    /// The session ended gracefully, after DISCONNECT. A client has received every receipt that it
    /// waited for. See also [`Client::is_disconnect_confirmed`](crate::Client::is_disconnect_confirmed).
    Disconnected,
    /// DISCONNECT ended the session before all receipts had arrived (client only). The broker may
    /// have refused those requests, which [`Client::unconfirmed`](crate::Client::unconfirmed)
    /// lists. [Wait for receipts](https://docs.rs/stomp-proto/latest/stomp_proto/guide/client/#disconnecting)
    /// before you disconnect.
    Unconfirmed,
    /// The peer closed the connection between two frames, without DISCONNECT. It may be restarting,
    /// so wait before you reconnect.
    Eof,
    /// The transport failed. The driver's `error()` has the cause. Wait before you reconnect.
    Lost,
    /// The handshake or the disconnect exceeded its timeout in [`Limits`](crate::Limits), or a
    /// client read nothing for [`write_timeout`](crate::ServerConfig::write_timeout). Check the
    /// port and the peer's load.
    TimedOut,
    /// The heart-beat timeout expired: the peer sent nothing within the agreed interval and its
    /// [tolerance](crate::HeartBeatTiming). Reconnect, with a longer interval if the peer is only
    /// busy.
    #[doc(alias("heartbeat", "HeartBeatTimeout"))]
    PeerSilent,
    /// The peer's input was invalid, or ended inside a frame.
    Protocol(ProtocolError),
    /// The broker sent an ERROR frame (client only). `Display` shows its `message` header and the
    /// first line of its body.
    Error {
        /// The ERROR frame as received.
        frame: Box<Frame>,
        /// The pending request that the ERROR's `receipt-id` identified, if any. Do not repeat it.
        /// A refused request can go unnamed, so limit how often you resend one.
        receipt: Option<ReceiptId>,
        /// The subscription that the broker refused after a reconnect, if any. The next session tries
        /// again, unless you call [`unsubscribe`](crate::Client::unsubscribe) right after
        /// [`reconnect`](crate::Client::reconnect).
        ///
        /// If `frame` has no `receipt-id`, as is always the case with RabbitMQ, this is a guess, and
        /// the ERROR may be about something else, such as a shutdown. Read it before you drop the
        /// subscription.
        ///
        /// The guess is the first resubscription that got neither a RECEIPT nor a MESSAGE. It is made
        /// only if the broker is known to confirm SUBSCRIBE and has confirmed no later frame.
        resubscription: Option<SubscriptionHandle>,
    },
    /// The application called [`Server::fail`](crate::Server::fail) (server only). Keep driving the
    /// session, to write the ERROR.
    Failed {
        /// The `message` header of the ERROR that was sent.
        message: SharedStr,
    },
}

impl core::error::Error for CloseReason {}

impl fmt::Display for CloseReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disconnected => f.write_str("disconnected"),
            Self::Unconfirmed => f.write_str("disconnected before all receipts had arrived"),
            Self::Eof => f.write_str("peer closed the connection"),
            Self::Lost => f.write_str("connection was lost"),
            Self::TimedOut => f.write_str(
                "peer timed out (see connect_timeout, disconnect_timeout or write_timeout)",
            ),
            Self::PeerSilent => {
                f.write_str("heart-beat timeout: the peer sent nothing within the agreed interval")
            }
            Self::Protocol(error) => write!(f, "protocol error: {error}"),
            Self::Error { frame, .. } => {
                let message = frame.header(name::MESSAGE);
                let why = explanation(frame);
                match &message {
                    Some(message) => write!(f, "broker reported {message:?}")?,
                    None => f.write_str("broker reported an error")?,
                }
                if why.is_empty() || message.as_ref() == Some(&why) {
                    return Ok(());
                }
                write!(f, ": {why:?}")
            }
            Self::Failed { message } => write!(f, "session closed by the application: {message:?}"),
        }
    }
}

/// Returns the first line of an ERROR's body, truncated to 200 bytes. Later lines may hold a stack
/// trace, or a copy of the rejected frame with its credentials.
fn explanation(error: &Frame) -> Cow<'_, str> {
    let body = error.body().trim_ascii_start();
    let line = body.get(..200).unwrap_or(body).split(|byte| *byte == b'\n').next();
    String::from_utf8_lossy(line.unwrap_or_default().trim_ascii_end())
}

/// Invalid or truncated input from the peer. It always ends the session.
///
/// Reconnecting seldom helps. If you cannot fix the peer, a [`Dialect`](crate::server::Dialect) or
/// [`Leniency`](crate::client::Leniency) may accept its deviation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProtocolError {
    /// The input is not a valid STOMP frame.
    ///
    /// After `Truncated`, the peer has probably stopped in the middle of a frame, so reconnect.
    /// Otherwise raise the limit that the error names, or fix the sender, whose `content-length`
    /// may count characters instead of bytes.
    Decode(DecodeError),
    /// The peer speaks a protocol other than STOMP. Check the port and the transport.
    /// `rejected_bytes` returns the first bytes.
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
    /// [`Dialect`](crate::server::Dialect) does not allow it. Use `Dialect::LENIENT`.
    NotInVersion {
        /// The name of the feature, such as `NACK`.
        what: &'static str,
        /// The version that introduced the feature.
        since: Version,
        /// The negotiated version.
        version: Version,
    },
    /// A frame lacks a required header.
    ///
    /// For MESSAGE without `ack`, see
    /// [`ClientConfig::accept_missing_ack`](crate::ClientConfig::accept_missing_ack). For SUBSCRIBE
    /// or UNSUBSCRIBE without `id`, see
    /// [`Dialect::missing_subscription_id`](crate::server::Dialect::missing_subscription_id).
    MissingHeader {
        /// The command of the offending frame.
        command: Command,
        /// The name of the missing header.
        name: &'static str,
    },
    /// A header has an invalid value.
    InvalidHeader {
        /// The command of the offending frame.
        command: Command,
        /// The name of the invalid header.
        name: &'static str,
        /// The header's line number, where 1 is the line after the command.
        line: usize,
    },
    /// A CONNECT, STOMP or CONNECTED frame has a body on 1.1 or 1.2. A client accepts one by
    /// default: see [`Connected::body`](crate::client::Connected::body).
    UnexpectedBody(Command),
    /// The client offered no version that the server supports. Widen `versions` at one end.
    NoCommonVersion {
        /// The versions that the client offered, excluding unknown ones.
        offered: VersionSet,
        /// The server's configured versions, restricted to `subprotocol` if that is set.
        available: VersionSet,
        /// The version of the WebSocket subprotocol, if one was agreed and the server does not
        /// [accept a mismatch](crate::server::Dialect::subprotocol_mismatch).
        subprotocol: Option<Version>,
    },
    /// The broker chose a version that was not offered. Offer it, or set
    /// [`ClientConfig::version_mismatch`](crate::ClientConfig::version_mismatch).
    VersionNotOffered(SharedStr),
    /// The version in CONNECTED differs from the WebSocket subprotocol. See
    /// [`ClientConfig::version_mismatch`](crate::ClientConfig::version_mismatch).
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
    /// A frame referred to a transaction that is not open. It may be from an earlier connection.
    UnknownTransaction,
    /// ACK or NACK referred to a message that this session never delivered, that was sent in `auto`
    /// mode, or that another transaction has acknowledged. One that is already settled falls under
    /// [`Dialect::ack_of_settled`](crate::server::Dialect::ack_of_settled).
    UnknownDelivery,
    /// A 1.2 ACK or NACK used the message's `message-id` instead of its `ack` header.
    ///
    /// `Dialect::LENIENT` accepts that, unless two deliveries share the `message-id`.
    AckByMessageId(Command),
    /// A 1.1 ACK or NACK referred to an unacknowledged message of a different subscription.
    ///
    /// `Dialect::LENIENT` accepts that, unless two deliveries share the `message-id`.
    WrongSubscription(Command),
    /// The peer exceeded one of the session's [`Limits`](crate::Limits). Look for a leak in the
    /// peer, or raise the limit.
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
                write!(f, "{command} was sent in a session that is already connected")
            }
            Self::ServerCommand(command) => write!(f, "{command} can only be sent by a server"),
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
            Self::UnexpectedBody(command) => write!(f, "{command} must not have a body"),
            Self::NoCommonVersion { offered, available, subprotocol } => {
                no_common_version(*offered, *available, *subprotocol, f)
            }
            Self::VersionNotOffered(version) => {
                write!(f, "broker chose version {version:?}, which was not offered")
            }
            Self::SubprotocolMismatch { subprotocol, version } => {
                write!(f, "broker chose {version}, but the WebSocket subprotocol is {subprotocol}")
            }
            Self::DuplicateSubscription => {
                f.write_str("SUBSCRIBE reuses the id of an active subscription")
            }
            Self::UnknownSubscription => {
                f.write_str("UNSUBSCRIBE refers to an unknown subscription")
            }
            Self::DuplicateTransaction => f.write_str("BEGIN reuses the id of an open transaction"),
            Self::UnknownTransaction => {
                f.write_str("the transaction was never begun or has already ended")
            }
            Self::UnknownDelivery => {
                f.write_str("the message was never delivered, is already acknowledged, or was sent in auto mode")
            }
            Self::AckByMessageId(command) => write!(
                f,
                "{command} must use the ack header of the MESSAGE as its id, not the message-id"
            ),
            Self::WrongSubscription(command) => {
                write!(f, "{command} refers to a message of a different subscription")
            }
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
        f.write_str("CONNECT offers no known STOMP version")?;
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

impl core::error::Error for ProtocolError {}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;
    use crate::codec::{DecodeErrorKind, Position};

    #[test]
    fn names_the_error_of_the_application_on_one_line() {
        let message = SharedStr::new("Bad\u{2028}CONNECT\n");
        let expected = r#"session closed by the application: "Bad\u{2028}CONNECT\n""#;
        assert_eq!(CloseReason::Failed { message }.to_string(), expected);
    }

    fn decode() -> DecodeError {
        let position = Position::HeaderLine { line: 3, name: Some("ack"), byte: 5 };
        DecodeError { kind: DecodeErrorKind::NotUtf8, offset: 70, position }
    }

    #[test]
    fn protocol_errors_display_their_cause() {
        for (error, expected) in [
            (decode().into(), "header line 3 (ack) is not UTF-8 at byte 5 (stream offset 70)"),
            (ProtocolError::UnexpectedFrame(Command::Ack), "unexpected ACK"),
        ] {
            assert_eq!(error.to_string(), expected);
            let reason = CloseReason::Protocol(error);
            assert_eq!(reason.to_string(), alloc::format!("protocol error: {expected}"));
        }
    }

    #[test]
    fn only_full_is_transient() {
        let full = LimitExceeded { kind: LimitKind::OutboxBytes, max: 1 };
        assert!(RequestError::Full(full).is_transient());
        for error in [RequestError::Ended, RequestError::NotConnected, UsageError::Stale.into()] {
            assert!(!error.is_transient(), "{error}");
        }
    }
}
