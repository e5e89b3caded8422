//! The commands of STOMP, and the modes of acknowledgement.

use core::fmt;

use crate::version::Version;

/// The command of a frame. Every other command is a protocol error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// Opens a session.
    Connect,
    /// The same as CONNECT, but easier to distinguish from HTTP; since 1.1.
    Stomp,
    /// The server's answer to CONNECT.
    Connected,
    /// Sends a message to a destination.
    Send,
    /// Starts a subscription to a destination.
    Subscribe,
    /// Ends a subscription.
    Unsubscribe,
    /// Acknowledges a message: it was consumed.
    Ack,
    /// Tells the server that a message was not consumed; since 1.1.
    Nack,
    /// Starts a transaction.
    Begin,
    /// Commits a transaction.
    Commit,
    /// Rolls a transaction back.
    Abort,
    /// Ends the session.
    Disconnect,
    /// Delivers a message to a subscription.
    Message,
    /// Confirms that the server has processed a frame with a `receipt` header.
    Receipt,
    /// Reports an error; the server then closes the connection.
    Error,
}

/// One of the two ends of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// The end that opened the connection and sends CONNECT.
    Client,
    /// The end that answers with CONNECTED.
    Server,
}

impl Command {
    /// Every command.
    pub const ALL: [Self; 15] = [
        Self::Connect,
        Self::Stomp,
        Self::Connected,
        Self::Send,
        Self::Subscribe,
        Self::Unsubscribe,
        Self::Ack,
        Self::Nack,
        Self::Begin,
        Self::Commit,
        Self::Abort,
        Self::Disconnect,
        Self::Message,
        Self::Receipt,
        Self::Error,
    ];

    /// The command as it is written in a frame.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.line().trim_ascii_end()
    }

    /// The first line of a frame.
    pub(crate) const fn line(self) -> &'static str {
        match self {
            Self::Connect => "CONNECT\n",
            Self::Stomp => "STOMP\n",
            Self::Connected => "CONNECTED\n",
            Self::Send => "SEND\n",
            Self::Subscribe => "SUBSCRIBE\n",
            Self::Unsubscribe => "UNSUBSCRIBE\n",
            Self::Ack => "ACK\n",
            Self::Nack => "NACK\n",
            Self::Begin => "BEGIN\n",
            Self::Commit => "COMMIT\n",
            Self::Abort => "ABORT\n",
            Self::Disconnect => "DISCONNECT\n",
            Self::Message => "MESSAGE\n",
            Self::Receipt => "RECEIPT\n",
            Self::Error => "ERROR\n",
        }
    }

    /// The end that sends this command.
    #[must_use]
    pub const fn sender(self) -> Role {
        match self {
            Self::Connected | Self::Message | Self::Receipt | Self::Error => Role::Server,
            _ => Role::Client,
        }
    }

    /// Whether a frame with this command may have a body (STOMP 1.2, "Body").
    #[must_use]
    pub const fn may_have_body(self) -> bool {
        matches!(self, Self::Send | Self::Message | Self::Error)
    }

    /// The version that introduced the command.
    #[must_use]
    pub const fn since(self) -> Version {
        match self {
            Self::Stomp | Self::Nack => Version::V1_1,
            _ => Version::V1_0,
        }
    }

    /// Whether the headers are escaped, in versions with escapes.
    ///
    /// STOMP 1.2, "Value Encoding", exempts CONNECT and CONNECTED. STOMP is treated like CONNECT.
    pub(crate) const fn escapes_headers(self) -> bool {
        !matches!(self, Self::Connect | Self::Stomp | Self::Connected)
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// How the messages of a subscription are acknowledged: the `ack` header of SUBSCRIBE.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum AckMode {
    /// `auto`: a message counts as consumed once it is sent.
    #[default]
    Auto,
    /// `client`: an ACK or NACK covers all messages of the subscription up to its own.
    Client,
    /// `client-individual`: an ACK or NACK covers its own message; since 1.1.
    ClientIndividual,
}

impl AckMode {
    /// The mode as the header writes it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Client => "client",
            Self::ClientIndividual => "client-individual",
        }
    }

    /// Whether the client acknowledges.
    pub(crate) fn is_by_client(self) -> bool {
        self != Self::Auto
    }

    /// The mode that a header value names.
    #[must_use]
    pub fn parse(value: &str) -> Option<Self> {
        let all = [Self::Auto, Self::Client, Self::ClientIndividual];
        all.into_iter().find(|mode| mode.as_str() == value)
    }
}

impl fmt::Display for AckMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
