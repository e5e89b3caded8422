//! The builder for SUBSCRIBE.

use alloc::borrow::Cow;
use core::num::NonZeroU16;

use super::broker::{PREFETCH_COUNT, PREFETCH_SIZE, WINDOW_SIZE};
use super::headers::ExtraHeaders;
#[cfg(doc)]
use super::request::SendRequest;
use super::subscribe_frame::{Additions, SUBSCRIPTION_TYPE};
use crate::frame::{AckMode, Command, Frame, name};
use crate::session::ReceiptId;

/// A builder for a SUBSCRIBE frame. Pass it to [`Client::subscribe`](super::Client::subscribe).
///
/// ```
/// use stomp_proto::client::{AckMode, SubscribeRequest};
/// // The broker keeps each job until you acknowledge it, and sends one at a time.
/// let jobs = SubscribeRequest::queue("/queue/jobs");
/// // The same, with up to 32 jobs in flight.
/// let jobs = SubscribeRequest::queue("/queue/jobs").prefetch(32);
/// // The broker forgets each message as soon as it has sent it.
/// let news = SubscribeRequest::new("/topic/news", AckMode::Auto);
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct SubscribeRequest<'a> {
    /// The destination, or `None` to use that of the relayed frame.
    destination: Option<&'a str>,
    relayed: Option<&'a Frame>,
    pub(super) id: Option<&'a str>,
    pub(super) ack_mode: AckMode,
    /// Whether `client` mode may replace `ack_mode` on a server that lacks it.
    pub(super) may_be_cumulative: bool,
    pub(super) prefetch: Option<NonZeroU16>,
    pub(super) headers: ExtraHeaders<'a>,
    pub(super) receipt: Option<ReceiptId>,
}

impl<'a> SubscribeRequest<'a> {
    /// Creates a request to read a queue, which keeps each message until you
    /// [acknowledge](super::Client::ack) it.
    ///
    /// This selects [`AckMode::ClientIndividual`] and a [`prefetch`](Self::prefetch) of 1, so the next
    /// message arrives after your ACK.
    ///
    /// STOMP 1.0 does not define that mode. There, any server but RabbitMQ, ActiveMQ and Artemis gets
    /// [`AckMode::Client`], and a prefetch of 1 even if you set a larger one. If that server ignores the
    /// prefetch, acknowledge in order, because an ACK also covers the earlier messages.
    pub fn queue(destination: &'a str) -> Self {
        let request = Self::new(destination, AckMode::ClientIndividual).prefetch(1);
        Self { may_be_cumulative: true, ..request }
    }

    /// Creates a request to subscribe to `destination` in this ack mode, without a prefetch.
    ///
    /// [`AckMode::Auto`] suits a topic. For a queue use [`queue`](Self::queue), because in `auto` mode
    /// the messages in flight are lost when your program stops, and they can be the whole backlog.
    pub fn new(destination: &'a str, ack_mode: AckMode) -> Self {
        Self {
            destination: Some(destination),
            relayed: None,
            id: None,
            ack_mode,
            may_be_cumulative: false,
            prefetch: None,
            headers: ExtraHeaders::default(),
            receipt: None,
        }
    }

    /// Creates a request that passes on the destination, ack mode and headers of a SUBSCRIBE, such
    /// as [`SubscribeFrame::as_frame`](crate::server::SubscribeFrame::as_frame).
    ///
    /// `id` and `receipt` belong to the frame's own session and are omitted, so give a durable
    /// subscription its [`id`](Self::id). If the client reconnects, give every subscription one, or a
    /// request that equals a restored one [is refused](crate::UsageError::DuplicateSubscription).
    ///
    /// An unknown ack mode is treated as `auto`. Malformed header lines are dropped.
    pub fn relay(frame: &'a Frame) -> Self {
        let ack_mode = frame.header(name::ACK).and_then(|mode| AckMode::parse(&mode));
        Self {
            destination: None,
            relayed: Some(frame),
            ..Self::new("", ack_mode.unwrap_or_default())
        }
    }

    /// Sets the subscription's `id`. Default: a generated number. A
    /// [durable subscription](crate::guide::brokers#a-durable-subscription) needs a fixed id. On
    /// RabbitMQ, use
    /// [no backslash](crate::guide::brokers#a-backslash-ends-the-session-or-changes-a-value) in it.
    ///
    /// Do not reuse an id with a different ack mode in the same session. A late message would
    /// follow the new mode, and lack a token or have its ACK rejected.
    pub fn id(mut self, id: &'a str) -> Self {
        self.id = Some(id);
        self
    }

    /// Replaces the ack mode, for example that of a [relayed](Self::relay) frame.
    pub fn ack_mode(mut self, ack_mode: AckMode) -> Self {
        self.ack_mode = ack_mode;
        self.may_be_cumulative = false;
        self
    }

    /// Sets how many unacknowledged messages the broker may send. A `count` of 0 counts as 1.
    /// Default: 1 for [`queue`](Self::queue), and otherwise the broker's, which on RabbitMQ is
    /// unlimited.
    ///
    /// A larger prefetch is faster, and a smaller one leaves more messages to other subscribers. It
    /// provides no flow control in `auto` mode. With message groups or selectors, a prefetch of 1 can
    /// [stall the other subscribers](crate::guide::brokers#one-busy-worker-stalls-the-others).
    ///
    /// Artemis counts bytes, at 1 KiB for each message, including its headers. It delivers more than
    /// `count` messages if they are smaller, and fewer if they are larger.
    /// So if you acknowledge in batches, also finish a partial batch after a timeout, or the
    /// subscription stalls.
    ///
    /// Each [broker](super::BrokerKind) has its own header. The client's replace
    /// [relayed](Self::relay) ones, but not one that you have set or removed.
    ///
    /// | broker | headers |
    /// |---|---|
    /// | RabbitMQ, ActiveMQ, stomp-broker | `prefetch-count` and `activemq.prefetchSize` |
    /// | Artemis, which counts bytes | `consumer-window-size`, with 1 KiB for each message after the first; none in `auto` mode |
    /// | any other | all three; only `prefetch-count` in `auto` mode |
    ///
    /// RabbitMQ and stomp-broker also apply `prefetch-count` to later subscriptions. To prevent that,
    /// the client then gives one without a prefetch the value 0 on RabbitMQ, and 1,000 on stomp-broker,
    /// unless it is in `auto` mode.
    pub fn prefetch(mut self, count: u16) -> Self {
        self.prefetch = Some(NonZeroU16::new(count).unwrap_or(NonZeroU16::MIN));
        self
    }

    /// Replaces the destination, for example that of a [relayed](Self::relay) frame.
    pub fn destination(mut self, destination: &'a str) -> Self {
        self.destination = Some(destination);
        self
    }

    /// Removes every header with this name. See [`SendRequest::remove_header`].
    pub fn remove_header(mut self, name: &'a str) -> Self {
        self.headers.replace(name, None);
        self
    }

    /// Removes the headers for which `keep` returns `false`. See [`SendRequest::retain_headers`].
    #[doc(alias = "filter")]
    pub fn retain_headers(mut self, keep: impl FnMut(&str, &str) -> bool) -> Self {
        self.headers.retain(self.relayed, Command::Subscribe, keep);
        self
    }

    /// Sets a header, replacing any with the same name. See [`SendRequest::set_header`].
    pub fn set_header(mut self, name: &'a str, value: &'a str) -> Self {
        self.headers.replace(name, Some(value));
        self
    }

    /// Adds a header, such as `x-queue-type`, which replaces any [relayed](Self::relay) ones with its name. It
    /// must not be one that the request [owns](SendRequest#headers-that-a-request-owns).
    pub fn header(mut self, name: &'a str, value: &'a str) -> Self {
        self.headers.push(name, value);
        self
    }

    /// Requests a receipt for the SUBSCRIBE.
    pub fn receipt(mut self, receipt: ReceiptId) -> Self {
        self.receipt = Some(receipt);
        self
    }
}

impl SubscribeRequest<'_> {
    pub(super) fn effective_destination(&self) -> Cow<'_, str> {
        let relayed = || self.relayed?.header(name::DESTINATION);
        self.destination.map(Cow::Borrowed).or_else(relayed).unwrap_or_default()
    }

    /// Returns the relayed headers that the request does not own, followed by the added ones.
    pub(super) fn headers(&self) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
        let is_replaced = |name: &str| {
            self.prefetch.is_some() && [PREFETCH_COUNT, PREFETCH_SIZE, WINDOW_SIZE].contains(&name)
        };
        let relayed = self
            .relayed
            .into_iter()
            .flat_map(|frame| self.headers.retained_from(frame, Command::Subscribe))
            .map(|(_, header)| (header.name(), header.value()))
            .filter(move |(name, _)| !is_replaced(name));
        let added = self.headers.iter().map(|(name, value)| (name.into(), value.into()));
        relayed.chain(added)
    }

    /// Returns the headers that the client may add for the broker.
    pub(super) fn additions(&self) -> Additions {
        Additions::new(|name| {
            let is_senders_choice = self.relayed.is_some() && name == SUBSCRIPTION_TYPE;
            !self.headers.is_chosen(name) && !is_senders_choice
        })
    }
}
