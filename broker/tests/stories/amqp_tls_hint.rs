//! The check at startup suggests `amqps://` only if a TLS port could have caused its error.

use core::fmt::Display;
use core::time::Duration;

use stomp_broker::backend::Amqp;
use stomp_test::peer::{CloseKind, ClosedPort, close_as};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{advance_clock, within};

const HINT: &str = "; if this is its TLS port, use amqps://";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The fatal TLS alert `unexpected_message`.
const ALERT: &[u8] = &[21, 3, 3, 0, 2, 2, 10];

#[tokio::test]
async fn port_that_rejects_plain_text_gets_the_hint() {
    for (response, how) in
        [(ALERT, CloseKind::HalfClose), (b"", CloseKind::HalfClose), (b"", CloseKind::Reset)]
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (error, _socket) = tokio::join!(check_error(listener.local_addr().unwrap()), async {
            let mut socket = accept_amqp(&listener).await;
            socket.write_all(response).await.unwrap();
            close_as(socket.into_std().unwrap(), how).unwrap()
        });
        assert!(error.ends_with(HINT), "{error}");
    }
}

/// A TLS proxy can wait for more than the eight bytes of AMQP's protocol header.
#[tokio::test]
async fn timeout_after_the_tcp_handshake_gets_the_hint() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (error, _socket) = tokio::join!(check_error(listener.local_addr().unwrap()), async {
        let socket = accept_amqp(&listener).await;
        advance_clock(CONNECT_TIMEOUT).await;
        socket
    });
    assert!(error.contains("timed out") && error.ends_with(HINT), "{error}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn timeout_of_the_tcp_handshake_gets_no_hint() {
    // Linux ignores further handshakes while the backlog is full.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = socket.listen(1).unwrap();
    let address = listener.local_addr().unwrap();
    let _backlog = [(); 2].map(|()| std::net::TcpStream::connect(address).unwrap());
    let (error, ()) = tokio::join!(check_error(address), async {
        tokio::time::sleep(crate::support::QUIET).await;
        advance_clock(CONNECT_TIMEOUT).await;
    });
    assert!(error.ends_with("timed out"), "{error}");
}

#[tokio::test]
async fn unknown_name_and_closed_port_get_no_hint() {
    // The label is too long for DNS, so the lookup fails without a query.
    let name = format!("{}.invalid:5672", "a".repeat(64));
    let port = ClosedPort::reserve();
    for address in [name, port.address().to_string()] {
        let error = check_error(&address).await;
        assert!(error.contains(&address) && !error.contains("amqps"), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn refused_login_gets_no_hint() {
    let uri = crate::amqp::uri();
    let (_, location) = uri.rsplit_once('@').unwrap();
    let error = check_error(format!("nobody:wrong@{location}")).await;
    assert!(error.contains("ACCESS_REFUSED") && !error.contains("amqps"), "{error}");
}

async fn check_error(location: impl Display) -> String {
    let amqp = Amqp::new(&format!("amqp://{location}")).unwrap();
    within(amqp.check()).await.unwrap_err().to_string()
}

/// Accepts a connection, and reads its protocol header.
async fn accept_amqp(listener: &TcpListener) -> TcpStream {
    let (mut socket, _) = within(listener.accept()).await.unwrap();
    within(socket.read_exact(&mut [0; 8])).await.unwrap();
    socket
}
