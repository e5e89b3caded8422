//! What happens to the messages that are unacknowledged at UNSUBSCRIBE.

use stomp_broker::Config;
use stomp_broker::backend::MemoryLimits;
use stomp_proto::destination::Scheme;
use stomp_proto::server::{AckInAuto, Dialect, Tolerance};
use stomp_proto::{Limits, Version};

use crate::admin::get;
use crate::support::{
    TestBroker, Wire, header, start, start_in_memory, start_with_config, start_with_scheme,
};

pub(crate) const UNSUBSCRIBE: &str = "UNSUBSCRIBE\nid:0\nreceipt:r\n\n\0";

pub(crate) fn subscribe(id: u32, destination: &str, headers: &str) -> String {
    format!("SUBSCRIBE\nid:{id}\ndestination:{destination}\nack:client\n{headers}receipt:r\n\n\0")
}

/// Starts the subscription `0`, and returns its first message.
pub(crate) async fn receive_one(wire: &mut Wire, destination: &str, headers: &str) -> String {
    wire.request(&subscribe(0, destination, headers)).await;
    wire.send(&format!("SEND\ndestination:{destination}\n\n\0")).await;
    let message = wire.receive().await;
    assert!(message.starts_with("MESSAGE\n"), "{message}");
    message
}

/// Returns an ACK or NACK for any version.
pub(crate) fn settle(command: &str, message: &str, headers: &str) -> String {
    let id = header(message, "ack").unwrap_or_default();
    let message_id = header(message, "message-id").unwrap();
    format!("{command}\nid:{id}\nsubscription:0\nmessage-id:{message_id}\n{headers}receipt:r\n\n\0")
}

/// Returns how many messages count towards the limit of the broker's only session.
pub(crate) async fn unacknowledged(broker: &TestBroker) -> u64 {
    get(broker, "/connections").await["connections"][0]["unacknowledged"].as_u64().unwrap()
}

#[tokio::test]
async fn session_switches_topics_beyond_the_limit_of_subscriptions() {
    for scheme in [Scheme::Current, Scheme::Original] {
        let config = Config { scheme, ..Config::default() };
        let broker = start_in_memory(config, MemoryLimits::default()).await;
        let mut wire = broker.session().await;
        for topic in 0..=Limits::SERVER.max_subscriptions {
            receive_one(&mut wire, &format!("/topic/{topic}"), "").await;
            wire.request(UNSUBSCRIBE).await;
        }
        assert_eq!(unacknowledged(&broker).await, 0);
        assert_eq!(get(&broker, "/health").await["memory_bytes"], 0);
    }
}

#[tokio::test]
async fn late_ack_of_a_freed_message_is_confirmed_and_settles_no_other() {
    for scheme in [Scheme::Current, Scheme::Original] {
        for version in Version::ALL {
            let broker = start_with_scheme(scheme).await;
            let mut wire = broker.wire().await.connected(version).await;
            let mut freed = Vec::new();
            for destination in ["/topic/a", "/exchange/amq.direct/k"] {
                freed.push(receive_one(&mut wire, destination, "").await);
                wire.request(UNSUBSCRIBE).await;
                assert_eq!(unacknowledged(&broker).await, 0, "{scheme:?} {destination}");
            }
            receive_one(&mut wire, "/queue/a", "").await;
            wire.request(&settle("ACK", &freed[0], "")).await;
            wire.request(&settle("NACK", &freed[1], "requeue:false\n")).await;
            assert_eq!(unacknowledged(&broker).await, 1, "{scheme:?} {version}");
            wire.request("DISCONNECT\nreceipt:r\n\n\0").await;

            let mut next = broker.session().await;
            next.request(&subscribe(0, "/queue/a", "")).await;
            assert_eq!(header(&next.receive().await, "redelivered"), Some("true"));
        }
    }
}

#[tokio::test]
async fn message_that_a_transaction_holds_is_freed_when_it_ends() {
    let broker = start().await;
    let mut wire = broker.session().await;
    for end in ["COMMIT", "ABORT"] {
        let message = receive_one(&mut wire, "/topic/a", "").await;
        wire.send("BEGIN\ntransaction:t\n\n\0").await;
        wire.request(&settle("ACK", &message, "transaction:t\n")).await;
        wire.request(UNSUBSCRIBE).await;
        assert_eq!(unacknowledged(&broker).await, 1);
        wire.request(&format!("{end}\ntransaction:t\nreceipt:r\n\n\0")).await;
        assert_eq!(unacknowledged(&broker).await, 0, "{end}");
    }
}

#[tokio::test]
async fn queue_that_outlives_its_subscription_keeps_the_message() {
    for (destination, headers) in [
        ("/queue/a", ""),
        ("/topic/a", "x-queue-name:shared\ndurable:true\nauto-delete:false\n"),
        ("/topic/a", "x-queue-name:own\nauto-delete:false\n"),
    ] {
        let broker = start().await;
        let mut wire = broker.session().await;
        let message = receive_one(&mut wire, destination, headers).await;
        wire.request(UNSUBSCRIBE).await;
        wire.request(&settle("NACK", &message, "")).await;
        wire.request(&subscribe(1, destination, headers)).await;
        assert_eq!(header(&wire.receive().await, "redelivered"), Some("true"), "{headers}");
    }
}

/// Only the in-memory backend lists the generated name.
#[tokio::test]
async fn generated_queue_keeps_the_message_for_a_second_consumer() {
    for is_same_session in [true, false] {
        let broker = start_in_memory(Config::default(), MemoryLimits::default()).await;
        let mut wires = [broker.session().await, broker.session().await];
        let (second, headers) = if is_same_session { (0, "") } else { (1, "exclusive:false\n") };
        let message = receive_one(&mut wires[0], "/topic/a", headers).await;
        let page = get(&broker, "/queues").await;
        let queue = format!("/amq/queue/{}", page["queues"][0]["name"].as_str().unwrap());
        wires[second].request(&subscribe(1, &queue, "")).await;
        wires[0].request(UNSUBSCRIBE).await;
        wires[0].request(&settle("NACK", &message, "")).await;
        assert_eq!(header(&wires[second].receive().await, "redelivered"), Some("true"));
    }
}

async fn assert_kept_until_ack(broker: &TestBroker, headers: &str) {
    let mut wire = broker.session().await;
    let message = receive_one(&mut wire, "/topic/a", headers).await;
    wire.request(UNSUBSCRIBE).await;
    assert_eq!(unacknowledged(broker).await, 1, "{headers}");
    wire.request(&settle("ACK", &message, "")).await;
    assert_eq!(unacknowledged(broker).await, 0, "{headers}");
}

#[tokio::test]
async fn message_is_kept_if_its_queue_is_named_or_not_deleted() {
    for headers in ["x-queue-name:own\n", "durable:true\nexclusive:true\n", "auto-delete:false\n"] {
        assert_kept_until_ack(&start().await, headers).await;
    }
}

#[tokio::test]
async fn message_is_kept_if_the_dialect_could_refuse_its_late_ack() {
    for dialect in [
        Dialect { ack_of_settled: Tolerance::Refuse, ..Dialect::LENIENT },
        Dialect { ack_in_auto: AckInAuto::Written, ..Dialect::LENIENT },
    ] {
        let broker = start_with_config(Config { dialect, ..Config::default() }).await;
        assert_kept_until_ack(&broker, "").await;
    }
}

/// Starts a topic subscription without a prefetch limit, and returns its first `count` messages.
pub(crate) async fn receive_many(wire: &mut Wire, id: u32, count: usize) -> Vec<String> {
    let topic = format!("/topic/{id}");
    wire.request(&subscribe(id, &topic, "prefetch-count:0\n")).await;
    let mut messages = Vec::new();
    while messages.len() < count {
        let batch = (count - messages.len()).min(1000);
        wire.send(&format!("SEND\ndestination:{topic}\n\n\0").repeat(batch)).await;
        for _ in 0..batch {
            messages.push(wire.receive().await);
        }
    }
    messages
}

#[tokio::test]
async fn messages_are_freed_however_many_the_session_holds() {
    for (own, others) in [(1, 10_000), (10_000, 0), (10_000, 1)] {
        let broker = start().await;
        let mut wire = broker.session().await;
        receive_many(&mut wire, 1, others).await;
        let messages = receive_many(&mut wire, 0, own).await;
        wire.request(UNSUBSCRIBE).await;
        assert_eq!(unacknowledged(&broker).await, others as u64, "{own} beside {others}");
        wire.request(&settle("ACK", messages.last().unwrap(), "")).await;
        assert_eq!(unacknowledged(&broker).await, others as u64, "{own} beside {others}");
        wire.request("DISCONNECT\nreceipt:r\n\n\0").await;
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn send_after_unsubscribe_with_60000_messages_is_not_lost() {
    for commits in [true, false] {
        let broker = start().await;
        let mut wire = broker.session().await;
        let messages = receive_many(&mut wire, 0, 60_000).await;
        wire.send("BEGIN\ntransaction:t\n\n\0").await;
        // The transaction holds the older half, so RabbitMQ would be slow to free the newer ones one by one.
        wire.request(&settle("ACK", &messages[30_000], "transaction:t\n")).await;
        wire.request(UNSUBSCRIBE).await;
        if commits {
            wire.send("SEND\ndestination:/queue/a\ntransaction:t\n\nlast\0").await;
            wire.request("COMMIT\ntransaction:t\nreceipt:r\n\n\0").await;
        } else {
            wire.send("SEND\ndestination:/queue/a\n\nlast\0").await;
        }
        wire.close().await;

        let mut receiver = broker.session().await;
        receiver.request(&subscribe(0, "/queue/a", "")).await;
        assert!(receiver.receive().await.ends_with("\n\nlast"), "commits: {commits}");
        receiver.request("DISCONNECT\nreceipt:r\n\n\0").await;
    }
}

#[cfg(unix)]
#[tokio::test]
async fn log_warns_once_for_a_session_that_reaches_the_limit() {
    const SEND: &str = "SEND\ndestination:/topic/a\n\n\0";
    const SUBSCRIPTIONS: u32 = 128;
    let program = crate::support::spawn_broker(&["--tcp", "127.0.0.1:0"]);
    let address = program.address("tcp");
    let mut other = Wire::open(address).await.connected(Version::V1_2).await;
    receive_one(&mut other, "/topic/b", "").await;
    let mut wire = Wire::open(address).await;
    wire.send("CONNECT\naccept-version:1.2\n\n\0").await;
    let connected = wire.receive().await;
    for id in 0..SUBSCRIPTIONS {
        wire.request(&subscribe(id, "/topic/a", "")).await;
    }
    let limit = Limits::SERVER.max_unacknowledged;
    wire.send(&SEND.repeat(limit / SUBSCRIPTIONS as usize + 1)).await;
    let first = wire.receive().await;
    for _ in 1..limit {
        wire.receive().await;
    }
    // This lets one more message in, which reaches the limit again.
    assert_eq!(wire.request(&settle("ACK", &first, "")).await.len(), 0);
    assert!(wire.receive().await.starts_with("MESSAGE\n"));
    wire.close().await;
    other.close().await;

    let log = program.terminate();
    let warnings: Vec<_> =
        log.lines().filter(|line| line.contains("too many unacknowledged")).collect();
    assert_eq!(warnings.len(), 1, "{log}");
    let session = header(&connected, "session").unwrap();
    assert!(warnings[0].contains("WARN") && warnings[0].contains(session), "{log}");
}
