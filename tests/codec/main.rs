//! The codec: vectors, properties, its errors, and a test for each known fault of other software.

#![cfg(test)]

mod content_length;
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
