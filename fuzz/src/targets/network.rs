//! A driver that is sometimes late, on a socket that stalls or fails. It checks that a session
//! writes only valid frames.

use core::time::Duration;

use bytes::Buf;
use stomp_proto::codec::{Decoder, DecoderConfig};
use stomp_proto::{Outbox, Session, Version};
use stomp_test::choices::Choices;
use stomp_test::driver::Driver;
use stomp_test::ms;

pub(super) struct Network {
    pub(super) driver: Driver,
    pub(super) now: Duration,
    is_stalled: bool,
    output: Decoder,
}

impl Default for Network {
    fn default() -> Self {
        let output = Decoder::new(DecoderConfig::default());
        Self { driver: Driver::NEW, now: Duration::ZERO, is_stalled: false, output }
    }
}

impl Network {
    /// Advances the clock a little, to the session's deadline, or past it.
    pub(super) fn pass_time(&mut self, choices: &mut Choices<'_>) {
        let deadline = self.driver.deadline().map_or(self.now, |due| due.max(self.now));
        self.now = match choices.below(32) {
            30 => deadline,
            31 => deadline + ms(150),
            other => self.now + ms(other as u64 % 3),
        };
    }

    pub(super) fn perform_io<S: Session<Instant = Duration>>(
        &mut self,
        session: &mut S,
        version: Option<Version>,
        choices: &mut Choices<'_>,
    ) {
        let choice = choices.below(128);
        match choice {
            116..124 => session.handle_partial_input(),
            124..127 => self.is_stalled = !self.is_stalled,
            127 => session.handle_write_failed(),
            _ => {}
        }
        let _ = self.driver.io(session, self.now);
        if !self.is_stalled && choice % 4 < 3 {
            self.write(session.outbox(), version);
        }
    }

    fn write(&mut self, outbox: &mut Outbox, version: Option<Version>) {
        while outbox.has_remaining() {
            let chunk = outbox.chunk();
            self.output.push(chunk);
            let len = chunk.len();
            outbox.advance(len);
        }
        // The frames before the negotiation contain nothing that depends on the version.
        if let Some(version) = version {
            self.output.set_version(version);
        }
        while self.output.next_item().expect("the output is valid").is_some() {}
    }
}
