//! The headers of ACK and NACK in each version.

use crate::prelude::*;

/// requirements A-015, U-005, A-001 to A-005, NK-001, NK-004
#[test]
fn ack_headers_follow_the_version() {
    let forms = ["message-id:m\n", "subscription:0\nmessage-id:m\n", "id:ack-m\n"];
    for (version, lines) in Version::ALL.into_iter().zip(forms) {
        let auto = ClientEnd::subscribed(version, AckMode::Auto).message(message("0", "m"));
        assert_eq!(auto.token(), None);
        for mode in [AckMode::Client, AckMode::ClientIndividual] {
            let mut ended = ClientEnd::connected(version);
            ended.subscribe_and_unsubscribe("0", mode);
            for mut app in [ClientEnd::subscribed(version, mode), ended] {
                let token = app.token(message("0", "m"));
                assert_eq!(app.receive(message("0", "later").repeat(20)).len(), 20);
                app.client.ack(&token).unwrap();
                app.client.nack(&token.clone()).unwrap();
                assert_eq!(
                    app.written(),
                    ["ACK", "NACK"].map(|command| format!("{command}\n{lines}\n\0"))
                );
            }
        }
    }
}

#[test]
fn ack_has_the_whole_id_at_any_length() {
    for version in Version::ALL {
        let mut app = ClientEnd::subscribed(version, AckMode::Client);
        for len in 1..200 {
            let id = "m".repeat(len);
            let token = app.token(message("0", &id));
            app.client.ack(&token).unwrap();
            let lines = match version {
                V1_0 => format!("message-id:{id}"),
                V1_1 => format!("subscription:0\nmessage-id:{id}"),
                V1_2 => format!("id:ack-{id}"),
            };
            assert_eq!(app.written(), [format!("ACK\n{lines}\n\n\0")]);
        }
    }
}

#[test]
fn token_debug_shows_the_id_as_escaped_text() {
    for (version, expected) in [
        (V1_0, r#"V1_0, id: "é\"\u{1b}" }"#),
        (V1_1, r#"V1_1, subscription: "0", id: "é\"\u{1b}" }"#),
        (V1_2, r#"V1_2, id: "ack-é\"\u{1b}" }"#),
    ] {
        let token = ClientEnd::subscribed(version, AckMode::Client).token(message("0", "é\"\x1b"));
        let text = format!("{token:?}");
        assert!(text.ends_with(expected), "{text}");
    }
}

/// requirement B-021
#[test]
fn ack_echoes_the_raw_header_values() {
    let bytes = "MESSAGE\nsubscription:s:1\\c\nmessage-id:ID\\cA:x\\\\\nack:ID\\cB:y\n\
                  destination:/x\nmessage-id:later\n\nx\0";
    for (version, expected) in [
        (V1_0, "ACK\nmessage-id:ID\\cA:x\\\\\n\n\0"),
        (V1_1, "ACK\nsubscription:s:1\\c\nmessage-id:ID\\cA:x\\\\\n\n\0"),
        (V1_2, "ACK\nid:ID\\cB:y\n\n\0"),
    ] {
        let mut app = ClientEnd::connected(version);
        let id = if version == V1_0 { "s:1\\c" } else { "s:1:" };
        let subscription = app.subscribe(id, AckMode::Client);
        let message = app.message(bytes);
        assert_eq!(message.subscription(), Some(subscription));
        app.client.ack(&message.token().unwrap()).unwrap();
        assert_eq!(app.written(), [expected]);
    }
}

/// Artemis relays a producer's `ack` header, and then adds its own, which repeats `message-id`.
#[test]
fn ack_header_that_artemis_appends_wins_over_an_earlier_one() {
    for (headers, expected) in [
        ("ack:first\nack:m\n", "m"),
        ("ack:first\nx:y\nack:m\ncontent-length:0\n", "m"),
        ("ack:first\nack:other\nack:m\n", "m"),
        ("ack:first\nack:other\n", "first"),
        ("ack:first\nack:m\nx:y\ncontent-length:0\n", "first"),
        ("ack:m\nack:other\n", "m"),
        ("ack:first\n", "first"),
    ] {
        let mut app = ClientEnd::subscribed(V1_2, AckMode::Client);
        let token = app
            .token(format!("MESSAGE\nsubscription:0\nmessage-id:m\ndestination:/q\n{headers}\n\0"));
        app.client.ack(&token).unwrap();
        assert_eq!(app.written(), [format!("ACK\nid:{expected}\n\n\0")], "{headers}");
    }
}

#[test]
fn ack_on_1_0_trims_leading_whitespace_from_message_id() {
    let mut app = ClientEnd::subscribed(V1_0, AckMode::Client);
    let token = app.token("MESSAGE\nsubscription: 0\nmessage-id: \t7 \ndestination:/q\n\nx\0");
    app.client.ack(&token).unwrap();
    assert_eq!(app.written(), ["ACK\nmessage-id:7 \n\n\0"]);
}

/// requirements A-004, A-014, NK-005
#[test]
fn an_acknowledgement_may_have_a_transaction_headers_and_a_receipt() {
    let mut app = ClientEnd::subscribed(V1_1, AckMode::Client);
    let token = app.token(message("0", "m"));
    let transaction = app.client.begin().unwrap();
    app.written();
    let receipt = app.client.next_receipt();
    let request = AckRequest::new(&token)
        .receipt(receipt)
        .header("requeue", "false")
        .transaction(&transaction);
    app.client.nack(request).unwrap();
    assert_eq!(
        app.written(),
        ["NACK\nsubscription:0\nmessage-id:m\ntransaction:1\nrequeue:false\nreceipt:1\n\n\0"]
    );
}

#[test]
fn late_message_uses_the_newest_ended_subscription_with_its_id() {
    let mut app = ClientEnd::connected(V1_2);
    for mode in [AckMode::Client, AckMode::Auto, AckMode::Client] {
        app.subscribe_and_unsubscribe("0", mode);
        let token = app.message(message("0", "m")).token();
        assert_eq!(token.is_some(), mode == AckMode::Client);
    }
}

/// requirement U-009
#[test]
fn ended_subscriptions_are_remembered_up_to_the_limit() {
    let mut app = ClientEnd::connected_with(limited(|limits| limits.max_subscriptions = 2), V1_2);
    for id in ["a", "b", "c"] {
        app.subscribe_and_unsubscribe(id, AckMode::Client);
    }
    let is_known = ["a", "b", "c"].map(|id| app.message(message(id, "m")).token().is_some());
    assert_eq!(is_known, [false, true, true]);
}

#[test]
fn id_headers_can_be_set_only_with_send_frame() {
    for version in Version::ALL {
        let mut app = ClientEnd::subscribed(version, AckMode::Client);
        let token = app.token(message("0", "m"));
        let mut frame = Frame::builder(Command::Ack);
        for (name, value) in [("id", "ack-m"), ("subscription", "0"), ("message-id", "m")] {
            let request = AckRequest::new(&token).header(name, value);
            let error = app.client.ack(request.clone()).unwrap_err();
            assert_eq!(error, UsageError::OwnedHeader(name.into()).into());
            let ending =
                if name == "id" { "builder's id method" } else { "in every STOMP version" };
            assert!(error.to_string().ends_with(ending), "{error}");
            assert_eq!(app.client.nack(request), Err(error));
            frame = frame.header(name, value);
        }
        app.client.send_frame(&frame.build()).unwrap();
        assert_eq!(app.written(), ["ACK\nid:ack-m\nsubscription:0\nmessage-id:m\n\n\0"]);
    }
}

fn subscribed_to(broker: BrokerKind) -> (ClientEnd, AckToken) {
    let mut app = ClientEnd::connected_with(config().broker(broker), V1_2);
    app.subscribe("0", AckMode::ClientIndividual);
    let token = app.token(message("0", "m"));
    (app, token)
}

#[test]
fn nack_is_refused_only_if_artemis_would_delete_a_message_that_should_come_back() {
    use BrokerKind::{ActiveMq, Artemis, Generic, RabbitMq, StompBroker};
    for broker in [Generic, RabbitMq, ActiveMq, Artemis, StompBroker] {
        for (values, discards) in
            [(&[][..], false), (&["true"], false), (&["true", "false"], false), (&["false"], true)]
        {
            let (mut app, token) = subscribed_to(broker);
            let receipt = app.client.next_receipt();
            let mut request = AckRequest::new(&token).receipt(receipt);
            for value in values {
                request = request.header("requeue", value);
            }
            let result = app.client.nack(request);
            if broker == Artemis && !discards {
                assert_eq!(result, Err(UsageError::NackWouldDiscard.into()));
                app.client.ack(AckRequest::new(&token).receipt(receipt)).unwrap();
                assert_eq!(app.written(), ["ACK\nid:ack-m\nreceipt:1\n\n\0"]);
            } else {
                assert_eq!(result, Ok(()), "{broker:?} {values:?}");
                assert!(app.written().concat().starts_with("NACK\n"));
            }
        }
    }
}

/// The message is back in its queue, so forwarding it would be the wrong advice.
#[test]
fn nack_of_an_earlier_session_of_artemis_reports_that() {
    let (mut ended, token) = subscribed_to(BrokerKind::Artemis);
    ended.close_reason("ERROR\n\n\0");
    assert_eq!(ended.client.nack(&token), Err(RequestError::Ended));
    let (mut other, _) = subscribed_to(BrokerKind::Artemis);
    assert_eq!(other.client.nack(&token), Err(UsageError::Stale.into()));
}
