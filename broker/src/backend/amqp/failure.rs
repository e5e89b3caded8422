//! What went wrong with AMQP, in the words of an ERROR.

use lapin::protocol::{AMQPErrorKind, AMQPHardError, AMQPSoftError};
use lapin::{Error, ErrorKind};
use stomp_proto::server::ErrorResponse;
use tracing::info;

/// The connection to the broker is gone, and nobody knows why.
pub(super) fn gone() -> ErrorResponse {
    ErrorResponse::new("broker is unavailable")
}

/// What RabbitMQ refused, as its STOMP plugin says it: `NOT_FOUND - no exchange 'x'` is the body of
/// an ERROR `not_found`.
pub(super) fn failure(error: &Error) -> ErrorResponse {
    info!(%error, "AMQP");
    let ErrorKind::ProtocolError(error) = error.kind() else { return gone() };
    let text = error.get_message().as_str();
    match text.split_once(" - ") {
        Some((name, _)) => ErrorResponse::new(name.to_ascii_lowercase()).explanation(text),
        None => ErrorResponse::new("broker error").explanation(text),
    }
}

/// Whether RabbitMQ does not know such a user, or not with that password.
pub(super) fn is_access_refused(error: &Error) -> bool {
    let ErrorKind::ProtocolError(refusal) = error.kind() else { return false };
    *refusal.kind() == AMQPErrorKind::Soft(AMQPSoftError::ACCESSREFUSED)
}

/// A client is not let in.
///
/// RabbitMQ's plugin names the user that it refuses. This does not: what a client has written in the
/// place of its name may be its password, and an ERROR is often logged where a CONNECT is not.
pub(super) fn refused(error: &Error, host: Option<&str>) -> ErrorResponse {
    let ErrorKind::ProtocolError(refusal) = error.kind() else {
        info!(%error, "AMQP");
        return gone();
    };
    let failure = ErrorResponse::new("Bad CONNECT");
    match refusal.kind() {
        AMQPErrorKind::Hard(AMQPHardError::NOTALLOWED) => {
            failure.explanation(not_allowed(refusal.get_message().as_str(), host))
        }
        AMQPErrorKind::Hard(_) | AMQPErrorKind::Soft(_) => failure.explanation("access refused\n"),
    }
}

/// Somebody is known, but not let into the virtual host. Whether there is one of that name is not told
/// by the plugin either.
fn not_allowed(text: &str, host: Option<&str>) -> String {
    if text.ends_with(" is reached") {
        return "connection limit of RabbitMQ is reached\n".into();
    }
    format!("Virtual host '{}' access denied\n", host.unwrap_or("/"))
}
