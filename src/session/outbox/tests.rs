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
    let next = |outbox: &mut Outbox| outbox.next_frame().map(|frame| (frame.bytes, frame.is_text));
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
fn pieces_have_the_boundaries_and_text_flag_of_their_frame() {
    let (mut outbox, _) = outbox();
    put(&mut outbox, b"SEND\n\n", &alloc::vec![0xff; 2000].into());
    let pieces = core::iter::from_fn(|| outbox.next_piece());
    let pieces: Vec<_> = pieces
        .map(|piece| (piece.bytes.len(), piece.is_text, piece.is_first, piece.is_last))
        .collect();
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
fn text_flag_is_cached_for_whole_frames() {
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
fn partly_taken_frame_yields_its_remainder() {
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
fn taking_all_chunks_empties_the_outbox() {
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

/// An idle outbox has no write buffer, and a shared body splits it off.
#[test]
fn head_capacity_is_reserved_at_once() {
    let large = Bytes::from(alloc::vec![b'x'; 3000]);
    let small = Bytes::from_static(b"hi");
    for (before, body, after) in [
        (0, &large, HEAD_CAPACITY),
        (63, &large, HEAD_CAPACITY),
        (300, &large, 300),
        (0, &small, HEAD_CAPACITY),
    ] {
        let mut outbox = Outbox::new();
        outbox.tail = BytesMut::with_capacity(before);
        let mut capacity = 0;
        let head = |out: &mut BytesMut| {
            capacity = out.capacity();
            Ok::<(), ()>(())
        };
        outbox.frame(head, &[body]).unwrap();
        assert_eq!(capacity, after, "{before}, {} bytes", body.len());
    }
}

#[test]
fn shrink_frees_memory_and_keeps_counters() {
    let (mut outbox, _) = outbox();
    let count = outbox.remaining();
    let counts = (outbox.max_len(), outbox.beats());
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
fn frame_bytes_are_not_mistaken_for_a_heart_beat() {
    let (mut outbox, _) = outbox();
    assert!(!outbox.ends_with_beat());
    outbox.advance(outbox.remaining() - 1);
    assert!(!outbox.ends_with_beat(), "but its NUL");
    outbox.end_frames_with_eol();
    put(&mut outbox, b"SEND\n\n", &Bytes::new());
    assert!(!outbox.ends_with_beat(), "but the LF after it");
    outbox.beat();
    assert!(outbox.ends_with_beat());
}

#[test]
fn failed_head_queues_nothing() {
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
fn discard_unwritten_keeps_a_partly_written_frame() {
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
        assert_eq!((outbox.written(), outbox.end()), (left, left + rest.len() as u64), "{taken}");
        assert_eq!(
            outbox.frames.iter().map(|frame| frame.len).sum::<usize>(),
            rest.len(),
            "{taken}"
        );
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

/// A writer that returns a scripted result for each call.
#[cfg(feature = "std")]
struct Scripted {
    answers: VecDeque<Result<usize, std::io::ErrorKind>>,
    written: Vec<u8>,
}

#[cfg(feature = "std")]
impl std::io::Write for Scripted {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let capacity = self.answers.pop_front().unwrap()?;
        let taken = capacity.min(bytes.len());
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
    let answers =
        [Err(Interrupted), Ok(3), Err(WouldBlock), Err(Interrupted), Ok(0), Ok(1), Err(BrokenPipe)];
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

/// A writer that accepts everything, and records the lengths of the buffers of each call.
#[cfg(feature = "std")]
#[derive(Default)]
struct Recording {
    calls: Vec<Vec<usize>>,
}

#[cfg(feature = "std")]
impl std::io::Write for Recording {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.write_vectored(&[std::io::IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[std::io::IoSlice<'_>]) -> std::io::Result<usize> {
        self.calls.push(slices.iter().map(|slice| slice.len()).collect());
        Ok(slices.iter().map(|slice| slice.len()).sum())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// On macOS, `writev` fails if it gets no buffer.
#[cfg(feature = "std")]
#[test]
fn write_to_passes_one_empty_buffer_only_if_the_outbox_is_empty() {
    let mut outbox = Outbox::new();
    let mut writer = Recording::default();
    assert_eq!(outbox.write_to(&mut writer).unwrap(), 0);
    outbox.beat();
    assert_eq!(outbox.write_to(&mut writer).unwrap(), 1);
    assert_eq!(outbox.write_to(&mut writer).unwrap(), 0);
    assert_eq!(writer.calls, [[0], [1], [0]]);
}

#[cfg(feature = "std")]
#[test]
fn poll_write_with_passes_one_empty_buffer_only_if_the_outbox_is_empty() {
    use core::task::Poll;
    use std::io::Write;

    let mut writer = Recording::default();
    let mut write = |outbox: &mut Outbox| {
        let polled = outbox.poll_write_with(|slices| Poll::Ready(writer.write_vectored(slices)));
        core::assert_matches!(polled, Poll::Ready(Ok(())));
    };
    let mut outbox = Outbox::new();
    write(&mut outbox);
    outbox.beat();
    write(&mut outbox);
    write(&mut outbox);
    assert_eq!(writer.calls, [[0], [1], [0]]);
    assert!(outbox.poll_write_with(|_| Poll::Pending).is_pending());
}

proptest! {
    #[test]
    fn all_ways_of_draining_give_the_same_bytes(takes in prop::collection::vec(0..5000usize, 1..8)) {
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
                _ => taken.extend(outbox.next_frame().into_iter().flat_map(|frame| frame.bytes)),
            }
            prop_assert_eq!(outbox.written(), taken.len() as u64);
            let frames: usize = outbox.frames.iter().map(|frame| frame.len).sum();
            prop_assert_eq!(frames, outbox.remaining());
        }
        taken.extend(all(&mut outbox));
        prop_assert_eq!(taken, expected);
    }
}
