//! Encoding frames under the rules of one version.

use bytes::{BufMut, BytesMut};

use super::error::EncodeError;
use super::special_bytes::{count_special_bytes, needs_no_escape};
use crate::frame::text::EscapeRules;
use crate::frame::{Command, FrameRef, Header, Headers, MAX_HEAD_LEN, SharedStr, name, text};
use crate::version::Version;

/// Whether `content-length` is written if the frame has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ContentLength {
    /// It is written if there is a body.
    #[default]
    Automatic,
    /// It is not written, because some brokers (ActiveMQ) treat a message with it as binary. Then a body that
    /// contains a NUL is an error.
    Omit,
}

/// Bytes reserved for what encoding adds to head and body. Enough unless there are many escapes.
const ADDED_LEN: usize = 64;

/// Appends a frame to `out`, encoded for `version`.
///
/// Lines end with LF, and nothing follows the NUL. `content-length` is written after the other headers.
/// Malformed header lines are not written.
///
/// # Errors
///
/// The version cannot carry the frame; then `out` is unchanged. These are errors:
///
/// * a header with an empty name, or with a NUL;
/// * a header with a CR on 1.0 and 1.1;
/// * on 1.0 a header with an LF, with a colon in its name, or with a leading blank in its value;
/// * in CONNECT, STOMP and CONNECTED a header with an LF, a CR, or a colon in its name (STOMP 1.2, "Value
///   Encoding");
/// * a body on a command that has none;
/// * a `content-length` that is not the length of the body in digits. A received frame can have one: with
///   blanks, or on a command without a body;
/// * a NUL in a body without `content-length`;
/// * a head of more than 16 MiB.
///
/// ```
/// use bytes::BytesMut;
/// use stomp_proto::codec::{ContentLength, encode};
/// use stomp_proto::{Command, Frame, Version};
/// # fn main() -> Result<(), stomp_proto::codec::EncodeError> {
/// let frame = Frame::builder(Command::Send).header("key", "a:b").body("hi").build();
/// let mut out = BytesMut::new();
/// encode(frame.as_frame_ref(), Version::V1_2, ContentLength::Automatic, &mut out)?;
/// assert_eq!(out, "SEND\nkey:a\\cb\ncontent-length:2\n\nhi\0");
/// # Ok(())
/// # }
/// ```
pub fn encode(
    frame: FrameRef<'_>,
    version: Version,
    content_length: ContentLength,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    let start = out.len();
    let result = write(frame, version, content_length, out);
    if result.is_err() {
        out.truncate(start);
    }
    result
}

fn write(
    frame: FrameRef<'_>,
    version: Version,
    content_length: ContentLength,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    out.reserve(frame.bytes() + ADDED_LEN);
    write_head(frame, version, content_length, out)?;
    out.put_slice(frame.body());
    out.put_u8(0);
    Ok(())
}

/// Appends everything that comes before the body. If it fails, a part of that may have been written.
pub(crate) fn write_head(
    frame: FrameRef<'_>,
    version: Version,
    content_length: ContentLength,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    let (command, body) = (frame.command(), frame.body());
    if !body.is_empty() && !command.may_have_body() {
        return Err(EncodeError::UnexpectedBody { command });
    }
    if frame.headers().bytes() > MAX_HEAD_LEN {
        return Err(EncodeError::HeadTooLong { limit: MAX_HEAD_LEN });
    }
    let mut head = HeadWriter::new(out, command, version);
    let headers = frame.headers();
    let mut has_content_length = false;
    if head.put_verbatim(headers) {
        // Comparing only the names costs less than reading the headers.
        for (position, _) in headers.raw_names().filter(|(_, name)| is_content_length(name)) {
            has_content_length |=
                headers.at(position).map_or(Ok(false), |it| check_content_length(it, body))?;
        }
    } else {
        has_content_length = head.put_each(headers, body)?;
    }
    if !has_content_length {
        head.content_length(body, content_length)?;
    }
    head.finish();
    Ok(())
}

#[inline]
fn is_content_length(raw_name: &[u8]) -> bool {
    // An escaped spelling does not exist: no byte of this name has an escape.
    *raw_name == *name::CONTENT_LENGTH.as_bytes()
}

/// Whether a header is a `content-length`. An error if it is one and not that of the body.
#[inline]
fn check_content_length(header: Header<'_>, body: &[u8]) -> Result<bool, EncodeError> {
    // Checked also on a command without a body: a peer may read a body of that length.
    if !is_content_length(header.raw_name()) {
        return Ok(false);
    }
    match text::decimal(&header.value_bytes()) {
        Some(len) if len == body.len() as u64 => Ok(true),
        _ => Err(EncodeError::ContentLengthMismatch { body_len: body.len() }),
    }
}

/// Writes one head: command line, header lines, blank line.
///
/// Invariant: `escapes` are the escapes of `version` and `command`.
pub(crate) struct HeadWriter<'a> {
    out: &'a mut BytesMut,
    command: Command,
    version: Version,
    escapes: EscapeRules,
}

impl<'a> HeadWriter<'a> {
    pub(crate) fn new(out: &'a mut BytesMut, command: Command, version: Version) -> Self {
        out.put_slice(command.as_str().as_bytes());
        out.put_u8(b'\n');
        Self::resume(out, command, version)
    }

    /// Continues a head whose first lines are written elsewhere.
    pub(crate) fn resume(out: &'a mut BytesMut, command: Command, version: Version) -> Self {
        let escapes = EscapeRules::of(Some(version), command);
        Self { out, command, version, escapes }
    }

    /// Writes all header lines in one piece, if they are already encoded as this version would encode them.
    /// Returns `false` and writes nothing otherwise.
    #[inline]
    fn put_verbatim(&mut self, headers: Headers<'_>) -> bool {
        let Some((lines, count)) = headers.literal_lines() else { return false };
        // A frame of a newer version may be encoded for 1.0.
        let may_pad = self.version == Version::V1_0;
        // Two special bytes in each line are its first colon and its LF.
        let are_encoded = count_special_bytes(lines) == 2 * count
            && headers.raw_names().all(|(_, name)| !name.is_empty())
            && !(may_pad && headers.iter().any(|header| starts_with_blank(header.raw_value())));
        if are_encoded {
            self.out.put_slice(lines);
        }
        are_encoded
    }

    /// Writes the headers one by one, and returns whether there was a `content-length`.
    #[inline(never)]
    fn put_each(&mut self, headers: Headers<'_>, body: &[u8]) -> Result<bool, EncodeError> {
        let mut has_content_length = false;
        for header in headers.iter() {
            has_content_length |= check_content_length(header, body)?;
            self.entry(header)?;
        }
        Ok(has_content_length)
    }

    /// Writes a header of another frame. If that fails, nothing is written.
    #[inline]
    pub(crate) fn entry(&mut self, header: Header<'_>) -> Result<(), EncodeError> {
        let line = match (header.literal_line(), header.escaped_line(self.escapes)) {
            (Some(line), _)
                if header_needs_no_escape(header)
                    && !self.would_lose_blanks(header.raw_value()) =>
            {
                line
            }
            (None, Some(line)) if is_fully_escaped(header) => line,
            _ => return self.header(&header.name_bytes(), &header.value_bytes()),
        };
        self.out.put_slice(line);
        self.out.put_u8(b'\n');
        Ok(())
    }

    /// Whether a header is written in the same way in every version.
    #[inline]
    pub(crate) fn is_same_in_every_version(header: Header<'_>) -> bool {
        header_needs_no_escape(header) && !starts_with_blank(header.raw_value())
    }

    /// Whether the reader would remove the start of a value as padding.
    #[inline]
    fn would_lose_blanks(&self, value: &[u8]) -> bool {
        self.version == Version::V1_0 && starts_with_blank(value)
    }

    /// Writes a header line. If that fails, nothing is written.
    #[inline]
    pub(crate) fn header(&mut self, name: &[u8], value: &[u8]) -> Result<(), EncodeError> {
        let start = self.out.len();
        if name.is_empty() {
            return Err(EncodeError::EmptyName);
        }
        if self.put(name, Part::Name).is_err() {
            self.out.truncate(start);
            return Err(self.unrepresentable(name));
        }
        self.out.put_u8(b':');
        if let Err(error) = self.value(name, value) {
            self.out.truncate(start);
            return Err(error);
        }
        self.out.put_u8(b'\n');
        Ok(())
    }

    /// Writes only the value of a header.
    #[inline]
    pub(crate) fn value(&mut self, name: &[u8], value: &[u8]) -> Result<(), EncodeError> {
        if self.would_lose_blanks(value) || self.put(value, Part::Value).is_err() {
            return Err(self.unrepresentable(name));
        }
        Ok(())
    }

    /// Writes a header line with a value that is encoded already.
    pub(crate) fn raw_header(&mut self, name: &str, raw: &[u8]) {
        self.line(name, |out| out.put_slice(raw));
    }

    /// Writes a header line. `put` writes the value, which must need no escape.
    pub(crate) fn line(&mut self, name: &str, put: impl FnOnce(&mut BytesMut)) {
        self.out.put_slice(name.as_bytes());
        self.out.put_u8(b':');
        put(self.out);
        self.out.put_u8(b'\n');
    }

    /// Writes a header line with a number as its value.
    pub(crate) fn decimal(&mut self, name: &str, number: u64) {
        self.line(name, |out| put_decimal(number, out));
    }

    /// Writes the `content-length` of a body, unless the body is empty or the caller omits it.
    pub(crate) fn content_length(
        &mut self,
        body: &[u8],
        content_length: ContentLength,
    ) -> Result<(), EncodeError> {
        match content_length {
            _ if body.is_empty() => {}
            ContentLength::Automatic => self.decimal(name::CONTENT_LENGTH, body.len() as u64),
            ContentLength::Omit if memchr::memchr(0, body).is_some() => {
                return Err(EncodeError::NulWithoutContentLength);
            }
            ContentLength::Omit => {}
        }
        Ok(())
    }

    /// Writes the blank line that ends the head.
    pub(crate) fn finish(self) {
        self.out.put_u8(b'\n');
    }

    #[inline]
    fn put(&mut self, text: &[u8], part: Part) -> Result<(), Unencodable> {
        if needs_no_escape(text) {
            self.out.put_slice(text);
            return Ok(());
        }
        self.put_escaped(text, part)
    }

    /// Writes text byte by byte, with escapes.
    #[cold]
    fn put_escaped(&mut self, text: &[u8], part: Part) -> Result<(), Unencodable> {
        for &byte in text {
            match (self.escapes.encode(byte), byte) {
                (Some(code), _) => self.out.put_slice(&[b'\\', code]),
                (None, 0 | b'\n' | b'\r') => return Err(Unencodable),
                (None, b':') if part == Part::Name => return Err(Unencodable),
                (None, _) => self.out.put_u8(byte),
            }
        }
        Ok(())
    }

    #[cold]
    fn unrepresentable(&self, name: &[u8]) -> EncodeError {
        let name = SharedStr::new(core::str::from_utf8(name).unwrap_or_default());
        let (command, version) = (self.command, self.version);
        EncodeError::Unrepresentable { name, command, version }
    }
}

#[inline]
fn header_needs_no_escape(header: Header<'_>) -> bool {
    let name = header.raw_name();
    !name.is_empty() && needs_no_escape(name) && needs_no_escape(header.raw_value())
}

/// Whether a received, escaped header has no unescaped colon or CR. The decoder accepts them in a value; the
/// encoder escapes them.
#[inline]
fn is_fully_escaped(header: Header<'_>) -> bool {
    let is_escaped = |text| memchr::memchr2(b':', b'\r', text).is_none();
    is_escaped(header.raw_name()) && is_escaped(header.raw_value())
}

#[inline]
fn starts_with_blank(value: &[u8]) -> bool {
    value.first().is_some_and(|byte| text::is_blank(*byte))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Name,
    Value,
}

/// The version has no way to write a byte.
struct Unencodable;

/// Writes a number in decimal.
pub(crate) fn put_decimal(number: u64, out: &mut BytesMut) {
    let mut digits = [0; 20];
    let unused = text::write_decimal(number, &mut digits);
    out.put_slice(digits.get(unused..).unwrap_or_default());
}
