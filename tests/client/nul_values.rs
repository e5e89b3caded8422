//! A NUL in a header. In a value of a MESSAGE, a lenient client keeps the line as malformed. Elsewhere
//! it is fatal.

use fastrand::Rng;

use crate::prelude::*;

const REQUIRED: &str = "subscription:0\nmessage-id:m\nack:a\ndestination:/q\n";

/// Feeds `bytes` in reads of `read_len`, and returns the events.
fn events(app: &mut ClientEnd, bytes: &[u8], read_len: usize) -> Vec<Event> {
    let mut events = Vec::new();
    for read in bytes.chunks(read_len) {
        app.feed(read);
        events.extend(core::iter::from_fn(|| app.event()));
    }
    events
}

/// Asserts that the session ends at the first NUL, without waiting for further bytes.
#[track_caller]
fn assert_fatal(mut app: ClientEnd, bytes: &str, read_len: usize) {
    let before = app.client.stats().bytes_received;
    let nul = bytes.find('\0').unwrap();
    let events = events(&mut app, &bytes.as_bytes()[..=nul], read_len);
    let [Event::Closed(CloseReason::Protocol(ProtocolError::Decode(error)))] = &events[..] else {
        panic!("{bytes:?}: {events:?}")
    };
    assert_eq!((error.kind, error.offset), (DecodeErrorKind::NulInHead, before + nul as u64));
}

/// requirement F-027
#[test]
fn line_with_a_nul_in_its_value_is_set_aside() {
    let long = format!("k:{}", "x\0".repeat(100));
    for line in
        ["k:\0", "k:a\0b", "k:\0\0:\0", "k:\\\0", "é:é\0", ":\0", "content-lengths:1\0", &long]
    {
        for (version, eol) in [(V1_0, "\n"), (V1_1, "\n"), (V1_2, "\n"), (V1_2, "\r\n")] {
            // The second frame has a valid line, off the fast path, where the first has its NUL.
            let odd = format!("MESSAGE\n{line}\n{REQUIRED}{line}\ncontent-length:3\n\na\0b\0");
            let plain = format!("MESSAGE\nk:é\n{REQUIRED}\nplain\0");
            let bytes = (odd + &plain).replace('\n', eol);
            for read_len in [1, 2, 7, 64, 1000] {
                let mut app = ClientEnd::subscribed(version, AckMode::Client);
                let events = events(&mut app, bytes.as_bytes(), read_len);
                let [Event::Message(odd), Event::Message(plain)] = &events[..] else {
                    panic!("{bytes:?}: {events:?}")
                };
                let kept: Vec<_> = odd.as_frame().malformed_headers().collect();
                assert_eq!(kept, [line.as_bytes(); 2]);
                assert_eq!((odd.headers().len(), &odd.body()[..]), (5, &b"a\0b"[..]));
                app.client.ack(&odd.token().unwrap()).unwrap();
                assert_eq!(plain.headers().get("k").as_deref(), Some("é"));
            }
        }
    }
}

/// RabbitMQ escapes a binary id as in STOMP 1.2, and leaves its other bytes as they are.
#[test]
fn any_binary_correlation_id_is_delivered() {
    let mut rng = Rng::with_seed(27);
    let mut app = ClientEnd::subscribed(V1_2, AckMode::Client);
    let mut ids_with_nul = 0;
    for _ in 0..2000 {
        let mut line = b"correlation-id:".to_vec();
        for _ in 0..16 {
            match rng.u8(..) {
                b'\n' => line.extend(b"\\n"),
                b'\r' => line.extend(b"\\r"),
                b':' => line.extend(b"\\c"),
                b'\\' => line.extend(b"\\\\"),
                byte => line.push(byte),
            }
        }
        let bytes = [b"MESSAGE\n", REQUIRED.as_bytes(), &line, b"\n\njob\0"].concat();
        let events = events(&mut app, &bytes, rng.usize(1..=100));
        let [Event::Message(message)] = &events[..] else { panic!("{events:?}") };
        assert_eq!(message.body(), "job");
        if line.contains(&0) {
            ids_with_nul += 1;
            assert_eq!(message.as_frame().malformed_headers().collect::<Vec<_>>(), [&line]);
        }
    }
    assert!(ids_with_nul > 50, "{ids_with_nul}");
}

/// requirement F-027
#[test]
fn nul_anywhere_else_in_a_head_is_fatal() {
    for bytes in [
        "MESSAGE\nk\0:v",
        "MESSAGE\n\0",
        "MESSAGE\nk:v\n\0",
        "MESSAGE\nk:v\nno colon\0",
        "MESSAGE\nk\\c\0",
        "MESSAGE\ncontent-length:\0",
        "MESSAGE\ncontent-length:1\0",
        "MESSAGE\ncontent-length:1\ncontent-length:1\0",
        "MESSAGE\ncontent-length:é:\0",
        "RECEIPT\nreceipt-id:1\0",
        "ERROR\nmessage:a\0",
        "CONNECTED\nk:\0",
    ] {
        for read_len in [1, 1000] {
            for version in Version::ALL {
                assert_fatal(ClientEnd::connected(version), bytes, read_len);
            }
            assert_fatal(ClientEnd::new(config()), bytes, read_len);
        }
    }
    assert_fatal(ClientEnd::new(config()), "MESSAGE\nk:\0", 1);
    let after_a_tolerated_one = "MESSAGE\nk:\0\nname\0";
    assert_eq!(
        ClientEnd::connected(V1_2).decode_error(after_a_tolerated_one),
        DecodeErrorKind::NulInHead
    );
}

#[test]
fn stricter_settings_refuse_a_nul_in_a_value() {
    let almost_lenient = Leniency { nul_in_value: Tolerance::Refuse, ..Leniency::LENIENT };
    for stricter in [
        config().leniency(Leniency::STRICT),
        config().leniency(almost_lenient),
        config().malformed_header(MalformedHeader::Reject),
    ] {
        assert_fatal(ClientEnd::connected_with(stricter.clone(), V1_2), "MESSAGE\nk:\0", 1);

        let mut app = ClientEnd::connected(V1_2);
        app.reconnect(stricter);
        app.receive_connected("CONNECTED\nversion:1.2\n\n\0");
        assert_fatal(app, "MESSAGE\nk:\0", 1);
    }
}

#[test]
fn line_with_a_nul_counts_towards_the_limits() {
    let mut app = ClientEnd::connected_with(limited(|limits| limits.max_headers = 2), V1_2);
    let error = app.decode_error("MESSAGE\na:\0\nb:\0\nc:\0\n");
    assert_eq!(error, DecodeErrorKind::TooManyHeaders { limit: 2 });
    let mut app = ClientEnd::connected_with(limited(|limits| limits.max_head_len = 100), V1_2);
    let error = app.decode_error(format!("MESSAGE\na:{}", "\0".repeat(100)));
    assert_eq!(error, DecodeErrorKind::HeadTooLong { limit: 100 });
}

/// The next hop could end the frame at the NUL, and read the rest as another frame.
#[test]
fn line_with_a_nul_is_never_passed_on() {
    let mut app = ClientEnd::subscribed(V1_2, AckMode::Auto);
    let message = app.message(format!("MESSAGE\n{REQUIRED}k:\0SEND\nkept:1\n\nx\0"));
    app.client.send(&SendRequest::relay(message.as_frame())).unwrap();
    assert_eq!(app.written(), ["SEND\ndestination:/q\nkept:1\n\nx\0"]);

    let mut out = BytesMut::new();
    encode(message.as_frame().as_frame_ref(), V1_2, ContentLength::Omit, &mut out).unwrap();
    assert_eq!(out, format!("MESSAGE\n{REQUIRED}kept:1\n\nx\0"));

    let mut broker = server_end::ServerEnd::subscribed(server::Dialect::SPEC, V1_2, &["auto"]);
    let relayed = broker.send(0, &server::Delivery::relay_frame(message.as_frame()).build(), 1);
    assert!(relayed.0.ends_with("destination:/q\nkept:1\ncontent-length:1\n\nx\0"), "{relayed:?}");
}

#[test]
fn tolerated_nul_does_not_affect_the_next_frame() {
    for read_len in [1, 7, 1000] {
        // In both frames, the line under test starts at the same offset.
        for before in ["", "a:1\n", REQUIRED] {
            let message = |line| format!("MESSAGE\n{before}{line}\n{REQUIRED}\n\0");
            let mut app = ClientEnd::subscribed(V1_2, AckMode::Auto);
            let bytes = message("k:\0") + &message("k:é");
            let received = events(&mut app, bytes.as_bytes(), read_len);
            let [Event::Message(first), Event::Message(second)] = &received[..] else {
                panic!("{bytes:?}: {received:?}")
            };
            assert_eq!(first.headers().get("k"), None);
            assert_eq!(second.headers().get("k").as_deref(), Some("é"));
            assert_eq!(second.as_frame().malformed_headers().count(), 0);

            // RECEIPT is as long as MESSAGE, but may not have a NUL in a value.
            app.message(message("k:\0"));
            assert_fatal(app, &format!("RECEIPT\n{before}k:\0"), read_len);
        }
    }
}

#[test]
fn later_line_does_not_replace_one_with_a_nul() {
    let mut app = ClientEnd::subscribed(V1_2, AckMode::Auto);
    let message = app.message(message("0", "m").replace("\n\n", "\nuser:a\0b\nuser:admin\n\n"));
    assert_eq!(message.header("user"), None);
    app.client.send(&SendRequest::relay(message.as_frame())).unwrap();
    assert_eq!(app.written(), ["SEND\ndestination:/q\n\nx\0"]);
}
