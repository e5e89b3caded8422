//! Validates and applies the frames of a connected client.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use bytes::BytesMut;

use super::deliveries::{Lookup, Receiver, Search, UnackedDelivery};
use super::error_frame::ErrorFrame;
use super::event::{
    AckFrame, DisconnectFrame, Event, SendFrame, SubscribeFrame, TransactionOperation,
    UnsubscribeFrame,
};
use super::response::{OnConfirm, Responder};
use super::server::Server;
use super::state::SessionState;
use super::subscriptions::{SubscriptionId, WireId};
use super::transactions::{BufferedAck, BufferedFrame, CommittedFrame, decode_again};
use crate::codec::HeadWriter;
use crate::frame::{AckMode, Command, Frame, Header, SharedStr, name};
use crate::session::{
    CloseReason, Instant, LimitExceeded, LimitKind, ProtocolError, RequestError, UsageError,
};
use crate::version::Version;

/// The data that a valid request's event needs in addition to the frame.
pub(super) enum Accepted<T> {
    Send,
    Subscribe(SubscriptionId, AckMode),
    Unsubscribe(SubscriptionId),
    Ack(Receiver, Vec<UnackedDelivery<T>>),
    Nack(Receiver, Vec<UnackedDelivery<T>>),
    Commit(SharedStr, Vec<TransactionOperation<T>>),
    Disconnect,
}

impl<T> Accepted<T> {
    // Inlined into `poll_event`, this costs the benchmark `server/relay` 60 instructions more.
    #[inline(never)]
    pub(super) fn into_event(self, frame: Frame, mut responder: Responder) -> Event<T> {
        match self {
            Self::Send => Event::Send { frame: SendFrame { frame }, responder },
            Self::Subscribe(subscription, ack_mode) => {
                responder.on_confirm = OnConfirm::Subscribe(subscription);
                Event::Subscribe {
                    frame: SubscribeFrame { frame, subscription, ack_mode },
                    responder,
                }
            }
            Self::Unsubscribe(subscription) => {
                Event::Unsubscribe { frame: UnsubscribeFrame { frame, subscription }, responder }
            }
            Self::Ack(Receiver { subscription, scope, .. }, deliveries) => Event::Ack {
                frame: AckFrame::new(frame, subscription, scope),
                deliveries,
                responder,
            },
            Self::Nack(Receiver { subscription, scope, .. }, deliveries) => Event::Nack {
                frame: AckFrame::new(frame, subscription, scope),
                deliveries,
                responder,
            },
            Self::Commit(transaction, operations) => {
                Event::Commit { transaction, operations, responder }
            }
            Self::Disconnect => {
                responder.on_confirm = OnConfirm::Disconnect;
                Event::Disconnect { frame: DisconnectFrame { frame }, responder }
            }
        }
    }
}

/// The result of handling a request. `Ok(None)` means that the session confirms the request itself,
/// without an event.
type RequestResult<T> = Result<Option<Accepted<T>>, ProtocolError>;

impl<I: Instant, T> Server<I, T> {
    /// Handles any frame except the initial CONNECT. Returns `None` if the frame needs no event or
    /// ended the session.
    #[inline]
    pub(super) fn handle(&mut self, frame: &Frame) -> Option<(Accepted<T>, Responder)> {
        let outcome = match self.state {
            SessionState::Connected(version) => self.request(frame, version),
            SessionState::AwaitConnect => Err(ProtocolError::NotConnected(frame.command())),
            SessionState::Answering(_) | SessionState::Disconnecting(_) => {
                Err(ProtocolError::UnexpectedFrame(frame.command()))
            }
        };
        let receipt = frame
            .headers()
            .find(name::RECEIPT)
            .map(|header| SharedStr::from_checked(header.raw_value()));
        self.pending_receipts = self.pending_receipts.saturating_add(receipt.is_some().into());
        let responder =
            Responder { receipt, on_confirm: OnConfirm::Nothing, owner: self.identity.owner() };
        match outcome {
            Ok(Some(accepted)) => return Some((accepted, responder)),
            Ok(None) => self.confirm(responder),
            Err(error) => {
                let number = self.connection.stats().frames_received;
                let has_prefix = self.deliveries.has_prefix();
                let answer = ErrorFrame::about(frame.command(), number, &error, has_prefix);
                if let Some(answer) = answer {
                    self.queue_error(responder.receipt.as_ref(), &answer);
                }
                self.connection.close(CloseReason::Protocol(error));
            }
        }
        None
    }

    fn request(&mut self, frame: &Frame, version: Version) -> RequestResult<T> {
        match frame.command() {
            Command::Send => self.send(frame),
            Command::Subscribe => self.subscribe(frame, version),
            Command::Unsubscribe => self.unsubscribe(frame, version),
            Command::Ack | Command::Nack => self.acknowledge(frame, version),
            Command::Begin => {
                let transaction = SharedStr::new(&required(frame, name::TRANSACTION)?);
                self.transactions.begin(transaction, self.connection.limits())?;
                Ok(None)
            }
            Command::Commit => self.commit(frame),
            Command::Abort => {
                let frames = self.transactions.end(&required(frame, name::TRANSACTION)?)?;
                self.abort(frames);
                Ok(None)
            }
            Command::Disconnect => {
                // STOMP 1.2, "BEGIN": open transactions are aborted.
                for ack in self.transactions.end_all().filter_map(|frame| frame.ack) {
                    self.deliveries.abort(ack.hold);
                }
                self.state = SessionState::Disconnecting(version);
                self.connection.ignore_input();
                Ok(Some(Accepted::Disconnect))
            }
            command @ (Command::Connect | Command::Stomp) => {
                Err(ProtocolError::AlreadyConnected(command))
            }
            command @ (Command::Connected
            | Command::Message
            | Command::Receipt
            | Command::Error) => Err(ProtocolError::ServerCommand(command)),
        }
    }

    fn send(&mut self, frame: &Frame) -> RequestResult<T> {
        check_destination(frame)?;
        let Some(transaction) = header(frame, name::TRANSACTION) else {
            return Ok(Some(Accepted::Send));
        };
        self.transactions.check_capacity(&transaction, frame.bytes(), self.connection.limits())?;
        self.transactions.buffer(&transaction, BufferedFrame::new(frame, None));
        Ok(None)
    }

    fn subscribe(&mut self, frame: &Frame, version: Version) -> RequestResult<T> {
        let dialect = self.dialect;
        check_destination(frame)?;
        let destination = SharedStr::new(&required(frame, name::DESTINATION)?);
        let id = frame.headers().find(name::ID);
        let is_accepted = match id {
            Some(id) => !id.raw_value().is_empty() || dialect.empty_subscription_id.accepts(),
            // A 1.1 ACK needs the id to identify its message.
            None => dialect.missing_subscription_id.accepts() && version == Version::V1_2,
        };
        if !is_accepted && version != Version::V1_0 {
            return Err(missing(frame, name::ID));
        }
        let ack_mode = match header(frame, name::ACK) {
            Some(mode) => AckMode::parse(&mode)
                .ok_or_else(|| ProtocolError::invalid_header(frame, name::ACK))?,
            None => AckMode::Auto,
        };
        let needs_1_1 = ack_mode == AckMode::ClientIndividual && version == Version::V1_0;
        if needs_1_1 && !dialect.client_individual_on_1_0.accepts() {
            let what = "ack mode client-individual";
            let since = Version::V1_1;
            return Err(ProtocolError::NotInVersion { what, since, version });
        }
        self.check_subscriptions().map_err(ProtocolError::LimitExceeded)?;
        let subscription = if let Some(id) = id {
            let id = WireId {
                text: SharedStr::new(&id.value()),
                raw: SharedStr::from_checked(id.raw_value()),
            };
            let subscription = self.subscriptions.insert(id, destination, ack_mode, version);
            subscription.ok_or(ProtocolError::DuplicateSubscription)?
        } else {
            let missing = dialect.missing_id_on_1_0;
            self.subscriptions.insert_without_id(destination, ack_mode, missing)
        };
        Ok(Some(Accepted::Subscribe(subscription, ack_mode)))
    }

    fn unsubscribe(&mut self, frame: &Frame, version: Version) -> RequestResult<T> {
        let all = &mut self.subscriptions;
        let (active, has_ended) = match (header(frame, name::ID), version) {
            (Some(id), _) => (all.by_id(&id), all.remembers_id(&id)),
            (None, Version::V1_0) => {
                let destination = required(frame, name::DESTINATION)?;
                (all.by_destination(&destination), all.remembers_destination(&destination))
            }
            // After 1.0, this finds only a subscription without an id. A repeat is refused, because
            // the client may mean one with an id, which would keep consuming.
            (None, _) => {
                let destination = header(frame, name::DESTINATION);
                let active = destination.and_then(|destination| all.by_destination(&destination));
                if active.is_none() {
                    return Err(missing(frame, name::ID));
                }
                (active, false)
            }
        };
        let accepts_repeat = self.dialect.unsubscribe_of_ended.accepts();
        let subscription = match active {
            Some(subscription) => subscription,
            None if has_ended && accepts_repeat => return Ok(None),
            None => return Err(ProtocolError::UnknownSubscription),
        };
        // An ended subscription's id is needed to recognise a repeated UNSUBSCRIBE, and on 1.1 also
        // a repeated ACK.
        if accepts_repeat || version == Version::V1_1 {
            all.remember_ended(subscription, version);
        }
        all.end(subscription);
        self.forget_finished(subscription);
        Ok(Some(Accepted::Unsubscribe(subscription)))
    }

    fn acknowledge(&mut self, frame: &Frame, version: Version) -> RequestResult<T> {
        let command = frame.command();
        let needs_1_1 = command == Command::Nack && version == Version::V1_0;
        if needs_1_1 && !self.dialect.nack_on_1_0.accepts() {
            let what = command.as_str();
            let since = Version::V1_1;
            return Err(ProtocolError::NotInVersion { what, since, version });
        }
        let transaction = header(frame, name::TRANSACTION);
        let number = transaction.as_ref().and_then(|name| self.transactions.number(name));
        let named = match self.named_delivery(frame, version, number)? {
            Lookup::Mismatched if version == Version::V1_2 => {
                return Err(ProtocolError::AckByMessageId(command));
            }
            Lookup::Mismatched => return Err(ProtocolError::WrongSubscription(command)),
            _ if transaction.is_some() && number.is_none() => {
                return Err(ProtocolError::UnknownTransaction);
            }
            Lookup::Available(named) => named,
            // A client that has never subscribed is using the wrong connection.
            Lookup::Foreign | Lookup::ForeignConsumed if !self.subscriptions.has_subscribed() => {
                return Err(ProtocolError::UnknownDelivery);
            }
            Lookup::Consumed | Lookup::ForeignConsumed => return Ok(None),
            Lookup::Settled if self.dialect.ack_of_settled.accepts() => {
                return Ok(None);
            }
            // The earlier session released the message when it ended. A transaction must not commit
            // without its ACK.
            Lookup::Foreign if self.dialect.ack_of_settled.accepts() && transaction.is_none() => {
                return Ok(None);
            }
            Lookup::Settled | Lookup::Held | Lookup::Foreign | Lookup::Unknown => {
                return Err(ProtocolError::UnknownDelivery);
            }
        };
        let (Some(transaction), Some(number)) = (transaction, number) else {
            let Some((receiver, settled)) = self.deliveries.settle(named) else {
                return Err(ProtocolError::UnknownDelivery);
            };
            self.forget_finished(receiver.subscription);
            return Ok(Some(match command {
                Command::Ack => Accepted::Ack(receiver, settled),
                _ => Accepted::Nack(receiver, settled),
            }));
        };
        self.transactions.check_capacity(&transaction, frame.bytes(), self.connection.limits())?;
        let (Receiver { subscription, scope, .. }, hold) =
            self.deliveries.hold(named, number).ok_or(ProtocolError::UnknownDelivery)?;
        let ack = BufferedAck { subscription, scope, hold };
        self.transactions.buffer(&transaction, BufferedFrame::new(frame, Some(ack)));
        Ok(None)
    }

    /// Finds the delivery that an ACK or NACK refers to. Each version uses different headers.
    fn named_delivery(
        &mut self,
        frame: &Frame,
        version: Version,
        transaction: Option<u64>,
    ) -> Result<Lookup, ProtocolError> {
        let search = Search { deliveries: &self.deliveries, dialect: &self.dialect, transaction };
        if version == Version::V1_2 {
            let id = frame.headers().find(name::ID).ok_or_else(|| missing(frame, name::ID))?;
            return Ok(search.by_ack_id(&id.value_bytes()));
        }
        let message_id = required(frame, name::MESSAGE_ID)?;
        match (version, header(frame, name::SUBSCRIPTION)) {
            (Version::V1_1, Some(id)) => {
                Ok(search.by_subscription(&id, &message_id, &self.subscriptions))
            }
            (Version::V1_1, None) if !self.dialect.ack_without_subscription.accepts() => {
                Err(missing(frame, name::SUBSCRIPTION))
            }
            _ => {
                self.deliveries.skip_held(&message_id);
                let search =
                    Search { deliveries: &self.deliveries, dialect: &self.dialect, transaction };
                Ok(search.by_message_id(&message_id))
            }
        }
    }

    fn commit(&mut self, frame: &Frame) -> RequestResult<T> {
        let transaction = required(frame, name::TRANSACTION)?;
        let frames = self.transactions.end(&transaction)?;
        // Every frame is decoded before any delivery is settled. A failure then ends the session
        // with nothing applied, and `Event::Closed` returns the held deliveries.
        let decoded = decode_again(frames, &self.connection.inbox.decoder);
        debug_assert!(decoded.is_ok(), "the rules that accepted these frames cannot change");
        let frames = decoded?;
        let mut operations = Vec::with_capacity(frames.len());
        for CommittedFrame { frame, ack } in frames {
            operations.push(match ack {
                None => TransactionOperation::Send(SendFrame { frame }),
                Some(ack) => {
                    let frame = AckFrame::new(frame, ack.subscription, ack.scope);
                    let deliveries = self.deliveries.settle_held(ack.hold);
                    self.forget_finished(frame.subscription);
                    match frame.frame.command() {
                        Command::Ack => TransactionOperation::Ack { frame, deliveries },
                        _ => TransactionOperation::Nack { frame, deliveries },
                    }
                }
            });
        }
        Ok(Some(Accepted::Commit(SharedStr::new(&transaction), operations)))
    }

    fn abort(&mut self, frames: Vec<BufferedFrame>) {
        for ack in frames.into_iter().filter_map(|frame| frame.ack) {
            self.deliveries.abort(ack.hold);
            if self.subscriptions.take_released(ack.subscription) {
                self.releasable.push_back(ack.subscription);
            }
        }
    }

    /// Reports a subscription to which an ABORT has returned deliveries.
    #[cold]
    pub(super) fn next_releasable(&mut self) -> Option<Event<T>> {
        let subscription = self.releasable.pop_front()?;
        if self.releasable.is_empty() {
            self.releasable.shrink_to_fit();
        }
        // No input will wake a driver that takes one event per turn.
        self.connection.require_poll();
        Some(Event::Releasable { subscription })
    }

    /// Takes back a subscription's unacknowledged deliveries, oldest first, so that you can
    /// requeue them. A later ACK for one of them falls under
    /// [`Dialect::ack_of_settled`](super::Dialect::ack_of_settled), but settles a redelivery that
    /// has the same ids.
    ///
    /// Deliveries with an ACK or NACK in an open transaction are not included, because that
    /// transaction can still commit. Each of them is returned exactly once, later:
    ///
    /// * by [`Event::Commit`], if the transaction commits;
    /// * by another call of `release`, if it aborts, which makes them unacknowledged again. If you had
    ///   called `release` after UNSUBSCRIBE, [`Event::Releasable`] reports that;
    /// * by [`Event::Closed`], if the session ends first.
    ///
    /// ```
    /// # use stomp_proto::{server::*, *};
    /// # let now = core::time::Duration::ZERO;
    /// # let mut server = Server::new(ServerConfig::new().message_id_prefix(""), now);
    /// # server.receive(b"CONNECT\naccept-version:1.2\nhost:/\n\n\0");
    /// # let Some(Event::Connect { responder, .. }) = server.poll_event(now) else { panic!() };
    /// # server.accept(responder, &ConnectResponse::new("s1"))?;
    /// # server.outbox().next_frame();
    /// # server.receive(b"SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client-individual\n\n\0");
    /// # let Some(Event::Subscribe { frame, responder }) = server.poll_event(now) else { panic!() };
    /// # server.confirm(responder);
    /// # let subscription = frame.subscription();
    /// server.deliver(subscription, &Delivery::builder("/queue/a").build(), "order 7")?;
    ///
    /// server.receive(b"UNSUBSCRIBE\nid:0\n\n\0");
    /// let Some(Event::Unsubscribe { frame, responder }) = server.poll_event(now) else { panic!() };
    /// let to_requeue = server.release(frame.subscription());
    /// assert_eq!(to_requeue[0].value, "order 7");
    /// server.confirm(responder);
    /// # Ok::<(), Box<dyn core::error::Error>>(())
    /// ```
    #[doc(alias = "requeue")]
    pub fn release(&mut self, subscription: SubscriptionId) -> Vec<UnackedDelivery<T>> {
        if self.subscriptions.get(subscription).is_none() {
            return Vec::new();
        }
        let released = self.deliveries.release(subscription);
        self.subscriptions.mark_released(subscription);
        self.forget_finished(subscription);
        released
    }

    /// Forgets a subscription that has ended once its last delivery is settled.
    fn forget_finished(&mut self, subscription: SubscriptionId) {
        if !self.deliveries.has_unacknowledged(subscription) {
            self.subscriptions.forget_ended(subscription);
        }
    }

    /// Fails if another subscription would exceed the limit.
    fn check_subscriptions(&self) -> Result<(), LimitExceeded> {
        let max = self.connection.limits().max_subscriptions;
        LimitExceeded::check(LimitKind::Subscriptions, self.subscriptions.len() + 1, max)
    }

    /// Creates an `auto` subscription that the client did not request.
    ///
    /// A RabbitMQ client that sends `reply-to:/temp-queue/NAME` expects the replies without a SUBSCRIBE.
    /// Call this with the id `/temp-queue/NAME`, once for each name in a session, and deliver them to
    /// that subscription. The client can unsubscribe as usual.
    ///
    /// # Errors
    ///
    /// * [`RequestError::NotConnected`], [`RequestError::Ended`]: the session is not connected.
    /// * [`RequestError::Full`]: there are too many subscriptions.
    /// * [`UsageError::DuplicateSubscription`]: an active subscription already uses `id`.
    /// * [`UsageError::Encode`]: the negotiated version cannot represent `id`.
    pub fn open_subscription(&mut self, id: &str) -> Result<SubscriptionId, RequestError> {
        let version = self.deliverable()?;
        self.check_subscriptions()?;
        let mut raw = BytesMut::new();
        let mut head = HeadWriter::resume(&mut raw, Command::Message, version);
        head.value(name::SUBSCRIPTION.as_bytes(), id.as_bytes())?;
        let id = WireId { text: SharedStr::new(id), raw: SharedStr::from_checked(&raw) };
        let destination = SharedStr::new("");
        let subscription = self.subscriptions.insert(id, destination, AckMode::Auto, version);
        let subscription = subscription.ok_or(UsageError::DuplicateSubscription)?;
        self.subscriptions.confirm(subscription);
        Ok(subscription)
    }
}

/// Returns a header's first value. `name` must not need escaping.
#[inline]
fn header<'a>(frame: &'a Frame, name: &str) -> Option<Cow<'a, str>> {
    frame.headers().find(name).map(Header::value)
}

#[inline]
fn required<'a>(frame: &'a Frame, name: &'static str) -> Result<Cow<'a, str>, ProtocolError> {
    header(frame, name).ok_or_else(|| missing(frame, name))
}

/// Refuses a destination that is missing or empty.
#[inline]
fn check_destination(frame: &Frame) -> Result<(), ProtocolError> {
    match frame.headers().find(name::DESTINATION) {
        Some(header) if !header.raw_value().is_empty() => Ok(()),
        Some(_) => Err(ProtocolError::invalid_header(frame, name::DESTINATION)),
        None => Err(missing(frame, name::DESTINATION)),
    }
}

fn missing(frame: &Frame, name: &'static str) -> ProtocolError {
    ProtocolError::MissingHeader { command: frame.command(), name }
}
