//! A session over TCP: bytes straight into the inbox and out of the outbox.

use alloc::sync::Arc;
use core::future::{pending, poll_fn};
use core::pin::Pin;
use std::io::{self, ErrorKind, IoSlice};

use bytes::Buf;
use stomp_proto::Session;
use tokio::io::{AsyncWrite, Interest};
use tokio::net::TcpStream;

use super::closing::Closing;
use super::interface::{Broken, End, READ_LEN, Reading, Transport};
use crate::records::Record;

/// Chunks in one write. A message with a large body has two, and those of one turn are to fit.
const SLICES: usize = 160;

pub(crate) struct Tcp {
    stream: TcpStream,
    end: End,
    record: Arc<Record>,
}

impl Tcp {
    pub(crate) fn new(stream: TcpStream, record: Arc<Record>) -> Self {
        Self { stream, end: End::Open, record }
    }

    fn read(&self, session: &mut impl Session) -> io::Result<()> {
        let (inbox, _) = session.buffers();
        inbox.reserve(READ_LEN);
        let count = self.stream.try_read_buf(inbox)?;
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
        let count = self.stream.try_write_vectored(slices.get(..filled).unwrap_or_default())?;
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
            (Reading::Held, true) => Interest::WRITABLE,
            (Reading::Held, false) => return pending().await,
        };
        let ready = self.stream.ready(interest).await?;
        if writes && ready.is_writable() {
            is_done(self.write(session)).map_err(|_| Broken::Write)?;
        }
        if reading == Reading::Wanted && ready.is_readable() {
            is_done(self.read(session))?;
        }
        Ok(())
    }

    fn close_write(&mut self, _: &Closing) {
        self.end = End::Wanted;
    }
}

/// A socket that turned out not to be ready after all is no error.
fn is_done(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
        result => result,
    }
}
