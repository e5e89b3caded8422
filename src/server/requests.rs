//! What a server does with each frame of a connected client.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::cmp::Reverse;

use bytes::BytesMut;

use super::deliveries::{Lookup, UnackedDelivery};
use super::dialect::AckInAuto;
use super::endpoint::Server;
use super::event::{
    AckFrame, DisconnectFrame, Event, SendFrame, Settlement, SubscribeFrame, TransactionOperation,
    UnsubscribeFrame,
};
use super::event::{Answers, Responder};
use super::state::Phase;
use super::subscriptions::{EndedName, SubscriptionId, WireId};
use super::transactions::HeldFrame;
use crate::codec::{HeadWriter, Layout};
use crate::frame::{AckMode, Header, SharedStr, name};
use crate::session::{Owner, Tolerance};
use crate::{
    Command, Frame, Instant, LimitExceeded, LimitKind, ProtocolError, RequestError, UsageError,
    Version,
};

impl<I: Instant, T> Server<I, T> {
    /// Handles the next frame. `None`: the application need not know of it, or it ended the session.
    pub(super) fn handle(&mut self, layout: Layout) -> Option<Event<T>> {
        let frame = self.connection.take_frame(layout);
        let phase = self.state.phase();
        let receipt = match (phase, frame.command()) {
            // STOMP 1.2, "receipt": it may be added to any frame other than CONNECT.
            (Phase::AwaitConnect, Command::Connect | Command::Stomp) => None,
            _ => receipt(&frame),
        };
        let event = match phase {
            Phase::Connected(version) => {
                let (receipt, owner) = (receipt.clone(), self.identity.owner());
                self.request(Request { version, frame, receipt, owner })
            }
            Phase::AwaitConnect => self.open(frame),
            Phase::Answering(_) | Phase::Disconnecting(_) => {
                Err(ProtocolError::UnexpectedFrame(frame.command()))
            }
        };
        match event {
            Ok(event) => event,
            Err(error) => {
                self.reject(error, receipt.as_ref());
                None
            }
        }
    }

    fn request(&mut self, request: Request) -> Result<Option<Event<T>>, ProtocolError> {
        match request.frame.command() {
            Command::Send => self.send(request),
            Command::Subscribe => self.subscribe(request).map(Some),
            Command::Unsubscribe => self.unsubscribe(request),
            Command::Ack => self.acknowledge(Settlement::Ack, request),
            Command::Nack => self.acknowledge(Settlement::Nack, request),
            Command::Begin => self.begin(&request),
            Command::Abort => self.abort(&request),
            Command::Commit => self.commit(request).map(Some),
            Command::Disconnect => Ok(Some(self.disconnect(request))),
            command @ (Command::Connect | Command::Stomp) => {
                Err(ProtocolError::AlreadyConnected(command))
            }
            command @ (Command::Connected
            | Command::Message
            | Command::Receipt
            | Command::Error) => Err(ProtocolError::ServerCommand(command)),
        }
    }

    fn disconnect(&mut self, mut request: Request) -> Event<T> {
        // STOMP 1.2, "BEGIN": open transactions are aborted.
        let held = self.transactions.end_all();
        self.restore(held);
        self.state.disconnect_read(request.version);
        self.connection.clock.ignore_silence();
        let responder = request.responder(Answers::Disconnect);
        Event::Disconnect { frame: DisconnectFrame { frame: request.frame }, responder }
    }
}

/// A frame that the client sent after CONNECT.
#[derive(Debug)]
pub(super) struct Request {
    /// The version of the session.
    pub(super) version: Version,
    pub(super) frame: Frame,
    /// The `receipt` as the client wrote it.
    pub(super) receipt: Option<SharedStr>,
    pub(super) owner: Owner,
}

impl Request {
    /// The first header of that name, which is one of [`name`].
    pub(super) fn header(&self, name: &str) -> Option<Cow<'_, str>> {
        self.frame.headers().find(name).map(Header::value)
    }

    pub(super) fn required(&self, name: &'static str) -> Result<Cow<'_, str>, ProtocolError> {
        self.header(name).ok_or_else(|| self.missing(name))
    }

    /// The destination, which must not be empty.
    pub(super) fn destination(&self) -> Result<Cow<'_, str>, ProtocolError> {
        let destination = self.required(name::DESTINATION)?;
        if destination.is_empty() {
            return Err(self.invalid(name::DESTINATION));
        }
        Ok(destination)
    }

    pub(super) fn missing(&self, name: &'static str) -> ProtocolError {
        ProtocolError::MissingHeader { command: self.frame.command(), name }
    }

    pub(super) fn invalid(&self, name: &'static str) -> ProtocolError {
        ProtocolError::invalid_header(&self.frame, name)
    }

    /// The responder that answers it, which takes the receipt.
    pub(super) fn responder(&mut self, answers: Answers) -> Responder {
        Responder { receipt: self.receipt.take(), answers, owner: self.owner }
    }
}

/// The receipt that a frame asks for, as the client wrote it.
#[inline]
pub(super) fn receipt(frame: &Frame) -> Option<SharedStr> {
    frame.headers().find(name::RECEIPT).map(|receipt| raw_text(receipt.raw_value()))
}

/// The value of a header as it is on the wire, for a frame that repeats it.
pub(super) fn raw_text(value: &[u8]) -> SharedStr {
    // The decoder or the encoder has checked that it is UTF-8.
    SharedStr::new(core::str::from_utf8(value).unwrap_or_default())
}

impl<I: Instant, T> Server<I, T> {
    pub(super) fn send(&mut self, mut request: Request) -> Result<Option<Event<T>>, ProtocolError> {
        request.destination()?;
        let Some(transaction) = self.open_transaction(&request)? else {
            let responder = request.responder(Answers::Other);
            return Ok(Some(Event::Send { frame: SendFrame { frame: request.frame }, responder }));
        };
        let limits = self.connection.limits();
        self.transactions.check_room(&transaction, request.frame.bytes(), limits)?;
        self.transactions.hold(&transaction, HeldFrame::Send(request.frame.to_compact()));
        self.receipt(request.receipt.as_ref());
        Ok(None)
    }

    pub(super) fn begin(&mut self, request: &Request) -> Result<Option<Event<T>>, ProtocolError> {
        let transaction = SharedStr::new(&request.required(name::TRANSACTION)?);
        self.transactions.begin(transaction, self.connection.limits())?;
        self.receipt(request.receipt.as_ref());
        Ok(None)
    }

    pub(super) fn abort(&mut self, request: &Request) -> Result<Option<Event<T>>, ProtocolError> {
        let held = self.transactions.end(&request.required(name::TRANSACTION)?)?;
        self.restore(held);
        self.receipt(request.receipt.as_ref());
        Ok(None)
    }

    pub(super) fn commit(&mut self, mut request: Request) -> Result<Event<T>, ProtocolError> {
        let transaction = SharedStr::new(&request.required(name::TRANSACTION)?);
        let held = self.transactions.end(&transaction)?;
        let mut operations = Vec::with_capacity(held.len());
        for held in held {
            operations.push(match held {
                HeldFrame::Send(frame) => TransactionOperation::Send(SendFrame { frame }),
                HeldFrame::Acknowledge { settlement, frame, deliveries } => {
                    let deliveries = self.deliveries.settle_held(deliveries);
                    self.forget_if_settled(frame.subscription);
                    settlement.operation(frame, deliveries)
                }
            });
        }
        let responder = request.responder(Answers::Other);
        Ok(Event::Commit { transaction, operations, responder })
    }

    /// The open transaction that a SEND, ACK or NACK belongs to.
    pub(super) fn open_transaction(
        &self,
        request: &Request,
    ) -> Result<Option<SharedStr>, ProtocolError> {
        match request.header(name::TRANSACTION) {
            Some(transaction) if self.transactions.is_open(&transaction) => {
                Ok(Some(SharedStr::new(&transaction)))
            }
            Some(_) => Err(ProtocolError::UnknownTransaction),
            None => Ok(None),
        }
    }
}

impl<I: Instant, T> Server<I, T> {
    pub(super) fn subscribe(&mut self, mut request: Request) -> Result<Event<T>, ProtocolError> {
        let (dialect, version) = (self.dialect, request.version);
        let destination = SharedStr::new(&request.destination()?);
        let id = request.frame.headers().find(name::ID);
        let is_empty = id.is_some_and(|id| id.raw_value().is_empty());
        let is_missing = id.is_none() || (is_empty && !dialect.empty_subscription_id.accepts());
        if is_missing && version != Version::V1_0 {
            return Err(request.missing(name::ID));
        }
        let ack_mode = match request.header(name::ACK) {
            Some(mode) => AckMode::parse(&mode).ok_or_else(|| request.invalid(name::ACK))?,
            None => AckMode::Auto,
        };
        let is_later = ack_mode == AckMode::ClientIndividual && version == Version::V1_0;
        if is_later && !dialect.client_individual_on_1_0.accepts() {
            let (what, since) = ("ack mode client-individual", Version::V1_1);
            return Err(ProtocolError::NotInVersion { what, since, version });
        }
        self.check_subscriptions().map_err(ProtocolError::LimitExceeded)?;
        let subscription = if let Some(id) = id {
            let id = WireId { text: SharedStr::new(&id.value()), raw: raw_text(id.raw_value()) };
            let subscription = self.subscriptions.insert(id, destination, ack_mode, version);
            subscription.ok_or(ProtocolError::DuplicateSubscription)?
        } else {
            let missing = dialect.missing_id_on_1_0;
            self.subscriptions.insert_without_id(destination, ack_mode, missing)
        };
        let responder = request.responder(Answers::Subscribe(subscription));
        let frame = SubscribeFrame { frame: request.frame, subscription, ack_mode };
        Ok(Event::Subscribe { frame, responder })
    }

    pub(super) fn unsubscribe(
        &mut self,
        mut request: Request,
    ) -> Result<Option<Event<T>>, ProtocolError> {
        let version = request.version;
        let subscription = match (request.header(name::ID), version) {
            (Some(id), _) => self.or_ended(self.subscriptions.by_id(&id), EndedName::Id(&id)),
            (None, Version::V1_0) => {
                let destination = request.required(name::DESTINATION)?;
                let subscription = self.subscriptions.by_destination(&destination);
                self.or_ended(subscription, EndedName::Destination(&destination))
            }
            (None, _) => return Err(request.missing(name::ID)),
        }?;
        let Some(subscription) = subscription else {
            self.receipt(request.receipt.as_ref());
            return Ok(None);
        };
        if self.dialect.unsubscribe_of_ended.accepts() {
            self.subscriptions.remember_ended(subscription, version);
        }
        self.subscriptions.end(subscription);
        self.forget_if_settled(subscription);
        let responder = request.responder(Answers::Other);
        let frame = UnsubscribeFrame { frame: request.frame, subscription };
        Ok(Some(Event::Unsubscribe { frame, responder }))
    }

    /// The subscription that an UNSUBSCRIBE ends; `None`: it has ended already, which is tolerated.
    fn or_ended(
        &self,
        subscription: Option<SubscriptionId>,
        name: EndedName<'_>,
    ) -> Result<Option<SubscriptionId>, ProtocolError> {
        let is_tolerant = self.dialect.unsubscribe_of_ended.accepts();
        match subscription {
            None if is_tolerant && self.subscriptions.has_ended(name) => Ok(None),
            None => Err(ProtocolError::UnknownSubscription),
            found => Ok(found),
        }
    }

    /// Whether one more subscription finds room.
    fn check_subscriptions(&self) -> Result<(), LimitExceeded> {
        let max = self.connection.limits().max_subscriptions;
        if self.subscriptions.len() >= max {
            return Err(LimitExceeded { kind: LimitKind::Subscriptions, max });
        }
        Ok(())
    }

    /// Opens a subscription that the client did not ask for, in the mode `auto`: replies to a
    /// temporary queue come by one, with that queue as their `subscription` (RabbitMQ, "Temp Queue
    /// Destinations"). The client may end it like any other.
    ///
    /// # Errors
    ///
    /// * [`RequestError::NotConnected`], [`RequestError::Ended`].
    /// * [`RequestError::Full`]: there are too many subscriptions.
    /// * [`UsageError::DuplicateSubscription`]: the client uses the id.
    /// * [`UsageError::Encode`]: MESSAGE cannot carry the id.
    pub fn open_subscription(&mut self, id: &str) -> Result<SubscriptionId, RequestError> {
        let version = self.deliverable()?;
        self.check_subscriptions()?;
        let mut raw = BytesMut::new();
        let mut head = HeadWriter::resume(&mut raw, Command::Message, version);
        head.value(name::SUBSCRIPTION.as_bytes(), id.as_bytes())?;
        let id = WireId { text: SharedStr::new(id), raw: raw_text(&raw) };
        let destination = SharedStr::new("");
        let subscription = self.subscriptions.insert(id, destination, AckMode::Auto, version);
        let subscription = subscription.ok_or(UsageError::DuplicateSubscription)?;
        self.subscriptions.confirm(subscription);
        Ok(subscription)
    }
}

impl<I: Instant, T> Server<I, T> {
    pub(super) fn acknowledge(
        &mut self,
        settlement: Settlement,
        mut request: Request,
    ) -> Result<Option<Event<T>>, ProtocolError> {
        let version = request.version;
        let is_later = settlement == Settlement::Nack && version == Version::V1_0;
        if is_later && !self.dialect.nack_on_1_0.accepts() {
            let (what, since) = (Command::Nack.as_str(), Version::V1_1);
            return Err(ProtocolError::NotInVersion { what, since, version });
        }
        let lookup = self.named_delivery(&request)?;
        let transaction = self.open_transaction(&request)?;
        let (index, subscription) = match lookup {
            Lookup::Open { index, subscription } => (index, subscription),
            Lookup::Settled if self.dialect.ack_of_settled.accepts() => {
                self.receipt(request.receipt.as_ref());
                return Ok(None);
            }
            Lookup::Consumed => {
                self.receipt(request.receipt.as_ref());
                return Ok(None);
            }
            Lookup::Settled | Lookup::Held | Lookup::Unknown => {
                return Err(ProtocolError::UnknownDelivery);
            }
        };
        let Some(transaction) = transaction else {
            let scope = self.deliveries.scope(subscription);
            let deliveries = self.deliveries.settle_through(index, subscription);
            self.forget_if_settled(subscription);
            let responder = request.responder(Answers::Other);
            let frame = AckFrame { frame: request.frame, subscription, scope };
            return Ok(Some(settlement.event(frame, deliveries, responder)));
        };
        let limits = self.connection.limits();
        self.transactions.check_room(&transaction, request.frame.bytes(), limits)?;
        let scope = self.deliveries.scope(subscription);
        let deliveries = self.deliveries.hold_through(index, subscription);
        let frame = AckFrame { frame: request.frame.to_compact(), subscription, scope };
        let held = HeldFrame::Acknowledge { settlement, frame, deliveries };
        self.transactions.hold(&transaction, held);
        self.receipt(request.receipt.as_ref());
        Ok(None)
    }

    /// The delivery that an ACK or NACK names, by the headers of its version.
    fn named_delivery(&self, request: &Request) -> Result<Lookup, ProtocolError> {
        if request.version == Version::V1_2 {
            let id = request.required(name::ID)?;
            return match self.deliveries.find_by_ack_id(&id) {
                Lookup::Unknown if self.was_consumed(&id) => Ok(Lookup::Consumed),
                Lookup::Unknown => self.by_message_id_alone(
                    &id,
                    self.dialect.ack_by_message_id,
                    ProtocolError::AckByMessageId(request.frame.command()),
                ),
                lookup => Ok(lookup),
            };
        }
        let message_id = request.required(name::MESSAGE_ID)?;
        let subscription = match (request.version, request.header(name::SUBSCRIPTION)) {
            (Version::V1_0, _) => None,
            (_, None) if !self.dialect.ack_without_subscription.accepts() => {
                return Err(request.missing(name::SUBSCRIPTION));
            }
            (_, subscription) => subscription,
        };
        let Some(id) = subscription else {
            return Ok(self
                .deliveries
                .find_by_message_id(&message_id, |_, tag| Some(Reverse(tag))));
        };
        // The subscription that has that id comes before those that had it.
        let rank = |of, _| self.subscriptions.rank(of, &id);
        match self.deliveries.find_by_message_id(&message_id, rank) {
            Lookup::Unknown => self.by_message_id_alone(
                &message_id,
                self.dialect.ack_with_wrong_subscription,
                ProtocolError::WrongSubscription(request.frame.command()),
            ),
            lookup => Ok(lookup),
        }
    }

    /// Looks for the only open delivery with that `message-id`, for an ACK or NACK whose other headers
    /// name none. If there is one and this is not tolerated, the result is `error`.
    fn by_message_id_alone(
        &self,
        message_id: &str,
        tolerance: Tolerance,
        error: ProtocolError,
    ) -> Result<Lookup, ProtocolError> {
        let mut open = self.deliveries.open_with_message_id(message_id);
        match (open.next(), open.next()) {
            (None, _) if tolerance.accepts() => {
                // It may be settled.
                let oldest = |_, tag| Some(Reverse(tag));
                Ok(self.deliveries.find_by_message_id(message_id, oldest))
            }
            (None, _) => Ok(Lookup::Unknown),
            (Some(lookup), None) if tolerance.accepts() => Ok(lookup),
            (Some(_), _) => Err(error),
        }
    }

    /// Whether a MESSAGE in the mode `auto` had that `ack`.
    fn was_consumed(&self, ack_id: &str) -> bool {
        self.dialect.ack_in_auto == AckInAuto::Written && self.deliveries.was_consumed(ack_id)
    }

    /// Takes the open deliveries of a subscription back from the client, oldest first; those that an
    /// open transaction settles stay.
    ///
    /// A later ACK of one counts as that of a settled delivery.
    pub fn release(&mut self, subscription: SubscriptionId) -> Vec<UnackedDelivery<T>> {
        let released = self.deliveries.release(subscription);
        self.forget_if_settled(subscription);
        released
    }

    /// Opens again the deliveries that aborted transactions acknowledged.
    pub(super) fn restore(&mut self, held: Vec<HeldFrame>) {
        let deliveries = held.into_iter().filter_map(HeldFrame::into_deliveries);
        self.deliveries.restore(deliveries);
    }

    /// Forgets a subscription that has ended once its last delivery is settled.
    pub(super) fn forget_if_settled(&mut self, subscription: SubscriptionId) {
        if self.deliveries.is_settled(subscription) {
            self.subscriptions.forget_ended(subscription);
        }
    }
}
