//! The server's events and the validated frames that they carry.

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

#[cfg(doc)]
use super::Server;

/// An event returned by [`Server::poll_event`](super::Server::poll_event).
///
/// Each request has a responder, which you must use to answer it. The enum is exhaustive so that no
/// request can be overlooked.
#[derive(Debug)]
pub enum Event<T> {
    /// The client asks to connect. No further frames are read until you answer.
    Connect {
        /// The CONNECT or STOMP frame.
        frame: ConnectFrame,
        /// Pass this to [`Server::accept`] or [`Server::fail`].
        responder: ConnectResponder,
    },
    /// The client sent a message outside a transaction.
    Send {
        /// The SEND frame, with the destination and body.
        frame: SendFrame,
        /// Pass this to [`Server::confirm`] or [`Server::fail`].
        responder: Responder,
    },
    /// The client asks to subscribe. You can deliver to the subscription once you confirm it.
    Subscribe {
        /// The SUBSCRIBE frame, with the new subscription's id.
        frame: SubscribeFrame,
        /// Pass this to [`Server::confirm`] or [`Server::fail`].
        responder: Responder,
    },
    /// The client ended a subscription, which accepts no more deliveries.
    ///
    /// Its unacknowledged messages remain until the client acknowledges them, you call
    /// [`Server::release`], or the session ends.
    Unsubscribe {
        /// The UNSUBSCRIBE frame, with the subscription's id.
        frame: UnsubscribeFrame,
        /// Pass this to [`Server::confirm`] or [`Server::fail`].
        responder: Responder,
    },
    /// The client acknowledged messages, and the session no longer tracks them.
    Ack {
        /// The ACK frame.
        frame: AckFrame,
        /// The acknowledged deliveries, oldest first.
        deliveries: Vec<UnackedDelivery<T>>,
        /// Pass this to [`Server::confirm`] or [`Server::fail`].
        responder: Responder,
    },
    /// The client did not consume these messages, and the session no longer tracks them. You decide
    /// whether to requeue or discard them.
    ///
    /// An ABORT can also produce this event: see [`AckFrame::is_from_abort`].
    Nack {
        /// The NACK frame.
        frame: AckFrame,
        /// The returned deliveries, oldest first.
        deliveries: Vec<UnackedDelivery<T>>,
        /// Pass this to [`Server::confirm`] or [`Server::fail`].
        responder: Responder,
    },
    /// The client committed a transaction, whose operations you should apply atomically. The
    /// session handles BEGIN and ABORT itself.
    Commit {
        /// The client's id for the transaction.
        transaction: SharedStr,
        /// The transaction's operations, in the order they were received.
        operations: Vec<TransactionOperation<T>>,
        /// Pass this to [`Server::confirm`] or [`Server::fail`].
        responder: Responder,
    },
    /// The client asks to disconnect. Available transactions are aborted, and further input is ignored.
    Disconnect {
        /// The DISCONNECT frame.
        frame: DisconnectFrame,
        /// Pass this to [`Server::confirm`] or [`Server::fail`]. Either ends the session.
        responder: Responder,
    },
    /// The session has ended. This is the last event.
    Closed {
        /// The reason the session ended.
        reason: CloseReason,
        /// The deliveries that were never acknowledged, oldest first, for you to requeue.
        open: Vec<UnackedDelivery<T>>,
    },
}

/// One operation of a committed transaction. See [`Event::Commit`].
#[derive(Debug)]
pub enum TransactionOperation<T> {
    /// The client sent a message.
    Send(SendFrame),
    /// The client acknowledged messages.
    Ack {
        /// The ACK frame.
        frame: AckFrame,
        /// The acknowledged deliveries, oldest first.
        deliveries: Vec<UnackedDelivery<T>>,
    },
    /// The client rejected messages.
    Nack {
        /// The NACK frame.
        frame: AckFrame,
        /// The rejected deliveries, oldest first.
        deliveries: Vec<UnackedDelivery<T>>,
    },
}

/// A validated CONNECT or STOMP frame, with the negotiated version.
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
    /// Returns the STOMP version that the session will use if you accept it.
    #[must_use]
    pub fn version(&self) -> Version {
        self.version
    }

    /// Returns the heart-beat intervals that the client offered.
    #[must_use]
    pub fn heart_beat(&self) -> HeartBeat {
        self.heart_beat
    }

    /// Returns the virtual host, decoded according to [`ConnectEscapes`].
    #[must_use]
    pub fn host(&self) -> Option<Cow<'_, str>> {
        self.value(name::HOST)
    }

    /// Returns the user name, decoded according to [`ConnectEscapes`].
    #[must_use]
    pub fn login(&self) -> Option<Cow<'_, str>> {
        self.value(name::LOGIN)
    }

    /// Returns the password, decoded according to [`ConnectEscapes`].
    ///
    /// To support both clients that escape CONNECT and those that do not, try
    /// [`ConnectFrame::literal`] and [`ConnectFrame::unescaped`].
    #[must_use]
    pub fn passcode(&self) -> Option<Cow<'_, str>> {
        self.value(name::PASSCODE)
    }

    /// Returns a header's first value without decoding escapes, as [`ConnectFrame::headers`] does.
    #[must_use]
    pub fn literal(&self, name: &str) -> Option<Cow<'_, str>> {
        self.frame.header(name)
    }

    /// Returns a header's first value with escapes decoded, for clients that escape CONNECT.
    ///
    /// The value is returned unchanged on 1.0, or if it contains an undefined escape.
    #[must_use]
    pub fn unescaped(&self, name: &str) -> Option<Cow<'_, str>> {
        let value = self.frame.header(name)?;
        // CONNECT itself has no escapes, so use the rules for SEND.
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

/// A validated SEND frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SendFrame {
    pub(super) frame: Frame,
}

frame_access!(SendFrame);

impl SendFrame {
    /// Returns the message's destination, which is never empty.
    #[must_use]
    pub fn destination(&self) -> Cow<'_, str> {
        self.frame.header(name::DESTINATION).unwrap_or_default()
    }

    /// Returns the message body.
    #[must_use]
    pub fn body(&self) -> &Bytes {
        self.frame.body()
    }
}

/// A validated SUBSCRIBE frame. On 1.1 and 1.2 it has an `id` that no other active subscription
/// uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscribeFrame {
    pub(super) frame: Frame,
    pub(super) subscription: SubscriptionId,
    pub(super) ack_mode: AckMode,
}

frame_access!(SubscribeFrame);

impl SubscribeFrame {
    /// Returns the new subscription's id, for [`Server::deliver`].
    #[must_use]
    pub fn subscription(&self) -> SubscriptionId {
        self.subscription
    }

    /// Returns the destination to subscribe to, which is never empty.
    #[must_use]
    pub fn destination(&self) -> Cow<'_, str> {
        self.frame.header(name::DESTINATION).unwrap_or_default()
    }

    /// Returns how the client will acknowledge messages.
    #[must_use]
    pub fn ack_mode(&self) -> AckMode {
        self.ack_mode
    }
}

/// A validated UNSUBSCRIBE frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsubscribeFrame {
    pub(super) frame: Frame,
    pub(super) subscription: SubscriptionId,
}

frame_access!(UnsubscribeFrame);

impl UnsubscribeFrame {
    /// Returns the id of the subscription that ended.
    #[must_use]
    pub fn subscription(&self) -> SubscriptionId {
        self.subscription
    }
}

/// An ACK or NACK frame that was matched to unacknowledged messages.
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

    /// Returns the subscription that the messages were delivered to.
    #[must_use]
    pub fn subscription(&self) -> SubscriptionId {
        self.subscription
    }

    /// Returns whether the frame is individual or cumulative. A proxy can forward a cumulative
    /// frame as a single one for the last delivery.
    #[must_use]
    pub fn scope(&self) -> AckScope {
        self.scope
    }
}

/// A DISCONNECT frame received from the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DisconnectFrame {
    pub(super) frame: Frame,
}

frame_access!(DisconnectFrame);

/// A token for answering one request, with [`confirm`](super::Server::confirm) or
/// [`fail`](super::Server::fail).
///
/// Answer even if the client requested no receipt. A subscription accepts deliveries only once
/// confirmed, and an unconfirmed DISCONNECT leaves the session open until the connection closes.
///
/// Other sessions ignore a responder, even after its own session was dropped. See
/// [`Stale`](crate::UsageError::Stale) for the limits of that check on small targets.
///
/// # Late answers
///
/// A client that has half-closed the connection may still be reading.
/// [`Closed`](super::Event::Closed) therefore waits up to
/// [`close_timeout`](crate::Limits::close_timeout) for your answers to CONNECT and to requests with
/// a `receipt`. If the transport is lost during that wait, the close reason remains `Eof` or
/// `Disconnected`.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "a request that is neither confirmed nor failed is never answered"]
pub struct Responder {
    /// The `receipt` header as the client wrote it.
    pub(super) receipt: Option<SharedStr>,
    pub(super) on_confirm: OnConfirm,
    pub(super) owner: Owner,
}

/// The effect of confirming a request, in addition to its RECEIPT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnConfirm {
    Subscribe(SubscriptionId),
    Disconnect,
    Nothing,
}

/// A token for answering CONNECT, with [`accept`](super::Server::accept) or
/// [`fail`](super::Server::fail). Like a [`Responder`], it works only in its own session.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "a CONNECT that is neither accepted nor failed is never answered"]
pub struct ConnectResponder {
    pub(super) owner: Owner,
}

impl Responder {
    /// Returns `true` if the client requested a receipt. A proxy needs one from upstream only in
    /// that case.
    #[must_use]
    pub fn wants_receipt(&self) -> bool {
        self.receipt.is_some()
    }
}

impl From<ConnectResponder> for Option<Responder> {
    /// CONNECT has no receipt (STOMP 1.2, "receipt").
    fn from(responder: ConnectResponder) -> Self {
        Some(Responder { receipt: None, on_confirm: OnConfirm::Nothing, owner: responder.owner })
    }
}

/// A builder for the CONNECTED frame. Pass it to [`Server::accept`](super::Server::accept).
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
    /// Creates a response with the given `session` header, which should be unique within the
    /// broker.
    pub fn new(session: impl Into<String>) -> Self {
        Self {
            session: session.into(),
            server: None,
            heart_beat: HeartBeat::NONE,
            headers: Vec::new(),
        }
    }

    /// Sets the `server` header, in the form `name[/version] [comments]`. Default: omitted.
    pub fn server(mut self, server: impl Into<String>) -> Self {
        self.server = Some(server.into());
        self
    }

    /// Sets the heart-beat intervals that the server offers. Default: [`HeartBeat::NONE`].
    pub fn heart_beat(mut self, heart_beat: HeartBeat) -> Self {
        self.heart_beat = heart_beat;
        self
    }

    /// Appends a header to CONNECTED. [`accept`](super::Server::accept) rejects `version`,
    /// `session`, `server`, `heart-beat` and `content-length`.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }
}

impl fmt::Debug for ConnectResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Header values are omitted, because a broker may answer a login with a token.
        let names: Vec<_> = self.headers.iter().map(|(name, _)| name).collect();
        f.debug_struct("ConnectResponse")
            .field("session", &self.session)
            .field("server", &self.server)
            .field("heart_beat", &self.heart_beat)
            .field("headers", &names)
            .finish()
    }
}

/// A builder for an ERROR frame. Pass it to [`Server::fail`](super::Server::fail).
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
    /// Creates an ERROR with a short description as its `message` header.
    ///
    /// Control characters are replaced by spaces. The text ends up in logs, so never include
    /// credentials.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), explanation: String::new(), headers: Vec::new() }
    }

    /// Sets a detailed description, which is sent as the plain text body. Default: no body.
    pub fn explanation(mut self, explanation: impl Into<String>) -> Self {
        self.explanation = explanation.into();
        self
    }

    /// Appends a header to the ERROR.
    ///
    /// It is omitted if the negotiated version cannot represent it, or if the server writes it
    /// itself: `receipt-id`, `message`, `content-type` and `content-length`.
    ///
    /// Nothing is escaped before CONNECTED. A header is then omitted if 1.0 cannot represent it, or
    /// if it contains a backslash and the client may use a later version.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let name = name.into();
        if !name::is_owned(Command::Error, name.as_bytes()) {
            self.headers.push((name, value.into()));
        }
        self
    }
}
