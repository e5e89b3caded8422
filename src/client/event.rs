//! The client's events, and the validation of MESSAGE frames.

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

/// An event returned by [`Client::poll_event`](super::Client::poll_event).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The broker accepted the session, and you can start making requests.
    Connected(Connected),
    /// The broker delivered a message.
    Message(Message),
    /// The broker has processed the request that asked for this receipt.
    Receipt(ReceiptId),
    /// A receipt did not arrive within
    /// [`ClientConfig::receipt_timeout`](super::ClientConfig::receipt_timeout).
    ///
    /// The session continues. The request stays [unconfirmed](super::Client::unconfirmed), and its
    /// receipt may still arrive.
    ReceiptOverdue(ReceiptId),
    /// The broker sent a RECEIPT whose `receipt-id` matches no pending request.
    ///
    /// This is the normal reply to [`untracked_receipt`](super::SendRequest::untracked_receipt),
    /// and to [`send_frame`](super::Client::send_frame) with a `receipt` that is not a
    /// [`ReceiptId`]. Otherwise the receipt was not requested, is a duplicate, or arrived before
    /// its request was completely written.
    UnknownReceipt(SharedStr),
    /// The session has ended. This is the last event, and further requests fail.
    ///
    /// Frames that are entirely unwritten are discarded, which makes
    /// [`Client::unconfirmed`](super::Client::unconfirmed) final. A partly written frame stays in
    /// the outbox.
    Closed(CloseReason),
}

/// The broker's CONNECTED frame, with the result of the negotiation.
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
    /// Returns the negotiated STOMP version.
    #[must_use]
    pub fn version(&self) -> Version {
        self.version
    }

    /// Returns the negotiated heart-beat intervals.
    #[must_use]
    pub fn heart_beat(&self) -> HeartBeatIntervals {
        self.heart_beat
    }

    /// Returns the `session` header: the broker's id for this session.
    #[must_use]
    pub fn session(&self) -> Option<Cow<'_, str>> {
        self.frame.header(name::SESSION)
    }

    /// Returns the `server` header, which has the form `name[/version] [comments]`.
    #[must_use]
    pub fn server(&self) -> Option<Cow<'_, str>> {
        self.frame.header(name::SERVER)
    }

    /// Returns the subscriptions that were dropped on reconnect because the newly negotiated
    /// version cannot represent one of their headers.
    #[must_use]
    pub fn not_renewed(&self) -> &[SubscriptionHandle] {
        &self.not_renewed
    }

    /// Returns the violations of the specification that were accepted in this frame. See
    /// [`Leniency`](super::Leniency).
    pub fn deviations(&self) -> impl Iterator<Item = Deviation> {
        self.deviations.iter()
    }
}

impl fmt::Debug for Connected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.frame.fmt(f)
    }
}

/// A MESSAGE frame received from the broker.
///
/// It shares the read buffer and keeps all of it allocated. To store a message for long, copy it
/// with [`Frame::to_compact`].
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

    /// Returns the `destination` header, or an empty string if it is
    /// [missing](Deviation::MissingDestination).
    #[must_use]
    pub fn destination(&self) -> Cow<'_, str> {
        self.value(self.meta.positions.destination)
    }

    /// Returns the `message-id` header, or an empty string if it is
    /// [missing](Deviation::MissingMessageId).
    #[must_use]
    pub fn message_id(&self) -> Cow<'_, str> {
        self.value(self.meta.positions.message_id)
    }

    /// Returns the active subscription that this message belongs to.
    ///
    /// Returns `None` if the subscription has ended or never existed. Brokers deliver replies on
    /// temporary queues without a SUBSCRIBE, for example. Receiving such a message costs a linear
    /// search, bounded by [`max_subscriptions`](crate::Limits::max_subscriptions).
    #[must_use]
    pub fn subscription(&self) -> Option<SubscriptionHandle> {
        self.meta.subscription
    }

    /// Returns the token for [`ack`](super::Client::ack) and [`nack`](super::Client::nack), or
    /// `None` if the message takes no acknowledgement, as in `auto` mode.
    ///
    /// A message that arrives after UNSUBSCRIBE still has its token.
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

    /// Returns the violations of the specification that were accepted in this frame. See
    /// [`Leniency`](super::Leniency).
    pub fn deviations(&self) -> impl Iterator<Item = Deviation> {
        self.meta.deviations.iter()
    }

    /// Returns the message body, which may be empty.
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

/// The result of validating a MESSAGE.
///
/// Invariant: the frame has every header that an ACK in `ack_version` needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MessageMeta {
    positions: Positions,
    pub(super) subscription: Option<SubscriptionHandle>,
    /// Selects the headers of the ACK. `None` if the message takes no acknowledgement.
    ack_version: Option<Version>,
    deviations: Deviations,
}

impl MessageMeta {
    /// Checks a MESSAGE for its required headers and finds its subscription.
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
        let route = if let Some(id) = bytes(positions.subscription) {
            subscriptions.by_id(&id)
        } else {
            let destination = bytes(positions.destination).unwrap_or_default();
            let same = subscriptions.by_destination(|it| *it.as_bytes() == *destination);
            same.or_else(|| subscriptions.by_destination(|it| may_match(it, &destination)))
        };
        let route = route.unwrap_or_default();
        let mut deviations = Deviations::NONE;
        let mut ack_version = route.is_by_client.then_some(version);
        if ack_version == Some(Version::V1_2) && positions.ack == MISSING {
            // STOMP 1.2, "MESSAGE": `ack` is required if the client acknowledges. A message of an
            // earlier subscription with the same id may not need it.
            if !route.may_be_auto {
                if !tolerances.accepts(Deviation::MissingAck) {
                    return Err(missing(name::ACK));
                }
                deviations.add(Deviation::MissingAck);
            }
            ack_version = None;
        }
        Ok(Self { positions, subscription: route.subscription, ack_version, deviations })
    }

    /// The slow path of [`Self::of`], for a MESSAGE that lacks a required header.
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
        let route = match (&id, bytes(positions.destination)) {
            (Some(id), _) => subscriptions.by_id(id),
            (None, Some(destination)) => {
                subscriptions.by_destination(|it| *it.as_bytes() == *destination)
            }
            (None, None) => None,
        };
        let Some(route) = route.filter(|it| !it.is_ambiguous) else {
            return Err(missing(first_missing.unwrap_or(name::SUBSCRIPTION)));
        };
        let missing_for_ack =
            route.is_by_client.then(|| positions.missing_for_ack(version)).flatten();
        let needs_no_ack = || match version {
            Version::V1_2 => route.may_be_auto,
            // The subscription has ended.
            Version::V1_0 | Version::V1_1 => route.subscription.is_none(),
        };
        let ack_version = match missing_for_ack {
            None => route.is_by_client.then_some(version),
            Some(_) if needs_no_ack() => None,
            Some(name::ACK) if tolerances.accepts(Deviation::MissingAck) => {
                deviations.add(Deviation::MissingAck);
                None
            }
            // A token with a guessed value could acknowledge another message.
            Some(name) => return Err(missing(name)),
        };
        Ok(Self { positions, subscription: route.subscription, ack_version, deviations })
    }
}

/// Returns whether a wildcard subscription could match `destination`. Wildcards differ between
/// brokers, so only the text before the first one is compared.
fn may_match(pattern: &str, destination: &[u8]) -> bool {
    let start = pattern.split_once(['*', '#', '>']).map(|(start, _)| start.trim_end_matches('.'));
    start.is_some_and(|start| destination.starts_with(start.as_bytes()))
}

fn missing(name: &'static str) -> ProtocolError {
    ProtocolError::MissingHeader { command: Command::Message, name }
}

/// The index of each header's first occurrence in a MESSAGE, or [`MISSING`].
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

    /// Returns the name of a missing header that the ACK would need.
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
    fn required_message_headers_depend_on_the_version() {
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
