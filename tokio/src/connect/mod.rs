//! Opens a connection, with TLS and WebSocket if the address calls for them, and keeps it alive.

#[cfg(feature = "websocket")]
mod query;
#[cfg_attr(not(any(target_os = "linux", target_os = "android")), path = "quick_ack/unsupported.rs")]
mod quick_ack;
mod tcp;
#[cfg(feature = "websocket")]
mod ticker;
#[cfg(feature = "tls-no-provider")]
mod tls;
#[cfg(feature = "websocket")]
mod upgrade;
#[cfg(feature = "websocket")]
mod websocket;

use core::task::{Context, Poll};
use std::io;

use bytes::BytesMut;
use stomp_proto::{Client, Outbox, Version};
use tokio::time::Instant;

use self::quick_ack::QuickAck;
pub(crate) use self::tcp::Candidates;
use crate::address::Address;
use crate::config::{AsyncSocket, Config};
use crate::error::{ConnectError, explain};
use crate::profile::Peer;
use crate::trace;
use crate::transport::{ByteStream, Received, Transport};

pub(crate) struct Connection {
    framing: Framing,
    subprotocol: Option<Version>,
    quick_ack: QuickAck,
    /// How many bytes at the start of the outbox an earlier write has left, and so has logged.
    logged_len: usize,
}

enum Framing {
    Bytes(ByteStream<Box<dyn AsyncSocket>>),
    #[cfg(feature = "websocket")]
    WebSocket(Box<websocket::MonitoredWebSocket>),
}

pub(crate) async fn open(
    address: &Address,
    candidates: &mut Candidates,
    config: &Config,
) -> Result<Connection, ConnectError> {
    let unreachable = |error| ConnectError::Io(explain(address, error));
    let quick_ack = QuickAck::default();
    // Without a feature, `Address` refuses the schemes that need it.
    #[cfg(feature = "websocket")]
    if let Some(url) = &address.websocket {
        let headers = config.websocket.headers().await?;
        let parameters = config.websocket.parameters().await?;
        let url = query::with_parameters(url, &parameters);
        let mut socket =
            open_socket(address, candidates, config, &quick_ack).await.map_err(unreachable)?;
        let (subprotocol, unread) =
            upgrade::upgrade(&mut socket, &url, &headers, config).await.map_err(unreachable)?;
        let socket = Box::new(websocket::MonitoredWebSocket::new(socket, unread, config).await);
        return Ok(Connection::new(Framing::WebSocket(socket), subprotocol, quick_ack));
    }
    let socket = open_socket(address, candidates, config, &quick_ack).await.map_err(unreachable)?;
    Ok(Connection::new(Framing::Bytes(ByteStream::new(socket)), None, quick_ack))
}

async fn open_socket(
    address: &Address,
    candidates: &mut Candidates,
    config: &Config,
    quick_ack: &QuickAck,
) -> io::Result<Box<dyn AsyncSocket>> {
    let socket = match &config.connector {
        Some(open) => open(address.clone()).await?,
        None => Box::new(quick_ack.wrap(candidates.connect(&address.host, address.port).await?)),
    };
    #[cfg(feature = "tls-no-provider")]
    if let Some(name) = &address.tls_name {
        return tls::encrypt(socket, name, config).await;
    }
    Ok(socket)
}

impl Connection {
    fn new(framing: Framing, subprotocol: Option<Version>, quick_ack: QuickAck) -> Self {
        Self { framing, subprotocol, quick_ack, logged_len: 0 }
    }

    /// Returns the version that the WebSocket handshake selected.
    pub(crate) fn subprotocol(&self) -> Option<Version> {
        self.subprotocol
    }

    /// Returns the reason that the server gave, if it has closed a WebSocket normally. It can repeat a
    /// token, so it must not be logged.
    pub(crate) fn close_reason(&self) -> Option<&str> {
        match &self.framing {
            Framing::Bytes(_) => None,
            #[cfg(feature = "websocket")]
            Framing::WebSocket(socket) => socket.close_reason(),
        }
    }

    /// Keeps the server from closing the connection for idleness or for an oversized WebSocket message,
    /// and from pausing its writes. Call it before each I/O step of an established session.
    #[cfg_attr(
        not(feature = "websocket"),
        expect(unused_variables, reason = "WebSocket needs them")
    )]
    pub(crate) fn keep_alive(
        &mut self,
        cx: &mut Context<'_>,
        protocol: &mut Client<Instant>,
        peer: &Peer,
    ) {
        // Before CONNECTED, this could provoke the race in which ActiveMQ's `stomp+nio+ssl` discards
        // the first request.
        if peer.endpoint().delays_small_writes {
            self.quick_ack.enable();
        }
        #[cfg(feature = "websocket")]
        if let Framing::WebSocket(socket) = &mut self.framing {
            socket.limit_messages(peer.endpoint());
            socket.keep_alive(cx, protocol, peer);
        }
    }

    fn transport(&mut self) -> &mut dyn Transport {
        match &mut self.framing {
            Framing::Bytes(stream) => stream,
            #[cfg(feature = "websocket")]
            Framing::WebSocket(socket) => &mut **socket,
        }
    }
}

impl Transport for Connection {
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<Received>> {
        self.transport().poll_read(cx, inbox)
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, outbox: &mut Outbox) -> Poll<io::Result<()>> {
        trace::sending(outbox, self.logged_len);
        let written = self.transport().poll_write(cx, outbox);
        self.logged_len = outbox.len();
        written
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.transport().poll_flush(cx)
    }

    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.transport().poll_close(cx)
    }
}
