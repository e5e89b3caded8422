//! `Dialect::missing_subscription_id`: STOMP 1.2 subscriptions without an `id`.

use crate::prelude::*;

const SUBSCRIBE: &str = "SUBSCRIBE\ndestination:/q\nreceipt:r\n\n\0";
const UNSUBSCRIBE: &str = "UNSUBSCRIBE\ndestination:/q\nreceipt:r\n\n\0";

fn accepting(dialect: Dialect, version: Version) -> ServerEnd {
    let dialect = Dialect { missing_subscription_id: Tolerance::Accept, ..dialect };
    ServerEnd::connected_with(with_dialect(dialect), version)
}

fn subscribe_without_id(broker: &mut ServerEnd, mode: &str) {
    let expected = format!("SUBSCRIBE #{} /q {mode}", broker.subscriptions.len());
    assert_eq!(broker.receive(format!("SUBSCRIBE\ndestination:/q\nack:{mode}\n\n\0")), [expected]);
    broker.confirm();
}

/// requirement SU-003
#[test]
fn subscription_without_id_works_in_every_ack_mode() {
    for dialect in PRESETS {
        for (mode, settled) in [
            ("auto", None),
            ("client", Some("ACK #0 [1, 2]")),
            ("client-individual", Some("ACK #0 [2]")),
        ] {
            let mut broker = accepting(dialect, V1_2);
            subscribe_without_id(&mut broker, mode);
            let [first, second, third] = [1, 2, 3].map(|value| broker.deliver(0, value));
            assert_eq!(first.header("subscription"), None);
            match settled {
                Some(settled) => {
                    assert_eq!(broker.receive(second.ack()), [settled]);
                    assert_eq!(broker.receive(third.settle("NACK", "")), ["NACK #0 [3]"]);
                }
                None => assert_eq!(broker.server.unacknowledged(), 0),
            }
            assert_eq!(broker.receive(UNSUBSCRIBE), ["UNSUBSCRIBE #0"]);
            assert_eq!(broker.cannot_deliver(0, &plain()), UsageError::UnknownSubscription.into());
        }
    }
}

#[test]
fn id_is_required_on_1_1_and_if_the_dialect_refuses() {
    for dialect in PRESETS {
        for frame in [SUBSCRIBE, UNSUBSCRIBE] {
            let refusing = Dialect { missing_subscription_id: Tolerance::Refuse, ..dialect };
            let refusing = ServerEnd::connected_with(with_dialect(refusing), V1_2);
            for mut broker in [accepting(dialect, V1_1), refusing] {
                broker.subscribe("0", "auto");
                broker.refuses_missing_header(frame, "id");
            }
        }
    }
}

/// requirement U-002
#[test]
fn unsubscribe_by_destination_ends_only_subscriptions_without_id() {
    for dialect in PRESETS {
        let mut broker = accepting(dialect, V1_2);
        broker.subscribe("named", "auto");
        subscribe_without_id(&mut broker, "auto");
        subscribe_without_id(&mut broker, "auto");
        for expected in ["UNSUBSCRIBE #1", "UNSUBSCRIBE #2"] {
            assert_eq!(broker.receive(UNSUBSCRIBE), [expected]);
            assert_eq!(broker.confirm_and_write(), [receipt("r")]);
        }
        assert_eq!(broker.deliver(0, 1).header("subscription"), Some("named"));
        broker.refuses_missing_header(UNSUBSCRIBE, "id");
    }
}

#[test]
fn unsubscribe_without_a_matching_destination_is_refused() {
    for dialect in PRESETS {
        for lines in ["", "destination:\n", "destination:/other\n"] {
            let mut broker = accepting(dialect, V1_2);
            broker.server.open_subscription("/temp-queue/a").unwrap();
            subscribe_without_id(&mut broker, "auto");
            broker.refuses_missing_header(format!("UNSUBSCRIBE\n{lines}\n\0"), "id");
        }
    }
}

#[test]
fn empty_id_follows_the_dialect() {
    for dialect in [LENIENT, SPEC] {
        let mut broker = accepting(dialect, V1_2);
        broker.subscribe("", "auto");
        assert_eq!(broker.deliver(0, 1).header("subscription"), Some(""));
        broker.refuses_missing_header(UNSUBSCRIBE, "id");
    }
    accepting(KUBEMQ, V1_2).refuses_missing_header("SUBSCRIBE\nid:\ndestination:/q\n\n\0", "id");
}

#[test]
fn generated_name_is_an_id_only_if_the_dialect_numbers_subscriptions() {
    for (dialect, expected) in
        [(KUBEMQ, "UNSUBSCRIBE #0"), (LENIENT, "CLOSED Protocol(UnknownSubscription) []")]
    {
        let mut broker = accepting(dialect, V1_2);
        subscribe_without_id(&mut broker, "auto");
        assert_eq!(broker.receive("UNSUBSCRIBE\nid:auto-1\n\n\0"), [expected]);
    }
}

#[test]
fn ack_does_not_settle_another_subscriptions_copy() {
    for dialect in PRESETS {
        for mode in ["client", "client-individual"] {
            // A subscription without an id can have the name `auto-1` too.
            for other_id in [None, Some("0"), Some("auto-1")] {
                let mut broker = accepting(dialect, V1_2);
                if let Some(id) = other_id {
                    broker.subscribe(id, mode);
                } else {
                    subscribe_without_id(&mut broker, mode);
                }
                subscribe_without_id(&mut broker, mode);
                let older = broker.send(0, &with_message_id("m"), 1);
                let newer = broker.send(1, &with_message_id("m"), 2);
                assert_eq!(broker.receive(newer.ack()), ["ACK #1 [2]"]);
                if dialect == LENIENT {
                    assert_eq!(broker.receive(newer.ack()), NOTHING);
                }
                assert_eq!(broker.receive(older.ack()), ["ACK #0 [1]"]);
            }
        }
    }
}

#[test]
fn ack_by_a_shared_message_id_is_refused() {
    for dialect in PRESETS {
        let mut broker = accepting(dialect, V1_2);
        for subscription in 0..2 {
            subscribe_without_id(&mut broker, "client");
            broker.send(subscription, &with_message_id("m"), 1);
        }
        broker.refuses("ACK\nid:m\n\n\0", "AckByMessageId(Ack)", "unknown ack id");
    }
}
