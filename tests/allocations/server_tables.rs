//! The tables of a server: their memory follows what is in use, without a poll of an idle session.

use stomp_proto::server::{Delivery, Dialect, Event};
use stomp_test::end::End;
use stomp_test::server_end::{ServerEnd, speaking};
use stomp_test::{NOTHING, V1_2};

use super::counting::{counted, held};

#[test]
fn acknowledged_burst_frees_memory_despite_one_unacknowledged_message() {
    // 4,096 ids are remembered in 8 bytes each, where the dialect accepts a late ACK.
    for (dialect, remembered) in [(Dialect::SPEC, 0), (Dialect::LENIENT, 32 << 10)] {
        let mut broker = ServerEnd::connected_with(speaking(dialect), V1_2);
        broker.subscribe("0", "client");
        let (held, last) = held(|| {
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
fn ended_subscriptions_give_their_memory_back_though_the_newest_stays() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.subscriptions.reserve(1000);
    let (held, ()) = held(|| {
        (0..1000).for_each(|id| _ = broker.subscribe(&id.to_string(), "auto"));
        (0..999).for_each(|id| broker.unsubscribe(&id.to_string()));
    });
    assert!(held <= 8 << 10, "{held} bytes");
    assert_eq!(broker.deliver(999, 1).header("subscription"), Some("999"));
}

/// To move deliveries one by one would take memory for each.
#[test]
fn an_ack_that_is_aborted_again_allocates_the_same_for_few_and_many_deliveries() {
    let bytes = [16, 4096].map(|open| {
        let (mut broker, messages) = ServerEnd::with_open(V1_2, "client", open);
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
fn an_ack_that_is_committed_does_not_allocate_for_each_delivery() {
    let (mut broker, messages) = ServerEnd::with_open(V1_2, "client", 4096);
    let count = counted(|| {
        broker.feed("BEGIN\ntransaction:t\n\n\0");
        broker.feed(messages[4095].settle("ACK", "transaction:t\n"));
        broker.feed("COMMIT\ntransaction:t\n\n\0");
        assert!(matches!(broker.event(), Some(Event::Commit { .. })));
    });
    assert!(count.allocations < 64, "{count:?}");
}
