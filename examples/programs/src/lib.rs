//! Holds the guide's example [`publisher`], and runs the Rust examples in the manual as doc tests.
//!
//! stomp-proto cannot include these pages itself, because most are not in its published package.

#[expect(clippy::missing_errors_doc, reason = "the guide describes the errors")]
pub mod publisher;

#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
mod readme {}

#[cfg(doctest)]
#[doc = include_str!("../../../src/README.md")]
mod packaged_readme {}

#[cfg(doctest)]
#[doc = include_str!("../../../SECURITY.md")]
mod security {}
