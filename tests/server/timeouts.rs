//! Timeouts for a client that is slow, silent or not reading. No received frame may be lost to them.

use std::assert_matches;
use std::time::Instant;

use crate::prelude::*;

const KIB: usize = 1024;

/// A closed session whose outbox holds ten messages and the RECEIPT for DISCONNECT.
fn disconnected_with_backlog() -> ServerEnd {
    let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["auto"]);
    let delivery = Delivery::builder("/q").body(vec![b'x'; KIB]).build();
    for value in 0..10 {
        broker.try_deliver(0, &delivery, value).unwrap();
    }
    assert_eq!(broker.receive("DISCONNECT\nreceipt:77\n\n\0"), ["DISCONNECT"]);
    broker.confirm();
    assert_eq!(broker.events(), ["CLOSED Disconnected []"]);
    broker
}

#[test]
fn a_client_that_reads_slowly_gets_everything_to_the_last_receipt() {
    let mut broker = disconnected_with_backlog();
    let mut bytes = String::new();
    for second in 1.. {
        broker.advance_to(4000 * second);
        bytes += &broker.take_bytes(KIB);
        assert_eq!(broker.events(), NOTHING);
        if !broker.server.outbox().has_remaining() {
            break;
        }
    }
    assert!(bytes.ends_with(&receipt("77")), "{bytes}");
    assert_eq!(bytes.matches("MESSAGE\n").count(), 10);
    assert!(broker.has_closed_write() && !broker.is_finished());
    broker.server.handle_eof();
    assert!(broker.is_finished());
}

#[test]
fn close_timeout_starts_when_the_client_stops_reading() {
    let mut broker = disconnected_with_backlog();
    broker.advance_to(4000);
    broker.take_bytes(KIB);
    broker.advance_to(8000);
    assert_eq!(broker.deadline(), Some(9000), "counted from the last write");
    broker.advance_to(9000);
    assert!(broker.is_finished());
}

/// The client has half-closed, and the full outbox stops the server from processing its last frame.
#[test]
fn half_closed_client_that_never_reads_times_out() {
    let mut broker = ServerEnd::connected_with(limited(|limits| limits.max_outbox_len = KIB), V1_2);
    broker.subscribe("0", "client");
    let delivery = Delivery::builder("/q").body(vec![b'x'; 2 * KIB]).build();
    broker.try_deliver(0, &delivery, 1).unwrap();
    broker.feed("SEND\ndestination:/q\n\nlast\0");
    assert_eq!(broker.receive_eof(), NOTHING, "the outbox has no space for a RECEIPT");
    assert_eq!(broker.deadline(), Some(5000));
    assert_eq!(broker.events_at(5000), ["SEND /q \"last\"", "CLOSED Lost [1]"]);
    assert!(broker.is_finished());
}

/// An application may apply back-pressure by not polling. That must not lose received frames.
#[test]
fn buffered_frames_are_delivered_before_a_heart_beat_timeout() {
    let mut broker = expecting_heart_beats(ServerConfig::new());
    broker.feed("SEND\ndestination:/q\n\n1\0SEND\ndestination:/q\n\n2\0");
    broker.advance_to(1);
    let events = broker.events_at(2501);
    assert_eq!(events, ["SEND /q \"1\"", "SEND /q \"2\"", "CLOSED PeerSilent []"]);
}

#[test]
fn late_driver_reads_before_a_timeout() {
    let mut broker = expecting_heart_beats(ServerConfig::new());
    assert_eq!(broker.events_at(60_000), NOTHING, "heart-beats may be waiting in the socket");
    assert_eq!(broker.deadline(), Some(60_100));
    broker.feed("\n");
    assert_eq!(broker.events_at(60_500), NOTHING);
    assert_eq!(broker.events_at(63_000), ["CLOSED PeerSilent []"]);
}

/// `Duration::MAX` is a natural way to say "never", and more than a clock can add.
#[test]
fn huge_timeouts_do_not_overflow_the_clock() {
    let config = limited(|limits| {
        limits.connect_timeout = Duration::MAX;
        limits.close_timeout = Duration::MAX;
    })
    .heart_beat_timing(HeartBeatTiming {
        timeout_grace: Duration::MAX,
        timeout_intervals: u32::MAX,
        ..HeartBeatTiming::default()
    });
    let now = Instant::now();
    let mut server = Server::<Instant, u64>::new(config, now);
    server.receive(b"CONNECT\naccept-version:1.2\nhost:h\nheart-beat:4294967295,4294967295\n\n\0");
    let Some(Event::Connect { responder, .. }) = server.poll_event(now) else {
        panic!("no CONNECT")
    };
    let beats = beats(u32::MAX, u32::MAX);
    server.accept(responder, &ConnectResponse::new("s").heart_beat(beats)).unwrap();
    assert!(server.poll_event(now).is_none());
    let Io::Wait { deadline: Some(deadline), .. } = server.poll_io(now) else {
        panic!("heart-beats were agreed on")
    };
    assert!(deadline > now);
    server.handle_eof();
    assert_matches!(server.poll_event(now), Some(Event::Closed { .. }));
}

/// A session whose client promised a heart-beat every second.
fn expecting_heart_beats(config: ServerConfig) -> ServerEnd {
    ServerEnd::with_heart_beats(config, "1000,0", "0,1000")
}

/// The same session with a full outbox.
fn not_reading(set: impl FnOnce(ServerConfig) -> ServerConfig) -> ServerEnd {
    let mut broker = expecting_heart_beats(set(limited(|limits| {
        limits.max_outbox_len = KIB;
        limits.max_inbox_len = 20;
    })));
    broker.subscribe("0", "client");
    broker.try_deliver(0, &Delivery::builder("/q").body(vec![b'x'; 2 * KIB]).build(), 1).unwrap();
    broker
}

#[test]
fn a_client_that_hangs_with_a_full_outbox_and_inbox_ends_after_the_write_timeout() {
    let mut broker = not_reading(|config| config);
    broker.feed("SEND\ndestination:/q\n\nlast\0");
    assert!(!broker.wants_read());
    assert_eq!(broker.events_at(59_999), NOTHING);
    // Further polls must not change the close reason.
    broker.advance_to(60_000);
    assert_eq!(broker.events_at(60_001), ["SEND /q \"last\"", "CLOSED TimedOut [1]"]);
    assert_eq!((broker.written(), broker.is_finished()), (vec![], true));
}

#[test]
fn buffered_frames_are_delivered_before_a_heart_beat_timeout_despite_a_full_outbox() {
    let mut broker = expecting_heart_beats(limited(|limits| limits.max_outbox_len = KIB));
    broker.subscribe("0", "client");
    broker.try_deliver(0, &Delivery::builder("/q").body(vec![b'x'; 2 * KIB]).build(), 1).unwrap();
    broker.feed("SEND\ndestination:/q\n\n1\0SEND\ndestination:/q\n\n2\0SEND\ndestination:/q\n\n3");
    broker.advance_to(1);
    assert_eq!((broker.events_at(2500), broker.wants_read()), (vec![], true));
    broker.advance_to(2501);
    assert!(broker.wants_read(), "the client can recover while events are paused");
    let now = ms(2501);
    assert_matches!(broker.server.poll_event(now), Some(Event::Send { .. }));
    // Otherwise the client could add RECEIPTs to the outbox without limit.
    assert!(!broker.wants_read());
    assert_eq!(broker.events(), ["SEND /q \"2\"", "CLOSED PeerSilent [1]"]);
    assert!(broker.wants_read(), "the server waits for the client to close");
}

#[test]
fn unanswered_disconnect_of_a_silent_client_with_a_full_outbox_times_out() {
    let mut broker = not_reading(|config| config);
    broker.feed("DISCONNECT\n\n\0");
    broker.advance_to(1);
    assert_eq!(broker.events_at(2501), ["DISCONNECT"]);
    assert_eq!(broker.events_at(7500), NOTHING);
    assert_eq!(broker.events_at(7501), ["CLOSED TimedOut [1]"]);
}

#[test]
fn each_written_byte_restarts_the_write_timeout() {
    let mut broker = not_reading(|config| config.write_timeout(Duration::from_secs(7)));
    broker.feed("SEND\ndestination:/q\n\nlast\0");
    for at in (0..=60_000).step_by(6000) {
        broker.advance_to(at);
        broker.take_bytes(1);
        assert_eq!((broker.events(), broker.wants_read()), (vec![], false));
    }
    assert_eq!((broker.events_at(66_999).len(), broker.events_at(67_000).len()), (0, 2));
}

#[test]
fn client_that_does_not_read_survives_while_its_heart_beats_arrive() {
    let mut broker = not_reading(|config| config);
    for second in 0..600 {
        broker.advance_to(second * 1000);
        assert_eq!((broker.receive("\n"), broker.wants_read()), (vec![], true));
    }
}

/// A subscriber with one small message waiting, after a write of about `written` bytes.
fn with_strict_write_timeout(config: ServerConfig, heart_beat: &str, written: usize) -> ServerEnd {
    let mut broker =
        ServerEnd::with_heart_beats(config.strict_write_timeout(ms(7000)), heart_beat, "0,1000");
    broker.subscribe("0", "client");
    broker.advance_to(0);
    broker.send(0, &Delivery::builder("/q").body(vec![b'x'; written]).build(), 1);
    broker.advance_to(0);
    broker.try_deliver(0, &plain(), 2).unwrap();
    broker
}

#[test]
fn strict_write_timeout_closes_a_subscriber_that_does_not_read() {
    for (heart_beat, written, seconds) in
        [("0,0", 10, 7), ("1000,0", 10, 7), ("1000,0", 60 * KIB, 7), ("1000,0", 639 * KIB, 70)]
    {
        let mut broker = with_strict_write_timeout(ServerConfig::new(), heart_beat, written);
        for second in 0..seconds {
            broker.advance_to(second * 1000);
            assert_eq!(broker.receive("\n"), NOTHING);
        }
        broker.advance_to(seconds * 1000);
        assert_eq!(broker.events_at(seconds * 1000 + 100), ["CLOSED TimedOut [1, 2]"]);
        assert!(broker.is_finished());
    }
}

#[test]
fn strict_write_timeout_starts_when_a_heart_beat_is_queued() {
    let config = ServerConfig::new().strict_write_timeout(ms(7000));
    let mut broker = ServerEnd::with_heart_beats(config, "0,60000", "60000,0");
    broker.advance_to(0);
    assert_eq!(broker.deadline(), Some(55_000));
    // The driver cannot write the heart-beat, and waits for the deadline of this one call.
    let io = broker.server.poll_io(ms(55_000));
    assert_eq!(io, Io::Wait { read: true, write: true, deadline: Some(ms(62_000)) });
    assert_eq!(broker.events_at(62_000), ["CLOSED TimedOut []"]);
}

#[test]
fn strict_write_timeout_spares_a_slow_reader_and_an_idle_client() {
    let mut broker = with_strict_write_timeout(ServerConfig::new(), "0,0", 10);
    for at in (0..=60_000).step_by(6000) {
        broker.advance_to(at);
        assert_eq!((broker.take_bytes(1).len(), broker.events()), (1, vec![]));
    }
    broker.written();
    assert_eq!((broker.events(), broker.deadline()), (vec![], None));
}

#[test]
fn ignored_input_after_disconnect_does_not_delay_the_end_after_a_failed_write() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("DISCONNECT\nreceipt:1\n\n\0\n");
    let Some(Event::Disconnect { .. }) = broker.server.poll_event(broker.now) else { panic!() };
    broker.server.handle_write_failed();
    assert_eq!((broker.events(), broker.deadline()), (vec![], Some(5000)));
}

#[test]
fn after_a_failed_write_the_last_acknowledgements_are_still_read() {
    let (mut broker, messages) = ServerEnd::with_unacknowledged(V1_2, "client", 2);
    broker.server.handle_write_failed();
    assert_eq!((broker.events(), broker.wants_read()), (vec![], true));
    broker.feed(messages[0].ack());
    assert_eq!(broker.receive_eof(), ["ACK #0 [1]", "CLOSED Lost [2]"]);
    assert!(broker.is_finished());
}

#[test]
fn write_timeout_does_not_run_while_only_polling_is_paused() {
    let mut broker = not_reading(|config| config);
    broker.written();
    broker.feed("SEND\ndestination:/q\n\nlast\0");
    for at in [0, 60_000, 120_000] {
        broker.advance_to(at);
    }
    assert_eq!(broker.events(), ["SEND /q \"last\""]);
}
