//! The configuration of a client, and what it accepts from a broker although the texts forbid it.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use crate::codec::{Limits, MalformedHeader};
use crate::session::keep_alive::LONGEST_TIMEOUT;
use crate::session::{HeartBeat, HeartBeatTiming, Tolerance};
use crate::version::{Version, VersionSet};

/// The configuration of a [`Client`](super::Client): a builder.
///
/// ```
/// use core::time::Duration;
/// use stomp_proto::{ClientConfig, HeartBeat};
/// let config = ClientConfig::new("broker")
///     .login("alice")
///     .passcode("hush")
///     .heart_beat(HeartBeat::every(Duration::from_secs(10)));
/// assert!(!format!("{config:?}").contains("hush"));
/// ```
#[derive(Clone, PartialEq, Eq)]
#[must_use]
pub struct ClientConfig {
    pub(super) host: Option<String>,
    pub(super) login: Option<String>,
    pub(super) passcode: Option<String>,
    pub(super) headers: Vec<(String, String)>,
    pub(super) versions: VersionSet,
    pub(super) subprotocol: Option<Version>,
    pub(super) version_mismatch: VersionMismatch,
    pub(super) connect_command: ConnectCommand,
    pub(super) escape_connect: bool,
    pub(super) heart_beat: HeartBeat,
    pub(super) heart_beat_timing: HeartBeatTiming,
    pub(super) malformed_header: MalformedHeader,
    pub(super) tolerances: Tolerances,
    pub(super) receipt_timeout: Option<Duration>,
    pub(super) limits: Limits,
}

/// The command that opens a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConnectCommand {
    /// CONNECT, which every broker knows.
    #[default]
    Connect,
    /// STOMP, which a broker cannot take for HTTP. Brokers of 1.0 do not know it, and some brokers of
    /// 1.1 do not either (STOMP 1.2, "CONNECT or STOMP Frame").
    Stomp,
}

/// What happens if the broker chooses a version that CONNECT did not offer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VersionMismatch {
    /// The session ends.
    #[default]
    Fatal,
    /// The session goes on in the version of CONNECTED, if this crate supports that version. Some
    /// brokers answer 1.1 to every client, and some ignore the WebSocket subprotocol.
    Allowed,
}

impl ClientConfig {
    /// A configuration with a virtual host: the name of the broker's machine, or what the manual of the
    /// broker says (`/` for RabbitMQ).
    ///
    /// It offers all versions, without login and without heart-beats.
    pub fn new(host: impl Into<String>) -> Self {
        Self { host: Some(host.into()), ..Self::without_host() }
    }

    /// A configuration without a virtual host. It can offer only 1.0: set [`versions`](Self::versions)
    /// to that.
    pub fn without_host() -> Self {
        Self {
            host: None,
            login: None,
            passcode: None,
            headers: Vec::new(),
            versions: VersionSet::ALL,
            subprotocol: None,
            version_mismatch: VersionMismatch::default(),
            connect_command: ConnectCommand::default(),
            escape_connect: false,
            heart_beat: HeartBeat::NONE,
            heart_beat_timing: HeartBeatTiming::default(),
            malformed_header: MalformedHeader::Keep,
            tolerances: Tolerances {
                leniency: Leniency::default(),
                missing_ack: Tolerance::Refuse,
            },
            receipt_timeout: None,
            limits: Limits::CLIENT,
        }
    }

    /// The user.
    pub fn login(mut self, login: impl Into<String>) -> Self {
        self.login = Some(login.into());
        self
    }

    /// The password of the user.
    pub fn passcode(mut self, passcode: impl Into<String>) -> Self {
        self.passcode = Some(passcode.into());
        self
    }

    /// Adds a header to CONNECT after the others, such as `client-id`; not one that CONNECT
    /// [owns](super::SendRequest#headers-that-a-request-owns).
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }

    /// The versions to offer. Default: all.
    pub fn versions(mut self, versions: impl Into<VersionSet>) -> Self {
        self.versions = versions.into();
        self
    }

    /// The version of the WebSocket subprotocol, if the handshake has chosen one: only this version is
    /// offered, and another one in CONNECTED is a [`VersionMismatch`].
    pub fn subprotocol(mut self, version: impl Into<Option<Version>>) -> Self {
        self.subprotocol = version.into();
        self
    }

    /// What happens if the broker chooses a version that was not offered. Default:
    /// [`VersionMismatch::Fatal`].
    pub fn version_mismatch(mut self, version_mismatch: VersionMismatch) -> Self {
        self.version_mismatch = version_mismatch;
        self
    }

    /// The command that opens the session. Default: [`ConnectCommand::Connect`].
    pub fn connect_command(mut self, command: ConnectCommand) -> Self {
        self.connect_command = command;
        self
    }

    /// Escapes the values in CONNECT, as in other frames of 1.2. Default: they are not escaped (STOMP
    /// 1.2, "Value Encoding").
    ///
    /// RabbitMQ and ActiveMQ unescape CONNECT although the text exempts it. A passcode with a backslash
    /// works there only with this method.
    pub fn escape_connect(mut self) -> Self {
        self.escape_connect = true;
        self
    }

    /// The heart-beats to offer, such as [`HeartBeat::every`]. Default: [`HeartBeat::NONE`].
    ///
    /// 1.0 has no heart-beats, but they are used there too if the broker's CONNECTED has them.
    pub fn heart_beat(mut self, heart_beat: HeartBeat) -> Self {
        self.heart_beat = heart_beat;
        self
    }

    /// How early heart-beats are sent, and how late those of the broker may come.
    pub fn heart_beat_timing(mut self, timing: HeartBeatTiming) -> Self {
        self.heart_beat_timing = timing;
        self
    }

    /// What happens to malformed header lines. Default: [`MalformedHeader::Keep`], because brokers
    /// relay the headers of other clients.
    pub fn malformed_header(mut self, malformed_header: MalformedHeader) -> Self {
        self.malformed_header = malformed_header;
        self
    }

    /// What is accepted although the texts forbid it to the broker. Default: [`Leniency::LENIENT`].
    pub fn leniency(mut self, leniency: Leniency) -> Self {
        self.tolerances.leniency = leniency;
        self
    }

    /// Accepts a STOMP 1.2 MESSAGE that has no `ack` header although its subscription uses the
    /// `client` or `client-individual` mode. By default such a frame ends the session.
    ///
    /// Spring's simple broker sends these, because it ignores acknowledgements. The message has no
    /// [`token`](super::Message::token) and reports [`Deviation::MissingAck`]. This setting is
    /// independent of [`leniency`](Self::leniency).
    pub fn accept_missing_ack(mut self) -> Self {
        self.tolerances.missing_ack = Tolerance::Accept;
        self
    }

    /// The time for each receipt, from the first poll after its request was queued; at most 49 days. When
    /// it has passed, the application gets [`Event::ReceiptOverdue`](super::Event::ReceiptOverdue), and the
    /// session goes on. Default: no limit.
    pub fn receipt_timeout(mut self, timeout: Duration) -> Self {
        self.receipt_timeout = Some(timeout.min(LONGEST_TIMEOUT));
        self
    }

    /// The limits of memory and the timeouts. Default: [`Limits::CLIENT`].
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }
}

impl fmt::Debug for ClientConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `login` and `passcode` are credentials, and any other header can be one.
        let redacted = |value: &Option<String>| value.as_ref().map(|_| "…");
        let names: Vec<_> = self.headers.iter().map(|(name, _)| name).collect();
        f.debug_struct("ClientConfig")
            .field("host", &self.host)
            .field("login", &redacted(&self.login))
            .field("passcode", &redacted(&self.passcode))
            .field("headers", &names)
            .field("versions", &self.versions)
            .field("subprotocol", &self.subprotocol)
            .field("version_mismatch", &self.version_mismatch)
            .field("connect_command", &self.connect_command)
            .field("escape_connect", &self.escape_connect)
            .field("heart_beat", &self.heart_beat)
            .field("heart_beat_timing", &self.heart_beat_timing)
            .field("malformed_header", &self.malformed_header)
            .field("leniency", &self.tolerances.leniency)
            .field("missing_ack", &self.tolerances.missing_ack)
            .field("receipt_timeout", &self.receipt_timeout)
            .field("limits", &self.limits)
            .finish()
    }
}

/// What a client accepts although the texts forbid it to the broker. The counterpart at the server is
/// [`Dialect`](crate::server::Dialect).
///
/// [`Message::deviations`](super::Message::deviations) and
/// [`Connected::deviations`](super::Connected::deviations) list what was accepted, for the application
/// to log or count. What is refused ends the session with a
/// [`ProtocolError`](crate::ProtocolError) that names the header.
///
/// A MESSAGE without a required header is accepted only if its subscription is known and if its ACK
/// does not need the header. The subscription is known if the message names one of this session, or if
/// it names none and exactly one live subscription has its destination.
///
/// [`VersionMismatch`](super::VersionMismatch) and
/// [`MalformedHeader`](crate::codec::MalformedHeader) are set separately, in the
/// [`ClientConfig`](super::ClientConfig).
///
/// ```
/// use stomp_proto::client::{Leniency, Tolerance};
/// let leniency = Leniency { missing_destination: Tolerance::Accept, ..Leniency::STRICT };
/// assert_ne!(leniency, Leniency::LENIENT);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leniency {
    /// A MESSAGE without `destination`, with `subscription`.
    pub missing_destination: Tolerance,
    /// A MESSAGE without `message-id`. Not in the modes `client` and `client-individual` on 1.0 and
    /// 1.1, where the ACK needs it.
    pub missing_message_id: Tolerance,
    /// A MESSAGE without `subscription` on 1.1 and 1.2, if exactly one live subscription has its
    /// destination. Not in the modes `client` and `client-individual` on 1.1, where the ACK needs it.
    pub missing_subscription: Tolerance,
    /// An invalid `heart-beat` in CONNECTED: then there are no heart-beats.
    pub invalid_heart_beat: Tolerance,
}

impl Leniency {
    /// Everything is accepted. The default, because the user of a client cannot repair the broker.
    pub const LENIENT: Self = Self {
        missing_destination: Tolerance::Accept,
        missing_message_id: Tolerance::Accept,
        missing_subscription: Tolerance::Accept,
        invalid_heart_beat: Tolerance::Accept,
    };

    /// Nothing is accepted that the texts forbid.
    pub const STRICT: Self = Self {
        missing_destination: Tolerance::Refuse,
        missing_message_id: Tolerance::Refuse,
        missing_subscription: Tolerance::Refuse,
        invalid_heart_beat: Tolerance::Refuse,
    };
}

/// A [`Leniency`] plus the settings that cannot be added to that exhaustive struct.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Tolerances {
    pub(super) leniency: Leniency,
    pub(super) missing_ack: Tolerance,
}

impl Tolerances {
    pub(super) fn accepts(self, deviation: Deviation) -> bool {
        let tolerance = match deviation {
            Deviation::MissingDestination => self.leniency.missing_destination,
            Deviation::MissingMessageId => self.leniency.missing_message_id,
            Deviation::MissingSubscription => self.leniency.missing_subscription,
            Deviation::InvalidHeartBeat => self.leniency.invalid_heart_beat,
            Deviation::MissingAck => self.missing_ack,
        };
        tolerance.accepts()
    }
}

impl Default for Leniency {
    fn default() -> Self {
        Self::LENIENT
    }
}

/// Something that a broker must not do and that a [`Leniency`] has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Deviation {
    /// A MESSAGE without `destination`.
    MissingDestination,
    /// A MESSAGE without `message-id`.
    MissingMessageId,
    /// A MESSAGE without `subscription` on 1.1 or 1.2.
    MissingSubscription,
    /// An invalid `heart-beat` in CONNECTED.
    InvalidHeartBeat,
    /// A STOMP 1.2 MESSAGE that needs an acknowledgement has no `ack` header. See
    /// [`ClientConfig::accept_missing_ack`].
    MissingAck,
}

impl fmt::Display for Deviation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::MissingDestination => "MESSAGE without destination",
            Self::MissingMessageId => "MESSAGE without message-id",
            Self::MissingSubscription => "MESSAGE without subscription",
            Self::InvalidHeartBeat => "CONNECTED with an invalid heart-beat",
            Self::MissingAck => "MESSAGE without ack",
        })
    }
}

/// The deviations of one frame, in the order of [`Deviation`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Deviations(u8);

impl Deviations {
    pub(super) const NONE: Self = Self(0);

    const ALL: [Deviation; 5] = [
        Deviation::MissingDestination,
        Deviation::MissingMessageId,
        Deviation::MissingSubscription,
        Deviation::InvalidHeartBeat,
        Deviation::MissingAck,
    ];

    pub(super) fn add(&mut self, deviation: Deviation) {
        self.0 |= 1 << deviation as u8;
    }

    pub(super) fn has(self, deviation: Deviation) -> bool {
        self.0 & (1 << deviation as u8) != 0
    }

    pub(super) fn iter(self) -> impl Iterator<Item = Deviation> {
        Self::ALL.into_iter().filter(move |deviation| self.has(*deviation))
    }
}

#[cfg(test)]
mod tests {

    use alloc::format;

    use super::*;

    /// requirement C-009
    #[test]
    fn no_credential_is_shown() {
        let config = ClientConfig::new("h")
            .login("secret-1")
            .passcode("secret-2")
            .header("x-token", "secret-3");
        let shown = format!("{config:?}");
        assert!(!shown.contains("secret-"), "{shown}");
        assert!(shown.contains("passcode: Some(\"…\")") && shown.contains("x-token"), "{shown}");
    }
}
