//! The client side of a STOMP session.
//!
//! A [`Client`] encodes your requests into its outbox, and decodes the broker's frames into
//! [`Event`]s. It does no I/O: a driver moves the bytes with the methods of
//! [`Session`](crate::Session).
//!
//! # States
//!
//! A name in brackets is the [`CloseReason`](crate::CloseReason) of [`Event::Closed`].
//!
//! ```text
//!        │ new(), or reconnect() in any state: queues CONNECT
//!        ▼
//! ┌───────────────┐
//! │  Connecting   ├── connect_timeout [TimedOut] ─────────────────┐
//! └──────┬────────┘                                               │
//!        │ CONNECTED arrives: Event::Connected                    │
//!        ▼                                                        │
//! ┌───────────────┐                                               │
//! │   Connected   ├── heart-beat timeout [PeerSilent] ────────────┤
//! └──────┬────────┘                                               │
//!        │ disconnect(): queues DISCONNECT                        │
//!        ▼                                                        │
//! ┌───────────────┐                                               │
//! │ Disconnecting ├── heart-beat timeout [PeerSilent] ────────────┤
//! │               ├── either disconnect timeout [TimedOut] ───────┤
//! └──────┬────────┘                                               │
//!        │ its RECEIPT, or EOF after it is written [Disconnected] │
//!        ▼                                                        │
//! ┌───────────────┐                                               │
//! │    Closed     │◀──────────────────────────────────────────────┤
//! └───────────────┘                                               │
//!                     from any open state:                        │
//!                     ERROR arrives¹ [Error] ─────────────────────┤
//!                     invalid or unexpected input [Protocol] ─────┤
//!                     any other EOF [Eof] ────────────────────────┤
//!                     the transport fails [Lost] ─────────────────┘
//! ```
//!
//! | state | calls that it accepts | timers that run |
//! |---|---|---|
//! | Connecting | `reconnect`, `unsubscribe`² | `connect_timeout` |
//! | Connected | `send`, `subscribe`, `unsubscribe`, `ack`, `nack`, `begin`, `begin_with`, `commit`, `abort`, `send_frame`, `send_heart_beat`, `disconnect`, `disconnect_with`, `reconnect` | outgoing heart-beat, heart-beat timeout, `receipt_timeout` |
//! | Disconnecting | `reconnect` | `disconnect_timeout`, `max_disconnect_timeout`, heart-beat timeout, `receipt_timeout` |
//! | Closed | `reconnect` | `close_timeout` |
//!
//! ¹ Except for [a side effect of UNSUBSCRIBE](Notice::SubscriptionNotFound).
//!
//! ² Only after `reconnect`, to [prevent a resubscription](Client::unsubscribe).
//!
//! In other states these calls fail with [`NotConnected`](crate::RequestError::NotConnected), or
//! with [`Ended`](crate::RequestError::Ended) once the session is closed or a write has failed.
//! Messages and receipts arrive while connected or disconnecting. EOF in the middle of a frame is
//! invalid input.
//!
//! The timeouts are in [`Limits`](crate::Limits). Heart-beats and
//! [`receipt_timeout`](ClientConfig::receipt_timeout) are off by default, and the latter does not
//! end the session. `close_timeout` also starts in any state when one direction of the transport
//! ends. If it expires, the transport counts as failed.
//!
//! # Example
//!
//! ```
//! use core::time::Duration;
//! use stomp_proto::client::{AckMode, AckRequest, Event, SendRequest, SubscribeRequest};
//! use stomp_proto::{Client, ClientConfig, RequestError};
//! # fn main() -> Result<(), RequestError> {
//! let now = Duration::ZERO;
//! let mut client = Client::new(ClientConfig::new("broker").login("alice").passcode("hush"), now)?;
//! # let mut answers = [
//! #     "CONNECTED\nversion:1.2\n\n\0",
//! #     "MESSAGE\nsubscription:1\nmessage-id:m\nack:a\ndestination:/queue/a\n\nhi\0",
//! #     "RECEIPT\nreceipt-id:1\n\n\0",
//! #     "RECEIPT\nreceipt-id:2\n\n\0",
//! #     "RECEIPT\nreceipt-id:3\n\n\0",
//! # ].into_iter();
//! # let mut read = |client: &mut Client<_>| client.receive(answers.next().unwrap_or("").as_bytes());
//! let mut is_acknowledged = false;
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
//!                     let receipt = client.next_receipt();
//!                     client.ack(AckRequest::new(&token).receipt(receipt))?;
//!                     is_acknowledged = true;
//!                 }
//!             }
//!             // DISCONNECT does not wait for earlier receipts, so it follows the last one.
//!             Event::Receipt(_) if is_acknowledged && client.unconfirmed().next().is_none() => {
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

#[expect(clippy::module_inception, reason = "the file is named after its type")]
mod client;
mod config;
mod deadlines;
mod event;
mod handshake;
mod headers;
mod incoming;
mod notice;
mod outgoing;
mod pending;
mod receipts;
mod request;
mod resubscriptions;
mod settlement;
mod state;
mod subscriptions;
mod transactions;
mod validation;

pub use client::Client;
pub use config::{ClientConfig, ConnectCommand, Deviation, Leniency, VersionMismatch};
pub use event::{Connected, Event, Message};
pub use notice::Notice;
pub use receipts::{Sent, Unconfirmed};
pub use request::{DisconnectRequest, SendRequest, SubscribeRequest, UnsubscribeRequest};
pub use settlement::{AckRequest, AckToken, BeginTransaction, EndTransaction, Transaction};
pub use subscriptions::SubscriptionHandle;

pub use crate::frame::AckMode;
pub use crate::session::{ReceiptId, Tolerance};
