//! Headers that configure a queue or a binding are applied or refused, and never lose a message silently.

use core::time::Duration;

use stomp_broker::Config;
use stomp_broker::backend::MemoryLimits;

use crate::support::{TestBroker, Wire, header, start, start_in_memory};

const TO_B: &str = "x-dead-letter-exchange:\nx-dead-letter-routing-key:b";

/// Returns a worker that holds a job from `/queue/a`, and the start of the NACK that rejects it.
async fn worker_with_job(broker: &TestBroker, arguments: &str) -> (Wire, String) {
    let mut worker = broker.session().await;
    let queue = format!("destination:/queue/a\n{arguments}");
    worker.request(&format!("SEND\n{queue}\nmine:1\nreceipt:r\n\njob\0")).await;
    worker.send(&format!("SUBSCRIBE\nid:0\n{queue}\nack:client-individual\n\n\0")).await;
    let job = worker.receive().await;
    (worker, format!("NACK\nid:{}\nrequeue:false\n", header(&job, "ack").unwrap()))
}

#[tokio::test]
async fn rejected_job_becomes_a_dead_letter() {
    let to_topic = "x-dead-letter-exchange:amq.topic";
    for (arguments, destination, is_in_transaction) in
        [(TO_B, "/queue/b", false), (TO_B, "/queue/b", true), (to_topic, "/topic/a", false)]
    {
        let broker = start().await;
        let mut reader = broker.subscribed_session(destination).await;
        let (mut worker, nack) = worker_with_job(&broker, arguments).await;
        let frames = if is_in_transaction {
            format!("BEGIN\ntransaction:t\n\n\0{nack}transaction:t\n\n\0COMMIT\ntransaction:t\n")
        } else {
            nack
        };
        worker.request(&format!("{frames}receipt:r\n\n\0")).await;
        let letter = reader.receive().await;
        assert_eq!(header(&letter, "destination"), Some(destination), "{letter}");
        assert!(header(&letter, "mine") == Some("1") && letter.ends_with("\n\njob"), "{letter}");
        assert_eq!(worker.request("DISCONNECT\nreceipt:r\n\n\0").await.len(), 0);
    }
}

#[tokio::test]
async fn job_stays_in_memory_if_its_dead_letter_queue_is_missing_or_full() {
    let max_wait = Duration::from_millis(100);
    let limits = MemoryLimits { max_queue_len: 1, max_wait, ..MemoryLimits::default() };
    for message in ["not_found", "queue is full"] {
        let broker = start_in_memory(Config::default(), limits.clone()).await;
        if message == "queue is full" {
            broker.client().await.send("/queue/b", "fills it").await;
        }
        let (worker, nack) = worker_with_job(&broker, TO_B).await;
        let error = worker.refused(&format!("{nack}\n\0")).await;
        assert_eq!(header(&error, "message"), Some(message), "{error}");
        let mut next = broker.session().await;
        next.send("SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0").await;
        assert!(next.receive().await.ends_with("\n\njob"));
    }
}

#[tokio::test]
async fn dead_letter_route_that_cannot_apply_is_refused() {
    let broker = start().await;
    broker.client().await.send("/queue/a", "declared without a route").await;
    for headers in [format!("/queue/a\n{TO_B}"), "/queue/c\nx-dead-letter-routing-key:b".into()] {
        let subscribe = format!("SUBSCRIBE\nid:0\ndestination:{headers}\n\n\0");
        let error = broker.session().await.refused(&subscribe).await;
        assert_eq!(header(&error, "message"), Some("precondition_failed"), "{error}");
    }
}

#[tokio::test]
async fn memory_refuses_an_argument_that_it_cannot_apply_by_name() {
    let broker = start_in_memory(Config::default(), MemoryLimits::default()).await;
    let subscribe =
        |lines| format!("SUBSCRIBE\nid:0\ndestination:/queue/a\n{lines}\nreceipt:r\n\n\0");
    for line in [
        "x-expires:1",
        "x-max-age:1D",
        "x-max-length:1",
        "x-max-length-bytes:1",
        "x-message-ttl:1",
        "x-queue-type:stream",
        "x-stream-filter:a",
        "x-stream-offset:first",
    ] {
        let error = broker.session().await.refused(&subscribe(line)).await;
        let expected = format!("{} is not supported", line.split_once(':').unwrap().0);
        assert_eq!(header(&error, "message"), Some(&*expected), "{error}");
    }
    let error = broker.session().await.refused(&subscribe("x-dead-letter-exchange:mine")).await;
    assert!(error.contains("no exchange 'mine'"), "{error}");
    let harmless = "x-queue-type:quorum\nx-max-priority:5\nx-priority:1";
    broker.session().await.request(&subscribe(harmless)).await;
}

#[tokio::test]
async fn filter_of_a_headers_exchange_is_refused() {
    let broker = start().await;
    let subscribe =
        "SUBSCRIBE\nid:0\ndestination:/exchange/amq.headers/k\nx-match:all\ncode:1\n\n\0";
    let error = broker.session().await.refused(subscribe).await;
    assert_eq!(header(&error, "message"), Some("x-match is not supported"), "{error}");
}

#[tokio::test]
async fn named_topic_queue_without_auto_delete_outlives_its_session() {
    let broker = start().await;
    let subscribe =
        "SUBSCRIBE\nid:0\ndestination:/topic/a\nx-queue-name:a\nauto-delete:false\nreceipt:r\n\n\0";
    let mut first = broker.session().await;
    first.request(subscribe).await;
    first.request("DISCONNECT\nreceipt:r\n\n\0").await;
    first.expect_end().await;
    broker.client().await.send("/topic/a", "while away").await;
    let mut second = broker.session().await;
    second.request(subscribe).await;
    assert!(second.receive().await.ends_with("\n\nwhile away"));
    second.request("UNSUBSCRIBE\nid:0\ndurable:true\nreceipt:r\n\n\0").await;
}
