//! Bugs that other STOMP servers have had. In this suite, a comment that starts with "Known pitfall"
//! marks such a case.

use crate::prelude::*;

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
