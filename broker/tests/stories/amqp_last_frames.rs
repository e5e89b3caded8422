//! Sends the frames of each row in the manual's table "Ending a subscription", and checks its goal.

use lapin::types::AMQPValue;

use crate::amqp::{rabbitmqctl, start};
use crate::amqp_promises::{declare, send_jobs, subscribe_frame, text};
use crate::amqp_stalls::{assert_no_job_is_left, disconnect_during_stall, quorum_worker};
use crate::markdown;
use crate::support::{TestBroker, Wire, header};

const MANUAL: &str = include_str!("../../../docs/broker-amqp.md");
const QUEUE: &str = "/amq/queue/a";
/// The broker treats a quorum queue differently once it has recognised it.
const QUEUE_TYPES: [(&str, bool); 3] = [("classic", false), ("quorum", false), ("quorum", true)];

/// A row of the table.
#[derive(Debug)]
struct Row {
    prefetch: &'static str,
    commands: Vec<&'static str>,
}

impl Row {
    /// Returns the rows whose goal contains `goal`.
    fn all(goal: &str) -> Vec<Self> {
        let mut rows = Vec::new();
        for cells in &markdown::table(MANUAL, "goal")[1..] {
            if cells[0].contains(goal) {
                rows.push(Self { prefetch: cells[1], commands: cells[2].split(", ").collect() });
            }
        }
        assert!(!rows.is_empty(), "the manual has no row for {goal:?}");
        rows
    }

    /// Returns the frames before DISCONNECT. `acks` has an ACK frame for each finished message.
    fn frames(&self, acks: &str) -> String {
        let mut acks = acks.to_owned();
        let mut frames = String::new();
        for command in &self.commands {
            match *command {
                "BEGIN" => {
                    frames += "BEGIN\ntransaction:t\n\n\0";
                    acks = acks.replace("ACK\n", "ACK\ntransaction:t\n");
                }
                "ACK" | "all ACKs" => frames += &acks,
                "UNSUBSCRIBE" => frames += "UNSUBSCRIBE\nid:0\n\n\0",
                "COMMIT" => frames += "COMMIT\ntransaction:t\n\n\0",
                "DISCONNECT" => {}
                other => panic!("unknown frame in the manual: {other}"),
            }
        }
        frames
    }

    async fn subscribe(&self, worker: &mut Wire) {
        worker.send(&subscribe_frame(0, QUEUE, Some(self.prefetch.parse().unwrap()))).await;
    }

    /// Sends the frames, and checks that no further message arrives.
    async fn finish(&self, worker: &mut Wire, ack: &str) {
        let last = match self.commands.last() {
            Some(&"DISCONNECT") => "DISCONNECT\nreceipt:r\n\n\0",
            _ => "SEND\ndestination:/topic/none\nreceipt:r\n\n\0",
        };
        assert_eq!(worker.request(&(self.frames(ack) + last)).await, [""; 0], "{self:?}");
    }
}

fn number(job: &str) -> usize {
    header(job, "n").unwrap().parse().unwrap()
}

fn ack_frame(job: &str) -> String {
    format!("ACK\nid:{}\n\n\0", header(job, "ack").unwrap())
}

/// Starts a broker whose queue has the jobs `0..count`.
async fn start_with_jobs(
    (kind, is_recognised): (&str, bool),
    is_single_active: bool,
    count: usize,
) -> TestBroker {
    let broker = start().await;
    let single = ("x-single-active-consumer", AMQPValue::Boolean(is_single_active));
    declare(&[("x-queue-type", text(kind)), single]).await;
    if is_recognised {
        // The broker recognises the queue by a redelivery.
        send_jobs(&broker, QUEUE, 1).await;
        let mut worker = broker.session().await;
        worker.send(&subscribe_frame(0, QUEUE, Some(1))).await;
        let ack = ack_frame(&worker.receive().await);
        worker.send(&format!("N{ack}")).await;
        let ack = ack_frame(&worker.receive().await);
        worker.request(&format!("{ack}DISCONNECT\nreceipt:r\n\n\0")).await;
    }
    send_jobs(&broker, QUEUE, count).await;
    broker
}

/// Returns the jobs that the standby gets after the active consumer has left with job 0.
async fn jobs_of_standby(row: &Row, queue_type: (&str, bool), count: usize) -> Vec<usize> {
    let broker = start_with_jobs(queue_type, true, 5).await;
    let mut active = broker.session().await;
    row.subscribe(&mut active).await;
    let ack = ack_frame(&active.receive().await);
    let mut standby = broker.subscribed_session(QUEUE).await;
    row.finish(&mut active, &ack).await;
    let jobs = standby.numbers(count).await;
    assert_eq!(standby.request("DISCONNECT\nreceipt:r\n\n\0").await, [""; 0], "{row:?}");
    jobs
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn standby_continues_in_order() {
    for (goal, expected) in [("after a finished", 1..5), ("with an unfinished", 0..5)] {
        for row in Row::all(goal) {
            for queue_type in QUEUE_TYPES {
                let jobs = jobs_of_standby(&row, queue_type, expected.len()).await;
                assert_eq!(jobs, expected.clone().collect::<Vec<_>>(), "{row:?} {queue_type:?}");
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn workers_that_stay_connected_leave_every_later_job_to_the_other() {
    const JOBS: usize = 6;
    for row in Row::all("stay connected") {
        for queue_type in QUEUE_TYPES {
            let broker = start_with_jobs(queue_type, false, JOBS).await;
            let mut workers = [broker.session().await, broker.session().await];
            for expected in 0..JOBS {
                let worker = &mut workers[expected % 2];
                row.subscribe(worker).await;
                let job = worker.receive().await;
                assert_eq!(number(&job), expected, "{row:?} {queue_type:?}");
                assert_eq!(header(&job, "redelivered"), Some("false"), "{row:?} {queue_type:?}");
                row.finish(worker, &ack_frame(&job)).await;
            }
            for mut worker in workers {
                worker.request("DISCONNECT\nreceipt:r\n\n\0").await;
            }
            assert_no_job_is_left(&broker).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn stalled_quorum_queue_repeats_no_acknowledged_job() {
    let set_soft_limit = async |limit: usize| {
        let call = format!("application:set_env(rabbit, quorum_commands_soft_limit, {limit})");
        rabbitmqctl(&format!("eval '{call}.'")).await;
    };
    for row in Row::all("no acknowledged message") {
        assert_eq!(row.prefetch, "any");
        // Both exceed the soft limit, and only the first exceeds the one that the broker assumes.
        for prefetch in [100, 20] {
            let broker = start_with_jobs(("quorum", false), false, 0).await;
            // RabbitMQ reads the limit when a channel first uses the queue.
            set_soft_limit(4).await;
            let (worker, acks) = quorum_worker(&broker, prefetch, prefetch).await;
            set_soft_limit(32).await;
            disconnect_during_stall(worker, &row.frames(&acks.concat())).await;
            assert_no_job_is_left(&broker).await;
        }
    }
}
