//! Replays the captures through the sessions: what recorded clients sent drives a `Server`, what
//! recorded brokers sent drives a `Client`, read by read and at the recorded times.
//!
//! `tests/captures/README.md` says where the captures are from.

mod broker;
mod client;
mod drive;
mod events;
mod heart_beats;
#[path = "../../../examples/inspect/main.rs"]
#[expect(dead_code, reason = "what is above its decoding has tests of its own")]
mod inspect;
mod prelude;
mod raw_errors;
pub(crate) mod recording;
mod server;
mod streams;
mod user;
