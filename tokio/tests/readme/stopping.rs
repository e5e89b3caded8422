//! Runs the README's worker until it stops, and the steps of the guide's "Stopping". Each test counts
//! what the queue holds afterwards.

use core::time::Duration;

use stomp_tokio::Backoff;
use stomp_tokio::testing::Broker;
use tokio::time::{Instant, sleep};

use crate::{take, with_timeout, worker};

const QUEUE: &str = "/queue/jobs";
/// How many jobs the program runs at a time.
const CONCURRENCY: usize = 8;
/// The program needs 100 ms for a job, so at this time it is in the middle of its third round.
const DURING_THIRD_ROUND: Duration = Duration::from_millis(250);

/// Works on a queue of 100 jobs until `stop` completes, and returns how many are left.
async fn jobs_left_after(stop: impl AsyncFnOnce(&Broker)) -> usize {
    let broker = Broker::new();
    (0..100).for_each(|_| broker.put(QUEUE, "job"));
    let config = broker.config();
    let (signal, signalled) = tokio::sync::oneshot::channel();
    let (result, ()) = tokio::join!(with_timeout(worker::work(config, QUEUE, signalled)), async {
        stop(&broker).await;
        signal.send(()).unwrap();
    });
    result.unwrap();
    assert_eq!([broker.unacknowledged(QUEUE), broker.consumers(QUEUE)], [0, 0]);
    broker.waiting(QUEUE)
}

#[tokio::test(start_paused = true)]
async fn the_running_jobs_are_finished() {
    let left = jobs_left_after(async |_| sleep(DURING_THIRD_ROUND).await).await;
    assert_eq!(left, 100 - 3 * CONCURRENCY);
}

#[tokio::test(start_paused = true)]
async fn a_job_that_keeps_failing_is_moved() {
    let left = jobs_left_after(async |broker| {
        broker.put(QUEUE, &b"\xff"[..]);
        sleep(Duration::from_secs(30)).await;
        assert_eq!(broker.waiting("/queue/jobs.failed"), 1);
    });
    assert_eq!(left.await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_stopped_loop_returns_its_buffered_jobs_unless_it_drains() {
    for (drains, left) in [(false, 4), (true, 0)] {
        let broker = Broker::new();
        (0..5).for_each(|_| broker.put(QUEUE, "job"));
        let client = broker.config().connect().await.unwrap();
        let mut jobs = client.subscribe(QUEUE).prefetch(8).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        take(&mut jobs).await;
        if drains {
            jobs.drain();
            while let Ok(job) = jobs.recv().await {
                job.ack().await.unwrap();
            }
        }
        drop(jobs);
        client.disconnect().await;
        assert_eq!([broker.waiting(QUEUE), broker.unacknowledged(QUEUE)], [left, 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_delays_the_stop_only_until_the_timeout() {
    let start = Instant::now();
    let left = jobs_left_after(async |broker| {
        sleep(DURING_THIRD_ROUND).await;
        broker.stop();
    });
    assert_eq!(left.await, 100 - 2 * CONCURRENCY);
    assert_eq!(start.elapsed().as_secs(), 30);
}

#[tokio::test(start_paused = true)]
async fn an_idle_worker_stops_after_it_has_reconnected() {
    for end_session in [Broker::cut, Broker::restart] {
        let left = jobs_left_after(async |broker| {
            sleep(DURING_THIRD_ROUND).await;
            end_session(broker);
            sleep(Duration::from_secs(30)).await;
        });
        assert_eq!(left.await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_worker_fails_if_its_subscription_ends() {
    let broker = Broker::new();
    let config = broker.config().backoff(Backoff { max_attempts: Some(0), ..Backoff::default() });
    let work = with_timeout(worker::work(config, QUEUE, core::future::pending::<()>()));
    let (result, ()) = tokio::join!(work, async {
        sleep(DURING_THIRD_ROUND).await;
        broker.cut();
    });
    assert_eq!(result.unwrap_err().to_string(), "subscription ended: client is closed");
}

/// Runs the program as a process, and sends it SIGTERM or the signal of Ctrl-C.
#[cfg(unix)]
mod on_a_signal {
    use std::process::Stdio;

    use futures_util::future::join_all;
    use tokio::io::{AsyncBufReadExt, BufReader};
    use tokio::process::Command;

    use crate::backlog::{RUNS, consume};
    use crate::{connect, example, local_url, start_broker, url, with_timeout};

    /// The backlog at the start of each round. A run usually finishes 16 jobs, so this leaves enough
    /// for signals that arrive many seconds late.
    const JOBS: usize = 3000;
    /// A run takes about a second, so this many overlap.
    const WORKERS: usize = 5;

    #[tokio::test]
    async fn each_job_is_finished_or_left_in_memory() {
        assert_each_job_is_finished_or_left(&local_url(start_broker().await), None).await;
    }

    #[tokio::test]
    #[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY"]
    async fn each_job_is_finished_or_left_in_rabbitmq() {
        for server in ["RABBITMQ", "GATEWAY"] {
            let url = url(server);
            let check = |kind| assert_each_job_is_finished_or_left(&url, Some(kind));
            tokio::join!(check("classic"), check("quorum"));
        }
    }

    #[tokio::test]
    #[ignore = "needs STOMP_ACTIVEMQ"]
    async fn each_job_is_finished_or_left_in_activemq() {
        assert_each_job_is_finished_or_left(&url("ACTIVEMQ"), None).await;
    }

    async fn assert_each_job_is_finished_or_left(url: &str, queue_type: Option<&str>) {
        let client = connect(url).await;
        let mut queue = format!("/queue/stop-{}", fastrand::u64(..));
        let results = format!("{queue}-results");
        if let Some(kind) = queue_type {
            let declare = client.subscribe(&queue).header("x-queue-type", kind);
            declare.await.unwrap().unsubscribe().await.unwrap();
            queue.insert_str(0, "/amq");
        }
        let (mut total, mut finished) = (0, Vec::new());
        for _ in 0..RUNS / WORKERS {
            let mut receipts = Vec::new();
            while total < JOBS + finished.len() {
                let send = client.send(&queue).header("reply-to", &results).body(total.to_string());
                receipts.push(send.start().await);
                total += 1;
            }
            with_timeout(futures_util::future::try_join_all(receipts)).await.unwrap();

            let signals = ["INT", "TERM"].into_iter().cycle().take(WORKERS);
            let runs = signals.map(|signal| run_and_interrupt(url, &queue, signal));
            finished.extend(with_timeout(join_all(runs)).await.concat());
        }
        let results = with_timeout(consume(&client, &results, finished.len())).await;
        assert_eq!(results.len(), finished.len(), "{url} {queue_type:?}");
        let left = with_timeout(consume(&client, &queue, total - finished.len())).await;
        let left: Vec<usize> =
            left.iter().map(|job| String::from_utf8_lossy(job.body()).parse().unwrap()).collect();
        let mut jobs = [&*finished, &*left].concat();
        jobs.sort_unstable();
        assert!(jobs.into_iter().eq(0..total), "{url} {queue_type:?}: {finished:?} and {left:?}");
        client.disconnect().await;
    }

    /// Interrupts the program after its third job, and returns all jobs that it has finished.
    async fn run_and_interrupt(url: &str, queue: &str, signal: &str) -> Vec<usize> {
        let mut command = example("worker", url);
        command.arg(queue).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut worker = command.spawn().unwrap();
        let mut lines = BufReader::new(worker.stdout.take().unwrap()).lines();
        let mut finished = Vec::new();
        while let Some(line) = lines.next_line().await.unwrap() {
            finished.push(line.parse().unwrap());
            if finished.len() == 3 {
                let kill = format!("kill -{signal} {}", worker.id().unwrap());
                assert!(Command::new("sh").args(["-c", &kill]).status().await.unwrap().success());
            }
        }
        let output = worker.wait_with_output().await.unwrap();
        assert!(output.status.success(), "{url}: {output:?}");
        finished
    }
}
