//! The ERROR frames of the in-memory backend, worded like RabbitMQ's where it has one.

use stomp_proto::server::ErrorResponse;
use tracing::warn;

use super::limits::MemoryLimits;
use crate::backend::{Cause, Failure};

/// The reason why a request has failed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    /// There is no capacity for the request at `queue`. The `warning` names the option that adds some.
    Limit { response: ErrorResponse, queue: Box<str>, warning: &'static str },
    /// No option would have allowed the request.
    Other(ErrorResponse),
}

impl Refusal {
    /// Logs the warning of a limit, and returns the failure. Release the store's lock first, because
    /// writing the log can block.
    pub(super) fn report(self, session: &str) -> Failure {
        match self {
            Self::Limit { response, queue, warning } => {
                warn!(session, ?queue, "{warning}");
                Failure::new(Cause::NoCapacity, response)
            }
            Self::Other(response) => Failure::new(Cause::Refused, response),
        }
    }
}

/// The login was refused. The text reveals neither the name nor whether that user exists.
pub(super) fn access() -> Failure {
    Failure::new(
        Cause::AccessDenied,
        ErrorResponse::new("Bad CONNECT").explanation("access refused\n"),
    )
}

pub(super) const STRANGER: &str =
    "a broker without users accepts clients from loopback only; see --users and --allow-anonymous";

/// A client on another machine connects to a backend without users.
pub(super) fn stranger() -> Failure {
    let response = ErrorResponse::new("Bad CONNECT").explanation(format!("{STRANGER}\n"));
    Failure::new(Cause::AccessDenied, response)
}

/// A SEND claims to be from another user.
pub(super) fn foreign_user_id() -> Failure {
    let explanation = "PRECONDITION_FAILED - user-id is not the name of the authenticated user";
    Failure::new(Cause::Refused, ErrorResponse::new("precondition_failed").explanation(explanation))
}

/// A header would change which messages are kept or delivered, and this backend does not apply it.
pub(super) fn unsupported(header: &str) -> Refusal {
    let explanation = format!("queues in memory cannot apply {header}; remove it, or use --amqp\n");
    Refusal::Other(
        ErrorResponse::new(format!("{header} is not supported")).explanation(explanation),
    )
}

/// A queue cannot get the dead-letter route that a declaration asks for.
pub(super) fn dead_letter_route(queue: &str, reason: &str) -> Refusal {
    let explanation = format!(
        "PRECONDITION_FAILED - invalid arg 'x-dead-letter-exchange' for queue '{queue}' in vhost '/': {reason}"
    );
    Refusal::Other(ErrorResponse::new("precondition_failed").explanation(explanation))
}

/// An `expiration` is not a number of milliseconds up to `max`.
pub(super) fn invalid_expiration(value: &str, max: u64) -> Refusal {
    let explanation = format!(
        "PRECONDITION_FAILED - invalid expiration '{value}': expected milliseconds from 0 to {max}"
    );
    Refusal::Other(ErrorResponse::new("precondition_failed").explanation(explanation))
}

/// There is no such exchange or queue.
pub(super) fn not_found(what: &str, name: &str) -> Refusal {
    let explanation = format!("NOT_FOUND - no {what} '{name}' in vhost '/'");
    Refusal::Other(ErrorResponse::new("not_found").explanation(explanation))
}

/// A name is too long for AMQP. Both backends apply the same limit.
pub(super) fn too_long() -> Refusal {
    let explanation = "a name or property is longer than the 255 bytes of AMQP\n";
    Refusal::Other(ErrorResponse::new("Processing error").explanation(explanation))
}

/// The queue is exclusive to another session, or was declared with a different `exclusive` flag.
pub(super) fn locked(queue: &str) -> Refusal {
    let explanation = format!(
        "RESOURCE_LOCKED - cannot obtain exclusive access to locked queue '{queue}' in vhost '/'. It could \
         be originally declared on another connection or the exclusive property value does not match \
         that of the original declaration."
    );
    Refusal::Other(ErrorResponse::new("resource_locked").explanation(explanation))
}

/// A declaration that differs from the existing queue in one property.
pub(super) struct Inequivalent {
    pub(super) property: &'static str,
    pub(super) wanted: bool,
    pub(super) current: bool,
}

impl Inequivalent {
    pub(super) fn of(self, queue: &str) -> Refusal {
        let Self { property, wanted, current } = self;
        let explanation = format!(
            "PRECONDITION_FAILED - inequivalent arg '{property}' for queue '{queue}' in vhost '/': \
             received '{wanted}' but current is '{current}'"
        );
        Refusal::Other(ErrorResponse::new("precondition_failed").explanation(explanation))
    }
}

/// The number of queues or bindings has reached `max`.
pub(super) fn too_many(what: &str, queue: &str, max: usize) -> Refusal {
    let response = ErrorResponse::new("resource_error").explanation(format!(
        "too many {what}: queue '{queue}' would exceed the limit of {max} (--max-queues)\n"
    ));
    let warning = "there are too many queues or bindings; see --max-queues";
    Refusal::Limit { response, queue: queue.into(), warning }
}

/// A request cannot wait for capacity.
pub(super) fn full() -> ErrorResponse {
    ErrorResponse::new("queue is full")
}

/// A transaction acknowledges messages that have been requeued.
pub(super) fn void_commit() -> Refusal {
    Refusal::Other(ErrorResponse::new("transaction was aborted").explanation(
        "its messages were requeued, because the connection failed or timed out while a request waited\n",
    ))
}

/// The request would not fit even if all queues were empty.
pub(super) fn too_large(queue: &str, limits: &MemoryLimits) -> Refusal {
    let response = ErrorResponse::new("resource_error").explanation(format!(
        "the request for queue '{queue}' needs more than {} bytes (half of --memory)\n",
        limits.pool()
    ));
    let warning = "a request needs more than half of the memory; see --memory";
    Refusal::Limit { response, queue: queue.into(), warning }
}
