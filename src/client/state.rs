//! The states of a client session, and what tells one session from the next.

use super::receipts::OutboxRange;
use crate::session::{Owner, ReceiptId, UsageError};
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
#[derive(Debug)]
pub(super) enum State {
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
    pub(super) reply: Option<Reply>,
}

/// How the broker responded after DISCONNECT was completely written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    Receipt,
    Eof,
}

impl State {
    pub(super) fn is_connecting(&self) -> bool {
        matches!(self, Self::Connecting)
    }

    /// The DISCONNECT, once it was queued.
    pub(super) fn disconnect(&self) -> Option<&Disconnect> {
        match self {
            Self::Connecting | Self::Connected(_) => None,
            Self::Disconnecting(_, disconnect) => Some(disconnect),
        }
    }

    /// The version of the session, once CONNECTED was accepted.
    pub(super) fn version(&self) -> Option<Version> {
        match self {
            Self::Connecting => None,
            Self::Connected(version) | Self::Disconnecting(version, _) => Some(*version),
        }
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
