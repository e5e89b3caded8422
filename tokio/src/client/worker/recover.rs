//! The types that let a worker have a function for its failed jobs, or none.

use crate::client::Message;

/// Handles the jobs of a worker that have failed for good. `E` is the error of its handler.
///
/// It is implemented only for the function that you pass to
/// [`Worker::recover`](crate::Worker::recover), and for [`NoRecover`], the default. Name it to write
/// a function that runs a worker with or without one:
///
/// ```
/// use std::str::Utf8Error;
/// use stomp_tokio::{Recover, RetryIf, Worker, WorkerError};
///
/// async fn print_jobs<S: Future, R: RetryIf<Utf8Error>, D: Recover<Utf8Error>>(
///     worker: Worker<'_, S, R, D>,
/// ) -> Result<(), WorkerError<Utf8Error>> {
///     worker.run(async |job| str::from_utf8(job.body()).map(|text| println!("{text}"))).await
/// }
/// ```
pub trait Recover<E>: Function {
    #[doc(hidden)]
    fn into_result(output: Self::Output) -> Result<(), E>;
}

/// The last type parameter of a [`Worker`](crate::Worker) that has no
/// [`recover`](crate::Worker::recover) function.
// It cannot be `()`, for which the standard library may implement `AsyncFnOnce` one day.
#[derive(Clone, Copy, Debug)]
pub enum NoRecover {}

/// The call itself, whose future must not depend on `E`. If it did, the compiler could not prove
/// `Send` for an error with a lifetime, such as `&'static str` or `Box<dyn Error>`.
#[expect(unnameable_types, reason = "it seals `Recover`")]
pub trait Function: Clone {
    type Output;

    fn recover(self, job: &Message, error: &str) -> impl Future<Output = Self::Output>;
}

impl<T, F: AsyncFnOnce(&Message, &str) -> T + Clone> Function for F {
    type Output = T;

    fn recover(self, job: &Message, error: &str) -> impl Future<Output = T> {
        self(job, error)
    }
}

impl<E, F: AsyncFnOnce(&Message, &str) -> Result<(), E> + Clone> Recover<E> for F {
    fn into_result(output: Result<(), E>) -> Result<(), E> {
        output
    }
}

impl Function for NoRecover {
    type Output = Self;

    fn recover(self, _: &Message, _: &str) -> impl Future<Output = Self> {
        core::future::ready(self)
    }
}

impl<E> Recover<E> for NoRecover {
    fn into_result(output: Self) -> Result<(), E> {
        match output {}
    }
}
