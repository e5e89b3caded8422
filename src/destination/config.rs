//! The configuration of a planner.

use alloc::string::String;

use super::grammar::TOPIC_EXCHANGE;

/// The configuration of a [`Planner`](super::Planner).
///
/// ```
/// use stomp_proto::destination::{PlannerConfig, QueueDefaults};
/// let queue_defaults = QueueDefaults::RABBITMQ_3_11;
/// let config = PlannerConfig { queue_defaults, ..PlannerConfig::default() };
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannerConfig {
    /// Which plans to make. Default: [`Scheme::Current`].
    pub scheme: Scheme,
    /// [`Scheme::Current`]: the exchange that `/topic` stands for. Default: `amq.topic`.
    pub topic_exchange: String,
    /// [`Scheme::Current`]: the default flags of the queues of subscriptions.
    pub queue_defaults: QueueDefaults,
    /// [`Scheme::Current`]: the type that the virtual host gives a queue without `x-queue-type`.
    /// Default: classic.
    pub queue_type: QueueType,
    /// [`Scheme::Current`]: queues that a session can declare by naming them as its destinations.
    /// Such a queue remains in the broker after the session. Default: 1,024.
    pub max_queues: usize,
    /// Live subscriptions of a session. Default: 1,024.
    pub max_subscriptions: usize,
    /// [`Scheme::Current`]: temporary queues of a session. Default: 64.
    pub max_temp_queues: usize,
}

/// Which plans a [`Planner`](super::Planner) makes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scheme {
    /// The destinations of the first STOMP plugin of RabbitMQ, of 2010 (`DESIGN.md` of its branch
    /// `bug23122`).
    ///
    /// `/queue` is bound to `amq.direct`. A subscription to `/exchange` is bound only by a pattern, before
    /// its consumer starts. No header is read but `destination`, and the `id` and `ack` of the protocol.
    /// The planner remembers subscriptions only, so that every frame declares its queue. Queues are
    /// durable and every message is persistent, because queues last until they are deleted and no
    /// header can say so.
    Original,
    /// The destinations of RabbitMQ 4.3.5: queues are reached through the default exchange, a
    /// subscription to `/exchange` or `/topic` is bound after its consumer started, and headers set the
    /// flags and arguments of queues.
    #[default]
    Current,
}

/// Whether the queues of subscriptions that are not durable are exclusive if no header says so. The
/// defaults differ between releases of RabbitMQ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueDefaults {
    /// Subscriptions to `/exchange`; durable ones as well.
    pub exchange: Exclusivity,
    /// Subscriptions to `/topic`.
    pub topic: Exclusivity,
}

/// Who may use a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exclusivity {
    /// The connection that declared it. The queue is deleted with that connection.
    Exclusive,
    /// Any connection.
    Shared,
}

/// The type of a queue. Its flags depend on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum QueueType {
    /// `classic`.
    #[default]
    Classic,
    /// `quorum`, which is always durable and never exclusive.
    Quorum,
    /// `stream`, which is always durable and never exclusive.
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
    /// RabbitMQ 2.2 to 3.5.
    pub const RABBITMQ_2_2: Self =
        Self { exchange: Exclusivity::Exclusive, topic: Exclusivity::Exclusive };
    /// RabbitMQ 3.6 to early 3.11.
    pub const RABBITMQ_3_6: Self =
        Self { exchange: Exclusivity::Shared, topic: Exclusivity::Shared };
    /// RabbitMQ 3.11 (about 3.11.9) to 4.2.
    pub const RABBITMQ_3_11: Self =
        Self { exchange: Exclusivity::Exclusive, topic: Exclusivity::Shared };
    /// RabbitMQ 4.3. The default.
    pub const RABBITMQ_4_3: Self = Self::RABBITMQ_2_2;
}

impl Default for QueueDefaults {
    fn default() -> Self {
        Self::RABBITMQ_4_3
    }
}
