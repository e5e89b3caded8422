//! Counts allocations, exactly.

#![cfg(test)]

mod codec;
#[path = "../../benches/corpus/mod.rs"]
#[expect(dead_code, reason = "a frame that the benches encode is built there")]
mod corpus;
mod counting;
mod sensor;
mod server_tables;
mod sessions;
mod subscriptions;
