//! Encoding frames under the rules of one version, and the buffers that they are written into.

use alloc::vec::Vec;
use core::fmt;

use bytes::BytesMut;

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
    out.reserve(frame.bytes() + ADDED_LEN);
    write_head(frame, version, content_length, out)?;
    out.extend_from_slice(frame.body());
    out.extend_from_slice(b"\0");
    Ok(())
}

/// Appends everything that comes before the body.
#[inline]
pub(crate) fn write_head(
    frame: FrameRef<'_>,
    version: Version,
    content_length: ContentLength,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    let mut writer = FrameWriter::new(out, frame.command(), version, frame.body())?;
    let headers = frame.headers();
    writer.head_len_with(headers.bytes())?;
    if writer.head.put_verbatim(headers) {
        // Comparing only the names costs less than reading the headers.
        for (position, _) in headers.raw_names().filter(|(_, name)| *name == CONTENT_LENGTH) {
            writer.check_content_length(headers.at(position).map_or(b"", Header::raw_value))?;
        }
    } else {
        writer.put_each(headers)?;
    }
    writer.finish_head(content_length)
}

/// No byte of this name has an escape, so it has no other spelling.
const CONTENT_LENGTH: &[u8] = name::CONTENT_LENGTH.as_bytes();

/// Writes a frame from its parts straight into a [`Buffer`], without a [`Frame`](crate::Frame) in between.
///
/// It writes the same bytes as [`encode`], and refuses the same frames. It allocates nothing itself. If it
/// is dropped before it has finished, for example by `?`, it removes all that it has appended.
///
/// ```
/// use stomp_proto::codec::{ContentLength, FrameWriter};
/// use stomp_proto::{Command, Version};
/// # fn main() -> Result<(), stomp_proto::codec::EncodeError> {
/// let mut out = Vec::new();
/// let mut frame = FrameWriter::new(&mut out, Command::Send, Version::V1_2, b"hi")?;
/// frame.header("destination", "/queue/a")?;
/// frame.header("key", "a:b")?;
/// frame.finish(ContentLength::Automatic)?;
/// assert_eq!(out, b"SEND\ndestination:/queue/a\nkey:a\\cb\ncontent-length:2\n\nhi\0");
/// # Ok(())
/// # }
/// ```
#[must_use]
pub struct FrameWriter<'a, B: Buffer> {
    head: HeadWriter<'a, B>,
    body: &'a [u8],
    /// Where the frame starts in the buffer.
    start: usize,
    /// The bytes of the caller's header lines, without escapes.
    head_len: usize,
    has_content_length: bool,
}

impl<'a, B: Buffer> FrameWriter<'a, B> {
    /// Starts a frame behind what `out` holds. `body` is empty if the frame has none.
    ///
    /// # Errors
    ///
    /// [`EncodeError::UnexpectedBody`]: the command must not have a body.
    #[inline]
    pub fn new(
        out: &'a mut B,
        command: Command,
        version: Version,
        body: &'a [u8],
    ) -> Result<Self, EncodeError> {
        if !body.is_empty() && !command.may_have_body() {
            return Err(EncodeError::UnexpectedBody { command });
        }
        let start = out.position();
        let head = HeadWriter::new(out, command, version);
        Ok(Self { head, body, start, head_len: 0, has_content_length: false })
    }

    /// Writes a header after the others, with the escapes of the version.
    ///
    /// # Errors
    ///
    /// [`encode`] lists the headers that are refused. Nothing of such a header is written: drop the writer,
    /// or go on without the header.
    #[inline]
    pub fn header(&mut self, name: &str, value: &str) -> Result<(), EncodeError> {
        let (name, value) = (name.as_bytes(), value.as_bytes());
        let head_len = self.head_len_with((name.len() + value.len()).saturating_add(2))?;
        if name == CONTENT_LENGTH {
            self.check_content_length(value)?;
        }
        self.head.inlined_header(name, value)?;
        self.head_len = head_len;
        Ok(())
    }

    /// Ends the head, and writes the body and the NUL.
    ///
    /// # Errors
    ///
    /// [`EncodeError::NulWithoutContentLength`] and [`EncodeError::BufferTooSmall`]. The whole frame is
    /// removed from the buffer.
    #[inline]
    pub fn finish(mut self, content_length: ContentLength) -> Result<(), EncodeError> {
        self.end_head(content_length)?;
        self.head.out.append_bytes(self.body);
        self.head.out.append_bytes(b"\0");
        self.commit()
    }

    /// Ends the head and does not copy the body. Send the body and one NUL behind the head yourself, for
    /// example in a vectored write.
    ///
    /// # Errors
    ///
    /// Those of [`FrameWriter::finish`].
    #[inline]
    pub fn finish_head(mut self, content_length: ContentLength) -> Result<(), EncodeError> {
        self.end_head(content_length)?;
        self.commit()
    }

    /// Writes the headers of a frame one by one.
    #[inline(never)]
    fn put_each(&mut self, headers: Headers<'_>) -> Result<(), EncodeError> {
        for header in headers.iter() {
            if header.raw_name() == CONTENT_LENGTH {
                self.check_content_length(header.raw_value())?;
            }
            self.head.entry(header)?;
        }
        Ok(())
    }

    #[inline]
    fn head_len_with(&self, more: usize) -> Result<usize, EncodeError> {
        if more > MAX_HEAD_LEN - self.head_len {
            return Err(EncodeError::HeadTooLong { limit: MAX_HEAD_LEN });
        }
        Ok(self.head_len + more)
    }

    /// Checked also on a command without a body: a peer may read a body of that length.
    fn check_content_length(&mut self, value: &[u8]) -> Result<(), EncodeError> {
        let body_len = self.body.len();
        if text::decimal(value) != Some(body_len as u64) {
            return Err(EncodeError::ContentLengthMismatch { body_len });
        }
        self.has_content_length = true;
        Ok(())
    }

    #[inline]
    fn end_head(&mut self, content_length: ContentLength) -> Result<(), EncodeError> {
        if !self.has_content_length {
            self.head.content_length(self.body, content_length)?;
        }
        self.head.finish();
        Ok(())
    }

    /// Leaves the frame in the buffer, if it fits.
    #[inline]
    fn commit(self) -> Result<(), EncodeError> {
        let (end, max_len) = (self.head.out.position(), self.head.out.max_len());
        if end > max_len {
            let [needed, available] = [end, max_len].map(|it| it.saturating_sub(self.start));
            return Err(EncodeError::BufferTooSmall { needed, available });
        }
        // The writer owns no memory; `drop` would only remove the frame.
        core::mem::forget(self);
        Ok(())
    }
}

impl<B: Buffer> Drop for FrameWriter<'_, B> {
    fn drop(&mut self) {
        self.head.out.rewind_to(self.start);
    }
}

impl<B: Buffer> fmt::Debug for FrameWriter<'_, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Without the buffer, because CONNECT can contain a passcode.
        f.debug_struct("FrameWriter").field("command", &self.head.command).finish_non_exhaustive()
    }
}

/// Writes one head: command line, header lines, blank line.
///
/// Every head goes through it. Sessions need no [`FrameWriter`] around it: they own `content-length`, and the
/// outbox removes a refused frame.
///
/// Invariant: `escapes` are the escapes of `version` and `command`.
pub(crate) struct HeadWriter<'a, B = BytesMut> {
    out: &'a mut B,
    command: Command,
    version: Version,
    escapes: EscapeRules,
}

impl<'a, B: Buffer> HeadWriter<'a, B> {
    #[inline]
    pub(crate) fn new(out: &'a mut B, command: Command, version: Version) -> Self {
        out.append_bytes(command.line().as_bytes());
        Self::resume(out, command, version)
    }

    /// Continues a head whose first lines are written elsewhere.
    #[inline]
    pub(crate) fn resume(out: &'a mut B, command: Command, version: Version) -> Self {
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
            && !(may_pad && headers.iter().any(|header| starts_with_blank(header.raw_value())));
        if are_encoded {
            self.out.append_bytes(lines);
        }
        are_encoded
    }

    /// Writes a header of another frame. If that fails, nothing is written.
    #[inline]
    pub(crate) fn entry(&mut self, header: Header<'_>) -> Result<(), EncodeError> {
        let line = match (header.literal_line(), header.escaped_line(self.escapes)) {
            (Some(line), _)
                if HeadWriter::is_same_in_every_version(header.raw_name(), header.raw_value()) =>
            {
                line
            }
            // An ERROR that came before CONNECTED can have undefined escapes.
            (None, Some(line))
                if is_fully_escaped(header) && self.escapes.first_undefined(line).is_none() =>
            {
                line
            }
            _ => return self.header(&header.name_bytes(), &header.value_bytes()),
        };
        self.out.append_bytes(line);
        self.out.append_bytes(b"\n");
        Ok(())
    }

    /// Whether the reader would remove the start of a value as padding.
    #[inline]
    fn would_lose_blanks(&self, value: &[u8]) -> bool {
        self.version == Version::V1_0 && starts_with_blank(value)
    }

    /// Writes a header line. If that fails, nothing is written.
    pub(crate) fn header(&mut self, name: &[u8], value: &[u8]) -> Result<(), EncodeError> {
        self.inlined_header(name, value)
    }

    /// [`HeadWriter::header`] for the few places that every message passes.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "it saves a call, and the check of a constant name")]
    pub(crate) fn inlined_header(&mut self, name: &[u8], value: &[u8]) -> Result<(), EncodeError> {
        if name.is_empty()
            || !needs_no_escape(name)
            || !needs_no_escape(value)
            || self.would_lose_blanks(value)
        {
            return self.escaped_header(name, value);
        }
        let out = &mut *self.out;
        out.append_bytes(name);
        out.append_bytes(b":");
        out.append_bytes(value);
        out.append_bytes(b"\n");
        Ok(())
    }

    #[cold]
    fn escaped_header(&mut self, name: &[u8], value: &[u8]) -> Result<(), EncodeError> {
        if name.is_empty() {
            return Err(EncodeError::EmptyName);
        }
        // Without an escape a colon would end the name.
        if self.escapes == EscapeRules::None && name.contains(&b':') {
            return Err(self.unrepresentable(name));
        }
        let start = self.out.position();
        let written = self.put_escaped(name, name).and_then(|()| {
            self.out.append_bytes(b":");
            self.value(name, value)
        });
        match written {
            Ok(()) => self.out.append_bytes(b"\n"),
            Err(_) => self.out.rewind_to(start),
        }
        written
    }

    /// Writes only the value of a header.
    pub(crate) fn value(&mut self, name: &[u8], value: &[u8]) -> Result<(), EncodeError> {
        if self.would_lose_blanks(value) {
            return Err(self.unrepresentable(name));
        }
        self.put_escaped(name, value)
    }

    /// Writes a header line with a value that is encoded already.
    #[inline]
    pub(crate) fn raw_header(&mut self, name: &str, raw: &[u8]) {
        self.line(name, |out| out.append_bytes(raw));
    }

    /// Writes a header line. `put` writes the value, which must need no escape.
    #[inline]
    pub(crate) fn line(&mut self, name: &str, put: impl FnOnce(&mut B)) {
        // The compiler joins a constant name and its colon, so that they are appended at once.
        let mut joined = [b':'; 16];
        if let Some([start @ .., _]) = joined.get_mut(..=name.len()) {
            start.copy_from_slice(name.as_bytes());
            self.out.append_bytes(joined.get(..=name.len()).unwrap_or_default());
        } else {
            self.out.append_bytes(name.as_bytes());
            self.out.append_bytes(b":");
        }
        put(self.out);
        self.out.append_bytes(b"\n");
    }

    /// Writes a header line with a number as its value.
    #[inline]
    pub(crate) fn decimal(&mut self, name: &str, number: u64) {
        self.line(name, |out| put_decimal(number, out));
    }

    /// Writes the `content-length` of a body, unless the body is empty or the caller omits it.
    #[inline]
    pub(crate) fn content_length(
        &mut self,
        body: &[u8],
        content_length: ContentLength,
    ) -> Result<(), EncodeError> {
        match content_length {
            _ if body.is_empty() => {}
            ContentLength::Automatic => {
                self.out.append_bytes(b"content-length:");
                put_decimal(body.len() as u64, self.out);
                self.out.append_bytes(b"\n");
            }
            ContentLength::Omit if memchr::memchr(0, body).is_some() => {
                return Err(EncodeError::NulWithoutContentLength);
            }
            ContentLength::Omit => {}
        }
        Ok(())
    }

    /// Writes the blank line that ends the head.
    #[inline]
    pub(crate) fn finish(&mut self) {
        self.out.append_bytes(b"\n");
    }

    /// Writes a part of the header `name` with escapes.
    fn put_escaped(&mut self, name: &[u8], text: &[u8]) -> Result<(), EncodeError> {
        if needs_no_escape(text) {
            self.out.append_bytes(text);
            return Ok(());
        }
        for &byte in text {
            match (self.escapes.encode(byte), byte) {
                (Some(code), _) => self.out.append_bytes(&[b'\\', code]),
                (None, 0 | b'\n' | b'\r') => return Err(self.unrepresentable(name)),
                (None, _) => self.out.append_bytes(&[byte]),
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

impl HeadWriter<'_> {
    /// Whether a header is written in the same way in every version.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "a constant name needs no check")]
    pub(crate) fn is_same_in_every_version(name: &[u8], value: &[u8]) -> bool {
        // A tab does not pass `needs_no_escape`, so a space is the only blank left.
        !name.is_empty()
            && needs_no_escape(name)
            && needs_no_escape(value)
            && value.first() != Some(&b' ')
    }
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

/// Writes a number in decimal.
pub(crate) fn put_decimal(number: u64, out: &mut impl Buffer) {
    let mut digits = [0; 20];
    let unused = text::write_decimal(number, &mut digits);
    out.append_bytes(digits.get(unused..).unwrap_or_default());
}

/// What a [`FrameWriter`](super::FrameWriter) appends to: a [`BytesMut`], a `Vec<u8>`, a [`SliceBuffer`], or
/// a type of yours.
///
/// Unlike a [`bytes::BufMut`] it can take bytes back, so that a refused frame leaves nothing behind.
pub trait Buffer {
    /// Appends bytes. A buffer that has no room for them drops them, and counts them in its position.
    fn append_bytes(&mut self, bytes: &[u8]);

    /// How many bytes were appended.
    fn position(&self) -> usize;

    /// Removes what was appended since the buffer had that position.
    fn rewind_to(&mut self, position: usize);

    /// How many bytes the buffer can hold. A frame that ends behind that is refused.
    fn max_len(&self) -> usize {
        usize::MAX
    }
}

impl Buffer for BytesMut {
    #[inline]
    fn append_bytes(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }

    #[inline]
    fn position(&self) -> usize {
        self.len()
    }

    fn rewind_to(&mut self, position: usize) {
        self.truncate(position);
    }
}

impl Buffer for Vec<u8> {
    #[inline]
    fn append_bytes(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }

    #[inline]
    fn position(&self) -> usize {
        self.len()
    }

    fn rewind_to(&mut self, position: usize) {
        self.truncate(position);
    }
}

/// A [`Buffer`] of a fixed size: an array on the stack, or the memory of a device.
///
/// ```
/// use stomp_proto::codec::{ContentLength, FrameWriter, SliceBuffer};
/// use stomp_proto::{Command, Version};
/// # fn main() -> Result<(), stomp_proto::codec::EncodeError> {
/// let mut memory = [0; 64];
/// let mut out = SliceBuffer::new(&mut memory);
/// let mut frame = FrameWriter::new(&mut out, Command::Ack, Version::V1_2, b"")?;
/// frame.header("id", "7")?;
/// frame.finish(ContentLength::Automatic)?;
/// assert_eq!(out.filled(), b"ACK\nid:7\n\n\0");
/// # Ok(())
/// # }
/// ```
pub struct SliceBuffer<'a> {
    memory: &'a mut [u8],
    position: usize,
}

impl<'a> SliceBuffer<'a> {
    /// An empty buffer that fills `memory` from its start.
    pub fn new(memory: &'a mut [u8]) -> Self {
        Self { memory, position: 0 }
    }

    /// The frames that were written. The memory behind them can hold parts of a refused frame.
    #[must_use]
    pub fn filled(&self) -> &[u8] {
        self.memory.get(..self.position).unwrap_or_default()
    }
}

impl Buffer for SliceBuffer<'_> {
    #[inline]
    fn append_bytes(&mut self, bytes: &[u8]) {
        let end = self.position.saturating_add(bytes.len());
        if let Some(room) = self.memory.get_mut(self.position..end) {
            room.copy_from_slice(bytes);
        }
        self.position = end;
    }

    fn position(&self) -> usize {
        self.position
    }

    fn rewind_to(&mut self, position: usize) {
        self.position = self.position.min(position);
    }

    fn max_len(&self) -> usize {
        self.memory.len()
    }
}

impl fmt::Debug for SliceBuffer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Without the bytes, because CONNECT can contain a passcode.
        f.debug_struct("SliceBuffer").field("position", &self.position).finish_non_exhaustive()
    }
}
