#![doc = include_str!("../README.md")]

mod address;
mod backoff;
mod client;
mod config;
mod driver;
mod error;
mod events;
mod message;
mod send;
mod subscription;
#[cfg(feature = "testing")]
pub mod testing;
mod transaction;

pub use address::{Address, AddressError};
pub use backoff::Backoff;
pub use client::Client;
pub use config::{Config, Credentials, Resend};
pub use error::{ConnectError, Error, SendError};
pub use events::ConnectionEvent;
pub use message::Message;
pub use send::Send;
pub use stomp_proto as proto;
pub use stomp_proto::{AckMode, CloseReason, HeartBeat, Version};
pub use subscription::{Overflow, Subscribe, Subscription};
#[cfg(feature = "tls")]
pub use tokio_rustls::rustls;
pub use transaction::{Transaction, TransactionSend};
