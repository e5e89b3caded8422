//! What the drivers of this crate need from a session, beyond its public methods.

use super::{Connection, HalfClose, Phase, Transport};
use crate::session::{Instant, Timer};

/// The driver's view of a connection. It is `pub` only because a sealed trait names it.
pub trait Hooks {
    /// Whether the peer's stream is open and the inbox has capacity.
    fn accepts_input(&self) -> bool;

    /// Whether the session is connected and the outbox has capacity.
    fn accepts_output(&self) -> bool;

    fn is_writable(&self) -> bool;

    /// Whether the client has a DISCONNECT that is not completely written.
    fn is_disconnect_queued(&self) -> bool;

    fn has_timed_out(&self) -> bool;

    fn is_ending(&self) -> bool;

    fn has_ended_cleanly(&self) -> bool;

    /// Delays `Io::Finished` while the transport flushes and closes, for at most `close_timeout`.
    fn set_close_pending(&mut self, is_pending: bool);
}

impl<I: Instant> Hooks for Connection<I> {
    fn accepts_input(&self) -> bool {
        self.wants_read()
    }

    fn accepts_output(&self) -> bool {
        // After a client's EOF, a server still waits for the application's pending responses.
        let awaits_responses = self.can_write() && self.clock.is_set(Timer::Answer);
        self.phase == Phase::Connected && (!self.is_ending() || awaits_responses) && !self.is_full()
    }

    fn is_writable(&self) -> bool {
        self.can_write()
    }

    fn is_disconnect_queued(&self) -> bool {
        self.phase == Phase::Disconnecting && !self.outbox.is_empty()
    }

    fn has_timed_out(&self) -> bool {
        self.timeout().is_some()
    }

    fn is_ending(&self) -> bool {
        self.is_closed() || self.transport != Transport::Open || self.has_timed_out()
    }

    fn has_ended_cleanly(&self) -> bool {
        self.end.as_ref().is_some_and(|end| end.is_clean)
    }

    fn set_close_pending(&mut self, is_pending: bool) {
        if let Some(end) = &mut self.end {
            end.half_close = if is_pending { HalfClose::Pending } else { HalfClose::Done };
        }
    }
}
