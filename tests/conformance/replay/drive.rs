//! Drives a session through a recording, with the recorded reads and times.

use super::prelude::*;

/// The application of a replayed session.
pub(crate) trait Application<S: Session> {
    /// Handles an event, and returns its description.
    fn handle(&mut self, session: &mut S, event: S::Event, now: Duration) -> String;

    /// Makes the calls that correspond to frames that the recorded end wrote.
    fn act(&mut self, session: &mut S, frames: &[Frame], now: Duration);
}

/// A session's events and output.
#[derive(Debug, Default)]
pub(crate) struct Record {
    /// One line per event, starting with its time.
    pub(crate) events: Vec<String>,
    /// Frames and beats, each with the time when it was written.
    pub(crate) written: Vec<(Duration, Bytes)>,
}

/// Replays what the peer sent, in reads of at most `max_read_len` bytes.
///
/// At the end of the recording, the connection is reported as lost.
pub(crate) fn drive<S, A>(
    recording: &Recording,
    peer: Role,
    max_read_len: usize,
    session: S,
    application: &mut A,
) -> Record
where
    S: Session<Instant = Duration>,
    A: Application<S>,
{
    let (now, record) = (Duration::ZERO, Record::default());
    let mut driver = Replay { session, driver: Driver::NEW, application, now, record };
    for read in &recording.reads {
        driver.run_until(read.at);
        if read.from != peer {
            driver.application.act(&mut driver.session, &read.frames, driver.now);
        } else if read.bytes.is_empty() {
            driver.session.handle_eof();
        } else {
            driver.receive(&read.bytes, max_read_len);
        }
        driver.turn();
    }
    driver.session.handle_lost();
    driver.turn();
    let io = driver.driver.io(&mut driver.session, driver.now);
    assert_eq!(io, Io::Finished, "{}", recording.name());
    driver.record
}

pub(crate) fn closed_without_error(closed: Option<&CloseReason>) -> bool {
    matches!(closed, Some(CloseReason::Disconnected | CloseReason::Eof | CloseReason::Lost))
}

struct Replay<'a, S, A> {
    session: S,
    driver: Driver,
    application: &'a mut A,
    now: Duration,
    record: Record,
}

impl<S: Session<Instant = Duration>, A: Application<S>> Replay<'_, S, A> {
    /// Advances the clock to `now`, and stops at each deadline on the way.
    fn run_until(&mut self, now: Duration) {
        while let Some(deadline) = self.deadline().filter(|deadline| *deadline <= now) {
            self.now = deadline;
            let _ = self.driver.io(&mut self.session, deadline);
            self.turn();
            assert!(self.deadline().is_none_or(|next| next > deadline));
        }
        self.now = now;
    }

    fn deadline(&mut self) -> Option<Duration> {
        let _ = self.driver.io(&mut self.session, self.now);
        self.driver.deadline()
    }

    /// Passes a whole read through `receive`, and smaller chunks through the inbox, to cover both paths.
    fn receive(&mut self, bytes: &[u8], max_read_len: usize) {
        if bytes.len() <= max_read_len {
            return self.session.receive(bytes);
        }
        for chunk in bytes.chunks(max_read_len) {
            self.session.buffers().0.extend_from_slice(chunk);
            self.turn();
        }
    }

    /// Handles all events and records all output.
    fn turn(&mut self) {
        while let Some(event) = self.session.poll_event(self.now) {
            let line = self.application.handle(&mut self.session, event, self.now);
            self.record.events.push(format!("{} {line}", self.now.as_millis()));
        }
        while let Some(frame) = self.session.outbox().next_frame() {
            self.record.written.push((self.now, frame.bytes));
        }
    }
}
