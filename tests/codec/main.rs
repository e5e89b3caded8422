//! Tests of the codec: vectors, properties, errors, and bugs that other STOMP software has had.

#![cfg(test)]

mod content_length;
mod editing;
mod embedding;
mod encoder;
mod errors;
mod escapes;
mod framing;
mod header_lines;
mod limits;
mod linear;
mod prelude;
mod properties;
mod streams;
mod vectors;
mod websocket;
mod writer;
