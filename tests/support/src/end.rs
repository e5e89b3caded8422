//! Methods shared by `ClientEnd` and `ServerEnd`. The test acts as the session's peer, driver and clock.

use core::time::Duration;

use bytes::Buf;
use stomp_proto::{Io, Session};

use crate::driver::Driver;
use crate::ms;

pub trait End {
    type Session: Session<Instant = Duration>;

    /// The session, its driver, and the time.
    fn parts(&mut self) -> (&mut Self::Session, &mut Driver, &mut Duration);

    /// Polls one event and returns its description.
    fn next_event(&mut self) -> Option<String>;

    fn event(&mut self) -> Option<<Self::Session as Session>::Event> {
        let (session, _, now) = self.parts();
        session.poll_event(*now)
    }

    /// Polls all events and returns their descriptions.
    fn events(&mut self) -> Vec<String> {
        core::iter::from_fn(|| self.next_event()).collect()
    }

    /// Passes input to the session without polling.
    fn feed(&mut self, bytes: impl AsRef<[u8]>) {
        self.parts().0.receive(bytes.as_ref());
    }

    /// Passes input to the session and returns the resulting events.
    fn receive(&mut self, bytes: impl AsRef<[u8]>) -> Vec<String> {
        self.feed(bytes);
        self.events()
    }

    /// Reports the end of the peer's stream and returns the resulting events.
    fn receive_eof(&mut self) -> Vec<String> {
        self.parts().0.handle_eof();
        self.events()
    }

    /// Sets the clock and polls, so that the session acts on expired deadlines.
    fn advance_to(&mut self, milliseconds: u64) {
        *self.parts().2 = ms(milliseconds);
        self.driver();
    }

    fn events_at(&mut self, milliseconds: u64) -> Vec<String> {
        self.advance_to(milliseconds);
        self.events()
    }

    /// Asserts that this event comes at that time, and not a millisecond earlier.
    #[track_caller]
    fn assert_due(&mut self, milliseconds: u64, event: &str) {
        assert_eq!(self.events_at(milliseconds - 1), crate::NOTHING);
        assert_eq!(self.events_at(milliseconds), [event]);
    }

    /// Takes all frames from the outbox.
    fn written(&mut self) -> Vec<String> {
        let frames = core::iter::from_fn(|| self.parts().0.outbox().next_frame());
        frames.map(|frame| String::from_utf8(frame.bytes.to_vec()).expect("text")).collect()
    }

    /// Advances the clock, asserts that there are no events, and takes all frames from the outbox.
    #[track_caller]
    fn written_at(&mut self, milliseconds: u64) -> Vec<String> {
        assert_eq!(self.events_at(milliseconds), crate::NOTHING);
        self.written()
    }

    /// Takes up to `count` bytes from the outbox.
    fn take_bytes(&mut self, count: usize) -> String {
        String::from_utf8(self.parts().0.outbox().copy_to_bytes(count).to_vec()).expect("text")
    }

    /// Calls `poll_io`. A `CloseWrite` is recorded for `has_closed_write` and skipped.
    fn io(&mut self) -> Io<Duration> {
        let (session, driver, now) = self.parts();
        driver.io(session, *now)
    }

    /// Calls `poll_io` and returns the driver's state.
    fn driver(&mut self) -> Driver {
        let _ = self.io();
        *self.parts().1
    }

    /// The next deadline in milliseconds.
    fn deadline(&mut self) -> Option<u128> {
        self.driver().deadline().map(|deadline| deadline.as_millis())
    }

    fn wants_read(&mut self) -> bool {
        self.driver().wants_read()
    }

    fn has_closed_write(&mut self) -> bool {
        self.driver().has_closed_write()
    }

    fn is_finished(&mut self) -> bool {
        self.driver().is_finished()
    }
}
