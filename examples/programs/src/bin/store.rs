//! A server on tokio whose queues are in a store that answers after a delay.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use stomp_programs::store::{Key, Store};
use stomp_proto::server::{ConnectResponse, Delivery, ErrorResponse, Event, Responder};
use stomp_proto::server::{SendFrame, SubscriptionId, TransactionOperation, UnackedDelivery};
use stomp_proto::{CloseReason, HeartBeat, RequestError, ServerConfig, UsageError};
use stomp_tokio::transport::{ByteStream, Transport, configure_tcp};
use stomp_tokio::{Activity, Driver};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep};

type Server = stomp_proto::Server<Instant, Lease>;

/// The most leases of a subscription. In `auto` mode this does not limit the messages in flight,
/// because each lease ends without an ACK.
const PREFETCH: usize = 10;
/// Events are paused while this many requests wait for the store. Nothing else bounds them.
const MAX_PENDING: usize = 100;
/// No lease is delivered while more bytes than this wait in the outbox, up to the end of the last
/// message. A lower `max_outbox_len` is no substitute, because a sender's unread receipts need that space.
const MAX_UNWRITTEN_LEN: u64 = 64 << 10;
/// Long enough for a slow consumer to empty its receive buffer. A stuck one holds its leases meanwhile.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5 * 60);

#[tokio::main]
async fn main() -> std::io::Result<()> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let listener = TcpListener::bind(address).await?;
    println!("listening on {}", listener.local_addr()?);
    let store = Store::new(100_000, Duration::from_millis(2));
    loop {
        match listener.accept().await {
            Ok((socket, _)) => match configure_tcp(&socket) {
                Ok(()) => _ = tokio::spawn(serve(ByteStream::new(socket), store.clone())),
                Err(error) => eprintln!("cannot configure a socket: {error}"),
            },
            Err(error) => {
                eprintln!("cannot accept: {error}");
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

pub(crate) async fn serve(transport: impl Transport, store: Store) {
    let config = ServerConfig::new().strict_write_timeout(WRITE_TIMEOUT);
    // With a random prefix, an ACK from an earlier session cannot settle a message of this one.
    let config = config.message_id_prefix(format!("{:016x}-", RandomState::new().hash_one(())));
    let mut driver = Driver::with_transport(Server::new(config, Instant::now()), transport);
    let (changes, change_receiver) = unbounded_channel();
    let (result_sender, mut results) = unbounded_channel();
    let (leases, mut taken) = unbounded_channel();
    tokio::spawn(write_changes(store.clone(), change_receiver, result_sender));
    let mut session = Session {
        store,
        changes,
        leases,
        pending: VecDeque::new(),
        pending_requests: 0,
        subscriptions: HashMap::new(),
        resume_at: 0,
    };
    loop {
        let is_paused = session.pending_requests >= MAX_PENDING;
        tokio::select! {
            // The driver polls work only while the session is connected, so results need a branch.
            Some(result) = results.recv() => session.answer(driver.session(), result),
            activity = next_activity(&mut driver, is_paused, &mut taken, session.resume_at) => match activity {
                Some(Activity::Event(Event::Closed { reason, .. })) => {
                    if reason != CloseReason::Disconnected {
                        eprintln!("a session ended: {reason}");
                    }
                    break;
                }
                Some(Activity::Event(event)) => session.handle(driver.session(), event),
                Some(Activity::Work(Some(lease))) => session.deliver(driver.session(), lease),
                // After `Ending`, the client's last requests and `Closed` are still to come.
                Some(Activity::Ending(_) | Activity::Work(None)) => {}
                None => break,
            },
        }
    }
    // Dropping `Closed` requeued the unacknowledged messages. This requeues the undelivered ones.
    drop((session, taken));
    while driver.next_event().await.is_some() {}
}

/// Like `Driver::next_activity` with the leases as work, but takes none while the client is behind.
/// The driver alone would fill the outbox after 5 s without a write, and `auto` mode removes those
/// messages from the store.
async fn next_activity(
    driver: &mut Driver<Server, impl Transport>,
    is_paused: bool,
    taken: &mut UnboundedReceiver<Lease>,
    resume_at: u64,
) -> Option<Activity<Event<Lease>, Option<Lease>>> {
    let has_capacity = |server: &Server| server.stats().bytes_written >= resume_at;
    poll_fn(|cx| {
        if has_capacity(driver.session()) {
            // Work must be cancel safe. Receiving is, and `Store::take` is not.
            return driver.poll_activity(cx, is_paused, |cx| taken.poll_recv(cx));
        }
        let activity = driver.poll_activity(cx, is_paused, |_| Poll::Pending);
        // That poll may have written the outbox, and then nothing else would wake this task.
        if has_capacity(driver.session()) {
            cx.waker().wake_by_ref();
        }
        activity
    })
    .await
}

struct Session {
    store: Store,
    changes: UnboundedSender<Change>,
    leases: UnboundedSender<Lease>,
    /// One entry for each change that has no result yet, oldest first.
    pending: VecDeque<Answer>,
    /// How many of those are requests. The others are the removals of `auto` mode, which the prefetch
    /// bounds. Counting them too would let busy subscriptions keep the events paused.
    pending_requests: usize,
    /// Dropping a sender stops the subscription's taker.
    subscriptions: HashMap<SubscriptionId, oneshot::Sender<()>>,
    /// The count of written bytes at which the next lease can be delivered. It is fixed at each
    /// delivery, so that a stream of receipts only delays the next one.
    resume_at: u64,
}

/// What to do once the store has made a change.
enum Answer {
    Confirm(Responder),
    Subscribe(Responder, Taker),
    Nothing,
}

impl Session {
    /// Each event waits for its turn, even if it changes nothing, so their receipts are in order.
    /// DISCONNECT must come last: confirming it ends the session, and later answers are not sent.
    fn handle(&mut self, server: &mut Server, event: Event<Lease>) {
        let mut change = Change::default();
        let answer = match event {
            Event::Connect { responder, .. } => {
                let heart_beat = HeartBeat { outgoing: 5_000, incoming: 5_000 };
                let response = ConnectResponse::new("store").heart_beat(heart_beat);
                server.accept(responder, &response).expect("CONNECTED can carry these values");
                return;
            }
            Event::Send { frame, responder } => {
                change.insert.push(frame);
                Answer::Confirm(responder)
            }
            Event::Subscribe { frame, responder } => {
                let (stop_sender, stop) = oneshot::channel();
                self.subscriptions.insert(frame.subscription(), stop_sender);
                let taker = Taker {
                    store: self.store.clone(),
                    queue: frame.destination().into_owned(),
                    subscription: frame.subscription(),
                    leases: self.leases.clone(),
                    stop,
                };
                Answer::Subscribe(responder, taker)
            }
            Event::Unsubscribe { frame, responder } => {
                self.subscriptions.remove(&frame.subscription());
                drop(server.release(frame.subscription()));
                Answer::Confirm(responder)
            }
            Event::Ack { deliveries, responder, .. } => {
                change.acknowledge(deliveries);
                Answer::Confirm(responder)
            }
            Event::Commit { operations, responder, .. } => {
                for operation in operations {
                    match operation {
                        TransactionOperation::Send(frame) => change.insert.push(frame),
                        TransactionOperation::Ack { deliveries, .. } => {
                            change.acknowledge(deliveries);
                        }
                        TransactionOperation::Nack { deliveries, .. } => drop(deliveries),
                    }
                }
                Answer::Confirm(responder)
            }
            Event::Nack { deliveries, responder, .. } => {
                drop(deliveries);
                Answer::Confirm(responder)
            }
            Event::Disconnect { responder, .. } => Answer::Confirm(responder),
            Event::Releasable { .. } | Event::Closed { .. } => return,
        };
        self.pending_requests += 1;
        self.submit(change, answer);
    }

    fn submit(&mut self, change: Change, answer: Answer) {
        // This fails only after the store has refused a change, which ends the session.
        let _ = self.changes.send(change);
        self.pending.push_back(answer);
    }

    fn answer(&mut self, server: &mut Server, result: Result<(), &str>) {
        let answer = self.pending.pop_front().expect("each result has an entry");
        if !matches!(answer, Answer::Nothing) {
            self.pending_requests -= 1;
        }
        match (answer, result) {
            (Answer::Confirm(responder), Ok(())) => server.confirm(responder),
            (Answer::Subscribe(responder, taker), Ok(())) => {
                // A subscription accepts deliveries only once it is confirmed.
                server.confirm(responder);
                tokio::spawn(taker.run());
            }
            (Answer::Nothing, Ok(())) => {}
            (Answer::Confirm(responder) | Answer::Subscribe(responder, _), Err(error)) => {
                server.fail(responder, &ErrorResponse::new(error));
            }
            (Answer::Nothing, Err(error)) => server.fail(None, &ErrorResponse::new(error)),
        }
    }

    fn deliver(&mut self, server: &mut Server, lease: Lease) {
        let subscription = lease.subscription;
        let delivery = lease.delivery.clone();
        let result = server.deliver(subscription, &delivery, lease);
        match result.map_err(|refused| refused.error) {
            Ok(delivered) => {
                let end = server.stats().bytes_written + server.outbox().len() as u64;
                self.resume_at = end.saturating_sub(MAX_UNWRITTEN_LEN);
                // In `auto` mode the lease comes back at once.
                if let Some(lease) = delivered.settled {
                    self.submit(Change { insert: vec![], remove: vec![lease] }, Answer::Nothing);
                }
            }
            // The client is leaving or has unsubscribed, and may still wait for receipts.
            Err(RequestError::Ended | RequestError::Usage(UsageError::UnknownSubscription)) => {
                self.subscriptions.remove(&subscription);
            }
            Err(error) => server.fail(None, &ErrorResponse::new(error.to_string())),
        }
    }
}

/// What one request does to the store.
#[derive(Default)]
struct Change {
    insert: Vec<SendFrame>,
    remove: Vec<Lease>,
}

impl Change {
    fn acknowledge(&mut self, deliveries: Vec<UnackedDelivery<Lease>>) {
        self.remove.extend(deliveries.into_iter().map(|delivery| delivery.value));
    }
}

/// Writes a session's changes in order, until one fails. It continues after `Closed`, because
/// cancelling the remaining changes would lose the client's last messages.
async fn write_changes(
    store: Store,
    mut changes: UnboundedReceiver<Change>,
    results: UnboundedSender<Result<(), &'static str>>,
) {
    while let Some(Change { insert, mut remove }) = changes.recv().await {
        let keys: Vec<_> = remove.iter().map(|lease| lease.key.clone()).collect();
        let result = store.write(&insert, &keys).await;
        let _ = results.send(result);
        if result.is_err() {
            return;
        }
        for lease in &mut remove {
            lease.is_removed = true;
        }
    }
}

/// Takes a subscription's messages in a task of its own, so that no take is ever cancelled.
struct Taker {
    store: Store,
    queue: String,
    subscription: SubscriptionId,
    leases: UnboundedSender<Lease>,
    stop: oneshot::Receiver<()>,
}

impl Taker {
    async fn run(self) {
        let Self { store, queue, subscription, leases, mut stop } = self;
        let prefetch = Arc::new(Semaphore::new(PREFETCH));
        loop {
            let ready = async {
                let permit = prefetch.clone().acquire_owned().await;
                store.wait_for_message(&queue).await;
                permit.expect("the semaphore is never closed")
            };
            let permit = tokio::select! {
                biased;
                _ = &mut stop => return,
                permit = ready => permit,
            };
            // Another consumer may have been faster.
            let Some((key, delivery)) = store.take(&queue).await else { continue };
            let store = store.clone();
            let lease =
                Lease { store, key, delivery, subscription, is_removed: false, _permit: permit };
            // If the session has ended meanwhile, this drops the lease.
            let _ = leases.send(lease);
        }
    }
}

/// A message that was taken from the store. **Dropping it requeues the message**, unless the store
/// has removed it. So no ending can lose an unacknowledged one, not even cancelling the session's task.
/// In `auto` mode a message is removed once it is in the outbox, and is lost if the client never reads it.
struct Lease {
    store: Store,
    key: Key,
    delivery: Delivery,
    subscription: SubscriptionId,
    is_removed: bool,
    /// The lease's share of the prefetch.
    _permit: OwnedSemaphorePermit,
}

impl Drop for Lease {
    fn drop(&mut self) {
        if !self.is_removed {
            let store = self.store.clone();
            let key = self.key.clone();
            tokio::spawn(async move { store.requeue(&key).await });
        }
    }
}
