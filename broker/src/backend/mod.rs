//! Message storage: in memory or in RabbitMQ.

#[cfg(feature = "amqp")]
mod amqp;
mod failure;
mod interface;
mod memory;
mod spelling;

#[cfg(feature = "amqp")]
pub use amqp::{Amqp, AmqpChannel, AmqpLimits, HostHeader, Token as AmqpToken};
pub use failure::{Blame, Cause, Failure};
pub use interface::{
    Backend, Channel, Departure, Job, Notice, Outcome, Outgoing, QueueRecord, Queues, Request,
    Submitted, Totals, Wanted,
};
pub use memory::{Memory, MemoryChannel, MemoryLimits, Token as MemoryToken};

pub use crate::users::Login;
