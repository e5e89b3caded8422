//! The outbox: the bytes to write. Small frames share a buffer, large bodies are not copied.

use alloc::collections::VecDeque;
use core::fmt;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::utf8::is_utf8;

/// The queue of bytes that are waiting to be written to the peer.
///
/// It implements [`bytes::Buf`]: write its [chunks](Buf::chunk), then [`advance`](Buf::advance) it
/// by the number of bytes written. For a WebSocket, take whole frames with [`Outbox::next_frame`]
/// or fragments with [`Outbox::next_piece`].
///
/// **Flush the transport after writing**, and follow the other
/// [rules for drivers](crate::Io#rules-for-drivers).
///
/// **Set `TCP_NODELAY` or use vectored writes.** A body of 1 KiB or more is a separate chunk. If
/// each chunk gets its own write, Nagle's algorithm can delay the end of every such frame by about
/// 40 ms.
///
/// ```
/// use bytes::Buf;
/// use stomp_proto::{Client, ClientConfig};
/// # use core::time::Duration;
/// # fn main() -> Result<(), stomp_proto::UsageError> {
/// let mut client = Client::new(ClientConfig::new("broker"), Duration::ZERO)?;
/// let written = client.outbox().chunk().len();
/// client.outbox().advance(written);
/// assert!(client.outbox().is_empty());
/// # Ok(())
/// # }
/// ```
pub struct Outbox {
    /// Completed chunks of output, which are written before `tail`.
    chunks: VecDeque<Bytes>,
    /// The write buffer, to which heads and small bodies are appended.
    tail: BytesMut,
    /// Each queued frame or heart-beat. Their lengths add up to `len`.
    frames: VecDeque<Queued>,
    /// Whether the buffers have grown for more than [`BURST`] bytes or [`BURST_FRAMES`] frames.
    has_grown: bool,
    /// Whether the driver has taken a part of the first frame.
    is_within_frame: bool,
    len: usize,
    /// How many bytes the driver has taken for writing since the session began.
    written: u64,
    /// How many queued bytes were discarded without being written.
    discarded: usize,
    /// The peak number of queued bytes.
    max_len: usize,
    /// How many heart-beats were queued.
    beats: u64,
    /// Whether LF follows the NUL of a frame, because the peer needs it.
    ends_with_eol: bool,
}

/// A buffer that has held more bytes than this is freed when it becomes empty. Smaller ones are
/// reused, so that a busy session does not allocate, even for a 64 KiB read after a partial frame.
pub(super) const BURST: usize = 128 << 10;

/// Like [`BURST`], for the outbox's queues, which take up to 80 bytes per frame.
const BURST_FRAMES: usize = 1024;

/// The highest `max_outbox_len` that takes effect.
///
/// Shared bodies take no memory, so on a 32-bit target their lengths could overflow the outbox's.
/// The rest of the range is for the frame that crosses the limit, whose body can take half of it,
/// and for the frames that ignore the limit.
pub(super) const MAX_OUTBOX_LEN: usize = usize::MAX / 4;

/// Enough bytes for the command and headers of most frames.
const HEAD_CAPACITY: usize = 256;

/// An encoded frame or heart-beat, to be sent as one WebSocket message.
#[derive(Clone, PartialEq, Eq)]
pub struct OutgoingFrame {
    /// The encoded frame or heart-beat.
    pub bytes: Bytes,
    /// Whether the bytes are valid UTF-8, so that they can be sent as a text message.
    pub is_text: bool,
}

/// A part of an encoded frame, to be sent as one WebSocket fragment (RFC 6455, section 5.4).
#[derive(Clone, PartialEq, Eq)]
pub struct FramePiece {
    /// The bytes of this piece, which are never empty.
    pub bytes: Bytes,
    /// Whether the whole frame is valid UTF-8, so that it can be a text message.
    pub is_text: bool,
    /// Whether this is the first piece of its frame.
    pub is_first: bool,
    /// Whether this is the last piece of its frame.
    pub is_last: bool,
}

#[derive(Clone, Copy)]
struct Queued {
    /// The number of bytes of this frame that are still queued.
    len: usize,
    /// Whether the frame is valid UTF-8, if that has been checked.
    is_text: Option<bool>,
}

/// A body of this length or more is shared instead of copied.
pub(crate) const SHARE_FROM: usize = 1024;

impl Outbox {
    pub(crate) fn new() -> Self {
        Self {
            chunks: VecDeque::new(),
            tail: BytesMut::new(),
            frames: VecDeque::new(),
            has_grown: false,
            is_within_frame: false,
            len: 0,
            written: 0,
            discarded: 0,
            max_len: 0,
            beats: 0,
            ends_with_eol: false,
        }
    }

    /// Appends LF to each later frame (STOMP 1.2, "STOMP Frames").
    pub(crate) fn end_frames_with_eol(&mut self) {
        self.ends_with_eol = true;
    }

    /// Returns the number of bytes that are waiting to be written.
    #[must_use]
    pub fn len(&self) -> usize {
        self.remaining()
    }

    /// Returns `true` if there is nothing to write.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Removes and returns the next frame or heart-beat, or `None` if the outbox is empty.
    ///
    /// If a part of the frame was already taken, this returns the remainder. A body of 1 KiB or
    /// more is copied, which [`Outbox::next_piece`] avoids.
    pub fn next_frame(&mut self) -> Option<OutgoingFrame> {
        let Queued { len, is_text } = *self.frames.front()?;
        // The remainder of a frame can begin in the middle of a character.
        let is_text = if self.is_within_frame { None } else { is_text };
        let bytes = self.copy_to_bytes(len);
        let is_text = is_text.unwrap_or_else(|| is_utf8(&bytes));
        Some(OutgoingFrame { bytes, is_text })
    }

    /// Removes and returns the next piece of a frame without copying, or `None` if the outbox is
    /// empty.
    ///
    /// A small frame or a heart-beat is one piece. A body of 1 KiB or more is a separate piece,
    /// shared by all sessions that deliver it. Send the pieces of a frame as the fragments of one
    /// WebSocket message.
    ///
    /// ```
    /// use core::time::Duration;
    /// use stomp_proto::{Client, ClientConfig, FramePiece};
    /// # fn main() -> Result<(), stomp_proto::UsageError> {
    /// let mut client = Client::new(ClientConfig::new("broker"), Duration::ZERO)?;
    /// while let Some(FramePiece { bytes, is_text, is_first, is_last }) = client.outbox().next_piece() {
    ///     let opcode = match (is_first, is_text) {
    ///         (false, _) => "continuation",
    ///         (true, true) => "text",
    ///         (true, false) => "binary",
    ///     };
    ///     assert!(bytes.starts_with(b"CONNECT") && opcode == "text" && is_last);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn next_piece(&mut self) -> Option<FramePiece> {
        let frame = self.frames.front_mut()?;
        let len = frame.len;
        let is_first = !self.is_within_frame;
        let is_text = *frame.is_text.get_or_insert_with(|| {
            // Chunks end with a line or with a body, so no character spans two.
            let chunks = self.chunks.iter().map(|chunk| &chunk[..]).chain([&self.tail[..]]);
            let mut pieces = chunks.scan(len, |rest, chunk| {
                let piece = chunk.get(..*rest).unwrap_or(chunk);
                *rest -= piece.len();
                (!piece.is_empty()).then_some(piece)
            });
            pieces.all(is_utf8)
        });
        let bytes = self.copy_to_bytes(len.min(self.chunk().len()));
        Some(FramePiece { is_last: bytes.len() == len, bytes, is_text, is_first })
    }

    /// Notes whether the frame that was queued last is UTF-8, so that its body is not read again.
    #[inline]
    pub(crate) fn note_text(&mut self, is_text: bool) {
        if let Some(frame) = self.frames.back_mut() {
            frame.is_text = Some(is_text);
        }
    }

    /// Performs one vectored write, removes the written bytes, and returns their number. It does
    /// not flush. If the outbox is empty, the writer gets one empty buffer.
    ///
    /// On Linux, a vectored write to a socket can raise SIGPIPE after the peer has left. Rust
    /// programs ignore that signal, and a host in another language must do so too.
    ///
    /// # Errors
    ///
    /// Returns the writer's error, and removes nothing. Retry after `Interrupted` or `WouldBlock`.
    /// After any other error, call
    /// [`Session::handle_write_failed`](crate::Session::handle_write_failed).
    ///
    /// `Ok(0)` with a non-empty outbox means that the writer accepts nothing more, like a full slice.
    #[cfg(feature = "std")]
    pub fn write_to(&mut self, writer: &mut impl std::io::Write) -> std::io::Result<usize> {
        let mut slices = [std::io::IoSlice::new(&[]); 16];
        let written = writer.write_vectored(self.slices_to_write(&mut slices))?;
        self.advance(written);
        Ok(written)
    }

    /// Calls a non-blocking vectored write once, and removes the bytes that it accepts.
    ///
    /// This implements [`Transport::poll_write`](crate::driver::Transport::poll_write) for a byte
    /// stream. Nothing is removed if `write` is pending or fails. The notes on an empty outbox and on
    /// SIGPIPE at [`write_to`](Self::write_to) apply here too.
    #[cfg(feature = "std")]
    pub fn poll_write_with(
        &mut self,
        write: impl FnOnce(&[std::io::IoSlice<'_>]) -> core::task::Poll<std::io::Result<usize>>,
    ) -> core::task::Poll<std::io::Result<()>> {
        let mut slices = [std::io::IoSlice::new(&[]); 64];
        write(self.slices_to_write(&mut slices)).map_ok(|len| self.advance(len))
    }

    /// Fills an array of empty slices with the first chunks, and returns the part to write.
    ///
    /// An empty outbox gives one empty slice, because `writev` on macOS fails without any. The write
    /// is not skipped, because a TLS stream can use it to make progress, and a poll loop would lose
    /// its `Pending`.
    #[cfg(feature = "std")]
    fn slices_to_write<'a, 'b>(
        &'a self,
        slices: &'b mut [std::io::IoSlice<'a>],
    ) -> &'b [std::io::IoSlice<'a>] {
        let filled = self.chunks_vectored(slices);
        slices.get(..filled.max(1)).unwrap_or_default()
    }

    /// Returns how many bytes the driver has taken for writing since the session began.
    pub(crate) fn written(&self) -> u64 {
        self.written
    }

    /// Returns the peak number of queued bytes.
    pub(crate) fn max_len(&self) -> usize {
        self.max_len
    }

    /// How many heart-beats were queued.
    pub(crate) fn beats(&self) -> u64 {
        self.beats
    }

    /// Returns the stream offset at which the queued output ends.
    pub(crate) fn end(&self) -> u64 {
        self.written.wrapping_add(self.len as u64)
    }

    /// Queues one frame: the head that `head` appends, the `shared` bytes, and the end of a frame.
    ///
    /// If `head` fails nothing is queued.
    pub(crate) fn frame<E>(
        &mut self,
        head: impl FnOnce(&mut BytesMut) -> Result<(), E>,
        shared: &[&Bytes],
    ) -> Result<(), E> {
        let is_shared = |bytes: &&Bytes| bytes.len() >= SHARE_FROM;
        if self.tail.capacity() < HEAD_CAPACITY && (self.len == 0 || shared.iter().any(is_shared)) {
            // An idle session frees the write buffer, and a shared body splits it off. It would then
            // reallocate for each header. So reserve capacity, for more frames at once if the queue
            // is long.
            self.tail.reserve(HEAD_CAPACITY * self.frames.len().clamp(1, 64));
        }
        let start = self.tail.len();
        if let Err(error) = head(&mut self.tail) {
            self.tail.truncate(start);
            return Err(error);
        }
        let mut len = self.tail.len() - start;
        for bytes in shared {
            match bytes.len() {
                0 => {}
                1..SHARE_FROM => self.tail.extend_from_slice(bytes),
                _ => self.put_shared(bytes),
            }
            len += bytes.len();
        }
        self.tail.extend_from_slice(b"\0");
        if self.ends_with_eol {
            self.tail.extend_from_slice(b"\n");
        }
        self.commit(len + 1 + usize::from(self.ends_with_eol));
        Ok(())
    }

    /// Queues a heart-beat. LF is a valid one in every version (STOMP 1.2, "Heart-beating").
    pub(crate) fn beat(&mut self) {
        self.beats = self.beats.wrapping_add(1);
        self.tail.put_u8(b'\n');
        self.commit(1);
    }

    /// Whether a heart-beat is queued last.
    pub(crate) fn ends_with_beat(&self) -> bool {
        // A single LF is either a heart-beat or the end of a frame, which serves as one.
        self.frames.back().is_some_and(|frame| frame.len == 1) && self.tail.last() == Some(&b'\n')
    }

    /// Drops all output and frees the buffers.
    #[cold]
    pub(crate) fn discard(&mut self) {
        self.discarded = self.discarded.saturating_add(self.len);
        self.chunks = VecDeque::new();
        self.tail = BytesMut::new();
        self.frames = VecDeque::new();
        self.len = 0;
        self.is_within_frame = false;
        self.has_grown = false;
    }

    /// Drops the frames of which no byte was taken.
    ///
    /// The rest of a frame that was taken in part stays. Without it the peer would read what follows as
    /// a part of that frame.
    pub(crate) fn discard_unwritten(&mut self) {
        let rest = match self.frames.front() {
            Some(frame) if self.is_within_frame => frame.len,
            _ => return self.discard(),
        };
        self.frames.truncate(1);
        self.discarded = self.discarded.saturating_add(self.len - rest);
        self.len = rest;
        let mut kept = rest;
        for chunk in &mut self.chunks {
            chunk.truncate(kept);
            kept -= chunk.len();
        }
        self.chunks.retain(|chunk| !chunk.is_empty());
        self.tail.truncate(kept);
    }

    /// Returns whether any queued bytes were dropped instead of written.
    #[cfg(feature = "std")]
    pub(crate) fn has_discarded(&self) -> bool {
        self.discarded > 0
    }

    /// Frees the buffers if they are empty.
    pub(crate) fn shrink(&mut self) {
        if self.len == 0 {
            self.discard();
        }
    }

    #[inline]
    fn commit(&mut self, len: usize) {
        self.frames.push_back(Queued { len, is_text: None });
        self.len += len;
        // Shared bodies do not count as the outbox's memory, but their queue entries do.
        self.has_grown |= self.tail.len() > BURST || self.frames.len() > BURST_FRAMES;
        self.max_len = self.max_len.max(self.len);
    }

    fn put_shared(&mut self, bytes: &Bytes) {
        if !self.tail.is_empty() {
            self.has_grown |= self.tail.len() > BURST;
            let tail = self.tail.split().freeze();
            self.chunks.push_back(tail);
        }
        self.chunks.push_back(bytes.clone());
    }

    /// Advances by less than the whole outbox.
    #[inline(never)]
    fn advance_within(&mut self, mut count: usize) {
        self.note_written(count);
        while let Some(chunk) = self.chunks.front_mut() {
            if count < chunk.len() {
                return chunk.advance(count);
            }
            count -= chunk.len();
            self.chunks.pop_front();
        }
        self.tail.advance(count);
    }

    /// Notes that bytes were taken, and removes the frames that are complete.
    fn note_written(&mut self, count: usize) {
        self.len -= count;
        self.written = self.written.saturating_add(count as u64);
        let mut count = count;
        while let Some(frame) = self.frames.front_mut() {
            if count < frame.len {
                frame.len -= count;
                self.is_within_frame |= count > 0;
                return;
            }
            count -= frame.len;
            self.frames.pop_front();
            self.is_within_frame = false;
        }
    }
}

impl Buf for Outbox {
    fn remaining(&self) -> usize {
        self.len
    }

    #[inline]
    fn chunk(&self) -> &[u8] {
        self.chunks.front().map_or(&self.tail, |chunk| chunk)
    }

    /// Removes `count` written bytes, or all bytes if there are fewer.
    #[inline]
    fn advance(&mut self, count: usize) {
        if count < self.len {
            return self.advance_within(count);
        }
        self.written = self.written.wrapping_add(self.len as u64);
        self.len = 0;
        self.is_within_frame = false;
        if self.has_grown {
            return self.shrink();
        }
        self.frames.clear();
        // The buffer is used again from its start.
        self.tail.clear();
        if !self.chunks.is_empty() {
            self.chunks.clear();
        }
    }

    #[cfg(feature = "std")]
    fn chunks_vectored<'a>(&'a self, slices: &mut [std::io::IoSlice<'a>]) -> usize {
        let tail = Some(&self.tail[..]).filter(|tail| !tail.is_empty());
        let chunks = self.chunks.iter().map(|chunk| &chunk[..]).chain(tail);
        let filled = slices.iter_mut().zip(chunks);
        filled.map(|(slice, chunk)| *slice = std::io::IoSlice::new(chunk)).count()
    }

    fn copy_to_bytes(&mut self, len: usize) -> Bytes {
        let len = len.min(self.len);
        let bytes = match self.chunks.front_mut() {
            Some(chunk) if len < chunk.len() => chunk.split_to(len),
            Some(chunk) if len == chunk.len() => self.chunks.pop_front().unwrap_or_default(),
            None => self.tail.split_to(len).freeze(),
            Some(_) => {
                let mut bytes = BytesMut::with_capacity(len);
                bytes.put(self.take(len));
                return bytes.freeze();
            }
        };
        self.note_written(len);
        if self.has_grown {
            self.shrink();
        }
        bytes
    }
}

impl fmt::Debug for OutgoingFrame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `Debug` omits the bytes, because CONNECT can contain a passcode.
        f.debug_struct("OutgoingFrame")
            .field("len", &self.bytes.len())
            .field("is_text", &self.is_text)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for FramePiece {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `Debug` omits the bytes, because CONNECT can contain a passcode.
        f.debug_struct("FramePiece")
            .field("len", &self.bytes.len())
            .field("is_text", &self.is_text)
            .field("is_first", &self.is_first)
            .field("is_last", &self.is_last)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Outbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `Debug` omits the bytes, because CONNECT can contain a passcode.
        f.debug_struct("Outbox")
            .field("frames", &self.frames.len())
            .field("len", &self.len)
            .field("written", &self.written)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
