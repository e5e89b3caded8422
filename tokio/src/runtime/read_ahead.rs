//! Keeps the socket drained while a slow reader pauses the session, without decoding anything.

use core::task::{Context, Poll};
use std::collections::VecDeque;
use std::io;

use bytes::BytesMut;
use stomp_proto::Outbox;

use crate::transport::{Received, Transport};

const CHUNK_LEN: usize = 16 << 10;
/// One call of [`ReadAhead::fill`] reads at most this often, so that a flood starves no other work.
const MAX_READS: usize = 16;

pub(super) struct ReadAhead<T> {
    pub(super) inner: T,
    chunks: VecDeque<BytesMut>,
    /// The capacity of the chunks together.
    len: usize,
    /// The EOF or error that follows the chunks.
    end: Option<io::Result<Received>>,
}

impl<T: Transport> ReadAhead<T> {
    pub(super) fn new(inner: T) -> Self {
        Self { inner, chunks: VecDeque::new(), len: 0, end: None }
    }

    /// Returns whether the end of the connection waits after the chunks.
    pub(super) fn has_ended(&self) -> bool {
        self.end.is_some()
    }

    /// Reads what has arrived, while the chunks take less than `max_len` bytes. Returns whether it has
    /// read anything. Otherwise it has reached the limit, or the transport will wake the task.
    pub(super) fn fill(&mut self, cx: &mut Context<'_>, max_len: usize) -> bool {
        for reads in 0..MAX_READS {
            if self.len >= max_len || self.end.is_some() {
                return reads > 0;
            }
            let has_space = |last: &BytesMut| last.capacity() - last.len() >= CHUNK_LEN / 4;
            let last = if self.chunks.back().is_some_and(has_space) {
                self.chunks.pop_back()
            } else {
                None
            };
            self.len -= last.as_ref().map_or(0, BytesMut::capacity);
            let mut chunk = last.unwrap_or_else(|| BytesMut::with_capacity(CHUNK_LEN));
            let read = self.inner.poll_read(cx, &mut chunk);
            if !chunk.is_empty() {
                self.len += chunk.capacity();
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
        let Some(chunk) = self.chunks.pop_front() else {
            return self.end.take().map_or_else(|| self.inner.poll_read(cx, inbox), Poll::Ready);
        };
        self.len -= chunk.capacity();
        if self.chunks.is_empty() {
            self.chunks = VecDeque::new();
        }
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
