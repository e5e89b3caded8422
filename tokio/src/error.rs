//! What can go wrong.

use core::fmt;
use std::io;
use std::sync::Arc;

use stomp_proto::{CloseReason, Frame, RequestError};

/// Why an attempt to connect has failed.
#[non_exhaustive]
pub enum ConnectError {
    /// The broker cannot be reached, or TLS or WebSocket has failed. The text names the broker.
    Io(io::Error),
    /// CONNECTED has not come in time.
    TimedOut,
    /// The broker has answered with ERROR or has ended the connection, or it does not speak STOMP.
    Refused(CloseReason),
    /// The configuration makes no valid CONNECT.
    Config(RequestError),
    /// There are no credentials, for the reason that their source gives.
    Credentials(String),
    /// The client was told to disconnect.
    Disconnected,
}

/// Why a client has or had no session: the [`last_error`](crate::State::last_error) of its state.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Failure {
    /// An attempt to connect has failed.
    #[non_exhaustive]
    Connect {
        /// The address of the broker, without credentials.
        address: String,
        /// Why.
        error: Arc<ConnectError>,
    },
    /// A session has ended.
    #[non_exhaustive]
    Session {
        /// The address of the broker, without credentials.
        address: String,
        /// How it ended. After an ERROR it has the whole frame.
        reason: CloseReason,
        /// Why the connection was lost, if that is the reason.
        io: Option<Arc<io::Error>>,
    },
}

/// Why a subscription gets no more messages: the result of
/// [`Subscription::end_reason`](crate::Subscription::end_reason).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EndReason {
    /// The client has disconnected or has given up.
    Closed,
    /// The application has called [`drain`](crate::Subscription::drain).
    Drained,
    /// Too many messages waited for the application, so the client has unsubscribed.
    Overflow {
        /// The [limit](crate::Subscribe::max_parked_len), in bytes.
        max_parked_len: usize,
    },
    /// After a reconnect the broker has refused the subscription with an ERROR.
    Rejected {
        /// The `message` header of the ERROR.
        message: String,
        /// The body of the ERROR, which explains it.
        explanation: String,
    },
    /// After a reconnect the client could not subscribe again. For example, the STOMP version of the new
    /// session cannot carry a header.
    NotRenewed,
}

/// Why a message was not confirmed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SendError {
    /// The broker has refused the message with an ERROR.
    Rejected {
        /// The `message` header of the ERROR.
        message: String,
        /// The body of the ERROR, which explains it.
        explanation: String,
    },
    /// The connection was lost before the receipt came, and it is not known whether the broker has
    /// processed the message.
    Unknown {
        /// Whether the broker has received it: it has confirmed a later one.
        received: bool,
    },
    /// The receipt has not come in time. The broker may still process the message.
    TimedOut,
    /// The message was not sent: a header or the state of the client forbids it.
    Refused(RequestError),
    /// The message was not sent: the client has disconnected or has given up.
    Closed,
    /// The message was not sent: it has [expired](crate::Send::expires) while it waited in the client.
    Expired,
}

/// Why a request other than a message was not carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// The broker has refused it with an ERROR. The [`last_error`](crate::State::last_error) of the client has
    /// the body of the ERROR too.
    Rejected {
        /// The `message` header of the ERROR.
        message: String,
    },
    /// The connection was lost, and with it the message or transaction of the request.
    ConnectionLost,
    /// The receipt or the reply has not come in time.
    TimedOut,
    /// It was not sent: a header or the state of the client forbids it.
    Refused(RequestError),
    /// The client has disconnected or has given up.
    Closed,
}

impl SendError {
    pub(crate) fn rejected(error: &Frame) -> Self {
        let explanation = String::from_utf8_lossy(error.body()).into_owned();
        let message = error.header("message").filter(|message| !message.is_empty());
        let message = message.map_or_else(|| first_line(&explanation), Into::into);
        Self::Rejected { message, explanation }
    }
}

impl From<SendError> for Error {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Rejected { message, .. } => Self::Rejected { message },
            SendError::Unknown { .. } => Self::ConnectionLost,
            SendError::TimedOut | SendError::Expired => Self::TimedOut,
            SendError::Refused(error) => Self::Refused(error),
            SendError::Closed => Self::Closed,
        }
    }
}

/// This is what a `main` prints when it returns the error.
impl fmt::Debug for ConnectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => write!(f, "Io({:?}, {error})", error.kind()),
            Self::TimedOut => f.write_str("TimedOut"),
            // Not the whole ERROR: its body can quote CONNECT with the passcode (STOMP 1.2, "ERROR").
            Self::Refused(reason) => write!(f, "Refused({reason})"),
            Self::Config(error) => f.debug_tuple("Config").field(error).finish(),
            Self::Credentials(error) => f.debug_tuple("Credentials").field(error).finish(),
            Self::Disconnected => f.write_str("Disconnected"),
        }
    }
}

impl fmt::Display for ConnectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => write!(f, "cannot reach the broker: {error}"),
            Self::TimedOut => f.write_str("broker did not answer in time"),
            Self::Refused(reason) => write!(f, "no session: {reason}"),
            Self::Config(error) => write!(f, "invalid configuration: {error}"),
            Self::Credentials(error) => write!(f, "no credentials: {error}"),
            Self::Disconnected => f.write_str("disconnected by the application"),
        }
    }
}

impl fmt::Display for SendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rejected { message, explanation } => refusal(f, "message", message, explanation),
            Self::Expired => f.write_str("message was not sent: it has expired"),
            Self::Unknown { received: true } => {
                f.write_str("connection lost after the broker received the message")
            }
            Self::Unknown { received: false } => {
                f.write_str("connection lost before the message was confirmed")
            }
            Self::TimedOut => f.write_str("broker did not confirm the message in time"),
            Self::Refused(error) => write!(f, "message was not sent: {error}"),
            Self::Closed => f.write_str("message was not sent: client is closed"),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rejected { message } => write!(f, "broker refused the request: {message:?}"),
            Self::ConnectionLost => f.write_str("connection lost"),
            Self::TimedOut => f.write_str("request was not answered in time"),
            Self::Refused(error) => write!(f, "request was not sent: {error}"),
            Self::Closed => f.write_str("client is closed"),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // It names the broker itself.
            Self::Connect { error, .. } if matches!(**error, ConnectError::Io(_)) => error.fmt(f),
            Self::Connect { address, error } => write!(f, "{address}: {error}"),
            Self::Session { address, reason, io: None } => write!(f, "{address}: {reason}"),
            Self::Session { address, reason, io: Some(io) } => {
                write!(f, "{address}: {reason}: {io}")
            }
        }
    }
}

impl fmt::Display for EndReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Closed => f.write_str("client is closed"),
            Self::Drained => f.write_str("subscription was drained"),
            Self::Overflow { max_parked_len } => write!(
                f,
                "more than {max_parked_len} bytes of messages waited for the application; \
                 set `prefetch` or raise `max_parked_len`"
            ),
            Self::Rejected { message, explanation } => {
                refusal(f, "subscription", message, explanation)
            }
            Self::NotRenewed => f.write_str("subscription could not be made in the new session"),
        }
    }
}

/// Shortens the body of an ERROR. Later lines can hold a stack trace or a copy of our frame.
fn first_line(body: &str) -> String {
    body.trim().lines().next().unwrap_or_default().chars().take(200).collect()
}

fn refusal(
    f: &mut fmt::Formatter<'_>,
    what: &str,
    message: &str,
    explanation: &str,
) -> fmt::Result {
    write!(f, "broker refused the {what}: {message:?}")?;
    let line = first_line(explanation);
    if line.is_empty() || line == message { Ok(()) } else { write!(f, ": {line:?}") }
}

/// Puts words in front of an error. It keeps its kind, and the original becomes the source.
pub(crate) fn explain(words: impl fmt::Display, source: io::Error) -> io::Error {
    io::Error::new(source.kind(), Explained { words: words.to_string(), source })
}

#[derive(Debug)]
struct Explained {
    words: String,
    source: io::Error,
}

impl fmt::Display for Explained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.words, self.source)
    }
}

impl core::error::Error for Explained {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        Some(&self.source)
    }
}

impl core::error::Error for ConnectError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        match self {
            Self::Io(error) => Some(error),
            Self::Refused(reason) => Some(reason),
            Self::Config(error) => Some(error),
            Self::TimedOut | Self::Credentials(_) | Self::Disconnected => None,
        }
    }
}

impl core::error::Error for Failure {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        match self {
            Self::Connect { error, .. } => Some(&**error),
            Self::Session { io: Some(io), .. } => Some(&**io),
            Self::Session { reason, .. } => Some(reason),
        }
    }
}

impl core::error::Error for SendError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        if let Self::Refused(error) = self { Some(error) } else { None }
    }
}

impl core::error::Error for Error {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        if let Self::Refused(error) = self { Some(error) } else { None }
    }
}

impl core::error::Error for EndReason {}
