//! The bytes of MESSAGE in each version and mode, and which headers are relayed, dropped or refused.

use crate::prelude::*;

/// Returns the part of the delivery's MESSAGE that follows the generated ids.
fn tail(delivery: DeliveryBuilder) -> String {
    let message = ServerEnd::subscribed(LENIENT, V1_2, &["auto"]).send(0, &delivery.build(), 1);
    message.0.strip_prefix("MESSAGE\nsubscription:0\nmessage-id:1\n").unwrap().to_owned()
}

/// Returns the frame that the application gets for this SEND.
pub(crate) fn send(version: Version, head: &str, body: &str) -> SendFrame {
    let mut broker = ServerEnd::connected(version);
    broker.feed(format!("SEND\n{head}\n{body}\0"));
    match broker.event() {
        Some(Event::Send { frame, .. }) => frame,
        other => panic!("{other:?}"),
    }
}

/// requirements M-001 to M-007, SU-010, SU-016
#[test]
fn message_has_the_exact_expected_bytes() {
    let delivery = Delivery::builder("/q:1").header("foo", "a:b").body("hi").build();
    let chosen = Delivery::builder("/q").message_id("m:1").ack_id("t:1").body("hi").build();
    let tail = "destination:/q\\c1\nfoo:a\\cb\ncontent-length:2\n\nhi\0";
    let plain = "destination:/q\ncontent-length:2\n\nhi\0";
    for (version, mode, generated_ids, chosen_ids) in [
        (V1_0, "auto", "message-id:1\n", "message-id:m:1\n"),
        (V1_0, "client", "message-id:1-0\n", "message-id:m:1\n"),
        (V1_1, "auto", "message-id:1\n", "message-id:m\\c1\n"),
        (V1_1, "client", "message-id:1-0\n", "message-id:m\\c1\n"),
        (V1_1, "client-individual", "message-id:1-0\n", "message-id:m\\c1\n"),
        (V1_2, "auto", "message-id:1\n", "message-id:m\\c1\n"),
        (V1_2, "client", "message-id:1-0\nack:a1-0\n", "message-id:m\\c1\nack:t\\c1\n"),
        (V1_2, "client-individual", "message-id:1-0\nack:a1-0\n", "message-id:m\\c1\nack:t\\c1\n"),
    ] {
        let mut broker = ServerEnd::connected(version);
        broker.subscribe("s:0", mode);
        let tail = if version == V1_0 { tail.replace("\\c", ":") } else { tail.to_owned() };
        let message = broker.send(0, &delivery, 1);
        assert_eq!(message.0, format!("MESSAGE\nsubscription:s:0\n{generated_ids}{tail}"));
        let message = broker.send(0, &chosen, 2);
        assert_eq!(message.0, format!("MESSAGE\nsubscription:s:0\n{chosen_ids}{plain}"));
        let open = if mode == "auto" { 0 } else { 2 };
        assert_eq!(broker.server.unacknowledged(), open, "{version} {mode}");
    }
}

/// requirement SU-010
#[test]
fn auto_mode_returns_the_value_immediately() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.subscribe("a", "auto");
    broker.subscribe("c", "client");
    let delivery = Delivery::builder("/q").build();
    let auto = broker.try_deliver(0, &delivery, 7).unwrap();
    assert_eq!((auto.settled, auto.dropped_headers), (Some(7), 0));
    let client = broker.try_deliver(1, &delivery, 8).unwrap();
    assert_eq!(client.settled, None);
    assert!(auto.tag < client.tag, "both modes share one sequence");
    assert_eq!((auto.tag.to_string(), client.tag.to_string()), ("1".into(), "2".into()));
    broker.server.handle_eof();
    let Some(Event::Closed { open, .. }) = broker.event() else { panic!("not closed") };
    assert_eq!(
        open.iter().map(|entry| (entry.tag, entry.value)).collect::<Vec<_>>(),
        [(client.tag, 8)]
    );
}

/// requirements B-004, B-005
#[test]
fn message_with_a_body_has_content_length_unless_omitted() {
    for (body, length, line) in [
        ("", ContentLength::Automatic, ""),
        ("é", ContentLength::Automatic, "content-length:2\n"),
        ("hi", ContentLength::Omit, ""),
        ("h\0i", ContentLength::Omit, "content-length:3\n"),
    ] {
        let delivery = Delivery::builder("/q").body(body).content_length(length);
        assert_eq!(tail(delivery), format!("destination:/q\n{line}\n{body}\0"));
    }
}

/// requirements S-005, S-008, M-006, M-009
#[test]
fn relayed_send_keeps_all_but_the_reserved_headers() {
    let owned = "subscription:9\nmessage-id:9\nack:9\nreceipt:9\ndestination:/b\n";
    let others = "content-type:text/plain\nFoo:1\nk\\\\:\\n\\c\nfoo:Hello\nempty:\n\
        redelivered:true\nmessage\\\\-id:1\n";
    let head = format!("foo:World\ndestination:/a\n{owned}{others}content-length:2\n");
    let expected = format!("destination:/a\nfoo:World\n{others}server:s\ncontent-length:2\n\nhi\0");
    assert_eq!(tail(Delivery::relay(&send(V1_2, &head, "hi")).header("server", "s")), expected);
}

/// A subscriber reads a header's first value, so a relayed one would override the server's.
#[test]
fn added_header_replaces_only_the_relayed_ones_of_its_name() {
    let frame = send(V1_2, "user:admin\nvia:a\ndestination:/a\nuser:root\nk\\c:1\nvia:b\n", "old");
    let delivery =
        Delivery::relay(&frame).header("tag", "x").destination("/b").header("user", "ann");
    let delivery = delivery.body("").header("tag", "y").header("user", "bob").header("k:", "2");
    let expected = "destination:/b\nvia:a\nvia:b\ntag:x\nuser:ann\ntag:y\nuser:bob\nk\\c:2\n\n\0";
    assert_eq!(tail(delivery), expected);
}

/// A small queued message must not keep its whole read buffer alive.
#[test]
fn a_relayed_body_is_copied_up_to_64_kib_and_shared_above() {
    for (len, is_shared) in [(64 * 1024, false), (64 * 1024 + 1, true)] {
        let frame = send(V1_2, "destination:/a\n", &"x".repeat(len));
        let delivery = Delivery::relay(&frame).build();
        let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["auto"]);
        broker.try_deliver(0, &delivery, 1).unwrap();
        let outbox = broker.server.outbox();
        outbox.advance(outbox.chunk().len());
        assert_eq!(outbox.chunk().len(), len);
        assert_eq!(outbox.chunk().as_ptr() == frame.body().as_ptr(), is_shared, "{len} bytes");
    }
}

#[test]
fn reserved_headers_are_dropped_from_any_source() {
    let names = "subscription message-id ack destination content-length receipt transaction";
    let delivery =
        names.split(' ').fold(Delivery::builder("/q"), |builder, name| builder.header(name, "9"));
    assert_eq!(tail(delivery.body("x")), "destination:/q\ncontent-length:1\n\nx\0");
}

#[test]
fn header_that_no_version_can_encode_is_always_dropped() {
    let delivery = Delivery::builder("/q").header("", "v").header("nul", "\0").header("n\0", "");
    for version in [V1_0, V1_1, V1_2] {
        let mut broker = ServerEnd::subscribed(LENIENT, version, &["auto"]);
        let delivered = broker.try_deliver(0, &delivery.clone().build(), 1).unwrap();
        assert_eq!(delivered.dropped_headers, 3);
        let bare = "MESSAGE\nsubscription:0\nmessage-id:1\ndestination:/q\n\n\0";
        assert_eq!(broker.written(), [bare]);
    }
}

#[test]
fn destination_and_message_id_are_never_dropped() {
    let unrepresentable = |name: &str, version| {
        let command = Command::Message;
        UsageError::Encode(EncodeError::Unrepresentable { name: name.into(), command, version })
    };
    let plain = Delivery::builder("/q");
    for (version, delivery, name) in [
        (V1_0, Delivery::builder("a\nb"), "destination"),
        (V1_0, Delivery::builder(" /q"), "destination"),
        (V1_1, Delivery::builder("a\rb"), "destination"),
        (V1_2, Delivery::builder("a\0b"), "destination"),
        (V1_0, plain.clone().message_id("a\nb"), "message-id"),
        (V1_1, plain.clone().message_id("a\r"), "message-id"),
        (V1_2, plain.clone().message_id("\0"), "message-id"),
        (V1_2, plain.ack_id("\0"), "ack"),
    ] {
        let mut broker = ServerEnd::subscribed(LENIENT, version, &["client"]);
        assert_eq!(
            broker.cannot_deliver(0, &delivery.build()),
            unrepresentable(name, version).into(),
            "{version} {name}"
        );
        assert_eq!(broker.written(), NOTHING, "nothing is queued");
        assert_eq!(broker.server.unacknowledged(), 0);
        let next = broker.deliver(0, 8);
        assert_eq!(next.header("message-id"), Some("1-0"), "the refusal used up no id");
    }
}

/// requirement W-007, W-008
#[test]
fn each_outgoing_frame_is_marked_as_text_or_binary() {
    let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["auto"]);
    for body in [&b"hi"[..], b"\xff"] {
        broker.try_deliver(0, &Delivery::builder("/q").body(body).build(), 1).unwrap();
    }
    let outbox = broker.server.outbox();
    let kinds = core::iter::from_fn(|| outbox.next_frame()).map(|frame| frame.is_text);
    assert_eq!(kinds.collect::<Vec<_>>(), [true, false]);
}

/// requirement F-029
#[test]
fn line_ending_after_frames_is_configurable() {
    let config = ServerConfig::new().frame_end(FrameEnd::NulAndEol);
    let mut broker = ServerEnd::new(config);
    broker.receive("CONNECT\naccept-version:1.2\nhost:h\n\n\0");
    broker.accept(&ConnectResponse::new("s1"));
    assert_eq!(broker.written(), ["CONNECTED\nversion:1.2\nsession:s1\nheart-beat:0,0\n\n\0\n"]);
    broker.subscribe("0", "auto");
    // A copied and a shared body, each after the idle session has freed its buffers.
    for (minute, body) in [(1, "x"), (2, &"x".repeat(5000))] {
        broker.advance_to(minute * 60_000);
        assert_eq!(broker.events_at(minute * 60_000 + 1), NOTHING);
        assert_eq!(broker.written(), NOTHING);
        broker.try_deliver(0, &Delivery::builder("/q").body(body.to_owned()).build(), 1).unwrap();
        assert!(broker.written().concat().ends_with(&format!("\n\n{body}\0\n")));
    }
}

#[test]
fn set_header_replaces_every_relayed_header_of_that_name() {
    let head = "redelivered:false\ndestination:/q\nredelivered:no\nredelivered2:x\n";
    for (name, line) in [("k", "k"), ("a:b", "a\\cb")] {
        let relayed = Delivery::relay(&send(V1_2, &format!("{head}{line}:1\n"), "k:v\n"))
            .set_header("redelivered", "true")
            .set_header(name, "2")
            .set_header("new", "n".repeat(300))
            .set_header("destination", "/other");
        for (builder, body) in [(relayed.clone(), "k:v\n"), (relayed.body("four"), "four")] {
            let new = format!("redelivered:true\n{line}:2\nnew:{}\n", "n".repeat(300));
            let head = format!("destination:/q\nredelivered2:x\n{new}content-length:4\n");
            assert_eq!(tail(builder), format!("{head}\n{body}\0"));
        }
    }
}

#[test]
fn with_header_changes_that_header_of_a_built_message_and_nothing_else() {
    use stomp_proto::codec::ContentLength::{Automatic, Omit};

    for (len, value, length) in
        [(0, "v", Automatic), (4, "a:\r", Omit), (4, "", Automatic), (2000, "a:b", Automatic)]
    {
        let body = "x".repeat(len);
        let [copied, shared] = [
            Delivery::builder_with_body("/q", body.as_bytes()),
            Delivery::builder("/q").body(body),
        ]
        .map(|builder| {
            builder.header("k", value).message_id("m").ack_id("a").content_length(length)
        });
        let changed =
            copied.header("redelivered", "false").build().with_header("redelivered", "true");
        let expected = shared.header("redelivered", "true").build();
        for version in [V1_0, V1_1, V1_2] {
            let written = |delivery| {
                ServerEnd::with_unacknowledged(version, "client", 0).0.send(0, delivery, 1).0
            };
            assert_eq!(written(&changed), written(&expected));
        }
    }
}

#[test]
fn pieces_of_a_large_message_share_its_body_and_are_marked_as_text_or_binary() {
    for (pair, is_text) in [(*b"ab", true), ([0xc3, 0xa9], true), ([0xa9, 0xc3], false)] {
        let body = Bytes::from(pair.repeat(1000));
        let delivery = Delivery::builder("/q").body(body.clone()).build();
        for version in Version::ALL {
            let (mut broker, _) = ServerEnd::with_unacknowledged(version, "auto", 0);
            broker.try_deliver(0, &delivery.clone(), 1).unwrap();
            let pieces: Vec<_> =
                core::iter::from_fn(|| broker.server.outbox().next_piece()).collect();
            let head =
                "MESSAGE\nsubscription:0\nmessage-id:1\ndestination:/q\ncontent-length:2000\n\n";
            assert!(pieces.iter().map(|piece| &piece.bytes[..]).eq([
                head.as_bytes(),
                &body,
                b"\0"
            ]));
            assert_eq!(pieces[1].bytes.as_ptr(), body.as_ptr());
            assert!(pieces.iter().all(|piece| piece.is_text == is_text));
        }
    }
}

/// Their lengths decide whether head and body are copied or shared.
#[test]
fn relayed_message_is_intact_for_any_head_and_body_length() {
    for escape in ["", "\\c"] {
        for value_len in [0, 500, 960, 1024] {
            let head = format!("destination:/q\nk:{escape}{}\n", "v".repeat(value_len));
            for len in [1, 900, 1023, 1024, 65_536, 65_537] {
                let body = "x".repeat(len);
                let relayed = tail(Delivery::relay(&send(V1_2, &head, &body)));
                assert!(relayed == format!("{head}content-length:{len}\n\n{body}\0"), "{len}");
            }
        }
    }
}

#[test]
fn generated_message_ids_start_with_the_configured_prefix() {
    for version in Version::ALL {
        for (prefix, written) in [("s7-", "s7-"), (" a:\n%é", "%20a%3A%0A%25%C3%A9")] {
            let config = ServerConfig::new().message_id_prefix(prefix);
            let mut broker = ServerEnd::connected_with(config, version);
            broker.subscribe("0", "client-individual");
            broker.subscribe("1", "auto");
            // The application takes the id that would be generated next.
            let chosen = broker.send(0, &with_message_id(&format!("{written}2-1")), 1);
            let (generated, consumed) = (broker.deliver(0, 2), broker.deliver(1, 3));
            for (message, id) in [(&chosen, "2-1"), (&generated, "3-1"), (&consumed, "4")] {
                assert_eq!(message.header("message-id").unwrap(), format!("{written}{id}"));
            }
            assert_eq!(broker.receive(generated.ack().repeat(2)), ["ACK #0 [2]"]);
            assert_eq!(broker.receive(chosen.ack()), ["ACK #0 [1]"]);
            broker.refuses_ack("ACK\nid:3-1\nsubscription:0\nmessage-id:3-1\n\n\0");
        }
    }
}

#[test]
fn with_destination_changes_only_the_destination_of_a_built_message() {
    for (len, destination) in [(0, "/r"), (4, "/longer:\\name"), (2000, "r")] {
        let body = "x".repeat(len);
        let build = |destination| {
            let builder = Delivery::builder_with_body(destination, body.as_bytes());
            builder.header("k", "a:b").message_id("m").ack_id("a").build()
        };
        let changed = build("/q").with_destination(destination);
        let expected = build(destination);
        for version in Version::ALL {
            let written = |delivery| {
                ServerEnd::with_unacknowledged(version, "client", 0).0.send(0, delivery, 1).0
            };
            assert_eq!(written(&changed), written(&expected));
        }
    }
}
