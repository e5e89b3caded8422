//! A worker acknowledges a failed job only after the broker has confirmed its dead letter.

use stomp_tokio::{Config, Profile, SendError, Undeliverable, WorkerError};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::acknowledgements::confirm_all;
use crate::default_mode::QUEUE;
use crate::peer::{
    ARTEMIS, Connection, Peer, RABBITMQ, config, header, secs, start_as, within_a_second,
};
use crate::worker::{FAILURE, Jobs};

const FAILED: &str = "/queue/failed";

type Run = JoinHandle<Result<(), WorkerError<String>>>;

/// Spawns a worker whose handler fails with `error`, and gives it one job.
async fn fail_one(config: Config, server: &str, error: &str) -> (Run, Peer, Connection) {
    let (client, peer, mut connection) = start_as(config, server).await;
    let error = error.to_owned();
    let run = tokio::spawn(async move {
        client.subscribe(QUEUE).worker().dead_letter(FAILED).run(async |_| Err(error.clone())).await
    });
    connection.confirm().await;
    connection.deliver_with("1", "a", "error:earlier\ncustomer:7\n").await;
    (run, peer, connection)
}

#[tokio::test(start_paused = true)]
async fn job_is_forwarded_after_its_last_attempt_and_the_worker_goes_on() {
    for (attempts, calls, failed) in [(2, 3, &["flaky 0"][..]), (3, 4, &[])] {
        let jobs = Jobs::new(&["flaky 0", "ok 0"]).await;
        jobs.run(jobs.worker(9).attempts(attempts).dead_letter(FAILED)).await.unwrap();
        assert_eq!((jobs.starts().len(), jobs.left_in(QUEUE).await.len()), (calls, 0));
        assert_eq!(jobs.left_in(FAILED).await, failed);
    }
}

#[tokio::test(start_paused = true)]
async fn ack_waits_for_the_receipt_wherever_one_can_come() {
    let spring = || config().profile(Profile::Spring);
    for (config, server, has_receipt) in [
        (config(), RABBITMQ, true),
        (config().receipts(false), RABBITMQ, true),
        (spring(), RABBITMQ, true),
        (spring().receipts(false), RABBITMQ, true),
        (spring(), "", false),
    ] {
        let (run, _peer, mut connection) = fail_one(config, server, FAILURE).await;
        let copy = connection.frame().await;
        assert!(copy.starts_with("SEND\ndestination:/queue/failed\n") && copy.ends_with("\n\na"));
        assert_eq!(header(&copy, "receipt").is_some(), has_receipt, "{copy}");
        if let Some(receipt) = header(&copy, "receipt") {
            assert_eq!(connection.frame().await, "");
            connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
        }
        assert_eq!((&*confirm_all(&mut connection).await, run.is_finished()), ("ACK:a", false));
    }
}

#[tokio::test(start_paused = true)]
async fn copy_is_anycast_wherever_the_server_may_be_artemis() {
    for (server, count) in [("", 1), (ARTEMIS, 1), (RABBITMQ, 0)] {
        let (_run, _peer, mut connection) = fail_one(config(), server, FAILURE).await;
        let copy = connection.frame().await;
        assert_eq!(copy.matches("\ndestination-type:ANYCAST\n").count(), count, "{copy}");
    }
}

#[tokio::test(start_paused = true)]
async fn copy_keeps_the_headers_and_gets_the_error_on_one_short_line() {
    for (error, expected) in [
        (FAILURE, FAILURE),
        (" one\ntwo\0three\\four\r\n", "one two three/four"),
        (&"é".repeat(501), &"é".repeat(500)),
    ] {
        let (_run, _peer, mut connection) = fail_one(config(), RABBITMQ, error).await;
        let copy = connection.frame().await;
        assert_eq!([header(&copy, "error"), header(&copy, "customer")], [expected, "7"].map(Some));
        assert!(!copy.contains("earlier"), "{copy}");
    }
}

#[tokio::test(start_paused = true)]
async fn destination_that_may_keep_nothing_is_refused_before_the_first_job() {
    for destination in ["/amq/queue/a", "/topic/a", "/exchange/a/b", "a", "/queue/", ""] {
        let jobs = Jobs::new(&["ok 0"]).await;
        let error = jobs.run(jobs.worker(9).dead_letter(destination)).await.unwrap_err();
        assert!(error.to_string().contains("`/queue/NAME`"), "{error}");
        let refused = SendError::Undeliverable(Undeliverable::NotAQueue);
        assert!(
            matches!(error, WorkerError::DeadLetter { job: None, forward } if forward == refused)
        );
        assert_eq!(jobs.left_in(QUEUE).await, ["ok 0"]);
    }
}

#[tokio::test(start_paused = true)]
async fn rejected_forward_stops_the_worker_with_both_errors_and_keeps_the_job() {
    let jobs = Jobs::new(&["bad 0", "ok 0"]).await;
    jobs.broker.refuse(FAILED);
    let error = jobs.run(jobs.worker(9).dead_letter(FAILED)).await.unwrap_err();
    let text = error.to_string();
    assert!(text.contains(FAILURE) && text.contains("access_refused"), "{text}");
    let WorkerError::DeadLetter { job, forward } = error else { panic!("{error:?}") };
    assert!(job == Some(FAILURE) && matches!(forward, SendError::Rejected { .. }));
    assert_eq!(jobs.left_in(QUEUE).await, ["bad 0", "ok 0"]);
}

#[tokio::test(start_paused = true)]
async fn forward_survives_one_lost_session_but_not_two() {
    for is_cut_twice in [false, true] {
        let (run, mut peer, mut connection) = fail_one(config(), RABBITMQ, FAILURE).await;
        assert!(connection.frame().await.starts_with("SEND"));
        drop(connection);
        let mut connection = peer.accept_as(RABBITMQ).await;
        assert!(connection.confirm().await.starts_with("SUBSCRIBE"));
        if is_cut_twice {
            assert!(connection.frame().await.starts_with("SEND"));
            drop(connection);
            let error = within_a_second(run).await.unwrap().unwrap_err();
            let unknown = SendError::Unknown { received: false };
            assert!(matches!(error, WorkerError::DeadLetter { forward, .. } if forward == unknown));
        } else {
            // The job belongs to the lost session, so it gets no ACK.
            assert_eq!((&*confirm_all(&mut connection).await, run.is_finished()), ("SEND", false));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn forward_waits_for_the_end_of_an_outage_unless_the_worker_stops() {
    // After the outage, the job is delivered and forwarded a second time.
    for (seconds, left, failed) in [(4000, 0, 2), (60, 1, 0)] {
        let jobs = Jobs::new(&["bad 2"]).await;
        let run = async {
            jobs.run(jobs.worker(seconds).dead_letter(FAILED)).await.unwrap();
            assert_eq!(jobs.start.elapsed(), secs(seconds));
        };
        tokio::join!(run, async {
            sleep(secs(1)).await;
            jobs.broker.stop();
            sleep(secs(3600)).await;
            jobs.broker.start();
        });
        assert_eq!(
            (jobs.left_in(QUEUE).await.len(), jobs.left_in(FAILED).await.len()),
            (left, failed)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn job_that_fails_while_the_worker_stops_is_still_forwarded() {
    let jobs = Jobs::new(&["bad 9"]).await;
    jobs.run(jobs.worker(5).dead_letter(FAILED)).await.unwrap();
    assert_eq!((jobs.left_in(QUEUE).await.len(), jobs.left_in(FAILED).await.len()), (0, 1));
}
