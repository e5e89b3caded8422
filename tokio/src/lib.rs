// The first definition of a link counts, so this replaces the README's link to the published docs.
#![doc = "[servers' pitfalls]: crate::guide::pitfalls\n"]
#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

// The crate has three parts: `Driver`, the client and the test broker. Each group of modules imports
// only from the groups above it.

// `Driver`, which runs one session over one connection, with its transports and the codec.
#[cfg(feature = "codec")]
pub mod codec;
mod driver;
pub mod transport;

// The client's configuration, errors and state.
mod address;
mod backoff;
mod config;
mod credentials;
mod error;
mod events;
mod profile;
mod status;

// The client's connection task.
mod task;

// The client's handles, which the application holds.
mod client;

// The test broker.
#[cfg(feature = "testing")]
pub mod testing;

#[doc = include_str!("guide/guide.md")]
pub mod guide {
    #[doc = include_str!("guide/servers.md")]
    pub mod servers {}

    #[doc(inline)]
    pub use stomp_proto::guide::pitfalls;
}

pub use address::{Address, AddressError};
pub use backoff::Backoff;
pub use client::{
    Client, Message, Receipt, Request, Send, Subscribe, Subscription, Transaction, TransactionSend,
};
pub use config::{Config, Resend};
pub use credentials::Credentials;
pub use driver::Driver;
pub use error::{ConnectError, EndReason, Error, Failure, SendError};
pub use events::{ConnectionEvent, State, Status};
pub use profile::{ErrorClass, Profile};
pub use status::SubscriptionStatus;
pub use stomp_proto as proto;
pub use stomp_proto::codec::ContentLength;
pub use stomp_proto::driver::{Activity, Next};
pub use stomp_proto::{AckMode, CloseReason, HeartBeat, Version};
pub use task::message_queue::Overflow;
#[cfg(feature = "tls-no-provider")]
pub use tokio_rustls::rustls;
