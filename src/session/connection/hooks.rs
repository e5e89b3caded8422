//! What the drivers of this crate need from a session, beyond its public methods.

use super::{Connection, Directions, HalfClose, Phase};
use crate::session::{CloseReason, Instant};

/// The low-water mark, unless the outbox limit is less than twice as much.
const LOW_WATER_MARK: usize = 64 << 10;

/// The driver's view of a connection. It is `pub` only because a sealed trait names it.
#[expect(unnameable_types, reason = "only the drivers of this crate may use it")]
pub trait Hooks {
    /// Whether the peer's stream is open and the inbox has capacity.
    fn accepts_input(&self) -> bool;

    /// Whether the session is connected and the outbox has capacity.
    fn accepts_output(&self, is_paused: bool) -> bool;

    /// The number of queued bytes above which the application's work waits for the peer.
    fn low_water_mark(&self) -> usize;

    fn is_writable(&self) -> bool;

    /// Whether the client has a DISCONNECT that is not completely written.
    fn is_disconnect_queued(&self) -> bool;

    fn has_timed_out(&self) -> bool;

    fn is_ending(&self) -> bool;

    /// How the connection has ended, regardless of the frames that are still in the inbox.
    fn ending(&self) -> Option<CloseReason>;

    /// Whether the session has ended, so that no event other than `Closed` is left.
    fn has_ended(&self) -> bool;

    fn has_ended_cleanly(&self) -> bool;

    /// Delays `Io::Finished` while the transport flushes and closes, for at most `close_timeout`.
    fn set_close_pending(&mut self, is_pending: bool);
}

impl<I: Instant> Hooks for Connection<I> {
    fn accepts_input(&self) -> bool {
        self.wants_read()
    }

    fn accepts_output(&self, is_paused: bool) -> bool {
        if self.phase != Phase::Connected || self.is_full() {
            return false;
        }
        // After a client's EOF, a server still waits for the application's pending responses, and
        // paused events may wait for work.
        let is_awaited = self.has_client_left() || (is_paused && !self.is_closed());
        !self.is_ending() || (self.directions == Directions::WriteOnly && is_awaited)
    }

    fn low_water_mark(&self) -> usize {
        // The last responses to a client that has half-closed have a time limit.
        if self.has_client_left() {
            return usize::MAX;
        }
        LOW_WATER_MARK.min(self.limits().max_outbox_len / 2)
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
        self.is_closed() || self.directions != Directions::Both || self.has_timed_out()
    }

    fn ending(&self) -> Option<CloseReason> {
        match self.directions {
            _ if self.is_closed() => None,
            Directions::Both => self.timeout(),
            Directions::ReadOnly => Some(CloseReason::Lost),
            Directions::WriteOnly | Directions::Neither => self.input_end(),
        }
    }

    fn has_ended(&self) -> bool {
        self.is_closed()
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
