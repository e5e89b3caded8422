//! Runs the clients of `src/guide` on real brokers, and counts what each broker holds afterwards.

mod connection;
mod finish;
mod transaction;
mod worker;
