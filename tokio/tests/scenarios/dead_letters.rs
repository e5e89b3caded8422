//! A worker acknowledges a failed job only after the broker has confirmed its dead letter.

use std::assert_matches;

use stomp_tokio::{Config, Profile, SendError, Undeliverable, WorkerError};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::acknowledgements::confirm_all;
use crate::default_mode::QUEUE;
use crate::peer::{
    ACTIVEMQ, ARTEMIS, Connection, Peer, config, header, secs, start_as, within_a_second,
};
use crate::worker::{FAILED, FAILURE, Jobs};

type Run = JoinHandle<Result<(), WorkerError<String>>>;

/// Spawns a worker whose handler fails with `error`, and gives it one job.
async fn fail_one(config: Config, server: &str, error: &str) -> (Run, Peer, Connection) {
    let (client, peer, mut connection) = start_as(config, server).await;
    let error = error.to_owned();
    let run = tokio::spawn(async move {
        client.subscribe(QUEUE).worker().dead_letter(FAILED).run(async |_| Err(error.clone())).await
    });
    connection.confirm().await;
    connection.deliver_with("1", "a", "error:earlier\nerror-source:earlier\ncustomer:7\n").await;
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
        (config(), ACTIVEMQ, true),
        (config().receipts(false), ACTIVEMQ, true),
        (spring(), ACTIVEMQ, true),
        (spring().receipts(false), ACTIVEMQ, true),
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
    for (server, count) in [("", 1), (ARTEMIS, 1), (ACTIVEMQ, 0)] {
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
        let (_run, _peer, mut connection) = fail_one(config(), ACTIVEMQ, error).await;
        let copy = connection.frame().await;
        assert_eq!([header(&copy, "error"), header(&copy, "customer")], [expected, "7"].map(Some));
        assert_eq!(header(&copy, "error-source"), Some(QUEUE));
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
        assert_matches!(
            error,
            WorkerError::DeadLetter { job: None, forward } if forward == refused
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
async fn job_that_may_not_come_again_is_forwarded_after_one_lost_session_but_not_two() {
    for is_cut_twice in [false, true] {
        // An unidentified server may store nothing.
        let (run, mut peer, mut connection) = fail_one(config(), "", FAILURE).await;
        assert!(connection.frame().await.starts_with("SEND"));
        drop(connection);
        let mut connection = peer.accept().await;
        assert!(connection.confirm().await.starts_with("SUBSCRIBE"));
        if is_cut_twice {
            assert!(connection.frame().await.starts_with("SEND"));
            drop(connection);
            let error = within_a_second(run).await.unwrap().unwrap_err();
            let unknown = SendError::Unknown { received: false };
            assert_matches!(error, WorkerError::DeadLetter { forward, .. } if forward == unknown);
        } else {
            // The job belongs to the lost session, so it gets no ACK.
            assert_eq!((&*confirm_all(&mut connection).await, run.is_finished()), ("SEND", false));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn job_whose_dead_letter_ends_six_sessions_stops_the_worker() {
    let (run, mut peer, mut connection) = fail_one(config(), ACTIVEMQ, FAILURE).await;
    for _ in 1..6 {
        assert!(connection.frame().await.starts_with("SEND"));
        drop(connection);
        connection = peer.accept_as(ACTIVEMQ).await;
        assert!(connection.confirm().await.starts_with("SUBSCRIBE"));
        // The old copy is not forwarded again.
        assert_eq!(connection.frame().await, "");
        connection.deliver_with("1", "a", "redelivered:true\n").await;
    }
    assert!(connection.frame().await.starts_with("SEND"));
    drop(connection);
    let error = within_a_second(run).await.unwrap().unwrap_err();
    assert_matches!(error, WorkerError::DeadLetter { forward: SendError::Unknown { .. }, .. });
}

#[tokio::test(start_paused = true)]
async fn dead_letter_of_a_topic_waits_for_the_end_of_an_outage_unless_the_worker_stops() {
    for (seconds, failed) in [(4000, 1), (60, 0)] {
        let jobs = Jobs::new(&[]).await;
        let run = async {
            let worker = jobs.client.subscribe("/topic/a").worker().until(sleep(secs(seconds)));
            jobs.run(worker.dead_letter(FAILED)).await.unwrap();
            assert_eq!(jobs.start.elapsed(), secs(seconds));
        };
        tokio::join!(run, async {
            sleep(secs(1)).await;
            jobs.broker.put("/topic/a", "bad 2");
            sleep(secs(1)).await;
            jobs.broker.stop();
            sleep(secs(3600)).await;
            jobs.broker.start();
        });
        assert_eq!(jobs.left_in(FAILED).await.len(), failed);
    }
}

#[tokio::test(start_paused = true)]
async fn job_that_fails_while_the_worker_stops_is_still_forwarded() {
    let jobs = Jobs::new(&["bad 9"]).await;
    jobs.run(jobs.worker(5).dead_letter(FAILED)).await.unwrap();
    assert_eq!((jobs.left_in(QUEUE).await.len(), jobs.left_in(FAILED).await.len()), (0, 1));
}
