//! How a broker is set up: where it listens, and what its sessions accept.

use core::fmt;

use stomp_proto::HeartBeat;
use stomp_proto::destination::Scheme;
use stomp_proto::server::Dialect;

/// How sessions are set up.
#[derive(Clone, Debug)]
pub struct Config {
    /// What the sessions let pass.
    pub dialect: Dialect,
    /// What destinations mean.
    pub scheme: Scheme,
    /// What becomes of a SUBSCRIBE with a `selector`.
    pub selectors: Selectors,
    /// The fastest heart-beats that a client gets and that are asked of it. Default: one a second.
    pub heart_beat: HeartBeat,
    /// Whether a WebSocket has to name the subprotocol. Default: it need not.
    pub subprotocol: Subprotocol,
    /// Connections at a time and socket. Those that come when there are so many wait. Default: 10,000.
    pub max_connections: usize,
}

/// What is asked of a client that opens a WebSocket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Subprotocol {
    /// It may offer subprotocols. If none of them is of STOMP, none is chosen, and CONNECT negotiates.
    #[default]
    Optional,
    /// It has to offer one of STOMP. Any other handshake is refused with 400.
    Required,
}

impl Default for Config {
    fn default() -> Self {
        let heart_beat = HeartBeat { outgoing: 1000, incoming: 1000 };
        Self {
            dialect: Dialect::default(),
            scheme: Scheme::default(),
            selectors: Selectors::default(),
            heart_beat,
            subprotocol: Subprotocol::default(),
            max_connections: 10_000,
        }
    }
}

/// What becomes of a SUBSCRIBE with a `selector` (STOMP 1.0, "SUBSCRIBE"): the broker has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Selectors {
    /// It is refused: its client would get what it has no use for, and count it as consumed.
    #[default]
    Refused,
    /// The header is not looked at, as in RabbitMQ.
    Ignored,
}

/// Where to listen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// What is spoken there.
    pub protocol: Protocol,
    /// `host:port`; port 0 is any that is free.
    pub address: String,
}

/// What is spoken on a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// STOMP over TCP.
    Tcp,
    /// STOMP over WebSocket.
    ///
    /// A body of 1 KiB or more has fragments of its own, of 256 KiB at most. A client may send 16 MiB even
    /// before CONNECT, for 10 s. Its Close is answered with its own code, or with 1002 if that is not allowed.
    WebSocket,
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Tcp => "tcp",
            Self::WebSocket => "ws",
        })
    }
}
