//! Decides where reading stops: inside a message that is too long before login, and at the end of a
//! large message.

use core::task::{Context, Poll, ready};
use std::io;

use tokio::io::{AsyncRead, ReadBuf};

use super::Tracked;

/// The size in bytes from which a message is read without any part of the next one.
const LARGE_LEN: usize = 64 << 10;

impl Tracked {
    /// Whether a message of `len` bytes is the last thing that was read.
    pub(in crate::transport) fn has_stopped_after(&self, len: usize) -> bool {
        // No single read can contain a second message of that size.
        len >= LARGE_LEN && self.is_between_messages() && self.position.declared_len == len as u64
    }

    /// Returns the limit if the message being read exceeds it.
    pub(in crate::transport) fn exceeded_limit(&self) -> Option<usize> {
        self.limit.filter(|limit| self.position.declared_len > *limit as u64)
    }

    /// Reads from the socket, unless the current message exceeds the limit. A read ends with the
    /// current frame if its message is large.
    pub(super) fn poll_read_limited(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.exceeded_limit().is_some() {
            return Poll::Pending;
        }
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
        Poll::Ready(Ok(()))
    }
}
