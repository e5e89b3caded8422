//! Sans-IO STOMP 1.0, 1.1 and 1.2: the frame codec and the client and server sessions. They touch
//! no socket, clock, thread or random number.
//!
//! Bytes and requests go in; frames to write, events to act on and the next deadline come out. Any
//! runtime can drive it: an async one, blocking `std`, a WebSocket library, a test with a virtual
//! clock.
//!
//! ```text
//!    network                              session                               application
//!
//!   bytes ──▶ inbox ──▶ Decoder ──▶ Frame ──▶ state ──▶ poll_event() ──▶ Event
//!                                             │  subscriptions, receipts,   │
//!                                             │  deliveries, transactions   │ answers it with
//!                                             ▼                             ▼
//!   bytes ◀── outbox ◀──────── head writer ◀─┴──────────── send(), ack(), deliver(), confirm() …
//!             (a Buf)
//!                     poll_io(now) ──▶ read, write, until when; close our stream; finished
//! ```
//!
//! **The [guide]** leads from nothing to something that works, for the author of [a client](guide::client),
//! of [a broker](guide::broker), and [without `std`](guide::embedded).
//!
//! * [`Client`] and [`Server`] are the two ends. Both are driven through [`Session`].
//! * [`codec`]: bytes to frames ([`codec::Decoder`] with an inbox of its own, [`codec::Scanner`] over
//!   a buffer of yours) and back ([`codec::encode`]), under the rules of each version.
//! * [`frame`]: what a frame is, and how to read one or make one.
//! * [`websocket`]: the subprotocols `v10.stomp`, `v11.stomp` and `v12.stomp`.
//! * [`destination`]: destinations as RabbitMQ reads them, turned into what a broker does.
//! * `blocking`: the loop for a blocking TCP socket, ready to use, with the feature `std`.
//! * [`testing`]: a client and a server in memory with a virtual clock, for tests of your own code.
//!
//! # The loop
//!
//! A driver asks [`Session::poll_io`] what to do, and does it: whichever end it drives, and on whatever
//! runtime. Its answer is matched exhaustively, so that no end is forgotten. This one is for a blocking
//! socket; [`guide::loops`] has the same loop on tokio and over WebSocket.
//!
#![cfg_attr(feature = "std", doc = "```")]
#![cfg_attr(not(feature = "std"), doc = "```ignore")]
#![doc = include_str!("guide/drive.rs")]
//! ```
//!
//! # What holds
//!
//! * No input and no order of calls panics. Who erred is in the type: [`ProtocolError`] is the peer and
//!   ends the session, [`UsageError`] is the caller and changes nothing. A full outbox and an ended
//!   session are neither: [`RequestError`] tells all three apart.
//! * What was accepted before an error is delivered. `Closed` comes exactly once, and nothing after it.
//! * Not polling is back-pressure: soon [`Session::poll_io`] says not to read, and memory stays below
//!   [`codec::Limits`].
//!
//! # What it does not do
//!
//! Open sockets, speak TLS or WebSocket, reconnect by itself, queue messages, persist anything, or
//! choose names that must be unique beyond a connection.
//!
//! # Features
//!
//! | feature | what it adds |
//! |---|---|
//! | `std` (default) | The module `blocking`, `Outbox::write_to`, and `chunks_vectored` of an outbox; the search for the end of a body asks the CPU at run time what it can do. Without it the crate needs `core` and `alloc` only. |
//! | `simd` | Heads are looked at sixteen bytes at a time instead of eight, by way of the crate `wide`: a small frame that comes whole takes fewer instructions. `docs/performance.md` in the repository has the counts. Nothing else changes. |
//! | `portable-atomic` | Shared buffers on targets that have no compare-and-swap, such as `thumbv6m-none-eabi`: their counters come from the crate `portable-atomic`, which the embedder tells how. Of no use elsewhere. |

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
// Pages and nothing else; so it is not compiled.
#[cfg(any(doc, doctest))]
pub mod guide;
pub mod server;
mod session;
pub mod testing;
mod version;
pub mod websocket;

/// The crate of the buffers in this API: [`bytes::Buf`] for an [`Outbox`], [`bytes::Bytes`] for a body.
pub use bytes;
pub use client::{Client, ClientConfig};
pub use codec::{Limits, MalformedHeader};
pub use frame::{AckMode, Command, Frame, FrameRef, Headers, Role, SharedStr};
pub use server::{Server, ServerConfig};
pub use session::{
    CloseReason, ForeignProtocol, FramePiece, HeartBeat, HeartBeatIntervals, HeartBeatPolicy,
    HeartBeatTiming, Instant, Io, LimitExceeded, LimitKind, Outbox, OutgoingFrame, ProtocolError,
    Refused, RequestError, Session, Stats, UsageError,
};
pub use version::{EmptyAcceptVersion, ParseVersionError, Version, VersionSet};
