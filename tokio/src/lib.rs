#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

// Each group of modules imports only from the groups above it.

// Configuration, errors and state.
mod address;
mod backoff;
mod config;
mod credentials;
mod error;
mod events;
mod profile;
mod status;

// Drives one protocol session over one connection.
mod session_driver;
pub mod transport;

// State that the handles share with the driver.
mod command;
mod inbox;
mod signals;
mod unacked;

// The task that owns the connection.
mod driver;

// The handles that the application holds.
mod client;
mod message;
mod request;
mod send;
mod subscription;
mod transaction;

#[cfg(feature = "codec")]
pub mod codec;
#[cfg(feature = "testing")]
pub mod testing;

#[doc = include_str!("guide/guide.md")]
pub mod guide {
    #[doc = include_str!("guide/servers.md")]
    pub mod servers {}
}

pub use address::{Address, AddressError};
pub use backoff::Backoff;
pub use client::Client;
pub use config::{Config, Resend};
pub use credentials::Credentials;
pub use error::{ConnectError, EndReason, Error, Failure, SendError};
pub use events::{ConnectionEvent, State, Status};
pub use inbox::Overflow;
pub use message::Message;
pub use profile::{ErrorClass, Profile};
pub use request::Request;
pub use send::{Receipt, Send};
pub use session_driver::Driver;
pub use status::SubscriptionStatus;
pub use stomp_proto as proto;
pub use stomp_proto::codec::ContentLength;
pub use stomp_proto::driver::{Activity, Next};
pub use stomp_proto::{AckMode, CloseReason, HeartBeat, Version};
pub use subscription::{Subscribe, Subscription};
#[cfg(feature = "tls-no-provider")]
pub use tokio_rustls::rustls;
pub use transaction::{Transaction, TransactionSend};
