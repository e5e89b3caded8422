//! Runs the programs of the guide through every way that a connection ends.

mod endings;
mod finish;
mod prefetch;
#[expect(
    clippy::std_instead_of_alloc,
    clippy::match_same_arms,
    reason = "the guide's program uses `std`, and is ordered for explanation"
)]
mod queues;
mod sensor;
mod short_server;
mod transaction;
mod worker;
