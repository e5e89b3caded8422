//! The errors of decoding and encoding.

use core::fmt;

use crate::frame::{Command, SharedStr, name};
use crate::version::Version;

/// The peer broke the protocol or a limit. Nothing more can be decoded: every later call returns the same
/// error.
///
/// `Display` says what is wrong and where: `header line 3 (destination) is not UTF-8 at byte 41 (stream
/// offset 512)`. Of what the peer wrote it shows only header names that the protocol texts define.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecodeError {
    /// What is wrong.
    pub kind: DecodeErrorKind,
    /// The offset in the stream of the wrong byte, header line or value: the number of bytes before it.
    pub offset: u64,
    /// The position of the same byte in its frame.
    pub position: Position,
}

/// What is wrong with bytes from a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DecodeErrorKind {
    /// The frame starts with none of the commands. The peer may speak another protocol.
    UnknownCommand,
    /// A header line without a colon.
    MissingColon,
    /// A header line that starts with its colon.
    EmptyName,
    /// A backslash that starts no escape that the version defines.
    InvalidEscape,
    /// A header line that is not UTF-8.
    NotUtf8,
    /// On 1.2, a CR in a header line that does not belong to its line end.
    StrayCarriageReturn,
    /// A NUL before the blank line that ends the head.
    NulInHead,
    /// A head longer than allowed.
    HeadTooLong {
        /// The maximum in bytes.
        limit: usize,
    },
    /// More header lines than allowed.
    TooManyHeaders {
        /// The maximum.
        limit: usize,
    },
    /// A `content-length` that is not a plain decimal number.
    InvalidContentLength,
    /// A `content-length` that is not the same number as one before it.
    ConflictingContentLength,
    /// A body longer than allowed. Reported as soon as its `content-length` is known.
    BodyTooLong {
        /// The maximum in bytes.
        limit: usize,
    },
    /// The body of `content-length` bytes is not followed by a NUL.
    MissingNul,
    /// A body on a frame that must not have one.
    UnexpectedBody,
    /// More line ends than allowed before the version is known.
    TooManyEols {
        /// The maximum.
        limit: usize,
    },
    /// The stream ended inside a frame.
    Truncated,
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, offset, position } = *self;
        let (Position::CommandLine { byte }
        | Position::HeaderLine { byte, .. }
        | Position::Body { byte }) = position;
        match (kind, position) {
            (DecodeErrorKind::UnknownCommand, _) => {
                write!(f, "unknown command at byte {byte} of its line")
            }
            (DecodeErrorKind::MissingColon, _) => write!(f, "{position} has no colon"),
            (DecodeErrorKind::EmptyName, _) => {
                write!(f, "{position} has no name before its colon")
            }
            (DecodeErrorKind::InvalidEscape, _) => {
                write!(f, "{position} has an undefined escape at byte {byte}")
            }
            (DecodeErrorKind::NotUtf8, _) => write!(f, "{position} is not UTF-8 at byte {byte}"),
            (DecodeErrorKind::StrayCarriageReturn, _) => {
                write!(f, "{position} has a carriage return at byte {byte} that ends no line")
            }
            (DecodeErrorKind::NulInHead, _) => {
                write!(f, "{position} has a NUL at byte {byte}, before the end of the head")
            }
            (DecodeErrorKind::HeadTooLong { limit }, _) => {
                write!(f, "head exceeds {limit} bytes in {position}")
            }
            (DecodeErrorKind::InvalidContentLength, _) => {
                write!(f, "{position} is not a plain decimal number")
            }
            (DecodeErrorKind::ConflictingContentLength, _) => {
                write!(f, "{position} is not the same number as one before it")
            }
            (DecodeErrorKind::BodyTooLong { limit }, Position::HeaderLine { .. }) => {
                write!(f, "body exceeds {limit} bytes by {position}")
            }
            (DecodeErrorKind::MissingNul, _) => {
                let len = byte.saturating_sub(1);
                write!(f, "no NUL behind the {len} bytes of body that content-length counts")
            }
            (DecodeErrorKind::Truncated, _) => {
                write!(f, "stream ended inside a frame, before byte {byte} of its {position}")
            }
            (
                DecodeErrorKind::TooManyHeaders { .. }
                | DecodeErrorKind::BodyTooLong { .. }
                | DecodeErrorKind::UnexpectedBody
                | DecodeErrorKind::TooManyEols { .. },
                _,
            ) => kind.fmt(f),
        }?;
        write!(f, " (stream offset {offset})")
    }
}

impl core::error::Error for DecodeError {}

impl fmt::Display for DecodeErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownCommand => f.write_str("unknown command"),
            Self::MissingColon => f.write_str("header line without a colon"),
            Self::EmptyName => f.write_str("header line without a name"),
            Self::InvalidEscape => f.write_str("undefined escape in a header"),
            Self::NotUtf8 => f.write_str("header line is not UTF-8"),
            Self::StrayCarriageReturn => f.write_str("carriage return inside a line"),
            Self::NulInHead => f.write_str("NUL before the end of the head"),
            Self::HeadTooLong { limit } => write!(f, "head exceeds {limit} bytes"),
            Self::TooManyHeaders { limit } => write!(f, "more than {limit} header lines"),
            Self::InvalidContentLength => f.write_str("invalid content-length"),
            Self::ConflictingContentLength => f.write_str("conflicting content-length"),
            Self::BodyTooLong { limit } => write!(f, "body exceeds {limit} bytes"),
            Self::MissingNul => f.write_str("no NUL behind the body"),
            Self::UnexpectedBody => f.write_str("body on a frame that must not have one"),
            Self::TooManyEols { limit } => {
                write!(f, "more than {limit} line ends before the handshake")
            }
            Self::Truncated => f.write_str("stream ended inside a frame"),
        }
    }
}

/// An error in one frame, before its offset in the stream is known.
#[derive(Clone, Copy, Debug)]
pub(super) struct FrameError {
    pub(super) kind: DecodeErrorKind,
    /// Relative to the start of the frame.
    pub(super) at: usize,
}

impl FrameError {
    pub(super) fn new(kind: DecodeErrorKind, at: usize) -> Self {
        Self { kind, at }
    }
}

/// A frame cannot be encoded. Nothing was written.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EncodeError {
    /// A header contains a byte that the version cannot carry.
    Unrepresentable {
        /// The name of the header.
        name: SharedStr,
        /// The command of the frame. CONNECT, STOMP and CONNECTED have no escapes.
        command: Command,
        /// The version.
        version: Version,
    },
    /// A header has an empty name.
    EmptyName,
    /// A `content-length` that is not the length of the body.
    ContentLengthMismatch {
        /// The length of the body in bytes.
        body_len: usize,
    },
    /// The body contains a NUL, but [`ContentLength::Omit`](super::ContentLength::Omit) was given.
    NulWithoutContentLength,
    /// A body on a frame that must not have one.
    UnexpectedBody {
        /// The command of the frame.
        command: Command,
    },
    /// The head is longer than this crate supports.
    HeadTooLong {
        /// The maximum in bytes.
        limit: usize,
    },
    /// The frame does not fit into a [`Buffer`](super::Buffer) of a fixed size.
    BufferTooSmall {
        /// The bytes of the frame.
        needed: usize,
        /// The bytes that are free.
        available: usize,
    },
}

impl fmt::Display for EncodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unrepresentable { name, command, version } => {
                write!(f, "header {name:?} of {command} cannot be written on STOMP {version}")
            }
            Self::EmptyName => f.write_str("header without a name"),
            Self::ContentLengthMismatch { body_len } => {
                write!(f, "content-length is not the {body_len} bytes of the body")
            }
            Self::NulWithoutContentLength => {
                f.write_str("body holds a NUL and needs a content-length")
            }
            Self::BufferTooSmall { needed, available } => {
                write!(f, "frame of {needed} bytes does not fit into {available} free bytes")
            }
            Self::UnexpectedBody { command } => write!(f, "body on {command}"),
            Self::HeadTooLong { limit } => write!(f, "head exceeds {limit} bytes"),
        }
    }
}

impl core::error::Error for EncodeError {}

/// The position of a byte in its frame. Lines and bytes are counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Position {
    /// In the command line, or in a line end between two frames.
    CommandLine {
        /// The number of the byte in the line.
        byte: usize,
    },
    /// In a header line, or in the blank line that ends the head.
    HeaderLine {
        /// The number of the line: 1 is the line after the command line.
        line: usize,
        /// The name of the header, if it is one of [`name`](crate::frame::name). Other names are left out:
        /// they could be a part of a passcode that contains a line end.
        name: Option<&'static str>,
        /// The number of the byte in the line.
        byte: usize,
    },
    /// In the body.
    Body {
        /// The number of the byte in the body.
        byte: usize,
    },
}

impl Position {
    /// The position of the byte at `at` in the frame at the start of `buffer`.
    ///
    /// Lines are counted here, once there is an error, so that the decoder need not count them.
    #[cold]
    #[inline(never)]
    pub(super) fn locate(buffer: &[u8], at: usize) -> Self {
        let (mut line, mut start) = (0, 0);
        let before = buffer.get(..at).unwrap_or(buffer);
        for line_feed in memchr::memchr_iter(b'\n', before) {
            let ended = buffer.get(start..line_feed).unwrap_or_default();
            start = line_feed.saturating_add(1);
            if matches!(ended, [] | [b'\r']) {
                return Self::Body { byte: byte_number(start, at) };
            }
            line += 1;
        }
        let byte = byte_number(start, at);
        match line {
            0 => Self::CommandLine { byte },
            _ => Self::HeaderLine { line, name: known_name(before, start), byte },
        }
    }
}

/// The number of the byte at `at` in the part that starts at `start`.
fn byte_number(start: usize, at: usize) -> usize {
    at.saturating_sub(start).saturating_add(1)
}

/// The name of the header line at `start`, if the protocol texts define it. It has to lie before the wrong
/// byte, because the bytes after it may not be received yet.
fn known_name(before: &[u8], start: usize) -> Option<&'static str> {
    let line = before.get(start..)?;
    name::DEFINED.into_iter().find(|name| {
        line.strip_prefix(name.as_bytes()).is_some_and(|after| after.starts_with(b":"))
    })
}

impl fmt::Display for Position {
    /// Writes the part of the frame without the byte: `header line 3 (destination)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CommandLine { .. } => f.write_str("command line"),
            Self::HeaderLine { line, name: Some(name), .. } => {
                write!(f, "header line {line} ({name})")
            }
            Self::HeaderLine { line, name: None, .. } => write!(f, "header line {line}"),
            Self::Body { .. } => f.write_str("body"),
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn header(line: usize, name: Option<&'static str>, byte: usize) -> Position {
        Position::HeaderLine { line, name, byte }
    }

    #[test]
    fn a_byte_is_in_the_command_line_a_header_line_or_the_body() {
        let frame = b"SEND\r\ndestination:/q\r\nmine:x\n\r\nab\n\ncd";
        for (at, position) in [
            (0, Position::CommandLine { byte: 1 }),
            (5, Position::CommandLine { byte: 6 }),
            (6, header(1, None, 1)),
            (17, header(1, None, 12)),
            (18, header(1, Some("destination"), 13)),
            (21, header(1, Some("destination"), 16)),
            (22, header(2, None, 1)),
            (28, header(2, None, 7)),
            (29, header(3, None, 1)),
            (31, Position::Body { byte: 1 }),
            (35, Position::Body { byte: 5 }),
            (99, Position::Body { byte: 69 }),
        ] {
            assert_eq!(Position::locate(frame, at), position, "{at}");
        }
    }

    #[test]
    fn a_line_end_between_frames_is_no_blank_line() {
        assert_eq!(Position::locate(b"\rX", 1), Position::CommandLine { byte: 2 });
        assert_eq!(Position::locate(b"\n", 0), Position::CommandLine { byte: 1 });
        assert_eq!(Position::locate(b"", 0), Position::CommandLine { byte: 1 });
    }

    #[test]
    fn only_a_name_of_the_protocol_texts_is_shown() {
        for (line, name) in [
            ("passcode:x", Some("passcode")),
            ("ack:x", Some("ack")),
            ("passcode :x", None),
            ("passcod", None),
            ("id", None),
            ("hush:x", None),
        ] {
            let frame = alloc::format!("SEND\n{line}");
            let position = header(1, name, line.len() + 1);
            assert_eq!(Position::locate(frame.as_bytes(), frame.len()), position, "{line}");
        }
    }
}
