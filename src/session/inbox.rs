//! Buffers received bytes until they are decoded, and manages that memory.

use bytes::BytesMut;

use super::outbox::BURST;
use super::retention::Retention;
use crate::codec::{Decoder, DecoderConfig, DecodingFailed, Layout};
use crate::frame::Frame;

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
    /// Whether a server has begun to take a silent client's frames despite a full outbox.
    pub(super) has_last_frames: bool,
    retention: Retention,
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
            has_last_frames: false,
            retention: Retention::new(),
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
        let buffer = self.decoder.buffer();
        self.retention.note_capacity(buffer.capacity());
        if new > 0 {
            self.max_len = self.max_len.max(buffer.len());
            self.has_grown |= buffer.len() > BURST;
            self.retention.note_read(new);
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
                self.release_grown_buffer();
            }
        }
        found
    }

    /// Takes the frame that was found.
    #[inline]
    pub(super) fn take_frame(&mut self, layout: Layout) -> Frame {
        let buffer = self.decoder.buffer();
        let bytes = if self.retention.may_share(layout.len) {
            buffer.split_to(layout.consumed()).freeze()
        } else {
            self.retention.take_copy(buffer, layout.consumed())
        };
        self.decoder.found_frame(layout, bytes)
    }

    /// Frees a grown buffer if it is empty. A busy session's may never be, so it is also replaced
    /// when it is too large for frames to share.
    fn release_grown_buffer(&mut self) {
        if self.retention.is_oversized() {
            // Only an incomplete frame is left. It moves once, because no frame is copied before it.
            let buffer = self.decoder.buffer();
            *buffer = BytesMut::from(&buffer[..]);
            self.forget_buffer();
        }
        self.shrink();
    }

    /// Frees the buffers if they are empty.
    pub(super) fn shrink(&mut self) {
        if self.decoder.buffered() == 0 {
            self.decoder.shrink();
            self.forget_buffer();
        }
    }

    fn forget_buffer(&mut self) {
        self.has_grown = false;
        self.retention = Retention::new();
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
