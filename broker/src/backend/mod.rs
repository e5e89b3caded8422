//! Message storage: in memory, in RabbitMQ, or in your own [`Backend`].

#[cfg(feature = "amqp")]
mod amqp;
mod interface;
mod memory;
mod spelling;

#[cfg(feature = "amqp")]
pub use amqp::{Amqp, AmqpChannel, AmqpLimits, HostHeader};
pub use interface::{
    Backend, Channel, Departure, Job, Notice, Outcome, Outgoing, QueueRecord, Queues, Submitted,
    Totals, Wanted,
};
pub use memory::{Memory, MemoryLimits};

pub use crate::users::Login;
