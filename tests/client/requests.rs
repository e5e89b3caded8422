//! What is written for each request, and what is refused.

use stomp_proto::client::{
    AckMode, AckRequest, AckToken, ConnectCommand, EndTransaction, SendRequest, SubscribeRequest,
    SubscriptionHandle, Transaction, UnsubscribeRequest,
};
use stomp_proto::codec::{ContentLength, EncodeError};
use stomp_proto::{
    Client, Command, Frame, LimitExceeded, LimitKind, RequestError, UsageError, Version,
};
use stomp_test::client_end::{ClientEnd, limited, message, offering};
use stomp_test::{NOTHING, V1_0, V1_1, V1_2};

#[test]
fn a_send_is_written_in_a_fixed_order() {
    let mut app = ClientEnd::connected(V1_2);
    let transaction = app.client.begin().unwrap();
    let receipt = app.client.next_receipt();
    let request = SendRequest::new("/queue/a")
        .header("b", "2")
        .body("hi")
        .receipt(receipt)
        .header("a", "1:\\\n\r")
        .transaction(&transaction)
        .header("b", "again");
    app.client.send(&request).unwrap();
    let expected = "SEND\ndestination:/queue/a\ntransaction:1\nb:2\na:1\\c\\\\\\n\\r\nb:again\n\
                    receipt:1\ncontent-length:2\n\nhi\0";
    assert_eq!(app.written(), ["BEGIN\ntransaction:1\n\n\0", expected]);
    app.client.send(&SendRequest::new("/queue/a")).unwrap();
    assert_eq!(app.written(), ["SEND\ndestination:/queue/a\n\n\0"]);
}

#[test]
fn content_length_can_be_omitted_unless_the_body_has_nul() {
    let mut app = ClientEnd::connected(V1_2);
    let request = SendRequest::new("/q").content_length(ContentLength::Omit);
    app.client.send(&request.clone().body("text")).unwrap();
    assert_eq!(app.written(), ["SEND\ndestination:/q\n\ntext\0"]);
    let refused = app.client.send(&request.body("a\0b"));
    assert_eq!(refused, Err(UsageError::Encode(EncodeError::NulWithoutContentLength).into()));
    app.client.send(&SendRequest::new("/q").body("a\0b")).unwrap();
    assert_eq!(app.written(), ["SEND\ndestination:/q\ncontent-length:3\n\na\0b\0"]);
}

#[test]
fn a_large_body_goes_out_as_it_is() {
    let mut app = ClientEnd::connected(V1_1);
    let body = "x".repeat(100_000);
    app.client.send(&SendRequest::new("/q").body(body.clone())).unwrap();
    let head = "SEND\ndestination:/q\ncontent-length:100000\n\n";
    assert_eq!(app.written(), [format!("{head}{body}\0")]);
}

#[test]
fn a_subscription_without_an_id_gets_a_number() {
    let mut app = ClientEnd::connected(V1_2);
    let first = app.client.subscribe(&SubscribeRequest::new("/a")).unwrap();
    let receipt = app.client.next_receipt();
    let request = SubscribeRequest::new("/topic/b")
        .receipt(receipt)
        .header("selector", "a > 1")
        .ack_mode(AckMode::ClientIndividual)
        .id("du:rable");
    let named = app.client.subscribe(&request).unwrap();
    let third =
        app.client.subscribe(&SubscribeRequest::new("/c").ack_mode(AckMode::Client)).unwrap();
    assert!(first != named && named != third);
    assert_eq!(
        app.written(),
        [
            "SUBSCRIBE\nid:1\ndestination:/a\n\n\0",
            "SUBSCRIBE\nid:du\\crable\ndestination:/topic/b\nack:client-individual\nselector:a > 1\n\
         receipt:1\n\n\0",
            "SUBSCRIBE\nid:3\ndestination:/c\nack:client\n\n\0",
        ]
    );
    let receipt = app.client.next_receipt();
    let request = UnsubscribeRequest::new(named).header("durable", "true").receipt(receipt);
    app.client.unsubscribe(request).unwrap();
    app.client.unsubscribe(first).unwrap();
    assert_eq!(
        app.written(),
        ["UNSUBSCRIBE\nid:du\\crable\ndurable:true\nreceipt:2\n\n\0", "UNSUBSCRIBE\nid:1\n\n\0",]
    );
}

#[test]
fn an_id_is_free_again_when_its_subscription_has_ended() {
    let mut app = ClientEnd::connected(V1_2);
    let request = SubscribeRequest::new("/q").id("1");
    let first = app.client.subscribe(&request).unwrap();
    assert_eq!(app.client.subscribe(&request), Err(UsageError::DuplicateSubscription.into()));
    app.client.unsubscribe(first).unwrap();
    assert_eq!(app.client.unsubscribe(first), Err(UsageError::UnknownSubscription.into()));
    let second = app.client.subscribe(&request).unwrap();
    assert_ne!(first, second);
    assert_eq!(app.client.unsubscribe(first), Err(UsageError::UnknownSubscription.into()));
    let plain = app.client.subscribe(&SubscribeRequest::new("/q"));
    assert!(plain.is_ok(), "a number is chosen that is no explicit id");
    assert_eq!(app.written().last().unwrap(), "SUBSCRIBE\nid:3\ndestination:/q\n\n\0");
}

#[test]
fn a_destination_is_needed() {
    let mut app = ClientEnd::connected(V1_2);
    let missing = Some(RequestError::from(UsageError::MissingDestination));
    assert_eq!(app.client.send(&SendRequest::new("")).err(), missing);
    assert_eq!(app.client.subscribe(&SubscribeRequest::new("")).err(), missing);
    assert_eq!(app.written(), NOTHING);
}

#[test]
fn a_header_is_refused_by_the_requests_that_own_it() {
    let all = "CONNECT STOMP SEND SUBSCRIBE UNSUBSCRIBE ACK NACK COMMIT ABORT";
    for (name, owners) in [
        ("receipt", all),
        ("content-length", all),
        ("destination", "SEND SUBSCRIBE"),
        ("transaction", "SEND ACK NACK COMMIT ABORT"),
        ("id", "SUBSCRIBE UNSUBSCRIBE ACK NACK"),
        ("ack", "SUBSCRIBE"),
        ("subscription", "ACK NACK"),
        ("message-id", "ACK NACK"),
        ("accept-version", "CONNECT STOMP"),
        ("host", "CONNECT STOMP"),
        ("login", "CONNECT STOMP"),
        ("passcode", "CONNECT STOMP"),
        ("heart-beat", "CONNECT STOMP"),
        ("receipt-id", ""),
        ("version", ""),
        ("Receipt", ""),
    ] {
        for version in Version::ALL {
            for command in all.split(' ') {
                let mut app = Requester::new(version);
                let mut refused = Err(UsageError::OwnedHeader(name.into()).into());
                if !owners.split(' ').any(|owner| owner == command) {
                    refused = Ok(format!("{name}:7"));
                }
                let found = app.request(command, name);
                assert_eq!(found, refused, "{name} of {command} on {version}");
                if found.is_err() {
                    let next = app.request(command, "x");
                    assert_eq!(next, Ok("x:7".to_owned()), "{name} of {command} has no effect");
                }
            }
        }
    }
}

/// An application with everything that the requests need.
struct Requester {
    app: ClientEnd,
    version: Version,
    subscription: SubscriptionHandle,
    token: AckToken,
    transaction: Option<Transaction>,
}

impl Requester {
    fn new(version: Version) -> Self {
        let mut app = ClientEnd::connected(version);
        let subscription = app.subscribe("0", AckMode::Client);
        let token = app.token(message("0", "m"));
        let transaction = app.client.begin().unwrap();
        app.written();
        Self { app, version, subscription, token, transaction: Some(transaction) }
    }

    /// Makes the request with an added header of the value 7; the last header that is written.
    fn request(&mut self, command: &str, name: &str) -> Result<String, RequestError> {
        let client = &mut self.app.client;
        let queued = match command {
            "CONNECT" | "STOMP" => {
                let command = match command {
                    "CONNECT" => ConnectCommand::Connect,
                    _ => ConnectCommand::Stomp,
                };
                let config = offering(&[self.version]).connect_command(command).header(name, "7");
                Client::new(config, self.app.now)
                    .map(|client| self.app.client = client)
                    .map_err(RequestError::from)
            }
            "SEND" => client.send(&SendRequest::new("/q").header(name, "7")),
            "SUBSCRIBE" => {
                client.subscribe(&SubscribeRequest::new("/q").header(name, "7")).map(drop)
            }
            "UNSUBSCRIBE" => {
                client.unsubscribe(UnsubscribeRequest::new(self.subscription).header(name, "7"))
            }
            "ACK" => client.ack(AckRequest::new(&self.token).header(name, "7")),
            "NACK" => client.nack(AckRequest::new(&self.token).header(name, "7")),
            "COMMIT" | "ABORT" => {
                let transaction = self.transaction.take().unwrap();
                let request = EndTransaction::new(transaction).header(name, "7");
                let ended = match command {
                    "COMMIT" => client.commit(request),
                    _ => client.abort(request),
                };
                ended.map_err(|refused| {
                    self.transaction = Some(refused.value);
                    refused.error
                })
            }
            other => panic!("{other}"),
        };
        let written = self.app.written();
        assert_eq!(written.len(), usize::from(queued.is_ok()), "{written:?}");
        let written = written.concat();
        queued.map(|()| {
            assert!(written.starts_with(&format!("{command}\n")), "{written}");
            written.trim_end_matches("\n\n\0").lines().last().unwrap().to_owned()
        })
    }
}

/// requirements H-013, H-014
#[test]
fn a_header_that_the_version_cannot_carry_is_refused() {
    for (version, name, value) in [
        (V1_0, "k", "a\nb"),
        (V1_0, "k", " a"),
        (V1_0, "a:b", "v"),
        (V1_1, "k", "a\rb"),
        (V1_2, "k", "\0"),
    ] {
        let mut app = ClientEnd::connected(version);
        let unrepresentable = |command| {
            let name = name.into();
            RequestError::from(EncodeError::Unrepresentable { name, command, version })
        };
        let receipt = app.client.next_receipt();
        let send = SendRequest::new("/q").receipt(receipt);
        let refused = app.client.send(&send.clone().header(name, value));
        assert_eq!(refused, Err(unrepresentable(Command::Send)));
        let subscribe = SubscribeRequest::new("/q").id("0").receipt(receipt);
        let refused = app.client.subscribe(&subscribe.clone().header(name, value));
        assert_eq!(refused, Err(unrepresentable(Command::Subscribe)));
        assert_eq!(app.written(), NOTHING);
        assert_eq!(app.client.unconfirmed().count(), 0, "the receipt is still free");
        assert!(app.client.subscribe(&subscribe).is_ok(), "and so is the id");
    }
}

#[test]
fn a_raw_frame_follows_the_version_of_the_session() {
    for (version, value) in [(V1_0, "a:\\"), (V1_1, "a\\c\\\\"), (V1_2, "a\\c\\\\")] {
        let mut app = ClientEnd::connected(version);
        for command in [
            Command::Send,
            Command::Subscribe,
            Command::Unsubscribe,
            Command::Ack,
            Command::Nack,
            Command::Begin,
            Command::Commit,
            Command::Abort,
        ] {
            let frame = Frame::builder(command).header("k", "a:\\").build();
            app.client.send_frame(&frame).unwrap();
            assert_eq!(app.written(), [format!("{command}\nk:{value}\n\n\0")]);
        }
        let send = Frame::builder(Command::Send).body("hi").build();
        app.client.send_frame(&send).unwrap();
        assert_eq!(app.written(), ["SEND\ncontent-length:2\n\nhi\0"]);
    }
}

/// requirements SU-020, T-015
#[test]
fn a_raw_frame_cannot_use_numbers_of_the_session() {
    let commands = |has_it: fn(Command) -> bool| {
        let all = [
            Command::Send,
            Command::Subscribe,
            Command::Unsubscribe,
            Command::Ack,
            Command::Nack,
            Command::Begin,
            Command::Commit,
            Command::Abort,
        ];
        all.into_iter().filter(move |command| has_it(*command))
    };
    let mut app = ClientEnd::connected(V1_2);
    for command in commands(|_| true) {
        let frame = |value| Frame::builder(command).header("transaction", value).build();
        let reserved = Err(RequestError::from(UsageError::ReservedNumber("transaction")));
        assert_eq!(app.client.send_frame(&frame("7")), reserved, "{command}");
        assert_eq!(app.client.send_frame(&frame("t7")), Ok(()), "{command}");
    }
    let is_of_a_subscription = |it| matches!(it, Command::Subscribe | Command::Unsubscribe);
    for command in commands(is_of_a_subscription) {
        let frame = |value| Frame::builder(command).header("id", value).build();
        let reserved = Err(RequestError::from(UsageError::ReservedNumber("id")));
        assert_eq!(app.client.send_frame(&frame("7")), reserved, "{command}");
        assert_eq!(app.client.send_frame(&frame("s7")), Ok(()), "{command}");
    }
    for command in [Command::Ack, Command::Nack] {
        let frame = Frame::builder(command).header("subscription", "7").header("id", "7");
        let sent = app.client.send_frame(&frame.build());
        assert_eq!(sent, Ok(()), "{command} says what the broker wrote");
    }
    app.written();
    app.subscribe("named", AckMode::Auto);
    let frame = Frame::builder(Command::Subscribe).header("id", "named").build();
    assert_eq!(app.client.send_frame(&frame), Err(UsageError::DuplicateSubscription.into()));
    assert_eq!(app.written(), NOTHING);
}

#[test]
fn a_raw_frame_of_a_wrong_command_or_body_is_refused() {
    let mut app = ClientEnd::connected(V1_2);
    for command in [
        Command::Connect,
        Command::Stomp,
        Command::Disconnect,
        Command::Connected,
        Command::Message,
        Command::Receipt,
        Command::Error,
    ] {
        let frame = Frame::builder(command).build();
        assert_eq!(app.client.send_frame(&frame), Err(UsageError::WrongCommand(command).into()));
    }
    let body = Frame::builder(Command::Ack).body("x").build();
    let unexpected = EncodeError::UnexpectedBody { command: Command::Ack };
    assert_eq!(app.client.send_frame(&body), Err(UsageError::Encode(unexpected).into()));
    let length = Frame::builder(Command::Send).header("content-length", "5").body("x").build();
    let mismatch = EncodeError::ContentLengthMismatch { body_len: 1 };
    assert_eq!(app.client.send_frame(&length), Err(UsageError::Encode(mismatch).into()));
    assert_eq!(app.written(), NOTHING);
}

#[test]
fn a_full_outbox_refuses_requests_except_those_that_end() {
    let mut app = ClientEnd::connected_with(limited(|limits| limits.max_outbox_len = 100), V1_2);
    let subscription = app.subscribe("0", AckMode::Client);
    let token = app.token(message("0", "m"));
    let (first, second) = (app.client.begin().unwrap(), app.client.begin().unwrap());
    app.written();
    assert!(app.client.has_room());
    app.client.send(&SendRequest::new("/q").body("x".repeat(100))).unwrap();
    assert!(!app.client.has_room());
    let full = RequestError::Full(LimitExceeded { kind: LimitKind::OutboxBytes, max: 100 });
    assert_eq!(app.client.send(&SendRequest::new("/q")), Err(full.clone()));
    assert_eq!(app.client.subscribe(&SubscribeRequest::new("/q")), Err(full.clone()));
    assert_eq!(app.client.unsubscribe(subscription), Err(full.clone()));
    assert_eq!(app.client.ack(&token), Err(full.clone()));
    assert_eq!(app.client.nack(&token), Err(full.clone()));
    assert_eq!(app.client.begin().err(), Some(full.clone()));
    for command in [Command::Send, Command::Ack, Command::Begin] {
        assert_eq!(app.client.send_frame(&Frame::builder(command).build()), Err(full.clone()));
    }
    let commit = Frame::builder(Command::Commit).build();
    assert_eq!(app.client.send_frame(&commit), Ok(()));
    assert_eq!(app.client.commit(first), Ok(()));
    assert_eq!(app.client.abort(second), Ok(()));
    assert_eq!(app.client.disconnect(app.now), Ok(()));
    assert_eq!(app.written().len(), 5);
}

/// If the broker reads only while the client reads, each would wait for the other without end.
#[test]
fn frames_are_read_when_the_outbox_is_full() {
    let mut app = ClientEnd::connected_with(limited(|limits| limits.max_outbox_len = 100), V1_2);
    app.client.send(&SendRequest::new("/q").body("x".repeat(100))).unwrap();
    assert_eq!(app.hears(message("0", "m")), ["MESSAGE m"]);
}

#[test]
fn subscriptions_above_the_limit_are_refused() {
    let mut app = ClientEnd::connected_with(limited(|limits| limits.max_subscriptions = 2), V1_2);
    let first = app.subscribe("a", AckMode::Auto);
    app.subscribe("b", AckMode::Auto);
    let limit = RequestError::Full(LimitExceeded { kind: LimitKind::Subscriptions, max: 2 });
    assert_eq!(app.client.subscribe(&SubscribeRequest::new("/q")), Err(limit));
    app.client.unsubscribe(first).unwrap();
    assert!(app.client.subscribe(&SubscribeRequest::new("/q")).is_ok());
}

#[test]
fn a_request_can_go_to_many_sessions() {
    let request = SendRequest::new("/q").header("k", "a\nb").body("hi");
    let written = |version: Version| {
        let mut app = ClientEnd::connected(version);
        app.client.send(&request).map(|()| app.written().concat())
    };
    assert!(written(V1_0).is_err());
    assert_eq!(written(V1_1), written(V1_2));
}

#[test]
fn each_frame_is_one_message_and_text_if_utf_8() {
    let mut app = ClientEnd::connected(V1_2);
    app.client.send(&SendRequest::new("/q").body("hi")).unwrap();
    app.client.send(&SendRequest::new("/q").body(&b"\xff"[..])).unwrap();
    let mut is_text = || app.client.outbox().next_frame().map(|frame| frame.is_text);
    assert_eq!([is_text(), is_text(), is_text()], [Some(true), Some(false), None]);
}

#[test]
fn a_header_that_is_set_replaces_all_relayed_and_added_ones_of_its_name() {
    let frame = Frame::builder(Command::Send).header("destination", "/q").header("a", "old");
    let frame = frame.header("b", "old").header("a", "older").build();
    let mut app = ClientEnd::connected(V1_2);
    let send = SendRequest::relay(&frame).header("b", "added").header("a", "added");
    app.client.send(&send.set_header("a", "1").set_header("a", "2")).unwrap();
    app.client.subscribe(&SubscribeRequest::relay(&frame).set_header("a", "1")).unwrap();
    assert_eq!(
        app.written(),
        [
            "SEND\ndestination:/q\nb:old\na:2\nb:added\n\n\0",
            "SUBSCRIBE\nid:1\ndestination:/q\nb:old\na:1\n\n\0"
        ]
    );
}
