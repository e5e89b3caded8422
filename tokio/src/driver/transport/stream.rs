//! What the pump needs of a connection, and how a stream of bytes does it.

use core::future::Future;
use core::pin::{Pin, pin};
use core::task::{Context, Poll};
use std::io;

use bytes::BytesMut;
use stomp_proto::{Outbox, Version};
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::config::Socket;

/// The size of a new read buffer.
pub(super) const READ_LEN: usize = 16 << 10;

pub(crate) trait Transport: Send {
    /// Appends what has come. `false`: the broker has ended its stream.
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<bool>>;

    /// Takes some bytes of an outbox that is not empty.
    fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        outbox: &mut Outbox,
    ) -> Poll<io::Result<()>>;

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>>;

    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// The version that the handshake of a WebSocket has chosen.
    fn subprotocol(&self) -> Option<Version> {
        None
    }
}

impl Transport for Box<dyn Socket> {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<bool>> {
        // Messages share the buffer, so reserving before each read would allocate for each read.
        if inbox.capacity() - inbox.len() < READ_LEN / 4 {
            inbox.reserve(READ_LEN);
        }
        pin!(self.read_buf(inbox)).poll(context).map(|result| match result {
            // TLS without close_notify. The session notices by itself if a frame is cut.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            result => Ok(result? > 0),
        })
    }

    fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        outbox: &mut Outbox,
    ) -> Poll<io::Result<()>> {
        pin!(self.write_buf(outbox)).poll(context).map(|result| match result? {
            0 => Err(io::ErrorKind::WriteZero.into()),
            _ => Ok(()),
        })
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        AsyncWrite::poll_flush(Pin::new(self), context)
    }

    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self).poll_shutdown(context)
    }
}
