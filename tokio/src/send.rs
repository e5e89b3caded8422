//! Sending a message.

use core::fmt;
use core::future::{Future, IntoFuture};
use core::pin::Pin;
use core::task::{Context, Poll};
use core::time::Duration;

use bytes::Bytes;
use stomp_proto::codec::ContentLength;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::command::{Action, Outgoing};
use crate::driver::Shared;
use crate::error::SendError;

/// A message that is not sent yet: the result of [`Client::send`](crate::Client::send). Await it.
///
/// It is done when the broker has confirmed the message. Messages of several tasks, or of futures that are
/// awaited together, do not wait for each other; at most
/// [`max_pending`](crate::Config::max_pending) are sent and not confirmed at a time.
///
/// The client writes messages in the order in which their futures are first polled, also after a reconnect.
///
/// If the future is dropped while `max_pending` other messages are ahead of it, nothing is sent. Dropped
/// later, the message is still sent, and its result is lost. To withdraw a message, use [`Send::expires`].
#[must_use = "a message is sent when it is awaited"]
pub struct Send<'a> {
    shared: &'a Shared,
    message: Outgoing,
    lifetime: Option<Duration>,
}

/// The result of a message that is under way: the result of [`Send::start`]. Await it at any time, or drop it.
#[derive(Debug)]
#[must_use = "only the receipt says what became of the message"]
pub struct Receipt(oneshot::Receiver<Result<(), SendError>>);

impl<'a> Send<'a> {
    pub(crate) fn new(shared: &'a Shared, destination: String) -> Self {
        Self { shared, message: Outgoing::new(destination, shared.uses_receipts), lifetime: None }
    }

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

    /// Asks for no receipt: the future is done when the message is queued. It is lost if the connection is lost
    /// before it was written.
    ///
    /// **Call [`disconnect`](crate::Client::disconnect) before the program ends**, or queued messages are lost.
    pub fn no_receipt(self) -> Self {
        self.receipt(false)
    }

    /// Sets whether this message asks for a receipt. The default is
    /// [`Config::receipts`](crate::Config::receipts).
    ///
    /// Spring's broker relay, for example, confirms messages to `/queue` but not to `/app`. See
    /// [`no_receipt`](Self::no_receipt) for what `Ok` means without one.
    pub fn receipt(mut self, has_receipt: bool) -> Self {
        self.message.has_receipt = has_receipt;
        self
    }

    /// Withdraws the message if it still waits in the client after this time: for a connection, or for room.
    /// This holds for a dropped future too. The result is [`SendError::Expired`], or [`SendError::Unknown`] if an
    /// earlier session has written the message.
    ///
    /// It does not limit how long the broker keeps the message. Brokers have headers for that.
    pub fn expires(mut self, after: Duration) -> Self {
        self.lifetime = Some(after);
        self
    }

    /// Sends now, and lets you await the receipt later. Done when the message is queued in a session, or when
    /// it has failed. So it waits while [`max_pending`](crate::Config::max_pending) messages are not confirmed.
    ///
    /// ```
    /// # async fn send(client: stomp_tokio::Client) -> Result<(), stomp_tokio::SendError> {
    /// let first = client.send("/queue/a").body("1").start().await;
    /// let second = client.send("/queue/a").body("2").start().await;
    /// first.await?;
    /// second.await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn start(self) -> Receipt {
        let (queued, is_queued) = oneshot::channel();
        let shared = self.shared;
        let (guard, answer) = shared.submit(self.into_action(Some(queued)));
        let _: Result<(), _> = is_queued.await;
        guard.disarm();
        Receipt(answer)
    }

    fn into_action(self, queued: Option<oneshot::Sender<()>>) -> Action {
        let expires = self.lifetime.and_then(|lifetime| Instant::now().checked_add(lifetime));
        Action::Send { message: self.message, expires, queued }
    }
}

impl Future for Receipt {
    type Output = Result<(), SendError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map(|answer| answer.unwrap_or(Err(SendError::Closed)))
    }
}

impl<'a> IntoFuture for Send<'a> {
    type Output = Result<(), SendError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + core::marker::Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.shared.call(self.into_action(None)))
    }
}

impl fmt::Debug for Send<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Send")
            .field("destination", &self.message.destination)
            .field("body_len", &self.message.body.len())
            .finish_non_exhaustive()
    }
}
