//! The behaviour of each dialect and each destination scheme, as a client sees it.

mod defaults;
mod kubemq;
mod original;
mod pairs;
