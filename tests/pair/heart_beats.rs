//! Heart-beats: when each end writes them, and when a silent peer ends the session.

use crate::prelude::*;

/// A time that spans many heart-beat intervals.
fn long_time() -> Duration {
    ms(quick_or_full(180_000, 3_600_000))
}

/// The number of heart-beats in [`long_time`] with an interval of 1 s: one every 750 ms.
fn beats_in_long_time() -> usize {
    quick_or_full(240, 4800)
}

/// Makes both ends offer and request heart-beats at this interval.
fn with_interval(setup: Setup, interval: u32) -> Setup {
    setup.heart_beats(beats(interval, interval), beats(interval, interval))
}

fn every_second() -> impl Iterator<Item = Pair> {
    Setup::all().map(|setup| with_interval(setup, 1000).connected())
}

/// The largest harmless network delay, in milliseconds: the server's timeout (two intervals and 500 ms) minus the
/// time between heart-beats (a quarter of an interval early, at most 5 s).
fn margin(interval: u64) -> u64 {
    2 * interval + 500 - (interval - (interval / 4).min(5000))
}

/// requirements HB-007, HB-010, HB-011
#[test]
fn network_delay_does_not_cause_a_heart_beat_timeout() {
    for interval in [1000, 8000, 60_000] {
        for setup in Setup::all() {
            let mut pair = with_interval(setup, interval).connected();
            let interval = u64::from(interval);
            let mut rng = Rng::with_seed(interval);
            while pair.now < long_time() {
                pair.up.latency = ms(rng.u64(..margin(interval)));
                pair.down.latency = ms(rng.u64(..margin(interval)));
                pair.run_for(ms(rng.u64(1..=interval + 1)));
            }
            assert_eq!((pair.app.events(), pair.broker.events()), (vec![], vec![]));
            for beats in [pair.up.take_written(), pair.down.take_written()] {
                assert!(beats.bytes().all(|byte| byte == b'\n'));
                assert!(
                    beats.len() as u64 >= long_time().as_secs() * 1000 / interval,
                    "{} beats",
                    beats.len()
                );
            }
        }
    }
}

/// requirement HB-018
#[test]
fn late_driver_sends_one_heart_beat_and_reads_before_timing_out() {
    for mut pair in every_second() {
        pair.send("/q", "up");
        pair.subscribe("/q", AckMode::Auto);
        pair.drive();
        pair.send("/q", "up again");
        pair.broker.publish_all("/q", ["down"]);
        pair.turn();
        pair.up.take_written();
        pair.down.take_written();
        pair.now += long_time();
        pair.turn();
        assert_eq!(pair.app.events(), ["MESSAGE #0 \"up\"", "MESSAGE #0 \"down\""]);
        assert_eq!(pair.up.take_written(), "\n");
        assert!(
            pair.down.take_written().ends_with("up again\0"),
            "a frame replaces the heart-beat"
        );
        pair.run_for(long_time());
        assert_eq!(pair.app.events(), ["MESSAGE #0 \"up again\""]);
    }
}

/// requirements HB-012, HB-019
#[test]
fn no_heart_beats_before_connected_or_from_a_disconnecting_client() {
    for setup in Setup::all() {
        let mut setup = with_interval(setup, 1000);
        let mut limits = Limits::CLIENT;
        limits.connect_timeout = 2 * long_time();
        limits.disconnect_timeout = 2 * long_time();
        setup.client = setup.client.limits(limits);
        let mut pair = setup.start();
        pair.broker.answers = Answers::Later;
        pair.run_for(long_time());
        assert!(pair.up.take_written().ends_with("heart-beat:1000,1000\n\n\0"));
        assert_eq!(pair.down.take_written(), "");
        pair.broker.confirm(&mut pair.server);
        pair.drive();
        pair.down.take_written();
        pair.client.disconnect(pair.now).unwrap();
        pair.run_for(long_time());
        assert_eq!(pair.up.take_written(), "DISCONNECT\nreceipt:1\n\n\0");
        assert_eq!(
            pair.down.take_written().len(),
            beats_in_long_time(),
            "the server continues until it confirms"
        );
        pair.broker.confirm(&mut pair.server);
        pair.drive();
        let version = pair.setup.version;
        let expected = [format!("CONNECT {version}"), "DISCONNECT".into()];
        assert_eq!(pair.broker.events()[..2], expected);
        assert_eq!(pair.app.events()[1..], ["CLOSED Disconnected"]);
        assert_eq!(pair.down.take_written(), "RECEIPT\nreceipt-id:1\n\n\0");
        pair.run_for(long_time());
        assert_eq!([pair.up.take_written(), pair.down.take_written()], [""; 2]);
    }
}
