//! What a client tells the application, and what it checks in a MESSAGE before that.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

use super::config::{Deviation, Deviations, Tolerances};
use super::request::{AckHeaders, AckToken};
use super::state::SessionId;
use super::subscriptions::{SubscriptionHandle, Subscriptions};
use crate::frame::{Command, Frame, Header, Headers, SharedStr, frame_access, name};
use crate::session::{CloseReason, HeartBeatIntervals, ProtocolError, ReceiptId};
use crate::version::Version;

/// What a client tells the application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The broker has accepted the session. From now on requests are accepted.
    Connected(Connected),
    /// A message of a subscription.
    Message(Message),
    /// The broker has processed the request that asked for this receipt.
    Receipt(ReceiptId),
    /// The receipt has not come within
    /// [`ClientConfig::receipt_timeout`](super::ClientConfig::receipt_timeout), as `poll_io` has found. The
    /// session goes on: the receipt stays [unconfirmed](super::Client::unconfirmed), and it can still come.
    ReceiptOverdue(ReceiptId),
    /// A RECEIPT with this `receipt-id`, for which no request waits: none asked for it, or it came
    /// before, or the request is not completely written, so that the broker cannot have received it.
    ///
    /// This is also the answer to a frame of [`Client::send_frame`](super::Client::send_frame) whose
    /// `receipt` is not the text of a [`ReceiptId`].
    UnknownReceipt(SharedStr),
    /// The session has ended. No event follows, and every request is refused.
    ///
    /// Frames of which no byte was taken from the outbox are discarded, so that
    /// [`Client::unconfirmed`](super::Client::unconfirmed) is final. A frame that is partly written
    /// stays in the outbox.
    Closed(CloseReason),
}

/// CONNECTED: the broker has accepted the session.
#[derive(Clone, PartialEq, Eq)]
pub struct Connected {
    pub(super) frame: Frame,
    pub(super) version: Version,
    pub(super) heart_beat: HeartBeatIntervals,
    pub(super) not_renewed: Vec<SubscriptionHandle>,
    pub(super) deviations: Deviations,
}

frame_access!(Connected);

impl Connected {
    /// The version of the session.
    #[must_use]
    pub fn version(&self) -> Version {
        self.version
    }

    /// The heart-beats of the session.
    #[must_use]
    pub fn heart_beat(&self) -> HeartBeatIntervals {
        self.heart_beat
    }

    /// The broker's name of the session.
    #[must_use]
    pub fn session(&self) -> Option<Cow<'_, str>> {
        self.frame.header(name::SESSION)
    }

    /// The broker's software: its name, then perhaps `/` and a version, then perhaps blanks and
    /// comments.
    #[must_use]
    pub fn server(&self) -> Option<Cow<'_, str>> {
        self.frame.header(name::SERVER)
    }

    /// The subscriptions that ended with the previous session, because the version of this session
    /// cannot carry a header of their SUBSCRIBE.
    #[must_use]
    pub fn not_renewed(&self) -> &[SubscriptionHandle] {
        &self.not_renewed
    }

    /// What the broker must not do, but the [`Leniency`](super::Leniency) of the client accepts.
    pub fn deviations(&self) -> impl Iterator<Item = Deviation> {
        self.deviations.iter()
    }
}

impl fmt::Debug for Connected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.frame.fmt(f)
    }
}

/// MESSAGE: a message of a subscription.
///
/// It shares the read buffer with other frames, and keeps that buffer in memory. To keep a message for
/// long, keep a [`Frame::to_compact`] of it.
#[derive(Clone, PartialEq, Eq)]
pub struct Message {
    frame: Frame,
    meta: MessageMeta,
    session: SessionId,
}

frame_access!(Message);

impl Message {
    #[inline]
    pub(super) fn new(frame: Frame, meta: MessageMeta, session: SessionId) -> Self {
        Self { frame, meta, session }
    }

    /// The `destination`, as the broker writes it; empty if it is missing
    /// ([`Deviation::MissingDestination`]).
    #[must_use]
    pub fn destination(&self) -> Cow<'_, str> {
        self.value(self.meta.positions.destination)
    }

    /// The `message-id`; empty if it is missing ([`Deviation::MissingMessageId`]).
    #[must_use]
    pub fn message_id(&self) -> Cow<'_, str> {
        self.value(self.meta.positions.message_id)
    }

    /// The subscription; `None` if it has ended, or if the session never made one with that id. Brokers
    /// send replies to temporary queues without a SUBSCRIBE.
    ///
    /// For a message that does not name a live subscription, the session searches all of them. That takes time
    /// in proportion to their number, which [`max_subscriptions`](crate::Limits::max_subscriptions) bounds.
    #[must_use]
    pub fn subscription(&self) -> Option<SubscriptionHandle> {
        self.meta.subscription
    }

    /// What acknowledges it; `None` if the client does not acknowledge it.
    ///
    /// A message of a subscription that has ended has a token too.
    #[must_use]
    pub fn token(&self) -> Option<AckToken> {
        let raw = |position: u32| self.frame.shared_raw_value(position as usize);
        let message_id = || raw(self.meta.positions.message_id);
        let headers = match self.meta.ack_version? {
            Version::V1_0 => AckHeaders::V1_0 { message_id: message_id() },
            Version::V1_1 => AckHeaders::V1_1 {
                subscription: raw(self.meta.positions.subscription),
                message_id: message_id(),
            },
            Version::V1_2 => AckHeaders::V1_2 { ack: raw(self.meta.positions.ack) },
        };
        Some(AckToken::new(self.session, headers))
    }

    /// What the broker must not do, but the [`Leniency`](super::Leniency) of the client accepts.
    pub fn deviations(&self) -> impl Iterator<Item = Deviation> {
        self.meta.deviations.iter()
    }

    /// The body; empty if there is none.
    #[must_use]
    pub fn body(&self) -> &Bytes {
        self.frame.body()
    }

    fn value(&self, position: u32) -> Cow<'_, str> {
        self.headers().at(position as usize).map(Header::value).unwrap_or_default()
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.frame.fmt(f)
    }
}

/// What the session knows of a MESSAGE.
///
/// Invariant: the headers that an ACK of `ack_version` needs are there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MessageMeta {
    positions: Positions,
    pub(super) subscription: Option<SubscriptionHandle>,
    /// The version whose form the ACK has; `None` if the client does not acknowledge the message.
    ack_version: Option<Version>,
    deviations: Deviations,
}

impl MessageMeta {
    /// Checks that a MESSAGE has the headers that it must have, and finds its subscription.
    #[inline]
    pub(super) fn of(
        headers: Headers<'_>,
        version: Version,
        subscriptions: &Subscriptions,
        tolerances: Tolerances,
    ) -> Result<Self, ProtocolError> {
        let positions = Positions::of(headers);
        // Only 1.0 lets a broker leave `subscription` out.
        let has_no_subscription = positions.subscription == MISSING;
        if positions.destination == MISSING
            || positions.message_id == MISSING
            || (has_no_subscription && version > Version::V1_0)
        {
            return Self::of_incomplete(positions, headers, version, subscriptions, tolerances);
        }
        let bytes = |position: u32| headers.at(position as usize).map(Header::value_bytes);
        let receiver = if let Some(id) = bytes(positions.subscription) {
            subscriptions.by_id(&id)
        } else {
            let destination = bytes(positions.destination).unwrap_or_default();
            let same = subscriptions.by_destination(|it| *it.as_bytes() == *destination);
            same.or_else(|| subscriptions.by_destination(|it| may_match(it, &destination)))
        };
        let receiver = receiver.unwrap_or_default();
        let mut deviations = Deviations::NONE;
        let mut ack_version = receiver.is_by_client.then_some(version);
        if ack_version == Some(Version::V1_2) && positions.ack == MISSING {
            // STOMP 1.2, "MESSAGE": `ack` is required if the client acknowledges. A message of an
            // earlier subscription with the same id may not need it.
            if !receiver.may_be_auto {
                if !tolerances.accepts(Deviation::MissingAck) {
                    return Err(missing(name::ACK));
                }
                deviations.add(Deviation::MissingAck);
            }
            ack_version = None;
        }
        Ok(Self { positions, subscription: receiver.subscription, ack_version, deviations })
    }

    /// The same for a MESSAGE without a header that its version requires.
    #[cold]
    fn of_incomplete(
        positions: Positions,
        headers: Headers<'_>,
        version: Version,
        subscriptions: &Subscriptions,
        tolerances: Tolerances,
    ) -> Result<Self, ProtocolError> {
        let mut deviations = Deviations::NONE;
        let mut first_missing = None;
        for (deviation, position, name) in [
            (Deviation::MissingDestination, positions.destination, name::DESTINATION),
            (Deviation::MissingMessageId, positions.message_id, name::MESSAGE_ID),
            (Deviation::MissingSubscription, positions.subscription, name::SUBSCRIPTION),
        ] {
            let is_required =
                deviation != Deviation::MissingSubscription || version > Version::V1_0;
            if position != MISSING || !is_required {
                continue;
            }
            deviations.add(deviation);
            if !tolerances.accepts(deviation) {
                return Err(missing(name));
            }
            first_missing = first_missing.or(Some(name));
        }
        let bytes = |position: u32| headers.at(position as usize).map(Header::value_bytes);
        let id = bytes(positions.subscription);
        let receiver = match (&id, bytes(positions.destination)) {
            (Some(id), _) => subscriptions.by_id(id),
            (None, Some(destination)) => {
                subscriptions.by_destination(|it| *it.as_bytes() == *destination)
            }
            (None, None) => None,
        };
        let Some(receiver) = receiver.filter(|it| !it.is_ambiguous) else {
            return Err(missing(first_missing.unwrap_or(name::SUBSCRIPTION)));
        };
        let missing_for_ack =
            receiver.is_by_client.then(|| positions.missing_for_ack(version)).flatten();
        let needs_no_ack = || match version {
            Version::V1_2 => receiver.may_be_auto,
            // The subscription has ended.
            Version::V1_0 | Version::V1_1 => receiver.subscription.is_none(),
        };
        let ack_version = match missing_for_ack {
            None => receiver.is_by_client.then_some(version),
            Some(_) if needs_no_ack() => None,
            Some(name::ACK) if tolerances.accepts(Deviation::MissingAck) => {
                deviations.add(Deviation::MissingAck);
                None
            }
            // A token with a guessed value could acknowledge another message.
            Some(name) => return Err(missing(name)),
        };
        Ok(Self { positions, subscription: receiver.subscription, ack_version, deviations })
    }
}

/// Whether a subscription is to a pattern that can match a destination. Each broker has wildcards of its own, so
/// only what stands before the first one is compared.
fn may_match(pattern: &str, destination: &[u8]) -> bool {
    let start = pattern.split_once(['*', '#', '>']).map(|(start, _)| start.trim_end_matches('.'));
    start.is_some_and(|start| destination.starts_with(start.as_bytes()))
}

fn missing(name: &'static str) -> ProtocolError {
    ProtocolError::MissingHeader { command: Command::Message, name }
}

/// The positions of headers in a MESSAGE, each the first of its name, or [`MISSING`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Positions {
    destination: u32,
    message_id: u32,
    subscription: u32,
    ack: u32,
}

impl Positions {
    #[inline]
    fn of(headers: Headers<'_>) -> Self {
        let names = [name::DESTINATION, name::MESSAGE_ID, name::SUBSCRIPTION, name::ACK];
        let [destination, message_id, subscription, ack] = headers.positions(names);
        Self { destination, message_id, subscription, ack }
    }

    /// A header that the ACK needs and that is missing.
    fn missing_for_ack(self, version: Version) -> Option<&'static str> {
        let needed = match version {
            Version::V1_0 => &[(self.message_id, name::MESSAGE_ID)][..],
            Version::V1_1 => {
                &[(self.message_id, name::MESSAGE_ID), (self.subscription, name::SUBSCRIPTION)]
            }
            Version::V1_2 => &[(self.ack, name::ACK)],
        };
        needed.iter().find(|(position, _)| *position == MISSING).map(|(_, name)| *name)
    }
}

const MISSING: u32 = Headers::NOWHERE;

#[cfg(test)]
mod tests {
    use super::super::request::SubscribeRequest;
    use super::*;
    use crate::client::Leniency;
    use crate::frame::AckMode;
    use crate::session::{Identity, Tolerance};

    const STRICT: Tolerances =
        Tolerances { leniency: Leniency::STRICT, missing_ack: Tolerance::Refuse };

    fn subscriptions(ack_mode: AckMode) -> Subscriptions {
        let mut subscriptions = Subscriptions::new(Identity::new().owner());
        let request = SubscribeRequest::new("/q").id("a").ack_mode(ack_mode);
        let subscription = subscriptions.prepare(&request, 10).unwrap();
        subscriptions.add(subscription);
        subscriptions
    }

    fn frame(headers: &[(&str, &str)]) -> Frame {
        let builder = Frame::builder(Command::Message);
        headers.iter().fold(builder, |builder, (name, value)| builder.header(name, value)).build()
    }

    fn ack_headers(frame: Frame, version: Version, ack_mode: AckMode) -> Option<AckHeaders> {
        let subscriptions = subscriptions(ack_mode);
        let meta = MessageMeta::of(frame.headers(), version, &subscriptions, STRICT);
        let session = SessionId::first(Identity::new().owner());
        let token = Message::new(frame, meta.unwrap(), session).token()?;
        let token_of = |headers| AckToken::new(session, headers);
        let forms = [
            AckHeaders::V1_0 { message_id: "7".into() },
            AckHeaders::V1_1 { subscription: "a".into(), message_id: "7".into() },
            AckHeaders::V1_2 { ack: "t".into() },
        ];
        Some(forms.into_iter().find(|it| token == token_of(it.clone())).unwrap())
    }

    /// requirements
    #[test]
    fn a_token_takes_the_form_of_the_version() {
        let all = [
            ("ack", "t"),
            ("message-id", "7"),
            ("destination", "/q"),
            ("subscription", "a"),
            ("ack", "later"),
            ("message-id", "later"),
        ];
        for mode in [AckMode::Client, AckMode::ClientIndividual] {
            let of = |version| ack_headers(frame(&all), version, mode);
            assert_eq!(of(Version::V1_0), Some(AckHeaders::V1_0 { message_id: "7".into() }));
            let v1_1 = AckHeaders::V1_1 { subscription: "a".into(), message_id: "7".into() };
            assert_eq!(of(Version::V1_1), Some(v1_1));
            assert_eq!(of(Version::V1_2), Some(AckHeaders::V1_2 { ack: "t".into() }));
        }
        for version in Version::ALL {
            assert_eq!(ack_headers(frame(&all), version, AckMode::Auto), None);
        }
    }

    /// requirements M-008, M-011
    #[test]
    fn what_a_message_must_have_depends_on_the_version() {
        let all = [("destination", "/q"), ("message-id", "7"), ("subscription", "a"), ("ack", "t")];
        for version in Version::ALL {
            for (index, (name, _)) in all.iter().enumerate() {
                let others: Vec<_> = all.iter().copied().filter(|it| it.0 != *name).collect();
                let subscriptions = subscriptions(AckMode::Client);
                let error =
                    MessageMeta::of(frame(&others).headers(), version, &subscriptions, STRICT)
                        .err();
                let is_needed = match index {
                    0 | 1 => true,
                    2 => version > Version::V1_0,
                    _ => version == Version::V1_2,
                };
                let missing = ProtocolError::MissingHeader { command: Command::Message, name };
                assert_eq!(error, is_needed.then_some(missing), "{name} on {version}");
            }
        }
    }
}
