//! Output buffers for the encoder.

use alloc::vec::Vec;
use core::fmt;

use bytes::BytesMut;

/// An output buffer for a [`FrameWriter`](super::FrameWriter), such as a [`BytesMut`], a `Vec<u8>`
/// or a [`SliceBuffer`].
///
/// Unlike a [`bytes::BufMut`], it can be rewound, so that a rejected frame leaves no partial
/// output.
pub trait Buffer {
    /// Appends bytes to the buffer. If they do not fit, it must discard them but still advance its
    /// position.
    fn append_bytes(&mut self, bytes: &[u8]);

    /// Returns the number of bytes appended so far, including any that did not fit.
    fn position(&self) -> usize;

    /// Truncates the buffer to an earlier [`position`](Self::position).
    fn rewind_to(&mut self, position: usize);

    /// Returns the buffer's maximum size in bytes, which is unlimited by default. A frame that
    /// would exceed it is rejected.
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

/// A fixed-size [`Buffer`] over a byte slice, such as an array on the stack.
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
    /// Creates an empty buffer that writes to the start of `memory`.
    pub fn new(memory: &'a mut [u8]) -> Self {
        Self { memory, position: 0 }
    }

    /// Returns the bytes of the frames written so far. The rest of the slice may hold parts of a
    /// rejected frame.
    #[must_use]
    pub fn filled(&self) -> &[u8] {
        self.memory.get(..self.position).unwrap_or_default()
    }
}

impl Buffer for SliceBuffer<'_> {
    #[inline]
    fn append_bytes(&mut self, bytes: &[u8]) {
        let end = self.position.saturating_add(bytes.len());
        if let Some(target) = self.memory.get_mut(self.position..end) {
            target.copy_from_slice(bytes);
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
        // `Debug` omits the buffer, because a CONNECT frame can contain a passcode.
        f.debug_struct("SliceBuffer").field("position", &self.position).finish_non_exhaustive()
    }
}
