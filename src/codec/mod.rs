//! Frame decoding and encoding for STOMP 1.0, 1.1 and 1.2.
//!
//! A proxy or a log reader may need only the frames, and so may a client that must continue after an
//! ERROR. Negotiation, heart-beats and timeouts are then your job.
//!
//! In this module, the *head* of a frame is everything before its body: the command line, the header
//! lines and the empty line.
//!
//! # Decoding
//!
//! Push the bytes that you read into a [`Decoder`], and take items until it returns `None`. It needs
//! the version to know [the escapes](crate::guide::protocol#header-escapes), so set that as soon as
//! you have CONNECTED. Until then it accepts only the small frames of a handshake.
//!
//! ```
//! use stomp_proto::Limits;
//! use stomp_proto::codec::{Decoder, DecoderConfig, Item, MalformedHeader};
//!
//! // The default configuration suits a server.
//! let malformed_header = MalformedHeader::Keep;
//! let mut decoder = Decoder::new(DecoderConfig { limits: Limits::CLIENT, malformed_header });
//! decoder.push(b"CONNECTED\nversion:1.1\n\n\0\nMESSAGE\ntime:12\\c30\n\nhel");
//! let Some(Item::Frame(connected)) = decoder.next_item()? else { panic!() };
//! decoder.set_version(connected.header("version").as_deref().unwrap_or("1.0").parse()?);
//!
//! // A line ending between frames is a heart-beat.
//! assert_eq!(decoder.next_item()?, Some(Item::Eol));
//! assert_eq!(decoder.next_item()?, None);
//!
//! decoder.push(b"lo\0");
//! let Some(Item::Frame(message)) = decoder.next_item()? else { panic!() };
//! assert_eq!(message.header("time").as_deref(), Some("12:30"));
//! for header in message.headers() {
//!     println!("{}: {}", header.name(), header.value());
//! }
//! // This fails if the stream has ended inside a frame.
//! decoder.finish()?;
//! # Ok::<(), Box<dyn core::error::Error>>(())
//! ```
//!
//! To borrow frames from a buffer of your own, use a [`Scanner`].
//!
//! Decoding takes linear time and never panics. The items, and an error's offset, do not depend on
//! how the bytes are split into reads. At most one frame within the [`Limits`] and one read are
//! buffered, in a buffer of up to four times that size.
//!
//! # Encoding
//!
//! Build a [`Frame`](crate::Frame) from plain text, and [`encode`] it for a version. [`FrameWriter`]
//! writes a command, headers and a body directly into any [`Buffer`].
//!
//! ```
//! use stomp_proto::bytes::BytesMut;
//! use stomp_proto::codec::{ContentLength, encode};
//! use stomp_proto::{Command, Frame, Version};
//!
//! let send = Frame::builder(Command::Send).header("destination", "/queue/a");
//! let frame = send.body("hello").build();
//! let mut output = BytesMut::new();
//! encode(frame.as_frame_ref(), Version::V1_2, ContentLength::Automatic, &mut output)?;
//! assert_eq!(output, "SEND\ndestination:/queue/a\ncontent-length:5\n\nhello\0");
//! # Ok::<(), stomp_proto::codec::EncodeError>(())
//! ```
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
pub(crate) use head_writer::{HeadWriter, append_escaped, is_fully_escaped, put_decimal};
pub use limits::Limits;
pub(crate) use scanner::{DecodingFailed, Layout};
pub use scanner::{Scanner, Step};
