//! The state and identity of a client session.

use super::receipts::OutboxRange;
use crate::session::{Owner, ReceiptId, UsageError};
use crate::version::Version;

/// The phase of a client session.
///
/// | state           | what happens           | next state      |
/// |-----------------|------------------------|-----------------|
/// | (none)          | CONNECT is queued      | `Connecting`    |
/// | `Connecting`    | CONNECTED is accepted  | `Connected`     |
/// | `Connected`     | DISCONNECT is queued   | `Disconnecting` |
/// | any             | the client reconnects  | `Connecting`    |
///
/// Closing does not change the state. Use `Connection::is_closed` to test for it.
#[derive(Debug)]
pub(super) enum SessionState {
    Connecting,
    Connected(Version),
    Disconnecting(Version, Disconnect),
}

/// The DISCONNECT that was queued.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disconnect {
    /// The session ends when this receipt arrives.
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

impl SessionState {
    pub(super) fn is_connecting(&self) -> bool {
        matches!(self, Self::Connecting)
    }

    pub(super) fn disconnect(&self) -> Option<&Disconnect> {
        match self {
            Self::Connecting | Self::Connected(_) => None,
            Self::Disconnecting(_, disconnect) => Some(disconnect),
        }
    }

    pub(super) fn version(&self) -> Option<Version> {
        match self {
            Self::Connecting => None,
            Self::Connected(version) | Self::Disconnecting(version, _) => Some(*version),
        }
    }
}

/// Distinguishes a session from those of other clients, and from the same client's earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct SessionId {
    client: Owner,
    reconnects: u64,
}

impl SessionId {
    pub(super) fn first(client: Owner) -> Self {
        Self { client, reconnects: 0 }
    }

    pub(super) fn next(self) -> Self {
        Self { reconnects: self.reconnects.wrapping_add(1), ..self }
    }

    /// Fails if a token belongs to another session.
    pub(super) fn check(self, token: Self) -> Result<(), UsageError> {
        if self == token { Ok(()) } else { Err(UsageError::Stale) }
    }
}
