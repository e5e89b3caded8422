//! The connection's state and events, as the application sees them.

use core::fmt;
use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use stomp_proto::{Frame, Version};
use tokio::time::Instant;

use crate::error::{ConnectError, Failure};
use crate::profile::{DeadLetterRules, Profile};

/// A snapshot of a client's connection, returned by [`Client::state`](crate::Client::state).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct State {
    /// Whether the client is connecting, connected or closed.
    pub status: Status,
    /// The time at which the status last changed.
    pub since: Instant,
    /// The number of sessions started so far. Each reconnect adds one.
    pub sessions: u64,
    /// The most recent failed attempt or lost session. A successful reconnect does not clear it.
    pub last_error: Option<Failure>,
    /// The server profile of the latest session, or [`Profile::Generic`] before the first.
    pub profile: Profile,
    pub(crate) server: Server,
    /// The CONNECTED frame of the latest session, or `None` before the first.
    pub connected_frame: Option<Frame>,
    pub(crate) connected_body: ConnectedBody,
    /// Whether the broker sent the receipt for DISCONNECT, which proves that it received every
    /// frame of the last session. It is `false` until the status is [`Status::Closed`].
    ///
    /// If it stays `false`, [`last_error`](Self::last_error) has the reason, unless there was no
    /// session or the broker closed the connection normally. A WebSocket that ends without a Close
    /// message, or with a code other than 1000, is an error. RabbitMQ's does that if messages
    /// arrive during DISCONNECT.
    ///
    /// It proves nothing about earlier sessions. [`flush`](crate::Client::flush) reports frames
    /// that one of them left unwritten.
    ///
    /// Received does not mean accepted: RabbitMQ can confirm DISCONNECT before it refuses a message
    /// to a missing exchange. To learn the outcome of a message, request its
    /// [receipt](crate::Config::receipts).
    pub is_disconnect_confirmed: bool,
}

/// Indicates whether a client is connecting, connected or closed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// The client is connecting, or waiting for its next attempt.
    Connecting,
    /// A session is established.
    #[non_exhaustive]
    Connected {
        /// The address of the broker, without credentials.
        address: String,
        /// The negotiated STOMP version.
        version: Version,
    },
    /// The client disconnected or gave up reconnecting, or its tokio runtime was shut down.
    Closed,
}

impl State {
    /// Returns `true` if a session is established.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        matches!(self.status, Status::Connected { .. })
    }

    /// Returns a header of the latest CONNECTED frame, such as `server`, `session` or Spring's `user-name`.
    #[must_use]
    pub fn connected_header(&self, name: &str) -> Option<Cow<'_, str>> {
        self.connected_frame.as_ref()?.header(name)
    }

    /// Returns the body of the latest CONNECTED frame, in which some servers send data.
    ///
    /// It is empty before the first session, and if the latest session's frame had none.
    /// [`connected_frame`](Self::connected_frame), `Debug` and the logs omit it. See
    /// [`Connected::body`](stomp_proto::client::Connected::body) for its limit.
    #[must_use]
    pub fn connected_body(&self) -> &Bytes {
        &self.connected_body.0
    }
}

/// What the handles need to know about the server of the latest session.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Server {
    /// Its position among the configured addresses, several of which can have one host and port.
    pub(crate) address_index: usize,
    pub(crate) dead_letters: DeadLetterRules,
}

/// Keeps the body of CONNECTED out of `Debug`, because it may contain a token.
#[derive(Clone, Default)]
pub(crate) struct ConnectedBody(pub(crate) Bytes);

impl fmt::Debug for ConnectedBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// A change of a client's connection, received from [`Client::events`](crate::Client::events).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ConnectionEvent {
    /// A session started. The client restores its subscriptions in it, which are
    /// [not active yet](crate::guide::brokers#updates-are-missed-after-a-reconnect).
    Connected {
        /// The address of the broker, without credentials.
        address: String,
        /// The negotiated STOMP version.
        version: Version,
    },
    /// The session ended. The client reconnects unless the application is disconnecting it.
    Disconnected {
        /// A description of why the session ended.
        reason: String,
    },
    /// A connection attempt failed.
    ConnectFailed {
        /// The number of consecutive failed attempts, starting at 1.
        attempt: u32,
        /// The reason the attempt failed.
        error: Arc<ConnectError>,
    },
    /// The client disconnected or gave up reconnecting, or its tokio runtime was shut down. This is
    /// the last event.
    Closed,
}
