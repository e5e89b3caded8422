//! BEGIN, COMMIT and ABORT, and the generated transaction ids.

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
        assert_eq!(app.receive("RECEIPT\nreceipt-id:1\n\n\0"), ["RECEIPT 1"]);
    }
}

#[test]
fn failed_commit_or_abort_returns_the_transaction() {
    let mut app = ClientEnd::connected(V1_2);
    let transaction = app.client.begin().unwrap();
    let pending = app.send_with_receipt();
    app.written();
    let Refused { error, value: token, .. } =
        app.client.commit(EndTransaction::new(transaction).receipt(pending)).unwrap_err();
    assert_eq!(error, UsageError::DuplicateReceipt.into());
    let Refused { error, value: token, .. } =
        app.client.abort(EndTransaction::new(token).receipt(pending)).unwrap_err();
    assert_eq!(error, UsageError::DuplicateReceipt.into());
    assert_eq!(app.written(), NOTHING);
    app.receive(receipt("1"));
    app.client.abort(EndTransaction::new(token).receipt(pending)).unwrap();
    assert_eq!(app.written(), ["ABORT\ntransaction:1\nreceipt:1\n\n\0"]);
}

#[test]
fn refused_begin_does_not_use_up_an_id() {
    let mut app = ClientEnd::new(config());
    assert_eq!(app.client.begin(), Err(RequestError::NotConnected));
    app.receive("CONNECTED\nversion:1.2\n\n\0");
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
    app.receive_connected("CONNECTED\nversion:1.2\n\n\0");
    let fresh = app.client.begin().unwrap();
    app.client.abort(fresh).unwrap();
    app.written();
    let _next = app.client.begin().unwrap();
    assert_eq!(app.written(), [begin(6)]);
}

#[test]
fn begin_carries_headers_and_a_tracked_receipt() {
    for (version, value) in [(V1_0, "a:b"), (V1_1, "a\\cb"), (V1_2, "a\\cb")] {
        let mut app = ClientEnd::connected(version);
        let receipt = app.client.next_receipt();
        let request = BeginTransaction::new().receipt(receipt).header("k", "a:b");
        let transaction = app.client.begin_with(&request).unwrap();
        let _plain = app.client.begin_with(&BeginTransaction::new()).unwrap();
        app.client.commit(transaction).unwrap();
        assert_eq!(
            app.written(),
            [
                &format!("BEGIN\ntransaction:1\nk:{value}\nreceipt:1\n\n\0"),
                "BEGIN\ntransaction:2\n\n\0",
                "COMMIT\ntransaction:1\n\n\0",
            ]
        );
        let pending: Vec<_> = app.client.unconfirmed().map(|request| request.command).collect();
        assert_eq!(pending, [Command::Begin]);
        app.client.receive(b"RECEIPT\nreceipt-id:1\n\n\0");
        assert_eq!(app.client.poll_event(app.now), Some(Event::Receipt(receipt)));
    }
}

#[test]
fn refused_begin_queues_nothing_and_uses_no_id() {
    let foreign = ClientEnd::connected(V1_2).client.next_receipt();
    let mut app = ClientEnd::connected(V1_2);
    app.client.reuse_transaction_ids();
    let finished = app.client.begin().unwrap();
    app.client.abort(finished).unwrap();
    let pending = app.send_with_receipt();
    app.written();

    let request = BeginTransaction::new;
    let unrepresentable =
        EncodeError::Unrepresentable { name: "k".into(), command: Command::Begin, version: V1_2 };
    let mut cases = vec![
        (request().receipt(pending), UsageError::DuplicateReceipt),
        (request().receipt(foreign), UsageError::Stale),
        (request().header("k", "\0"), UsageError::Encode(unrepresentable)),
    ];
    for name in ["transaction", "receipt", "content-length"] {
        cases.push((request().header(name, "7"), UsageError::OwnedHeader(name.into())));
    }
    // The first id is a reused one, and the second is new.
    for number in [1, 2] {
        for (request, error) in &cases {
            assert_eq!(app.client.begin_with(request), Err(error.clone().into()));
        }
        let _open = app.client.begin_with(&request().header("id", "7")).unwrap();
        assert_eq!(app.written(), [format!("BEGIN\ntransaction:{number}\nid:7\n\n\0")]);
    }
}
