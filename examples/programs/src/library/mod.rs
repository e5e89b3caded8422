//! A small STOMP client library on `stomp_tokio::Driver`, explained by the guide page "Inside your
//! own library".
//!
//! It has its own message types, and its callers choose the ids of subscriptions, receipts and
//! transactions. A [`Connection`] is a `Sink` of [`Request`]s and a `Stream` of [`Reply`]s.

mod backlog;
pub mod codec;
mod connection;
mod error;
mod ids;
mod messages;
mod shared;
mod state;

pub use connection::{Connection, Options};
pub use error::Error;
pub use ids::AckId;
pub use messages::{Ack, Command, Headers, Message, Reply, Request};
