//! A worker sends each result without a receipt, and then acknowledges its job. The job must stay in its
//! queue unless RabbitMQ has confirmed the result.

use lapin::options::QueueDeleteOptions;

use crate::amqp::{channel, start};
use crate::amqp_promises::{declare_bounded, receive_acks, send_jobs, subscribe_frame};
use crate::ended_subscriptions::{UNSUBSCRIBE, receive_one, settle};
use crate::support::{TestBroker, Wire, header};

const JOBS: usize = 20;
const DISCONNECT: &str = "DISCONNECT\nreceipt:r\n\n\0";

/// Returns a worker that holds `count` jobs of the queue `c`, and their ACKs.
async fn worker_with_jobs(broker: &TestBroker, count: usize) -> (Wire, Vec<String>) {
    send_jobs(broker, "/queue/c", count).await;
    let mut worker = broker.session().await;
    worker.send(&subscribe_frame(1, "/queue/c", Some(count))).await;
    let acks = receive_acks(&mut worker, count).await;
    (worker, acks)
}

/// Checks that the next jobs in the queue `c` have these numbers.
async fn assert_jobs_return(broker: &TestBroker, jobs: impl IntoIterator<Item = usize>) {
    let mut next = broker.session().await;
    next.send("SUBSCRIBE\nid:0\ndestination:/queue/c\n\n\0").await;
    for job in jobs {
        assert_eq!(header(&next.receive().await, "n"), Some(&*job.to_string()));
    }
    next.request(DISCONNECT).await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn refused_result_keeps_its_job_however_the_worker_continues() {
    for (results, message) in [
        ("/amq/queue/a", "not confirmed"),
        ("/queue/b", "not_found"),
        ("/exchange/missing/k", "not_found"),
    ] {
        for (command, ending) in [
            ("ACK\n", ""),
            ("ACK\n", DISCONNECT),
            ("ACK\n", "UNSUBSCRIBE\nid:1\n\n\0"),
            ("NACK\nrequeue:false\n", ""),
        ] {
            let broker = start().await;
            declare_bounded("a", 0).await;
            let (mut worker, acks) = worker_with_jobs(&broker, JOBS).await;
            // The session does not declare this queue again.
            worker.request("SEND\ndestination:/queue/b\nreceipt:r\n\n\0").await;
            let channel = channel().await;
            channel.queue_delete("b".into(), QueueDeleteOptions::default()).await.unwrap();

            let send = format!("SEND\ndestination:{results}\n\n\0");
            let frames = acks.concat().replace("ACK\n", &format!("{send}{command}"));
            let error = worker.refused(&(frames + ending)).await;
            assert_eq!(header(&error, "message"), Some(message), "{error}");
            assert_jobs_return(&broker, 0..JOBS).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn only_the_jobs_from_the_first_refused_result_on_return() {
    let broker = start().await;
    declare_bounded("a", 5).await;
    let (worker, acks) = worker_with_jobs(&broker, JOBS).await;
    worker
        .refused(&acks.concat().replace("ACK\n", "SEND\ndestination:/amq/queue/a\n\n\0ACK\n"))
        .await;
    assert_jobs_return(&broker, 5..JOBS).await;
}

/// The transaction's ACK is for a freed message, so the COMMIT is handled like a plain SEND.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn failed_commit_of_one_send_keeps_the_job_that_is_acknowledged_after_it() {
    let broker = start().await;
    declare_bounded("a", 0).await;
    let (mut worker, acks) = worker_with_jobs(&broker, 1).await;
    let event = receive_one(&mut worker, "/topic/a", "").await;
    worker.request(UNSUBSCRIBE).await;
    worker.send("BEGIN\ntransaction:t\n\n\0").await;
    worker.send("SEND\ndestination:/amq/queue/a\ntransaction:t\n\n\0").await;
    worker.request(&settle("ACK", &event, "transaction:t\n")).await;
    worker.refused(&format!("COMMIT\ntransaction:t\n\n\0{}", acks[0])).await;
    assert_jobs_return(&broker, [0]).await;
}

#[cfg(unix)]
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn stalled_result_holds_back_the_ack_but_not_a_later_send() {
    use tokio::time::timeout;

    use crate::amqp::rabbitmqctl;
    use crate::amqp_promises::{declare, text};
    use crate::amqp_refused_subscribe::{RESUME, STALL, quorum_sender};
    use crate::support::QUIET;

    let broker = start().await;
    declare(&[("x-queue-type", text("quorum"))]).await;
    send_jobs(&broker, "/queue/c", 2).await;
    let mut worker = quorum_sender(&broker).await;
    worker.send(&subscribe_frame(0, "/queue/c", Some(1))).await;
    let ack = receive_acks(&mut worker, 1).await.concat();
    let mut observer = broker.subscribed_session("/queue/b").await;

    rabbitmqctl(STALL).await;
    let result = "SEND\ndestination:/amq/queue/a\n\n\0";
    worker.send(&format!("{result}{ack}SEND\ndestination:/queue/b\n\n\0")).await;
    let later = observer.try_receive().await;
    let next_job = timeout(QUIET, worker.receive()).await;
    rabbitmqctl(RESUME).await;

    assert!(later.is_some() && next_job.is_err(), "{later:?} {next_job:?}");
    assert_eq!(header(&worker.receive().await, "n"), Some("1"));
}
