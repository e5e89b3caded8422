//! Adds liveness checks to the WebSocket transport: pings, and awareness of partly received messages.

use core::mem;
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use core::time::Duration;
use std::io::{self, ErrorKind};

use bytes::{Bytes, BytesMut};
use futures_sink::Sink;
use stomp_proto::{Client, HeartBeatTiming, Outbox};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{self, Message};

use super::ticker::Ticker;
use crate::config::{AsyncSocket, Config};
use crate::error::withhold;
use crate::profile::{Peer, Quirks};
use crate::transport::websocket::AbnormalClose;
use crate::transport::{Received, Transport, WebSocket};

const READ_BUFFER_LEN: usize = 16 << 10;

/// Servers and proxies commonly close a WebSocket after 50 or 60 idle seconds.
const MAX_SILENCE: Duration = Duration::from_secs(20);

/// The interval of the pings that stand in for declined heart-beats, unless the application sets one.
const PING_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct MonitoredWebSocket {
    inner: WebSocket<WebSocketStream<Observed>, Message>,
    /// The application's limit, which overrides the profile's.
    max_message_len: Option<usize>,
    /// The interval at which the application asked to hear from the server.
    requested_interval: Option<Duration>,
    pong_timeout: Duration,
    /// The timeout for the oldest unanswered ping, if pings stand in for declined heart-beats.
    pong_deadline: Option<Pin<Box<Sleep>>>,
    /// Paces the pings, or the heart-beats that replace them.
    ticker: Ticker,
    ping: Ping,
}

#[derive(PartialEq, Eq)]
enum Ping {
    Idle,
    Due,
    Unflushed,
}

impl MonitoredWebSocket {
    /// `unread` holds the bytes that arrived after the HTTP response.
    pub(super) async fn new(
        socket: Box<dyn AsyncSocket>,
        unread: Vec<u8>,
        config: &Config,
    ) -> Self {
        // A WebSocket message must have space for a frame, its NUL and a line ending.
        let max =
            config.limits.max_head_len.saturating_add(config.limits.max_body_len).saturating_add(3);
        let limits = WebSocketConfig::default().read_buffer_size(READ_BUFFER_LEN);
        let limits = limits.max_message_size(Some(max)).max_frame_size(Some(max));
        let socket = Observed { socket, has_read: false, is_blocked: false, has_unblocked: false };
        let stream =
            WebSocketStream::from_partially_read(socket, unread, Role::Client, Some(limits)).await;
        let interval = config
            .websocket_heart_beat
            .map_or(PING_INTERVAL, |offer| Duration::from_millis(offer.incoming.into()));
        // This timeout starts at a ping, so it needs no margin for a server that sends heart-beats late.
        let without_margin = HeartBeatTiming { timeout_intervals: 2, ..HeartBeatTiming::default() };
        let timing = config.server.timing.unwrap_or(without_margin);
        let mut this = Self {
            inner: WebSocket::tungstenite(stream),
            max_message_len: config.websocket.max_message_len,
            requested_interval: if interval.is_zero() { None } else { Some(interval) },
            pong_timeout: interval
                .saturating_mul(timing.timeout_intervals.max(1))
                .saturating_add(timing.timeout_grace),
            pong_deadline: None,
            ticker: Ticker::default(),
            ping: Ping::Idle,
        };
        this.inner.set_binary(config.websocket.is_binary);
        this.limit_messages(config.server.endpoint());
        this
    }

    pub(super) fn limit_messages(&mut self, endpoint: &Quirks) {
        if let Some(len) = self.max_message_len.or(endpoint.websocket_max_message_len) {
            self.inner.set_max_message_len(len);
        }
    }

    pub(super) fn close_reason(&self) -> Option<&str> {
        self.inner.close_reason.as_deref()
    }

    /// Sends pings in place of heart-beats that were not negotiated, and between slow ones.
    ///
    /// A server whose pongs would displace its heart-beats gets heart-beats instead. The others keep
    /// the pings, because a proxy that times each direction needs the pongs.
    pub(super) fn keep_alive(
        &mut self,
        cx: &mut Context<'_>,
        protocol: &mut Client<Instant>,
        peer: &Peer,
    ) {
        let agreed = protocol.heart_beat();
        let declined = if agreed.incoming.is_none() { self.requested_interval } else { None };
        let period = match (declined, agreed.outgoing) {
            (Some(interval), _) => interval.min(MAX_SILENCE),
            (None, Some(interval)) if interval <= MAX_SILENCE => return,
            (None, _) => MAX_SILENCE,
        };
        if self.ticker.tick(cx, period) {
            if agreed.incoming.is_some() && peer.endpoint().omits_heart_beat_after_pong {
                // Queueing a heart-beat fails only when the session is ending.
                let _: Result<(), _> = protocol.send_heart_beat();
            } else if self.ping == Ping::Idle {
                self.ping = Ping::Due;
            }
            if declined.is_some() {
                self.pong_deadline.get_or_insert_with(|| Box::pin(sleep(self.pong_timeout)));
            }
        }
        // A failed ping needs no handling here: the next read or write reports the broken connection.
        if self.ping != Ping::Idle && self.poll_ping(cx).is_ready() {
            self.ping = Ping::Idle;
        }
    }

    fn poll_ping(&mut self, cx: &mut Context<'_>) -> Poll<tungstenite::Result<()>> {
        let mut sink = Pin::new(self.inner.get_mut());
        if self.ping == Ping::Due {
            ready!(sink.as_mut().poll_ready(cx))?;
            sink.as_mut().start_send(Message::Ping(Bytes::new()))?;
            self.ping = Ping::Unflushed;
        }
        sink.poll_flush(cx)
    }
}

impl Transport for MonitoredWebSocket {
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<Received>> {
        let read = self.inner.poll_read(cx, inbox).map_err(withhold_close_reason);
        let socket = self.inner.get_mut().get_mut();
        let has_read = mem::take(&mut socket.has_read);
        let has_unblocked = mem::take(&mut socket.has_unblocked);
        if has_unblocked || has_read {
            self.pong_deadline = None;
        }
        match (read, &mut self.pong_deadline) {
            (Poll::Pending, _) if has_read => Poll::Ready(Ok(Received::Partial)),
            // The pong timeout is checked only when the socket is empty, so a client that paused
            // reading finds the pong first.
            (Poll::Pending, Some(deadline)) => deadline.as_mut().poll(cx).map(|()| {
                let text =
                    "the server did not answer a WebSocket ping within the heart-beat timeout";
                Err(io::Error::new(ErrorKind::TimedOut, text))
            }),
            (read, _) => read,
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, outbox: &mut Outbox) -> Poll<io::Result<()>> {
        self.inner.poll_write(cx, outbox)
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner.poll_flush(cx)
    }

    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.inner.poll_close(cx))?;
        Pin::new(self.inner.get_mut().get_mut()).poll_shutdown(cx)
    }
}

/// Some servers accept the handshake, and then name the token that they refuse in a Close message.
fn withhold_close_reason(error: io::Error) -> io::Error {
    let kind = error.kind();
    match error.downcast() {
        Ok(AbnormalClose { code, reason }) => {
            withhold(kind, format!("WebSocket was closed with {code}"), reason)
        }
        Err(error) => error,
    }
}

/// A socket that records signs of life, which tungstenite hides until a message is complete.
struct Observed {
    socket: Box<dyn AsyncSocket>,
    has_read: bool,
    is_blocked: bool,
    /// A full socket accepted bytes again. The peer is alive, even if our ping still waits for a long upload.
    has_unblocked: bool,
}

impl AsyncRead for Observed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.socket).poll_read(cx, buffer);
        self.has_read |= buffer.filled().len() > before;
        read
    }
}

impl AsyncWrite for Observed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write(cx, bytes);
        self.has_unblocked |= self.is_blocked && written.is_ready();
        self.is_blocked = written.is_pending();
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
