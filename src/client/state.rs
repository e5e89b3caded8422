//! The states of a client session. Only this file changes them.

use core::fmt;

use super::receipts::{OutboxRange, ReceiptId};
use crate::session::{Owner, RequestError, UsageError};
use crate::version::Version;

/// How far a session has come.
///
/// | state           | what happens           | next state      |
/// |-----------------|------------------------|-----------------|
/// | (none)          | CONNECT is queued      | `Connecting`    |
/// | `Connecting`    | CONNECTED is accepted  | `Connected`     |
/// | `Connected`     | DISCONNECT is queued   | `Disconnecting` |
/// | any             | the client reconnects  | `Connecting`    |
///
/// The end of the session is not a state here: `Connection::is_closed` tells it, and the state stays
/// as it was.
#[derive(Clone, Copy)]
pub(super) struct State {
    current: Current,
}

#[derive(Clone, Copy, Debug)]
enum Current {
    Connecting,
    Connected(Version),
    Disconnecting(Version, Disconnect),
}

/// The DISCONNECT that was queued.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disconnect {
    /// The receipt that it asks for, which ends the session.
    pub(super) receipt: ReceiptId,
    pub(super) frame: OutboxRange,
}

impl State {
    pub(super) fn connect_queued() -> Self {
        Self { current: Current::Connecting }
    }

    pub(super) fn connected(&mut self, version: Version) {
        debug_assert!(self.is_connecting(), "a second CONNECTED is refused");
        self.current = Current::Connected(version);
    }

    pub(super) fn disconnect_queued(&mut self, version: Version, disconnect: Disconnect) {
        debug_assert_eq!(self.ready(), Ok(version), "a second DISCONNECT is refused");
        self.current = Current::Disconnecting(version, disconnect);
    }

    pub(super) fn reconnected(&mut self) {
        *self = Self::connect_queued();
    }

    pub(super) fn is_connecting(self) -> bool {
        matches!(self.current, Current::Connecting)
    }

    /// The DISCONNECT, once it was queued.
    pub(super) fn disconnect(self) -> Option<Disconnect> {
        match self.current {
            Current::Connecting | Current::Connected(_) => None,
            Current::Disconnecting(_, disconnect) => Some(disconnect),
        }
    }

    /// The version of the session, once CONNECTED was accepted.
    pub(super) fn version(self) -> Option<Version> {
        match self.current {
            Current::Connecting => None,
            Current::Connected(version) | Current::Disconnecting(version, _) => Some(version),
        }
    }

    /// The version in which a request is written; an error in states that take no request.
    pub(super) fn ready(self) -> Result<Version, RequestError> {
        match self.current {
            Current::Connected(version) => Ok(version),
            Current::Connecting | Current::Disconnecting(..) => Err(RequestError::NotConnected),
        }
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.current.fmt(f)
    }
}

/// One session of one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct SessionId {
    client: Owner,
    /// How often the client has reconnected.
    reconnects: u64,
}

impl SessionId {
    pub(super) fn first(client: Owner) -> Self {
        Self { client, reconnects: 0 }
    }

    pub(super) fn next(self) -> Self {
        Self { reconnects: self.reconnects.wrapping_add(1), ..self }
    }

    /// Refuses a token of another session.
    pub(super) fn check(self, token: Self) -> Result<(), UsageError> {
        if self == token { Ok(()) } else { Err(UsageError::Stale) }
    }
}
