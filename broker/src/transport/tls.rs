//! Performs the TLS handshake, and answers a client that sends plain text instead.

use std::io;

use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::handshake::send_refusal;
use super::stream::Stream;
use crate::tls::Tls;

/// The first byte of a handshake record (RFC 8446, 5.1).
const HANDSHAKE: u8 = 22;

const STOMP_REFUSAL: &[u8] = b"ERROR\nmessage:this port requires TLS\ncontent-type:text/plain\n\n\
    the client sent plain text; enable TLS in it, for example with stomps://\n\0\n";
const HTTP_REFUSAL: &[u8] = b"HTTP/1.1 400 Bad Request\r\n\
    connection: close\r\ncontent-type: text/plain\r\n\r\n\
    this port requires TLS, and the client sent plain text\n";

/// Answers the handshake. Errors are for the log; the client has already received an alert or a
/// refusal.
pub(crate) async fn accept_tls(socket: TcpStream, tls: &Tls) -> io::Result<Stream> {
    let mut first = [0];
    if socket.peek(&mut first).await? == 0 {
        return Err(io::Error::other("the client left before the TLS handshake"));
    }
    let refusal = match first {
        [HANDSHAKE] => None,
        // CONNECT or STOMP, which line endings may precede.
        [b'C' | b'S' | b'\r' | b'\n'] => Some(STOMP_REFUSAL),
        // GET or HEAD.
        [b'G' | b'H'] => Some(HTTP_REFUSAL),
        // Other protocols could misread an answer.
        _ => {
            return Err(io::Error::other("this port requires TLS, and the client sent other data"));
        }
    };
    if let Some(refusal) = refusal {
        send_refusal(&mut Stream::Plain(socket), refusal).await;
        return Err(io::Error::other("this port requires TLS, and the client sent plain text"));
    }
    match TlsAcceptor::from(tls.config()).accept(socket).await {
        Ok(stream) => Ok(Stream::Tls(Box::new(stream))),
        Err(error) => Err(io::Error::other(format!("TLS handshake failed: {error}"))),
    }
}
