//! The builder of frames.

use core::fmt;

use bytes::{BufMut, Bytes, BytesMut};

use super::command::Command;
use super::frame::{Frame, FrameRef};
use super::headers::{HeaderEncoding, Headers, Span, Spans};

/// A builder for a [`Frame`], created by [`Frame::builder`].
///
/// The builder does not validate its input: [`encode`](crate::codec::encode) rejects what the STOMP
/// version cannot represent. If you only need the encoded bytes,
/// [`FrameWriter`](crate::codec::FrameWriter) is faster.
// Invariant: `spans` are positions in `head`.
#[derive(Clone)]
#[must_use]
pub struct FrameBuilder {
    command: Command,
    spans: Spans,
    head: BytesMut,
    body: Bytes,
}

impl FrameBuilder {
    pub(super) fn new(command: Command) -> Self {
        Self { command, spans: Spans::new(), head: BytesMut::new(), body: Bytes::new() }
    }

    /// Appends a header. Pass the name and value unescaped. If a name is repeated, receivers use
    /// the first value.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        // This capacity fits most heads, whose buffer would otherwise grow five times.
        if self.head.is_empty() {
            self.head.reserve(128);
        }
        let start = self.head.len();
        self.head.put_slice(name.as_bytes());
        let colon = self.head.len();
        self.head.put_u8(b':');
        self.head.put_slice(value.as_bytes());
        let end = self.head.len();
        // With line endings in place, the encoder can copy all of `Headers::literal_lines` at once.
        self.head.put_u8(b'\n');
        self.spans.push(Span::header(clamp(start), clamp(colon), clamp(end)));
        self
    }

    /// Sets the body. `content-length` is added when the frame is encoded.
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Builds the frame.
    #[must_use]
    pub fn build(self) -> Frame {
        Frame::new(
            self.command,
            HeaderEncoding::Literal,
            &self.spans,
            self.head.freeze(),
            self.body,
        )
    }
}

impl fmt::Debug for FrameBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let headers = Headers::new(self.command, &self.head, &self.spans, HeaderEncoding::Literal);
        FrameRef::new(headers, &self.body).fmt(f)
    }
}

/// Saturates a position to 32 bits. A head that long exceeds [`MAX_HEAD_LEN`](super::MAX_HEAD_LEN),
/// so the encoder rejects it.
fn clamp(position: usize) -> u32 {
    u32::try_from(position).unwrap_or(u32::MAX)
}
