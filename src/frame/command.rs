//! STOMP commands, connection roles and acknowledgement modes.

use core::fmt;
use core::str::FromStr;

use crate::version::Version;

/// The command on the first line of a STOMP frame.
///
/// The decoder rejects any command that is not listed here. Commands are ordered as in
/// [`Command::ALL`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Command {
    /// Opens a session.
    Connect,
    /// Opens a session like CONNECT, but cannot be mistaken for HTTP. Added in STOMP 1.1.
    Stomp,
    /// Accepts a client's CONNECT and reports the negotiated version.
    Connected,
    /// Sends a message to a destination.
    Send,
    /// Starts a subscription to a destination.
    Subscribe,
    /// Ends a subscription.
    Unsubscribe,
    /// Acknowledges that a message was consumed.
    Ack,
    /// Reports that a message was not consumed. Added in STOMP 1.1.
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

/// Identifies the client or the server side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// The side that opens the connection and sends CONNECT.
    Client,
    /// The side that accepts the connection and replies with CONNECTED.
    Server,
}

impl Command {
    /// All STOMP commands.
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

    /// Returns the command's name on the wire, such as `"SEND"`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.line().trim_ascii_end()
    }

    /// Returns the command's name followed by LF.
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

    /// Returns the side of the connection that sends this command.
    #[must_use]
    pub const fn sender(self) -> Role {
        match self {
            Self::Connected | Self::Message | Self::Receipt | Self::Error => Role::Server,
            _ => Role::Client,
        }
    }

    /// Returns `true` for the commands that may have a body: SEND, MESSAGE and ERROR.
    #[must_use]
    pub const fn may_have_body(self) -> bool {
        matches!(self, Self::Send | Self::Message | Self::Error)
    }

    /// Returns the STOMP version that introduced the command.
    #[must_use]
    pub const fn since(self) -> Version {
        match self {
            Self::Stomp | Self::Nack => Version::V1_1,
            _ => Version::V1_0,
        }
    }

    /// Returns `true` if this command's headers are escaped in STOMP 1.1 and 1.2.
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

/// Parses a command's name on the wire, such as `"SEND"`. Commands are case-sensitive.
impl FromStr for Command {
    type Err = ParseCommandError;

    fn from_str(text: &str) -> Result<Self, ParseCommandError> {
        Self::ALL.into_iter().find(|command| command.as_str() == text).ok_or(ParseCommandError)
    }
}

/// The error returned when a string is not the name of a STOMP [`Command`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParseCommandError;

impl fmt::Display for ParseCommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "not a STOMP command: expected an upper-case name such as SEND, without whitespace",
        )
    }
}

impl core::error::Error for ParseCommandError {}

/// The acknowledgement mode of a subscription, sent in the `ack` header of SUBSCRIBE.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum AckMode {
    /// `auto`: the server considers a message consumed as soon as it has sent it.
    #[default]
    Auto,
    /// `client`: an ACK or NACK is cumulative, and also covers the subscription's earlier messages.
    Client,
    /// `client-individual`: an ACK or NACK covers a single message. Added in STOMP 1.1.
    ClientIndividual,
}

impl AckMode {
    /// Returns the value of the `ack` header for this mode.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Client => "client",
            Self::ClientIndividual => "client-individual",
        }
    }

    /// Returns `true` if the client must acknowledge messages.
    pub(crate) fn expects_ack(self) -> bool {
        self != Self::Auto
    }

    /// Parses the value of an `ack` header. Returns `None` unless it matches a mode exactly.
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

/// Parses the same strings as [`AckMode::parse`], such as `"client-individual"`.
impl FromStr for AckMode {
    type Err = ParseAckModeError;

    fn from_str(text: &str) -> Result<Self, ParseAckModeError> {
        Self::parse(text).ok_or(ParseAckModeError)
    }
}

/// The error returned when a string is not the name of an [`AckMode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParseAckModeError;

impl fmt::Display for ParseAckModeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not an acknowledgement mode: expected auto, client or client-individual")
    }
}

impl core::error::Error for ParseAckModeError {}
