//! What a user expects of the client, one story a test. They run on a paused clock and open no socket.

#![expect(clippy::unwrap_used, reason = "a test may panic where it sets things up")]

mod acknowledgements;
mod back_pressure;
mod batching;
mod connecting;
mod logs;
mod outages;
mod peer;
mod requests;
mod sending;
mod subscriptions;
mod transactions;
mod transports;
