//! A failed COMMIT ends its session, whose messages are then redelivered in their original order.

use core::ops::Range;
use core::time::Duration;

use lapin::types::AMQPValue;
use stomp_broker::Config;
use stomp_broker::backend::MemoryLimits;

use crate::admin::{connections, get};
use crate::amqp::start_with_parameter;
use crate::amqp_promises::{
    declare, declare_bounded, receive_acks, send_jobs, subscribe_frame, text,
};
use crate::support::{TestBroker, Wire, advance_clock, header, start_in_memory, within};

const JOBS: &str = "/amq/queue/a";
/// The worker's prefetch count. Both groups of its ACKs exceed the 32 from which the RabbitMQ
/// backend ends a session differently.
const HELD: usize = 80;
/// The jobs that the worker acknowledges in the transaction.
const IN_TRANSACTION: Range<usize> = 5..40;
/// The jobs that it acknowledges after COMMIT, without waiting for the answer.
const AFTER_COMMIT: Range<usize> = 40..75;

/// A worker that holds the first jobs, and the consumer that gets them next.
struct Consumers {
    worker: Wire,
    acks: Vec<String>,
    standby: Wire,
}

impl Consumers {
    async fn subscribe(broker: &TestBroker) -> Self {
        let mut worker = broker.session().await;
        worker.send(&subscribe_frame(0, JOBS, Some(HELD))).await;
        let acks = receive_acks(&mut worker, HELD).await;
        let standby = broker.subscribed_session(JOBS).await;
        Self { worker, acks, standby }
    }

    /// Commits ACKs together with a SEND to each of `destinations`.
    async fn commit(&mut self, destinations: &[&str]) {
        let mut frames = vec!["BEGIN\n\n\0".to_owned()];
        frames.extend(destinations.iter().map(|to| format!("SEND\ndestination:{to}\n\n\0")));
        frames.extend_from_slice(&self.acks[IN_TRANSACTION]);
        frames.push("COMMIT\n\n\0".to_owned());
        let transaction = frames.concat().replace("\n\n", "\ntransaction:t\n\n");
        self.worker.send(&(transaction + &self.acks[AFTER_COMMIT].concat())).await;
    }

    /// Checks the worker's ERROR, and returns the numbers of the standby's first `count` jobs.
    async fn redelivered_after(mut self, message: &str, count: usize) -> Vec<usize> {
        let error = self.worker.receive().await;
        assert_eq!(header(&error, "message"), Some(message), "{error}");
        let numbers = self.standby.numbers(count).await;
        self.standby.request("DISCONNECT\nreceipt:r\n\n\0").await;
        numbers
    }
}

fn in_order(count: usize) -> Vec<usize> {
    (0..count).collect()
}

/// Starts a broker with the jobs, a full queue `b`, and capacity for one more queue.
async fn start_with_full_queue() -> TestBroker {
    let max_queue_len = 100_000;
    let max_wait = Duration::from_secs(3600);
    let limits = MemoryLimits { max_queue_len, max_queues: 3, max_wait, ..MemoryLimits::default() };
    let broker = start_in_memory(Config::default(), limits).await;
    send_jobs(&broker, "/queue/a", HELD).await;
    let fill = format!("SEND\ndestination:/queue/b\nreceipt:r\n\n{}\0", "x".repeat(max_queue_len));
    broker.session().await.request(&fill).await;
    broker
}

async fn wait_for_the_waiting_commit(broker: &TestBroker) {
    within(async { while get(broker, "/health").await["waiting_senders"] != 1 {} }).await;
}

#[tokio::test]
async fn refused_commit_redelivers_in_order() {
    for (destinations, message) in [
        (&["/nowhere/a"][..], "Unknown destination"),
        (&["/exchange/missing/a"], "not_found"),
        (&["/queue/c", "/queue/d"], "resource_error"),
    ] {
        let broker = start_with_full_queue().await;
        let mut consumers = Consumers::subscribe(&broker).await;
        consumers.commit(destinations).await;
        assert_eq!(consumers.redelivered_after(message, HELD).await, in_order(HELD), "{message}");
    }
}

#[tokio::test]
async fn commit_that_times_out_redelivers_in_order() {
    let broker = start_with_full_queue().await;
    let mut consumers = Consumers::subscribe(&broker).await;
    consumers.commit(&["/queue/b"]).await;
    wait_for_the_waiting_commit(&broker).await;
    advance_clock(Duration::from_secs(3600)).await;
    assert_eq!(consumers.redelivered_after("queue is full", HELD).await, in_order(HELD));
}

#[tokio::test]
async fn commit_that_is_refused_after_waiting_redelivers_in_order() {
    let broker = start_with_full_queue().await;
    let mut consumers = Consumers::subscribe(&broker).await;
    consumers.commit(&["/queue/b", "/queue/c"]).await;
    wait_for_the_waiting_commit(&broker).await;
    // This takes the last queue, and then makes space in the full one.
    let mut other = broker.session().await;
    other.send("SEND\ndestination:/queue/d\n\n\0SUBSCRIBE\nid:0\ndestination:/queue/b\n\n\0").await;
    assert_eq!(consumers.redelivered_after("resource_error", HELD).await, in_order(HELD));
}

/// Starts a broker on RabbitMQ with a small `frame_max`, and a queue `b` that refuses all messages.
async fn start_on_rabbitmq() -> TestBroker {
    let broker = start_with_parameter("frame_max=8192").await;
    declare_bounded("b", 0).await;
    broker
}

/// The cases fail in the planner, in the conversion to AMQP, and at each step of a COMMIT.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn failed_commit_redelivers_in_order_from_classic_and_quorum_queues() {
    let long_name = format!("/queue/{}", "x".repeat(256));
    let long_header = format!("/queue/c\nh:{}", "x".repeat(9000));
    for (destinations, message) in [
        (&["/nowhere/a"][..], "Unknown destination"),
        (&[&long_name], "Processing error"),
        (&["/queue/a\nx-max-length:1"], "precondition_failed"),
        (&[&long_header], "frame_error"),
        (&["/exchange/missing/a"], "not_found"),
        (&["/amq/queue/b", "/queue/c"], "commit is incomplete"),
    ] {
        for kind in ["classic", "quorum"] {
            // The standby of a single active consumer must not start with the backlog.
            for (is_single, jobs) in [(false, HELD), (true, HELD + 10)] {
                let broker = start_on_rabbitmq().await;
                let single = ("x-single-active-consumer", AMQPValue::Boolean(is_single));
                declare(&[("x-queue-type", text(kind)), single]).await;
                send_jobs(&broker, JOBS, jobs).await;
                // The broker recognises a quorum queue by this redelivery.
                let mut earlier = broker.session().await;
                earlier.send(&subscribe_frame(0, JOBS, Some(1))).await;
                earlier.receive().await;
                earlier.request("DISCONNECT\nreceipt:r\n\n\0").await;

                let mut consumers = Consumers::subscribe(&broker).await;
                consumers.commit(destinations).await;
                let numbers = consumers.redelivered_after(message, jobs).await;
                assert_eq!(numbers, in_order(jobs), "{message}, {kind}, {is_single}");
            }
        }
    }
}

/// Their acknowledgements wait for the COMMIT, and must not be dropped with it.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn auto_messages_that_arrive_during_a_failed_commit_are_not_redelivered() {
    let broker = start_on_rabbitmq().await;
    send_jobs(&broker, "/queue/a", 300).await;
    let subscribe = format!("SUBSCRIBE\nid:0\ndestination:{JOBS}\n\n\0");
    let sends = "SEND\ndestination:/amq/queue/b\ntransaction:t\n\n\0".repeat(2);
    let mut worker = broker.session().await;
    let transaction = format!("BEGIN\ntransaction:t\n\n\0{sends}COMMIT\ntransaction:t\n\n\0");
    worker.send(&format!("{subscribe}{transaction}")).await;
    let mut frames = worker.receive_to_end().await;
    assert_eq!(header(&frames.pop().unwrap(), "message"), Some("commit is incomplete"));
    drop(worker);
    within(async { while !connections(&broker).await.is_empty() {} }).await;

    let mut next = broker.session().await;
    next.send(&subscribe).await;
    assert_eq!(header(&next.receive().await, "n"), Some(&*frames.len().to_string()));
}
