//! A driver loop for simulated connections, which also checks each result of `poll_io`.
//!
//! A driver for a real socket does the same as [`turn`], but blocks when there is nothing to do.

use core::time::Duration;

use stomp_proto::{Io, Session};

use crate::pipe::{Pipe, Read};

/// The state that a driver keeps between calls of `poll_io`.
///
/// Asserts that a finished session stays finished, and that `CloseWrite` comes at most once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Driver {
    /// The last result other than `CloseWrite`.
    last: Io<Duration>,
    has_closed_write: bool,
}

impl Driver {
    /// The state before the first `poll_io`.
    pub const NEW: Self = Self {
        last: Io::Wait { read: true, write: true, deadline: None },
        has_closed_write: false,
    };

    /// Calls `poll_io`. On `CloseWrite`, records it and polls again.
    pub fn io<S: Session<Instant = Duration>>(
        &mut self,
        session: &mut S,
        now: Duration,
    ) -> Io<Duration> {
        loop {
            let io = session.poll_io(now);
            assert!(!self.is_finished() || io == Io::Finished, "{io:?} after the session finished");
            if io != Io::CloseWrite {
                self.last = io;
                return io;
            }
            assert!(!self.has_closed_write, "`CloseWrite` was returned twice");
            self.has_closed_write = true;
        }
    }

    pub fn wants_read(self) -> bool {
        matches!(self.last, Io::Wait { read: true, .. })
    }

    pub fn deadline(self) -> Option<Duration> {
        match self.last {
            Io::Wait { deadline, .. } => deadline,
            Io::CloseWrite | Io::Finished => None,
        }
    }

    /// Whether the session is finished or has something to wait for.
    pub fn can_wait(self) -> bool {
        !matches!(self.last, Io::Wait { read: false, write: false, deadline: None })
    }

    /// Whether the session has returned `CloseWrite`.
    pub fn has_closed_write(self) -> bool {
        self.has_closed_write
    }

    pub fn is_finished(self) -> bool {
        self.last == Io::Finished
    }
}

/// Handles the events of a session.
pub trait Application<S: Session> {
    /// Whether to poll another event in this turn.
    fn takes_events(&self) -> bool {
        true
    }

    fn handle(&mut self, session: &mut S, event: S::Event, now: Duration);

    /// Whether a request still needs the application's answer.
    fn has_pending_request(&self) -> bool {
        false
    }

    /// Retries work that was waiting for capacity in the session.
    fn resume(&mut self, _session: &mut S) {}
}

/// Runs the driver until it can make no more progress. Returns whether it made any.
pub fn turn<S: Session<Instant = Duration>>(
    session: &mut S,
    driver: &mut Driver,
    application: &mut impl Application<S>,
    incoming: &mut Pipe,
    outgoing: &mut Pipe,
    now: Duration,
) -> bool {
    let mut was_busy = false;
    loop {
        // Read before checking deadlines: the peer's data may have arrived while the driver slept.
        let mut is_busy = read(session, *driver, incoming, now);
        if is_busy && incoming.is_end_next(now) {
            // A real driver reads until it would block, so it also sees the end of the stream.
            read(session, *driver, incoming, now);
        }
        while application.takes_events() {
            let Some(event) = session.poll_event(now) else { break };
            application.handle(session, event, now);
            is_busy = true;
        }
        application.resume(session);
        let io = driver.io(session, now);
        if driver.has_closed_write() {
            outgoing.shut_down(now);
        }
        if let Io::Wait { write, deadline, .. } = io {
            // An expired deadline calls for another poll.
            is_busy |= deadline.is_some_and(|deadline| deadline <= now);
            if write {
                if let Some(count) = outgoing.write(session.outbox(), now) {
                    is_busy |= count > 0;
                } else {
                    session.handle_lost();
                    is_busy = true;
                }
            }
        }
        if !is_busy {
            break;
        }
        was_busy = true;
    }
    if driver.is_finished() {
        incoming.close();
    }
    assert!(driver.can_wait() || application.has_pending_request() || !application.takes_events());
    was_busy
}

/// Reads once. Returns `false` if there is nothing to read or the session does not want input.
fn read<S: Session>(session: &mut S, driver: Driver, incoming: &mut Pipe, now: Duration) -> bool {
    if !driver.wants_read() {
        incoming.leave_unread();
        return false;
    }
    match incoming.read(now) {
        // Covers both input paths: `receive` for a single byte, and the inbox otherwise.
        Read::Bytes(bytes) if bytes.len() == 1 => session.receive(&bytes),
        Read::Bytes(bytes) => session.buffers().0.extend_from_slice(&bytes),
        Read::End => session.handle_eof(),
        Read::Reset => session.handle_lost(),
        Read::Nothing => return false,
    }
    true
}
