//! The TCP transport, which reads directly into the inbox and writes directly from the outbox.

use alloc::sync::Arc;
use core::pin::{Pin, pin};
use core::task::{Context, Poll, ready};
use std::io::{self, ErrorKind, IoSlice};

use bytes::{Buf, BufMut, BytesMut};
use stomp_proto::Outbox;
use stomp_proto::driver::{Received, Transport};
use tokio::io::{AsyncReadExt, AsyncWrite};
use tokio::net::TcpStream;

use super::stream::Stream;
use crate::records::Record;

/// The number of slices per write. It fits a full batch of messages with two slices each.
const SLICES: usize = 288;
/// The read sizes for a quiet and for a busy client, in bytes.
const MIN_READ_LEN: usize = 2 << 10;
const MAX_READ_LEN: usize = 64 << 10;

/// Sets the options of an accepted socket, for either transport.
pub(crate) fn configure(stream: &TcpStream) -> io::Result<()> {
    // By default Linux buffers megabytes and reports the socket as writable only when a third of them
    // has left. A slow but steady reader would look stalled and hit the write timeout.
    #[cfg(target_os = "linux")]
    if let Err(error) = socket2::SockRef::from(stream).set_tcp_notsent_lowat(128 << 10) {
        tracing::debug!(%error, "cannot set TCP_NOTSENT_LOWAT");
    }
    ignore_reset(stream.set_nodelay(true))
}

/// Ignores the refusal of an option by a socket that the peer has reset: `EINVAL` on macOS, and
/// `ECONNRESET` on FreeBSD. Reading that socket still gives its remaining input, and then the end.
pub(super) fn ignore_reset(result: io::Result<()>) -> io::Result<()> {
    match result.as_ref().map_err(io::Error::kind) {
        Err(ErrorKind::InvalidInput | ErrorKind::ConnectionReset) => Ok(()),
        _ => result,
    }
}

pub(crate) struct Tcp {
    stream: Stream,
    /// The capacity for the next read. It is large only while the client fills it.
    read_len: usize,
    record: Arc<Record>,
}

impl Tcp {
    pub(crate) fn new(stream: Stream, record: Arc<Record>) -> Self {
        Self { stream, read_len: MIN_READ_LEN, record }
    }

    pub(super) fn into_stream(self) -> Stream {
        self.stream
    }
}

impl Transport for Tcp {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<Received>> {
        ready!(self.stream.poll_read_ready(context))?;
        inbox.reserve(self.read_len);
        // A buffer that has grown for a large frame has space for far more than the inbox limit.
        let mut free_space = inbox.limit(MAX_READ_LEN);
        let count = ready!(pin!(self.stream.read_buf(&mut free_space)).poll(context))?;
        self.read_len = (4 * count).clamp(MIN_READ_LEN, MAX_READ_LEN);
        self.record.received(count);
        Poll::Ready(Ok(if count == 0 { Received::Eof } else { Received::Data }))
    }

    fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        outbox: &mut Outbox,
    ) -> Poll<io::Result<()>> {
        let mut slices = [IoSlice::new(&[]); SLICES];
        let filled = outbox.chunks_vectored(&mut slices);
        let slices = slices.get(..filled).unwrap_or_default();
        let count = ready!(Pin::new(&mut self.stream).poll_write_vectored(context, slices))?;
        outbox.advance(count);
        self.record.sent(count);
        Poll::Ready(Ok(()))
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
