//! An outage makes a job neither done nor dead, unless the job itself keeps ending the sessions.

use core::cell::{Cell, RefCell};
use core::future::ready;

use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Message, Worker, WorkerError};
use tokio::time::sleep;

use crate::acknowledgements::confirm_all;
use crate::default_mode::{Choice, QUEUE};
use crate::peer::{ACTIVEMQ, ARTEMIS, config, run_until_idle, secs, start_as};
use crate::worker::{FAILED, FAILURE, Jobs, backoff};

/// Ends the session of a job, and fails.
async fn cut_and_fail(broker: &Broker) -> Result<(), &'static str> {
    broker.cut();
    run_until_idle().await;
    Err(FAILURE)
}

#[tokio::test(start_paused = true)]
async fn old_copy_is_neither_retried_nor_forwarded_and_does_not_stop_the_worker() {
    // The session ends during the first attempt, between the attempts, or during the last one.
    for (cut_after, failures) in [(5, 1), (20, 1), (135, 2)] {
        for dead_letter in [None, Some(FAILED)] {
            let jobs = Jobs::new(&["job"]).await;
            let calls = RefCell::new(Vec::new());
            let worker = jobs.worker(900).attempts(2).backoff(backoff(100, 100));
            let worker = dead_letter.into_iter().fold(worker, Worker::dead_letter);
            let run = worker.run(async |job| {
                let is_redelivered = job.header("redelivered").is_some();
                calls.borrow_mut().push(is_redelivered);
                let seconds = if calls.borrow().len() == 1 { 10 } else { 100 };
                sleep(secs(seconds)).await;
                if is_redelivered { Ok(()) } else { Err(FAILURE) }
            });
            let (result, ()) = tokio::join!(run, async {
                sleep(secs(cut_after)).await;
                jobs.broker.cut();
            });
            result.unwrap();
            assert_eq!(calls.take(), [vec![false; failures], vec![true]].concat());
            assert_eq!((jobs.left_in(QUEUE).await.len(), jobs.left_in(FAILED).await.len()), (0, 0));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn job_that_may_not_come_again_keeps_its_attempts_and_its_dead_letter() {
    let table: [(_, _, Choice, _, _); 9] = [
        (ACTIVEMQ, QUEUE, |call| call, "", false),
        (ACTIVEMQ, QUEUE, |call| call, "x-stream-offset:7\n", true),
        (ACTIVEMQ, QUEUE, |call| call, "handler:acks\n", true),
        (ACTIVEMQ, QUEUE, |call| call, "handler:discards\n", true),
        (ACTIVEMQ, QUEUE, |call| call.ack_on_take(), "", true),
        (ACTIVEMQ, QUEUE, |call| call.ack_mode(AckMode::Auto), "", true),
        (ACTIVEMQ, "/topic/a", |call| call, "", true),
        (ACTIVEMQ, "/topic/a", |call| call.ack_mode(AckMode::ClientIndividual), "", true),
        ("", QUEUE, |call| call, "", true),
    ];
    for (row, (server, source, choose, headers, is_kept)) in table.into_iter().enumerate() {
        let (client, mut peer, mut connection) = start_as(config(), server).await;
        let calls = Cell::new(0);
        let worker = choose(client.subscribe(source)).worker().attempts(2).dead_letter(FAILED);
        let run = worker.run(async |job| {
            if calls.replace(calls.get() + 1) == 0 {
                match job.header("handler").as_deref() {
                    Some("acks") => job.ack().await.unwrap(),
                    Some(_) => job.nack_with(&[("requeue", "false")]).await.unwrap(),
                    None => {}
                }
                sleep(secs(5)).await;
            }
            Err(FAILURE)
        });
        let script = async {
            connection.confirm().await;
            connection.deliver_with("1", "a", headers).await;
            sleep(secs(1)).await;
            drop(connection);
            let mut connection = peer.accept_as(server).await;
            connection.confirm().await;
            sleep(secs(9)).await;
            confirm_all(&mut connection).await
        };
        let frames = tokio::select! {
            result = run => panic!("row {row}: {result:?}"),
            frames = script => frames,
        };
        assert_eq!((calls.get(), &*frames), if is_kept { (2, "SEND") } else { (1, "") }, "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn job_that_fails_in_three_lost_sessions_is_not_run_again() {
    for (cuts, dead_letter, expected_calls, left, failed) in [
        (2, Some(FAILED), 3, 0, 0),
        (2, None, 3, 0, 0),
        (3, Some(FAILED), 3, 0, 1),
        (3, None, 3, 1, 0),
    ] {
        let jobs = Jobs::new(&["job"]).await;
        let calls = Cell::new(0);
        let worker =
            dead_letter.into_iter().fold(jobs.worker(900).attempts(5), Worker::dead_letter);
        let result = worker.run(async |_| {
            calls.set(calls.get() + 1);
            if calls.get() <= cuts { cut_and_fail(&jobs.broker).await } else { Ok(()) }
        });
        let result = result.await;
        assert_eq!(matches!(result, Err(WorkerError::Job(FAILURE))), left == 1, "{result:?}");
        assert_eq!((calls.get(), result.is_ok()), (expected_calls, left == 0));
        for letter in jobs.broker.received() {
            assert_eq!(letter.header("error").unwrap(), FAILURE);
        }
        assert_eq!(jobs.left_in(QUEUE).await.len(), left);
        assert_eq!(jobs.left_in(FAILED).await.len(), failed);
    }
}

#[tokio::test(start_paused = true)]
async fn equal_jobs_do_not_add_up_their_lost_sessions() {
    // They fail in turn, or all in one session.
    for concurrency in [1, 5] {
        let jobs = Jobs::new(&["refresh"; 5]).await;
        let worker = jobs.worker(900).concurrency(concurrency).dead_letter(FAILED);
        let result = worker.run(async |job| match job.header("redelivered") {
            Some(_) => Ok(()),
            None => cut_and_fail(&jobs.broker).await,
        });
        result.await.unwrap();
        assert_eq!((jobs.left_in(QUEUE).await.len(), jobs.left_in(FAILED).await.len()), (0, 0));
    }
}

/// Delivers each job in a session of its own, which ends before the job fails. Then delivers job `a`
/// with these headers, and returns whether the worker forwards it without running it.
async fn is_given_up_after(lost: &[&str], headers: &str, dead_letter: Option<&str>) -> bool {
    let (client, mut peer, mut connection) = start_as(config(), ACTIVEMQ).await;
    let handler = async |job: &Message| {
        sleep(secs(2)).await;
        ready(if job.is_stale() { Err(FAILURE) } else { Ok(()) }).await
    };
    let worker =
        dead_letter.into_iter().fold(client.subscribe(QUEUE).worker(), Worker::dead_letter);
    let script = async {
        connection.confirm().await;
        for job in lost {
            connection.deliver_with("1", job, "redelivered:true\n").await;
            sleep(secs(1)).await;
            connection.close().await;
            connection = peer.accept_as(ACTIVEMQ).await;
            connection.confirm().await;
            sleep(secs(9)).await;
        }
        connection.deliver_with("1", "a", headers).await;
        sleep(secs(3)).await;
        confirm_all(&mut connection).await
    };
    let frames = tokio::select! {
        result = worker.run(handler) => panic!("{result:?}"),
        frames = script => frames,
    };
    assert!(["SEND ACK:a", "ACK:a"].contains(&&*frames), "{frames}");
    frames.starts_with("SEND")
}

#[tokio::test(start_paused = true)]
async fn lost_sessions_count_only_against_a_redelivery_with_the_same_body_and_correlation_id() {
    for (lost, headers, expected) in [
        (["a", "a", "a"], "redelivered:true\n", true),
        (["a", "b", "a"], "redelivered:true\n", false),
        (["a", "a", "a"], "redelivered:false\n", false),
        (["a", "a", "a"], "redelivered:true\ncorrelation-id:7\n", false),
    ] {
        assert_eq!(is_given_up_after(&lost, headers, Some(FAILED)).await, expected, "{headers}");
    }
}

#[tokio::test(start_paused = true)]
async fn lost_job_is_forgotten_after_a_hundred_sessions() {
    let others: Vec<_> = (0..100).map(|number| number.to_string()).collect();
    for (count, expected) in [(99, true), (100, false)] {
        let mut lost = vec!["a"; 3];
        lost.extend(others.iter().take(count).map(String::as_str));
        assert_eq!(is_given_up_after(&lost, "redelivered:true\n", Some(FAILED)).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn fifteenth_return_makes_a_dead_letter_only_if_the_worker_has_a_queue_for_it() {
    for (headers, dead_letter, expected) in [
        ("redelivered:true\nx-delivery-count:14\n", Some(FAILED), false),
        ("redelivered:true\nx-delivery-count:15\n", Some(FAILED), true),
        ("redelivered:true\nx-delivery-count:15\n", None, false),
        ("redelivered:true\nx-delivery-count:many\n", Some(FAILED), false),
        // This one is the producer's own header.
        ("redelivered:false\nx-delivery-count:15\n", Some(FAILED), false),
    ] {
        assert_eq!(is_given_up_after(&[], headers, dead_letter).await, expected, "{headers}");
    }
}

#[tokio::test(start_paused = true)]
async fn worker_that_starts_in_an_outage_waits_for_a_session() {
    let broker = Broker::new();
    broker.put(QUEUE, "job");
    broker.stop();
    let client = broker.config().receipt_timeout(secs(30)).connect_in_background();
    let worker = client.subscribe(QUEUE).worker().until(sleep(secs(900)));
    let (result, ()) = tokio::join!(worker.run(async |job| job.ack().await), async {
        sleep(secs(600)).await;
        broker.start();
    });
    result.unwrap();
    assert_eq!(broker.waiting(QUEUE) + broker.unacknowledged(QUEUE), 0);
}

#[tokio::test(start_paused = true)]
async fn session_that_is_lost_after_the_first_attempt_counts_half() {
    // Each session ends between the first two attempts, or during the second.
    for attempts_per_session in [1, 2] {
        for (cuts, dead_letter, left, failed) in
            [(5, Some(FAILED), 0, 0), (5, None, 0, 0), (6, Some(FAILED), 0, 1), (6, None, 1, 0)]
        {
            let jobs = Jobs::new(&["job"]).await;
            let calls = Cell::new(0_u32);
            let worker = jobs.worker(9000).attempts(5).backoff(backoff(100, 100));
            let run = dead_letter.into_iter().fold(worker, Worker::dead_letter).run(async |_| {
                calls.set(calls.get() + 1);
                if calls.get() > cuts * attempts_per_session {
                    return Ok(());
                }
                if attempts_per_session == 1 {
                    let broker = jobs.broker.clone();
                    tokio::spawn(async move {
                        sleep(secs(10)).await;
                        broker.cut();
                    });
                } else if calls.get().is_multiple_of(2) {
                    return cut_and_fail(&jobs.broker).await;
                }
                Err(FAILURE)
            });
            let result = run.await;
            assert_eq!(matches!(result, Err(WorkerError::Job(FAILURE))), left == 1, "{result:?}");
            assert_eq!(calls.get(), cuts * attempts_per_session + u32::from(cuts == 5));
            assert_eq!(jobs.left_in(QUEUE).await.len(), left);
            assert_eq!(jobs.left_in(FAILED).await.len(), failed);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_lost_session_counts_in_full_if_the_queue_has_a_delivery_limit() {
    for (server, is_quorum, cuts, dead_letter, expected) in [
        (ACTIVEMQ, false, 3, Some(FAILED), "ACK:a"),
        (ACTIVEMQ, false, 3, None, "ACK:a"),
        (ACTIVEMQ, true, 2, Some(FAILED), "ACK:a"),
        (ACTIVEMQ, true, 2, None, "ACK:a"),
        (ACTIVEMQ, true, 3, Some(FAILED), "SEND ACK:a"),
        (ACTIVEMQ, true, 3, None, "stopped"),
        (ARTEMIS, false, 2, Some(FAILED), "ACK:a"),
        (ARTEMIS, false, 2, None, "ACK:a"),
        (ARTEMIS, false, 3, Some(FAILED), "SEND ACK:a"),
        (ARTEMIS, false, 3, None, "stopped"),
    ] {
        // A first delivery does not show the type of its queue.
        let headers = |count: u32| match count {
            0 => String::new(),
            _ if is_quorum => format!("redelivered:true\nx-delivery-count:{count}\n"),
            _ => "redelivered:true\n".to_owned(),
        };
        let (client, mut peer, mut connection) = start_as(config(), server).await;
        let is_down = Cell::new(true);
        let worker = client.subscribe(QUEUE).worker().attempts(5).backoff(backoff(10, 10));
        let worker = dead_letter.into_iter().fold(worker, Worker::dead_letter);
        let run = worker.run(async |_| if is_down.get() { Err(FAILURE) } else { Ok(()) });
        let script = async {
            connection.confirm().await;
            for count in 0..cuts {
                connection.deliver_with("1", "a", &headers(count)).await;
                sleep(secs(1)).await;
                connection.close().await;
                connection = peer.accept_as(server).await;
                connection.confirm().await;
                sleep(secs(20)).await;
            }
            is_down.set(false);
            connection.deliver_with("1", "a", &headers(cuts)).await;
            sleep(secs(1)).await;
            confirm_all(&mut connection).await
        };
        let outcome = tokio::select! {
            result = run => {
                assert!(matches!(result, Err(WorkerError::Job(FAILURE))), "{result:?}");
                "stopped".to_owned()
            }
            frames = script => frames,
        };
        assert_eq!(outcome, expected, "{server}quorum: {is_quorum}, cuts: {cuts}");
    }
}
