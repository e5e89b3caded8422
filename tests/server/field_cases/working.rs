//! Faults of real STOMP software in receipts, transactions, subscription ids and destinations.

use stomp_proto::server::Delivery;
use stomp_test::server_end::{ServerEnd, limited, refused};
use stomp_test::{NOTHING, V1_0, V1_1, V1_2, receipt};

use crate::errors::assert_refusal;

/// The case: receipt-id emitted twice
#[test]
fn one_receipt_with_one_header() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("SUBSCRIBE\nid:0\ndestination:/q\nreceipt:r1\n\n\0");
    assert_eq!(broker.events(), ["SUBSCRIBE #0 /q auto"]);
    broker.confirm();
    assert_eq!(broker.written(), ["RECEIPT\nreceipt-id:r1\n\n\0"]);
}

/// The case: RECEIPT and ERROR for the same frame
#[test]
fn a_request_gets_a_receipt_or_an_error_and_never_both() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("SEND\nreceipt:m-1\n\nno destination\0");
    let closed = r#"CLOSED Protocol(MissingHeader { command: Send, name: "destination" }) []"#;
    assert_eq!(broker.events(), [closed]);
    assert_eq!(broker.written(), [broker.refusal_for("m-1", "missing destination")]);
    assert!(broker.has_closed_write());
}

/// The case: first MESSAGE versus the SUBSCRIBE receipt
#[test]
fn the_receipt_comes_first() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("SUBSCRIBE\nid:0\ndestination:/q\nreceipt:sub-r\n\n\0");
    assert_eq!(broker.events(), ["SUBSCRIBE #0 /q auto"]);
    let delivery = Delivery::builder("/q").body("x").build();
    let early = broker.try_deliver(0, &delivery, 1);
    assert_eq!(refused(early, 1), stomp_proto::UsageError::UnknownSubscription.into());
    broker.confirm();
    broker.try_deliver(0, &delivery, 1).unwrap();
    let message = "MESSAGE\nsubscription:0\nmessage-id:1\ndestination:/q\ncontent-length:1\n\nx\0";
    assert_eq!(broker.written(), ["RECEIPT\nreceipt-id:sub-r\n\n\0", message]);
}

/// The case: client call order under pipelining
#[test]
fn frames_of_one_read_are_worked_on_in_their_order() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed(
        "BEGIN\ntransaction:t\n\n\0SEND\ndestination:/q\ntransaction:t\n\nx\0\
         COMMIT\ntransaction:t\nreceipt:c\n\n\0",
    );
    assert_eq!(broker.events(), ["COMMIT t: SEND /q \"x\""]);
    assert_eq!(broker.written(), NOTHING, "before it took effect");
    broker.confirm();
    assert_eq!(broker.written(), [receipt("c")]);
}

/// The case: unknown transaction
#[test]
fn a_frame_of_an_unknown_transaction_is_never_run_outside_it() {
    for version in [V1_0, V1_1, V1_2] {
        let mut broker = ServerEnd::connected(version);
        broker.feed("SEND\ndestination:/q\ntransaction:nope\n\nx\0");
        assert_eq!(broker.events(), ["CLOSED Protocol(UnknownTransaction) []"]);
        assert_refusal(&broker.written(), &broker, "", "no such transaction");
        let mut broker = ServerEnd::connected(version);
        broker.feed("COMMIT\n\n\0");
        let missing = r#"MissingHeader { command: Commit, name: "transaction" }"#;
        assert_eq!(broker.events(), [format!("CLOSED Protocol({missing}) []")]);
        assert_eq!(broker.written(), [broker.refusal("missing transaction")]);
    }
}

/// The case: double settlement on COMMIT; here the second one is ignored
#[test]
fn a_delivery_is_settled_once_and_others_are_left_alone() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.subscribe("0", "client-individual");
    let named = |ack: &str| Delivery::builder("/q").ack_id(ack).body("x").build();
    broker.send(0, &named("1"), 1);
    broker.send(0, &named("2"), 2);
    broker.feed("BEGIN\ntransaction:t\n\n\0ACK\nid:1\ntransaction:t\n\n\0");
    broker.feed("ACK\nid:2\n\n\0");
    assert_eq!(broker.events(), ["ACK #0 [2]"], "outside of the transaction");
    broker.feed("NACK\nid:1\ntransaction:t\n\n\0COMMIT\ntransaction:t\nreceipt:c\n\n\0");
    assert_eq!(broker.events(), ["COMMIT t: ACK #0 [1]"], "settled by the first");
}

/// The case: unbounded transactions
#[test]
fn a_transaction_does_not_grow_for_ever() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("BEGIN\ntransaction:t\n\n\0");
    let send = "SEND\ndestination:/q\ntransaction:t\n\nx\0";
    broker.feed(send.repeat(1024));
    assert_eq!((broker.events(), broker.written()), (vec![], vec![]));
    broker.feed(send);
    let limit = "LimitExceeded(LimitExceeded { kind: TransactionFrames, max: 1024 })";
    assert_eq!(broker.events(), [format!("CLOSED Protocol({limit}) []")]);
    assert_eq!(broker.written(), [broker.refusal("more than 1024 frames in a transaction")]);

    let mut broker = ServerEnd::connected(V1_2);
    for number in 1..=17 {
        assert_eq!(broker.events(), NOTHING);
        broker.feed(format!("BEGIN\ntransaction:{number}\n\n\0"));
    }
    let limit = "LimitExceeded(LimitExceeded { kind: Transactions, max: 16 })";
    assert_eq!(broker.events(), [format!("CLOSED Protocol({limit}) []")]);

    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("BEGIN\ntransaction:t\n\n\0");
    let body = "x".repeat(8 << 20);
    let send = format!("SEND\ndestination:/q\ntransaction:t\ncontent-length:8388608\n\n{body}\0");
    broker.feed(&send);
    assert_eq!(broker.events(), NOTHING);
    broker.feed(&send);
    let limit = "LimitExceeded(LimitExceeded { kind: TransactionBytes, max: 16777216 })";
    assert_eq!(broker.events(), [format!("CLOSED Protocol({limit}) []")], "their heads count too");
}

/// The case: subscription ids: missing, empty, duplicate
#[test]
fn ids_are_required_and_unique_from_1_1_on() {
    for version in [V1_1, V1_2] {
        let mut broker = ServerEnd::connected(version);
        broker.feed("SUBSCRIBE\ndestination:/q\n\n\0");
        assert_eq!(broker.events().len(), 1);
        assert!(broker.written()[0].starts_with("ERROR\nmessage:invalid subscription\n"));
        let mut broker = ServerEnd::connected(version);
        broker.feed("SUBSCRIBE\nid:1\ndestination:/a\n\n\0SUBSCRIBE\nid:1\ndestination:/b\n\n\0");
        let told = ["SUBSCRIBE #0 /a auto", "CLOSED Protocol(DuplicateSubscription) []"];
        assert_eq!(broker.events(), told);
        assert_eq!(broker.written(), [broker.refusal("subscription id is in use")]);
        let mut broker = ServerEnd::connected(version);
        broker.subscribe("1", "auto");
        broker.unsubscribe("1");
        assert_eq!(broker.subscribe("1", "auto"), 1, "free again");
    }
    let mut broker = ServerEnd::connected(V1_0);
    broker.feed("SUBSCRIBE\ndestination:/a\n\n\0UNSUBSCRIBE\ndestination:/a\n\n\0");
    assert_eq!(broker.events(), ["SUBSCRIBE #0 /a auto", "UNSUBSCRIBE #0"]);
}

/// The case: empty destination; one that the broker does not like is the application's matter
#[test]
fn a_destination_is_not_empty() {
    for (frame, message) in [
        ("SUBSCRIBE\nid:1\ndestination:\nreceipt:r\n\n\0", "invalid destination"),
        ("SEND\ndestination:\nreceipt:r\n\nx\0", "invalid destination"),
        ("SEND\nreceipt:r\n\nx\0", "missing destination"),
    ] {
        let mut broker = ServerEnd::connected(V1_2);
        broker.feed(frame);
        assert!(broker.events()[0].starts_with("CLOSED Protocol("));
        assert_eq!(broker.written(), [broker.refusal_for("r", message)]);
        assert!(broker.has_closed_write());
    }
    let mut broker = ServerEnd::connected(V1_0);
    broker.feed("SEND\ndestination:  \n\nx\0");
    assert!(broker.events()[0].contains("InvalidHeader"), "blanks of 1.0 are no destination");
    let mut broker = ServerEnd::connected_with(limited(|_| {}), V1_2);
    broker.feed("SEND\ndestination:/queue/\n\nx\0");
    assert_eq!(broker.events(), ["SEND /queue/ \"x\""], "opaque to the session");
}
