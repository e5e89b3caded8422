#![doc = include_str!("guide/testing.md")]

use core::fmt;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Buf, Bytes};
use stomp_proto::server::{
    ConnectResponse, Delivery, ErrorResponse, Event, SendFrame, SubscribeFrame, SubscriptionId,
    TransactionOperation, UnackedDelivery,
};
use stomp_proto::{Frame, HeartBeat, Io, Server, ServerConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::address::Address;
use crate::config::Config;

/// How many bytes a connection holds in each direction.
const BUFFER_LEN: usize = 16 << 10;

/// A broker in memory, without a socket. Clones are the same broker.
///
/// A destination that begins with `/topic/` gives each subscriber a copy. Every other destination is a queue.
/// The broker knows acknowledgements, `requeue:false`, `prefetch-count`, transactions and heart-beats. It
/// accepts every login, and it remembers every message without a limit.
#[derive(Clone, Default)]
pub struct Broker(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    connections: BTreeMap<u64, Connection>,
    last_connection: u64,
    queues: BTreeMap<String, VecDeque<Delivery>>,
    /// The one whose turn is next is first.
    consumers: VecDeque<Consumer>,
    refused: BTreeSet<String>,
    received: Vec<Frame>,
}

struct Connection {
    /// An unacknowledged delivery remembers the name of its queue.
    server: Server<Instant, (String, Delivery)>,
    changed: Arc<Notify>,
}

struct Consumer {
    id: (u64, SubscriptionId),
    destination: String,
    queue: String,
    /// How many more deliveries can be unacknowledged.
    credit: usize,
}

impl Broker {
    /// A broker without messages.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The configuration of a client of this broker, with the defaults of [`Config::new`].
    pub fn config(&self) -> Config {
        let broker = self.clone();
        Config::new(Address::in_memory()).connector(move |_| core::future::ready(Ok(broker.open())))
    }

    /// Opens a connection, for [`Config::connect_with`].
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    #[must_use]
    pub fn open(&self) -> DuplexStream {
        let (ours, theirs) = tokio::io::duplex(BUFFER_LEN);
        let mut state = self.lock();
        state.last_connection += 1;
        let (who, changed) = (state.last_connection, Arc::new(Notify::new()));
        let server = Server::new(ServerConfig::new(), Instant::now());
        state.connections.insert(who, Connection { server, changed: Arc::clone(&changed) });
        tokio::spawn(self.clone().serve(who, ours, changed));
        theirs
    }

    /// Puts a message into a queue or a topic.
    pub fn put(&self, destination: &str, body: impl Into<Bytes>) {
        let mut state = self.lock();
        state.publish(destination, Delivery::builder(destination).body(body).build());
        state.dispatch();
    }

    /// The SEND frames that the broker has accepted, in their order.
    #[must_use]
    pub fn received(&self) -> Vec<Frame> {
        self.lock().received.clone()
    }

    /// How many messages wait in a queue. Unacknowledged deliveries do not count.
    #[must_use]
    pub fn waiting(&self, queue: &str) -> usize {
        self.lock().queues.get(queue).map_or(0, VecDeque::len)
    }

    /// How many subscriptions a destination has.
    #[must_use]
    pub fn consumers(&self, destination: &str) -> usize {
        self.lock().consumers.iter().filter(|it| it.destination == destination).count()
    }

    /// From now on the broker answers SEND and SUBSCRIBE to this destination with ERROR.
    pub fn refuse(&self, destination: &str) {
        self.lock().refused.insert(destination.to_owned());
    }

    /// Cuts all connections. Unacknowledged messages go back to their queues.
    pub fn cut(&self) {
        for connection in self.lock().connections.values_mut() {
            connection.server.handle_lost();
            connection.changed.notify_one();
        }
    }

    /// Ends all sessions with the ERROR of a broker that is stopped in order. The queues stay.
    pub fn restart(&self) {
        for connection in self.lock().connections.values_mut() {
            connection.server.fail(None, &ErrorResponse::new("broker is shutting down"));
            connection.changed.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn serve(self, who: u64, stream: DuplexStream, changed: Arc<Notify>) -> Option<()> {
        let (mut reader, mut writer) = tokio::io::split(stream);
        let mut input = vec![0; BUFFER_LEN];
        loop {
            let (io, output) = self.lock().turn(who)?;
            match io {
                Io::Wait { read, write, deadline } => tokio::select! {
                    biased;
                    () = changed.notified() => {}
                    count = writer.write(&output), if write => {
                        let mut state = self.lock();
                        let server = state.server(who)?;
                        match count {
                            // `cut` on another thread may have emptied the outbox.
                            Ok(count) if count <= server.outbox().remaining() => {
                                server.outbox().advance(count);
                            }
                            _ => server.handle_lost(),
                        }
                    }
                    count = reader.read(&mut input), if read => match count {
                        Ok(0) | Err(_) => self.lock().server(who)?.handle_eof(),
                        Ok(count) => self.lock().server(who)?.receive(input.get(..count)?),
                    },
                    () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {}
                },
                Io::CloseWrite => drop(writer.shutdown().await),
                Io::Finished => return self.lock().connections.remove(&who).map(drop),
            }
        }
    }
}

impl State {
    fn server(&mut self, who: u64) -> Option<&mut Server<Instant, (String, Delivery)>> {
        self.connections.get_mut(&who).map(|connection| &mut connection.server)
    }

    /// Handles the events of a connection. Returns what to do next, and a copy of the next bytes to write.
    fn turn(&mut self, who: u64) -> Option<(Io<Instant>, Vec<u8>)> {
        while let Some(event) = self.server(who)?.poll_event(Instant::now()) {
            self.handle(who, event)?;
        }
        self.dispatch();
        let server = self.server(who)?;
        Some((server.poll_io(Instant::now()), server.outbox().take(BUFFER_LEN).chunk().to_vec()))
    }

    fn handle(&mut self, who: u64, event: Event<(String, Delivery)>) -> Option<()> {
        let (responder, result) = match event {
            Event::Connect { frame, responder } => {
                let HeartBeat { outgoing, incoming } = frame.heart_beat();
                let heart_beat = HeartBeat { outgoing: incoming, incoming: outgoing };
                let response = ConnectResponse::new(who.to_string()).heart_beat(heart_beat);
                return self.server(who)?.accept(responder, &response).ok().map(drop);
            }
            Event::Send { frame, responder } => {
                (responder, self.commit(who, vec![TransactionOperation::Send(frame)]))
            }
            Event::Ack { frame, deliveries, responder } => {
                (responder, self.commit(who, vec![TransactionOperation::Ack { frame, deliveries }]))
            }
            Event::Nack { frame, deliveries, responder } => {
                let operation = TransactionOperation::Nack { frame, deliveries };
                (responder, self.commit(who, vec![operation]))
            }
            Event::Commit { operations, responder, .. } => {
                (responder, self.commit(who, operations))
            }
            Event::Subscribe { frame, responder } => (responder, self.subscribe(who, &frame)),
            Event::Unsubscribe { frame, responder } => {
                self.consumers.retain(|consumer| consumer.id != (who, frame.subscription()));
                (responder, Ok(()))
            }
            Event::Disconnect { responder, .. } => (responder, Ok(())),
            Event::Closed { open, .. } => {
                self.consumers.retain(|consumer| consumer.id.0 != who);
                self.settle(who, open, true);
                return Some(());
            }
        };
        match result {
            Ok(()) => self.server(who)?.confirm(responder),
            Err(error) => self.server(who)?.fail(responder, &error),
        }
        Some(())
    }

    fn check(&self, destination: &str) -> Result<(), ErrorResponse> {
        if self.refused.contains(destination) {
            let explanation = format!("access to '{destination}' is refused");
            return Err(ErrorResponse::new("access_refused").explanation(explanation));
        }
        Ok(())
    }

    fn subscribe(&mut self, who: u64, frame: &SubscribeFrame) -> Result<(), ErrorResponse> {
        let (id, destination) = ((who, frame.subscription()), frame.destination().into_owned());
        self.check(&destination)?;
        let queue = if destination.starts_with("/topic/") {
            format!("{id:?}")
        } else {
            destination.clone()
        };
        let prefetch = frame.headers().get("prefetch-count").and_then(|it| it.parse().ok());
        let credit = prefetch.filter(|count| *count > 0).unwrap_or(usize::MAX);
        self.consumers.push_back(Consumer { id, destination, queue, credit });
        Ok(())
    }

    /// Carries out all operations, or none if a SEND is refused.
    fn commit(
        &mut self,
        who: u64,
        operations: Vec<TransactionOperation<(String, Delivery)>>,
    ) -> Result<(), ErrorResponse> {
        let result = operations.iter().try_for_each(|operation| match operation {
            TransactionOperation::Send(frame) => self.check(&frame.destination()),
            TransactionOperation::Ack { .. } | TransactionOperation::Nack { .. } => Ok(()),
        });
        for operation in operations {
            match operation {
                TransactionOperation::Send(frame) if result.is_ok() => self.accept(&frame),
                TransactionOperation::Send(_) => {}
                TransactionOperation::Ack { deliveries, .. } => {
                    self.settle(who, deliveries, result.is_err());
                }
                TransactionOperation::Nack { frame, deliveries } => {
                    let requeue = frame.headers().get("requeue").as_deref() != Some("false");
                    self.settle(who, deliveries, requeue || result.is_err());
                }
            }
        }
        result
    }

    fn accept(&mut self, frame: &SendFrame) {
        self.received.push(frame.as_frame().to_compact());
        self.publish(&frame.destination(), Delivery::relay(frame).build());
    }

    fn publish(&mut self, destination: &str, delivery: Delivery) {
        if !destination.starts_with("/topic/") {
            return self.queues.entry(destination.to_owned()).or_default().push_back(delivery);
        }
        for consumer in self.consumers.iter().filter(|it| it.destination == destination) {
            self.queues.entry(consumer.queue.clone()).or_default().push_back(delivery.clone());
        }
    }

    fn settle(&mut self, who: u64, open: Vec<UnackedDelivery<(String, Delivery)>>, requeue: bool) {
        for UnackedDelivery { subscription, value, .. } in open.into_iter().rev() {
            if let Some(consumer) =
                self.consumers.iter_mut().find(|it| it.id == (who, subscription))
            {
                consumer.credit += 1;
            }
            if requeue {
                self.queues.entry(value.0).or_default().push_front(value.1);
            }
        }
    }

    /// Consumers take turns, until none can take a message.
    fn dispatch(&mut self) {
        let mut skipped = 0;
        while skipped < self.consumers.len() {
            skipped = if self.deliver_to_first().is_some() { 0 } else { skipped + 1 };
            self.consumers.rotate_left(1);
        }
    }

    fn deliver_to_first(&mut self) -> Option<()> {
        let consumer = self.consumers.front_mut().filter(|consumer| consumer.credit > 0)?;
        let queue = self.queues.get_mut(&consumer.queue)?;
        let (delivery, connection) = (queue.front()?, self.connections.get_mut(&consumer.id.0)?);
        let value = (consumer.queue.clone(), delivery.clone());
        let delivered = connection.server.deliver(consumer.id.1, delivery, value).ok()?;
        consumer.credit -= usize::from(delivered.settled.is_none());
        connection.changed.notify_one();
        queue.pop_front().map(drop)
    }
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Broker").finish_non_exhaustive()
    }
}
