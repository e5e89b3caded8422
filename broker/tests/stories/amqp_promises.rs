//! What a client can rely on when its RabbitMQ has a full queue, an alarm, a delivery limit or a consumer
//! timeout.

use core::time::Duration;

use lapin::options::{QueueBindOptions, QueueDeclareOptions};
use lapin::types::{AMQPValue, FieldTable};
use stomp_broker::Config;
use stomp_broker::backend::{Amqp, HostHeader};
use stomp_proto::Version;
use stomp_proto::client::{AckMode, SendRequest, SubscribeRequest};
use tokio::time::{sleep, timeout};

use crate::admin::connections;
#[cfg(unix)]
use crate::amqp::rabbitmqctl;
use crate::amqp::{amqp, start, uri};
use crate::support::{
    QUIET, TestBroker, Wire, body, delete_queues, header, is_redelivered, start_with_backend,
    within,
};

#[cfg(unix)]
async fn start_with(set: impl FnOnce(Amqp) -> Amqp) -> TestBroker {
    delete_queues(&uri()).await;
    start_with_backend(
        Config::default(),
        set(Amqp::new(&uri()).unwrap().host_header(HostHeader::Ignored)),
    )
    .await
}

async fn connected(broker: &TestBroker) -> Wire {
    broker.wire().await.connected(Version::V1_2).await
}

/// Declares the queue `a` behind the back of the broker.
async fn declare(arguments: &[(&str, AMQPValue)]) {
    let mut table = FieldTable::default();
    for (name, value) in arguments {
        table.insert((*name).into(), value.clone());
    }
    let connection = amqp().await;
    let channel = connection.create_channel().await.unwrap();
    let options = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    channel.queue_declare("a".into(), options, table).await.unwrap();
}

fn text(text: &str) -> AMQPValue {
    AMQPValue::LongString(text.into())
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_commit_that_meets_a_full_queue_names_what_was_published() {
    let broker = start().await;
    declare(&[("x-max-length", AMQPValue::LongInt(2)), ("x-overflow", text("reject-publish"))])
        .await;
    let mut wire = connected(&broker).await;
    wire.send("SEND\ndestination:/queue/c\n\njob\0SUBSCRIBE\nid:0\ndestination:/queue/c\nack:client\n\n\0").await;
    let job = wire.receive().await;
    let id = header(&job, "ack").unwrap();
    wire.send(&format!("BEGIN\ntransaction:t\n\n\0ACK\nid:{id}\ntransaction:t\n\n\0")).await;
    for (number, to) in (1..).zip(["/amq/queue/a", "/amq/queue/a", "/amq/queue/a", "/queue/b"]) {
        wire.send(&format!("SEND\ndestination:{to}\ntransaction:t\n\n{number}\0")).await;
    }
    wire.send("COMMIT\ntransaction:t\nreceipt:c\n\n\0").await;
    let error = wire.receive().await;
    let told = ["message", "receipt-id", "published", "refused"].map(|name| header(&error, name));
    assert_eq!(told, ["commit is incomplete", "c", "1-2,4", "3"].map(Some), "{error}");

    let mut peer = broker.client().await;
    peer.session().send(&SendRequest::new("/amq/queue/a")).unwrap();
    assert!(peer.error().await.1.starts_with("a queue refused the message: it is full"));
    for (queue, expected) in
        [("/amq/queue/a", &["1", "2"][..]), ("/queue/b", &["4"]), ("/queue/c", &["job"])]
    {
        let mut peer = broker.client().await;
        peer.subscribe(SubscribeRequest::new(queue)).await;
        assert_eq!(peer.bodies(expected.len()).await, expected);
        peer.expect_silence().await;
    }
}

#[cfg(unix)]
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn alarm_delays_sends_without_reporting_them_as_failed() {
    let patient = start_with(|amqp| amqp.request_timeout(Duration::MAX)).await;
    // The timeout also applies to the login, which can take seconds on a busy machine.
    let hasty = start_with(|amqp| amqp.request_timeout(Duration::from_secs(8))).await;
    let (mut waits, mut gives_up) = (connected(&patient).await, connected(&hasty).await);
    rabbitmqctl("set_vm_memory_high_watermark 0").await;
    waits.send("SEND\ndestination:/queue/a\nreceipt:r\n\nonce\0").await;
    gives_up.send("SEND\ndestination:/topic/b\nreceipt:r\n\nperhaps\0").await;
    let error = gives_up.receive().await;
    let early = timeout(QUIET, waits.receive()).await;
    rabbitmqctl("set_vm_memory_high_watermark 0.6").await;

    let told = ["message", "outcome", "receipt-id"].map(|name| header(&error, name));
    assert_eq!(told, [Some("broker is blocked"), Some("unknown"), None], "{error}");
    assert!(error.contains("RabbitMQ blocks senders: low on memory"), "{error}");
    assert!(early.is_err(), "{early:?}");
    assert!(waits.receive().await.starts_with("RECEIPT\nreceipt-id:r\n"));
    let mut peer = patient.client().await;
    peer.subscribe(SubscribeRequest::new("/queue/a")).await;
    assert_eq!(peer.bodies(1).await, ["once"]);
    peer.expect_silence().await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn sessions_that_take_one_job_each_get_all_jobs_of_a_quorum_queue() {
    for queue in ["/queue/a", "/amq/queue/a"] {
        let broker = start().await;
        if queue == "/amq/queue/a" {
            // So the broker has only the deliveries to tell the type by.
            declare(&[
                ("x-queue-type", text("quorum")),
                ("x-delivery-limit", AMQPValue::LongInt(20)),
            ])
            .await;
        }
        let mut peer = broker.client().await;
        let jobs: Vec<_> = (0..50).map(|number| format!("{number:02}")).collect();
        for job in &jobs {
            peer.request(
                SendRequest::new(queue).header("x-queue-type", "quorum").body(job.clone()),
            )
            .await;
        }
        let mut done = Vec::new();
        for _ in &jobs {
            let mut worker = broker.client().await;
            let request = SubscribeRequest::new(queue).header("x-queue-type", "quorum");
            worker.subscribe(request.ack_mode(AckMode::ClientIndividual)).await;
            let job = worker.message().await;
            worker.ack(&job);
            worker.disconnect().await;
            done.push(body(&job));
        }
        done.sort();
        assert_eq!(done, jobs, "{queue}");
    }
}

#[cfg(unix)]
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn paused_auto_subscriber_survives_the_consumer_timeout() {
    let set = async |timeout: u32, tick: u32| {
        rabbitmqctl(&format!(
            "eval 'application:set_env([{{rabbit, [{{consumer_timeout, {timeout}}}, {{channel_tick_interval, {tick}}}]}}]).'"
        ))
        .await;
    };
    let broker = start_with(|amqp| amqp.consumer_timeout(Duration::from_secs(1))).await;
    let mut sender = broker.client().await;
    // More than the sockets hold.
    let bodies: Vec<_> = (0..240).map(|number| format!("{number:60000}")).collect();
    for body in &bodies {
        sender.send("/queue/a", body).await;
    }
    // A channel reads the timeout when it opens, and the interval at each tick.
    set(4000, 200).await;
    let mut paused = broker.client().await;
    paused.subscribe(SubscribeRequest::new("/queue/a")).await;
    sleep(Duration::from_secs(5)).await;
    set(1_800_000, 60_000).await;
    for expected in &bodies {
        let message = paused.message().await;
        assert_eq!((body(&message).trim(), is_redelivered(&message)), (expected.trim(), false));
    }
    paused.disconnect().await;
    sender.subscribe(SubscribeRequest::new("/queue/a")).await;
    sender.expect_silence().await;
}

/// A full queue causes the same negative confirm as one that is being deleted, without a race.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn negative_confirm_for_a_topic_or_reply_ends_only_a_sender_that_asked_for_a_receipt() {
    let broker = start().await;
    declare(&[("x-max-length", AMQPValue::LongInt(0)), ("x-overflow", text("reject-publish"))])
        .await;
    let connection = amqp().await;
    let channel = connection.create_channel().await.unwrap();
    channel
        .queue_bind(
            "a".into(),
            "amq.topic".into(),
            "full".into(),
            QueueBindOptions::default(),
            FieldTable::default(),
        )
        .await
        .unwrap();
    for destination in ["/topic/full", "/reply-queue/a"] {
        let send = format!("SEND\ndestination:{destination}\n");
        let commit = "COMMIT\ntransaction:t\nreceipt:r\n\n\0";
        for confirmed in [
            format!("{send}receipt:r\n\n\0"),
            format!("BEGIN\ntransaction:t\n\n\0{send}transaction:t\n\n\0{commit}"),
        ] {
            let mut wire = connected(&broker).await;
            wire.request(&format!("{send}\n\0SEND\ndestination:/queue/b\nreceipt:r\n\n\0")).await;
            wire.send(&confirmed).await;
            assert_eq!(header(&wire.receive().await, "message"), Some("not confirmed"));
        }
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn every_way_of_leaving_returns_the_jobs_of_a_quorum_queue_in_order() {
    const UNSUBSCRIBE: &str = "UNSUBSCRIBE\nid:0\n\n\0";
    const DISCONNECT: &str = "DISCONNECT\n\n\0";
    const QUEUE: &str = "destination:/queue/a\nx-queue-type:quorum\nreceipt:r";
    for farewell in [&[UNSUBSCRIBE, DISCONNECT].concat(), UNSUBSCRIBE, DISCONNECT, "", "WRONG\n"] {
        let broker = start().await;
        let mut sender = connected(&broker).await;
        for job in 0..12 {
            sender.request(&format!("SEND\n{QUEUE}\nn:{job}\n\n\0")).await;
        }
        for job in 0..10 {
            let mut worker = connected(&broker).await;
            worker.request(&format!("SUBSCRIBE\nid:0\nack:client-individual\n{QUEUE}\n\n\0")).await;
            let [first, _second] = [worker.receive().await, worker.receive().await];
            assert_eq!(header(&first, "n"), Some(&*job.to_string()), "{farewell:?}");
            let id = header(&first, "ack").unwrap();
            worker.send(&format!("ACK\nid:{id}\n\n\0{farewell}")).await;
            drop(worker);
            within(async {
                while connections(&broker).await.len() > 1 {
                    sleep(QUIET / 10).await;
                }
            })
            .await;
        }
    }
}

/// Sends `frames` and DISCONNECT while quorum queues can commit nothing, as on a slow disk.
#[cfg(unix)]
async fn leave_during_a_stall(mut worker: Wire, frames: &str) {
    rabbitmqctl("eval 'sys:suspend(ra_log_wal).'").await;
    worker.send(&format!("{frames}DISCONNECT\nreceipt:r\n\n\0")).await;
    rabbitmqctl("eval 'timer:sleep(500), sys:resume(ra_log_wal).'").await;
    worker.request("").await;
}

/// Sends numbered jobs to the quorum queue `a`, and returns a worker with an ACK for each job that
/// it has prefetched.
#[cfg(unix)]
async fn quorum_worker(broker: &TestBroker, jobs: usize, prefetch: usize) -> (Wire, Vec<String>) {
    let mut worker = connected(broker).await;
    let sends = (0..jobs).map(|job| format!("SEND\ndestination:/amq/queue/a\nn:{job}\n\n\0"));
    worker.send(&sends.collect::<Vec<_>>().concat()).await;
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/amq/queue/a\nack:client-individual\n";
    worker.request(&format!("{subscribe}prefetch-count:{prefetch}\nreceipt:r\n\n\0")).await;
    let mut acks = Vec::new();
    for _ in 0..prefetch {
        acks.push(format!("ACK\nid:{}\n\n\0", header(&worker.receive().await, "ack").unwrap()));
    }
    (worker, acks)
}

/// Makes the broker recognise `a` as a quorum queue.
#[cfg(unix)]
async fn declare_through(broker: &TestBroker) {
    let mut peer = broker.client().await;
    peer.subscribe(SubscribeRequest::new("/queue/a").header("x-queue-type", "quorum")).await;
    peer.disconnect().await;
}

/// Returns the numbers of the next jobs in the queue `a`.
#[cfg(unix)]
async fn next_jobs(broker: &TestBroker, count: usize) -> Vec<usize> {
    let mut worker = connected(broker).await;
    worker.request("SUBSCRIBE\nid:0\ndestination:/amq/queue/a\nreceipt:r\n\n\0").await;
    let mut jobs = Vec::new();
    for _ in 0..count {
        jobs.push(header(&worker.receive().await, "n").unwrap().parse().unwrap());
    }
    worker.request("DISCONNECT\nreceipt:r\n\n\0").await;
    jobs
}

#[cfg(unix)]
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn unsubscribe_keeps_the_order_of_a_slow_quorum_queue() {
    for jobs in [2, 3, 6] {
        let broker = start().await;
        declare_through(&broker).await;
        let (worker, acks) = quorum_worker(&broker, jobs, 2).await;
        leave_during_a_stall(worker, &format!("{}UNSUBSCRIBE\nid:0\n\n\0", acks[0])).await;
        assert_eq!(next_jobs(&broker, jobs - 1).await, (1..jobs).collect::<Vec<_>>());
    }
}

#[cfg(unix)]
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn burst_of_acks_before_disconnect_reaches_a_slow_quorum_queue() {
    for (is_recognised, jobs) in [(false, 100), (true, 100), (true, 200)] {
        let broker = start().await;
        if is_recognised {
            declare_through(&broker).await;
        } else {
            declare(&[("x-queue-type", text("quorum"))]).await;
        }
        let (worker, acks) = quorum_worker(&broker, jobs, 100).await;
        leave_during_a_stall(worker, &acks[..90].concat()).await;
        let mut remaining = next_jobs(&broker, jobs - 90).await;
        remaining.sort_unstable();
        assert_eq!(remaining, (90..jobs).collect::<Vec<_>>());
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn prefetched_quorum_job_returns_when_the_older_one_is_acknowledged_after_unsubscribe() {
    let broker = start().await;
    let mut worker = broker.client().await;
    for job in ["1", "2", "3"] {
        worker
            .request(SendRequest::new("/queue/a").header("x-queue-type", "quorum").body(job))
            .await;
    }
    let request = || SubscribeRequest::new("/amq/queue/a").ack_mode(AckMode::ClientIndividual);
    let subscription = worker.subscribe(request()).await;
    let [first, second] = [worker.message().await, worker.message().await];
    worker.ack(&first);
    worker.session().unsubscribe(subscription).unwrap();
    worker.ack(&second);
    worker.subscribe(request()).await;
    assert_eq!(worker.bodies(1).await, ["3"]);
}
