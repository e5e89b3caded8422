//! Subscribing, and the stream of messages.

use core::fmt;
use core::future::{Future, IntoFuture};
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::sync::Arc;

use futures_core::Stream;
use stomp_proto::AckMode;

use crate::command::{Action, Claim, Command, Interest, Shared, owned};
use crate::error::{EndReason, Error};
use crate::inbox::{Inbox, MAX_PARKED_LEN};
use crate::message::Message;

/// A subscription that is not made yet: the result of [`Client::subscribe`](crate::Client::subscribe). Await
/// it.
///
/// It is done when the broker has confirmed it. If the future is dropped or fails, the client unsubscribes.
#[must_use = "a subscription is made when it is awaited"]
pub struct Subscribe<'a> {
    shared: &'a Arc<Shared>,
    request: Interest,
    capacity: usize,
    max_parked_len: usize,
    overflow: Overflow,
}

/// What happens when the messages of a subscription are not taken as fast as they come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Overflow {
    /// The client reads no more until there is room, and still sends heart-beats.
    ///
    /// But no other call waits for this subscription. While a call waits for a receipt, or for a message of
    /// another subscription, the client reads on. It parks what has no room, up to
    /// [`max_parked_len`](Subscribe::max_parked_len).
    #[default]
    StopReading,
    /// They are kept in memory, however many there are.
    Buffer,
}

/// The messages of a subscription: a [`Stream`] that continues when the client reconnects.
///
/// When it is dropped, the client unsubscribes and drops the messages that wait in it. In the mode `auto` they
/// are lost. In the other modes the broker keeps them, but RabbitMQ and `stomp-broker` deliver them again only
/// after the session has ended. To stop without that, use [`Subscription::drain`].
pub struct Subscription {
    inbox: Arc<Inbox>,
    claim: Claim,
    is_draining: bool,
}

impl<'a> Subscribe<'a> {
    pub(crate) fn new(shared: &'a Arc<Shared>, destination: String) -> Self {
        let (request, overflow) = (Interest::new(destination), Overflow::default());
        Self { shared, request, capacity: 64, max_parked_len: MAX_PARKED_LEN, overflow }
    }

    /// The `id` header. Default: a number that counts from 1 in each client.
    ///
    /// Give each durable subscription an id of its own. RabbitMQ names the queue after topic and id, so two
    /// applications with the same id get half of the messages each.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.request.id = Some(id.into());
        self
    }

    /// Asks the broker to deliver at most so many unacknowledged messages; at least 1. It sets
    /// `prefetch-count` (RabbitMQ) and `activemq.prefetchSize`, and has no effect in the mode `auto`.
    ///
    /// Default: the broker decides, and RabbitMQ sends the whole queue. A worker that acknowledges only each
    /// hundredth message needs at least 100.
    pub fn prefetch(self, count: u16) -> Self {
        let count = count.max(1).to_string();
        self.header("prefetch-count", &count).header("activemq.prefetchSize", count)
    }

    /// How the messages are acknowledged. Default: [`AckMode::Auto`].
    pub fn ack_mode(mut self, ack_mode: AckMode) -> Self {
        self.request.ack_mode = ack_mode;
        self
    }

    /// Adds a header, such as `selector` or `durable`.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.request.headers.push((name.into(), value.into()));
        self
    }

    /// How many messages wait to be taken. Default: 64; at least 1.
    pub fn capacity(mut self, capacity: usize) -> Self {
        self.capacity = capacity.max(1);
        self
    }

    /// What happens when there are more.
    pub fn overflow(mut self, overflow: Overflow) -> Self {
        self.overflow = overflow;
        self
    }

    /// How many bytes of messages can wait beyond the [`capacity`](Self::capacity), because the client has to
    /// read on for other calls. Default: 64 MiB.
    ///
    /// If more come, the client unsubscribes. The subscription hands out what it has, and ends with
    /// [`EndReason::Overflow`]. In the mode `auto` the messages that were under way are lost.
    ///
    /// From half of this limit on, messages of other subscriptions come only as fast as this one is read. That
    /// saves a slow reader, as long as it takes a message every 5 s.
    pub fn max_parked_len(mut self, bytes: usize) -> Self {
        self.max_parked_len = bytes;
        self
    }

    async fn subscribe(self) -> Result<Subscription, Error> {
        let capacity = match self.overflow {
            Overflow::StopReading => self.capacity,
            Overflow::Buffer => usize::MAX,
        };
        let inbox = Arc::new(Inbox::new(capacity, self.max_parked_len));
        let claim = Claim::new(self.shared);
        let (call, answer) =
            self.shared.prepare(claim.key, Action::Subscribe(Arc::new(self.request)));
        self.shared.command(Command::Subscribe(call, Arc::clone(&inbox)));
        answer.await.map_err(|_| Error::Closed)??;
        Ok(Subscription { inbox, claim, is_draining: false })
    }
}

impl<'a> IntoFuture for Subscribe<'a> {
    type Output = Result<Subscription, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.subscribe())
    }
}

impl Subscription {
    /// The next message; `None` when the subscription has ended, and [`Subscription::end_reason`] says why.
    /// No message is lost if the future is dropped.
    pub async fn next(&mut self) -> Option<Message> {
        let delivery = self.inbox.take(&self.claim.shared.readers).await?;
        Some(Message::new(delivery, Arc::clone(&self.claim.shared)))
    }

    /// Why no more messages come; `None` while they do. Messages that came before the end may still wait.
    #[must_use]
    pub fn end_reason(&self) -> Option<EndReason> {
        self.inbox.end_reason()
    }

    /// Takes no more messages. [`next`](Self::next) hands out those that have come, and then gives `None`.
    ///
    /// In the mode `auto` the client unsubscribes now, and hands out all that comes until the broker confirms.
    /// In the other modes it unsubscribes when the subscription is dropped, because brokers refuse an ACK after
    /// UNSUBSCRIBE. Messages that come meanwhile stay unacknowledged, so the broker keeps them.
    pub fn drain(&mut self) {
        if core::mem::replace(&mut self.is_draining, true) {
            return;
        }
        let Claim { shared, key } = &self.claim;
        let action = Action::Unsubscribe { subscription: *key, headers: Vec::new() };
        shared.command(Command::Drain(*key, shared.prepare(shared.next_key(), action).0));
    }

    /// Unsubscribes as dropping does, and waits until the broker has confirmed it.
    ///
    /// # Errors
    ///
    /// [`Error::ConnectionLost`] if there is no session or if the subscription had ended, [`Error::Rejected`]
    /// and [`Error::TimedOut`]. The subscription ends in each case.
    pub async fn unsubscribe(self) -> Result<(), Error> {
        self.unsubscribe_with(&[]).await
    }

    /// [`Subscription::unsubscribe`] with headers. After `&[("durable", "true")]` RabbitMQ deletes the queue of
    /// a durable subscription.
    ///
    /// # Errors
    ///
    /// Those of [`Subscription::unsubscribe`]. After an error the broker may not have seen the headers.
    pub async fn unsubscribe_with(self, headers: &[(&str, &str)]) -> Result<(), Error> {
        let action = Action::Unsubscribe { subscription: self.claim.key, headers: owned(headers) };
        Ok(self.claim.shared.call(action).await?)
    }
}

impl Stream for Subscription {
    type Item = Message;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Message>> {
        let shared = &self.claim.shared;
        let delivery = ready!(self.inbox.poll_take(context, &shared.readers));
        Poll::Ready(delivery.map(|delivery| Message::new(delivery, Arc::clone(shared))))
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription")
            .field("end_reason", &self.end_reason())
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Subscribe<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscribe")
            .field("destination", &self.request.destination)
            .field("ack_mode", &self.request.ack_mode)
            .field("capacity", &self.capacity)
            .field("overflow", &self.overflow)
            .finish_non_exhaustive()
    }
}
