//! A STOMP 1.0, 1.1 and 1.2 broker on tokio, over TCP and WebSocket, with or without TLS, with its
//! queues in memory or in RabbitMQ.
//!
//! Bind a [`Broker`] with a [`backend`], and run it until a future of your choice completes:
//!
//! ```
//! use stomp_broker::backend::{Memory, MemoryLimits};
//! use stomp_broker::{Address, Broker, Config, Protocol};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), stomp_broker::BindError> {
//! # let shutdown = async {};
//! let address = Address { protocol: Protocol::Tcp, address: "127.0.0.1:0".into() };
//! let backend = Memory::new(MemoryLimits::default());
//! let broker = Broker::bind(Config::default(), backend, &[address]).await?;
//! for (protocol, address) in broker.addresses() {
//!     println!("listening on {protocol}://{address}");
//! }
//! broker.run(shutdown).await;
//! # Ok(())
//! # }
//! ```
//!
//! Each connection is a task that drives one [`stomp_proto::Server`]:
//!
//! ```text
//!   socket ◀──▶ Transport ◀──▶ Server ──▶ Event ──▶ Bridge ───▶ Job ──▶ Channel ◀──▶ Backend
//!                                ▲                     │                   │
//!                                └── confirm, fail ────┴──── deliver ◀── Notice
//! ```

// Each row of modules imports only from the rows below it.
//
// | module | job |
// |---|---|
// | `broker` | accepts connections and shuts down |
// | `connection` | drives one session |
// | `gateway` | the `Bridge`, which translates between a session and the backend |
// | `admin` | serves the HTTP API |
// | `transport` | reads and writes TCP and WebSocket |
// | `backend` | stores and routes messages |
// | `records` | keeps connection statistics |
// | `users`, `origins`, `tls`, `config` | access rules and settings |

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
mod tls;
mod transport;
mod users;

pub use broker::{BindError, Broker};
pub use config::{Address, Config, Protocol, Selectors, Subprotocol};
pub use origins::{Origin, OriginError};
pub use tls::{Tls, TlsError};
pub use users::{UserError, Users};
