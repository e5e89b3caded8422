//! What the loop of a connection knows of its transport.

use std::io;

use stomp_proto::Session;

use super::closing::{Closing, Fault};

/// Our end of the stream.
#[derive(PartialEq, Eq)]
pub(super) enum End {
    Open,
    Wanted,
    Done,
}

/// Whether a session is to be read into now.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reading {
    Wanted,
    /// The peer has to wait.
    Paused,
}

impl Reading {
    /// As [`Io::Wait`](stomp_proto::Io::Wait) says.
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
    /// Reads into a session, if that is wanted, and writes from it, if there is something, as soon as
    /// one or the other can be done. A call that is given up has done nothing.
    ///
    /// That the peer has ended its stream is no error: the session is told.
    fn progress<S>(
        &mut self,
        session: &mut S,
        reading: Reading,
    ) -> impl Future<Output = Result<(), Broken>> + Send
    where
        S: Session + Send;

    /// Nothing more will be written: the next `progress` ends our stream, and says why.
    fn close_write(&mut self, closing: &Closing);

    /// Passes the state of the login to a transport that buffers input outside the session.
    fn set_access(&mut self, _access: Access) {}
}

/// What has gone wrong with a connection.
#[derive(Debug)]
pub(crate) enum Broken {
    /// It is dead.
    Lost,
    /// A write has failed. What the client sent before can still be read.
    Write,
    /// What carries the frames is at fault. Frames can still be written. Said once.
    Fault(Fault),
}

impl From<io::Error> for Broken {
    fn from(_: io::Error) -> Self {
        Self::Lost
    }
}
