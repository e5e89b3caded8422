//! What a client alone and a server alone have in common: a test is their peer, driver and clock.

use core::time::Duration;

use bytes::Buf;
use stomp_proto::{Io, Session};

use crate::driver::Driver;
use crate::ms;

pub trait End {
    type Session: Session<Instant = Duration>;

    /// The session, its driver, and the time.
    fn parts(&mut self) -> (&mut Self::Session, &mut Driver, &mut Duration);

    /// The next event, in words.
    fn next_event(&mut self) -> Option<String>;

    fn event(&mut self) -> Option<<Self::Session as Session>::Event> {
        let (session, _, now) = self.parts();
        session.poll_event(*now)
    }

    /// All events, in words.
    fn events(&mut self) -> Vec<String> {
        core::iter::from_fn(|| self.next_event()).collect()
    }

    /// Hands in bytes of the peer.
    fn feed(&mut self, bytes: impl AsRef<[u8]>) {
        self.parts().0.receive(bytes.as_ref());
    }

    /// The events after these bytes.
    fn hears(&mut self, bytes: impl AsRef<[u8]>) -> Vec<String> {
        self.feed(bytes);
        self.events()
    }

    /// The events after the end of the peer's stream.
    fn hears_eof(&mut self) -> Vec<String> {
        self.parts().0.handle_eof();
        self.events()
    }

    /// Moves the clock. The session acts on the deadlines that have passed.
    fn at(&mut self, milliseconds: u64) {
        *self.parts().2 = ms(milliseconds);
        self.driver();
    }

    fn events_at(&mut self, milliseconds: u64) -> Vec<String> {
        self.at(milliseconds);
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

    /// What is written at that time, at which no event may come.
    #[track_caller]
    fn written_at(&mut self, milliseconds: u64) -> Vec<String> {
        assert_eq!(self.events_at(milliseconds), crate::NOTHING);
        self.written()
    }

    /// Takes at most that many bytes from the outbox.
    fn take(&mut self, count: usize) -> String {
        String::from_utf8(self.parts().0.outbox().copy_to_bytes(count).to_vec()).expect("text")
    }

    /// What the driver does next. `CloseWrite` is done here.
    fn io(&mut self) -> Io<Duration> {
        let (session, driver, now) = self.parts();
        driver.io(session, *now)
    }

    /// The driver, after it has asked what to do next.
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
