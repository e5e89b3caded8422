//! When the peer is not a STOMP broker, the error names its protocol.

use crate::prelude::*;

/// Each expected error text, with the first bytes that such servers send.
const SERVERS: &[(&str, &[&[u8]])] = &[
    ("peer speaks HTTP, not STOMP: \"HTTP/1.1 400 Bad\"", &[b"HTTP/1.1 400 Bad\r\n\r\n"]),
    ("peer speaks HTTP, not STOMP: \"HTTP/1.1 503 No\"", &[b"HTTP/1.1 503 No\r\nVia: x\r\n\r\n"]),
    ("peer speaks HTTP/2, not STOMP", &[b"\0\0\x12\x04\0\0\0\0\0\0\x03"]),
    ("peer speaks TLS, not STOMP in the clear", &[b"\x15\x03\x03\0\x02\x02\x46"]),
    ("peer speaks SSH, not STOMP", &[b"SSH-2.0-OpenSSH_9.6\r\n"]),
    ("peer speaks AMQP, not STOMP", &[b"AMQP\0\0\x09\x01"]),
    ("peer speaks OpenWire, not STOMP", &[b"\0\0\x01\xf0\x01ActiveMQ\0"]),
    ("peer speaks MQTT, not STOMP", &[b"\x20\x02\0\x01", b"\x20\x09\0\x84\x06\x22\0\x0a"]),
    ("peer speaks NATS, not STOMP", &[b"INFO {\"server_id\":\"N\"}\r\n"]),
    ("peer speaks Redis, not STOMP", &[b"-ERR unknown command 'CONNECT'\r\n"]),
    ("peer speaks SMTP or FTP, not STOMP", &[b"220 h ESMTP\r\n"]),
    ("peer speaks Socket.IO, not STOMP", &[b"0{\"sid\":\"x\",\"upgrades\":[]}"]),
    (
        "stream starts with a SockJS frame, not with STOMP",
        &[b"o\n", b"oa[\"CONNECTED\\n\"]", b"a[\"CONNECTED\\n\"]", b"c[3000,\"Go away!\"]"],
    ),
    (
        "peer sends WebSocket frames over a transport that does not decode them",
        &[b"\x88\x02\x03\xea", b"\x81\x05hello"],
    ),
    ("stream is encoded in UTF-16, and STOMP in UTF-8", &[b"\xff\xfeC\0O\0", b"\0C\0O\0N"]),
    ("stream starts with a byte order mark, not with STOMP", &[b"\xef\xbb\xbfCONNECTED\n"]),
    ("stream starts with Telnet options, not with STOMP", &[b"\xff\xfd\x18\xff\xfd\x20"]),
    // A web server that takes CONNECT for HTTP 0.9.
    ("stream starts with XML or HTML, not with STOMP", &[b"<!DOCTYPE HTML><html>"]),
    ("stream starts with JSON, not with STOMP", &[b"{\"type\":\"welcome\"}"]),
    ("stream is compressed with gzip", &[b"\x1f\x8b\x08\0"]),
];

#[test]
fn a_foreign_protocol_is_named_with_its_bytes() {
    for (text, samples) in SERVERS {
        for &bytes in *samples {
            let mut app = ClientEnd::new(config());
            let reason = app.close_reason(bytes);
            assert_eq!(reason.to_string(), format!("protocol error: {text}"));
            assert_eq!((app.written(), app.client.rejected_bytes()), (vec![], bytes));
            for (start, rest) in (1..bytes.len()).map(|cut| bytes.split_at(cut)) {
                let mut app = ClientEnd::new(config());
                let events = [app.receive(start), app.receive(rest)].concat();
                assert_eq!(events, [format!("CLOSED {reason:?}")], "{}", start.escape_ascii());
            }
        }
    }
}

#[test]
fn a_status_line_is_bounded_and_printable() {
    let reason = |bytes: &[u8]| ClientEnd::new(config()).close_reason(bytes).to_string();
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
fn ambiguous_prefix_is_classified_at_eof() {
    for (bytes, text) in [
        ("H", "peer speaks HTTP, not STOMP"),
        ("o", "stream starts with a SockJS frame, not with STOMP"),
    ] {
        let mut app = ClientEnd::new(config());
        assert_eq!(app.receive(bytes), [""; 0]);
        app.client.handle_eof();
        assert_eq!(app.close_reason("").to_string(), format!("protocol error: {text}"));
        assert_eq!(app.client.stats().bytes_received, 1, "discarded bytes count too");
    }
}

#[test]
fn near_miss_of_another_protocol_is_an_unknown_command() {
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
        assert_eq!(app.decode_error(bytes), DecodeErrorKind::UnknownCommand);
        assert_eq!(app.client.rejected_bytes(), bytes);
    }
}

#[test]
fn protocol_detection_stops_after_connected() {
    for bytes in SERVERS.iter().flat_map(|(_, samples)| *samples) {
        assert_eq!(ClientEnd::connected(V1_2).decode_error(bytes), DecodeErrorKind::UnknownCommand);
    }
    assert_eq!(ClientEnd::connected(V1_2).client.rejected_bytes(), b"");
}
