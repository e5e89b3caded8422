//! A worker calls `recover` exactly where it would send a dead letter, and acknowledges only at `Ok`.

use core::assert_matches;
use core::cell::{Cell, RefCell};
use core::future::{pending, ready};
use core::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use stomp_tokio::{Message, Worker, WorkerError};
use tokio::time::{Sleep, sleep};

use crate::acknowledgements::confirm_all;
use crate::default_mode::QUEUE;
use crate::logs::warnings;
use crate::peer::{ACTIVEMQ, config, run_until_idle, secs, start_as};
use crate::worker::{FAILED, FAILURE, Jobs, backoff};

const TABLE_IS_FULL: &str = "the table is full";

/// The calls of `recover`, each as `BODY: ERROR`.
#[derive(Default)]
struct Table(RefCell<Vec<String>>);

impl Table {
    async fn store(&self, job: &Message, error: &str) -> Result<(), &'static str> {
        self.0.borrow_mut().push(format!("{}: {error}", job.body().escape_ascii()));
        run_until_idle().await;
        Ok(())
    }

    fn rows(&self) -> Vec<String> {
        self.0.borrow().clone()
    }
}

/// Runs the handler of `jobs`, except that `cut N` ends the session in each of the first N calls.
async fn handle(jobs: &Jobs, cuts: &Cell<u32>, job: &Message) -> Result<(), &'static str> {
    let Some(limit) = str::from_utf8(job.body()).unwrap().strip_prefix("cut ") else {
        return jobs.handle(job).await;
    };
    if cuts.get() == limit.parse().unwrap() {
        return Ok(());
    }
    cuts.set(cuts.get() + 1);
    jobs.broker.cut();
    run_until_idle().await;
    Err(FAILURE)
}

#[tokio::test(start_paused = true)]
async fn recover_gets_the_same_jobs_and_errors_as_a_dead_letter_queue() {
    for (body, attempts, permanent, error) in [
        ("ok 0", 1, "", None),
        ("flaky 0", 3, "", None),
        ("flaky 0", 2, "", Some(FAILURE)),
        ("flaky 0", 3, FAILURE, Some(FAILURE)),
        ("ok 11", 2, "", Some("the handler timed out")),
        ("panic 0", 3, "", Some("the handler panicked: a column is missing")),
        ("cut 2", 1, "", None),
        ("cut 3", 1, "", Some(FAILURE)),
    ] {
        for has_queue in [true, false] {
            let jobs = Jobs::new(&[body]).await;
            let (table, cuts) = (Table::default(), Cell::new(0));
            let worker = jobs.worker(900).attempts(attempts).timeout(secs(10));
            let worker = worker.retry_if(|error| *error != permanent);
            let mut worker = worker.recover(async |job, error| table.store(job, error).await);
            if has_queue {
                worker = worker.dead_letter(FAILED);
            }
            let run = worker.run(async |job| handle(&jobs, &cuts, job).await);
            let result = AssertUnwindSafe(run).catch_unwind().await;
            assert_eq!(result.map(Result::unwrap).is_err(), body == "panic 0");

            let mut letters = Vec::new();
            for letter in jobs.broker.received() {
                letters.push(format!("{body}: {}", letter.header("error").unwrap()));
            }
            let expected = Vec::from_iter(error.map(|error| format!("{body}: {error}")));
            let expected = if has_queue { (expected, vec![]) } else { (vec![], expected) };
            assert_eq!((letters, table.rows()), expected);
            assert_eq!(jobs.left_in(QUEUE).await, [""; 0], "{body}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn fifteenth_return_is_recovered_without_running() {
    for (count, is_recovered) in [(14, false), (15, true)] {
        let (client, _peer, mut connection) = start_as(config(), ACTIVEMQ).await;
        let (table, has_run) = (Table::default(), Cell::new(false));
        let worker = client.subscribe(QUEUE).worker().until(sleep(secs(1)));
        let run =
            worker.recover(async |job, error| table.store(job, error).await).run(async |_| {
                has_run.set(true);
                Ok(())
            });
        let (result, frames) = tokio::join!(run, async {
            connection.confirm().await;
            let headers = format!("redelivered:true\nx-delivery-count:{count}\n");
            connection.deliver_with("1", "a", &headers).await;
            sleep(secs(1)).await;
            confirm_all(&mut connection).await
        });
        result.unwrap();
        assert_eq!((&*frames, has_run.get()), ("ACK:a UNSUBSCRIBE:1", !is_recovered));
        assert_eq!(table.rows().concat().contains("returned 15 times"), is_recovered);
    }
}

#[tokio::test(start_paused = true)]
async fn recover_replaces_an_earlier_dead_letter_queue() {
    // An invalid name no longer matters either.
    for queue in [FAILED, "/topic/a"] {
        let jobs = Jobs::new(&["bad 0", "ok 0"]).await;
        let worker = jobs.worker(9).dead_letter(queue).recover(async |_, _| Ok(()));
        worker.run(async |job| jobs.handle(job).await).await.unwrap();
        assert_eq!((jobs.starts().len(), jobs.broker.received().len()), (2, 0));
        assert_eq!(jobs.left_in(QUEUE).await, [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn job_keeps_its_slot_and_stays_unacknowledged_until_recover_returns() {
    let jobs = Jobs::new(&["bad 0", "ok 0"]).await;
    let worker = jobs.worker(60).recover(async |_, _| {
        sleep(secs(10)).await;
        assert_eq!(jobs.broker.unacknowledged(QUEUE) + jobs.broker.waiting(QUEUE), 2);
        Ok(())
    });
    worker.run(async |job| jobs.handle(job).await).await.unwrap();
    assert_eq!((jobs.starts(), jobs.left_in(QUEUE).await.len()), (vec![0, 10], 0));
}

#[tokio::test(start_paused = true)]
async fn error_of_recover_stops_the_worker_with_both_errors_and_keeps_the_job() {
    let jobs = Jobs::new(&["ok 9", "bad 0", "ok 1"]).await;
    let calls = Cell::new(0);
    let worker = jobs.worker(60).concurrency(2).attempts(2).recover(async |_, _| {
        calls.set(calls.get() + 1);
        Err(TABLE_IS_FULL)
    });
    let error = worker.run(async |job| jobs.handle(job).await).await.unwrap_err();
    let text = "job failed: no such customer; cannot recover it: the table is full";
    assert_eq!(error.to_string(), text);
    assert_matches!(
        error,
        WorkerError::Recover { job: Some(FAILURE), recover: Some(TABLE_IS_FULL) }
    );
    assert_eq!((calls.get(), jobs.start.elapsed()), (1, secs(9)));
    assert_eq!(jobs.left_in(QUEUE).await, ["bad 0", "ok 1"]);
}

#[tokio::test(start_paused = true)]
async fn timeout_limits_recover_anew() {
    for (seconds, is_in_time) in [(9, true), (11, false)] {
        let jobs = Jobs::new(&["ok 11"]).await;
        let worker = jobs.worker(60).timeout(secs(10)).recover(async |_, _| {
            sleep(secs(seconds)).await;
            Ok(())
        });
        let result = worker.run(async |job| jobs.handle(job).await).await;
        assert_eq!(result.is_ok(), is_in_time);
        if let Err(error) = result {
            assert_eq!(error.to_string(), "cannot recover a failed job: `recover` timed out");
            assert_matches!(error, WorkerError::Recover { job: None, recover: None });
            assert_eq!(jobs.start.elapsed(), secs(20));
        }
        assert_eq!(jobs.left_in(QUEUE).await.is_empty(), is_in_time);
    }
}

#[tokio::test(start_paused = true)]
async fn recover_that_hangs_without_a_timeout_is_logged() {
    let jobs = Jobs::new(&["bad 0"]).await;
    let worker = jobs.worker(60).recover(async |_, _| pending().await);
    let run = worker.run(async |job| jobs.handle(job).await);
    tokio::time::timeout(secs(310), run).await.unwrap_err();
    assert!(warnings().contains("running for five minutes"));
    assert_eq!(jobs.left_in(QUEUE).await, ["bad 0"]);
}

#[tokio::test(start_paused = true)]
async fn panic_of_recover_keeps_its_job_and_goes_on_after_the_running_jobs() {
    let jobs = Jobs::new(&["ok 9", "bad 1"]).await;
    let worker = jobs.worker(60).concurrency(2).recover(async |_, _| panic!("no table"));
    let run = worker.run(async |job| jobs.handle(job).await);
    let panic = AssertUnwindSafe(run).catch_unwind().await.unwrap_err();
    assert_eq!((panic.downcast_ref(), jobs.start.elapsed()), (Some(&"no table"), secs(9)));
    assert_eq!(jobs.left_in(QUEUE).await, ["bad 1"]);
}

#[tokio::test(start_paused = true)]
async fn error_of_recover_is_logged_and_does_not_hide_a_panic_of_the_handler() {
    let jobs = Jobs::new(&["panic 0"]).await;
    let worker = jobs.worker(60).recover(async |_, _| Err(TABLE_IS_FULL));
    let run = worker.run(async |job| jobs.handle(job).await);
    AssertUnwindSafe(run).catch_unwind().await.unwrap_err();
    assert!(warnings().contains(TABLE_IS_FULL));
    assert_eq!(jobs.left_in(QUEUE).await, ["panic 0"]);
}

#[tokio::test(start_paused = true)]
async fn stop_recovers_a_last_failure_but_not_a_job_that_has_attempts_left() {
    for (attempts, rows, left) in [(1, 1, 0), (2, 0, 1)] {
        let jobs = Jobs::new(&["bad 9"]).await;
        let table = Table::default();
        let worker = jobs.worker(5).attempts(attempts).backoff(backoff(60, 60));
        let worker = worker.recover(async |job, error| table.store(job, error).await);
        worker.run(async |job| jobs.handle(job).await).await.unwrap();
        assert_eq!((table.rows().len(), jobs.left_in(QUEUE).await.len()), (rows, left));
    }
}

#[tokio::test(start_paused = true)]
async fn job_whose_session_ends_during_recover_runs_again() {
    let jobs = Jobs::new(&["bad 0"]).await;
    let table = Table::default();
    let worker = jobs.worker(60).recover(async |job, error| {
        if table.rows().is_empty() {
            jobs.broker.cut();
        }
        table.store(job, error).await
    });
    worker.run(async |job| jobs.handle(job).await).await.unwrap();
    assert_eq!((jobs.starts().len(), table.rows().len()), (2, 2));
    assert_eq!(jobs.left_in(QUEUE).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn lost_sessions_of_a_recovered_job_do_not_count_against_an_equal_one() {
    let jobs = Jobs::new(&["cut 4"; 2]).await;
    let (table, cuts) = (Table::default(), Cell::new(0));
    let worker = jobs.worker(900).recover(async |job, error| table.store(job, error).await);
    worker.run(async |job| handle(&jobs, &cuts, job).await).await.unwrap();
    assert_eq!((cuts.get(), table.rows().len(), jobs.left_in(QUEUE).await.len()), (4, 1, 0));
}

#[tokio::test(start_paused = true)]
async fn job_of_a_topic_is_recovered_during_an_outage() {
    let jobs = Jobs::new(&[]).await;
    let table = Table::default();
    let worker = jobs.client.subscribe("/topic/a").worker().until(sleep(secs(60)));
    let worker = worker.recover(async |job, error| table.store(job, error).await);
    let (result, ()) = tokio::join!(worker.run(async |job| jobs.handle(job).await), async {
        sleep(secs(1)).await;
        jobs.broker.put("/topic/a", "bad 2");
        sleep(secs(1)).await;
        jobs.broker.stop();
    });
    result.unwrap();
    assert_eq!(table.rows(), ["bad 2: no such customer"]);
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_recover_function_can_be_spawned() {
    type BoxError = Box<dyn std::error::Error + Send + Sync>;
    async fn fail(_: &Message) -> Result<(), BoxError> {
        ready(Err(FAILURE.into())).await
    }
    async fn function(_: &Message, _: &str) -> Result<(), BoxError> {
        ready(Err(TABLE_IS_FULL.into())).await
    }
    for kind in ["function", "closure", "borrowing closure", "borrowed error"] {
        let jobs = Jobs::new(&["bad 0"]).await;
        let task = tokio::spawn(async move {
            let worker = jobs.worker(9);
            let text = TABLE_IS_FULL.to_owned();
            match kind {
                "function" => worker.recover(function).run(fail).await?,
                "closure" => {
                    worker.recover(async move |_, _| Err(text.as_str().into())).run(fail).await?;
                }
                "borrowing closure" => {
                    let worker = worker.recover(async |job, error| {
                        jobs.client.send(FAILED).forward(job).header("error", error).await?;
                        Err(text.as_str().into())
                    });
                    worker.run(fail).await?;
                }
                _ => {
                    let worker = worker.recover(async |_, _| ready(Err(TABLE_IS_FULL)).await);
                    worker.run(async |job| jobs.handle(job).await).await?;
                }
            }
            Ok::<_, BoxError>(())
        });
        let error = task.await.unwrap().unwrap_err().to_string();
        assert!(error.ends_with(TABLE_IS_FULL), "{kind}: {error}");
    }
}

#[tokio::test(start_paused = true)]
async fn generic_code_need_not_name_the_type_of_recover() {
    type Predicate = fn(&String) -> bool;
    fn spawnable<S: Future + Send>(
        worker: Worker<'_, S, Predicate>,
    ) -> impl Future<Output = Result<(), WorkerError<String>>> + Send {
        worker.run::<String>(async |_| Err(FAILURE.to_owned()))
    }
    let jobs = Jobs::new(&["job"]).await;
    let worker: Worker<'_> = jobs.client.subscribe(QUEUE).worker();
    let worker = Worker::<Sleep, ()>::dead_letter(worker.until::<Sleep>(sleep(secs(9))), FAILED);
    spawnable(worker.retry_if::<String, Predicate>(|_| true)).await.unwrap();
    assert_eq!(jobs.left_in(FAILED).await, ["job"]);
}
