//! What a server queues: MESSAGE, RECEIPT and ERROR.

use bytes::BytesMut;

use super::deliveries::{ACK_PREFIX, CONSUMED_PREFIX, ChosenIds, DeliveryTag, MadeId};
use super::delivery::Delivery;
use super::dialect::{AckInAuto, AckScope, SubscriptionOn1_0};
use super::endpoint::Server;
use super::error_frame::{self, ErrorFrame};
use super::event::{Answers, ErrorResponse, Responder};
use super::state::Phase;
use super::subscriptions::{Stage, SubscriptionId};
use crate::codec::{EncodeError, HeadWriter, put_decimal};
use crate::frame::{AckMode, SharedStr, name};
use crate::session::Owner;
use crate::{
    CloseReason, Command, Instant, LimitExceeded, LimitKind, Refused, RequestError, UsageError,
    Version,
};

/// A delivery that was queued.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivered<T> {
    /// Its number.
    pub tag: DeliveryTag,
    /// How many headers were left out because the version of the session cannot carry them.
    pub dropped_headers: usize,
    /// In the mode `auto` the value comes back at once, because the message counts as consumed (STOMP 1.2,
    /// "SUBSCRIBE ack Header"). `None`: the session keeps it until the client settles the delivery.
    pub settled: Option<T>,
}

impl<I: Instant, T> Server<I, T> {
    /// Confirms that a request was carried out: queues RECEIPT if one was asked for.
    ///
    /// After the answer to SUBSCRIBE, the subscription accepts deliveries. The answer to DISCONNECT ends
    /// the session with [`CloseReason::Disconnected`].
    ///
    /// Does nothing if the session has ended, or if the responder is of another session.
    pub fn confirm(&mut self, responder: Responder) {
        let Responder { receipt, answers, owner } = responder;
        if !self.is_answerable(owner) {
            return;
        }
        self.receipt(receipt.as_ref());
        match answers {
            Answers::Subscribe(subscription) => self.subscriptions.confirm(subscription),
            Answers::Disconnect => self.connection.close(CloseReason::Disconnected),
            Answers::Other => {}
        }
    }

    /// Queues ERROR and ends the session, as the answer to a request or, with `None`, without one.
    ///
    /// ERROR names the receipt that the request asked for. After it the connection is closed, in every
    /// version (STOMP 1.2, "ERROR"). The event is [`Event::Closed`](super::Event::Closed) with
    /// [`CloseReason::Failed`], which has the `message`. Logs show it, so never put a credential into it.
    ///
    /// Does nothing if the session has ended, or if the responder is of another session.
    pub fn fail(&mut self, responder: impl Into<Option<Responder>>, response: &ErrorResponse) {
        let responder = responder.into();
        let owner = responder.as_ref().map_or(self.identity.owner(), |responder| responder.owner);
        if !self.is_answerable(owner) {
            return;
        }
        let receipt = responder.and_then(|responder| responder.receipt);
        let error = ErrorFrame::from(response.clone());
        let message = SharedStr::new(&error.one_line(self.state.announced_version()));
        self.error(receipt.as_ref(), &error);
        self.connection.close(CloseReason::Failed { message });
    }

    /// Whether a responder of that session can be answered.
    pub(super) fn is_answerable(&self, owner: Owner) -> bool {
        owner == self.identity.owner() && !self.connection.is_closed()
    }

    /// Queues a RECEIPT if one was asked for, with the bytes that the client wrote.
    pub(super) fn receipt(&mut self, receipt: Option<&SharedStr>) {
        let (Some(receipt), Some(version)) = (receipt, self.version()) else { return };
        let head = |out: &mut BytesMut| -> Result<(), EncodeError> {
            let mut head = HeadWriter::new(out, Command::Receipt, version);
            head.raw_header(name::RECEIPT_ID, receipt.as_bytes());
            head.finish();
            Ok(())
        };
        // It cannot fail, because the client has written the same value.
        let _: Result<(), EncodeError> = self.connection.queue(head, &[]);
    }

    /// Queues an ERROR.
    pub(super) fn error(&mut self, receipt: Option<&SharedStr>, notice: &ErrorFrame) {
        self.connection.note_error();
        let version = self.state.announced_version();
        let message = notice.one_line(version);
        let body = notice.explanation.clone().into_bytes().into();
        let version = version.unwrap_or(Version::V1_2);
        let head = |out: &mut BytesMut| -> Result<(), EncodeError> {
            let mut head = HeadWriter::new(out, Command::Error, version);
            if let Some(receipt) = receipt {
                head.raw_header(name::RECEIPT_ID, receipt.as_bytes());
            }
            if let Some(versions) = notice.versions {
                head.line(name::VERSION, |out| error_frame::put_versions(versions, out));
            }
            head.header(name::MESSAGE.as_bytes(), message.as_bytes())?;
            for (name, value) in &notice.headers {
                // A header that cannot be written is left out. The rest is still useful.
                let _: Result<(), EncodeError> = head.header(name.as_bytes(), value.as_bytes());
            }
            if !notice.explanation.is_empty() {
                head.raw_header(name::CONTENT_TYPE, b"text/plain");
                head.decimal(name::CONTENT_LENGTH, notice.explanation.len() as u64);
            }
            head.finish();
            Ok(())
        };
        // It cannot fail, because `message` is one line.
        let _: Result<(), EncodeError> = self.connection.queue(head, &[&body]);
    }

    /// Queues a MESSAGE for a confirmed subscription.
    ///
    /// In a client mode the session keeps `value` until the client settles the delivery.
    ///
    /// # Errors
    ///
    /// `value` comes back.
    ///
    /// * [`RequestError::NotConnected`]: before CONNECTED.
    /// * [`RequestError::Ended`]: after DISCONNECT was read, after the end, or if the transport is lost.
    /// * [`RequestError::Full`]: the client does not read, or does not settle.
    /// * [`UsageError::UnknownSubscription`]: the subscription has ended, or is not confirmed yet.
    /// * [`UsageError::Stale`]: it is of another session.
    /// * [`UsageError::DuplicateMessageId`], [`UsageError::DuplicateAckId`]: an unacknowledged delivery has
    ///   the id that the application chose.
    /// * [`UsageError::HeadersNotCarried`]: the version cannot carry a header, and the
    ///   [`Dialect`](super::Dialect) does not leave it out.
    /// * [`UsageError::Encode`]: the version cannot carry the destination or an id.
    pub fn deliver(
        &mut self,
        subscription: SubscriptionId,
        delivery: &Delivery,
        value: T,
    ) -> Result<Delivered<T>, Refused<T>> {
        match self.try_deliver(subscription, delivery) {
            Ok(Queued { dropped_headers, ids, scope: None }) => {
                let tag = self.deliveries.consume(ids.ack_id);
                Ok(Delivered { tag, dropped_headers, settled: Some(value) })
            }
            Ok(Queued { dropped_headers, ids, scope: Some(scope) }) => {
                let tag = self.deliveries.insert(subscription, scope, ids, value);
                Ok(Delivered { tag, dropped_headers, settled: None })
            }
            Err(error) => Err(Refused::new(error, value)),
        }
    }

    fn try_deliver(
        &mut self,
        subscription: SubscriptionId,
        delivery: &Delivery,
    ) -> Result<Queued, RequestError> {
        let version = self.deliverable()?;
        self.connection.check_room()?;
        let receiver = self.subscriptions.get(subscription);
        let receiver = receiver
            .filter(|receiver| receiver.stage == Stage::Live)
            .ok_or_else(|| self.subscriptions.refusal(subscription))?;
        let tail = delivery.tail(version)?;
        if tail.dropped > 0 && !self.dialect.unrepresentable_header.accepts() {
            return Err(UsageError::HeadersNotCarried(tail.dropped).into());
        }
        let is_auto = receiver.ack_mode == AckMode::Auto;
        let in_every_mode = self.dialect.ack_in_auto == AckInAuto::Written;
        let has_ack = version == Version::V1_2 && (!is_auto || in_every_mode);
        let ack_id = delivery.ack_id.as_ref().filter(|_| has_ack);
        let ids = ChosenIds { message_id: delivery.message_id.clone(), ack_id: ack_id.cloned() };
        if !is_auto {
            self.check_unacknowledged(subscription, &ids)?;
        } else if ids.ack_id.is_some() {
            self.check_ack_id(&ids)?;
        }
        let needs_message_id = ids.message_id.is_none() && !is_auto;
        if needs_message_id || (ids.ack_id.is_none() && has_ack) {
            self.deliveries.skip_chosen_ids();
        }
        let scope = self.ack_scope(version, receiver.ack_mode);
        let id = receiver.name.id().filter(|_| self.writes_subscription(version));
        let (tag, index) = self.deliveries.upcoming();
        // Written once or twice in the client modes, in which an ACK has to find the delivery.
        let made_id = (!is_auto).then(|| MadeId::new(tag, index));
        let head = |out: &mut BytesMut| -> Result<(), EncodeError> {
            let mut head = HeadWriter::new(out, Command::Message, version);
            if let Some(id) = id {
                head.raw_header(name::SUBSCRIPTION, id.raw.as_bytes());
            }
            match &ids.message_id {
                Some(id) => head.header(name::MESSAGE_ID.as_bytes(), id.as_bytes())?,
                // In the mode `auto` no ACK has to find it.
                None => match &made_id {
                    Some(id) => head.raw_header(name::MESSAGE_ID, id.as_bytes()),
                    None => head.decimal(name::MESSAGE_ID, tag.number()),
                },
            }
            if has_ack {
                match &ids.ack_id {
                    Some(id) => head.header(name::ACK.as_bytes(), id.as_bytes())?,
                    None => head.line(name::ACK, |out| {
                        if let Some(id) = &made_id {
                            out.extend_from_slice(ACK_PREFIX.as_bytes());
                            out.extend_from_slice(id.as_bytes());
                        } else {
                            out.extend_from_slice(CONSUMED_PREFIX.as_bytes());
                            put_decimal(tag.number(), out);
                        }
                    }),
                }
            }
            Ok(())
        };
        self.connection.queue(head, &[&tail.bytes, &delivery.body])?;
        Ok(Queued { dropped_headers: tail.dropped, ids, scope })
    }

    /// The version in which a MESSAGE is written, if one can be.
    pub(super) fn deliverable(&self) -> Result<Version, RequestError> {
        match self.state.phase() {
            // After the transport is lost, a message must not count as consumed, not even with `auto`.
            _ if self.connection.is_closed() || !self.connection.can_write() => {
                Err(RequestError::Ended)
            }
            Phase::Connected(version) => Ok(version),
            Phase::Disconnecting(_) => Err(RequestError::Ended),
            Phase::AwaitConnect | Phase::Answering(_) => Err(RequestError::NotConnected),
        }
    }

    fn check_unacknowledged(
        &self,
        subscription: SubscriptionId,
        ids: &ChosenIds,
    ) -> Result<(), RequestError> {
        let max = self.connection.limits().max_unacknowledged;
        if self.deliveries.len() >= max {
            let kind = LimitKind::Unacknowledged;
            return Err(LimitExceeded { kind, max }.into());
        }
        let is_open = |id: &SharedStr| self.deliveries.has_message_id(subscription, id);
        if ids.message_id.as_ref().is_some_and(is_open) {
            return Err(UsageError::DuplicateMessageId.into());
        }
        Ok(self.check_ack_id(ids)?)
    }

    fn check_ack_id(&self, ids: &ChosenIds) -> Result<(), UsageError> {
        if ids.ack_id.as_ref().is_some_and(|id| self.deliveries.has_ack_id(id)) {
            return Err(UsageError::DuplicateAckId);
        }
        Ok(())
    }

    /// What an ACK or NACK settles in a subscription of that mode; `None` in the mode `auto`.
    fn ack_scope(&self, version: Version, ack_mode: AckMode) -> Option<AckScope> {
        match (ack_mode, version) {
            (AckMode::Auto, _) => None,
            (AckMode::Client, Version::V1_0) => Some(self.dialect.ack_on_1_0),
            (AckMode::Client, _) => Some(AckScope::Cumulative),
            (AckMode::ClientIndividual, _) => Some(AckScope::Individual),
        }
    }

    fn writes_subscription(&self, version: Version) -> bool {
        version != Version::V1_0 || self.dialect.subscription_on_1_0 == SubscriptionOn1_0::IfNamed
    }
}

/// A MESSAGE that was queued.
struct Queued {
    dropped_headers: usize,
    /// The ids that the application chose, where they are written.
    ids: ChosenIds,
    /// What an ACK of it settles; `None` in the mode `auto`.
    scope: Option<AckScope>,
}
