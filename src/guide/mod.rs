//! A guide with complete, tested programs.
//!
//! | topic | page |
//! |---|---|
//! | running a session on a socket: blocking, TLS, tokio, smol, WebAssembly | [`loops`] |
//! | a WebSocket server on axum, and a WebSocket client | [`websocket`] |
//! | sending from other threads or tasks | [`threads`] |
//! | a client that sends, subscribes, acknowledges and reconnects | [`client`] |
//! | a library of your own, with a `Stream`, a `Sink` and its callers' ids | [`library`] |
//! | a broker | [`broker`] |
//! | a broker whose store answers asynchronously | [`store`] |
//! | a gateway between clients and a broker | [`gateway`] |
//! | small devices without `std` | [`embedded`] |
//! | an async client without `std`, for embassy | [`embassy`] |
//! | handling errors | [`errors`] |
//! | what real servers do that you would not expect | [`pitfalls`] |
//! | testing your own code | [`testing`](crate::testing) |
//!
//! Each page can be read on its own. The `client`, `broker` and `embedded` pages pass bytes in and
//! out by hand, so that you can see what is on the wire.

// The tests of examples/programs check that each page shows the programs that the tests run.

#[cfg(any(doc, doctest))]
#[doc = include_str!("client.md")]
pub mod client {}

#[cfg(any(doc, doctest))]
#[doc = include_str!("broker.md")]
pub mod broker {}

#[cfg(any(doc, doctest))]
#[doc = include_str!("embedded.md")]
pub mod embedded {}

// The programs of these pages need a peer and other crates, so they are not doc tests.
#[cfg(all(doc, not(doctest)))]
#[doc = include_str!("loops.md")]
pub mod loops {}

#[cfg(all(doc, not(doctest)))]
#[doc = include_str!("websocket.md")]
pub mod websocket {}

#[cfg(all(doc, not(doctest)))]
#[doc = include_str!("threads.md")]
pub mod threads {}

#[cfg(all(doc, not(doctest)))]
#[doc = include_str!("store.md")]
pub mod store {}

#[cfg(all(doc, not(doctest)))]
#[doc = include_str!("gateway.md")]
pub mod gateway {}

#[cfg(all(doc, not(doctest)))]
#[doc = include_str!("embassy.md")]
pub mod embassy {}

#[cfg(all(doc, not(doctest)))]
#[doc = include_str!("library.md")]
pub mod library {}

#[cfg(any(doc, doctest))]
#[doc = include_str!("errors.md")]
pub mod errors {}

// stomp-tokio shows this page too, so it must exist when this crate is a dependency. For the same
// reason it has no links to items.
#[doc = include_str!("pitfalls.md")]
pub mod pitfalls {}
