//! Performs the WebSocket handshake, and answers other HTTP requests with an error (RFC 6455, 4.2).

use core::time::Duration;
use std::io;

use hyper::StatusCode;
use hyper::header::{HOST, HeaderValue, ORIGIN, SEC_WEBSOCKET_PROTOCOL};
use stomp_proto::{Version, VersionSet, websocket};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, sink};
use tokio::time::timeout;
use tokio_tungstenite::accept_hdr_async;
use tokio_tungstenite::tungstenite::error::{Error, ProtocolError};
use tokio_tungstenite::tungstenite::handshake::server::{
    ErrorResponse, Request, Response, write_response,
};
use tracing::warn;

use super::stream::Stream;
use crate::config::Subprotocol;
use crate::origins::{Origin, is_allowed};

/// Limits for draining a refused client. Closing a socket with unread bytes resets it, which can
/// discard the response.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
const DRAIN_LEN: u64 = 64 << 10;

const NO_SUBPROTOCOL: &str = "a subprotocol of STOMP is required, and Sec-WebSocket-Protocol names none: \
    v10.stomp, v11.stomp or v12.stomp";
const FOREIGN_ORIGIN: &str = "pages of this Origin may not use the broker: see --allow-origin";

/// Answers the handshake and returns the version of the chosen subprotocol, if any. Errors are for
/// the log; the client has already received a response.
pub(crate) async fn accept(
    stream: &mut Stream,
    subprotocol: Subprotocol,
    origins: &[Origin],
) -> io::Result<Option<Version>> {
    let local = stream.socket().local_addr()?.ip();
    let mut result = Ok(None);
    let check = |request: &Request, mut response: Response| {
        let headers = request.headers();
        if !headers.contains_key(HOST) {
            result = Err("WebSocket without Host".to_owned());
            return Err(refusal(StatusCode::BAD_REQUEST, "the header Host is missing"));
        }
        if let Some(origin) = headers.get(ORIGIN)
            && !is_allowed(headers, local, origins)
        {
            let origin = String::from_utf8_lossy(origin.as_bytes());
            warn!(
                "refused a WebSocket of a page from {origin:.200}: --allow-origin does not list it"
            );
            result = Err("the origin is not allowed".to_owned());
            return Err(refusal(StatusCode::FORBIDDEN, FOREIGN_ORIGIN));
        }
        let offered = headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter();
        let chosen =
            websocket::select(offered.filter_map(|line| line.to_str().ok()), VersionSet::ALL);
        if let Some(version) = chosen {
            let name = HeaderValue::from_static(version.subprotocol());
            response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, name);
        } else if subprotocol == Subprotocol::Required {
            result =
                Err("WebSocket without a subprotocol of STOMP (--require-subprotocol)".to_owned());
            return Err(refusal(StatusCode::BAD_REQUEST, NO_SUBPROTOCOL));
        }
        result = Ok(chosen);
        Ok(response)
    };
    // tungstenite refuses bytes after the request, so dropping its stream loses none.
    match accept_hdr_async(&mut *stream, check).await.map(drop) {
        // tungstenite has written the response that `check` returned.
        Ok(()) | Err(Error::Http(_)) => result.map_err(io::Error::other),
        Err(Error::Io(error)) => Err(error),
        Err(error) => {
            let response = malformed(&error);
            let mut bytes = Vec::new();
            write_response(&mut bytes, &response).map_err(io::Error::other)?;
            bytes.extend(response.body().iter().flat_map(String::as_bytes));
            send_refusal(stream, &bytes).await;
            Err(io::Error::other(error))
        }
    }
}

/// Builds the response to a request that is not a valid WebSocket handshake.
fn malformed(error: &Error) -> ErrorResponse {
    let (status, why) = match error {
        Error::Protocol(ProtocolError::WrongHttpMethod) => {
            (StatusCode::METHOD_NOT_ALLOWED, "the method must be GET")
        }
        Error::Protocol(ProtocolError::WrongHttpVersion) => {
            (StatusCode::BAD_REQUEST, "the request must be HTTP/1.1")
        }
        Error::Protocol(
            ProtocolError::MissingConnectionUpgradeHeader
            | ProtocolError::MissingUpgradeWebSocketHeader,
        ) => (
            StatusCode::UPGRADE_REQUIRED,
            "the request needs 'Connection: Upgrade' and 'Upgrade: websocket'",
        ),
        Error::Protocol(ProtocolError::MissingSecWebSocketVersionHeader) => {
            (StatusCode::UPGRADE_REQUIRED, "Sec-WebSocket-Version must be 13")
        }
        Error::Protocol(
            ProtocolError::MissingSecWebSocketKey | ProtocolError::InvalidSecWebSocketKey,
        ) => (StatusCode::BAD_REQUEST, "Sec-WebSocket-Key must be 16 bytes in base64"),
        Error::Protocol(ProtocolError::JunkAfterRequest) => {
            (StatusCode::BAD_REQUEST, "nothing may follow the request before it is answered")
        }
        Error::Capacity(_) | Error::AttackAttempt => {
            (StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, "the request is too long")
        }
        _ => (StatusCode::BAD_REQUEST, "the request is not HTTP"),
    };
    refusal(status, &format!("this port speaks STOMP over WebSocket: {why}"))
}

fn refusal(status: StatusCode, why: &str) -> ErrorResponse {
    let of_status: &[_] = match status {
        // RFC 6455, 4.4, and RFC 9110, 15.5.22.
        StatusCode::UPGRADE_REQUIRED => &[
            ("connection", "upgrade, close"),
            ("upgrade", "websocket"),
            ("sec-websocket-version", "13"),
        ],
        StatusCode::METHOD_NOT_ALLOWED => &[("connection", "close"), ("allow", "GET")],
        _ => &[("connection", "close")],
    };
    let mut response = ErrorResponse::new(Some(format!("{why}\n")));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    for (name, value) in of_status {
        headers.insert(*name, HeaderValue::from_static(value));
    }
    headers.insert("content-type", HeaderValue::from_static("text/plain"));
    headers.insert("content-length", HeaderValue::from(why.len() + 1));
    response
}

/// Sends a last response, and discards the client's input for a while.
pub(super) async fn send_refusal(stream: &mut Stream, response: &[u8]) {
    let send = async {
        stream.write_all(response).await?;
        stream.shutdown().await?;
        copy(&mut stream.take(DRAIN_LEN), &mut sink()).await
    };
    // The caller logs the problem with the request even if the response cannot be sent.
    let _ = timeout(DRAIN_TIMEOUT, send).await;
}
