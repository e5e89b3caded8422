//! The blocking driver and the examples, on loopback sockets and real threads.

#![cfg(test)]

mod broker;
mod examples;
mod loopback;

use core::time::Duration;
use std::panic;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};

type Outcome<T> = Result<T, Box<dyn core::error::Error + Send + Sync>>;

/// Longer than any test takes on any machine.
const LIMIT: Duration = Duration::from_secs(120);

type Thread<T> = JoinHandle<Outcome<T>>;

/// Runs a test in a thread of its own, which is left behind if it does not end.
fn in_time<T: Send + 'static>(test: impl FnOnce() -> Outcome<T> + Send + 'static) -> Outcome<T> {
    let (ends, has_ended) = mpsc::channel::<()>();
    let thread = thread::spawn(move || {
        // Dropped when the test ends, however it does.
        let _ends = ends;
        test()
    });
    let hangs = has_ended.recv_timeout(LIMIT) == Err(RecvTimeoutError::Timeout);
    assert!(!hangs, "the test hangs");
    join(thread)
}

/// Waits for what a thread comes to.
fn join<T>(thread: Thread<T>) -> Outcome<T> {
    thread.join().unwrap_or_else(|cause| panic::resume_unwind(cause))
}
