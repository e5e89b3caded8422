//! The server side of a STOMP session.
//!
//! A [`Server`] handles one connection. It negotiates the version, validates frames, buffers
//! transactions and matches acknowledgements to deliveries. Your application answers its
//! [`Event`]s, and provides authentication, routing and storage.
//!
//! A delivery is *settled* once the session stops tracking it: after ACK, NACK or
//! [`Server::release`], or immediately in `auto` mode.
//!
//! # States
//!
//! A name in brackets is the [`CloseReason`](crate::CloseReason) of [`Event::Closed`].
//!
//! ```text
//!         │ new()
//!         ▼
//! ┌────────────────┐
//! │   Connecting   ├── connect_timeout [TimedOut] ──────────────────┐
//! │                ├── invalid input, no common version [Protocol] ─┤
//! └───────┬────────┘                                                │
//!         │ CONNECT or STOMP arrives: Event::Connect                │
//!         ▼                                                         │
//! ┌────────────────┐                                                │
//! │ Authenticating │   reading is paused                            │
//! └───────┬────────┘                                                │
//!         │ accept(): queues CONNECTED                              │
//!         ▼                                                         │
//! ┌────────────────┐                                                │
//! │   Connected    ├── invalid or unexpected input [Protocol] ──────┤
//! │                ├── heart-beat timeout [PeerSilent] ─────────────┤
//! │                ├── write_timeout [TimedOut] ────────────────────┤
//! └───────┬────────┘                                                │
//!         │ DISCONNECT arrives: Event::Disconnect                   │
//!         ▼                                                         │
//! ┌────────────────┐                                                │
//! │ Disconnecting  ├── write_timeout [TimedOut] ────────────────────┤
//! └───────┬────────┘                                                │
//!         │ confirm() of DISCONNECT, or EOF [Disconnected]          │
//!         ▼                                                         │
//! ┌────────────────┐                                                │
//! │     Closed     │◀───────────────────────────────────────────────┤
//! └────────────────┘                                                │
//!                      from any open state:                         │
//!                      fail() [Failed] ─────────────────────────────┤
//!                      any other EOF [Eof] ─────────────────────────┤
//!                      the transport fails [Lost] ──────────────────┘
//! ```
//!
//! | state | calls that it accepts | timers that run |
//! |---|---|---|
//! | Connecting | `fail` | `connect_timeout` |
//! | Authenticating | `accept`, `fail` | none |
//! | Connected | `confirm`, `confirm_with`, `fail`, `deliver`, `open_subscription`, `release` | outgoing heart-beat, heart-beat timeout, `write_timeout` |
//! | Disconnecting | `confirm`, `confirm_with`, `fail`, `release` | outgoing heart-beat, `write_timeout` |
//! | Closed | none | `close_timeout`, `write_timeout` |
//!
//! In other states `deliver` and `open_subscription` fail with
//! [`NotConnected`](crate::RequestError::NotConnected) or [`Ended`](crate::RequestError::Ended),
//! and responses are ignored. `release` works until the event `Closed` is returned. EOF in the middle
//! of a frame is invalid input.
//!
//! The timeouts are in [`Limits`](crate::Limits), except for
//! [`write_timeout`](ServerConfig::write_timeout). `close_timeout` also starts in any state when
//! one direction of the transport ends, and limits the wait for your
//! [late answers](Responder#late-answers).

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
