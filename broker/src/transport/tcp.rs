//! The TCP transport, which reads directly into the inbox and writes directly from the outbox.

use alloc::sync::Arc;
use core::future::{pending, poll_fn};
use core::pin::Pin;
use std::io::{self, ErrorKind, IoSlice};

use bytes::Buf;
use futures_util::FutureExt;
use stomp_proto::Session;
use tokio::io::{AsyncReadExt, AsyncWrite, Interest};
use tokio::net::TcpStream;

use super::closing::Closing;
use super::interface::{Broken, End, Reading, Transport};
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
    stream: TcpStream,
    end: End,
    /// The capacity for the next read. It is large only while the client fills it.
    read_len: usize,
    record: Arc<Record>,
}

impl Tcp {
    pub(crate) fn new(stream: TcpStream, record: Arc<Record>) -> Self {
        Self { stream, end: End::Open, read_len: MIN_READ_LEN, record }
    }

    fn read(&mut self, session: &mut impl Session) -> io::Result<()> {
        let (inbox, _) = session.buffers();
        inbox.reserve(self.read_len);
        // Unlike `try_read_buf`, `read_buf` learns from a short read that the socket is empty,
        // which saves a system call.
        let Some(count) = self.stream.read_buf(inbox).now_or_never().transpose()? else {
            return Ok(());
        };
        self.read_len = (4 * count).clamp(MIN_READ_LEN, MAX_READ_LEN);
        self.record.received(count);
        if count == 0 {
            session.handle_eof();
        }
        Ok(())
    }

    fn write(&self, session: &mut impl Session) -> io::Result<()> {
        let outbox = session.outbox();
        let mut slices = [IoSlice::new(&[]); SLICES];
        let filled = outbox.chunks_vectored(&mut slices);
        let count = match self.stream.try_write_vectored(slices.get(..filled).unwrap_or_default()) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
            written => written?,
        };
        outbox.advance(count);
        self.record.sent(count);
        Ok(())
    }
}

impl Transport for Tcp {
    async fn progress<S: Session + Send>(
        &mut self,
        session: &mut S,
        reading: Reading,
    ) -> Result<(), Broken> {
        if self.end == End::Wanted {
            self.end = End::Done;
            poll_fn(|context| Pin::new(&mut self.stream).poll_shutdown(context)).await?;
            return Ok(());
        }
        let writes = session.outbox().has_remaining();
        let interest = match (reading, writes) {
            (Reading::Wanted, true) => Interest::READABLE | Interest::WRITABLE,
            (Reading::Wanted, false) => Interest::READABLE,
            (Reading::Paused, true) => Interest::WRITABLE,
            (Reading::Paused, false) => return pending().await,
        };
        let ready = self.stream.ready(interest).await?;
        if writes && ready.is_writable() {
            self.write(session).map_err(|_| Broken::Write)?;
        }
        if reading == Reading::Wanted && ready.is_readable() {
            self.read(session)?;
        }
        Ok(())
    }

    fn close_write(&mut self, _: &Closing) {
        self.end = End::Wanted;
    }
}
