//! The application behind a server: a broker in memory, with a queue for each destination.
//!
//! Wherever it runs, it checks that each delivery comes back exactly once: settled, released, or at the end.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::time::Duration;

use bytes::Bytes;
use stomp_proto::frame::name;
use stomp_proto::server::{
    ConnectFrame, ConnectResponder, ConnectResponse, Delivery, ErrorResponse, Event, Responder,
    SubscriptionId, TransactionOperation, UnackedDelivery,
};
use stomp_proto::{AckMode, CloseReason, Command, Frame, Instant, RequestError};

use crate::driver::Application;
use crate::words;

/// The value of a delivery is the number of its message.
type Server<I> = stomp_proto::Server<I, u64>;

/// When and how requests are answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answers {
    AtOnce,
    /// When the test says so.
    Later,
    /// With ERROR.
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
    /// The `id` that the client gave.
    pub id: Option<String>,
    pub destination: String,
    pub mode: AckMode,
    is_confirmed: bool,
    pub has_ended: bool,
}

/// What has happened, in its order. The broker only writes it, so a test may empty it.
#[derive(Debug, Default)]
pub struct Log {
    /// The frames of all events; those of a transaction stand behind its COMMIT.
    pub frames: Vec<Frame>,
    /// The body of each SEND.
    pub sent: Vec<Bytes>,
    /// Each ACK and NACK, with the messages that it settled.
    pub settled: Vec<(Frame, Vec<u64>)>,
    /// Messages, as often as they were delivered.
    pub delivered: Vec<u64>,
    /// Messages that were acknowledged, or delivered in the mode `auto`.
    pub acked: Vec<u64>,
    pub nacked: Vec<u64>,
    /// Messages that were released, or open at the end.
    pub returned: Vec<u64>,
    /// How many headers of deliveries the version could not carry.
    pub dropped_headers: usize,
    /// How often the session had no room for a delivery.
    pub was_full: u64,
    told: Vec<String>,
}

#[derive(Debug)]
pub struct BrokerApp {
    pub accept: ConnectResponse,
    pub answers: Answers,
    /// Whether it takes no events.
    pub is_paused: bool,
    /// Whether the message of a SEND goes to the queue of its destination.
    pub relays: bool,
    /// Whether UNSUBSCRIBE returns the open deliveries to the queue.
    pub returns_on_unsubscribe: bool,
    /// The CONNECT of this session.
    pub client: Option<ConnectFrame>,
    /// The requests that wait for an answer, oldest first.
    pub pending: VecDeque<Pending>,
    /// Of this session, in the order of their SUBSCRIBE; `#0` is the first.
    pub subscribers: Vec<Subscriber>,
    pub closed: Option<CloseReason>,
    pub log: Log,
    published: u64,
    /// By number, the published messages that are not settled, with their destinations.
    messages: BTreeMap<u64, (String, Delivery)>,
    /// By destination, the messages that wait for a subscriber.
    queues: BTreeMap<String, VecDeque<u64>>,
    /// The messages that the session has to give back.
    open: BTreeSet<u64>,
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
            open: BTreeSet::new(),
        }
    }

    /// The events since the last call, in words.
    pub fn events(&mut self) -> Vec<String> {
        core::mem::take(&mut self.log.told)
    }

    pub fn start_session(&mut self) {
        self.pending.clear();
        self.subscribers.clear();
        self.open.clear();
        self.closed = None;
    }

    /// The id that the server gave a subscription.
    pub fn subscription(&self, index: usize) -> SubscriptionId {
        self.subscribers[index].subscription
    }

    /// The index of the subscriber, also of one whose SUBSCRIBE is the next event.
    pub fn index(&self, subscription: SubscriptionId) -> usize {
        let index = self.subscribers.iter().position(|it| it.subscription == subscription);
        index.unwrap_or(self.subscribers.len())
    }

    // ---- requests

    /// Does what an event asks for. Returns whether it needs an answer, and is therefore the last
    /// of `pending`.
    pub fn take<I: Instant>(&mut self, server: &mut Server<I>, event: Event<u64>) -> bool {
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
                self.carry_out(TransactionOperation::Send(frame));
                Pending::Other(responder)
            }
            Event::Ack { frame, deliveries, responder } => {
                assert!(!deliveries.is_empty(), "{frame:?} settles nothing");
                self.carry_out(TransactionOperation::Ack { frame, deliveries });
                Pending::Other(responder)
            }
            Event::Nack { frame, deliveries, responder } if frame.is_from_abort() => {
                self.return_to_queue(&deliveries);
                server.confirm(responder);
                return false;
            }
            Event::Nack { frame, deliveries, responder } => {
                assert!(!deliveries.is_empty(), "{frame:?} settles nothing");
                self.carry_out(TransactionOperation::Nack { frame, deliveries });
                Pending::Other(responder)
            }
            Event::Commit { transaction, operations, responder } => {
                let commit = Frame::builder(Command::Commit);
                self.log.frames.push(commit.header(name::TRANSACTION, &transaction).build());
                for operation in operations {
                    self.carry_out(operation);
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
                assert!(self.open.is_empty(), "never came back: {:?}", self.open);
                assert_eq!(server.unacknowledged(), 0);
                return false;
            }
        };
        assert_eq!(server.unacknowledged(), self.open.len());
        self.pending.push_back(pending);
        true
    }

    fn carry_out(&mut self, operation: TransactionOperation<u64>) {
        let (frame, deliveries, list) = match operation {
            TransactionOperation::Send(frame) => {
                if self.relays {
                    self.publish(&frame.destination(), Delivery::relay(&frame).build());
                }
                self.log.sent.push(frame.body().clone());
                return self.log.frames.push(frame.into_frame());
            }
            TransactionOperation::Ack { frame, deliveries } => {
                (frame, deliveries, &mut self.log.acked)
            }
            TransactionOperation::Nack { frame, deliveries } => {
                (frame, deliveries, &mut self.log.nacked)
            }
        };
        list.extend(words::values(&deliveries));
        let numbers = self.come_back(&deliveries);
        for number in &numbers {
            self.messages.remove(number);
        }
        self.log.frames.push(frame.as_frame().clone());
        self.log.settled.push((frame.into_frame(), numbers));
    }

    /// Confirms the oldest request that waits.
    pub fn confirm<I: Instant>(&mut self, server: &mut Server<I>) {
        assert!(self.try_confirm(server, 0), "refused");
    }

    /// Confirms the request at that place. `false`: CONNECTED cannot carry what `accept` has.
    pub fn try_confirm<I: Instant>(&mut self, server: &mut Server<I>, place: usize) -> bool {
        match self.pending.remove(place).expect("a request that waits") {
            Pending::Connect(responder) => return server.accept(responder, &self.accept).is_ok(),
            Pending::Subscribe(responder, index) => {
                server.confirm(responder);
                self.subscribers[index].is_confirmed = true;
            }
            Pending::Other(responder) => server.confirm(responder),
        }
        true
    }

    /// Ends the session with ERROR, which answers the oldest request if one waits.
    pub fn fail<I: Instant>(&mut self, server: &mut Server<I>, error: &ErrorResponse) {
        match self.pending.pop_front() {
            Some(Pending::Connect(responder)) => server.fail(responder, error),
            Some(Pending::Subscribe(it, _) | Pending::Other(it)) => server.fail(it, error),
            None => server.fail(None::<Responder>, error),
        }
    }

    // ---- messages

    /// Adds a message to a queue. Messages are numbered from 1 on.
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

    /// Delivers what waits, to the subscribers of each queue in turn, while the session has room.
    pub fn deliver_waiting<I: Instant>(&mut self, server: &mut Server<I>) {
        for destination in self.queues.keys().cloned().collect::<Vec<_>>() {
            let is_ready = |index: &usize| {
                let it = &self.subscribers[*index];
                it.is_confirmed && !it.has_ended && it.destination == destination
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

    /// Delivers a message that waits to one subscriber.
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
            self.log.was_full += u64::from(matches!(refused.error, RequestError::Full(_)));
            refused.error
        })?;
        self.log.delivered.push(number);
        self.log.dropped_headers += delivered.dropped_headers;
        if let Some(settled) = delivered.settled {
            assert_eq!(settled, number);
            self.messages.remove(&number);
            self.log.acked.push(number);
        } else {
            assert!(self.open.insert(number), "{number} is open twice");
        }
        Ok(())
    }

    /// Takes the open deliveries of a subscriber back.
    pub fn release<I: Instant>(&mut self, server: &mut Server<I>, index: usize) -> Vec<u64> {
        self.return_to_queue(&server.release(self.subscription(index)))
    }

    /// Returns messages to the front of their queues, for the next subscriber.
    fn return_to_queue(&mut self, open: &[UnackedDelivery<u64>]) -> Vec<u64> {
        let numbers = self.come_back(open);
        for number in numbers.iter().rev() {
            if let Some((destination, _)) = self.messages.get(number) {
                self.queues.entry(destination.clone()).or_default().push_front(*number);
            }
        }
        self.log.returned.extend(&numbers);
        numbers
    }

    fn come_back(&mut self, deliveries: &[UnackedDelivery<u64>]) -> Vec<u64> {
        assert!(deliveries.is_sorted_by_key(|it| it.tag), "{deliveries:?}");
        for delivery in deliveries {
            assert!(self.open.remove(&delivery.value), "{delivery:?} came back, but was not open");
        }
        words::values(deliveries)
    }
}

impl Application<Server<Duration>> for BrokerApp {
    fn takes_events(&self) -> bool {
        !self.is_paused
    }

    fn owes_answer(&self) -> bool {
        !self.pending.is_empty()
    }

    fn handle(&mut self, server: &mut Server<Duration>, event: Event<u64>, _: Duration) {
        let told = words::server_event(&event, &mut |it| format!("#{}", self.index(it)));
        self.log.told.push(words::without_position(&told));
        if !self.take(server, event) {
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
