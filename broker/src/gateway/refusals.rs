//! The bridge's ERROR frames. They use RabbitMQ's wording where that names the problem.

use stomp_proto::destination::{DestinationError, Kind, PlanError};
use stomp_proto::frame::name;
use stomp_proto::server::ErrorResponse;
use tracing::info;

use crate::backend::{Cause, Failure};

/// The length in bytes after which a reason is cut in the log. A destination can fill a frame head.
const MAX_REASON_LEN: usize = 512;

/// Logs why the planner refused a request, and returns its ERROR. Some clients do not show an ERROR.
pub(super) fn refuse(session: &str, error: &PlanError) -> Failure {
    info!(session, reason = %log_line(&error.to_string()), "request refused");
    failure(error)
}

/// Escapes and shortens a reason. A program that embeds the broker may have a log that does neither.
fn log_line(reason: &str) -> String {
    let mut line = String::new();
    for character in reason.chars() {
        if line.len() >= MAX_REASON_LEN {
            line.push_str("...");
            break;
        }
        match character {
            // The planner has already quoted and escaped most values.
            '"' | '\'' | '\\' => line.push(character),
            _ => line.extend(character.escape_debug()),
        }
    }
    line
}

pub(super) fn failure(error: &PlanError) -> Failure {
    let is_limit = matches!(error, PlanError::LimitExceeded { .. });
    Failure::new(if is_limit { Cause::LimitExceeded } else { Cause::Refused }, response(error))
}

fn response(error: &PlanError) -> ErrorResponse {
    let response = ErrorResponse::new(error.message()).explanation(error.body());
    match error {
        // RabbitMQ reports only "Processing error" for an invalid header value, so name the header
        // instead.
        PlanError::InvalidValue { name } => {
            let explanation = format!("header {name} {}\n", defect(name));
            ErrorResponse::new(format!("invalid {name}")).explanation(explanation)
        }
        PlanError::Destination(DestinationError::Invalid { kind, rest }) => {
            let parts = if *kind == Kind::Exchange { 2 } else { 1 };
            if rest.matches('/').count() <= parts {
                return response;
            }
            response.explanation(error.body() + "Write a slash inside a name as %2F.\n")
        }
        // A tag is a letter, `_`, and the subscription's id or else its destination.
        PlanError::Cancelled(tag) => match tag.as_str().split_once('_') {
            Some((_, subscription)) => response.header(name::SUBSCRIPTION, subscription),
            None => response,
        },
        _ => response,
    }
}

/// Ends the session of a slow subscriber. `error` is the cancellation of its subscription.
pub(super) fn overflowed(error: &PlanError) -> Failure {
    let explanation = error.body()
        + "The subscriber was too slow, so later messages were dropped (--max-queue-size, --memory).\n";
    Failure::new(Cause::Refused, response(error).explanation(explanation))
}

/// Refuses the filter of a headers exchange. Queues are bound without arguments, so every message
/// would match.
pub(super) fn no_header_filters() -> Failure {
    let response = ErrorResponse::new("x-match is not supported").explanation(
        "the broker cannot filter by headers; without 'x-match' it delivers every message\n",
    );
    Failure::new(Cause::Refused, response)
}

pub(super) fn no_selectors() -> Failure {
    let response = ErrorResponse::new("selectors are not supported").explanation(
        "the broker cannot filter by 'selector'; with --ignore-selectors it delivers every message\n",
    );
    Failure::new(Cause::Refused, response)
}

/// Refuses `browser:true`, with which ActiveMQ clients read a queue without consuming it.
pub(super) fn no_browsing() -> Failure {
    let response = ErrorResponse::new("browsing is not supported").explanation(
        "a subscription with 'browser:true' would consume the messages of the queue\n",
    );
    Failure::new(Cause::Refused, response)
}

/// Ends a session whose messages were requeued while one of its requests waited.
pub(super) fn timed_out_while_waiting() -> Failure {
    let response = ErrorResponse::new("connection timed out").explanation(
        "the connection failed or missed its heart-beats while a request waited for capacity\n\
         its unacknowledged messages were requeued, and later acknowledgements were ignored\n",
    );
    Failure::new(Cause::TimedOut, response)
}

/// Describes why a header value is invalid. The value is not quoted because it may be a secret.
fn defect(name: &str) -> &'static str {
    match name {
        "persistent" | "durable" => "is neither true nor false",
        "prefetch-count" | "priority" => "is not an integer in the valid range",
        name::ACK => "is none of auto, client and client-individual",
        _ => "has an invalid value",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_value_error_names_the_header() {
        for (name, explanation) in [
            ("persistent", "header persistent is neither true nor false\n"),
            ("prefetch-count", "header prefetch-count is not an integer in the valid range\n"),
            ("ack", "header ack is none of auto, client and client-individual\n"),
            ("reply-to", "header reply-to has an invalid value\n"),
        ] {
            let expected = ErrorResponse::new(format!("invalid {name}")).explanation(explanation);
            assert_eq!(response(&PlanError::InvalidValue { name }), expected);
        }
    }
}
