//! A server's tables shrink with use, even if the idle session is never polled.

use std::assert_matches;

use stomp_proto::server::{Delivery, Dialect, Event};
use stomp_test::end::End;
use stomp_test::server_end::{ServerEnd, with_dialect};
use stomp_test::{NOTHING, V1_2};

use super::counting::{counted, retained};

#[test]
fn acknowledged_burst_frees_memory_despite_one_unacknowledged_message() {
    // A dialect that accepts a late ACK remembers 4,096 ids, in 8 bytes each.
    for (dialect, remembered) in [(Dialect::SPEC, 0), (Dialect::LENIENT, 32 << 10)] {
        let mut broker = ServerEnd::connected_with(with_dialect(dialect), V1_2);
        broker.subscribe("0", "client");
        let (held, last) = retained(|| {
            for value in 0..5000 {
                broker.send(
                    0,
                    &Delivery::builder("/q").ack_id(&format!("{value:036}")).build(),
                    value,
                );
            }
            let last = broker.deliver(0, 5000);
            broker.feed(format!("ACK\nid:{:036}\n\n\0", 4999));
            assert!(broker.event().is_some());
            last
        });
        assert!(held <= remembered + (8 << 10), "{held} bytes");
        broker.feed(last.ack());
        assert_eq!(broker.events(), ["ACK #0 [5000]"]);
    }
}

#[test]
fn ended_subscriptions_free_memory_while_the_newest_remains() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.subscriptions.reserve(1000);
    let (held, ()) = retained(|| {
        (0..1000).for_each(|id| _ = broker.subscribe(&id.to_string(), "auto"));
        (0..999).for_each(|id| broker.unsubscribe(&id.to_string()));
    });
    assert!(held <= 8 << 10, "{held} bytes");
    assert_eq!(broker.deliver(999, 1).header("subscription"), Some("999"));
}

/// Moving the deliveries one by one would allocate for each.
#[test]
fn aborted_ack_allocates_the_same_for_few_and_many_deliveries() {
    let bytes = [16, 4096].map(|unacked| {
        let (mut broker, messages) = ServerEnd::with_unacknowledged(V1_2, "client", unacked);
        let mut cycle = || {
            broker.feed("BEGIN\ntransaction:t\n\n\0");
            broker.feed(messages[messages.len() - 1].settle("ACK", "transaction:t\n"));
            broker.feed("ABORT\ntransaction:t\n\n\0");
            assert_eq!(broker.events(), NOTHING);
        };
        cycle();
        counted(cycle).bytes
    });
    assert!(bytes[1] <= bytes[0] + 256, "{bytes:?}");
}

#[test]
fn committed_ack_does_not_allocate_per_delivery() {
    let (mut broker, messages) = ServerEnd::with_unacknowledged(V1_2, "client", 4096);
    let count = counted(|| {
        broker.feed("BEGIN\ntransaction:t\n\n\0");
        broker.feed(messages[4095].settle("ACK", "transaction:t\n"));
        broker.feed("COMMIT\ntransaction:t\n\n\0");
        assert_matches!(broker.event(), Some(Event::Commit { .. }));
    });
    assert!(count.allocations < 64, "{count:?}");
}
