//! Writes to the socket, so that reading does not starve the output, and a failed pong does not end
//! the input.

use core::future::poll_fn;
use core::pin::{Pin, pin};
use core::task::{Context, Poll};
use std::io;

use tokio::io::AsyncWrite;
use tokio::task::coop;

use super::Tracked;
use crate::transport::stream::Stream;

impl Tracked {
    /// Writes or flushes. A step reads first, so fragments that spend the budget in every step would
    /// starve the output if this needed any.
    fn poll_output<T>(
        &mut self,
        context: &mut Context<'_>,
        mut poll: impl FnMut(Pin<&mut Stream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let result = if self.fragments.has_spent_budget {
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
