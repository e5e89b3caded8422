//! Stories about the server's end of a session: an application that follows a script, a virtual
//! clock, and every byte that goes in or comes out.

#![cfg(test)]

mod acknowledgements;
mod any_order;
mod blank_bodies;
mod clock;
mod counts;
mod deliveries;
mod dialects;
mod differences;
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
mod prelude;
mod receipts;
mod shutdown;
mod states;
mod subscriptions;
mod timeouts;
mod transactions;
