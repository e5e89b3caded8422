//! Replays the captures with their recorded reads and times. A recorded client drives a `Server`, and a
//! recorded broker drives a `Client`.
//!
//! `tests/README.md` says where the captures are from.

mod broker;
mod client;
mod drive;
mod events;
mod heart_beats;
#[path = "../../../examples/inspect/main.rs"]
#[expect(dead_code, reason = "only its decoding is used here")]
mod inspect;
mod prelude;
mod raw_errors;
pub(crate) mod recording;
mod server;
mod streams;
mod user;
