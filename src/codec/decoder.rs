//! A scanner with an inbox: bytes in, owned frames out.

use core::fmt;

use bytes::{Buf, Bytes, BytesMut};

use super::config::DecoderConfig;
use super::error::DecodeError;
use super::limits::Limits;
use super::scanner::{Body, DecodingFailed, Layout, ScanResult, Scanner};
use crate::frame::{Command, Frame, Headers};
use crate::version::Version;

/// Decodes a stream of bytes into owned frames.
///
/// The bytes of a frame are not copied out of the inbox: the frame shares them.
///
/// ```
/// use stomp_proto::codec::{Decoder, DecoderConfig, Item};
/// # fn main() -> Result<(), stomp_proto::codec::DecodeError> {
/// let mut decoder = Decoder::new(DecoderConfig::default());
/// decoder.push(b"CONNECT\naccept-version:1.2\nho");
/// assert_eq!(decoder.next_item()?, None);
/// decoder.push(b"st:broker\n\n\0\n");
/// let Some(Item::Frame(frame)) = decoder.next_item()? else { unreachable!() };
/// assert_eq!(frame.header("host").as_deref(), Some("broker"));
/// assert_eq!(decoder.next_item()?, Some(Item::Eol));
/// decoder.finish()
/// # }
/// ```
// Invariant: `inbox` is the buffer that `scanner` has scanned, without the bytes that it has consumed.
pub struct Decoder {
    scanner: Scanner,
    inbox: BytesMut,
}

/// An item of the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation for every frame")]
pub enum Item {
    /// A line end between frames. A heart-beat is such a line end.
    Eol,
    /// A frame.
    Frame(Frame),
}

impl Decoder {
    /// A decoder at the start of a stream, before the version is known.
    #[must_use]
    pub fn new(config: DecoderConfig) -> Self {
        Self { scanner: Scanner::new(config), inbox: BytesMut::new() }
    }

    /// Sets the version. Its rules apply to everything that was not returned as an item yet, also to bytes
    /// that were pushed already: set the version before taking the first item after CONNECT or CONNECTED.
    ///
    /// Before that, nothing is unescaped or trimmed, and heads and bodies are limited by
    /// [`Limits::max_connect_head_len`]. The body of an ERROR is not: a server that uses a decoder without a
    /// session should check the [command](Self::command).
    pub fn set_version(&mut self, version: Version) {
        self.scanner.set_version(version);
    }

    /// Appends bytes to the inbox. After an error they are dropped.
    #[inline]
    pub fn push(&mut self, bytes: &[u8]) {
        if !self.scanner.has_failed() {
            self.inbox.extend_from_slice(bytes);
        }
    }

    /// Consumes `bytes` if they are one heart-beat and nothing is buffered, without copying it to the inbox.
    /// Returns whether it did.
    #[inline]
    pub(crate) fn take_heart_beat(&mut self, bytes: &[u8]) -> bool {
        bytes == b"\n"
            && self.inbox.is_empty()
            && self.is_between_frames()
            && self.scanner.skip_heart_beat()
    }

    /// Whether the inbox starts between two frames, as far as it was scanned.
    pub(crate) fn is_between_frames(&self) -> bool {
        self.scanner.is_between_frames()
    }

    /// The inbox, for reading into it without a copy. Only append to it, and do not change the bytes that it
    /// contains. After an error its bytes are not used.
    pub fn buffer(&mut self) -> &mut BytesMut {
        &mut self.inbox
    }

    /// The number of bytes in the inbox: those that were not returned as items yet.
    #[must_use]
    pub fn buffered(&self) -> usize {
        self.inbox.len()
    }

    /// The number of bytes received since the start of the stream.
    pub(crate) fn received(&self) -> u64 {
        self.scanner.offset().wrapping_add(self.inbox.len() as u64)
    }

    /// How many line ends between frames a session has skipped.
    pub(crate) fn line_ends(&self) -> u64 {
        self.scanner.skipped_eols().into()
    }

    /// Frees the memory of an empty inbox.
    pub(crate) fn shrink(&mut self) {
        self.inbox = BytesMut::new();
        self.scanner.shrink();
    }

    pub(crate) fn limits(&self) -> &Limits {
        self.scanner.limits()
    }

    /// The command of the frame that is being received, once its line is complete.
    #[must_use]
    pub fn command(&self) -> Option<Command> {
        self.scanner.command()
    }

    /// Takes the next item; `None` if more bytes are needed.
    ///
    /// # Errors
    ///
    /// The bytes break the protocol or a limit. All items before the error have been returned. Every later
    /// call returns the same error.
    #[inline]
    pub fn next_item(&mut self) -> Result<Option<Item>, DecodeError> {
        if self.scanner.skip_body(&self.inbox) { Ok(None) } else { self.take_item() }
    }

    /// Not inlined, so that the rest of [`Decoder::next_item`] is small enough to be.
    #[inline(never)]
    fn take_item(&mut self) -> Result<Option<Item>, DecodeError> {
        loop {
            match self.scanner.scan(&self.inbox) {
                Ok(ScanResult::NeedMore) => return Ok(None),
                Ok(ScanResult::Nul { consumed }) => self.inbox.advance(consumed),
                Ok(ScanResult::Eol { consumed }) => {
                    self.inbox.advance(consumed);
                    return Ok(Some(Item::Eol));
                }
                Ok(ScanResult::Frame(layout)) => {
                    let bytes = self.inbox.split_to(layout.consumed()).freeze();
                    return Ok(Some(Item::Frame(self.found_frame(layout, bytes))));
                }
                Err(_) => return Err(self.error()),
            }
        }
    }

    /// Skips line ends and finds the next frame. The caller has to take its bytes from the inbox next.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "most polls end at its first line")]
    pub(crate) fn find_frame(&mut self) -> Result<Option<Layout>, DecodingFailed> {
        // Every turn of a driver ends with a poll that finds nothing.
        if (self.inbox.is_empty() && self.is_between_frames())
            || self.scanner.skip_body(&self.inbox)
        {
            return Ok(None);
        }
        loop {
            match self.scanner.scan(&self.inbox) {
                Ok(ScanResult::NeedMore) => return Ok(None),
                Ok(ScanResult::Nul { consumed }) => self.inbox.advance(consumed),
                Ok(ScanResult::Eol { consumed }) => {
                    self.inbox.advance(consumed);
                    self.scanner.note_eol();
                }
                Ok(ScanResult::Frame(layout)) => return Ok(Some(layout)),
                Err(_) => return Err(DecodingFailed),
            }
        }
    }

    /// The error that ended decoding.
    #[cold]
    #[inline(never)]
    pub(crate) fn error(&mut self) -> DecodeError {
        self.scanner.failure(&self.inbox)
    }

    /// The headers of the frame that was found.
    #[inline]
    pub(crate) fn found_headers(&self, layout: Layout) -> Headers<'_> {
        self.scanner.headers(layout, &self.inbox)
    }

    /// Reports that the stream has ended. Call it after [`Decoder::next_item`] has returned `None`.
    ///
    /// # Errors
    ///
    /// [`Truncated`](super::DecodeErrorKind::Truncated) if the stream ended inside a frame, or the error that
    /// ended decoding before.
    pub fn finish(&self) -> Result<(), DecodeError> {
        self.scanner.finish(&self.inbox)
    }

    /// The frame that was found, over its bytes.
    #[inline]
    pub(crate) fn found_frame(&self, layout: Layout, bytes: Bytes) -> Frame {
        let Layout { command, encoding, head_len, len, body } = layout;
        let mut head = bytes;
        let body = match body {
            Body::Deliver if len > 0 => head.slice(head_len..head_len + len),
            Body::Deliver | Body::Drop => Bytes::new(),
        };
        head.truncate(head_len);
        Frame::new(command, encoding, self.scanner.spans(), head, body)
    }
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The bytes are left out because they can contain credentials.
        f.debug_struct("Decoder")
            .field("scanner", &self.scanner)
            .field("buffered", &self.inbox.len())
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    /// requirement C-009
    #[test]
    fn debug_shows_no_credential() {
        let mut decoder = Decoder::new(DecoderConfig::default());
        decoder.push(b"CONNECT\npasscode:hush");
        let shown = format!("{decoder:?}");
        assert!(!shown.contains("hush"), "{shown}");
        assert!(shown.starts_with("Decoder {") && shown.ends_with("buffered: 21 }"), "{shown}");
    }
}
