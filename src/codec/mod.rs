//! Frame decoding and encoding for STOMP 1.0, 1.1 and 1.2.
//!
//! [`Decoder`] buffers its input and returns owned frames. [`Scanner`] works on a buffer that you
//! own. In this module, the *head* of a frame is everything before its body: the command line, the
//! header lines and the empty line. The [guide](crate::guide::codec) has examples.
//!
//! Decoding guarantees:
//!
//! * The items, and the error with its offset, do not depend on how the bytes are split into reads.
//! * The cost is linear in the number of bytes, even for reads of single bytes.
//! * Memory grows only as bytes arrive. At most one frame within the [`Limits`] and one read are
//!   buffered; the capacity of the buffer may be up to four times that.
//! * No input panics.
//! * All items before an error are returned first. After an error every call returns the same
//!   error.
//!
//! [`encode`] writes an existing frame. [`FrameWriter`] writes a command, headers and a body
//! directly into any [`Buffer`].
//!
//! If the version cannot represent a header, encoding fails with an error that names it, and writes
//! nothing. An encoded `content-length` always matches the body.

mod buffer;
mod command_line;
mod config;
mod decoder;
mod encoder;
mod error;
mod head;
mod head_writer;
mod limits;
mod scanner;
mod special_bytes;

pub use buffer::{Buffer, SliceBuffer};
pub use config::{DecoderConfig, MalformedHeader};
pub use decoder::{Decoder, Item};
pub(crate) use encoder::write_head;
pub use encoder::{ContentLength, FrameWriter, encode};
pub use error::{DecodeError, DecodeErrorKind, EncodeError, Position};
pub(crate) use head_writer::{HeadWriter, append_escaped, put_decimal};
pub use limits::Limits;
pub(crate) use scanner::{DecodingFailed, Layout};
pub use scanner::{Scanner, Step};
