//! Parses RabbitMQ-style destinations and translates STOMP frames into broker operations.
//!
//! STOMP treats a destination as an opaque string, and so do this crate's sessions. Use this module
//! in a broker or gateway that interprets destinations as RabbitMQ's STOMP plugin does:
//!
//! * [`Destination`] parses and formats the `destination` header.
//! * [`Planner`] turns a SUBSCRIBE, SEND or UNSUBSCRIBE into the ordered [`Action`]s that an AMQP 0-9-1
//!   broker carries out. No action declares an exchange.
//! * [`PlanError`] describes a refused frame, and provides RabbitMQ's ERROR message for it.
//!
//! The module does no I/O and can be used without [`Client`](crate::Client) or
//! [`Server`](crate::Server). Its error messages and order of checks follow the observed behaviour
//! of RabbitMQ 3.10.8 and 4.2.5, and were compared with the source of 4.3.5. No code was copied.
//!
//! ```
//! # use core::assert_matches;
//! use stomp_proto::destination::{Action, Planner, PlannerConfig, Unnamed};
//! use stomp_proto::{Command, Frame};
//! # fn main() -> Result<(), stomp_proto::destination::PlanError> {
//! let mut planner = Planner::new(PlannerConfig::default());
//! let subscribe = Frame::builder(Command::Subscribe)
//!     .header("id", "0")
//!     .header("destination", "/topic/news.#")
//!     .build();
//! let plan = planner.subscribe(subscribe.headers(), |_: Unnamed<'_>| "generated-1".into())?;
//! assert_matches!(&plan[..], [
//!     Action::CheckTopicRead { .. },
//!     Action::Declare { queue: declared, .. },
//!     Action::Consume { tag, .. },
//!     Action::Bind { exchange, key, .. },
//! ] if *declared == "generated-1"
//!     && tag.as_str() == "T_0"
//!     && *exchange == "amq.topic"
//!     && *key == "news.#");
//! # Ok(())
//! # }
//! ```

mod action;
mod config;
mod current;
mod declared;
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
