//! What a worker reports about itself: the status of its subscription, and the counts of its jobs.

use core::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::error::EndReason;
use crate::handoff::message_queue::MessageQueue;
use crate::status::SubscriptionStatus;

/// Reports the status and the counts of a worker, returned by
/// [`Worker::monitor`](crate::Worker::monitor). Clones refer to the same worker.
///
/// It can be read from any thread, also after `run` has ended, and does not keep the client
/// connected. The guide uses it for [a health check](crate::guide#a-health-check).
#[derive(Clone)]
pub struct WorkerMonitor(Arc<Monitored>);

/// A snapshot of a worker's counts, returned by [`WorkerMonitor::stats`].
///
/// Each job that the worker has taken is counted in exactly one of `running`, `done`,
/// `dead_letters`, `recovered` and `returned`. The totals continue across sessions.
///
/// A job that the broker delivers again is counted again. So one whose ACK was lost with its
/// session can be `done` twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkerStats {
    /// How many jobs count against the [concurrency](crate::Worker::concurrency) now. That includes
    /// those that wait for another attempt or for the broker, but not the prefetched messages that
    /// have not started.
    pub running: u64,
    /// The total of jobs whose handler returned `Ok`.
    pub done: u64,
    /// The total of attempts in which the handler returned an error, timed out or panicked. One job
    /// can add several, and still be `done`.
    pub failed_attempts: u64,
    /// The total of jobs whose [dead letter](crate::Worker::dead_letter) the broker has confirmed.
    pub dead_letters: u64,
    /// The total of jobs for which [`recover`](crate::Worker::recover) returned `Ok`.
    pub recovered: u64,
    /// The total of jobs that were left to their queue, because they failed in a lost session, or
    /// because the worker stopped or was dropped before they had another outcome.
    ///
    /// An ordinary topic loses such a job, and so does a queue in `auto` mode or with
    /// [`ack_on_take`](crate::Subscribe::ack_on_take).
    pub returned: u64,
}

#[derive(Default)]
struct Monitored {
    /// One lock for all counts, so that no snapshot has a job in two of them, or in none.
    stats: Mutex<WorkerStats>,
    stage: Mutex<Stage>,
}

#[derive(Default)]
enum Stage {
    #[default]
    NotSubscribed,
    Subscribed(Arc<MessageQueue>),
    /// The message queue is released, because a monitor must not keep its messages in memory.
    Ended(EndReason),
}

/// Makes the monitor report the status of a subscription, and its end when this is dropped.
pub(super) struct StatusGuard<'a>(&'a WorkerMonitor);

/// Counts a job as running, and under its outcome when this is dropped. So a job is also counted if
/// `run` is cancelled or unwinds.
pub(super) struct Tally<'a> {
    monitor: &'a WorkerMonitor,
    outcome: JobOutcome,
}

#[derive(Clone, Copy)]
pub(super) enum JobOutcome {
    Done,
    DeadLetter,
    Recovered,
    Returned,
}

impl WorkerMonitor {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    /// Returns the worker's counts.
    #[must_use]
    pub fn stats(&self) -> WorkerStats {
        *lock(&self.0.stats)
    }

    /// Returns the status of the worker's subscription, or `None` until it has subscribed. It stays
    /// `None` if `run` ends before that.
    ///
    /// Only [`Active`](SubscriptionStatus::Active) means that jobs can arrive. Once the worker
    /// begins to stop, or `run` is dropped, the status is [`Ended`](SubscriptionStatus::Ended).
    /// The reason is then [`Drained`](EndReason::Drained), also after a failed job, unless the
    /// subscription has ended by itself.
    #[must_use]
    pub fn status(&self) -> Option<SubscriptionStatus> {
        match &*lock(&self.0.stage) {
            Stage::NotSubscribed => None,
            Stage::Subscribed(messages) => Some(messages.status()),
            Stage::Ended(reason) => Some(SubscriptionStatus::Ended(reason.clone())),
        }
    }

    pub(super) fn follow(&self, messages: Arc<MessageQueue>) -> StatusGuard<'_> {
        *lock(&self.0.stage) = Stage::Subscribed(messages);
        StatusGuard(self)
    }

    pub(super) fn start_job(&self) -> Tally<'_> {
        lock(&self.0.stats).running += 1;
        Tally { monitor: self, outcome: JobOutcome::Returned }
    }

    pub(super) fn count_failed_attempt(&self) {
        lock(&self.0.stats).failed_attempts += 1;
    }
}

impl Drop for StatusGuard<'_> {
    fn drop(&mut self) {
        let WorkerMonitor(monitored) = self.0;
        let mut stage = lock(&monitored.stage);
        if let Stage::Subscribed(messages) = &*stage {
            *stage = Stage::Ended(messages.end_reason().unwrap_or(EndReason::Drained));
        }
    }
}

impl Tally<'_> {
    pub(super) fn set(&mut self, outcome: JobOutcome) {
        self.outcome = outcome;
    }
}

impl Drop for Tally<'_> {
    fn drop(&mut self) {
        let mut stats = lock(&self.monitor.0.stats);
        stats.running -= 1;
        match self.outcome {
            JobOutcome::Done => stats.done += 1,
            JobOutcome::DeadLetter => stats.dead_letters += 1,
            JobOutcome::Recovered => stats.recovered += 1,
            JobOutcome::Returned => stats.returned += 1,
        }
    }
}

impl fmt::Debug for WorkerMonitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkerMonitor")
            .field("status", &self.status())
            .field("stats", &self.stats())
            .finish()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
