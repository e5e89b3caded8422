//! Relaying frames from one session to another, as a proxy does, between all versions.

use std::assert_matches;

use crate::prelude::*;

/// The SEND that a server of that version reads from these bytes.
fn received(version: Version, bytes: &str) -> Frame {
    let mut broker = ServerEnd::connected(version);
    broker.feed(bytes);
    let Some(server::Event::Send { frame, responder }) = broker.event() else { panic!("no SEND") };
    assert_eq!(responder.wants_receipt(), bytes.contains("receipt:"));
    broker.server.confirm(responder);
    frame.into_frame()
}

#[test]
fn a_send_is_relayed_to_a_broker_of_another_version() {
    let plain = "SEND\ndestination:/queue/a\nk:v\nreceipt:r\ncontent-length:2\n\nhi\0";
    let colon = "SEND\nk:a\\cb\ndestination:/queue/a\\cb\n\n\0";
    let cases = [
        (V1_0, V1_2, plain, "SEND\ndestination:/queue/a\nk:v\ncontent-length:2\n\nhi\0"),
        (V1_2, V1_0, plain, "SEND\ndestination:/queue/a\nk:v\ncontent-length:2\n\nhi\0"),
        (V1_2, V1_0, colon, "SEND\ndestination:/queue/a:b\nk:a:b\n\n\0"),
        (V1_1, V1_2, colon, "SEND\ndestination:/queue/a\\cb\nk:a\\cb\n\n\0"),
        // 1.0 has no escapes, so the backslash is literal.
        (V1_0, V1_2, colon, "SEND\ndestination:/queue/a\\\\cb\nk:a\\\\cb\n\n\0"),
        (V1_0, V1_0, colon, "SEND\ndestination:/queue/a\\cb\nk:a\\cb\n\n\0"),
    ];
    for (from, to, bytes, expected) in cases {
        let frame = received(from, bytes);
        let mut app = ClientEnd::connected(to);
        app.client.send(&SendRequest::relay(&frame)).unwrap();
        assert_eq!(app.written(), [expected], "{from} to {to}");
    }
}

#[test]
fn relayed_send_drops_session_headers_and_accepts_new_ones() {
    let owned = "subscription:1\nmessage-id:2\nack:3\n";
    let frame = received(V1_2, &format!("SEND\ndestination:/q\n{owned}k:1\nreceipt:r\n\nx\0"));
    let mut app = ClientEnd::connected(V1_2);
    let transaction = app.client.begin().unwrap();
    let receipt = app.client.next_receipt();
    let request = SendRequest::relay(&frame).header("via", "proxy").receipt(receipt);
    app.client.send(&request.transaction(&transaction)).unwrap();
    let send = "SEND\ndestination:/q\nk:1\ntransaction:1\nvia:proxy\nreceipt:1\n\nx\0";
    assert_eq!(app.written(), ["BEGIN\ntransaction:1\n\n\0", send]);
}

#[test]
fn relayed_frame_is_refused_without_a_destination_or_with_an_unrepresentable_header() {
    let mut app = ClientEnd::connected(V1_0);
    let refused = |error: UsageError| Err(RequestError::from(error));
    let frame = Frame::builder(Command::Send).header("k", "v").build();
    let missing = refused(UsageError::MissingDestination);
    assert_eq!(app.client.send(&SendRequest::relay(&frame)), missing);
    let subscribe = SubscribeRequest::relay(&frame);
    assert_eq!(app.client.subscribe(&subscribe).map(|_| ()), missing);
    let frame = received(V1_2, "SEND\ndestination:/q\nk:a\\nb\n\n\0");
    let error = app.client.send(&SendRequest::relay(&frame)).unwrap_err();
    assert_matches!(error, RequestError::Usage(UsageError::Encode(_)));
    assert_eq!(app.written(), [""; 0], "nothing is queued");
}

#[test]
fn a_subscribe_is_relayed_with_an_id_of_the_new_session_and_resubscribed() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed(
        "SUBSCRIBE\nid:theirs\ndestination:/q\\ca\nack:client\nselector:a = 'b\\cc'\n\
                 receipt:r\n\n\0",
    );
    let Some(server::Event::Subscribe { frame, responder }) = broker.event() else {
        panic!("no SUBSCRIBE")
    };
    assert!(responder.wants_receipt());
    let frame = frame.as_frame();
    let mut app = ClientEnd::connected(V1_0);
    app.client.subscribe(&SubscribeRequest::relay(frame).header("via", "proxy")).unwrap();
    let lines = "id:1\ndestination:/q:a\nack:client\nselector:a = 'b:c'\nvia:proxy\n";
    assert_eq!(app.written(), [format!("SUBSCRIBE\n{lines}\n\0")]);
    app.reconnect(client_end::config());
    assert_eq!(app.written().len(), 1, "CONNECT");
    app.receive_connected("CONNECTED\nversion:1.1\n\n\0");
    let lines = lines.replace("q:a", "q\\ca").replace("b:c", "b\\cc");
    assert_eq!(app.written(), [format!("SUBSCRIBE\n{lines}receipt:renewal-1\n\n\0")]);
}

#[test]
fn a_message_is_relayed_to_a_subscriber_of_another_version() {
    for (version, expected) in [(V1_0, "k:a:b\n"), (V1_1, "k:a\\cb\n"), (V1_2, "k:a\\cb\n")] {
        let mut app = ClientEnd::connected(V1_2);
        app.subscribe("0", AckMode::Client);
        app.feed(
            "MESSAGE\nsubscription:0\nmessage-id:theirs\nack:theirs\ndestination:/q\nk:a\\cb\n\
             content-length:2\n\nhi\0",
        );
        let Some(Event::Message(message)) = app.event() else { panic!("no message") };
        let mut broker = ServerEnd::connected(version);
        broker.subscribe("ours", "client");
        let delivery = Delivery::relay_frame(message.as_frame()).build();
        let relayed = broker.send(0, &delivery, 1);
        let ack = if version == V1_2 { "ack:a1-0\n" } else { "" };
        let head = format!("subscription:ours\nmessage-id:1-0\n{ack}destination:/q\n{expected}");
        assert_eq!(relayed.0, format!("MESSAGE\n{head}content-length:2\n\nhi\0"));
    }
}

#[test]
fn ack_reports_whether_it_is_cumulative() {
    let cases = [
        (V1_2, "client", AckScope::Cumulative),
        (V1_1, "client-individual", AckScope::Individual),
        // `Dialect::ack_on_1_0`
        (V1_0, "client", AckScope::Cumulative),
    ];
    for (version, mode, scope) in cases {
        let (mut broker, messages) = ServerEnd::with_unacknowledged(version, mode, 3);
        broker.feed(messages[1].ack());
        let Some(server::Event::Ack { frame, deliveries, .. }) = broker.event() else {
            panic!("no ACK")
        };
        let count = if scope == AckScope::Cumulative { 2 } else { 1 };
        assert_eq!((frame.scope(), deliveries.len()), (scope, count));
        broker.feed("BEGIN\ntransaction:t\n\n\0");
        broker.feed(messages[2].settle("NACK", "transaction:t\n"));
        broker.feed("COMMIT\ntransaction:t\n\n\0");
        let Some(server::Event::Commit { operations, .. }) = broker.event() else {
            panic!("no COMMIT")
        };
        let [server::TransactionOperation::Nack { frame, .. }] = &operations[..] else {
            panic!("no NACK")
        };
        assert_eq!(frame.scope(), scope, "{version} {mode}");
    }
}

#[test]
fn gateway_changes_the_destination_and_removes_headers() {
    // 1.0 cannot represent the old destination or the removed name, which must not matter.
    let lines = "a\\cb:1\ndestination:/o\\nld\nk:v\na\\cb:2\ndestination:/second\nA:kept\n";
    let frame = received(V1_2, &format!("SEND\n{lines}\nhi\0"));
    for (version, new, written) in
        [(V1_0, "/n:", "/n:"), (V1_1, "/longer", "/longer"), (V1_2, "/n:", "/n\\c")]
    {
        let head = format!("destination:{written}\nk:v\nA:kept\n");
        let mut app = ClientEnd::connected(version);
        let send = SendRequest::relay(&frame).header("a", "added").destination(new);
        app.client.send(&send.remove_header("a:b").remove_header("a")).unwrap();
        let subscribe = SubscribeRequest::relay(&frame).destination(new).remove_header("a:b");
        app.client.subscribe(&subscribe.remove_header("destination")).unwrap();
        assert_eq!(
            app.written(),
            [format!("SEND\n{head}\nhi\0"), format!("SUBSCRIBE\nid:1\n{head}\n\0")]
        );

        let mut broker = ServerEnd::subscribed(server::Dialect::SPEC, version, &["auto"]);
        let delivery = Delivery::relay_frame(&frame).remove_header("destination").destination(new);
        let message = broker.send(0, &delivery.remove_header("a:b").remove_header("a").build(), 1);
        assert_eq!(
            message.0,
            format!("MESSAGE\nsubscription:0\nmessage-id:1\n{head}content-length:2\n\nhi\0")
        );
    }
}

#[test]
fn empty_replacement_destination_does_not_fall_back_to_the_relayed_one() {
    let frame = received(V1_2, "SEND\ndestination:/q\n\n\0");
    let mut client = ClientEnd::connected(V1_2).client;
    let missing = Some(UsageError::MissingDestination.into());
    assert_eq!(client.send(&SendRequest::relay(&frame).destination("")).err(), missing);
    assert_eq!(client.subscribe(&SubscribeRequest::relay(&frame).destination("")).err(), missing);
}

#[test]
fn gateway_filters_headers_with_a_predicate() {
    let lines = "Authorization:1\nk:drop\ndestination:/q\nauthorization:2\nk:v\na\\cb:c\\nd\n\
                 AUTHORIZATION:3\nreceipt:r\ncontent-length:2\n";
    let frame = received(V1_2, &format!("SEND\n{lines}\nhi\0"));
    let mut seen = Vec::new();
    let mut keep = |name: &str, value: &str| {
        seen.push(format!("{name}={value}"));
        !name.eq_ignore_ascii_case("authorization") && name != "a:b"
    };
    let keep_too = |_: &str, value: &str| value != "drop";
    let head = "destination:/q\nk:v\nlater:drop\n";

    // 1.0 cannot represent one of the removed headers, which must not matter.
    let mut app = ClientEnd::connected(V1_0);
    let send = SendRequest::relay(&frame).header("added", "drop").retain_headers(&mut keep);
    app.client.send(&send.retain_headers(keep_too).header("later", "drop")).unwrap();
    assert_eq!(app.written(), [format!("SEND\n{head}content-length:2\n\nhi\0")]);

    let request = SubscribeRequest::relay(&frame).header("added", "drop").retain_headers(&mut keep);
    app.client.subscribe(&request.retain_headers(keep_too).header("later", "drop")).unwrap();
    assert_eq!(app.written(), [format!("SUBSCRIBE\nid:1\n{head}\n\0")]);

    let mut broker = ServerEnd::subscribed(server::Dialect::SPEC, V1_0, &["auto"]);
    let delivery = Delivery::relay_frame(&frame).header("added", "drop").retain_headers(&mut keep);
    let delivery = delivery.retain_headers(keep_too).header("later", "drop").build();
    let expected = format!("MESSAGE\nsubscription:0\nmessage-id:1\n{head}content-length:2\n\nhi\0");
    assert_eq!(broker.send(0, &delivery, 1).0, expected);

    let each = "Authorization=1 k=drop authorization=2 k=v a:b=c\nd AUTHORIZATION=3 added=drop";
    assert_eq!(seen.join(" "), [each; 3].join(" "));
}

#[test]
fn filtering_out_a_replacement_does_not_restore_the_relayed_header() {
    let frame = received(V1_2, "SEND\ndestination:/q\nuser:forged\n\n\0");
    let keep = |_: &str, value: &str| value == "forged";
    let mut app = ClientEnd::connected(V1_2);
    let send = SendRequest::relay(&frame).set_header("user", "alice").retain_headers(keep);
    app.client.send(&send.set_header("via", "gateway")).unwrap();
    assert_eq!(app.written(), ["SEND\ndestination:/q\nvia:gateway\n\n\0"]);
}
