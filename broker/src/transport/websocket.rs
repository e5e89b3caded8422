//! The WebSocket transport. Each STOMP frame is sent as one message, as text if it is valid UTF-8.

use alloc::sync::Arc;
use core::future::poll_fn;
use core::mem;
use core::task::{Context, Poll};

use bytes::Buf;
use futures_util::{FutureExt, SinkExt, StreamExt};
use stomp_proto::codec::Limits;
use stomp_proto::{FramePiece, Session};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use super::closing::{Closing, Fault};
use super::interface::{Access, Broken, End, Reading, Transport};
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

pub(crate) struct WebSocket {
    socket: WebSocketStream<Tracked>,
    /// Bytes sent and received since the tungstenite instance was created.
    traffic: usize,
    access: Access,
    /// Outgoing bytes that did not fit into the previous WebSocket fragment.
    rest: Option<FramePiece>,
    /// Whether tungstenite may hold unwritten output.
    is_unflushed: bool,
    input: Input,
    end: End,
    /// The contents of our Close frame. The first reason wins.
    closing: Option<Closing>,
    record: Arc<Record>,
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
        let max = limits.max_head_len + limits.max_body_len + 1;
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_LEN)
            .max_write_buffer_size(WRITE_BUFFER_LEN)
            .max_message_size(Some(max))
            .max_frame_size(Some(max));
        // Before login the session applies this limit to the head and again to the body.
        let stream = Tracked::new(stream, 2 * limits.max_connect_head_len);
        let socket = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).await;
        let (input, end) = (Input::Open, End::Open);
        Self {
            socket,
            traffic: 0,
            access: Access::None,
            rest: None,
            is_unflushed: false,
            input,
            end,
            closing: None,
            record,
        }
    }

    /// Writes and flushes as much as possible. Returns whether tungstenite accepted a frame.
    fn poll_write(
        &mut self,
        session: &mut impl Session,
        context: &mut Context<'_>,
    ) -> Result<bool, Broken> {
        let mut has_written = false;
        while self.may_write() && (self.rest.is_some() || session.outbox().has_remaining()) {
            match self.socket.poll_ready_unpin(context) {
                Poll::Ready(ready) => ready.map_err(|_| Broken::Write)?,
                Poll::Pending => return Ok(has_written),
            }
            let Some(mut piece) = self.rest.take().or_else(|| session.outbox().next_piece()) else {
                break;
            };
            if piece.bytes.len() > FRAGMENT_LEN {
                let bytes = piece.bytes.split_off(FRAGMENT_LEN);
                self.rest = Some(FramePiece { bytes, is_first: false, ..piece });
                piece.is_last = false;
            }
            self.record.sent(piece.bytes.len());
            self.traffic = self.traffic.saturating_add(piece.bytes.len());
            self.socket.start_send_unpin(fragment(piece)).map_err(|_| Broken::Write)?;
            (self.is_unflushed, has_written) = (true, true);
        }
        if self.end == End::Wanted {
            self.end = End::Done;
            if self.may_write() {
                let close = self.closing.as_ref().map(Closing::frame);
                self.socket.start_send_unpin(Message::Close(close)).map_err(|_| Broken::Write)?;
                (self.is_unflushed, has_written) = (true, true);
            }
        }
        let flush = self.is_unflushed.then(|| self.socket.poll_flush_unpin(context));
        if let Some(Poll::Ready(flushed)) = flush {
            // A failed flush is not retried, because the connection cannot recover.
            self.is_unflushed = false;
            flushed.map_err(|_| Broken::Write)?;
            if self.input == Input::Faulty && self.end == End::Done {
                // RFC 6455, 7.1.7: the peer need not answer the Close.
                let stream = self.socket.get_mut().stream()?;
                let _ = stream.poll_shutdown(context);
            }
        }
        if !self.is_unflushed && !self.may_write() && session.outbox().has_remaining() {
            // The closing handshake is complete, so the remaining output cannot be delivered.
            return Err(Broken::Lost);
        }
        Ok(has_written)
    }

    /// RFC 6455, 5.5.1: no data may follow our reply to the peer's Close.
    fn may_write(&self) -> bool {
        self.input != Input::Closed
    }

    /// Reads one message and answers pings. Returns whether it made progress.
    fn poll_read(
        &mut self,
        session: &mut impl Session,
        context: &mut Context<'_>,
    ) -> Result<bool, Broken> {
        if self.input == Input::Faulty {
            return self.poll_skip(session, context);
        }
        let message = self.socket.poll_next_unpin(context);
        let has_new_data = self.socket.get_mut().take_new_data();
        if has_new_data {
            session.handle_partial_input();
        }
        let Poll::Ready(message) = message else {
            return match self.socket.get_ref().exceeded_limit() {
                Some(limit) if self.access == Access::None => {
                    self.fail(Fault::too_large_before_login(limit))
                }
                _ if has_new_data => Ok(true),
                _ => self.release_buffers(context),
            };
        };
        match message {
            Some(Ok(Message::Text(text))) => self.receive(session, text.as_bytes()),
            Some(Ok(Message::Binary(bytes))) => self.receive(session, &bytes),
            Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => {}
            // tungstenite has queued the reply, and the next read ends the stream.
            Some(Ok(Message::Close(_))) => (self.input, self.is_unflushed) = (Input::Closed, true),
            Some(Err(error)) => return self.fail(Fault::of(&error).ok_or(Broken::Lost)?),
            None => session.handle_eof(),
        }
        Ok(true)
    }

    /// Stops decoding input, and reports the fault unless the connection is closing anyway.
    fn fail(&mut self, fault: Fault) -> Result<bool, Broken> {
        self.input = Input::Faulty;
        if self.end != End::Open {
            return Ok(true);
        }
        self.closing = Some(fault.closing());
        Err(Broken::Fault(fault))
    }

    /// Replaces an idle tungstenite instance, whose buffers never shrink. Returns whether it did.
    ///
    /// Call this only after a read returned `Pending`, so that no complete message is buffered.
    fn release_buffers(&mut self, context: &mut Context<'_>) -> Result<bool, Broken> {
        let is_due = self.traffic >= RELEASE_AFTER
            && self.input == Input::Open
            && self.end == End::Open
            && !self.is_unflushed
            && self.socket.get_ref().is_between_messages();
        // A pong may still be buffered.
        if !is_due || !matches!(self.socket.poll_flush_unpin(context), Poll::Ready(Ok(()))) {
            return Ok(false);
        }
        let (stream, config) = (mem::take(self.socket.get_mut()), *self.socket.get_config());
        // Without a handshake the constructor does no I/O and completes at once.
        let socket = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config));
        self.socket = socket.now_or_never().ok_or(Broken::Lost)?;
        self.traffic = 0;
        Ok(true)
    }

    fn receive(&mut self, session: &mut impl Session, bytes: &[u8]) {
        self.traffic = self.traffic.saturating_add(bytes.len());
        self.record.received(bytes.len());
        session.receive(bytes);
    }

    /// Discards input after a fault. Closing with unread bytes would reset the connection and could
    /// lose the ERROR.
    fn poll_skip(
        &mut self,
        session: &mut impl Session,
        context: &mut Context<'_>,
    ) -> Result<bool, Broken> {
        let mut bytes = [0; READ_LEN];
        let mut skipped = ReadBuf::new(&mut bytes);
        let stream = self.socket.get_mut().stream()?;
        let Poll::Ready(read) = stream.poll_read(context, &mut skipped) else { return Ok(false) };
        read?;
        if skipped.filled().is_empty() {
            session.handle_eof();
        }
        Ok(true)
    }
}

impl Transport for WebSocket {
    async fn progress<S: Session + Send>(
        &mut self,
        session: &mut S,
        reading: Reading,
    ) -> Result<(), Broken> {
        poll_fn(|context| {
            let has_written = self.poll_write(session, context)?;
            let has_read = reading == Reading::Wanted && self.poll_read(session, context)?;
            if has_written || has_read { Poll::Ready(Ok(())) } else { Poll::Pending }
        })
        .await
    }

    fn into_stream(mut self) -> Option<Stream> {
        self.socket.get_mut().take_stream()
    }

    fn set_access(&mut self, access: Access) {
        self.access = access;
        if access == Access::Granted {
            self.socket.get_mut().limit = None;
        }
    }

    fn close_write(&mut self, closing: &Closing) {
        self.end = End::Wanted;
        self.closing.get_or_insert_with(|| closing.clone());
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
