//! The HTTP request that opens a WebSocket, and the server's response to it.

use core::future::{pending, ready};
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
        (text, ["cannot GET /ws?t=1\n", ""], Some("cannot GET <redacted>")),
        (text, ["eyJhbGciOiJI has expired\n", ""], Some("<redacted> has expired")),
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
async fn body_without_a_type_is_shown_only_for_status_400_and_if_it_looks_like_text() {
    let spring = r#"Can "Upgrade" only to "WebSocket"."#;
    let long = "€".repeat(1000);
    for (status, headers, body, shown) in [
        (400, "", spring.as_bytes(), Some(spring)),
        (400, "Transfer-Encoding: chunked\r\n", b"2\r\nno\r\n0\r\n", Some("no")),
        (400, "", b"a < b\r\n\xff", Some("a < b")),
        (400, "", long.as_bytes(), long.get(..600)),
        (400, "", b"bad token hush/1", Some("bad token <redacted>")),
        (400, "", b"", None),
        (400, "", b" <html>", None),
        (400, "", b"\x1b[0m", None),
        (400, "", b"caf\xe9", None),
        (400, "Content-Type: application/json\r\n", b"{}", None),
        (400, "Content-Type: é\r\n", b"no", None),
        (200, "", b"no", None),
        (401, "", b"no", None),
    ] {
        let (config, mut peer) = Peer::attach(with_query("ws://a", &[("t", "hush/1")]));
        let head = format!("HTTP/1.1 {status} No\r\n{headers}\r\n");
        let pieces = [head.as_bytes(), body];
        let (result, _) =
            tokio::join!(within_a_second(config.connect()), answer_upgrade(&mut peer, &pieces));
        let error = result.unwrap_err().to_string();
        match shown {
            Some(line) => assert!(error.contains(&format!("Request: {line:?}; ")), "{error}"),
            None => assert!(error.contains("HTTP") && !error.contains('"'), "{error}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn hint_names_the_usual_causes_of_status_200_and_400() {
    for (status, has_hint) in [(200, true), (400, true), (404, false)] {
        let error = error_after(plain(), &format!("HTTP/1.1 {status} No\r\n\r\n")).await;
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
    answer_upgrade(&mut peer, &["HTTP/1.1 401 No\r\n\r\n"]).await;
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

pub(crate) fn with_query(url: &str, parameters: &[(&str, &str)]) -> Config {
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
    assert!(matches!(&error, ConnectError::Credentials(text) if text == "sealed"), "{error}");

    let start = Instant::now();
    let error = config.websocket_query_from(pending).connect().await.unwrap_err();
    assert!(matches!(error, ConnectError::TimedOut), "{error}");
    assert_eq!(start.elapsed(), secs(3));
}

/// Returns the error that `connect` returns after this HTTP response.
pub(crate) async fn error_after(config: Config, response: &str) -> String {
    let (config, mut peer) = Peer::attach(config);
    let pieces = [response];
    let (result, _) = tokio::join!(config.connect(), answer_upgrade(&mut peer, &pieces));
    result.unwrap_err().to_string()
}

pub(crate) fn unauthorized(body: &str) -> String {
    format!("HTTP/1.1 401 No\r\nContent-Type: text/plain\r\n\r\n{body}\n")
}

#[tokio::test(start_paused = true)]
async fn refusal_is_shown_unless_it_repeats_a_parameter_in_any_encoding() {
    for (value, body, shown) in [
        ("k+/ =é", "no such tenant", "no such tenant"),
        ("", "no such tenant", "no such tenant"),
        (" \n", "no such tenant", "no such tenant"),
        ("k+/ =é", "bad k+/ =é", "<redacted>"),
        ("k+/ =é", "bad k%2B%2F%20%3D%C3%A9", "bad <redacted>"),
        ("k+/ =é", "bad k%2b/+%3d%c3%a9", "bad <redacted>"),
        ("k+/ =é", "bad k%252B%252F%2520%253D%25C3%25A9", "bad <redacted>"),
        ("k+/ =é", "bad k / =é", "<redacted>"),
        ("k%41", "bad k%41", "bad <redacted>"),
        ("k1", "bad k1", "bad <redacted>"),
        ("k1", "bad k2", "bad k2"),
        ("k1\nk2", "bad k1\nk2", "bad <redacted>"),
        ("ab/cd/0123456789", r#"{"bad":"ab\/cd\/0123456789"}"#, "<redacted>"),
        ("ab/cd/0123456789", "bad ab/cd/01...", "bad <redacted>"),
    ] {
        let config = with_query("ws://a/ws?t=old", &[("t", value)]);
        let error = error_after(config, &unauthorized(body)).await;
        assert!(
            error.ends_with(&format!("HTTP 401 Unauthorized: {shown:?}")),
            "{value:?}: {error}"
        );
    }
    let fixed = Config::new("ws://a/ws?t=ab%2Fcd%2F0123".parse().unwrap());
    let error = error_after(fixed, &unauthorized("bad ab/cd/0123")).await;
    assert!(error.ends_with(r#"Unauthorized: "bad <redacted>""#), "{error}");
    let link = Config::new("ws://a/ws?back=https%3A%2F%2Fapp.test".parse().unwrap());
    assert!(error_after(link, &unauthorized("see https://id.test")).await.contains("id.test"));
}

#[tokio::test(start_paused = true)]
async fn each_refusal_is_checked_against_the_token_of_its_own_attempt() {
    let count = AtomicU32::new(0);
    let (config, mut peer) = Peer::attach(plain().websocket_query_from(move || {
        ready(Ok(vec![("t".to_owned(), format!("hush/{}", count.fetch_add(1, Ordering::Relaxed)))]))
    }));
    let client = config.connect_in_background();
    for attempt in 0..3 {
        answer_upgrade(&mut peer, &[&unauthorized(&format!("hush/{attempt} has expired"))]).await;
        let error = client.state().last_error.unwrap().to_string();
        assert!(error.ends_with(r#"401 Unauthorized: "<redacted> has expired""#), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn redirect_is_shown_unless_its_path_repeats_a_parameter() {
    for (location, shown) in [
        ("https://app.test/login?t=hush%2F1", "https://app.test/login"),
        ("https://app.test/login/hush%2F1", "<redacted>"),
    ] {
        let config = with_query("ws://a", &[("t", "hush/1")]);
        let config = config.websocket_header("Origin", "https://app.test");
        let response = format!("HTTP/1.1 302 Found\r\nLocation: {location}\r\n\r\n");
        let error = error_after(config, &response).await;
        assert!(error.ends_with(&format!("redirects to {shown:?}")), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn close_reason_is_shown_unless_it_repeats_a_token() {
    for (reason, redacted) in [
        ("expired", None),
        ("hush/1 expired", Some("<redacted> expired")),
        ("eyJhbGciOi", Some("<redacted>")),
        ("bad ab/cd/01...", Some("bad <redacted>")),
        ("bad ab%2Fcd%2F0123", Some("bad <redacted>")),
        ("bad dXNlcjpw", Some("bad <redacted>")),
        ("bad live_key_4711", Some("bad <redacted>")),
        // The request has these words too, but they are not tokens.
        ("access_token expired", None),
        ("JSESSIONID expired", None),
        ("live_key_ is a prefix", None),
        ("production is down", None),
        ("origin https://app.test is not allowed", None),
        ("v12.stomp is required", None),
        ("JSESSIONID and Basic dXNlcjpw fail", Some("JSESSIONID and Basic <redacted> fail")),
    ] {
        let url = "ws://a?access_token=ab%2Fcd%2F0123&tenant=production";
        let config = with_query(url, &[("t", "hush/1")])
            .websocket_header("Cookie", "k=eyJhbGciOi; JSESSIONID=1")
            .websocket_header("Authorization", "Basic dXNlcjpwdw==")
            .websocket_header("X-Key", "live_key_4711")
            .websocket_header("Origin", "https://app.test")
            .websocket_header(PROTOCOL, "v12.stomp");
        let error = error_after_close(config, reason).await;
        let shown = redacted.unwrap_or(reason);
        assert!(error.to_string().ends_with(&format!("closed with 1008 {shown:?}")), "{error}");
        assert_eq!(format!("{error:?}").contains(reason), redacted.is_none());
    }
}

/// Returns the error that `connect` returns if the server answers CONNECT with a Close message.
pub(crate) async fn error_after_close(config: Config, reason: &str) -> ConnectError {
    let (config, mut peer) = Peer::attach(config);
    let (result, ()) = tokio::join!(config.connect(), async {
        let mut socket = accept_async(peer.stream().await).await.unwrap();
        socket.next().await.unwrap().unwrap();
        let close = CloseFrame { code: 1008.into(), reason: reason.into() };
        socket.close(Some(close)).await.unwrap();
    });
    result.unwrap_err()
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

#[tokio::test(start_paused = true)]
async fn errors_do_not_repeat_a_token_that_was_offered_as_a_subprotocol() {
    let offer = "stomp, chat, Bearer, key.hush0123";
    let config = plain().websocket_header(PROTOCOL, offer);
    for (text, is_shown) in
        [(offer, false), ("hush0123", false), ("not-stomp", true), ("no Bearer for chat", true)]
    {
        let selected = versions_after(config.clone(), Some(text)).await.unwrap_err();
        let refused = error_after(config.clone(), &unauthorized(text)).await;
        for error in [selected, refused] {
            assert_eq!(error.contains(text), is_shown, "{error}");
            assert!(!error.contains("hush"), "{error}");
        }
    }
}
