//! The opening handshake of a WebSocket (RFC 6455, section 4.1).
//!
//! It is assembled from tungstenite's parts, because tungstenite's own handshake refuses two responses that
//! brokers give: no subprotocol, which the RFC allows, and a `stomp` subprotocol that was not offered.

use std::io::{self, ErrorKind};

use stomp_proto::Version;
use stomp_proto::websocket::{Answer, offer, verify};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::handshake::client::{Response, generate_request};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::handshake::machine::TryParse;
use tokio_tungstenite::tungstenite::http::{HeaderName, header};

use crate::config::{Config, Socket};
use crate::error::explain;
use crate::transport::websocket::to_io;

/// Returns the selected version, and the bytes that arrived after the HTTP response.
pub(super) async fn upgrade(
    socket: &mut Box<dyn Socket>,
    url: &str,
    headers: &[(String, String)],
    config: &Config,
) -> io::Result<(Option<Version>, Vec<u8>)> {
    let (request, key) = request(url, headers, config)?;
    socket.write_all(&request).await?;
    socket.flush().await?;
    let mut input = Vec::with_capacity(1024);
    let (len, response) = loop {
        if socket.read_buf(&mut input).await? == 0 {
            let text = "connection closed during the handshake; perhaps there is no WebSocket at this port";
            return Err(io::Error::new(ErrorKind::UnexpectedEof, text));
        }
        match Response::try_parse(&input) {
            Ok(Some(parsed)) => break parsed,
            Ok(None) if input.len() <= config.limits.max_connect_head_len => {}
            Ok(None) => return Err(invalid("HTTP response is longer than `max_connect_head_len`")),
            Err(error) => return Err(explain("no WebSocket at this port", to_io(error))),
        }
    };
    Ok((check(&response, &key, config)?, input.split_off(len)))
}

/// Returns the encoded HTTP request and its `Sec-WebSocket-Key`.
fn request(
    url: &str,
    headers: &[(String, String)],
    config: &Config,
) -> io::Result<(Vec<u8>, String)> {
    let mut request = url.into_client_request().map_err(to_io)?;
    let offer = (header::SEC_WEBSOCKET_PROTOCOL.to_string(), offer(config.versions));
    for (name, value) in [&offer].into_iter().chain(headers) {
        // The error omits the value, because it can be a credential.
        let (Ok(name), Ok(value), true) =
            (name.parse::<HeaderName>(), value.parse(), value.is_ascii())
        else {
            let text = format!("HTTP header {name:?} has an invalid name or value");
            return Err(io::Error::new(ErrorKind::InvalidInput, text));
        };
        request.headers_mut().insert(name, value);
    }
    generate_request(request).map_err(to_io)
}

/// Returns the version that the broker has chosen; `None` if CONNECT has to negotiate it.
fn check(response: &Response, key: &str, config: &Config) -> io::Result<Option<Version>> {
    if response.status() != 101 {
        return Err(refusal(response));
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

fn refusal(response: &Response) -> io::Error {
    let status = response.status();
    let kind = match status.as_u16() {
        401 | 403 => ErrorKind::PermissionDenied,
        // A proxy sends these statuses while its broker is down, so waiting can help.
        408 | 429 | 500.. => ErrorKind::ConnectionRefused,
        _ => ErrorKind::InvalidData,
    };
    let location = response.headers().get(header::LOCATION).filter(|_| status.is_redirection());
    let hint = match location.map(|it| String::from_utf8_lossy(it.as_bytes())) {
        // The query is left out, because it can repeat a token from our URL.
        Some(url) => {
            format!("; it redirects to {:?}", url.split(['?', '#']).next().unwrap_or_default())
        }
        // A SockJS endpoint responds with 400, or in older versions of Spring with its welcome page.
        None if status == 200 || status == 400 => {
            "; for a SockJS endpoint, append /websocket to the path".to_owned()
        }
        None => String::new(),
    };
    io::Error::new(kind, format!("WebSocket was refused with HTTP {status}{hint}"))
}

fn invalid(text: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, text)
}
