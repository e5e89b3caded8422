//! A worker with `recover` consumes a failed job only if that function returns `Ok`.

use core::cell::Cell;

use stomp_tokio::{Client, Message, WorkerError, WorkerMonitor};
use tokio::sync::watch;

use crate::fixture::{Fixture, Verdict, ensure, fill, number};
use crate::server::Server::Spring;

const JOBS: u32 = 8;
const FAILURE: &str = "no such customer";

/// The jobs for which the handler or `recover` has returned `Ok`.
#[derive(Debug, Default)]
struct Outcomes {
    done: Vec<u32>,
    recovered: Vec<u32>,
}

#[derive(Default)]
struct Progress(watch::Sender<Outcomes>);

impl Progress {
    fn finish(&self, job: &Message) {
        self.0.send_modify(|outcomes| outcomes.done.push(number(job)));
    }

    fn recover(&self, job: &Message, error: &str) {
        assert_eq!(error, FAILURE);
        self.0.send_modify(|outcomes| outcomes.recovered.push(number(job)));
    }

    /// Sends the jobs while the worker runs, because Spring's simple broker stores nothing. Returns
    /// when that many have an outcome.
    async fn send_and_wait(&self, f: &Fixture, client: &Client, count: u32) {
        if f.server == Spring {
            // The worker then queues its SUBSCRIBE first, and Spring keeps the order.
            tokio::task::yield_now().await;
        }
        fill(client, &f.queue, 0..count).await;
        let is_complete =
            |outcomes: &Outcomes| outcomes.done.len() + outcomes.recovered.len() >= count as usize;
        self.0.subscribe().wait_for(is_complete).await.unwrap();
    }

    /// Checks the outcomes, and that the monitor has counted them.
    fn ensure(&self, monitor: &WorkerMonitor, done: &[u32], recovered: &[u32]) -> Verdict {
        let mut outcomes = self.0.send_replace(Outcomes::default());
        outcomes.done.sort_unstable();
        outcomes.recovered.sort_unstable();
        ensure(outcomes.done == done && outcomes.recovered == recovered, "wrong jobs", outcomes)?;
        let stats = monitor.stats();
        let expected = (done.len() as u64, recovered.len() as u64);
        ensure((stats.done, stats.recovered) == expected, "wrong counts", stats)
    }
}

pub(crate) async fn recovered_jobs_are_consumed(f: &Fixture) -> Verdict {
    let client = f.client().await;
    let progress = Progress::default();
    let worker = client.subscribe(&f.queue).worker().concurrency(16).attempts(2);
    let worker = worker.until(progress.send_and_wait(f, &client, JOBS));
    let monitor = worker.monitor();
    let worker = worker.recover(async |job, error| {
        progress.recover(job, error);
        Ok(())
    });
    let run = worker.run(async |job| {
        if number(job) % 2 == 1 {
            return Err(FAILURE);
        }
        progress.finish(job);
        Ok(())
    });
    run.await.map_err(|error| error.to_string())?;
    progress.ensure(&monitor, &[0, 2, 4, 6], &[1, 3, 5, 7])?;
    f.disconnect_and_expect(&client, []).await
}

pub(crate) async fn job_that_is_not_recovered_stays_in_its_queue(f: &Fixture) -> Verdict {
    let client = f.client().await;
    fill(&client, &f.queue, 0..1).await;
    let worker = client.subscribe(&f.queue).worker();
    let worker = worker.recover(async |_, _| Err("the table is full"));
    let result = worker.run(async |_| Err(FAILURE)).await;
    ensure(matches!(result, Err(WorkerError::Recover { .. })), "wrong result", result)?;
    f.disconnect_and_expect(&client, [0]).await
}

pub(crate) async fn job_is_recovered_after_three_lost_sessions_but_not_two(f: &Fixture) -> Verdict {
    for (cuts, done, recovered) in [(2, &[0][..], &[][..]), (3, &[], &[0])] {
        let client = f.client().await;
        let progress = Progress::default();
        // A cut must not hit the receipt of this job.
        let sender = f.direct_client().await;
        let worker = client.subscribe(&f.queue).worker();
        let worker = worker.until(progress.send_and_wait(f, &sender, 1));
        let monitor = worker.monitor();
        let worker = worker.recover(async |job, error| {
            progress.recover(job, error);
            Ok(())
        });
        let cuts_left = Cell::new(cuts);
        let run = worker.run(async |job| {
            if cuts_left.get() == 0 {
                progress.finish(job);
                return Ok(());
            }
            cuts_left.update(|count| count - 1);
            f.cut(&client).await;
            Err(FAILURE)
        });
        run.await.map_err(|error| error.to_string())?;
        progress.ensure(&monitor, done, recovered)?;
        f.disconnect_and_expect(&client, []).await?;
    }
    Ok(())
}
