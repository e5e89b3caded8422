//! One workload over combinations of API, transport, runtime, body, peer, handler and end.
//!
//! Numbered messages move in both directions, with heart-beats and timeouts off. Each run checks
//! that nothing is lost, repeated or reordered, that progress never needs a timer, and that the
//! buffers stay within their limits.
//!
//! The default run covers every pair of values. `STOMP_TEST_FULL` adds every combination of API,
//! transport and body, and more random combinations, which `SEEDS` selects:
//!
//! ```sh
//! SEEDS=0..2000 cargo test -p stomp-tokio --test drivers random_combinations
//! ```

mod broker;
mod clients;
mod driving;
mod network;
mod plan;
mod run;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use stomp_test::HANG_TIMEOUT;
use tokio::runtime::Builder;

use self::network::Network;
use self::plan::{Api, Plan, Runtime};
use self::run::{Run, WINDOW};

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A run has stalled if this many checks in a row find no new message and no thread with work. A
/// slow run does not count, because its threads have work.
///
/// The checks take less than the 20 s after which the async client's WebSocket ping would wake it.
const MAX_IDLE_CHECKS: u32 = 150;

#[test]
fn every_api_and_transport_with_a_fast_peer() {
    run_all(plan::product());
}

#[test]
fn every_other_pair_of_values() {
    run_all(plan::remaining_pairs());
}

#[test]
fn random_combinations() {
    let default = stomp_test::quick_or_full("0..2", "0..100");
    let seeds = std::env::var("SEEDS").unwrap_or(default.to_owned());
    let (start, end) = seeds.split_once("..").expect("SEEDS is a range such as 17..18");
    run_all((start.parse().unwrap()..end.parse().unwrap()).map(plan::random).collect());
}

/// Runs every plan, so that a failure shows which values the failing ones have in common.
fn run_all(plans: Vec<Plan>) {
    let (count, mut failures) = (plans.len(), Vec::new());
    for plan in plans {
        if let Err(failure) = run_with_watchdog(plan) {
            println!("{plan:?} {failure}");
            failures.push(format!("{plan:?} {failure}"));
        }
    }
    assert!(failures.is_empty(), "{} of {count} runs:\n{}", failures.len(), failures.join("\n"));
}

fn run_with_watchdog(plan: Plan) -> Result<(), &'static str> {
    let run = Arc::new(Run::new(plan));
    let (done, is_done) = mpsc::channel();
    let watched = Arc::clone(&run);
    thread::spawn(move || {
        execute(&run);
        done.send(())
    });
    // The broker's runtime has one thread.
    let threads = 1 + client_threads(plan);
    let (mut last_progress, mut idle_checks) = (std::time::Instant::now(), 0);
    let mut progress = 0;
    loop {
        match is_done.recv_timeout(CHECK_INTERVAL) {
            Ok(()) => return Ok(()),
            Err(RecvTimeoutError::Disconnected) => return Err("failed"),
            Err(RecvTimeoutError::Timeout) => {}
        }
        let before = progress;
        progress = watched.progress.load(Relaxed);
        if progress > before {
            last_progress = std::time::Instant::now();
        }
        let is_idle = progress == before && watched.parked_threads.load(Relaxed) == threads;
        idle_checks = if is_idle { idle_checks + 1 } else { 0 };
        if idle_checks == MAX_IDLE_CHECKS || last_progress.elapsed() > HANG_TIMEOUT {
            return Err("stalled");
        }
    }
}

fn client_threads(plan: Plan) -> usize {
    match plan.runtime {
        Runtime::CurrentThread => 1,
        Runtime::MultiThread => 2,
    }
}

/// Builds a runtime that keeps [`Run::parked_threads`] up to date.
fn build_runtime(builder: &mut Builder, run: &Arc<Run>) -> tokio::runtime::Runtime {
    let (parking, unparking) = (Arc::clone(run), Arc::clone(run));
    builder.on_thread_park(move || {
        parking.parked_threads.fetch_add(1, Relaxed);
    });
    builder.on_thread_unpark(move || {
        unparking.parked_threads.fetch_sub(1, Relaxed);
    });
    builder.enable_all().build().unwrap()
}

fn execute(run: &Arc<Run>) {
    let plan = run.plan;
    let runtime = match plan.runtime {
        Runtime::CurrentThread => {
            build_runtime(Builder::new_current_thread().start_paused(plan.has_paused_clock()), run)
        }
        Runtime::MultiThread => {
            build_runtime(Builder::new_multi_thread().worker_threads(client_threads(plan)), run)
        }
    };
    // In real time the broker has its own thread, which the client's handler cannot block.
    let broker_runtime = build_runtime(Builder::new_multi_thread().worker_threads(1), run);
    let handle = if plan.has_paused_clock() { runtime.handle() } else { broker_runtime.handle() };
    let network = Arc::new(Network::new(Arc::clone(run), handle.clone()));
    // A spawned task shares a worker with the tasks that it wakes, unlike the future of `block_on`.
    let client = runtime.spawn(work(Arc::clone(run), network));
    runtime.block_on(client).unwrap();
    run.check(if plan.api == Api::Client { WINDOW.into() } else { 0 });
}

async fn work(run: Arc<Run>, network: Arc<Network>) {
    run.record_elapsed_time();
    match run.plan.api {
        Api::Client => clients::with_async_client(&run, Arc::clone(&network)).await,
        Api::BlockingDriver => clients::with_driver::<std::time::Instant>(&run, &network).await,
        Api::TokioDriver | Api::PollDriver => {
            clients::with_driver::<tokio::time::Instant>(&run, &network).await;
        }
    }
    network.join().await;
    run.record_elapsed_time();
}
