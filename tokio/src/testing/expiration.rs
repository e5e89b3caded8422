//! Reads a message's time to live as RabbitMQ does.

use core::time::Duration;

use stomp_proto::destination::name::EXPIRATION;
use stomp_proto::server::{ErrorResponse, SendFrame};

/// The longest time to live that RabbitMQ accepts, in milliseconds: ten years.
const MAX_MILLIS: u64 = 315_360_000_000;

pub(super) fn time_to_live(frame: &SendFrame) -> Result<Option<Duration>, ErrorResponse> {
    let Some(value) = frame.headers().get(EXPIRATION) else { return Ok(None) };
    // RabbitMQ reads a signed number, so it accepts `-0`.
    match value.parse::<i64>().ok().and_then(|millis| u64::try_from(millis).ok()) {
        Some(millis @ ..=MAX_MILLIS) => Ok(Some(Duration::from_millis(millis))),
        _ => Err(ErrorResponse::new("precondition_failed").explanation(format!(
            "PRECONDITION_FAILED - invalid expiration '{value}': expected milliseconds from 0 to {MAX_MILLIS}"
        ))),
    }
}
