//! Tests of `Server` on its own, with scripted input and a virtual clock. They check each byte that it writes.

#![cfg(test)]

mod acknowledgements;
mod blank_bodies;
mod clock;
mod committed_frames;
mod counts;
mod deliveries;
mod dialects;
mod earlier_sessions;
mod errors;
mod foreign;
mod heart_beats;
mod known_pitfalls;
mod late_acknowledgements;
mod late_drivers;
mod limits;
mod missing_ids;
mod negotiation;
mod open_subscription;
mod other_sessions;
mod paused_events;
mod prelude;
mod receipts;
mod shutdown;
mod spec_deviations;
mod states;
mod subscriptions;
mod timeouts;
mod transactions;
