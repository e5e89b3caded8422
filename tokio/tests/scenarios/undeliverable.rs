//! A message that ends each session without an ERROR, and a sender that repeats it after `TimedOut`.
//!
//! The client counts the sessions that are lost while such a message, the suspect, is pending. From
//! five, it reports a timeout as `Unknown`, so that the sender stops repeating the message.

use core::assert_matches;
use core::time::Duration;

use stomp_tokio::{Backoff, Client, Config, Error, Message, Resend, SendError};
use tokio::time::{Instant, sleep, timeout};

use crate::peer::{Connection, Peer, config, run_until_idle, secs, start};
use crate::relay::{DEAD_ADDRESS, POISON, Relay};

const ROUND_TRIP: Duration = Duration::from_millis(2);
const UNKNOWN: Result<(), SendError> = Err(SendError::Unknown { received: false });
const TIMED_OUT: Result<(), SendError> = Err(SendError::TimedOut);
const SHUTDOWN: &str = "ERROR\nmessage:broker is shutting down\n\n\0";

/// Runs a worker that answers its jobs through a second client, and repeats an answer that times out.
async fn work(config: Config) {
    let consumer = config.clone().connect().await.unwrap();
    let producer = config.resend(Resend::AtLeastOnce).connect().await.unwrap();
    let answer = async |job: &Message| {
        let destination = job.header("reply-to").unwrap_or("/queue/results".into());
        loop {
            let result = producer.send(&*destination).body(job.body().to_ascii_uppercase()).await;
            if result != TIMED_OUT {
                return result;
            }
        }
    };
    let worker = consumer.subscribe("/queue/jobs").worker().dead_letter("/queue/jobs.failed");
    worker.run(answer).await.unwrap();
}

/// Gives that worker jobs whose replies are undeliverable, and then a normal one. Checks that
/// it moves the first to the queue for failures within `limit`, and answers the normal one.
///
/// The worker's publishing client gets no receipt in between, so its back-off then stays at the
/// maximum. Each further job can take 210 s, and the normal one waits for a reconnect.
async fn assert_worker_skips(jobs: usize, limit: Duration, configure: impl Fn(Config) -> Config) {
    for seed in 0..stomp_test::quick_or_full(4, 20) {
        // The jitter of the back-off comes from the thread's generator.
        fastrand::seed(seed);
        let relay = Relay::new(ROUND_TRIP);
        let requester = relay.broker.config().connect().await.unwrap();
        let mut failed = requester.subscribe("/queue/jobs.failed").ack_on_take().await.unwrap();
        let mut results = requester.subscribe("/queue/results").await.unwrap();
        for _ in 0..jobs {
            requester.send("/queue/jobs").header("reply-to", POISON).await.unwrap();
        }
        requester.send("/queue/jobs").body("last").await.unwrap();

        let worker = tokio::spawn(work(configure(relay.config())));
        for job in 0..jobs {
            let limit = if job == 0 { limit } else { limit.max(secs(210)) };
            let moved = timeout(limit, failed.recv()).await;
            assert_matches!(moved, Ok(Ok(_)), "seed {seed}, job {job}");
        }
        assert_eq!(timeout(secs(60), results.recv()).await.unwrap().unwrap().body(), "LAST");
        assert!(!worker.is_finished());
        worker.abort();
    }
}

fn longest_backoff(config: Config) -> Config {
    config.backoff(Backoff { first: Backoff::default().longest, ..Backoff::default() })
}

fn dead_address(config: Config) -> Config {
    config.or(DEAD_ADDRESS.parse().unwrap())
}

#[tokio::test(start_paused = true)]
async fn worker_skips_five_undeliverable_replies_and_the_first_in_a_minute() {
    assert_worker_skips(5, secs(60), |config| config).await;
}

#[tokio::test(start_paused = true)]
async fn worker_skips_undeliverable_replies_with_the_back_off_at_its_maximum() {
    assert_worker_skips(2, secs(210), longest_backoff).await;
}

#[tokio::test(start_paused = true)]
async fn worker_skips_undeliverable_replies_with_a_dead_address() {
    assert_worker_skips(2, secs(60 + 60), dead_address).await;
    assert_worker_skips(2, secs(210 + 60), |config| dead_address(longest_backoff(config))).await;
}

#[tokio::test(start_paused = true)]
async fn worker_delivers_its_result_after_a_few_cuts_and_a_long_outage() {
    for cuts in 1..=3 {
        let relay = Relay::new(ROUND_TRIP);
        let worker = tokio::spawn(work(relay.config()));
        sleep(secs(1)).await;
        relay.cut_after(&vec![0; cuts]);
        relay.broker.put("/queue/jobs", "job");
        while !relay.cuts().is_empty() {
            run_until_idle().await;
        }
        relay.broker.stop();
        sleep(secs(3600)).await;
        relay.broker.start();
        sleep(secs(60)).await;

        let broker = &relay.broker;
        assert_eq!(broker.waiting("/queue/jobs") + broker.unacknowledged("/queue/jobs"), 0);
        assert!(broker.waiting("/queue/results") > cuts, "{cuts} cuts");
        assert_eq!(broker.waiting("/queue/jobs.failed"), 0, "{cuts} cuts");
        assert!(!worker.is_finished());
    }
}

/// A client that reconnects at once, and its broker.
struct Script {
    client: Client,
    peer: Peer,
    connection: Connection,
}

impl Script {
    async fn start() -> Self {
        let backoff = Backoff { longest: Backoff::default().first, ..Backoff::default() };
        let config = config().resend(Resend::AtLeastOnce).receipt_timeout(secs(30));
        let (client, peer, mut connection) = start(config.backoff(backoff)).await;
        // Without any receipt, a timeout would be `NoReceipt`.
        connection.confirm_call(client.send("/first")).await.0.unwrap();
        Self { client, peer, connection }
    }

    /// Ends the session after writing `last_frame`, and accepts the next one.
    async fn reconnect(&mut self, last_frame: &str) {
        self.connection.read_available().await;
        self.connection.write(last_frame).await;
        self.connection.close().await;
        self.connection = self.peer.accept().await;
    }

    /// Sends a message, ends `cuts` sessions without an ERROR, and never confirms the message.
    async fn send_and_cut(&mut self, cuts: usize) -> Result<(), SendError> {
        let receipt = self.client.send("/a").start().await;
        for _ in 0..cuts {
            self.reconnect("").await;
        }
        let result = receipt.await;
        self.connection.read_available().await;
        result
    }
}

#[tokio::test(start_paused = true)]
async fn timeout_of_the_suspect_is_unknown_from_five_lost_sessions() {
    for cuts in 0..=10 {
        let mut script = Script::start().await;
        let start = Instant::now();
        let expected = if cuts < 5 { TIMED_OUT } else { UNKNOWN };
        assert_eq!(script.send_and_cut(cuts).await, expected, "{cuts} cuts");
        assert_eq!(start.elapsed() < secs(30), cuts == 10, "{cuts} cuts");
    }
}

#[tokio::test(start_paused = true)]
async fn timeout_during_an_outage_is_unknown_from_five_lost_sessions() {
    for cuts in 1..=6 {
        let mut script = Script::start().await;
        let receipt = script.client.send("/a").start().await;
        for _ in 1..cuts {
            script.reconnect("").await;
        }
        script.connection.frame().await;
        let Script { client, peer, connection } = script;
        drop((peer, connection));
        assert_eq!(receipt.await, if cuts < 5 { TIMED_OUT } else { UNKNOWN }, "{cuts} cuts");
        assert_eq!(client.send("/a").await, TIMED_OUT);
    }
}

#[tokio::test(start_paused = true)]
async fn lost_session_count_survives_timeouts_and_restarts_after_unknown() {
    let mut script = Script::start().await;
    for _ in 0..2 {
        for _ in 0..4 {
            assert_eq!(script.send_and_cut(1).await, TIMED_OUT);
        }
        assert_eq!(script.send_and_cut(1).await, UNKNOWN);
    }
    assert_eq!(script.send_and_cut(10).await, UNKNOWN);
    assert_eq!(script.send_and_cut(4).await, TIMED_OUT);
}

#[tokio::test(start_paused = true)]
async fn lost_session_count_restarts_when_a_message_is_confirmed() {
    let mut script = Script::start().await;
    assert_eq!(script.send_and_cut(4).await, TIMED_OUT);
    script.connection.confirm_call(script.client.send("/b")).await.0.unwrap();
    assert_eq!(script.send_and_cut(4).await, TIMED_OUT);
}

#[tokio::test(start_paused = true)]
async fn lost_session_count_continues_when_only_a_subscription_is_confirmed() {
    let mut script = Script::start().await;
    let _jobs = script.connection.confirm_subscribe(script.client.subscribe("/jobs")).await;
    let receipt = script.client.send("/a").start().await;
    for _ in 0..5 {
        script.reconnect("").await;
        assert!(script.connection.confirm().await.starts_with("SUBSCRIBE"));
    }
    assert_eq!(receipt.await, UNKNOWN);
}

#[tokio::test(start_paused = true)]
async fn lost_session_count_restarts_when_a_session_ends_without_a_suspect() {
    let mut script = Script::start().await;
    assert_eq!(script.send_and_cut(4).await, TIMED_OUT);
    script.reconnect("").await;
    assert_eq!(script.send_and_cut(4).await, TIMED_OUT);
}

#[tokio::test(start_paused = true)]
async fn lost_session_count_restarts_when_a_session_ends_with_an_error() {
    let mut script = Script::start().await;
    let receipt = script.client.send("/a").start().await;
    for last_frame in ["", "", "", "", SHUTDOWN, "", "", "", ""] {
        script.reconnect(last_frame).await;
    }
    assert_eq!(receipt.await, TIMED_OUT);
}

#[tokio::test(start_paused = true)]
async fn calls_after_the_suspect_still_time_out() {
    let mut script = Script::start().await;
    assert_eq!(script.send_and_cut(4).await, TIMED_OUT);
    let client = script.client.clone();
    let suspect = client.send("/suspect").start().await;
    let (subscribed, next, ()) = tokio::join!(
        client.subscribe("/jobs").into_future(),
        client.send("/next").into_future(),
        script.reconnect("")
    );
    assert_eq!(suspect.await, UNKNOWN);
    assert_eq!(next, TIMED_OUT);
    assert_eq!(subscribed.unwrap_err(), Error::TimedOut);
}
