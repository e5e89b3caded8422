//! What each dialect and each scheme does, seen from a client.

mod defaults;
mod kubemq;
mod original;
mod pairs;
