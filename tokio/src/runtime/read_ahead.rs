//! Keeps the socket drained while a slow reader pauses the session, without decoding anything.

use core::task::{Context, Poll};
use std::collections::VecDeque;
use std::io;

use bytes::BytesMut;
use stomp_proto::Outbox;

use crate::handoff::message_queue::ReceivedMessage;
use crate::transport::{Received, Transport};

const CHUNK_LEN: usize = 16 << 10;
/// One call of [`ReadAhead::fill`] reads at most this often, so that a flood starves no other work.
const MAX_READS: usize = 16;

pub(super) struct ReadAhead<T> {
    pub(super) inner: T,
    chunks: VecDeque<Chunk>,
    /// The [`Chunk::parked_len`] of the chunks together.
    len: usize,
    /// The EOF or error that follows the chunks.
    end: Option<io::Result<Received>>,
}

struct Chunk {
    bytes: BytesMut,
    messages: usize,
}

impl Chunk {
    fn new() -> Self {
        Self { bytes: BytesMut::with_capacity(CHUNK_LEN), messages: 0 }
    }

    /// Counts the messages that start after `offset`. A body that has the same word only makes the
    /// client read ahead less.
    fn count_messages(&mut self, offset: usize) {
        const COMMAND: &[u8] = b"MESSAGE";
        let new = self.bytes.get(offset.saturating_sub(COMMAND.len() - 1)..).unwrap_or_default();
        self.messages += memchr::memmem::find_iter(new, COMMAND).count();
    }

    /// Returns about how many bytes the messages will take when they are parked. For small ones, that
    /// is several times their length.
    fn parked_len(&self) -> usize {
        self.bytes.capacity() + self.messages * size_of::<ReceivedMessage>()
    }
}

impl<T: Transport> ReadAhead<T> {
    pub(super) fn new(inner: T) -> Self {
        Self { inner, chunks: VecDeque::new(), len: 0, end: None }
    }

    /// Returns whether the end of the connection waits after the chunks.
    pub(super) fn has_ended(&self) -> bool {
        self.end.is_some()
    }

    pub(super) fn next_chunk(&mut self) -> Option<BytesMut> {
        let chunk = self.chunks.pop_front()?;
        self.len -= chunk.parked_len();
        if self.chunks.is_empty() {
            self.chunks = VecDeque::new();
        }
        Some(chunk.bytes)
    }

    /// Reads what has arrived, while the chunks take less than `max_len` bytes. Returns whether it has
    /// read anything. Otherwise it has reached the limit, or the transport will wake the task.
    pub(super) fn fill(&mut self, cx: &mut Context<'_>, max_len: usize) -> bool {
        for reads in 0..MAX_READS {
            if self.len >= max_len || self.end.is_some() {
                return reads > 0;
            }
            let last = self
                .chunks
                .pop_back_if(|last| last.bytes.capacity() - last.bytes.len() >= CHUNK_LEN / 4);
            self.len -= last.as_ref().map_or(0, Chunk::parked_len);
            let mut chunk = last.unwrap_or_else(Chunk::new);
            let offset = chunk.bytes.len();
            let read = self.inner.poll_read(cx, &mut chunk.bytes);
            if !chunk.bytes.is_empty() {
                chunk.count_messages(offset);
                self.len += chunk.parked_len();
                self.chunks.push_back(chunk);
            }
            match read {
                Poll::Pending => return reads > 0,
                Poll::Ready(Ok(Received::Data | Received::Partial)) => {}
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::Interrupted => {}
                Poll::Ready(end) => self.end = Some(end),
            }
        }
        true
    }
}

impl<T: Transport> Transport for ReadAhead<T> {
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<Received>> {
        let Some(chunk) = self.next_chunk() else {
            return self.end.take().map_or_else(|| self.inner.poll_read(cx, inbox), Poll::Ready);
        };
        inbox.unsplit(chunk);
        Poll::Ready(Ok(Received::Data))
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, outbox: &mut Outbox) -> Poll<io::Result<()>> {
        self.inner.poll_write(cx, outbox)
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner.poll_flush(cx)
    }

    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner.poll_close(cx)
    }
}
