//! Limits on a broker's frames: a frame at the limit is accepted, and a larger one ends the session.

use crate::prelude::*;

const HEAD: &str = "MESSAGE\nsubscription:0\nmessage-id:m\ndestination:/q\n";

/// requirements B-010, L-001, L-002
#[test]
fn limits_apply_to_incomplete_frames() {
    use DecodeErrorKind::{BodyTooLong, HeadTooLong, TooManyHeaders};
    let config = limited(|limits| {
        limits.max_head_len = 100;
        limits.max_headers = 4;
        limits.max_body_len = 9;
    });
    let padded = |len: usize| format!("k:{}\n\n", "v".repeat(len - HEAD.len() - 4));
    let counted = |len: usize| format!("content-length:{len}\n\n");
    for (fits, beyond, kind) in [
        (padded(100), padded(101), HeadTooLong { limit: 100 }),
        ("a:1\n\n".into(), "a:1\na:1\n".into(), TooManyHeaders { limit: 4 }),
        (counted(9) + "123456789", counted(10), BodyTooLong { limit: 9 }),
        (counted(0), counted(usize::MAX), BodyTooLong { limit: 9 }),
        ("\n123456789".into(), "\n1234567890".into(), BodyTooLong { limit: 9 }),
    ] {
        for version in Version::ALL {
            let mut app = ClientEnd::connected_with(config.clone(), version);
            assert_eq!(app.receive(format!("{HEAD}{fits}\0").repeat(10)), ["MESSAGE m"; 10]);
            assert_eq!(app.decode_error(format!("{HEAD}{beyond}")), kind, "{version}");
        }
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
    assert_eq!(app.receive(connected(40) + "\0"), ["CONNECTED 1.2"]);
    assert_eq!(app.receive(format!("{HEAD}\nx\0")), ["MESSAGE m"], "no longer limited to 40 bytes");
    let kind = ClientEnd::new(config()).decode_error(connected(41));
    assert_eq!(kind, DecodeErrorKind::HeadTooLong { limit: 40 });
    let bytes = format!("CONNECTED\n\n{}", "x".repeat(41));
    let kind = ClientEnd::new(config()).decode_error(bytes);
    assert_eq!(kind, DecodeErrorKind::BodyTooLong { limit: 40 }, "the body has the same limit");
    let long_error = format!("ERROR\nmessage:no\n\n{}\0", "x".repeat(1000));
    assert_eq!(ClientEnd::new(config()).receive(long_error), ["CLOSED by ERROR: no"]);
}

/// requirement F-025
#[test]
fn line_endings_before_connected_are_counted() {
    let app = || ClientEnd::new(limited(|limits| limits.max_idle_eols = 3));
    assert_eq!(app().receive("\n\r\n\nCONNECTED\nversion:1.2\n\n\0"), ["CONNECTED 1.2"]);
    let kind = app().decode_error("\n\n\n\n");
    assert_eq!(kind, DecodeErrorKind::TooManyEols { limit: 3 });
}

/// If such a message ended the session before its ACK, the broker would redeliver it forever.
#[test]
fn default_limits_accept_the_largest_frames_that_brokers_relay() {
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
            assert_eq!(ClientEnd::connected(version).decode_error(beyond), kind);
        }
        let mut app = ClientEnd::connected(version);
        let counted = |len: u32| format!("{HEAD}content-length:{len}\n\n");
        assert_eq!(app.receive(counted(128 << 20)), [""; 0], "the client waits for the body");
        let kind = DecodeErrorKind::BodyTooLong { limit: 128 << 20 };
        assert_eq!(ClientEnd::connected(version).decode_error(counted((128 << 20) + 1)), kind);
    }
    let connected = format!("CONNECTED\nversion:1.2\nk:{}\n\n\0", "x".repeat(60_000));
    assert_eq!(ClientEnd::new(config()).receive(connected), ["CONNECTED 1.2"]);
}
