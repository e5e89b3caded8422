//! A socket that tracks WebSocket message boundaries in the bytes that tungstenite reads.
//!
//! tokio-tungstenite can neither change its size limit nor shrink its buffers. Knowing the boundaries
//! lets the broker apply a lower limit before login, replace an instance that holds no input, notice
//! that a message is arriving slowly, and yield inside one with many fragments. The socket also keeps
//! a failed pong from ending the input.

mod fragments;
mod output;
mod position;
mod read_limits;

use core::mem;
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::io::{self, ErrorKind};

use tokio::io::{AsyncRead, ReadBuf};

use self::fragments::Fragments;
use self::position::ReadPosition;
use super::stream::Stream;

#[derive(Default)]
pub(super) struct Tracked {
    /// The socket. It is `None` only in the placeholder left when the socket moves to a new
    /// instance.
    stream: Option<Stream>,
    position: ReadPosition,
    fragments: Fragments,
    has_new_data: bool,
    /// Reading pauses inside a message that is longer than this. No waker is registered, because the
    /// connection's own task lifts the limit.
    pub(super) limit: Option<usize>,
    /// Whether tungstenite is reading a message. Any write is then caused by a pong.
    pub(super) is_reading: bool,
}

impl Tracked {
    pub(super) fn new(stream: Stream, limit: usize) -> Self {
        Self { stream: Some(stream), limit: Some(limit), ..Self::default() }
    }

    pub(super) fn is_between_messages(&self) -> bool {
        self.position.is_between_messages()
    }

    /// Returns whether payload of a text or binary message was read since the last call, or may be
    /// waiting because fragments have made the task yield.
    pub(super) fn take_new_data(&mut self) -> bool {
        mem::take(&mut self.has_new_data)
    }

    pub(super) fn take_stream(&mut self) -> Option<Stream> {
        self.stream.take()
    }

    pub(super) fn stream(&mut self) -> io::Result<Pin<&mut Stream>> {
        self.stream.as_mut().map(Pin::new).ok_or_else(|| ErrorKind::NotConnected.into())
    }
}

impl AsyncRead for Tracked {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        ready!(self.poll_read_limited(context, buffer))?;
        let Self { position, fragments, has_new_data, .. } = &mut *self;
        let bytes = buffer.filled().split_at(start).1;
        *has_new_data |= position.advance(bytes, |header, len| fragments.count(header, len));
        *has_new_data |= fragments.charge(context);
        Poll::Ready(Ok(()))
    }
}
