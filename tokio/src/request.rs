//! A message that expects a reply.

use core::fmt;
use core::future::{Future, IntoFuture};
use core::pin::Pin;
use core::time::Duration;
use std::sync::Arc;

use bytes::Bytes;
use stomp_proto::codec::ContentLength;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::command::{Action, Command, Outgoing};
use crate::driver::{Claim, Shared};
use crate::error::Error;
use crate::message::Message;

/// A request that is not sent yet: the result of [`Client::request`](crate::Client::request). Await it.
///
/// The client adds the headers `reply-to` and `correlation-id`. The service has to copy the `correlation-id`
/// into its reply, as [`Message::reply`] does. All requests of a client share one
/// [reply queue](crate::Config::reply_queue).
///
/// A temporary queue ends with its session. So a request that was sent fails at once with
/// [`Error::ConnectionLost`] when the session ends.
#[must_use = "a request is sent when it is awaited"]
pub struct Request<'a> {
    shared: &'a Arc<Shared>,
    message: Outgoing,
    timeout: Duration,
}

impl<'a> Request<'a> {
    pub(crate) fn new(shared: &'a Arc<Shared>, destination: String, body: Bytes) -> Self {
        let message = Outgoing { body, ..Outgoing::new(destination, shared.uses_receipts) };
        Self { shared, message, timeout: Duration::from_secs(30) }
    }

    /// Adds a header. `reply-to` and `correlation-id` are refused.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.message.headers.push((name.into(), value.into()));
        self
    }

    /// Whether the client writes `content-length`. With [`ContentLength::Omit`] ActiveMQ and Artemis make a
    /// JMS `TextMessage`, and a body with a NUL is refused.
    pub fn content_length(mut self, content_length: ContentLength) -> Self {
        self.message.content_length = content_length;
        self
    }

    /// The time for the reply, from the call. After it the result is [`Error::TimedOut`], and a request that
    /// still waits in the client is never sent. Default: 30 s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets whether the request asks the broker for a receipt, like
    /// [`Send::receipt`](crate::Send::receipt). The reply is awaited either way.
    pub fn receipt(mut self, has_receipt: bool) -> Self {
        self.message.has_receipt = has_receipt;
        self
    }

    async fn ask(self) -> Result<Message, Error> {
        let Self { shared, message, timeout } = self;
        let claim = Claim::new(shared);
        let expires = Instant::now().checked_add(timeout);
        let action = Action::Send { message, expires, queued: None };
        // If sending fails, that error comes in place of the reply.
        let (call, _) = shared.prepare(claim.key, action);
        let (reply, replied) = oneshot::channel();
        shared.command(Command::Request(call, reply));
        let reply = tokio::time::timeout(timeout, replied).await.map_err(|_| Error::TimedOut)?;
        Ok(Message::new(reply.unwrap_or(Err(Error::Closed))?, Arc::clone(shared)))
    }
}

impl<'a> IntoFuture for Request<'a> {
    type Output = Result<Message, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.ask())
    }
}

impl fmt::Debug for Request<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("destination", &self.message.destination)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}
