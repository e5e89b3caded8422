//! A transaction, which is aborted unless it is committed.

use core::fmt;
use core::future::{Future, IntoFuture};
use core::pin::Pin;

use bytes::Bytes;
use stomp_proto::codec::ContentLength;

use crate::command::{Action, Outgoing, ack_error};
use crate::driver::Claim;
use crate::error::Error;
use crate::message::Message;
use crate::unacked::Verdict;

/// An open transaction: the result of [`Client::begin`](crate::Client::begin).
///
/// What it contains takes effect with [`Transaction::commit`], all or nothing. Dropped without it, it is aborted.
/// It ends with its session: after the connection was lost every call is [`Error::ConnectionLost`].
pub struct Transaction {
    claim: Claim,
    holds_acks: bool,
}

impl Transaction {
    pub(crate) fn new(claim: Claim) -> Self {
        Self { claim, holds_acks: false }
    }

    /// Keeps later acknowledgements in the client, and writes them just before COMMIT.
    ///
    /// Use this with Artemis, which applies an ACK at once, so that an abort would lose the
    /// message. A connection that fails between those ACKs and COMMIT can still lose it.
    ///
    /// Held messages count against the [prefetch](crate::Subscribe::prefetch), so a transaction
    /// that waits for more messages than that stalls. An invalid NACK header is reported by
    /// [`commit`](Self::commit).
    #[must_use = "dropping the transaction aborts it"]
    pub fn hold_acks(mut self) -> Self {
        self.holds_acks = true;
        self
    }

    /// A message for a destination, in the transaction. Await it to send it; done when it is queued.
    pub fn send(&self, destination: impl Into<String>) -> TransactionSend<'_> {
        let message = Outgoing::new(destination.into(), self.claim.shared.uses_receipts);
        TransactionSend { transaction: self, message }
    }

    /// Acknowledges a message in the transaction.
    ///
    /// # Errors
    ///
    /// [`Error::ConnectionLost`]: the session of the message or of the transaction has ended.
    pub async fn ack(&self, message: &Message) -> Result<(), Error> {
        self.settle(message, Verdict::Ack, &[]).await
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
        self.settle(message, Verdict::Nack, headers).await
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
        let commit = Action::Commit { transaction: self.claim.key };
        self.claim.shared.call(commit).await.map_err(ack_error)
    }

    async fn settle(
        &self,
        message: &Message,
        verdict: Verdict,
        headers: &[(&str, &str)],
    ) -> Result<(), Error> {
        let (transaction, is_held) = (self.claim.key, self.holds_acks);
        let action = |settlement| Action::SettleInTransaction { settlement, transaction, is_held };
        message.settle(&self.claim.shared, verdict, headers, action).await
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

    /// Sets whether this message asks for a receipt, for which [`Transaction::commit`] then waits.
    /// The default is [`Config::receipts`](crate::Config::receipts).
    pub fn receipt(mut self, has_receipt: bool) -> Self {
        self.message.has_receipt = has_receipt;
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
