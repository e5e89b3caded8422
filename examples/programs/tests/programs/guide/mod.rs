//! Runs the clients of `examples/guide/parts` on real brokers, and counts what each broker holds afterwards.

mod connection;
mod finish;
mod transaction;
