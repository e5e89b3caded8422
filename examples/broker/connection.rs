//! One client's session: its requests, and the delivery of its subscriptions' messages.

use std::net::TcpStream;
use std::time::Instant;
use std::{io, iter, thread};

use stomp_proto::blocking::Driver;
use stomp_proto::driver::Next;
use stomp_proto::server::{
    ConnectResponse, ErrorResponse, Event, SubscribeFrame, SubscriptionId, TransactionOperation,
    UnackedDelivery,
};
use stomp_proto::{CloseReason, Server, ServerConfig};

use super::queues::{Message, Queues};

/// The prefetch without a valid `prefetch-count`. With no limit, one worker would take the whole
/// backlog, and time out if it stopped reading during a long job.
const DEFAULT_PREFETCH: usize = 10;

pub(crate) struct Connection<'a> {
    /// The value of each delivery is the message itself, so that it can be requeued.
    driver: Driver<Server<Instant, Message>>,
    queues: &'a Queues,
    passcode: Option<&'a str>,
    /// The one that has waited longest for a message is first.
    subscriptions: Vec<Subscription>,
}

struct Subscription {
    id: SubscriptionId,
    queue: String,
    prefetch: usize,
    /// Whether `deliver` has refused a message since the last event.
    is_blocked: bool,
}

impl<'a> Connection<'a> {
    pub(crate) fn new(
        socket: TcpStream,
        config: ServerConfig,
        queues: &'a Queues,
        passcode: Option<&'a str>,
    ) -> io::Result<Self> {
        let driver = Driver::new(Server::new(config, Instant::now()), socket)?;
        Ok(Self { driver, queues, passcode, subscriptions: Vec::new() })
    }

    /// Waits for an event or a message, and handles it. Returns `false` when the connection is finished.
    pub(crate) fn step(&mut self) -> bool {
        let waker = self.driver.waker();
        let server = self.driver.session();
        let mut ready = Vec::new();
        for (index, subscription) in self.subscriptions.iter().enumerate() {
            let has_capacity = server.unacknowledged_in(subscription.id) < subscription.prefetch;
            if has_capacity && !subscription.is_blocked {
                ready.push((index, &subscription.queue));
            }
        }
        let next_message = || {
            ready.iter().find_map(|&(index, queue)| Some((index, self.queues.take(queue, &waker)?)))
        };
        match self.driver.next_event_or(next_message) {
            Some(Next::Work((index, message))) => self.deliver(index, message),
            Some(Next::Event(event)) => self.handle(event),
            None => return false,
        }
        true
    }

    fn deliver(&mut self, index: usize, message: Message) {
        // Subscriptions take turns, so that one backlog does not hold up the other queues.
        let mut subscription = self.subscriptions.remove(index);
        let delivery = message.delivery.clone();
        if let Err(refused) = self.driver.session().deliver(subscription.id, &delivery, message) {
            // The client is leaving, or has reached `max_unacknowledged`. Only an event changes
            // that, so taking the message again at once would spin.
            subscription.is_blocked = true;
            self.queues.requeue(iter::once(refused.value));
        }
        self.subscriptions.push(subscription);
    }

    fn handle(&mut self, event: Event<Message>) {
        for subscription in &mut self.subscriptions {
            subscription.is_blocked = false;
        }
        let server = self.driver.session();
        let requeue = |deliveries: Vec<UnackedDelivery<Message>>| {
            self.queues.requeue(deliveries.into_iter().map(|delivery| delivery.value));
        };
        match event {
            Event::Connect { frame, responder } => {
                if self.passcode.is_some() && frame.passcode().as_deref() != self.passcode {
                    server.fail(responder, &ErrorResponse::new("access refused"));
                    return;
                }
                let response = ConnectResponse::new(format!("{:?}", thread::current().id()));
                if let Err(refused) = server.accept(responder, &response) {
                    server.fail(None, &ErrorResponse::new(refused.to_string()));
                }
            }
            Event::Send { frame, responder } => {
                self.queues.publish(&frame);
                server.confirm(responder);
            }
            Event::Subscribe { frame, responder } => {
                self.subscriptions.push(Subscription::new(&frame));
                server.confirm(responder);
            }
            Event::Unsubscribe { frame, responder } => {
                self.subscriptions.retain(|subscription| subscription.id != frame.subscription());
                requeue(server.release(frame.subscription()));
                server.confirm(responder);
            }
            Event::Releasable { subscription } => requeue(server.release(subscription)),
            Event::Nack { deliveries, responder, .. } => {
                requeue(deliveries);
                server.confirm(responder);
            }
            Event::Commit { operations, responder, .. } => {
                for operation in operations {
                    match operation {
                        TransactionOperation::Send(frame) => self.queues.publish(&frame),
                        TransactionOperation::Ack { .. } => {}
                        TransactionOperation::Nack { deliveries, .. } => requeue(deliveries),
                    }
                }
                server.confirm(responder);
            }
            // Dropping the deliveries of an ACK removes their messages.
            Event::Ack { responder, .. } | Event::Disconnect { responder, .. } => {
                server.confirm(responder);
            }
            Event::Closed { reason, open } => {
                requeue(open);
                self.queues.leave();
                if reason != CloseReason::Disconnected {
                    eprintln!("a session ended: {reason}");
                }
            }
        }
    }
}

impl Subscription {
    fn new(frame: &SubscribeFrame) -> Self {
        let prefetch = match frame.header("prefetch-count").and_then(|value| value.parse().ok()) {
            None => DEFAULT_PREFETCH,
            Some(0) => usize::MAX,
            Some(count) => count,
        };
        let queue = frame.destination().into_owned();
        Self { id: frame.subscription(), queue, prefetch, is_blocked: false }
    }
}
