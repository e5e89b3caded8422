//! A health check that waits for RabbitMQ, while its client closes the connection.

use core::net::SocketAddr;

use futures_util::FutureExt;
use stomp_broker::Config;
use stomp_broker::backend::Amqp;
use stomp_test::peer::{CloseKind, close_as};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use crate::admin::request;
use crate::amqp::proxy_listener;
use crate::support::{QUIET, TestBroker, start_with_backend, with_slow_clock, within};

/// The admin port's limit on concurrent connections.
const MAX_CONNECTIONS: usize = 16;

#[tokio::test]
async fn half_closed_client_gets_its_response() {
    for method in ["GET", "HEAD", "OPTIONS"] {
        let (broker, rabbitmq) = start_with_silent_server().await;
        let mut client = start_check(broker.admin, method).await;
        client.shutdown().await.unwrap();
        let (mut login, _) = within(rabbitmq.accept()).await.unwrap();
        sleep(QUIET).await;
        login.shutdown().await.unwrap();
        let response = read_response(client).await;
        assert!(response.starts_with("HTTP/1.0 503 "), "{method}: {response}");
    }
}

#[tokio::test]
async fn next_client_gets_the_result_of_an_abandoned_check() {
    let check = async |how| {
        let (broker, rabbitmq) = start_with_silent_server().await;
        let _login = abandon_check(broker.admin, &rabbitmq, how).await;
        let (status, body) = request(broker.admin, "GET /health").await;
        assert_eq!((status, body["error"].as_str()), (503, Some("RabbitMQ does not answer")));
        assert!(rabbitmq.accept().now_or_never().is_none(), "{how:?}: the check started again");
    };
    tokio::join!(check(CloseKind::Close), check(CloseKind::Reset));
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn abandoned_check_completes_a_slow_login() {
    for how in [CloseKind::Close, CloseKind::Reset] {
        let (proxy, uri, server) = proxy_listener().await;
        let broker = start_with_backend(Config::default(), Amqp::new(&uri).unwrap()).await;
        // Only the connection of the abandoned check reaches RabbitMQ.
        let mut login = abandon_check(broker.admin, &proxy, how).await;
        let mut rabbitmq = TcpStream::connect(server).await.unwrap();
        tokio::spawn(async move { copy_bidirectional(&mut login, &mut rabbitmq).await });
        let (status, _) = with_slow_clock(request(broker.admin, "GET /health")).await;
        assert_eq!(status, 200, "{how:?}");
    }
}

#[tokio::test]
async fn abandoned_checks_free_their_connections_during_an_outage() {
    let (broker, rabbitmq) = start_with_silent_server().await;
    let mut login = abandon_check(broker.admin, &rabbitmq, CloseKind::Close).await;
    for how in [CloseKind::Close, CloseKind::Reset].repeat(MAX_CONNECTIONS) {
        let client = start_check(broker.admin, "GET").await;
        close_as(client.into_std().unwrap(), how).unwrap();
    }
    within(login.read_to_end(&mut Vec::new())).await.unwrap();

    let mut clients = Vec::new();
    for _ in 0..MAX_CONNECTIONS {
        clients.push(TcpStream::connect(broker.admin).await.unwrap());
    }
    // The last client can be served first only if the broker has accepted all of them.
    for mut client in clients.into_iter().rev() {
        client.write_all(b"GET /connections HTTP/1.0\r\n\r\n").await.unwrap();
        let response = read_response(client).await;
        assert!(response.starts_with("HTTP/1.0 200 "), "{response}");
    }
}

/// Otherwise a load balancer's TCP checks would use up the connections until they time out.
#[tokio::test]
async fn eof_before_a_complete_request_closes_the_connection() {
    let (broker, _rabbitmq) = start_with_silent_server().await;
    let mut oldest = TcpStream::connect(broker.admin).await.unwrap();
    for start in ["", "GET /health HTTP/1.0\r\n"] {
        let mut client = TcpStream::connect(broker.admin).await.unwrap();
        client.write_all(start.as_bytes()).await.unwrap();
        client.shutdown().await.unwrap();
        assert_eq!(read_response(client).await, "");
    }
    // A timeout would have closed this connection first.
    oldest.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
    assert!(read_response(oldest).await.starts_with("HTTP/1.0 200 "));
}

/// Starts a broker, and returns it with the listener that it takes for RabbitMQ.
async fn start_with_silent_server() -> (TestBroker, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let amqp = Amqp::new(&format!("amqp://{}", listener.local_addr().unwrap())).unwrap();
    (start_with_backend(Config::default(), amqp).await, listener)
}

async fn start_check(admin: SocketAddr, method: &str) -> TcpStream {
    let mut client = TcpStream::connect(admin).await.unwrap();
    client.write_all(format!("{method} /health HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
    client
}

/// Starts a check, and leaves once the broker has connected. Returns the broker's connection.
async fn abandon_check(admin: SocketAddr, rabbitmq: &TcpListener, how: CloseKind) -> TcpStream {
    let client = start_check(admin, "GET").await;
    let (login, _) = within(rabbitmq.accept()).await.unwrap();
    close_as(client.into_std().unwrap(), how).unwrap();
    sleep(QUIET).await;
    login
}

async fn read_response(mut client: TcpStream) -> String {
    let mut response = String::new();
    within(client.read_to_string(&mut response)).await.unwrap();
    response
}
