//! The configuration of a planner.

use alloc::string::String;

use super::grammar::TOPIC_EXCHANGE;

/// The configuration of a [`Planner`](super::Planner).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannerConfig {
    /// The rules for interpreting destinations. Default: [`Scheme::Current`].
    pub scheme: Scheme,
    /// The exchange that `/topic` destinations use in [`Scheme::Current`]. Default: `amq.topic`.
    pub topic_exchange: String,
    /// The default exclusivity of subscription queues in [`Scheme::Current`]. Default:
    /// [`QueueDefaults::RABBITMQ_4_3`].
    pub queue_defaults: QueueDefaults,
    /// The virtual host's default queue type, which [`Scheme::Current`] assumes when a frame has no
    /// `x-queue-type`. Default: [`QueueType::Classic`].
    pub queue_type: QueueType,
    /// The number of declared `/queue` destinations that a session remembers in [`Scheme::Current`].
    /// Beyond that it forgets the oldest, and declares it again at its next use. Default: 1,024.
    pub max_queues: usize,
    /// The maximum number of active subscriptions per session. Default: 1,024.
    pub max_subscriptions: usize,
    /// The maximum number of temporary queues per session in [`Scheme::Current`]. Default: 64.
    pub max_temp_queues: usize,
}

/// Selects the rules by which a [`Planner`](super::Planner) interprets destinations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scheme {
    /// Interprets destinations according to the 2010 design of RabbitMQ's STOMP plugin (`DESIGN.md`
    /// on its branch `bug23122`).
    ///
    /// A `/queue` destination is bound to `amq.direct`, and is declared by every frame that names
    /// it. An `/exchange` subscription is bound only if it has a pattern, and before its consumer
    /// starts. Only the `destination`, `id` and `ack` headers affect queues and consumers. Named
    /// queues are durable and all messages persistent, because the design keeps a queue until it is
    /// deleted and has no header for durability.
    Original,
    /// Interprets destinations as RabbitMQ 4.3.5 does.
    ///
    /// Queues are reached through the default exchange, an `/exchange` or `/topic` subscription is
    /// bound after its consumer starts, and headers set queue flags and arguments. Two rules differ
    /// from RabbitMQ:
    ///
    /// * `persistent:false` on a SEND describes only the message, and not its queue.
    /// * A `/topic` subscription with `x-queue-name` and `auto-delete:false` keeps its queue.
    #[default]
    Current,
}

/// The exclusivity of a subscription's queue when SUBSCRIBE has no `exclusive` header.
///
/// RabbitMQ releases differ here; each constant matches a range of releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueDefaults {
    /// The default queue exclusivity for `/exchange` subscriptions, including durable ones.
    pub exchange: Exclusivity,
    /// The default queue exclusivity for non-durable `/topic` subscriptions. Durable ones default
    /// to shared.
    pub topic: Exclusivity,
}

/// Determines which connections may use a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exclusivity {
    /// Only the declaring connection may use the queue, which is deleted when that connection
    /// closes.
    Exclusive,
    /// Any connection may use the queue.
    Shared,
}

/// A RabbitMQ queue type, as named by `x-queue-type`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum QueueType {
    /// A classic queue, whose flags follow the frame's headers.
    #[default]
    Classic,
    /// A quorum queue, which is always durable and never exclusive.
    Quorum,
    /// A stream, which is always durable and never exclusive.
    Stream,
}

impl Default for PlannerConfig {
    fn default() -> Self {
        Self {
            scheme: Scheme::default(),
            topic_exchange: TOPIC_EXCHANGE.into(),
            queue_defaults: QueueDefaults::default(),
            queue_type: QueueType::default(),
            max_queues: 1024,
            max_subscriptions: 1024,
            max_temp_queues: 64,
        }
    }
}

impl QueueDefaults {
    /// The defaults of RabbitMQ 2.2 to 3.5: the queues of `/exchange` and `/topic` subscriptions
    /// are exclusive.
    pub const RABBITMQ_2_2: Self =
        Self { exchange: Exclusivity::Exclusive, topic: Exclusivity::Exclusive };
    /// The defaults of RabbitMQ 3.6 to early 3.11: the queues of `/exchange` and `/topic`
    /// subscriptions are shared.
    pub const RABBITMQ_3_6: Self =
        Self { exchange: Exclusivity::Shared, topic: Exclusivity::Shared };
    /// The defaults of RabbitMQ from about 3.11.9 to 4.2: only `/exchange` queues are exclusive.
    pub const RABBITMQ_3_11: Self =
        Self { exchange: Exclusivity::Exclusive, topic: Exclusivity::Shared };
    /// The defaults of RabbitMQ 4.3, and of this crate: the queues of `/exchange` and `/topic`
    /// subscriptions are exclusive.
    pub const RABBITMQ_4_3: Self = Self::RABBITMQ_2_2;
}

impl Default for QueueDefaults {
    fn default() -> Self {
        Self::RABBITMQ_4_3
    }
}
