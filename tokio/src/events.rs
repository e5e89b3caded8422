//! What happens to the connection.

use std::borrow::Cow;
use std::sync::Arc;

use stomp_proto::{Frame, Version};
use tokio::time::Instant;

use crate::error::{ConnectError, Failure};
use crate::profile::Profile;

/// The state of a client: the result of [`Client::state`](crate::Client::state).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct State {
    /// Whether there is a session.
    pub status: Status,
    /// When the status has changed.
    pub since: Instant,
    /// How many sessions have begun.
    pub sessions: u64,
    /// Why the last session or attempt has failed. It stays when the next session begins.
    pub last_error: Option<Failure>,
    /// The server profile of the latest session, or [`Profile::Generic`] before the first.
    pub profile: Profile,
    /// The CONNECTED frame of the latest session, or `None` before the first.
    pub connected_frame: Option<Frame>,
}

/// Whether a client has a session.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// The client connects, or waits for its next attempt.
    Connecting,
    /// There is a session.
    #[non_exhaustive]
    Connected {
        /// The address of the broker, without credentials.
        address: String,
        /// The version of the session.
        version: Version,
    },
    /// The client has disconnected or has given up.
    Closed,
}

impl State {
    /// Whether there is a session.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        matches!(self.status, Status::Connected { .. })
    }

    /// Returns a header of the latest CONNECTED frame, such as `server`, `session` or Spring's `user-name`.
    #[must_use]
    pub fn connected_header(&self, name: &str) -> Option<Cow<'_, str>> {
        self.connected_frame.as_ref()?.header(name)
    }
}

/// What happens to the connection of a client: the items of [`Client::events`](crate::Client::events).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ConnectionEvent {
    /// A session has begun. Subscriptions continue in it.
    Connected {
        /// The address of the broker, without credentials.
        address: String,
        /// The version of the session.
        version: Version,
    },
    /// The session has ended; the client reconnects, unless it was told to disconnect.
    Disconnected {
        /// How it ended.
        reason: String,
    },
    /// An attempt to connect has failed.
    ConnectFailed {
        /// How often in a row.
        attempt: u32,
        /// Why.
        error: Arc<ConnectError>,
    },
    /// The client has given up, or has disconnected. Nothing more happens.
    Closed,
}
