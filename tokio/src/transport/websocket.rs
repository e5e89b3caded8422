//! STOMP over a stream and sink of WebSocket messages.

use core::fmt;
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::io::{self, ErrorKind};

use bytes::{Bytes, BytesMut};
use futures_core::Stream;
use futures_sink::Sink;
use stomp_proto::Outbox;
use stomp_proto::driver::{Received, Transport};
#[cfg(feature = "websocket")]
use tokio_tungstenite::tungstenite::{self, Message, Utf8Bytes};

type BoxError = Box<dyn core::error::Error + Send + Sync>;

/// Roughly how many bytes are passed to the sink between two flushes.
const WRITE_LEN: usize = 64 << 10;

/// The library may queue a pong for each control message. After this many, reading waits for a
/// flush. A pong has up to 131 bytes.
const MAX_UNFLUSHED_PONGS: u32 = 1024;

/// A [`Transport`] over an open WebSocket `W` whose messages have the type `M`.
///
/// By default, each frame is sent as one message: text if it is valid UTF-8, and binary otherwise.
/// Incoming frames can be split over messages in any way. The WebSocket library buffers a whole
/// message before the session sees it, so set that library's size limit too.
///
/// For the same reason, each message must arrive completely within the heart-beat timeout. On slow
/// links, have the peer split large frames, negotiate a longer interval, or wrap this transport in
/// one that watches the socket and returns [`Received::Partial`].
///
/// Reading pauses while the peer leaves 1,024 pongs unread, so pings cannot exhaust memory. With
/// tungstenite, which axum and warp use, fewer failed pongs than that lose no message that has arrived.
///
/// With tungstenite, closing this transport sends a Close without a code, so a browser reports 1005.
pub struct WebSocket<W, M> {
    socket: W,
    to_message: ToMessage<M>,
    to_payload: fn(M) -> Option<Bytes>,
    /// Returns the reason of a normal Close message, or an error for any other Close.
    check_close: fn(&M) -> io::Result<Option<String>>,
    /// The reason of the peer's normal Close message, once that has arrived.
    pub(crate) close_reason: Option<String>,
    max_message_len: usize,
    is_binary: bool,
    /// The unsent part of a frame that is being split.
    rest: Bytes,
    /// The number of control messages received since the last completed flush.
    unflushed_pongs: u32,
    /// The error of a flush that was made for a pong. The next write or flush returns it.
    pong_error: Option<io::Error>,
}

enum ToMessage<M> {
    Owned {
        text: fn(String) -> M,
        binary: fn(Vec<u8>) -> M,
    },
    #[cfg(feature = "websocket")]
    Shared {
        text_if_valid: fn(Bytes) -> M,
        binary: fn(Bytes) -> M,
    },
}

impl<M> ToMessage<M> {
    fn convert(&self, bytes: Bytes, is_binary: bool) -> M {
        match self {
            Self::Owned { binary, .. } if is_binary => binary(bytes.into()),
            Self::Owned { text, binary } => match String::from_utf8(bytes.into()) {
                Ok(string) => text(string),
                Err(error) => binary(error.into_bytes()),
            },
            #[cfg(feature = "websocket")]
            Self::Shared { binary, .. } if is_binary => binary(bytes),
            #[cfg(feature = "websocket")]
            Self::Shared { text_if_valid, .. } => text_if_valid(bytes),
        }
    }
}

impl<W, M> WebSocket<W, M> {
    /// Wraps the WebSocket of a library whose messages convert from strings and vectors, such as
    /// axum. For other libraries, use [`with_conversions`](Self::with_conversions).
    ///
    /// `payload` returns the bytes of a text or binary message, and `None` for ping, pong and
    /// close messages. The connection ends when the stream does. The guide of `stomp-proto` has
    /// [an example](https://docs.rs/stomp-proto/latest/stomp_proto/guide/drivers/#websocket).
    pub fn new(socket: W, payload: fn(M) -> Option<Bytes>) -> Self
    where
        W: Sink<M>,
        M: From<String> + From<Vec<u8>>,
    {
        Self::with_conversions(socket, M::from, M::from, payload)
    }

    /// Wraps the WebSocket of any library. `text` and `binary` create its messages, and `payload`
    /// is as for [`new`](Self::new).
    ///
    /// For warp and tokio-websockets, pass `Message::text` and `Message::binary`.
    pub fn with_conversions(
        socket: W,
        text: fn(String) -> M,
        binary: fn(Vec<u8>) -> M,
        payload: fn(M) -> Option<Bytes>,
    ) -> Self
    where
        W: Sink<M>,
    {
        Self {
            socket,
            to_message: ToMessage::Owned { text, binary },
            to_payload: payload,
            check_close: |_| Ok(None),
            close_reason: None,
            max_message_len: usize::MAX,
            is_binary: false,
            rest: Bytes::new(),
            unflushed_pongs: 0,
            pong_error: None,
        }
    }

    /// Splits frames of more than `len` bytes over several messages. By default nothing is split.
    ///
    /// Text is split between characters, so a `len` below 4 is treated as 4. Spring limits the size
    /// of a message and reassembles frames, whereas ActiveMQ needs each frame in one message.
    pub fn set_max_message_len(&mut self, len: usize) {
        self.max_message_len = len.max(4);
    }

    /// Sets whether every frame and heart-beat is sent as a binary message, for a peer that accepts
    /// no text. Default: `false`, which sends valid UTF-8 as text.
    ///
    /// Both kinds are received in either case. ActiveMQ Classic ignores binary messages.
    pub fn set_binary(&mut self, is_binary: bool) {
        self.is_binary = is_binary;
    }

    /// Returns a reference to the underlying WebSocket.
    pub fn get_ref(&self) -> &W {
        &self.socket
    }

    /// Returns a mutable reference to the underlying WebSocket, for example to send a ping.
    pub fn get_mut(&mut self) -> &mut W {
        &mut self.socket
    }

    /// Returns the underlying WebSocket.
    pub fn into_inner(self) -> W {
        self.socket
    }
}

#[cfg(feature = "websocket")]
impl<W> WebSocket<W, Message> {
    /// Wraps a WebSocket of `tokio-tungstenite` 0.30. For other versions, use [`new`](Self::new).
    ///
    /// A Close message with a code other than 1000 becomes a
    /// [`ConnectionAborted`](ErrorKind::ConnectionAborted) error that shows the code and reason.
    /// That includes 1001, which a browser sends when it leaves the page.
    pub fn tungstenite(socket: W) -> Self
    where
        W: Sink<Message>,
    {
        use tungstenite::protocol::frame::coding::CloseCode;
        Self {
            to_message: ToMessage::Shared {
                text_if_valid: |bytes| {
                    Utf8Bytes::try_from(bytes.clone()).map_or(Message::Binary(bytes), Message::Text)
                },
                binary: Message::Binary,
            },
            check_close: |message| match message {
                Message::Close(Some(close)) if close.code != CloseCode::Normal => {
                    let error =
                        AbnormalClose { code: close.code.into(), reason: close.reason.to_string() };
                    Err(io::Error::new(ErrorKind::ConnectionAborted, error))
                }
                Message::Close(Some(close)) => Ok(Some(close.reason.to_string())),
                Message::Close(None) => Ok(Some(String::new())),
                _ => Ok(None),
            },
            ..Self::new(socket, |message| {
                (message.is_text() || message.is_binary()).then(|| message.into_data())
            })
        }
    }
}

impl<W: Sink<M, Error: Into<BoxError>> + Unpin, M> WebSocket<W, M> {
    fn poll_flush_sink(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.socket).poll_flush(cx)).map_err(to_io)?;
        self.unflushed_pongs = 0;
        Poll::Ready(Ok(()))
    }

    /// Writes the library's pongs. Blocks or fails only once too many are unflushed.
    ///
    /// tungstenite would otherwise write a pong during its next read. If that fails, it ends the
    /// stream and discards the messages that have arrived.
    fn poll_send_pongs(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unflushed_pongs >= MAX_UNFLUSHED_PONGS {
            return self.poll_flush_sink(cx);
        }
        if self.unflushed_pongs > 0
            && let Poll::Ready(Err(error)) = self.poll_flush_sink(cx)
        {
            self.pong_error.get_or_insert(error);
        }
        Poll::Ready(Ok(()))
    }

    /// Passes the rest of the current frame to the sink. Every write and flush starts here.
    fn poll_send_rest(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A sink need not report an error twice, and may have dropped frames with the pong.
        if let Some(error) = self.pong_error.take() {
            return Poll::Ready(Err(error));
        }
        while !self.rest.is_empty() {
            ready!(Pin::new(&mut self.socket).poll_ready(cx)).map_err(to_io)?;
            let max = self.max_message_len.min(self.rest.len());
            // UTF-8 continuation bytes have the form 10xxxxxx, and a character has at most three.
            let is_boundary =
                |at: &usize| self.rest.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
            let len = (1..=max).rev().take(4).find(is_boundary).unwrap_or(max);
            let message = self.to_message.convert(self.rest.split_to(len), self.is_binary);
            Pin::new(&mut self.socket).start_send(message).map_err(to_io)?;
        }
        Poll::Ready(Ok(()))
    }
}

impl<W, M, E> Transport for WebSocket<W, M>
where
    W: Stream<Item = Result<M, E>> + Sink<M, Error: Into<BoxError>> + Unpin,
    E: Into<BoxError>,
{
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<Received>> {
        ready!(self.poll_send_pongs(cx))?;
        let Some(message) = ready!(Pin::new(&mut self.socket).poll_next(cx)) else {
            return Poll::Ready(Ok(Received::Eof));
        };
        let message = message.map_err(to_io)?;
        let close = (self.check_close)(&message);
        if !matches!(close, Ok(None)) {
            // The library has queued its reply to the Close, and the driver may never flush again.
            let _ = Pin::new(&mut self.socket).poll_flush(cx);
        }
        match (self.to_payload)(message) {
            Some(payload) => inbox.extend_from_slice(&payload),
            None => self.unflushed_pongs += 1,
        }
        self.close_reason = close?;
        Poll::Ready(Ok(if self.close_reason.is_some() { Received::Eof } else { Received::Data }))
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, outbox: &mut Outbox) -> Poll<io::Result<()>> {
        let before = outbox.len();
        // A frame counts as written when it leaves the outbox, so the sink has to be ready first.
        while self.poll_send_rest(cx)?.is_ready()
            && before - outbox.len() < WRITE_LEN
            && Pin::new(&mut self.socket).poll_ready(cx).map_err(to_io)?.is_ready()
        {
            let Some(frame) = outbox.next_frame() else { break };
            self.rest = frame.bytes;
        }
        if outbox.len() == before { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send_rest(cx))?;
        self.poll_flush_sink(cx)
    }

    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(cx).map_err(to_io)
    }
}

impl<W, M> fmt::Debug for WebSocket<W, M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `Debug` omits the socket, because its buffers can contain credentials.
        f.debug_struct("WebSocket").finish_non_exhaustive()
    }
}

/// A Close message with a code other than 1000.
#[cfg(feature = "websocket")]
#[derive(Debug, thiserror::Error)]
#[error("WebSocket was closed with {code} {reason:?}")]
pub(crate) struct AbnormalClose {
    pub(crate) code: u16,
    pub(crate) reason: String,
}

/// Converts the error of a WebSocket library, keeping the kind of an underlying I/O error.
pub(crate) fn to_io(error: impl Into<BoxError>) -> io::Error {
    let error: BoxError = error.into();
    #[cfg(feature = "websocket")]
    let error = {
        use tungstenite::Error::{AlreadyClosed, ConnectionClosed, Protocol};
        use tungstenite::error::ProtocolError::{ResetWithoutClosingHandshake, SendAfterClosing};
        match error.downcast().map(|error| *error) {
            Ok(tungstenite::Error::Io(error)) => return error,
            Ok(error @ Protocol(ResetWithoutClosingHandshake)) => {
                return io::Error::new(ErrorKind::ConnectionReset, error);
            }
            // The peer's Close came before our write. `InvalidData` would mean that a retry is useless.
            Ok(error @ (Protocol(SendAfterClosing) | AlreadyClosed | ConnectionClosed)) => {
                return io::Error::new(ErrorKind::BrokenPipe, error);
            }
            Ok(error) => error.into(),
            Err(error) => error,
        }
    };
    let outer: &(dyn core::error::Error + 'static) = &*error;
    let cause = core::iter::successors(Some(outer), |error| error.source())
        .find_map(|error| error.downcast_ref::<io::Error>());
    io::Error::new(cause.map_or(ErrorKind::InvalidData, io::Error::kind), error)
}
