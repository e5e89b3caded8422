//! The HTTP request that opens a WebSocket, and the server's response to it.

use core::assert_matches;
use core::error::Error;
use core::future::{pending, ready};
use core::iter::successors;
use core::sync::atomic::{AtomicU32, Ordering};

use futures_util::StreamExt;
use stomp_tokio::{Config, ConnectError};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{Instant, sleep, timeout};
use tokio_tungstenite::accept_async;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;

use crate::logs;
use crate::peer::{Peer, header, secs, within_a_second};
use crate::transports::accept_websocket;
use crate::websocket::{plain, start, with_heart_beats};

const PROTOCOL: &str = "Sec-WebSocket-Protocol";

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
async fn answer_upgrade(peer: &mut Peer, pieces: &[impl AsRef<[u8]>]) -> DuplexStream {
    let mut stream = peer.stream().await;
    assert_ne!(stream.read(&mut [0; 4096]).await.unwrap(), 0);
    for piece in pieces {
        // The client closes the connection as soon as it has read enough.
        let _ = stream.write_all(piece.as_ref()).await;
        sleep(secs(1) / 100).await;
    }
    stream
}

#[tokio::test(start_paused = true)]
async fn every_line_of_a_list_header_counts() {
    const VALID: &str = "Upgrade: websocket\r\nConnection: Upgrade";
    const EXTENSIONS: &str = "Sec-WebSocket-Extensions:";
    for (headers, is_valid) in [
        (format!("Connection: keep-alive\r\n{VALID}"), true),
        (format!("{VALID}\r\nConnection: keep-alive"), true),
        (format!("Upgrade: TLS/1.3\r\n{VALID}"), true),
        (format!("{VALID}\r\n{EXTENSIONS}"), true),
        (format!("{VALID}\r\n{EXTENSIONS}\r\n{EXTENSIONS} permessage-deflate"), false),
        ("Upgrade: websocket\r\nConnection: a\r\nConnection: b, upgrade".to_owned(), true),
        ("Upgrade: websocket\r\nConnection: a\r\nConnection: b".to_owned(), false),
    ] {
        let (config, mut peer) = Peer::attach(plain());
        let _client = config.connect_in_background();
        let mut stream = peer.stream().await;
        let mut buffer = [0; 4096];
        let len = stream.read(&mut buffer).await.unwrap();
        let request = String::from_utf8_lossy(&buffer[..len]);
        let key = header(&request, "Sec-WebSocket-Key").unwrap().trim();
        let accept = derive_accept_key(key.as_bytes());
        let response =
            format!("HTTP/1.1 101 OK\r\n{headers}\r\nSec-WebSocket-Accept: {accept}\r\n\r\n");
        stream.write_all(response.as_bytes()).await.unwrap();
        let sends_connect = stream.read(&mut buffer).await.unwrap() > 0;
        assert_eq!(sends_connect, is_valid, "{headers}");
    }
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
async fn server_text_of_a_refusal_is_its_first_line_or_its_target() {
    let long = "hush".repeat(1000);
    for (status, headers, body, text) in [
        (403, "Content-Type: text/plain\r\n", ["bad ", "hush\r\nmore"], Some("bad hush")),
        (400, "", ["hush stays ", "open"], Some("hush stays open")),
        (403, "", [&long, ""], long.get(..1024)),
        (403, "Content-Length: 4\r\n", ["hu", "sh!"], Some("hush")),
        (403, "Transfer-Encoding: chunked\r\n", ["4\r\n", "hush\r\n0\r\n"], Some("hush")),
        (403, "Transfer-Encoding: chunked\r\n", ["4;a", "=b\r\nhush"], Some("hush")),
        (403, "Transfer-Encoding: chunked\r\n", ["no size\r\n", "hush\r\n"], None),
        (403, "Location: /hush\r\n", ["", ""], None),
        (302, "Location: /login?t=hush\r\n", ["moved\n", ""], Some("/login?t=hush")),
    ] {
        let (config, mut peer) = Peer::attach(plain());
        let head = format!("HTTP/1.1 {status} hush\r\n{headers}\r\n");
        let pieces = [&head, body[0], body[1]];
        let (result, _) =
            tokio::join!(within_a_second(config.connect()), answer_upgrade(&mut peer, &pieces));
        let error = result.unwrap_err();
        assert_eq!(error.server_text(), text, "{head}");
        assert_eq!(error.to_string().contains("`server_text`"), text.is_some(), "{error}");
        assert_hides_the_token(&error, &format!("HTTP {status}"));
    }
}

#[tokio::test(start_paused = true)]
async fn server_text_has_an_unknown_subprotocol() {
    let (config, mut peer) = Peer::attach(plain().websocket_header(PROTOCOL, "stomp, hush"));
    let serve = async { accept_websocket(peer.stream().await, Some("stomp, hush")).await };
    let error = tokio::join!(config.connect(), serve).0.unwrap_err();
    assert_eq!(error.server_text(), Some("stomp, hush"));
    assert_hides_the_token(&error, "subprotocol");
}

#[tokio::test(start_paused = true)]
async fn server_text_has_the_reason_of_a_close_before_and_after_connected() {
    let close = || Some(CloseFrame { code: 1008.into(), reason: "hush expired".into() });
    let (config, mut peer) = Peer::attach(plain());
    let (result, ()) = tokio::join!(config.connect(), async {
        let mut socket = accept_async(peer.stream().await).await.unwrap();
        socket.next().await.unwrap().unwrap();
        socket.close(close()).await.unwrap();
    });
    let error = result.unwrap_err();
    assert_eq!(error.server_text(), Some("hush expired"));
    assert_hides_the_token(&error, "closed with 1008");

    let (client, mut socket) = start(plain(), "").await;
    socket.close(close()).await.unwrap();
    let state = client.watch().wait_for(|state| !state.is_connected()).await.unwrap().clone();
    let failure = state.last_error.unwrap();
    assert_eq!(failure.server_text(), Some("hush expired"));
    assert_hides_the_token(&failure, "closed with 1008");
}

/// Asserts that an error names its cause, and that no way of printing it shows the token `hush`.
fn assert_hides_the_token(error: &dyn Error, cause: &str) {
    assert!(error.to_string().contains(cause), "{error}");
    for error in successors(Some(error), |&error| error.source()) {
        assert!(!format!("{error} {error:?}").contains("hush"), "{error:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn hint_names_the_usual_causes_of_status_200_and_400() {
    for (status, has_hint) in [(200, true), (400, true), (404, false)] {
        let (config, mut peer) = Peer::attach(plain());
        let pieces = [format!("HTTP/1.1 {status} No\r\n\r\n")];
        let (result, _) = tokio::join!(config.connect(), answer_upgrade(&mut peer, &pieces));
        let error = result.unwrap_err().to_string();
        for cause in ["wss://", "proxy drops the Upgrade header", "SockJS"] {
            assert_eq!(error.contains(cause), has_hint, "{error}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn connect_headers_are_computed_before_those_of_the_upgrade() {
    let (calls, mut order) = tokio::sync::mpsc::unbounded_channel();
    let source = |name| {
        let calls = calls.clone();
        move || ready(calls.send(name).map(|()| Vec::new()).map_err(|error| error.to_string()))
    };
    let config = plain().websocket_query_from(source("query"));
    start(config.websocket_headers_from(source("HTTP")).headers_from(source("STOMP")), "").await;
    for name in ["STOMP", "HTTP", "query"] {
        assert_eq!(order.try_recv(), Ok(name));
    }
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
    let config = with_query("ws://broker.test/ws?fixed=hush", &[("token", "hush")])
        .websocket_header("Cookie", "hush")
        .websocket_header(PROTOCOL, "v12.stomp, hush");
    assert!(!format!("{config:?}").contains("hush"));
    let (config, mut peer) = Peer::attach(config);
    let client = config.connect_in_background();
    answer_upgrade(&mut peer, &["HTTP/1.1 401 No\r\n\r\nbad hush\n"]).await;
    assert_eq!(client.state().last_error.unwrap().server_text(), Some("bad hush"));
    let _session = accept_websocket(peer.stream().await, Some("hush")).await.unwrap();
    sleep(secs(1)).await;
    assert!(client.state().is_connected());
    let log = logs::everything();
    assert!(
        ["HTTP 401", "CONNECTED", "tungstenite"].iter().all(|part| log.contains(part)),
        "{log}"
    );
    assert!(!log.contains("hush"), "{log}");
}

fn with_query(url: &str, parameters: &[(&str, &str)]) -> Config {
    let parameters: Vec<_> =
        parameters.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    Config::new(url.parse().unwrap()).websocket_query_from(move || ready(Ok(parameters.clone())))
}

#[tokio::test(start_paused = true)]
async fn parameters_are_encoded_and_replace_only_those_of_their_name() {
    for (target, parameters, sent) in [
        ("", &[("t", "1")][..], "/?t=1"),
        ("/ws?", &[("t", "1")], "/ws?t=1"),
        ("/ws?t=0&&a&", &[], "/ws?t=0&&a&"),
        ("/ws?t=0&a=1&t&%74=0&t=", &[("t", "1")], "/ws?a=1&t=1"),
        ("/ws?T=0&tt=0&a=t=0&%FF=0", &[("t", "1")], "/ws?T=0&tt=0&a=t=0&%FF=0&t=1"),
        ("/ws?a=%2f+%7E/?&&b&a=%", &[("t", "1")], "/ws?a=%2f+%7E/?&&b&a=%&t=1"),
        ("/ws?t=0", &[("t", "1"), ("u", ""), ("t", "2")], "/ws?t=1&u=&t=2"),
        ("/ws?a+b=0&a%20b=0&a%2Bb=0", &[("a b", "1")], "/ws?a%2Bb=0&a%20b=1"),
        ("/ws?a+b=0&a%20b=0&a%2Bb=0", &[("a+b", "1")], "/ws?a%20b=0&a%2Bb=1"),
        ("/ws", &[("=&", "a +%41#/é\r\n-._~")], "/ws?%3D%26=a%20%2B%2541%23%2F%C3%A9%0D%0A-._~"),
    ] {
        let (config, mut peer) = Peer::attach(with_query(&format!("ws://a{target}"), parameters));
        let _client = config.connect_in_background();
        let (_, request, _) = accept_websocket(peer.stream().await, None).await.unwrap();
        assert_eq!(request.uri().to_string(), sent);
    }
}

#[tokio::test(start_paused = true)]
async fn query_is_computed_for_each_attempt_at_a_websocket_address() {
    let count = AtomicU32::new(0);
    let config = Config::new("ws://a/first?t=old".parse().unwrap())
        .or("stomp://b".parse().unwrap())
        .or("ws://c/second?x=y".parse().unwrap())
        .websocket_query_from(move || {
            ready(Ok(vec![("t".to_owned(), count.fetch_add(1, Ordering::Relaxed).to_string())]))
        });
    let (config, mut peer) = Peer::attach(config);
    let _client = config.connect_in_background();
    for target in [Some("/first?t=0"), None, Some("/second?x=y&t=1"), Some("/first?t=2")] {
        if let Some(target) = target {
            let (_, request, _) = accept_websocket(peer.stream().await, None).await.unwrap();
            assert_eq!(request.uri(), target);
        } else {
            assert!(peer.accept().await.connect.starts_with("CONNECT"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn query_function_that_fails_or_hangs_fails_the_attempt_before_it_connects() {
    // Without a peer, an attempt to connect would return an I/O error.
    let (config, _) = Peer::attach(plain().connect_timeout(secs(3)));
    let fails = config.clone().websocket_query_from(|| ready(Err("sealed".to_owned())));
    let error = fails.connect().await.unwrap_err();
    assert_matches!(&error, ConnectError::Credentials(text) if text == "sealed");

    let start = Instant::now();
    let error = config.websocket_query_from(pending).connect().await.unwrap_err();
    assert_matches!(error, ConnectError::TimedOut);
    assert_eq!(start.elapsed(), secs(3));
}

/// Returns the versions that CONNECT offers after the server has selected `subprotocol`, or the error.
async fn versions_after(config: Config, subprotocol: Option<&str>) -> Result<String, String> {
    let (config, mut peer) = Peer::attach(config);
    let serve = async { accept_websocket(peer.stream().await, subprotocol).await };
    let (client, served) = tokio::join!(within_a_second(config.connect()), serve);
    client.map_err(|error| error.to_string())?;
    Ok(header(&served.unwrap().2, "accept-version").unwrap().to_owned())
}

#[tokio::test(start_paused = true)]
async fn server_may_select_a_subprotocol_that_the_application_offered() {
    let all = Some("1.0,1.1,1.2");
    for (offer, selected, versions) in [
        ("feed", Some("feed"), all),
        ("v11.stomp,feed ,\tauth", Some("feed"), all),
        ("v11.stomp,feed ,\tauth", Some("auth"), all),
        ("v11.stomp, feed", Some("v11.stomp"), Some("1.1")),
        // These need no offer.
        ("feed", None, all),
        ("feed", Some("stomp"), all),
        ("feed", Some("v11.stomp"), Some("1.1")),
        ("feed", Some("mqtt"), None),
        ("feed", Some("Feed"), None),
        ("feed", Some("fee"), None),
        ("feed, auth", Some("feed, auth"), None),
    ] {
        for name in [PROTOCOL, "sec-websocket-protocol"] {
            let fresh = move || ready(Ok(vec![(name.to_owned(), offer.to_owned())]));
            for config in
                [plain().websocket_header(name, offer), plain().websocket_headers_from(fresh)]
            {
                let result = versions_after(config, selected).await;
                assert_eq!(result.as_deref().ok(), versions, "{offer}: {selected:?}: {result:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_last_offer_of_subprotocols_counts() {
    let fixed = plain().websocket_header(PROTOCOL, "old").websocket_header("X-Other", "other");
    let fresh = || ready(Ok(vec![(PROTOCOL.to_uppercase(), "new".to_owned())]));
    for config in
        [fixed.clone().websocket_header(PROTOCOL, "new"), fixed.websocket_headers_from(fresh)]
    {
        for (selected, is_accepted) in [("new", true), ("old", false), ("other", false)] {
            let result = versions_after(config.clone(), Some(selected)).await;
            assert_eq!(result.is_ok(), is_accepted, "{selected}");
        }
    }
}
