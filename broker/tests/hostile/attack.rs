//! One attack: what the peer does, what has to come of it, and how that is found out.

use core::any::Any;
use core::net::SocketAddr;
use core::panic::AssertUnwindSafe;
use core::time::Duration;
use std::panic::catch_unwind;
use std::sync::{Condvar, Mutex};

use crate::broker::Broker;
use crate::bystander::Bystander;
use crate::peer::{CAPITALS, MARKS};

/// An attack, and what it has to come to.
#[derive(Debug)]
pub(crate) struct Attack {
    pub(crate) name: &'static str,
    /// What the peer does.
    pub(crate) does: &'static str,
    /// What comes of it, as `run` sees it.
    pub(crate) answer: &'static str,
    /// Why its session was closed, as the log of the broker has it.
    pub(crate) logged: &'static str,
    /// What the broker may hold at its peak, itself included, in MiB.
    pub(crate) ceiling: usize,
    /// The seconds that something takes to time out, about.
    pub(crate) waits: u32,
    /// The rounds of the bystander that have to come through meanwhile, where the broker is kept busy.
    pub(crate) rounds: usize,
    pub(crate) run: fn(&Target) -> String,
}

/// Where the queues of the broker are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Queues {
    InMemory,
    /// In the RabbitMQ that `STOMP_BROKER_AMQP` names.
    InRabbitMq,
}

/// The broker: where it listens, and which process it is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target {
    pub(crate) tcp: SocketAddr,
    pub(crate) ws: SocketAddr,
    pub(crate) tls: SocketAddr,
    pub(crate) wss: SocketAddr,
    pub(crate) queues: Queues,
    pub(crate) process: u32,
}

/// What it came to.
#[derive(Clone, Debug)]
pub(crate) struct Measured {
    /// The broker's peak memory, in MiB; `None`: the system does not tell.
    pub(crate) peak: Option<usize>,
    /// What the bystander sent, got and settled meanwhile.
    pub(crate) rounds: usize,
    /// The longest that one round took.
    pub(crate) slowest: Duration,
}

/// The files of an ordinary case: the broker's pipes, the bystander and a few connections.
const FILES_PER_CASE: usize = 12;

/// What the running cases use together.
struct Usage {
    slots: usize,
    files: usize,
}

/// Returns how many files the cases may hold together. On macOS the default limit is 256.
fn max_files() -> usize {
    #[cfg(unix)]
    let limit = usize::try_from(rlimit::increase_nofile_limit(16_384).unwrap()).unwrap();
    #[cfg(not(unix))]
    let limit = usize::MAX;
    // Some ordinary cases open a few more than their share.
    limit.saturating_sub(48)
}

impl Attack {
    /// Runs it, and holds what it came to against what it has to. `crowd` is the number of its
    /// connections, if there are more than a few.
    pub(crate) fn run(&self, queues: Queues, crowd: usize) -> Result<Measured, String> {
        // The cases on RabbitMQ open hundreds of connections each, so they run one at a time. Those that
        // never wait run a few at a time, or they would slow each other down until the broker times out.
        static USED: Mutex<Usage> = Mutex::new(Usage { slots: 0, files: 0 });
        static FINISHED: Condvar = Condvar::new();
        const SLOTS: usize = 4;
        let slots = if queues == Queues::InRabbitMq { SLOTS } else { usize::from(self.waits == 0) };
        let (files, max_files) = (FILES_PER_CASE + crowd, max_files());
        let is_full = |used: &mut Usage| {
            used.slots + slots > SLOTS || (used.files > 0 && used.files + files > max_files)
        };
        let mut used = FINISHED.wait_while(USED.lock().unwrap(), is_full).unwrap();
        used.slots += slots;
        used.files += files;
        drop(used);
        let result = caught(|| self.measure(queues)).and_then(|measured| measured);
        let mut used = USED.lock().unwrap();
        used.slots -= slots;
        used.files -= files;
        FINISHED.notify_all();
        result
    }

    fn measure(&self, queues: Queues) -> Result<Measured, String> {
        let broker = Broker::start(queues);
        let target = broker.target;
        let bystander = Bystander::start(target);
        let came_to = caught(|| (self.run)(&target));
        let bystander = bystander.end();
        let newcomer = caught(|| Bystander::come_and_go(target));
        let reason = format!("={}", self.logged);
        let is_logged = came_to.is_err() || broker.wait_for_log(&reason);
        let peak = target.peak_memory();
        let log = broker.kill();
        let came_to = came_to?;
        let seen = bystander.map_err(|error| format!("the bystander: {error}"))?;
        newcomer.map_err(|error| format!("a newcomer: {error}"))?;
        if came_to != self.answer {
            return Err(format!("came to: {came_to}\n  instead of: {}", self.answer));
        }
        if !is_logged {
            return Err(format!("no {reason:?} in the log:\n{}", tail(&log)));
        }
        for mark in MARKS.into_iter().chain(CAPITALS) {
            if let Some(line) = log.lines().find(|line| line.contains(mark)) {
                return Err(format!("a credential is in the log: {line}"));
            }
        }
        if let Some(peak) = peak
            && peak > self.ceiling
        {
            return Err(format!("held {peak} MiB and may hold {}", self.ceiling));
        }
        if seen.rounds < self.rounds {
            return Err(format!(
                "the bystander had {} rounds, and not {}",
                seen.rounds, self.rounds
            ));
        }
        Ok(Measured { peak, rounds: seen.rounds, slowest: seen.slowest })
    }
}

/// Returns `full` if `STOMP_TEST_FULL` is set, as in CI, and a fifth of it otherwise.
pub(crate) fn repetitions(full: usize) -> usize {
    stomp_test::quick_or_full(full / 5, full)
}

/// What a panic says becomes an error.
pub(crate) fn caught<R>(run: impl FnOnce() -> R) -> Result<R, String> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|panic| said(&*panic))
}

/// What a panic says.
pub(crate) fn said(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}

fn tail(log: &str) -> String {
    let lines: Vec<_> = log.lines().collect();
    lines[lines.len().saturating_sub(12)..].join("\n")
}
