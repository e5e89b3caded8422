//! The interface between the connection loop and its transport.

use std::io;

use stomp_proto::Session;

use super::closing::{Closing, Fault};
use super::stream::Stream;

/// The progress of closing the write side.
#[derive(PartialEq, Eq)]
pub(super) enum End {
    Open,
    Wanted,
    Done,
}

/// Whether the transport should read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reading {
    Wanted,
    /// The session applies back-pressure.
    Paused,
}

impl Reading {
    /// Converts the `read` flag of [`Io::Wait`](stomp_proto::Io::Wait).
    pub(crate) fn when(read: bool) -> Self {
        if read { Self::Wanted } else { Self::Paused }
    }
}

/// The state of a client's login.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// CONNECT has not arrived, or was refused.
    None,
    /// The backend is checking CONNECT.
    Pending,
    Granted,
}

pub(crate) trait Transport: Send {
    /// Waits until the transport can read (if wanted) or write (if there is output), and does both
    /// as far as possible. Cancel-safe.
    ///
    /// EOF is not an error; it is passed to the session.
    fn progress<S>(
        &mut self,
        session: &mut S,
        reading: Reading,
    ) -> impl Future<Output = Result<(), Broken>> + Send
    where
        S: Session + Send;

    /// Makes the next call of `progress` close the write side with this reason.
    fn close_write(&mut self, closing: &Closing);

    /// Returns the byte stream, whose TLS layer may still hold output.
    fn into_stream(self) -> Option<Stream>;

    /// Passes the state of the login to a transport that buffers input outside the session.
    fn set_access(&mut self, _access: Access) {}
}

/// A failure of the transport.
#[derive(Debug)]
pub(crate) enum Broken {
    /// The connection can be neither read nor written.
    Lost,
    /// A write has failed. What the client sent before can still be read.
    Write,
    /// The client violated the WebSocket protocol. Writing still works. Reported once.
    Fault(Fault),
}

impl From<io::Error> for Broken {
    fn from(_: io::Error) -> Self {
        Self::Lost
    }
}
