//! DISCONNECT with headers of the application.

use std::assert_matches;

use crate::prelude::*;

#[test]
fn headers_precede_the_receipt_of_the_session() {
    for (version, value) in [(V1_0, "a:b"), (V1_1, "a\\cb"), (V1_2, "a\\cb")] {
        let mut app = ClientEnd::connected(version);
        let request = DisconnectRequest::new().header("token", "a:b").header("id", "7");
        app.client.disconnect_with(&request, app.now).unwrap();
        assert_eq!(app.written(), [format!("DISCONNECT\ntoken:{value}\nid:7\nreceipt:1\n\n\0")]);
        assert_eq!(app.client.next_receipt().to_string(), "2");
        assert_eq!(app.client.unconfirmed().count(), 0);
        assert_eq!(app.receive(receipt("1")), ["CLOSED Disconnected"]);
        assert!(app.client.is_disconnect_confirmed());
    }
}

#[test]
fn refused_header_changes_nothing() {
    for (name, value, is_owned) in [
        ("receipt", "7", true),
        ("content-length", "0", true),
        ("token", "a\nb", false),
        ("", "a", false),
    ] {
        let mut app = ClientEnd::connected(V1_0);
        let request = DisconnectRequest::new().header("a", "b").header(name, value);
        match app.client.disconnect_with(&request, app.now) {
            Err(RequestError::Usage(UsageError::OwnedHeader(owned))) if is_owned => {
                assert_eq!(owned.as_str(), name);
            }
            Err(RequestError::Usage(UsageError::Encode(_))) if !is_owned => {}
            other => panic!("{name}: {other:?}"),
        }
        assert_eq!(app.written(), NOTHING);
        assert_eq!(app.deadline(), None, "no disconnect timeout runs");
        assert_eq!(app.disconnect(), "1", "no receipt number was used");
    }
}

#[test]
fn full_outbox_and_pending_receipts_do_not_prevent_it() {
    let config = limited(|limits| {
        limits.max_outbox_len = 10;
        limits.max_pending_receipts = 1;
    });
    let mut app = ClientEnd::connected_with(config, V1_2);
    app.send_with_receipt();
    assert_matches!(app.client.send(&SendRequest::new("/q")), Err(RequestError::Full(_)));
    app.client.disconnect_with(&DisconnectRequest::new().header("token", "t"), app.now).unwrap();
    assert_eq!(app.written()[1], "DISCONNECT\ntoken:t\nreceipt:2\n\n\0");
}
