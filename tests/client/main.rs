//! Tests of the client's end of a session: an application that follows a script, a virtual clock, and
//! every byte that is received or written.

#![cfg(test)]

mod acknowledgements;
mod any_order;
mod browsing;
mod clock;
mod closing;
mod connecting;
mod foreign;
mod heart_beats;
mod in_memory;
mod leniencies;
mod limits;
mod messages;
mod notices;
mod nul_values;
mod prelude;
mod promises;
mod receipt_headers;
mod receipts;
mod reconnecting;
mod relaying;
mod requests;
mod states;
mod transactions;
