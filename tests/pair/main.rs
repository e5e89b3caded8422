//! Stories about both ends of a session: a client and a server on a virtual clock, with an
//! application behind each and a network in between.

#![expect(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "the helpers are part of the tests: what they do not expect fails the test"
)]

extern crate alloc;

mod back_pressure;
mod cut_off;
mod heart_beats;
mod model;
mod relaying;
mod session;
