//! The guide: programs that work, and what to do about errors.
//!
//! | you write | page |
//! |---|---|
//! | a client that sends, subscribes and acknowledges | [`client`] |
//! | a broker, or a gateway to one | [`broker`] |
//! | a client or server without `std`, in a loop that polls, with little memory | [`embedded`] |
//! | the loop between a session and a socket: blocking, tokio, WebSocket | [`loops`] |
//! | a program in which other threads or tasks send | [`threads`] |
//! | the code that handles errors | [`errors`] |
//! | tests of your own code | [`testing`](crate::testing) |
//!
//! Each page can be read alone, and tests run its code. The first three pages open no socket: bytes go in
//! and come out, so that you can see what is on the wire. [The loop](crate#the-loop) in the crate docs
//! moves these bytes over a blocking socket.

#[doc = include_str!("client/before.md")]
#[doc = "```"]
#[doc = include_str!("client/worker.rs")]
#[doc = include_str!("client/run.rs")]
#[doc = "```"]
#[doc = include_str!("client.md")]
pub mod client {}

#[doc = include_str!("broker/before.md")]
#[doc = "```"]
#[doc = include_str!("broker/queues.rs")]
#[doc = include_str!("broker/run.rs")]
#[doc = "```"]
#[doc = include_str!("broker.md")]
pub mod broker {}

#[doc = include_str!("embedded/before.md")]
#[doc = "```"]
#[doc = include_str!("embedded/sensor.rs")]
#[doc = include_str!("embedded/run.rs")]
#[doc = "```"]
#[doc = include_str!("embedded/after.md")]
pub mod embedded {}

#[doc = include_str!("loops.md")]
pub mod loops {}

#[doc = include_str!("threads.md")]
pub mod threads {}

#[doc = include_str!("errors.md")]
pub mod errors {}
