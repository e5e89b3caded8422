//! Decoding and encoding errors.

use core::fmt;

use crate::frame::text::EscapeRules;
use crate::frame::{Command, SharedStr, name};
use crate::version::Version;

/// The error returned when incoming bytes are malformed or exceed a limit.
///
/// `Display` reports the problem and its location: `header line 3 (destination) is not UTF-8 at
/// byte 41 (stream offset 512)`. It is safe to log, because it repeats none of the input except
/// standard header names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecodeError {
    /// The reason that decoding failed.
    pub kind: DecodeErrorKind,
    /// The zero-based offset in the stream of the offending byte, header line or value.
    pub offset: u64,
    /// The location of the offending byte within its frame.
    pub position: Position,
}

/// The reason for a [`DecodeError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DecodeErrorKind {
    /// The frame does not start with a STOMP command. The peer may be using another protocol.
    UnknownCommand,
    /// A header line has no colon.
    MissingColon,
    /// A header line has no name before its colon.
    EmptyName,
    /// A header contains a backslash escape that the STOMP version does not define.
    InvalidEscape,
    /// A header line is not valid UTF-8.
    NotUtf8,
    /// A STOMP 1.2 header line contains a CR that is not part of its line ending.
    StrayCarriageReturn,
    /// A NUL byte appears before the empty line that ends the headers.
    NulInHead,
    /// The command and headers exceed [`max_head_len`](super::Limits::max_head_len), or
    /// [`max_connect_head_len`](super::Limits::max_connect_head_len) if no version has been set.
    HeadTooLong {
        /// The limit that was exceeded, in bytes.
        limit: usize,
    },
    /// The frame has more header lines than [`max_headers`](super::Limits::max_headers).
    TooManyHeaders {
        /// The maximum number of header lines.
        limit: usize,
    },
    /// A `content-length` value is not an unsigned decimal number.
    InvalidContentLength,
    /// The frame has several `content-length` headers with different values.
    ConflictingContentLength,
    /// The body exceeds [`max_body_len`](super::Limits::max_body_len), or
    /// [`max_connect_head_len`](super::Limits::max_connect_head_len) if no version has been set.
    ///
    /// If the frame has a `content-length`, this is reported before the body arrives.
    BodyTooLong {
        /// The limit that was exceeded, in bytes.
        limit: usize,
    },
    /// The byte after `content-length` bytes of body is not the terminating NUL.
    MissingNul,
    /// The frame has a body, but its command does not allow one.
    UnexpectedBody,
    /// The peer sent more than [`max_idle_eols`](super::Limits::max_idle_eols) consecutive line
    /// endings before the handshake.
    TooManyEols {
        /// The maximum number of consecutive line endings.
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
                write!(f, "{position} conflicts with an earlier content-length")
            }
            (DecodeErrorKind::BodyTooLong { limit }, Position::HeaderLine { .. }) => {
                write!(f, "body exceeds {limit} bytes according to {position}")
            }
            (DecodeErrorKind::MissingNul, _) => {
                let len = byte.saturating_sub(1);
                write!(f, "no NUL after the {len} bytes of body that content-length counts")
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
        write!(f, " (stream offset {offset})")?;
        // The error does not record whether the handshake was complete, so the text names both
        // limits that may have applied.
        let before = "max_connect_head_len before the handshake (set_version)";
        match kind {
            DecodeErrorKind::HeadTooLong { .. } => {
                write!(f, "; the limit is max_head_len, or {before}")
            }
            DecodeErrorKind::BodyTooLong { .. } => {
                write!(f, "; the limit is max_body_len, or {before}")
            }
            DecodeErrorKind::TooManyHeaders { .. } => f.write_str("; the limit is max_headers"),
            DecodeErrorKind::TooManyEols { .. } => f.write_str("; the limit is max_idle_eols"),
            _ => Ok(()),
        }
    }
}

impl core::error::Error for DecodeError {}

/// Wraps the error with the kind `UnexpectedEof` for a truncated frame, and `InvalidData` otherwise.
#[cfg(feature = "std")]
impl From<DecodeError> for std::io::Error {
    fn from(error: DecodeError) -> Self {
        let kind = match error.kind {
            DecodeErrorKind::Truncated => std::io::ErrorKind::UnexpectedEof,
            _ => std::io::ErrorKind::InvalidData,
        };
        Self::new(kind, error)
    }
}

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
            Self::MissingNul => f.write_str("no NUL after the body"),
            Self::UnexpectedBody => f.write_str("body on a frame that must not have one"),
            Self::TooManyEols { limit } => {
                write!(f, "more than {limit} line endings before the handshake")
            }
            Self::Truncated => f.write_str("stream ended inside a frame"),
        }
    }
}

/// An error in one frame, before its offset in the stream is known.
#[derive(Clone, Copy, Debug)]
pub(super) struct FrameError {
    pub(super) kind: DecodeErrorKind,
    /// The offset of the offending byte from the start of the frame.
    pub(super) at: usize,
}

impl FrameError {
    pub(super) fn new(kind: DecodeErrorKind, at: usize) -> Self {
        Self { kind, at }
    }
}

/// The error returned when a frame or header cannot be encoded. None of it has been written.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EncodeError {
    /// A header contains a character that the STOMP version cannot represent.
    ///
    /// [`encode`](super::encode) lists these characters.
    Unrepresentable {
        /// The name of the rejected header.
        name: SharedStr,
        /// The command of the frame that could not be encoded. CONNECT, STOMP and CONNECTED have no
        /// escapes.
        command: Command,
        /// The STOMP version that the frame was encoded for.
        version: Version,
    },
    /// A header has an empty name.
    EmptyName,
    /// A `content-length` header does not match the length of the body.
    ContentLengthMismatch {
        /// The actual length of the body in bytes.
        body_len: usize,
    },
    /// The body contains a NUL, but [`ContentLength::Omit`](super::ContentLength::Omit) was given.
    NulWithoutContentLength,
    /// The frame has a body, but its command does not allow one.
    UnexpectedBody {
        /// The command that does not allow a body.
        command: Command,
    },
    /// The headers exceed the fixed maximum of 16 MiB.
    HeadTooLong {
        /// The limit that was exceeded, in bytes.
        limit: usize,
    },
    /// The frame does not fit into a fixed-size [`Buffer`](super::Buffer).
    BufferTooSmall {
        /// The size of the encoded frame in bytes.
        needed: usize,
        /// The free space in the buffer, in bytes.
        available: usize,
    },
}

impl fmt::Display for EncodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unrepresentable { name, command, version } => {
                write!(f, "header {name:?} of {command} cannot be written on STOMP {version}")?;
                write!(f, ": it must not contain {}", forbidden_text(*command, *version))
            }
            Self::EmptyName => f.write_str("header name is empty"),
            Self::ContentLengthMismatch { body_len } => {
                write!(f, "content-length does not match the {body_len} bytes of the body")
            }
            Self::NulWithoutContentLength => {
                f.write_str("body contains a NUL and needs a content-length")
            }
            Self::BufferTooSmall { needed, available } => {
                write!(f, "frame of {needed} bytes does not fit into {available} free bytes")
            }
            Self::UnexpectedBody { command } => write!(f, "{command} frame must not have a body"),
            Self::HeadTooLong { limit } => write!(f, "head exceeds {limit} bytes"),
        }
    }
}

/// Lists what a header cannot contain. The error does not record which of them it found.
fn forbidden_text(command: Command, version: Version) -> &'static str {
    match (EscapeRules::of(Some(version), command), version) {
        (EscapeRules::None, Version::V1_0) => {
            "a line ending or NUL, a colon in its name, or whitespace at the start of its value"
        }
        (EscapeRules::None, _) => "a line ending or NUL, or a colon in its name",
        (EscapeRules::V1_1, _) => "a carriage return or NUL",
        (EscapeRules::V1_2, _) => "a NUL",
    }
}

impl core::error::Error for EncodeError {}

/// Wraps the error with the kind `InvalidInput`.
#[cfg(feature = "std")]
impl From<EncodeError> for std::io::Error {
    fn from(error: EncodeError) -> Self {
        Self::new(std::io::ErrorKind::InvalidInput, error)
    }
}

/// The position of a byte in its frame. Lines and bytes are counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Position {
    /// The byte is in the command line, or in a line ending between frames.
    CommandLine {
        /// The position of the byte in its line.
        byte: usize,
    },
    /// The byte is in a header line, or in the empty line after the headers.
    HeaderLine {
        /// The number of the header line, starting at 1 after the command line.
        line: usize,
        /// The header's name, if it is a [standard one](crate::frame::name). Other names are
        /// withheld, because they could be the rest of a passcode that contains a line break.
        name: Option<&'static str>,
        /// The position of the byte in its line.
        byte: usize,
    },
    /// The byte is in the frame's body.
    Body {
        /// The position of the byte in the body.
        byte: usize,
    },
}

impl Position {
    /// Locates the byte at offset `at` of the frame at the start of `buffer`.
    ///
    /// Counting lines only after an error keeps that work out of the decoder's main loop.
    #[cold]
    #[inline(never)]
    pub(super) fn locate(buffer: &[u8], at: usize) -> Self {
        let mut line = 0;
        let mut start = 0;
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

/// Converts the offset `at` to a one-based position relative to `start`.
fn byte_number(start: usize, at: usize) -> usize {
    at.saturating_sub(start).saturating_add(1)
}

/// Returns the standard header name at `start`, if any. Only bytes before the error are used, so
/// that the result does not depend on how much more has been received.
fn known_name(before: &[u8], start: usize) -> Option<&'static str> {
    let line = before.get(start..)?;
    name::DEFINED.into_iter().find(|name| {
        line.strip_prefix(name.as_bytes()).is_some_and(|after| after.starts_with(b":"))
    })
}

impl fmt::Display for Position {
    /// Formats the line or body without the byte position, as in `header line 3 (destination)`.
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
    fn position_distinguishes_command_headers_and_body() {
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
    fn line_ending_between_frames_does_not_start_a_body() {
        assert_eq!(Position::locate(b"\rX", 1), Position::CommandLine { byte: 2 });
        assert_eq!(Position::locate(b"\n", 0), Position::CommandLine { byte: 1 });
        assert_eq!(Position::locate(b"", 0), Position::CommandLine { byte: 1 });
    }

    #[test]
    fn only_standard_header_names_are_shown() {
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
