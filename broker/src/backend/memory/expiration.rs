//! The time to live of a message, which its `expiration` header sets.

use core::time::Duration;
use std::sync::OnceLock;

use tokio::time::Instant;

use super::refusal::{self, Refusal};

/// The longest time to live that RabbitMQ accepts, in milliseconds: ten years.
const MAX_MILLIS: u64 = 315_360_000_000;

#[derive(Debug)]
pub(super) struct Expiration {
    time_to_live: Duration,
    /// Set when the message enters its queues, so the time in a transaction or a wait does not count.
    deadline: OnceLock<Instant>,
}

impl Expiration {
    pub(super) fn parse(value: &str) -> Result<Self, Refusal> {
        // RabbitMQ reads a signed number, so it accepts `-0`.
        let millis = value.parse::<i64>().ok().and_then(|millis| u64::try_from(millis).ok());
        let Some(millis @ ..=MAX_MILLIS) = millis else {
            return Err(refusal::invalid_expiration(value, MAX_MILLIS));
        };
        Ok(Self { time_to_live: Duration::from_millis(millis), deadline: OnceLock::new() })
    }

    /// Starts the time to live, unless it has started.
    pub(super) fn start(&self) {
        self.deadline.get_or_init(|| Instant::now() + self.time_to_live);
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline.get().copied()
    }
}
