//! One direction of a simulated connection, with latency, bounded buffers, chunked reads and failures.

use alloc::collections::VecDeque;
use core::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use fastrand::Rng;

use crate::heart_beat_check::HeartBeatCheck;

/// How the stream is split into reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Chunking {
    /// A read takes everything that has arrived.
    Whole,
    /// A read takes one write.
    Writes,
    /// A read takes one byte.
    Bytes,
    /// A read takes between 1 and 100 bytes, at random.
    Random(u64),
}

pub const CHUNKINGS: [Chunking; 3] = [Chunking::Whole, Chunking::Bytes, Chunking::Random(7)];

#[derive(Debug, PartialEq, Eq)]
pub enum Read {
    Bytes(Bytes),
    /// The writer has ended its stream.
    End,
    /// The connection is broken.
    Reset,
    /// Nothing for now.
    Nothing,
}

/// What the reader sees when the stream is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// The end of the stream, as if the writer had ended it.
    End,
    /// A broken socket.
    Reset,
    /// No more input, and no error.
    Silence,
}

/// What happens to bytes that are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteOutcome {
    /// They arrive.
    Arrive,
    /// They are lost, and neither end notices.
    Lost,
    /// They cannot be written: the reader has closed its socket.
    Refused,
}

/// The capacity, in writes, that an idle pipe's queue keeps.
const IDLE_CAPACITY: usize = 8;

/// One direction of a connection.
///
/// Invariant: `waiting` is the number of bytes in `in_flight`.
#[derive(Debug)]
pub struct Pipe {
    pub latency: Duration,
    /// The maximum random delay added to the latency.
    jitter: Duration,
    /// The maximum number of unread bytes. It models the buffers of both sockets.
    pub capacity: usize,
    /// The stream is cut after this many bytes.
    pub cut: Option<usize>,
    /// What the reader sees at the cut.
    pub cut_kind: Cut,
    /// Checks the heart-beats, if it is set.
    pub heart_beat_check: Option<HeartBeatCheck>,
    chunking: Chunking,
    rng: Rng,
    write_outcome: WriteOutcome,
    /// Unread writes, each with its arrival time.
    in_flight: VecDeque<(Duration, Bytes)>,
    waiting: usize,
    /// When the end of the stream arrives.
    end: Option<Duration>,
    end_was_read: bool,
    /// How many bytes were written and read.
    written: usize,
    read: usize,
    /// When bytes were last read.
    last_read: Duration,
    /// Whether the reader has left input unread, or the writer could not write everything.
    is_stalled: bool,
    /// All bytes that were written, unless they are not recorded.
    record: Option<Vec<u8>>,
    /// How much of the record [`take_written`](Self::take_written) has returned.
    taken: usize,
}

impl Pipe {
    pub fn new(latency: Duration, capacity: usize, chunking: Chunking) -> Self {
        let seed = if let Chunking::Random(seed) = chunking { seed } else { 0 };
        Self {
            latency,
            jitter: Duration::ZERO,
            capacity,
            cut: None,
            cut_kind: Cut::End,
            heart_beat_check: None,
            chunking,
            rng: Rng::with_seed(seed),
            write_outcome: WriteOutcome::Arrive,
            in_flight: VecDeque::with_capacity(IDLE_CAPACITY),
            waiting: 0,
            end: None,
            end_was_read: false,
            written: 0,
            read: 0,
            last_read: Duration::ZERO,
            is_stalled: false,
            record: Some(Vec::new()),
            taken: 0,
        }
    }

    /// Adds at most `jitter` to the latency of each write.
    pub fn jitter(mut self, jitter: Duration, seed: u64) -> Self {
        self.jitter = jitter;
        self.rng = Rng::with_seed(seed);
        self
    }

    /// Disables the record of written bytes, which grows without bound.
    pub fn without_record(mut self) -> Self {
        self.record = None;
        self
    }

    // ---- the writer

    /// Writes as much as fits, and returns the number of bytes. Returns `None` if the socket is broken.
    pub fn write(&mut self, outbox: &mut impl Buf, now: Duration) -> Option<usize> {
        let len = outbox.remaining();
        if self.write_outcome == WriteOutcome::Refused && len > 0 {
            return None;
        }
        let count = len.min(self.capacity.saturating_sub(self.waiting));
        let is_beat = len == 1 && outbox.chunk() == b"\n";
        if let Some(check) = self.heart_beat_check.as_mut().filter(|_| len > 0) {
            if count > 0 {
                check.check_write(is_beat, now);
            }
            check.set_blocked(count < len);
            self.is_stalled |= count < len;
        }
        if count > 0 {
            // A heart-beat needs no allocation.
            let bytes = if is_beat {
                outbox.advance(1);
                Bytes::from_static(b"\n")
            } else {
                outbox.copy_to_bytes(count)
            };
            self.send(bytes, now);
        }
        if self.is_cut() {
            self.shut_down(now);
        }
        Some(count)
    }

    /// Ends the stream after what was written.
    pub fn shut_down(&mut self, now: Duration) {
        if self.end.is_none() && self.write_outcome == WriteOutcome::Arrive {
            self.end = Some(self.arrival(now));
        }
    }

    fn send(&mut self, mut bytes: Bytes, now: Duration) {
        if let Some(record) = &mut self.record {
            record.extend_from_slice(&bytes);
        }
        let until_cut = self.cut.map_or(usize::MAX, |cut| cut.saturating_sub(self.written));
        self.written += bytes.len();
        bytes.truncate(until_cut);
        if self.write_outcome == WriteOutcome::Arrive && self.end.is_none() && !bytes.is_empty() {
            let arrival = self.arrival(now);
            self.waiting += bytes.len();
            self.in_flight.push_back((arrival, bytes));
        }
    }

    /// Returns the arrival time of a write made now. Writes never overtake each other.
    fn arrival(&mut self, now: Duration) -> Duration {
        let last = self.in_flight.back().map_or(Duration::ZERO, |(at, _)| *at);
        let jitter = u64::try_from(self.jitter.as_millis()).expect("small");
        let jitter = self.rng.u64(..=jitter);
        last.max(now + self.latency + Duration::from_millis(jitter))
    }

    // ---- the reader

    /// Performs one read.
    pub fn read(&mut self, now: Duration) -> Read {
        let Some((at, bytes)) = self.in_flight.front_mut() else {
            if self.next_arrival().is_none_or(|at| at > now) {
                return Read::Nothing;
            }
            self.end_was_read = true;
            return if self.is_reset() { Read::Reset } else { Read::End };
        };
        if *at > now {
            return Read::Nothing;
        }
        let count = match self.chunking {
            Chunking::Whole | Chunking::Writes => bytes.len(),
            Chunking::Bytes => 1,
            Chunking::Random(_) => bytes.len().min(self.rng.usize(1..=100)),
        };
        let mut chunk = bytes.split_to(count);
        if bytes.is_empty() {
            self.in_flight.pop_front();
        }
        if self.chunking == Chunking::Whole && !self.in_flight.is_empty() {
            chunk = self.append_arrived(chunk, now);
        }
        self.waiting -= chunk.len();
        self.read += chunk.len();
        let was_stalled = core::mem::take(&mut self.is_stalled);
        if let Some(check) = self.heart_beat_check.filter(|_| !was_stalled) {
            check.check_read(self.last_read, self.jitter, now);
        }
        self.last_read = now;
        Read::Bytes(chunk)
    }

    fn append_arrived(&mut self, first: Bytes, now: Duration) -> Bytes {
        let mut all = BytesMut::from(first);
        while let Some((_, bytes)) = self.in_flight.pop_front_if(|(at, _)| *at <= now) {
            all.extend_from_slice(&bytes);
        }
        all.freeze()
    }

    /// Records that the reader is not reading, which excuses a gap between reads.
    pub fn leave_unread(&mut self) {
        self.is_stalled = true;
    }

    /// The reader closes its socket.
    pub fn close(&mut self) {
        self.drop_in_flight();
        self.write_outcome = WriteOutcome::Refused;
    }

    // ---- the network

    /// Discards all unread and future bytes, without either end noticing.
    pub fn discard_silently(&mut self) {
        self.drop_in_flight();
        self.write_outcome = WriteOutcome::Lost;
        self.end = self.end.filter(|_| self.end_was_read);
    }

    /// Cuts the stream at time `at`. Future writes are lost, as are bytes that would arrive after `at`.
    pub fn cut_at(&mut self, at: Duration, cut: Cut) {
        self.cut = Some(self.written);
        self.cut_kind = cut;
        self.end = Some(self.end.map_or(at, |end| end.min(at)));
        self.in_flight.retain(|(arrival, _)| *arrival <= at);
        self.waiting = self.in_flight.iter().map(|(_, bytes)| bytes.len()).sum();
    }

    /// Cuts the stream now, so that only half of the bytes in flight arrive.
    pub fn cut_in_half(&mut self, now: Duration, cut: Cut) {
        let mut left = self.waiting / 2;
        for (_, bytes) in &mut self.in_flight {
            bytes.truncate(left);
            left -= bytes.len();
        }
        self.in_flight.retain(|(_, bytes)| !bytes.is_empty());
        let at = self.arrival(now);
        self.cut_at(at, cut);
    }

    fn drop_in_flight(&mut self) {
        self.in_flight.clear();
        self.waiting = 0;
    }

    // ---- queries

    /// Whether the next read returns the end of the stream. Only `Chunking::Whole` reports this.
    pub fn is_end_next(&self, now: Duration) -> bool {
        let is_next = self.in_flight.is_empty() && self.chunking == Chunking::Whole;
        is_next && self.next_arrival().is_some_and(|at| at <= now)
    }

    /// Returns when the next bytes, or the end of the stream, can be read.
    pub fn next_arrival(&self) -> Option<Duration> {
        let is_silent = self.is_cut() && self.cut_kind == Cut::Silence;
        let end = self.end.filter(|_| !is_silent && !self.end_was_read);
        self.in_flight.front().map(|(at, _)| *at).or(end)
    }

    /// The bytes that were written since the last call, as text.
    pub fn take_written(&mut self) -> String {
        let text = String::from_utf8_lossy(&self.record()[self.taken..]).into_owned();
        self.taken = self.written;
        text
    }

    /// All bytes that were ever written.
    pub fn record(&self) -> &[u8] {
        self.record.as_deref().expect("a pipe with a record")
    }

    /// The bytes that were read.
    pub fn read_bytes(&self) -> &[u8] {
        &self.record()[..self.read]
    }

    pub fn read_len(&self) -> usize {
        self.read
    }

    /// When bytes were last read.
    pub fn last_read(&self) -> Duration {
        self.last_read
    }

    /// How many bytes were written but not yet read.
    pub fn waiting(&self) -> usize {
        self.waiting
    }

    /// Whether the reader has closed its socket.
    pub fn is_closed(&self) -> bool {
        self.write_outcome == WriteOutcome::Refused
    }

    pub fn is_cut(&self) -> bool {
        self.cut.is_some_and(|cut| cut <= self.written)
    }

    /// Whether the reader finds a broken socket after what arrives.
    pub fn is_reset(&self) -> bool {
        self.is_cut() && self.cut_kind == Cut::Reset
    }

    /// When the end arrives, or would arrive if the reader could see it.
    pub fn end(&self) -> Option<Duration> {
        self.end
    }

    /// Whether the end of the stream was read.
    pub fn has_ended(&self) -> bool {
        self.end_was_read
    }

    /// Asserts that only heart-beats are in flight, and frees the queue's spare capacity.
    pub fn shrink_when_idle(&mut self) {
        assert!(
            self.in_flight.iter().all(|(_, bytes)| bytes == "\n"),
            "frames are still in flight"
        );
        self.in_flight.shrink_to(IDLE_CAPACITY);
    }
}
