//! SUBSCRIBE and UNSUBSCRIBE: ids, destinations, modes, and when deliveries are allowed.

use crate::prelude::*;

/// Known pitfall: sending a MESSAGE before the receipt of SUBSCRIBE, or sending that receipt twice.
/// requirements SU-018, U-004
#[test]
fn deliveries_are_allowed_between_confirmation_and_unsubscribe() {
    for version in [V1_0, V1_1, V1_2] {
        let mut broker = ServerEnd::connected(version);
        broker.feed("SUBSCRIBE\nid:0\ndestination:/q\nreceipt:r\n\n\0");
        assert_eq!(broker.events(), ["SUBSCRIBE #0 /q auto"]);
        assert_eq!(broker.cannot_deliver(0, &plain()), UsageError::UnknownSubscription.into());
        assert_eq!(broker.confirm_and_write(), [receipt("r")]);
        let message = broker.deliver(0, 1);
        let expected =
            "MESSAGE\nsubscription:0\nmessage-id:1\ndestination:/q\ncontent-length:1\n\nx\0";
        assert_eq!(message.0, expected);
        assert_eq!(broker.receive("UNSUBSCRIBE\nid:0\nreceipt:u\n\n\0"), ["UNSUBSCRIBE #0"]);
        assert_eq!(
            broker.cannot_deliver(0, &plain()),
            UsageError::UnknownSubscription.into(),
            "though not confirmed yet"
        );
        assert_eq!(broker.confirm_and_write(), [receipt("u")]);
    }
}

/// requirements SU-002, SU-016, U-001, U-007, KQ-19, KQ-27
#[test]
fn on_1_0_subscriptions_without_an_id_end_by_destination_oldest_first() {
    for dialect in PRESETS {
        let mut broker = ServerEnd::connected_with(with_dialect(dialect), V1_0);
        for _ in 0..2 {
            broker.feed("SUBSCRIBE\ndestination:/q\n\n\0");
        }
        assert_eq!(broker.events(), ["SUBSCRIBE #0 /q auto", "SUBSCRIBE #1 /q auto"]);
        broker.confirm();
        broker.confirm();
        let message = broker.deliver(1, 1);
        assert_eq!(
            message.0, "MESSAGE\nmessage-id:1\ndestination:/q\ncontent-length:1\n\nx\0",
            "no `subscription` header is invented"
        );
        for number in 0..2 {
            broker.feed("UNSUBSCRIBE\ndestination: /q\n\n\0");
            assert_eq!(broker.events(), [format!("UNSUBSCRIBE #{number}")]);
        }
    }
}

/// requirement U-001
#[test]
fn unsubscribe_on_1_0_prefers_id_to_destination() {
    let mut broker = ServerEnd::connected(V1_0);
    broker.feed("SUBSCRIBE\nid:a\ndestination:/q\n\n\0SUBSCRIBE\nid:b\ndestination:/q\n\n\0");
    assert_eq!(broker.events(), ["SUBSCRIBE #0 /q auto", "SUBSCRIBE #1 /q auto"]);
    broker.feed("UNSUBSCRIBE\nid:b\ndestination:/q\n\n\0UNSUBSCRIBE\ndestination:/q\n\n\0");
    assert_eq!(broker.events(), ["UNSUBSCRIBE #1", "UNSUBSCRIBE #0"]);
    broker.refuses_missing_header("UNSUBSCRIBE\n\n\0", "destination");
}

/// Known pitfall: accepting a duplicate subscription id.
/// requirement SU-004
#[test]
fn subscription_id_is_reusable_after_unsubscribe() {
    for version in [V1_0, V1_1, V1_2] {
        let mut broker = ServerEnd::connected(version);
        broker.subscribe("a:b", "auto");
        broker.unsubscribe("a:b");
        broker.subscribe("a:b", "client");
        let again = "SUBSCRIBE\nid:a:b\ndestination:/other\nreceipt:r\n\n\0";
        broker.refuses(again, "DuplicateSubscription", "subscription id is in use");
    }
    let mut broker = ServerEnd::connected(V1_2);
    broker.subscribe("a:b", "auto");
    broker.feed("SUBSCRIBE\nid:a\\cb\ndestination:/q\n\n\0");
    assert_eq!(
        broker.events(),
        ["CLOSED Protocol(DuplicateSubscription) []"],
        "ids are compared unescaped"
    );
}

#[test]
fn subscription_name_is_available_until_all_is_settled() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.subscribe("a\\cb", "client-individual");
    let handle = broker.subscriptions[0];
    assert_eq!(broker.server.subscription_name(handle).unwrap(), "a:b");
    let message = broker.deliver(0, 1);
    broker.unsubscribe("a\\cb");
    assert_eq!(
        broker.server.subscription_name(handle).unwrap(),
        "a:b",
        "a delivery is unacknowledged"
    );
    assert_eq!(broker.receive(message.ack()), ["ACK #0 [1]"]);
    assert_eq!(broker.server.subscription_name(handle), None);
}

/// Known pitfall: a SUBSCRIBE without an `ack` header, or with an unknown mode.
/// requirements SU-005 to SU-007
#[test]
fn there_are_three_modes_and_auto_is_the_default() {
    for version in Version::ALL {
        let modes = ["auto", "client", "client-individual"];
        let mut broker = ServerEnd::subscribed(LENIENT, version, &modes);
        assert_eq!(
            broker.receive("SUBSCRIBE\nid:3\ndestination:/q\n\n\0"),
            ["SUBSCRIBE #3 /q auto"]
        );
        for mode in ["", "foo", "Client", "client ", "auto,client"] {
            let frame = format!("SUBSCRIBE\nid:0\ndestination:/q\nack:{mode}\n\n\0");
            let error = r#"InvalidHeader { command: Subscribe, name: "ack", line: 3 }"#;
            ServerEnd::connected(version).refuses(frame, error, "invalid ack");
        }
    }
}

/// requirements SU-008, SU-009, SU-017, T-002, T-012
#[test]
fn subscribe_headers_reach_the_application() {
    let mut broker = ServerEnd::connected_with(with_dialect(SPEC), V1_2);
    broker.feed("SUBSCRIBE\nid:0\ndestination:/q\nselector:a > 1\ntransaction:zz\n\n\0");
    let Some(Event::Subscribe { frame, responder }) = broker.event() else {
        panic!("no SUBSCRIBE")
    };
    assert_eq!(frame.headers().get("selector").as_deref(), Some("a > 1"));
    assert_eq!(frame.headers().get("transaction").as_deref(), Some("zz"), "passed on unchecked");
    broker.server.confirm(responder);
    broker.feed("SUBSCRIBE\nid:1\ndestination:/q\nreceipt:r1\n\n\0");
    assert_eq!(broker.events(), ["SUBSCRIBE #0 /q auto"], "a second one to the same destination");
    broker.fail(&ErrorResponse::new("no such topic"));
    assert_eq!(broker.events(), ["CLOSED Failed: no such topic []"]);
    assert_eq!(broker.written(), [error_for("r1", "no such topic")]);
}

#[test]
fn a_subscription_may_end_before_it_was_confirmed() {
    let mut broker = ServerEnd::connected(V1_2);
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/q\nreceipt:s\n\n\0";
    let events =
        broker.receive([subscribe, "UNSUBSCRIBE\nid:0\nreceipt:u\n\n\0", subscribe].concat());
    assert_eq!(events, ["SUBSCRIBE #0 /q auto", "UNSUBSCRIBE #0", "SUBSCRIBE #1 /q auto"]);
    assert_eq!(
        [broker.confirm_and_write(), broker.confirm_and_write()],
        [[receipt("s")], [receipt("u")]]
    );
    // The late answer does not confirm the subscription that has taken its place.
    for subscription in [0, 1] {
        assert_eq!(
            broker.cannot_deliver(subscription, &plain()),
            UsageError::UnknownSubscription.into()
        );
    }
}

#[test]
fn unsubscribe_on_1_0_needs_a_known_id_or_destination() {
    for line in ["destination:/a", "id:auto-1"] {
        let mut broker = ServerEnd::connected(V1_0);
        broker.receive(
            "SUBSCRIBE\ndestination:/q\n\n\0".repeat(2) + "UNSUBSCRIBE\ndestination:/q\n\n\0",
        );
        let frame = format!("UNSUBSCRIBE\n{line}\n\n\0");
        broker.refuses(frame, "UnknownSubscription", "no such subscription");
    }
}

#[test]
fn debug_of_a_subscription_id_shows_its_number() {
    let ids = ServerEnd::subscribed(LENIENT, V1_2, &["auto"; 2]).subscriptions;
    assert_eq!(format!("{ids:?}"), "[SubscriptionId(1), SubscriptionId(2)]");
}

/// requirement F-013
#[test]
fn subscription_id_is_echoed_as_the_client_spelled_it() {
    for version in [V1_1, V1_2] {
        for id in ["a:b", "a\\cb"] {
            let mut broker = ServerEnd::connected(version);
            broker.subscribe(id, "auto");
            broker.server.deliver(broker.subscriptions[0], &plain(), 1).unwrap();
            let message = broker.written().concat();
            assert!(message.starts_with(&format!("MESSAGE\nsubscription:{id}\n")), "{message:?}");
        }
    }
}
