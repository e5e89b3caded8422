//! How a session ends: DISCONNECT, ERROR, a lost connection, and the driver's remaining work.

use std::assert_matches;

use crate::prelude::*;

/// requirements D-002, D-011
#[test]
fn disconnect_asks_for_a_receipt_and_is_last() {
    for version in Version::ALL {
        let mut app = ClientEnd::connected(version);
        app.client.send(&SendRequest::new("/q")).unwrap();
        app.client.disconnect(app.now).unwrap();
        assert_eq!(app.written(), ["SEND\ndestination:/q\n\n\0", "DISCONNECT\nreceipt:1\n\n\0"]);
        assert_eq!(app.receive(receipt("1")), ["CLOSED Disconnected"]);
        assert!(app.has_closed_write());
    }
}

/// requirement D-007
#[test]
fn error_ends_the_wait_for_the_disconnect_receipt() {
    let mut app = ClientEnd::connected(V1_2);
    let receipt_id = app.disconnect();
    let reason = app.close_reason(format!("ERROR\nreceipt-id:{receipt_id}\nmessage:no\n\n\0"));
    assert_matches!(
        reason,
        CloseReason::Error { receipt: None, .. },
        "DISCONNECT's receipt is not the application's"
    );
}

#[test]
fn eof_before_disconnect_is_written_is_not_graceful() {
    let disconnect = "DISCONNECT\nreceipt:1\n\n\0".len();
    for (written, expected) in
        [(0, "CLOSED Eof"), (disconnect - 1, "CLOSED Eof"), (disconnect, "CLOSED Disconnected")]
    {
        let mut app = ClientEnd::connected(V1_2);
        app.client.disconnect(app.now).unwrap();
        app.client.outbox().advance(written);
        assert_eq!(app.receive_eof(), [expected], "{written} bytes written");
    }
}

#[test]
fn disconnect_times_out_without_a_receipt() {
    let mut app =
        ClientEnd::connected_with(limited(|limits| limits.disconnect_timeout = ms(700)), V1_2);
    app.now = ms(1000);
    app.client.disconnect(app.now).unwrap();
    assert_eq!(app.deadline(), Some(1700), "counted from `disconnect`");
    assert_eq!((app.events_at(500), app.deadline()), (vec![], Some(1700)), "the clock went back");
    app.assert_due(1700, "CLOSED TimedOut");
}

/// A broker may need longer than the disconnect timeout to send what it has queued.
#[test]
fn backlog_before_the_disconnect_receipt_is_delivered() {
    let mut app = ClientEnd::connected(V1_2);
    let receipt_id = app.disconnect();
    for second in (4..56).step_by(4) {
        app.advance_to(second * 1000);
        assert_eq!(app.receive(message("0", "m")), ["MESSAGE m"]);
        assert_eq!(app.deadline(), Some(u128::from(second + 5) * 1000));
    }
    app.advance_to(56_999);
    assert_eq!(app.receive(receipt(&receipt_id)), ["CLOSED Disconnected"]);
}

#[test]
fn frame_bytes_extend_the_disconnect_timeout_but_heart_beats_do_not() {
    let mut app = ClientEnd::connected(V1_2);
    app.disconnect();
    let head = "MESSAGE\nsubscription:0\nmessage-id:m\nack:a\ndestination:/q\ncontent-length:3\n\n";
    for (at, part) in [(4000, head), (8000, "\n"), (12_000, "\n\n")] {
        app.advance_to(at);
        assert_eq!(app.receive(part), NOTHING);
        assert_eq!(app.deadline(), Some(u128::from(at) + 5000));
    }
    app.advance_to(16_000);
    assert_eq!(app.receive("\0"), ["MESSAGE m"]);
    for (at, beat) in [(17_000, "\n"), (18_000, "\r\n\0\0\n"), (20_000, "\n\n")] {
        app.advance_to(at);
        assert_eq!(app.receive(beat), NOTHING);
        assert_eq!(app.deadline(), Some(21_000), "heart-beats are not progress");
    }
    assert_eq!(app.events_at(21_000), ["CLOSED TimedOut"]);
}

#[test]
fn messages_extend_the_disconnect_timeout_up_to_its_maximum() {
    let short_maximum = limited(|limits| limits.max_disconnect_timeout = ms(2000));
    let long_timeout = limited(|limits| limits.disconnect_timeout = ms(70_000));
    for (config, end) in [(config(), 60_000), (short_maximum, 5000), (long_timeout, 70_000)] {
        let mut app = ClientEnd::connected_with(config, V1_2);
        app.disconnect();
        for at in (1000..end).step_by(1000) {
            app.advance_to(at);
            assert_eq!(app.receive(message("0", "m")), ["MESSAGE m"]);
            assert!(app.deadline() <= Some(u128::from(end)));
        }
        app.advance_to(end);
        let events = app.receive(message("0", "m"));
        assert_eq!(events, ["MESSAGE m", "CLOSED TimedOut"]);
    }
}

/// Slow writing counts as progress, because the broker cannot answer DISCONNECT before it has read it.
#[test]
fn slow_writes_extend_the_disconnect_timeout_up_to_its_maximum() {
    for (last_byte, end) in [(40_000, 45_000), (56_000, 60_000)] {
        let mut app = ClientEnd::connected(V1_2);
        app.client.disconnect(app.now).unwrap();
        for at in (4000..=last_byte).step_by(4000) {
            app.advance_to(at);
            assert_eq!((app.take_bytes(1).len(), app.events()), (1, vec![]));
        }
        app.assert_due(end, "CLOSED TimedOut");
    }
}

/// Writes a message of `len` bytes at once, as a WebSocket or a large socket buffer does.
fn upload(app: &mut ClientEnd, len: usize) -> String {
    let receipt = app.client.next_receipt();
    app.client.send(&SendRequest::new("/q").body(vec![b'x'; len]).receipt(receipt)).unwrap();
    app.written();
    assert_eq!(app.events(), NOTHING);
    receipt.to_string()
}

#[test]
fn disconnect_waits_in_proportion_to_the_output_in_transit() {
    for (len, idle, seconds) in [
        (60 << 10, 0, 5),
        (128 << 10, 0, 10),
        (640 << 10, 0, 50),
        (2 << 20, 0, 60),
        (640 << 10, 30, 20),
        (2 << 20, 3600, 5),
    ] {
        let mut app = ClientEnd::connected(V1_2);
        upload(&mut app, len);
        app.advance_to(idle * 1000);
        app.disconnect();
        let deadline = u64::try_from(app.deadline().unwrap()).unwrap();
        assert_eq!(deadline / 1000 - idle, seconds, "{len} bytes, {idle} s earlier");
        // `deadline` is rounded down, so this call can be late, and then gets a grace period.
        let events = [app.events_at(deadline + 1), app.events_at(deadline + 101)];
        assert_eq!(events.concat(), ["CLOSED TimedOut"]);
    }
}

#[test]
fn confirmed_output_does_not_extend_the_disconnect_timeout() {
    for is_confirmed_first in [true, false] {
        let mut app = ClientEnd::connected(V1_2);
        let id = upload(&mut app, 2 << 20);
        if !is_confirmed_first {
            app.disconnect();
        }
        assert_eq!(app.receive(receipt(&id)), ["RECEIPT 1"]);
        if is_confirmed_first {
            app.disconnect();
        }
        app.assert_due(5000, "CLOSED TimedOut");
    }
}

/// The RECEIPT may be in the inbox, after messages that the application has not polled.
#[test]
fn slow_polling_does_not_cause_a_disconnect_timeout() {
    let small_inbox = limited(|limits| limits.max_inbox_len = 100);
    let mut app = ClientEnd::connected_with(small_inbox, V1_2);
    let receipt_id = app.disconnect();
    app.feed(message("0", "m").repeat(2));
    assert!(!app.wants_read());
    for at in (5000..60_000).step_by(5000) {
        app.advance_to(at);
    }
    assert_eq!(app.events(), ["MESSAGE m", "MESSAGE m"]);
    assert_eq!(app.receive(receipt(&receipt_id)), ["CLOSED Disconnected"]);
}

#[test]
fn timely_disconnect_receipt_counts_when_polled_late() {
    let mut app = ClientEnd::connected(V1_2);
    let receipt_id = app.disconnect();
    app.feed([message("0", "1"), receipt(&receipt_id)].concat());
    assert_eq!(app.events_at(60_000), ["MESSAGE 1", "CLOSED Disconnected"]);
}

#[test]
fn bytes_after_the_disconnect_timeout_do_not_count() {
    let mut app = ClientEnd::connected(V1_2);
    app.disconnect();
    app.advance_to(5000);
    assert_eq!(app.receive("\n"), ["CLOSED TimedOut"]);

    let mut app = ClientEnd::connected(V1_2);
    app.disconnect();
    app.feed(message("0", "m"));
    assert_eq!(app.events_at(5000), ["MESSAGE m"], "it arrived before the deadline");
    app.assert_due(10_000, "CLOSED TimedOut");
}

#[test]
fn input_after_closing_is_dropped_and_does_not_extend_the_close_timeout() {
    let config = limited(|limits| {
        limits.max_inbox_len = 10;
        limits.close_timeout = ms(300);
    });
    let mut app = ClientEnd::connected_with(config, V1_2);
    app.advance_to(1000);
    app.close_reason("ERROR\n\n\0");
    app.advance_to(1200);
    app.feed(message("0", "m"));
    assert!(app.client.buffers().0.is_empty());
    app.client.buffers().0.extend_from_slice(&vec![b'x'; 100_000]);
    assert!(app.wants_read() && app.client.buffers().0.is_empty());
    assert_eq!((app.events_at(1299), app.is_finished()), (vec![], false));
    assert_eq!((app.events_at(1300), app.is_finished()), (vec![], true));
}

/// requirements ER-002, ER-008
#[test]
fn an_error_is_the_last_event() {
    for version in [V1_0, V1_1, V1_2] {
        let mut app = ClientEnd::connected(version);
        let bytes = ["ERROR\nmessage:x\n\n\0", &message("0", "1"), &receipt("1")].concat();
        assert_eq!(app.receive(bytes), ["CLOSED by ERROR: x"]);
        assert_eq!(app.receive(message("0", "2")), NOTHING);
        assert_eq!(app.receive("no STOMP at all"), NOTHING);
        assert_eq!(app.receive_eof(), NOTHING);
        assert_eq!(app.client.send(&SendRequest::new("/q")), Err(RequestError::Ended));
    }
}

#[test]
fn version_header_of_an_error_does_not_set_the_version() {
    let mut app = ClientEnd::connected(V1_1);
    assert_eq!(app.receive("ERROR\nversion:1.0,1.1,1.2\nmessage:x\n\n\0"), ["CLOSED by ERROR: x"]);
    assert_eq!(app.client.version(), Some(V1_1));
    let events = ClientEnd::connected(V1_0).receive("ERROR\nmessage:a\\cb\n\n\0");
    assert_eq!(events, ["CLOSED by ERROR: a\\cb"], "a 1.0 session does not unescape");
}

#[test]
fn closing_always_discards_unwritten_frames() {
    type Cause = fn(&mut ClientEnd);
    let ends: [(Cause, &str); 5] = [
        (|app| app.feed("ERROR\n\n\0"), "CLOSED by ERROR: "),
        (|app| app.client.handle_eof(), "CLOSED Eof"),
        (|app| app.client.handle_lost(), "CLOSED Lost"),
        (|app| app.feed("no STOMP\n"), "CLOSED Protocol(Decode(DecodeError { kind: UnknownCommand"),
        (|app| app.advance_to(60_000), "CLOSED PeerSilent"),
    ];
    for (end, expected) in ends {
        let mut app = ClientEnd::with_heart_beats(config().heart_beat(beats(0, 1000)), "1000,0");
        app.send_with_receipts(2);
        app.send_with_receipt();
        end(&mut app);
        // A driver that wakes late gets 100 ms to read its socket before the timeout applies.
        assert!(app.events_at(60_100).concat().starts_with(expected), "{expected}");
        assert_eq!(app.written(), NOTHING, "{expected}");
    }
}

#[test]
fn partly_written_frame_is_completed_when_the_session_ends() {
    let mut app = ClientEnd::connected(V1_2);
    for body in ["1", "2"] {
        app.client.send(&SendRequest::new("/q").body(body)).unwrap();
    }
    app.client.outbox().advance(1);
    assert_eq!(app.receive("ERROR\n\n\0"), ["CLOSED by ERROR: "]);
    assert!(!app.has_closed_write() && !app.is_finished());
    assert_eq!(app.written(), ["END\ndestination:/q\ncontent-length:1\n\n1\0"]);
    assert!(app.has_closed_write() && !app.is_finished());
    app.client.handle_eof();
    assert_eq!((app.is_finished(), app.deadline()), (true, None));
}

/// requirements C-017, ER-009
#[test]
fn a_lost_connection_is_reported_as_lost() {
    let mut app = ClientEnd::connected(V1_2);
    app.feed(message("0", "1"));
    assert_eq!(app.receive_eof(), ["MESSAGE 1", "CLOSED Eof"]);
    let mut app = ClientEnd::connected(V1_2);
    app.client.send(&SendRequest::new("/q")).unwrap();
    app.feed(message("0", "1"));
    app.client.handle_lost();
    assert_eq!(app.client.send(&SendRequest::new("/q")), Err(RequestError::Ended));
    assert!(!app.is_finished(), "events are still to be polled");
    assert_eq!(app.events(), ["MESSAGE 1", "CLOSED Lost"], "received input is still reported");
    assert_eq!(app.written(), NOTHING, "unwritten output is discarded");
}

#[test]
fn after_a_failed_write_the_receipts_and_the_error_are_still_read() {
    let mut app = ClientEnd::connected(V1_2);
    for _ in 0..2 {
        app.send_with_receipt();
    }
    app.client.outbox().next_frame();
    app.client.handle_write_failed();
    assert_eq!((app.events(), app.written()), (vec![], vec![]));
    assert_eq!(app.client.send(&SendRequest::new("/q")), Err(RequestError::Ended));
    assert!(app.wants_read());
    assert_eq!(app.receive(receipt("1")), ["RECEIPT 1"]);
    assert_eq!(app.receive("ERROR\nmessage:too large\n\n\0"), ["CLOSED by ERROR: too large"]);
    assert_eq!(app.client.unconfirmed().count(), 1);
    assert!(app.is_finished() && !app.has_closed_write());
}

#[test]
fn failed_write_and_eof_in_either_order_report_a_lost_connection() {
    for is_eof_first in [false, true] {
        let mut app = ClientEnd::connected(V1_2);
        app.feed(message("0", "m") + "MESS");
        if is_eof_first {
            app.client.handle_eof();
            app.client.handle_write_failed();
        } else {
            app.client.handle_write_failed();
            app.client.handle_eof();
        }
        assert_eq!(app.events(), ["MESSAGE m", "CLOSED Lost"]);
        assert!(app.is_finished());
    }
}

#[test]
fn failed_write_limits_reading_to_the_close_timeout() {
    let mut app =
        ClientEnd::with_heart_beats(config().heart_beat(HeartBeat::every(ms(100))), "100,100");
    app.client.handle_write_failed();
    for at in (0..5000).step_by(1000) {
        app.advance_to(at);
        assert_eq!(app.receive(message("0", "m")), ["MESSAGE m"]);
        assert_eq!((app.deadline(), app.written()), (Some(5000), vec![]), "no heart-beats");
    }
    assert_eq!(app.events_at(5000), ["CLOSED Lost"]);
    assert!(app.is_finished());
}

/// One event per turn, as a driver polls them. Handling takes `handler` milliseconds.
#[test]
fn trickle_after_a_failed_write_uses_up_the_close_timeout() {
    for (ending, burst, handler) in [("", 1, 0), ("\n", 1, 0), ("\n", 3, 0), ("", 3, 7000)] {
        let mut app = ClientEnd::connected(V1_2);
        app.client.handle_write_failed();
        assert_eq!(app.events(), NOTHING);
        for time_left in [3000, 1000] {
            app.now += ms(2000);
            app.feed((message("0", "m") + ending).repeat(burst));
            while app.client.poll_event(app.now).is_some() {
                app.now += ms(handler);
                let _ = app.client.poll_io(app.now);
            }
            assert_eq!(app.deadline(), Some(app.now.as_millis() + time_left));
        }
        let end = u64::try_from(app.now.as_millis()).unwrap() + 1000;
        assert_eq!(app.events_at(end), ["CLOSED Lost"], "{ending:?}, {burst}, {handler}");
    }
}

#[test]
fn paused_or_busy_application_keeps_its_close_timeout_after_a_failed_write() {
    for is_paused in [true, false] {
        let mut app = ClientEnd::connected(V1_2);
        app.client.handle_write_failed();
        app.advance_to(0);
        if is_paused {
            app.feed(message("0", "m"));
            for second in 0..60 {
                app.advance_to(second * 1000);
            }
        } else {
            app.now = ms(59_000);
            app.feed(message("0", "m"));
        }
        assert_eq!(app.events(), ["MESSAGE m"]);
        assert_eq!((app.deadline(), app.wants_read()), (Some(64_000), true));
    }
}

#[test]
fn a_handler_that_is_slower_than_the_disconnect_timeout_gets_all_messages() {
    for handler in [5000, 5050, 5900] {
        let mut app = ClientEnd::connected(V1_2);
        let receipt_id = app.disconnect();
        for _ in 0..10 {
            assert_eq!(app.receive(message("0", "m")), ["MESSAGE m"]);
            app.now += ms(handler);
            assert_eq!(app.events(), NOTHING);
            assert_eq!(app.deadline(), Some(app.now.as_millis() + 100), "time to read the socket");
            assert_eq!(app.events(), NOTHING);
        }
        assert_eq!(app.receive(receipt(&receipt_id)), ["CLOSED Disconnected"]);
    }
}

#[test]
fn max_disconnect_timeout_stops_reading_and_drains_the_inbox() {
    let mut app = ClientEnd::connected(V1_2);
    app.disconnect();
    let (mut fed, mut taken) = (0, 0);
    // Poll one event per turn, while the broker sends two.
    let reason = loop {
        assert!(app.now < ms(200_000), "the session never closed");
        if app.wants_read() {
            app.feed(message("0", "m").repeat(2));
            fed += 2;
        }
        app.now += ms(1000);
        match app.event() {
            Some(Event::Closed(reason)) => break reason,
            event => taken += usize::from(event.is_some()),
        }
    };
    assert_eq!((reason, fed, taken), (CloseReason::TimedOut, 120, 120));
}

#[test]
fn close_reason_shows_the_first_line_of_the_error_body() {
    let long = "x".repeat(200);
    for (body, shown) in [
        ("access refused\r\npasscode:hush", ": \"access refused\""),
        ("\n \x1b[31m\n", ": \"\\u{1b}[31m\""),
        ("Bad CONNECT\n", ""),
        ("\n", ""),
        (&long.repeat(2), &format!(": {long:?}")),
    ] {
        let reason = ClientEnd::new(config())
            .close_reason(format!("ERROR\nmessage:Bad CONNECT\n\n{body}\0"));
        assert_eq!(reason.to_string(), format!("broker reported \"Bad CONNECT\"{shown}"));
    }
    let reason = |bytes: &str| ClientEnd::connected(V1_2).close_reason(bytes).to_string();
    assert_eq!(reason("ERROR\n\nboom\0"), "broker reported an error: \"boom\"");
    assert_eq!(reason("ERROR\nmessage:a\\nb\n\n\0"), "broker reported \"a\\nb\"");
}

#[test]
fn early_eof_is_not_graceful_even_if_polled_after_disconnect_is_written() {
    let mut app = ClientEnd::connected(V1_2);
    app.client.handle_eof();
    app.disconnect();
    assert_eq!(app.receive_eof(), ["CLOSED Eof"]);
}

#[test]
fn error_with_an_undefined_escape_before_connected_can_be_re_encoded() {
    let reason = ClientEnd::new(config()).close_reason("ERROR\nmessage:no\\c \\temp\n\nx\0");
    let CloseReason::Error { frame, .. } = reason else { panic!("{reason:?}") };
    let mut out = BytesMut::new();
    encode(frame.as_frame_ref(), V1_2, ContentLength::Automatic, &mut out).unwrap();
    assert_eq!(out, "ERROR\nmessage:no\\c \\\\temp\ncontent-length:1\n\nx\0");
}

#[test]
fn driver_that_polls_one_event_per_turn_is_woken_until_closed() {
    let ends: [fn(&mut ClientEnd); 2] =
        [|app| app.client.handle_lost(), |app| app.advance_to(5000)];
    for end in ends {
        let mut app = ClientEnd::connected(V1_2);
        app.feed(message("0", "m").repeat(3));
        app.disconnect();
        end(&mut app);
        for _ in 0..3 {
            assert_matches!(app.event(), Some(Event::Message(_)));
            assert_eq!(app.deadline(), Some(app.now.as_millis()));
            assert_ne!(app.deadline(), Some(app.now.as_millis()), "one wake-up per event");
        }
        assert_matches!(app.event(), Some(Event::Closed(_)));
    }
}

#[test]
fn unwritten_disconnect_reports_a_lost_connection() {
    let mut app = ClientEnd::connected(V1_2);
    app.client.disconnect(app.now).unwrap();
    app.client.handle_write_failed();
    app.advance_to(200);
    assert_eq!(app.events_at(5000), ["CLOSED Lost"]);
}

#[test]
fn poll_io_signals_a_pending_close_once() {
    let mut app = ClientEnd::connected(V1_2);
    for deadline in [Some(0), None] {
        app.client.handle_eof();
        assert_eq!(app.deadline(), deadline);
    }
    assert_eq!(app.events_at(1_000_000), ["CLOSED Eof"]);
}

#[test]
fn disconnect_is_confirmed_by_its_receipt_and_not_by_eof() {
    for (has_receipt, has_eof) in [(true, false), (true, true), (false, true)] {
        let mut app = ClientEnd::connected(V1_2);
        let id = app.disconnect();
        assert!(!app.client.is_disconnect_confirmed());
        if has_receipt {
            app.feed(receipt(&id));
        }
        if has_eof {
            app.client.handle_eof();
        }
        assert_eq!(app.events(), ["CLOSED Disconnected"]);
        app.client.handle_eof();
        assert_eq!(app.client.is_disconnect_confirmed(), has_receipt);
        app.reconnect(config());
        assert!(!app.client.is_disconnect_confirmed());
    }
}
