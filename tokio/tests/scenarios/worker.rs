//! A worker consumes a job only if its handler succeeds, and stops without losing one.

use core::assert_matches;
use core::future::ready;
use core::panic::AssertUnwindSafe;
use core::pin::pin;
use core::time::Duration;
use std::sync::Mutex;

use futures_util::{FutureExt, StreamExt};
use stomp_tokio::testing::Broker;
use stomp_tokio::{
    AckMode, Backoff, Client, EndReason, Error, Message, Profile, Subscribe, Worker, WorkerError,
};
use tokio::time::{Instant, Sleep, sleep, timeout};

use crate::acknowledgements::confirm_all;
use crate::default_mode::{Choice, QUEUE};
use crate::logs::{error_count, infos, warnings};
use crate::peer::{
    ACTIVEMQ, ARTEMIS, Peer, RABBITMQ, assert_pending, config, header, run_until_idle, secs,
    start_as, within_a_second,
};

pub(crate) const FAILURE: &str = "no such customer";
pub(crate) const FAILED: &str = "/queue/failed";

/// A queue of jobs such as `ok 10`, which name their outcome and their duration in seconds.
pub(crate) struct Jobs {
    pub(crate) broker: Broker,
    pub(crate) client: Client,
    pub(crate) start: Instant,
    /// When each call of the handler began.
    calls: Mutex<Vec<Duration>>,
}

impl Jobs {
    pub(crate) async fn new(bodies: &[&'static str]) -> Self {
        let broker = Broker::new();
        for body in bodies {
            broker.put(QUEUE, *body);
        }
        let client = broker.config().connect().await.unwrap();
        error_count();
        Self { broker, client, start: Instant::now(), calls: Mutex::default() }
    }

    /// Returns a worker that stops after this many seconds.
    pub(crate) fn worker(&self, seconds: u64) -> Worker<'_, Sleep> {
        self.client.subscribe(QUEUE).worker().until(sleep(secs(seconds)))
    }

    pub(crate) async fn run(
        &self,
        worker: Worker<'_, Sleep>,
    ) -> Result<(), WorkerError<&'static str>> {
        timeout(secs(10_000), worker.run(async |job| self.handle(job).await)).await.unwrap()
    }

    /// Checks that the worker resumes the handler's own panic.
    async fn run_into_panic(&self, worker: Worker<'_, Sleep>) {
        let panic = AssertUnwindSafe(self.run(worker)).catch_unwind().await.unwrap_err();
        assert_eq!(panic.downcast_ref(), Some(&"a column\nis missing"));
    }

    pub(crate) async fn handle(&self, job: &Message) -> Result<(), &'static str> {
        self.calls.lock().unwrap().push(self.start.elapsed());
        let (outcome, seconds) = core::str::from_utf8(job.body()).unwrap().split_once(' ').unwrap();
        sleep(secs(seconds.parse().unwrap())).await;
        assert!(outcome != "panic", "a column\nis missing");
        let is_ok = outcome == "ok" || (outcome == "flaky" && self.starts().len() >= 3);
        if is_ok { Ok(()) } else { Err(FAILURE) }
    }

    /// Returns the second in which each call of the handler began.
    pub(crate) fn starts(&self) -> Vec<u64> {
        self.calls.lock().unwrap().iter().map(Duration::as_secs).collect()
    }

    /// Checks that no error was logged, disconnects, and returns the sorted bodies in a queue.
    pub(crate) async fn left_in(&self, queue: &str) -> Vec<String> {
        assert_eq!(error_count(), 0);
        self.client.disconnect().await;
        let reader = self.broker.config().connect().await.unwrap();
        let left = reader.subscribe(queue).ack_on_take().await.unwrap().take_until(sleep(secs(1)));
        let mut bodies: Vec<_> = left
            .map(|job| String::from_utf8_lossy(job.unwrap().body()).into_owned())
            .collect()
            .await;
        bodies.sort();
        bodies
    }
}

pub(crate) fn backoff(first: u64, longest: u64) -> Backoff {
    Backoff { first: secs(first), longest: secs(longest), ..Backoff::default() }
}

async fn succeed(_: &Message) -> Result<(), &'static str> {
    tokio::task::yield_now().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn jobs_run_concurrently_and_a_stop_finishes_only_the_running_ones() {
    for (concurrency, starts) in
        [(None, &[0, 10][..]), (Some(0), &[0, 10]), (Some(3), &[0, 0, 0, 10, 10, 10])]
    {
        // A larger prefetch starts no more jobs.
        for prefetch in [None, Some(8)] {
            let jobs = Jobs::new(&["ok 10"; 8]).await;
            let call = prefetch.into_iter().fold(jobs.client.subscribe(QUEUE), Subscribe::prefetch);
            let worker = concurrency.into_iter().fold(call.worker(), Worker::concurrency);
            jobs.run(worker.until(sleep(secs(15)))).await.unwrap();
            assert_eq!((&*jobs.starts(), jobs.start.elapsed()), (starts, secs(20)));
            assert_eq!(jobs.broker.consumers(QUEUE), 0);
            assert_eq!(jobs.left_in(QUEUE).await.len(), 8 - starts.len());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn failing_job_is_retried_in_the_process_until_its_last_attempt() {
    for (attempts, calls, is_done) in
        [(None, 1, false), (Some(0), 1, false), (Some(2), 2, false), (Some(3), 3, true)]
    {
        let jobs = Jobs::new(&["flaky 0"]).await;
        let result = jobs.run(attempts.into_iter().fold(jobs.worker(9), Worker::attempts)).await;
        assert_eq!(matches!(result, Err(WorkerError::Job(FAILURE))), !is_done, "{result:?}");
        assert_eq!((jobs.starts().len(), result.is_ok()), (calls, is_done));
        let log = warnings();
        assert!(log.matches(FAILURE).count() == calls.min(2) && !log.contains("ERROR"), "{log}");
        assert_eq!(jobs.client.state().sessions, 1);
        assert_eq!(jobs.left_in(QUEUE).await.is_empty(), is_done);
    }
}

#[tokio::test(start_paused = true)]
async fn delays_between_attempts_follow_the_backoff_and_the_job_keeps_its_place() {
    let jobs = Jobs::new(&["bad 0", "ok 0"]).await;
    let backoff = Backoff { max_attempts: Some(1), ..backoff(100, 1600) };
    let result = jobs.run(jobs.worker(9000).attempts(7).backoff(backoff)).await;
    assert_eq!(result.unwrap_err().to_string(), "job failed: no such customer");
    let starts = jobs.starts();
    assert_eq!((starts.len(), starts.last()), (7, Some(&jobs.start.elapsed().as_secs())));
    let delays = starts.iter().zip(starts.iter().skip(1)).map(|(before, after)| after - before);
    for (delay, full) in delays.zip([100, 200, 400, 800, 1600, 1600]) {
        assert!((full / 2..=full + 1).contains(&delay), "{starts:?}");
    }
    assert_eq!(jobs.left_in(QUEUE).await, ["bad 0", "ok 0"]);
}

#[tokio::test(start_paused = true)]
async fn failure_finishes_the_running_jobs_and_starts_no_other() {
    let jobs = Jobs::new(&["ok 10", "bad 1", "bad 5", "ok 2"]).await;
    let result = jobs.run(jobs.worker(60).concurrency(3)).await;
    assert_matches!(result, Err(WorkerError::Job(FAILURE)));
    assert_eq!((jobs.starts(), jobs.start.elapsed()), (vec![0; 3], secs(10)));
    assert_eq!(jobs.left_in(QUEUE).await, ["bad 1", "bad 5", "ok 2"]);
}

#[tokio::test(start_paused = true)]
async fn stop_reports_a_last_failure_and_waits_for_no_further_attempt() {
    for (body, attempts, seconds, is_ok) in
        [("bad 1", 2, 5, true), ("bad 9", 2, 9, true), ("bad 9", 1, 9, false)]
    {
        let jobs = Jobs::new(&[body]).await;
        let result = jobs.run(jobs.worker(5).attempts(attempts).backoff(backoff(60, 60))).await;
        assert_eq!((result.is_ok(), jobs.start.elapsed()), (is_ok, secs(seconds)), "{body}");
        assert_eq!((jobs.starts(), jobs.left_in(QUEUE).await), (vec![0], vec![body.to_owned()]));
    }
}

#[tokio::test(start_paused = true)]
async fn stop_does_not_wait_for_a_broker_that_is_down() {
    for (down_after, seconds, starts) in [(0, 5, &[][..]), (1, 9, &[0])] {
        let jobs = Jobs::new(&["ok 9"]).await;
        let ((), result) = tokio::join!(
            async {
                sleep(secs(down_after)).await;
                jobs.broker.stop();
            },
            async {
                run_until_idle().await;
                jobs.run(jobs.worker(5)).await
            }
        );
        result.unwrap();
        assert_eq!((&*jobs.starts(), jobs.start.elapsed().as_secs()), (starts, seconds));
        jobs.broker.start();
        assert_eq!(jobs.left_in(QUEUE).await, ["ok 9"]);
    }
}

#[tokio::test(start_paused = true)]
async fn worker_that_is_already_stopped_does_not_subscribe() {
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    within_a_second(client.subscribe(QUEUE).worker().until(ready(())).run(succeed)).await.unwrap();
    assert_eq!(connection.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn run_returns_only_when_its_acks_are_written() {
    let (config, mut peer) = Peer::attach_with_buffer(config().receipts(false), 4);
    let (client, mut connection) = tokio::join!(config.connect(), peer.accept());
    let client = client.unwrap();
    let run = tokio::spawn(async move {
        client.subscribe(QUEUE).worker().until(sleep(secs(5))).run(succeed).await
    });
    connection.frame().await;
    connection.deliver("1", "a").await;
    sleep(secs(9)).await;
    assert!(!run.is_finished());
    assert!(confirm_all(&mut connection).await.starts_with("ACK:a UNSUBSCRIBE:1"));
    within_a_second(run).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn dropped_future_consumes_only_the_finished_jobs() {
    let jobs = Jobs::new(&["ok 9", "ok 4", "ok 1"]).await;
    timeout(secs(3), jobs.run(jobs.worker(60).concurrency(3))).await.unwrap_err();
    run_until_idle().await;
    assert_eq!(jobs.broker.consumers(QUEUE), 0);
    assert_eq!(jobs.left_in(QUEUE).await, ["ok 4", "ok 9"]);
}

#[tokio::test(start_paused = true)]
async fn panic_is_not_retried_and_goes_on_after_the_running_jobs() {
    for (dead_letter, left, failed) in
        [(None, &["ok 1", "panic 2"][..], &[][..]), (Some(FAILED), &["ok 1"], &["panic 2"])]
    {
        let jobs = Jobs::new(&["ok 9", "panic 2", "ok 1"]).await;
        let worker = jobs.worker(60).concurrency(2).attempts(5);
        jobs.run_into_panic(dead_letter.into_iter().fold(worker, Worker::dead_letter)).await;
        assert_eq!((jobs.starts(), jobs.start.elapsed()), (vec![0, 0], secs(9)));
        for letter in jobs.broker.received() {
            let error = letter.header("error").unwrap();
            assert_eq!(error, "the handler panicked: a column is missing");
        }
        assert_eq!(jobs.left_in(QUEUE).await, left);
        assert_eq!(jobs.left_in(FAILED).await, failed);
    }
}

#[tokio::test(start_paused = true)]
async fn panic_is_not_hidden_by_an_error_a_refused_dead_letter_or_an_outage() {
    let jobs = Jobs::new(&["bad 1", "panic 2"]).await;
    jobs.run_into_panic(jobs.worker(60).concurrency(2)).await;
    assert_eq!(jobs.left_in(QUEUE).await, ["bad 1", "panic 2"]);

    let jobs = Jobs::new(&["panic 2"]).await;
    jobs.broker.refuse(FAILED);
    jobs.run_into_panic(jobs.worker(60).dead_letter(FAILED)).await;
    assert!(warnings().contains("cannot forward a failed job"));
    assert_eq!(jobs.left_in(QUEUE).await, ["panic 2"]);

    let jobs = Jobs::new(&["panic 2"]).await;
    tokio::join!(jobs.run_into_panic(jobs.worker(60).dead_letter(FAILED)), async {
        sleep(secs(1)).await;
        jobs.broker.cut();
    });
    assert_eq!((jobs.left_in(QUEUE).await.len(), jobs.left_in(FAILED).await.len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn timeout_limits_each_attempt_and_counts_as_its_failure() {
    let jobs = Jobs::new(&["ok 9", "ok 11"]).await;
    let error = jobs.run(jobs.worker(60).timeout(secs(10)).attempts(2)).await.unwrap_err();
    assert_matches!(error, WorkerError::TimedOut);
    assert_eq!(error.to_string(), "job failed: the handler timed out");
    assert_eq!((jobs.starts(), jobs.start.elapsed().as_secs()), (vec![0, 9, 19], 29));
    assert_eq!(jobs.left_in(QUEUE).await, ["ok 11"]);

    let jobs = Jobs::new(&["ok 11", "ok 9"]).await;
    jobs.run(jobs.worker(60).timeout(secs(10)).attempts(2).dead_letter(FAILED)).await.unwrap();
    assert_eq!(jobs.broker.received()[0].header("error").unwrap(), "the handler timed out");
    assert_eq!(jobs.left_in(QUEUE).await, [""; 0]);
    assert_eq!(jobs.left_in(FAILED).await, ["ok 11"]);
}

#[tokio::test(start_paused = true)]
async fn job_that_runs_for_five_minutes_is_logged_once() {
    // The second job starts late, and the worker is stopping by the time that it becomes slow.
    for (bodies, attempts, count) in [
        (["ok 299", "ok 299"], 1, 0),
        (["ok 99", "ok 306"], 1, 1),
        (["ok 1", "ok 3600"], 1, 1),
        (["bad 400", "ok 1"], 3, 1),
    ] {
        let jobs = Jobs::new(&bodies).await;
        jobs.run(jobs.worker(300).attempts(attempts)).await.unwrap();
        let log = warnings();
        assert_eq!(log.matches("running for five minutes").count(), count, "{bodies:?}: {log}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_job_warning_advises_no_timeout_to_a_worker_that_has_one() {
    let jobs = Jobs::new(&["bad 20"]).await;
    jobs.run(jobs.worker(400).timeout(secs(30)).attempts(30)).await.unwrap();
    let log = warnings();
    assert!(log.contains("running for five minutes") && !log.contains("timeout"), "{log}");
}

#[tokio::test(start_paused = true)]
async fn retry_if_ends_a_job_at_a_permanent_error_but_not_at_a_timeout() {
    for (body, permanent, calls) in [("bad 0", FAILURE, 1), ("bad 0", "", 3), ("ok 9", FAILURE, 3)]
    {
        for dead_letter in [None, Some(FAILED)] {
            let jobs = Jobs::new(&[body]).await;
            // A worker with a predicate can still be spawned.
            let run = tokio::spawn(async move {
                let worker = jobs.worker(60).attempts(3).timeout(secs(5));
                let worker = dead_letter.into_iter().fold(worker, Worker::dead_letter);
                let worker = worker.retry_if(|error| *error != permanent);
                (worker.run(async |job| jobs.handle(job).await).await, jobs)
            });
            let (result, jobs) = run.await.unwrap();
            assert_eq!((jobs.starts().len(), result.is_ok()), (calls, dead_letter.is_some()));
            assert_eq!(jobs.left_in(dead_letter.unwrap_or(QUEUE)).await, [body]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn failure_is_logged_with_the_source_and_the_message_id() {
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    warnings();
    let run = client.subscribe("/amq/queue/orders").worker().run(async |_| Err(FAILURE));
    let (result, ()) = tokio::join!(run, async {
        connection.confirm().await;
        connection.deliver("1", "m17").await;
        confirm_all(&mut connection).await;
    });
    result.unwrap_err();
    let log = warnings();
    for text in ["job failed", r#"source="/amq/queue/orders""#, r#"message_id="m17""#, FAILURE] {
        assert!(log.contains(text), "{text}: {log}");
    }
}

#[tokio::test(start_paused = true)]
async fn worker_goes_on_after_a_reconnect_and_repeats_the_interrupted_jobs() {
    for fault in [Broker::cut, Broker::restart, Broker::stop] {
        let jobs = Jobs::new(&["ok 10"; 4]).await;
        let (result, ()) = tokio::join!(jobs.run(jobs.worker(300).concurrency(2)), async {
            sleep(secs(15)).await;
            fault(&jobs.broker);
            sleep(secs(100)).await;
            jobs.broker.start();
        });
        result.unwrap();
        assert_eq!((jobs.starts().len(), jobs.left_in(QUEUE).await.len()), (6, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn refused_or_ended_subscription_stops_the_worker_with_its_cause() {
    let jobs = Jobs::new(&["ok 9"]).await;
    let (result, ()) = tokio::join!(jobs.run(jobs.worker(60).concurrency(2)), async {
        sleep(secs(1)).await;
        jobs.client.disconnect().await;
    });
    assert_matches!(result, Err(WorkerError::Ended(EndReason::Closed)));
    assert_eq!((jobs.start.elapsed(), jobs.left_in(QUEUE).await.len()), (secs(9), 1));

    let jobs = Jobs::new(&[]).await;
    jobs.broker.refuse(QUEUE);
    let result = jobs.run(jobs.worker(60)).await;
    assert_matches!(result, Err(WorkerError::Client(Error::Rejected { .. })));
}

#[tokio::test(start_paused = true)]
async fn concurrency_is_the_default_prefetch_of_a_queue_but_not_of_a_topic() {
    const ONE_BY_ONE: &str = "client-individual";
    let table: [(_, _, Choice, _, _); 9] = [
        (RABBITMQ, QUEUE, |call| call, ONE_BY_ONE, "8"),
        (RABBITMQ, QUEUE, |call| call.prefetch(3), ONE_BY_ONE, "3"),
        (RABBITMQ, QUEUE, |call| call.ack_on_take(), ONE_BY_ONE, "16"),
        (ACTIVEMQ, QUEUE, |call| call.ack_mode(AckMode::Client), ONE_BY_ONE, "8"),
        (ACTIVEMQ, QUEUE, |call| call.ack_mode(AckMode::Auto), "-", "-"),
        (ACTIVEMQ, "/topic/a", |call| call, "-", "-"),
        (ACTIVEMQ, "/topic/a", |call| call.ack_mode(AckMode::Client), ONE_BY_ONE, "-"),
        (ACTIVEMQ, "/topic/a", |call| call.durable("n"), ONE_BY_ONE, "64"),
        (ARTEMIS, "a", |call| call, ONE_BY_ONE, "64513"),
    ];
    for (server, destination, choose, mode, prefetch) in table {
        let (client, _peer, mut connection) =
            start_as(config().header("client-id", "c"), server).await;
        let worker = choose(client.subscribe(destination)).worker().concurrency(8);
        assert_pending(worker.run(succeed)).await;
        let frame = connection.frame().await;
        let limit = header(&frame, "prefetch-count").or(header(&frame, "consumer-window-size"));
        let values = [header(&frame, "ack"), limit].map(|value| value.unwrap_or("-"));
        assert_eq!(values, [mode, prefetch], "{frame}");
    }
}

#[tokio::test(start_paused = true)]
async fn worker_of_a_topic_handles_a_burst() {
    let jobs = Jobs::new(&[]).await;
    let worker = jobs.client.subscribe("/topic/a").worker().concurrency(4).until(sleep(secs(300)));
    let (result, ()) = tokio::join!(jobs.run(worker), async {
        run_until_idle().await;
        (0..1000).for_each(|_| jobs.broker.put("/topic/a", "ok 1"));
    });
    result.unwrap();
    assert_eq!((jobs.starts().len(), jobs.starts().last()), (1000, Some(&249)));
}

#[tokio::test(start_paused = true)]
async fn later_success_consumes_no_failed_job_in_a_chosen_client_mode() {
    for mode in [AckMode::Client, AckMode::ClientIndividual] {
        let jobs = Jobs::new(&["bad 2", "ok 1"]).await;
        let worker = jobs.client.subscribe(QUEUE).ack_mode(mode).worker().concurrency(2);
        assert!(jobs.run(worker.until(sleep(secs(9)))).await.is_err());
        assert_eq!(jobs.left_in(QUEUE).await, ["bad 2"]);
    }
}

#[tokio::test(start_paused = true)]
async fn handler_may_settle_its_job_itself() {
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    let worker = client.subscribe(QUEUE).worker().until(sleep(secs(1)));
    let run =
        worker.run(async |job| if job.body() == "a" { job.ack().await } else { job.nack().await });
    let (result, frames) = tokio::join!(run, async {
        connection.confirm().await;
        connection.deliver("1", "a").await;
        connection.deliver("1", "b").await;
        sleep(secs(1)).await;
        confirm_all(&mut connection).await
    });
    assert_eq!((result.is_ok(), &*frames), (true, "ACK:a NACK:b UNSUBSCRIBE:1"));
}

#[tokio::test(start_paused = true)]
async fn stop_behind_a_relay_waits_for_the_receipt_of_the_last_ack() {
    let (client, _peer, mut connection) =
        start_as(config().profile(Profile::Spring), RABBITMQ).await;
    let worker = client.subscribe(QUEUE).worker().until(sleep(secs(2)));
    let mut run = pin!(worker.run(succeed));
    assert_pending(&mut run).await;
    connection.frame().await;
    connection.deliver("1", "a").await;
    assert_pending(&mut run).await;
    assert_pending(&mut run).await;
    let (result, frames) = tokio::join!(within_a_second(run), confirm_all(&mut connection));
    assert_eq!((result.is_ok(), &*frames), (true, "ACK:a UNSUBSCRIBE:1"));
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_handler_can_be_spawned_and_its_error_converts() {
    type BoxError = Box<dyn std::error::Error + Send + Sync>;
    async fn function(job: &Message) -> anyhow::Result<()> {
        ready(Err(anyhow::anyhow!(FAILURE).context(job.destination().into_owned()))).await
    }
    for kind in ["function", "closure", "borrowing closure", "method"] {
        let jobs = Jobs::new(&["bad 0"]).await;
        let task = tokio::spawn(async move {
            let worker = jobs.worker(9);
            let text = FAILURE.to_owned();
            match kind {
                "function" => worker.run(function).await?,
                "closure" => worker.run(async move |_| Err(BoxError::from(&*text))).await?,
                "borrowing closure" => worker.run(async |_| ready(Err(text.clone())).await).await?,
                _ => worker.run(async |job| jobs.handle(job).await).await?,
            }
            Ok::<_, BoxError>(())
        });
        let error = task.await.unwrap().unwrap_err().to_string();
        assert!(error.starts_with("job failed: ") && error.ends_with(FAILURE), "{error}");
    }

    let jobs = Jobs::new(&["bad 0"]).await;
    let run = async { anyhow::Ok(jobs.worker(9).run(function).await?) };
    assert_eq!(run.await.unwrap_err().to_string(), "job failed: /queue/a: no such customer");
}

#[tokio::test(start_paused = true)]
async fn slow_stop_logs_what_it_waits_for() {
    for (bodies, expected) in [
        (&["ok 1"][..], &[][..]),
        (&["ok 5", "ok 10"], &["its running jobs (2 left)", "its running jobs (1 left)"]),
    ] {
        let jobs = Jobs::new(bodies).await;
        infos();
        jobs.run(jobs.worker(1).concurrency(2)).await.unwrap();
        let expected = expected.iter().map(|cause| format!("stopping worker waits for {cause}"));
        assert_eq!(infos(), Vec::from_iter(expected));
    }

    let jobs = Jobs::new(&[]).await;
    let (result, ()) = tokio::join!(jobs.run(jobs.worker(2)), async {
        sleep(secs(1)).await;
        jobs.broker.pause();
        sleep(secs(5)).await;
        assert_eq!(infos(), ["stopping worker waits for the broker to confirm UNSUBSCRIBE"]);
        jobs.broker.start();
    });
    result.unwrap();
}
