//! The WebSocket transport. Each STOMP frame is sent as one message, as text if it is valid UTF-8.

use alloc::sync::Arc;
use core::mem;
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use core::time::Duration;
use std::io::{self, ErrorKind};

use bytes::BytesMut;
use futures_util::{FutureExt, SinkExt, StreamExt};
use stomp_proto::codec::Limits;
use stomp_proto::driver::{Received, Transport};
use stomp_proto::{FramePiece, Outbox};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use super::closing::{Closing, Fault};
use super::stream::Stream;
use super::tracked::Tracked;
use crate::records::Record;

/// The size of one read, in bytes.
const READ_LEN: usize = 16 << 10;
/// The maximum fragment size. tungstenite copies each fragment into its write buffer.
const FRAGMENT_LEN: usize = 256 << 10;
/// The limit of tungstenite's write buffer. It holds about one fragment, and the rest is for unread
/// pongs.
const WRITE_BUFFER_LEN: usize = 2 << 20;
/// The traffic, in bytes, after which tungstenite's buffers may have grown enough to be replaced.
const RELEASE_AFTER: usize = 64 << 10;
/// How long the client may take to send its Close after our last frame. The JDK answers a Close by
/// itself, and if that comes first, Krossbow reports "Output closed" instead of that frame.
const CLOSE_DELAY: Duration = Duration::from_millis(100);

pub(crate) struct WebSocket {
    socket: WebSocketStream<Tracked>,
    /// Bytes sent and received since the tungstenite instance was created.
    traffic: usize,
    access: Access,
    /// Whether the inbox has received a message since the last update of `access`.
    is_access_outdated: bool,
    /// Outgoing bytes that did not fit into the previous WebSocket fragment.
    rest: Option<FramePiece>,
    input: Input,
    /// A fault that has yet to be reported to the client.
    fault: Option<Fault>,
    close_delay: Option<Pin<Box<Sleep>>>,
    has_sent_close: bool,
    /// Whether a write has failed because of the peer's Close. The link flushes nothing after that.
    has_refused_write: bool,
    /// The contents of our Close frame. The first reason wins.
    closing: Option<Closing>,
    record: Arc<Record>,
}

/// The state of a client's login.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// CONNECT has not arrived, or was refused.
    None,
    /// The backend is checking CONNECT.
    Pending,
    Granted,
}

/// The state of the read side.
#[derive(PartialEq, Eq)]
enum Input {
    Open,
    /// The peer has sent Close.
    Closed,
    /// After a fault, input is discarded without decoding.
    Faulty,
}

impl WebSocket {
    /// Wraps a socket whose handshake is complete.
    pub(crate) async fn new(stream: Stream, limits: &Limits, record: Arc<Record>) -> Self {
        let max = limits.max_body_len.saturating_add(limits.max_head_len + 1);
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_LEN)
            .max_write_buffer_size(WRITE_BUFFER_LEN)
            .max_message_size(Some(max))
            .max_frame_size(Some(max));
        // Before login the session applies this limit to the head and again to the body.
        let stream = Tracked::new(stream, 2 * limits.max_connect_head_len);
        let socket = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).await;
        Self {
            socket,
            traffic: 0,
            access: Access::None,
            is_access_outdated: false,
            rest: None,
            input: Input::Open,
            fault: None,
            close_delay: None,
            has_sent_close: false,
            has_refused_write: false,
            closing: None,
            record,
        }
    }

    /// Sets the state of the login. Call it before each step, after the events have been handled.
    pub(crate) fn set_access(&mut self, access: Access) {
        self.access = access;
        self.is_access_outdated = false;
        if access == Access::Granted {
            self.socket.get_mut().limit = None;
        }
    }

    /// Returns the client's violation of the WebSocket protocol, once. Reading pauses until then.
    pub(crate) fn take_fault(&mut self) -> Option<Fault> {
        self.fault.take()
    }

    /// Sets the reason for the Close frame, after the session has ended.
    pub(crate) fn set_closing(&mut self, closing: &Closing) {
        self.closing.get_or_insert_with(|| closing.clone());
        self.fault = None;
    }

    /// Writes the reply to the peer's Close, if the link has finished without flushing it.
    pub(super) async fn flush_close_reply(&mut self) {
        if self.has_refused_write {
            // The connection ends whether or not the peer still reads.
            let _ = self.socket.flush().await;
        }
    }

    pub(super) fn take_stream(&mut self) -> Option<Stream> {
        self.socket.get_mut().take_stream()
    }

    /// Waits until tungstenite accepts another fragment.
    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.input == Input::Closed {
            // RFC 6455, 5.5.1: no data may follow our reply to the peer's Close. Waiting for that
            // reply here would keep a full outbox, which holds back the peer's last requests.
            self.has_refused_write = true;
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        self.socket.poll_ready_unpin(context).map_err(io::Error::other)
    }

    /// Passes one fragment to tungstenite, and keeps the rest of `piece`.
    fn send(&mut self, mut piece: FramePiece) -> io::Result<()> {
        if piece.bytes.len() > FRAGMENT_LEN {
            let bytes = piece.bytes.split_off(FRAGMENT_LEN);
            self.rest = Some(FramePiece { bytes, is_first: false, ..piece });
            piece.is_last = false;
        }
        self.record.sent(piece.bytes.len());
        self.traffic = self.traffic.saturating_add(piece.bytes.len());
        self.socket.start_send_unpin(fragment(piece)).map_err(io::Error::other)
    }

    fn poll_send_rest(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.rest.is_some() {
            ready!(self.poll_ready(context))?;
            if let Some(rest) = self.rest.take() {
                self.send(rest)?;
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Stops decoding input, and reports the fault unless the connection is closing anyway.
    fn fail(&mut self, fault: Fault) -> Received {
        self.input = Input::Faulty;
        if self.closing.is_none() {
            self.closing = Some(fault.closing());
            self.fault = Some(fault);
        }
        Received::Data
    }

    /// Replaces the tungstenite instance, whose buffers never shrink. Returns whether it did.
    ///
    /// Call this only if it has no complete message buffered.
    fn release_buffers(&mut self, context: &mut Context<'_>) -> io::Result<bool> {
        let is_due = self.traffic >= RELEASE_AFTER
            && !self.has_sent_close
            && self.socket.get_ref().is_between_messages();
        // A fragment or a pong may still be buffered.
        if !is_due || !matches!(self.socket.poll_flush_unpin(context), Poll::Ready(Ok(()))) {
            return Ok(false);
        }
        self.replace_instance()?;
        Ok(true)
    }

    /// Moves the stream to a new tungstenite instance, and discards what the old one has buffered.
    fn replace_instance(&mut self) -> io::Result<()> {
        let stream = mem::take(self.socket.get_mut());
        let config = *self.socket.get_config();
        // Without a handshake the constructor does no I/O and completes at once.
        let socket = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config));
        self.socket = socket.now_or_never().ok_or(ErrorKind::WouldBlock)?;
        self.traffic = 0;
        Ok(())
    }

    /// Replaces the echo that tungstenite has queued for the peer's Close with our own Close.
    fn replace_echo(&mut self) -> io::Result<()> {
        self.replace_instance()?;
        self.send_close()
    }

    fn send_close(&mut self) -> io::Result<()> {
        let close = Message::Close(self.closing.as_ref().map(Closing::frame));
        self.socket.start_send_unpin(close).map_err(io::Error::other)
    }

    fn receive(
        &mut self,
        context: &mut Context<'_>,
        inbox: &mut BytesMut,
        bytes: &[u8],
    ) -> io::Result<Received> {
        self.traffic = self.traffic.saturating_add(bytes.len());
        self.record.received(bytes.len());
        self.is_access_outdated = true;
        inbox.extend_from_slice(bytes);
        // If this request has to wait, there may be no further read that frees its buffer.
        if self.socket.get_ref().has_stopped_after(bytes.len()) {
            self.release_buffers(context)?;
        }
        Ok(if bytes.is_empty() { Received::Partial } else { Received::Data })
    }

    /// Discards input after a fault. Closing with unread bytes would reset the connection and could
    /// lose the ERROR.
    fn poll_skip(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Received>> {
        let mut bytes = [0; READ_LEN];
        let mut skipped = ReadBuf::new(&mut bytes);
        ready!(self.socket.get_mut().stream()?.poll_read(context, &mut skipped))?;
        Poll::Ready(Ok(if skipped.filled().is_empty() { Received::Eof } else { Received::Data }))
    }
}

impl Transport for WebSocket {
    /// Reads one message and answers pings.
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<Received>> {
        // The connection loop has to act first. It needs no waker, because this step has made progress.
        let may_have_logged_in = self.is_access_outdated && self.access != Access::Granted;
        if self.fault.is_some() || (may_have_logged_in && self.closing.is_none()) {
            return Poll::Pending;
        }
        if self.input == Input::Faulty {
            return self.poll_skip(context);
        }
        // Replacing an echo would also discard a buffered fragment or pong. This is checked before the
        // read, because a later flush would write the echo.
        let can_replace_echo = self.closing.is_some()
            && !self.has_sent_close
            && matches!(self.socket.poll_flush_unpin(context), Poll::Ready(Ok(())));
        self.socket.get_mut().is_reading = true;
        let message = self.socket.poll_next_unpin(context);
        self.socket.get_mut().is_reading = false;
        let has_new_data = self.socket.get_mut().take_new_data();
        let Poll::Ready(message) = message else {
            if let (Some(limit), Access::None) =
                (self.socket.get_ref().exceeded_limit(), self.access)
            {
                return Poll::Ready(Ok(self.fail(Fault::too_large_before_login(limit))));
            }
            if has_new_data {
                return Poll::Ready(Ok(Received::Partial));
            }
            let is_replaced = self.release_buffers(context)?;
            // The new instance has to be polled, so that it registers the waker.
            return if is_replaced { Poll::Ready(Ok(Received::Data)) } else { Poll::Pending };
        };
        Poll::Ready(match message {
            Some(Ok(Message::Text(text))) => self.receive(context, inbox, text.as_bytes()),
            Some(Ok(Message::Binary(bytes))) => self.receive(context, inbox, &bytes),
            // These count as heart-beats, but cannot keep an unfinished message alive.
            Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => {
                let is_activity = has_new_data || self.socket.get_ref().is_between_messages();
                Ok(if is_activity { Received::Partial } else { Received::Data })
            }
            Some(Ok(Message::Close(frame))) => {
                self.input = Input::Closed;
                // A browser reports an echo without a code as 1005, which can look like a lost connection.
                if frame.is_none() && can_replace_echo {
                    self.replace_echo()?;
                }
                // tungstenite has queued the reply. If this blocks, `poll_close` or
                // `flush_close_reply` tries again.
                let _ = self.socket.poll_flush_unpin(context);
                Ok(Received::Eof)
            }
            Some(Err(error)) => match Fault::of(&error) {
                Some(fault) => Ok(self.fail(fault)),
                None => Err(io::Error::other(error)),
            },
            None => Ok(Received::Eof),
        })
    }

    fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        outbox: &mut Outbox,
    ) -> Poll<io::Result<()>> {
        let mut result = Poll::Pending;
        while self.poll_send_rest(context)?.is_ready() && self.poll_ready(context)?.is_ready() {
            let Some(piece) = outbox.next_piece() else { break };
            self.send(piece)?;
            result = Poll::Ready(Ok(()));
        }
        result
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send_rest(context))?;
        self.socket.poll_flush_unpin(context).map_err(io::Error::other)
    }

    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Some clients keep sending after an ERROR until the Close arrives, and those messages are lost.
        let is_shutdown = self.closing.as_ref().is_some_and(Closing::is_shutdown);
        if self.input == Input::Open && !is_shutdown {
            let delay = self.close_delay.get_or_insert_with(|| Box::pin(sleep(CLOSE_DELAY)));
            ready!(delay.as_mut().poll(context));
        }
        let needs_close = !self.has_sent_close && self.input != Input::Closed;
        self.has_sent_close = true;
        if needs_close {
            self.send_close()?;
        }
        ready!(self.socket.poll_flush_unpin(context)).map_err(io::Error::other)?;
        if self.input == Input::Faulty {
            // RFC 6455, 7.1.7: the peer need not answer the Close.
            return self.socket.get_mut().stream()?.poll_shutdown(context);
        }
        Poll::Ready(Ok(()))
    }
}

/// Wraps part of a STOMP frame in a WebSocket fragment (RFC 6455, 5.4). A large body has its own
/// fragments, so it is neither concatenated with its head nor validated again for each subscriber.
fn fragment(FramePiece { bytes, is_text, is_first, is_last }: FramePiece) -> Message {
    let kind = match (is_first, is_text) {
        (false, _) => Data::Continue,
        (true, true) => Data::Text,
        (true, false) => Data::Binary,
    };
    Message::Frame(Frame::message(bytes, OpCode::Data(kind), is_last))
}
