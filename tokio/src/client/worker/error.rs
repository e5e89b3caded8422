//! The reasons for which a worker stops by itself.

use core::fmt;

use crate::error::{EndReason, Error, SendError};

/// What the log, a dead letter and [`WorkerError::TimedOut`] report about a handler that hangs.
pub(super) const TIMED_OUT: &str = "the handler timed out";

/// The reason a [`Worker`](crate::Worker) has stopped by itself. `E` is the error of its handler.
///
/// A failed job stays in its queue, unless you have chosen `auto` mode or
/// [`ack_on_take`](crate::Subscribe::ack_on_take). An ordinary topic does not keep it either.
#[derive(Debug)]
#[non_exhaustive]
pub enum WorkerError<E> {
    /// A job failed for good, and there is no [`dead_letter`](crate::Worker::dead_letter).
    Job(E),
    /// Like `Job`, but the last attempt exceeded the [`timeout`](crate::Worker::timeout).
    TimedOut,
    /// A job that failed for good could not be forwarded.
    DeadLetter {
        /// The handler's error, or `None` if the handler timed out or was not called.
        job: Option<E>,
        /// The reason the job could not be forwarded.
        forward: SendError,
    },
    /// The subscription ended.
    Ended(EndReason),
    /// Subscribing or acknowledging failed.
    Client(Error),
}

impl<E: fmt::Display> fmt::Display for WorkerError<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Job(error) => write!(f, "job failed: {error:#}"),
            Self::TimedOut => write!(f, "job failed: {TIMED_OUT}"),
            Self::DeadLetter { job: Some(error), forward } => {
                write!(f, "job failed: {error:#}; cannot forward it: {forward}")
            }
            Self::DeadLetter { job: None, forward } => {
                write!(f, "cannot forward failed jobs: {forward}")
            }
            Self::Ended(reason) => write!(f, "subscription ended: {reason}"),
            Self::Client(error) => error.fmt(f),
        }
    }
}

/// `E` need not implement `Error`, because `Box<dyn Error>` and `anyhow::Error` do not.
impl<E: fmt::Debug + fmt::Display> core::error::Error for WorkerError<E> {}
