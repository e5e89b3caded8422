//! Sends a delayed TCP acknowledgement early, for a server that leaves Nagle's algorithm on.
//!
//! Such a server holds back a small write until its previous one is acknowledged, and Linux delays
//! that acknowledgement by 40 ms or more unless the client writes something. A heart-beat would
//! carry it, but would cause the same pause in any proxy that uses Nagle's algorithm itself.
//!
//! So if no data has followed a read by tokio's next tick, the socket sets `TCP_QUICKACK` and clears
//! it again. Both the tick and the clearing matter, because the delay also makes the server batch a
//! backlog. Without them, a backlog moves up to a third slower, for about ten times the CPU.

#[cfg(test)]
mod tests;

use core::pin::Pin;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use core::task::{Context, Poll};
use std::io::{self, IoSlice};
use std::sync::Arc;

#[cfg(not(test))]
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep_until};

#[cfg(test)]
use self::tests::MockSockRef as SockRef;

/// The switch of one connection. It is shared with the socket, which TLS or WebSocket may own by
/// the time that CONNECTED identifies the server.
#[derive(Default)]
pub(super) struct QuickAck(Arc<AtomicBool>);

impl QuickAck {
    pub(super) fn wrap(&self, stream: TcpStream) -> Socket {
        // A timer does not run before its first use. It is created here, because that needs a
        // runtime, and the last read can happen while the runtime is dropped.
        let tick = Box::pin(sleep_until(Instant::now()));
        Socket { stream, is_enabled: Arc::clone(&self.0), tick, has_read: false }
    }

    pub(super) fn enable(&self) {
        self.0.store(true, Relaxed);
    }
}

pub(super) struct Socket {
    stream: TcpStream,
    is_enabled: Arc<AtomicBool>,
    /// Expires at the first tick after the latest read.
    tick: Pin<Box<Sleep>>,
    /// Whether there was a read since the last call of [`acknowledge`](Self::acknowledge).
    has_read: bool,
}

impl Socket {
    /// Sends the pending acknowledgement, if the kernel is delaying acknowledgements.
    fn acknowledge(&self) -> io::Result<()> {
        let socket = SockRef::from(&self.stream);
        // Otherwise, clearing the option would start the delays.
        if !socket.tcp_quickack()? {
            socket.set_tcp_quickack(true)?;
            socket.set_tcp_quickack(false)?;
        }
        Ok(())
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if !self.is_enabled.load(Relaxed) {
            return read;
        }
        if read.is_ready() {
            self.has_read = true;
            // Tokio rounds a deadline up to its next tick, which is at most 1 ms away.
            self.tick.as_mut().reset(Instant::now());
        } else if self.has_read && self.tick.as_mut().poll(cx).is_ready() {
            self.has_read = false;
            // Some sandboxes lack the option, and the connection works without it.
            let _: io::Result<()> = self.acknowledge();
        }
        read
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
