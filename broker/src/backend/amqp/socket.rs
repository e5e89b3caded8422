//! Passes the bytes from RabbitMQ through a [`Repairer`], after TLS and before lapin.
//!
//! lapin takes the type of its socket from its runtime, so that needs a reactor of its own.

use core::net::SocketAddr;
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use core::time::Duration;
use std::io::{self, ErrorKind};
use std::time::Instant;

use async_rs::traits::Reactor;
use async_rs::util::RuntimeParts;
use async_rs::{Runtime, Tokio};
use bytes::{Buf, BytesMut};
use futures_io::{AsyncRead, AsyncWrite};
use futures_util::Stream;
use lapin::tcp::AsyncTcpStream;

use super::repair::Repairer;

/// A connection to RabbitMQ, with or without TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Socket for S {}

/// Returns the current tokio runtime, for a connection over a [`RepairedSocket`].
pub(super) fn runtime() -> Runtime<RuntimeParts<Tokio, Timers>> {
    Runtime::new(RuntimeParts::new(Tokio::current(), Timers(Tokio::current())))
}

/// A reactor with only tokio's timers. lapin gets its socket from the connector.
#[derive(Clone, Debug)]
pub(super) struct Timers(Tokio);

impl Reactor for Timers {
    type TcpStream = RepairedSocket;
    type Sleep = <Tokio as Reactor>::Sleep;

    fn sleep(&self, time: Duration) -> Self::Sleep {
        self.0.sleep(time)
    }

    fn interval(&self, period: Duration) -> impl Stream<Item = Instant> + Send + 'static {
        self.0.interval(period)
    }

    fn register<H>(
        &self,
        _: H,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        Err::<RepairedSocket, _>(ErrorKind::Unsupported.into())
    }

    fn tcp_connect_addr(
        &self,
        _: SocketAddr,
    ) -> impl Future<Output = io::Result<RepairedSocket>> + Send + 'static {
        core::future::ready(Err(ErrorKind::Unsupported.into()))
    }
}

pub(super) struct RepairedSocket {
    socket: Box<dyn Socket>,
    repairer: Repairer,
    /// The repaired bytes that lapin has not read yet.
    output: BytesMut,
}

impl RepairedSocket {
    pub(super) fn wrap(socket: impl Socket) -> AsyncTcpStream<Self> {
        let socket = Box::new(socket);
        AsyncTcpStream::Plain(Self {
            socket,
            repairer: Repairer::default(),
            output: BytesMut::new(),
        })
    }
}

impl AsyncRead for RepairedSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let Self { socket, repairer, output } = &mut *self;
        while output.is_empty() {
            // An idle connection keeps no memory here.
            *output = BytesMut::new();
            let len = ready!(Pin::new(&mut *socket).poll_read(context, buffer))?;
            if len == 0 {
                return Poll::Ready(Ok(0));
            }
            output.reserve(len);
            repairer.feed(buffer.split_at(len).0, output);
        }
        let len = output.len().min(buffer.len());
        output.copy_to_slice(buffer.split_at_mut(len).0);
        Poll::Ready(Ok(len))
    }
}

impl AsyncWrite for RepairedSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, slices)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(context)
    }
}
