//! Ends subscriptions while RabbitMQ's deliveries are in flight. A quorum queue must keep its order,
//! and the wait for that must not add up or affect a classic queue.

use core::time::Duration;

use lapin::options::QueueDeclareOptions;
use lapin::types::FieldTable;
use stomp_test::HANG_TIMEOUT;
use tokio::time::{Instant, sleep, timeout};

use crate::amqp::{channel, rabbitmqctl, start};
use crate::support::{QUIET, TestBroker, Wire, header, within};

/// The headers by which the broker recognises the quorum queue.
const QUORUM: &str = "destination:/queue/a\nx-queue-type:quorum";
const UNSUBSCRIBE: &str = "UNSUBSCRIBE\nid:0\n\n\0";
const DISCONNECT: &str = "DISCONNECT\nreceipt:r\n\n\0";
/// How long the broker waits for deliveries that may be in flight.
const WAIT: Duration = Duration::from_millis(250);
const SUBSCRIPTIONS: usize = 90;

/// Sends `jobs` jobs to a quorum queue. Then checks that they arrive in order at sessions that each
/// subscribe with `headers`, and send `ending` after their first job.
async fn assert_short_sessions_keep_the_order(jobs: usize, headers: &str, ending: &str) {
    // Only the SUBSCRIBE can reveal the queue's type to the workers' broker.
    let (senders_broker, broker) = (start().await, start().await);
    let mut sender = senders_broker.session().await;
    // While the first of these arrives, the others are still in flight.
    let body = "x".repeat(500_000);
    for job in 0..jobs {
        sender.request(&format!("SEND\n{QUORUM}\nn:{job}\nreceipt:r\n\n{body}\0")).await;
    }
    let mut expected = 0;
    while expected < jobs {
        let mut worker = broker.session().await;
        worker.send(&format!("SUBSCRIBE\nid:0\n{headers}\n\n\0")).await;
        let mut done = vec![worker.receive().await];
        if let Some(id) = header(&done[0], "ack") {
            worker.request(&format!("ACK\nid:{id}\n\n\0{ending}{DISCONNECT}")).await;
        } else {
            done.extend(worker.request(&format!("{ending}{DISCONNECT}")).await);
        }
        for job in done {
            assert_eq!(header(&job, "n"), Some(&*expected.to_string()), "{headers:?} {ending:?}");
            expected += 1;
        }
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn short_auto_sessions_keep_the_order_of_a_quorum_queue() {
    for ending in ["", UNSUBSCRIBE] {
        assert_short_sessions_keep_the_order(24, QUORUM, ending).await;
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn short_acknowledging_sessions_keep_the_order_of_a_quorum_queue() {
    let headers = format!("{QUORUM}\nack:client-individual");
    for ending in ["", UNSUBSCRIBE] {
        assert_short_sessions_keep_the_order(10, &headers, ending).await;
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn prefetch_of_one_keeps_the_order_of_an_unrecognised_quorum_queue() {
    let headers = "destination:/amq/queue/a\nack:client-individual\nprefetch-count:1";
    assert_short_sessions_keep_the_order(10, headers, "").await;
}

/// Returns a session whose subscriptions have each received one message, which drained the queue.
async fn worker_on_drained_queue(broker: &TestBroker, mode: &str) -> Wire {
    let mut worker = broker.session().await;
    for id in 0..SUBSCRIPTIONS {
        worker.request(&format!("SUBSCRIBE\nid:{id}\n{QUORUM}\nack:{mode}\nreceipt:r\n\n\0")).await;
    }
    // The queue's consumers take turns.
    worker.send(&format!("SEND\n{QUORUM}\n\n\0").repeat(SUBSCRIPTIONS)).await;
    for _ in 0..SUBSCRIPTIONS {
        worker.receive().await;
    }
    worker
}

#[tokio::test]
#[ignore = "measures time, so it runs alone"]
async fn timed_waits_for_a_drained_quorum_queue_do_not_add_up() {
    // A wait for each subscription would take 22.5 s.
    let limit = 80 * WAIT;
    let broker = start().await;
    let mut worker = worker_on_drained_queue(&broker, "auto").await;
    timeout(limit, worker.request(DISCONNECT)).await.expect("the waits add up");
    for mode in ["auto", "client-individual"] {
        let mut worker = worker_on_drained_queue(&broker, mode).await;
        let unsubscribe = async {
            for id in 0..SUBSCRIPTIONS {
                worker.request(&format!("UNSUBSCRIBE\nid:{id}\nreceipt:r\n\n\0")).await;
            }
        };
        timeout(limit, unsubscribe).await.expect("the waits add up");
        worker.request(DISCONNECT).await;
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn unsubscribing_from_a_drained_classic_queue_does_not_wait() {
    assert_unsubscribing_does_not_wait("destination:/queue/b", 1).await;
}

/// A consumer that waited would take new jobs, whose return counts towards the delivery limit.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn auto_subscription_leaves_a_drained_quorum_queue_without_a_wait() {
    // Ten jobs are a whole prefetch window.
    for jobs in [1, 10] {
        assert_unsubscribing_does_not_wait(QUORUM, jobs).await;
    }
}

/// Counts the subscriptions that are too short to include a wait. A busy machine only makes that take
/// more attempts, but if the broker waits, the count is never reached.
async fn assert_unsubscribing_does_not_wait(queue: &str, jobs: usize) {
    let broker = start().await;
    let mut worker = broker.session().await;
    within(async {
        let mut without_wait = 0;
        while without_wait < SUBSCRIPTIONS {
            let start = Instant::now();
            worker.send(&format!("SUBSCRIBE\nid:0\n{queue}\n\n\0")).await;
            worker.send(&format!("SEND\n{queue}\n\n\0").repeat(jobs)).await;
            for _ in 0..jobs {
                worker.receive().await;
            }
            worker.request("UNSUBSCRIBE\nid:0\nreceipt:r\n\n\0").await;
            without_wait += usize::from(start.elapsed() < WAIT);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn leaving_session_releases_a_classic_queue_before_it_waits_for_a_quorum_queue() {
    let broker = start().await;
    let mut worker = broker.session().await;
    worker.request(&format!("SUBSCRIBE\nid:0\n{QUORUM}\nreceipt:r\n\n\0")).await;
    worker.request("SUBSCRIBE\nid:1\ndestination:/queue/b\nreceipt:r\n\n\0").await;
    let channel = channel().await;
    let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
    let has_consumer = async || {
        let queue = channel.queue_declare("b".into(), passive, FieldTable::default()).await;
        queue.unwrap().consumer_count() > 0
    };
    assert!(has_consumer().await);

    // Quorum queues can commit nothing now, so the session cannot finish leaving.
    rabbitmqctl("eval 'sys:suspend(ra_log_wal).'").await;
    worker.send(DISCONNECT).await;
    let released = timeout(HANG_TIMEOUT, async {
        while has_consumer().await {
            sleep(QUIET / 10).await;
        }
    })
    .await;
    rabbitmqctl("eval 'sys:resume(ra_log_wal).'").await;
    assert!(released.is_ok(), "the classic queue still had its consumer");
    worker.request("").await;
}
