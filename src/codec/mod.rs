//! Decoding bytes to frames and encoding frames to bytes, under the rules of each version.
//!
//! Decoding guarantees:
//!
//! * The items, and the error with its offset, do not depend on how the bytes are split into reads.
//! * The cost is linear in the number of bytes, even for reads of single bytes.
//! * Memory grows only as bytes arrive. At most one frame within the [`Limits`] and one read are buffered; the
//!   capacity of the buffer may be up to four times that.
//! * No input panics.
//! * All items before an error are returned first. After an error every call returns the same error.
//!
//! [`encode`] writes a frame that exists. [`FrameWriter`] writes one from its parts, into any [`Buffer`].
//!
//! Encoding guarantees: if the version cannot carry a frame, the error names the header and nothing is written.
//! `content-length` is always correct.

mod config;
mod decoder;
mod encoder;
mod error;
mod head;
mod limits;
mod scanner;
mod special_bytes;

pub use config::{DecoderConfig, MalformedHeader};
pub use decoder::{Decoder, Item};
pub use encoder::{Buffer, ContentLength, FrameWriter, SliceBuffer, encode};
pub(crate) use encoder::{HeadWriter, put_decimal, write_head};
pub use error::{DecodeError, DecodeErrorKind, EncodeError, Position};
pub use limits::Limits;
pub(crate) use scanner::{DecodingFailed, Layout};
pub use scanner::{Scanner, Step};
