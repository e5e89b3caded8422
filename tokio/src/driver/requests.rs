//! Turns a call into a frame of the session.

use std::collections::BTreeMap;

use stomp_proto::client::{
    AckRequest, EndTransaction, ReceiptId, SendRequest, SubscribeRequest, Transaction,
    UnsubscribeRequest,
};
use stomp_proto::{RequestError, UsageError};
use tokio::time::Instant;

use super::inboxes::{Inboxes, Route, TEMP_QUEUE};
use crate::command::{Action, Call, Headers, Interest, Key, Outgoing, Settle};

/// The sans-IO client.
pub(super) type Protocol = stomp_proto::Client<Instant>;

/// The parts of a session that a call changes.
pub(super) struct Requests<'a> {
    pub(super) protocol: &'a mut Protocol,
    pub(super) inboxes: &'a mut Inboxes,
    pub(super) transactions: &'a mut BTreeMap<Key, Transaction>,
    /// Whether the broker opens a temporary queue by itself, and refuses a SUBSCRIBE to it.
    pub(super) opens_temp_queues: bool,
}

type Queued = Result<Option<ReceiptId>, RequestError>;

impl Requests<'_> {
    /// Returns the receipt that the call waits for. What has ended with its session is [`UsageError::Stale`].
    pub(super) fn queue(&mut self, call: &Call) -> Queued {
        let transaction_of = |key| self.transactions.get(key).ok_or(UsageError::Stale);
        match &call.action {
            Action::Subscribe(interest) => return self.subscribe(call.key, interest),
            Action::Unsubscribe { subscription, headers } => {
                return self.unsubscribe(*subscription, headers);
            }
            Action::Commit { transaction } => return self.commit(*transaction),
            Action::Send { message, has_receipt: true, .. } => {
                let receipt = self.protocol.next_receipt();
                self.protocol.send(&send_request(message).receipt(receipt))?;
                return Ok(Some(receipt));
            }
            Action::Send { message, .. } => self.protocol.send(&send_request(message))?,
            Action::SendInTransaction { message, transaction } => {
                self.protocol
                    .send(&send_request(message).transaction(transaction_of(transaction)?))?;
            }
            Action::Settle { settle, token, transaction } => {
                let mut request = AckRequest::new(token);
                if let Some(key) = transaction {
                    request = request.transaction(transaction_of(key)?);
                }
                match settle {
                    Settle::Ack => self.protocol.ack(request)?,
                    Settle::Nack(headers) => {
                        self.protocol.nack(with(headers, request, AckRequest::header))?;
                    }
                }
            }
            Action::Begin { transaction } => {
                self.transactions.insert(*transaction, self.protocol.begin()?);
            }
            Action::Flush { .. } => {}
        }
        Ok(None)
    }

    fn subscribe(&mut self, key: Key, interest: &Interest) -> Queued {
        let Interest { destination, id, ack_mode, headers } = interest;
        if self.opens_temp_queues && destination.starts_with(TEMP_QUEUE) {
            if self.inboxes.key_of_id(destination).is_some() {
                return Err(UsageError::DuplicateSubscription.into());
            }
            self.inboxes.listen(key, destination);
            return Ok(None);
        }
        let (number, free_id) = self.inboxes.free_id();
        let (id, receipt) = (id.clone().unwrap_or(free_id), self.protocol.next_receipt());
        let request =
            SubscribeRequest::new(destination).id(&id).ack_mode(*ack_mode).receipt(receipt);
        let handle = self.protocol.subscribe(&with(headers, request, SubscribeRequest::header))?;
        self.inboxes.subscribed(key, handle, number, id);
        Ok(Some(receipt))
    }

    fn unsubscribe(&mut self, key: Key, headers: &Headers) -> Queued {
        let route = &self.inboxes.get(key).ok_or(UsageError::Stale)?.route;
        let Route::Live(handle, id) = route else { return Ok(None) };
        let receipt = self.protocol.next_receipt();
        let request = UnsubscribeRequest::new(*handle).receipt(receipt);
        self.protocol.unsubscribe(with(headers, request, UnsubscribeRequest::header))?;
        self.inboxes.set_route(key, Route::Ending(id.clone()));
        Ok(Some(receipt))
    }

    fn commit(&mut self, key: Key) -> Queued {
        let transaction = self.transactions.remove(&key).ok_or(UsageError::Stale)?;
        let receipt = self.protocol.next_receipt();
        if let Err(refused) =
            self.protocol.commit(EndTransaction::new(transaction).receipt(receipt))
        {
            self.transactions.insert(key, refused.value);
            return Err(refused.error);
        }
        Ok(Some(receipt))
    }
}

fn send_request(message: &Outgoing) -> SendRequest<'_> {
    let request = SendRequest::new(&message.destination).body(message.body.clone());
    with(&message.headers, request, SendRequest::header).content_length(message.content_length)
}

fn with<'a, R>(headers: &'a Headers, request: R, add: impl Fn(R, &'a str, &'a str) -> R) -> R {
    headers.iter().fold(request, |request, (name, value)| add(request, name, value))
}
