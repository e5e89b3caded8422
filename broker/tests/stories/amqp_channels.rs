//! The AMQP channels of a session: which subscription gets one, when it is reused, and RabbitMQ's limits.

#![cfg(unix)]

use lapin::types::AMQPValue;

use crate::admin::connections;
use crate::amqp::{rabbitmqctl, start, start_with_parameter};
use crate::amqp_load::start_program;
use crate::amqp_promises::{declare, receive_acks, send_jobs, subscribe_frame, text};
use crate::amqp_refused_subscribe::{RESUME, STALL};
use crate::amqp_stalls::{assert_no_job_is_left, next_jobs, quorum_worker};
use crate::ended_subscriptions::{UNSUBSCRIBE, receive_one, settle, subscribe};
use crate::support::{TestBroker, Wire, header, within};

const DISCONNECT: &str = "DISCONNECT\nreceipt:r\n\n\0";
/// Only the test's session logs in as this user, whom `tests/interop` creates.
const USER: &str = "app";

async fn log_in(broker: &TestBroker) -> Wire {
    let mut wire = broker.wire().await;
    wire.send(&format!("CONNECT\naccept-version:1.2\nlogin:{USER}\npasscode:app-secret\n\n\0"))
        .await;
    let connected = wire.receive().await;
    assert!(connected.starts_with("CONNECTED\n"), "{connected}");
    wire
}

/// Checks how many channels RabbitMQ has for the connection of [`USER`].
async fn assert_channels(count: usize) {
    let all = "rabbit_networking:connection_info_all([user, channels])";
    let own = format!(r#"[N || [{{user, <<"{USER}">>}}, {{channels, N}}] <- {all}]"#);
    rabbitmqctl(&format!("eval '[{count}] = {own}.'")).await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn channel_is_reused_after_its_last_ack_and_closed_with_its_private_queue() {
    let broker = start().await;
    let mut wire = log_in(&broker).await;
    wire.request("SUBSCRIBE\nid:auto\ndestination:/queue/b\nreceipt:r\n\n\0").await;
    let first = receive_one(&mut wire, "/queue/a", "").await;
    wire.request(UNSUBSCRIBE).await;
    let second = receive_one(&mut wire, "/queue/c", "").await;
    wire.request(UNSUBSCRIBE).await;
    assert_channels(3).await;

    for message in [first, second] {
        wire.request(&settle("ACK", &message, "")).await;
    }
    wire.request(&subscribe(1, "/queue/a", "")).await;
    receive_one(&mut wire, "/topic/a", "").await;
    assert_channels(3).await;
    wire.request(UNSUBSCRIBE).await;
    assert_channels(2).await;
    wire.request(DISCONNECT).await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn subscriptions_to_one_queue_share_a_channel_until_the_last_one_ends() {
    let broker = start().await;
    let mut wire = log_in(&broker).await;
    let first = receive_one(&mut wire, "/queue/a", "").await;
    wire.request(&subscribe(1, "/queue/a", "")).await;
    assert_channels(2).await;

    wire.request(UNSUBSCRIBE).await;
    wire.request(&settle("ACK", &first, "")).await;
    wire.request(&subscribe(2, "/queue/b", "")).await;
    assert_channels(3).await;

    wire.request("UNSUBSCRIBE\nid:1\nreceipt:r\n\n\0").await;
    wire.request(&subscribe(3, "/queue/c", "")).await;
    assert_channels(3).await;
    wire.request(DISCONNECT).await;
}

/// Settling the newest first keeps the subscription's channel busy while the main one is idle.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn deletion_of_a_private_queue_does_not_overtake_its_dead_letters() {
    const COUNT: usize = 3000;
    let broker = start().await;
    declare(&[]).await;
    let mut worker = broker.session().await;
    let route = "x-dead-letter-exchange:\nx-dead-letter-routing-key:a\n";
    let headers = format!("{route}ack:client-individual\nprefetch-count:{COUNT}\nreceipt:r\n");
    worker.request(&format!("SUBSCRIBE\nid:0\ndestination:/topic/b\n{headers}\n\0")).await;
    send_jobs(&broker, "/topic/b", COUNT).await;
    let mut frames = receive_acks(&mut worker, COUNT).await;
    frames[0] = frames[0].replace("ACK\n", "NACK\nrequeue:false\n");
    frames.reverse();
    worker.request(&format!("{}{DISCONNECT}", frames.concat())).await;
    assert_eq!(next_jobs(&broker, 1).await, [0]);
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn refused_send_spares_the_dead_letter_of_a_temporary_queue() {
    for (destination, flag) in [
        ("/topic/b", ""),
        ("/queue/brief", "auto-delete:true\n"),
        ("/queue/own", "exclusive:true\n"),
    ] {
        let broker = start().await;
        declare(&[]).await;
        let mut worker = broker.session().await;
        let route = "x-dead-letter-exchange:\nx-dead-letter-routing-key:a\n";
        let headers = format!("destination:{destination}\n{flag}{route}ack:client-individual\n");
        worker.request(&format!("SUBSCRIBE\nid:0\n{headers}receipt:r\n\n\0")).await;
        worker.request("SEND\ndestination:/queue/c\nreceipt:r\n\n\0").await;
        send_jobs(&broker, &destination.replace("/queue/", "/amq/queue/"), 1).await;
        let ack = receive_acks(&mut worker, 1).await.remove(0);
        let nack = ack.replace("ACK\n", "NACK\nrequeue:false\n");
        // The refusal closes the channel before RabbitMQ has confirmed the first of these.
        let send = |to| format!("SEND\ndestination:{to}\npersistent:true\n\n\0");
        worker.send(&[send("/queue/c"), nack, send("/exchange/missing/x")].concat()).await;
        assert!(worker.receive().await.starts_with("ERROR\n"));
        assert_eq!(next_jobs(&broker, 1).await, [0], "{destination}");
    }
}

/// Declares the quorum queue `a` with one job, which it drops when that is requeued a second time.
async fn declare_with_one_job(broker: &TestBroker) {
    declare(&[("x-queue-type", text("quorum")), ("x-delivery-limit", AMQPValue::LongInt(1))]).await;
    send_jobs(broker, "/amq/queue/a", 1).await;
}

/// With a channel each, every channel that closes would pass the job to the next subscription.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn job_is_requeued_once_however_a_session_with_many_subscriptions_ends() {
    for ending in ["disconnect", "close", "kill"] {
        let broker = start().await;
        declare_with_one_job(&broker).await;
        let (process, address) = start_program();
        let mut worker = Wire::open(address).await;
        worker.send("CONNECT\naccept-version:1.2\nhost:/\n\n\0").await;
        assert!(worker.receive().await.starts_with("CONNECTED\n"));
        worker.send(&subscribe_frame(0, "/amq/queue/a", Some(1))).await;
        worker.receive().await;
        for id in 1..25 {
            worker.request(&subscribe(id, "/amq/queue/a", "prefetch-count:1\n")).await;
        }
        match ending {
            "disconnect" => {
                worker.request(DISCONNECT).await;
            }
            "close" => worker.close().await,
            _ => drop(process),
        }
        assert_eq!(next_jobs(&broker, 1).await, [0], "{ending}");
    }
}

/// The second subscription has another channel, because it is in `auto` mode or follows UNSUBSCRIBE.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn job_is_requeued_once_if_a_session_has_two_channels_for_its_queue() {
    for second in [
        "SUBSCRIBE\nid:1\ndestination:/amq/queue/a\nreceipt:r\n\n\0".to_owned(),
        format!("UNSUBSCRIBE\nid:0\n\n\0{}", subscribe(1, "/amq/queue/a", "")),
    ] {
        // Without the cancellation, the outcome depends on which channel RabbitMQ closes first.
        for _ in 0..5 {
            let broker = start().await;
            declare_with_one_job(&broker).await;
            let mut worker = broker.session().await;
            worker.send(&subscribe_frame(0, "/amq/queue/a", Some(1))).await;
            worker.receive().await;
            worker.request(&second).await;
            worker.request(DISCONNECT).await;
            assert_eq!(next_jobs(&broker, 1).await, [0], "{second}");
        }
    }
}

/// Opens `count` subscriptions to a topic, and commits an ACK for each together with two SENDs.
async fn subscribe_and_commit(wire: &mut Wire, count: u32) {
    for id in 0..count {
        wire.request(&subscribe(id, "/topic/a", "")).await;
    }
    wire.send("SEND\ndestination:/topic/a\n\n\0").await;
    let acks = receive_acks(wire, count as usize).await.concat();
    let sends = "SEND\ndestination:/topic/b\n\n\0".repeat(2);
    let transaction = format!("BEGIN\n\n\0{acks}{sends}COMMIT\nreceipt:r\n\n\0");
    wire.request(&transaction.replace("\n\n", "\ntransaction:t\n\n")).await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn subscriptions_beyond_channel_max_share_the_main_channel() {
    for channel_max in [2, 3, 8] {
        let broker = start_with_parameter(&format!("channel_max={channel_max}")).await;
        let mut wire = log_in(&broker).await;
        // These take no channel from the others.
        for id in ["first", "second"] {
            wire.request(&format!("SUBSCRIBE\nid:{id}\ndestination:/queue/b\nreceipt:r\n\n\0"))
                .await;
        }
        for _ in 0..2 {
            subscribe_and_commit(&mut wire, 10).await;
            assert_channels(channel_max).await;
            for id in 0..10 {
                wire.request(&format!("UNSUBSCRIBE\nid:{id}\nreceipt:r\n\n\0")).await;
            }
        }
        wire.request(DISCONNECT).await;
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn limit_for_a_user_or_a_node_is_named_and_channel_max_avoids_it() {
    let on_node = "application:set_env(rabbit, channel_max_per_node";
    let others = "length(rabbit_channel:list_local())";
    for (set, clear) in [
        (
            format!(r#"set_user_limits {USER} '{{"max-channels": 4}}'"#),
            format!("clear_user_limits {USER} all"),
        ),
        (format!("eval '{on_node}, {others} + 4).'"), format!("eval '{on_node}, infinity).'")),
    ] {
        let (unlimited, limited) = (start().await, start_with_parameter("channel_max=2").await);
        send_jobs(&unlimited, "/queue/a", 1).await;
        rabbitmqctl(&set).await;
        // The limit must be cleared even if a session fails.
        let sessions = tokio::spawn(async move {
            let mut wire = log_in(&limited).await;
            subscribe_and_commit(&mut wire, 10).await;
            wire.request(DISCONNECT).await;

            let mut wire = log_in(&unlimited).await;
            wire.send(&subscribe_frame(0, "/queue/a", None)).await;
            wire.receive().await;
            let more: String = (1..50).map(|id| subscribe_frame(id, "/topic/b", None)).collect();
            (wire.refused(&more).await, unlimited)
        });
        let result = sessions.await;
        rabbitmqctl(&clear).await;
        let (error, broker) = result.unwrap();
        assert_eq!(header(&error, "message"), Some("not_allowed"), "{error}");
        assert!(error.contains("set channel_max"), "{error}");
        assert_eq!(next_jobs(&broker, 1).await, [0]);
    }
}

/// Closing the channel at its last ACK would drop those that RabbitMQ delays for the queue.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn acks_after_unsubscribe_reach_a_slow_quorum_queue() {
    let broker = start().await;
    declare(&[("x-queue-type", text("quorum"))]).await;
    let (mut worker, acks) = quorum_worker(&broker, 200, 200).await;
    worker.request(UNSUBSCRIBE).await;
    rabbitmqctl(STALL).await;
    worker.send(&acks.concat()).await;
    rabbitmqctl(RESUME).await;
    assert_no_job_is_left(&broker).await;
    worker.request(DISCONNECT).await;
    assert_no_job_is_left(&broker).await;
}

/// The refusal closes the main channel, which does not hold the ACKs.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn acks_before_a_refused_send_reach_a_slow_quorum_queue() {
    let broker = start().await;
    declare(&[("x-queue-type", text("quorum"))]).await;
    let (mut worker, acks) = quorum_worker(&broker, 200, 200).await;
    rabbitmqctl(STALL).await;
    worker.send(&format!("{}SEND\ndestination:/exchange/missing/k\n\n\0", acks.concat())).await;
    let frames = worker.receive_to_end().await;
    drop(worker);
    rabbitmqctl(RESUME).await;
    assert_eq!(header(&frames[0], "message"), Some("not_found"));
    within(async { while !connections(&broker).await.is_empty() {} }).await;
    assert_no_job_is_left(&broker).await;
}
