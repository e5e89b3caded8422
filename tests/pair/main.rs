//! Stories about both ends of a session: a client and a server on a virtual clock, with an
//! application behind each and a network in between.

#![cfg(test)]

extern crate alloc;

mod back_pressure;
mod cut_off;
mod heart_beats;
mod model;
mod prelude;
mod properties;
mod relaying;
mod session;
mod silence;
mod texts;
