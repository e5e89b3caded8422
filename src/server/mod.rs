//! The server's end of a session: it negotiates, validates and correlates; the application decides.
//!
//! | question | file |
//! |---|---|
//! | what a session is, how it is driven, how it ends | `endpoint` |
//! | which frames are accepted when | `state`, `requests` |
//! | CONNECT, CONNECTED, and what else a client begins with | `handshake` |
//! | SEND, BEGIN, COMMIT, ABORT | `requests`, `transactions` |
//! | SUBSCRIBE, UNSUBSCRIBE | `requests`, `subscriptions` |
//! | ACK, NACK | `requests`, `deliveries` |
//! | MESSAGE | `outgoing`, `delivery` |
//! | RECEIPT | `outgoing`, `event` |
//! | ERROR | `outgoing`, `error_frame` |

mod config;
mod deliveries;
mod delivery;
mod error_frame;
mod event;
mod handshake;
mod outgoing;
mod recent;
mod requests;
#[expect(clippy::module_inception, reason = "the file is named after its type")]
mod server;
mod slots;
mod state;
mod subscriptions;
mod transactions;

pub use config::{
    AckInAuto, AckScope, ConnectEscapes, Dialect, HeartBeatOn1_0, MissingIdOn1_0, SubscriptionOn1_0,
};
pub use config::{FrameEnd, ServerConfig};
pub use deliveries::{DeliveryTag, UnackedDelivery};
pub use delivery::{Delivery, DeliveryBuilder};
pub use event::{
    AckFrame, ConnectFrame, DisconnectFrame, Event, SendFrame, SubscribeFrame,
    TransactionOperation, UnsubscribeFrame,
};
pub use event::{ConnectResponder, ConnectResponse, ErrorResponse, Responder};
pub use outgoing::Delivered;
pub use server::Server;
pub use subscriptions::SubscriptionId;

pub use crate::session::Tolerance;
