//! ACK and NACK for a delivery that is already settled or released, or whose subscription has ended.

use crate::prelude::*;

/// requirement A-013: on 1.2 a `message-id` is not an ack id, unless the dialect allows it
#[test]
fn settled_message_id_is_not_an_ack_id_on_1_2() {
    let chosen = Delivery::builder("/q").message_id("m").ack_id("t").build();
    let dialect = Dialect { ack_by_message_id: Tolerance::Refuse, ..LENIENT };
    for delivery in [with_message_id("m"), chosen] {
        let mut broker = ServerEnd::subscribed(dialect, V1_2, &["client"]);
        let message = broker.send(0, &delivery, 1);
        assert_eq!(broker.receive(message.ack()), ["ACK #0 [1]"]);
        broker.refuses_ack("ACK\nid:m\nreceipt:r\n\n\0");
    }
}

/// Known pitfall: an ACK after UNSUBSCRIBE, when the subscription id was reused with another mode.
/// requirement U-006
#[test]
fn a_late_ack_settles_in_the_mode_of_its_delivery() {
    for version in [V1_0, V1_1, V1_2] {
        let (mut broker, old) = ServerEnd::with_unacknowledged(version, "client", 3);
        broker.unsubscribe("0");
        broker.subscribe("0", "client-individual");
        let new: Vec<_> = (4..=5).map(|value| broker.deliver(1, value)).collect();
        assert_eq!(broker.receive(new[1].ack()), ["ACK #1 [5]"], "{version}: individual");
        broker.feed(old[1].ack());
        assert_eq!(
            broker.events(),
            ["ACK #0 [1, 2]"],
            "{version}: cumulative within the old subscription"
        );
        broker.feed(new[0].ack());
        assert_eq!(broker.receive(old[2].ack()), ["ACK #1 [4]", "ACK #0 [3]"]);
        assert_eq!(broker.server.unacknowledged(), 0);
    }
}

#[test]
fn ack_on_1_1_prefers_the_active_subscription_then_the_newest() {
    let mut broker = ServerEnd::connected(V1_1);
    for value in 1..=3 {
        broker.subscribe("0", "client");
        broker.send(usize::try_from(value).unwrap() - 1, &with_message_id("m"), value);
        if value < 3 {
            broker.unsubscribe("0");
        }
    }
    for expected in ["ACK #2 [3]", "ACK #1 [2]", "ACK #0 [1]"] {
        assert_eq!(broker.receive("ACK\nsubscription:0\nmessage-id:m\n\n\0"), [expected]);
    }
}

/// requirement U-006 does not apply: the application decides
#[test]
fn release_settles_unacknowledged_deliveries() {
    for (dialect, is_accepted) in [(SPEC, false), (LENIENT, true)] {
        let mut broker = ServerEnd::subscribed(dialect, V1_2, &["client"; 2]);
        let messages: Vec<_> = [(0, 1), (1, 2), (0, 3)]
            .map(|(subscription, value)| broker.deliver(subscription, value))
            .into();
        broker.unsubscribe("0");
        assert_eq!(broker.release(0), [1, 3]);
        assert_eq!(broker.server.subscription_name(broker.subscriptions[0]), None);
        assert_eq!(broker.release(0), [0; 0]);
        assert_eq!(broker.server.unacknowledged(), 1);
        broker.feed(messages[2].ack());
        let expected =
            if is_accepted { vec![] } else { vec!["CLOSED Protocol(UnknownDelivery) [2]"] };
        assert_eq!(broker.events(), expected);
    }
    let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["client"]);
    broker.deliver(0, 1);
    assert_eq!(broker.release(0), [1], "an active subscription can be released");
    assert_eq!(broker.deliver(0, 2).header("subscription"), Some("0"), "it stays active");
}

#[test]
fn ack_by_message_id_alone_settles_a_redelivery() {
    let strict = Dialect { ack_of_settled: Tolerance::Refuse, ..LENIENT };
    for dialect in [LENIENT, strict] {
        for (version, lines) in [(V1_1, "subscription:/q\nmessage-id"), (V1_2, "id")] {
            // Include ids that look like generated ones.
            for id in ["m", "1-7", "a1-7"] {
                let mut broker = ServerEnd::subscribed(dialect, version, &["client"]);
                for (command, value) in [("NACK", 1), ("ACK", 2)] {
                    broker.send(0, &with_message_id(id), value);
                    broker.feed(format!("{command}\n{lines}:{id}\n\n\0"));
                    assert_eq!(
                        broker.events(),
                        [format!("{command} #0 [{value}]")],
                        "{version} {id}"
                    );
                }
            }
        }
    }
}

#[test]
fn a_second_ack_does_not_settle_the_copy_of_another_subscription() {
    let strict = Dialect { ack_of_settled: Tolerance::Refuse, ..LENIENT };
    for (dialect, expected) in
        [(LENIENT, &[][..]), (strict, &["CLOSED Protocol(UnknownDelivery) [2]"])]
    {
        for version in [V1_1, V1_2] {
            let mut broker = ServerEnd::subscribed(dialect, version, &["client"; 2]);
            let first = broker.send(0, &with_message_id("m").with_ack_id("m"), 1);
            broker.send(1, &with_message_id("m"), 2);
            assert_eq!(broker.receive(first.ack()), ["ACK #0 [1]"]);
            assert_eq!(broker.receive(first.ack()), expected, "{version}");
        }
    }
}

#[test]
fn an_id_is_remembered_for_4096_deliveries_from_its_last_use() {
    for (version, header) in [(V1_0, "message-id"), (V1_2, "id")] {
        let mut broker = ServerEnd::subscribed(LENIENT, version, &["client"]);
        for id in (0..4096).chain([0, 4096]).map(|id| id.to_string()) {
            broker.send(0, &with_message_id(&id).with_ack_id(&id), 1);
            broker.release(0);
        }
        for (id, expected) in
            [(0, &[][..]), (2, &[]), (1, &["CLOSED Protocol(UnknownDelivery) []"])]
        {
            assert_eq!(
                broker.receive(format!("ACK\n{header}:{id}\n\n\0")),
                expected,
                "{version} {id}"
            );
        }
    }
}

/// A proxy relays the ids that another session generated, and those restart with each connection.
#[test]
fn chosen_ack_id_may_equal_a_generated_one_that_is_settled() {
    let (mut broker, messages) = ServerEnd::with_unacknowledged(V1_2, "client", 1);
    let relayed = with_message_id("m").with_ack_id(messages[0].header("ack").unwrap());
    for value in 1..=3 {
        assert_eq!(
            broker.cannot_deliver(0, &Delivery::builder("/q").ack_id("a1-0").build()),
            UsageError::DuplicateAckId.into()
        );
        assert_eq!(broker.receive(messages[0].ack()), [format!("ACK #0 [{value}]")]);
        broker.send(0, &relayed, value + 1);
    }
}

#[test]
fn a_second_unsubscribe_of_a_numbered_subscription_is_ignored() {
    let dialect = Dialect { missing_id_on_1_0: MissingIdOn1_0::Numbered, ..LENIENT };
    let mut broker = ServerEnd::connected_with(with_dialect(dialect), V1_0);
    broker.feed("SUBSCRIBE\ndestination:/q\n\n\0UNSUBSCRIBE\nid:auto-1\n\n\0");
    broker.feed("UNSUBSCRIBE\nid:auto-1\nreceipt:r\n\n\0");
    assert_eq!(broker.events(), ["SUBSCRIBE #0 /q auto", "UNSUBSCRIBE #0"]);
    assert_eq!(broker.written(), [receipt("r")]);
}

#[test]
fn ack_in_auto_mode_is_ignored_even_if_a_settled_delivery_had_the_id() {
    for ack_by_message_id in [Tolerance::Accept, Tolerance::Refuse] {
        let dialect = Dialect { ack_by_message_id, ..KUBEMQ };
        let mut broker = ServerEnd::connected_with(with_dialect(dialect), V1_2);
        for (mode, expected) in [("client", &["ACK #0 [1]"][..]), ("auto", &[])] {
            broker.responders.clear();
            let subscription = broker.subscribe(mode, mode);
            let message = broker.send(subscription, &with_message_id("m").with_ack_id("t"), 1);
            assert_eq!(broker.receive(message.ack()), expected);
        }
    }
}

#[test]
fn repeated_ack_does_not_settle_a_redelivery_under_the_generated_message_id() {
    for dialect in [LENIENT, Dialect { unsubscribe_of_ended: Tolerance::Refuse, ..LENIENT }] {
        for version in [V1_1, V1_2] {
            let mut broker = ServerEnd::subscribed(dialect, version, &["client-individual"; 2]);
            let first = broker.deliver(0, 1);
            assert_eq!(broker.receive(first.settle("NACK", "")), ["NACK #0 [1]"]);
            let again = broker.send(1, &with_message_id(first.header("message-id").unwrap()), 2);
            let repeats = first.settle("NACK", "") + &first.ack();
            assert_eq!(broker.receive(&repeats), NOTHING);
            broker.unsubscribe("0");
            assert_eq!(broker.receive(&repeats), NOTHING);
            assert_eq!(broker.receive(again.ack()), ["ACK #1 [2]"]);
        }
    }
}

/// A proxy relays another session's ids, which look like those that this session could generate.
#[test]
fn first_ack_with_a_wrong_subscription_settles_a_chosen_id_that_looks_generated() {
    let (_, upstream) = ServerEnd::with_unacknowledged(V1_1, "client", 1);
    let id = upstream[0].header("message-id").unwrap();
    // Only a session that has generated the id itself can take the ACK for a repeat.
    for (earlier, expected) in [(with_message_id("m"), &["ACK #1 [2]"][..]), (plain(), &[])] {
        let mut broker = ServerEnd::subscribed(LENIENT, V1_1, &["client"; 2]);
        let first = broker.send(0, &earlier, 1);
        assert_eq!(broker.receive(first.ack()), ["ACK #0 [1]"]);
        broker.send(1, &with_message_id(id), 2);
        assert_eq!(broker.receive(format!("ACK\nsubscription:0\nmessage-id:{id}\n\n\0")), expected);
    }
}
