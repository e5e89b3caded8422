//! Heart-beats: what is agreed, when one goes out, when the client counts as silent.

use crate::prelude::*;

const BEAT: [&str; 1] = ["\n"];

fn lenient(theirs: &str, ours: &str) -> ServerEnd {
    ServerEnd::with_heart_beats(ServerConfig::default(), theirs, ours)
}

/// The case: server rounds or clamps the interval
/// The case: directions mixed up, or no maximum taken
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
        let agreement = lenient(theirs, ours).server.heart_beat();
        assert_eq!(agreement.outgoing, outgoing.map(ms), "{theirs} {ours}");
        assert_eq!(agreement.incoming, incoming.map(ms), "{theirs} {ours}");
    }
    let mut broker = ServerEnd::connected(V1_2);
    assert_eq!((broker.server.heart_beat().outgoing, broker.deadline()), (None, None));
}

/// requirements HB-007, HB-008, HB-018
#[test]
fn idle_server_sends_heart_beats_a_quarter_interval_early() {
    let mut broker = lenient("0,1000", "1000,0");
    assert_eq!(broker.deadline(), Some(750));
    assert_eq!(broker.written_at(749), NOTHING);
    assert_eq!(broker.written_at(750), BEAT);
    assert_eq!(broker.deadline(), Some(1500));
    assert_eq!(broker.written_at(1500), BEAT);
    assert_eq!(broker.written_at(11_000), BEAT, "one for many that were missed");
    assert_eq!(broker.deadline(), Some(11_750));
    assert_eq!(broker.written_at(10), NOTHING);
    assert_eq!(broker.deadline(), Some(11_750), "a clock that goes back stands still");
    assert_eq!(lenient("0,60000", "1,0").deadline(), Some(55_000), "at most five seconds early");
}

#[test]
fn any_frame_resets_the_heart_beat_timeout() {
    let mut broker = lenient("0,1000", "1000,0");
    broker.subscribe("0", "auto");
    broker.advance_to(700);
    broker.deliver(0, 1);
    assert_eq!(broker.written_at(750), NOTHING);
    assert_eq!(broker.deadline(), Some(1450), "750 after it left");
    assert_eq!(broker.written_at(1450), BEAT);
}

fn timing(set: impl FnOnce(&mut HeartBeatTiming)) -> ServerConfig {
    let mut timing = HeartBeatTiming::default();
    set(&mut timing);
    ServerConfig::new().heart_beat_timing(timing)
}

/// requirement HB-013
#[test]
fn a_beat_never_lands_inside_a_frame() {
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
        // One, though two were due: they do not pile up for a peer that does not read.
        let beat = if beats == HeartBeatPolicy::Always { "\n" } else { "" };
        assert_eq!(bytes, format!("{head}{body}\0{beat}"), "{beats:?}");
        assert_eq!(broker.written_at(2250), BEAT, "the next one counts from when it left");
    }
}

/// The case: EOL before CONNECTED
/// requirement HB-012
#[test]
fn there_is_no_beat_before_connected() {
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
    assert!(written[0].starts_with("CONNECTED\n"), "and none while it waits to be written");
    assert_eq!(broker.written_at(100_165), BEAT);
}

#[test]
fn there_is_no_beat_after_the_last_frame() {
    for last in ["ACK\nid:nope\n\n\0", "DISCONNECT\nreceipt:d\n\n\0"] {
        let mut broker = lenient("1000,1000", "1000,1000");
        if broker.receive(last) == ["DISCONNECT"] {
            broker.confirm();
            assert_eq!(broker.events(), ["CLOSED Disconnected []"]);
        }
        assert_eq!(broker.deadline(), Some(5000), "neither for a beat nor for silence");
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
        assert_eq!(broker.written_at(750 * turn), BEAT, "although a frame just left");
    }
}

#[test]
fn input_found_by_a_late_poll_prevents_a_timeout() {
    let mut broker = lenient("1000,0", "0,1000");
    broker.feed(SEND);
    assert_eq!(broker.events_at(60_000), ["SEND /q \"x\""]);
    assert_eq!(broker.deadline(), Some(62_500));
}

#[test]
fn no_heart_beat_timeout_while_reading_is_paused() {
    let config = limited(|it| it.max_inbox_len = 10);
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
    assert_eq!(broker.events_at(11_500), ["CLOSED PeerSilent []"], "now it listens");
}

/// A stream that has ended is not a silent one, however late what came with it is looked at.
#[test]
fn eof_is_not_a_heart_beat_timeout() {
    let mut broker = lenient("1000,0", "0,1000");
    broker.feed(SEND);
    broker.server.handle_eof();
    for at in [100, 2600, 60_000] {
        broker.advance_to(at);
    }
    assert_eq!(broker.deadline(), None);
    assert_eq!(broker.events(), ["SEND /q \"x\"", "CLOSED Eof []"]);
}

/// What is queued between the deadline and the next poll fills the outbox: the server does not read
/// on, but the silence was before.
#[test]
fn detected_timeout_is_reported_despite_a_full_outbox() {
    let config = limited(|it| it.max_outbox_len = 100);
    let mut broker = ServerEnd::with_heart_beats(config, "1000,0", "0,1000");
    broker.subscribe("0", "auto");
    broker.advance_to(2500);
    let delivery = Delivery::builder("/q").body("x".repeat(200)).build();
    broker.try_deliver(0, &delivery, 1).unwrap();
    assert!(!broker.server.has_room());
    assert_eq!(broker.events(), ["CLOSED PeerSilent []"]);
}

/// Once it has said DISCONNECT a client sends no more beats, however long the application takes.
#[test]
fn no_heart_beat_timeout_after_the_client_left() {
    let mut broker = lenient("1000,1000", "1000,1000");
    assert_eq!(broker.receive("DISCONNECT\nreceipt:d\n\n\0"), ["DISCONNECT"]);
    for at in [750, 1500, 2500, 5000, 60_000] {
        let written = broker.written_at(at);
        assert!(written.is_empty() || written == BEAT, "the client still watches: {written:?}");
    }
    assert_eq!(broker.confirm_and_write(), [receipt("d")]);
    assert_eq!(broker.events(), ["CLOSED Disconnected []"]);
    let mut broker = lenient("1000,0", "0,1000");
    assert_eq!(broker.receive("DISCONNECT\n\n\0"), ["DISCONNECT"]);
    assert_eq!(broker.deadline(), None, "nothing to wake up for");
}

/// requirement HB-015
#[test]
fn beats_that_were_not_agreed_do_no_harm() {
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

    let config = timing(|it| (it.timeout_intervals, it.timeout_grace) = (1, ms(0)));
    ServerEnd::with_heart_beats(config, "1000,0", "0,1000")
        .assert_due(1000, "CLOSED PeerSilent []");
}

/// Every driver is late, if only by a little.
#[test]
fn always_late_driver_still_detects_a_timeout() {
    for (late, looks) in [(1, 0), (100, 0), (101, 8), (60_000, 8)] {
        let mut broker = lenient("1000,0", "0,1000");
        let mut deadline = 2500;
        for _ in 0..=looks {
            assert_eq!(broker.events(), NOTHING);
            for _ in 0..3 {
                assert_eq!(broker.deadline(), Some(deadline.into()), "asking changes nothing");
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
                (timing.send_margin_divisor, timing.policy) = (send_margin_divisor, beats);
            });
            let mut broker = ServerEnd::with_heart_beats(config, "1,1", "1,1");
            let mut last = ms(0);
            while let Io::Wait { deadline: Some(deadline), .. } = broker.io() {
                assert!(
                    deadline > last,
                    "{deadline:?} after {last:?}, a part of {send_margin_divisor}"
                );
                broker.now = deadline;
                let _ = broker.io();
                broker.events();
                broker.written();
                last = deadline;
            }
            assert!(broker.is_finished(), "silent, and then its linger was over");
        }
    }
}

#[test]
fn partial_input_restarts_the_heart_beat_timeout() {
    let mut broker = lenient("1000,0", "0,1000");
    let timeout = broker.deadline().unwrap();
    broker.server.handle_partial_input();
    assert_eq!(broker.written_at(900), NOTHING);
    assert_eq!(broker.deadline(), Some(900 + timeout));
    assert_eq!(broker.written_at(1000), NOTHING);
    assert_eq!(broker.deadline(), Some(900 + timeout), "each call counts once");
}
