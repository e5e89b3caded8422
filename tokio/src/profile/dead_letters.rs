//! What a worker's dead letters need on each server, so that a confirmed one is in its queue.

use super::{Peer, Profile};
use crate::error::SendError;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DeadLetterRules {
    /// Whether the broker declares a queue once for each session, and ends the session if it refuses.
    pub(crate) needs_own_connection: bool,
    /// Whether the server may be an Artemis that hides its name. That would confirm a letter without
    /// a routing type, and discard it as a topic does.
    pub(crate) needs_anycast: bool,
    /// Whether every queue has a delivery limit, so that a letter must be written before that.
    pub(crate) limits_deliveries: bool,
}

impl Peer {
    pub(crate) fn dead_letter_rules(&self) -> DeadLetterRules {
        DeadLetterRules {
            // A relay opens a connection to its broker for each of its own.
            needs_own_connection: matches!(
                self.broker().profile,
                Profile::RabbitMq | Profile::StompBroker
            ),
            needs_anycast: self.profile() == Profile::Generic,
            limits_deliveries: self.broker().has_low_delivery_limit,
        }
    }
}

/// Returns whether a SEND to `/queue/NAME` was refused because that queue has other arguments.
///
/// `precondition_failed` alone also reports a queue that cannot be created, as at `max-queues`.
pub(crate) fn proves_queue_exists(error: &SendError) -> bool {
    let SendError::Rejected { explanation, .. } = error else { return false };
    // Quoted names are chosen by the application and can contain any phrase.
    explanation.split('\'').next().is_some_and(|text| text.contains("inequivalent arg"))
}

/// Returns the name under which a SEND reaches `/queue/NAME` without declaring it. RabbitMQ confirms
/// that SEND even if the queue is missing.
pub(crate) fn existing_queue(queue: &str) -> String {
    format!("/amq{queue}")
}
