//! Each request with a `receipt` header gets one RECEIPT when it is confirmed, with the id exactly as sent.

use crate::prelude::*;

/// requirements D-004, B-020, RC-001, RC-002, RC-004
#[test]
fn every_request_gets_its_receipt_when_it_is_confirmed_and_not_before() {
    for version in [V1_0, V1_1, V1_2] {
        let (mut broker, messages) = ServerEnd::with_unacknowledged(version, "client", 2);
        let receipt_line = "receipt:r\n";
        broker.feed(format!("SEND\ndestination:/q\n{receipt_line}\nx\0"));
        broker.feed(format!("SUBSCRIBE\nid:1\ndestination:/q\n{receipt_line}\n\0"));
        broker.feed(format!("UNSUBSCRIBE\nid:1\n{receipt_line}\n\0"));
        broker.feed(messages[0].settle("ACK", receipt_line));
        broker.feed(messages[1].settle("NACK", receipt_line));
        broker.feed("BEGIN\ntransaction:t\n\n\0");
        broker.feed(format!("COMMIT\ntransaction:t\n{receipt_line}\n\0"));
        assert_eq!(broker.receive(format!("DISCONNECT\n{receipt_line}\n\0")).len(), 7);
        for _ in 0..7 {
            assert_eq!((broker.written(), broker.has_closed_write()), (vec![], false));
            assert_eq!(broker.confirm_and_write(), [receipt("r")]);
        }
    }
}

/// requirement B-021
#[test]
fn receipt_id_echoes_the_raw_value() {
    let assert_echo = |version, sent: &str, id: &str| {
        let mut broker = ServerEnd::connected(version);
        assert_eq!(broker.receive(format!("BEGIN\ntransaction:t\nreceipt:{sent}\n\n\0")), NOTHING);
        assert_eq!(broker.written(), [receipt(id)], "{version}");
    };
    for id in ["", "77", "a:b", " padded ", "ü", "with blanks", "a\\cb\\nc\\\\d", "\\c"] {
        assert_echo(V1_1, id, id);
        assert_echo(V1_2, id, id);
    }
    for id in ["a\\cb\\nc\\\\d", "a\\rb", "C:\\temp\\", "a\rb"] {
        assert_echo(V1_0, &format!(" {id}"), id);
    }
    assert_echo(V1_2, "a\\rb", "a\\rb");
    assert_echo(V1_2, "c\r", "c");
    assert_echo(V1_2, "first\nreceipt:second", "first");
}

/// requirement RC-011
#[test]
fn receipts_go_out_in_the_order_of_the_confirmations() {
    let mut broker = ServerEnd::connected(V1_2);
    for id in ["a", "b", "c"] {
        broker.feed(format!("SEND\ndestination:/{id}\nreceipt:{id}\n\n\0"));
    }
    assert_eq!(broker.events(), ["SEND /a \"\"", "SEND /b \"\"", "SEND /c \"\""]);
    broker.responders.swap(0, 2);
    for _ in 0..3 {
        broker.confirm();
    }
    assert_eq!(broker.written(), [receipt("c"), receipt("b"), receipt("a")]);
}

/// requirements RC-005, ER-005, ER-007
#[test]
fn failed_request_gets_an_error_and_nothing_follows_it() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("SEND\ndestination:/a\nreceipt:a\n\n\0SEND\ndestination:/b\nreceipt:b\\c\n\n\0");
    broker.feed("BEGIN\ntransaction:t\nreceipt:never\n\n\0");
    assert_eq!(broker.next_event().as_deref(), Some("SEND /a \"\""));
    assert_eq!(broker.next_event().as_deref(), Some("SEND /b \"\""));
    let first = broker.responders.remove(0);
    broker.fail(&ErrorResponse::new("no such queue: b"));
    broker.server.confirm(first);
    broker.server.fail(None::<Responder>, &ErrorResponse::new("as well"));
    assert_eq!(broker.events(), ["CLOSED Failed: no such queue: b []"]);
    assert_eq!(broker.written(), [error_for("b\\c", "no such queue\\c b")]);
}

/// requirements ER-003, ER-004, ER-006
#[test]
fn error_message_is_one_line_and_the_explanation_is_the_body() {
    for (version, line) in
        [(V1_0, "a:b\\c\u{e9}  d"), (V1_1, "a\\cb\\\\c\u{e9}  d"), (V1_2, "a\\cb\\\\c\u{e9}  d")]
    {
        let mut broker = ServerEnd::connected(version);
        assert_eq!(broker.receive("SEND\ndestination:/q\nreceipt:r\n\n\0"), ["SEND /q \"\""]);
        let failure = ErrorResponse::new(" \ta:b\\c\u{e9}\r\nd").explanation("more\nof: it\0");
        broker.fail(&failure);
        let expected = format!(
            "ERROR\nreceipt-id:r\nmessage:{line}\ncontent-type:text/plain\ncontent-length:12\n\n\
             more\nof: it\0\0"
        );
        assert_eq!(broker.written(), [expected]);
    }
}

#[test]
fn confirm_with_adds_headers_to_the_receipt() {
    for (version, line) in [(V1_0, "k:a:b"), (V1_1, "k:a\\cb"), (V1_2, "k:a\\cb")] {
        let mut broker = ServerEnd::connected(version);
        broker.feed("SEND\ndestination:/q\n\n\0SUBSCRIBE\nid:0\ndestination:/q\nreceipt:s\n\n\0");
        assert_eq!(broker.receive("SEND\ndestination:/q\nreceipt:r\n\n\0").len(), 3);
        for responder in broker.responders.drain(..) {
            broker.server.confirm_with(responder, &[("k", "a:b"), ("n", "1")]).unwrap();
        }
        let receipt_with_headers = |id| receipt(&format!("{id}\n{line}\nn:1"));
        assert_eq!(broker.written(), ["s", "r"].map(receipt_with_headers));
        assert_eq!(broker.deliver(0, 1).header("subscription"), Some("0"));

        broker.receive("DISCONNECT\nreceipt:d\n\n\0");
        broker.server.confirm_with(broker.responders.remove(0), &[]).unwrap();
        assert_eq!(broker.written(), [receipt("d")]);
        assert_eq!(broker.events(), ["CLOSED Disconnected []"]);
    }
}

#[test]
fn refused_confirm_with_changes_nothing() {
    let unrepresentable =
        EncodeError::Unrepresentable { name: "k".into(), command: Command::Receipt, version: V1_0 };
    for (header, expected) in [
        (("receipt-id", "other"), UsageError::OwnedHeader("receipt-id".into())),
        (("content-length", "1"), UsageError::OwnedHeader("content-length".into())),
        (("k", "a\nb"), unrepresentable.clone().into()),
        (("k", "a\0"), unrepresentable.into()),
        (("", "v"), EncodeError::EmptyName.into()),
    ] {
        let mut broker = ServerEnd::connected(V1_0);
        broker.receive("SUBSCRIBE\nid:0\ndestination:/q\nreceipt:r\n\n\0");
        let responder = broker.responders.remove(0);
        let refused = broker.server.confirm_with(responder, &[("a", "1"), header]).unwrap_err();
        assert_eq!((refused.error, broker.written()), (expected, vec![]));
        assert_eq!(broker.cannot_deliver(0, &plain()), UsageError::UnknownSubscription.into());
        broker.server.confirm(refused.value);
        assert_eq!(broker.written(), [receipt("r")]);
    }
}

#[test]
fn half_closed_client_gets_its_receipt_after_a_refused_confirm_with() {
    // One header is refused before the RECEIPT is encoded, and the other while it is.
    for header in [("receipt-id", "other"), ("k", "a\0")] {
        for closes_first in [false, true] {
            let mut broker = ServerEnd::connected(V1_2);
            broker.feed("SEND\ndestination:/q\nreceipt:r\n\n\0");
            assert_eq!(broker.events().len(), 1);
            if closes_first {
                broker.server.handle_eof();
            }
            let responder = broker.responders.remove(0);
            let refused = broker.server.confirm_with(responder, &[header]).unwrap_err();
            if !closes_first {
                broker.server.handle_eof();
            }
            assert_eq!(broker.events(), NOTHING, "the session waits for the answer");
            broker.server.confirm(refused.value);
            assert_eq!(broker.written(), [receipt("r")]);
            assert_eq!(broker.events(), ["CLOSED Eof []"]);
        }
    }
}
