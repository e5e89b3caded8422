//! Requests of the application: each is checked, then queued, then remembered.

use bytes::{Bytes, BytesMut};

use super::client::Client;
use super::receipts::{OutboxRange, own_number};
use super::renewals::RECEIPT_PREFIX;
use super::request::{
    AckRequest, EndTransaction, SendRequest, SubscribeRequest, Transaction, UnsubscribeRequest,
    check_headers,
};
use super::state::{Disconnect, State};
use super::subscriptions::SubscriptionHandle;
use crate::codec::{ContentLength, EncodeError, HeadWriter, write_head};
use crate::frame::{AckMode, Command, Frame, name};
use crate::session::{Instant, ReceiptId, Refused, RequestError, UsageError};
use crate::version::Version;

#[cfg(doc)]
use super::{event::Event, request::AckToken};
#[cfg(doc)]
use crate::session::CloseReason;

impl<I: Instant> Client<I> {
    /// Queues SEND.
    ///
    /// # Errors
    ///
    /// * [`RequestError::NotConnected`]: before CONNECTED, or after DISCONNECT.
    /// * [`RequestError::Ended`]: the session has ended.
    /// * [`UsageError::MissingDestination`]: the destination is empty.
    /// * [`UsageError::OwnedHeader`]: the caller added a header that the request
    ///   [owns](SendRequest#headers-that-a-request-owns).
    /// * [`UsageError::Encode`]: the version of the session cannot carry the frame.
    /// * [`UsageError::Stale`]: the transaction or the receipt is of another session.
    /// * [`UsageError::DuplicateReceipt`]: another request has asked for the receipt, and it has not
    ///   come.
    /// * [`RequestError::Full`]: there are too many pending receipts, or the outbox is full.
    pub fn send(&mut self, request: &SendRequest<'_>) -> Result<(), RequestError> {
        let version = self.ready()?;
        if !request.has_destination() {
            return Err(UsageError::MissingDestination.into());
        }
        if let Some(id) = request.untracked_receipt {
            if own_number(id.strip_prefix(RECEIPT_PREFIX).unwrap_or(id).as_bytes()).is_some() {
                return Err(UsageError::ReservedNumber(name::RECEIPT).into());
            }
        }
        check_headers(Command::Send, request.headers.names())?;
        self.check_transaction(request.transaction)?;
        self.connection.check_room()?;
        let body = &request.body;
        self.queue(version, Command::Send, request.receipt, &[body], |head| request.write(head))
    }

    /// Queues SUBSCRIBE. Its messages are [`Event::Message`]; the first can come before the receipt.
    ///
    /// The `id` header is sent on 1.0 too, where it is optional, so that the broker can name it in the
    /// messages. The call searches the last `max_subscriptions` ended subscriptions for the same `id`.
    ///
    /// # Errors
    ///
    /// * [`UsageError::DuplicateSubscription`]: a live subscription has that `id`.
    /// * [`RequestError::Full`]: there are too many subscriptions or pending receipts, or the
    ///   outbox is full.
    /// * Otherwise those of [`Client::send`].
    pub fn subscribe(
        &mut self,
        request: &SubscribeRequest<'_>,
    ) -> Result<SubscriptionHandle, RequestError> {
        let version = self.ready()?;
        if request.effective_destination().is_empty() {
            return Err(UsageError::MissingDestination.into());
        }
        check_headers(Command::Subscribe, request.headers.names())?;
        self.connection.check_room()?;
        let max = self.connection.limits().max_subscriptions;
        let subscription = self.subscriptions.prepare(request, max)?;
        self.queue(version, Command::Subscribe, request.receipt, &[], |head| {
            subscription.write(head)?;
            if let Some(receipt) = request.receipt {
                receipt.write(head);
            }
            Ok(())
        })?;
        Ok(self.subscriptions.add(subscription))
    }

    /// Queues UNSUBSCRIBE. Pass a [`SubscriptionHandle`], or an [`UnsubscribeRequest`] to add headers
    /// or a receipt.
    ///
    /// Messages that the broker has sent before still come, without a subscription, and can be
    /// acknowledged (STOMP 1.2, "UNSUBSCRIBE").
    ///
    /// After [`Client::reconnect`] and before CONNECTED, nothing is queued: the subscription is dropped,
    /// and the new session does not renew it. Do this with a subscription that the broker has refused
    /// with ERROR; otherwise every session renews it and is refused again.
    ///
    /// An UNSUBSCRIBE that an earlier session left [unconfirmed](Client::unconfirmed) can be repeated with the
    /// same handle, for example to delete a durable subscription. SUBSCRIBE is queued before it, because a
    /// broker ends only a subscription of the same session.
    ///
    /// # Errors
    ///
    /// * [`UsageError::UnknownSubscription`]: the subscription has ended.
    /// * [`UsageError::Stale`]: it is of another client.
    /// * [`RequestError::NotConnected`]: also before CONNECTED if there is nothing to drop, or if the
    ///   request has a receipt or headers, which the broker would not see.
    /// * [`UsageError::DuplicateSubscription`]: it is repeated, and a live subscription has its `id` now.
    /// * Otherwise those of [`Client::send`].
    pub fn unsubscribe<'a>(
        &mut self,
        request: impl Into<UnsubscribeRequest<'a>>,
    ) -> Result<(), RequestError> {
        let request = request.into();
        let version = match self.ready() {
            Err(RequestError::NotConnected) if self.state.is_connecting() => {
                return self.drop_subscription(&request);
            }
            ready => ready?,
        };
        check_headers(Command::Unsubscribe, request.headers.names())?;
        self.connection.check_room()?;
        let repeated = self.renewals.left_unconfirmed(request.subscription);
        let is_repeated = repeated.is_some();
        let mut subscription =
            repeated.map_or_else(|| self.subscriptions.get(request.subscription), Ok)?.clone();
        if is_repeated && subscription.ack_mode == AckMode::Auto {
            // In `auto` mode, whatever the broker sent between the two frames would be consumed.
            subscription.ack_mode = AckMode::Client;
        }
        let write = |head: &mut HeadWriter<'_>| {
            head.header(name::ID.as_bytes(), subscription.id.as_bytes())?;
            request.headers.write_with_receipt(head, request.receipt)
        };
        if is_repeated {
            // Whatever can refuse the second frame is checked before the first one is queued.
            if self.subscriptions.is_live(subscription.id.as_bytes()) {
                return Err(UsageError::DuplicateSubscription.into());
            }
            if let Some(receipt) = request.receipt {
                self.receipts.check(receipt, self.connection.limits().max_pending_receipts)?;
            }
            write(&mut HeadWriter::new(&mut BytesMut::new(), Command::Unsubscribe, version))?;
            self.queue(version, Command::Subscribe, None, &[], |head| subscription.write(head))?;
        }
        self.queue(version, Command::Unsubscribe, request.receipt, &[], write)?;
        let max = self.connection.limits().max_subscriptions;
        self.harmless_errors.unsubscribe_queued(self.connection.outbox.end());
        self.renewals.unsubscribe_queued(&subscription, request.receipt, max);
        self.subscriptions.end(subscription, max);
        Ok(())
    }

    /// Queues ACK. Pass the [`AckToken`] of a message, or an [`AckRequest`] to add a transaction, headers
    /// or a receipt.
    ///
    /// In mode [`AckMode::Client`] it acknowledges all earlier messages of the subscription too. It has
    /// the form of the version, with the values as the broker wrote them, byte for byte.
    ///
    /// # Errors
    ///
    /// [`UsageError::Stale`] if the token, the transaction or the receipt is of another session;
    /// otherwise those of [`Client::send`].
    pub fn ack<'a>(&mut self, request: impl Into<AckRequest<'a>>) -> Result<(), RequestError> {
        self.acknowledge(Command::Ack, &request.into())
    }

    /// Queues NACK: the message was not consumed. The broker decides what to do with it.
    ///
    /// 1.0 has no NACK. It is sent there with the headers of an ACK, which some brokers understand and
    /// others answer with ERROR.
    ///
    /// # Errors
    ///
    /// Those of [`Client::ack`].
    pub fn nack<'a>(&mut self, request: impl Into<AckRequest<'a>>) -> Result<(), RequestError> {
        self.acknowledge(Command::Nack, &request.into())
    }

    /// Queues BEGIN. Add the transaction to [`SendRequest`]s and [`AckRequest`]s, then
    /// [commit](Client::commit) or [abort](Client::abort) it.
    ///
    /// # Errors
    ///
    /// [`RequestError::NotConnected`], [`RequestError::Ended`], and [`RequestError::Full`] if the
    /// outbox is full.
    pub fn begin(&mut self) -> Result<Transaction, RequestError> {
        let version = self.ready()?;
        self.connection.check_room()?;
        let number = self.last_transaction.saturating_add(1);
        let transaction = Transaction::new(self.session, number);
        self.queue(version, Command::Begin, None, &[], |head| {
            transaction.write(head);
            Ok(())
        })?;
        self.last_transaction = number;
        Ok(transaction)
    }

    /// Queues COMMIT. Pass a [`Transaction`], or an [`EndTransaction`] to add headers or a receipt. Only
    /// the receipt confirms that the transaction took effect.
    ///
    /// # Errors
    ///
    /// Those of [`Client::send`], and the transaction comes back with them. COMMIT is not refused when
    /// the outbox is full.
    pub fn commit<'a>(
        &mut self,
        request: impl Into<EndTransaction<'a>>,
    ) -> Result<(), Refused<Transaction>> {
        self.end_transaction(Command::Commit, request.into())
    }

    /// Queues ABORT. Pass a [`Transaction`], or an [`EndTransaction`] to add headers or a receipt.
    ///
    /// # Errors
    ///
    /// Those of [`Client::commit`].
    pub fn abort<'a>(
        &mut self,
        request: impl Into<EndTransaction<'a>>,
    ) -> Result<(), Refused<Transaction>> {
        self.end_transaction(Command::Abort, request.into())
    }

    /// Queues DISCONNECT with a receipt: a graceful shutdown (STOMP 1.2, "DISCONNECT").
    ///
    /// Until the receipt comes, messages and receipts still come, but every request is refused. The
    /// answer is [`Event::Closed`] with
    ///
    /// * [`CloseReason::Disconnected`] when the receipt has come, or when the broker has ended its stream
    ///   instead. Both count only after DISCONNECT was written.
    /// * [`CloseReason::TimedOut`] when
    ///   [`disconnect_timeout`](crate::codec::Limits::disconnect_timeout) has passed without progress, or
    ///   [`max_disconnect_timeout`](crate::codec::Limits::max_disconnect_timeout) in all. The broker can
    ///   have many messages to send before it comes to the DISCONNECT.
    /// * Any other reason that ends a session meanwhile, such as an ERROR, or [`CloseReason::PeerSilent`] if
    ///   the heart-beats of the broker stop.
    ///
    /// To end the session without waiting, drop the connection.
    ///
    /// # Errors
    ///
    /// [`RequestError::NotConnected`] and [`RequestError::Ended`].
    pub fn disconnect(&mut self, now: I) -> Result<(), RequestError> {
        let version = self.ready()?;
        let receipt = self.receipts.issue();
        let start = self.connection.outbox.end();
        self.queue(version, Command::Disconnect, None, &[], |head| {
            receipt.write(head);
            Ok(())
        })?;
        let frame = OutboxRange { start, end: self.connection.outbox.end() };
        let disconnect = Disconnect { receipt, frame, reply: None };
        self.state = State::Disconnecting(version, disconnect);
        self.connection.disconnecting(now);
        Ok(())
    }

    /// Queues one heart-beat now, even if none were negotiated. Does nothing if the outbox already
    /// has bytes to write.
    ///
    /// Negotiated heart-beats are sent automatically. This method is for brokers and proxies that
    /// close idle connections, as Artemis does after 60 seconds.
    ///
    /// # Errors
    ///
    /// [`RequestError::NotConnected`] or [`RequestError::Ended`] if the session is not connected.
    pub fn send_heart_beat(&mut self) -> Result<(), RequestError> {
        self.ready()?;
        if self.connection.outbox.is_empty() {
            self.connection.outbox.beat();
        }
        Ok(())
    }

    /// Drops a subscription of the previous session before this session renews it.
    #[cold]
    fn drop_subscription(&mut self, request: &UnsubscribeRequest<'_>) -> Result<(), RequestError> {
        if request.receipt.is_some() || self.subscriptions.get(request.subscription).is_err() {
            return Err(RequestError::NotConnected);
        }
        check_headers(Command::Unsubscribe, request.headers.names())?;
        if request.headers.names().next().is_some() {
            return Err(RequestError::NotConnected);
        }
        self.subscriptions.remove(request.subscription);
        Ok(())
    }

    fn acknowledge(
        &mut self,
        command: Command,
        request: &AckRequest<'_>,
    ) -> Result<(), RequestError> {
        let version = self.ready()?;
        self.session.check(request.token.session)?;
        check_headers(command, request.headers.names())?;
        self.check_transaction(request.transaction)?;
        self.connection.check_room()?;
        self.queue(version, command, request.receipt, &[], |head| request.write(head))
    }

    fn end_transaction(
        &mut self,
        command: Command,
        request: EndTransaction<'_>,
    ) -> Result<(), Refused<Transaction>> {
        let queued = self.ready().and_then(|version| {
            self.session.check(request.transaction.session)?;
            check_headers(command, request.headers.names())?;
            self.queue(version, command, request.receipt, &[], |head| request.write(head))
        });
        queued.map_err(|error| Refused::new(error, request.transaction))
    }

    /// The version in which a request is written; an error if no request is accepted now.
    #[inline]
    fn ready(&self) -> Result<Version, RequestError> {
        if self.connection.is_closed() || !self.connection.can_write() {
            return Err(RequestError::Ended);
        }
        match self.state {
            State::Connected(version) => Ok(version),
            State::Connecting | State::Disconnecting(..) => Err(RequestError::NotConnected),
        }
    }

    fn check_transaction(&self, transaction: Option<&Transaction>) -> Result<(), UsageError> {
        transaction.map_or(Ok(()), |transaction| self.session.check(transaction.session))
    }

    /// Queues a frame. `write` writes its headers.
    #[inline]
    fn queue(
        &mut self,
        version: Version,
        command: Command,
        receipt: Option<ReceiptId>,
        body: &[&Bytes],
        write: impl FnOnce(&mut HeadWriter<'_>) -> Result<(), EncodeError>,
    ) -> Result<(), RequestError> {
        let write = |out: &mut BytesMut| {
            let mut head = HeadWriter::new(out, command, version);
            write(&mut head)?;
            head.finish();
            Ok(())
        };
        self.queue_with_receipt(command, receipt, body, write)
    }

    /// Queues a frame. `write` writes its head, with the `receipt` if there is one.
    #[inline]
    fn queue_with_receipt(
        &mut self,
        command: Command,
        receipt: Option<ReceiptId>,
        body: &[&Bytes],
        write: impl FnOnce(&mut BytesMut) -> Result<(), EncodeError>,
    ) -> Result<(), RequestError> {
        let Some(receipt) = receipt else { return Ok(self.connection.queue(write, body)?) };
        self.receipts.check(receipt, self.connection.limits().max_pending_receipts)?;
        let start = self.connection.outbox.end();
        self.connection.queue(write, body)?;
        let frame = OutboxRange { start, end: self.connection.outbox.end() };
        self.receipts.add_pending(receipt, command, frame);
        if let Some(deadlines) = &mut self.receipt_deadlines {
            deadlines.add(receipt, frame);
        }
        Ok(())
    }

    /// Queues a frame that the application has built, in the version of the session. Every client
    /// command is allowed except CONNECT, STOMP and DISCONNECT.
    ///
    /// The session does not track what the frame does: a SUBSCRIBE makes no subscription of it, a BEGIN
    /// no transaction. The RECEIPT becomes [`Event::Receipt`](super::Event::Receipt) if the `receipt` of
    /// the frame is the text of a [`ReceiptId`](super::ReceiptId) of this session, otherwise
    /// [`Event::UnknownReceipt`](super::Event::UnknownReceipt).
    ///
    /// The session names receipts, subscriptions and transactions by decimal numbers from 1 on, and the
    /// receipts of renewals `renewal-` and such a number. Name those of the frame differently.
    ///
    /// # Errors
    ///
    /// * [`UsageError::WrongCommand`]: the command is not allowed.
    /// * [`UsageError::ReservedNumber`]: `transaction`, or `id` of SUBSCRIBE and UNSUBSCRIBE, is a
    ///   decimal number from 1 on, or `receipt` is such a number and no receipt of this session.
    /// * [`UsageError::DuplicateSubscription`]: a live subscription has the `id` of a SUBSCRIBE.
    /// * Otherwise those of [`Client::send`]; COMMIT and ABORT are not refused when the outbox is full.
    pub fn send_frame(&mut self, frame: &Frame) -> Result<(), RequestError> {
        let version = self.ready()?;
        let command = frame.command();
        match command {
            Command::Send
            | Command::Subscribe
            | Command::Unsubscribe
            | Command::Ack
            | Command::Nack
            | Command::Begin => self.connection.check_room()?,
            Command::Commit | Command::Abort => {}
            Command::Connect
            | Command::Stomp
            | Command::Disconnect
            | Command::Connected
            | Command::Message
            | Command::Receipt
            | Command::Error => return Err(UsageError::WrongCommand(command).into()),
        }
        self.check_numbers(frame)?;
        let receipt = frame.headers().find(name::RECEIPT);
        let receipt = receipt.and_then(|receipt| self.receipts.issued(&receipt.value_bytes()));
        let write =
            |out: &mut _| write_head(frame.as_frame_ref(), version, ContentLength::Automatic, out);
        self.queue_with_receipt(command, receipt, &[frame.body()], write)?;
        if command == Command::Unsubscribe {
            self.harmless_errors.unsubscribe_queued(self.connection.outbox.end());
        }
        Ok(())
    }

    /// Refuses a frame with a number by which the session names something else, or may do so later:
    /// the broker could not tell the two apart.
    ///
    /// Every header of a name is checked, because it is not known which one the broker reads.
    fn check_numbers(&self, frame: &Frame) -> Result<(), UsageError> {
        let all = |name| frame.headers().iter().filter(move |it| it.name() == name);
        for receipt in all(name::RECEIPT) {
            let bytes = receipt.value_bytes();
            if own_number(&bytes).is_some() && self.receipts.issued(&bytes).is_none() {
                return Err(UsageError::ReservedNumber(name::RECEIPT));
            }
        }
        for transaction in all(name::TRANSACTION) {
            if own_number(&transaction.value_bytes()).is_some() {
                return Err(UsageError::ReservedNumber(name::TRANSACTION));
            }
        }
        if !matches!(frame.command(), Command::Subscribe | Command::Unsubscribe) {
            // The broker chose the `id` of ACK and NACK.
            return Ok(());
        }
        for id in all(name::ID) {
            let bytes = id.value_bytes();
            if own_number(&bytes).is_some() {
                return Err(UsageError::ReservedNumber(name::ID));
            }
            if frame.command() == Command::Subscribe && self.subscriptions.is_live(&bytes) {
                return Err(UsageError::DuplicateSubscription);
            }
        }
        Ok(())
    }
}
