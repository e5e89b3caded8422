//! Begins, commits and aborts transactions.

use super::client::Client;
use super::headers::check_headers;
use super::settlement::{BeginTransaction, EndTransaction, Transaction};
use crate::frame::Command;
use crate::session::{Instant, Refused, RequestError};

#[cfg(doc)]
use super::{request::SendRequest, settlement::AckRequest};

impl<I: Instant> Client<I> {
    /// Queues a BEGIN frame and returns the new transaction.
    ///
    /// Attach it to [`SendRequest`]s and [`AckRequest`]s, then [commit](Client::commit) or
    /// [abort](Client::abort) it. The [tutorial](crate::guide#transactions) shows a whole transaction.
    ///
    /// ```
    /// # use stomp_proto::{client::*, *};
    /// # let now = core::time::Duration::ZERO;
    /// # let mut client = Client::new(ClientConfig::new("/"), now)?;
    /// # client.outbox().next_frame();
    /// # client.receive(b"CONNECTED\nversion:1.2\n\n\0");
    /// # client.poll_event(now);
    /// let transaction = client.begin()?;
    /// assert_eq!(client.outbox().next_frame().unwrap().bytes, "BEGIN\ntransaction:1\n\n\0");
    ///
    /// client.send(&SendRequest::new("/queue/a").transaction(&transaction))?;
    /// assert_eq!(
    ///     client.outbox().next_frame().unwrap().bytes,
    ///     "SEND\ndestination:/queue/a\ntransaction:1\n\n\0"
    /// );
    /// # Ok::<(), Box<dyn core::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`RequestError::NotConnected`] or [`RequestError::Ended`] if the session is not connected,
    /// and [`RequestError::Full`] if the outbox is full.
    pub fn begin(&mut self) -> Result<Transaction, RequestError> {
        self.begin_with(&BeginTransaction::new())
    }

    /// Queues a BEGIN frame with headers or a receipt, and returns the new transaction.
    ///
    /// # Errors
    ///
    /// Fails like [`Client::send`]. No transaction is then open.
    #[inline]
    pub fn begin_with(
        &mut self,
        request: &BeginTransaction<'_>,
    ) -> Result<Transaction, RequestError> {
        let version = self.ready()?;
        check_headers(Command::Begin, request.headers.names())?;
        self.connection.check_capacity()?;
        let finished = self.finished_transactions.as_ref().and_then(|numbers| numbers.last());
        let number = finished.copied().unwrap_or(self.last_transaction.saturating_add(1));
        let transaction = Transaction::new(self.session, number);
        self.queue(version, Command::Begin, request.receipt, &[], |head| {
            transaction.write(head);
            request.headers.write_with_receipt(head, request.receipt)
        })?;
        self.last_transaction = self.last_transaction.max(number);
        if let Some(finished) = &mut self.finished_transactions {
            finished.pop();
        }
        Ok(transaction)
    }

    /// Lets [`Client::begin`] reuse the ids of the transactions that are committed or aborted from
    /// now on, until the next [`reconnect`](Client::reconnect). By default each id is used once.
    ///
    /// Call it when CONNECTED identifies ActiveMQ Artemis, which keeps a server session for each id
    /// until the connection ends. The server must process frames in order.
    pub fn reuse_transaction_ids(&mut self) {
        self.finished_transactions.get_or_insert_default();
    }

    /// Queues a COMMIT frame. Pass a [`Transaction`], or an [`EndTransaction`] to add headers or a
    /// [receipt](EndTransaction::receipt).
    ///
    /// ```
    /// # use stomp_proto::{client::*, *};
    /// # let now = core::time::Duration::ZERO;
    /// # let mut client = Client::new(ClientConfig::new("/"), now)?;
    /// # client.outbox().next_frame();
    /// # client.receive(b"CONNECTED\nversion:1.2\n\n\0");
    /// # client.poll_event(now);
    /// let transaction = client.begin()?;
    /// # client.outbox().next_frame();
    /// let receipt = client.next_receipt();
    /// client.commit(EndTransaction::new(transaction).receipt(receipt))?;
    /// assert_eq!(
    ///     client.outbox().next_frame().unwrap().bytes,
    ///     "COMMIT\ntransaction:1\nreceipt:1\n\n\0"
    /// );
    /// # Ok::<(), Box<dyn core::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Fails like [`Client::send`], except that a full outbox is no error. The error contains the
    /// transaction, so that you can retry.
    ///
    /// A transaction from before [`Client::reconnect`] is [stale](crate::UsageError::Stale), and
    /// the broker has discarded its SENDs. If it handled a message that the broker will redeliver,
    /// wait for that message. Otherwise repeat it from `begin`, without its stale ACKs.
    pub fn commit<'a>(
        &mut self,
        request: impl Into<EndTransaction<'a>>,
    ) -> Result<(), Refused<Transaction>> {
        self.end_transaction(Command::Commit, request.into())
    }

    /// Queues an ABORT frame. Pass a [`Transaction`], or an [`EndTransaction`] to add headers or a
    /// receipt.
    ///
    /// ```
    /// # use stomp_proto::{client::*, *};
    /// # let now = core::time::Duration::ZERO;
    /// # let mut client = Client::new(ClientConfig::new("/"), now)?;
    /// # client.outbox().next_frame();
    /// # client.receive(b"CONNECTED\nversion:1.2\n\n\0");
    /// # client.poll_event(now);
    /// let transaction = client.begin()?;
    /// # client.outbox().next_frame();
    /// client.abort(transaction)?;
    /// assert_eq!(client.outbox().next_frame().unwrap().bytes, "ABORT\ntransaction:1\n\n\0");
    /// # Ok::<(), Box<dyn core::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Fails like [`Client::commit`].
    pub fn abort<'a>(
        &mut self,
        request: impl Into<EndTransaction<'a>>,
    ) -> Result<(), Refused<Transaction>> {
        self.end_transaction(Command::Abort, request.into())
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
        if let Err(error) = queued {
            return Err(Refused::new(error, request.transaction));
        }
        if let Some(finished) = &mut self.finished_transactions {
            finished.push(request.transaction.number);
        }
        Ok(())
    }
}
