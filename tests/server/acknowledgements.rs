//! Which deliveries an ACK or NACK identifies and settles, in each version and mode.

use crate::prelude::*;

/// Two subscriptions, each with a delivery whose `message-id` is `m`.
fn with_duplicate_message_id(version: Version) -> (ServerEnd, [Message; 2]) {
    let mut broker = ServerEnd::subscribed(LENIENT, version, &["client-individual"; 2]);
    let messages =
        [broker.send(0, &with_message_id("m"), 1), broker.send(1, &with_message_id("m"), 2)];
    (broker, messages)
}

/// requirements A-001 to A-003, SU-011, SU-012, NK-003
#[test]
fn client_mode_ack_covers_earlier_deliveries_of_its_subscription() {
    for command in ["ACK", "NACK"] {
        for version in Version::ALL {
            let mut broker = ServerEnd::subscribed(LENIENT, version, &["client"; 2]);
            let messages = [(0, 1), (1, 2), (0, 3), (0, 4)]
                .map(|(subscription, value)| broker.deliver(subscription, value));
            for (index, settled, left) in [(2, "#0 [1, 3]", 2), (3, "#0 [4]", 1), (1, "#1 [2]", 0)]
            {
                let frame = messages[index].settle(command, "receipt:r\n");
                assert_eq!(broker.receive(frame), [format!("{command} {settled}")]);
                assert_eq!((broker.server.unacknowledged(), broker.written()), (left, vec![]));
                assert_eq!(broker.confirm_and_write(), [receipt("r")]);
            }
        }
    }
}

/// requirement SU-013
#[test]
fn an_individual_ack_covers_one_message_in_any_order() {
    for command in ["ACK", "NACK"] {
        for version in [V1_0, V1_1, V1_2] {
            let (mut broker, messages) =
                ServerEnd::with_unacknowledged(version, "client-individual", 4);
            for number in [2, 0, 3, 1] {
                broker.feed(messages[number].settle(command, ""));
                assert_eq!(broker.events(), [format!("{command} #0 [{}]", number + 1)]);
            }
            assert_eq!(broker.server.unacknowledged(), 0);
        }
    }
}

/// requirement NK-003
#[test]
fn nack_covers_earlier_unacknowledged_messages() {
    let (mut broker, messages) = ServerEnd::with_unacknowledged(V1_1, "client", 3);
    broker.feed(messages[0].ack());
    broker.feed(messages[2].settle("NACK", "requeue:false\n"));
    assert_eq!(broker.next_event().as_deref(), Some("ACK #0 [1]"));
    let Some(Event::Nack { frame, .. }) = broker.event() else { panic!("no NACK") };
    assert_eq!(frame.headers().get("requeue").as_deref(), Some("false"), "requirement A-014");
}

/// Known pitfall: 1.1 also needs `subscription`, which `Net::Stomp` omits (see `dialects.rs`).
/// Known pitfall: the server reads or writes another version's id header.
/// requirements A-001 to A-003
#[test]
fn each_version_requires_its_own_headers() {
    for (dialect, version, lines, missing) in [
        (LENIENT, V1_0, "id:1\n", "message-id"),
        (LENIENT, V1_0, "subscription:0\n", "message-id"),
        (SPEC, V1_1, "id:1\n", "message-id"),
        (SPEC, V1_1, "subscription:0\n", "message-id"),
        (SPEC, V1_1, "message-id:m\n", "subscription"),
        (SPEC, V1_2, "message-id:m\nsubscription:0\n", "id"),
        (SPEC, V1_2, "ack:t\n", "id"),
        (LENIENT, V1_2, "message-id:t\n", "id"),
        (LENIENT, V1_2, "ack:t\n", "id"),
    ] {
        for command in ["ACK", "NACK"] {
            let mut broker = ServerEnd::subscribed(dialect, version, &["client"]);
            broker.send(0, &with_message_id("m").with_ack_id("t"), 1);
            broker.refuses_missing_header(format!("{command}\n{lines}receipt:r\n\n\0"), missing);
        }
    }
}

/// requirements A-009, A-013
#[test]
fn an_id_that_was_never_issued_is_an_error_in_every_dialect() {
    for dialect in PRESETS {
        for version in Version::ALL {
            // These include the subscription's id, and near misses of the delivery's ids.
            for id in ["nope", "", "0", "01-0", "a01-0", "a1-00", "a001-000"] {
                let mut broker = ServerEnd::subscribed(dialect, version, &["client"]);
                broker.deliver(0, 1);
                broker.refuses_ack(format!("ACK\nid:{id}\nsubscription:0\nmessage-id:{id}\n\n\0"));
            }
        }
    }
}

/// requirement A-010
#[test]
fn delivery_in_auto_mode_cannot_be_acknowledged() {
    for dialect in PRESETS {
        for (version, lines) in [
            (V1_0, "message-id:1\n"),
            (V1_1, "subscription:0\nmessage-id:1\n"),
            (V1_2, "id:1\n"),
            (V1_2, "id:a1\n"),
        ] {
            let mut broker = ServerEnd::subscribed(dialect, version, &["auto"]);
            let message = broker.deliver(0, 1);
            // If the dialect writes an `ack` header in `auto` mode, it matches none of these ids.
            let ack = (dialect == KUBEMQ && version == V1_2).then_some("c1");
            assert_eq!((message.header("message-id"), message.header("ack")), (Some("1"), ack));
            broker.refuses_ack(format!("ACK\n{lines}\n\0"));
        }
    }
}

/// requirements A-010, A-013
#[test]
fn ack_in_auto_mode_is_ignored_if_the_dialect_writes_ack_ids() {
    let uuid = "0e1f8a7e-6d4c-4b43-9d6f-5a2f0e3b7c11";
    for chosen in [None, Some(uuid)] {
        // KubeMQ's dialect ignores it, although it rejects an ACK of a settled delivery.
        let mut broker = ServerEnd::subscribed(KUBEMQ, V1_2, &["auto", "client-individual"]);
        let message = broker.send(0, &plain().with(chosen, Delivery::with_ack_id), 1);
        let ack = message.header("ack").unwrap().to_owned();
        assert_eq!(ack, chosen.unwrap_or("c1"));
        let unacked = broker.deliver(1, 2);
        broker.feed(format!("ACK\nid:{ack}\nreceipt:a\n\n\0NACK\nid:{ack}\nreceipt:n\n\n\0"));
        broker.feed(format!("BEGIN\ntransaction:t\n\n\0ACK\nid:{ack}\ntransaction:t\n\n\0"));
        assert!(broker.events().is_empty(), "nothing needed an acknowledgement");
        assert_eq!(broker.written(), [receipt("a"), receipt("n")]);
        assert_eq!(broker.receive(unacked.ack()), ["ACK #1 [2]"]);
        broker.feed("ACK\nid:c9\n\n\0");
        assert_eq!(
            broker.events(),
            ["CLOSED Protocol(UnknownDelivery) []"],
            "this id was never sent"
        );
    }
}

#[test]
fn refusal_of_an_ack_in_auto_mode_names_that_mode() {
    let ack = "ACK\nid:m\nsubscription:a\nmessage-id:m\n\n\0";
    for version in Version::ALL {
        let delivered_in = |mode| {
            let mut broker = ServerEnd::connected(version);
            let subscription = broker.subscribe("a", mode);
            broker.send(subscription, &with_message_id("m"), 1);
            broker
        };
        let explanation = delivered_in("auto").refuses(ack, "UnknownDelivery", "unknown ack id");
        assert!(explanation.contains("or was sent in auto mode"), "{explanation}");
        for mode in ["client", "client-individual"] {
            assert_eq!(delivered_in(mode).receive(ack), ["ACK #0 [1]"]);
        }
    }
}

#[test]
fn ack_id_in_auto_mode_never_matches_an_unacknowledged_message() {
    let mut broker = ServerEnd::subscribed(KUBEMQ, V1_2, &["auto", "client"]);
    let chosen = |id: &str| plain().with_ack_id(id);
    broker.send(1, &chosen("t"), 1);
    let refusal = broker.cannot_deliver(0, &chosen("t"));
    assert_eq!(refusal, UsageError::DuplicateAckId.into());
    // A chosen id that looks like the next generated one.
    broker.send(1, &chosen("c3"), 3);
    let generated = broker.deliver(0, 4);
    assert_eq!(generated.header("ack"), Some("c4"));
    assert_eq!(broker.receive("ACK\nid:c3\n\n\0"), ["ACK #1 [1, 3]"]);
}

/// requirement M-003: unique within a subscription, not within the connection
#[test]
fn subscription_header_disambiguates_a_message_id_on_1_1() {
    let (mut broker, [first, second]) = with_duplicate_message_id(V1_1);
    assert_eq!(broker.receive(second.ack() + &first.ack()), ["ACK #1 [2]", "ACK #0 [1]"]);
}

/// requirement A-012
#[test]
fn ack_on_1_0_settles_the_oldest_matching_delivery() {
    let mut broker = ServerEnd::connected_with(with_dialect(SPEC), V1_0);
    broker.subscribe("a", "client");
    broker.subscribe("b", "client");
    broker.send(1, &with_message_id("7"), 1);
    broker.send(0, &with_message_id("7"), 2);
    let ack = "ACK\nmessage-id:7\nsubscription:a\n\n\0";
    assert_eq!(broker.receive(ack), ["ACK #1 [1]"], "`subscription` is ignored on 1.0");
    assert_eq!(broker.receive(ack), ["ACK #0 [2]"]);
    assert_eq!(broker.receive(ack), ["CLOSED Protocol(UnknownDelivery) []"]);
}

/// Known pitfall: on 1.2, an ACK's `id` is the MESSAGE's `ack` header, not its `message-id`.
/// requirement A-013
#[test]
fn on_1_2_the_ack_header_is_opaque_and_never_a_message_id() {
    let mut broker = ServerEnd::subscribed(SPEC, V1_2, &["client-individual"]);
    let generated = broker.deliver(0, 1);
    assert_ne!(generated.header("ack"), generated.header("message-id"));
    let uuid = "3f2c:8\\";
    let delivery = with_message_id("ID:A").with_ack_id(uuid);
    let chosen = broker.send(0, &delivery, 2);
    assert_eq!(chosen.header("message-id"), Some("ID\\cA"));
    assert_eq!(chosen.header("ack"), Some("3f2c\\c8\\\\"));
    broker.feed(chosen.ack());
    assert_eq!(broker.receive(generated.ack()), ["ACK #0 [2]", "ACK #0 [1]"]);
    let third = broker.deliver(0, 3);
    let message_id = third.header("message-id").unwrap();
    broker.feed(format!("ACK\nid:{message_id}\n\n\0"));
    assert_eq!(broker.events(), ["CLOSED Protocol(AckByMessageId(Ack)) [3]"]);
}

#[test]
fn ack_matches_with_or_without_an_escaped_colon() {
    let mut broker = ServerEnd::connected(V1_1);
    broker.subscribe("a:b", "client-individual");
    broker.send(0, &with_message_id("ID:1"), 1);
    broker.send(0, &with_message_id("ID:2"), 2);
    broker.feed("ACK\nsubscription:a:b\nmessage-id:ID:1\n\n\0");
    broker.feed("ACK\nsubscription:a\\cb\nmessage-id:ID\\c2\n\n\0");
    assert_eq!(broker.events(), ["ACK #0 [1]", "ACK #0 [2]"]);
}

#[test]
fn chosen_ids_must_be_unique_while_unacknowledged() {
    let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["client"; 2]);
    let acked_by = |id| with_message_id("m").with_ack_id(id);
    let first = broker.send(0, &acked_by("t"), 1);
    assert_eq!(broker.cannot_deliver(0, &acked_by("u")), UsageError::DuplicateMessageId.into());
    assert_eq!(broker.cannot_deliver(1, &acked_by("t")), UsageError::DuplicateAckId.into());
    broker.send(1, &acked_by("u"), 4);
    assert_eq!(broker.server.unacknowledged(), 2);
    assert_eq!(broker.receive(first.ack()), ["ACK #0 [1]"]);
    broker.send(0, &acked_by("t"), 5);
    assert_eq!(broker.receive("ACK\nid:t\n\n\0ACK\nid:u\n\n\0"), ["ACK #0 [5]", "ACK #1 [4]"]);
    let like_generated = with_message_id(broker.deliver(0, 6).header("message-id").unwrap());
    assert_eq!(broker.cannot_deliver(0, &like_generated), UsageError::DuplicateMessageId.into());
    broker.send(1, &like_generated, 7);
}

#[test]
fn generated_ids_avoid_chosen_ids() {
    for version in [V1_1, V1_2] {
        let mut broker = ServerEnd::subscribed(LENIENT, version, &["client-individual"]);
        // A bridge could relay these ids, which another session generated for its third delivery.
        let chosen = with_message_id("3-2").with_ack_id("a3-2");
        let chosen = broker.send(0, &chosen, 1);
        let generated: Vec<_> = (2..=4).map(|value| broker.deliver(0, value)).collect();
        for message in &generated {
            assert_ne!(message.header("message-id"), chosen.header("message-id"));
            assert!(
                message.header("ack").is_none() || message.header("ack") != chosen.header("ack")
            );
        }
        assert_eq!(broker.receive(chosen.ack()), ["ACK #0 [1]"], "{version}");
        for (message, value) in generated.iter().zip(2..) {
            assert_eq!(broker.receive(message.ack()), [format!("ACK #0 [{value}]")], "{version}");
        }
    }
}

#[test]
fn tags_are_skipped_only_when_an_id_is_generated() {
    let both = with_message_id("m").with_ack_id("t");
    let cases =
        [(0, both, "2"), (0, with_message_id("m"), "3"), (0, plain(), "3"), (1, plain(), "2")];
    for (subscription, delivery, tag) in cases {
        let mut broker = ServerEnd::subscribed(LENIENT, V1_2, &["client-individual", "auto"]);
        broker.send(0, &with_message_id("2-1").with_ack_id("a2-1"), 1);
        assert_eq!(broker.try_deliver(subscription, &delivery, 2).unwrap().tag.to_string(), tag);
        assert_eq!(broker.receive("ACK\nid:a2-1\n\n\0"), ["ACK #0 [1]"]);
    }
}

/// If two deliveries share an id, an ACK settles the one that no transaction holds.
/// requirement A-009
#[test]
fn ack_skips_messages_held_by_a_transaction() {
    for (held, other) in [(0, "ACK #1 [2]"), (1, "ACK #0 [1]")] {
        let receive = |ack: &str| {
            let (mut broker, messages) = with_duplicate_message_id(V1_1);
            broker.feed("BEGIN\ntransaction:t\n\n\0");
            broker.receive(messages[held].settle("ACK", "transaction:t\n") + ack)
        };
        assert_eq!(receive("ACK\nmessage-id:m\n\n\0"), [other]);
        let ack_of_held = format!("ACK\nsubscription:{held}\nmessage-id:m\n\n\0");
        assert_eq!(receive(&ack_of_held), ["CLOSED Protocol(UnknownDelivery) [1, 2]"]);
    }
}

#[test]
fn id_that_resembles_a_generated_one_does_not_match_it() {
    let (mut broker, _) = ServerEnd::with_unacknowledged(V1_0, "client", 1);
    broker.subscribe("1", "client");
    let chosen = broker.send(1, &with_message_id("01-0"), 2);
    assert_eq!(broker.receive(chosen.ack()), ["ACK #1 [2]"], "not the older one, which is 1-0");
}

#[test]
fn ack_id_is_ignored_if_the_message_has_no_ack_header() {
    for (version, mode) in [(V1_0, "client"), (V1_1, "client"), (V1_2, "auto")] {
        let mut broker = ServerEnd::subscribed(LENIENT, version, &[mode]);
        let delivery = Delivery::builder("/q").ack_id("t").body("x").build();
        for value in 1..=2 {
            let message = broker.send(0, &delivery, value);
            assert_eq!(
                message.header("ack"),
                None,
                "{version}: an id that is not sent cannot collide"
            );
        }
    }
}

/// requirement A-009
#[test]
fn message_id_alone_must_be_unambiguous() {
    for (version, ack, error) in [
        (V1_1, "ACK\nsubscription:none\nmessage-id:m\nreceipt:r\n\n\0", "WrongSubscription(Ack)"),
        (V1_2, "ACK\nid:m\nreceipt:r\n\n\0", "AckByMessageId(Ack)"),
    ] {
        with_duplicate_message_id(version).0.refuses(ack, error, "unknown ack id");

        let (mut broker, [first, _]) = with_duplicate_message_id(version);
        assert_eq!(broker.receive(first.ack() + ack), ["ACK #0 [1]", "ACK #1 [2]"]);
        assert_eq!(
            (broker.receive(ack), broker.written()),
            (vec![], vec![receipt("r")]),
            "a repeated ACK is ignored"
        );
        broker.refuses_ack(ack.replace("id:m", "id:never"));
    }
}
