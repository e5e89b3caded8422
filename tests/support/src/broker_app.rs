//! An in-memory broker with one queue per destination, used as the application of a `Server`.
//!
//! It asserts that the session returns each delivery exactly once: by ACK or NACK, by `release`, or on close.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::time::Duration;

use bytes::Bytes;
use stomp_proto::frame::name;
use stomp_proto::server::{
    ConnectFrame, ConnectResponder, ConnectResponse, Delivery, ErrorResponse, Event, Responder,
    SubscriptionId, TransactionOperation, UnackedDelivery,
};
use stomp_proto::{AckMode, CloseReason, Command, Frame, Instant, RequestError};

use crate::describe;
use crate::driver::Application;

/// The value of a delivery is the number of its message.
type Server<I> = stomp_proto::Server<I, u64>;

/// When and how requests are answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answers {
    AtOnce,
    /// When the test calls `confirm` or `fail`.
    Later,
    /// With an ERROR that has this message.
    Failing(&'static str),
}

/// A request that waits for its answer.
#[derive(Debug)]
pub enum Pending {
    Connect(ConnectResponder),
    /// SUBSCRIBE, with the index of the subscriber.
    Subscribe(Responder, usize),
    Other(Responder),
}

#[derive(Debug)]
pub struct Subscriber {
    pub subscription: SubscriptionId,
    /// The `id` header of the SUBSCRIBE.
    pub id: Option<String>,
    pub destination: String,
    pub mode: AckMode,
    is_confirmed: bool,
    pub has_ended: bool,
}

/// A record of what happened, in order. The broker never reads it, so a test may clear it.
#[derive(Debug, Default)]
pub struct Log {
    /// The frames of all events. The frames of a transaction follow its COMMIT.
    pub frames: Vec<Frame>,
    /// The body of each SEND.
    pub sent: Vec<Bytes>,
    /// Each ACK and NACK, with the messages that it settled.
    pub settled: Vec<(Frame, Vec<u64>)>,
    /// Message numbers, one entry per delivery.
    pub delivered: Vec<u64>,
    /// Messages that were acknowledged, or delivered in the mode `auto`.
    pub acked: Vec<u64>,
    pub nacked: Vec<u64>,
    /// Messages that were released, or still unacknowledged when the session closed.
    pub returned: Vec<u64>,
    /// How many delivery headers were dropped because the version cannot encode them.
    pub dropped_headers: usize,
    /// How many deliveries were refused with `RequestError::Full`.
    pub full_count: u64,
    descriptions: Vec<String>,
}

#[derive(Debug)]
pub struct BrokerApp {
    pub accept: ConnectResponse,
    pub answers: Answers,
    /// Whether the broker has stopped polling events.
    pub is_paused: bool,
    /// Whether the message of a SEND goes to the queue of its destination.
    pub relays: bool,
    /// Whether UNSUBSCRIBE requeues the unacknowledged messages.
    pub returns_on_unsubscribe: bool,
    /// The CONNECT of this session.
    pub client: Option<ConnectFrame>,
    /// The requests that wait for an answer, oldest first.
    pub pending: VecDeque<Pending>,
    /// The subscribers of this session, in order of SUBSCRIBE. Event descriptions call the first `#0`.
    pub subscribers: Vec<Subscriber>,
    pub closed: Option<CloseReason>,
    pub log: Log,
    published: u64,
    /// Each unsettled message and its destination, by message number.
    messages: BTreeMap<u64, (String, Delivery)>,
    /// By destination, the messages that wait for a subscriber.
    queues: BTreeMap<String, VecDeque<u64>>,
    /// The messages that were delivered and that the session has not yet returned.
    unacked: BTreeSet<u64>,
}

impl BrokerApp {
    pub fn new(accept: ConnectResponse) -> Self {
        Self {
            accept,
            answers: Answers::AtOnce,
            is_paused: false,
            relays: true,
            returns_on_unsubscribe: false,
            client: None,
            pending: VecDeque::new(),
            subscribers: Vec::new(),
            closed: None,
            log: Log::default(),
            published: 0,
            messages: BTreeMap::new(),
            queues: BTreeMap::new(),
            unacked: BTreeSet::new(),
        }
    }

    /// Returns descriptions of the events since the last call.
    pub fn events(&mut self) -> Vec<String> {
        core::mem::take(&mut self.log.descriptions)
    }

    pub fn start_session(&mut self) {
        self.pending.clear();
        self.subscribers.clear();
        self.unacked.clear();
        self.closed = None;
    }

    /// The id that the server gave a subscription.
    pub fn subscription(&self, index: usize) -> SubscriptionId {
        self.subscribers[index].subscription
    }

    /// Returns the subscriber's index. An unknown subscription gets the next free index.
    pub fn index(&self, subscription: SubscriptionId) -> usize {
        let index = self.subscribers.iter().position(|known| known.subscription == subscription);
        index.unwrap_or(self.subscribers.len())
    }

    // ---- requests

    /// Acts on an event. Returns whether it needs an answer, in which case it was appended to `pending`.
    pub fn process<I: Instant>(&mut self, server: &mut Server<I>, event: Event<u64>) -> bool {
        assert_eq!(self.closed, None, "{event:?} after the last event");
        let pending = match event {
            Event::Connect { frame, responder } => {
                self.log.frames.push(frame.as_frame().clone());
                self.client = Some(frame);
                Pending::Connect(responder)
            }
            Event::Subscribe { frame, responder } => {
                self.log.frames.push(frame.as_frame().clone());
                self.subscribers.push(Subscriber {
                    subscription: frame.subscription(),
                    id: frame.as_frame().header(name::ID).map(String::from),
                    destination: frame.destination().into_owned(),
                    mode: frame.ack_mode(),
                    is_confirmed: false,
                    has_ended: false,
                });
                Pending::Subscribe(responder, self.subscribers.len() - 1)
            }
            Event::Unsubscribe { frame, responder } => {
                self.log.frames.push(frame.as_frame().clone());
                let index = self.index(frame.subscription());
                self.subscribers[index].has_ended = true;
                if self.returns_on_unsubscribe {
                    self.release(server, index);
                }
                Pending::Other(responder)
            }
            Event::Send { frame, responder } => {
                self.apply(TransactionOperation::Send(frame));
                Pending::Other(responder)
            }
            Event::Ack { frame, deliveries, responder } => {
                assert!(!deliveries.is_empty(), "{frame:?} settles nothing");
                self.apply(TransactionOperation::Ack { frame, deliveries });
                Pending::Other(responder)
            }
            Event::Releasable { subscription } => {
                if self.returns_on_unsubscribe {
                    self.release(server, self.index(subscription));
                }
                return false;
            }
            Event::Nack { frame, deliveries, responder } => {
                assert!(!deliveries.is_empty(), "{frame:?} settles nothing");
                self.apply(TransactionOperation::Nack { frame, deliveries });
                Pending::Other(responder)
            }
            Event::Commit { transaction, operations, responder } => {
                let commit = Frame::builder(Command::Commit);
                self.log.frames.push(commit.header(name::TRANSACTION, &transaction).build());
                for operation in operations {
                    self.apply(operation);
                }
                Pending::Other(responder)
            }
            Event::Disconnect { frame, responder } => {
                self.log.frames.push(frame.as_frame().clone());
                Pending::Other(responder)
            }
            Event::Closed { reason, open } => {
                self.closed = Some(reason);
                self.return_to_queue(&open);
                assert!(self.unacked.is_empty(), "never returned: {:?}", self.unacked);
                assert_eq!(server.unacknowledged(), 0);
                return false;
            }
        };
        assert_eq!(server.unacknowledged(), self.unacked.len());
        self.pending.push_back(pending);
        true
    }

    fn apply(&mut self, operation: TransactionOperation<u64>) {
        let (frame, deliveries, list) = match operation {
            TransactionOperation::Send(frame) => {
                if self.relays {
                    self.publish(&frame.destination(), Delivery::relay(&frame).build());
                }
                self.log.sent.push(frame.body().clone());
                self.log.frames.push(frame.into_frame());
                return;
            }
            TransactionOperation::Ack { frame, deliveries } => {
                (frame, deliveries, &mut self.log.acked)
            }
            TransactionOperation::Nack { frame, deliveries } => {
                (frame, deliveries, &mut self.log.nacked)
            }
        };
        list.extend(describe::values(&deliveries));
        let numbers = self.mark_returned(&deliveries);
        for number in &numbers {
            self.messages.remove(number);
        }
        self.log.frames.push(frame.as_frame().clone());
        self.log.settled.push((frame.into_frame(), numbers));
    }

    /// Confirms the oldest pending request.
    pub fn confirm<I: Instant>(&mut self, server: &mut Server<I>) {
        assert!(self.try_confirm(server, 0), "refused");
    }

    /// Confirms the pending request at `index`. Returns `false` if `accept` cannot be encoded as CONNECTED.
    pub fn try_confirm<I: Instant>(&mut self, server: &mut Server<I>, index: usize) -> bool {
        match self.pending.remove(index).expect("a pending request") {
            Pending::Connect(responder) => return server.accept(responder, &self.accept).is_ok(),
            Pending::Subscribe(responder, subscriber) => {
                server.confirm(responder);
                self.subscribers[subscriber].is_confirmed = true;
            }
            Pending::Other(responder) => server.confirm(responder),
        }
        true
    }

    /// Ends the session with an ERROR, which answers the oldest pending request if there is one.
    pub fn fail<I: Instant>(&mut self, server: &mut Server<I>, error: &ErrorResponse) {
        match self.pending.pop_front() {
            Some(Pending::Connect(responder)) => server.fail(responder, error),
            Some(Pending::Subscribe(responder, _) | Pending::Other(responder)) => {
                server.fail(responder, error);
            }
            None => server.fail(None::<Responder>, error),
        }
    }

    // ---- messages

    /// Adds a message to a queue. Messages are numbered from 1.
    pub fn publish(&mut self, destination: &str, delivery: Delivery) {
        self.published += 1;
        self.messages.insert(self.published, (destination.to_owned(), delivery));
        self.queues.entry(destination.to_owned()).or_default().push_back(self.published);
    }

    /// Adds messages that have only a body.
    pub fn publish_all<const N: usize>(&mut self, destination: &str, bodies: [&str; N]) {
        for body in bodies {
            self.publish(destination, Delivery::builder(destination).body(body.to_owned()).build());
        }
    }

    /// How many messages were published.
    pub fn message_count(&self) -> u64 {
        self.published
    }

    /// The messages that wait for a subscriber.
    pub fn waiting(&self, destination: &str) -> Vec<u64> {
        self.queues.get(destination).into_iter().flatten().copied().collect()
    }

    /// Delivers queued messages round-robin to each queue's subscribers, until the session is full.
    pub fn deliver_waiting<I: Instant>(&mut self, server: &mut Server<I>) {
        for destination in self.queues.keys().cloned().collect::<Vec<_>>() {
            let is_ready = |index: &usize| {
                let subscriber = &self.subscribers[*index];
                subscriber.is_confirmed
                    && !subscriber.has_ended
                    && subscriber.destination == destination
            };
            let ready: Vec<_> = (0..self.subscribers.len()).filter(is_ready).collect();
            while let Some(&number) = self.queues.get(&destination).and_then(VecDeque::front) {
                let turn = usize::try_from(number).expect("small").checked_rem(ready.len());
                let Some(turn) = turn else { break };
                match self.deliver_to(server, ready[turn], number) {
                    Ok(()) => {}
                    Err(RequestError::Full(_) | RequestError::Ended) => break,
                    Err(error) => panic!("message {number}: {error}"),
                }
            }
        }
    }

    /// Delivers a queued message to one subscriber.
    pub fn deliver_to<I: Instant>(
        &mut self,
        server: &mut Server<I>,
        index: usize,
        number: u64,
    ) -> Result<(), RequestError> {
        let (destination, delivery) = self.messages[&number].clone();
        self.deliver(server, index, &delivery, number)?;
        let queue = self.queues.get_mut(&destination).expect("the queue of the message");
        queue.retain(|waiting| *waiting != number);
        if queue.is_empty() {
            self.queues.remove(&destination);
        }
        Ok(())
    }

    /// Delivers a message that need not be in a queue.
    pub fn deliver<I: Instant>(
        &mut self,
        server: &mut Server<I>,
        index: usize,
        delivery: &Delivery,
        number: u64,
    ) -> Result<(), RequestError> {
        let delivered = server.deliver(self.subscription(index), delivery, number);
        let delivered = delivered.map_err(|refused| {
            assert_eq!(refused.value, number);
            self.log.full_count += u64::from(matches!(refused.error, RequestError::Full(_)));
            refused.error
        })?;
        self.log.delivered.push(number);
        self.log.dropped_headers += delivered.dropped_headers;
        if let Some(settled) = delivered.settled {
            assert_eq!(settled, number);
            self.messages.remove(&number);
            self.log.acked.push(number);
        } else {
            assert!(
                self.unacked.insert(number),
                "{number} was delivered again while unacknowledged"
            );
        }
        Ok(())
    }

    /// Releases and requeues a subscriber's unacknowledged messages, and returns their numbers.
    pub fn release<I: Instant>(&mut self, server: &mut Server<I>, index: usize) -> Vec<u64> {
        self.return_to_queue(&server.release(self.subscription(index)))
    }

    /// Returns messages to the front of their queues, for the next subscriber.
    fn return_to_queue(&mut self, open: &[UnackedDelivery<u64>]) -> Vec<u64> {
        let numbers = self.mark_returned(open);
        for number in numbers.iter().rev() {
            if let Some((destination, _)) = self.messages.get(number) {
                self.queues.entry(destination.clone()).or_default().push_front(*number);
            }
        }
        self.log.returned.extend(&numbers);
        numbers
    }

    fn mark_returned(&mut self, deliveries: &[UnackedDelivery<u64>]) -> Vec<u64> {
        assert!(deliveries.is_sorted_by_key(|delivery| delivery.tag), "{deliveries:?}");
        for delivery in deliveries {
            assert!(
                self.unacked.remove(&delivery.value),
                "{delivery:?} was returned but not outstanding"
            );
        }
        describe::values(deliveries)
    }
}

impl Application<Server<Duration>> for BrokerApp {
    fn takes_events(&self) -> bool {
        !self.is_paused
    }

    fn has_pending_request(&self) -> bool {
        !self.pending.is_empty()
    }

    fn handle(&mut self, server: &mut Server<Duration>, event: Event<u64>, _: Duration) {
        let description = describe::server_event(&event, &mut |id| format!("#{}", self.index(id)));
        self.log.descriptions.push(describe::without_position(&description));
        if !self.process(server, event) {
            return;
        }
        match self.answers {
            Answers::AtOnce => self.confirm(server),
            Answers::Later => {}
            Answers::Failing(message) => self.fail(server, &ErrorResponse::new(message)),
        }
    }

    fn resume(&mut self, server: &mut Server<Duration>) {
        self.deliver_waiting(server);
    }
}
