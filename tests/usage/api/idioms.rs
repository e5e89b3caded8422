//! The standard traits and short forms that a Rust programmer tries first.
//!
//! `bytes::Buf` is deliberately not imported.

use core::time::Duration;

use stomp_proto::client::{self, SendRequest};
use stomp_proto::codec::{DecodeErrorKind, Decoder, Item, Scanner, Step};
use stomp_proto::server::{ConnectResponse, Delivery, Event};
use stomp_proto::{AckMode, HeartBeat, Server, ServerConfig, Version};
use stomp_test::client_end::{ClientEnd, config};
use stomp_test::end::End;

#[test]
fn client_events_return_a_header_by_name() {
    let mut app = ClientEnd::new(config());
    let connected = app.receive_connected("CONNECTED\nversion:1.2\nk:a\\cb\nk:later\n\n\0");
    assert_eq!(connected.header("k").as_deref(), Some("a\\cb"), "CONNECTED has no escapes");
    assert_eq!(connected.header("K"), None);

    app.feed("MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/q\nk:a\\cb\nk:later\n\n\0");
    let Some(client::Event::Message(message)) = app.event() else { panic!("no message") };
    assert_eq!(message.header("k").as_deref(), Some("a:b"));
    assert_eq!(message.header("K"), None);
}

#[test]
fn server_events_return_a_header_by_name() {
    let mut server = Server::new(ServerConfig::new(), Duration::ZERO);
    for command in [
        "CONNECT\naccept-version:1.2\nhost:h",
        "SEND\ndestination:/q",
        "SUBSCRIBE\nid:0\ndestination:/q\nack:client",
        "ACK\nid:a",
        "UNSUBSCRIBE\nid:0",
        "DISCONNECT",
    ] {
        server.receive(format!("{command}\nk:a\\cb\nk:later\n\n\0").as_bytes());
        match server.poll_event(Duration::ZERO).unwrap() {
            Event::Connect { frame, responder } => {
                assert_eq!(frame.header("k").as_deref(), Some("a\\cb"), "CONNECT has no escapes");
                server.accept(responder, &ConnectResponse::new("s")).unwrap();
            }
            Event::Subscribe { frame, responder } => {
                assert_eq!(frame.header("k").as_deref(), Some("a:b"));
                server.confirm(responder);
                let delivery = Delivery::builder("/q").ack_id("a").build();
                server.deliver(frame.subscription(), &delivery, ()).unwrap();
            }
            Event::Send { frame, .. } => assert_eq!(frame.header("k").unwrap(), "a:b"),
            Event::Ack { frame, .. } => assert_eq!(frame.header("k").unwrap(), "a:b"),
            Event::Unsubscribe { frame, .. } => assert_eq!(frame.header("k").unwrap(), "a:b"),
            Event::Disconnect { frame, .. } => assert_eq!(frame.header("k").unwrap(), "a:b"),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn for_loop_yields_repeated_headers_and_skips_malformed_lines() {
    let bytes = "CONNECTED\nbroken\nk:1\nbroken\nbroken\nversion:1.2\nk:2\nbroken\n\n\0";
    let connected = ClientEnd::new(config()).receive_connected(bytes);
    let headers = connected.headers();
    let mut lines = Vec::new();
    for header in headers {
        lines.push(format!("{}:{}", header.name(), header.value()));
    }
    assert_eq!(lines, ["k:1", "version:1.2", "k:2"]);
    assert!((&headers).into_iter().eq(headers.iter()));

    let mut rest = headers.into_iter();
    assert!(!format!("{rest:?}").contains("\"2\""), "a custom header of CONNECTED is redacted");
    assert_eq!(rest.by_ref().count(), 3);
    assert_eq!((rest.next(), rest.size_hint()), (None, (0, Some(0))));
}

/// Returns the header `k` of a SEND with a body of `len` bytes. Both decoders must agree.
fn decode_by_default(version: Option<Version>, len: usize) -> Result<String, DecodeErrorKind> {
    let bytes = format!("SEND\nk:a\\cb\n\n{}\0", "x".repeat(len));
    let mut decoder = Decoder::default();
    let mut scanner = Scanner::default();
    if let Some(version) = version {
        decoder.set_version(version);
        scanner.set_version(version);
    }
    decoder.push(bytes.as_bytes());
    let owned = decoder.next_item().map(|item| {
        let Some(Item::Frame(frame)) = item else { panic!("{item:?}") };
        frame
    });
    let borrowed = scanner.advance(bytes.as_bytes()).map(|step| {
        let Step::Frame { frame, .. } = step else { panic!("{step:?}") };
        frame.to_frame()
    });
    assert_eq!(owned, borrowed);
    let frame = owned.map_err(|error| error.kind)?;
    Ok(frame.header("k").unwrap().into_owned())
}

#[test]
fn default_decoders_keep_escapes_and_limit_bodies_until_the_version_is_set() {
    let limit = 16 * 1024;
    assert_eq!(decode_by_default(None, limit).unwrap(), "a\\cb");
    assert_eq!(decode_by_default(None, limit + 1), Err(DecodeErrorKind::BodyTooLong { limit }));
    assert_eq!(decode_by_default(Some(Version::V1_2), limit + 1).unwrap(), "a:b");
}

#[test]
fn ack_mode_parses_only_its_wire_spelling() {
    for mode in [AckMode::Auto, AckMode::Client, AckMode::ClientIndividual] {
        assert_eq!(mode.to_string().parse(), Ok(mode));
    }
    for text in ["", "manual", "Client", "client_individual", " auto"] {
        assert_eq!(
            text.parse::<AckMode>().unwrap_err().to_string(),
            "not an acknowledgement mode: expected auto, client or client-individual"
        );
    }
}

#[test]
fn heart_beat_parses_only_its_wire_spelling() {
    assert_eq!("1000,2000".parse(), Ok(HeartBeat { outgoing: 1000, incoming: 2000 }));
    assert_eq!("0,0".parse(), Ok(HeartBeat::NONE));
    for text in ["", "1000", "1000, 2000", "1s,2s", "-1,0", "1,2,3"] {
        assert_eq!(
            text.parse::<HeartBeat>().unwrap_err().to_string(),
            "not a heart-beat value: expected OUTGOING,INCOMING in milliseconds, such as 10000,5000"
        );
    }
}

#[test]
fn outbox_len_counts_unwritten_bytes() {
    let mut app = ClientEnd::connected(Version::V1_2);
    assert_eq!(app.client.outbox().len(), 0);
    // The outbox shares a body of this size instead of copying it.
    app.client.send(&SendRequest::new("/q").body("x".repeat(2000))).unwrap();
    let len = "SEND\ndestination:/q\ncontent-length:2000\n\n\0".len() + 2000;
    assert_eq!(app.client.outbox().len(), len);
    app.take_bytes(100);
    assert_eq!(app.client.outbox().len(), len - 100);
}
