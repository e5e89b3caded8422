//! What the gateway refuses, as an ERROR: in the words of RabbitMQ where those say what was wrong.

use stomp_proto::destination::{DestinationError, Kind, PlanError};
use stomp_proto::frame::name;
use stomp_proto::server::ErrorResponse;

pub(super) fn failure(error: &PlanError) -> ErrorResponse {
    let failure = ErrorResponse::new(error.message()).explanation(error.body());
    match error {
        // RabbitMQ says "Processing error" and nothing else.
        PlanError::InvalidValue { name } => {
            let explanation = format!("header {name} {}\n", defect(name));
            ErrorResponse::new(format!("invalid {name}")).explanation(explanation)
        }
        PlanError::Destination(DestinationError::Invalid { kind, rest }) => {
            let parts = if *kind == Kind::Exchange { 2 } else { 1 };
            if rest.matches('/').count() <= parts {
                return failure;
            }
            failure.explanation(error.body() + "Write a slash inside a name as %2F.\n")
        }
        // Behind the letter is the id or, without one, the destination.
        PlanError::Cancelled(tag) => match tag.as_str().split_once('_') {
            Some((_, subscription)) => failure.header(name::SUBSCRIPTION, subscription),
            None => failure,
        },
        _ => failure,
    }
}

pub(super) fn no_selectors() -> ErrorResponse {
    ErrorResponse::new("selectors are not supported").explanation(
        "there are no selectors: every message would be delivered, those too that 'selector' leaves out\n",
    )
}

/// With `browser:true` a client of ActiveMQ looks into a queue and leaves the messages there.
pub(super) fn no_browsing() -> ErrorResponse {
    ErrorResponse::new("browsing is not supported")
        .explanation("a subscription with 'browser:true' would consume the messages of the queue\n")
}

/// What is wrong with the value of a header, without the value: it may be anything.
fn defect(name: &str) -> &'static str {
    match name {
        "persistent" | "durable" => "is neither true nor false",
        "prefetch-count" | "priority" => "is not a whole number that fits",
        name::ACK => "is none of auto, client and client-individual",
        _ => "has a value that means nothing",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_cannot_be_read_is_named_by_its_header() {
        for (name, explanation) in [
            ("persistent", "header persistent is neither true nor false\n"),
            ("prefetch-count", "header prefetch-count is not a whole number that fits\n"),
            ("ack", "header ack is none of auto, client and client-individual\n"),
            ("reply-to", "header reply-to has a value that means nothing\n"),
        ] {
            let expected = ErrorResponse::new(format!("invalid {name}")).explanation(explanation);
            assert_eq!(failure(&PlanError::InvalidValue { name }), expected);
        }
    }
}
