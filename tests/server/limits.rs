//! Each limit accepts its exact value and rejects one more. Also tests back-pressure.

use crate::prelude::*;

/// requirements L-001 to L-004
#[test]
fn a_frame_is_bounded_after_login() {
    let start = "SEND\ndestination:/q\n";
    let head = |len: usize| format!("{start}k:{}\n\n", "v".repeat(len - start.len() - 4));
    let lines = |count: usize| format!("{start}{}", "a:1\n".repeat(count - 1));
    let body = |len: usize| format!("{start}\n{}", "x".repeat(len));
    let counted = |len: usize| format!("{start}content-length:{len}\n\n");
    let small = limited(|limits| {
        limits.max_head_len = 500;
        limits.max_headers = 7;
        limits.max_body_len = 9;
    });
    let default = ServerConfig::new();
    for (config, fits, beyond, kind, part) in [
        (&small, head(500), head(501), "HeadTooLong { limit: 500 }", "head"),
        (&small, lines(7) + "\n", lines(8), "TooManyHeaders { limit: 7 }", "head"),
        (&small, body(9), body(10), "BodyTooLong { limit: 9 }", "body"),
        (&small, counted(9) + "123456789", counted(10), "BodyTooLong { limit: 9 }", "body"),
        (&small, body(9), counted(usize::MAX), "BodyTooLong { limit: 9 }", "body"),
        (&default, head(65_536), head(65_537), "HeadTooLong { limit: 65536 }", "head"),
        (&default, lines(128) + "\n", lines(129), "TooManyHeaders { limit: 128 }", "head"),
        (&default, body(0), counted((16 << 20) + 1), "BodyTooLong { limit: 16777216 }", "body"),
    ] {
        let mut broker = ServerEnd::connected_with(config.clone(), V1_2);
        let events = broker.receive(format!("{fits}\0{beyond}"));
        assert!(events.len() == 2 && events[1].contains(kind), "{events:?}");
        assert_eq!(broker.written(), [broker.expected_error(&format!("{part} too large"))]);
        assert!(broker.has_closed_write());
    }
}

#[test]
fn limits_are_smaller_before_login() {
    let config = limited(|limits| limits.max_connect_head_len = 200);
    // With this line the head of CONNECT has 200 bytes.
    let line = format!("x-pad:{}\n", "p".repeat(158));
    let mut broker = ServerEnd::awaiting_accept(config.clone(), V1_2, &line);
    broker.accept(&ConnectResponse::new("s"));
    assert_eq!(broker.receive(format!("SEND\ndestination:/q\n{line}{line}\n\0")), ["SEND /q \"\""]);

    let events =
        ServerEnd::new(config).receive(format!("CONNECT\naccept-version:1.2\nhost:hh\n{line}\n"));
    assert!(events[0].contains("HeadTooLong { limit: 200 }"), "{events:?}");
}

/// requirement F-025
#[test]
fn line_endings_before_connect_are_counted() {
    let mut broker = ServerEnd::new(limited(|limits| limits.max_idle_eols = 3));
    assert_eq!(
        broker.receive("\n\r\n\nCONNECT\naccept-version:1.2\nhost:h\n\n\0"),
        ["CONNECT 1.2"]
    );
    broker.accept(&ConnectResponse::new("s"));
    broker.written();
    assert_eq!(broker.receive("\n".repeat(1000)), NOTHING, "afterwards they are heart-beats");
    let mut broker = ServerEnd::new(limited(|limits| limits.max_idle_eols = 3));
    let events = broker.receive("\n\n\n\n");
    assert!(events[0].contains("TooManyEols { limit: 3 }"), "{events:?}");
    assert_eq!(broker.written(), [broker.expected_error("malformed frame")]);
}

/// requirement L-005
#[test]
fn subscription_limit_counts_ended_ones_with_unacknowledged_messages() {
    let subscribe = |id: u64| format!("SUBSCRIBE\nid:{id}\ndestination:/q\nack:client\n\n\0");
    let mut broker =
        ServerEnd::connected_with(limited(|limits| limits.max_subscriptions = 2), V1_2);
    broker.subscribe("1", "client");
    broker.subscribe("2", "client");
    let message = broker.deliver(0, 1);
    broker.unsubscribe("2");
    broker.subscribe("3", "client");
    broker.unsubscribe("1");
    assert_eq!(broker.receive(message.ack()), ["ACK #0 [1]"]);
    broker.subscribe("4", "client");
    broker.deliver(2, 2);
    broker.unsubscribe("3");
    let limit = "LimitExceeded(LimitExceeded { kind: Subscriptions, max: 2 })";
    broker.refuses(subscribe(5), limit, "more than 2 subscriptions");
}

#[test]
fn unacknowledged_limit_excludes_auto_mode() {
    let mut broker =
        ServerEnd::connected_with(limited(|limits| limits.max_unacknowledged = 2), V1_2);
    broker.subscribe("0", "client-individual");
    broker.subscribe("1", "auto");
    let first = broker.deliver(0, 1);
    broker.deliver(0, 2);
    let delivery = Delivery::builder("/q").build();
    let limit = LimitExceeded { kind: LimitKind::Unacknowledged, max: 2 };
    assert_eq!(broker.cannot_deliver(0, &delivery), RequestError::Full(limit));
    assert_eq!(broker.written(), NOTHING);
    broker.deliver(1, 4);
    assert_eq!(broker.receive(first.ack()), ["ACK #0 [1]"]);
    broker.deliver(0, 5);
    assert_eq!(broker.server.unacknowledged(), 2);
}

#[test]
fn acks_in_a_transaction_count_as_its_frames() {
    let config = limited(|limits| limits.max_transaction_frames = 1);
    let mut broker = ServerEnd::connected_with(config, V1_2);
    broker.subscribe("0", "client-individual");
    let messages: Vec<_> = (1..=2).map(|value| broker.deliver(0, value)).collect();
    broker.feed("BEGIN\ntransaction:t\n\n\0");
    broker.feed(messages[0].settle("ACK", "transaction:t\n"));
    let limit = "LimitExceeded(LimitExceeded { kind: TransactionFrames, max: 1 })";
    broker.refuses(
        messages[1].settle("NACK", "transaction:t\nreceipt:r\n"),
        limit,
        "more than 1 frames in a transaction",
    );
}

#[test]
fn full_inbox_pauses_reading() {
    let mut broker = ServerEnd::connected_with(limited(|limits| limits.max_inbox_len = 100), V1_2);
    let send = "SEND\ndestination:/q\n\nx\0";
    broker.feed(send.repeat(4));
    assert!(broker.wants_read());
    broker.feed("\n".repeat(100 - 4 * send.len()));
    assert!(broker.wants_read(), "100 bytes");
    broker.feed("\n");
    assert!(!broker.wants_read(), "101 bytes");
    assert_eq!(broker.next_event().as_deref(), Some("SEND /q \"x\""));
    assert!(broker.wants_read());
    assert_eq!(broker.events().len(), 3, "what was received is not lost");
    // A single frame may exceed the limit, because bytes that were already scanned do not count.
    for _ in 0..20 {
        assert_eq!(broker.receive(format!("SEND\ndestination:/q\nk:{}", "v".repeat(50))), NOTHING);
        assert!(broker.wants_read());
        assert_eq!(broker.receive("\n\nx\0").len(), 1);
    }
}

#[test]
fn full_outbox_pauses_deliveries_and_reading() {
    let mut broker = ServerEnd::connected_with(limited(|limits| limits.max_outbox_len = 100), V1_2);
    broker.subscribe("0", "auto");
    let delivery = Delivery::builder("/q").body("x".repeat(200)).build();
    assert!(broker.server.has_room());
    broker.try_deliver(0, &delivery, 1).unwrap();
    assert!(!broker.server.has_room());
    let limit = RequestError::Full(LimitExceeded { kind: LimitKind::OutboxBytes, max: 100 });
    assert_eq!(broker.cannot_deliver(0, &delivery), limit);
    broker.feed("SEND\ndestination:/a\nreceipt:1\n\n\0SEND\ndestination:/b\nreceipt:2\n\n\0");
    assert_eq!(broker.events(), NOTHING, "input waits while the outbox is full");
    let message = broker.written();
    assert_eq!(message.len(), 1);
    assert_eq!(broker.events(), ["SEND /a \"\"", "SEND /b \"\""], "no input is lost");
    broker.try_deliver(0, &delivery, 3).unwrap();
    broker.confirm();
    broker.confirm();
    let written = broker.written();
    assert_eq!(written[1..], [receipt("1"), receipt("2")], "receipts ignore the limit");
}

#[test]
fn the_outbox_is_full_one_byte_above_its_bound() {
    let mut broker = ServerEnd::connected_with(limited(|limits| limits.max_outbox_len = 58), V1_0);
    broker.subscribe("0", "auto");
    let delivery = Delivery::builder("/q").build();
    let frame = "MESSAGE\nsubscription:0\nmessage-id:1\ndestination:/q\n\n\0";
    let mut fill = |extra: usize| {
        broker.written();
        let padded = Delivery::builder(format!("/q{}", "x".repeat(extra))).build();
        broker.try_deliver(0, &padded, 1).unwrap();
        broker.try_deliver(0, &delivery, 2).is_ok()
    };
    assert!(fill(58 - frame.len()), "58 bytes");
    assert!(!fill(59 - frame.len()), "59 bytes");
}

/// A shared body takes no memory, so on a 32-bit target only the limit keeps the length from overflowing.
#[test]
fn unlimited_outbox_counts_shared_bodies_beyond_4_gib_or_is_full() {
    let config = limited(|limits| limits.max_outbox_len = usize::MAX);
    let mut broker = ServerEnd::connected_with(config, V1_2);
    broker.subscribe("0", "auto");
    let delivery = Delivery::builder("/q").body(vec![0; 1 << 20]).build();
    let accepted = (0..5000).take_while(|_| broker.try_deliver(0, &delivery, 1).is_ok()).count();
    assert_eq!(broker.server.outbox().remaining() >> 20, accepted);
    if cfg!(target_pointer_width = "32") {
        let limit = LimitExceeded { kind: LimitKind::OutboxBytes, max: (1 << 30) - 1 };
        assert_eq!(broker.cannot_deliver(0, &delivery), RequestError::Full(limit));
        assert_eq!((accepted, broker.server.has_room()), (1024, false));
    } else {
        assert_eq!((accepted, broker.server.has_room()), (5000, true));
    }
}

#[test]
fn unwritten_receipts_pause_frame_processing() {
    let mut broker = ServerEnd::connected_with(limited(|limits| limits.max_outbox_len = 100), V1_2);
    for number in 0..50 {
        broker.feed(format!("BEGIN\ntransaction:{number}\nreceipt:{number}\n\n\0"));
        broker.feed(format!("ABORT\ntransaction:{number}\n\n\0"));
    }
    let mut seen = Vec::new();
    while seen.len() < 50 {
        assert_eq!(broker.events(), NOTHING);
        let written = broker.written();
        let bytes: usize = written.iter().map(String::len).sum();
        assert!((1..=100 + 30).contains(&bytes), "{bytes}: one frame above the bound at most");
        seen.extend(written);
    }
    let expected: Vec<_> = (0..50).map(|number| receipt(&number.to_string())).collect();
    assert_eq!(seen, expected);
}
