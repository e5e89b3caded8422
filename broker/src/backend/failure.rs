//! The failure that ends a session.

use stomp_proto::server::ErrorResponse;

/// A failure that ends a session with an ERROR.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failure {
    /// The ERROR to send.
    pub response: ErrorResponse,
    /// The request that failed, which decides whether the ERROR has a `receipt-id`.
    pub blame: Blame,
    /// The kind of failure, which selects the WebSocket close code.
    pub cause: Cause,
}

impl Failure {
    /// Creates the failure of one request.
    pub(crate) fn new(cause: Cause, response: ErrorResponse) -> Self {
        Self { response, blame: Blame::OneRequest, cause }
    }
}

/// Identifies the request that a [`Failure`] belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Blame {
    /// One request was refused. If several were pending, it can be any of them, and the others may
    /// have taken effect.
    OneRequest,
    /// The oldest pending request was refused, and no later one was started.
    OldestRequest,
    /// Each pending request may have taken effect, or may still do so.
    Unknown,
}

/// Classifies a [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// A login or a permission was refused.
    AccessDenied,
    /// The client exceeded a limit.
    LimitExceeded,
    /// A request was refused for another reason, or a subscription was cancelled.
    Refused,
    /// The client missed a deadline.
    TimedOut,
    /// There is no capacity for a message, queue or session. A retry may find some.
    NoCapacity,
    /// The broker or its backend failed.
    Internal,
    /// The broker is shutting down.
    ShuttingDown,
}
