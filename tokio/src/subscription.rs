//! Subscribing, and the stream of messages.

use core::fmt;
use core::future::{Future, IntoFuture};
use core::panic::AssertUnwindSafe;
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::sync::Arc;

use futures_core::Stream;
use stomp_proto::AckMode;

use crate::command::{Action, Call, Command, SubscribeOptions, owned};
use crate::driver::{Claim, Shared};
use crate::error::{EndReason, Error};
use crate::inbox::{Bounds, Delivery, Inbox};
use crate::message::Message;
use crate::unacked::{Phase, Unacked};

const DEFAULT_CAPACITY: u16 = 64;
const DEFAULT_MAX_PARKED_LEN: usize = 64 << 20;

/// A subscription that is not made yet: the result of [`Client::subscribe`](crate::Client::subscribe). Await
/// it.
///
/// It is done when the broker has confirmed it. If the future is dropped or fails, the client unsubscribes.
#[must_use = "a subscription is made when it is awaited"]
pub struct Subscribe<'a> {
    shared: &'a Arc<Shared>,
    options: SubscribeOptions,
    capacity: Option<usize>,
    max_parked_len: usize,
    overflow: Option<Overflow>,
    acks_on_take: bool,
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
    acks_on_take: bool,
}

impl<'a> Subscribe<'a> {
    pub(crate) fn new(shared: &'a Arc<Shared>, destination: String) -> Self {
        let has_receipt = shared.uses_receipts;
        Self {
            shared,
            options: SubscribeOptions { destination, has_receipt, ..SubscribeOptions::default() },
            capacity: None,
            max_parked_len: DEFAULT_MAX_PARKED_LEN,
            overflow: None,
            acks_on_take: false,
        }
    }

    /// The `id` header. Default: a number that counts from 1 in each client.
    ///
    /// Give each durable subscription an id of its own. RabbitMQ names the queue after topic and id, so two
    /// applications with the same id get half of the messages each.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.options.id = Some(id.into());
        self
    }

    /// Asks the broker to deliver at most so many unacknowledged messages; at least 1. It sets
    /// `prefetch-count` (RabbitMQ) and `activemq.prefetchSize`, and has no effect in the mode `auto`.
    ///
    /// Default: the broker decides, and RabbitMQ sends the whole queue. A worker that acknowledges only each
    /// hundredth message needs at least 100.
    pub fn prefetch(mut self, count: u16) -> Self {
        self.options.prefetch = Some(count.max(1));
        self
    }

    /// How the messages are acknowledged. Default: [`AckMode::Auto`].
    pub fn ack_mode(mut self, ack_mode: AckMode) -> Self {
        (self.options.ack_mode, self.acks_on_take) = (ack_mode, false);
        self
    }

    /// Acknowledges each message when [`Subscription::next`] returns it. This replaces the
    /// [`ack_mode`](Self::ack_mode).
    ///
    /// It is as convenient as [`AckMode::Auto`], but the broker keeps every message that you have
    /// not taken, and sends no more than the [`prefetch`](Self::prefetch), which defaults to 64
    /// here. So a slow reader, a lost connection or an early stop loses no message of a queue. A
    /// crash still loses the message that you were processing.
    ///
    /// After a lost connection a queue delivers some messages twice. Those that were still buffered
    /// are [stale](Message::is_stale), so you can skip them. For all others, [`Message::ack`] and
    /// [`Message::nack`] do nothing.
    ///
    /// ```no_run
    /// # async fn read(client: stomp_tokio::Client) -> Result<(), stomp_tokio::Error> {
    /// let mut events = client.subscribe("/queue/events").ack_on_take().await?;
    /// while let Some(event) = events.next().await {
    ///     println!("{:?}", event.body());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn ack_on_take(mut self) -> Self {
        (self.options.ack_mode, self.acks_on_take) = (AckMode::ClientIndividual, true);
        self
    }

    /// Sets whether SUBSCRIBE and UNSUBSCRIBE ask for receipts. The default is
    /// [`Config::receipts`](crate::Config::receipts).
    ///
    /// Without a receipt, `Ok` only means that the frame is queued. If the broker refuses it, the
    /// client cannot tell which frame was the cause: it reconnects and subscribes again until you
    /// drop the subscription. [`Client::state`](crate::Client::state) has the ERROR.
    pub fn receipt(mut self, has_receipt: bool) -> Self {
        self.options.has_receipt = has_receipt;
        self
    }

    /// Adds a header, such as `selector` or `durable`.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.options.headers.push((name.into(), value.into()));
        self
    }

    /// Computes headers for each SUBSCRIBE, including those after a reconnect. They replace fixed
    /// [headers](Self::header) of the same name.
    ///
    /// Use it to resume a RabbitMQ stream with `x-stream-offset`, or to pass a token that expires.
    /// `source` runs on the connection task, perhaps several times for one frame, and must not
    /// block.
    pub fn headers_from(
        mut self,
        source: impl Fn() -> Vec<(String, String)> + Send + Sync + 'static,
    ) -> Self {
        self.options.header_source = Some(AssertUnwindSafe(Box::new(source)));
        self
    }

    /// How many messages wait to be taken. Default: 64; at least 1.
    pub fn capacity(mut self, capacity: usize) -> Self {
        self.capacity = Some(capacity.max(1));
        self
    }

    /// What happens when there are more.
    pub fn overflow(mut self, overflow: Overflow) -> Self {
        self.overflow = Some(overflow);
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
        let Self { shared, mut options, capacity, max_parked_len, overflow, acks_on_take } = self;
        options.prefetch = options.prefetch.or(acks_on_take.then_some(DEFAULT_CAPACITY));
        let prefetch = options.prefetch.filter(|_| options.ack_mode != AckMode::Auto);
        let bounds = Bounds {
            capacity: match (overflow, capacity) {
                (Some(Overflow::Buffer), _) => usize::MAX,
                (_, Some(capacity)) => capacity,
                (_, None) => prefetch.unwrap_or(0).max(DEFAULT_CAPACITY).into(),
            },
            max_parked_len,
            follows_prefetch: capacity.is_none(),
            blocks_readers: overflow == Some(Overflow::StopReading),
        };
        let unacked =
            Unacked::new(options.destination.clone(), prefetch, Arc::clone(&shared.signals));
        let (inbox, claim) = (Arc::new(Inbox::new(bounds, unacked)), Claim::new(shared));
        let (call, answer) = shared.prepare(claim.key, Action::Subscribe(Arc::new(options)));
        shared.command(Command::Subscribe(call, Arc::clone(&inbox)));
        let subscription = Subscription { inbox, claim, is_draining: false, acks_on_take };
        answer.await.map_err(|_| Error::Closed)??;
        Ok(subscription)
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
        let delivery = self.inbox.take(&self.claim.shared.signals).await?;
        Some(self.message(delivery))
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
        self.inbox.unacked.enter(Phase::Draining);
        let Claim { shared, key } = &self.claim;
        let action = Action::Unsubscribe { subscription: *key, headers: Vec::new() };
        let (call, _) = shared.prepare(shared.next_key(), action);
        shared.command(Command::Drain(*key, Call { reply: None, ..call }));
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

    fn message(&self, delivery: Delivery) -> Message {
        let mut message = Message::new(delivery, Arc::clone(&self.claim.shared));
        if self.acks_on_take {
            message.ack_in_background();
        }
        message
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        // The claim informs the task, but `is_stale` has to be true from now on.
        if !self.is_draining {
            self.inbox.unacked.enter(Phase::Abandoned);
        }
    }
}

impl Stream for Subscription {
    type Item = Message;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Message>> {
        let shared = &self.claim.shared;
        let delivery = ready!(self.inbox.poll_take(context, &shared.signals));
        Poll::Ready(delivery.map(|delivery| self.message(delivery)))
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
            .field("destination", &self.options.destination)
            .field("ack_mode", &self.options.ack_mode)
            .field("capacity", &self.capacity)
            .field("overflow", &self.overflow)
            .finish_non_exhaustive()
    }
}
