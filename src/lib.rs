//! A sans-IO implementation of STOMP 1.0, 1.1 and 1.2, for clients and servers.
//!
//! The crate handles framing, version negotiation, heart-beats, receipts, acknowledgements and
//! transactions. Its state machines use no socket, clock or thread, so they run on any runtime,
//! in WebAssembly and without `std`.
//!
//! **New to STOMP or to sans-IO libraries? Start with the [tutorial](guide).**
//!
//! If you want an async client that connects and reconnects by itself, use
//! [`stomp-tokio`](https://docs.rs/stomp-tokio), which is built on this crate.
//!
//! # Example
//!
//! This client sends one message to the broker at `address`, such as `"localhost:61613"`, and
//! disconnects once the broker has confirmed it.
//!
//! ```
//! # #[cfg(feature = "std")] {
//! use std::net::TcpStream;
//! use std::time::Instant;
//!
//! use stomp_proto::blocking::Driver;
//! use stomp_proto::client::{Event, SendRequest};
//! use stomp_proto::{Client, ClientConfig, CloseReason};
//! # use stomp_proto::server::{self, ConnectResponse, Server, ServerConfig};
//! # let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
//! # let address = listener.local_addr()?;
//! # std::thread::spawn(move || {
//! #     let server = Server::<_, ()>::new(ServerConfig::new(), Instant::now());
//! #     let mut driver = Driver::new(server, listener.accept().unwrap().0).unwrap();
//! #     while let Some(event) = driver.next_event() {
//! #         match event {
//! #             server::Event::Connect { responder, .. } => {
//! #                 driver.session().accept(responder, &ConnectResponse::new("s")).unwrap()
//! #             }
//! #             server::Event::Send { responder, .. }
//! #             | server::Event::Disconnect { responder, .. } => driver.session().confirm(responder),
//! #             server::Event::Subscribe { responder, .. }
//! #             | server::Event::Unsubscribe { responder, .. }
//! #             | server::Event::Ack { responder, .. }
//! #             | server::Event::Nack { responder, .. }
//! #             | server::Event::Commit { responder, .. } => {
//! #                 driver.session().fail(responder, &server::ErrorResponse::new("not supported"))
//! #             }
//! #             server::Event::Releasable { .. } | server::Event::Closed { .. } => {}
//! #         }
//! #     }
//! # });
//!
//! let socket = TcpStream::connect(address)?;
//! let mut driver = Driver::new(Client::new(ClientConfig::new("/"), Instant::now())?, socket)?;
//! while let Some(event) = driver.next_event() {
//!     match event {
//!         Event::Connected(_) => {
//!             let receipt = driver.session().next_receipt();
//!             driver.session().send(&SendRequest::new("/queue/a").body("hello").receipt(receipt))?;
//!         }
//!         Event::Receipt(_) => driver.session().disconnect(Instant::now())?,
//!         Event::Closed(reason) => assert_eq!(reason, CloseReason::Disconnected),
//!         _ => {}
//!     }
//! }
//! # }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The guide also covers [clients](guide::client), [servers](guide::server), and
//! [drivers and embedding](guide::drivers). If a server does something unexpected, look up the symptom
//! in [Real brokers](guide::brokers).
//!
//! # Overview
//!
//! * [`Client`] and [`Server`] are the two ends of a connection. Both implement [`Session`].
//! * A driver connects a session to the network: [`blocking::Driver`] for threads,
//!   `stomp_tokio::Driver` for tokio, and [`driver::Driver`] for any other runtime.
//! * [`Frame`] is a command with headers and a body. [`codec`] decodes and encodes frames without
//!   a session.
//!
//! ```text
//!  network                  session                    application
//!
//!   bytes ──▶ inbox  ──▶ ┌─────────┐ ──▶ poll_event() ──▶ Event
//!                        │  state  │
//!   bytes ◀── outbox ◀── └─────────┘ ◀── send(), ack(), deliver(), confirm(), …
//!                             │
//!                        poll_io(now): whether to read or write, and the next deadline
//! ```
//!
//! A request only queues a frame. Nothing is sent until a driver writes and flushes the outbox.
//!
//! **A known broker gets headers that you did not set**, so that it keeps your messages. For RabbitMQ,
//! ActiveMQ Classic, Artemis and stomp-broker, the client adds `persistent:true` to SEND. Artemis also
//! gets the headers that make `/queue/…` a queue, and heart-beats. [`BrokerKind`](client::BrokerKind)
//! lists the additions, and explains how to turn them off.
//!
//! # Guarantees
//!
//! * No input and no order of calls causes a panic.
//! * The error type shows who is at fault. A [`ProtocolError`] is caused by the peer and ends the
//!   session. A [`UsageError`] is caused by the caller and changes nothing. [`RequestError`]
//!   distinguishes it from a full outbox and an ended session.
//! * Frames that arrived before an error are still delivered. `Closed` is the last event, and
//!   occurs exactly once.
//! * Memory is bounded by [`Limits`]. If you stop polling events, the driver stops reading.
//!
//! The crate does not open connections, implement TLS or WebSocket, or store messages.
//!
//! # Features
//!
//! | feature | effect |
//! |---|---|
//! | `std` (default) | Adds the `blocking` and `driver` modules, vectored writes, and run-time CPU detection for finding the end of a body and for checking its UTF-8, the latter with the `simdutf8` crate. Without it the crate needs only `core` and `alloc`. |
//! | `simd` | Scans headers 16 bytes at a time instead of 8, using the `wide` crate. See `docs/performance.md` in the repository for the effect. |
//! | `portable-atomic` | Supports targets without compare-and-swap, such as `thumbv6m-none-eabi`. See the [guide](guide::drivers#without-std). |

#![no_std]
#![forbid(unsafe_code)]
#![warn(clippy::std_instead_of_alloc, clippy::std_instead_of_core)]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;
#[cfg(feature = "std")]
extern crate std;

#[cfg(feature = "std")]
pub mod blocking;
pub mod client;
pub mod codec;
pub mod destination;
#[cfg(feature = "std")]
pub mod driver;
pub mod frame;
// The guide contains only documentation.
pub mod guide;
pub mod server;
mod session;
pub mod testing;
mod version;
pub mod websocket;

/// The `bytes` crate, whose [`Buf`](bytes::Buf) and [`Bytes`](bytes::Bytes) appear in this API.
pub use bytes;
#[doc(inline)]
pub use client::{Client, ClientConfig};
#[doc(inline)]
pub use codec::{Limits, MalformedHeader};
#[doc(inline)]
pub use frame::{AckMode, Command, Frame, FrameRef, Headers, Role, SharedStr};
#[doc(inline)]
pub use server::{Server, ServerConfig};
pub use session::{
    CloseReason, ForeignProtocol, FramePiece, HeartBeat, HeartBeatIntervals, HeartBeatPolicy,
    HeartBeatTiming, Instant, Io, LimitExceeded, LimitKind, Outbox, OutgoingFrame,
    ParseHeartBeatError, ProtocolError, Refused, RequestError, Session, Stats, UsageError,
};
pub use version::{EmptyAcceptVersion, ParseVersionError, Version, VersionSet};
