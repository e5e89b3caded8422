//! A clock near its largest value: later deadlines are never reached, and nothing overflows.

use crate::prelude::*;

/// requirement SE-005
#[test]
fn session_works_near_clock_overflow() {
    for margin in [Duration::ZERO, Duration::from_millis(1), Duration::from_secs(7)] {
        let timing =
            HeartBeatTiming { policy: HeartBeatPolicy::Always, ..HeartBeatTiming::default() };
        let config = config().heart_beat(beats(u32::MAX, 1000)).heart_beat_timing(timing);
        let now = Duration::MAX.saturating_sub(margin);
        let mut app = ClientEnd::of(Client::new(config.clone(), now).unwrap());
        app.now = now;
        assert_eq!(app.written().len(), 1);
        app.receive_connected("CONNECTED\nversion:1.2\nheart-beat:5000,1000\n\n\0");
        app.subscribe("0", AckMode::Client);
        assert_eq!(app.receive(message("0", "m")), ["MESSAGE m"]);
        app.send_with_receipts(1);
        assert_eq!(app.receive(receipt("1")), ["RECEIPT 1"]);
        for _ in 0..3 {
            let io = app.client.poll_io(app.now);
            let Io::Wait { deadline, .. } = io else { panic!("{io:?}") };
            assert!(deadline.is_none_or(|deadline| deadline > app.now), "the driver would spin");
        }
        app.now = Duration::MAX;
        let last = app.disconnect();
        assert_eq!(app.receive(receipt(&last)), ["CLOSED Disconnected"]);
        while app.client.poll_io(app.now) == Io::CloseWrite {}
        app.reconnect(config);
        assert_eq!(app.written().len(), 1, "CONNECT");
    }
}
