//! What the planner refuses, as an ERROR: in the words of RabbitMQ where those say what was wrong.

use stomp_proto::destination::PlanError;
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
        // Behind the letter is the id or, without one, the destination.
        PlanError::Cancelled(tag) => match tag.as_str().split_once('_') {
            Some((_, subscription)) => failure.header(name::SUBSCRIPTION, subscription),
            None => failure,
        },
        _ => failure,
    }
}

/// What is wrong with the value of a header, without the value: it may be anything.
fn defect(name: &str) -> &'static str {
    match name {
        "persistent" | "durable" | "auto-delete" | "exclusive" => "is neither true nor false",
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
