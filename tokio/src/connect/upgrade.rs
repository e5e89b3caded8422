//! The opening handshake of a WebSocket (RFC 6455, section 4.1).
//!
//! It is assembled from tungstenite's parts, because tungstenite's own handshake refuses two responses that
//! brokers give: no subprotocol, which the RFC allows, and a `stomp` subprotocol that was not offered.
//! It also logs the request, with its tokens.

use core::time::Duration;
use std::io::{self, ErrorKind};

use httparse::{Status, parse_chunk_size};
use stomp_proto::Version;
use stomp_proto::websocket::{Answer, offer, verify};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::handshake::client::{Request, Response};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::handshake::machine::TryParse;
use tokio_tungstenite::tungstenite::http::{HeaderName, StatusCode, header};

use crate::config::{AsyncSocket, Config};
use crate::error::{explain, withhold};
use crate::transport::websocket::to_io;

/// How long to wait for the body of a refusal, and how many bytes of it.
const BODY_TIMEOUT: Duration = Duration::from_millis(500);
const MAX_BODY_LEN: usize = 1024;
/// Header names are sent in lower case, but some servers recognize these only in this spelling.
const CAPITALIZED: [&str; 7] = [
    "Host",
    "Connection",
    "Upgrade",
    "Sec-WebSocket-Version",
    "Sec-WebSocket-Key",
    "Sec-WebSocket-Protocol",
    "Origin",
];

/// Returns the selected version, and the bytes that arrived after the HTTP response.
pub(super) async fn upgrade(
    socket: &mut Box<dyn AsyncSocket>,
    url: &str,
    headers: &[(String, String)],
    config: &Config,
) -> io::Result<(Option<Version>, Vec<u8>)> {
    let request = request(url, headers, config)?;
    socket.write_all(&encode(&request)).await?;
    socket.flush().await?;
    let mut input = Vec::with_capacity(1024);
    let mut is_http_1_0 = false;
    let (len, response) = loop {
        if socket.read_buf(&mut input).await? == 0 {
            let text = "connection closed during the handshake; perhaps there is no WebSocket at this port";
            return Err(io::Error::new(ErrorKind::UnexpectedEof, text));
        }
        // tungstenite does not parse HTTP/1.0, in which HAProxy reports that its server is down.
        if let Some(version) = input.first_chunk_mut().filter(|start| *start == b"HTTP/1.0") {
            *version = *b"HTTP/1.1";
            is_http_1_0 = true;
        }
        match Response::try_parse(&input) {
            // An interim response, such as HTTP 103, counts as a refusal too.
            Ok(Some(parsed)) => break parsed,
            Ok(None) if input.len() <= config.limits.max_connect_head_len => {}
            Ok(None) => return Err(invalid("HTTP response is longer than `max_connect_head_len`")),
            Err(error) => return Err(explain("no WebSocket at this port", to_io(error))),
        }
    };
    let unread = input.split_off(len);
    if response.status() != 101 {
        let text = match response.headers().get(header::LOCATION) {
            Some(target) if response.status().is_redirection() => {
                String::from_utf8_lossy(target.as_bytes()).into_owned()
            }
            _ => first_line_of_body(socket, &response, unread).await,
        };
        return Err(refusal(response.status(), text));
    }
    if is_http_1_0 {
        return Err(invalid("a WebSocket needs HTTP/1.1, but the response is HTTP/1.0"));
    }
    Ok((check(&response, &request, config)?, unread))
}

/// Builds the HTTP request. Each of `headers` replaces an earlier one of its name.
fn request(url: &str, headers: &[(String, String)], config: &Config) -> io::Result<Request> {
    let mut request = url.into_client_request().map_err(to_io)?;
    let offer = (header::SEC_WEBSOCKET_PROTOCOL.to_string(), offer(config.versions));
    for (name, value) in [&offer].into_iter().chain(headers) {
        // The error omits the value, because it can be a credential.
        let value = if value.is_ascii() { value.parse().ok() } else { None };
        let (Ok(name), Some(value)) = (name.parse::<HeaderName>(), value) else {
            let text = format!("HTTP header {name:?} has an invalid name or value");
            return Err(io::Error::new(ErrorKind::InvalidInput, text));
        };
        request.headers_mut().insert(name, value);
    }
    Ok(request)
}

fn encode(request: &Request) -> Vec<u8> {
    let target = request.uri().path_and_query().map_or("/", |target| target.as_str());
    let mut bytes = format!("GET {target} HTTP/1.1\r\n").into_bytes();
    for (name, value) in request.headers() {
        let spelling = CAPITALIZED.into_iter().find(|spelling| name == spelling);
        bytes.extend_from_slice(spelling.unwrap_or(name.as_str()).as_bytes());
        bytes.extend_from_slice(b": ");
        bytes.extend_from_slice(value.as_bytes());
        bytes.extend_from_slice(b"\r\n");
    }
    bytes.extend_from_slice(b"\r\n");
    bytes
}

/// Returns the version that the broker has chosen; `None` if CONNECT has to negotiate it.
fn check(response: &Response, request: &Request, config: &Config) -> io::Result<Option<Version>> {
    let sent = |name| request.headers().get(name).map_or("", |value| value.to_str().unwrap_or(""));
    let key = sent(header::SEC_WEBSOCKET_KEY);
    let value =
        |name| response.headers().get(name).map_or("", |value| value.to_str().unwrap_or("?"));
    // A list can be split over several lines (RFC 9110, section 5.3).
    let lines =
        |name| response.headers().get_all(name).iter().map(|line| line.to_str().unwrap_or("?"));
    let has = |name, token| {
        let mut list = lines(name).flat_map(|line| line.split(','));
        list.any(|listed| listed.trim().eq_ignore_ascii_case(token))
    };
    if !has(header::UPGRADE, "websocket")
        || !has(header::CONNECTION, "upgrade")
        || value(header::SEC_WEBSOCKET_ACCEPT) != derive_accept_key(key.as_bytes())
        || lines(header::SEC_WEBSOCKET_EXTENSIONS).any(|line| !line.is_empty())
    {
        return Err(invalid("HTTP response does not fit the request for a WebSocket"));
    }
    let name = value(header::SEC_WEBSOCKET_PROTOCOL);
    let is_offered =
        sent(header::SEC_WEBSOCKET_PROTOCOL).split(',').any(|offer| offer.trim() == name);
    match verify(config.versions, Some(name)) {
        Answer::Negotiated(version) => Ok(Some(version)),
        Answer::Unknown if name != "stomp" && !is_offered => {
            let message = "WebSocket has a subprotocol that is not STOMP".to_owned();
            Err(withhold(ErrorKind::InvalidData, message, name.to_owned()))
        }
        Answer::None | Answer::NotOffered(_) | Answer::Unsolicited(_) | Answer::Unknown => Ok(None),
    }
}

/// Returns the first line of a body, whose start is in `input`.
async fn first_line_of_body(
    socket: &mut Box<dyn AsyncSocket>,
    response: &Response,
    mut input: Vec<u8>,
) -> String {
    let read = async {
        while input.len() < MAX_BODY_LEN {
            let (text, is_complete) = body_text(response, &input);
            if is_complete || text.contains(&b'\n') {
                break;
            }
            if !matches!(socket.read_buf(&mut input).await, Ok(1..)) {
                break;
            }
        }
    };
    // The status decides the result, so the body may as well be incomplete.
    let _ = timeout(BODY_TIMEOUT, read).await;
    input.truncate(MAX_BODY_LEN);
    let (text, _) = body_text(response, &input);
    String::from_utf8_lossy(text).lines().next().unwrap_or_default().trim().to_owned()
}

/// Returns what `input` has of a body or of its first chunk, and whether that is all of it.
fn body_text<'a>(response: &Response, input: &'a [u8]) -> (&'a [u8], bool) {
    let value = |name| response.headers().get(name)?.to_str().ok();
    let (start, len) = if value(header::TRANSFER_ENCODING).is_some() {
        match parse_chunk_size(input) {
            Ok(Status::Complete((start, len))) => (start, usize::try_from(len).ok()),
            Ok(Status::Partial) => return (&[], false),
            Err(_) => return (&[], true),
        }
    } else {
        (0, value(header::CONTENT_LENGTH).and_then(|len| len.parse().ok()))
    };
    let text = input.get(start..).unwrap_or_default();
    match len.and_then(|len| text.get(..len)) {
        Some(text) => (text, true),
        None => (text, false),
    }
}

fn refusal(status: StatusCode, server_text: String) -> io::Error {
    let kind = match status.as_u16() {
        401 | 403 => ErrorKind::PermissionDenied,
        // A proxy sends these statuses while its broker is down, so waiting can help.
        408 | 429 | 500.. => ErrorKind::ConnectionRefused,
        _ => ErrorKind::InvalidData,
    };
    let hint = match status.as_u16() {
        // Each of these causes gives a 400, or an ordinary page such as SockJS's welcome.
        200 | 400 => {
            "; perhaps the port needs wss://, or a proxy drops the Upgrade header; \
             for a SockJS endpoint, append /websocket to the path"
        }
        _ => "",
    };
    withhold(kind, format!("WebSocket was refused with HTTP {status}{hint}"), server_text)
}

fn invalid(text: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, text)
}
