//! `Client::forget_receipt`.

use std::assert_matches;

use crate::prelude::*;

#[test]
fn forgetting_frees_a_place_among_the_pending_receipts() {
    let config = limited(|limits| limits.max_pending_receipts = 1);
    let mut app = ClientEnd::connected_with(config, V1_2);
    let first = app.send_with_receipt();
    let request = SendRequest::new("/q").receipt(app.client.next_receipt());
    assert_matches!(app.client.send(&request), Err(RequestError::Full(_)));
    assert!(app.client.forget_receipt(first));
    assert_eq!(app.client.send(&request), Ok(()));
    assert_eq!(app.written().len(), 2, "the first request is not cancelled");
    assert_eq!(app.receive(receipt("1") + &receipt("2")), ["RECEIPT 1, unknown", "RECEIPT 2"]);
}

#[test]
fn forgetting_proves_nothing_about_an_earlier_request() {
    let mut app = ClientEnd::connected(V1_2);
    let first = app.send_with_receipt();
    let second = app.send_with_receipt();
    app.written();
    assert!(app.client.forget_receipt(second));
    let expected = Unconfirmed { receipt: first, command: Command::Send, sent: Sent::Written };
    assert_eq!(app.reconnect(config()), [expected]);
}

#[test]
fn id_that_is_not_pending_in_this_session_changes_nothing() {
    let mut app = ClientEnd::connected(V1_2);
    let of_earlier_session = app.send_with_receipt();
    app.reconnect(config());
    app.receive_connected("CONNECTED\nversion:1.2\n\n\0");
    let pending = app.send_with_receipt();
    let confirmed = app.send_with_receipt();
    let forgotten = app.send_with_receipt();
    let unused = app.client.next_receipt();
    app.written();
    assert_eq!(app.receive(receipt("3")), ["RECEIPT 3"]);
    assert!(app.client.forget_receipt(forgotten));

    let mut other = ClientEnd::connected(V1_2);
    other.send_with_receipt();
    let of_other_client = other.send_with_receipt();
    assert_eq!(of_other_client.to_string(), pending.to_string());

    for id in [of_earlier_session, confirmed, forgotten, unused, of_other_client] {
        assert!(!app.client.forget_receipt(id), "{id}");
    }
    assert_eq!(app.receive(receipt("2")), ["RECEIPT 2"]);
}

#[test]
fn forgotten_receipt_is_not_overdue_but_a_later_one_is() {
    // Before the deadline, and when it has passed but the event was not polled.
    for forgotten_at in [700, 1000] {
        let mut app = ClientEnd::connected_with(config().receipt_timeout(ms(1000)), V1_2);
        let first = app.send_with_receipt();
        app.written();
        assert_eq!(app.deadline(), Some(1000));
        app.advance_to(500);
        app.send_with_receipts(1);
        assert_eq!(app.deadline(), Some(1000));
        app.now = ms(forgotten_at);
        let _ = app.io();
        assert!(app.client.forget_receipt(first));
        assert_eq!(app.events(), NOTHING);
        app.assert_due(1500, "RECEIPT 2 is overdue");
    }
}

#[test]
fn last_forgotten_receipt_leaves_no_deadline() {
    let mut app = ClientEnd::connected_with(config().receipt_timeout(ms(1000)), V1_2);
    let only = app.send_with_receipt();
    app.written();
    assert_eq!(app.deadline(), Some(1000));
    assert!(app.client.forget_receipt(only));
    assert_eq!(app.deadline(), None);
}

#[test]
fn error_for_a_forgotten_request_ends_the_session_without_its_id() {
    let mut app = ClientEnd::connected(V1_2);
    let forgotten = app.send_with_receipt();
    app.written();
    assert!(app.client.forget_receipt(forgotten));
    let reason = app.close_reason("ERROR\nreceipt-id:1\n\n\0");
    assert_matches!(reason, CloseReason::Error { receipt: None, .. });
}

/// The broker may not have deleted the durable subscription.
#[test]
fn unsubscribe_with_a_forgotten_receipt_can_be_repeated_after_a_reconnect() {
    let mut app = ClientEnd::connected(V1_2);
    let subscription = app.subscribe("0", AckMode::Client);
    let request = UnsubscribeRequest::new(subscription).header("durable", "true");
    let forgotten = app.client.next_receipt();
    app.client.unsubscribe(request.clone().receipt(forgotten)).unwrap();
    assert!(app.client.forget_receipt(forgotten));
    assert_eq!(app.reconnect(config()), []);
    app.receive_connected("CONNECTED\nversion:1.2\n\n\0");
    assert_eq!(app.client.unsubscribe(request), Ok(()));
}
