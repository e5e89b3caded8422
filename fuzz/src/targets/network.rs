//! A driver that is sometimes late, on a socket that stalls or fails. It checks that a session
//! writes only valid frames.

use core::time::Duration;

use stomp_proto::codec::{Decoder, DecoderConfig, Item};
use stomp_proto::server::FrameEnd;
use stomp_proto::{Frame, Outbox, Session, Version};
use stomp_test::choices::Choices;
use stomp_test::driver::Driver;
use stomp_test::ms;

use super::writer::Writer;

pub(super) struct Network {
    pub(super) driver: Driver,
    pub(super) now: Duration,
    /// The frames that the session has written.
    pub(super) frames: Vec<Frame>,
    frame_end: FrameEnd,
    is_stalled: bool,
    output: Decoder,
}

impl Network {
    pub(super) fn new(frame_end: FrameEnd, now: Duration) -> Self {
        let output = Decoder::new(DecoderConfig::default());
        Self { driver: Driver::NEW, now, frames: Vec::new(), frame_end, is_stalled: false, output }
    }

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
            let writer = Writer::ALL[choice / 4 % Writer::ALL.len()];
            self.write(writer, session.outbox(), version);
        }
    }

    fn write(&mut self, writer: Writer, outbox: &mut Outbox, version: Option<Version>) {
        // The frames before the negotiation contain nothing that depends on the version.
        if let Some(version) = version {
            self.output.set_version(version);
        }
        while let Some(bytes) = writer.take(outbox) {
            let before = self.frames.len();
            self.output.push(&bytes);
            while let Some(item) = self.output.next_item().expect("the output is valid") {
                if let Item::Frame(frame) = item {
                    self.frames.push(frame);
                }
            }
            if writer.keeps_boundaries() && bytes != b"\n" {
                let end: &[u8] = match self.frame_end {
                    FrameEnd::Nul => b"\0",
                    FrameEnd::NulAndEol => b"\0\n",
                };
                assert!(bytes[0] != b'\n' && bytes.ends_with(end), "{}", bytes.escape_ascii());
                assert_eq!(self.frames.len(), before + 1);
            }
        }
    }
}
