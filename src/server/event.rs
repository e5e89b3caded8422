//! The server's events and the validated frames that they carry.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::config::{AckScope, ConnectEscapes};
use super::deliveries::UnackedDelivery;
use super::response::{ConnectResponder, Responder};
use super::subscriptions::SubscriptionId;
use crate::frame::text::EscapeRules;
use crate::frame::{AckMode, Command, Frame, SharedStr, frame_access, name};
use crate::session::{CloseReason, HeartBeat};
use crate::version::Version;

#[cfg(doc)]
use super::Server;

/// An event returned by [`Server::poll_event`](super::Server::poll_event).
///
/// [Answer each request](crate::guide::server#responding-to-events) by passing its responder to
/// [`Server::confirm`] or [`Server::fail`], or for CONNECT to [`Server::accept`]. The enum is
/// exhaustive so that no request can be overlooked.
#[derive(Debug)]
pub enum Event<T> {
    /// The client asks to connect. No further frames are read until you answer.
    Connect {
        /// The CONNECT or STOMP frame.
        frame: ConnectFrame,
        /// The token for [`Server::accept`] or [`Server::fail`].
        responder: ConnectResponder,
    },
    /// The client sent a message outside a transaction.
    Send {
        /// The SEND frame.
        frame: SendFrame,
        /// The token for your answer.
        responder: Responder,
    },
    /// The client asks to subscribe. You can deliver to the subscription once you confirm it.
    Subscribe {
        /// The SUBSCRIBE frame, with the new subscription's id.
        frame: SubscribeFrame,
        /// The token for your answer.
        responder: Responder,
    },
    /// The client ended a subscription, which accepts no more deliveries.
    ///
    /// Its unacknowledged messages remain until the client acknowledges them, you call
    /// [`Server::release`], or the session ends. Until then they count towards `max_unacknowledged`,
    /// and the subscription towards `max_subscriptions`. So if you never call `release`, a client that
    /// keeps changing its subscriptions can reach either limit.
    Unsubscribe {
        /// The UNSUBSCRIBE frame, with the subscription's id.
        frame: UnsubscribeFrame,
        /// The token for your answer.
        responder: Responder,
    },
    /// The client acknowledged messages, and the session no longer tracks them.
    Ack {
        /// The ACK frame.
        frame: AckFrame,
        /// The acknowledged deliveries, oldest first.
        deliveries: Vec<UnackedDelivery<T>>,
        /// The token for your answer.
        responder: Responder,
    },
    /// The client did not consume these messages, and the session no longer tracks them. You decide
    /// whether to requeue or discard them.
    Nack {
        /// The NACK frame.
        frame: AckFrame,
        /// The returned deliveries, oldest first.
        deliveries: Vec<UnackedDelivery<T>>,
        /// The token for your answer.
        responder: Responder,
    },
    /// The client committed a transaction, whose operations you should apply atomically. The
    /// session handles BEGIN and ABORT itself.
    Commit {
        /// The client's id for the transaction.
        transaction: SharedStr,
        /// The transaction's operations, in the order they were received.
        operations: Vec<TransactionOperation<T>>,
        /// The token for your answer.
        responder: Responder,
    },
    /// The client aborted a transaction that had kept deliveries from [`Server::release`]. Call
    /// `release` again to take them back. Otherwise [`Event::Closed`] returns them.
    Releasable {
        /// The subscription of those deliveries, which has ended.
        subscription: SubscriptionId,
    },
    /// The client asks to disconnect. Open transactions are aborted, and further input is ignored.
    /// Always answer it, or the session can stay open.
    Disconnect {
        /// The DISCONNECT frame.
        frame: DisconnectFrame,
        /// The token for your answer, which ends the session.
        responder: Responder,
    },
    /// The session has ended. This is the last event.
    Closed {
        /// The reason the session ended.
        reason: CloseReason,
        /// The deliveries that were never acknowledged, oldest first, for you to requeue.
        #[doc(alias = "unacknowledged")]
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
    /// Whether `host`, `login` and `passcode` are unescaped.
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

    /// Returns a header's first value without decoding escapes, as [`ConnectFrame::header`] does.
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

/// A validated SUBSCRIBE frame. Its `id`, [if it has one](super::Dialect::missing_subscription_id),
/// is not that of another active subscription.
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
}

frame_access!(AckFrame);

impl AckFrame {
    pub(super) fn new(frame: Frame, subscription: SubscriptionId, scope: AckScope) -> Self {
        Self { frame, subscription, scope }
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
