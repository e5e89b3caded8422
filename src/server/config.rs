//! The configuration of a server, and its dialect.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use crate::codec::Limits;
use crate::session::keep_alive::LONGEST_TIMEOUT;
use crate::session::{HeartBeatTiming, Tolerance};
use crate::version::{EmptyAcceptVersion, Version, VersionSet};

/// The configuration of a [`Server`](super::Server): a builder.
///
/// ```
/// use stomp_proto::server::{Dialect, ServerConfig};
/// let config = ServerConfig::new().dialect(Dialect::SPEC);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct ServerConfig {
    pub(super) versions: VersionSet,
    pub(super) subprotocol: Option<Version>,
    pub(super) dialect: Dialect,
    pub(super) frame_end: FrameEnd,
    pub(super) message_id_prefix: String,
    pub(super) limits: Limits,
    pub(super) write_timeout: Duration,
    pub(super) heart_beat_timing: HeartBeatTiming,
}

impl ServerConfig {
    /// A server that speaks all versions and accepts what widely used brokers accept.
    pub fn new() -> Self {
        Self {
            versions: VersionSet::ALL,
            subprotocol: None,
            dialect: Dialect::default(),
            frame_end: FrameEnd::default(),
            message_id_prefix: String::new(),
            limits: Limits::SERVER,
            write_timeout: Duration::from_secs(60),
            heart_beat_timing: HeartBeatTiming::default(),
        }
    }

    /// The versions to speak. Default: all.
    pub fn versions(mut self, versions: impl Into<VersionSet>) -> Self {
        self.versions = versions.into();
        self
    }

    /// The version of the WebSocket subprotocol, if the handshake has chosen one: a CONNECT that does not
    /// offer it is refused.
    pub fn subprotocol(mut self, version: impl Into<Option<Version>>) -> Self {
        self.subprotocol = version.into();
        self
    }

    /// How a server reads what the texts leave open, and which deviations it accepts. Default:
    /// [`Dialect::LENIENT`].
    pub fn dialect(mut self, dialect: Dialect) -> Self {
        self.dialect = dialect;
        self
    }

    /// How frames end. Default: [`FrameEnd::Nul`].
    pub fn frame_end(mut self, frame_end: FrameEnd) -> Self {
        self.frame_end = frame_end;
        self
    }

    /// Sets the text that starts every `message-id` this session generates. Default: empty.
    ///
    /// **Without a prefix, generated ids repeat in every session**, so a consumer that deduplicates
    /// by `message-id` discards new messages after it reconnects. Give each session a prefix that
    /// is unique across restarts and ends with a separator. If a redelivered message must keep its
    /// id, set [`DeliveryBuilder::message_id`](super::DeliveryBuilder::message_id) instead.
    ///
    /// `:`, `\`, `%` and all bytes other than visible ASCII are percent-encoded, so that the id is
    /// the same in every STOMP version.
    ///
    /// ```
    /// use stomp_proto::ServerConfig;
    /// # let (started_at_ms, session_number) = (1_700_000_000_000_u64, 7);
    /// let prefix = format!("{started_at_ms}-{session_number}-");
    /// let config = ServerConfig::new().message_id_prefix(prefix);
    /// ```
    pub fn message_id_prefix(mut self, prefix: impl AsRef<str>) -> Self {
        let encode = |byte: u8| {
            if byte.is_ascii_graphic() && !b":\\%".contains(&byte) {
                char::from(byte).into()
            } else {
                format!("%{byte:02X}")
            }
        };
        self.message_id_prefix = prefix.as_ref().bytes().map(encode).collect();
        self
    }

    /// The limits of memory and the timeouts. Default: [`Limits::SERVER`].
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// How long a client may take no byte while the server does not read it because the outbox is full.
    /// Default: 60 s. It counts in whole milliseconds, and is at most 49 days.
    ///
    /// With more than [`Limits::max_outbox_len`] to write, a server handles no frames. When more than
    /// [`Limits::max_inbox_len`] has come meanwhile, it stops reading and cannot see heart-beats. Then this time
    /// runs, anew with each byte that the socket takes. When it is over, the output is discarded, the frames that
    /// have come are delivered, and the session ends with [`CloseReason::TimedOut`](crate::CloseReason::TimedOut).
    pub fn write_timeout(mut self, timeout: Duration) -> Self {
        self.write_timeout = timeout.min(LONGEST_TIMEOUT);
        self
    }

    /// How early heart-beats are sent, and how late those of the client may come.
    pub fn heart_beat_timing(mut self, timing: HeartBeatTiming) -> Self {
        self.heart_beat_timing = timing;
        self
    }

    /// The versions that this connection can speak.
    pub(super) fn open_versions(&self) -> VersionSet {
        match self.subprotocol {
            Some(version) => self.versions.intersection(version.into()),
            None => self.versions,
        }
    }
}

impl Default for ServerConfig {
    fn default() -> Self {
        Self::new()
    }
}

/// How the frames of a server end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FrameEnd {
    /// With NUL and nothing behind it.
    #[default]
    Nul,
    /// With NUL and LF, as those of many brokers do on TCP.
    ///
    /// Clients skip the LF. The STOMP extension of PHP needs it: it drops the byte behind NUL, whatever it
    /// is.
    NulAndEol,
}

/// How a server reads what the texts leave open, and which deviations from the texts it accepts.
///
/// A field of the type [`Tolerance`] names a deviation, and says whether it is accepted or an error.
///
/// ```
/// use stomp_proto::server::{Dialect, Tolerance};
/// let dialect = Dialect { nack_on_1_0: Tolerance::Refuse, ..Dialect::LENIENT };
/// assert_ne!(dialect, Dialect::SPEC);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dialect {
    /// What an `accept-version` header that lists nothing means.
    pub empty_accept_version: EmptyAcceptVersion,
    /// A CONNECT for 1.1 or later without `host`.
    pub missing_host: Tolerance,
    /// How the values of CONNECT are read.
    pub connect_escapes: ConnectEscapes,
    /// A SUBSCRIBE of 1.1 or later with an empty `id`.
    pub empty_subscription_id: Tolerance,
    /// The mode `client-individual` on 1.0, which does not know it.
    pub client_individual_on_1_0: Tolerance,
    /// NACK on 1.0, which does not know it.
    pub nack_on_1_0: Tolerance,
    /// Heart-beats on 1.0, which does not know them: negotiated or ignored.
    pub heart_beat_on_1_0: HeartBeatOn1_0,
    /// Blanks and tabs around the numbers of `heart-beat`, as in `10000, 10000`.
    pub heart_beat_blanks: Tolerance,
    /// `subscription` in the MESSAGE of 1.0.
    pub subscription_on_1_0: SubscriptionOn1_0,
    /// How a subscription of 1.0 without `id` is named.
    pub missing_id_on_1_0: MissingIdOn1_0,
    /// Whether MESSAGE on 1.2 has `ack` in the mode `auto` as well. An ACK or NACK of it gets its RECEIPT
    /// and settles nothing: the message was consumed when it was delivered.
    pub ack_in_auto: AckInAuto,
    /// What an ACK settles in the mode `client` on 1.0, whose text does not say it.
    pub ack_on_1_0: AckScope,
    /// ACK or NACK of 1.1 without `subscription`, as `Net::Stomp` sends it. It is read as on 1.0.
    pub ack_without_subscription: Tolerance,
    /// ACK or NACK of 1.1 with a wrong or unknown `subscription`. If one open delivery has its
    /// `message-id`, it acknowledges that one, as with large brokers, which read only the `message-id`.
    /// If the message was settled in the subscription that it names, it is a second ACK and settles nothing.
    pub ack_with_wrong_subscription: Tolerance,
    /// ACK or NACK of 1.2 whose `id` is a `message-id`. If one open delivery has it, it acknowledges that
    /// one, as with brokers that write one value into `message-id` and `ack`.
    pub ack_by_message_id: Tolerance,
    /// ACK or NACK of a delivery of this session that is already settled, or that the same transaction has
    /// acknowledged already. It is ignored. Ids that the application chose are known for the last 4,096
    /// settled deliveries, each by a hash of 64 bits.
    pub ack_of_settled: Tolerance,
    /// UNSUBSCRIBE of a subscription of this session that has already ended. It gets its RECEIPT and makes
    /// no event. The last 64 names of ended subscriptions are known, each by a hash of 64 bits.
    pub unsubscribe_of_ended: Tolerance,
    /// A header of a delivery that the version of the session cannot carry. It is left out.
    pub unrepresentable_header: Tolerance,
}

/// How a server reads the header values of CONNECT and STOMP. The texts say that they are not escaped, but
/// some clients escape them.
///
/// [`ConnectFrame::login`], [`ConnectFrame::passcode`] and [`ConnectFrame::host`] follow it. Both readings
/// are available in any case, and no escape in these values is an error.
///
/// [`ConnectFrame::login`]: super::ConnectFrame::login
/// [`ConnectFrame::passcode`]: super::ConnectFrame::passcode
/// [`ConnectFrame::host`]: super::ConnectFrame::host
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectEscapes {
    /// As they are: a backslash is a backslash (STOMP 1.2, "Value Encoding").
    Literal,
    /// With the escapes of the negotiated version decoded; 1.0 has none. A value with an undefined escape
    /// was not escaped, and is read as it is.
    Unescape,
}

/// Heart-beats on 1.0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartBeatOn1_0 {
    /// As on the later versions.
    Negotiate,
    /// The header is neither read nor answered.
    Ignore,
}

/// The `subscription` header of a 1.0 MESSAGE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubscriptionOn1_0 {
    /// If the client gave an id.
    IfNamed,
    /// Never.
    Never,
}

/// How a subscription without `id` is named, which 1.0 allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingIdOn1_0 {
    /// By its destination alone.
    Unnamed,
    /// By its destination, and by the id `auto-1`, `auto-2` and so on; ids that are in use are skipped.
    /// UNSUBSCRIBE can have either. MESSAGE has no `subscription`.
    Numbered,
}

/// The `ack` header of a 1.2 MESSAGE in the mode `auto`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckInAuto {
    /// Not written, because there is nothing to acknowledge.
    Omitted,
    /// Written, as in the other modes: the one of the [`Delivery`](super::Delivery), or one that the
    /// session makes. Of those that the application chose, the last 4,096 are known.
    Written,
}

/// What an ACK settles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckScope {
    /// All that was delivered for the subscription up to the message.
    Cumulative,
    /// The message.
    Individual,
}

impl Dialect {
    /// Only what the texts allow.
    pub const SPEC: Self = Self {
        empty_accept_version: EmptyAcceptVersion::NoVersion,
        missing_host: Tolerance::Refuse,
        connect_escapes: ConnectEscapes::Literal,
        empty_subscription_id: Tolerance::Accept,
        client_individual_on_1_0: Tolerance::Refuse,
        nack_on_1_0: Tolerance::Refuse,
        heart_beat_on_1_0: HeartBeatOn1_0::Ignore,
        heart_beat_blanks: Tolerance::Refuse,
        subscription_on_1_0: SubscriptionOn1_0::IfNamed,
        missing_id_on_1_0: MissingIdOn1_0::Unnamed,
        ack_in_auto: AckInAuto::Omitted,
        ack_on_1_0: AckScope::Individual,
        ack_without_subscription: Tolerance::Refuse,
        ack_with_wrong_subscription: Tolerance::Refuse,
        ack_by_message_id: Tolerance::Refuse,
        ack_of_settled: Tolerance::Refuse,
        unsubscribe_of_ended: Tolerance::Refuse,
        unrepresentable_header: Tolerance::Refuse,
    };

    /// What widely used brokers accept. The default.
    pub const LENIENT: Self = Self {
        empty_accept_version: EmptyAcceptVersion::Means1_0,
        missing_host: Tolerance::Accept,
        connect_escapes: ConnectEscapes::Literal,
        empty_subscription_id: Tolerance::Accept,
        client_individual_on_1_0: Tolerance::Accept,
        nack_on_1_0: Tolerance::Accept,
        heart_beat_on_1_0: HeartBeatOn1_0::Negotiate,
        heart_beat_blanks: Tolerance::Accept,
        subscription_on_1_0: SubscriptionOn1_0::IfNamed,
        missing_id_on_1_0: MissingIdOn1_0::Unnamed,
        ack_in_auto: AckInAuto::Omitted,
        ack_on_1_0: AckScope::Cumulative,
        ack_without_subscription: Tolerance::Accept,
        ack_with_wrong_subscription: Tolerance::Accept,
        ack_by_message_id: Tolerance::Accept,
        ack_of_settled: Tolerance::Accept,
        unsubscribe_of_ended: Tolerance::Accept,
        unrepresentable_header: Tolerance::Accept,
    };

    /// The rules of KubeMQ's STOMP connector, as one page of its documentation ("Protocol versions")
    /// describes them. This preset was never tried against a KubeMQ.
    pub const KUBEMQ: Self = Self {
        empty_subscription_id: Tolerance::Refuse,
        heart_beat_on_1_0: HeartBeatOn1_0::Ignore,
        subscription_on_1_0: SubscriptionOn1_0::Never,
        missing_id_on_1_0: MissingIdOn1_0::Numbered,
        ack_in_auto: AckInAuto::Written,
        ack_on_1_0: AckScope::Individual,
        ack_without_subscription: Tolerance::Refuse,
        ack_with_wrong_subscription: Tolerance::Refuse,
        ack_by_message_id: Tolerance::Refuse,
        ack_of_settled: Tolerance::Refuse,
        unsubscribe_of_ended: Tolerance::Refuse,
        ..Self::LENIENT
    };
}

impl Default for Dialect {
    fn default() -> Self {
        Self::LENIENT
    }
}
