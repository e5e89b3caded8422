//! Tests of a client and a server together, on a simulated network and a virtual clock.

#![cfg(test)]

extern crate alloc;

mod back_pressure;
mod cut_off;
mod header_text;
mod heart_beats;
mod model;
mod prelude;
mod properties;
mod relaying;
mod session;
