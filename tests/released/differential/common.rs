//! What the runs of both roles share: limits, the clock and the transport.

use std::time::Duration;

use super::proto::bytes::Buf;
use super::proto::{Frame, HeartBeat, Io, Limits, Session};
use crate::input::HEART_BEATS;
use crate::script::Script;

/// Makes a few limits small enough for a run to reach them.
pub(super) fn limits(script: &mut Script, mut limits: Limits) -> Limits {
    for _ in 0..script.below(4) {
        let (limit, values) = match script.below(13) {
            0 => (&mut limits.max_head_len, 60..160),
            1 => (&mut limits.max_connect_head_len, 60..160),
            2 => (&mut limits.max_headers, 3..8),
            3 => (&mut limits.max_body_len, 4..300),
            4 => (&mut limits.max_idle_eols, 1..4),
            5 => (&mut limits.max_inbox_len, 50..400),
            6 => (&mut limits.max_outbox_len, 50..400),
            7 => (&mut limits.max_subscriptions, 1..4),
            8 => (&mut limits.max_unacknowledged, 1..5),
            9 => (&mut limits.max_transactions, 1..3),
            10 => (&mut limits.max_transaction_frames, 1..4),
            11 => (&mut limits.max_transaction_len, 50..400),
            _ => (&mut limits.max_pending_receipts, 1..5),
        };
        *limit = values.start + script.below(values.len());
    }
    limits
}

pub(super) fn heart_beat(script: &mut Script) -> HeartBeat {
    let (outgoing, incoming) = script.pick(HEART_BEATS);
    HeartBeat { outgoing, incoming }
}

/// Describes a frame in full. `Debug` would hide credentials and shorten the body.
pub(super) fn describe(frame: &Frame) -> String {
    let headers: Vec<_> = frame
        .headers()
        .into_iter()
        .map(|header| (header.name(), header.raw_name().escape_ascii().to_string(), header.value()))
        .collect();
    let malformed: Vec<_> = frame.malformed_headers().collect();
    format!("{} {headers:?} {malformed:?} {}", frame.command(), frame.body().escape_ascii())
}

/// Returns the position of a handle in `known`, which is the same for both libraries.
pub(super) fn number<T: PartialEq>(known: &[T], handle: &T) -> Option<usize> {
    known.iter().position(|other| other == handle)
}

/// A connection that moves bytes in pieces, stalls, and sometimes fails.
#[derive(Default)]
pub(super) struct Network {
    pub(super) now: Duration,
    /// The peer's bytes that the session has not read yet.
    pub(super) input: Vec<u8>,
    /// Everything that the session has written.
    pub(super) output: Vec<u8>,
    is_stalled: bool,
}

impl Network {
    /// Does what `poll_io` asks for. Returns `false` once the session has finished.
    pub(super) fn step(
        &mut self,
        script: &mut Script,
        session: &mut impl Session<Instant = Duration>,
    ) -> bool {
        let io = session.poll_io(self.now);
        script.log("poll_io", io);
        let Io::Wait { read, write, deadline } = io else { return io != Io::Finished };

        if read && !self.input.is_empty() {
            let len = piece(script, self.input.len());
            script.log_bytes("receive", &self.input[..len]);
            session.receive(&self.input[..len]);
            self.input.drain(..len);
        }
        if script.one_in(if self.is_stalled { 8 } else { 30 }) {
            self.is_stalled = !self.is_stalled;
        }
        if write && !self.is_stalled {
            let outbox = session.outbox();
            let bytes = outbox.copy_to_bytes(piece(script, outbox.len()));
            script.log_bytes("write", &bytes);
            self.output.extend(bytes);
        }
        self.fail_rarely(script, session);
        self.wait(script, deadline);
        true
    }

    fn fail_rarely(&self, script: &mut Script, session: &mut impl Session) {
        let call = script.below(600);
        match call {
            0 | 1 => session.handle_eof(),
            2 => session.handle_lost(),
            3 => session.handle_write_failed(),
            4..10 => session.handle_partial_input(),
            _ => return,
        }
        let names = ["handle_eof", "handle_eof", "handle_lost", "handle_write_failed"];
        script.log("call", names.get(call).unwrap_or(&"handle_partial_input"));
    }

    fn wait(&mut self, script: &mut Script, deadline: Option<Duration>) {
        let time = match (script.below(60), deadline) {
            (0, Some(deadline)) => deadline,
            (1, Some(deadline)) => deadline.saturating_sub(Duration::from_nanos(1)),
            (2..12, _) => self.now + Duration::from_millis(script.pick(&[1, 30, 400])),
            _ => return,
        };
        self.now = self.now.max(time);
        script.log("now", self.now);
    }
}

/// Returns how many of `len` bytes one read or write moves.
fn piece(script: &mut Script, len: usize) -> usize {
    if script.one_in(5) { script.below(len + 1) } else { len }
}

pub(super) fn log_stats(script: &mut Script, session: &impl Session) {
    let stats = session.stats();
    script.log("frames", (stats.frames_received, stats.frames_queued, stats.errors));
    script.log("bytes", (stats.bytes_received, stats.bytes_written));
    script.log("heart-beats", (stats.line_ends_received, stats.heart_beats_queued));
}
