//! Detects quorum queues and chooses the prefetch count of a consumer.
//!
//! A quorum queue in RabbitMQ 4 drops a message that was requeued more than 20 times, and all
//! prefetched messages are requeued when a session ends. AMQP cannot query a queue's type, so the
//! broker infers it from declaration arguments and redelivery headers.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use std::sync::{Mutex, PoisonError};

use lapin::message::Delivery;
use lapin::types::{AMQPValue, FieldTable, ShortString};
use stomp_proto::frame::AckMode;
use tracing::warn;

/// RabbitMQ's default `delivery-limit`.
const DELIVERY_LIMIT: u16 = 20;
/// The default prefetch count for a quorum queue. If each session consumes one of n messages, a
/// message is requeued up to about ln(n) times this count.
const QUORUM_PREFETCH_COUNT: u16 = 2;
/// The prefetch count for a quorum queue in `auto` mode. It can be higher because only unsent
/// messages are requeued.
const QUORUM_AUTO_PREFETCH_COUNT: u16 = 10;
/// The default `prefetch-count` in the client modes.
const PREFETCH_COUNT: u16 = 1000;
/// The number of messages buffered for a consumer in `auto` mode.
pub(super) const AUTO_PREFETCH_COUNT: u16 = 100;
/// The number of quorum queues to remember. A forgotten one is detected again at its next
/// redelivery.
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
        // RabbitMQ writes a number. A header that a STOMP client copied from another message is
        // text.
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

    /// Returns the prefetch count for a new consumer. `asked` is the client's `prefetch-count`.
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
            // A `prefetch-count` of 0 means unlimited, but a session cannot track more messages
            // than this anyway.
            (_, Some(0)) => u16::MAX,
            (_, Some(count)) => count,
        };
        if is_quorum && mode != AckMode::Auto && count >= DELIVERY_LIMIT / 2 {
            warn!(queue = %queue.1, "with prefetch-count {count}, short sessions can lose messages of this quorum queue");
        }
        count
    }
}
