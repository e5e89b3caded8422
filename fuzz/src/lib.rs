//! The fuzz targets, as a library for the binaries in `fuzz_targets`.

extern crate alloc;

mod targets;

pub use targets::*;
