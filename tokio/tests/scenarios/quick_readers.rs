//! A quick reader takes nothing away from others: not their wake-ups, their heart-beats, their
//! locks, or their share of the thread.

use core::future::{IntoFuture, ready};
use core::pin::Pin;
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use core::task::{Context, Poll};
use core::time::Duration;
use std::sync::{Arc, Mutex, mpsc};
use std::{io, thread};

use futures_executor::block_on;
use futures_util::FutureExt;
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Client, Config, HeartBeat, Overflow, Subscribe, Subscription};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt, BufReader, DuplexStream};
use tokio::io::{ReadBuf, ReadHalf};
use tokio::runtime::{Builder, Handle, RuntimeFlavor};
use tokio::sync::Semaphore;
use tokio::task::{unconstrained, yield_now};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::batching::block_for;
use crate::peer::{Connection, Peer, config, run_until_idle, secs};

const LARGE: usize = 1_000_000;
const MICROSECOND: Duration = Duration::from_micros(1);

fn message(id: &str, len: usize) -> String {
    let head = format!("subscription:{id}\nmessage-id:1\ndestination:/a\ncontent-length:{len}");
    format!("MESSAGE\n{head}\n\n{}\0", "x".repeat(len))
}

/// Starts a session on a connection that never makes a writer wait.
async fn start(config: Config, headers: &str) -> (Client, Peer, Connection) {
    let (config, mut peer) = Peer::attach_with_buffer(config, 64 << 20);
    let (client, connection) = tokio::join!(config.connect(), peer.accept_as(headers));
    (client.unwrap(), peer, connection)
}

fn auto<'a>(client: &'a Client, id: &str) -> Subscribe<'a> {
    client.subscribe("/a").id(id).ack_mode(AckMode::Auto)
}

/// Moves the clock a little, and lets the connection task run.
async fn run_task(client: &Client) {
    block_for(MICROSECOND);
    client.stats().await.unwrap();
}

/// Takes a large message of the subscription `a` in no time, as a quick reader does.
async fn take_large_message(client: &Client, connection: &mut Connection, a: &mut Subscription) {
    connection.write(&message("a", LARGE)).await;
    a.recv().await.unwrap();
    run_task(client).await;
}

/// Spends one unit of the task's cooperative budget. The oldest supported tokio lacks this function.
async fn consume_budget() {
    drop(Semaphore::new(1).acquire().await);
}

/// Runs a scenario that would block its thread if it hung.
fn with_watchdog(scenario: impl FnOnce() + Send + 'static) {
    let (done, is_done) = mpsc::channel();
    thread::spawn(move || {
        scenario();
        done.send(())
    });
    is_done.recv_timeout(HANG_TIMEOUT).unwrap();
}

/// Calls a function before each read.
struct InspectReader<F>(ReadHalf<DuplexStream>, F);

impl<F: Fn() + Unpin> AsyncRead for InspectReader<F> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.1();
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

/// Returns a client that calls `inspect` before each read, its subscription `a` after one large
/// message, and the broker's end of the connection.
async fn start_with_inspected_reads(
    inspect: impl Fn() + Send + Unpin + 'static,
) -> (Client, Subscription, DuplexStream) {
    let (near, mut far) = tokio::io::duplex(2 * LARGE);
    let (input, output) = tokio::io::split(near);
    let stream = Mutex::new(Some(tokio::io::join(InspectReader(input, inspect), output)));
    let open = move |_| ready(Ok(stream.lock().unwrap().take().unwrap()));
    far.write_all(b"CONNECTED\nversion:1.2\n\n\0").await.unwrap();
    let client = config().receipts(false).connect_with(open).await.unwrap();
    let mut a = auto(&client, "a").await.unwrap();
    far.write_all(message("a", LARGE).as_bytes()).await.unwrap();
    a.recv().await.unwrap();
    run_task(&client).await;
    (client, a, far)
}

#[tokio::test(start_paused = true)]
async fn heart_beats_are_sent_while_a_quick_reader_has_a_backlog() {
    let config = config().heart_beat(HeartBeat { outgoing: 10, incoming: 0 });
    let (client, _peer, mut connection) = start(config, "heart-beat:0,10\n").await;
    let mut a = connection.confirm_subscribe(auto(&client, "a").overflow(Overflow::Buffer)).await;
    connection.write(&message("a", LARGE / 3).repeat(100)).await;
    run_until_idle().await;
    let before = client.stats().await.unwrap().bytes_written;
    for _ in 0..100 {
        a.recv().await.unwrap();
        tokio::time::advance(Duration::from_millis(1)).await;
    }
    let heart_beats = client.stats().await.unwrap().bytes_written - before;
    assert!(heart_beats >= 8, "{heart_beats} heart-beats in 100 ms");
}

/// A synchronous wrapper that is called inside tokio never gets a new budget.
#[tokio::test(start_paused = true)]
async fn reading_spends_no_cooperative_budget_of_the_reader() {
    let (client, _peer, mut connection) = start(config(), "").await;
    let mut a = connection.confirm_subscribe(auto(&client, "a")).await;
    take_large_message(&client, &mut connection, &mut a).await;
    connection.write(&message("a", LARGE).repeat(20)).await;
    while a.recv().now_or_never().is_some() {}
    assert!(consume_budget().now_or_never().is_some());
}

#[tokio::test(start_paused = true)]
async fn single_send_is_written_when_it_returns_whatever_budget_is_left() {
    let (client, _peer, mut connection) = start(config(), "").await;
    let mut a = connection.confirm_subscribe(auto(&client, "a")).await;
    // The budget is 128.
    for spent in 118..=132 {
        run_until_idle().await;
        take_large_message(&client, &mut connection, &mut a).await;
        block_for(MICROSECOND);
        for _ in 0..spent {
            consume_budget().await;
        }
        client.send("/b").no_receipt().await.unwrap();
        let frame = unconstrained(connection.frame()).now_or_never();
        assert!(frame.is_some_and(|frame| frame.starts_with("SEND")), "{spent} spent");
    }
}

#[tokio::test(start_paused = true)]
async fn send_waits_for_few_polls_of_busy_tasks() {
    let (client, _peer, _connection) = start(config(), "").await;
    let polls = Arc::new(AtomicUsize::new(0));
    // Two stages of a pipeline pass an item back and forth.
    let (to_first, at_first) = tokio::sync::mpsc::channel(1);
    let (to_second, at_second) = tokio::sync::mpsc::channel(1);
    to_first.send(()).await.unwrap();
    for (mut input, output) in [(at_first, to_second), (at_second, to_first)] {
        let polls = Arc::clone(&polls);
        tokio::spawn(async move {
            while input.recv().await.is_some() {
                block_for(Duration::from_micros(500));
                polls.fetch_add(1, Relaxed);
                output.send(()).await.unwrap();
            }
        });
    }
    let sender = tokio::spawn(async move {
        for _ in 0..100 {
            client.send("/b").no_receipt().await.unwrap();
        }
        polls.load(Relaxed) / 100
    });
    let polls = sender.await.unwrap();
    assert!(polls <= 15, "{polls} polls for each send");
}

#[test]
fn synchronous_wrapper_works_inside_a_tokio_task() {
    with_watchdog(|| {
        // Without a runtime here, the client runs on the background one.
        let client = block_on(Broker::new().config().connect()).unwrap();
        let runtime = Builder::new_current_thread().build().unwrap();
        let task = runtime.spawn(async move {
            // That is more calls of each kind than one cooperative budget allows.
            for _ in 0..200 {
                block_on(client.send("/topic/a").no_receipt().into_future()).unwrap();
                block_on(client.send("/topic/a").into_future()).unwrap();
                block_on(client.flush()).unwrap();
                // The pause keeps the calls from forming a burst.
                thread::sleep(Duration::from_millis(1));
            }
        });
        runtime.block_on(task).unwrap();
    });
}

#[test]
fn reader_may_poll_under_a_lock_that_headers_from_takes() {
    with_watchdog(|| {
        let broker = Broker::new();
        let client = block_on(broker.config().connect()).unwrap();
        let offset = Arc::new(Mutex::new(0));
        let last = Arc::clone(&offset);
        let (entered, has_entered) = mpsc::channel();
        let request =
            client.subscribe("/topic/a").ack_mode(AckMode::Auto).headers_from(move || {
                entered.send(()).unwrap();
                vec![("x-offset".into(), last.lock().unwrap().to_string())]
            });
        let mut feed = block_on(request.into_future()).unwrap();
        broker.put("/topic/a", vec![b'x'; LARGE]);
        block_on(feed.recv()).unwrap();
        has_entered.try_iter().for_each(drop);

        let guard = offset.lock().unwrap();
        broker.cut();
        while has_entered.try_recv().is_err() {
            assert!(feed.recv().now_or_never().is_none());
            thread::yield_now();
        }
        // The connection task now waits for the guard.
        assert!(feed.recv().now_or_never().is_none());
        drop(guard);
        block_on(client.send("/topic/a").into_future()).unwrap();
        block_on(feed.recv()).unwrap();
    });
}

#[tokio::test(start_paused = true)]
async fn message_between_the_polls_of_two_subscriptions_wakes_their_task() {
    let (client, _peer, mut connection) = start(config(), "").await;
    let mut a = connection.confirm_subscribe(auto(&client, "a")).await;
    let mut b = connection.confirm_subscribe(auto(&client, "b")).await;
    take_large_message(&client, &mut connection, &mut a).await;
    let start = Instant::now();
    let write_and_poll = async {
        connection.write(&message("a", 1)).await;
        b.recv().await
    };
    tokio::select! {
        biased;
        message = timeout(secs(1), a.recv()) => assert!(matches!(message, Ok(Ok(_)))),
        _ = write_and_poll => panic!("`b` has no message"),
    }
    assert_eq!(start.elapsed(), Duration::ZERO);
}

/// A timer that the transport starts, as WebSocket does for its pings, would end with another runtime.
#[test]
fn transport_runs_on_the_runtime_of_its_client() {
    let home = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let (runtimes, used_runtimes) = mpsc::channel();
    let record = move || runtimes.send(Handle::current().runtime_flavor()).unwrap();
    let (client, mut a, mut broker) = home.block_on(start_with_inspected_reads(record));

    let short_lived = Builder::new_multi_thread().enable_time().build().unwrap();
    short_lived.block_on(async {
        broker.write_all(message("a", 1).as_bytes()).await.unwrap();
        a.recv().now_or_never();
        client.send("/b").into_future().now_or_never();
    });
    drop(short_lived);
    home.block_on(client.send("/b").into_future()).unwrap();
    assert!(used_runtimes.try_iter().all(|flavor| flavor == RuntimeFlavor::CurrentThread));
}

#[tokio::test(start_paused = true)]
async fn quick_reader_builds_no_backlog_beside_an_idle_subscription() {
    let (client, _peer, mut connection) = start(config(), "").await;
    let mut idle = connection.confirm_subscribe(auto(&client, "idle")).await;
    tokio::spawn(async move { idle.recv().await });
    let mut a = connection.confirm_subscribe(auto(&client, "a")).await;
    let message = message("a", 2000);
    connection.write(&message.repeat(5000)).await;
    for _ in 0..3000 {
        a.recv().await.unwrap();
        block_for(MICROSECOND);
    }
    // Messages beyond the capacity of 64 would be copied.
    let received = client.stats().await.unwrap().bytes_received / message.len() as u64;
    assert!(received < 3000 + 64, "{received} messages were read");
}

/// Yields until `left` returns 0, and fails if that would need the clock to move.
async fn yield_until_none(left: impl Fn() -> usize) {
    for _ in 0..10_000 {
        if left() == 0 {
            return;
        }
        yield_now().await;
    }
    assert_eq!(left(), 0);
}

#[tokio::test(start_paused = true)]
async fn bursts_end_without_a_timer() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    let start = Instant::now();
    for _ in 0..1000 {
        client.send("/queue/a").body(vec![b'x'; 2000]).no_receipt().await.unwrap();
    }
    yield_until_none(|| 1000 - broker.waiting("/queue/a")).await;

    let mut jobs = client.subscribe("/queue/a").prefetch(100).await.unwrap();
    for _ in 0..1000 {
        jobs.recv().await.unwrap().ack().await.unwrap();
        block_for(Duration::from_nanos(1));
    }
    yield_until_none(|| broker.unacknowledged("/queue/a")).await;

    for _ in 0..20 {
        let mut receipts = Vec::new();
        for _ in 0..200 {
            receipts.push(client.send("/topic/b").start().await);
        }
        for receipt in receipts {
            receipt.await.unwrap();
        }
    }
    assert_eq!(start.elapsed(), MICROSECOND);
}

#[tokio::test(start_paused = true)]
async fn quick_sender_keeps_reading_for_a_busy_reader() {
    const COUNT: usize = 5000;
    let (config, mut peer) = Peer::attach_with_buffer(config().receipts(false), 64 << 10);
    let held = Arc::new(AtomicUsize::new(0));
    let echoes_held = Arc::clone(&held);
    // The broker answers each SEND with a message, and holds those that the client does not read.
    tokio::spawn(async move {
        let (input, mut output) = tokio::io::split(peer.stream().await);
        output.write_all(b"CONNECTED\nversion:1.2\n\n\0").await.unwrap();
        let (echoes, mut unwritten) = tokio::sync::mpsc::unbounded_channel();
        let read = async {
            let mut frames = BufReader::new(input).split(0);
            while let Some(frame) = frames.next_segment().await.unwrap() {
                if frame.starts_with(b"SEND") {
                    echoes_held.fetch_add(1, Relaxed);
                    echoes.send(message("a", 2000)).unwrap();
                }
            }
        };
        let write = async {
            while let Some(echo) = unwritten.recv().await {
                output.write_all(echo.as_bytes()).await.unwrap();
                echoes_held.fetch_sub(1, Relaxed);
            }
        };
        tokio::join!(read, write)
    });
    let client = config.connect().await.unwrap();
    let mut a = auto(&client, "a").await.unwrap();
    for _ in 0..COUNT {
        client.send("/a").body(vec![b'x'; 2000]).await.unwrap();
        tokio::time::advance(5 * MICROSECOND).await;
        assert!(held.load(Relaxed) < COUNT / 5, "the client has stopped reading");
    }
    for _ in 0..COUNT {
        a.recv().await.unwrap();
    }
}

/// A broker ends the session if it has to hold too much for a client.
#[tokio::test(start_paused = true)]
async fn quick_reader_that_falls_behind_leaves_no_backlog_with_the_broker() {
    const COUNT: u32 = 40;
    let (_client, mut a, mut broker) = start_with_inspected_reads(|| block_for(MICROSECOND)).await;
    let reader = tokio::spawn(async move {
        for _ in 0..COUNT {
            a.recv().await.unwrap();
            sleep(Duration::from_millis(2)).await;
        }
    });
    let message = message("a", LARGE);
    let start = Instant::now();
    for number in 0..COUNT {
        let due = start + number * Duration::from_millis(1);
        sleep_until(due).await;
        broker.write_all(message.as_bytes()).await.unwrap();
        let delay = due.elapsed();
        assert!(delay < Duration::from_millis(5), "message {number} has waited for {delay:?}");
    }
    reader.await.unwrap();
}
