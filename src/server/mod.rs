//! The server's end of a session: it negotiates, validates and correlates; the application decides.

// | question                                          | file                      |
// |---------------------------------------------------|---------------------------|
// | what a session is, how it is driven, how it ends  | `server`, `state`         |
// | what can be set                                   | `config`                  |
// | CONNECT and CONNECTED                             | `handshake`               |
// | what each later frame does                        | `requests`                |
// | what the application gets, and answers with       | `event`                   |
// | how MESSAGE, RECEIPT and ERROR are queued         | `outgoing`                |
// | what a MESSAGE and an ERROR say                   | `delivery`, `error_frame` |
// | which subscriptions there are                     | `subscriptions`           |
// | what waits for COMMIT                             | `transactions`            |
// | which delivery an ACK names                       | `deliveries/ids`          |
// | what an ACK settles                               | `deliveries`              |
// | how the tables keep little memory                 | `tables`                  |

mod config;
mod deliveries;
mod delivery;
mod error_frame;
mod event;
mod handshake;
mod outgoing;
mod requests;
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
    AckFrame, ConnectFrame, ConnectResponder, ConnectResponse, DisconnectFrame, ErrorResponse,
    Event, Responder, SendFrame, SubscribeFrame, TransactionOperation, UnsubscribeFrame,
};
pub use outgoing::Delivered;
pub use server::Server;
pub use subscriptions::SubscriptionId;

pub use crate::session::Tolerance;
