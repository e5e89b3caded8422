//! Destinations as RabbitMQ reads and writes them, and what RabbitMQ does for a frame that names one.
//!
//! STOMP and the sessions of this crate treat a destination as an opaque string. This module is for
//! brokers and gateways whose destinations mean what they mean to the STOMP plugin of RabbitMQ:
//!
//! * [`Destination`] is the grammar of the `destination` header.
//! * [`Planner`] turns a SUBSCRIBE, SEND or UNSUBSCRIBE into the ordered [`Action`]s that an AMQP 0-9-1
//!   broker carries out. No action declares an exchange.
//! * [`PlanError`] has the texts of RabbitMQ's ERROR.
//!
//! The module is independent of [`Client`](crate::Client) and [`Server`](crate::Server), and does no
//! I/O. It follows the behaviour of RabbitMQ: error texts and the order of checks were observed on the
//! wire (3.10.8 and 4.2.5) and compared with the sources of 4.3.5. No code comes from there.
//!
//! ```
//! use stomp_proto::destination::{Action, Planner, PlannerConfig, Unnamed};
//! use stomp_proto::{Command, Frame};
//! # fn main() -> Result<(), stomp_proto::destination::PlanError> {
//! let mut planner = Planner::new(PlannerConfig::default());
//! let subscribe = Frame::builder(Command::Subscribe)
//!     .header("id", "0")
//!     .header("destination", "/topic/news.#")
//!     .build();
//! let plan = planner.subscribe(subscribe.headers(), |_: Unnamed<'_>| "generated-1".into())?;
//! assert!(matches!(&plan[..], [
//!     Action::CheckTopicRead { .. },
//!     Action::Declare { queue: declared, .. },
//!     Action::Consume { tag, .. },
//!     Action::Bind { exchange, key, .. },
//! ] if *declared == "generated-1"
//!     && tag.as_str() == "T_0"
//!     && *exchange == "amq.topic"
//!     && *key == "news.#"));
//! # Ok(())
//! # }
//! ```

mod action;
mod config;
mod current;
mod error;
mod grammar;
pub mod name;
mod original;
mod planner;
mod properties;
mod queue;

pub use action::{Action, Argument, Arguments, ConsumerTag, QueueFlags};
pub use config::{Exclusivity, PlannerConfig, QueueDefaults, QueueType, Scheme};
pub use error::{DestinationError, PlanError, PlannerLimit};
pub use grammar::{Destination, Kind, message_destination, message_reply_to};
pub use planner::{Planner, Subscription, Unnamed};
pub use properties::{DeliveryMode, Properties};
