//! Runs the programs of the guide through every way that a connection ends.

#[expect(
    clippy::std_instead_of_alloc,
    clippy::match_same_arms,
    reason = "the guide is a program on `std`, in the order in which it explains"
)]
mod queues;
mod sensor;
mod worker;
