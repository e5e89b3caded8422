//! Subscriptions that the broker opens itself, for example for replies.

use crate::prelude::*;

#[test]
fn server_opened_subscription_delivers_immediately_and_can_be_unsubscribed() {
    for (version, raw) in [(V1_0, "/r/a:1"), (V1_1, "/r/a\\c1"), (V1_2, "/r/a\\c1")] {
        let mut broker = ServerEnd::connected(version);
        let opened = broker.server.open_subscription("/r/a:1").unwrap();
        assert_eq!(broker.server.subscription_name(opened).as_deref(), Some("/r/a:1"));
        let delivery = Delivery::builder("/r").body("x").build();
        let delivered = broker.server.deliver(opened, &delivery, 7).unwrap();
        assert_eq!(delivered.settled, Some(7), "it needs no acknowledgement");
        let message = format!(
            "MESSAGE\nsubscription:{raw}\nmessage-id:1\ndestination:/r\ncontent-length:1\n\nx\0"
        );
        assert_eq!(broker.written(), [message]);
        let again = broker.server.open_subscription("/r/a:1");
        assert_eq!(again, Err(UsageError::DuplicateSubscription.into()));
        broker.feed(format!("UNSUBSCRIBE\nid:{raw}\n\n\0"));
        let Some(Event::Unsubscribe { frame, responder }) = broker.event() else {
            panic!("no UNSUBSCRIBE")
        };
        assert_eq!(frame.subscription(), opened);
        broker.server.confirm(responder);
        assert_eq!(broker.server.subscription_name(opened), None);
        assert!(
            broker.server.open_subscription("/r/a:1").unwrap() > opened,
            "a new subscription id"
        );
    }
}

#[test]
fn open_subscription_fails_when_delivery_is_impossible() {
    let mut broker = ServerEnd::default();
    assert_eq!(broker.server.open_subscription("r"), Err(RequestError::NotConnected));

    let mut broker = ServerEnd::connected(V1_0);
    let error = broker.server.open_subscription("a\nb").unwrap_err();
    let text = "header \"subscription\" of MESSAGE cannot be written on STOMP 1.0: it must not \
                 contain a line ending or NUL, a colon in its name, or whitespace at the start of \
                 its value";
    assert_eq!(error.to_string(), text);
    assert!(broker.server.open_subscription("a").is_ok(), "nothing has changed");

    let mut broker =
        ServerEnd::connected_with(limited(|limits| limits.max_subscriptions = 1), V1_2);
    broker.subscribe("0", "auto");
    let limit = LimitExceeded { kind: LimitKind::Subscriptions, max: 1 };
    assert_eq!(broker.server.open_subscription("r"), Err(RequestError::Full(limit)));
}
