//! A transaction, which is aborted unless it is committed.

use core::fmt;
use core::future::{Future, IntoFuture};
use core::pin::Pin;

use bytes::Bytes;
use stomp_proto::codec::ContentLength;

use crate::command::{Action, Claim, Outgoing, Settle, owned};
use crate::error::Error;
use crate::message::Message;

/// An open transaction: the result of [`Client::begin`](crate::Client::begin).
///
/// What it contains takes effect with [`Transaction::commit`], all or nothing. Dropped without it, it is aborted.
/// It ends with its session: after the connection was lost every call is [`Error::ConnectionLost`].
pub struct Transaction {
    claim: Claim,
}

impl Transaction {
    pub(crate) fn new(claim: Claim) -> Self {
        Self { claim }
    }

    /// A message for a destination, in the transaction. Await it to send it; done when it is queued.
    pub fn send(&self, destination: impl Into<String>) -> TransactionSend<'_> {
        TransactionSend { transaction: self, message: Outgoing::new(destination.into()) }
    }

    /// Acknowledges a message in the transaction.
    ///
    /// # Errors
    ///
    /// [`Error::ConnectionLost`]: the session of the message or of the transaction has ended.
    pub async fn ack(&self, message: &Message) -> Result<(), Error> {
        message.settle(&self.claim.shared, Settle::Ack, Some(self.claim.key)).await
    }

    /// Refuses a message in the transaction.
    ///
    /// # Errors
    ///
    /// Those of [`Transaction::ack`].
    pub async fn nack(&self, message: &Message) -> Result<(), Error> {
        self.nack_with(message, &[]).await
    }

    /// [`Transaction::nack`] with headers, like [`Message::nack_with`].
    ///
    /// # Errors
    ///
    /// Those of [`Transaction::ack`].
    pub async fn nack_with(
        &self,
        message: &Message,
        headers: &[(&str, &str)],
    ) -> Result<(), Error> {
        message.settle(&self.claim.shared, Settle::Nack(owned(headers)), Some(self.claim.key)).await
    }

    /// Commits the transaction. Done when the broker has confirmed it.
    ///
    /// If the future is dropped, the transaction may be committed all the same.
    ///
    /// # Errors
    ///
    /// [`Error::Rejected`]. After [`Error::ConnectionLost`] and [`Error::TimedOut`] it is not known whether it
    /// took effect.
    pub async fn commit(self) -> Result<(), Error> {
        Ok(self.claim.shared.call(Action::Commit { transaction: self.claim.key }).await?)
    }
}

impl fmt::Debug for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction").field("key", &self.claim.key).finish_non_exhaustive()
    }
}

/// A message of a transaction that is not sent yet: the result of [`Transaction::send`]. Await it.
#[must_use = "a message is sent when it is awaited"]
pub struct TransactionSend<'a> {
    transaction: &'a Transaction,
    message: Outgoing,
}

impl TransactionSend<'_> {
    /// Adds a header.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.message.headers.push((name.into(), value.into()));
        self
    }

    /// Sets the body.
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.message.body = body.into();
        self
    }

    /// Whether the client writes `content-length`. With [`ContentLength::Omit`] ActiveMQ and Artemis make a
    /// JMS `TextMessage`, and a body with a NUL is refused.
    pub fn content_length(mut self, content_length: ContentLength) -> Self {
        self.message.content_length = content_length;
        self
    }
}

impl<'a> IntoFuture for TransactionSend<'a> {
    type Output = Result<(), Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        let Claim { shared, key } = &self.transaction.claim;
        let action = Action::SendInTransaction { message: self.message, transaction: *key };
        Box::pin(async { Ok(shared.call(action).await?) })
    }
}

impl fmt::Debug for TransactionSend<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TransactionSend")
            .field("destination", &self.message.destination)
            .field("body_len", &self.message.body.len())
            .finish_non_exhaustive()
    }
}
