//! Tests of the client's documented behaviour. They run on a paused clock and open no socket.

#![expect(clippy::unwrap_used, reason = "a test may panic where it sets things up")]

mod acknowledgements;
mod back_pressure;
mod batching;
mod connecting;
mod cumulative_acks;
mod dead_letters;
mod default_mode;
mod durable;
mod errors;
mod escaped_ids;
mod flushing;
mod forgetting;
mod forwarding;
mod held_acks;
mod logging_in;
mod logs;
mod outages;
mod peer;
mod profiles;
mod read_ahead;
mod read_ahead_transports;
mod recovery;
mod relay;
mod requests;
mod resending;
mod resubscribing;
mod retention;
mod safe_sends;
mod scheduling;
mod sending;
mod sources;
mod splitting;
mod spring_refusals;
mod subscriptions;
mod transactions;
mod transports;
mod undeliverable;
mod upgrade;
mod waking;
mod websocket;
mod websocket_close;
mod without_receipts;
mod worker;
