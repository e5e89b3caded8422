//! Bugs that other STOMP servers have had. In this suite, a comment that starts with "Known pitfall"
//! marks such a case.

use crate::prelude::*;

/// Known pitfall: rejecting a CONNECT without `accept-version`.
#[test]
fn plain_1_0_client_is_accepted() {
    let mut broker = ServerEnd::default();
    assert_eq!(broker.receive("CONNECT\nlogin:guest\npasscode:guest\n\n\0"), ["CONNECT 1.0"]);
    broker.accept(&ConnectResponse::new("s").heart_beat(beats(1000, 1000)));
    assert_eq!(broker.written(), ["CONNECTED\nversion:1.0\nsession:s\n\n\0"]);
    assert_eq!((broker.events(), broker.deadline()), (vec![], None), "no heart-beats");
    assert_eq!(
        broker.receive("SEND\ndestination:/q\\n\n\nx\0"),
        ["SEND /q\\n \"x\""],
        "no escapes"
    );
}

/// Known pitfall: not treating the STOMP command as an alias of CONNECT.
#[test]
fn stomp_is_handled_as_connect_is() {
    for command in ["CONNECT", "STOMP"] {
        let events = ServerEnd::default().receive(format!("{command}\n\n\0"));
        assert_eq!(events, [format!("{command} 1.0")]);
        let mut broker = ServerEnd::default();
        let frame = format!("{command}\naccept-version:1.1,1.2\nhost:/\npasscode:a\\tb\n\n\0");
        assert_eq!(broker.receive(frame), [format!("{command} 1.2")], "CONNECT is not unescaped");
        broker.accept(&ConnectResponse::new("s"));
        assert_eq!(broker.written(), ["CONNECTED\nversion:1.2\nsession:s\nheart-beat:0,0\n\n\0"]);
    }
}

/// Known pitfall: waiting forever for a silent or slow peer's CONNECT.
#[test]
fn connect_timeout_covers_the_whole_frame() {
    let connect = "CONNECT\naccept-version:1.2\nhost:/\n\n\0";

    let mut slow = ServerEnd::default();
    for (number, byte) in connect.as_bytes().iter().enumerate().take(10) {
        slow.advance_to(1000 * number as u64);
        assert_eq!(slow.receive([*byte]), NOTHING);
        assert_eq!(slow.deadline(), Some(10_000), "input does not extend it");
    }
    assert_eq!(slow.events_at(10_000), ["CLOSED TimedOut []"]);

    let mut busy = ServerEnd::default();
    busy.feed(connect);
    assert_eq!(busy.events_at(20_000), ["CONNECT 1.2"], "it arrived in time and was polled late");
    assert_eq!((busy.events_at(90_000), busy.deadline()), (vec![], None));
}

/// Known pitfall: a missing `heart-beat` header means `0,0`.
#[test]
fn missing_heart_beat_header_disables_heart_beats() {
    let mut broker = ServerEnd::awaiting_accept(ServerConfig::new(), V1_2, "");
    broker.accept(&ConnectResponse::new("s").heart_beat(beats(1000, 1000)));
    assert_eq!(broker.written(), ["CONNECTED\nversion:1.2\nsession:s\nheart-beat:1000,1000\n\n\0"]);
    assert_eq!(broker.server.heart_beat(), HeartBeatIntervals::default());
    assert_eq!((broker.written_at(1_000_000), broker.deadline()), (vec![], None));
}

/// Known pitfall: allowing no margin for a late heart-beat, or sending one late.
#[test]
fn late_heart_beats_are_tolerated_and_ours_are_sent_early() {
    let mut broker = ServerEnd::with_heart_beats(ServerConfig::new(), "1000,1000", "1000,1000");
    assert_eq!(broker.written_at(750), ["\n"]);
    for at in [1005, 2010, 4000, 6490] {
        broker.advance_to(at);
        assert_eq!(broker.receive("\n"), NOTHING, "{at}");
    }
}

/// Known pitfall: counting only complete frames as activity, or mixing up the two directions.
#[test]
fn partial_frame_counts_as_activity_and_directions_are_timed_separately() {
    let mut broker = ServerEnd::with_heart_beats(ServerConfig::new(), "1000,1000", "1000,1000");
    broker.feed("SEND\ndestination:/q\ncontent-length:100000\n\n");
    let mut beats = 0;
    for turn in 1..=20 {
        broker.feed("x");
        assert_eq!(broker.events_at(600 * turn), NOTHING);
        beats += broker.written().len();
    }
    assert!(beats >= 8, "{beats} in 12 s: input must not delay our heart-beats");
    assert_eq!(broker.events_at(14_499), NOTHING);
    let events = broker.events_at(14_500);
    assert_eq!(
        events,
        ["CLOSED PeerSilent []"],
        "12,000 + 2,500: output does not reset the timeout"
    );
}

/// Known pitfall: losing messages in `auto` mode by delivering to a dead connection.
#[test]
fn delivery_is_refused_after_the_connection_is_lost() {
    for mode in ["auto", "client"] {
        let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &[mode]);
        broker.server.handle_lost();
        assert_eq!(
            broker.cannot_deliver(0, &plain()),
            RequestError::Ended,
            "before `Closed` is polled"
        );
        assert_eq!((broker.written(), broker.server.unacknowledged()), (vec![], 0));
        assert_eq!(broker.events(), ["CLOSED Lost []"]);
        assert_eq!(broker.cannot_deliver(0, &plain()), RequestError::Ended, "after `Closed`");
    }
}

/// Known pitfall: accepting NACK on 1.0, or assuming what a NACK does to the message.
#[test]
fn nack_needs_1_1_and_the_application_decides_its_effect() {
    let mut strict = ServerEnd::connected_with(with_dialect(SPEC), V1_0);
    let error = r#"NotInVersion { what: "NACK", since: V1_1, version: V1_0 }"#;
    strict.refuses("NACK\nmessage-id:1\nreceipt:n\n\n\0", error, "NACK on STOMP 1.0");
    let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["client-individual"]);
    broker.send(0, &with_message_id("m").with_ack_id("1"), 1);
    broker.feed("NACK\nid:1\nrequeue:false\n\n\0");
    let Some(Event::Nack { frame, deliveries, .. }) = broker.event() else { panic!("no NACK") };
    assert_eq!(frame.headers().get("requeue").as_deref(), Some("false"));
    assert_eq!(deliveries[0].value, 1);
    assert_eq!(broker.events(), NOTHING);
}

/// Known pitfall: settling a delivery twice on COMMIT. This server ignores the second attempt.
#[test]
fn delivery_is_settled_once_within_a_transaction() {
    let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["client-individual"]);
    let with_ack_id = |ack: &str| Delivery::builder("/q").ack_id(ack).body("x").build();
    broker.send(0, &with_ack_id("1"), 1);
    broker.send(0, &with_ack_id("2"), 2);
    broker.feed("BEGIN\ntransaction:t\n\n\0ACK\nid:1\ntransaction:t\n\n\0");
    assert_eq!(broker.receive("ACK\nid:2\n\n\0"), ["ACK #0 [2]"], "outside of the transaction");
    broker.feed("NACK\nid:1\ntransaction:t\n\n\0COMMIT\ntransaction:t\nreceipt:c\n\n\0");
    assert_eq!(broker.events(), ["COMMIT t: ACK #0 [1]"], "the first one counts");
}

/// Known pitfall: unbounded transactions. `errors.rs` tests the limits on their number and frames.
#[test]
fn transaction_size_is_limited() {
    let mut broker = ServerEnd::connected(V1_2);
    let body = "x".repeat(8 << 20);
    let send = format!("SEND\ndestination:/q\ntransaction:t\ncontent-length:8388608\n\n{body}\0");
    assert_eq!(broker.receive(format!("BEGIN\ntransaction:t\n\n\0{send}")), NOTHING);
    let limit = "LimitExceeded(LimitExceeded { kind: TransactionBytes, max: 16777216 })";
    assert_eq!(broker.receive(send), [format!("CLOSED Protocol({limit}) []")], "heads count too");
}

/// Known pitfall: buffering a flood of headers, especially before login.
#[test]
fn header_limit_applies_before_the_head_is_complete() {
    let long = format!("x-pad:{}\n", "a".repeat(993));
    for (line, fit, kind) in [("h:v\n", 128, "TooManyHeaders"), (&long, 16, "HeadTooLong")] {
        let mut broker = ServerEnd::default();
        broker.feed("CONNECT\n");
        (0..fit).for_each(|_| assert_eq!(broker.receive(line), NOTHING));
        assert!(broker.receive(line)[0].contains(kind));
        assert_eq!(broker.written(), [broker.expected_error("head too large")]);
    }
}

/// Known pitfall: default limits that are too small for ordinary clients.
#[test]
fn default_limits_allow_login_tokens_and_large_sends() {
    let token = "a".repeat(12_000);
    let mut server = Server::<_, u64>::new(ServerConfig::default(), ms(0));
    let connect = format!("CONNECT\naccept-version:1.2\nhost:/\npasscode:{token}\n\n\0");
    server.receive(connect.as_bytes());
    let Some(Event::Connect { frame, responder }) = server.poll_event(ms(0)) else {
        panic!("no CONNECT")
    };
    assert_eq!(frame.passcode().as_deref(), Some(&*token));
    server.accept(responder, &ConnectResponse::new("s")).unwrap();
    let selector = "s".repeat(50_000);
    let body = vec![0; 10 << 20];
    let head = format!("SEND\ndestination:/q\nselector:{selector}\ncontent-length:10485760\n\n");
    server.receive(&[head.as_bytes(), &body, b"\0"].concat());
    let Some(Event::Send { frame, .. }) = server.poll_event(ms(0)) else { panic!("no SEND") };
    assert_eq!(frame.body().len(), 10 << 20);
    assert_eq!(frame.headers().get("selector").as_deref(), Some(&*selector));
}

/// Known pitfall: dropping frames that precede an EOF or a DISCONNECT.
#[test]
fn frames_before_eof_are_processed() {
    let sends = "SEND\ndestination:/q\n\n1\0SEND\ndestination:/q\n\n2\0";
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed(format!("{sends}DISCONNECT\nreceipt:77\n\n\0"));
    broker.server.handle_eof();
    for expected in ["SEND /q \"1\"", "SEND /q \"2\"", "DISCONNECT"] {
        assert_eq!(broker.next_event().as_deref(), Some(expected));
        broker.confirm();
    }
    assert_eq!(broker.events(), ["CLOSED Disconnected []"]);
    assert_eq!(broker.written(), [receipt("77")], "although the client has ended its stream");
    assert!(broker.is_finished());

    for (end, closed) in [(Server::handle_eof as fn(&mut _), "Eof"), (Server::handle_lost, "Lost")]
    {
        let mut broker = ServerEnd::connected(V1_2);
        broker.feed(sends);
        end(&mut broker.server);
        assert_eq!(
            broker.events(),
            ["SEND /q \"1\"", "SEND /q \"2\"", &format!("CLOSED {closed} []")]
        );
    }
}
