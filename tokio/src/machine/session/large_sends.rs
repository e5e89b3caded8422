//! Remembers a session's large SENDs, because RabbitMQ closes the connection at one above its limit,
//! without an ERROR. That would look like an outage in the log.

/// Brokers accept a body of up to this many bytes by default.
pub(super) const MAX_ORDINARY_LEN: usize = 1 << 20;

/// The SENDs that can still become the largest unconfirmed one. Each is smaller than those before it.
#[derive(Default)]
pub(super) struct LargeSends(Vec<LargeSend>);

struct LargeSend {
    body_len: usize,
    /// The offset after its frame, in the output of the session.
    end: u64,
}

impl LargeSends {
    /// Adds a SEND that is queued up to the offset `end`. The broker has confirmed the output up to
    /// `confirmed`.
    pub(super) fn add(&mut self, body_len: usize, end: u64, confirmed: u64) {
        self.0.retain(|send| send.end > confirmed && send.body_len > body_len);
        self.0.push(LargeSend { body_len, end });
    }

    /// Returns the length of the largest body after the offset `confirmed`.
    pub(super) fn largest_after(&self, confirmed: u64) -> Option<usize> {
        self.0.iter().find(|send| send.end > confirmed).map(|send| send.body_len)
    }
}
