//! The crate as applications see it: its public types, the programs of the guide, and the `inspect`
//! example. The examples that open sockets are tested in `tests/sockets`.

#![cfg(test)]

extern crate alloc;

mod api;
mod guide;
mod inspect_example;
