//! A worker's monitor reports its status and counts, and its span names the job of a log line.

use core::assert_matches;
use core::cell::Cell;
use core::future::{poll_fn, ready};
use core::panic::AssertUnwindSafe;
use core::task::Poll;
use std::io::{Read, Seek};

use futures_util::FutureExt;
use stomp_tokio::SubscriptionStatus::{Active, Ended, Resubscribing};
use stomp_tokio::testing::Broker;
use stomp_tokio::{EndReason, Message, Status, Worker, WorkerError, WorkerMonitor};
use tokio::time::{sleep, timeout};

use crate::acknowledgements::confirm_all;
use crate::default_mode::QUEUE;
use crate::logs::warnings;
use crate::peer::{RABBITMQ, config, run_until_idle, secs, start_as};
use crate::worker::{FAILED, FAILURE, Jobs, backoff};

/// Returns the counts that are not 0, such as `running 1, done 2`.
fn counts(monitor: &WorkerMonitor) -> String {
    let stats = monitor.stats();
    let mut counts = vec![
        ("running", stats.running),
        ("done", stats.done),
        ("failed_attempts", stats.failed_attempts),
        ("dead_letters", stats.dead_letters),
        ("recovered", stats.recovered),
        ("returned", stats.returned),
    ];
    counts.retain(|(_, count)| *count > 0);
    Vec::from_iter(counts.iter().map(|(name, count)| format!("{name} {count}"))).join(", ")
}

#[tokio::test(start_paused = true)]
async fn each_job_is_counted_under_its_outcome() {
    for (body, attempts, dead_letter, expected) in [
        ("ok 0", 1, None, "done 1"),
        ("flaky 0", 3, None, "done 1, failed_attempts 2"),
        ("bad 0", 2, None, "failed_attempts 2, returned 1"),
        ("bad 0", 2, Some(FAILED), "failed_attempts 2, dead_letters 1"),
        ("bad 0", 1, Some("/queue/refused"), "failed_attempts 1, returned 1"),
        ("ok 11", 2, Some(FAILED), "failed_attempts 2, dead_letters 1"),
        ("panic 0", 2, None, "failed_attempts 1, returned 1"),
        ("panic 0", 2, Some(FAILED), "failed_attempts 1, dead_letters 1"),
        // The worker stops between two attempts.
        ("bad 9", 9, Some(FAILED), "failed_attempts 3, returned 1"),
    ] {
        let jobs = Jobs::new(&[body]).await;
        jobs.broker.refuse("/queue/refused");
        let worker = jobs.worker(25).attempts(attempts).timeout(secs(10));
        let monitor = worker.monitor();
        let worker = dead_letter.into_iter().fold(worker, Worker::dead_letter);
        drop(AssertUnwindSafe(jobs.run(worker)).catch_unwind().await);
        assert_eq!(counts(&monitor), expected, "{body}");
        assert_eq!(monitor.status(), Some(Ended(EndReason::Drained)), "{body}");
    }
}

#[tokio::test(start_paused = true)]
async fn monitor_follows_the_worker_through_the_later_settings() {
    for (result, expected) in [(Ok(()), "recovered 1"), (Err(FAILURE), "returned 1")] {
        let jobs = Jobs::new(&["bad 0"]).await;
        let worker = jobs.client.subscribe(QUEUE).worker();
        let monitor = worker.monitor();
        let worker = worker.retry_if(|_| true).recover(async |_, _| result).until(sleep(secs(9)));
        drop(worker.run(async |job| jobs.handle(job).await).await);
        let counts = std::thread::spawn(move || counts(&monitor)).join().unwrap();
        assert_eq!(counts, format!("failed_attempts 1, {expected}"));
    }
}

#[tokio::test(start_paused = true)]
async fn running_includes_a_job_between_attempts_but_no_prefetched_one() {
    let jobs = Jobs::new(&["ok 1", "bad 0", "ok 9", "ok 9"]).await;
    let worker = jobs.client.subscribe(QUEUE).prefetch(4).worker().concurrency(2);
    let worker = worker.attempts(2).backoff(backoff(60, 60)).until(sleep(secs(5)));
    let monitor = worker.monitor();
    let (result, ()) = tokio::join!(jobs.run(worker), async {
        sleep(secs(2)).await;
        assert_eq!(counts(&monitor), "running 2, done 1, failed_attempts 1");
        sleep(secs(4)).await;
        assert_eq!(counts(&monitor), "running 1, done 1, failed_attempts 1, returned 1");
        assert_eq!(monitor.status(), Some(Ended(EndReason::Drained)));
    });
    result.unwrap();
    assert_eq!(counts(&monitor), "done 2, failed_attempts 1, returned 1");
}

#[tokio::test(start_paused = true)]
async fn totals_continue_across_sessions_and_count_each_delivery() {
    let jobs = Jobs::new(&["ok 1", "ok 9", "bad 9"]).await;
    let worker = jobs.worker(60).concurrency(3).dead_letter(FAILED);
    let monitor = worker.monitor();
    let (result, ()) = tokio::join!(jobs.run(worker), async {
        sleep(secs(5)).await;
        jobs.broker.cut();
    });
    result.unwrap();
    assert_eq!(counts(&monitor), "done 3, failed_attempts 2, dead_letters 1, returned 1");
}

#[tokio::test(start_paused = true)]
async fn dropped_run_returns_its_running_jobs_and_ends_the_status() {
    let jobs = Jobs::new(&["ok 9", "ok 4", "ok 1"]).await;
    let worker = jobs.worker(60).concurrency(3);
    let monitor = worker.monitor();
    timeout(secs(3), jobs.run(worker)).await.unwrap_err();
    assert_eq!(counts(&monitor), "done 1, returned 2");
    assert_eq!(monitor.status(), Some(Ended(EndReason::Drained)));
}

#[tokio::test(start_paused = true)]
async fn job_that_is_dropped_before_its_first_attempt_counts_as_returned() {
    let jobs = Jobs::new(&["ok 1"]).await;
    let worker = jobs.client.subscribe(QUEUE).worker();
    let monitor = worker.monitor();
    let stop = poll_fn(|_| {
        assert_eq!(monitor.stats().running, 0, "this unwinds through `run`");
        Poll::<()>::Pending
    });
    let run = worker.until(stop).run(async |job| jobs.handle(job).await);
    AssertUnwindSafe(run).catch_unwind().await.unwrap_err();
    assert_eq!((&*counts(&monitor), jobs.starts().len()), ("returned 1", 0));
}

#[tokio::test(start_paused = true)]
async fn status_follows_the_subscription_while_every_slot_is_busy() {
    let broker = Broker::new();
    broker.put(QUEUE, "job");
    broker.stop();
    let client = broker.config().connect_in_background();
    let worker = client.subscribe(QUEUE).worker();
    let monitor = worker.monitor();
    let run = worker.run(async |_| {
        sleep(secs(3600)).await;
        Ok::<_, &str>(())
    });
    let (result, ()) = tokio::join!(run, async {
        sleep(secs(60)).await;
        assert_eq!(monitor.status(), None);
        for _ in 0..2 {
            broker.start();
            sleep(secs(60)).await;
            assert_eq!(monitor.status(), Some(Active));
            broker.stop();
            run_until_idle().await;
            assert_eq!(monitor.status(), Some(Resubscribing));
        }
        broker.refuse(QUEUE);
        broker.start();
        sleep(secs(600)).await;
        assert!(client.state().is_connected());
        assert_matches!(monitor.status(), Some(Ended(EndReason::Rejected { .. })));
    });
    let Err(WorkerError::Ended(reason)) = result else { panic!("{result:?}") };
    assert_eq!(monitor.status(), Some(Ended(reason)));
}

#[tokio::test(start_paused = true)]
async fn worker_that_never_subscribes_has_no_status() {
    let jobs = Jobs::new(&[]).await;
    jobs.broker.refuse(QUEUE);
    let worker = jobs.worker(9);
    let monitor = worker.monitor();
    jobs.run(worker).await.unwrap_err();
    assert_eq!((monitor.status(), &*counts(&monitor)), (None, ""));
}

#[tokio::test(start_paused = true)]
async fn monitor_does_not_keep_the_client_connected() {
    let jobs = Jobs::new(&["ok 9"; 2]).await;
    let worker = jobs.client.subscribe(QUEUE).prefetch(2).worker().until(sleep(secs(1)));
    let monitor = worker.monitor();
    jobs.run(worker).await.unwrap();
    let state = jobs.client.watch();
    drop(jobs);
    sleep(secs(1)).await;
    assert_eq!((&state.borrow().status, &*counts(&monitor)), (&Status::Closed, "done 1"));
}

#[tokio::test(start_paused = true)]
async fn log_lines_of_the_handler_and_of_recover_name_their_job() {
    // With the global subscriber installed, `tracing` asks this thread's about each span.
    warnings();
    let mut file = tempfile::tempfile().unwrap();
    let subscriber = tracing_subscriber::fmt().with_writer(file.try_clone().unwrap());
    let subscriber =
        subscriber.with_ansi(false).without_time().with_level(false).with_target(false);
    let _default = tracing::subscriber::set_default(subscriber.finish());

    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    let worker = client.subscribe("/queue/orders").worker().concurrency(2).attempts(2);
    let worker = worker.backoff(backoff(9, 9)).until(sleep(secs(60)));
    // This function logs before it returns its future.
    let worker = worker.recover(|_: &Message, _: &str| {
        tracing::info!("own line: stored");
        ready(Ok(()))
    });
    let delay = Cell::new(0);
    let run = worker.run(async |job| {
        delay.set(delay.get() + 1);
        sleep(secs(delay.get())).await;
        tracing::info!("own line: handled");
        if job.body() == "a" { Err(FAILURE) } else { Ok(()) }
    });
    let (result, _) = tokio::join!(run, async {
        connection.confirm().await;
        connection.deliver_with("1", "a", "token:hush\n").await;
        connection.deliver("1", "b").await;
        sleep(secs(60)).await;
        tracing::info!("own line: outside");
        confirm_all(&mut connection).await
    });
    result.unwrap();

    let mut log = String::new();
    file.rewind().unwrap();
    file.read_to_string(&mut log).unwrap();
    assert_eq!(
        Vec::from_iter(log.lines().filter(|line| line.contains("own line"))),
        [
            r#"job{source="/queue/orders" message_id="a" attempt=1}: own line: handled"#,
            r#"job{source="/queue/orders" message_id="b" attempt=1}: own line: handled"#,
            r#"job{source="/queue/orders" message_id="a" attempt=2}: own line: handled"#,
            r#"job{source="/queue/orders" message_id="a"}: own line: stored"#,
            "own line: outside",
        ]
    );
}
