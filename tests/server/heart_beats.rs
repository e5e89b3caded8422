//! Negotiating heart-beats, sending them on time, and detecting a silent client.

use crate::prelude::*;

const BEAT: [&str; 1] = ["\n"];

fn negotiated(theirs: &str, ours: &str) -> ServerEnd {
    ServerEnd::with_heart_beats(ServerConfig::default(), theirs, ours)
}

#[test]
fn default_response_agrees_to_the_offer_at_10_s_or_slower() {
    for (offer, answer) in [
        ("0,0", "0,0"),
        ("1000,1000", "10000,10000"),
        ("0,5000", "10000,0"),
        ("5000,0", "0,10000"),
        ("20000,30000", "30000,20000"),
    ] {
        let lines = format!("heart-beat:{offer}\n");
        let mut broker = ServerEnd::awaiting_accept(ServerConfig::new(), V1_2, &lines);
        broker.accept(&ConnectResponse::new("s"));
        let connected = format!("CONNECTED\nversion:1.2\nsession:s\nheart-beat:{answer}\n\n\0");
        assert_eq!(broker.written(), [connected]);
    }
}

/// stomp.js offers heart-beats on 1.0 too, but sends none.
#[test]
fn default_response_declines_heart_beats_on_1_0() {
    let mut broker =
        ServerEnd::awaiting_accept(ServerConfig::new(), V1_0, "heart-beat:10000,10000\n");
    broker.accept(&ConnectResponse::new("s"));
    assert_eq!(broker.written(), ["CONNECTED\nversion:1.0\nsession:s\nheart-beat:0,0\n\n\0"]);
    assert_eq!(broker.deadline(), None);
}

#[test]
fn vanished_client_returns_its_message_unless_heart_beats_were_declined() {
    for (response, expected) in [
        (ConnectResponse::new("s"), &["CLOSED PeerSilent [7]"][..]),
        (ConnectResponse::new("s").heart_beat(HeartBeat::NONE), &[]),
    ] {
        let mut broker =
            ServerEnd::awaiting_accept(ServerConfig::new(), V1_2, "heart-beat:10000,0\n");
        broker.accept(&response);
        broker.written();
        broker.subscribe("0", "client");
        broker.deliver(0, 7);
        assert_eq!(broker.events_at(20_499), NOTHING);
        assert_eq!(broker.events_at(20_500), expected);
    }
}

/// Known pitfall: rounding the interval, swapping the directions, or not taking the longer interval.
/// requirements HB-002 to HB-006
#[test]
fn negotiation_takes_the_longer_interval_per_direction() {
    for (theirs, ours, outgoing, incoming) in [
        ("0,0", "5000,5000", None, None),
        ("0,5000", "5000,0", Some(5000), None),
        ("5000,0", "0,5000", None, Some(5000)),
        ("1000,5000", "10000,0", Some(10_000), None),
        ("1000,5000", "10000,3000", Some(10_000), Some(3000)),
        ("1999,1500", "1000,1000", Some(1500), Some(1999)),
        ("8000,4000", "1,5000", Some(4000), Some(8000)),
        ("4294967296,1", "1,1", Some(1), Some(4_294_967_295)),
    ] {
        let agreement = negotiated(theirs, ours).server.heart_beat();
        assert_eq!(agreement.outgoing, outgoing.map(ms), "{theirs} {ours}");
        assert_eq!(agreement.incoming, incoming.map(ms), "{theirs} {ours}");
    }
    let mut broker = ServerEnd::connected(V1_2);
    assert_eq!((broker.server.heart_beat().outgoing, broker.deadline()), (None, None));
}

/// requirements HB-007, HB-008, HB-018
#[test]
fn idle_server_sends_heart_beats_a_quarter_interval_early() {
    let mut broker = negotiated("0,1000", "1000,0");
    assert_eq!(broker.deadline(), Some(750));
    assert_eq!(broker.written_at(749), NOTHING);
    assert_eq!(broker.written_at(750), BEAT);
    assert_eq!(broker.deadline(), Some(1500));
    assert_eq!(broker.written_at(1500), BEAT);
    assert_eq!(broker.written_at(11_000), BEAT, "one heart-beat for several missed intervals");
    assert_eq!(broker.deadline(), Some(11_750));
    assert_eq!(broker.written_at(10), NOTHING);
    assert_eq!(broker.deadline(), Some(11_750), "an earlier time is ignored");
    assert_eq!(negotiated("0,60000", "1,0").deadline(), Some(55_000), "at most five seconds early");
}

#[test]
fn any_written_frame_postpones_the_next_heart_beat() {
    let mut broker = negotiated("0,1000", "1000,0");
    broker.subscribe("0", "auto");
    broker.advance_to(700);
    broker.deliver(0, 1);
    assert_eq!(broker.written_at(750), NOTHING);
    assert_eq!(broker.deadline(), Some(1450), "750 ms after the write");
    assert_eq!(broker.written_at(1450), BEAT);
}

fn timing(set: impl FnOnce(&mut HeartBeatTiming)) -> ServerConfig {
    let mut timing = HeartBeatTiming::default();
    set(&mut timing);
    without_prefix().heart_beat_timing(timing)
}

/// requirement HB-013
#[test]
fn heart_beat_is_never_written_inside_a_frame() {
    for beats in [HeartBeatPolicy::WhenIdle, HeartBeatPolicy::Always] {
        let config = timing(|timing| timing.policy = beats);
        let mut broker = ServerEnd::with_heart_beats(config, "0,1000", "1000,0");
        broker.subscribe("0", "auto");
        let delivery = Delivery::builder("/q").body("x".repeat(5000)).build();
        broker.try_deliver(0, &delivery, 1).unwrap();
        let mut bytes = broker.take_bytes(10);
        broker.advance_to(750);
        bytes += &broker.take_bytes(4000);
        broker.advance_to(1500);
        let rest = broker.server.outbox().remaining();
        bytes += &broker.take_bytes(rest);
        let body = "x".repeat(5000);
        let head = "MESSAGE\nsubscription:0\nmessage-id:1\ndestination:/q\ncontent-length:5000\n\n";
        // Two were due, but heart-beats do not pile up for a peer that does not read.
        let beat = if beats == HeartBeatPolicy::Always { "\n" } else { "" };
        assert_eq!(bytes, format!("{head}{body}\0{beat}"), "{beats:?}");
        assert_eq!(broker.written_at(2250), BEAT, "the next is counted from the write");
    }
}

/// Known pitfall: sending a heart-beat before CONNECTED.
/// requirement HB-012
#[test]
fn no_heart_beat_is_sent_before_connected() {
    let mut broker = ServerEnd::awaiting_accept(ServerConfig::new(), V1_2, "heart-beat:100,100\n");
    for at in [100, 1000, 10_000, 100_000] {
        assert_eq!(broker.written_at(at), NOTHING);
        assert_eq!(broker.deadline(), None);
    }
    broker.accept(&ConnectResponse::new("s").heart_beat(beats(100, 100)));
    broker.advance_to(100_010);
    broker.advance_to(100_090);
    let written = broker.written();
    assert_eq!(written.len(), 1);
    assert!(written[0].starts_with("CONNECTED\n"), "no heart-beat while CONNECTED is queued");
    assert_eq!(broker.written_at(100_165), BEAT);
}

#[test]
fn no_heart_beat_is_sent_after_the_last_frame() {
    for last in ["ACK\nid:nope\n\n\0", "DISCONNECT\nreceipt:d\n\n\0"] {
        let mut broker = negotiated("1000,1000", "1000,1000");
        if broker.receive(last) == ["DISCONNECT"] {
            broker.confirm();
            assert_eq!(broker.events(), ["CLOSED Disconnected []"]);
        }
        assert_eq!(broker.deadline(), Some(5000), "only the close timeout remains");
        assert_eq!(broker.written().len(), 1);
        assert_eq!((broker.written_at(4999), broker.deadline()), (vec![], Some(5000)));
    }
}

#[test]
fn server_can_send_heart_beats_in_every_interval() {
    let config = timing(|timing| timing.policy = HeartBeatPolicy::Always);
    let mut broker = ServerEnd::with_heart_beats(config, "0,1000", "1000,0");
    broker.subscribe("0", "auto");
    for turn in 1..=3 {
        broker.advance_to(750 * turn - 50);
        broker.deliver(0, turn);
        assert_eq!(broker.written_at(750 * turn), BEAT, "although a frame was just written");
    }
}

#[test]
fn input_found_by_a_late_poll_prevents_a_timeout() {
    let mut broker = negotiated("1000,0", "0,1000");
    broker.feed(SEND);
    assert_eq!(broker.events_at(60_000), ["SEND /q \"x\""]);
    assert_eq!(broker.deadline(), Some(62_500));
}

#[test]
fn no_heart_beat_timeout_while_reading_is_paused() {
    let config = limited(|limits| limits.max_inbox_len = 10);
    let mut broker = ServerEnd::with_heart_beats(config, "1000,0", "0,1000");
    broker.feed(SEND);
    assert!(!broker.wants_read());
    for at in [3000, 6000, 9000] {
        broker.advance_to(at);
        assert!(!broker.has_closed_write());
        assert_eq!(broker.deadline(), Some(u128::from(at) + 2500));
    }
    assert_eq!(broker.events(), ["SEND /q \"x\""]);
    assert!(broker.wants_read());
    assert_eq!(broker.events_at(11_500), ["CLOSED PeerSilent []"], "reading has resumed");
}

/// This holds however late the last input is polled.
#[test]
fn eof_is_not_a_heart_beat_timeout() {
    let mut broker = negotiated("1000,0", "0,1000");
    broker.feed(SEND);
    broker.server.handle_eof();
    for at in [100, 2600, 60_000] {
        broker.advance_to(at);
    }
    assert_eq!(broker.deadline(), None);
    assert_eq!(broker.events(), ["SEND /q \"x\"", "CLOSED Eof []"]);
}

/// A full outbox pauses reading, which normally suspends the timeout. Here the timeout expired first.
#[test]
fn detected_timeout_is_reported_despite_a_full_outbox() {
    let config = limited(|limits| limits.max_outbox_len = 100);
    let mut broker = ServerEnd::with_heart_beats(config, "1000,0", "0,1000");
    broker.subscribe("0", "auto");
    broker.advance_to(2500);
    let delivery = Delivery::builder("/q").body("x".repeat(200)).build();
    broker.try_deliver(0, &delivery, 1).unwrap();
    assert!(!broker.server.has_room());
    assert_eq!(broker.events(), ["CLOSED PeerSilent []"]);
}

/// A client sends no heart-beats after DISCONNECT, however long the application takes to confirm it.
#[test]
fn no_heart_beat_timeout_after_disconnect() {
    let mut broker = negotiated("1000,1000", "1000,1000");
    assert_eq!(broker.receive("DISCONNECT\nreceipt:d\n\n\0"), ["DISCONNECT"]);
    for at in [750, 1500, 2500, 5000, 60_000] {
        let written = broker.written_at(at);
        assert!(written.is_empty() || written == BEAT, "only heart-beats may be sent: {written:?}");
    }
    assert_eq!(broker.confirm_and_write(), [receipt("d")]);
    assert_eq!(broker.events(), ["CLOSED Disconnected []"]);
    let mut broker = negotiated("1000,0", "0,1000");
    assert_eq!(broker.receive("DISCONNECT\n\n\0"), ["DISCONNECT"]);
    assert_eq!(broker.deadline(), None, "nothing to wake up for");
}

/// requirement HB-015
#[test]
fn heart_beats_that_were_not_negotiated_are_ignored() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("\n\r\n\n");
    assert_eq!((broker.events(), broker.written(), broker.deadline()), (vec![], vec![], None));
    assert_eq!(broker.receive(SEND), ["SEND /q \"x\""]);
}

#[test]
fn heart_beat_timing_is_configurable() {
    let config = ServerConfig::new().heart_beat_timing(HeartBeatTiming {
        send_margin_divisor: 2,
        max_send_margin: ms(100),
        timeout_intervals: 3,
        timeout_grace: ms(0),
        policy: HeartBeatPolicy::WhenIdle,
    });
    assert_eq!(
        ServerEnd::with_heart_beats(config.clone(), "0,1000", "1000,0").deadline(),
        Some(900)
    );
    assert_eq!(ServerEnd::with_heart_beats(config.clone(), "0,100", "1,0").deadline(), Some(50));
    assert_eq!(ServerEnd::with_heart_beats(config, "1000,0", "0,1").deadline(), Some(3000));

    let config = timing(|timing| {
        timing.timeout_intervals = 1;
        timing.timeout_grace = ms(0);
    });
    ServerEnd::with_heart_beats(config, "1000,0", "0,1000")
        .assert_due(1000, "CLOSED PeerSilent []");
}

/// A late wake-up earns a 100 ms grace period to read the socket. One that is over 100 ms late earns
/// another, up to eight times.
#[test]
fn always_late_driver_still_detects_a_timeout() {
    for (late, grace_periods) in [(0, 0), (1, 1), (100, 1), (101, 8), (60_000, 8)] {
        let mut broker = negotiated("1000,0", "0,1000");
        let mut deadline = 2500;
        for _ in 0..=grace_periods {
            assert_eq!(broker.events(), NOTHING);
            for _ in 0..3 {
                assert_eq!(broker.deadline(), Some(deadline.into()), "polling does not move it");
            }
            broker.advance_to(deadline + late);
            deadline += late + 100;
        }
        assert_eq!(broker.events(), ["CLOSED PeerSilent []"], "{late} ms late");
        assert_eq!(broker.written().len(), 1, "the ERROR");
        assert!(broker.has_closed_write());
    }
}

#[test]
fn handled_deadline_is_replaced_by_a_later_one() {
    for send_margin_divisor in [0, 1, 2, 4, u32::MAX] {
        for beats in [HeartBeatPolicy::WhenIdle, HeartBeatPolicy::Always] {
            let config = timing(|timing| {
                timing.send_margin_divisor = send_margin_divisor;
                timing.policy = beats;
            });
            let mut broker = ServerEnd::with_heart_beats(config, "1,1", "1,1");
            let mut last = ms(0);
            while let Io::Wait { deadline: Some(deadline), .. } = broker.io() {
                assert!(
                    deadline > last,
                    "{deadline:?} after {last:?}, divisor {send_margin_divisor}"
                );
                broker.now = deadline;
                let _ = broker.io();
                broker.events();
                broker.written();
                last = deadline;
            }
            assert!(broker.is_finished(), "the heart-beat and close timeouts have expired");
        }
    }
}

#[test]
fn partial_input_restarts_the_heart_beat_timeout() {
    let mut broker = negotiated("1000,0", "0,1000");
    let timeout = broker.deadline().unwrap();
    broker.server.handle_partial_input();
    assert_eq!(broker.written_at(900), NOTHING);
    assert_eq!(broker.deadline(), Some(900 + timeout));
    assert_eq!(broker.written_at(1000), NOTHING);
    assert_eq!(broker.deadline(), Some(900 + timeout), "each call counts once");
}
