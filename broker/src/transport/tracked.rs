//! A socket that tracks WebSocket message boundaries in the bytes that tungstenite reads.
//!
//! tokio-tungstenite can neither change its size limit nor shrink its buffers. Knowing the boundaries
//! lets the broker apply a lower limit before login, replace an instance that holds no input, notice
//! that a message is arriving slowly, and yield inside one with many fragments. The socket also keeps
//! a failed pong from ending the input.

use core::future::poll_fn;
use core::mem;
use core::pin::{Pin, pin};
use core::task::{Context, Poll, ready};
use std::io::{self, Cursor, ErrorKind};

use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::OpCode;

use super::stream::Stream;

/// The size in bytes from which a message is read without any part of the next one.
pub(super) const LARGE_LEN: usize = 64 << 10;
/// The longest frame header (RFC 6455, 5.2).
const MAX_HEADER_LEN: usize = 14;
/// The number of fragments that cost one unit of tokio's cooperative budget.
const FRAGMENTS_PER_UNIT: usize = 32;
/// The number of fragments that cost a task's whole budget.
const FRAGMENTS_PER_YIELD: usize = 128 * FRAGMENTS_PER_UNIT;
/// The number of consecutive empty fragments after which a yield no longer counts as new data, so
/// that they cannot keep a session alive for ever. They fill a receive buffer of 6 MiB.
const MAX_EMPTY_FRAGMENTS: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Tracked {
    /// The socket. It is `None` only in the placeholder left when the socket moves to a new
    /// instance.
    stream: Option<Stream>,
    position: ReadPosition,
    /// Reading pauses inside a message that is longer than this. No waker is registered, because the
    /// connection's own task lifts the limit.
    pub(super) limit: Option<usize>,
    /// Whether tungstenite is reading a message. Any write is then caused by a pong.
    pub(super) is_reading: bool,
    /// Whether the last read has spent the task's budget on fragments.
    has_spent_budget: bool,
}

#[derive(Default)]
struct ReadPosition {
    /// The start of a frame header that was split between reads.
    header: SmallVec<[u8; MAX_HEADER_LEN]>,
    /// The declared length of the current frame, plus the earlier fragments of its message.
    declared_len: u64,
    /// The payload bytes of the current frame that have not been read.
    remaining: u64,
    /// The length so far of a message whose final fragment has not begun.
    fragments_len: Option<u64>,
    /// Whether the current frame is a data frame rather than a control frame.
    is_data: bool,
    has_new_data: bool,
    /// The number of data frames without FIN that have not been charged to the task's budget.
    uncharged_fragments: usize,
    /// The number of consecutive data frames with neither payload nor FIN.
    empty_fragments: usize,
}

impl ReadPosition {
    fn advance(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let payload = bytes.len().min(self.remaining.try_into().unwrap_or(usize::MAX));
            self.remaining -= payload as u64;
            self.has_new_data |= self.is_data && payload > 0;
            bytes = bytes.split_at(payload).1;

            let known = self.header.len();
            self.header.extend_from_slice(bytes.get(..MAX_HEADER_LEN - known).unwrap_or(bytes));
            let mut cursor = Cursor::new(self.header.as_slice());
            // tungstenite reports an invalid header when it reaches the same bytes.
            let Ok(Some((header, len))) = FrameHeader::parse(&mut cursor) else { return };
            let header_len = usize::try_from(cursor.position()).unwrap_or(MAX_HEADER_LEN);
            bytes = bytes.get(header_len - known..).unwrap_or_default();
            self.header.clear();
            self.remaining = len;
            self.declared_len = self.fragments_len.unwrap_or(0).saturating_add(len);
            self.is_data = matches!(header.opcode, OpCode::Data(_));
            if self.is_data {
                self.fragments_len = (!header.is_final).then_some(self.declared_len);
                self.uncharged_fragments += usize::from(!header.is_final);
                let is_empty = len == 0 && !header.is_final;
                self.empty_fragments =
                    if is_empty { self.empty_fragments.saturating_add(1) } else { 0 };
            }
        }
    }

    fn is_between_messages(&self) -> bool {
        self.header.is_empty() && self.remaining == 0 && self.fragments_len.is_none()
    }
}

impl Tracked {
    pub(super) fn new(stream: Stream, limit: usize) -> Self {
        Self { stream: Some(stream), limit: Some(limit), ..Self::default() }
    }

    pub(super) fn is_between_messages(&self) -> bool {
        self.position.is_between_messages()
    }

    /// Whether a message of `len` bytes is the last thing that was read.
    pub(super) fn has_stopped_after(&self, len: usize) -> bool {
        // No single read can contain a second message of that size.
        len >= LARGE_LEN && self.is_between_messages() && self.position.declared_len == len as u64
    }

    /// Returns whether payload of a text or binary message was read since the last call, or may be
    /// waiting because fragments have made the task yield.
    pub(super) fn take_new_data(&mut self) -> bool {
        mem::take(&mut self.position.has_new_data)
    }

    /// Returns the limit if the message being read exceeds it.
    pub(super) fn exceeded_limit(&self) -> Option<usize> {
        self.limit.filter(|limit| self.position.declared_len > *limit as u64)
    }

    pub(super) fn take_stream(&mut self) -> Option<Stream> {
        self.stream.take()
    }

    pub(super) fn stream(&mut self) -> io::Result<Pin<&mut Stream>> {
        self.stream.as_mut().map(Pin::new).ok_or_else(|| ErrorKind::NotConnected.into())
    }

    /// Charges fragments to the task's cooperative budget, so that the socket's next read yields.
    /// tungstenite does not return between fragments, and tokio counts only reads, each of which can
    /// contain thousands.
    ///
    /// This follows a read, and takes the whole budget or nothing. Otherwise the next step could lack
    /// the budget to read before it checks the heart-beat deadline.
    fn charge_fragments(&mut self, context: &mut Context<'_>) {
        self.has_spent_budget = self.position.uncharged_fragments >= FRAGMENTS_PER_YIELD;
        if !self.has_spent_budget {
            return;
        }
        self.position.has_new_data |= self.position.empty_fragments <= MAX_EMPTY_FRAGMENTS;
        let fragments = mem::take(&mut self.position.uncharged_fragments);
        for _ in 0..fragments / FRAGMENTS_PER_UNIT {
            let Poll::Ready(unit) = coop::poll_proceed(context) else { break };
            unit.made_progress();
        }
    }

    /// Writes or flushes. A step reads first, so fragments that spend the budget in every step would
    /// starve the output if this needed any.
    fn poll_output<T>(
        &mut self,
        context: &mut Context<'_>,
        mut poll: impl FnMut(Pin<&mut Stream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let result = if self.has_spent_budget {
            let output = poll_fn(|context| poll(self.stream()?, context));
            pin!(coop::unconstrained(output)).poll(context)
        } else {
            poll(self.stream()?, context)
        };
        self.defer_write_error(result)
    }

    /// Reports a failed write as blocked while tungstenite reads. After an error it would end the
    /// stream, and discard the messages that have arrived.
    ///
    /// No waker is needed, because tungstenite goes on to read. It keeps the unwritten bytes, so the
    /// next flush of the session's output meets the error again.
    fn defer_write_error<T>(&self, result: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        match result {
            Poll::Ready(Err(_)) if self.is_reading => Poll::Pending,
            result => result,
        }
    }
}

impl AsyncRead for Tracked {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.exceeded_limit().is_some() {
            return Poll::Pending;
        }
        let start = buffer.filled().len();
        let remaining = usize::try_from(self.position.remaining).unwrap_or(usize::MAX);
        let is_large = self.position.declared_len >= LARGE_LEN as u64;
        if is_large && (1..buffer.remaining()).contains(&remaining) {
            let mut end = ReadBuf::new(buffer.initialize_unfilled_to(remaining));
            ready!(self.stream()?.poll_read(context, &mut end))?;
            let count = end.filled().len();
            buffer.advance(count);
        } else {
            ready!(self.stream()?.poll_read(context, buffer))?;
        }
        self.position.advance(buffer.filled().split_at(start).1);
        self.charge_fragments(context);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Tracked {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_output(context, |stream, context| stream.poll_write(context, bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_output(context, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio_tungstenite::tungstenite::protocol::frame::Frame;
    use tokio_tungstenite::tungstenite::protocol::frame::coding::Data;

    use super::*;

    #[test]
    fn boundaries_are_found_in_reads_of_any_size() {
        let data = |kind, len, is_final| Frame::message(vec![0; len], OpCode::Data(kind), is_final);
        let mut bytes = Vec::new();
        let mut boundaries = Vec::new();
        for message in [
            vec![data(Data::Text, 0, true)],
            vec![Frame::ping(vec![1])],
            vec![data(Data::Binary, 66_000, true)],
            vec![data(Data::Text, 200, false), Frame::ping(vec![1]), data(Data::Continue, 3, true)],
        ] {
            for mut frame in message {
                frame.header_mut().mask = Some([1, 2, 3, 4]);
                frame.format(&mut bytes).unwrap();
            }
            boundaries.push(bytes.len());
        }
        for size in [1, 2, 3, 7, 13, 14, 15, 1000, bytes.len()] {
            let mut position = ReadPosition::default();
            let mut read = 0;
            for chunk in bytes.chunks(size) {
                position.advance(chunk);
                read += chunk.len();
                assert_eq!(position.is_between_messages(), boundaries.contains(&read), "{size}");
            }
            assert_eq!(position.declared_len, 203);
        }
    }
}
