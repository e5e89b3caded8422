//! What happens in RabbitMQ to the messages that a session keeps after UNSUBSCRIBE has deleted their
//! queue.

use crate::amqp::start;
use crate::ended_subscriptions::{
    UNSUBSCRIBE, receive_many, receive_one, settle, subscribe, unacknowledged,
};
use crate::support::{Wire, header};

/// A backlog that is far larger than the default prefetch.
pub(crate) const MANY: usize = 10_000;

/// Ends a session, and fails if RabbitMQ has closed its channel, as it does after a repeated settlement.
async fn disconnect(mut wire: Wire) {
    wire.request("SEND\ndestination:/topic/nobody\nreceipt:r\n\n\0").await;
    wire.request("DISCONNECT\nreceipt:r\n\n\0").await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn late_settlement_spares_the_subscription_that_reuses_the_id() {
    let broker = start().await;
    let mut wire = broker.session().await;
    let older = receive_many(&mut wire, 1, 2).await;
    let kept = receive_many(&mut wire, 0, MANY).await;
    wire.request(UNSUBSCRIBE).await;
    wire.request(&settle("ACK", &older[0], "")).await;
    assert_eq!(unacknowledged(&broker).await, 1);

    // This subscription has the same id, and must not be freed with the ended one.
    receive_many(&mut wire, 0, 3).await;
    wire.request(&settle("NACK", &older[1], "requeue:false\n")).await;
    assert_eq!(unacknowledged(&broker).await, 3);
    wire.request(&settle("ACK", &kept[MANY - 1], "")).await;
    assert_eq!(unacknowledged(&broker).await, 3);
    disconnect(wire).await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn unacknowledged_jobs_survive_the_end_of_a_topic_subscription() {
    for kind in ["classic", "quorum"] {
        let broker = start().await;
        let mut wire = broker.session().await;
        let kept = receive_many(&mut wire, 0, MANY).await;
        wire.request(&subscribe(
            1,
            "/queue/a",
            &format!("x-queue-type:{kind}\nprefetch-count:100\n"),
        ))
        .await;
        let mut received = Vec::new();
        for (number, to) in
            ["/queue/a", "/topic/0", "/queue/a", "/topic/0", "/queue/a"].iter().enumerate()
        {
            wire.send(&format!("SEND\ndestination:{to}\n\n{number}\0")).await;
            received.push(wire.receive().await);
        }
        wire.request(UNSUBSCRIBE).await;
        wire.request(&settle("ACK", &received[0], "")).await;
        wire.request(&settle("NACK", &kept[0], "")).await;
        assert_eq!(unacknowledged(&broker).await, 2, "{kind}");
        disconnect(wire).await;

        let mut next = broker.subscriber("/amq/queue/a").await;
        assert_eq!(next.bodies(2).await, ["2", "4"], "{kind}");
        next.expect_silence().await;
        next.disconnect().await;
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn transaction_that_holds_messages_of_a_deleted_queue_commits_and_aborts() {
    for (end, first) in [("COMMIT", "inside"), ("ABORT", "after")] {
        let broker = start().await;
        let mut wire = broker.session().await;
        let messages = receive_many(&mut wire, 0, MANY).await;
        wire.send("BEGIN\ntransaction:t\n\n\0").await;
        wire.send("SEND\ndestination:/queue/a\ntransaction:t\n\ninside\0").await;
        wire.request(&settle("ACK", &messages[99], "transaction:t\n")).await;
        wire.request(UNSUBSCRIBE).await;
        assert_eq!(unacknowledged(&broker).await, 100, "{end}");
        wire.request(&format!("{end}\ntransaction:t\nreceipt:r\n\n\0")).await;
        assert_eq!(unacknowledged(&broker).await, 0, "{end}");

        wire.request("SEND\ndestination:/queue/a\nreceipt:r\n\nafter\0").await;
        wire.request(&subscribe(1, "/queue/a", "")).await;
        assert!(wire.receive().await.ends_with(first), "{end}");
        disconnect(wire).await;
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn session_that_acknowledges_newest_first_loses_no_send() {
    let broker = start().await;
    let mut wire = broker.session().await;
    let ack = |message: &str| format!("ACK\nid:{}\n\n\0", header(message, "ack").unwrap());
    let mut messages = Vec::new();
    for id in 0..6 {
        wire.request(&subscribe(id, "/topic/a", "prefetch-count:1000\n")).await;
    }
    wire.send(&"SEND\ndestination:/topic/a\n\n\0".repeat(1100)).await;
    for _ in 0..6000 {
        messages.push(wire.receive().await);
    }
    wire.request(UNSUBSCRIBE).await;
    for message in messages.iter().rev() {
        wire.send(&ack(message)).await;
    }
    // The five remaining subscriptions now get their backlog.
    for _ in 0..500 {
        let message = wire.receive().await;
        wire.send(&ack(&message)).await;
    }
    wire.request("SEND\ndestination:/queue/a\nreceipt:r\n\nlast\0").await;
    assert_eq!(unacknowledged(&broker).await, 0);
    wire.close().await;

    let mut receiver = broker.subscriber("/queue/a").await;
    assert_eq!(receiver.bodies(1).await, ["last"]);
    receiver.disconnect().await;
}

/// On one channel, RabbitMQ would apply the settlement to the new queue's message.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn late_settlement_spares_a_new_queue_with_the_same_name() {
    const DURABLE: &str = "x-queue-name:shared\ndurable:true\nauto-delete:false\n";
    for (headers, leaving) in [("x-queue-name:own\n", ""), (DURABLE, "durable:true\n")] {
        for (command, redelivered) in [("ACK", "true"), ("NACK", "false")] {
            let broker = start().await;
            let mut wire = broker.session().await;
            let old = receive_one(&mut wire, "/topic/a", headers).await;
            let unsubscribe = format!("UNSUBSCRIBE\nid:0\n{leaving}receipt:r\n\n\0");
            wire.request(&unsubscribe).await;
            let new = receive_one(&mut wire, "/topic/a", headers).await;
            let mut received = wire.request(&settle(command, &old, "")).await;
            if command == "ACK" {
                // This requeues the new message, unless the ACK has consumed it.
                received.extend(wire.request(&settle("NACK", &new, "")).await);
            } else {
                // A duplicate would precede this message.
                wire.send("SEND\ndestination:/topic/a\n\n\0").await;
            }
            if received.is_empty() {
                received.push(wire.receive().await);
            }
            let found = header(&received[0], "redelivered");
            assert_eq!(found, Some(redelivered), "{command} {headers:?}");
            wire.request(&unsubscribe).await;
            disconnect(wire).await;
        }
    }
}

/// The subscription `1` outlives its queue, so the new one must not share its channel.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn late_ack_spares_a_new_queue_if_the_deleted_one_had_two_subscriptions() {
    const DURABLE: &str = "x-queue-name:shared\ndurable:true\nauto-delete:false\n";
    let broker = start().await;
    let mut wire = broker.session().await;
    let old = receive_one(&mut wire, "/topic/a", DURABLE).await;
    wire.request(&subscribe(1, "/topic/a", DURABLE)).await;
    let again = subscribe(0, "/topic/a", DURABLE).replace("receipt:r\n", "");
    let end = "UNSUBSCRIBE\nid:1\nreceipt:r\n\n\0";
    wire.request(&format!("UNSUBSCRIBE\nid:0\ndurable:true\n\n\0{again}{end}")).await;
    wire.send("SEND\ndestination:/topic/a\n\nnew\0").await;
    wire.receive().await;
    wire.request(&settle("ACK", &old, "")).await;
    disconnect(wire).await;

    let mut next = broker.subscriber("/amq/queue/shared").await;
    assert_eq!(next.bodies(1).await, ["new"]);
}
