//! Transactions: they begin, are used, and end once.

use crate::prelude::*;

/// requirements T-001, T-002
#[test]
fn each_transaction_gets_a_new_number() {
    for version in [V1_0, V1_1, V1_2] {
        let mut app = ClientEnd::connected(version);
        let first = app.client.begin().unwrap();
        let second = app.client.begin().unwrap();
        assert_ne!(first, second);
        app.client.send(&SendRequest::new("/q").transaction(&second)).unwrap();
        let receipt = app.client.next_receipt();
        let request = EndTransaction::new(second).receipt(receipt).header("k", "v");
        app.client.commit(request).unwrap();
        app.client.abort(first).unwrap();
        assert_eq!(
            app.written(),
            [
                "BEGIN\ntransaction:1\n\n\0",
                "BEGIN\ntransaction:2\n\n\0",
                "SEND\ndestination:/q\ntransaction:2\n\n\0",
                "COMMIT\ntransaction:2\nk:v\nreceipt:1\n\n\0",
                "ABORT\ntransaction:1\n\n\0",
            ]
        );
        assert_eq!(app.hears("RECEIPT\nreceipt-id:1\n\n\0"), ["RECEIPT 1"]);
    }
}

#[test]
fn failed_commit_or_abort_returns_the_transaction() {
    let mut app = ClientEnd::connected(V1_2);
    let transaction = app.client.begin().unwrap();
    let drawn = app.send_with_receipt();
    app.written();
    let Refused { error, value: token, .. } =
        app.client.commit(EndTransaction::new(transaction).receipt(drawn)).unwrap_err();
    assert_eq!(error, UsageError::DuplicateReceipt.into());
    let Refused { error, value: token, .. } =
        app.client.abort(EndTransaction::new(token).receipt(drawn)).unwrap_err();
    assert_eq!(error, UsageError::DuplicateReceipt.into());
    assert_eq!(app.written(), NOTHING);
    app.hears(receipt("1"));
    app.client.abort(EndTransaction::new(token).receipt(drawn)).unwrap();
    assert_eq!(app.written(), ["ABORT\ntransaction:1\nreceipt:1\n\n\0"]);
}

#[test]
fn a_transaction_that_is_refused_takes_no_number() {
    let mut app = ClientEnd::new(config());
    assert_eq!(app.client.begin(), Err(RequestError::NotConnected));
    app.hears("CONNECTED\nversion:1.2\n\n\0");
    let transaction = app.client.begin().unwrap();
    assert_eq!(format!("{transaction:?}"), "Transaction(1)");
}

#[test]
fn only_finished_ids_are_reused_and_only_in_that_session() {
    let mut app = ClientEnd::connected(V1_2);
    app.client.reuse_transaction_ids();
    let [first, second, open] = [(); 3].map(|()| app.client.begin().unwrap());
    let invalid = EndTransaction::new(open).header("receipt", "mine");
    let _still_open = app.client.commit(invalid).unwrap_err().value;
    app.client.commit(first).unwrap();
    app.client.abort(second).unwrap();
    app.written();
    let begin = |number| format!("BEGIN\ntransaction:{number}\n\n\0");
    let [reused, ..] = [(); 3].map(|()| app.client.begin().unwrap());
    assert_eq!(app.written(), [2, 1, 4].map(begin));

    app.client.commit(reused).unwrap();
    app.client.reconnect(config(), app.now).unwrap();
    app.connects("CONNECTED\nversion:1.2\n\n\0");
    let fresh = app.client.begin().unwrap();
    app.client.abort(fresh).unwrap();
    app.written();
    let _next = app.client.begin().unwrap();
    assert_eq!(app.written(), [begin(6)]);
}
