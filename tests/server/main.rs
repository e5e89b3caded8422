//! Stories about the server's end of a session: an application that follows a script, a virtual
//! clock, and every byte that goes in or comes out.

#![expect(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "the helpers are part of the tests: what they do not expect fails the test"
)]

extern crate alloc;

mod acknowledgements;
mod any_order;
mod clock;
mod counts;
mod deliveries;
mod dialects;
mod errors;
mod field_cases;
mod foreign;
mod heart_beats;
mod late_acknowledgements;
mod late_drivers;
mod limits;
mod negotiation;
mod opened;
mod other_sessions;
mod patience;
mod receipts;
mod shutdown;
mod states;
mod subscriptions;
mod transactions;
