//! The peer is no STOMP broker: the error names its protocol.

use stomp_proto::client::Event;
use stomp_proto::codec::DecodeErrorKind;
use stomp_proto::{CloseReason, ForeignProtocol, ProtocolError};
use stomp_test::V1_2;
use stomp_test::client_end::{ClientEnd, config};

fn http(status_line: &str) -> ForeignProtocol {
    ForeignProtocol::HttpResponse { status_line: status_line.into() }
}

/// What other servers send after a CONNECT, or before it.
fn servers() -> Vec<(&'static [u8], ForeignProtocol, &'static str)> {
    let unavailable = b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n";
    let bad = "peer speaks HTTP, not STOMP: \"HTTP/1.1 400 Bad Request\"";
    let down = "peer speaks HTTP, not STOMP: \"HTTP/1.1 503 Service Unavailable\"";
    let tls = "peer speaks TLS, not STOMP in the clear";
    let no_web_socket = "peer sends WebSocket frames in a stream that is no WebSocket";
    let sock_js = "stream starts with a SockJS frame, not with STOMP";
    let utf_16 = "stream is encoded in UTF-16, and STOMP in UTF-8";
    vec![
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", http("HTTP/1.1 400 Bad Request"), bad),
        (unavailable, http("HTTP/1.1 503 Service Unavailable"), down),
        (b"\0\0\x12\x04\0\0\0\0\0\0\x03", ForeignProtocol::Http2, "peer speaks HTTP/2, not STOMP"),
        (b"\x15\x03\x03\0\x02\x02\x46", ForeignProtocol::Tls, tls),
        (b"SSH-2.0-OpenSSH_9.6\r\n", ForeignProtocol::Ssh, "peer speaks SSH, not STOMP"),
        (b"AMQP\0\0\x09\x01", ForeignProtocol::Amqp, "peer speaks AMQP, not STOMP"),
        (
            b"\0\0\x01\xf0\x01ActiveMQ\0",
            ForeignProtocol::OpenWire,
            "peer speaks OpenWire, not STOMP",
        ),
        (b"\x20\x02\0\x01", ForeignProtocol::Mqtt, "peer speaks MQTT, not STOMP"),
        (b"\x20\x09\0\x84\x06\x22\0\x0a", ForeignProtocol::Mqtt, "peer speaks MQTT, not STOMP"),
        (b"INFO {\"server_id\":\"N\"}\r\n", ForeignProtocol::Nats, "peer speaks NATS, not STOMP"),
        (
            b"-ERR unknown command 'CONNECT'\r\n",
            ForeignProtocol::Redis,
            "peer speaks Redis, not STOMP",
        ),
        (b"220 h ESMTP\r\n", ForeignProtocol::Smtp, "peer speaks SMTP or FTP, not STOMP"),
        (
            b"0{\"sid\":\"x\",\"upgrades\":[]}",
            ForeignProtocol::SocketIo,
            "peer speaks Socket.IO, not STOMP",
        ),
        (b"o\n", ForeignProtocol::SockJs, sock_js),
        (b"oa[\"CONNECTED\\nversion:1.2\\n\\n\\u0000\"]", ForeignProtocol::SockJs, sock_js),
        (b"a[\"CONNECTED\\n\"]", ForeignProtocol::SockJs, sock_js),
        (b"c[3000,\"Go away!\"]", ForeignProtocol::SockJs, sock_js),
        (b"\x88\x02\x03\xea", ForeignProtocol::WebSocket, no_web_socket),
        (b"\x81\x05hello", ForeignProtocol::WebSocket, no_web_socket),
        (b"\xff\xfeC\0O\0", ForeignProtocol::Utf16, utf_16),
        (b"\0C\0O\0N", ForeignProtocol::Utf16, utf_16),
        (
            b"\xef\xbb\xbfCONNECTED\n",
            ForeignProtocol::ByteOrderMark,
            "stream starts with a byte order mark, not with STOMP",
        ),
        (
            b"\xff\xfd\x18\xff\xfd\x20",
            ForeignProtocol::Telnet,
            "stream starts with Telnet options, not with STOMP",
        ),
        // A web server that takes CONNECT for HTTP 0.9.
        (
            b"<!DOCTYPE HTML><html>",
            ForeignProtocol::Xml,
            "stream starts with XML or HTML, not with STOMP",
        ),
        (
            b"{\"type\":\"welcome\"}",
            ForeignProtocol::Json,
            "stream starts with JSON, not with STOMP",
        ),
        (b"\x1f\x8b\x08\0", ForeignProtocol::Gzip, "stream is compressed with gzip"),
    ]
}

#[test]
fn a_foreign_protocol_is_named_with_its_bytes() {
    for (bytes, foreign, words) in servers() {
        let mut app = ClientEnd::new(config());
        let reason = app.ends(bytes);
        let label = bytes.escape_ascii();
        assert_eq!(reason, CloseReason::Protocol(ProtocolError::Foreign(foreign)), "{label}");
        assert_eq!(reason.to_string(), format!("protocol error: {words}"));
        assert_eq!(app.client.rejected_bytes(), bytes, "{label}");
        assert_eq!(app.written(), [""; 0], "nothing is said to it");
    }
}

#[test]
fn a_foreign_protocol_is_recognised_in_any_chunking() {
    for (bytes, foreign, _) in servers() {
        for cut in 1..bytes.len() {
            let (start, rest) = bytes.split_at(cut);
            let mut app = ClientEnd::new(config());
            let mut told = Vec::new();
            for piece in [start, rest] {
                app.feed(piece);
                told.extend(core::iter::from_fn(|| app.event()));
            }
            let [Event::Closed(reason)] = &told[..] else { panic!("{told:?}") };
            let CloseReason::Protocol(ProtocolError::Foreign(named)) = reason else {
                panic!("{}: {reason:?}", start.escape_ascii())
            };
            let label = format!("{} | {}", start.escape_ascii(), rest.escape_ascii());
            assert_eq!(*named, foreign, "{label}");
        }
    }
}

#[test]
fn a_status_line_is_bounded_and_printable() {
    let reason = |bytes: &[u8]| ClientEnd::new(config()).ends(bytes).to_string();
    let long = format!("HTTP/1.1 302 {}\r\n\r\n", "x".repeat(1000));
    assert_eq!(
        reason(long.as_bytes()).len(),
        "protocol error: peer speaks HTTP, not STOMP: \"\"".len() + 128
    );
    let odd = reason(b"HTTP/1.1 200 \x1b[31m\xff\n");
    assert_eq!(
        odd,
        "protocol error: peer speaks HTTP, not STOMP: \"HTTP/1.1 200 \\u{1b}[31m\u{fffd}\""
    );
}

#[test]
fn bytes_that_tell_too_little_are_judged_when_the_stream_ends() {
    for (bytes, words) in [
        ("H", "peer speaks HTTP, not STOMP"),
        ("o", "stream starts with a SockJS frame, not with STOMP"),
    ] {
        let mut app = ClientEnd::new(config());
        assert_eq!(app.hears(bytes), [""; 0]);
        app.client.handle_eof();
        assert_eq!(app.ends("").to_string(), format!("protocol error: {words}"));
        assert_eq!(app.client.stats().bytes_received, 1, "also what was dropped");
    }
}

#[test]
fn a_prefix_of_another_protocol_is_an_unknown_command() {
    for bytes in [
        &b"HELLO"[..],
        b"hello",
        b"ok",
        b"221 bye",
        b"0f1e",
        b"\x10\x10\0\x04MQTT",
        b"\x20CONNECTED\n",
        b"\x82\xa0abcd",
        b"*1\r\n$4\r\nPING\r\n",
        b"connected\n",
        b"\0\0\x13\x04\0",
    ] {
        let mut app = ClientEnd::new(config());
        let CloseReason::Protocol(ProtocolError::Decode(error)) = app.ends(bytes) else {
            panic!("{}", bytes.escape_ascii())
        };
        assert_eq!(error.kind, DecodeErrorKind::UnknownCommand);
        assert_eq!(app.client.rejected_bytes(), bytes);
    }
}

#[test]
fn behind_connected_nothing_is_another_protocol() {
    for (bytes, _, _) in servers() {
        let mut app = ClientEnd::connected(V1_2);
        let told = app.hears(bytes).concat();
        let foreign = ["peer speaks", "peer sends", "stream starts", "stream is"];
        assert!(!foreign.iter().any(|words| told.contains(words)), "{told}");
    }
    assert_eq!(ClientEnd::connected(V1_2).client.rejected_bytes(), b"");
}

/// After CONNECTED the peer is a broker: what it writes wrong is a fault of its own.
#[test]
fn a_session_that_has_begun_is_not_with_another_protocol() {
    for bytes in ["HTTP/1.1 400 Bad Request\r\n\r\n", "AMQP\0\0\u{9}\u{1}"] {
        let mut app = ClientEnd::connected(V1_2);
        let reason = app.ends(bytes);
        let CloseReason::Protocol(ProtocolError::Decode(error)) = &reason else {
            panic!("{reason:?}")
        };
        assert_eq!(error.kind, DecodeErrorKind::UnknownCommand);
    }
}
