//! Behaviour specific to WebSocket: large messages that the library buffers, pongs, and message types.

use std::assert_matches;
use std::future::ready;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{SinkExt, StreamExt, TryStreamExt};
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::server::{self, ConnectResponse, Delivery, ErrorResponse};
use stomp_proto::{Client, ClientConfig, CloseReason, Server, ServerConfig};
use stomp_tokio::transport::{Transport, WebSocket};
use stomp_tokio::{Driver, Next};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::time::{Instant, sleep, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::tungstenite::{Error, Message};

type Socket = WebSocketStream<DuplexStream>;

const CONNECTED: &str = "CONNECTED\nversion:1.2\n\n\0";
const LARGE: usize = 2_000_000;

/// Returns the client's and the server's end.
async fn sockets() -> (Socket, Socket) {
    let (near, far) = duplex(16 << 10);
    let client = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
    (client, WebSocketStream::from_raw_socket(far, Role::Server, None).await)
}

async fn connect<T: Transport>(transport: T, broker: &mut Socket) -> Driver<Client<Instant>, T> {
    let client = Client::new(ClientConfig::new("/"), Instant::now()).unwrap();
    let mut driver = Driver::with_transport(client, transport);
    broker.send(CONNECTED.into()).await.unwrap();
    assert_matches!(driver.next_event().await, Some(Event::Connected(_)));
    assert!(broker.next().await.unwrap().unwrap().is_text());
    driver
}

/// Reads `len` bytes at 100 kB/s, and then nothing more.
async fn read_steadily(mut socket: Socket, len: usize) -> Socket {
    for _ in 0..len / 10_000 {
        socket.get_mut().read_exact(&mut [0; 10_000]).await.unwrap();
        sleep(Duration::from_millis(100)).await;
    }
    socket
}

#[tokio::test(start_paused = true)]
async fn large_frames_in_transit_hold_back_work_and_delay_disconnect() {
    let (near, mut far) = sockets().await;
    let mut driver = connect(WebSocket::tungstenite(near), &mut far).await;
    tokio::spawn(async move {
        let mut far = read_steadily(far, 4 * LARGE).await;
        far.send("RECEIPT\nreceipt-id:1\n\n\0".into()).await.unwrap();
        far.get_mut().read_to_end(&mut Vec::new()).await
    });
    for _ in 0..4 {
        assert_eq!(driver.next_event_or(ready(())).await, Some(Next::Work(())));
        driver.session().send(&SendRequest::new("/q").body(vec![b'x'; LARGE])).unwrap();
    }
    driver.session().disconnect(Instant::now()).unwrap();
    assert_eq!(driver.next_event().await, Some(Event::Closed(CloseReason::Disconnected)));
    assert!(driver.session().stats().max_outbox_len < LARGE + 1000);
}

#[tokio::test(start_paused = true)]
async fn strict_write_timeout_ends_a_stalled_write_but_not_a_slow_one() {
    let (mut near, far) = sockets().await;
    let config = ServerConfig::new().strict_write_timeout(Duration::from_secs(1));
    let server = Server::<_, ()>::new(config, Instant::now());
    let mut driver = Driver::with_transport(server, WebSocket::tungstenite(far));
    near.send("CONNECT\naccept-version:1.2\nhost:h\n\n\0".into()).await.unwrap();
    let Some(server::Event::Connect { responder, .. }) = driver.next_event().await else {
        panic!()
    };
    driver.session().accept(responder, &ConnectResponse::new("s")).unwrap();
    let subscription = driver.session().open_subscription("a").unwrap();
    let delivery = Delivery::builder("/t").body(vec![b'x'; LARGE]).build();

    let (start, _subscriber) = (Instant::now(), tokio::spawn(read_steadily(near, 3 * LARGE)));
    let event = loop {
        match driver.next_event_or(ready(())).await.unwrap() {
            Next::Work(()) => drop(driver.session().deliver(subscription, &delivery, ()).unwrap()),
            Next::Event(event) => break event,
        }
    };
    assert_matches!(event, server::Event::Closed { reason: CloseReason::TimedOut, .. });
    // Three frames take 60 s, and the fourth gets 1 s for each 64 KiB.
    assert!((89..=91).contains(&start.elapsed().as_secs()), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn unread_pongs_pause_reading_until_the_peer_reads_them() {
    const PINGS: usize = 20_000;
    let (near, mut far) = sockets().await;
    let mut driver = connect(WebSocket::tungstenite(near), &mut far).await;
    let (mut input, mut output) = tokio::io::split(far.into_inner());
    let pings = tokio::spawn(async move {
        output.write_all(&[&[0x89, 125][..], &[b'p'; 125]].concat().repeat(PINGS)).await.unwrap();
        output.write_all(b"\x81\x08ERROR\n\n\0").await.unwrap();
    });
    assert!(timeout(Duration::from_secs(60), driver.next_event()).await.is_err());
    assert!(!pings.is_finished());

    tokio::spawn(async move { input.read_to_end(&mut Vec::new()).await });
    assert_matches!(driver.next_event().await, Some(Event::Closed(CloseReason::Error { .. })));
}

#[tokio::test(start_paused = true)]
async fn blocked_pongs_are_written_without_other_output() {
    // The pongs exceed the connection's buffer, but do not pause reading.
    const PINGS: usize = 200;
    let (near, mut far) = sockets().await;
    let mut driver = connect(WebSocket::tungstenite(near), &mut far).await;
    tokio::spawn(async move { driver.next_event().await });
    let payload = Bytes::from_static(&[b'p'; 125]);
    for _ in 0..PINGS {
        far.send(Message::Ping(payload.clone())).await.unwrap();
    }
    sleep(Duration::from_secs(1)).await;
    for _ in 0..PINGS {
        let pong = timeout(Duration::from_secs(1), far.next()).await.unwrap();
        assert_eq!(pong.unwrap().unwrap(), Message::Pong(payload.clone()));
    }
}

/// Sends a ping before each frame, and closes the connection before any pong can be written.
async fn ping_and_leave(mut socket: Socket, frames: &[&str]) {
    for frame in frames {
        socket.feed(Message::Ping(Bytes::new())).await.unwrap();
        socket.feed((*frame).into()).await.unwrap();
    }
    socket.flush().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn client_gets_the_error_after_a_failed_pong() {
    let (near, mut far) = sockets().await;
    let mut driver = connect(WebSocket::tungstenite(near), &mut far).await;
    ping_and_leave(far, &["\n", "ERROR\n\n\0"]).await;
    let event = driver.next_event().await;
    assert_matches!(event, Some(Event::Closed(CloseReason::Error { .. })));
}

#[tokio::test(start_paused = true)]
async fn server_gets_the_sends_after_a_failed_pong() {
    let (mut far, near) = sockets().await;
    let transport = WebSocket::new(near, |message: Message| {
        (message.is_text() || message.is_binary()).then(|| message.into_data())
    });
    let session = Server::<Instant, ()>::new(ServerConfig::new(), Instant::now());
    let mut driver = Driver::with_transport(session, transport);
    far.send("CONNECT\naccept-version:1.2\nhost:h\n\n\0".into()).await.unwrap();
    let Some(server::Event::Connect { responder, .. }) = driver.next_event().await else {
        panic!("expected CONNECT");
    };
    driver.session().accept(responder, &ConnectResponse::new("s")).unwrap();
    driver.flush().await.unwrap();

    ping_and_leave(far, &["SEND\ndestination:/a\nreceipt:r\n\n\0"; 3]).await;
    for _ in 0..3 {
        match driver.next_event().await {
            Some(server::Event::Send { responder, .. }) => driver.session().confirm(responder),
            other => panic!("expected SEND, got {other:?}"),
        }
    }
    let event = driver.next_event().await;
    assert_matches!(event, Some(server::Event::Closed { reason: CloseReason::Lost, .. }));
}

#[tokio::test(start_paused = true)]
async fn with_conversions_supports_a_message_type_without_from() {
    struct Opaque(Message);

    let (near, mut far) = sockets().await;
    let near = near.map_ok(Opaque).with(|Opaque(message)| ready(Ok::<_, Error>(message)));
    let transport = WebSocket::with_conversions(
        near,
        |text| Opaque(Message::text(text)),
        |bytes| Opaque(Message::binary(bytes)),
        |Opaque(message)| Some(message.into_data()),
    );
    let mut driver = connect(transport, &mut far).await;
    for (body, is_text) in [(&b"text"[..], true), (b"\xff", false)] {
        driver.session().send(&SendRequest::new("/q").body(Bytes::from(body))).unwrap();
        driver.flush().await.unwrap();
        let message = far.next().await.unwrap().unwrap();
        assert_eq!(message.is_text(), is_text);
        assert!(message.into_data().ends_with(&[body, b"\0"].concat()));
    }
}

#[tokio::test(start_paused = true)]
async fn set_binary_selects_the_message_type_with_each_constructor() {
    let constructors: [fn(Socket) -> WebSocket<Socket, Message>; 2] =
        [WebSocket::tungstenite, |socket| {
            WebSocket::new(socket, |message| Some(message.into_data()))
        }];
    for wrap in constructors {
        for is_binary in [true, false] {
            let (near, far) = sockets().await;
            let mut transport = wrap(near);
            transport.set_binary(is_binary);
            transport.set_max_message_len(16);
            let client = Client::new(ClientConfig::new("/"), Instant::now()).unwrap();
            let mut driver = Driver::with_transport(client, transport);
            driver.flush().await.unwrap();
            drop(driver);

            let parts: Vec<_> = far.filter_map(|message| ready(message.ok())).collect().await;
            assert!(parts.iter().all(|part| part.is_binary() == is_binary && part.len() <= 16));
            let frame: String = parts.iter().map(|part| part.to_text().unwrap()).collect();
            assert!(frame.starts_with("CONNECT\n") && frame.ends_with("\n\n\0"), "{frame}");
        }
    }
}

/// Ends a server's session `delay` after it has started to write a large frame. Returns how long
/// the connection lasts from then on.
async fn fail_during_a_large_frame(socket: Socket, len: usize, delay: Duration) -> Duration {
    let mut server = Server::<_, ()>::new(ServerConfig::new(), Instant::now());
    server.receive(b"CONNECT\naccept-version:1.2\nhost:h\n\n\0");
    let Some(server::Event::Connect { responder, .. }) = server.poll_event(Instant::now()) else {
        panic!()
    };
    server.accept(responder, &ConnectResponse::new("s")).unwrap();
    let subscription = server.open_subscription("a").unwrap();
    let delivery = Delivery::builder("/t").body(vec![b'x'; len]).build();
    server.deliver(subscription, &delivery, ()).unwrap();
    let mut driver = Driver::with_transport(server, WebSocket::tungstenite(socket));
    assert!(timeout(delay, driver.next_event()).await.is_err());

    let start = Instant::now();
    driver.session().fail(None, &ErrorResponse::new("shutting down"));
    while driver.next_event().await.is_some() {}
    start.elapsed()
}

#[tokio::test(start_paused = true)]
async fn large_frame_in_transit_and_the_error_after_it_outlast_the_close_timeout() {
    let (near, far) = sockets().await;
    let subscriber = tokio::spawn(async move {
        let mut rest = Vec::new();
        read_steadily(near, LARGE).await.get_mut().read_to_end(&mut rest).await.unwrap();
        rest
    });
    fail_during_a_large_frame(far, LARGE, Duration::from_secs(1)).await;
    assert!(String::from_utf8_lossy(&subscriber.await.unwrap()).contains("shutting down"));
}

#[tokio::test(start_paused = true)]
async fn stalled_frame_delays_closing_by_its_size_up_to_a_limit() {
    // The timeout starts at the write. It is 5 s for each 64 KiB, but at most 60 s.
    for (len, delay, expected) in
        [(50_000, 1, 5), (256 << 10, 1, 19), (LARGE, 1, 59), (LARGE, 90, 5)]
    {
        let (_near, far) = sockets().await;
        let elapsed = fail_during_a_large_frame(far, len, Duration::from_secs(delay)).await;
        assert_eq!(elapsed.as_secs(), expected, "{len} bytes, written {delay} s before");
    }
}
