//! The limits on what a broker sends: the limit is accepted, one more ends the session.

use stomp_proto::client::AckMode;
use stomp_proto::codec::{DecodeErrorKind, Limits};
use stomp_proto::{CloseReason, ProtocolError};
use stomp_test::client_end::{ClientEnd, limited};
use stomp_test::{V1_0, V1_1, V1_2};

/// The decoding error of bytes that are perhaps only a part of a frame.
fn defect(app: &mut ClientEnd, bytes: impl AsRef<[u8]>) -> DecodeErrorKind {
    let reason = app.ends(bytes);
    let CloseReason::Protocol(ProtocolError::Decode(error)) = reason else { panic!("{reason:?}") };
    error.kind
}

/// In each version, a session with these limits accepts `fits` and ends with `beyond`.
fn bounded(set: fn(&mut Limits), fits: &str, beyond: &str, kind: DecodeErrorKind) {
    for version in [V1_0, V1_1, V1_2] {
        let mut app = ClientEnd::connected_with(limited(set), version);
        for _ in 0..10 {
            assert_eq!(app.hears(fits), ["MESSAGE m"], "each frame has all of it");
        }
        assert_eq!(defect(&mut app, beyond), kind, "{version}: {beyond:?}");
    }
}

const HEAD: &str = "MESSAGE\nsubscription:0\nmessage-id:m\ndestination:/q\n";

/// requirements L-001, L-002
#[test]
fn a_head_is_bounded_before_it_is_whole() {
    let padded = |len: usize| format!("{HEAD}k:{}", "v".repeat(len - HEAD.len() - "k:\n\n".len()));
    bounded(
        |limits| limits.max_head_len = 100,
        &(padded(100) + "\n\nx\0"),
        &(padded(101) + "\n\n"),
        DecodeErrorKind::HeadTooLong { limit: 100 },
    );
    bounded(
        |limits| limits.max_headers = 4,
        &format!("{HEAD}a:1\n\nx\0"),
        &format!("{HEAD}a:1\na:1\n"),
        DecodeErrorKind::TooManyHeaders { limit: 4 },
    );
}

/// requirement B-010
#[test]
fn a_body_is_bounded_by_content_length_and_by_bytes() {
    let counted = |len: usize| format!("{HEAD}content-length:{len}\n\n");
    let kind = DecodeErrorKind::BodyTooLong { limit: 9 };
    for (fits, beyond) in [
        (counted(9) + "xxxxxxxxx\0", counted(10)),
        (counted(9) + "xxxxxxxxx\0", counted(usize::MAX)),
        (format!("{HEAD}\nxxxxxxxxx\0"), format!("{HEAD}\nxxxxxxxxxx")),
    ] {
        bounded(|limits| limits.max_body_len = 9, &fits, &beyond, kind);
    }
}

#[test]
fn before_connected_only_an_error_may_be_long() {
    let connected = |len: usize| {
        let start = "CONNECTED\nversion:1.2\nk:";
        format!("{start}{}\n\n", "v".repeat(len - start.len() - "\n\n".len()))
    };
    let config = || limited(|limits| limits.max_connect_head_len = 40);
    let mut app = ClientEnd::new(config());
    assert_eq!(app.hears(connected(40) + "\0"), ["CONNECTED 1.2"]);
    assert_eq!(app.hears(format!("{HEAD}\nx\0")), ["MESSAGE m"], "of more than 40 bytes");
    let kind = defect(&mut ClientEnd::new(config()), connected(41));
    assert_eq!(kind, DecodeErrorKind::HeadTooLong { limit: 40 });
    let bytes = format!("CONNECTED\n\n{}", "x".repeat(41));
    let kind = defect(&mut ClientEnd::new(config()), bytes);
    assert_eq!(kind, DecodeErrorKind::BodyTooLong { limit: 40 }, "also what 1.0 ignores");
    let explained = format!("ERROR\nmessage:no\n\n{}\0", "x".repeat(1000));
    assert_eq!(ClientEnd::new(config()).hears(explained), ["CLOSED by ERROR: no"]);
}

/// requirement F-025
#[test]
fn line_ends_before_connected_are_counted() {
    let app = || ClientEnd::new(limited(|limits| limits.max_idle_eols = 3));
    assert_eq!(app().hears("\n\r\n\nCONNECTED\nversion:1.2\n\n\0"), ["CONNECTED 1.2"]);
    let kind = defect(&mut app(), "\n\n\n\n");
    assert_eq!(kind, DecodeErrorKind::TooManyEols { limit: 3 });
}

/// A message that ended the session before its ACK would be delivered again without end.
#[test]
fn default_limits_take_what_large_brokers_relay() {
    let head = "MESSAGE\nsubscription:s\nmessage-id:m\ndestination:/q\nack:a\n";
    let lines = |count: usize| format!("{head}{}\nx\0", "p:v\n".repeat(count - 4));
    let padded = |len: usize| {
        let padding = len - head.len() - "trace:\n\n".len();
        format!("{head}trace:{}\n\nx\0", "x".repeat(padding))
    };
    for version in [V1_0, V1_1, V1_2] {
        for message in [lines(129), padded(100_000), lines(1024), padded(1 << 20)] {
            let mut app = ClientEnd::connected(version);
            app.subscribe("s", AckMode::Client);
            let token = app.token(message);
            app.client.ack(&token).unwrap();
            assert_eq!(app.written().len(), 1, "ACK");
        }
        for (beyond, kind) in [
            (lines(1025), DecodeErrorKind::TooManyHeaders { limit: 1024 }),
            (padded((1 << 20) + 1), DecodeErrorKind::HeadTooLong { limit: 1 << 20 }),
        ] {
            assert_eq!(defect(&mut ClientEnd::connected(version), beyond), kind);
        }
        let mut app = ClientEnd::connected(version);
        let counted = |len: u32| format!("{HEAD}content-length:{len}\n\n");
        assert_eq!(app.hears(counted(128 << 20)), [""; 0], "it is waited for");
        let kind = DecodeErrorKind::BodyTooLong { limit: 128 << 20 };
        assert_eq!(defect(&mut ClientEnd::connected(version), counted((128 << 20) + 1)), kind);
    }
    let connected = format!("CONNECTED\nversion:1.2\nk:{}\n\n\0", "x".repeat(60_000));
    assert_eq!(
        ClientEnd::new(stomp_test::client_end::config()).hears(connected),
        ["CONNECTED 1.2"]
    );
}
