//! The HTTP request that opens a WebSocket, and the server's response to it.

use core::future::ready;
use core::sync::atomic::{AtomicU32, Ordering};

use stomp_tokio::Config;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{sleep, timeout};

use crate::logs;
use crate::peer::{Peer, secs, within_a_second};
use crate::transports::accept_websocket;
use crate::websocket::{plain, start, with_heart_beats};

#[tokio::test(start_paused = true)]
async fn http_headers_are_computed_for_each_attempt() {
    let count = AtomicU32::new(0);
    let config = plain().websocket_header("authorization", "fixed");
    let config =
        config.websocket_headers_from(move || match count.fetch_add(1, Ordering::Relaxed) {
            1 => ready(Err("vault is sealed".to_owned())),
            number => ready(Ok(vec![("Authorization".to_owned(), number.to_string())])),
        });
    let (config, mut peer) = Peer::attach(config);
    let client = config.connect_in_background();
    for token in ["0", "2"] {
        let (_, request, _) = accept_websocket(peer.stream().await, None).await.unwrap();
        assert_eq!(request.headers()["authorization"], token);
    }
    assert!(client.state().last_error.unwrap().to_string().ends_with("vault is sealed"));
}

/// Answers the upgrade request with these pieces, and keeps the connection open.
async fn answer_upgrade(peer: &mut Peer, pieces: &[&str]) -> DuplexStream {
    let mut stream = peer.stream().await;
    assert_ne!(stream.read(&mut [0; 4096]).await.unwrap(), 0);
    for piece in pieces {
        // The client closes the connection as soon as it has read enough.
        let _ = stream.write_all(piece.as_bytes()).await;
        sleep(secs(1) / 100).await;
    }
    stream
}

#[tokio::test(start_paused = true)]
async fn http_status_decides_whether_connect_retries() {
    for version in ["1.0", "1.1"] {
        for (status, waits) in [(503, true), (429, true), (401, false), (404, false), (101, false)]
        {
            let (config, mut peer) = Peer::attach(with_heart_beats());
            let rest = format!("{version} {status} Text\r\n\r\n");
            let pieces = ["HTTP/", &rest];
            let (result, _) = tokio::join!(
                timeout(secs(5), config.connect()),
                answer_upgrade(&mut peer, &pieces)
            );
            assert_eq!(result.is_err(), waits, "HTTP/{rest}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_upgrade_shows_the_first_line_of_plain_text_unless_it_has_a_token() {
    let (text, long) = ("Content-Type: Text/Plain; charset=utf-8", "€".repeat(1000));
    for (headers, body, shown) in [
        (text, ["no such ", "tenant\r\nmore"], Some("no such tenant")),
        (text, ["stays ", "open"], Some("stays open")),
        (text, ["\x1b[0m\n", ""], Some("\x1b[0m")),
        (text, [&long, ""], long.get(..600)),
        (&format!("{text}\r\nContent-Length: 2"), ["n", "o!"], Some("no")),
        (&format!("{text}\r\nTransfer-Encoding: chunked"), ["2\r\n", "no\r\n0\r\n"], Some("no")),
        (text, ["", ""], None),
        ("Content-Type: text/html", ["<html>\n", ""], None),
        (text, ["cannot GET /ws?t=1\n", ""], None),
        (text, ["eyJhbGciOiJI has expired\n", ""], None),
    ] {
        let config = Config::new("ws://broker.test/ws?t=1".parse().unwrap());
        let config = config.websocket_header("Authorization", "Bearer eyJhbGciOiJIUzI1");
        let (config, mut peer) = Peer::attach(config);
        let head = format!("HTTP/1.1 403 Forbidden\r\n{headers}\r\n\r\n");
        let pieces = [&head, body[0], body[1]];
        let (result, _) =
            tokio::join!(within_a_second(config.connect()), answer_upgrade(&mut peer, &pieces));
        let error = result.unwrap_err().to_string();
        let suffix = shown.map(|line| format!(": {line:?}")).unwrap_or_default();
        assert!(error.ends_with(&format!("HTTP 403 Forbidden{suffix}")), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn connect_headers_are_computed_before_those_of_the_upgrade() {
    let (calls, mut order) = tokio::sync::mpsc::unbounded_channel();
    let source = |name| {
        let calls = calls.clone();
        move || ready(calls.send(name).map(|()| Vec::new()).map_err(|error| error.to_string()))
    };
    start(plain().websocket_headers_from(source("HTTP")).headers_from(source("STOMP")), "").await;
    assert_eq!([order.recv().await, order.recv().await], [Some("STOMP"), Some("HTTP")]);
}

#[tokio::test(start_paused = true)]
async fn request_capitalizes_the_names_that_some_servers_compare_exactly() {
    let config = plain().websocket_header("ORIGIN", "o").websocket_header("X-Tenant", "t");
    let config = config.websocket_header("host", "h").websocket_header("sec-websocket-key", "k");
    let (config, mut peer) = Peer::attach(config);
    let _client = config.connect_in_background();
    let mut request = Vec::with_capacity(4096);
    peer.stream().await.read_buf(&mut request).await.unwrap();
    assert_eq!(
        String::from_utf8(request).unwrap(),
        "GET / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: k\r\n\
         Sec-WebSocket-Protocol: v12.stomp, v11.stomp, v10.stomp\r\nOrigin: o\r\nx-tenant: t\r\n\r\n"
    );
}

#[tokio::test(start_paused = true)]
async fn tokens_of_the_request_are_in_no_log_and_not_in_debug() {
    logs::everything();
    let config = Config::new("ws://broker.test/ws?fixed=hush".parse().unwrap())
        .websocket_header("Cookie", "hush");
    assert!(!format!("{config:?}").contains("hush"));
    let (config, mut peer) = Peer::attach(config);
    let client = config.connect_in_background();
    answer_upgrade(&mut peer, &["HTTP/1.1 401 No\r\n\r\n"]).await;
    let _session = accept_websocket(peer.stream().await, None).await.unwrap();
    sleep(secs(1)).await;
    assert!(client.state().is_connected());
    let log = logs::everything();
    assert!(
        ["HTTP 401", "CONNECTED", "tungstenite"].iter().all(|part| log.contains(part)),
        "{log}"
    );
    assert!(!log.contains("hush"), "{log}");
}
