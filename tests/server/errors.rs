//! Every error that a server can report: its event, and the ERROR frame that the client gets.

use crate::prelude::*;

/// Asserts that `bytes` cause a decode error and a single ERROR with this `message`. Returns its body.
#[track_caller]
fn explanation(mut broker: ServerEnd, bytes: impl AsRef<[u8]>, message: &str) -> String {
    let events = broker.receive(bytes);
    assert!(events.len() == 1 && events[0].starts_with("CLOSED Protocol(Decode("), "{events:?}");
    assert_eq!(broker.written(), [broker.expected_error(message)]);
    broker.error_text
}

/// requirements F-009 to F-016, F-027, B-002, B-007, B-009, B-011, ER-011
#[test]
fn decode_errors_report_their_position() {
    let connected = "CONNECT\naccept-version:1.2\nhost:h\n\n\0".len();
    let assert_reports = |bytes: &[u8], at: usize, message, text: &str| {
        let body = explanation(ServerEnd::connected(V1_2), bytes, message);
        assert_eq!(body, format!("{text} (stream offset {})", connected + at));
    };
    for (bytes, at) in [("SENDX\n", 4), ("SENDS", 4), ("hello\n", 0), ("\rX", 1), ("GET / HTTP", 0)]
    {
        let text = format!("unknown command at byte {} of its line", at + 1);
        assert_reports(bytes.as_bytes(), at, "unknown command", &text);
    }
    let conflict = "2 (content-length) conflicts with an earlier content-length";
    for (bytes, at, line) in [
        (&b"SEND\nfoo\n"[..], 8, "1 has no colon"),
        (b"SEND\na:b\n:x\n", 9, "2 has no name before its colon"),
        (b"SEND\na:\\t\n", 7, "1 has an undefined escape at byte 3"),
        (b"SEND\ndestination:a\\\n", 18, "1 (destination) has an undefined escape at byte 14"),
        (b"SEND\r\na:b\r\nid:x\xff\n", 15, "2 (id) is not UTF-8 at byte 5"),
        (b"SEND\na:b\rc\n", 8, "1 has a carriage return at byte 4 that ends no line"),
        (b"SEND\na:b\0", 8, "1 has a NUL at byte 4, before the end of the head"),
        (b"DISCONNECT\nhost:h\n\0", 18, "2 has a NUL at byte 1, before the end of the head"),
        (b"SEND\ncontent-length:+3\n", 20, "1 (content-length) is not a plain decimal number"),
        (b"SEND\ncontent-length:3\ncontent-length:1\n", 37, conflict),
    ] {
        assert_reports(bytes, at, "malformed frame", &format!("header line {line}"));
    }
    let text = "no NUL after the 1 bytes of body that content-length counts";
    assert_reports(b"SEND\ncontent-length:1\n\nxy\0", 24, "malformed frame", text);
    let text = "body on a frame that must not have one";
    assert_reports(b"BEGIN\ntransaction:t\n\nx\0", 21, "malformed frame", text);
}

/// requirements F-026, L-001, L-002
#[test]
fn decode_error_names_the_exceeded_limit() {
    let config = limited(|limits| {
        limits.max_headers = 2;
        limits.max_head_len = 30;
        limits.max_body_len = 3;
    });
    let (head, body) = ("head too large", "body too large");
    for (lines, message, at, text) in [
        ("a:1\na:2\na:3\n", head, 49, "more than 2 header lines"),
        ("a:1\nid:0123456789abcdefghi", head, 66, "head exceeds 30 bytes in header line 2 (id)"),
        (
            "content-length:4\n\n",
            body,
            56,
            "body exceeds 3 bytes according to header line 1 (content-length)",
        ),
        ("\nabcd", body, 45, "body exceeds 3 bytes"),
    ] {
        let broker = ServerEnd::connected_with(config.clone(), V1_2);
        let reported = explanation(broker, format!("SEND\n{lines}"), message);
        let (problem, _) = reported.split_once("; the limit is max_").unwrap();
        assert_eq!(problem, format!("{text} (stream offset {at})"));
    }
    let flood = |start| format!("CONNECT\n{start}{}", "x".repeat(70_000));
    for (bytes, message, at, text) in [
        ("\n".repeat(65), "malformed frame", 64, "more than 64 line endings before the handshake"),
        (flood("passcode:"), head, 16384, "head exceeds 16384 bytes in header line 1 (passcode)"),
        (flood("\n"), body, 16393, "body exceeds 16384 bytes"),
    ] {
        let reported = explanation(ServerEnd::default(), bytes, message);
        let (problem, _) = reported.split_once("; the limit is max_").unwrap();
        assert_eq!(problem, format!("{text} (stream offset {at})"));
    }
}

/// requirement F-026
#[test]
fn decode_error_reports_where_the_stream_ended() {
    for (bytes, place) in [
        ("SE", "3 of its command line (stream offset 38)"),
        ("SEND\n", "1 of its header line 1 (stream offset 41)"),
        ("SEND\ndestination:/q", "15 of its header line 1 (destination) (stream offset 55)"),
        ("SEND\ndestination:/q\r\n", "1 of its header line 2 (stream offset 57)"),
        ("SEND\n\nab", "3 of its body (stream offset 44)"),
        // The ERROR has no `receipt-id`: the frame was truncated, not rejected, so the client may send
        // it again.
        ("SEND\nreceipt:r\n\nab", "3 of its body (stream offset 54)"),
    ] {
        let mut broker = ServerEnd::connected(V1_2);
        broker.feed(bytes);
        broker.server.handle_eof();
        let reported = explanation(broker, "", "malformed frame");
        assert_eq!(reported, format!("stream ended inside a frame, before byte {place}"));
    }
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("\n\n\r");
    assert_eq!(broker.receive_eof(), ["CLOSED Eof []"], "line endings do not start a frame");
}

/// Real clients sent the first two: a line without a colon, and an undefined escape.
#[test]
fn a_malformed_frame_is_answered_with_the_receipt_that_it_asked_for() {
    for (bytes, fault, at) in [
        ("UNSUBSCRIBE\nid:a\nreceipt:r\ncb:function () {\n    leave();\n}\n\n\0", "no colon", 92),
        ("SUBSCRIBE\nid:1\ndestination:/topic/a\\.b\nreceipt:r\n\n\0", "escape at byte 21", 71),
        ("SEND\nreceipt:r\ncontent-length:1\n\nxy\0", "that content-length counts", 70),
        ("BEGIN\ntransaction:t\nreceipt:r\n\nx\0", "must not have one", 67),
    ] {
        let mut broker = ServerEnd::connected(V1_2);
        broker.receive(bytes);
        let error = error_with_body("receipt-id:r\n", "malformed frame", &broker.error_text);
        assert!(error.ends_with(&format!("{fault} (stream offset {at})\0")), "{error}");
        assert_eq!(broker.written(), [error]);
    }
}

/// Known pitfall: accepting a frame before CONNECT, or a second CONNECT.
/// requirements C-028, C-029, C-038, F-020
#[test]
fn unexpected_commands_are_rejected() {
    for command in [Command::Connected, Command::Message, Command::Receipt, Command::Error] {
        let (frame, error) =
            (format!("{command}\nreceipt:r\n\n\0"), format!("ServerCommand({command:?})"));
        let body =
            ServerEnd::connected(V1_1).refuses(frame, &error, &format!("unexpected {command}"));
        assert_eq!(body, format!("{command} can only be sent by a server"));
    }
    for command in [Command::Connect, Command::Stomp] {
        let frame = format!("{command}\naccept-version:1.2\nhost:h\n\n\0");
        let error = format!("AlreadyConnected({command:?})");
        let body = ServerEnd::connected(V1_2).refuses(frame, &error, "already connected");
        assert_eq!(body, format!("{command} was sent in a session that is already connected"));
    }
    // The server does not wait for the rest of the frame.
    for bytes in [SEND, "SEND\nreceipt:r\n\nx\0", "SEND\nreceipt:r\n", "SEND\n", "SEND\r\nid:"] {
        let body = ServerEnd::default().refuses(bytes, "NotConnected(Send)", "not connected");
        assert_eq!(body, "SEND before CONNECT");
    }
    assert_eq!(ServerEnd::default().receive("STOMP\naccept-version:1.2\n"), NOTHING);
}

/// Known pitfall: sending both RECEIPT and ERROR for one frame.
/// requirements SU-003, S-001, SU-001, U-002, A-001, T-001, ER-005
#[test]
fn missing_header_is_an_error() {
    for (versions, start, name) in [
        (&Version::ALL[..], "SEND", "destination"),
        (&Version::ALL, "SUBSCRIBE\nid:0", "destination"),
        (&[V1_1], "SUBSCRIBE\ndestination:/q", "id"),
        (&[V1_0], "UNSUBSCRIBE", "destination"),
        (&[V1_1, V1_2], "UNSUBSCRIBE", "id"),
        (&[V1_1, V1_2], "UNSUBSCRIBE\ndestination:/q", "id"),
        (&[V1_0, V1_1], "ACK", "message-id"),
        (&[V1_2], "ACK", "id"),
        (&[V1_2], "NACK", "id"),
        (&Version::ALL, "BEGIN", "transaction"),
        (&Version::ALL, "COMMIT", "transaction"),
        (&Version::ALL, "ABORT", "transaction"),
    ] {
        for &version in versions {
            for dialect in PRESETS {
                let broker = || ServerEnd::subscribed(dialect, version, &["auto"]);
                broker().refuses_missing_header(format!("{start}\n\n\0"), name);
                broker().refuses_missing_header(format!("{start}\nreceipt:r\n\n\0"), name);
            }
        }
    }
}

/// Known pitfall: an empty destination. Any other destination is for the application to check.
/// requirements S-001, SU-007, HB-001
#[test]
fn invalid_header_is_an_error() {
    let no_mode = "none of auto, client and client-individual";
    for (version, command, lines, name, line, what) in [
        (V1_2, Command::Send, "destination:", "destination", 1, "empty"),
        (V1_0, Command::Send, "destination:  ", "destination", 1, "empty"),
        (V1_2, Command::Subscribe, "id:1\ndestination:", "destination", 2, "empty"),
        (V1_2, Command::Subscribe, "id:0\ndestination:/q\nack:foo", "ack", 3, no_mode),
        // STOMP 1.2, "Repeated Header Entries": the first counts.
        (V1_2, Command::Subscribe, "id:\\c\nack:foo\ndestination:/q\nack:auto", "ack", 2, no_mode),
    ] {
        let frame = format!("{command}\n{lines}\nreceipt:r\n\n\0");
        let error =
            format!("InvalidHeader {{ command: {command:?}, name: {name:?}, line: {line} }}");
        let body = ServerEnd::connected(version).refuses(frame, &error, &format!("invalid {name}"));
        assert_eq!(body, format!("header line {line} ({name}) of {command} is {what}"));
    }
    let events = ServerEnd::connected(V1_2).receive("SEND\ndestination:/queue/\n\nx\0");
    assert_eq!(events, ["SEND /queue/ \"x\""], "opaque to the session");
}

/// requirement T-014
#[test]
fn exceeding_a_limit_is_an_error() {
    use LimitKind::{Subscriptions, TransactionBytes, TransactionFrames, Transactions};
    let cases: [(SetLimit, _, _, _, _); 11] = [
        (|limits| limits.max_subscriptions = 0, "", "SUBSCRIBE 1", Subscriptions, 0),
        (|limits| limits.max_transactions = 0, "", "BEGIN 1", Transactions, 0),
        (
            |limits| limits.max_transactions = 2,
            "BEGIN 1 2, ABORT 1, BEGIN 3",
            "BEGIN 4",
            Transactions,
            2,
        ),
        (|_| {}, "BEGIN 0 1 2 3 4 5 6 7 8 9 a b c d e f", "BEGIN g", Transactions, 16),
        (|limits| limits.max_transaction_frames = 0, "BEGIN 1", "SEND 1", TransactionFrames, 0),
        (
            |limits| limits.max_transaction_frames = 1,
            "BEGIN 1 2, SEND 1 2",
            "SEND 1",
            TransactionFrames,
            1,
        ),
        (|_| {}, &format!("BEGIN 1, SEND{}", " 1".repeat(1024)), "SEND 1", TransactionFrames, 1024),
        (|limits| limits.max_transaction_len = 1, "BEGIN 1", "SEND 1", TransactionBytes, 1),
        (
            |limits| limits.max_transaction_len = 4,
            "BEGIN 1 abc, ABORT abc, BEGIN def",
            "BEGIN 2",
            TransactionBytes,
            4,
        ),
        // A SEND has 50 bytes, and each of these names has one.
        (
            |limits| limits.max_transaction_len = 102,
            "BEGIN 1 2, SEND 1 2",
            "SEND 1",
            TransactionBytes,
            102,
        ),
        (
            |limits| limits.max_transaction_len = 52,
            "BEGIN 1 2, SEND 2, ABORT 2, SEND 1",
            "SEND 1",
            TransactionBytes,
            52,
        ),
    ];
    // Expands `"BEGIN 1 2"` to one BEGIN frame for each listed transaction.
    let frames = |text: &str| {
        let (command, names) = text.split_once(' ').unwrap();
        let frame =
            |name| format!("{command}\ndestination:/q\nid:0\ntransaction:{name}\nreceipt:r\n\n\0");
        names.split(' ').map(frame).collect::<Vec<_>>().concat()
    };
    for (set, fits, beyond, kind, max) in cases {
        let mut broker = ServerEnd::connected_with(limited(set), V1_2);
        assert_eq!(
            broker.receive(fits.split_terminator(", ").map(frames).collect::<String>()),
            NOTHING
        );
        broker.written();
        let limit = LimitExceeded { kind, max };
        // Clients match on the `message` header, so it has the released wording.
        let unit = match kind {
            Subscriptions => "subscriptions",
            Transactions => "open transactions",
            TransactionFrames => "frames in a transaction",
            _ => "bytes in transactions",
        };
        let message = format!("more than {max} {unit}");
        broker.refuses(frames(beyond), &format!("LimitExceeded({limit:?})"), &message);
    }
}

/// requirements HB-009 to HB-011
#[test]
fn timeouts_are_explained() {
    for bytes in ["", "CONNECT\nhost:h\n"] {
        let mut broker = ServerEnd::default();
        assert_eq!(broker.receive(bytes), NOTHING);
        broker.assert_due(10_000, "CLOSED TimedOut []");
        let error = error_with_body(
            "",
            "connect timeout",
            "no complete CONNECT frame arrived within 10000 ms",
        );
        assert_eq!(broker.written(), [error]);
    }
    let mut broker = ServerEnd::with_heart_beats(ServerConfig::new(), "1000,0", "0,800");
    assert_eq!(broker.deadline(), Some(2500));
    broker.assert_due(2500, "CLOSED PeerSilent []");
    assert_eq!(broker.deadline(), Some(7500), "the close timeout");
    let body = "nothing received for 2500 ms; a heart-beat every 1000 ms was agreed";
    assert_eq!(broker.written(), [error_with_body("", "heart-beat timeout", body)]);
    assert!(broker.has_closed_write());
}

/// requirements ER-003, H-014
#[test]
fn application_headers_are_added_to_an_error() {
    let failure = ErrorResponse::new("gone")
        .header("subscription", "a:b")
        .header("message", "no")
        .header("receipt-id", "no")
        .header("content-length", "7")
        .header("content-type", "no")
        .header("version", "1.2")
        .header("", "no name")
        .header("lines", "a\nb\\")
        .explanation("why");
    let text = "content-type:text/plain\ncontent-length:3\n\nwhy\0";
    for (version, headers) in [
        (V1_0, "subscription:a:b\nversion:1.2\n"),
        (V1_1, "subscription:a\\cb\nversion:1.2\nlines:a\\nb\\\\\n"),
        (V1_2, "subscription:a\\cb\nversion:1.2\nlines:a\\nb\\\\\n"),
    ] {
        let mut broker = ServerEnd::connected(version);
        broker.server.fail(None::<Responder>, &failure);
        assert_eq!(broker.written(), [format!("ERROR\nmessage:gone\n{headers}{text}")]);
    }
}

#[test]
fn headers_of_an_error_before_connected_are_not_escaped() {
    for (version, path) in [("1.0", "path:a\\b\na\\b:c\n"), ("1.2", "")] {
        let mut broker = ServerEnd::default();
        broker.receive(format!("CONNECT\naccept-version:{version}\n\n\0"));
        let response = ErrorResponse::new("expired")
            .header("help", "https://sso.example/login")
            .header("path", "a\\b")
            .header("a\\b", "c")
            .header("two", "a\nb")
            .header("a:b", "c");
        broker.server.fail(broker.connect.take().unwrap(), &response);
        let expected =
            format!("ERROR\nmessage:expired\nhelp:https://sso.example/login\n{path}\n\0");
        assert_eq!(broker.written(), [expected]);
    }
}

#[test]
fn error_reports_the_frame_number_without_counting_heart_beats() {
    let (mut broker, messages) = ServerEnd::with_unacknowledged(V1_2, "client", 1);
    broker.feed(messages[0].ack());
    broker.feed("\n\nNACK\nid:nope\n\n\0NACK\nid:neither\n\n\0");
    assert_eq!(broker.events(), ["ACK #0 [1]", "CLOSED Protocol(UnknownDelivery) []"]);
    let body = format!("NACK (frame 4 of the connection): {}", broker.error_text);
    assert_eq!(broker.written(), [error_with_body("", "unknown ack id", &body)]);
}

#[test]
fn error_for_a_lower_case_command_names_the_cause() {
    for typed in ["connect\n", "\r\nConnect\n", "stomp\n", "send\n", "SENd\n"] {
        for read_len in [1, typed.len()] {
            for mut broker in [ServerEnd::default(), ServerEnd::connected(V1_2)] {
                for read in typed.as_bytes().chunks(read_len) {
                    broker.receive(read);
                }
                let body = format!("{}; STOMP commands are upper case", broker.error_text);
                assert_eq!(broker.written(), [error_with_body("", "unknown command", &body)]);
            }
        }
    }
}
