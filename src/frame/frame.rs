//! A frame: owned, borrowed, or being built.

use alloc::borrow::Cow;
use core::fmt;

use bytes::{BufMut, Bytes, BytesMut};

use super::command::Command;
use super::headers::{Header, HeaderEncoding, Headers, Span, Spans};

/// A frame that owns its bytes.
///
/// A received frame shares the read buffer with the frames around it, so keeping the frame keeps the whole
/// buffer in memory. To keep a frame for long, call [`Frame::to_compact`].
///
/// `Debug` hides the values of `login`, `passcode` and `authorization` and shows 64 bytes of the body.
// Invariant: `spans` are positions in `head`.
#[derive(Clone)]
pub struct Frame {
    command: Command,
    encoding: HeaderEncoding,
    spans: Spans,
    head: Bytes,
    body: Bytes,
}

impl Frame {
    /// Starts a new frame.
    pub fn builder(command: Command) -> FrameBuilder {
        FrameBuilder { command, spans: Spans::new(), head: BytesMut::new(), body: Bytes::new() }
    }

    #[inline]
    pub(crate) fn new(
        command: Command,
        encoding: HeaderEncoding,
        spans: &[Span],
        head: Bytes,
        body: Bytes,
    ) -> Self {
        // Filled in place: to move a filled array would cost more.
        let mut frame = Self { command, encoding, spans: Spans::new(), head, body };
        frame.spans.extend_from_slice(spans);
        frame
    }

    /// The command.
    #[must_use]
    pub fn command(&self) -> Command {
        self.command
    }

    /// The headers.
    #[must_use]
    pub fn headers(&self) -> Headers<'_> {
        Headers::new(&self.head, &self.spans, self.encoding)
    }

    /// The value of the first header named `name`.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<Cow<'_, str>> {
        self.headers().get(name)
    }

    /// The body; empty if there is none.
    #[must_use]
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    /// The malformed header lines, raw and without line end. There are some only under
    /// [`MalformedHeader::Keep`](crate::codec::MalformedHeader::Keep).
    pub fn malformed_headers(&self) -> impl Iterator<Item = &[u8]> {
        self.headers().malformed()
    }

    /// A copy of the frame that does not share the read buffer.
    #[must_use]
    pub fn to_compact(&self) -> Self {
        self.as_frame_ref().to_frame()
    }

    /// Changes how the headers are decoded: for a frame that was received before the version was known.
    pub(crate) fn reread(&mut self, encoding: HeaderEncoding) {
        self.encoding = encoding;
    }

    /// Drops the body of a frame that must not have one; 1.0 ignores it.
    pub(crate) fn drop_body(&mut self) {
        self.body = Bytes::new();
    }

    /// The value of the header at a position among the header lines, as the peer wrote it. It shares the
    /// bytes of the frame.
    pub(crate) fn shared_raw_value(&self, position: usize) -> Bytes {
        let value = self.headers().at(position).map(Header::raw_value);
        // `slice_ref` does not panic: the value is a part of the head, or empty.
        self.head.slice_ref(value.unwrap_or_default())
    }

    /// The length of head and body in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.as_frame_ref().bytes()
    }

    /// The frame as a borrowed one.
    #[must_use]
    pub fn as_frame_ref(&self) -> FrameRef<'_> {
        FrameRef::new(self.command, self.headers(), &self.body)
    }
}

/// Two frames are equal if their commands, their unescaped headers in order, and their bodies are.
impl PartialEq for Frame {
    fn eq(&self, other: &Self) -> bool {
        self.as_frame_ref() == other.as_frame_ref()
    }
}

impl Eq for Frame {}

impl fmt::Debug for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_frame_ref().fmt(f)
    }
}

/// The accessors of a type that has a [`Frame`] in its field `frame`.
macro_rules! frame_access {
    ($name:ident) => {
        impl $name {
            /// All headers.
            #[must_use]
            pub fn headers(&self) -> $crate::frame::Headers<'_> {
                self.frame.headers()
            }

            /// The frame itself.
            #[must_use]
            pub fn as_frame(&self) -> &Frame {
                &self.frame
            }

            /// The frame itself.
            #[must_use]
            pub fn into_frame(self) -> Frame {
                self.frame
            }
        }
    };
}

pub(crate) use frame_access;

/// A frame that borrows the bytes of a buffer or of a [`Frame`].
///
/// `Debug` hides the values of `login`, `passcode` and `authorization` and shows 64 bytes of the body.
#[derive(Clone, Copy)]
pub struct FrameRef<'a> {
    command: Command,
    headers: Headers<'a>,
    body: &'a [u8],
}

impl<'a> FrameRef<'a> {
    #[inline]
    pub(crate) fn new(command: Command, headers: Headers<'a>, body: &'a [u8]) -> Self {
        Self { command, headers, body }
    }

    /// The command.
    #[must_use]
    pub fn command(self) -> Command {
        self.command
    }

    /// The headers.
    #[must_use]
    pub fn headers(self) -> Headers<'a> {
        self.headers
    }

    /// The value of the first header named `name`.
    #[must_use]
    pub fn header(self, name: &str) -> Option<Cow<'a, str>> {
        self.headers.get(name)
    }

    /// The body; empty if there is none.
    #[must_use]
    pub fn body(self) -> &'a [u8] {
        self.body
    }

    /// The malformed header lines, raw and without line end. There are some only under
    /// [`MalformedHeader::Keep`](crate::codec::MalformedHeader::Keep).
    pub fn malformed_headers(self) -> impl Iterator<Item = &'a [u8]> {
        self.headers.malformed()
    }

    /// A copy of the frame that owns its bytes.
    #[must_use]
    pub fn to_frame(self) -> Frame {
        let Headers { head, spans, encoding } = self.headers;
        let mut bytes = Bytes::from([head, self.body()].concat());
        let head = bytes.split_to(head.len());
        Frame::new(self.command(), encoding, spans, head, bytes)
    }

    /// The length of head and body in bytes.
    pub(crate) fn bytes(self) -> usize {
        self.headers.bytes().saturating_add(self.body.len())
    }
}

/// Two frames are equal if their commands, their unescaped headers in order, and their bodies are.
impl PartialEq for FrameRef<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.command == other.command
            && self.body == other.body
            && self.headers.iter().eq(other.headers.iter())
    }
}

impl Eq for FrameRef<'_> {}

impl fmt::Debug for FrameRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct(self.command.as_str())
            .field("headers", &self.headers)
            .field("body", &DebugBody(self.body))
            .finish()
    }
}

/// Shows the first bytes of a body, and its length if there are more.
struct DebugBody<'a>(&'a [u8]);

impl fmt::Debug for DebugBody<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN: usize = 64;
        match self.0.get(..SHOWN) {
            Some(start) if self.0.len() > SHOWN => {
                write!(f, "b\"{}\"… ({} bytes)", start.escape_ascii(), self.0.len())
            }
            _ => write!(f, "b\"{}\"", self.0.escape_ascii()),
        }
    }
}

/// Builds a frame; see [`Frame::builder`].
///
/// The builder accepts everything. [`encode`](crate::codec::encode) then refuses what the version cannot
/// carry. A frame that is only written needs no builder: see [`FrameWriter`](crate::codec::FrameWriter).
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
    /// Adds a header after the others. If a header is repeated, the first entry counts.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        // Enough for most heads, which would otherwise grow five times.
        if self.head.is_empty() {
            self.head.reserve(128);
        }
        let start = self.head.len();
        self.head.put_slice(name.as_bytes());
        let colon = self.head.len();
        self.head.put_u8(b':');
        self.head.put_slice(value.as_bytes());
        let end = self.head.len();
        // `Headers::literal_lines` needs it.
        self.head.put_u8(b'\n');
        self.spans.push(Span::header(clamp(start), clamp(colon), clamp(end)));
        self
    }

    /// Sets the body. `content-length` is added when the frame is encoded.
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// The frame.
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
        let headers = Headers::new(&self.head, &self.spans, HeaderEncoding::Literal);
        FrameRef::new(self.command, headers, &self.body).fmt(f)
    }
}

/// A head so long that this changes a position is not written: it exceeds
/// [`MAX_HEAD_LEN`](super::MAX_HEAD_LEN).
fn clamp(position: usize) -> u32 {
    u32::try_from(position).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::vec::Vec;

    use super::*;

    fn send() -> Frame {
        Frame::builder(Command::Send)
            .header("destination", "/q")
            .header("a:b", "1\n2")
            .header("foo", "World")
            .header("foo", "Hello")
            .body(&b"hi\0"[..])
            .build()
    }

    #[test]
    fn a_frame_reads_back_as_it_was_built() {
        let frame = send();
        assert_eq!(frame.command(), Command::Send);
        assert_eq!(frame.header("destination").as_deref(), Some("/q"));
        assert_eq!(frame.header("a:b").as_deref(), Some("1\n2"));
        assert_eq!(frame.header("foo").as_deref(), Some("World"), "the first entry wins");
        assert_eq!(frame.headers().get_all("foo").collect::<Vec<_>>(), ["World", "Hello"]);
        assert_eq!(frame.header("nope"), None);
        assert_eq!(frame.headers().len(), 4);
        assert!(!frame.headers().is_empty());
        assert!(Frame::builder(Command::Send).build().headers().is_empty());
        assert_eq!(&frame.body()[..], b"hi\0");
        assert_eq!(frame.malformed_headers().count(), 0);
        let borrowed = frame.as_frame_ref();
        assert_eq!(borrowed.header("a:b").as_deref(), Some("1\n2"));
        assert_eq!(borrowed.header("nope"), None);
    }

    #[test]
    fn a_compact_copy_is_equal_and_shares_nothing() {
        let frame = send();
        let compact = frame.to_compact();
        assert_eq!(compact, frame);
        assert_ne!(compact.body().as_ptr(), frame.body().as_ptr());
        assert_ne!(compact.head.as_ptr(), frame.head.as_ptr());
    }

    #[test]
    fn frames_that_differ_in_anything_are_not_equal() {
        let base = || Frame::builder(Command::Send).header("a", "1").header("b", "2");
        assert_eq!(base().build(), base().build());
        assert_ne!(base().build(), base().body(&b"x"[..]).build());
        assert_ne!(base().build(), base().header("c", "").build());
        assert_ne!(base().build(), Frame::builder(Command::Message).header("a", "1").build());
        let swapped = Frame::builder(Command::Send).header("b", "2").header("a", "1").build();
        assert_ne!(base().build(), swapped, "order counts");
        for (name, value) in [("b", "3"), ("c", "2")] {
            let other = Frame::builder(Command::Send).header("a", "1").header(name, value).build();
            assert_ne!(base().build(), other);
        }
    }

    /// requirement C-009
    #[test]
    fn debug_shows_no_credential() {
        let frame = Frame::builder(Command::Connect)
            .header("host", "h")
            .header("login", "hush0")
            .header("passcode", "hush1")
            .header("Authorization", "hush2")
            .build();
        let shown = format!("{frame:?} {:?}", frame.headers().iter().collect::<Vec<_>>());
        assert!(!shown.contains("hush"), "{shown}");
        assert!(shown.contains("\"passcode\": \"…\""), "{shown}");
        assert!(shown.contains("\"login\": \"…\""), "{shown}");
        assert!(shown.contains("\"host\": \"h\""), "{shown}");
        let building = Frame::builder(Command::Connect).header("passcode", "hush3");
        assert!(!format!("{building:?}").contains("hush"), "{building:?}");
    }

    #[test]
    fn debug_shows_headers_in_order_and_no_endless_body() {
        let builder = Frame::builder(Command::Send).header("b", "1").header("a\n", "2").body("x\0");
        let shown = r#"SEND { headers: {"b": "1", "a\n": "2"}, body: b"x\x00" }"#;
        assert_eq!(format!("{builder:?}"), shown);
        let frame = builder.build();
        assert_eq!(format!("{frame:?}"), shown);
        let headers: Vec<_> = frame.headers().iter().collect();
        assert_eq!(format!("{headers:?}"), r#"["b": "1", "a\n": "2"]"#);
        for (len, behind) in [(0, "\""), (63, "\""), (64, "\""), (65, "\"… (65 bytes)")] {
            let frame = Frame::builder(Command::Send).body("x".repeat(len)).build();
            let start = "x".repeat(len.min(64));
            let shown = format!("SEND {{ headers: {{}}, body: b\"{start}{behind} }}");
            assert_eq!(format!("{frame:?}"), shown);
        }
    }
}
