//! The transports of a session: TCP and WebSocket, each with or without TLS.

mod closing;
mod handshake;
mod interface;
mod stream;
mod tcp;
mod tls;
mod tracked;
mod websocket;

pub(crate) use closing::{Closing, SHUTTING_DOWN};
pub(crate) use handshake::accept;
pub(crate) use interface::{Access, Broken, Reading, Transport};
pub(crate) use stream::Stream;
pub(crate) use tcp::{Tcp, configure};
pub(crate) use tls::accept_tls;
pub(crate) use websocket::WebSocket;

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;
    use core::time::Duration;

    use stomp_proto::codec::Limits;
    use stomp_proto::{Server, ServerConfig};
    use tokio::join;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::{Instant, timeout};

    use super::*;
    use crate::config::Protocol;
    use crate::records::{Record, Records};

    fn record() -> Arc<Record> {
        let peer = ([127, 0, 0, 1], 1).into();
        Records::default().register(peer, Protocol::Tcp).record().clone()
    }

    /// Returns both ends of a new connection.
    async fn sockets() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (near, far) = join!(TcpStream::connect(address), listener.accept());
        (near.unwrap(), far.unwrap().0)
    }

    /// Checks that `progress` blocks after our close while the peer keeps its side open.
    async fn check_end(mut transport: impl Transport) {
        let mut session = Server::<_, ()>::new(ServerConfig::default(), Instant::now());
        transport.close_write(&Closing::normal());
        let turns = async {
            // Allow for spurious readiness.
            for _ in 0..10 {
                transport.progress(&mut session, Reading::Wanted).await.unwrap();
            }
        };
        assert!(timeout(Duration::from_millis(50), turns).await.is_err(), "progress must block");
    }

    /// The write timeout restarts only when the socket accepts bytes.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn socket_accepts_bytes_again_after_a_slow_reader_takes_a_few() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};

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
        timeout(Duration::from_secs(20), progress).await.expect("the socket is still blocked");
    }

    #[tokio::test]
    async fn write_side_is_closed_once() {
        let (_near, far) = sockets().await;
        check_end(Tcp::new(Stream::Plain(far), record())).await;

        let (_near, far) = sockets().await;
        check_end(WebSocket::new(Stream::Plain(far), &Limits::SERVER, record()).await).await;
    }
}
