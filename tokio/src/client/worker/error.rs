//! The ways in which a job fails, and in which that stops a worker.

use core::any::Any;
use core::fmt;

use crate::error::{EndReason, Error, SendError};

/// What the log, a dead letter and [`WorkerError::TimedOut`] report about a handler that hangs.
const TIMED_OUT: &str = "the handler timed out";
pub(super) const RECOVER_TIMED_OUT: &str = "`recover` timed out";
/// How many characters of an error a dead letter gets. Brokers limit the length of headers.
const MAX_ERROR_LEN: usize = 500;

/// The reason a [`Worker`](crate::Worker) has stopped by itself. `E` is the error of its handler.
///
/// A failed job stays in its queue, unless you have chosen `auto` mode or
/// [`ack_on_take`](crate::Subscribe::ack_on_take). An ordinary topic does not keep it either.
#[derive(Debug)]
#[non_exhaustive]
pub enum WorkerError<E> {
    /// A job failed for good, and there is neither a [`dead_letter`](crate::Worker::dead_letter)
    /// nor a [`recover`](crate::Worker::recover).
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
    /// A job failed for good, and so did [`recover`](crate::Worker::recover).
    Recover {
        /// The handler's error, or `None` if the handler timed out or was not called.
        job: Option<E>,
        /// The error of `recover`, or `None` if it exceeded the
        /// [`timeout`](crate::Worker::timeout).
        recover: Option<E>,
    },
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
            Self::Recover { job, recover } => {
                match job {
                    Some(error) => write!(f, "job failed: {error:#}; cannot recover it: ")?,
                    None => f.write_str("cannot recover a failed job: ")?,
                }
                match recover {
                    Some(error) => write!(f, "{error:#}"),
                    None => f.write_str(RECOVER_TIMED_OUT),
                }
            }
        }
    }
}

/// `E` need not implement `Error`, because `Box<dyn Error>` and `anyhow::Error` do not.
impl<E: fmt::Debug + fmt::Display> core::error::Error for WorkerError<E> {}

pub(super) type Panic = Box<dyn Any + Send>;

pub(super) enum Cause<E> {
    Error(E),
    TimedOut,
    Panic(Panic),
    /// The job was not run, because its earlier deliveries ended sessions or processes.
    Redelivered,
}

pub(super) struct Failure<E> {
    pub(super) cause: Cause<E>,
    /// The description for the log, and for the dead letter or `recover`.
    pub(super) text: String,
}

impl<E: fmt::Display> Failure<E> {
    pub(super) fn error(error: E) -> Self {
        Self { text: one_line(&error), cause: Cause::Error(error) }
    }

    pub(super) fn timed_out() -> Self {
        Self { text: TIMED_OUT.to_owned(), cause: Cause::TimedOut }
    }

    pub(super) fn panic(panic: Panic) -> Self {
        let literal = panic.downcast_ref::<&str>().copied();
        let text = match literal.or_else(|| panic.downcast_ref().map(String::as_str)) {
            Some(message) => one_line(&format_args!("the handler panicked: {message}")),
            None => "the handler panicked".to_owned(),
        };
        Self { text, cause: Cause::Panic(panic) }
    }
}

/// Returns the text of an error in a form that a log and every STOMP version can carry.
pub(super) fn one_line(error: &impl fmt::Display) -> String {
    // RabbitMQ decodes escapes even in STOMP 1.0, where the client cannot escape a backslash.
    let plain = |character: char| match character {
        '\\' => '/',
        _ if character.is_control() => ' ',
        _ => character,
    };
    let text: String = format!("{error:#}").chars().take(MAX_ERROR_LEN).map(plain).collect();
    text.trim().to_owned()
}
