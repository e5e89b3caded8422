//! The transport of one client, as the driver and the connection loop use it.

use core::task::{Context, Poll, ready};
use std::io;

use bytes::BytesMut;
use stomp_proto::Outbox;
use stomp_proto::driver::{Received, Transport};
use tokio::io::AsyncWriteExt;

use super::stream::Stream;
use super::tcp::Tcp;
use super::websocket::WebSocket;

pub(crate) struct ClientTransport {
    kind: TransportKind,
    has_read_eof: bool,
}

enum TransportKind {
    Tcp(Tcp),
    // Boxed, so that a TCP connection does not reserve space for it.
    WebSocket(Box<WebSocket>),
}

impl From<Tcp> for ClientTransport {
    fn from(tcp: Tcp) -> Self {
        Self { kind: TransportKind::Tcp(tcp), has_read_eof: false }
    }
}

impl From<WebSocket> for ClientTransport {
    fn from(socket: WebSocket) -> Self {
        Self { kind: TransportKind::WebSocket(Box::new(socket)), has_read_eof: false }
    }
}

impl ClientTransport {
    /// Whether the client has closed its side in an orderly way.
    pub(crate) fn has_read_eof(&self) -> bool {
        self.has_read_eof
    }

    pub(crate) fn as_websocket(&mut self) -> Option<&mut WebSocket> {
        match &mut self.kind {
            TransportKind::Tcp(_) => None,
            TransportKind::WebSocket(socket) => Some(socket),
        }
    }

    /// Writes what WebSocket and TLS still hold after the link has finished.
    pub(crate) async fn shut_down(self) {
        let stream = match self.kind {
            TransportKind::Tcp(tcp) => Some(tcp.into_stream()),
            TransportKind::WebSocket(mut socket) => {
                socket.flush_close_reply().await;
                socket.take_stream()
            }
        };
        if let Some(mut stream @ Stream::Tls(_)) = stream {
            // TLS may still hold the last frames, and `close_notify` follows them.
            let _ = stream.shutdown().await;
        }
    }

    fn inner(&mut self) -> &mut dyn Transport {
        match &mut self.kind {
            TransportKind::Tcp(tcp) => tcp,
            TransportKind::WebSocket(socket) => &mut **socket,
        }
    }
}

impl Transport for ClientTransport {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<Received>> {
        let received = ready!(self.inner().poll_read(context, inbox))?;
        self.has_read_eof |= received == Received::Eof;
        Poll::Ready(Ok(received))
    }

    fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        outbox: &mut Outbox,
    ) -> Poll<io::Result<()>> {
        self.inner().poll_write(context, outbox)
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_flush(context)
    }

    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_close(context)
    }
}
