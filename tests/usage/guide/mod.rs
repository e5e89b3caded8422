//! Runs the programs of the guide through every way that a connection ends.

mod endings;
mod finish;
mod late_ack;
#[cfg(feature = "std")]
mod requests;
mod sensor;
mod short_server;
mod transaction;
