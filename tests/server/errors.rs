//! Every error that a server can produce: the event, and the bytes that the client gets.

use stomp_proto::codec::{EncodeError, Limits};
use stomp_proto::server::{ConnectResponse, Delivery, Dialect, ErrorResponse, Responder};
use stomp_proto::{
    Command, HeartBeat, LimitExceeded, LimitKind, RequestError, ServerConfig, UsageError,
    VersionSet,
};
use stomp_test::server_end::{ServerEnd, limited, refused, speaking};
use stomp_test::{NOTHING, V1_0, V1_1, V1_2, explained};

/// What a client did wrong: a session, what it hears, and the ERROR that it writes, which ends it.
///
/// The text of the error, which is what a log says, is the body of the ERROR.
fn answered(mut broker: ServerEnd, bytes: impl AsRef<[u8]>, event: &str, expected: &str) {
    let bytes = bytes.as_ref();
    broker.feed(bytes);
    let shown = bytes.escape_ascii();
    assert_eq!(broker.events(), [format!("CLOSED Protocol({event}) []")], "{shown}");
    assert_eq!(broker.written(), [expected], "{shown}");
}

/// An ERROR without a receipt.
fn plain(message: &str, body: &str) -> String {
    explained("", message, body)
}

/// An ERROR about a frame with the receipt `r`.
fn with_receipt(message: &str, body: &str) -> String {
    explained("receipt-id:r\n", message, body)
}

/// requirements F-009 to F-016, F-027, B-002, B-007, B-009, B-011, ER-011
#[test]
#[expect(clippy::too_many_lines, reason = "a table with a row for each kind")]
fn decode() {
    const MALFORMED: &str = "malformed frame";
    let connected = "CONNECT\naccept-version:1.2\nhost:h\n\n\0".len();
    for (bytes, kind, at, message, body) in [
        (
            &b"SENDX\n"[..],
            "UnknownCommand",
            4,
            "unknown command",
            "unknown command at byte 5 of its line",
        ),
        (
            b"send\n",
            "UnknownCommand",
            0,
            "unknown command",
            "unknown command at byte 1 of its line",
        ),
        (b"\rX", "UnknownCommand", 1, "unknown command", "unknown command at byte 2 of its line"),
        (b"SEND\nfoo\n", "MissingColon", 8, MALFORMED, "header line 1 has no colon"),
        (
            b"SEND\na:b\n:x\n",
            "EmptyName",
            9,
            MALFORMED,
            "header line 2 has no name before its colon",
        ),
        (
            b"SEND\na:\\t\n",
            "InvalidEscape",
            7,
            MALFORMED,
            "header line 1 has an undefined escape at byte 3",
        ),
        (
            b"SEND\ndestination:a\\\n",
            "InvalidEscape",
            18,
            MALFORMED,
            "header line 1 (destination) has an undefined escape at byte 14",
        ),
        (
            b"SEND\r\na:b\r\nid:x\xff\n",
            "NotUtf8",
            15,
            MALFORMED,
            "header line 2 (id) is not UTF-8 at byte 5",
        ),
        (
            b"SEND\na:b\rc\n",
            "StrayCarriageReturn",
            8,
            MALFORMED,
            "header line 1 has a carriage return at byte 4 that ends no line",
        ),
        (
            b"SEND\na:b\0",
            "NulInHead",
            8,
            MALFORMED,
            "header line 1 has a NUL at byte 4, before the end of the head",
        ),
        (
            b"DISCONNECT\nhost:h\n\0",
            "NulInHead",
            18,
            MALFORMED,
            "header line 2 has a NUL at byte 1, before the end of the head",
        ),
        (
            b"SEND\ncontent-length:+3\n",
            "InvalidContentLength",
            20,
            MALFORMED,
            "header line 1 (content-length) is not a plain decimal number",
        ),
        (
            b"SEND\ncontent-length:3\ncontent-length:1\n",
            "ConflictingContentLength",
            37,
            MALFORMED,
            "header line 2 (content-length) is not the same number as one before it",
        ),
        (
            b"SEND\ncontent-length:1\n\nxy\0",
            "MissingNul",
            24,
            MALFORMED,
            "no NUL behind the 1 bytes of body that content-length counts",
        ),
        (
            b"BEGIN\ntransaction:t\n\nx\0",
            "UnexpectedBody",
            21,
            MALFORMED,
            "body on a frame that must not have one",
        ),
    ] {
        let offset = connected + at;
        let body = format!("{body} (stream offset {offset})");
        let mut broker = ServerEnd::connected(V1_2);
        broker.feed(bytes);
        let shown = bytes.escape_ascii();
        let told = broker.events();
        let closed =
            format!("CLOSED Protocol(Decode(DecodeError {{ kind: {kind}, offset: {offset},");
        assert!(told.len() == 1 && told[0].starts_with(&closed), "{shown}: {told:?}");
        assert_eq!(broker.written(), [plain(message, &body)], "{shown}");
        assert_eq!(broker.wrong, body, "a log says the same");
    }
}

/// requirements F-026, L-001, L-002
#[test]
fn decode_names_the_bound_that_was_exceeded() {
    for (set, bytes, message, body) in [
        (
            (|limits: &mut Limits| limits.max_headers = 2) as fn(&mut Limits),
            "SEND\na:1\na:2\na:3\n",
            "head too large",
            "more than 2 header lines (stream offset 49)",
        ),
        (
            |limits| limits.max_head_len = 30,
            "SEND\na:1\ndestination:/queue/xyz\n",
            "head too large",
            "head exceeds 30 bytes in header line 2 (destination) (stream offset 66)",
        ),
        (
            |limits| limits.max_body_len = 3,
            "SEND\ncontent-length:4\n\n",
            "body too large",
            "body exceeds 3 bytes by header line 1 (content-length) (stream offset 56)",
        ),
        (
            |limits| limits.max_body_len = 3,
            "SEND\n\nabcd",
            "body too large",
            "body exceeds 3 bytes (stream offset 45)",
        ),
    ] {
        let mut broker = ServerEnd::connected_with(limited(set), V1_2);
        broker.feed(bytes);
        broker.events();
        assert_eq!(broker.written(), [plain(message, body)], "{bytes:?}");
        assert_eq!(broker.wrong, body, "a log says the same");
    }
    for (bytes, message, body) in [
        (
            "\n".repeat(65),
            "malformed frame",
            "more than 64 line ends before the handshake (stream offset 64)",
        ),
        (
            format!("CONNECT\npasscode:{}", "x".repeat(16 << 10)),
            "head too large",
            "head exceeds 16384 bytes in header line 1 (passcode) (stream offset 16384)",
        ),
        (
            format!("CONNECT\n\n{}", "x".repeat((16 << 10) + 1)),
            "body too large",
            "body exceeds 16384 bytes (stream offset 16393)",
        ),
    ] {
        let mut broker = ServerEnd::new(ServerConfig::default());
        broker.feed(bytes);
        broker.events();
        assert_eq!(broker.written(), [plain(message, body)]);
        assert_eq!(broker.wrong, body, "a log says the same");
    }
}

/// requirement F-026
#[test]
fn decode_says_where_the_stream_ended() {
    for (bytes, body) in [
        ("SE", "before byte 3 of its command line (stream offset 38)"),
        ("SEND\n", "before byte 1 of its header line 1 (stream offset 41)"),
        (
            "SEND\ndestination:/q",
            "before byte 15 of its header line 1 (destination) (stream offset 55)",
        ),
        ("SEND\n\nab", "before byte 3 of its body (stream offset 44)"),
        // It was cut off: nothing says that the client should not send it again.
        ("SEND\nreceipt:r\n\nab", "before byte 3 of its body (stream offset 54)"),
    ] {
        let mut broker = ServerEnd::connected(V1_2);
        broker.feed(bytes);
        broker.server.handle_eof();
        broker.events();
        let body = format!("stream ended inside a frame, {body}");
        assert_eq!(broker.written(), [plain("malformed frame", &body)], "{bytes:?}");
        assert_eq!(broker.wrong, body, "a log says the same");
    }
}

/// As clients sent them: a line without a colon, and an escape that there is not.
#[test]
fn a_malformed_frame_is_answered_with_the_receipt_that_it_asked_for() {
    for (bytes, body) in [
        (
            "UNSUBSCRIBE\nid:a\nreceipt:r\ncb:function () {\n    leave();\n}\n\n\0",
            "header line 4 has no colon (stream offset 92)",
        ),
        (
            "SUBSCRIBE\nid:1\ndestination:/topic/a\\.b\nreceipt:r\n\n\0",
            "header line 2 (destination) has an undefined escape at byte 21 (stream offset 71)",
        ),
        (
            "SEND\nreceipt:r\ncontent-length:1\n\nxy\0",
            "no NUL behind the 1 bytes of body that content-length counts (stream offset 70)",
        ),
        (
            "BEGIN\ntransaction:t\nreceipt:r\n\nx\0",
            "body on a frame that must not have one (stream offset 67)",
        ),
    ] {
        let mut broker = ServerEnd::connected(V1_2);
        broker.feed(bytes);
        broker.events();
        assert_eq!(broker.written(), [with_receipt("malformed frame", body)], "{bytes:?}");
    }
}

#[test]
fn foreign() {
    for (bytes, kind) in [("GET / HTTP/1.1\r\n", "Http"), ("\u{16}\u{3}", "Tls")] {
        let mut broker = ServerEnd::new(ServerConfig::default());
        broker.feed(bytes);
        assert_eq!(broker.events(), [format!("CLOSED Protocol(Foreign({kind})) []")]);
        assert_eq!(broker.written(), NOTHING);
    }
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("GET / HTTP/1.1\r\n");
    let told = broker.events();
    assert!(told[0].contains("UnknownCommand"), "after CONNECT it is STOMP: {told:?}");
    assert_eq!(broker.written(), [broker.refusal("unknown command")]);
}

/// requirements C-028, C-029, C-038, F-020
#[test]
fn commands_out_of_place() {
    let spec = ServerEnd::connected_with(speaking(Dialect::SPEC), V1_0);
    let event = r#"NotInVersion { what: "NACK", since: V1_1, version: V1_0 }"#;
    let body = "NACK needs STOMP 1.1; this connection speaks 1.0";
    let expected = with_receipt("NACK on STOMP 1.0", body);
    answered(spec, "NACK\nmessage-id:1\nreceipt:r\n\n\0", event, &expected);

    for (command, event) in [
        ("CONNECTED", "Connected"),
        ("MESSAGE", "Message"),
        ("RECEIPT", "Receipt"),
        ("ERROR", "Error"),
    ] {
        let (message, body) =
            (format!("unexpected {command}"), format!("{command} is a command of servers"));
        answered(
            ServerEnd::connected(V1_1),
            format!("{command}\nreceipt:r\n\n\0"),
            &format!("ServerCommand({event})"),
            &with_receipt(&message, &body),
        );
    }
    for (command, event) in [("CONNECT", "Connect"), ("STOMP", "Stomp")] {
        answered(
            ServerEnd::connected(V1_2),
            format!("{command}\naccept-version:1.2\nhost:h\n\n\0"),
            &format!("AlreadyConnected({event})"),
            &plain(
                "already connected",
                &format!("{command} in a session that is connected already"),
            ),
        );
    }
    let early = || ServerEnd::new(ServerConfig::default());
    let not_connected = plain("not connected", "SEND before CONNECT");
    answered(early(), "SEND\ndestination:/q\n\nx\0", "NotConnected(Send)", &not_connected);
    let not_connected = with_receipt("not connected", "SEND before CONNECT");
    for bytes in ["SEND\nreceipt:r\n\nx\0", "SEND\nreceipt:r\n"] {
        answered(early(), bytes, "NotConnected(Send)", &not_connected);
    }
}

/// requirements S-001, SU-001, U-002, A-001, T-001, ER-005
#[test]
fn missing_header() {
    for (version, frame, command, event, name) in [
        (V1_2, "SEND\nreceipt:r\n\nx\0", "SEND", "Send", "destination"),
        (V1_2, "SUBSCRIBE\nid:0\nreceipt:r\n\n\0", "SUBSCRIBE", "Subscribe", "destination"),
        (V1_2, "UNSUBSCRIBE\nreceipt:r\n\n\0", "UNSUBSCRIBE", "Unsubscribe", "id"),
        (V1_0, "UNSUBSCRIBE\nreceipt:r\n\n\0", "UNSUBSCRIBE", "Unsubscribe", "destination"),
        (V1_2, "ACK\nreceipt:r\n\n\0", "ACK", "Ack", "id"),
        (V1_1, "ACK\nreceipt:r\n\n\0", "ACK", "Ack", "message-id"),
        (V1_2, "NACK\nreceipt:r\n\n\0", "NACK", "Nack", "id"),
        (V1_2, "BEGIN\nreceipt:r\n\n\0", "BEGIN", "Begin", "transaction"),
        (V1_2, "COMMIT\nreceipt:r\n\n\0", "COMMIT", "Commit", "transaction"),
        (V1_2, "ABORT\nreceipt:r\n\n\0", "ABORT", "Abort", "transaction"),
    ] {
        let event = format!("MissingHeader {{ command: {event}, name: {name:?} }}");
        let (message, body) = (format!("missing {name}"), format!("{command} without {name}"));
        let expected = with_receipt(&message, &body);
        answered(ServerEnd::connected(version), frame, &event, &expected);
    }
    let event = r#"MissingHeader { command: Subscribe, name: "id" }"#;
    let expected = with_receipt("invalid subscription", "id header required");
    let frame = "SUBSCRIBE\ndestination:/q\nreceipt:r\n\n\0";
    answered(ServerEnd::connected(V1_1), frame, event, &expected);

    let event = r#"MissingHeader { command: Connect, name: "host" }"#;
    let expected = plain("missing host", "CONNECT without host");
    let spec = ServerEnd::new(speaking(Dialect::SPEC));
    answered(spec, "CONNECT\naccept-version:1.2\n\n\0", event, &expected);
}

/// requirements S-001, SU-007, HB-001
#[test]
fn invalid_header() {
    for (frame, event, message, body) in [
        (
            "SEND\ndestination:\nreceipt:r\n\nx\0",
            r#"Send, name: "destination", line: 1"#,
            "invalid destination",
            "header line 1 (destination) of SEND is empty",
        ),
        (
            "SUBSCRIBE\nid:0\ndestination:/q\nack:foo\nreceipt:r\n\n\0",
            r#"Subscribe, name: "ack", line: 3"#,
            "invalid ack",
            "header line 3 (ack) of SUBSCRIBE is none of auto, client and client-individual",
        ),
    ] {
        let event = format!("InvalidHeader {{ command: {event} }}");
        answered(ServerEnd::connected(V1_2), frame, &event, &with_receipt(message, body));
    }
    // STOMP 1.2, "Repeated Header Entries": the first counts.
    let frame = "SUBSCRIBE\nx:\\c\nid:0\nack:foo\ndestination:/q\nack:auto\n\n\0";
    let event = r#"InvalidHeader { command: Subscribe, name: "ack", line: 3 }"#;
    let body = "header line 3 (ack) of SUBSCRIBE is none of auto, client and client-individual";
    answered(ServerEnd::connected(V1_2), frame, event, &plain("invalid ack", body));

    let event = r#"InvalidHeader { command: Connect, name: "heart-beat", line: 3 }"#;
    let body =
        "header line 3 (heart-beat) of CONNECT is not two numbers of milliseconds, as in 0,0";
    for heart_beat in ["5000", "0:00:00.000000,0:00:00.000000", "'44444,10000'", "0,0,0"] {
        answered(
            ServerEnd::new(ServerConfig::default()),
            format!("CONNECT\naccept-version:1.2\nhost:/\nheart-beat:{heart_beat}\n\n\0"),
            event,
            &plain("invalid heart-beat", body),
        );
    }
    let spec = ServerEnd::connected_with(speaking(Dialect::SPEC), V1_0);
    let event =
        r#"NotInVersion { what: "ack mode client-individual", since: V1_1, version: V1_0 }"#;
    let body = "ack mode client-individual needs STOMP 1.1; this connection speaks 1.0";
    let expected = with_receipt("ack mode client-individual on STOMP 1.0", body);
    let frame = "SUBSCRIBE\ndestination:/q\nack:client-individual\nreceipt:r\n\n\0";
    answered(spec, frame, event, &expected);
}

#[test]
fn unexpected_body() {
    let bytes = "STOMP\naccept-version:1.1\nhost:h\n\nx\0";
    let expected = plain("body on STOMP", "body on STOMP");
    answered(ServerEnd::new(ServerConfig::default()), bytes, "UnexpectedBody(Stomp)", &expected);
}

/// requirement C-021
#[test]
fn no_common_version() {
    let config = ServerConfig::new().versions(VersionSet::of(&[V1_2]));
    let event = "NoCommonVersion { offered: {V1_0, V1_1}, available: {V1_2}, subprotocol: None }";
    let expected = "ERROR\nversion:1.2\nmessage:unsupported version\ncontent-type:text/plain\n\
                    content-length:27\n\nSupported versions are 1.2\n\0";
    answered(ServerEnd::new(config), "CONNECT\naccept-version:1.0,1.1,7\n\n\0", event, expected);
}

/// requirements SU-004, U-003, T-004, T-006, A-009
#[test]
fn duplicate_and_unknown_names() {
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/q\nreceipt:r\n\n\0";
    for (before, frame, name, message, body) in [
        (
            subscribe,
            subscribe,
            "DuplicateSubscription",
            "subscription id is in use",
            "SUBSCRIBE with the id of a subscription that has not ended",
        ),
        (
            "",
            "UNSUBSCRIBE\nid:0\nreceipt:r\n\n\0",
            "UnknownSubscription",
            "no such subscription",
            "UNSUBSCRIBE names no open subscription",
        ),
        (
            "BEGIN\ntransaction:t\n\n\0",
            "BEGIN\ntransaction:t\nreceipt:r\n\n\0",
            "DuplicateTransaction",
            "transaction was begun already",
            "BEGIN of a transaction that is open already",
        ),
        (
            "",
            "COMMIT\ntransaction:t\nreceipt:r\n\n\0",
            "UnknownTransaction",
            "no such transaction",
            "COMMIT (frame 2 of the connection) names a transaction that is not open",
        ),
        (
            "",
            "ACK\nid:nope\nreceipt:r\n\n\0",
            "UnknownDelivery",
            "unknown ack id",
            "ACK (frame 2 of the connection) acknowledges no open delivery: never made, or settled already",
        ),
    ] {
        let mut broker = ServerEnd::connected(V1_2);
        broker.feed(before);
        broker.events();
        answered(broker, frame, name, &with_receipt(message, body));
    }
}

/// requirement T-014; the other limits are told of in `limits`
#[test]
fn limit_exceeded() {
    let begin = "BEGIN\ntransaction:t\nreceipt:r\n\n\0";
    let send = "SEND\ndestination:/q\ntransaction:t\nreceipt:r\n\nx\0";
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/q\nreceipt:r\n\n\0";
    for (set, before, frame, what, text) in [
        (
            (|limits: &mut Limits| limits.max_transactions = 0) as fn(&mut Limits),
            "",
            begin,
            "Transactions",
            "more than 0 open transactions",
        ),
        (
            |limits| limits.max_transaction_frames = 0,
            "BEGIN\ntransaction:t\n\n\0",
            send,
            "TransactionFrames",
            "more than 0 frames in a transaction",
        ),
        (
            |limits| limits.max_transaction_len = 0,
            "BEGIN\ntransaction:t\n\n\0",
            send,
            "TransactionBytes",
            "more than 0 bytes in transactions",
        ),
        (
            |limits| limits.max_subscriptions = 0,
            "",
            subscribe,
            "Subscriptions",
            "more than 0 subscriptions",
        ),
    ] {
        let mut broker = ServerEnd::connected_with(limited(set), V1_2);
        broker.feed(before);
        assert_eq!(broker.events(), NOTHING);
        let event = format!("LimitExceeded(LimitExceeded {{ kind: {what}, max: 0 }})");
        answered(broker, frame, &event, &with_receipt(text, text));
    }
}

/// What ends because time ran out is told so as well.
#[test]
fn time_that_ran_out() {
    for bytes in ["", "CONNECT\nhost:h\n"] {
        let mut broker = ServerEnd::new(ServerConfig::default());
        broker.feed(bytes);
        assert_eq!(broker.events(), NOTHING);
        broker.at(9_999);
        assert_eq!(broker.events(), NOTHING);
        broker.at(10_000);
        assert_eq!(broker.events(), ["CLOSED TimedOut []"]);
        let expected = plain("connect timeout", "no whole CONNECT within 10000 ms");
        assert_eq!(broker.written(), [expected]);
    }
    let mut broker = ServerEnd::new(ServerConfig::default());
    broker.feed("CONNECT\naccept-version:1.2\nhost:h\nheart-beat:1000,0\n\n\0");
    assert_eq!(broker.events(), ["CONNECT 1.2"]);
    broker.accept(&ConnectResponse::new("s").heart_beat(HeartBeat { outgoing: 0, incoming: 800 }));
    assert_eq!(broker.events(), NOTHING);
    assert_eq!(broker.written().len(), 1);
    broker.at(2_499);
    assert_eq!(broker.events(), NOTHING);
    broker.at(2_500);
    assert_eq!(broker.events(), ["CLOSED PeerSilent []"]);
    let body = "nothing received for 2500 ms; a heart-beat every 1000 ms was agreed";
    assert_eq!(broker.written(), [plain("heart-beat timeout", body)]);
}

#[test]
fn usage_errors_leave_the_session_as_it_was() {
    let delivery = Delivery::builder("/q").message_id("m").ack_id("t").header("k", "\0").build();
    let plain = Delivery::builder("/q").build();
    let mut broker = ServerEnd::new(ServerConfig::default());
    broker.feed("CONNECT\naccept-version:1.2\nhost:h\n\n\0");
    assert_eq!(broker.events(), ["CONNECT 1.2"]);
    let responder = broker.connect.take().unwrap();
    let no = broker.server.accept(responder, &ConnectResponse::new("\0")).unwrap_err();
    let unrepresentable = EncodeError::Unrepresentable {
        name: "session".into(),
        command: Command::Connected,
        version: V1_2,
    };
    assert_eq!(no.error, UsageError::Encode(unrepresentable));
    let owned = ConnectResponse::new("s").header("server", "x");
    let no = broker.server.accept(no.value, &owned).unwrap_err();
    assert_eq!(no.error, UsageError::OwnedHeader("server".into()));
    broker.connect = Some(no.value);
    broker.accept(&ConnectResponse::new("s"));
    assert_eq!(broker.written().len(), 1);

    let mut config = limited(|limits| limits.max_unacknowledged = 2);
    config = config.dialect(Dialect::SPEC);
    let mut broker = ServerEnd::connected_with(config, V1_2);
    broker.subscribe("0", "client");
    let no = refused(broker.try_deliver(0, &delivery, 1), 1);
    assert_eq!(no, UsageError::HeadersNotCarried(1).into());
    let named = Delivery::builder("/q").message_id("m").ack_id("t").build();
    broker.send(0, &named, 2);
    let no = refused(broker.try_deliver(0, &named, 3), 3);
    assert_eq!(no, UsageError::DuplicateMessageId.into());
    let other = Delivery::builder("/q").message_id("n").ack_id("t").build();
    assert_eq!(refused(broker.try_deliver(0, &other, 4), 4), UsageError::DuplicateAckId.into());
    broker.deliver(0, 5);
    let limit = LimitExceeded { kind: LimitKind::Unacknowledged, max: 2 };
    let no = refused(broker.try_deliver(0, &plain, 6), 6);
    assert_eq!(no, RequestError::Full(limit));
    assert_eq!(broker.release(0), [2, 5]);
    broker.unsubscribe("0");
    let no = refused(broker.try_deliver(0, &plain, 7), 7);
    assert_eq!(no, UsageError::UnknownSubscription.into());
    assert_eq!(broker.written(), NOTHING);
    broker.server.fail(None::<Responder>, &ErrorResponse::new("x"));
    assert_eq!(refused(broker.try_deliver(0, &plain, 8), 8), RequestError::Ended);
}

/// requirements ER-003, H-014
#[test]
fn headers_of_the_application() {
    let failure = ErrorResponse::new("gone")
        .header("subscription", "a:b")
        .header("message", "no")
        .header("receipt-id", "no")
        .header("content-length", "7")
        .header("content-type", "no")
        .header("version", "1.2")
        .header("", "no name")
        .header("lines", "a\nb")
        .explanation("why");
    let text = "content-type:text/plain\ncontent-length:3\n\nwhy\0";
    for (version, headers) in [
        (V1_0, "subscription:a:b\nversion:1.2\n"),
        (V1_1, "subscription:a\\cb\nversion:1.2\nlines:a\\nb\n"),
        (V1_2, "subscription:a\\cb\nversion:1.2\nlines:a\\nb\n"),
    ] {
        let mut broker = ServerEnd::connected(version);
        broker.server.fail(None::<Responder>, &failure);
        assert_eq!(broker.written(), [format!("ERROR\nmessage:gone\n{headers}{text}")]);
    }
}

#[test]
fn headers_of_an_error_before_connected_are_not_escaped() {
    for (version, path) in [("1.0", "path:a\\b\n"), ("1.2", "")] {
        let mut broker = ServerEnd::new(ServerConfig::new());
        broker.feed(format!("CONNECT\naccept-version:{version}\n\n\0"));
        broker.events();
        let response = ErrorResponse::new("expired")
            .header("help", "https://sso.example/login")
            .header("path", "a\\b")
            .header("two", "a\nb")
            .header("a:b", "c");
        broker.server.fail(broker.connect.take().unwrap(), &response);
        let expected =
            format!("ERROR\nmessage:expired\nhelp:https://sso.example/login\n{path}\n\0");
        assert_eq!(broker.written(), [expected]);
    }
}

#[test]
fn an_error_names_one_of_many_frames_by_its_number_without_counting_heart_beats() {
    let (mut broker, messages) = ServerEnd::with_open(V1_2, "client", 1);
    broker.ack(&messages[0]);
    broker.feed("\n\nNACK\nid:nope\n\n\0NACK\nid:neither\n\n\0");
    assert_eq!(broker.events(), ["ACK #0 [1]", "CLOSED Protocol(UnknownDelivery) []"]);
    let body = format!("NACK (frame 4 of the connection) {}", broker.wrong);
    assert_eq!(broker.written(), [explained("", "unknown ack id", &body)]);
}

/// Asserts that all that was `written` is one ERROR with the header `lines` and `message`. Its body is the
/// text of the error, behind the words that name the frame if there are some.
#[track_caller]
pub(crate) fn assert_refusal(written: &[String], broker: &ServerEnd, lines: &str, message: &str) {
    let (_, body) = written[0].split_once("\n\n").unwrap();
    let frame = body.find(") ").map_or("", |end| body.split_at(end + 2).0);
    assert_eq!(written, [explained(lines, message, &format!("{frame}{}", broker.wrong))]);
}
