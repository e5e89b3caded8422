//! Notices the jobs that run for minutes, without a timer for each job.

use core::convert::Infallible;
use core::future::pending;
use core::time::Duration;
use std::sync::Arc;

use tokio::sync::Notify;
use tracing::warn;

use crate::client::Message;
use crate::runtime::{Task, sleep};

const SLOW: Duration = Duration::from_mins(5);
/// A slow job is noticed at most this much later.
const TICK: Duration = Duration::from_secs(5);

/// Starting a timer is a large part of what a short job costs. So a job first waits for a tick that
/// all jobs share, which few of them live to see.
pub(super) struct SlowJobs {
    tick: Arc<Notify>,
    _ticker: Task,
}

impl SlowJobs {
    pub(super) fn new() -> Self {
        let tick = Arc::new(Notify::new());
        let shared_tick = Arc::clone(&tick);
        let ticker = Task::spawn(async move {
            loop {
                sleep(TICK).await;
                shared_tick.notify_waiters();
            }
        });
        Self { tick, _ticker: ticker }
    }

    /// Logs a warning when a job that starts now has become slow. It never completes.
    pub(super) async fn watch(&self, source: &str, job: &Message) -> Infallible {
        self.tick.notified().await;
        Box::pin(sleep(SLOW)).await;
        warn!(
            source,
            message_id = job.header("message-id").as_deref(),
            "job has been running for five minutes"
        );
        pending().await
    }
}
