//! The checks of each fuzz target. `tests/conformance/corpus.rs` builds this folder too.

pub mod builder;
pub mod client;
pub mod decode;
pub mod destination;
pub mod forward;
pub mod pair;
pub mod relay;
pub mod round_trip;
pub mod server;
pub mod splits;
pub mod timeouts;
pub mod websocket;

mod network;
mod rules;
mod writer;
