//! Which queues count deliveries, and how many messages a consumer gets in advance.
//!
//! A quorum queue of RabbitMQ 4 drops a message that came back more than 20 times. All that a consumer got
//! in advance comes back when its session ends. AMQP cannot ask for the type of a queue, so the broker
//! notes what it sees: the argument of a declaration, and the header of a redelivery.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use std::sync::{Mutex, PoisonError};

use lapin::message::Delivery;
use lapin::types::{AMQPValue, FieldTable, ShortString};
use stomp_proto::frame::AckMode;
use tracing::warn;

/// RabbitMQ's default `delivery-limit`.
const DELIVERY_LIMIT: u16 = 20;
/// If each session takes one of n messages, one comes back about ln(n) times this often.
const QUORUM_PREFETCH_COUNT: u16 = 2;
/// In the mode auto only what was not written comes back.
const QUORUM_AUTO_PREFETCH_COUNT: u16 = 10;
/// Unsettled deliveries of a consumer that does not say `prefetch-count`.
const PREFETCH_COUNT: u16 = 1000;
/// Messages of a consumer in the mode auto that wait here for room at its connection.
const AUTO_PREFETCH_COUNT: u16 = 100;
/// Quorum queues that are remembered. One that was forgotten is noted again at its next redelivery.
const MAX_KNOWN: usize = 16_384;

/// A virtual host, and the name of a queue in it.
pub(super) type QueueName = (Arc<str>, ShortString);

/// The quorum queues that any session has seen.
#[derive(Clone, Default)]
pub(super) struct QuorumQueues(Arc<Mutex<BTreeSet<QueueName>>>);

impl QuorumQueues {
    pub(super) fn contains(&self, queue: &QueueName) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).contains(queue)
    }

    pub(super) fn note_declaration(&self, queue: &QueueName, arguments: &FieldTable) {
        if arguments.inner().get("x-queue-type") == Some(&AMQPValue::LongString("quorum".into())) {
            self.insert(queue);
        }
    }

    pub(super) fn note_delivery(&self, queue: &QueueName, delivery: &Delivery) {
        let Some(headers) = delivery.properties.headers() else { return };
        // A number: what a STOMP client has copied from another message is text.
        let has = |name| matches!(headers.inner().get(name), Some(AMQPValue::LongLongInt(_)));
        if delivery.redelivered && (has("x-delivery-count") || has("x-acquired-count")) {
            self.insert(queue);
        }
    }

    fn insert(&self, queue: &QueueName) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.contains(queue) {
            return;
        }
        if known.len() == MAX_KNOWN {
            known.clear();
        }
        known.insert(queue.clone());
        drop(known);
        warn!(
            queue = %queue.1,
            "a quorum queue drops a message at its delivery limit ({DELIVERY_LIMIT} by default), so give \
             it a dead-letter exchange; its default prefetch-count is {QUORUM_PREFETCH_COUNT}"
        );
    }

    /// How many messages a new consumer gets in advance. `asked` is the client's `prefetch-count`.
    pub(super) fn prefetch_count(
        &self,
        queue: &QueueName,
        mode: AckMode,
        asked: Option<u16>,
    ) -> u16 {
        let is_quorum = self.contains(queue);
        let count = match (mode, asked) {
            (AckMode::Auto, _) if is_quorum => QUORUM_AUTO_PREFETCH_COUNT,
            (_, None) if is_quorum => QUORUM_PREFETCH_COUNT,
            (AckMode::Auto, _) => AUTO_PREFETCH_COUNT,
            (_, None) => PREFETCH_COUNT,
            // Any number, says the client; so many are too many for its session anyway.
            (_, Some(0)) => u16::MAX,
            (_, Some(count)) => count,
        };
        if is_quorum && mode != AckMode::Auto && count >= DELIVERY_LIMIT / 2 {
            warn!(queue = %queue.1, "with prefetch-count {count}, short sessions can lose messages of this quorum queue");
        }
        count
    }
}
