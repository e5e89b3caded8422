//! Holds the guide's example [`publisher`], and runs the Rust examples in the manual as doc tests.

#[expect(clippy::missing_errors_doc, reason = "the module's documentation describes the errors")]
#[path = "../../guide/parts/publisher.rs"]
pub mod publisher;

#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
mod readme {}

#[cfg(doctest)]
#[doc = include_str!("../../../SECURITY.md")]
mod security {}
