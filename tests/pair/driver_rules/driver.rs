//! A driver that follows the numbered steps in the docs of `Io`, and does nothing else.

use bytes::BytesMut;
use stomp_test::driver::Application;

use crate::prelude::*;

pub(super) const FLUSH_TIMEOUT: Duration = Limits::SERVER.close_timeout;
const BUFFER_LEN: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Transport {
    Plain,
    /// Holds output until it is flushed, like a TLS stream.
    Buffered,
    /// Reports new input once, whether or not the driver wants to read.
    EdgeTriggered,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Step {
    PollEvent,
    PollIo { at: Duration, had_event: bool },
    CloseWrite { deadline: Duration },
    Wait { read: bool, is_blocked: bool, deadline: Option<Duration> },
    Finished,
}

pub(super) struct Driver<S, A> {
    pub(super) session: S,
    pub(super) app: A,
    pub(super) output: Pipe,
    pub(super) step: Step,
    pub(super) time_per_event: Duration,
    pub(super) is_frozen: bool,
    transport: Transport,
    unflushed: BytesMut,
    /// The length and the end of the input when the last wait ended.
    reported_input: (usize, Option<Duration>),
    is_woken: bool,
}

impl<S: Session<Instant = Duration>, A: Application<S>> Driver<S, A> {
    pub(super) fn new(session: S, app: A, transport: Transport, output: Pipe) -> Self {
        Self {
            session,
            app,
            output,
            step: Step::PollEvent,
            time_per_event: Duration::ZERO,
            is_frozen: false,
            transport,
            unflushed: BytesMut::new(),
            reported_input: (0, None),
            is_woken: false,
        }
    }

    /// Runs code outside the loop, as another thread would.
    pub(super) fn outside(&mut self, action: impl FnOnce(&mut S, &mut A)) {
        action(&mut self.session, &mut self.app);
        self.is_woken = true;
    }

    /// Returns when the next step is due, or `None` if it waits without a deadline.
    pub(super) fn due(&self, input: &Pipe, now: Duration) -> Option<Duration> {
        if self.is_frozen {
            return None;
        }
        let is_writable = self.output.waiting() < self.output.capacity;
        let (is_ready, deadline) = match self.step {
            Step::PollEvent => (true, None),
            Step::PollIo { at, .. } => (false, Some(at)),
            Step::CloseWrite { deadline } => (is_writable, Some(deadline)),
            Step::Wait { read, is_blocked, deadline } => {
                let has_input = if self.transport == Transport::EdgeTriggered {
                    self.reported_input != (input.record().len(), input.end())
                } else {
                    read && input.next_arrival().is_some()
                };
                (has_input || (is_blocked && is_writable) || self.is_woken, deadline)
            }
            Step::Finished => (false, None),
        };
        if is_ready { Some(now) } else { deadline }
    }

    /// Takes the next step, if it is due.
    pub(super) fn advance(&mut self, input: &mut Pipe, now: Duration) {
        if self.due(input, now).is_none_or(|due| now < due) {
            return;
        }
        self.step = match self.step {
            Step::PollEvent => self.poll_event(now),
            Step::PollIo { had_event, .. } => self.poll_io(had_event, input, now),
            Step::CloseWrite { deadline } => self.close_write(deadline, now),
            // The end of step 5.
            Step::Wait { read, .. } => {
                self.is_woken = false;
                self.reported_input = (input.record().len(), input.end());
                self.transfer(read, input, now);
                Step::PollEvent
            }
            Step::Finished => Step::Finished,
        };
    }

    /// Step 1.
    fn poll_event(&mut self, now: Duration) -> Step {
        let event = if self.app.takes_events() { self.session.poll_event(now) } else { None };
        let had_event = event.is_some();
        let mut at = now;
        if let Some(event) = event {
            self.app.handle(&mut self.session, event, now);
            at += self.time_per_event;
        }
        if !had_event || self.session.outbox().is_empty() {
            self.app.resume(&mut self.session);
        }
        Step::PollIo { at, had_event }
    }

    /// Steps 2 to 4.
    fn poll_io(&mut self, had_event: bool, input: &mut Pipe, now: Duration) -> Step {
        match self.session.poll_io(now) {
            Io::Wait { read, deadline, .. } => {
                let had_io = self.transfer(read, input, now);
                if had_event || had_io {
                    return Step::PollEvent;
                }
                let is_blocked = !self.session.outbox().is_empty() || !self.unflushed.is_empty();
                Step::Wait { read, is_blocked, deadline }
            }
            Io::CloseWrite => self.close_write(now + FLUSH_TIMEOUT, now),
            Io::Finished => {
                self.output.shut_down(now);
                input.close();
                Step::Finished
            }
        }
    }

    fn close_write(&mut self, deadline: Duration, now: Duration) -> Step {
        if deadline <= now || self.output.write(&mut self.unflushed, now).is_none() {
            self.fail_write();
        } else if self.unflushed.is_empty() {
            self.output.shut_down(now);
        } else {
            return Step::CloseWrite { deadline };
        }
        Step::PollEvent
    }

    /// Step 3. Returns whether a read or a write completed.
    fn transfer(&mut self, read: bool, input: &mut Pipe, now: Duration) -> bool {
        let result = if read { input.read(now) } else { Read::Nothing };
        match &result {
            Read::Bytes(bytes) => self.session.receive(bytes),
            Read::End => self.session.handle_eof(),
            Read::Reset => self.session.handle_lost(),
            Read::Nothing => {}
        }
        let queued = self.session.outbox().len();
        if self.write_and_flush(now).is_none() {
            self.fail_write();
            return true;
        }
        result != Read::Nothing || self.session.outbox().len() < queued
    }

    /// Returns `None` if the connection is broken.
    fn write_and_flush(&mut self, now: Duration) -> Option<()> {
        let outbox = self.session.outbox();
        if self.transport != Transport::Buffered {
            return self.output.write(outbox, now).map(drop);
        }
        loop {
            let len = outbox.len().min(BUFFER_LEN - self.unflushed.len());
            self.unflushed.extend_from_slice(&outbox.copy_to_bytes(len));
            if self.output.write(&mut self.unflushed, now)? == 0 {
                return Some(());
            }
        }
    }

    fn fail_write(&mut self) {
        self.unflushed.clear();
        self.session.handle_write_failed();
    }
}
