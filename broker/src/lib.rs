//! A STOMP broker on tokio, over TCP and WebSocket, with its queues in memory or in a RabbitMQ.
//!
//! ```text
//!   socket ◀──▶ Transport ◀──▶ Server ──▶ Event ──▶ Gateway ──▶ Job ──▶ Channel ◀──▶ Backend
//!                                ▲                     │                   │
//!                                └── confirm, fail ────┴──── deliver ◀── Notice
//! ```
//!
//! * `connection`: the loop that drives one session. Start there.
//! * `gateway`: what a session asks for, turned into jobs for the backend, and what comes back.
//! * [`backend`]: what carries the jobs out: [`backend::Memory`], or `backend::Amqp` for a RabbitMQ.
//! * `transport`: TCP and WebSocket.
//! * `admin`: what there is, told over HTTP.
//! * [`Broker`]: the sockets, and how it all ends.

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
