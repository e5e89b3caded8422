//! The library's errors, with texts that name no setting of stomp-proto.

use std::{fmt, io};

use stomp_proto::codec::{DecodeError, DecodeErrorKind};
use stomp_proto::{CloseReason, ProtocolError, RequestError, UsageError};

/// The reason a request was refused or the connection ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// No subscription, transaction or unacknowledged message has this id.
    UnknownId,
    /// A subscription or transaction already has this id.
    DuplicateId,
    /// The destination is empty, or a header is reserved or cannot be sent in this STOMP version.
    Invalid,
    /// There are too many subscriptions, unwritten bytes, or unread receipts or messages.
    Busy,
    /// The broker sent an ERROR, which ended the connection.
    Broker {
        /// The ERROR's `message` header.
        message: String,
        /// The receipt of the refused request, if the broker identified one.
        receipt: Option<String>,
    },
    /// The broker's input was invalid or too large.
    Protocol,
    /// The broker missed a deadline.
    TimedOut,
    /// The connection is closed. A request whose receipt has not arrived may be lost.
    Closed,
}

impl From<RequestError> for Error {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::NotConnected | RequestError::Ended => Self::Closed,
            RequestError::Full(_) => Self::Busy,
            RequestError::Usage(UsageError::DuplicateSubscription) => Self::DuplicateId,
            RequestError::Usage(_) => Self::Invalid,
        }
    }
}

impl From<CloseReason> for Error {
    fn from(reason: CloseReason) -> Self {
        match reason {
            CloseReason::Error { frame, .. } => {
                let message = frame.header("message").unwrap_or_default().into_owned();
                Self::Broker { message, receipt: None }
            }
            // A broker that is killed can stop in the middle of a frame.
            CloseReason::Protocol(ProtocolError::Decode(DecodeError {
                kind: DecodeErrorKind::Truncated,
                ..
            })) => Self::Closed,
            CloseReason::Protocol(_) => Self::Protocol,
            CloseReason::TimedOut | CloseReason::PeerSilent => Self::TimedOut,
            _ => Self::Closed,
        }
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::TimedOut { Self::TimedOut } else { Self::Closed }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownId => f.write_str("unknown id"),
            Self::DuplicateId => f.write_str("the id is already in use"),
            Self::Invalid => f.write_str("invalid destination or header"),
            Self::Busy => f.write_str("too many subscriptions, requests or unread messages"),
            Self::Broker { message, .. } => write!(f, "the broker reported {message:?}"),
            Self::Protocol => f.write_str("the broker sent an invalid or oversized frame"),
            Self::TimedOut => f.write_str("the broker did not respond in time"),
            Self::Closed => f.write_str("the connection is closed"),
        }
    }
}

impl std::error::Error for Error {}
