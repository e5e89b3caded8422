//! Sessions in a row: what a client carries on, what it leaves behind, what is sent or delivered
//! again.

use stomp_proto::client::{AckMode, AckRequest, SendRequest, Sent, SubscribeRequest, Unconfirmed};
use stomp_proto::codec::Limits;
use stomp_proto::{ClientConfig, LimitExceeded, LimitKind, RequestError, UsageError, Version};
use stomp_test::broker_app::Answers;
use stomp_test::pair::{Pair, Setup};
use stomp_test::{NOTHING, V1_0, V1_2};

/// The connection is lost and made anew.
fn lose_and_reconnect(pair: &mut Pair) {
    pair.lose();
    pair.turn();
    pair.take_all();
    pair.reconnect(pair.setup.client.clone());
}

#[test]
fn subscriptions_are_made_again_before_anything_else_is_asked_for() {
    for setup in Setup::all() {
        let version = setup.version;
        let mut pair = setup.connected();
        pair.subscribe("/a", AckMode::Auto);
        let durable = SubscribeRequest::new("/b").id("durable").ack_mode(AckMode::ClientIndividual);
        let receipt = pair.client.next_receipt();
        pair.subscribe_with(&durable.header("selector", "a > 1").receipt(receipt));
        let ended = pair.subscribe("/c", AckMode::Client);
        pair.drive();
        pair.client.unsubscribe(ended).unwrap();
        pair.drive();
        let host = if version == V1_0 { "" } else { "host:h\n" };
        let connect = format!("CONNECT\naccept-version:{version}\n{host}\n\0");
        let subscribe = "SUBSCRIBE\nid:1\ndestination:/a\nreceipt:renewal-1\n\n\0SUBSCRIBE\nid:durable\n\
             destination:/b\nack:client-individual\nselector:a > 1\nreceipt:renewal-2\n\n\0";
        for _ in 0..3 {
            lose_and_reconnect(&mut pair);
            assert_eq!(pair.client.send(&SendRequest::new("/a")), Err(RequestError::NotConnected));
            pair.drive();
            assert_eq!(
                pair.up.take_written(),
                format!("{connect}{subscribe}"),
                "with receipts of the session"
            );
            let told = ["SUBSCRIBE #0 /a auto", "SUBSCRIBE #1 /b client-individual"];
            assert_eq!(pair.broker.events()[1..], told);
            assert_eq!(pair.app.events(), [format!("CONNECTED {version}")]);
            pair.broker.publish_all("/b", ["to b"]);
            pair.broker.publish_all("/a", ["to a"]);
            pair.drive();
            let told = ["MESSAGE #0 \"to a\"", "MESSAGE #1 \"to b\""];
            assert_eq!(pair.app.events(), told, "by the old handles");
            pair.ack("to b");
            pair.drive();
        }
        assert_eq!(pair.broker.log.acked, [2, 1, 4, 3, 6, 5]);
    }
}

#[test]
fn what_was_open_is_delivered_again_and_settled_once() {
    for setup in Setup::all() {
        let mut pair = setup.connected();
        pair.subscribe("/q", AckMode::Client);
        pair.broker.publish_all("/q", ["1", "2", "3", "4"]);
        pair.drive();
        pair.ack("2");
        pair.drive();
        let stale = pair.app.token("3");
        pair.ack("3");
        pair.turn();
        lose_and_reconnect(&mut pair);
        pair.broker.publish_all("/q", ["5"]);
        pair.drive();
        let told = ["MESSAGE #0 \"3\"", "MESSAGE #0 \"4\"", "MESSAGE #0 \"5\""];
        assert_eq!(pair.app.events()[1..], told, "the ACK of 3 was lost on the way");
        assert_eq!(pair.client.ack(&stale), Err(UsageError::Stale.into()));
        pair.ack("5");
        pair.drive();
        assert_eq!(pair.broker.events().last().unwrap(), "ACK #0 [3, 4, 5]");
        assert_eq!(pair.broker.log.acked, [1, 2, 3, 4, 5]);
        assert_eq!(pair.broker.log.returned, [3, 4]);
    }
}

#[test]
fn what_was_not_confirmed_is_sent_again_and_nothing_is_lost() {
    for setup in Setup::all() {
        let mut pair = setup.connected();
        let send = |pair: &mut Pair, body: String| {
            let receipt = pair.client.next_receipt();
            pair.client.send(&SendRequest::new("/q").body(body).receipt(receipt)).unwrap();
        };
        let mut count = 0;
        let mut ask = |pair: &mut Pair| {
            count += 1;
            send(pair, count.to_string());
        };
        ask(&mut pair);
        pair.drive();
        pair.broker.answers = Answers::Later;
        ask(&mut pair);
        pair.drive();
        ask(&mut pair);
        pair.turn();
        ask(&mut pair);
        pair.lose();
        pair.drive();
        let told = ["SEND /q \"1\"", "SEND /q \"2\"", "CLOSED Lost []"];
        assert_eq!(pair.broker.events(), told, "3 was on its way, 4 had not left");
        let owed: Vec<_> = pair.client.unconfirmed().collect();
        let stages: Vec<_> = owed.iter().map(|it| it.sent).collect();
        assert_eq!(stages, [Sent::Written, Sent::Written, Sent::NotWritten]);
        pair.broker.answers = Answers::AtOnce;
        pair.reconnect(pair.setup.client.clone());
        pair.drive();
        assert_eq!(pair.client.unconfirmed().count(), 0);
        for Unconfirmed { receipt, .. } in owed {
            send(&mut pair, receipt.to_string());
        }
        pair.drive();
        let told = ["SEND /q \"2\"", "SEND /q \"3\"", "SEND /q \"4\""];
        assert_eq!(pair.broker.events()[1..], told, "2 comes twice, as it may");
        assert_eq!(pair.app.events()[3..], ["RECEIPT 5", "RECEIPT 6", "RECEIPT 7"]);
        assert_eq!(pair.client.next_receipt().to_string(), "8", "none is drawn twice");
    }
}

#[test]
fn tokens_and_transactions_are_of_their_session() {
    for setup in Setup::all() {
        let mut pair = setup.connected();
        pair.subscribe("/q", AckMode::Client);
        pair.broker.publish_all("/q", ["1"]);
        pair.drive();
        let token = pair.app.token("1");
        let transaction = pair.client.begin().unwrap();
        lose_and_reconnect(&mut pair);
        pair.drive();
        pair.up.take_written();
        assert_eq!(pair.client.ack(&token), Err(UsageError::Stale.into()));
        assert_eq!(pair.client.nack(&token), Err(UsageError::Stale.into()));
        let fresh = pair.app.token("1");
        let request = AckRequest::new(&fresh).transaction(&transaction);
        assert_eq!(pair.client.ack(request), Err(UsageError::Stale.into()));
        let request = SendRequest::new("/q").transaction(&transaction);
        assert_eq!(pair.client.send(&request), Err(UsageError::Stale.into()));
        drop(request);
        assert_eq!(pair.client.commit(transaction).unwrap_err().error, UsageError::Stale.into());
        let transaction = pair.client.begin().unwrap();
        pair.client.ack(AckRequest::new(&fresh).transaction(&transaction)).unwrap();
        pair.client.commit(transaction).unwrap();
        pair.drive();
        assert!(pair.up.take_written().starts_with("BEGIN\ntransaction:2\n\n\0"), "they count on");
        assert_eq!(pair.broker.events().last().unwrap(), "COMMIT 2: ACK #0 [1]");
    }
}

#[test]
fn a_subscription_that_an_older_version_cannot_carry_ends() {
    for setup in Setup::of(V1_2) {
        let mut pair = setup.connected();
        pair.subscribe("/a", AckMode::Auto);
        let odd = pair.subscribe_with(&SubscribeRequest::new("/b").header("selector", "a\nb"));
        pair.subscribe("/c", AckMode::Auto);
        pair.drive();
        pair.setup.client = ClientConfig::without_host().versions(V1_0);
        lose_and_reconnect(&mut pair);
        pair.drive();
        assert_eq!(pair.app.events(), ["CONNECTED 1.0"]);
        assert_eq!(pair.app.connected.as_ref().unwrap().not_renewed(), [odd]);
        let told = ["SUBSCRIBE #0 /a auto", "SUBSCRIBE #1 /c auto"];
        assert_eq!(pair.broker.events()[1..], told);
        assert_eq!(pair.client.unsubscribe(odd), Err(UsageError::UnknownSubscription.into()));
        pair.broker.publish_all("/c", ["to c"]);
        pair.drive();
        assert_eq!(pair.app.events(), ["MESSAGE #2 \"to c\""]);
    }
}

#[test]
fn a_subscription_is_carried_over_sessions_that_never_came_up() {
    for setup in Setup::all() {
        let version = setup.version;
        let mut pair = setup.connected();
        let subscription = pair.subscribe("/q", AckMode::Auto);
        pair.client.disconnect(pair.now).unwrap();
        pair.drive();
        let config = pair.setup.client.clone();
        pair.broker.answers = Answers::Later;
        pair.reconnect(config.clone());
        pair.reconnect(config.clone());
        pair.drive();
        assert_eq!(pair.client.send(&SendRequest::new("/q")), Err(RequestError::NotConnected));
        lose_and_reconnect(&mut pair);
        pair.broker.answers = Answers::Failing("not now");
        pair.drive();
        assert_eq!(pair.app.events(), ["CLOSED by ERROR: not now"]);
        pair.broker.answers = Answers::AtOnce;
        pair.reconnect(config);
        pair.broker.publish_all("/q", ["at last"]);
        pair.broker.events();
        pair.drive();
        let told = [format!("CONNECTED {version}"), "MESSAGE #0 \"at last\"".to_owned()];
        assert_eq!(pair.app.events(), told);
        let another = pair.subscribe("/r", AckMode::Auto);
        assert!(another > subscription);
        pair.client.unsubscribe(subscription).unwrap();
        pair.drive();
        let told = ["SUBSCRIBE #0 /q auto", "SUBSCRIBE #1 /r auto", "UNSUBSCRIBE #0"];
        assert_eq!(pair.broker.events()[1..], told);
    }
}

#[test]
fn a_subscription_that_the_broker_refuses_is_dropped_and_the_others_live_on() {
    for setup in Setup::all() {
        let version = setup.version;
        let mut pair = setup.connected();
        pair.subscribe("/good", AckMode::Auto);
        pair.drive();
        pair.broker.answers = Answers::Failing("access refused");
        let refused = pair.subscribe("/bad", AckMode::Auto);
        pair.drive();
        assert_eq!(pair.app.events(), ["CLOSED by ERROR: access refused"]);
        pair.broker.answers = Answers::AtOnce;
        pair.broker.events();
        pair.reconnect(pair.setup.client.clone());
        pair.client.unsubscribe(refused).unwrap();
        pair.drive();
        assert_eq!(pair.app.events(), [format!("CONNECTED {version}")]);
        assert_eq!(pair.broker.events()[1..], ["SUBSCRIBE #0 /good auto"]);
    }
}

#[test]
fn a_client_does_not_reconnect_with_more_than_it_may_hold() {
    for version in Version::ALL {
        for setup in Setup::of(version) {
            let mut limits = Limits::CLIENT;
            limits.max_subscriptions = 1;
            let narrow = setup.client.clone().limits(limits);
            let mut pair = setup.connected();
            let first = pair.subscribe("/a", AckMode::Auto);
            pair.subscribe("/b", AckMode::Auto);
            let limit = LimitExceeded { kind: LimitKind::Subscriptions, max: 1 };
            let refused = pair.client.reconnect(narrow.clone(), pair.now).unwrap_err();
            assert_eq!(refused, RequestError::Full(limit));
            pair.client.unsubscribe(first).unwrap();
            pair.drive();
            assert!(!pair.client_driver.is_finished(), "this one goes on as if nothing had been");
            assert_eq!(pair.app.events(), NOTHING);
            assert!(pair.client.reconnect(narrow, pair.now).is_ok());
        }
    }
}
