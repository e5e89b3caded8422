//! Frames: owned over shared bytes, borrowed over a buffer of the caller, or built from parts.
//!
//! The decoder has made every check that can fail, so reading a frame cannot fail. Nothing is copied or
//! unescaped before it is read.

mod command;
#[expect(clippy::module_inception, reason = "the file is named after its type")]
mod frame;
mod headers;
pub mod name;
mod shared_str;
pub(crate) mod text;

pub use command::{AckMode, Command, Role};
pub(crate) use frame::frame_access;
pub use frame::{Frame, FrameBuilder, FrameRef};
pub use headers::{Header, Headers};
pub(crate) use headers::{HeaderEncoding, MAX_HEAD_LEN, Span};
pub use shared_str::SharedStr;
