//! Checks exact allocation counts and retained memory.

#![cfg(test)]

mod codec;
#[path = "../../benches/corpus/mod.rs"]
#[expect(dead_code, reason = "only the benchmarks use the rest")]
mod corpus;
mod counting;
mod retention;
mod sensor;
mod server_tables;
mod sessions;
mod subscriptions;
mod transactions;
mod worst_case;
