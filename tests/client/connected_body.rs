//! A body in CONNECTED, which STOMP 1.0 tolerates and later versions forbid.

use crate::prelude::*;

fn connected(version: Version, body: &str) -> String {
    format!("CONNECTED\nversion:{version}\n\n{body}\0")
}

#[test]
fn default_client_returns_the_body_and_continues() {
    for version in Version::ALL {
        for body in ["", "\n", "catalogue"] {
            let mut app = ClientEnd::new(config());
            let event = app.receive_connected(connected(version, body) + &message("1", "m"));
            assert_eq!(event.body(), body);
            let is_deviation = version > V1_0 && !body.is_empty();
            let expected = is_deviation.then_some(Deviation::ConnectedBody);
            assert!(event.deviations().eq(expected), "{body:?} on {version}");
            assert_eq!(app.events(), ["MESSAGE m"]);
        }
    }
    assert_eq!(Deviation::ConnectedBody.to_string(), "CONNECTED with a body");
}

/// requirement C-032
#[test]
fn leniency_can_refuse_the_body_from_1_1_on() {
    let almost_lenient = Leniency { connected_body: Tolerance::Refuse, ..Leniency::LENIENT };
    for leniency in [Leniency::STRICT, almost_lenient] {
        let app = || ClientEnd::new(config().leniency(leniency));
        for version in [V1_1, V1_2] {
            assert_eq!(
                app().close_reason(connected(version, "body")),
                CloseReason::Protocol(ProtocolError::UnexpectedBody(Command::Connected))
            );
            assert_eq!(app().receive_connected(connected(version, "")).body(), "");
        }
        assert_eq!(app().receive_connected(connected(V1_0, "body")).body(), "body");
    }
}

#[test]
fn frame_is_encoded_without_the_body_and_its_length() {
    for version in Version::ALL {
        for lines in [
            "a:1\nb:2\n",
            "content-length:4\na:1\nb:2\n",
            "a:1\ncontent-length:4\nb:2\ncontent-length:4\n",
            "a:1\r\ncontent-length:4\r\nbroken\r\nb:2\r\n",
        ] {
            let bytes = format!("CONNECTED\nversion:{version}\n{lines}\nbody\0");
            let event = ClientEnd::new(config()).receive_connected(bytes);
            assert_eq!(event.body(), "body");
            let frame = event.into_frame();
            assert!(frame.malformed_headers().eq(lines.matches("broken").map(str::as_bytes)));
            let mut out = BytesMut::new();
            encode(frame.as_frame_ref(), version, ContentLength::Automatic, &mut out).unwrap();
            assert_eq!(out, format!("CONNECTED\nversion:{version}\na:1\nb:2\n\n\0"), "{lines:?}");
        }
    }
    let without_body = "CONNECTED\nversion:1.2\ncontent-length:0\n\n\0";
    let event = ClientEnd::new(config()).receive_connected(without_body);
    assert_eq!(event.header("content-length").as_deref(), Some("0"));
}

#[test]
fn debug_omits_the_body() {
    for version in Version::ALL {
        let mut app = ClientEnd::new(config());
        let event = app.receive_connected(connected(version, "hush"));
        let shown = format!("{event:?} {:?} {:?}", event.as_frame(), app.client);
        assert!(!shown.contains("hush"), "{shown}");
    }
}

#[test]
fn max_connect_head_len_limits_the_body() {
    let limit = 64 * 1024;
    let event = ClientEnd::new(config()).receive_connected(connected(V1_2, &"x".repeat(limit)));
    assert_eq!(event.body().len(), limit);

    let longer = connected(V1_2, &"x".repeat(limit + 1));
    assert_eq!(
        ClientEnd::new(config()).decode_error(&longer),
        DecodeErrorKind::BodyTooLong { limit }
    );
    let raised = limited(|limits| limits.max_connect_head_len = limit + 1);
    assert_eq!(ClientEnd::new(raised).receive(&longer), ["CONNECTED 1.2"]);
}

/// Each message is moved as an `Event`, so the body must not add to its size.
#[test]
fn event_adds_at_most_64_bytes_to_its_frame() {
    assert!(size_of::<Event>() <= size_of::<Frame>() + 64);
}
