//! The status of a subscription, as the application sees it.

use core::fmt;

use stomp_proto::Frame;

use crate::error::{EndReason, message_and_explanation, refusal};

/// Indicates whether a subscription can receive messages. See
/// [`Subscription::status`](crate::Subscription::status) and
/// [`WorkerMonitor::status`](crate::WorkerMonitor::status).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SubscriptionStatus {
    /// The broker has confirmed the subscription in the current session. Without
    /// [receipts](crate::Subscribe::receipt), or on Spring after
    /// [10 s without an answer](crate::Config::resubscribe_timeout), this only means that SUBSCRIBE
    /// is queued.
    Active,
    /// The session was lost. The client waits for the next one, or for the broker to confirm the
    /// subscription in it.
    Resubscribing,
    /// The broker refused the subscription after a reconnect. The client retries until the
    /// [`resubscribe_timeout`](crate::Config::resubscribe_timeout).
    #[non_exhaustive]
    Retrying {
        /// The `message` header of the latest ERROR frame or, without one, the first line of its
        /// body.
        message: String,
        /// The body of that frame.
        explanation: String,
    },
    /// The subscription has ended. Earlier messages may still be buffered.
    Ended(EndReason),
}

impl SubscriptionStatus {
    pub(crate) fn retrying(error: &Frame) -> Self {
        let (message, explanation) = message_and_explanation(error);
        Self::Retrying { message, explanation }
    }
}

impl fmt::Display for SubscriptionStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Active => f.write_str("active"),
            Self::Resubscribing => f.write_str("resubscribing"),
            Self::Retrying { message, explanation } => {
                write!(f, "retrying: {}", refusal("subscription", message, explanation))
            }
            Self::Ended(reason) => write!(f, "ended: {reason}"),
        }
    }
}
