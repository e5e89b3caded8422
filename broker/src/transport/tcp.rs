//! The TCP transport, which reads directly into the inbox and writes directly from the outbox.

use alloc::sync::Arc;
use core::future::poll_fn;
use core::mem;
use core::pin::{Pin, pin};
use core::task::{Context, Poll, ready};
use std::io::{self, IoSlice};

use bytes::Buf;
use stomp_proto::Session;
use tokio::io::{AsyncReadExt, AsyncWrite};
use tokio::net::TcpStream;

use super::closing::Closing;
use super::interface::{Broken, End, Reading, Transport};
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
    stream.set_nodelay(true)
}

pub(crate) struct Tcp {
    stream: Stream,
    end: End,
    /// Whether TLS may hold unwritten output.
    is_unflushed: bool,
    /// The capacity for the next read. It is large only while the client fills it.
    read_len: usize,
    record: Arc<Record>,
}

impl Tcp {
    pub(crate) fn new(stream: Stream, record: Arc<Record>) -> Self {
        Self { stream, end: End::Open, is_unflushed: false, read_len: MIN_READ_LEN, record }
    }

    fn poll_read(
        &mut self,
        session: &mut impl Session,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.stream.poll_read_ready(context))?;
        let (inbox, _) = session.buffers();
        inbox.reserve(self.read_len);
        let count = ready!(pin!(self.stream.read_buf(inbox)).poll(context))?;
        self.read_len = (4 * count).clamp(MIN_READ_LEN, MAX_READ_LEN);
        self.record.received(count);
        if count == 0 {
            session.handle_eof();
        }
        Poll::Ready(Ok(()))
    }

    /// Writes once, and flushes. Returns whether the stream accepted bytes.
    fn poll_write(
        &mut self,
        session: &mut impl Session,
        context: &mut Context<'_>,
    ) -> io::Result<bool> {
        let outbox = session.outbox();
        let mut has_written = false;
        if outbox.has_remaining() {
            let mut slices = [IoSlice::new(&[]); SLICES];
            let filled = outbox.chunks_vectored(&mut slices);
            let slices = slices.get(..filled).unwrap_or_default();
            let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices)?;
            if let Poll::Ready(count) = written {
                outbox.advance(count);
                self.record.sent(count);
                self.is_unflushed = true;
                has_written = true;
            }
        }
        // A failed flush is not retried, because the connection cannot recover.
        if mem::take(&mut self.is_unflushed) {
            self.is_unflushed = Pin::new(&mut self.stream).poll_flush(context)?.is_pending();
        }
        Ok(has_written)
    }
}

impl Transport for Tcp {
    async fn progress<S: Session + Send>(
        &mut self,
        session: &mut S,
        reading: Reading,
    ) -> Result<(), Broken> {
        poll_fn(|context| {
            if self.end == End::Wanted {
                if let Poll::Ready(result) = Pin::new(&mut self.stream).poll_shutdown(context) {
                    self.end = End::Done;
                    return Poll::Ready(result.map_err(Broken::from));
                }
            }
            let has_written = self.poll_write(session, context).map_err(|_| Broken::Write)?;
            let has_read =
                reading == Reading::Wanted && self.poll_read(session, context)?.is_ready();
            if has_written || has_read { Poll::Ready(Ok(())) } else { Poll::Pending }
        })
        .await
    }

    fn close_write(&mut self, _: &Closing) {
        self.end = End::Wanted;
    }

    fn into_stream(self) -> Option<Stream> {
        Some(self.stream)
    }
}
