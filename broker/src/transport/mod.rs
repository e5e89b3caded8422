//! The transports of a session: TCP and WebSocket, each with or without TLS.

mod client;
mod closing;
mod handshake;
mod keepalive;
mod stream;
mod tcp;
mod tls;
mod tracked;
mod websocket;

pub(crate) use client::ClientTransport;
pub(crate) use closing::{Closing, Fault};
pub(crate) use handshake::accept;
pub(crate) use keepalive::Keepalive;
pub(crate) use stream::Stream;
pub(crate) use tcp::{Tcp, configure};
pub(crate) use tls::accept_tls;
pub(crate) use websocket::{Access, WebSocket};

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;
    use core::assert_matches;
    use core::task::{Context, Waker};

    use stomp_proto::codec::Limits;
    use stomp_proto::driver::{Link, Step};
    use stomp_proto::server::ErrorResponse;
    use stomp_proto::{Server, ServerConfig};
    use tokio::join;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::Instant;

    use super::*;
    use crate::config::Protocol;
    use crate::records::{Record, Records};

    pub(super) fn record() -> Arc<Record> {
        let peer = ([127, 0, 0, 1], 1).into();
        Records::default().register(peer, Protocol::Tcp).record().clone()
    }

    /// Returns both ends of a new connection.
    pub(super) async fn sockets() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (near, far) = join!(TcpStream::connect(address), listener.accept());
        (near.unwrap(), far.unwrap().0)
    }

    /// Checks that the link waits after our close while the peer keeps its side open.
    fn check_end(transport: ClientTransport) {
        let mut session = Server::<_, ()>::new(ServerConfig::default(), Instant::now());
        session.fail(None, &ErrorResponse::new("bye"));
        assert!(session.poll_event(Instant::now()).is_some());
        let mut link = Link::new(transport);
        let mut context = Context::from_waker(Waker::noop());
        let mut steps = (0..10).map(|_| link.step(&mut context, &mut session, Instant::now()));
        assert_matches!(steps.find(|step| *step != Step::Progress), Some(Step::Wait { .. }));
        assert!(session.outbox().is_empty() && link.error().is_none());
    }

    /// The write timeout restarts only when the socket accepts bytes.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn socket_accepts_bytes_again_after_a_slow_reader_takes_a_few() {
        use core::time::Duration;

        use stomp_test::HANG_TIMEOUT;
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        use tokio::time::timeout;

        let (mut client, mut server) = sockets().await;
        socket2::SockRef::from(&client).set_recv_buffer_size(64 << 10).unwrap();
        configure(&server).unwrap();
        let mut bytes = vec![0; 16 << 10];
        while timeout(Duration::from_millis(100), server.write(&bytes)).await.is_ok() {}
        let progress = async {
            for _ in 0..12 {
                client.read_exact(&mut bytes).await.unwrap();
            }
            server.write_all(b"x").await.unwrap();
        };
        timeout(HANG_TIMEOUT, progress).await.expect("the socket is still blocked");
    }

    #[tokio::test]
    async fn write_side_is_closed_once() {
        let (_near, far) = sockets().await;
        far.writable().await.unwrap();
        check_end(Tcp::new(Stream::Plain(far), record()).into());

        let (_near, far) = sockets().await;
        far.writable().await.unwrap();
        check_end(WebSocket::new(Stream::Plain(far), &Limits::SERVER, record()).await.into());
    }
}
