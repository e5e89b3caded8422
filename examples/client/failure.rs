//! Error messages and their exit statuses.

use core::fmt;
use std::io;

use stomp_proto::codec::{DecodeError, DecodeErrorKind};
use stomp_proto::{CloseReason, ProtocolError, RequestError, UsageError};

use super::visible::visible;

/// The number of characters shown from an ERROR's body.
const BODY_SHOWN: usize = 200;

/// An error that ends the program.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The exit status.
    pub(crate) status: u8,
    /// Control characters that came from the broker or the arguments are escaped.
    text: String,
}

impl Failure {
    /// The session or the network failed.
    pub(crate) fn session(text: impl fmt::Display) -> Self {
        Self { status: 1, text: visible(&text.to_string()) }
    }

    /// Describes a session that ended early. `error` is the socket's error, if any, and `rejected`
    /// is input that was not STOMP.
    pub(crate) fn closed(reason: &CloseReason, error: Option<&io::Error>, rejected: &[u8]) -> Self {
        const UNKNOWN: DecodeErrorKind = DecodeErrorKind::UnknownCommand;
        match (reason, error) {
            // The protocol was not recognised, so show the bytes.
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
                    frame.header("message").map_or("an error".into(), |text| format!("{text:?}"));
                Self::session(format_args!("broker reported {message}: {body}"))
            }
            (CloseReason::Lost, Some(error)) => Self::session(format_args!("{reason}: {error}")),
            _ => Self::session(reason),
        }
    }

    /// The command line is invalid.
    pub(crate) fn usage(text: impl fmt::Display) -> Self {
        Self { status: 2, text: visible(&text.to_string()) }
    }
}

/// Ignores `Ended`, because the `Closed` event that follows has the real cause.
pub(crate) fn unless_closed<T>(requested: Result<T, RequestError>) -> Result<(), Failure> {
    match requested {
        Ok(_) | Err(RequestError::Ended) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

impl From<clap::Error> for Failure {
    fn from(error: clap::Error) -> Self {
        let lines: Vec<_> = error.to_string().lines().map(visible).collect();
        Self { status: 2, text: lines.join("\n") }
    }
}

/// The configuration comes from the arguments, so this is a usage error.
impl From<UsageError> for Failure {
    fn from(error: UsageError) -> Self {
        Self::usage(error)
    }
}

/// Only an argument can make a request invalid, such as a destination with a newline on 1.0.
impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        Self::usage(error)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
