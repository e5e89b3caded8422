//! STOMP over a byte stream.

use core::fmt;
use core::pin::{Pin, pin};
use core::task::{Context, Poll};
use core::time::Duration;
use std::io::{self, ErrorKind};

use bytes::{BufMut, BytesMut};
use socket2::{SockRef, TcpKeepalive};
use stomp_proto::Outbox;
use stomp_proto::driver::{Received, Transport};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::TcpStream;

/// The size of a new read buffer.
const READ_LEN: usize = 16 << 10;

/// The most bytes of one read. A buffer that has grown for a large frame has space for megabytes,
/// and filling that would exceed the inbox limit by as much.
const MAX_READ_LEN: usize = 64 << 10;

/// The idle time before the first TCP keepalive probe. The usual default of two hours outlasts NAT entries.
const KEEPALIVE_TIME: Duration = Duration::from_secs(60);

/// Sets the socket options that suit a STOMP connection, including one under TLS or WebSocket.
///
/// TCP keepalive detects a vanished peer. It probes after 60 idle seconds and then, on most platforms,
/// every 10 s.
///
/// `TCP_NODELAY` sends small frames without delay. On Linux and Android, `TCP_NOTSENT_LOWAT` limits
/// the unsent bytes in the kernel to 16 KiB. Without it the kernel accepts megabytes, which hides
/// the progress of a slow but steady peer:
///
/// * A client's `disconnect` can time out, and lose the messages that no receipt has confirmed.
/// * A server's [`write_timeout`](stomp_proto::ServerConfig::write_timeout) can end the session.
///
/// # Errors
///
/// Fails if `TCP_NODELAY` cannot be set for a reason other than a reset by the peer.
pub fn configure_tcp(socket: &TcpStream) -> io::Result<()> {
    // Some sandboxes lack this option, and the connection works without it.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    if let Err(error) = SockRef::from(socket).set_tcp_notsent_lowat(16 << 10) {
        tracing::debug!(%error, "cannot set TCP_NOTSENT_LOWAT");
    }
    enable_keepalive(socket);
    ignore_reset(socket.set_nodelay(true))
}

pub(crate) fn enable_keepalive(socket: &TcpStream) {
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_TIME);
    // With the usual 75 s between probes, a dead peer would go unnoticed for twelve minutes. Not
    // every platform lets a socket choose the interval.
    #[cfg(any(
        target_os = "android",
        target_os = "freebsd",
        target_os = "ios",
        target_os = "linux",
        target_os = "macos",
        target_os = "netbsd",
        target_os = "windows",
    ))]
    let keepalive = keepalive.with_interval(Duration::from_secs(10));
    if let Err(error) = SockRef::from(socket).set_tcp_keepalive(&keepalive) {
        tracing::debug!(%error, "cannot enable TCP keepalive");
    }
}

/// Ignores the refusal of an option by a socket that the peer has reset: `EINVAL` on macOS, and
/// `ECONNRESET` on FreeBSD. Reading that socket still gives its remaining input, and then the end.
pub(crate) fn ignore_reset(result: io::Result<()>) -> io::Result<()> {
    match result.as_ref().map_err(io::Error::kind) {
        Err(ErrorKind::InvalidInput | ErrorKind::ConnectionReset) => Ok(()),
        _ => result,
    }
}

/// A [`Transport`] over any tokio byte stream, such as TCP, TLS or a Unix socket.
///
/// It reads directly into the session's inbox and uses vectored writes. Wrap a stream that is not
/// [`Unpin`] in [`Box::pin`].
///
/// On Linux, tokio's vectored writes raise SIGPIPE after the peer has left. Rust programs ignore
/// that signal, and a host in another language must do so too.
pub struct ByteStream<T>(T);

impl<T> ByteStream<T> {
    /// Wraps a connected stream.
    pub fn new(stream: T) -> Self {
        Self(stream)
    }

    /// Returns a reference to the stream.
    pub fn get_ref(&self) -> &T {
        &self.0
    }

    /// Returns a mutable reference to the stream.
    pub fn get_mut(&mut self) -> &mut T {
        &mut self.0
    }

    /// Returns the stream.
    pub fn into_inner(self) -> T {
        self.0
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> Transport for ByteStream<T> {
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<Received>> {
        // Messages share the buffer, so reserving before every read would allocate every time.
        if inbox.capacity() - inbox.len() < READ_LEN / 4 {
            inbox.reserve(READ_LEN);
        }
        let mut free_space = inbox.limit(MAX_READ_LEN);
        let read = pin!(self.0.read_buf(&mut free_space)).poll(cx);
        read.map_ok(|len| if len == 0 { Received::Eof } else { Received::Data })
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, outbox: &mut Outbox) -> Poll<io::Result<()>> {
        outbox.poll_write_with(|slices| Pin::new(&mut self.0).poll_write_vectored(cx, slices))
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

impl<T> fmt::Debug for ByteStream<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `Debug` omits the stream, because its buffers can contain credentials.
        f.debug_struct("ByteStream").finish_non_exhaustive()
    }
}
