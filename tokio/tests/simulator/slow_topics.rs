//! The heap of a client whose topics deliver faster than they are read. The broker is a script on the
//! same thread, and keeps only one message.
//!
//! `STOMP_TEST_FULL=1` uses the default `max_parked_len`, and `--nocapture` prints the figures.

use core::assert_matches;
use core::future::ready;
use core::time::Duration;
use std::sync::Mutex;

use allocation_counter::measure;
use stomp_tokio::{Client, Config, EndReason, HeartBeat, Subscription};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};

const BODY_LEN: usize = 1000;
const DEFAULT_LIMIT: usize = 64 << 20;
const SMALL_LIMIT: usize = 4 << 20;
/// The heap of a subscription with 64 messages.
const SUBSCRIPTION_LEN: usize = 100 << 10;
/// The heap of a client with a full inbox.
const CLIENT_LEN: usize = 512 << 10;
/// A connection that accepts nothing for this long is not read.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

struct Topics {
    client: Client,
    feeds: Vec<Subscription>,
    connection: DuplexStream,
    /// How many whole messages the broker has written.
    sent: usize,
    /// The unwritten part of the next one.
    rest: Vec<u8>,
}

async fn skip_frame(connection: &mut DuplexStream) {
    while connection.read_u8().await.unwrap() != 0 {}
}

impl Topics {
    async fn subscribe(count: usize, limit: usize) -> Self {
        let (mut connection, client_end) = tokio::io::duplex(16 << 10);
        let client_end = Mutex::new(Some(client_end));
        let config = Config::new("stomp://broker.test".parse().unwrap())
            .heart_beat(HeartBeat::NONE)
            .receipts(false)
            .connector(move |_| ready(Ok(client_end.lock().unwrap().take().unwrap())));
        let (client, ()) = tokio::join!(config.connect(), async {
            skip_frame(&mut connection).await;
            connection.write_all(b"CONNECTED\nversion:1.2\n\n\0").await.unwrap();
        });
        let client = client.unwrap();
        let mut feeds = Vec::new();
        for _ in 0..count {
            let mut feed = client.subscribe("/topic/a");
            if limit != DEFAULT_LIMIT {
                feed = feed.max_parked_len(limit);
            }
            feeds.push(feed.await.unwrap());
            skip_frame(&mut connection).await;
        }
        Self { client, feeds, connection, sent: 0, rest: Vec::new() }
    }

    /// Adds a subscription whose reader waits, and gets no message.
    async fn add_waiting_reader(&self) {
        let mut quiet = self.client.subscribe("/topic/quiet").await.unwrap();
        tokio::spawn(async move { quiet.recv().await });
    }

    /// Returns the next message, which is for the subscriptions in turn.
    fn message(&self) -> Vec<u8> {
        let id = self.sent % self.feeds.len() + 1;
        let head = format!("subscription:{id}\nmessage-id:1\ndestination:/topic/a");
        format!("MESSAGE\n{head}\n\n{}\0", "x".repeat(BODY_LEN)).into_bytes()
    }

    /// Sends messages until the client stops reading.
    async fn flood(&mut self) {
        loop {
            if self.rest.is_empty() {
                self.rest = self.message();
            }
            let Ok(len) = timeout(WRITE_TIMEOUT, self.connection.write(&self.rest)).await else {
                return;
            };
            self.rest.drain(..len.unwrap());
            self.sent += usize::from(self.rest.is_empty());
            assert!(self.sent < 200_000, "the client never stops reading");
        }
    }

    /// Sends messages ahead of the receipt of a SEND, until every subscription has overflowed. That
    /// takes fewer than `limit` bytes for each.
    async fn flood_while_a_send_waits(&mut self, limit: usize) {
        let _receipt = self.client.send("/queue/a").receipt(true).start().await;
        skip_frame(&mut self.connection).await;
        while self.feeds.iter().any(|feed| feed.end_reason().is_none()) {
            assert!(self.sent * BODY_LEN < self.feeds.len() * limit, "the limit has no effect");
            let message = self.message();
            self.connection.write_all(&message).await.unwrap();
            self.sent += 1;
        }
        for feed in &self.feeds {
            assert_matches!(feed.end_reason(), Some(EndReason::Overflow { .. }));
        }
    }

    /// Each reader takes one message a second, for longer than the 5 s after which a reader that takes
    /// none counts as stopped.
    async fn read_slowly(&mut self) {
        for _ in 0..8 {
            self.flood().await;
            for feed in &mut self.feeds {
                feed.recv().await.unwrap();
            }
        }
        assert!(self.feeds.iter().all(|feed| feed.end_reason().is_none()));
    }
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_time().start_paused(true).build().unwrap()
}

/// Returns the most that the heap held, in bytes.
fn peak(count: usize, limit: usize, has_waiting_reader: bool) -> usize {
    let runtime = runtime();
    let heap = measure(|| {
        runtime.block_on(async {
            let mut topics = Topics::subscribe(count, limit).await;
            if has_waiting_reader {
                topics.add_waiting_reader().await;
            }
            topics.read_slowly().await;
        });
    });
    heap.bytes_max.try_into().unwrap()
}

#[test]
fn slow_subscriptions_share_one_bound_on_the_heap() {
    let (limit, most) = stomp_test::quick_or_full((SMALL_LIMIT, 50), (DEFAULT_LIMIT, 1000));
    for has_waiting_reader in [false, true] {
        for count in [1, 10, most] {
            let peak = peak(count, limit, has_waiting_reader);
            println!(
                "{count} subscriptions, waiting reader {has_waiting_reader}: {} KiB",
                peak >> 10
            );
            // Half of the limit is read ahead, and for a waiting reader another half is parked.
            let shared = if has_waiting_reader { limit } else { limit / 2 };
            let bound = CLIENT_LEN + count * SUBSCRIPTION_LEN + shared;
            assert!((limit / 3..bound).contains(&peak), "{peak} bytes, bound {bound}");
        }
    }
}

/// The client cannot pause while a call waits, so each subscription can reach its own limit.
#[expect(clippy::print_stdout, reason = "SECURITY.md quotes these figures")]
fn check_heap_while_a_send_waits(limit: usize) {
    for count in [1, 10] {
        let runtime = runtime();
        let heap = measure(|| {
            runtime.block_on(async {
                Topics::subscribe(count, limit).await.flood_while_a_send_waits(limit).await;
            });
        });
        let peak = usize::try_from(heap.bytes_max).unwrap();
        println!("{count} subscriptions, waiting send: {} KiB", peak >> 10);
        // The limit does not count a queue's spare capacity.
        let bound = CLIENT_LEN + count * (SUBSCRIPTION_LEN + limit + limit / 8);
        assert!((count * limit..bound).contains(&peak), "{peak} bytes, bound {bound}");
    }
}

#[test]
fn waiting_send_lets_each_subscription_reach_a_small_limit() {
    check_heap_while_a_send_waits(SMALL_LIMIT);
}

#[test]
#[ignore = "takes 700 MiB"]
fn waiting_send_lets_each_subscription_reach_the_default_limit() {
    check_heap_while_a_send_waits(DEFAULT_LIMIT);
}

#[test]
fn what_was_read_ahead_is_freed_when_the_reader_has_caught_up() {
    let runtime = runtime();
    let mut topics = runtime.block_on(Topics::subscribe(1, DEFAULT_LIMIT));
    let grown = measure(|| runtime.block_on(topics.flood())).bytes_current;
    let shrunk = measure(|| {
        runtime.block_on(async {
            for _ in 0..topics.sent {
                topics.feeds[0].recv().await.unwrap();
            }
            sleep(Duration::from_secs(1)).await;
        });
    });
    assert!(grown > 20 << 20, "{grown}");
    let kept = grown + shrunk.bytes_current;
    assert!(kept < 96 << 10, "{kept}");
}
