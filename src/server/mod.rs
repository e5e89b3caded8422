//! The server side of a STOMP session.
//!
//! A [`Server`] handles one connection. It negotiates the version, validates frames, buffers
//! transactions and matches acknowledgements to deliveries. Your application answers its
//! [`Event`]s, and provides authentication, routing and storage.
//!
//! A delivery is *settled* once the session stops tracking it: after ACK, NACK or
//! [`Server::release`], or immediately in `auto` mode.
//!
//! Generated message ids repeat in every session unless you set
//! [`ServerConfig::message_id_prefix`].

mod config;
mod deliveries;
mod delivery;
mod error_frame;
mod event;
mod handshake;
mod outgoing;
mod requests;
mod response;
#[expect(clippy::module_inception, reason = "the file is named after its type")]
mod server;
mod state;
mod subscriptions;
mod tables;
mod transactions;

pub use config::{
    AckInAuto, AckScope, ConnectEscapes, Dialect, FrameEnd, HeartBeatOn1_0, MissingIdOn1_0,
    ServerConfig, SubscriptionOn1_0,
};
pub use deliveries::{DeliveryTag, UnackedDelivery};
pub use delivery::{Delivery, DeliveryBuilder};
pub use event::{
    AckFrame, ConnectFrame, DisconnectFrame, Event, SendFrame, SubscribeFrame,
    TransactionOperation, UnsubscribeFrame,
};
pub use outgoing::Delivered;
pub use response::{ConnectResponder, ConnectResponse, ErrorResponse, Responder};
pub use server::Server;
pub use subscriptions::SubscriptionId;

pub use crate::session::Tolerance;
