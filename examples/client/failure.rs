//! What can go wrong, each in one line.

use core::fmt;
use std::io;

use stomp_proto::codec::{DecodeError, DecodeErrorKind};
use stomp_proto::{CloseReason, ProtocolError, RequestError, UsageError};

use super::visible::visible;

/// Characters that are shown of the body of an ERROR.
const BODY_SHOWN: usize = 200;

/// Why the program ends without having done what it was asked to do.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The exit status.
    pub(crate) status: u8,
    text: String,
}

impl Failure {
    /// The session or the network failed.
    pub(crate) fn session(text: impl fmt::Display) -> Self {
        Self { status: 1, text: text.to_string() }
    }

    /// The session ended; `error` is what was wrong with the socket, if anything, and `rejected` what
    /// could not be read as STOMP.
    pub(crate) fn closed(reason: &CloseReason, error: Option<&io::Error>, rejected: &[u8]) -> Self {
        const UNKNOWN: DecodeErrorKind = DecodeErrorKind::UnknownCommand;
        match (reason, error) {
            // No protocol that is known by name.
            (
                CloseReason::Protocol(ProtocolError::Decode(DecodeError { kind: UNKNOWN, .. })),
                _,
            ) => {
                let rejected = rejected.escape_ascii();
                Self::session(format_args!("{reason}: the peer sent \"{rejected}\""))
            }
            (CloseReason::Error { frame, .. }, _) if !frame.body().is_empty() => {
                let body = String::from_utf8_lossy(frame.body());
                let body: String = body.trim().chars().take(BODY_SHOWN).collect();
                // `reason` would show only the first line of the body.
                let message =
                    frame.header("message").map_or("an error".into(), |it| format!("{it:?}"));
                Self::session(format_args!("broker reported {message}: {body}"))
            }
            (CloseReason::Lost, Some(error)) => Self::session(format_args!("{reason}: {error}")),
            _ => Self::session(reason),
        }
    }

    fn usage(text: impl fmt::Display) -> Self {
        Self { status: 2, text: text.to_string() }
    }
}

/// A request that comes too late is no failure: the connection has ended, and `Closed` will say how.
pub(crate) fn unless_closed<T>(requested: Result<T, RequestError>) -> Result<(), Failure> {
    match requested {
        Ok(_) | Err(RequestError::Ended) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

impl From<lexopt::Error> for Failure {
    fn from(error: lexopt::Error) -> Self {
        Self::usage(error)
    }
}

/// The configuration is made from the arguments.
impl From<UsageError> for Failure {
    fn from(error: UsageError) -> Self {
        Self::usage(error)
    }
}

/// The session can only refuse the arguments: a destination with a line end on 1.0, for example.
impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        Self::usage(error)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // One line, whatever the broker or the command line brought in.
        f.write_str(&visible(&self.text))
    }
}
