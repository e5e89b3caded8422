//! A clock near its largest value: later deadlines are never reached, and nothing overflows.

use crate::prelude::*;

/// requirement SE-005
#[test]
fn session_works_near_clock_overflow() {
    for margin in [Duration::ZERO, Duration::from_millis(1), Duration::from_secs(7)] {
        let now = Duration::MAX.saturating_sub(margin);
        let mut broker = ServerEnd::default();
        broker.server = Server::new(ServerConfig::default(), now);
        broker.now = now;
        broker.feed("CONNECT\naccept-version:1.2\nhost:h\nheart-beat:1000,1000\n\n\0");
        assert_eq!(broker.events(), ["CONNECT 1.2"]);
        broker.accept(&ConnectResponse::new("s").heart_beat(beats(5000, 5000)));
        assert_eq!(broker.written().len(), 1);
        let subscription = broker.subscribe("0", "client");
        broker.deliver(subscription, 1);
        for _ in 0..3 {
            let io = broker.server.poll_io(broker.now);
            let Io::Wait { deadline, .. } = io else { panic!("{io:?}") };
            let is_due = deadline.is_some_and(|deadline| deadline <= broker.now);
            assert!(!is_due, "the driver would spin");
        }
        broker.now = Duration::MAX;
        assert_eq!(broker.receive("DISCONNECT\nreceipt:bye\n\n\0"), ["DISCONNECT"]);
        assert_eq!(broker.confirm_and_write(), [receipt("bye")]);
        assert_eq!(broker.events(), ["CLOSED Disconnected [1]"]);
        while broker.server.poll_io(broker.now) == Io::CloseWrite {}
        broker.server.handle_eof();
        assert_eq!(broker.server.poll_io(broker.now), Io::Finished);
    }
}

#[test]
fn idle_session_keeps_its_subscriptions_and_transactions() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.subscribe("a", "client");
    broker.feed("BEGIN\ntransaction:t\n\n\0SEND\ndestination:/q\ntransaction:t\n\nx\0");
    // Let the session go idle, so that it frees memory.
    for second in 1..=4 {
        broker.advance_to(second * 1000);
        assert!(broker.event().is_none());
    }
    broker.feed("COMMIT\ntransaction:t\n\n\0UNSUBSCRIBE\nid:a\n\n\0");
    assert_eq!(broker.events(), ["COMMIT t: SEND /q \"x\"", "UNSUBSCRIBE #0"]);
}

#[cfg(feature = "std")]
#[test]
fn default_clock_is_std_instant() {
    struct Connection {
        server: Server,
    }
    let now = std::time::Instant::now();
    let mut connection = Connection { server: Server::new(ServerConfig::new(), now) };
    let deadline = Some(now + Limits::SERVER.connect_timeout);
    assert_eq!(connection.server.poll_io(now), Io::Wait { read: true, write: false, deadline });
}
