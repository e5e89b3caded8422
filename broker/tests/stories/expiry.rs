//! A message with `expiration` expires as it does in RabbitMQ.

use core::time::Duration;

use stomp_broker::Config;
use stomp_proto::destination::Scheme;
use tokio::time::sleep;

use crate::support::{
    QUIET, TestBroker, Wire, advance_clock, header, memory_limits, start, start_in_memory,
    start_with_scheme,
};

const TO_B: &str = "x-dead-letter-exchange:\nx-dead-letter-routing-key:b\n";
const ONE_AT_A_TIME: &str = "ack:client-individual\nprefetch-count:1\n";
/// A time to live that has passed after [`QUIET`].
const SHORT: &str = "expiration:20\n";
const LONG: &str = "expiration:3600000\n";

fn send(destination: &str, headers: &str, body: &str) -> String {
    format!("SEND\ndestination:{destination}\n{headers}receipt:r\n\n{body}\0")
}

fn body(frame: &str) -> &str {
    frame.split_once("\n\n").unwrap().1
}

fn answer(command: &str, message: &str, headers: &str) -> String {
    format!("{command}\nid:{}\n{headers}\n\0", header(message, "ack").unwrap())
}

/// Subscribes to a destination that has no messages yet.
async fn reader(broker: &TestBroker, destination: &str, headers: &str) -> Wire {
    let mut wire = broker.session().await;
    let subscribe = format!("SUBSCRIBE\nid:0\ndestination:{destination}\n{headers}receipt:r\n\n\0");
    assert_eq!(wire.request(&subscribe).await.len(), 0);
    wire
}

/// Returns the first message that a new subscriber to the queue `a` receives.
async fn first_of_a(broker: &TestBroker) -> String {
    let mut wire = broker.session().await;
    wire.send("SUBSCRIBE\nid:0\ndestination:/amq/queue/a\n\n\0").await;
    wire.receive().await
}

#[tokio::test]
async fn only_an_expired_message_is_dropped() {
    let broker = start().await;
    let mut sender = broker.session().await;
    for (headers, body) in [(SHORT, "stale"), ("expiration:0\n", "stale"), (LONG, "fresh")] {
        sender.request(&send("/queue/a", headers, body)).await;
    }
    sleep(QUIET).await;
    let first = first_of_a(&broker).await;
    assert_eq!((body(&first), header(&first, "expiration")), ("fresh", Some("3600000")));
}

#[tokio::test]
async fn time_to_live_of_zero_reaches_only_a_consumer_that_waits() {
    let broker = start().await;
    let mut worker = reader(&broker, "/queue/a", ONE_AT_A_TIME).await;
    let mut sender = broker.session().await;
    sender.request(&send("/queue/a", "expiration:0\n", "awaited")).await;
    let job = worker.receive().await;
    assert_eq!(body(&job), "awaited");
    sender.request(&send("/queue/a", "expiration:0\n", "while busy")).await;
    sender.request(&send("/queue/a", "", "last")).await;
    worker.send(&answer("ACK", &job, "")).await;
    assert_eq!(body(&worker.receive().await), "last");
}

#[tokio::test]
async fn expired_message_becomes_a_dead_letter_without_any_consumer() {
    let broker = start().await;
    let mut sender = broker.session().await;
    sender.request(&send("/queue/b", "", "declares it")).await;
    sender.request(&send("/queue/a", &format!("{TO_B}{SHORT}mine:1\n"), "job")).await;
    sender.request("DISCONNECT\nreceipt:r\n\n\0").await;
    // The letter must not expire in its new queue.
    sleep(QUIET).await;
    let mut letters = broker.session().await;
    letters.send("SUBSCRIBE\nid:0\ndestination:/queue/b\n\n\0").await;
    letters.receive().await;
    let letter = letters.receive().await;
    let headers = ["destination", "mine", "redelivered", "expiration"];
    let expected = [Some("/queue/b"), Some("1"), Some("false"), None];
    assert_eq!((body(&letter), headers.map(|name| header(&letter, name))), ("job", expected));
}

#[tokio::test]
async fn rejected_message_loses_its_expiration_too() {
    let broker = start().await;
    let mut letters = reader(&broker, "/queue/b", "").await;
    let mut worker = reader(&broker, "/queue/a", &format!("{TO_B}{ONE_AT_A_TIME}")).await;
    broker.session().await.request(&send("/amq/queue/a", LONG, "job")).await;
    let job = worker.receive().await;
    worker.send(&answer("NACK", &job, "requeue:false\n")).await;
    assert_eq!(header(&letters.receive().await, "expiration"), None);
}

#[tokio::test]
async fn message_expires_only_at_the_head_of_its_queue() {
    let broker = start().await;
    let mut letters = reader(&broker, "/queue/b", "").await;
    let mut sender = broker.session().await;
    sender.request(&send("/queue/a", TO_B, "head")).await;
    sender.request(&send("/queue/a", SHORT, "second")).await;
    sleep(QUIET).await;
    sender.request(&send("/queue/b", "", "marker")).await;
    assert_eq!(body(&letters.receive().await), "marker");
    assert_eq!(body(&first_of_a(&broker).await), "head");
    assert_eq!(body(&letters.receive().await), "second");
}

#[tokio::test]
async fn delivered_message_expires_only_when_it_is_requeued() {
    let broker = start().await;
    let mut letters = reader(&broker, "/queue/b", "").await;
    let mut worker = reader(&broker, "/queue/a", &format!("{TO_B}{ONE_AT_A_TIME}")).await;
    let mut sender = broker.session().await;
    sender.request(&send("/amq/queue/a", SHORT, "job")).await;
    let job = worker.receive().await;
    sleep(QUIET).await;
    sender.request(&send("/queue/b", "", "marker")).await;
    assert_eq!(body(&letters.receive().await), "marker");
    sender.request(&send("/amq/queue/a", "", "next")).await;
    worker.send(&answer("NACK", &job, "")).await;
    assert_eq!(body(&letters.receive().await), "job");
    assert_eq!(body(&worker.receive().await), "next");
}

#[tokio::test]
async fn topic_message_expires_for_a_busy_subscriber_and_does_not_return_to_it() {
    let broker = start().await;
    let mut idle = reader(&broker, "/topic/a", "").await;
    let headers = format!("x-dead-letter-exchange:amq.topic\n{ONE_AT_A_TIME}");
    let mut busy = reader(&broker, "/topic/a", &headers).await;
    let mut sender = broker.session().await;
    sender.request(&send("/topic/a", "", "first")).await;
    let first = busy.receive().await;
    assert_eq!(body(&idle.receive().await), "first");
    sender.request(&send("/topic/a", SHORT, "short")).await;
    // The second copy is the dead letter of the other subscription.
    for expiration in [Some("20"), None] {
        let copy = idle.receive().await;
        assert_eq!((body(&copy), header(&copy, "expiration")), ("short", expiration));
    }
    sender.request(&send("/topic/a", "", "last")).await;
    busy.send(&answer("ACK", &first, "")).await;
    assert_eq!(body(&busy.receive().await), "last");
}

#[tokio::test]
async fn dead_letter_for_a_missing_queue_or_its_own_is_dropped() {
    for key in ["a", "b"] {
        let broker = start().await;
        let mut sender = broker.session().await;
        let headers = format!("x-dead-letter-exchange:\nx-dead-letter-routing-key:{key}\n{SHORT}");
        sender.request(&send("/queue/a", &headers, "stale")).await;
        sleep(QUIET).await;
        sender.request(&send("/queue/a", "", "last")).await;
        assert_eq!(body(&first_of_a(&broker).await), "last", "{key}");
    }
}

#[tokio::test]
async fn only_a_number_of_up_to_ten_years_is_accepted() {
    let broker = start().await;
    for value in ["0", "-0", "+5", "007", "315360000000", "5\nexpiration:x"] {
        let send = send("/topic/a", &format!("expiration:{value}\n"), "");
        broker.session().await.request(&send).await;
    }
    for value in ["", "x", "-1", " 5", "5 ", "1.5", "315360000001", &"9".repeat(30)] {
        let send = send("/topic/a", &format!("expiration:{value}\n"), "");
        let error = broker.session().await.refused(&send).await;
        assert_eq!(header(&error, "message"), Some("precondition_failed"), "{error}");
        assert!(error.contains(&format!("invalid expiration '{value}'")), "{error}");
    }
}

#[tokio::test]
async fn original_scheme_has_no_time_to_live() {
    let broker = start_with_scheme(Scheme::Original).await;
    let mut session = broker.session().await;
    session.request(&send("/queue/a", "expiration:0\n", "kept")).await;
    session.send("SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0").await;
    assert_eq!(body(&session.receive().await), "kept");
}

#[tokio::test]
async fn time_in_memory_starts_at_commit() {
    let broker = start_in_memory(Config::default(), memory_limits()).await;
    let mut sender = broker.session().await;
    sender.send("BEGIN\ntransaction:t\n\n\0").await;
    sender.send(&format!("SEND\ndestination:/queue/a\ntransaction:t\n{LONG}\nfresh\0")).await;
    sender.request(&send("/topic/a", "", "")).await;
    advance_clock(Duration::from_hours(2)).await;
    sender.request("COMMIT\ntransaction:t\nreceipt:r\n\n\0").await;
    assert_eq!(body(&first_of_a(&broker).await), "fresh");
}

#[tokio::test]
async fn commit_in_memory_with_an_invalid_expiration_has_no_effect() {
    let broker = start_in_memory(Config::default(), memory_limits()).await;
    let send_in = |headers| format!("SEND\ndestination:/queue/a\ntransaction:t\n{headers}\n\0");
    let sends = send_in("") + &send_in("expiration:x\n");
    let frames = format!("BEGIN\ntransaction:t\n\n\0{sends}COMMIT\ntransaction:t\n\n\0");
    assert!(broker.session().await.refused(&frames).await.contains("invalid expiration"));
    broker.session().await.request(&send("/queue/a", "", "last")).await;
    assert_eq!(body(&first_of_a(&broker).await), "last");
}

#[tokio::test]
async fn shutdown_does_not_wait_for_a_message_to_expire() {
    let mut broker = start().await;
    let mut sender = broker.session().await;
    sender.request(&send("/queue/a", LONG, "")).await;
    sender.close().await;
    broker.shut_down();
    broker.join().await;
}
