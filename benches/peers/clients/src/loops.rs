//! The measured loops, written once for each client.

use std::any::Any;
use std::assert_matches;
use std::cell::Cell;
use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::time::Duration;

use async_stomp::client::ClientTransport;
use async_stomp::{FromServer, Message, ToServer};
use futures_util::{FutureExt, SinkExt, StreamExt, stream};
use stomp_tokio::Subscription;
use tokio::sync::{Notify, mpsc, oneshot};

use crate::bodies::{BODY, Bodies};

pub(crate) const QUEUE: &str = "/queue/a";
/// The login and the passcode.
pub(crate) const LOGIN: &str = "guest";
/// The maximum number of unconfirmed or unacknowledged messages.
pub(crate) const WINDOW: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loop {
    /// Receives in `auto` mode.
    Next(Bodies),
    /// Receives in stomp-tokio's default mode with this prefetch, and acknowledges each message.
    Queue(Bodies, u16),
    /// Does the same with stomp-tokio's worker, whose concurrency is also its prefetch.
    Worker(Bodies, u16),
    /// Receives and acknowledges each message, with a prefetch of [`WINDOW`].
    Ack(Bodies),
    /// Sends without receipts, and awaits each call.
    NoReceipt,
    /// Sends with receipts from [`WINDOW`] concurrent futures.
    Confirmed,
    /// Sends with receipts from one loop, which awaits the oldest once [`WINDOW`] are pending.
    Start,
    /// Awaits each receipt before it sends the next message.
    OneByOne,
}

/// How a loop is written for a client that offers several ways.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    /// async-stomp batches its writes with `feed`, and only counts receipts.
    Usual,
    /// async-stomp writes each frame separately, with `send`.
    Unbatched,
    /// async-stomp runs in a task of its own, which gives each caller a result.
    Results,
    /// The loop runs in a spawned task instead of in `main`.
    Spawned,
    /// Two subscriptions get the messages in turn. stomp-tokio reads each in a spawned task.
    Two,
    /// A second subscription gets nothing. stomp-tokio waits for it in a spawned task.
    Idle,
    /// The connection uses TLS. async-stomp cannot be made to trust the broker's certificate.
    Tls,
}

pub(crate) type Job = (&'static str, Loop, Style);

const B_100: Bodies = Bodies::Fixed(BODY.len());
const KB_1: Bodies = Bodies::Fixed(1000);
const KB_8: Bodies = Bodies::Fixed(8000);
const KB_30: Bodies = Bodies::Fixed(30_000);
const KB_100: Bodies = Bodies::Fixed(100_000);
const MB_1: Bodies = Bodies::Fixed(1_000_000);

const NEXT: Job = ("next", Loop::Next(B_100), Style::Usual);

pub(crate) const JOBS: &[Job] = &[
    NEXT,
    ("next-spawned", Loop::Next(B_100), Style::Spawned),
    ("next-1kB", Loop::Next(KB_1), Style::Usual),
    ("next-1kB-spawned", Loop::Next(KB_1), Style::Spawned),
    ("next-8kB", Loop::Next(KB_8), Style::Usual),
    ("next-8kB-spawned", Loop::Next(KB_8), Style::Spawned),
    ("next-30kB", Loop::Next(KB_30), Style::Usual),
    ("next-30kB-spawned", Loop::Next(KB_30), Style::Spawned),
    ("next-100kB", Loop::Next(KB_100), Style::Usual),
    ("next-100kB-spawned", Loop::Next(KB_100), Style::Spawned),
    ("next-1MB", Loop::Next(MB_1), Style::Usual),
    ("next-1MB-spawned", Loop::Next(MB_1), Style::Spawned),
    ("next-mix", Loop::Next(Bodies::Mix), Style::Usual),
    ("next-two", Loop::Next(B_100), Style::Two),
    ("next-100kB-two", Loop::Next(KB_100), Style::Two),
    ("next-idle", Loop::Next(B_100), Style::Idle),
    ("next-100kB-idle", Loop::Next(KB_100), Style::Idle),
    ("next-tls", Loop::Next(B_100), Style::Tls),
    ("next-100kB-tls", Loop::Next(KB_100), Style::Tls),
    ("queue-1", Loop::Queue(B_100, 1), Style::Usual),
    ("worker-1", Loop::Worker(B_100, 1), Style::Usual),
    ("queue-8", Loop::Queue(B_100, 8), Style::Usual),
    ("worker-8", Loop::Worker(B_100, 8), Style::Usual),
    ("queue-1000", Loop::Queue(B_100, 1000), Style::Usual),
    ("worker-1000", Loop::Worker(B_100, 1000), Style::Usual),
    ("queue-1-100kB", Loop::Queue(KB_100, 1), Style::Usual),
    ("worker-1-100kB", Loop::Worker(KB_100, 1), Style::Usual),
    ("queue-8-100kB", Loop::Queue(KB_100, 8), Style::Usual),
    ("worker-8-100kB", Loop::Worker(KB_100, 8), Style::Usual),
    ("queue-1000-100kB", Loop::Queue(KB_100, 1000), Style::Usual),
    ("worker-1000-100kB", Loop::Worker(KB_100, 1000), Style::Usual),
    ("ack", Loop::Ack(B_100), Style::Usual),
    ("ack-unbatched", Loop::Ack(B_100), Style::Unbatched),
    ("ack-spawned", Loop::Ack(B_100), Style::Spawned),
    ("ack-1kB", Loop::Ack(KB_1), Style::Usual),
    ("ack-8kB", Loop::Ack(KB_8), Style::Usual),
    ("ack-100kB", Loop::Ack(KB_100), Style::Usual),
    ("ack-100kB-spawned", Loop::Ack(KB_100), Style::Spawned),
    ("ack-100kB-two", Loop::Ack(KB_100), Style::Two),
    ("ack-100kB-tls", Loop::Ack(KB_100), Style::Tls),
    ("no-receipt", Loop::NoReceipt, Style::Usual),
    ("no-receipt-unbatched", Loop::NoReceipt, Style::Unbatched),
    ("confirmed", Loop::Confirmed, Style::Usual),
    ("confirmed-results", Loop::Confirmed, Style::Results),
    ("start", Loop::Start, Style::Usual),
    ("one-by-one", Loop::OneByOne, Style::Usual),
];

/// On a real broker, the first job fills the queue that the second one empties.
pub(crate) const BROKER_JOBS: [Job; 2] = [("confirmed", Loop::Confirmed, Style::Usual), NEXT];

impl Style {
    pub(crate) fn subscriptions(self) -> usize {
        if matches!(self, Self::Two | Self::Idle) { 2 } else { 1 }
    }
}

impl Loop {
    pub(crate) fn window(self) -> usize {
        match self {
            Self::OneByOne => 1,
            Self::Queue(_, prefetch) | Self::Worker(_, prefetch) => prefetch.into(),
            _ => WINDOW,
        }
    }

    /// Returns the body of the message with this number.
    pub(crate) fn body(self, number: usize) -> &'static [u8] {
        match self {
            Self::Next(bodies)
            | Self::Ack(bodies)
            | Self::Queue(bodies, _)
            | Self::Worker(bodies, _) => bodies.get(number),
            _ => &BODY,
        }
    }

    /// Returns the number of messages in a round, unless the command line sets it.
    pub(crate) fn default_count(self) -> usize {
        if self == Self::Next(Bodies::Mix) {
            return 3000;
        }
        let most = if self.window() == 1 { 10_000 } else { 100_000 };
        most.min(300_000_000 / self.body(0).len())
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Client {
    Ours,
    OurDriver,
    AsyncStomp,
    Iridium,
}

/// Keeps a connection open until the broker has received what the client queued.
pub(crate) type Connection = Box<dyn Any>;

impl Client {
    pub(crate) const ALL: [(&str, Self); 4] = [
        ("stomp-tokio-driver", Self::OurDriver),
        ("async-stomp", Self::AsyncStomp),
        ("stomp-tokio-client", Self::Ours),
        ("iridium-stomp", Self::Iridium),
    ];

    /// Returns whether this client takes part in a job. The variants of a loop exist only to
    /// compare stomp-tokio's `Client` with async-stomp.
    pub(crate) fn runs(self, kind: Loop, style: Style) -> bool {
        match self {
            Self::Ours => true,
            _ if matches!(kind, Loop::Queue(..) | Loop::Worker(..)) => false,
            Self::AsyncStomp => style != Style::Tls,
            Self::OurDriver => style == Style::Usual && kind != Loop::Start,
            Self::Iridium => style == Style::Usual,
        }
    }

    pub(crate) async fn run(
        self,
        address: &str,
        kind: Loop,
        style: Style,
        count: usize,
    ) -> Connection {
        match (self, style) {
            (Self::OurDriver, _) => crate::driver::run(address, kind, count).await,
            (Self::AsyncStomp, Style::Spawned) => {
                let client = connect_async_stomp(address).await;
                Box::new(tokio::spawn(async_stomp(client, kind, style, count)).await.unwrap())
            }
            (Self::Ours, _) => ours(address, kind, style, count).await,
            (Self::AsyncStomp, Style::Results) => async_stomp_with_results(address, count).await,
            (Self::AsyncStomp, _) => {
                Box::new(async_stomp(connect_async_stomp(address).await, kind, style, count).await)
            }
            (Self::Iridium, _) => iridium(address, kind, count).await,
        }
    }
}

async fn connect_ours(address: &str, style: Style) -> stomp_tokio::Client {
    let scheme = if style == Style::Tls { "stomps" } else { "stomp" };
    let url = format!("{scheme}://{LOGIN}:{LOGIN}@{address}/%2F");
    let mut config = stomp_tokio::Config::new(url.parse().unwrap());
    if style == Style::Tls {
        config = config.tls(crate::tls::client());
    }
    config.connect().await.unwrap()
}

async fn subscribe(client: &stomp_tokio::Client, kind: Loop) -> Subscription {
    let request = client.subscribe(QUEUE);
    let request = match kind {
        Loop::Queue(_, prefetch) => request.prefetch(prefetch),
        Loop::Ack(_) => {
            request.ack_mode(stomp_tokio::AckMode::ClientIndividual).prefetch(WINDOW as u16)
        }
        _ => request.ack_mode(stomp_tokio::AckMode::Auto),
    };
    request.await.unwrap()
}

/// Receives the messages with these numbers.
async fn receive(
    mut messages: Subscription,
    kind: Loop,
    numbers: impl Iterator<Item = usize>,
) -> Subscription {
    for number in numbers {
        let message = messages.recv().await.unwrap();
        assert_eq!(message.body().len(), kind.body(number).len());
        if !matches!(kind, Loop::Next(_)) {
            message.ack().await.unwrap();
        }
    }
    messages
}

async fn receive_in_style(
    client: stomp_tokio::Client,
    kind: Loop,
    style: Style,
    count: usize,
) -> Connection {
    let messages = subscribe(&client, kind).await;
    match style {
        Style::Spawned => Box::new(tokio::spawn(receive(messages, kind, 0..count)).await.unwrap()),
        Style::Two => {
            let others = subscribe(&client, kind).await;
            let even = tokio::spawn(receive(messages, kind, (0..count).step_by(2)));
            let odd = tokio::spawn(receive(others, kind, (1..count).step_by(2)));
            Box::new((even.await.unwrap(), odd.await.unwrap()))
        }
        Style::Idle => {
            let mut idle = subscribe(&client, kind).await;
            tokio::spawn(async move { idle.recv().await });
            Box::new(receive(messages, kind, 0..count).await)
        }
        _ => Box::new(receive(messages, kind, 0..count).await),
    }
}

async fn ours(address: &str, kind: Loop, style: Style, count: usize) -> Connection {
    let client = connect_ours(address, style).await;
    let send = || client.send(QUEUE).body(BODY.to_vec());
    match kind {
        Loop::Next(_) | Loop::Queue(..) | Loop::Ack(_) => {
            return receive_in_style(client, kind, style, count).await;
        }
        Loop::Worker(_, concurrency) => {
            let (handled, done) = (Cell::new(0), Notify::new());
            let handler = async |job: &stomp_tokio::Message| {
                assert_eq!(job.body().len(), kind.body(handled.get()).len());
                handled.set(handled.get() + 1);
                if handled.get() == count {
                    done.notify_one();
                }
                Ok::<(), Infallible>(())
            };
            let worker = client.subscribe(QUEUE).worker().concurrency(concurrency);
            worker.until(done.notified()).run(handler).await.unwrap();
        }
        Loop::NoReceipt => {
            for _ in 0..count {
                send().no_receipt().await.unwrap();
            }
        }
        Loop::Confirmed | Loop::OneByOne => {
            let send = async |_| send().await.unwrap();
            stream::iter(0..count).for_each_concurrent(kind.window(), send).await;
        }
        Loop::Start => {
            let mut receipts = VecDeque::new();
            for _ in 0..count {
                receipts.push_back(send().start().await);
                if receipts.len() == WINDOW {
                    receipts.pop_front().unwrap().await.unwrap();
                }
            }
            for receipt in receipts {
                receipt.await.unwrap();
            }
        }
    }
    Box::new(client)
}

async fn iridium(address: &str, kind: Loop, count: usize) -> Connection {
    use iridium_stomp::{AckMode, Frame};
    const TIMEOUT: Duration = Duration::from_secs(60);

    let client = iridium_stomp::Connection::connect(address, LOGIN, LOGIN, "0,0").await.unwrap();
    let frame = || {
        Frame::new("SEND").header("destination", QUEUE).header("persistent", "true").set_body(BODY)
    };
    match kind {
        Loop::Queue(..) | Loop::Worker(..) => {
            unreachable!("only stomp-tokio's `Client` has this mode")
        }
        Loop::Next(_) | Loop::Ack(_) => {
            let mode = if matches!(kind, Loop::Ack(_)) {
                AckMode::ClientIndividual
            } else {
                AckMode::Auto
            };
            // It does not stop reading, and by default ends a subscription that is 1,024 behind.
            let options = iridium_stomp::SubscriptionOptions::new().overflow_limit(count);
            let mut messages = client.subscribe_with_options(QUEUE, mode, options).await.unwrap();
            for number in 0..count {
                let message = messages.next().await.unwrap();
                assert_eq!(message.body.len(), kind.body(number).len());
                if matches!(kind, Loop::Ack(_)) {
                    messages.ack_frame(&message).await.unwrap();
                }
            }
            return Box::new((client, messages));
        }
        Loop::NoReceipt => {
            for _ in 0..count {
                client.send_frame(frame()).await.unwrap();
            }
        }
        Loop::Confirmed | Loop::OneByOne => {
            let send = async |_| client.send_frame_confirmed(frame(), TIMEOUT).await.unwrap();
            stream::iter(0..count).for_each_concurrent(kind.window(), send).await;
        }
        Loop::Start => {
            let mut receipts = VecDeque::new();
            for _ in 0..count {
                receipts.push_back(client.send_frame_with_receipt(frame()).await.unwrap());
                if receipts.len() == WINDOW {
                    receipts.pop_front().unwrap().wait(TIMEOUT).await.unwrap();
                }
            }
            for receipt in receipts {
                receipt.wait(TIMEOUT).await.unwrap();
            }
        }
    }
    Box::new(client)
}

async fn async_stomp(
    mut client: ClientTransport,
    kind: Loop,
    style: Style,
    count: usize,
) -> ClientTransport {
    match kind {
        Loop::Queue(..) | Loop::Worker(..) => {
            unreachable!("only stomp-tokio's `Client` has this mode")
        }
        Loop::Next(_) | Loop::Ack(_) => {
            let ack =
                (matches!(kind, Loop::Ack(_))).then_some(async_stomp::AckMode::ClientIndividual);
            for id in 1..=style.subscriptions() {
                let id = id.to_string();
                let request = ToServer::Subscribe { destination: QUEUE.into(), id, ack };
                client.send(request.into()).await.unwrap();
            }
            for number in 0..count {
                let next = match client.next().now_or_never() {
                    Some(next) => next,
                    None => {
                        // The broker may be waiting for the ACKs that were batched.
                        client.flush().await.unwrap();
                        client.next().await
                    }
                };
                let message = next.unwrap().unwrap().content;
                let FromServer::Message { ack: id, body: Some(body), .. } = message else {
                    panic!("expected a MESSAGE");
                };
                assert_eq!(body.len(), kind.body(number).len());
                if matches!(kind, Loop::Ack(_)) {
                    let id = id.unwrap();
                    client.feed(ToServer::Ack { id, transaction: None }.into()).await.unwrap();
                }
                if style == Style::Unbatched {
                    client.flush().await.unwrap();
                }
            }
        }
        Loop::NoReceipt => {
            for _ in 0..count {
                client.feed(send_frame(None)).await.unwrap();
                if style == Style::Unbatched {
                    client.flush().await.unwrap();
                }
            }
        }
        // It is a stream of frames without a task. So this loop batches the writes, and only counts
        // the receipts.
        Loop::Confirmed | Loop::Start | Loop::OneByOne => {
            let (mut sent, mut confirmed) = (0, 0);
            while confirmed < count {
                while sent < count.min(confirmed + kind.window()) {
                    client.feed(send_frame(Some(sent))).await.unwrap();
                    sent += 1;
                }
                client.flush().await.unwrap();
                let mut next = Some(client.next().await);
                while let Some(frame) = next {
                    assert_matches!(frame.unwrap().unwrap().content, FromServer::Receipt { .. });
                    confirmed += 1;
                    next = client.next().now_or_never();
                }
            }
        }
    }
    client.flush().await.unwrap();
    client
}

/// Does what `stomp_tokio::Client` does for a confirmed send: concurrent callers pass their
/// messages to a task, which batches the writes and answers each caller.
async fn async_stomp_with_results(address: &str, count: usize) -> Connection {
    let mut client = connect_async_stomp(address).await;
    let (calls, mut queue) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let (mut pending, mut batch) = (HashMap::<usize, oneshot::Sender<()>>::new(), Vec::new());
        loop {
            tokio::select! {
                taken = queue.recv_many(&mut batch, WINDOW) => {
                    if taken == 0 {
                        return;
                    }
                    for (number, frame, reply) in batch.drain(..) {
                        pending.insert(number, reply);
                        client.feed(frame).await.unwrap();
                    }
                    client.flush().await.unwrap();
                }
                mut next = client.next().map(Some) => while let Some(frame) = next {
                    let FromServer::Receipt { receipt_id } = frame.unwrap().unwrap().content else {
                        panic!("expected a RECEIPT");
                    };
                    pending.remove(&receipt_id.parse().unwrap()).unwrap().send(()).unwrap();
                    next = client.next().now_or_never();
                },
            }
        }
    });
    let send = async |number| {
        let (reply, result) = oneshot::channel();
        calls.send((number, send_frame(Some(number)), reply)).unwrap();
        // As in stomp-tokio, ready results are not held back by tokio's cooperative budget.
        tokio::task::unconstrained(result).await.unwrap();
    };
    stream::iter(0..count).for_each_concurrent(WINDOW, send).await;
    Box::new(calls)
}

async fn connect_async_stomp(address: &str) -> ClientTransport {
    let connector = async_stomp::client::Connector::builder().server(address).virtualhost("/");
    connector.login(LOGIN.to_owned()).passcode(LOGIN.to_owned()).connect().await.unwrap()
}

fn send_frame(receipt: Option<usize>) -> Message<ToServer> {
    // `stomp_tokio::Client` adds this header by itself.
    let mut headers = vec![("persistent".to_owned(), "true".to_owned())];
    headers.extend(receipt.map(|number| ("receipt".to_owned(), number.to_string())));
    let (destination, body) = (QUEUE.to_owned(), Some(BODY.to_vec()));
    ToServer::Send { destination, transaction: None, headers: Some(headers), body }.into()
}
