//! A STOMP broker on tokio, over TCP and WebSocket, with its queues in memory or in a RabbitMQ.
//!
//! ```text
//!   socket ◀──▶ Transport ◀──▶ Server ──▶ Event ──▶ Gateway ──▶ Job ──▶ Channel ◀──▶ Backend
//!                                ▲                     │                   │
//!                                └── confirm, fail ────┴──── deliver ◀── Notice
//! ```
//!
//! Start with [`Broker`]. Its [`backend`] is [`backend::Memory`], or `backend::Amqp` for a RabbitMQ.

// Each row imports only from the rows below it.
//
// | question | in `src/` |
// |---|---|
// | How do connections come, and how does the broker end? | `broker.rs` |
// | Which loop drives a session? | `connection.rs` |
// | What becomes of a request? | `gateway/` |
// | What does the admin port answer? | `admin.rs` |
// | How are bytes read and written? | `transport/` |
// | Where do messages wait? | `backend/` |
// | What is known of a connection? | `records.rs` |
// | Who gets in, and with which settings? | `users.rs`, `origins.rs`, `config.rs` |

#![forbid(unsafe_code)]

extern crate alloc;

mod admin;
pub mod backend;
mod broker;
mod config;
mod connection;
mod gateway;
mod names;
mod origins;
mod records;
mod transport;
mod users;

pub use broker::{BindError, Broker};
pub use config::{Address, Config, Protocol, Selectors, Subprotocol};
pub use origins::{Origin, OriginError};
pub use users::{UserError, Users};
