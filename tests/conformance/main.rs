//! Checks the crate against data: scripted sessions, destination vectors, the recorded traffic of
//! real clients and brokers, and the inputs that the fuzzers have found.

#![cfg(test)]

extern crate alloc;

// Public, because the fuzz targets that it includes are.
pub mod corpus;
mod destinations;
mod replay;
mod transcripts;
