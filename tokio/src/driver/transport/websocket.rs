//! STOMP over WebSocket, by tungstenite.

use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::io::{self, ErrorKind};

use bytes::BytesMut;
use futures_core::Stream;
use futures_sink::Sink;
use stomp_proto::websocket::{Answer, offer, verify};
use stomp_proto::{Outbox, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::handshake::client::{Response, generate_request};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::handshake::machine::TryParse;
use tokio_tungstenite::tungstenite::http::{HeaderName, header};
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{self, Message, Utf8Bytes};

use super::stream::{READ_LEN, Transport};
use crate::config::{Config, Socket};
use crate::error::explain;

/// About how many bytes of frames go into one write.
const WRITE_LEN: usize = 64 << 10;

pub(super) struct WebSocket {
    stream: WebSocketStream<Box<dyn Socket>>,
    subprotocol: Option<Version>,
}

/// The opening handshake (RFC 6455, section 4.1).
///
/// It is made of tungstenite's parts, because its whole handshake refuses two answers that brokers give: no
/// subprotocol, which the RFC allows, and the `stomp` of ActiveMQ.
pub(super) async fn upgrade(
    mut socket: Box<dyn Socket>,
    url: &str,
    config: &Config,
) -> io::Result<WebSocket> {
    let (request, key) = request(url, config)?;
    socket.write_all(&request).await?;
    socket.flush().await?;
    let mut input = Vec::with_capacity(1024);
    let (len, response) = loop {
        if socket.read_buf(&mut input).await? == 0 {
            let words = "closed during the handshake; perhaps there is no WebSocket at this port";
            return Err(io::Error::new(ErrorKind::UnexpectedEof, words));
        }
        match Response::try_parse(&input) {
            Ok(Some(parsed)) => break parsed,
            Ok(None) if input.len() <= config.limits.max_connect_head_len => {}
            Ok(None) => return Err(invalid("HTTP response is longer than `max_connect_head_len`")),
            Err(error) => return Err(explain("no WebSocket at this port", to_io(error))),
        }
    };
    let subprotocol = check(&response, &key, config)?;
    // A frame, its NUL and a line end.
    let max =
        config.limits.max_head_len.saturating_add(config.limits.max_body_len).saturating_add(3);
    let limits = WebSocketConfig::default().read_buffer_size(READ_LEN);
    let limits = limits.max_message_size(Some(max)).max_frame_size(Some(max));
    let rest = input.split_off(len);
    let stream =
        WebSocketStream::from_partially_read(socket, rest, Role::Client, Some(limits)).await;
    Ok(WebSocket { stream, subprotocol })
}

/// The bytes of the request, and its key.
fn request(url: &str, config: &Config) -> io::Result<(Vec<u8>, String)> {
    let mut request = url.into_client_request().map_err(to_io)?;
    let offer = (header::SEC_WEBSOCKET_PROTOCOL.to_string(), offer(config.versions));
    for (name, value) in [&offer].into_iter().chain(&config.websocket_headers) {
        // The value is in no error, because it can be a credential.
        let (Ok(name), Ok(value), true) =
            (name.parse::<HeaderName>(), value.parse(), value.is_ascii())
        else {
            let words = format!("HTTP cannot carry the name or the value of the header {name:?}");
            return Err(io::Error::new(ErrorKind::InvalidInput, words));
        };
        request.headers_mut().insert(name, value);
    }
    generate_request(request).map_err(to_io)
}

/// Returns the version that the broker has chosen; `None` if CONNECT has to negotiate it.
fn check(response: &Response, key: &str, config: &Config) -> io::Result<Option<Version>> {
    let status = response.status();
    if status != 101 {
        let kind = match status.as_u16() {
            401 | 403 => ErrorKind::PermissionDenied,
            // A proxy whose broker is not up.
            408 | 429 | 500.. => ErrorKind::ConnectionRefused,
            _ => ErrorKind::InvalidData,
        };
        return Err(io::Error::new(kind, format!("WebSocket was refused with HTTP {status}")));
    }
    let value = |name| response.headers().get(name).map_or("", |it| it.to_str().unwrap_or("?"));
    let has = |name, token| value(name).split(',').any(|it| it.trim().eq_ignore_ascii_case(token));
    if !has(header::UPGRADE, "websocket")
        || !has(header::CONNECTION, "upgrade")
        || value(header::SEC_WEBSOCKET_ACCEPT) != derive_accept_key(key.as_bytes())
        || !value(header::SEC_WEBSOCKET_EXTENSIONS).is_empty()
    {
        return Err(invalid("HTTP response does not fit the request for a WebSocket"));
    }
    let name = value(header::SEC_WEBSOCKET_PROTOCOL);
    match verify(config.versions, Some(name)) {
        Answer::Negotiated(version) => Ok(Some(version)),
        Answer::Unknown if name != "stomp" => {
            Err(invalid(&format!("WebSocket has the subprotocol {name:?}, which is not STOMP")))
        }
        Answer::None | Answer::NotOffered(_) | Answer::Unsolicited(_) | Answer::Unknown => Ok(None),
    }
}

impl Transport for WebSocket {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<bool>> {
        match ready!(Pin::new(&mut self.stream).poll_next(context)).transpose().map_err(to_io)? {
            Some(Message::Text(text)) => inbox.extend_from_slice(text.as_bytes()),
            Some(Message::Binary(bytes)) => inbox.extend_from_slice(&bytes),
            Some(Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => {}
            Some(Message::Close(Some(close))) if close.code != CloseCode::Normal => {
                let words =
                    format!("WebSocket was closed with {} {:?}", close.code, &*close.reason);
                return Poll::Ready(Err(io::Error::new(ErrorKind::ConnectionAborted, words)));
            }
            Some(Message::Close(_)) | None => return Poll::Ready(Ok(false)),
        }
        Poll::Ready(Ok(true))
    }

    /// Each frame is one message, and text if it can be. ActiveMQ understands no other form.
    fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        outbox: &mut Outbox,
    ) -> Poll<io::Result<()>> {
        let (mut sink, mut len) = (Pin::new(&mut self.stream), 0);
        while len < WRITE_LEN && sink.as_mut().poll_ready(context).map_err(to_io)?.is_ready() {
            let Some(frame) = outbox.next_frame() else { break };
            len += frame.bytes.len();
            let text = Utf8Bytes::try_from(frame.bytes.clone());
            let message = text.map_or(Message::Binary(frame.bytes), Message::Text);
            sink.as_mut().start_send(message).map_err(to_io)?;
        }
        if len == 0 { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context).map_err(to_io)
    }

    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_close(context)).map_err(to_io)?;
        Transport::poll_close(self.stream.get_mut(), context)
    }

    fn subprotocol(&self) -> Option<Version> {
        self.subprotocol
    }
}

fn to_io(error: tungstenite::Error) -> io::Error {
    use tungstenite::error::ProtocolError::ResetWithoutClosingHandshake;
    match error {
        tungstenite::Error::Io(error) => error,
        tungstenite::Error::Protocol(ResetWithoutClosingHandshake) => {
            io::Error::new(ErrorKind::ConnectionReset, error)
        }
        error => io::Error::new(ErrorKind::InvalidData, error),
    }
}

fn invalid(words: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, words)
}
