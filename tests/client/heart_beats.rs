//! Negotiating heart-beats, sending them on time, and detecting their absence.

use crate::prelude::*;

fn offer(outgoing: u32, incoming: u32) -> ClientConfig {
    config().heart_beat(HeartBeat { outgoing, incoming })
}

/// requirements HB-004 to HB-006
#[test]
fn negotiation_takes_the_longer_interval_per_direction() {
    for (ours, theirs, expected) in [
        (offer(1000, 5000), "heart-beat:10000,0", [None, Some(10_000)]),
        (offer(1000, 5000), "heart-beat:10000,3000", [Some(3000), Some(10_000)]),
        (offer(0, 0), "heart-beat:1000,1000", [None, None]),
        (offer(1000, 4000), "heart-beat:2000,3000", [Some(3000), Some(4000)]),
        (offer(1999, 1500), "heart-beat:1000,1000", [Some(1999), Some(1500)]),
        (offer(1000, 1000), "server:without that header", [None, None]),
    ] {
        let mut app = ClientEnd::new(ours);
        let agreed =
            app.receive_connected(format!("CONNECTED\nversion:1.2\n{theirs}\n\n\0")).heart_beat();
        assert_eq!([agreed.outgoing, agreed.incoming], expected.map(|millis| millis.map(ms)));
        assert_eq!(app.deadline().is_none(), expected == [None; 2]);
    }
}

#[test]
fn default_client_survives_a_handler_that_blocks_its_driver() {
    let mut app = ClientEnd::with_heart_beats(config(), "10000,10000");
    assert_eq!(app.client.heart_beat().outgoing, None, "the broker must not expect any");
    assert_eq!(app.deadline(), Some(30_500));
    assert_eq!(app.events_at(60_000), NOTHING, "the heart-beats are still in the socket");
    assert_eq!(app.receive("\n".repeat(6)), NOTHING);
    assert_eq!(app.deadline(), Some(90_500));
}

#[test]
fn heart_beats_can_be_turned_off() {
    let mut app = ClientEnd::unwritten(config().heart_beat(HeartBeat::NONE));
    assert_eq!(app.written(), ["CONNECT\naccept-version:1.0,1.1,1.2\nhost:h\n\n\0"]);
    app.receive_connected("CONNECTED\nversion:1.2\nheart-beat:10000,10000\n\n\0");
    assert_eq!(app.deadline(), None);
}

/// requirement HB-014
#[test]
fn on_1_0_heart_beats_are_used_if_answered() {
    let mut app = ClientEnd::new(offer(1000, 1000));
    app.receive("CONNECTED\nheart-beat:0,30000\n\n\0");
    assert_eq!((app.client.version(), app.deadline()), (Some(V1_0), Some(25_000)));
    assert_eq!(app.written_at(25_000), ["\n"]);
}

/// requirement HB-012
#[test]
fn heart_beats_begin_with_the_connected_event() {
    let mut app = ClientEnd::new(offer(1000, 1000));
    app.feed("CONNECTED\nversion:1.2\nheart-beat:1000,1000\n\n\0");
    assert_eq!(app.deadline(), Some(10_000), "the connect timeout");
    assert!(app.event().is_some());
    app.now = ms(100);
    assert_eq!(app.deadline(), Some(750));
}

/// TR-13, requirement HB-013
#[test]
fn heart_beat_is_never_written_inside_a_frame() {
    let mut app = ClientEnd::with_heart_beats(offer(1000, 0), "0,1000");
    app.client.send(&SendRequest::new("/q").body("a")).unwrap();
    app.client.outbox().advance(10);
    app.advance_to(100);
    assert_eq!(app.deadline(), Some(750), "counted from the earliest time of the write");
    app.advance_to(750);
    app.advance_to(1500);
    let rest = "nation:/q\ncontent-length:1\n\na\0";
    assert_eq!(app.written(), [rest]);
    app.advance_to(1600);
    assert_eq!(app.deadline(), Some(2250));
    assert_eq!(app.written_at(2250), ["\n"]);
}

/// requirement HB-018
#[test]
fn several_missed_intervals_send_one_heart_beat() {
    let mut app = ClientEnd::with_heart_beats(offer(1000, 0), "0,1000");
    app.advance_to(10_000);
    assert_eq!(app.written_at(20_000), ["\n"]);
}

/// requirements HB-009 to HB-011
#[test]
fn silent_broker_times_out_after_three_intervals_and_half_a_second() {
    let mut app = ClientEnd::with_heart_beats(offer(0, 1000), "1000,0");
    assert_eq!(app.deadline(), Some(3500));
    for at in [1000, 2000, 3990, 6400] {
        app.feed("\n");
        assert_eq!(app.events_at(at), NOTHING);
    }
    let trickled = message("0", "1");
    for (index, byte) in trickled.bytes().enumerate() {
        app.advance_to(6400 + index as u64 * 600);
        app.feed([byte]);
        let is_complete = index + 1 == trickled.len();
        assert_eq!(app.events().is_empty(), !is_complete, "any byte resets the timeout");
    }
    let last = 6400 + (trickled.len() as u64 - 1) * 600;
    assert_eq!(app.deadline(), Some(u128::from(last) + 3500));
    assert_eq!(app.events_at(last + 3499), NOTHING);
    app.client.outbox().advance(0);
    assert_eq!(app.events_at(last + 3500), ["CLOSED PeerSilent"]);
}

/// ActiveMQ can be silent for two whole intervals, and the network can then delay its heart-beat.
#[test]
fn late_heart_beat_after_two_silent_intervals_keeps_the_session() {
    // Setting another field, as Spring's relay requires, must not shorten the timeout.
    let always = HeartBeatTiming { policy: HeartBeatPolicy::Always, ..Default::default() };
    for config in [offer(0, 5000), offer(0, 5000).heart_beat_timing(always)] {
        let mut app = ClientEnd::with_heart_beats(config, "5000,0");
        assert_eq!(app.deadline(), Some(15_500));
        assert_eq!(app.events_at(11_000), NOTHING);
        assert_eq!(app.receive("\n"), NOTHING);
        app.assert_due(26_500, "CLOSED PeerSilent");
    }
}

/// The deadline has passed, but the driver reads input before the application polls.
#[test]
fn bytes_found_after_the_silence_deadline_count() {
    let mut app = ClientEnd::with_heart_beats(offer(0, 1000), "1000,0");
    app.advance_to(3500);
    assert_eq!(app.receive("\n"), NOTHING);
    assert_eq!(app.deadline(), Some(7000));
}

/// A process that was paused can poll before its runtime has seen that the socket is readable.
#[test]
fn late_driver_gets_a_grace_period_to_find_a_heart_beat() {
    for late in [1, 50, 100, 101, 5000] {
        for (waiting, expected) in [("\n", &[][..]), ("", &["CLOSED PeerSilent"])] {
            let mut app = ClientEnd::with_heart_beats(offer(0, 1000), "1000,0");
            assert_eq!(app.deadline(), Some(3500));
            assert_eq!(app.events_at(3500 + late), NOTHING, "{late} ms late");
            assert_eq!(app.deadline(), Some((3600 + late).into()));
            if !waiting.is_empty() {
                app.feed(waiting);
            }
            assert_eq!(app.events_at(3601 + late), expected, "{late} ms late");
        }
    }
}

/// The connect, disconnect and close timeouts set no deadline while connected.
#[test]
fn only_heart_beats_wake_a_connected_session() {
    for (interval, silence) in [(100, 800), (10_000, 30_500), (60_000, 180_500)] {
        let short_timeouts = limited(|limits| {
            limits.connect_timeout = ms(2000);
            limits.disconnect_timeout = ms(2000);
            limits.close_timeout = ms(2000);
        });
        let mut app = ClientEnd::with_heart_beats(
            short_timeouts.heart_beat(beats(0, interval)),
            &format!("{interval},0"),
        );
        let mut last_input = 0;
        for _ in 0..100 {
            assert_eq!(app.deadline(), Some(u128::from(last_input + silence)));
            last_input += u64::from(interval);
            app.advance_to(last_input);
            assert_eq!(app.receive("\n"), NOTHING);
        }
        assert_eq!(app.deadline(), Some(u128::from(last_input + silence)));
        app.advance_to(last_input + silence);
        assert_eq!(app.events(), ["CLOSED PeerSilent"], "reported by the first poll");
    }
}

/// requirements HB-008, HB-015
#[test]
fn lf_and_crlf_count_as_heart_beats_and_lf_is_sent() {
    let mut app = ClientEnd::with_heart_beats(offer(1000, 1000), "1000,1000");
    for beat in ["\n", "\r\n", "\r", "\n", "\n\n\n"] {
        assert_eq!(app.receive(beat), NOTHING);
    }
    assert_eq!(app.written_at(750), ["\n"]);
    let mut app = ClientEnd::connected(V1_2);
    assert_eq!(app.receive("\n\n\n"), NOTHING, "also without negotiated heart-beats");
}

/// requirement HB-019
#[test]
fn disconnect_stops_heart_beats_but_not_their_timeout() {
    let long_timeout = limited(|limits| limits.disconnect_timeout = ms(60_000));
    let mut app =
        ClientEnd::with_heart_beats(long_timeout.heart_beat(beats(1000, 1000)), "1000,1000");
    app.disconnect();
    for at in [750, 1000, 2000, 3499] {
        assert_eq!(app.written_at(at), NOTHING);
        assert_eq!(app.events(), NOTHING);
    }
    assert_eq!(app.events_at(3500), ["CLOSED PeerSilent"]);
}

#[test]
fn error_with_the_message_heartbeat_is_fatal() {
    let mut app = ClientEnd::with_heart_beats(offer(1000, 1000), "1000,1000");
    assert_eq!(app.receive("ERROR\nmessage:heartbeat\n\n\0"), ["CLOSED by ERROR: heartbeat"]);
    assert_eq!(app.written_at(900), NOTHING, "no heart-beat follows");
}

/// Both ends share this code, and the `server` suite tests each field.
#[test]
fn heart_beat_timing_is_configurable() {
    let timing = HeartBeatTiming {
        send_margin_divisor: 2,
        timeout_intervals: 4,
        policy: HeartBeatPolicy::Always,
        ..HeartBeatTiming::default()
    };
    let mut app =
        ClientEnd::with_heart_beats(offer(1000, 1000).heart_beat_timing(timing), "1000,1000");
    app.advance_to(400);
    app.send_with_receipts(1);
    assert_eq!(app.written_at(500), ["\n"]);
    app.assert_due(4500, "CLOSED PeerSilent");
}

#[test]
fn manual_heart_beat_needs_a_connected_session_and_an_empty_outbox() {
    assert_eq!(ClientEnd::new(config()).client.send_heart_beat(), Err(RequestError::NotConnected));
    let mut app = ClientEnd::connected(V1_2);
    app.client.send_heart_beat().unwrap();
    app.client.send_heart_beat().unwrap();
    assert_eq!(app.written(), ["\n"]);
    app.receive_eof();
    assert_eq!(app.client.send_heart_beat(), Err(RequestError::Ended));
}

#[test]
fn timing_can_change_before_and_after_connected() {
    let timing =
        HeartBeatTiming { timeout_intervals: 4, send_margin_divisor: 2, ..Default::default() };
    let mut app = ClientEnd::new(offer(0, 1000));
    app.client.set_heart_beat_timing(timing);
    app.receive_connected("CONNECTED\nversion:1.2\nheart-beat:1000,0\n\n\0");
    assert_eq!(app.deadline(), Some(4500));

    let mut app = ClientEnd::with_heart_beats(offer(0, 1000), "1000,0");
    app.client.set_heart_beat_timing(timing);
    assert_eq!(app.events_at(4499), NOTHING);
    assert_eq!(app.receive("\n"), NOTHING);
    assert_eq!(app.deadline(), Some(8999));
    assert_eq!(app.events_at(8999), ["CLOSED PeerSilent"]);
    app.client.set_heart_beat_timing(timing);
    assert_eq!(app.events_at(20_000), NOTHING);

    let mut app = ClientEnd::with_heart_beats(offer(1000, 0), "0,1000");
    app.client.set_heart_beat_timing(timing);
    assert_eq!(app.written_at(750), ["\n"], "the scheduled heart-beat keeps its time");
    assert_eq!(app.deadline(), Some(1250));
}

#[test]
fn changing_the_timing_after_disconnect_does_not_restart_heart_beats() {
    for policy in [HeartBeatPolicy::WhenIdle, HeartBeatPolicy::Always] {
        // Writing DISCONNECT would schedule the next heart-beat, so try both orders.
        for is_written in [false, true] {
            let mut app = ClientEnd::with_heart_beats(offer(1000, 0), "0,1000");
            if is_written {
                app.disconnect();
            } else {
                app.client.disconnect(app.now).unwrap();
            }
            app.client.set_heart_beat_timing(HeartBeatTiming { policy, ..Default::default() });
            assert_eq!(app.written().len(), usize::from(!is_written), "DISCONNECT");
            for time in [0, 750, 1000, 2000, 3000] {
                assert_eq!(app.written_at(time), NOTHING, "{policy:?} at {time} ms");
            }
        }
    }
}
