//! A random worker on a network that fails at random. Its monitor must count each job once, however
//! `run` ends.

use core::assert_matches;
use core::cell::{Cell, RefCell};
use core::future::{pending, poll_fn, ready};
use core::panic::AssertUnwindSafe;
use core::pin::pin;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{catch_unwind, resume_unwind};

use bytes::Bytes;
use fastrand::Rng;
use futures_util::FutureExt;
use stomp_tokio::testing::Broker;
use stomp_tokio::{Client, Message, SubscriptionStatus, WorkerStats};
use tokio::time::{Instant, sleep};

use crate::FAILED;
use crate::network::Network;

const QUEUE: &str = "/queue/jobs";
const JOBS: u64 = 30;
const WORK_MILLIS: u64 = 20_000;
const JOB_TIMEOUT: Duration = Duration::from_secs(2);
/// After this many deliveries, a job can become a dead letter without running.
const MAX_LOST_SESSIONS: usize = 3;

/// The application's own record of what the worker has asked of it.
struct Application {
    rng: RefCell<Rng>,
    /// The message ids with which each job has reached the handler or `recover`.
    deliveries: RefCell<BTreeMap<Bytes, BTreeSet<String>>>,
    attempts: Cell<u64>,
    running_attempts: Cell<u64>,
    done: Cell<u64>,
    recovered: Cell<u64>,
}

/// Ends a running attempt, also at a timeout or a panic.
struct Attempt<'a>(&'a Application);

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        self.0.running_attempts.update(|count| count - 1);
    }
}

impl Application {
    async fn handle(&self, job: &Message) -> Result<(), &'static str> {
        self.attempts.update(|count| count + 1);
        self.running_attempts.update(|count| count + 1);
        let _attempt = Attempt(self);
        self.work(job, 30).await?;
        self.done.update(|count| count + 1);
        Ok(())
    }

    async fn recover(&self, job: &Message) -> Result<(), &'static str> {
        self.work(job, 10).await?;
        self.recovered.update(|count| count + 1);
        Ok(())
    }

    /// Takes a random time, and then fails in one of three ways in this percentage of the calls.
    async fn work(&self, job: &Message, percentage: u8) -> Result<(), &'static str> {
        let id = job.header("message-id").unwrap().into_owned();
        self.deliveries.borrow_mut().entry(job.body().clone()).or_default().insert(id);
        let millis = self.rng.borrow_mut().u64(..1500);
        sleep(Duration::from_millis(millis)).await;
        let outcome = self.rng.borrow_mut().u8(..100);
        match outcome {
            // Unlike `panic!`, this prints nothing.
            0 => resume_unwind(Box::new(())),
            1..4 => pending().await,
            _ if outcome < percentage => Err("failed"),
            _ => Ok(()),
        }
    }

    /// Checks what holds whenever the worker waits, and after it has ended.
    fn check_jobs(&self, stats: WorkerStats, has_dead_letters: bool) {
        let WorkerStats { running, done, dead_letters, recovered, returned, .. } = stats;
        let counted = running + done + dead_letters + recovered + returned;
        let deliveries = self.deliveries.borrow();
        let seen = deliveries.values().map(|ids| ids.len() as u64).sum();
        if has_dead_letters && deliveries.values().any(|ids| ids.len() >= MAX_LOST_SESSIONS) {
            assert!(counted >= seen, "{seen} jobs: {stats:?}");
        } else {
            assert_eq!(counted, seen, "{stats:?}");
        }
        assert!(running >= self.running_attempts.get(), "{stats:?}");
    }

    fn check_attempts(&self, stats: WorkerStats) {
        let counted = stats.failed_attempts + self.done.get() + self.running_attempts.get();
        assert_eq!(counted, self.attempts.get(), "{stats:?}");
    }
}

async fn inject_failures(mut rng: Rng, broker: &Broker, network: &Network, client: &Client) {
    loop {
        sleep(Duration::from_millis(rng.u64(..5000))).await;
        match rng.u8(..20) {
            0 => client.disconnect().await,
            1 => broker.refuse(FAILED),
            2 => broker.refuse(QUEUE),
            3..8 => network.state().stalled_until = Instant::now() + JOB_TIMEOUT,
            8..12 => broker.restart(),
            _ => network.cut(),
        }
    }
}

/// Returns how `run` has ended, and the last counts.
async fn simulate(mut rng: Rng) -> (&'static str, WorkerStats) {
    let broker = Broker::new();
    (0..JOBS).for_each(|job| broker.put(QUEUE, job.to_string()));
    let network = Network::new(broker.clone(), rng.fork());
    let opener = network.clone();
    let client = broker.config().connect_with(move |_| ready(opener.open())).await.unwrap();
    let application = Application {
        rng: RefCell::new(rng.fork()),
        deliveries: RefCell::default(),
        attempts: Cell::new(0),
        running_attempts: Cell::new(0),
        done: Cell::new(0),
        recovered: Cell::new(0),
    };

    let concurrency = rng.u16(1..9);
    let worker = client.subscribe(QUEUE).prefetch(rng.u16(1..12)).worker();
    let worker = worker.concurrency(concurrency).attempts(rng.u32(1..4)).timeout(JOB_TIMEOUT);
    let worker = worker.until(sleep(Duration::from_millis(rng.u64(..WORK_MILLIS))));
    let monitor = worker.monitor();
    let handler = async |job: &Message| application.handle(job).await;
    let (run, has_dead_letters) = match rng.u8(..5) {
        0 => (worker.run(handler).boxed_local(), false),
        1 | 2 => (worker.dead_letter(FAILED).run(handler).boxed_local(), true),
        _ => {
            let worker = worker.recover(async |job, _| application.recover(job).await);
            (worker.run(handler).boxed_local(), false)
        }
    };
    let checked_run = async {
        let mut run = pin!(AssertUnwindSafe(run).catch_unwind());
        poll_fn(|context| {
            let poll = run.as_mut().poll(context);
            let stats = monitor.stats();
            application.check_jobs(stats, has_dead_letters);
            application.check_attempts(stats);
            assert!(stats.running <= concurrency.into(), "{stats:?}");
            poll
        })
        .await
    };
    let is_healthy = rng.u8(..4) == 0;
    let ending = tokio::select! {
        biased;
        result = checked_run => match result {
            Ok(Ok(())) => "stopped",
            Ok(Err(_)) => "failed",
            Err(_) => "panicked",
        },
        () = sleep(Duration::from_millis(rng.u64(..2 * WORK_MILLIS))) => "cancelled",
        () = inject_failures(rng.fork(), &broker, &network, &client), if !is_healthy => "",
    };

    let stats = monitor.stats();
    application.check_jobs(stats, has_dead_letters);
    let expected = (0, application.done.get(), application.recovered.get());
    assert_eq!((stats.running, stats.done, stats.recovered), expected);
    assert_matches!(monitor.status(), None | Some(SubscriptionStatus::Ended(_)));
    client.disconnect().await;
    let letters = broker.waiting(FAILED) as u64;
    assert!(stats.dead_letters <= letters, "{letters} letters: {stats:?}");
    if is_healthy && ending != "cancelled" {
        let left = (broker.waiting(QUEUE) + broker.unacknowledged(QUEUE)) as u64;
        let consumed = stats.done + stats.dead_letters + stats.recovered;
        assert_eq!((stats.dead_letters, consumed), (letters, JOBS - left), "{stats:?}");
    }
    (ending, stats)
}

#[test]
fn monitor_counts_each_job_of_a_random_worker_once() {
    let seeds = std::env::var("SEEDS").unwrap_or("0..100".to_owned());
    let (start, end) = seeds.split_once("..").expect("SEEDS is a range such as 17..18");
    let mut endings = BTreeMap::<_, u64>::new();
    let mut done = 0;
    for seed in start.parse::<u64>().unwrap()..end.parse().unwrap() {
        let outcome = catch_unwind(|| {
            // The back-off takes its jitter from the thread's generator.
            fastrand::seed(seed);
            let mut builder = tokio::runtime::Builder::new_current_thread();
            let runtime = builder.enable_time().start_paused(true).build().unwrap();
            runtime.block_on(simulate(Rng::with_seed(seed)))
        });
        let (ending, stats) = outcome.unwrap_or_else(|_| panic!("SEEDS={seed}..{}", seed + 1));
        *endings.entry(ending).or_default() += 1;
        done += stats.done;
    }
    println!("seeds {seeds}: {done} jobs done by workers that ended so: {endings:?}");
}
