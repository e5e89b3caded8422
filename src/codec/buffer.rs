//! What frames are written into.

use alloc::vec::Vec;
use core::fmt;

use bytes::BytesMut;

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
