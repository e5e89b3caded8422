//! The outbox: the bytes to write. Small frames share a buffer, large bodies are not copied.

use alloc::collections::VecDeque;
use core::fmt;

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// The bytes that the driver writes to the peer, in order.
///
/// It is a [`bytes::Buf`]: write its [`chunk`](Buf::chunk)s and [`advance`](Buf::advance) it by what was
/// written. For a transport with messages (WebSocket), take whole frames with [`Outbox::next_frame`], or
/// their pieces with [`Outbox::next_piece`].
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
    /// The bytes before `tail`.
    chunks: VecDeque<Bytes>,
    /// Heads and small bodies are appended here.
    tail: BytesMut,
    /// Each queued frame or heart-beat. Their lengths add up to `len`.
    frames: VecDeque<Queued>,
    /// Whether the buffers have grown for more than [`BURST`] bytes or [`BURST_FRAMES`] frames.
    has_grown: bool,
    /// Whether a part of the first frame was handed out.
    is_within_frame: bool,
    len: usize,
    /// How many bytes were handed out since the session began.
    written: u64,
    /// The largest `len` so far.
    max_len: usize,
    /// How many heart-beats were queued.
    beats: u64,
    /// Whether LF follows the NUL of a frame, because the peer needs it.
    ends_with_eol: bool,
}

/// A buffer that has held more bytes gives its memory back as soon as it runs empty. A smaller one is used
/// again, so that a working session does not allocate: not with reads of 64 KiB and the rest of a frame either.
pub(super) const BURST: usize = 128 << 10;

/// The same for the queues of an outbox, which take up to 80 bytes for a frame.
const BURST_FRAMES: usize = 1024;

/// How many bytes most heads need.
const ROOM: usize = 256;

/// One frame or heart-beat: one message of a transport with messages.
#[derive(Clone, PartialEq, Eq)]
pub struct OutgoingFrame {
    /// Its bytes.
    pub bytes: Bytes,
    /// Whether they are valid UTF-8, so that they can be a text message.
    pub is_text: bool,
}

/// A piece of a frame or heart-beat: one fragment of a WebSocket message (RFC 6455, section 5.4).
#[derive(Clone, PartialEq, Eq)]
pub struct FramePiece {
    /// Its bytes; never empty.
    pub bytes: Bytes,
    /// Whether the whole frame is valid UTF-8, so that it can be a text message.
    pub is_text: bool,
    /// Whether it begins the frame. Every other piece is a continuation.
    pub is_first: bool,
    /// Whether it ends the frame.
    pub is_last: bool,
}

#[derive(Clone, Copy)]
struct Queued {
    /// How many of its bytes remain.
    len: usize,
    /// Whether it is UTF-8. `None`: nobody has looked.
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
            max_len: 0,
            beats: 0,
            ends_with_eol: false,
        }
    }

    /// Sets the end of the next frames: NUL, or NUL and LF (STOMP 1.2, "STOMP Frames").
    pub(crate) fn end_frames_with_eol(&mut self) {
        self.ends_with_eol = true;
    }

    /// Whether there is nothing to write.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Takes the next frame or heart-beat whole; `None` if there is nothing to write.
    ///
    /// If a part of it was already taken, the rest is returned. A body of 1 KiB or more is copied behind its
    /// head; [`Outbox::next_piece`] avoids that.
    pub fn next_frame(&mut self) -> Option<OutgoingFrame> {
        let Queued { len, is_text } = *self.frames.front()?;
        // A rest can begin inside a character.
        let is_text = is_text.filter(|_| !self.is_within_frame);
        let bytes = self.copy_to_bytes(len);
        let is_text = is_text.unwrap_or_else(|| core::str::from_utf8(&bytes).is_ok());
        Some(OutgoingFrame { bytes, is_text })
    }

    /// Takes the next piece of a frame or heart-beat without a copy; `None` if there is nothing to write.
    ///
    /// A small frame is one piece. A body of 1 KiB or more is a piece of its own, which all sessions share
    /// that deliver it. Send the pieces of a frame as the fragments of one WebSocket message.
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
        let (len, is_first) = (frame.len, !self.is_within_frame);
        let is_text = *frame.is_text.get_or_insert_with(|| {
            // Chunks end with a line or with a body, so no character spans two.
            let chunks = self.chunks.iter().map(|chunk| &chunk[..]).chain([&self.tail[..]]);
            let mut pieces = chunks.scan(len, |rest, chunk| {
                let piece = chunk.get(..*rest).unwrap_or(chunk);
                *rest -= piece.len();
                (!piece.is_empty()).then_some(piece)
            });
            pieces.all(|piece| core::str::from_utf8(piece).is_ok())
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

    /// Writes as much as the writer accepts in one call, many chunks at once. Returns the number of bytes, and
    /// removes only these.
    ///
    /// # Errors
    ///
    /// Those of the writer, which is called once. After an error nothing was removed. Call again at once after
    /// `ErrorKind::Interrupted`, and when the writer is ready after `ErrorKind::WouldBlock`; a loop with
    /// [`Session::poll_io`](crate::Session::poll_io) does both by going on. After any other error,
    /// call [`Session::handle_write_failed`](crate::Session::handle_write_failed).
    ///
    /// `Ok(0)` with a non-empty outbox means that the writer accepts nothing more, like a full slice.
    #[cfg(feature = "std")]
    pub fn write_to(&mut self, writer: &mut impl std::io::Write) -> std::io::Result<usize> {
        let mut slices = [std::io::IoSlice::new(&[]); 16];
        let filled = self.chunks_vectored(&mut slices);
        let written = writer.write_vectored(slices.get(..filled).unwrap_or_default())?;
        self.advance(written);
        Ok(written)
    }

    /// Calls a non-blocking vectored write once, and removes the bytes that it accepts.
    ///
    /// This implements [`Transport::poll_write`](crate::driver::Transport::poll_write) for a byte
    /// stream. Nothing is removed if `write` is pending or fails.
    #[cfg(feature = "std")]
    pub fn poll_write_with(
        &mut self,
        write: impl FnOnce(&[std::io::IoSlice<'_>]) -> core::task::Poll<std::io::Result<usize>>,
    ) -> core::task::Poll<std::io::Result<()>> {
        let mut slices = [std::io::IoSlice::new(&[]); 64];
        let filled = self.chunks_vectored(&mut slices);
        write(slices.get(..filled).unwrap_or_default()).map_ok(|len| self.advance(len))
    }

    /// How many bytes were handed out since the session began.
    pub(crate) fn written(&self) -> u64 {
        self.written
    }

    /// The most bytes that were queued.
    pub(crate) fn max_len(&self) -> usize {
        self.max_len
    }

    /// How many heart-beats were queued.
    pub(crate) fn beats(&self) -> u64 {
        self.beats
    }

    /// How many bytes will have been handed out when the outbox is empty.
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
        if self.tail.capacity() < ROOM && shared.iter().any(is_shared) {
            // The old capacity went with the last shared body. Without this, the tail would grow at each line.
            // The longer the queue, the more heads share an allocation.
            self.tail.reserve(ROOM * self.frames.len().clamp(1, 64));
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

    /// Queues a heart-beat. STOMP 1.2, "Heart-beating": one line end; LF is one in every version.
    pub(crate) fn beat(&mut self) {
        self.beats = self.beats.wrapping_add(1);
        self.tail.put_u8(b'\n');
        self.commit(1);
    }

    /// Whether a heart-beat is queued last.
    pub(crate) fn ends_with_beat(&self) -> bool {
        // A remaining length of 1 with LF is a heart-beat, or the LF behind a frame, which serves as one.
        self.frames.back().is_some_and(|it| it.len == 1) && self.tail.last() == Some(&b'\n')
    }

    /// Drops everything, and gives the memory back.
    #[cold]
    pub(crate) fn discard(&mut self) {
        (self.chunks, self.tail, self.frames) = Default::default();
        (self.len, self.is_within_frame, self.has_grown) = (0, false, false);
    }

    /// Drops the frames of which no byte was handed out.
    ///
    /// The rest of a frame that was handed out in part stays. Without it the peer would read what follows as
    /// a part of that frame.
    pub(crate) fn discard_unwritten(&mut self) {
        let rest = match self.frames.front() {
            Some(frame) if self.is_within_frame => frame.len,
            _ => return self.discard(),
        };
        self.frames.truncate(1);
        self.len = rest;
        let mut kept = rest;
        for chunk in &mut self.chunks {
            chunk.truncate(kept);
            kept -= chunk.len();
        }
        self.chunks.retain(|chunk| !chunk.is_empty());
        self.tail.truncate(kept);
    }

    /// Gives the memory back, if there is nothing to write.
    pub(crate) fn shrink(&mut self) {
        if self.len == 0 {
            self.discard();
        }
    }

    #[inline]
    fn commit(&mut self, len: usize) {
        self.frames.push_back(Queued { len, is_text: None });
        self.len += len;
        // Shared bodies are not the memory of the outbox. Their places in the queues are.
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

    /// Takes some of the bytes, not all.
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

    /// Notes that bytes were handed out, and removes the frames that are complete.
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

    /// Notes that bytes were written. A number that is too large means all of them.
    #[inline]
    fn advance(&mut self, count: usize) {
        if count < self.len {
            return self.advance_within(count);
        }
        self.written = self.written.wrapping_add(self.len as u64);
        if self.has_grown {
            return self.discard();
        }
        (self.len, self.is_within_frame) = (0, false);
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
        // Without the bytes, as in `Outbox`.
        f.debug_struct("OutgoingFrame")
            .field("len", &self.bytes.len())
            .field("is_text", &self.is_text)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for FramePiece {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Without the bytes, as in `Outbox`.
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
        // Without the bytes, because CONNECT can contain a passcode.
        f.debug_struct("Outbox")
            .field("frames", &self.frames.len())
            .field("len", &self.len)
            .field("written", &self.written)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    fn put(outbox: &mut Outbox, head: &[u8], body: &Bytes) {
        let head = |out: &mut BytesMut| {
            out.put_slice(head);
            Ok::<(), ()>(())
        };
        outbox.frame(head, &[body]).unwrap();
    }

    fn outbox() -> (Outbox, Bytes) {
        let large = Bytes::from(alloc::vec![b'x'; 3000]);
        let mut outbox = Outbox::new();
        put(&mut outbox, b"SEND\n\n", &Bytes::from_static(b"hi"));
        put(&mut outbox, b"SEND\n\n", &large);
        outbox.beat();
        put(&mut outbox, b"SEND\n\n", &Bytes::from_static(b"\xff"));
        (outbox, large)
    }

    fn all(outbox: &mut Outbox) -> Vec<u8> {
        outbox.copy_to_bytes(outbox.remaining()).to_vec()
    }

    #[test]
    fn frames_come_out_one_by_one_with_their_kind() {
        let (mut outbox, large) = outbox();
        assert!(!outbox.is_empty());
        let next = |outbox: &mut Outbox| outbox.next_frame().map(|it| (it.bytes, it.is_text));
        assert_eq!(next(&mut outbox), Some((Bytes::from_static(b"SEND\n\nhi\0"), true)));
        let expected = [b"SEND\n\n", &large[..], b"\0"].concat();
        assert_eq!(next(&mut outbox), Some((expected.into(), true)));
        assert_eq!(next(&mut outbox), Some((Bytes::from_static(b"\n"), true)));
        assert_eq!(next(&mut outbox), Some((Bytes::from_static(b"SEND\n\n\xff\0"), false)));
        assert_eq!(next(&mut outbox), None);
        assert_eq!((outbox.remaining(), outbox.written()), (0, outbox.end()));
        assert!(outbox.is_empty());
    }

    #[test]
    fn pieces_end_with_their_frame_and_have_the_kind_of_all_of_it() {
        let (mut outbox, _) = outbox();
        put(&mut outbox, b"SEND\n\n", &alloc::vec![0xff; 2000].into());
        let pieces = core::iter::from_fn(|| outbox.next_piece());
        let pieces: Vec<_> =
            pieces.map(|it| (it.bytes.len(), it.is_text, it.is_first, it.is_last)).collect();
        let whole = |len, is_text| [(len, is_text, true, true)];
        let three = |len, is_text| {
            [(6, is_text, true, false), (len, is_text, false, false), (1, is_text, false, true)]
        };
        let expected = [
            &whole(9, true)[..],
            &three(3000, true),
            &whole(1, true),
            &whole(8, false),
            &three(2000, false),
        ];
        assert_eq!(pieces, expected.concat());
    }

    #[test]
    fn a_frame_whose_kind_was_noted_is_not_read_again_unless_only_its_rest_is_taken() {
        let mut outbox = Outbox::new();
        for _ in 0..3 {
            put(&mut outbox, b"MESSAGE\n\n", &Bytes::from_static(b"hi"));
            outbox.note_text(false);
        }
        assert!(!outbox.next_piece().unwrap().is_text && !outbox.next_frame().unwrap().is_text);
        outbox.advance(1);
        assert!(outbox.next_frame().unwrap().is_text);
    }

    #[test]
    fn the_rest_of_a_frame_follows_what_was_taken_of_it() {
        let (mut outbox, _) = outbox();
        outbox.advance(3);
        assert_eq!(outbox.next_frame().unwrap().bytes, "D\n\nhi\0");
    }

    #[test]
    fn a_large_body_is_shared_and_a_small_one_copied() {
        let (mut outbox, large) = outbox();
        let shared = outbox.chunks.iter().any(|chunk| chunk.as_ptr() == large.as_ptr());
        assert!(shared);
        for (len, chunks) in [(SHARE_FROM - 1, 0), (SHARE_FROM, 2)] {
            outbox.discard();
            put(&mut outbox, b"SEND\n\n", &large.slice(..len));
            assert_eq!(outbox.chunks.len(), chunks, "{len} bytes");
        }
        outbox.advance(6);
        assert_eq!(outbox.copy_to_bytes(100).as_ptr(), large.as_ptr(), "nor when a part is taken");
    }

    #[test]
    fn whoever_takes_chunk_by_chunk_or_all_at_once_leaves_nothing_behind() {
        let expected = all(&mut outbox().0);
        let (mut outbox, _) = outbox();
        let mut taken = Vec::new();
        while outbox.has_remaining() {
            let chunk = outbox.chunk().len();
            assert_ne!(chunk, 0, "there is a next byte");
            taken.extend(outbox.copy_to_bytes(chunk));
        }
        assert_eq!(taken, expected);
        let (mut outbox, _) = self::outbox();
        outbox.advance(outbox.remaining());
        assert_eq!(outbox.chunk(), b"");
        outbox.beat();
        assert_eq!(all(&mut outbox), b"\n");
    }

    /// A tail that goes with the body is gone for good; one that stays grows to what it needs.
    #[test]
    fn room_for_a_head_is_made_at_once_before_a_body_that_is_shared() {
        let (large, small) = (Bytes::from(alloc::vec![b'x'; 3000]), Bytes::from_static(b"hi"));
        for (before, body, after) in
            [(0, &large, ROOM), (63, &large, ROOM), (300, &large, 300), (0, &small, 0)]
        {
            let mut outbox = Outbox::new();
            outbox.tail = BytesMut::with_capacity(before);
            let mut room = 0;
            let head = |out: &mut BytesMut| {
                room = out.capacity();
                Ok::<(), ()>(())
            };
            outbox.frame(head, &[body]).unwrap();
            assert_eq!(room, after, "{before}, {} bytes", body.len());
        }
    }

    #[test]
    fn an_idle_outbox_gives_its_memory_back_and_still_counts() {
        let (mut outbox, _) = outbox();
        let (count, counts) = (outbox.remaining(), (outbox.max_len(), outbox.beats()));
        outbox.shrink();
        assert_eq!(outbox.remaining(), count, "not while there is something to write");
        outbox.advance(count);
        outbox.shrink();
        let held = outbox.chunks.capacity() + outbox.tail.capacity() + outbox.frames.capacity();
        assert_eq!((held, outbox.written()), (0, count as u64));
        assert_eq!((outbox.max_len(), outbox.beats()), counts);
        assert_eq!(counts, (count, 1));
    }

    #[test]
    fn heart_beat_count_exceeds_32_bits() {
        let mut outbox = Outbox { beats: u32::MAX.into(), ..Outbox::new() };
        outbox.beat();
        assert_eq!(outbox.beats(), 1 << 32);
    }

    #[test]
    fn a_beat_that_was_queued_alone_precedes_the_next_frame() {
        let mut outbox = Outbox::new();
        outbox.beat();
        assert_eq!(outbox.copy_to_bytes(0), "", "nothing is taken");
        assert_eq!(format!("{outbox:?}"), "Outbox { frames: 1, len: 1, written: 0, .. }");
        put(&mut outbox, b"SEND\n\n", &Bytes::from_static(b"hi"));
        assert_eq!(format!("{outbox:?}"), "Outbox { frames: 2, len: 10, written: 0, .. }");
        assert_eq!(outbox.next_frame().unwrap().bytes, "\n");
        assert_eq!(outbox.next_frame().unwrap().bytes, "SEND\n\nhi\0");
        outbox.beat();
        outbox.beat();
        assert_eq!(all(&mut outbox), b"\n\n");
    }

    #[test]
    fn neither_a_frame_nor_the_rest_of_one_is_a_beat() {
        let (mut outbox, _) = outbox();
        assert!(!outbox.ends_with_beat());
        outbox.advance(outbox.remaining() - 1);
        assert!(!outbox.ends_with_beat(), "but its NUL");
        outbox.end_frames_with_eol();
        put(&mut outbox, b"SEND\n\n", &Bytes::new());
        assert!(!outbox.ends_with_beat(), "but the LF behind it");
        outbox.beat();
        assert!(outbox.ends_with_beat());
    }

    #[test]
    fn a_head_that_fails_leaves_nothing_behind() {
        let (mut outbox, _) = outbox();
        let before = (outbox.remaining(), outbox.end());
        let head = |out: &mut BytesMut| {
            out.put_slice(b"half a head");
            Err("no")
        };
        assert_eq!(outbox.frame(head, &[&Bytes::from_static(b"body")]), Err("no"));
        assert_eq!((outbox.remaining(), outbox.end()), before);
        assert!(all(&mut outbox).ends_with(b"SEND\n\n\xff\0"));
    }

    #[test]
    fn only_the_rest_of_a_begun_frame_outlives_a_discard_of_the_unwritten() {
        let (_, large) = outbox();
        let second = [b"SEND\n\n", &large[..], b"\0"].concat();
        // The first frame has 9 bytes, the second 3,007, and then there are a beat and 8 bytes.
        for (taken, rest) in [
            (0, &b""[..]),
            (1, b"END\n\nhi\0"),
            (8, b"\0"),
            (9, b""),
            (12, &second[3..]),
            (15, &second[6..]),
            (1000, &second[991..]),
            (3015, b"\0"),
            (3016, b""),
            (3017, b""),
            (3018, b"END\n\n\xff\0"),
            (3025, b""),
        ] {
            let (mut outbox, _) = outbox();
            outbox.advance(taken);
            outbox.discard_unwritten();
            let left = taken as u64;
            assert_eq!(
                (outbox.written(), outbox.end()),
                (left, left + rest.len() as u64),
                "{taken}"
            );
            assert_eq!(outbox.frames.iter().map(|it| it.len).sum::<usize>(), rest.len(), "{taken}");
            outbox.discard_unwritten();
            assert_eq!(all(&mut outbox), rest, "{taken}");
            put(&mut outbox, b"ERROR\n\n", &Bytes::new());
            assert_eq!(all(&mut outbox), b"ERROR\n\n\0", "{taken}: nothing dropped comes back");
            outbox.beat();
            outbox.discard_unwritten();
            assert!(outbox.is_empty(), "nothing of the beat has left");
        }
    }

    #[cfg(feature = "std")]
    #[test]
    fn many_chunks_are_written_in_one_call() {
        let (mut outbox, _) = outbox();
        let expected = all(&mut self::outbox().0);
        let mut written = Vec::new();
        assert_eq!(outbox.write_to(&mut written).unwrap(), expected.len());
        assert_eq!(written, expected);
        assert_eq!(outbox.remaining(), 0);
    }

    /// A writer that answers each call as it is told to.
    #[cfg(feature = "std")]
    struct Scripted {
        answers: VecDeque<Result<usize, std::io::ErrorKind>>,
        written: Vec<u8>,
    }

    #[cfg(feature = "std")]
    impl std::io::Write for Scripted {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            let room = self.answers.pop_front().unwrap()?;
            let taken = room.min(bytes.len());
            self.written.extend_from_slice(&bytes[..taken]);
            Ok(taken)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[cfg(feature = "std")]
    #[test]
    fn a_write_that_fails_takes_nothing_and_is_not_repeated() {
        use std::io::ErrorKind::{BrokenPipe, Interrupted, WouldBlock};

        let (mut outbox, _) = outbox();
        let expected = all(&mut self::outbox().0);
        let answers = [
            Err(Interrupted),
            Ok(3),
            Err(WouldBlock),
            Err(Interrupted),
            Ok(0),
            Ok(1),
            Err(BrokenPipe),
        ];
        let mut writer = Scripted { answers: answers.into(), written: Vec::new() };
        let mut gone = 0;
        for (calls, answer) in answers.into_iter().enumerate() {
            assert_eq!(writer.answers.len(), answers.len() - calls, "one call each");
            let written = outbox.write_to(&mut writer).map_err(|error| error.kind());
            assert_eq!(written, answer);
            gone += answer.unwrap_or(0);
            assert_eq!(outbox.remaining(), expected.len() - gone, "{answer:?}");
            assert_eq!(outbox.written(), gone as u64);
        }
        // The rest follows what was taken, whatever came between.
        writer.written.extend(all(&mut outbox));
        assert_eq!(writer.written, expected);
    }

    proptest! {
        #[test]
        fn any_way_of_taking_gives_the_same_bytes(takes in prop::collection::vec(0..5000usize, 1..8)) {
            let expected = all(&mut outbox().0);
            let (mut outbox, _) = outbox();
            let mut taken = Vec::new();
            for (index, take) in takes.into_iter().enumerate() {
                let take = take.min(outbox.remaining());
                match index % 3 {
                    0 => taken.extend_from_slice(&outbox.copy_to_bytes(take)),
                    1 => {
                        let take = take.min(outbox.chunk().len());
                        taken.extend_from_slice(&outbox.chunk()[..take]);
                        outbox.advance(take);
                    }
                    _ => taken.extend(outbox.next_frame().into_iter().flat_map(|it| it.bytes)),
                }
                prop_assert_eq!(outbox.written(), taken.len() as u64);
                let frames: usize = outbox.frames.iter().map(|it| it.len).sum();
                prop_assert_eq!(frames, outbox.remaining());
            }
            taken.extend(all(&mut outbox));
            prop_assert_eq!(taken, expected);
        }
    }
}
