//! Buffers received bytes until they are decoded, and manages that memory.

use bytes::{Buf, BytesMut};

use super::outbox::BURST;
use crate::codec::{Decoder, DecoderConfig, DecodingFailed, Layout};
use crate::frame::Frame;

/// A frame may keep a read buffer of this size in memory, however small the frame is.
const SMALL_BUFFER: usize = 4 << 10;

/// A decoder with back-pressure and statistics.
pub(crate) struct Inbox {
    pub(crate) decoder: Decoder,
    /// The decoder's count of received bytes at the last poll, to detect new input.
    known: u64,
    /// How many bytes were dropped because the session had ended.
    dropped: u64,
    /// How many of the buffered bytes contain no whole frame.
    examined: usize,
    /// The peak number of buffered bytes.
    max_len: usize,
    /// Whether the buffer has grown for more than [`BURST`] bytes.
    has_grown: bool,
    /// Whether the last read filled only a small part of a large buffer.
    is_sparse: bool,
    /// Small frames of a sparse buffer are copied here. A frame keeps its whole buffer in memory, and each
    /// read would need a new one while the application keeps the frames.
    copies: BytesMut,
}

impl Inbox {
    pub(super) fn new(config: DecoderConfig) -> Self {
        Self {
            decoder: Decoder::new(config),
            known: 0,
            dropped: 0,
            examined: 0,
            max_len: 0,
            has_grown: false,
            is_sparse: false,
            copies: BytesMut::new(),
        }
    }

    /// Returns the number of bytes received since the last call. The driver can append to the
    /// buffer directly, so they cannot be counted on arrival.
    #[inline]
    pub(super) fn take_new_len(&mut self) -> usize {
        let received = self.decoder.received();
        let new = received.saturating_sub(self.known);
        self.known = received;
        let new = usize::try_from(new).unwrap_or(usize::MAX);
        if new > 0 {
            let buffer = self.decoder.buffer();
            self.max_len = self.max_len.max(buffer.len());
            self.has_grown |= buffer.len() > BURST;
            self.is_sparse = is_small_part(new, buffer);
        }
        new
    }

    /// Whether the last `len` bytes are only heart-beats.
    pub(super) fn ends_with_beats(&mut self, len: usize) -> bool {
        // Inside a frame, a line ending is not a heart-beat.
        let is_between_frames = self.decoder.is_between_frames();
        let mut last = self.decoder.buffer().iter().rev().take(len);
        is_between_frames && last.all(|byte| matches!(byte, b'\n' | b'\r' | 0))
    }

    /// Whether there is input that the application has not polled yet.
    pub(super) fn has_backlog(&self) -> bool {
        self.decoder.buffered() > self.examined
    }

    /// Whether more bytes wait for the application than `max_inbox_len` allows.
    pub(super) fn is_full(&self) -> bool {
        self.decoder.buffered().saturating_sub(self.examined) > self.decoder.limits().max_inbox_len
    }

    /// Finds the next complete frame.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the result is large, and matched at once")]
    pub(super) fn find_frame(&mut self) -> Result<Option<Layout>, DecodingFailed> {
        let found = self.decoder.find_frame();
        if let Ok(Some(_)) = found {
            self.examined = 0;
        } else {
            self.examined = self.decoder.buffered();
            if self.has_grown {
                self.shrink();
            }
        }
        found
    }

    /// Takes the frame that was found.
    #[inline]
    pub(super) fn take_frame(&mut self, layout: Layout) -> Frame {
        let buffer = self.decoder.buffer();
        let len = layout.consumed();
        let bytes = if self.is_sparse && is_small_part(len, buffer) {
            self.copies.extend_from_slice(buffer.get(..len).unwrap_or_default());
            buffer.advance(len);
            self.copies.split()
        } else {
            buffer.split_to(len)
        };
        self.decoder.found_frame(layout, bytes.freeze())
    }

    /// Frees the buffers if they are empty.
    pub(super) fn shrink(&mut self) {
        if self.decoder.buffered() == 0 {
            self.decoder.shrink();
            self.copies = BytesMut::new();
            self.has_grown = false;
        }
    }

    /// Drops what is buffered, because the session has ended.
    pub(super) fn discard(&mut self) {
        self.dropped = self.dropped.wrapping_add(self.decoder.buffered() as u64);
        self.decoder.buffer().clear();
        self.shrink();
    }

    /// Returns the number of bytes received in this session.
    pub(super) fn received(&self) -> u64 {
        self.decoder.received().wrapping_add(self.dropped)
    }

    pub(super) fn max_len(&self) -> usize {
        self.max_len
    }
}

#[inline]
fn is_small_part(len: usize, buffer: &BytesMut) -> bool {
    buffer.capacity() > SMALL_BUFFER && len < buffer.capacity() / 4
}
