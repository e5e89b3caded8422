//! How a session ends: it writes its output, closes its write side, and waits for the peer's EOF.

use crate::prelude::*;

fn failed() -> ServerEnd {
    let mut broker = ServerEnd::connected(V1_2);
    broker.server.fail(None::<Responder>, &ErrorResponse::new("going down"));
    broker
}

/// Known pitfall: closing before the ERROR is written, or not closing after it.
/// requirement ER-002
#[test]
fn error_is_written_before_the_stream_is_closed() {
    let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["auto"]);
    broker.server.fail(None::<Responder>, &ErrorResponse::new("going down"));
    assert_eq!(broker.cannot_deliver(0, &plain()), RequestError::Ended);
    assert!(!broker.has_closed_write());
    assert_eq!(broker.events(), ["CLOSED Failed: going down []"]);
    for byte in error("going down").chars() {
        assert!(!broker.has_closed_write() && !broker.is_finished());
        assert_eq!(broker.take_bytes(1), byte.to_string());
    }
    assert!(broker.has_closed_write() && !broker.is_finished());
    assert!(broker.wants_read(), "until the peer ends its stream");
    assert_eq!(broker.receive(SEND), NOTHING);
    broker.server.handle_eof();
    assert!(broker.is_finished() && !broker.wants_read());
}

#[test]
fn peer_that_never_closes_gets_the_close_timeout() {
    let mut broker =
        ServerEnd::connected_with(limited(|limits| limits.close_timeout = ms(700)), V1_2);
    broker.now = ms(100);
    broker.server.fail(None::<Responder>, &ErrorResponse::new("x"));
    assert_eq!(broker.events(), ["CLOSED Failed: x []"]);
    assert_eq!(broker.written(), [error("x")]);
    assert_eq!(broker.deadline(), Some(800));
    broker.advance_to(799);
    assert!(!broker.is_finished());
    broker.advance_to(800);
    assert!(broker.is_finished());
    assert_eq!(broker.deadline(), None);
}

/// The deadline is set as soon as `Closed` is returned, without a further `poll_event`.
#[test]
fn close_timeout_starts_with_the_closed_event() {
    for (mut broker, bytes) in [
        (ServerEnd::connected(V1_2), "ACK\nid:nope\n\n\0"),
        (ServerEnd::default(), "GET / HTTP/1.1\r\n"),
        (ServerEnd::new(limited(|limits| limits.connect_timeout = ms(300))), ""),
    ] {
        assert_eq!(broker.events_at(299), NOTHING);
        broker.advance_to(300);
        broker.feed(bytes);
        assert!(broker.next_event().unwrap().starts_with("CLOSED"));
        assert_eq!(broker.deadline(), Some(5300));
    }
}

#[test]
fn session_finishes_after_eof_once_output_is_written() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("BEGIN\ntransaction:t\nreceipt:b\n\n\0");
    assert_eq!(broker.receive_eof(), ["CLOSED Eof []"]);
    assert!(!broker.is_finished(), "the receipt is still to be written");
    assert_eq!(broker.written(), [receipt("b")]);
    assert!(broker.is_finished() && broker.has_closed_write());
}

/// requirements D-004, D-005, D-008, D-010
#[test]
fn disconnect_ends_the_session_when_it_is_confirmed() {
    for (line, written) in [("", vec![]), ("receipt:77\n", vec![receipt("77")])] {
        let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["client"]);
        let delivery = plain();
        broker.try_deliver(0, &delivery, 1).unwrap();
        broker.feed(format!("SEND\ndestination:/q\n\nx\0DISCONNECT\n{line}\n\0SEND\n"));
        assert_eq!(broker.events(), ["SEND /q \"x\"", "DISCONNECT"]);
        broker.confirm();
        assert!(!broker.has_closed_write());
        assert_eq!(broker.cannot_deliver(0, &delivery), RequestError::Ended);
        broker.confirm();
        assert_eq!(broker.events(), ["CLOSED Disconnected [1]"]);
        let mut all = broker.written();
        assert!(all.remove(0).starts_with("MESSAGE\n"), "nothing queued is withdrawn");
        assert_eq!(all, written);
        assert!(broker.has_closed_write());
    }
}

#[test]
fn lost_transport_discards_output() {
    let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["client"]);
    broker.try_deliver(0, &plain(), 1).unwrap();
    broker.feed("SEND\ndestination:/q\nreceipt:r\n\nx\0BEGIN\ntransaction:t\nreceipt:b\n\n\0");
    broker.server.handle_lost();
    assert_eq!(broker.written(), NOTHING);
    assert_eq!(
        broker.next_event().as_deref(),
        Some("SEND /q \"x\""),
        "earlier input is still processed"
    );
    assert_eq!(broker.confirm_and_write(), NOTHING, "the peer is gone");
    assert_eq!(broker.events(), ["CLOSED Lost [1]"]);
    assert!(broker.is_finished() && !broker.has_closed_write());
    assert_eq!(broker.written(), NOTHING);
}

#[test]
fn first_close_reason_wins() {
    let mut broker = failed();
    broker.server.handle_lost();
    assert_eq!(broker.events(), ["CLOSED Failed: going down []"]);

    let mut broker = failed();
    broker.server.handle_eof();
    assert_eq!(broker.events_at(1_000_000), ["CLOSED Failed: going down []"]);
    let mut broker = ServerEnd::connected(V1_2);
    broker.server.handle_eof();
    broker.server.handle_lost();
    assert_eq!(broker.receive_eof(), ["CLOSED Lost []"]);
}

#[test]
fn closed_is_reported_once_and_last() {
    let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["client"]);
    broker.server.fail(None::<Responder>, &ErrorResponse::new("going down"));
    assert_eq!(broker.events(), ["CLOSED Failed: going down []"]);
    assert_eq!(broker.server.subscription_name(broker.subscriptions[0]), None);
    broker.written();
    for turn in 1..=3 {
        broker.feed("SEND\ndestination:/q\n\nx\0CONNECT\n\n\0\u{ff}");
        broker.server.handle_eof();
        broker.server.handle_lost();
        broker.advance_to(turn * 10_000);
        assert_eq!((broker.events(), broker.written(), broker.deadline()), (vec![], vec![], None));
        assert!(broker.is_finished());
        assert_eq!(broker.server.unacknowledged(), 0);
        broker.server.fail(None::<Responder>, &ErrorResponse::new("x"));
        assert_eq!((broker.events(), broker.written()), (vec![], vec![]));
    }
}

#[test]
fn closed_lists_unacknowledged_deliveries_in_order() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.subscribe("b", "client-individual");
    broker.subscribe("a", "client");
    broker.subscribe("c", "auto");
    let first: Vec<_> = [(0, 1), (1, 2), (2, 3), (1, 4), (0, 5)]
        .map(|(subscription, value)| broker.deliver(subscription, value))
        .into();
    assert_eq!(broker.receive(first[0].ack()), ["ACK #0 [1]"]);
    broker.unsubscribe("a");
    broker.deliver(0, 6);
    broker.feed("ACK\nid:nope\n\n\0");
    assert_eq!(broker.events(), ["CLOSED Protocol(UnknownDelivery) [2, 4, 5, 6]"]);
}

#[test]
fn debug_shows_the_current_state() {
    let (broker, _) = ServerEnd::with_unacknowledged(V1_2, "client", 2);
    let server = "Server { state: Connected(V1_2), subscriptions: 1, unacknowledged: 2, .. }";
    assert_eq!(format!("{:?}", broker.server), server);
    let delivery = Delivery::builder("/q").message_id("m").header("k", "v").body("four").build();
    let shown = "Delivery { message_id: Some(\"m\"), body_len: 4, .. }";
    assert_eq!(format!("{delivery:?}"), shown);
    let accept = ConnectResponse::new("s").server("b/1").header("token", "secret");
    let shown = "ConnectResponse { session: \"s\", server: Some(\"b/1\"), \
                 heart_beat: None, headers: [\"token\"] }";
    assert_eq!(format!("{accept:?}"), shown);
}

#[test]
fn half_closed_client_still_gets_its_answers() {
    let mut broker = ServerEnd::default();
    broker
        .feed("CONNECT\naccept-version:1.2\n\n\0SUBSCRIBE\nid:0\ndestination:/q\nreceipt:1\n\n\0");
    broker.feed("BEGIN\ntransaction:t\nreceipt:0\n\n\0SEND\ndestination:/q\nreceipt:2\n\nx\0");
    assert_eq!(broker.receive_eof(), ["CONNECT 1.2"]);
    broker.advance_to(1000);
    broker.accept(&ConnectResponse::new("s"));
    assert_eq!(broker.deadline(), Some(1000), "the driver must poll again");
    assert_eq!(broker.events(), ["SUBSCRIBE #0 /q auto", r#"SEND /q "x""#]);
    broker.confirm();
    assert_eq!(broker.events(), NOTHING);
    assert_eq!(
        broker.cannot_deliver(0, &Delivery::builder("/q").build()),
        RequestError::Ended,
        "`auto` mode would lose the message"
    );
    broker.confirm();
    assert_eq!(broker.deadline(), Some(1000));
    assert_eq!(broker.events(), ["CLOSED Eof []"]);
    assert_eq!(broker.written()[1..], ["0", "1", "2"].map(receipt));
}

#[test]
fn half_closed_session_waits_for_answers_until_the_close_timeout() {
    for (mut broker, frame, closed) in [
        (ServerEnd::default(), "CONNECT\n\n\0", "CLOSED Eof []"),
        (ServerEnd::connected(V1_2), "SEND\ndestination:/q\nreceipt:r\n\n\0", "CLOSED Eof []"),
        (ServerEnd::connected(V1_2), "DISCONNECT\nreceipt:r\n\n\0", "CLOSED Disconnected []"),
    ] {
        broker.feed(frame);
        assert_eq!(broker.receive_eof().len(), 1);
        assert_eq!(broker.deadline(), Some(5000));
        assert_eq!(broker.events_at(5000), [closed]);
        assert_eq!(broker.written(), NOTHING);
    }
}

#[test]
fn write_failure_after_eof_keeps_the_close_reason() {
    for (last, reason) in [("SEND\ndestination:/q", "Eof"), ("DISCONNECT", "Disconnected")] {
        let mut broker = ServerEnd::connected(V1_2);
        broker.feed(format!("SEND\ndestination:/q\nreceipt:1\n\n\0{last}\nreceipt:2\n\n\0"));
        assert_eq!(broker.receive_eof().len(), 2);
        broker.confirm();
        broker.server.handle_write_failed();
        assert_eq!(broker.events(), [format!("CLOSED {reason} []")]);
    }
}

#[test]
fn requests_outlast_a_refused_delivery_but_not_fail() {
    for calls_fail in [false, true] {
        let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["auto"]);
        broker.feed(SEND.repeat(2));
        broker.server.handle_write_failed();
        assert_eq!(broker.cannot_deliver(0, &plain()), RequestError::Ended);
        if calls_fail {
            broker.server.fail(None::<Responder>, &ErrorResponse::new("cannot deliver"));
        }
        let sends = broker.events().iter().filter(|event| event.starts_with("SEND")).count();
        assert_eq!(sends, if calls_fail { 0 } else { 2 });
    }
}
