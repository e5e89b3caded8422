//! What a server does with each frame of a connected client.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use bytes::BytesMut;

use super::deliveries::{Lookup, Receiver, Search, UnackedDelivery};
use super::error_frame::ErrorFrame;
use super::event::{
    AckFrame, Answers, DisconnectFrame, Event, Responder, SendFrame, SubscribeFrame,
    TransactionOperation, UnsubscribeFrame,
};
use super::server::Server;
use super::state::Phase;
use super::subscriptions::{Stage, SubscriptionId, WireId};
use super::transactions::HeldFrame;
use crate::codec::{HeadWriter, Layout};
use crate::frame::{AckMode, Command, Frame, Header, SharedStr, name};
use crate::session::{
    CloseReason, Instant, LimitExceeded, LimitKind, ProtocolError, RequestError, UsageError,
};
use crate::version::Version;

/// What a request has done, and what its event needs apart from the frame.
enum Accepted<T> {
    /// The session answers it, and there is no event.
    Silently,
    Send,
    Subscribe(SubscriptionId, AckMode),
    Unsubscribe(SubscriptionId),
    Acknowledge(Receiver, Vec<UnackedDelivery<T>>),
    Commit(SharedStr, Vec<TransactionOperation<T>>),
    Disconnect,
}

type Outcome<T> = Result<Accepted<T>, ProtocolError>;

impl<I: Instant, T> Server<I, T> {
    /// Handles the next frame. `None`: the application need not know of it, or it ended the session.
    pub(super) fn handle(&mut self, layout: Layout) -> Option<Event<T>> {
        let frame = self.connection.take_frame(layout);
        let outcome = match (self.state.phase(), frame.command()) {
            (Phase::Connected(version), _) => self.request(&frame, version),
            (Phase::AwaitConnect, Command::Connect | Command::Stomp) => {
                // STOMP 1.2, "receipt": it may be added to any frame other than CONNECT.
                return self.connect(frame).map_err(|error| self.reject(error, None)).ok();
            }
            (Phase::AwaitConnect, command) => Err(ProtocolError::NotConnected(command)),
            (Phase::Answering(_) | Phase::Disconnecting(_), command) => {
                Err(ProtocolError::UnexpectedFrame(command))
            }
        };
        let receipt = frame.headers().find(name::RECEIPT).map(|it| raw_text(it.raw_value()));
        self.pending_receipts = self.pending_receipts.saturating_add(receipt.is_some().into());
        let mut responder =
            Responder { receipt, answers: Answers::Other, owner: self.identity.owner() };
        match outcome {
            Ok(Accepted::Silently) => {
                self.confirm(responder);
                None
            }
            Ok(Accepted::Send) => Some(Event::Send { frame: SendFrame { frame }, responder }),
            Ok(Accepted::Subscribe(subscription, ack_mode)) => {
                responder.answers = Answers::Subscribe(subscription);
                let frame = SubscribeFrame { frame, subscription, ack_mode };
                Some(Event::Subscribe { frame, responder })
            }
            Ok(Accepted::Unsubscribe(subscription)) => Some(Event::Unsubscribe {
                frame: UnsubscribeFrame { frame, subscription },
                responder,
            }),
            Ok(Accepted::Acknowledge(Receiver { subscription, scope, .. }, deliveries)) => {
                let frame = AckFrame { frame, subscription, scope };
                match frame.frame.command() {
                    Command::Ack => Some(Event::Ack { frame, deliveries, responder }),
                    _ => Some(Event::Nack { frame, deliveries, responder }),
                }
            }
            Ok(Accepted::Commit(transaction, operations)) => {
                Some(Event::Commit { transaction, operations, responder })
            }
            Ok(Accepted::Disconnect) => {
                responder.answers = Answers::Disconnect;
                Some(Event::Disconnect { frame: DisconnectFrame { frame }, responder })
            }
            Err(error) => {
                let number = self.connection.stats().frames_received;
                if let Some(answer) = ErrorFrame::about(frame.command(), number, &error) {
                    self.queue_error(responder.receipt.as_ref(), &answer);
                }
                self.connection.close(CloseReason::Protocol(error));
                None
            }
        }
    }

    fn request(&mut self, frame: &Frame, version: Version) -> Outcome<T> {
        match frame.command() {
            Command::Send => self.send(frame),
            Command::Subscribe => self.subscribe(frame, version),
            Command::Unsubscribe => self.unsubscribe(frame, version),
            Command::Ack | Command::Nack => self.acknowledge(frame, version),
            Command::Begin => {
                let transaction = SharedStr::new(&required(frame, name::TRANSACTION)?);
                self.transactions.begin(transaction, self.connection.limits())?;
                Ok(Accepted::Silently)
            }
            Command::Commit => self.commit(frame),
            Command::Abort => {
                let frames = self.transactions.end(&required(frame, name::TRANSACTION)?)?;
                self.abort(frames);
                Ok(Accepted::Silently)
            }
            Command::Disconnect => {
                // STOMP 1.2, "BEGIN": open transactions are aborted.
                let frames = self.transactions.end_all();
                self.abort(frames);
                self.state.disconnect_read(version);
                self.connection.clock.ignore_silence();
                Ok(Accepted::Disconnect)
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

    fn send(&mut self, frame: &Frame) -> Outcome<T> {
        destination(frame)?;
        let Some(transaction) = header(frame, name::TRANSACTION) else { return Ok(Accepted::Send) };
        self.transactions.check_room(&transaction, frame.bytes(), self.connection.limits())?;
        self.transactions.hold(&transaction, HeldFrame::Send(frame.to_compact()));
        Ok(Accepted::Silently)
    }

    fn subscribe(&mut self, frame: &Frame, version: Version) -> Outcome<T> {
        let dialect = self.dialect;
        let destination = SharedStr::new(&destination(frame)?.value());
        let id = frame.headers().find(name::ID);
        let is_empty = id.is_some_and(|id| id.raw_value().is_empty());
        let is_missing = id.is_none() || (is_empty && !dialect.empty_subscription_id.accepts());
        if is_missing && version != Version::V1_0 {
            return Err(missing(frame, name::ID));
        }
        let ack_mode = match header(frame, name::ACK) {
            Some(mode) => AckMode::parse(&mode)
                .ok_or_else(|| ProtocolError::invalid_header(frame, name::ACK))?,
            None => AckMode::Auto,
        };
        let needs_1_1 = ack_mode == AckMode::ClientIndividual && version == Version::V1_0;
        if needs_1_1 && !dialect.client_individual_on_1_0.accepts() {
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
        Ok(Accepted::Subscribe(subscription, ack_mode))
    }

    fn unsubscribe(&mut self, frame: &Frame, version: Version) -> Outcome<T> {
        let all = &mut self.subscriptions;
        let (live, has_ended) = match (header(frame, name::ID), version) {
            (Some(id), _) => (all.by_id(&id), all.remembers_id(&id)),
            (None, Version::V1_0) => {
                let destination = required(frame, name::DESTINATION)?;
                (all.by_destination(&destination), all.remembers_destination(&destination))
            }
            (None, _) => return Err(missing(frame, name::ID)),
        };
        let subscription = match live {
            Some(subscription) => subscription,
            None if has_ended => return Ok(Accepted::Silently),
            None => return Err(ProtocolError::UnknownSubscription),
        };
        if self.dialect.unsubscribe_of_ended.accepts() {
            all.remember_ended(subscription, version);
        }
        all.end(subscription);
        self.forget_finished(subscription);
        Ok(Accepted::Unsubscribe(subscription))
    }

    fn acknowledge(&mut self, frame: &Frame, version: Version) -> Outcome<T> {
        let command = frame.command();
        let needs_1_1 = command == Command::Nack && version == Version::V1_0;
        if needs_1_1 && !self.dialect.nack_on_1_0.accepts() {
            let (what, since) = (command.as_str(), Version::V1_1);
            return Err(ProtocolError::NotInVersion { what, since, version });
        }
        let transaction = header(frame, name::TRANSACTION);
        let number = transaction.as_ref().and_then(|name| self.transactions.number(name));
        let named = match self.named_delivery(frame, version, number)? {
            Lookup::Misnamed if version == Version::V1_2 => {
                return Err(ProtocolError::AckByMessageId(command));
            }
            Lookup::Misnamed => return Err(ProtocolError::WrongSubscription(command)),
            _ if transaction.is_some() && number.is_none() => {
                return Err(ProtocolError::UnknownTransaction);
            }
            Lookup::Open(named) => named,
            Lookup::Consumed => return Ok(Accepted::Silently),
            Lookup::Settled if self.dialect.ack_of_settled.accepts() => {
                return Ok(Accepted::Silently);
            }
            Lookup::Settled | Lookup::Held | Lookup::Unknown => {
                return Err(ProtocolError::UnknownDelivery);
            }
        };
        let (Some(transaction), Some(number)) = (transaction, number) else {
            let (receiver, settled) =
                self.deliveries.settle(named).ok_or(ProtocolError::UnknownDelivery)?;
            self.forget_finished(receiver.subscription);
            return Ok(Accepted::Acknowledge(receiver, settled));
        };
        self.transactions.check_room(&transaction, frame.bytes(), self.connection.limits())?;
        let (Receiver { subscription, scope, .. }, hold) =
            self.deliveries.hold(named, number).ok_or(ProtocolError::UnknownDelivery)?;
        let frame = AckFrame { frame: frame.to_compact(), subscription, scope };
        self.transactions.hold(&transaction, HeldFrame::Acknowledge(frame, hold));
        Ok(Accepted::Silently)
    }

    /// The delivery that an ACK or NACK names, by the headers of its version.
    fn named_delivery(
        &self,
        frame: &Frame,
        version: Version,
        transaction: Option<u64>,
    ) -> Result<Lookup, ProtocolError> {
        let search = Search { deliveries: &self.deliveries, dialect: &self.dialect, transaction };
        if version == Version::V1_2 {
            return Ok(search.by_ack_id(&required(frame, name::ID)?));
        }
        let message_id = required(frame, name::MESSAGE_ID)?;
        match (version, header(frame, name::SUBSCRIPTION)) {
            (Version::V1_1, Some(id)) => {
                Ok(search.by_subscription(&id, &message_id, &self.subscriptions))
            }
            (Version::V1_1, None) if !self.dialect.ack_without_subscription.accepts() => {
                Err(missing(frame, name::SUBSCRIPTION))
            }
            _ => Ok(search.by_message_id(&message_id)),
        }
    }

    fn commit(&mut self, frame: &Frame) -> Outcome<T> {
        let transaction = required(frame, name::TRANSACTION)?;
        let frames = self.transactions.end(&transaction)?;
        let mut operations = Vec::with_capacity(frames.len());
        for frame in frames {
            operations.push(match frame {
                HeldFrame::Send(frame) => TransactionOperation::Send(SendFrame { frame }),
                HeldFrame::Acknowledge(frame, hold) => {
                    let deliveries = self.deliveries.commit(hold);
                    self.forget_finished(frame.subscription);
                    match frame.frame.command() {
                        // The application has released them.
                        _ if deliveries.is_empty() => continue,
                        Command::Ack => TransactionOperation::Ack { frame, deliveries },
                        _ => TransactionOperation::Nack { frame, deliveries },
                    }
                }
            });
        }
        Ok(Accepted::Commit(SharedStr::new(&transaction), operations))
    }

    fn abort(&mut self, frames: Vec<HeldFrame>) {
        for frame in frames {
            if let HeldFrame::Acknowledge(_, hold) = frame {
                self.deliveries.abort(hold);
            }
        }
    }

    /// Takes the unacknowledged deliveries of a subscription back from the client, oldest first. A later ACK
    /// of one counts as that of a settled delivery.
    ///
    /// Deliveries that the client has acknowledged in an open transaction stay while the subscription is
    /// live. After UNSUBSCRIBE they come back too, because nobody would ask for them after an ABORT. Their
    /// ACKs and NACKs are then left out of [`Event::Commit`].
    pub fn release(&mut self, subscription: SubscriptionId) -> Vec<UnackedDelivery<T>> {
        let Some(known) = self.subscriptions.get(subscription) else { return Vec::new() };
        let released = self.deliveries.release(subscription, known.stage == Stage::Ended);
        self.forget_finished(subscription);
        released
    }

    /// Forgets a subscription that has ended once its last delivery is settled.
    fn forget_finished(&mut self, subscription: SubscriptionId) {
        if !self.deliveries.has_unacknowledged(subscription) {
            self.subscriptions.forget_ended(subscription);
        }
    }

    /// Whether one more subscription finds room.
    fn check_subscriptions(&self) -> Result<(), LimitExceeded> {
        let max = self.connection.limits().max_subscriptions;
        LimitExceeded::check(LimitKind::Subscriptions, self.subscriptions.len() + 1, max)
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

/// The first header of that name, which is one of [`name`].
#[inline]
fn header<'a>(frame: &'a Frame, name: &str) -> Option<Cow<'a, str>> {
    frame.headers().find(name).map(Header::value)
}

#[inline]
fn required<'a>(frame: &'a Frame, name: &'static str) -> Result<Cow<'a, str>, ProtocolError> {
    header(frame, name).ok_or_else(|| missing(frame, name))
}

/// The destination, which must not be empty.
fn destination(frame: &Frame) -> Result<Header<'_>, ProtocolError> {
    match frame.headers().find(name::DESTINATION) {
        Some(header) if !header.raw_value().is_empty() => Ok(header),
        Some(_) => Err(ProtocolError::invalid_header(frame, name::DESTINATION)),
        None => Err(missing(frame, name::DESTINATION)),
    }
}

fn missing(frame: &Frame, name: &'static str) -> ProtocolError {
    ProtocolError::MissingHeader { command: frame.command(), name }
}

/// The value of a header as it is on the wire, for a frame that repeats it.
fn raw_text(value: &[u8]) -> SharedStr {
    // The decoder or the encoder has checked that it is UTF-8.
    SharedStr::new(core::str::from_utf8(value).unwrap_or_default())
}
