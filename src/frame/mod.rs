//! STOMP frames, and their commands and headers.
//!
//! A [`Frame`] owns its bytes, a [`FrameRef`] borrows them, and a [`FrameBuilder`] creates or edits
//! a frame. The decoder validates a frame up front, so its accessors cannot fail. Headers are
//! unescaped only when they are read.

mod builder;
mod command;
#[expect(clippy::module_inception, reason = "the file is named after its type")]
mod frame;
mod headers;
pub mod name;
pub(crate) mod search;
mod shared_str;
pub(crate) mod text;

pub use builder::FrameBuilder;
pub use command::{AckMode, Command, ParseAckModeError, ParseCommandError, Role};
pub(crate) use frame::frame_access;
pub use frame::{Frame, FrameRef};
pub use headers::{Header, HeaderIter, Headers};
pub(crate) use headers::{HeaderEncoding, MAX_HEAD_LEN, Span};
pub use shared_str::SharedStr;
