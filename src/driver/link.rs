//! Moves bytes between a transport and a borrowed session.

use core::fmt;
use core::task::{Context, Poll, ready};
use std::io::{self, ErrorKind};

use super::transport::{Received, Transport};
use crate::session::connection::Hooks;
use crate::session::{Io, Session};

/// A step reads until it has this many bytes, so that small WebSocket messages are handled, and
/// answered, in batches.
const READ_BATCH_LEN: usize = 4 << 10;

/// Bounds a step if the peer sends an endless stream of pings or empty messages.
const MAX_READS: usize = 64;

/// The most reads made to detect an EOF before DISCONNECT is written. They fill an inbox of the
/// default size even with the smallest messages.
const MAX_READS_BEFORE_DISCONNECT: usize = 4096;

/// The I/O half of a [`Driver`](super::Driver), for code that keeps the session elsewhere.
///
/// A link owns the transport and borrows the session for each [`step`](Self::step), so the session
/// can be behind a mutex or outlive the connection. Use a new link for each connection.
///
/// You poll the events yourself. If you stop, the inbox fills and the link stops reading, but it
/// still writes. If handling events takes time, call `step` between them.
pub struct Link<T> {
    transport: T,
    /// Whether the last `poll_io` asked for input.
    is_reading: bool,
    /// A failed read is reported in the next step. Frames that came just before it are then handled
    /// as if they had arrived in a read of their own, and requests do not fail yet.
    has_read_failed: bool,
    writer: Writer,
    /// The session's count of written bytes at the last completed flush.
    flushed: u64,
    is_ending: bool,
    error: Option<io::Error>,
}

/// The result of [`Link::step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "the step tells you whether to wait"]
pub enum Step<I> {
    /// The step made progress. Poll the session's events, then take another step without waiting.
    Progress,
    /// No I/O is possible now. Events may still be ready, so wait only if `poll_event` returned
    /// `None` before this step. Take another step when the task is woken, when the deadline has
    /// passed, or after you have used the session.
    Wait {
        /// The time of the session's next heart-beat or timeout, if it has one.
        deadline: Option<I>,
    },
    /// The session has returned its last event and the connection is closed. Drop the link.
    Finished,
}

/// The state of the sending direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Writer {
    Open,
    Closing,
    Closed,
}

impl<T> Link<T> {
    /// Creates a link for a connected transport.
    pub fn new(transport: T) -> Self {
        Self {
            transport,
            is_reading: false,
            has_read_failed: false,
            writer: Writer::Open,
            flushed: 0,
            is_ending: false,
            error: None,
        }
    }

    /// Returns how many of the session's [written bytes](crate::Stats::bytes_written) the transport
    /// has flushed. The rest may still be in a TLS or WebSocket buffer.
    pub fn flushed(&self) -> u64 {
        self.flushed
    }

    /// Returns `true` if the last step found the session ending, for example after EOF, an I/O
    /// error or a timeout.
    ///
    /// The frames that arrived before the end stay in the inbox until you poll their events, and
    /// `Closed` follows them. To discard them instead, drop the session.
    pub fn is_ending(&self) -> bool {
        self.is_ending
    }

    /// Returns the connection's I/O error, which explains
    /// [`CloseReason::Lost`](crate::CloseReason::Lost).
    ///
    /// It is `None` once the session has ended with `Disconnected` or `Unconfirmed`.
    ///
    /// The first error is kept, except that one with details, such as a TLS alert, replaces a plain
    /// error of the operating system.
    pub fn error(&self) -> Option<&io::Error> {
        self.error.as_ref()
    }

    /// Removes and returns the [I/O error](Self::error).
    pub fn take_error(&mut self) -> Option<io::Error> {
        self.error.take()
    }

    /// Returns a reference to the transport.
    pub fn transport(&self) -> &T {
        &self.transport
    }

    /// Returns a mutable reference to the transport.
    pub fn transport_mut(&mut self) -> &mut T {
        &mut self.transport
    }

    /// Returns the transport without flushing or closing it.
    pub fn into_transport(self) -> T {
        self.transport
    }

    pub(super) fn note_session_state<S: Session>(&mut self, session: &mut S) {
        let hooks = S::driver_hooks(session);
        self.is_ending = hooks.is_ending();
        // A peer may close right after DISCONNECT. A write error is then harmless and is not
        // reported.
        if hooks.has_ended_cleanly() {
            self.error = None;
        }
    }

    pub(crate) fn keep_error(&mut self, error: io::Error) {
        let has_details = |error: &io::Error| error.get_ref().is_some();
        if self.error.as_ref().is_none_or(|first| has_details(&error) && !has_details(first)) {
            self.error = Some(error);
        }
    }
}

impl<T: Transport> Link<T> {
    /// Reads, checks the session's deadlines, then writes and flushes until the transport blocks.
    ///
    /// This calls [`Session::poll_io`]. Do not call that yourself as well.
    pub fn step<S: Session>(
        &mut self,
        cx: &mut Context<'_>,
        session: &mut S,
        now: S::Instant,
    ) -> Step<S::Instant> {
        self.exchange(cx, session, now, true).0
    }

    /// Performs [`Link::step`], and also returns the session's deadline. If `needs_input` is false,
    /// reading is skipped except before DISCONNECT. The caller must then know that no deadline has
    /// passed, and must not wait.
    pub(super) fn exchange<S: Session>(
        &mut self,
        cx: &mut Context<'_>,
        session: &mut S,
        now: S::Instant,
        needs_input: bool,
    ) -> (Step<S::Instant>, Option<S::Instant>) {
        let may_read = needs_input || S::driver_hooks(session).is_disconnect_queued();
        if self.has_read_failed {
            session.handle_lost();
        }
        // The answer that a deadline waits for may already be in the transport.
        let was_reading = self.is_reading;
        let mut has_progress = may_read && was_reading && self.read(cx, session);
        let deadline = match session.poll_io(now) {
            Io::Wait { read, deadline, .. } => {
                self.is_reading = read;
                has_progress |= may_read && read && !was_reading && self.read(cx, session);
                deadline
            }
            Io::CloseWrite => {
                self.writer = Writer::Closing;
                S::driver_hooks(session).set_close_pending(true);
                Some(now)
            }
            Io::Finished => {
                self.note_session_state(session);
                return (Step::Finished, None);
            }
        };
        has_progress |= self.write(cx, session);
        self.note_session_state(session);
        if has_progress || deadline.is_some_and(|deadline| deadline <= now) {
            (Step::Progress, deadline)
        } else {
            (Step::Wait { deadline }, deadline)
        }
    }

    /// Reads one batch. Returns whether anything happened.
    fn read<S: Session>(&mut self, cx: &mut Context<'_>, session: &mut S) -> bool {
        // An EOF after DISCONNECT counts as the broker's answer. One that is already waiting must
        // therefore be found before DISCONNECT is written.
        let (batch_end, max_reads) = if S::driver_hooks(session).is_disconnect_queued() {
            (usize::MAX, MAX_READS_BEFORE_DISCONNECT)
        } else {
            (session.buffers().0.len() + READ_BATCH_LEN, MAX_READS)
        };
        for reads in 0..max_reads {
            let has_batch = session.buffers().0.len() >= batch_end;
            if has_batch || !S::driver_hooks(session).accepts_input() {
                return reads > 0;
            }
            let Poll::Ready(result) = self.transport.poll_read(cx, session.buffers().0) else {
                return reads > 0;
            };
            match result {
                Ok(Received::Data) => {}
                Ok(Received::Partial) => session.handle_partial_input(),
                Ok(Received::Eof) => session.handle_eof(),
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => session.handle_eof(),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    self.keep_error(error);
                    self.has_read_failed = true;
                    break;
                }
            }
        }
        true
    }

    /// Writes, flushes and closes as far as possible. Returns whether anything happened.
    fn write<S: Session>(&mut self, cx: &mut Context<'_>, session: &mut S) -> bool {
        if self.has_read_failed || !S::driver_hooks(session).is_writable() {
            return false;
        }
        let before = (session.outbox().written(), self.flushed, self.writer);
        if let Poll::Ready(Err(error)) = self.poll_write_all(cx, session) {
            if error.kind() != ErrorKind::Interrupted {
                self.keep_error(error);
                // Reading continues, because the peer may have sent an ERROR before it closed.
                session.handle_write_failed();
            }
            return true;
        }
        before != (session.outbox().written(), self.flushed, self.writer)
    }

    fn poll_write_all<S: Session>(
        &mut self,
        cx: &mut Context<'_>,
        session: &mut S,
    ) -> Poll<io::Result<()>> {
        let outbox = session.outbox();
        loop {
            // Flushing before the next write keeps a backlog in the outbox, where its limit
            // applies and where the session knows that it was not sent.
            if self.flushed != outbox.written() {
                ready!(self.transport.poll_flush(cx))?;
                self.flushed = outbox.written();
            }
            if outbox.is_empty() {
                break;
            }
            ready!(self.transport.poll_write(cx, outbox))?;
            if self.flushed == outbox.written() {
                return Poll::Ready(Err(ErrorKind::WriteZero.into()));
            }
        }
        if self.writer == Writer::Closing {
            let result = ready!(self.transport.poll_close(cx));
            let hooks = S::driver_hooks(session);
            // Closing can fail merely because the peer has closed first.
            if hooks.accepts_input() {
                result?;
            }
            self.writer = Writer::Closed;
            hooks.set_close_pending(false);
        }
        Poll::Ready(Ok(()))
    }
}

impl<T> fmt::Debug for Link<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `Debug` omits the transport, because its buffers can contain credentials.
        f.debug_struct("Link")
            .field("writer", &self.writer)
            .field("flushed", &self.flushed)
            .field("error", &self.error)
            .finish_non_exhaustive()
    }
}
