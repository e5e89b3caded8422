//! Decides whether received bytes share their buffer or are copied.
//!
//! A slice keeps its whole allocation alive, but [`Limits`](crate::Limits) counts only the slice.
//! The rules here bound the difference.

use bytes::{Buf, Bytes, BytesMut};

use super::outbox::SHARE_FROM;

/// A received body up to this length can be a small part of its buffer, so a queue copies it.
pub(crate) const SMALL_LEN: usize = 64 << 10;

/// A shorter read counts as this many bytes, so that a small buffer is always shared.
const MIN_READ_LEN: usize = 1 << 10;

/// Returns `body`, or a copy if an outbox that shared it could keep a far larger buffer alive.
#[inline]
pub(crate) fn body_for_outbox(body: &Bytes) -> Bytes {
    match body.len() {
        // The outbox itself copies a shorter one.
        SHARE_FROM..=SMALL_LEN => Bytes::copy_from_slice(body),
        _ => body.clone(),
    }
}

/// Decides how frames leave the read buffer, so that each keeps at most 8 times its body or 512 KiB
/// allocated, whichever is more. Only a head that is larger by itself exceeds that.
///
/// A frame shares the buffer if its body, or the last read up to [`SMALL_LEN`], is at least a
/// quarter of the buffer's capacity after its last rise. Any other frame is copied. The bound holds
/// because:
///
/// * The buffer's allocation is at most twice that capacity. `BytesMut` reports only the capacity
///   that follows the decoded bytes, which is the whole allocation if the buffer is new or has been
///   rewound. A buffer that grows in place can keep its decoded bytes, but it at least doubles.
/// * An allocation cannot grow while a frame shares it.
/// * `copies` holds frames of up to [`SMALL_LEN`] bytes, and grows only for one that does not fit,
///   so it stays below twice that. A longer frame gets an allocation of its own.
///
/// The first point is how `bytes` behaves, not what it documents. A property in
/// `tests/allocations/retention.rs` checks it.
pub(super) struct Retention {
    /// The buffer's capacity at the last poll. Decoding lowers it, and only `reserve` raises it.
    capacity: usize,
    /// A quarter of the capacity after its last rise.
    quarter: usize,
    /// The length of the last read, from [`MIN_READ_LEN`] to [`SMALL_LEN`].
    read_len: usize,
    /// Small frames are copied here, which needs no allocation once the earlier ones are dropped.
    copies: BytesMut,
    /// How many bytes have been copied since the buffer was last replaced.
    copied_len: usize,
}

impl Retention {
    pub(super) fn new() -> Self {
        Self {
            capacity: 0,
            quarter: 0,
            read_len: MIN_READ_LEN,
            copies: BytesMut::new(),
            copied_len: 0,
        }
    }

    /// Records the buffer's capacity. Call it at each poll before any decoding, because the driver
    /// can reserve capacity without reading anything.
    #[inline]
    pub(super) fn note_capacity(&mut self, capacity: usize) {
        if capacity > self.capacity {
            self.quarter = capacity.div_ceil(4);
        }
        self.capacity = capacity;
    }

    /// Records how many bytes have arrived since the last poll.
    #[inline]
    pub(super) fn note_read(&mut self, len: usize) {
        self.read_len = len.clamp(MIN_READ_LEN, SMALL_LEN);
    }

    /// Whether a frame with a body of this length may share the buffer.
    #[inline]
    pub(super) fn may_share(&self, body_len: usize) -> bool {
        self.read_len >= self.quarter || body_len >= self.quarter
    }

    /// Removes a frame of `len` bytes from the start of `buffer`, and returns a copy.
    pub(super) fn take_copy(&mut self, buffer: &mut BytesMut, len: usize) -> Bytes {
        let frame = buffer.get(..len).unwrap_or_default();
        let copy = if len <= SMALL_LEN {
            self.copies.extend_from_slice(frame);
            self.copies.split().freeze()
        } else {
            Bytes::copy_from_slice(frame)
        };
        buffer.advance(len);
        self.copied_len = self.copied_len.saturating_add(len);
        copy
    }

    /// Whether copying frames has cost so much that a smaller buffer would be cheaper, even if it
    /// has to grow again.
    pub(super) fn is_oversized(&self) -> bool {
        self.copied_len > self.quarter
    }
}
