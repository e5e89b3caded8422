//! The connection task and the application do not starve or block each other.

use core::future::{IntoFuture, ready};
use core::pin::Pin;
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use core::task::{Context, Poll};
use core::time::Duration;
use std::io;
use std::sync::{Arc, mpsc};

use futures_util::FutureExt;
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::testing::Broker;
use stomp_tokio::{Client, Overflow, Subscription, SubscriptionStatus};
use tokio::io::{AsyncRead, DuplexStream, ReadBuf, ReadHalf};
use tokio::runtime::Builder;

use crate::peer::{Connection, Peer, config, run_until_idle};

/// Returns CONNECTED, and then heart-beats for [`Flood::READS`] reads. Unlike tokio's own streams,
/// it never makes a task yield.
struct Flood(Arc<AtomicUsize>);

impl Flood {
    const READS: usize = 500;
}

impl AsyncRead for Flood {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.0.fetch_add(1, Relaxed) {
            0 => buffer.put_slice(b"CONNECTED\nversion:1.2\n\n\0"),
            1..Self::READS => buffer.put_slice(&[b'\n'; 4096]),
            _ => return Poll::Pending,
        }
        Poll::Ready(Ok(()))
    }
}

#[tokio::test(start_paused = true)]
async fn task_yields_although_its_transport_is_always_ready() {
    let reads = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&reads);
    let open = move |_| ready(Ok(tokio::io::join(Flood(Arc::clone(&counter)), tokio::io::sink())));
    let _client = config().connect_with(open).await.unwrap();
    let mut previous = 0;
    while previous < Flood::READS {
        let current = reads.load(Relaxed);
        assert!(current - previous < 100, "no yield between reads {previous} and {current}");
        previous = current;
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn reader_with_a_backlog_lets_other_tasks_run() {
    let broker = Broker::new();
    for _ in 0..1000 {
        broker.put("/queue/jobs", "job");
    }
    let client = broker.config().connect().await.unwrap();
    let jobs = client.subscribe("/queue/jobs").ack_mode(stomp_tokio::AckMode::Auto);
    let mut jobs = jobs.capacity(2000).await.unwrap();
    run_until_idle().await;
    for _ in 0..5 {
        let other_task = tokio::spawn(async {});
        for _ in 0..200 {
            jobs.recv().await.unwrap();
        }
        assert!(other_task.is_finished());
    }
}

/// The number of large messages in a backlog.
const BACKLOG: usize = 200;

/// Subscribes, and writes `count` messages with bodies of `len` bytes that the client has yet to read.
async fn subscribe_to_backlog(count: usize, len: usize) -> (Client, Connection, Subscription) {
    let (config, mut peer) = Peer::attach_with_buffer(config(), 64 << 20);
    let (client, mut connection) = tokio::join!(config.connect(), peer.accept());
    let client = client.unwrap();
    let request = client.subscribe("/a").id("s").overflow(Overflow::Buffer);
    let subscription = connection.confirm_subscribe(request).await;
    let head = format!("subscription:s\nmessage-id:1\ndestination:/a\ncontent-length:{len}");
    connection.write(&format!("MESSAGE\n{head}\n\n{}\0", "x".repeat(len)).repeat(count)).await;
    (client, connection, subscription)
}

/// Receives a backlog beside a task that computes for `time` in each of its turns, and returns how
/// many turns that task took.
async fn turns_of_a_neighbour(len: usize, time: Duration) -> usize {
    let (_client, _connection, mut subscription) = subscribe_to_backlog(BACKLOG, len).await;
    let reader = tokio::spawn(async move {
        for _ in 0..BACKLOG {
            subscription.recv().await.unwrap();
        }
    });
    let neighbour = tokio::spawn(async move {
        let mut turns = 0;
        while !reader.is_finished() {
            // This moves the paused clock, and then yields once.
            tokio::time::advance(time).await;
            turns += 1;
        }
        reader.await.unwrap();
        turns
    });
    neighbour.await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn busy_task_does_not_throttle_receiving() {
    for (len, micros) in [(30_000, 500), (30_000, 5000), (30_000, 50_000), (100_000, 5000)] {
        let turns = turns_of_a_neighbour(len, Duration::from_micros(micros)).await;
        assert!(turns < BACKLOG / 2, "{turns} turns of {micros} µs with bodies of {len} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn busy_task_does_not_throttle_receiving_small_messages() {
    let count = 1000;
    let (_client, mut connection, mut subscription) = subscribe_to_backlog(count, 2000).await;
    connection.write("ERROR\nmessage:shutting down\n\n\0").await;
    let mut turns = 0;
    while subscription.status() == SubscriptionStatus::Active {
        while subscription.recv().now_or_never().is_some() {}
        tokio::time::advance(Duration::from_millis(5)).await;
        turns += 1;
    }
    // One read for each turn would take more than 30.
    assert!(turns < 15, "{turns} turns");
}

#[tokio::test(start_paused = true)]
async fn quick_reader_builds_no_backlog() {
    let count = 5000;
    let (_client, _connection, mut subscription) = subscribe_to_backlog(count, 2000).await;
    for _ in 0..count * 2 / 3 {
        subscription.recv().await.unwrap();
    }
    // The connection task cannot run here. A poll that only yields is followed by another.
    let buffered = (0..count).filter_map(|_| subscription.recv().now_or_never()).count();
    assert!(buffered < 64, "{buffered} buffered messages");
}

#[tokio::test(start_paused = true)]
async fn reader_with_a_backlog_does_not_overrun_a_channel() {
    let count = 5000;
    let (_client, _connection, mut subscription) = subscribe_to_backlog(count, 100).await;
    let (sender, mut receiver) = tokio::sync::broadcast::channel(128);
    tokio::spawn(async move {
        while let Ok(message) = subscription.recv().await {
            sender.send(message.body().clone()).unwrap();
        }
    });
    let listener = tokio::spawn(async move {
        for _ in 0..count {
            receiver.recv().await.unwrap();
        }
    });
    listener.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn task_yields_after_each_large_message_while_the_thread_keeps_up() {
    // The allowed time grows with the bytes: 500 µs is too slow for 30 kB, but not for 200 kB.
    for (len, micros) in [(30_000, 0), (30_000, 50), (200_000, 500)] {
        let turns = turns_of_a_neighbour(len, Duration::from_micros(micros)).await;
        assert!(turns > BACKLOG * 3 / 4, "{turns} turns of {micros} µs with bodies of {len} bytes");
    }
}

/// Counts the attempts to read, of which the connection task makes at least one in each turn.
struct CountedReads(ReadHalf<DuplexStream>, Arc<AtomicUsize>);

impl AsyncRead for CountedReads {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.1.fetch_add(1, Relaxed);
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

#[tokio::test(start_paused = true)]
async fn paused_task_is_not_woken_for_each_small_message() {
    let broker = Broker::new();
    for _ in 0..300 {
        broker.put("/queue/jobs", "job");
    }
    let reads = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&reads);
    let connect = broker.config().connect_with(move |_| {
        let (input, output) = tokio::io::split(broker.open());
        ready(Ok(tokio::io::join(CountedReads(input, Arc::clone(&counter)), output)))
    });
    let client = connect.await.unwrap();
    let jobs = client.subscribe("/queue/jobs").ack_mode(stomp_tokio::AckMode::Auto);
    let mut jobs = jobs.capacity(64).await.unwrap();
    run_until_idle().await;
    reads.store(0, Relaxed);
    for _ in 0..300 {
        jobs.recv().await.unwrap();
        run_until_idle().await;
    }
    assert!(reads.load(Relaxed) < 30, "{reads:?} reads");
}

#[test]
fn callback_on_the_connection_task_can_call_the_client() {
    let scenario = async {
        let broker = Broker::new();
        let client = broker.config().connect().await.unwrap();
        let sender = client.clone();
        let request = client.subscribe("/queue/jobs").headers_from(move || {
            sender.send("/queue/log").no_receipt().into_future().now_or_never();
            Vec::new()
        });
        let _jobs = request.await.unwrap();
        run_until_idle().await;
        broker.waiting("/queue/log")
    };
    // A deadlock blocks the runtime's thread, so the timeout needs another one.
    let (done, result) = mpsc::channel();
    std::thread::spawn(move || {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        done.send(runtime.unwrap().block_on(scenario))
    });
    assert_eq!(result.recv_timeout(HANG_TIMEOUT), Ok(1));
}
