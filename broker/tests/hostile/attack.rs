//! Describes one case, runs it on its own broker, and checks the result.

use core::any::Any;
use core::net::SocketAddr;
use core::panic::AssertUnwindSafe;
use core::time::Duration;
use std::panic::catch_unwind;
use std::sync::{Condvar, Mutex};

use crate::broker::Broker;
use crate::bystander::{Bystander, check_new_client};
use crate::peer::{CREDENTIALS, UPPER_CASE_CREDENTIALS};

/// One way for a peer to misbehave, and the broker's required reaction.
#[derive(Debug)]
pub(crate) struct Attack {
    pub(crate) name: &'static str,
    /// What the peer does. It is printed if the case fails.
    pub(crate) action: &'static str,
    /// The outcome that `run` must return.
    pub(crate) expected: &'static str,
    /// The start of the close reason or error that the broker must log.
    pub(crate) logged: &'static str,
    /// The limit on the peak resident memory of the broker process.
    pub(crate) ceiling_mib: usize,
    /// Roughly how long the case waits for a timeout. It is used only for scheduling.
    pub(crate) wait_secs: u32,
    /// The round trips that the [`Bystander`] must complete while the case keeps the broker busy.
    /// That depends on the scheduler, so only [`Attack::run_timed`] checks it.
    pub(crate) min_round_trips: usize,
    /// Acts as the peer, and describes the outcome.
    pub(crate) run: fn(&Target) -> String,
}

/// Where the broker keeps its queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Queues {
    InMemory,
    /// In the RabbitMQ server whose URI is in `STOMP_BROKER_AMQP`.
    InRabbitMq,
}

/// The addresses and process id of the broker under test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target {
    pub(crate) tcp: SocketAddr,
    pub(crate) ws: SocketAddr,
    pub(crate) tls: SocketAddr,
    pub(crate) wss: SocketAddr,
    pub(crate) queues: Queues,
    pub(crate) pid: u32,
}

/// The measurements of a case that passed.
#[derive(Clone, Debug)]
pub(crate) struct Measured {
    /// The broker's peak memory in MiB. Linux only.
    pub(crate) peak: Option<usize>,
    /// The number of round trips that the bystander completed.
    pub(crate) round_trips: usize,
    /// The duration of its slowest round trip.
    pub(crate) slowest: Duration,
}

/// The open files of an ordinary case: the broker's pipes, the bystander and a few connections.
const FILES_PER_CASE: usize = 12;

/// The resources that the running cases use together.
struct Usage {
    slots: usize,
    files: usize,
}

/// Returns how many files the cases may hold together. That matters only if the hard limit is low.
fn max_files() -> usize {
    // Some ordinary cases open a few more than their share.
    stomp_test::open_files::raise_limit().saturating_sub(48)
}

impl Attack {
    /// The numbers of a case that needs little memory and time. Its other fields would fail.
    pub(crate) const DEFAULT: Self = Self {
        name: "",
        action: "",
        expected: "a value for `expected`",
        logged: "a value for `logged`",
        ceiling_mib: 32,
        wait_secs: 0,
        min_round_trips: 0,
        run: |_| String::new(),
    };

    /// Runs the case as soon as enough CPU and files are free. `connections` is the number that it opens,
    /// or 0 if it opens only a few.
    pub(crate) fn run(&self, queues: Queues, connections: usize) -> Result<Measured, String> {
        // The cases on RabbitMQ open hundreds of connections each, so they run one at a time. Those that
        // never wait run a few at a time, or they would slow each other down until the broker times out.
        static USED: Mutex<Usage> = Mutex::new(Usage { slots: 0, files: 0 });
        static FINISHED: Condvar = Condvar::new();
        const SLOTS: usize = 4;
        let slots =
            if queues == Queues::InRabbitMq { SLOTS } else { usize::from(self.wait_secs == 0) };
        let files = FILES_PER_CASE + connections;
        let max_files = max_files();
        let is_full = |used: &mut Usage| {
            used.slots + slots > SLOTS || (used.files > 0 && used.files + files > max_files)
        };
        let mut used = FINISHED.wait_while(USED.lock().unwrap(), is_full).unwrap();
        used.slots += slots;
        used.files += files;
        drop(used);
        let result = catch_panic(|| self.measure(queues)).and_then(|measured| measured);
        let mut used = USED.lock().unwrap();
        used.slots -= slots;
        used.files -= files;
        FINISHED.notify_all();
        result
    }

    /// Like [`run`](Self::run), but also checks `min_round_trips`.
    pub(crate) fn run_timed(&self) -> Result<Measured, String> {
        // The system can starve the bystander in one run, but a broker that starves it does so in all.
        const ATTEMPTS: usize = 3;
        let mut counts = Vec::new();
        for _ in 0..ATTEMPTS {
            let measured = self.run(Queues::InMemory, 0)?;
            if measured.round_trips >= self.min_round_trips {
                return Ok(measured);
            }
            counts.push(measured.round_trips);
        }
        Err(format!(
            "the bystander completed {counts:?} round trips, fewer than {}",
            self.min_round_trips
        ))
    }

    fn measure(&self, queues: Queues) -> Result<Measured, String> {
        let broker = Broker::start(queues);
        let target = broker.target;
        let bystander = Bystander::start(target);
        let outcome = catch_panic(|| (self.run)(&target));
        let bystander = bystander.stop();
        let new_client = catch_panic(|| check_new_client(target));
        let reason = format!("={}", self.logged);
        let is_logged = outcome.is_err() || broker.wait_for_log(&reason);
        let peak = target.peak_memory();
        let log = broker.kill();
        let outcome = outcome?;
        let report = bystander.map_err(|error| format!("the bystander failed: {error}"))?;
        new_client.map_err(|error| format!("a new client failed: {error}"))?;
        if outcome != self.expected {
            return Err(format!("unexpected outcome: {outcome}\n  expected: {}", self.expected));
        }
        if !is_logged {
            return Err(format!("no {reason:?} in the log:\n{}", tail(&log)));
        }
        for credential in CREDENTIALS.into_iter().chain(UPPER_CASE_CREDENTIALS) {
            if let Some(line) = log.lines().find(|line| line.contains(credential)) {
                return Err(format!("a credential is in the log: {line}"));
            }
        }
        if let Some(peak) = peak
            && peak > self.ceiling_mib
        {
            return Err(format!("peak memory of {peak} MiB exceeds {} MiB", self.ceiling_mib));
        }
        Ok(Measured { peak, round_trips: report.round_trips, slowest: report.slowest })
    }
}

/// Returns `full` if `STOMP_TEST_FULL` is set, as in CI, and a fifth of it otherwise.
pub(crate) fn repetitions(full: usize) -> usize {
    stomp_test::quick_or_full(full / 5, full)
}

/// Joins the distinct outcomes of several connections. If they all agree, that is one outcome.
pub(crate) fn distinct(outcomes: impl Iterator<Item = String>) -> String {
    let mut all: Vec<_> = outcomes.collect();
    all.sort();
    all.dedup();
    all.join(", or ")
}

/// Runs a function, and returns the message of its panic as an error.
pub(crate) fn catch_panic<R>(run: impl FnOnce() -> R) -> Result<R, String> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|panic| panic_message(&*panic))
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}

fn tail(log: &str) -> String {
    let lines: Vec<_> = log.lines().collect();
    lines[lines.len().saturating_sub(12)..].join("\n")
}
