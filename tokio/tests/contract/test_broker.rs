//! The test broker itself: it refuses what real brokers refuse, and it simulates outages.

use core::assert_matches;
use core::time::Duration;
use std::io::ErrorKind;

use stomp_tokio::proto::Version;
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, ConnectError, HeartBeat, SendError};
use tokio::io::AsyncReadExt;
use tokio::time::sleep;

use crate::fixture::{Fixture, QUIET, ensure, ensure_no_message, ensure_one_session, fill};
use crate::raw::RawSession;
use crate::runner::{run_only, run_over_tcp};
use crate::server::Server::{self, ActiveMq, RabbitMq, StompBroker, Testing};

const QUEUE: &str = "/queue/a";

#[derive(Clone, Copy, Debug)]
enum BadAck {
    Repeated,
    Covered,
    Late,
}

impl BadAck {
    const ALL: [Self; 3] = [Self::Repeated, Self::Covered, Self::Late];

    /// Uses raw frames, because the client never writes such an ACK. The queue needs two messages.
    async fn is_refused(self, f: &Fixture) -> bool {
        let mut session = RawSession::connect(f, Version::V1_2).await;
        session.write(&format!("SUBSCRIBE\nid:1\ndestination:{}\nack:client", f.queue), "").await;
        let [first, second] = [session.next_job().await, session.next_job().await];
        let before = match self {
            Self::Repeated => format!("ACK\n{first}"),
            Self::Covered => format!("ACK\n{second}"),
            Self::Late => "UNSUBSCRIBE\nid:1".to_owned(),
        };
        session.confirm(&before).await;

        // RabbitMQ confirms an ACK before it checks it, so ask for the receipt of a later SEND.
        session
            .write(&format!("ACK\n{first}\n\n\0SEND\ndestination:{}\nreceipt:2", f.results), "")
            .await;
        session.wait_for(|_| true).await.is_none_or(|frame| !frame.starts_with("RECEIPT"))
    }
}

#[test]
fn strict_and_real_brokers_refuse_bad_acks() {
    for ack in BadAck::ALL {
        let servers: &[_] = match ack {
            // ActiveMQ ignores a late ACK, and delivers the message again.
            BadAck::Late => &[Testing, RabbitMq],
            _ => &[Testing, RabbitMq, ActiveMq],
        };
        run_over_tcp(servers, async |f| {
            fill(&f.client().await, &f.queue, 0..2).await;
            ensure(ack.is_refused(f).await, "the ACK was accepted", ack)
        });
    }
}

#[test]
fn strict_and_real_brokers_allow_many_transactions() {
    run_only(&[Testing, RabbitMq, ActiveMq], async |f| {
        let (client, mut open) = (f.client().await, Vec::new());
        for _ in 0..32 {
            open.push(client.begin().await.unwrap());
        }
        for (number, transaction) in open.into_iter().enumerate() {
            transaction.send(&f.queue).body(number.to_string()).await.unwrap();
            transaction.commit().await.unwrap();
        }
        f.disconnect_and_expect(&client, 0..32).await
    });
}

/// The servers that read `expiration`.
const EXPIRING: [Server; 3] = [Testing, RabbitMq, StompBroker];

#[test]
fn message_expires_in_its_queue_and_after_a_nack() {
    run_over_tcp(&EXPIRING, async |f| {
        let mut session = RawSession::connect(f, Version::V1_2).await;
        let send = |millis| format!("SEND\ndestination:{}\nexpiration:{millis}", f.queue);
        session.confirm(&send(0)).await;
        session.confirm(&send(20)).await;
        sleep(QUIET).await;
        let one_at_a_time = "ack:client-individual\nprefetch-count:1";
        session
            .confirm(&format!("SUBSCRIBE\nid:s\ndestination:{}\n{one_at_a_time}", f.queue))
            .await;
        ensure(session.unread.is_empty(), "an expired message arrived", &session.unread)?;

        // Only a consumer that waits gets a message without any time to live.
        session.write(&send(0), "awaited").await;
        let job = session.next_job().await;
        session.request(&send(0), "while busy").await;
        session.request(&send(3_600_000), "fresh").await;
        sleep(QUIET).await;
        session.write(&format!("NACK\n{job}"), "").await;
        let body = session.next_body().await;
        ensure(body == "fresh", "an expired message arrived", body)
    });
}

#[test]
fn invalid_expiration_is_refused() {
    run_over_tcp(&EXPIRING, async |f| {
        for value in ["x", "-1", "315360000001"] {
            let mut session = RawSession::connect(f, Version::V1_2).await;
            session.write(&format!("SEND\ndestination:{}\nexpiration:{value}", f.queue), "").await;
            session.expect_error(&format!("invalid expiration '{value}'")).await;
        }
        Ok(())
    });
}

#[tokio::test(start_paused = true)]
async fn message_expires_on_the_paused_clock_counted_from_its_commit() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    let transaction = client.begin().await.unwrap();
    transaction.send(QUEUE).header("expiration", "60000").await.unwrap();
    sleep(Duration::from_secs(100)).await;
    transaction.commit().await.unwrap();
    for (wait, expected) in [(59, 1), (1, 0)] {
        sleep(Duration::from_secs(wait)).await;
        assert_eq!(broker.waiting(QUEUE), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn every_constructor_gives_a_broker_that_matches_wildcards() {
    for (pattern, topic, matches) in [
        ("a.*", "a.b", true),
        ("a.*", "a", false),
        ("a.*", "a.b.c", false),
        ("a*", "ab", false),
        ("a.#", "a", true),
        ("a.#", "b.a", false),
        ("a.>", "a.b.c", true),
        ("#.b.*", "b.b.b.c", true),
        ("#.b", "b.c", false),
    ] {
        for broker in [Broker::new(), Broker::default(), Broker::new()] {
            let client = broker.config().connect().await.unwrap();
            let mut messages = client.subscribe(format!("/topic/{pattern}")).await.unwrap();
            broker.put(&format!("/topic/{topic}"), "0");
            assert_eq!(
                ensure_no_message(&mut messages).await.is_err(),
                matches,
                "{pattern} {topic}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn temporary_queue_is_deleted_with_its_connection() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    let mut requests = client.subscribe(QUEUE).await.unwrap();
    client.send(QUEUE).header("reply-to", "/temp-queue/a").await.unwrap();
    let request = requests.recv().await.unwrap();
    for expected in [1, 0] {
        request.reply().unwrap().await.unwrap();
        assert_eq!(broker.waiting(&request.header("reply-to").unwrap()), expected);
        broker.cut();
        sleep(QUIET).await;
    }
}

#[tokio::test(start_paused = true)]
async fn paused_broker_continues_where_it_stopped() {
    let broker = Broker::new();
    // Only the client sends heart-beats. Those that arrive during the pause must count.
    let heart_beat = HeartBeat { incoming: HeartBeat::NONE.incoming, ..HeartBeat::every(QUIET) };
    let client = broker.config().heart_beat(heart_beat).connect().await.unwrap();
    let mut messages = client.subscribe(QUEUE).await.unwrap();
    broker.pause();
    broker.put(QUEUE, "0");
    let receipt = client.send(QUEUE).body("1").start().await;
    sleep(Duration::from_secs(60)).await;
    assert_eq!((broker.waiting(QUEUE), broker.received().len()), (1, 0));
    broker.start();
    receipt.await.unwrap();
    assert_eq!(messages.recv().await.unwrap().body(), "0");
    ensure_one_session(&client).unwrap();
}

#[tokio::test(start_paused = true)]
async fn cut_works_while_paused() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    broker.pause();
    let receipt = client.send(QUEUE).start().await;
    sleep(QUIET).await;
    broker.cut();
    assert_eq!(receipt.await, Err(SendError::Unknown { received: false }));
    assert_matches!(broker.config().connect().await, Err(ConnectError::TimedOut));
    assert_eq!(broker.waiting(QUEUE), 0);
}

#[tokio::test(start_paused = true)]
async fn stopped_broker_refuses_connections_and_keeps_messages() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    let mut jobs = client.subscribe(QUEUE).ack_mode(AckMode::ClientIndividual).await.unwrap();
    let counts = || (broker.waiting(QUEUE), broker.unacknowledged(QUEUE));
    broker.put(QUEUE, "0");
    jobs.recv().await.unwrap();
    assert_eq!(counts(), (0, 1));

    broker.stop();
    sleep(Duration::from_secs(60)).await;
    assert_eq!(counts(), (1, 0));
    let result = broker.config().connect().await;
    assert_matches!(
        result,
        Err(ConnectError::Io(error)) if error.kind() == ErrorKind::ConnectionRefused
    );
    assert_eq!(broker.open().read(&mut [0]).await.unwrap(), 0);

    broker.start();
    jobs.recv().await.unwrap().ack().await.unwrap();
    client.disconnect().await;
    assert_eq!(counts(), (0, 0));
}
