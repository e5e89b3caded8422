//! The counters of `Server::stats`, and of unacknowledged deliveries.

use crate::prelude::*;

fn counts(broker: &ServerEnd) -> (u64, u64) {
    let stats = broker.server.stats();
    (stats.frames_received, stats.frames_queued)
}

#[test]
fn frame_counters_exclude_heart_beats() {
    let mut broker = ServerEnd::default();
    assert_eq!(counts(&broker), (0, 0));
    broker.receive("\n\n");
    assert_eq!(counts(&broker), (0, 0), "line endings are not frames");

    let mut broker = ServerEnd::connected(V1_2);
    assert_eq!(counts(&broker), (1, 1), "CONNECT and CONNECTED");
    broker.receive("\nBEGIN\ntransaction:t\nreceipt:b\n\n\0\nABORT\ntransaction:t\n\n\0\nSEND\n");
    assert_eq!(counts(&broker), (3, 2), "frames without events count, partial ones do not");
    broker.receive("destination:/q\n\n\0");
    assert_eq!(counts(&broker), (4, 2));
    broker.fail(&ErrorResponse::new("x"));
    assert_eq!(counts(&broker), (4, 3), "frames count when queued");
}

#[test]
fn a_server_counts_bytes_heart_beats_errors_and_its_largest_queues() {
    let mut broker = ServerEnd::default();
    assert_eq!(broker.server.stats(), Stats::default());
    let connect = "CONNECT\naccept-version:1.2\nhost:h\nheart-beat:0,1000\n\n\0";
    broker.receive(connect);
    broker.accept(&ConnectResponse::new("s").heart_beat(beats(1000, 0)));
    broker.events();
    let connected = broker.written().concat().len();
    broker.receive("\n");
    broker.subscribe("0", "client");
    for value in 1..=3 {
        broker.try_deliver(0, &plain(), value).unwrap();
    }
    let deliveries = broker.written().concat().len();
    assert_eq!(broker.receive("ACK\nid:a3-2\n\n\0\n\n"), ["ACK #0 [1, 2, 3]"]);
    broker.confirm();
    broker.advance_to(1);
    broker.advance_to(1000);
    assert_eq!(broker.written(), ["\n"]);
    let stats = broker.server.stats();
    assert_eq!((stats.frames_received, stats.frames_queued), (3, 4));
    assert_eq!(stats.bytes_written, (connected + deliveries + 1) as u64);
    assert_eq!((stats.line_ends_received, stats.heart_beats_queued), (3, 1));
    assert_eq!((stats.max_outbox_len, stats.max_unacknowledged, stats.errors), (deliveries, 3, 0));
    assert_eq!(stats.max_inbox_len, connect.len());
    broker.receive("BOGUS\n\n\0");
    let stats = broker.server.stats();
    assert_eq!((stats.errors, stats.max_unacknowledged), (1, 3), "also after closing");
    let sent = connect.len() + "\nSUBSCRIBE\nid:0\ndestination:/q\nack:client\n\n\0".len();
    assert!(stats.bytes_received >= (sent + "ACK\nid:a3-2\n\n\0\n\n".len()) as u64);
}

#[test]
fn unacknowledged_deliveries_are_counted_for_each_subscription() {
    let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["client", "client", "auto"]);
    let counts = |broker: &ServerEnd| -> Vec<usize> {
        broker.subscriptions.iter().map(|id| broker.server.unacknowledged_in(*id)).collect()
    };
    let messages = [0, 0, 0, 1, 2].map(|subscription| broker.deliver(subscription, 0));
    assert_eq!(counts(&broker), [3, 1, 0]);
    broker.receive(
        "BEGIN\ntransaction:t\n\n\0".to_owned() + &messages[1].settle("ACK", "transaction:t\n"),
    );
    assert_eq!(counts(&broker), [3, 1, 0]);
    broker.receive("COMMIT\ntransaction:t\n\n\0");
    broker.confirm();
    assert_eq!(counts(&broker), [1, 1, 0]);

    // The next subscription takes the slot of the one that has ended.
    broker.unsubscribe("0");
    broker.release(0);
    broker.subscribe("0", "client");
    broker.deliver(3, 0);
    assert_eq!(counts(&broker), [0, 1, 0, 1]);
    let (other, _) = ServerEnd::with_unacknowledged(V1_2, "client", 1);
    assert_eq!(broker.server.unacknowledged_in(other.subscriptions[0]), 0);
}
