//! The client's end of a session.
//!
//! The application hands requests to a [`Client`], which writes them to its outbox or refuses them.
//! What the broker sends becomes [`Event`]s. [`Session`](crate::Session) has the methods that drive it.
//!
//! ```
//! use core::time::Duration;
//! use stomp_proto::client::{AckMode, Event, SendRequest, SubscribeRequest};
//! use stomp_proto::{Client, ClientConfig, RequestError};
//! # fn main() -> Result<(), RequestError> {
//! let now = Duration::ZERO;
//! let mut client = Client::new(ClientConfig::new("broker").login("alice").passcode("hush"), now)?;
//! # let mut answers = [
//! #     "CONNECTED\nversion:1.2\n\n\0",
//! #     "MESSAGE\nsubscription:1\nmessage-id:m\nack:a\ndestination:/queue/a\n\nhi\0",
//! #     "RECEIPT\nreceipt-id:2\n\n\0",
//! # ].into_iter();
//! # let mut read = |client: &mut Client<_>| client.receive(answers.next().unwrap_or("").as_bytes());
//! loop {
//!     // Write the outbox, read from the socket, then:
//!     # while client.outbox().next_frame().is_some() {}
//!     # read(&mut client);
//!     while let Some(event) = client.poll_event(now) {
//!         match event {
//!             Event::Connected(_) => {
//!                 let subscription = SubscribeRequest::new("/queue/a").ack_mode(AckMode::Client);
//!                 client.subscribe(&subscription)?;
//!                 let receipt = client.next_receipt();
//!                 client.send(&SendRequest::new("/queue/a").body("hi").receipt(receipt))?;
//!             }
//!             Event::Message(message) => {
//!                 assert_eq!(message.body(), "hi");
//!                 if let Some(token) = message.token() {
//!                     client.ack(&token)?;
//!                 }
//!                 client.disconnect(now)?;
//!             }
//!             Event::Receipt(_) | Event::ReceiptOverdue(_) | Event::UnknownReceipt(_) => {}
//!             Event::Closed(reason) => {
//!                 assert_eq!(reason.to_string(), "disconnected");
//!                 return Ok(());
//!             }
//!         }
//!     }
//! }
//! # }
//! ```

// | question                                                     | file             |
// |--------------------------------------------------------------|------------------|
// | What does a client hold, and what does the driver call?      | client.rs        |
// | Which states are there?                                      | state.rs         |
// | What can be configured, and which deviations are accepted?   | config.rs        |
// | What does CONNECT offer, and which answer is accepted?       | handshake.rs     |
// | What does a frame of the broker do?                          | incoming.rs      |
// | What is the application told, and what must a MESSAGE have?  | event.rs         |
// | What can the application ask for, and how is it written?     | request.rs       |
// | When is a request refused, and what is remembered of it?     | outgoing.rs      |
// | Which receipts are pending, and when is one overdue?         | receipts.rs      |
// | To which subscription does a MESSAGE belong?                 | subscriptions.rs |
// | What does the next session repeat, and what was refused?     | renewals.rs      |
// | Which news is no event, and which ERROR ends nothing?        | notice.rs        |

#[expect(clippy::module_inception, reason = "the file is named after its type")]
mod client;
mod config;
mod deadlines;
mod event;
mod handshake;
mod incoming;
mod notice;
mod outgoing;
mod receipts;
mod renewals;
mod request;
mod state;
mod subscriptions;

pub use client::Client;
pub use config::{ClientConfig, ConnectCommand, Deviation, Leniency, VersionMismatch};
pub use event::{Connected, Event, Message};
pub use notice::Notice;
pub use receipts::{Sent, Unconfirmed};
pub use request::{
    AckRequest, AckToken, EndTransaction, SendRequest, SubscribeRequest, Transaction,
    UnsubscribeRequest,
};
pub use subscriptions::SubscriptionHandle;

pub use crate::frame::AckMode;
pub use crate::session::{ReceiptId, Tolerance};
