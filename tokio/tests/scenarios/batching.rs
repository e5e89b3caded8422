//! Calls in a burst share their writes, and have the same results as single calls.

use core::assert_matches;
use core::future::ready;
use core::pin::{Pin, pin};
use core::task::{Context, Poll};
use core::time::Duration;
use std::io;
use std::sync::{Arc, Mutex};

use futures_util::FutureExt;
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::proto::Limits;
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Client, Error, HeartBeat, SendError};
use tokio::io::{AsyncWrite, DuplexStream, WriteHalf};
use tokio::runtime::Builder;
use tokio::task::unconstrained;
use tokio::time::sleep;

use crate::peer::{Peer, config, run_until_idle, secs};

/// Passes the bytes of each write to a function.
pub(crate) struct InspectWriter<F>(pub(crate) WriteHalf<DuplexStream>, pub(crate) F);

impl<F: Fn(&[u8]) + Unpin> AsyncWrite for InspectWriter<F> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let len = core::task::ready!(Pin::new(&mut self.0).poll_write(context, bytes))?;
        self.1(bytes.split_at(len).0);
        Poll::Ready(Ok(len))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

/// The bytes of each write of a client.
#[derive(Clone, Default)]
struct Writes(Arc<Mutex<Vec<String>>>);

impl Writes {
    fn take(&self) -> Vec<String> {
        core::mem::take(&mut self.0.lock().unwrap())
    }
}

/// Connects to a broker that has this many messages in `/queue/jobs`.
async fn recorded(jobs: usize) -> (Client, Writes) {
    recorded_with_body(jobs, "job").await
}

async fn recorded_with_body(jobs: usize, body: &str) -> (Client, Writes) {
    let (broker, writes) = (Broker::new(), Writes::default());
    (0..jobs).for_each(|_| broker.put("/queue/jobs", body.to_owned()));
    let config = broker.config().heart_beat(HeartBeat { outgoing: 1000, incoming: 0 });
    let log = writes.clone();
    let connect = config.connect_with(move |_| {
        let (input, output) = tokio::io::split(broker.open());
        let log = log.clone();
        let record =
            move |bytes: &[u8]| log.0.lock().unwrap().push(String::from_utf8_lossy(bytes).into());
        ready(Ok(tokio::io::join(input, InspectWriter(output, record))))
    });
    (connect.await.unwrap(), writes)
}

/// Lets time pass without yielding, as blocking work does.
pub(crate) fn block_for(duration: Duration) {
    pin!(tokio::time::advance(duration)).now_or_never();
}

async fn burst(client: &Client) {
    for _ in 0..40 {
        client.send("/topic/a").no_receipt().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn bursts_share_writes_and_their_tail_needs_no_flush() {
    for call in ["ack", "no_receipt", "start"] {
        let (client, writes) = recorded(1000).await;
        let mut jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Client).await.unwrap();
        writes.take();
        for _ in 0..1000 {
            match call {
                "ack" => jobs.recv().await.unwrap().ack().await.unwrap(),
                "no_receipt" => client.send("/topic/a").no_receipt().await.unwrap(),
                _ => drop(client.send("/topic/a").start().await),
            }
        }
        run_until_idle().await;
        let writes = writes.take();
        assert_eq!(writes.concat().matches('\0').count(), 1000, "{call}");
        assert!(writes.len() < 60, "{call}: {} writes", writes.len());
    }
}

#[tokio::test(start_paused = true)]
async fn default_mode_writes_a_single_ack_at_once_and_many_together() {
    for (prefetch, expected) in [(1, 1000..1001), (1000, 1..60)] {
        let (client, writes) = recorded(1000).await;
        let mut jobs = client.subscribe("/queue/jobs").prefetch(prefetch).await.unwrap();
        writes.take();
        let start = tokio::time::Instant::now();
        for _ in 0..1000 {
            jobs.recv().await.unwrap().ack().await.unwrap();
        }
        assert_eq!(start.elapsed(), Duration::ZERO, "an ACK waited for a timer");
        run_until_idle().await;
        let writes = writes.take();
        assert_eq!(writes.concat().matches("ACK\n").count(), 1000);
        assert!(expected.contains(&writes.len()), "{prefetch}: {} writes", writes.len());
    }
}

#[tokio::test(start_paused = true)]
async fn ack_outside_a_burst_is_written_before_it_returns() {
    let (client, writes) = recorded(300).await;
    let mut jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Client).await.unwrap();
    burst(&client).await;
    for _ in 0..30 {
        block_for(Duration::from_millis(2));
        for _ in 0..10 {
            jobs.recv().await.unwrap().ack().await.unwrap();
            assert_eq!(writes.take().concat().matches("ACK\n").count(), 1);
        }
    }
}

#[test]
fn tail_of_a_burst_is_written_when_the_runtime_shuts_down() {
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    // The broker has to outlive the client's runtime.
    let (config, mut peer) = Peer::attach(config());
    let mut connection = runtime.block_on(async {
        let (client, connection) = tokio::join!(config.connect(), peer.accept());
        burst(&client.unwrap()).await;
        connection
    });
    drop(runtime);
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        for _ in 0..40 {
            assert!(connection.frame().await.starts_with("SEND"));
        }
    });
}

#[tokio::test(start_paused = true)]
async fn busy_reader_does_not_stop_heart_beats_or_acks() {
    for (acks, len) in [(false, 3), (true, 3), (false, 30_000), (true, 30_000)] {
        let (client, writes) = recorded_with_body(60, &"x".repeat(len)).await;
        let jobs = client.subscribe("/queue/jobs");
        let mut jobs =
            if acks { jobs.ack_on_take() } else { jobs.ack_mode(AckMode::Auto) }.await.unwrap();
        // The large messages are still being read while the reader works.
        if len == 3 {
            run_until_idle().await;
        }
        for _ in 0..5 {
            writes.take();
            for _ in 0..if acks { 2 } else { 12 } {
                jobs.recv().await.unwrap();
                block_for(Duration::from_millis(100));
            }
            assert!(!writes.take().is_empty(), "acks: {acks}, {len} bytes");
        }
    }
}

/// RabbitMQ closes a connection that is read only at the pace of slow jobs.
#[tokio::test(start_paused = true)]
async fn client_reads_ahead_before_a_slow_reader_runs() {
    let head = "MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/queue/jobs";
    let message = format!("{head}\n\n{}\0", "x".repeat(100_000));
    let (config, mut peer) = Peer::attach_with_buffer(config(), 550_000);
    let (client, mut connection) = tokio::join!(config.connect(), peer.accept());
    let client = client.unwrap();
    let mut jobs = connection.confirm_subscribe(client.subscribe("/queue/jobs")).await;
    for _ in 0..3 {
        let mut write_five =
            || (0..5).all(|_| unconstrained(connection.write(&message)).now_or_never().is_some());
        assert!(write_five());
        jobs.recv().await.unwrap();
        assert!(write_five(), "the connection is still full");
        for _ in 1..10 {
            jobs.recv().await.unwrap();
        }
        sleep(secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn calls_in_a_burst_fail_like_single_calls() {
    let broker = Broker::new();
    let limits = Limits { max_outbox_len: 10_000, ..Limits::CLIENT };
    let client = broker.config().limits(limits).receipt_timeout(secs(9)).connect().await.unwrap();
    let send = || client.send("/topic/a").body(vec![b'x'; 1000]).no_receipt();
    let mut jobs = client.subscribe("/queue/a").ack_mode(AckMode::Client).await.unwrap();
    broker.put("/queue/a", "job");
    let job = jobs.recv().await.unwrap();
    broker.cut();
    run_until_idle().await;

    burst(&client).await;
    assert_eq!(job.ack().await, Err(Error::ConnectionLost));
    assert_matches!(send().header("a", "\0").await, Err(SendError::Refused(_)));
    assert_eq!(send().expires(Duration::ZERO).await, Err(SendError::Expired));
    broker.pause();
    let mut last = Ok(());
    for _ in 0..30 {
        last = send().await;
    }
    assert_eq!(last, Err(SendError::TimedOut));
    broker.start();
    burst(&client).await;
    assert_eq!(client.disconnect().now_or_never(), None);
    assert_eq!(send().await, Err(SendError::Closed));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn bursts_of_several_threads_keep_their_order() {
    let broker = Broker::new();
    let client =
        broker.config().connect_timeout(HANG_TIMEOUT).max_pending(20).connect().await.unwrap();
    let tasks = ["/topic/a", "/topic/b", "/topic/c"].map(|topic| {
        let client = client.clone();
        tokio::spawn(async move {
            for number in 0..1000 {
                let send = client.send(topic).body(number.to_string());
                match number % 50 {
                    7 => drop(send.start().await),
                    49 => send.await.unwrap(),
                    _ => send.no_receipt().await.unwrap(),
                }
            }
            topic
        })
    });
    for task in tasks {
        let (topic, mut frames) = (task.await.unwrap(), broker.received());
        frames.retain(|frame| frame.header("destination").unwrap() == topic);
        let bodies = frames.iter().map(|frame| frame.body().clone());
        assert!(bodies.eq((0..1000).map(|number| number.to_string())), "{topic}");
    }
}
