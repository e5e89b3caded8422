//! When a client speaks another protocol, the error names it. An ERROR frame is sent only where that is
//! harmless.

use stomp_proto::ForeignProtocol::*;

use crate::prelude::*;

/// The first bytes that clients of other protocols send.
const CLIENTS: &[(&[u8], ForeignProtocol)] = &[
    (b"GET /stomp HTTP/1.1\r\nHost: h\r\n\r\n", Http),
    (b"POST /login?token=secret HTTP/1.1\r\n", Http),
    (b"CONNECT h:61613 HTTP/1.1\r\nHost: h\r\n\r\n", Http),
    (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", Http2),
    (b"\x16\x03\x01\x00\xc0\x01\x00\x00", Tls),
    (b"SSH-2.0-OpenSSH_9.6\r\n", Ssh),
    (b"AMQP\x00\x00\x09\x01", Amqp),
    (b"AMQP\x00\x01\x00\x00", Amqp),
    (b"AMQP\x03\x01\x00\x00", Amqp),
    (b"\0\0\x01\xf0\x01ActiveMQ\0\0\0\x0c", OpenWire),
    (b"ARTEMIS\0\0\0\x35", ArtemisCore),
    (b"HORNETQ\0\0\0\x35", ArtemisCore),
    (b"\x10\x69\0\x04MQTT\x04\xc2\0\x0a", Mqtt),
    (b"\x10\x8e\x01\0\x04MQTT\x05\x02\0\x3c", Mqtt),
    (b"\x10\x12\0\x06MQIsdp\x03\x02\0\x3c", Mqtt),
    (b"\0\0\0\x2b\0\x12\0\x03\0\0\0\x01", Kafka),
    (b"\0\0\0\x1d\0\x03\0\x09\0\0\0\x01", Kafka),
    (b"\0\0\0\x0c\0\x11\0\x01\0\0\0\x01", RabbitMqStream),
    (b"CONNECT {\"verbose\":false}\r\nPING\r\n", Nats),
    (b"*1\r\n$4\r\nPING\r\n", Redis),
    (b"*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n", Redis),
    (b"EHLO h\r\n", Smtp),
    (b"HELO h\r\n", Smtp),
    (b"\x05\x01\x00", Socks),
    (b"\x04\x01\xf0\xad\x7f\0\0\x01\0", Socks),
    (b"\x82\xa0abcd", WebSocket),
    (b"\x81\xfe\x01\0abcd", WebSocket),
    (b"\x89\x80abcd", WebSocket),
    (b"\x1f\x8b\x08\0", Gzip),
    (b"PROXY TCP4 192.0.2.1 192.0.2.2 56324 61613\r\nCONNECT\n", ProxyProtocol),
    (b"PROXY UNKNOWN\r\n", ProxyProtocol),
    (b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c", ProxyProtocol),
    (b"[\"CONNECT\\naccept-version:1.2\\n\\n\\u0000\"]", SockJs),
    (b"\xff\xfeC\0O\0N\0", Utf16),
    (b"\xfe\xff\0C\0O\0N", Utf16),
    (b"C\0O\0N\0N\0", Utf16),
    (b"\0C\0O\0N\0N", Utf16),
    (b"\xef\xbb\xbfCONNECT\n", ByteOrderMark),
    (b"\xff\xf4\xff\xfd\x06", Telnet),
    (b"\xff\xfd\x18\xff\xfd\x20", Telnet),
    (b"\xff\xfe\x01", Telnet),
    (b"<stream:stream to='h'>", Xml),
    (b"<policy-file-request/>\0", Xml),
    (b"{\"type\":\"connection_init\"}", Json),
    (b"[{\"channel\":\"/meta/handshake\"}]", Json),
];

/// Feeds `pieces` one by one, and returns the protocol error that closes the session.
fn protocol_error(broker: &mut ServerEnd, pieces: &[&[u8]]) -> ProtocolError {
    for piece in pieces {
        broker.feed(piece);
        if let Some(Event::Closed { reason, .. }) = broker.server.poll_event(broker.now) {
            let CloseReason::Protocol(error) = reason else { panic!("{reason:?}") };
            return error;
        }
    }
    panic!("the session did not close: {pieces:?}");
}

/// requirement F-030
#[test]
fn other_protocols_are_named_and_get_an_error_only_if_harmless() {
    for (bytes, foreign) in CLIENTS {
        let mut broker = ServerEnd::default();
        let error = protocol_error(&mut broker, &[bytes]);
        assert_eq!(error, ProtocolError::Foreign(foreign.clone()), "{}", bytes.escape_ascii());
        let written = broker.written().concat();
        if matches!(foreign, ProxyProtocol | SockJs | Utf16 | ByteOrderMark | Telnet | Xml | Json) {
            let answer = format!("ERROR\nmessage:{}", foreign.to_string().replace(':', " "));
            assert!(written.starts_with(&answer), "{written}");
        } else {
            assert_eq!(written, "", "{foreign:?}");
        }
        assert!(broker.has_closed_write());
        for (start, rest) in (1..bytes.len()).map(|cut| bytes.split_at(cut)) {
            assert_eq!(protocol_error(&mut ServerEnd::default(), &[start, rest]), error);
        }
    }
}

/// Each stream starts as one protocol and continues as another, or as STOMP.
#[test]
fn the_same_bytes_get_the_same_answer_in_reads_of_any_size() {
    let answer = |bytes: &[u8], len| {
        let mut broker = ServerEnd::default();
        let mut events = Vec::new();
        for read in bytes.chunks(len) {
            events.extend(broker.receive(read));
        }
        events.extend(broker.receive_eof());
        (events, broker.written())
    };
    let mut rng = Rng::with_seed(1);
    for (start, _) in CLIENTS {
        for cut in 1..=start.len() {
            let other = CLIENTS[rng.usize(..CLIENTS.len())].0;
            for rest in [b"", &b"CONNECT\n\n\0"[..], other] {
                let bytes = [&start[..cut], rest].concat();
                let whole = answer(&bytes, bytes.len());
                for len in [1, 2, cut] {
                    assert_eq!(answer(&bytes, len), whole, "{} by {len}", bytes.escape_ascii());
                }
            }
        }
    }
    let (_, written) = answer(b"\0CONNECT\n\n\0", 1);
    assert!(written[0].starts_with("ERROR\nmessage:unknown command"), "{written:?}");
}

#[test]
fn ambiguous_prefix_is_classified_at_the_connect_timeout() {
    let mut broker = ServerEnd::default();
    assert_eq!((broker.receive("P"), broker.deadline()), (vec![], Some(10_000)));
    assert_eq!(broker.events_at(10_000), ["CLOSED Protocol(Foreign(Http)) []"]);
}

#[test]
fn near_match_of_another_protocol_is_an_unknown_command() {
    for bytes in [
        &b"PING\r\n"[..],
        b"GETS",
        b"HELP\r\n",
        b"hello\r\n",
        b"HTTPS",
        b"0f1e2d3c",
        b"CONNECT \naccept-version:1.2\n\n\0",
        b"CONNECT h:61613\n",
        b"connect\n",
        b"SSL",
        b"AMQ ",
        b"\x10\x10abc",
        b"\x10\xff\xff\xff\xff\0\x04MQTT",
        b"\x10\xff\xff\xff\xff\x7f\0\x04MQTT",
        b"\x20\x02\0\0",
        b"\x82\x05hello",
        b"\x16\x16",
        b"\0\0\0\x01\x02ActiveMQ",
        b"\0\x01\0\x01",
        b"\xef\xbb\xbe",
        b"oh",
        b"220 h ESMTP\r\n",
        b" CONNECT\n",
    ] {
        let mut broker = ServerEnd::default();
        let error = protocol_error(&mut broker, &[bytes]);
        let label = bytes.escape_ascii();
        let ProtocolError::Decode(error) = error else { panic!("{label}: {error}") };
        assert_eq!(error.kind, DecodeErrorKind::UnknownCommand, "{label}");
        assert!(broker.written().concat().starts_with("ERROR\nmessage:unknown command"), "{label}");
        assert_eq!(broker.server.rejected_bytes(), bytes, "{label}");
    }
}

/// After CONNECT, the client is known to speak STOMP.
#[test]
fn protocol_detection_stops_after_connect() {
    for (bytes, foreign) in CLIENTS {
        let mut broker = ServerEnd::connected(V1_2);
        let events = broker.receive(bytes).concat();
        assert!(!events.contains("Foreign"), "{foreign:?}: {events}");
    }
}

#[test]
fn rejected_bytes_are_available_but_never_displayed() {
    let request = b"GET /stomp?access_token=secret HTTP/1.1\r\nAuthorization: secret\r\n\r\n";
    let mut broker = ServerEnd::default();
    let error = protocol_error(&mut broker, &[request]);
    assert_eq!(broker.server.rejected_bytes(), request);
    let shown = format!("{error} {error:?} {:?}", broker.server);
    assert!(!shown.contains("secret"), "{shown}");

    let mut broker = ServerEnd::default();
    protocol_error(&mut broker, &[&b"x".repeat(1000)]);
    assert_eq!(broker.server.rejected_bytes(), b"x".repeat(128), "at most 128 bytes are kept");

    let mut broker = ServerEnd::connected(V1_2);
    broker.receive("SEND\ndestination:/q\ncontent-length:1\n\nx\0rest of a body\0");
    assert_eq!(broker.server.rejected_bytes(), b"rest of a body\0");

    for connect in ["CONNECT\npasscode:secret\nx\n\n\0", "CONNECT\npasscode:sec\0"] {
        let mut broker = ServerEnd::default();
        assert_eq!(broker.receive(connect).len(), 1);
        assert_eq!(broker.server.rejected_bytes(), b"", "half a frame may hold a passcode");
    }
    assert_eq!(ServerEnd::connected(V1_2).server.rejected_bytes(), b"");
}

/// requirement F-030
#[test]
fn foreign_protocol_is_detected_early_and_gets_no_reply() {
    let http = ["GET ", "POST /x", "PUT ", "HEAD ", "OPTIONS *", "PATCH ", "DELETE ", "TRACE "];
    for (bytes, foreign) in
        http.map(|start| (start, "Http")).into_iter().chain([("\x16\x03", "Tls")])
    {
        let mut broker = ServerEnd::default();
        assert_eq!(broker.receive(bytes), [format!("CLOSED Protocol(Foreign({foreign})) []")]);
        assert_eq!((broker.written(), broker.has_closed_write()), (vec![], true));
    }
}

#[test]
fn stream_that_ends_after_one_byte_is_truncated_not_foreign() {
    let mut broker = ServerEnd::default();
    broker.feed("D");
    broker.server.handle_eof();
    let truncated = "DecodeError { kind: Truncated, offset: 1, position: CommandLine { byte: 2 } }";
    assert_eq!(broker.events(), [format!("CLOSED Protocol(Decode({truncated})) []")]);
    assert_eq!(broker.written(), [broker.expected_error("malformed frame")]);
}
