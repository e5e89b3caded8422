//! The events of a server session, the frames in them, and how the application answers.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

use super::config::{AckScope, ConnectEscapes};
use super::deliveries::UnackedDelivery;
use super::subscriptions::SubscriptionId;
use crate::frame::text::EscapeRules;
use crate::frame::{AckMode, Command, Frame, SharedStr, frame_access, name};
use crate::session::{CloseReason, HeartBeat, Owner};
use crate::version::Version;

/// An event of a server session. Every request comes with a responder that answers it.
///
/// Not `#[non_exhaustive]`: a broker that ignored a new request would leave it unanswered.
#[derive(Debug)]
pub enum Event<T> {
    /// A client wants to connect. Nothing more is read before the answer.
    Connect {
        /// CONNECT or STOMP.
        frame: ConnectFrame,
        /// For `accept` or `fail`.
        responder: ConnectResponder,
    },
    /// A message.
    Send {
        /// The SEND.
        frame: SendFrame,
        /// For `confirm` or `fail`.
        responder: Responder,
    },
    /// A new subscription. It accepts deliveries after this is confirmed.
    Subscribe {
        /// The SUBSCRIBE.
        frame: SubscribeFrame,
        /// For `confirm` or `fail`.
        responder: Responder,
    },
    /// A subscription has ended: it accepts no more deliveries. Its unacknowledged deliveries stay until
    /// the client settles them, `release` takes them back, or the session ends.
    Unsubscribe {
        /// The UNSUBSCRIBE.
        frame: UnsubscribeFrame,
        /// For `confirm` or `fail`.
        responder: Responder,
    },
    /// Deliveries were consumed. They are settled.
    Ack {
        /// The ACK.
        frame: AckFrame,
        /// All that it settles, oldest first.
        deliveries: Vec<UnackedDelivery<T>>,
        /// For `confirm` or `fail`.
        responder: Responder,
    },
    /// Deliveries were not consumed. They are settled too: the broker decides what to do with the messages.
    Nack {
        /// The NACK.
        frame: AckFrame,
        /// All that it settles, oldest first.
        deliveries: Vec<UnackedDelivery<T>>,
        /// For `confirm` or `fail`.
        responder: Responder,
    },
    /// A transaction, to be carried out as a unit. BEGIN and ABORT make no event.
    Commit {
        /// Its name.
        transaction: SharedStr,
        /// Its frames, in order.
        operations: Vec<TransactionOperation<T>>,
        /// For `confirm` or `fail`.
        responder: Responder,
    },
    /// The client leaves. Open transactions are aborted, and nothing more is read.
    Disconnect {
        /// The DISCONNECT.
        frame: DisconnectFrame,
        /// For `confirm`, which ends the session, or `fail`.
        responder: Responder,
    },
    /// The session has ended. This is the last event.
    Closed {
        /// How it ended.
        reason: CloseReason,
        /// The unacknowledged deliveries, oldest first.
        open: Vec<UnackedDelivery<T>>,
    },
}

/// One operation of a transaction.
#[derive(Debug)]
pub enum TransactionOperation<T> {
    /// A message.
    Send(SendFrame),
    /// Deliveries were consumed.
    Ack {
        /// The ACK.
        frame: AckFrame,
        /// All that it settles, oldest first.
        deliveries: Vec<UnackedDelivery<T>>,
    },
    /// Deliveries were not consumed.
    Nack {
        /// The NACK.
        frame: AckFrame,
        /// All that it settles, oldest first.
        deliveries: Vec<UnackedDelivery<T>>,
    },
}

/// A CONNECT or STOMP, with the negotiated version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectFrame {
    pub(super) frame: Frame,
    pub(super) version: Version,
    pub(super) heart_beat: HeartBeat,
    /// How `host`, `login` and `passcode` are read.
    pub(super) escapes: ConnectEscapes,
}

frame_access!(ConnectFrame);

impl ConnectFrame {
    /// The version that the session will speak.
    #[must_use]
    pub fn version(&self) -> Version {
        self.version
    }

    /// The heart-beats that the client can send and wants to receive.
    #[must_use]
    pub fn heart_beat(&self) -> HeartBeat {
        self.heart_beat
    }

    /// The virtual host, read as [`Dialect::connect_escapes`](super::Dialect) says.
    #[must_use]
    pub fn host(&self) -> Option<Cow<'_, str>> {
        self.value(name::HOST)
    }

    /// The user, read as [`Dialect::connect_escapes`](super::Dialect) says.
    #[must_use]
    pub fn login(&self) -> Option<Cow<'_, str>> {
        self.value(name::LOGIN)
    }

    /// The password, read as [`Dialect::connect_escapes`](super::Dialect) says.
    ///
    /// An application that must let in both kinds of clients tries [`ConnectFrame::literal`] and
    /// [`ConnectFrame::unescaped`], whatever the dialect.
    #[must_use]
    pub fn passcode(&self) -> Option<Cow<'_, str>> {
        self.value(name::PASSCODE)
    }

    /// The value of the first header of that name, as it is. [`ConnectFrame::headers`] has the same.
    #[must_use]
    pub fn literal(&self, name: &str) -> Option<Cow<'_, str>> {
        self.frame.header(name)
    }

    /// The value of the first header of that name with its escapes decoded, for clients that escape
    /// CONNECT. A value with an undefined escape is returned as it is, and so is every value on 1.0.
    #[must_use]
    pub fn unescaped(&self, name: &str) -> Option<Cow<'_, str>> {
        let value = self.frame.header(name)?;
        // The escapes of a frame that may have some.
        let escapes = EscapeRules::of(Some(self.version), Command::Send);
        if escapes.first_undefined(value.as_bytes()).is_some() {
            return Some(value);
        }
        let unescaped = escapes.unescape(value.as_bytes()).into_owned();
        // An escape stands for an ASCII character, so the result is UTF-8 too.
        Some(String::from_utf8(unescaped).map_or(value, Cow::Owned))
    }

    fn value(&self, name: &str) -> Option<Cow<'_, str>> {
        match self.escapes {
            ConnectEscapes::Literal => self.literal(name),
            ConnectEscapes::Unescape => self.unescaped(name),
        }
    }
}

/// A SEND, which has a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SendFrame {
    pub(super) frame: Frame,
}

frame_access!(SendFrame);

impl SendFrame {
    /// The destination of the message.
    #[must_use]
    pub fn destination(&self) -> Cow<'_, str> {
        self.frame.header(name::DESTINATION).unwrap_or_default()
    }

    /// The body.
    #[must_use]
    pub fn body(&self) -> &Bytes {
        self.frame.body()
    }
}

/// A SUBSCRIBE. It has a destination, and on 1.1 and 1.2 an id that no other live subscription has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscribeFrame {
    pub(super) frame: Frame,
    pub(super) subscription: SubscriptionId,
    pub(super) ack_mode: AckMode,
}

frame_access!(SubscribeFrame);

impl SubscribeFrame {
    /// The name of the subscription in this session.
    #[must_use]
    pub fn subscription(&self) -> SubscriptionId {
        self.subscription
    }

    /// The destination of the subscription.
    #[must_use]
    pub fn destination(&self) -> Cow<'_, str> {
        self.frame.header(name::DESTINATION).unwrap_or_default()
    }

    /// How its messages are acknowledged.
    #[must_use]
    pub fn ack_mode(&self) -> AckMode {
        self.ack_mode
    }
}

/// An UNSUBSCRIBE of a known subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsubscribeFrame {
    pub(super) frame: Frame,
    pub(super) subscription: SubscriptionId,
}

frame_access!(UnsubscribeFrame);

impl UnsubscribeFrame {
    /// The name of the subscription in this session.
    #[must_use]
    pub fn subscription(&self) -> SubscriptionId {
        self.subscription
    }
}

/// An ACK or NACK of an open delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AckFrame {
    pub(super) frame: Frame,
    pub(super) subscription: SubscriptionId,
    pub(super) scope: AckScope,
    pub(super) is_from_abort: bool,
}

frame_access!(AckFrame);

impl AckFrame {
    pub(super) fn new(frame: Frame, subscription: SubscriptionId, scope: AckScope) -> Self {
        Self { frame, subscription, scope, is_from_abort: false }
    }

    /// Returns `true` if the session generated this NACK to return deliveries after an ABORT.
    ///
    /// The client did not reject these messages, so requeue them. The frame has no headers. See
    /// [`Server::release`](super::Server::release).
    #[must_use]
    pub fn is_from_abort(&self) -> bool {
        self.is_from_abort
    }

    /// The subscription of the deliveries.
    #[must_use]
    pub fn subscription(&self) -> SubscriptionId {
        self.subscription
    }

    /// Whether it settles one delivery or, in the mode `client`, all up to it. A proxy passes a
    /// cumulative one on as one, for the last delivery.
    #[must_use]
    pub fn scope(&self) -> AckScope {
        self.scope
    }
}

/// A DISCONNECT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DisconnectFrame {
    pub(super) frame: Frame,
}

frame_access!(DisconnectFrame);

/// Answers one request: with RECEIPT by [`confirm`](super::Server::confirm), or with ERROR by
/// [`fail`](super::Server::fail). Each consumes it.
///
/// It belongs to one session. Another session that exists at the same time ignores it.
///
/// Answer also if the client asked for no receipt: a subscription accepts deliveries only after its SUBSCRIBE
/// was confirmed, and after a DISCONNECT that is not confirmed the session ends only with the connection.
///
/// A client that has ended its stream may still read. So [`Event::Closed`] waits for the answers to CONNECT and
/// to requests with a `receipt`, at most for [`Limits::close_timeout`](crate::Limits::close_timeout).
#[derive(Debug, PartialEq, Eq)]
#[must_use = "a request that is neither confirmed nor failed is never answered"]
pub struct Responder {
    /// The `receipt` header as the client wrote it.
    pub(super) receipt: Option<SharedStr>,
    pub(super) answers: Answers,
    pub(super) owner: Owner,
}

/// What confirming a request does apart from the RECEIPT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answers {
    Subscribe(SubscriptionId),
    Disconnect,
    Other,
}

/// Answers CONNECT: with CONNECTED by [`accept`](super::Server::accept), or with ERROR by
/// [`fail`](super::Server::fail). It belongs to one session, like [`Responder`].
#[derive(Debug, PartialEq, Eq)]
#[must_use = "a CONNECT that is neither accepted nor failed is never answered"]
pub struct ConnectResponder {
    pub(super) owner: Owner,
}

impl Responder {
    /// Whether the client has asked for a receipt. A proxy asks its own broker for one only then.
    #[must_use]
    pub fn wants_receipt(&self) -> bool {
        self.receipt.is_some()
    }
}

impl From<ConnectResponder> for Option<Responder> {
    /// CONNECT has no receipt (STOMP 1.2, "receipt").
    fn from(responder: ConnectResponder) -> Self {
        Some(Responder { receipt: None, answers: Answers::Other, owner: responder.owner })
    }
}

/// The content of CONNECTED.
///
/// ```
/// use stomp_proto::HeartBeat;
/// use stomp_proto::server::ConnectResponse;
/// let accept = ConnectResponse::new("session-1")
///     .server("broker/1.0")
///     .heart_beat(HeartBeat { outgoing: 10_000, incoming: 10_000 });
/// ```
#[derive(Clone, PartialEq, Eq)]
#[must_use]
pub struct ConnectResponse {
    pub(super) session: String,
    pub(super) server: Option<String>,
    pub(super) heart_beat: HeartBeat,
    pub(super) headers: Vec<(String, String)>,
}

impl ConnectResponse {
    /// CONNECTED with this `session` id, which should be unique among the sessions of the broker.
    pub fn new(session: impl Into<String>) -> Self {
        Self {
            session: session.into(),
            server: None,
            heart_beat: HeartBeat::NONE,
            headers: Vec::new(),
        }
    }

    /// Adds `server`: a name, optionally `/` and a version, optionally comments after a blank.
    pub fn server(mut self, server: impl Into<String>) -> Self {
        self.server = Some(server.into());
        self
    }

    /// The heart-beats that the server can send and wants to receive. Default: [`HeartBeat::NONE`].
    pub fn heart_beat(mut self, heart_beat: HeartBeat) -> Self {
        self.heart_beat = heart_beat;
        self
    }

    /// Adds a header.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }
}

impl fmt::Debug for ConnectResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Without the values of headers, because a broker can answer a login with a token.
        let names: Vec<_> = self.headers.iter().map(|(name, _)| name).collect();
        f.debug_struct("ConnectResponse")
            .field("session", &self.session)
            .field("server", &self.server)
            .field("heart_beat", &self.heart_beat)
            .field("headers", &names)
            .finish()
    }
}

/// The content of ERROR.
///
/// ```
/// use stomp_proto::server::ErrorResponse;
/// let failure = ErrorResponse::new("no such queue").explanation("queue 'a' was deleted");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct ErrorResponse {
    pub(super) message: String,
    pub(super) explanation: String,
    pub(super) headers: Vec<(String, String)>,
}

impl ErrorResponse {
    /// ERROR with a short description, the `message`. Control characters in it become blanks.
    ///
    /// Never put a credential into it.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), explanation: String::new(), headers: Vec::new() }
    }

    /// Adds a plain text body.
    pub fn explanation(mut self, explanation: impl Into<String>) -> Self {
        self.explanation = explanation.into();
        self
    }

    /// Adds a header. Those that the server writes (`receipt-id`, `message`, `content-type`,
    /// `content-length`) are left out, and so is what the version of the session cannot carry.
    ///
    /// Before CONNECTED nothing is escaped. Then a header is left out if 1.0 cannot carry it, or if it has a
    /// backslash and the client may speak a later version.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let name = name.into();
        if !name::is_owned(Command::Error, name.as_bytes()) {
            self.headers.push((name, value.into()));
        }
        self
    }
}
