//! One direction of a connection: latency, sockets of bounded size, how much a read takes, and how the
//! connection is cut.

use alloc::collections::VecDeque;
use core::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use stomp_proto::Outbox;

use crate::pace::Pace;
use crate::rng::Rng;

/// How the stream is cut into reads.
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

/// The result of a read.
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

/// What the reader of a stream that is cut sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// The end of the stream, as if the writer had ended it.
    End,
    /// A broken socket.
    Reset,
    /// Nothing.
    Silence,
}

/// What becomes of the bytes that are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// They arrive.
    Arrive,
    /// They are lost, and neither end sees it.
    Lost,
    /// They cannot be written: the reader has closed its socket.
    Refused,
}

/// How many writes fit into the queue of a pipe that is idle.
const IDLE_CAPACITY: usize = 8;

/// One direction of a connection.
///
/// Invariant: `waiting` is the number of bytes in `under_way`.
#[derive(Debug)]
pub struct Pipe {
    pub latency: Duration,
    /// What is added to the latency at most, at random.
    jitter: Duration,
    /// How many bytes may be under way or wait to be read: the buffers of both sockets together.
    pub capacity: usize,
    /// The stream ends after so many bytes, whatever is written.
    pub cut: Option<usize>,
    /// What the reader sees then.
    pub cut_is: Cut,
    /// Checks the heart-beats, if it is set.
    pub pace: Option<Pace>,
    chunking: Chunking,
    rng: Rng,
    fate: Fate,
    /// With the time at which they arrive.
    under_way: VecDeque<(Duration, Bytes)>,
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
    is_held_up: bool,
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
            cut_is: Cut::End,
            pace: None,
            chunking,
            rng: Rng::new(seed),
            fate: Fate::Arrive,
            under_way: VecDeque::with_capacity(IDLE_CAPACITY),
            waiting: 0,
            end: None,
            end_was_read: false,
            written: 0,
            read: 0,
            last_read: Duration::ZERO,
            is_held_up: false,
            record: Some(Vec::new()),
            taken: 0,
        }
    }

    /// Adds at most `jitter` to the latency of each write.
    pub fn jitter(mut self, jitter: Duration, seed: u64) -> Self {
        (self.jitter, self.rng) = (jitter, Rng::new(seed));
        self
    }

    /// Keeps no record of what is written, which would take memory for as long as the pipe lives.
    pub fn without_record(mut self) -> Self {
        self.record = None;
        self
    }

    // ---- the writer

    /// Writes as much as the sockets take; how much that was. `None`: the socket is broken.
    pub fn write(&mut self, outbox: &mut Outbox, now: Duration) -> Option<usize> {
        let len = outbox.remaining();
        if self.fate == Fate::Refused && len > 0 {
            return None;
        }
        let count = len.min(self.capacity.saturating_sub(self.waiting));
        let is_beat = len == 1 && outbox.chunk() == b"\n";
        if let Some(pace) = self.pace.as_mut().filter(|_| len > 0) {
            if count > 0 {
                pace.check_write(is_beat, now);
            }
            pace.set_blocked(count < len);
            self.is_held_up |= count < len;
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
        if self.end.is_none() && self.fate == Fate::Arrive {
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
        if self.fate == Fate::Arrive && self.end.is_none() && !bytes.is_empty() {
            let arrival = self.arrival(now);
            self.waiting += bytes.len();
            self.under_way.push_back((arrival, bytes));
        }
    }

    /// When what is written now arrives: never before what was written earlier.
    fn arrival(&mut self, now: Duration) -> Duration {
        let last = self.under_way.back().map_or(Duration::ZERO, |(at, _)| *at);
        let jitter = u64::try_from(self.jitter.as_millis()).expect("small");
        let jitter = if jitter == 0 { 0 } else { self.rng.below(jitter + 1) };
        last.max(now + self.latency + Duration::from_millis(jitter))
    }

    // ---- the reader

    /// Takes what one read takes.
    pub fn read(&mut self, now: Duration) -> Read {
        let Some((at, bytes)) = self.under_way.front_mut() else {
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
            Chunking::Random(_) => {
                let most = usize::try_from(self.rng.below(100)).expect("small");
                bytes.len().min(1 + most)
            }
        };
        let mut chunk = bytes.split_to(count);
        if bytes.is_empty() {
            self.under_way.pop_front();
        }
        if self.chunking == Chunking::Whole && !self.under_way.is_empty() {
            chunk = self.with_the_rest(chunk, now);
        }
        self.waiting -= chunk.len();
        self.read += chunk.len();
        let was_held_up = core::mem::take(&mut self.is_held_up);
        if let Some(pace) = self.pace.filter(|_| !was_held_up) {
            pace.check_read(self.last_read, self.jitter, now);
        }
        self.last_read = now;
        Read::Bytes(chunk)
    }

    fn with_the_rest(&mut self, first: Bytes, now: Duration) -> Bytes {
        let mut all = BytesMut::from(first);
        while self.under_way.front().is_some_and(|(at, _)| *at <= now) {
            let (_, bytes) = self.under_way.pop_front().expect("there is one");
            all.extend_from_slice(&bytes);
        }
        all.freeze()
    }

    /// The reader does not read now.
    pub fn leave_unread(&mut self) {
        self.is_held_up = true;
    }

    /// The reader closes its socket.
    pub fn close(&mut self) {
        self.drop_under_way();
        self.fate = Fate::Refused;
    }

    // ---- the network

    /// From here on nothing arrives, and neither end sees it.
    pub fn fall_silent(&mut self) {
        self.drop_under_way();
        self.fate = Fate::Lost;
        self.end = self.end.filter(|_| self.end_was_read);
    }

    /// Cuts the stream at that time: what is written from here on, and what would have arrived later,
    /// does not arrive.
    pub fn cut_at(&mut self, at: Duration, cut: Cut) {
        (self.cut, self.cut_is) = (Some(self.written), cut);
        self.end = Some(self.end.map_or(at, |end| end.min(at)));
        self.under_way.retain(|(arrival, _)| *arrival <= at);
        self.waiting = self.under_way.iter().map(|(_, bytes)| bytes.len()).sum();
    }

    /// Cuts the stream now: half of what is under way arrives.
    pub fn cut_in_half(&mut self, now: Duration, cut: Cut) {
        let mut left = self.waiting / 2;
        for (_, bytes) in &mut self.under_way {
            bytes.truncate(left);
            left -= bytes.len();
        }
        self.under_way.retain(|(_, bytes)| !bytes.is_empty());
        let at = self.arrival(now);
        self.cut_at(at, cut);
    }

    fn drop_under_way(&mut self) {
        self.under_way.clear();
        self.waiting = 0;
    }

    // ---- what a test asks

    /// Whether a read that takes everything finds the end after it.
    pub fn is_at_its_end(&self, now: Duration) -> bool {
        let is_next = self.under_way.is_empty() && self.chunking == Chunking::Whole;
        is_next && self.next_arrival().is_some_and(|at| at <= now)
    }

    /// When there is something to read next; the end of the stream is something to read.
    pub fn next_arrival(&self) -> Option<Duration> {
        let is_silent = self.is_cut() && self.cut_is == Cut::Silence;
        let end = self.end.filter(|_| !is_silent && !self.end_was_read);
        self.under_way.front().map(|(at, _)| *at).or(end)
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

    /// How many bytes were read.
    pub fn read_len(&self) -> usize {
        self.read
    }

    /// When bytes were last read.
    pub fn last_read(&self) -> Duration {
        self.last_read
    }

    /// How many bytes are under way or wait to be read.
    pub fn waiting(&self) -> usize {
        self.waiting
    }

    /// Whether the reader has closed its socket.
    pub fn is_closed(&self) -> bool {
        self.fate == Fate::Refused
    }

    /// Whether the stream was cut.
    pub fn is_cut(&self) -> bool {
        self.cut.is_some_and(|cut| cut <= self.written)
    }

    /// Whether the reader finds a broken socket after what arrives.
    pub fn is_reset(&self) -> bool {
        self.is_cut() && self.cut_is == Cut::Reset
    }

    /// When the end arrives, or would arrive if the reader could see it.
    pub fn end(&self) -> Option<Duration> {
        self.end
    }

    /// Whether the end of the stream was read.
    pub fn has_ended(&self) -> bool {
        self.end_was_read
    }

    /// Checks that only heart-beats are under way, and frees the memory that was needed for more.
    pub fn rest(&mut self) {
        assert!(self.under_way.iter().all(|(_, bytes)| bytes == "\n"), "bytes are under way");
        self.under_way.shrink_to(IDLE_CAPACITY);
    }
}
