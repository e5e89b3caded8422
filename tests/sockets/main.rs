//! The blocking driver and the examples, on loopback sockets and real threads.

#![cfg(test)]

mod broker;
mod broker_example;
mod examples;
mod loopback;
mod reconnecting;

use std::panic;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};

use stomp_test::HANG_TIMEOUT;

type Outcome<T> = Result<T, Box<dyn core::error::Error + Send + Sync>>;

type Thread<T> = JoinHandle<Outcome<T>>;

/// Runs a test in its own thread, and fails if it hangs.
fn with_timeout<T: Send + 'static>(
    test: impl FnOnce() -> Outcome<T> + Send + 'static,
) -> Outcome<T> {
    let (done_tx, done_rx) = mpsc::channel::<()>();
    let thread = thread::spawn(move || {
        // Dropping the sender signals the end of the test, even after a panic.
        let _done_tx = done_tx;
        test()
    });
    let hangs = done_rx.recv_timeout(HANG_TIMEOUT) == Err(RecvTimeoutError::Timeout);
    assert!(!hangs, "the test hangs");
    join(thread)
}

/// Joins a thread and propagates its panic.
fn join<T>(thread: Thread<T>) -> Outcome<T> {
    thread.join().unwrap_or_else(|cause| panic::resume_unwind(cause))
}
