//! The SEND that `forward` makes of a received message, the one header that `relay` omits from it, and
//! the priority of each kind of SEND.

use crate::prelude::*;

const KNOWN_BROKERS: [BrokerKind; 4] =
    [BrokerKind::RabbitMq, BrokerKind::ActiveMq, BrokerKind::Artemis, BrokerKind::StompBroker];
const PERSISTENT: &str = "persistent:true\n";
const ANYCAST: &str = "destination-type:ANYCAST\n";
const MULTICAST: &str = "destination-type:MULTICAST\n";

/// Receives a MESSAGE with these additional header lines.
pub(crate) fn received(headers: &str, body: &str) -> Message {
    let head = "MESSAGE\nsubscription:0\nmessage-id:m\nack:m\ndestination:/queue/a";
    let mut app = ClientEnd::subscribed(V1_2, AckMode::ClientIndividual);
    app.message(format!("{head}\n{headers}\n{body}\0"))
}

pub(crate) fn sent_frame(broker: BrokerKind, request: &SendRequest<'_>) -> String {
    let mut app = ClientEnd::connected_with(config().broker(broker), V1_2);
    app.client.send(request).unwrap();
    app.written().concat()
}

/// Returns the header lines that follow `destination`.
fn sent_headers(broker: BrokerKind, request: &SendRequest<'_>) -> String {
    let frame = sent_frame(broker, request);
    let (head, _body) = frame.split_once("\n\n").unwrap();
    head.lines().skip(2).flat_map(|line| [line, "\n"]).collect()
}

#[test]
fn copy_keeps_the_body_and_the_order_and_repeats_of_headers() {
    let message = received("b:1\nbroken\nurl:a\\cb\nb:2\nExpires:3\n", "job");
    let copy = SendRequest::forward("/queue/b", &message);
    let expected =
        "SEND\ndestination:/queue/b\npersistent:true\nb:1\nurl:a\\cb\nb:2\nExpires:3\n\njob\0";
    assert_eq!(sent_frame(BrokerKind::Generic, &copy), expected);
}

#[test]
fn copy_gets_what_a_new_message_gets() {
    let originals = ["", PERSISTENT, "persistent:false\n", MULTICAST];
    for broker in KNOWN_BROKERS {
        for destination in ["/queue/b", "/queue/b::c", "/topic/b", "b"] {
            let expected = sent_headers(broker, &SendRequest::new(destination));
            for headers in originals {
                let message = received(headers, "");
                let copy = sent_headers(broker, &SendRequest::forward(destination, &message));
                assert_eq!(copy, expected, "{headers:?} to {destination} on {broker:?}");
            }
        }
    }
}

#[test]
fn copy_of_a_topics_message_is_anycast_for_an_artemis_queue() {
    let message = received(MULTICAST, "");
    let copy = SendRequest::forward("/queue/b", &message);
    assert_eq!(sent_headers(BrokerKind::Artemis, &copy), [PERSISTENT, ANYCAST].concat());
}

/// Artemis hides its name on STOMP 1.0, and would lose the copy at a restart.
#[test]
fn copy_is_persistent_on_an_unidentified_broker() {
    for headers in ["", PERSISTENT, "persistent:false\n"] {
        let message = received(headers, "");
        let copy = SendRequest::forward("b", &message);
        assert_eq!(sent_headers(BrokerKind::Generic, &copy), PERSISTENT);
    }
}

/// With `persistent:false`, RabbitMQ declares a queue that it deletes when the sender disconnects.
#[test]
fn copy_of_a_transient_message_is_persistent() {
    let message = received("persistent:false\n", "");
    for broker in KNOWN_BROKERS {
        assert_eq!(sent_headers(broker, &SendRequest::forward("b", &message)), PERSISTENT);
    }
}

#[test]
fn added_type_replaces_the_copied_one() {
    for headers in [ANYCAST, "destination-type:warehouse\n"] {
        let message = received(headers, "");
        let copy = SendRequest::forward("/queue/b", &message);
        assert_eq!(sent_headers(BrokerKind::Artemis, &copy), [PERSISTENT, ANYCAST].concat());
    }
}

#[test]
fn type_is_copied_only_where_a_new_queue_can_need_it() {
    for (header, destination, is_copied) in [
        (ANYCAST, "/queue/b", true),
        (ANYCAST, "b", true),
        (ANYCAST, "/queue//topic/b", true),
        (ANYCAST, "/topic/b", false),
        (ANYCAST, "topic://b", false),
        (MULTICAST, "/queue/b", false),
        (MULTICAST, "/topic/b", false),
        (MULTICAST, "b", false),
        ("destination-type:warehouse\n", "/queue/b", true),
    ] {
        let message = received(header, "");
        let copy = sent_headers(BrokerKind::Generic, &SendRequest::forward(destination, &message));
        let expected = [PERSISTENT, if is_copied { header } else { "" }].concat();
        assert_eq!(copy, expected, "{header:?} to {destination}");
    }
}

#[test]
fn last_destination_decides_whether_the_type_is_copied() {
    let message = received(ANYCAST, "");
    let to_topic = SendRequest::forward("/queue/b", &message).destination("/topic/b");
    assert_eq!(sent_headers(BrokerKind::Artemis, &to_topic), PERSISTENT);
    let to_queue = SendRequest::forward("/topic/b", &message).destination("b");
    assert_eq!(sent_headers(BrokerKind::Artemis, &to_queue), [PERSISTENT, ANYCAST].concat());
}

/// stomp-tokio's scenarios check each name of the list.
#[test]
fn headers_of_the_session_the_queue_and_the_delivery_are_omitted() {
    let omitted = "receipt:r\ntransaction:t\nexclusive:true\nx-message-ttl:1\nexpires:1\n\
                   _AMQ_DUPL_ID:1\npriority:high\nreply-to:/reply-queue/\n";
    let message = received(&format!("{omitted}timestamp:1\n"), "");
    let copy = SendRequest::forward("/queue/b", &message);
    assert_eq!(sent_headers(BrokerKind::Generic, &copy), [PERSISTENT, "timestamp:1\n"].concat());
    let kept = forwarded_headers(message.as_frame(), "/queue/b").map(frame::Header::name);
    assert_eq!(Vec::from_iter(kept), ["timestamp"]);
}

#[test]
fn headers_of_compression_are_copied_only_with_a_compressed_body() {
    let headers = "_AMQ_LARGE_COMPRESSED:true\n_AMQ_LARGE_SIZE:5\n";
    for (body, expected) in [("plain", ""), ("zip", headers)] {
        let message = received(headers, body);
        let copy = SendRequest::forward("/queue/b", &message);
        assert_eq!(sent_headers(BrokerKind::Generic, &copy), [PERSISTENT, expected].concat());
    }
}

#[test]
fn callers_header_wins_and_is_written_once() {
    let message = received(&format!("a:old\na:older\nexpires:1\n{PERSISTENT}{ANYCAST}"), "");
    let headers = [
        ("a", "new"),
        ("expires", "2"),
        ("persistent", "false"),
        ("destination-type", "MULTICAST"),
    ];
    let expected = format!("a:new\nexpires:2\npersistent:false\n{MULTICAST}");
    for destination in ["/queue/b", "/topic/b", "b"] {
        let mut added = SendRequest::forward(destination, &message);
        let mut replaced = added.clone();
        for (name, value) in headers {
            added = added.header(name, value);
            replaced = replaced.set_header(name, value);
        }
        assert_eq!(sent_headers(BrokerKind::Artemis, &added), expected);
        assert_eq!(sent_headers(BrokerKind::Artemis, &replaced), expected);
    }
}

#[test]
fn removed_header_is_neither_copied_nor_added() {
    let message = received(&format!("{PERSISTENT}{ANYCAST}"), "");
    for destination in ["/queue/b", "b"] {
        let copy = SendRequest::forward(destination, &message);
        let copy = copy.remove_header("persistent").remove_header("destination-type");
        assert_eq!(sent_headers(BrokerKind::Artemis, &copy), "");
    }
}

#[test]
fn retain_headers_neither_restores_an_omitted_header_nor_removes_an_addition() {
    let message = received(&format!("token:t\nexpires:1\na:1\n{PERSISTENT}{ANYCAST}"), "");
    let copy = SendRequest::forward("/queue/b", &message);
    let copy = copy.retain_headers(|name, _| name == "a" || name == "expires");
    assert_eq!(sent_headers(BrokerKind::Artemis, &copy), [PERSISTENT, ANYCAST, "a:1\n"].concat());
}

#[test]
fn copy_has_a_length_if_the_original_had_one() {
    for (headers, body) in [("", "job"), ("content-length:3\n", "job"), ("content-length:0\n", "")]
    {
        let message = received(headers, body);
        let copy = SendRequest::forward("/queue/b", &message);
        assert_eq!(sent_headers(BrokerKind::Generic, &copy), [PERSISTENT, headers].concat());
    }
}

#[test]
fn copy_without_a_destination_is_refused() {
    let message = received("", "");
    let result = ClientEnd::connected(V1_2).client.send(&SendRequest::forward("", &message));
    assert_eq!(result, Err(UsageError::MissingDestination.into()));
}

#[test]
fn relay_omits_anycast_only_from_a_message_that_it_redirects_to_a_topic() {
    for (command, kind, redirection, is_kept) in [
        (Command::Message, "ANYCAST", Some("/topic/b"), false),
        (Command::Message, "ANYCAST", Some("/queue/b"), true),
        (Command::Message, "ANYCAST", Some("b"), true),
        (Command::Message, "ANYCAST", None, true),
        (Command::Message, "MULTICAST", Some("/topic/b"), true),
        (Command::Send, "ANYCAST", Some("/topic/b"), true),
    ] {
        let frame = Frame::builder(command).header("destination", "/topic/a");
        let frame = frame.header("destination-type", kind).header("expires", "1").build();
        let request = SendRequest::relay(&frame).with(redirection, SendRequest::destination);
        let type_line = if is_kept { format!("destination-type:{kind}\n") } else { String::new() };
        assert_eq!(
            sent_headers(BrokerKind::Artemis, &request),
            format!("{type_line}expires:1\n"),
            "{command:?} with {kind} to {redirection:?}"
        );
    }
}

#[test]
fn relay_keeps_the_callers_anycast_for_a_topic() {
    let message = received(ANYCAST, "");
    let request = SendRequest::relay(message.as_frame()).destination("/topic/b");
    let request = request.header("destination-type", "ANYCAST");
    assert_eq!(sent_headers(BrokerKind::Artemis, &request), ANYCAST);
}

#[test]
fn priority_outside_0_to_9_becomes_the_nearest_valid_one_only_on_artemis() {
    let plain = received("", "");
    for (given, on_artemis) in [
        ("0", "0"),
        ("9", "9"),
        ("+9", "+9"),
        ("009", "009"),
        ("-0", "-0"),
        ("10", "9"),
        ("+10", "9"),
        ("010", "9"),
        (" 10", " 10"),
        ("255", "9"),
        ("99999999999999999999999", "9"),
        ("-1", "0"),
        ("-129", "0"),
        ("", ""),
        ("-", "-"),
        ("10.5", "10.5"),
        ("high", "high"),
    ] {
        let message = received(&format!("a:10\npriority:{given}\nb:10\n"), "");
        for broker in KNOWN_BROKERS {
            let written = if broker == BrokerKind::Artemis { on_artemis } else { given };
            let expected = format!("{PERSISTENT}a:10\npriority:{written}\nb:10\n");
            for request in [SendRequest::new("b"), SendRequest::forward("b", &plain)] {
                let request = request.header("a", "10").header("priority", given).header("b", "10");
                assert_eq!(sent_headers(broker, &request), expected, "{given:?} on {broker:?}");
            }

            // A copy has only a priority that is an unsigned integer.
            let is_copied = given.parse::<u64>().is_ok();
            let expected = if is_copied { expected } else { format!("{PERSISTENT}a:10\nb:10\n") };
            let copy = SendRequest::forward("b", &message);
            assert_eq!(sent_headers(broker, &copy), expected, "{given:?} on {broker:?}");
        }
    }
}

#[test]
fn gateway_keeps_any_priority() {
    let plain = Frame::builder(Command::Send).header("destination", "b").build();
    let urgent = plain.to_builder().header("priority", "10").build();
    for request in
        [SendRequest::relay(&urgent), SendRequest::relay(&plain).header("priority", "10")]
    {
        assert_eq!(sent_headers(BrokerKind::Artemis, &request), "priority:10\n");
    }
    let mut app = ClientEnd::connected_with(config().broker(BrokerKind::Artemis), V1_2);
    app.client.send_frame(&urgent).unwrap();
    assert_eq!(app.written(), ["SEND\ndestination:b\npriority:10\n\n\0"]);
}

#[test]
fn send_with_a_replaced_priority_keeps_its_transaction_and_receipt() {
    let mut app = ClientEnd::connected_with(config().broker(BrokerKind::Artemis), V1_2);
    let transaction = app.client.begin().unwrap();
    app.written();
    let receipt = app.client.next_receipt();
    let request = SendRequest::new("b").header("priority", "10").body("x");
    app.client.send(&request.transaction(&transaction).receipt(receipt)).unwrap();
    let headers = "transaction:1\npriority:9\nreceipt:1\ncontent-length:1\n";
    assert_eq!(app.written(), [format!("SEND\ndestination:b\n{PERSISTENT}{headers}\nx\0")]);
}
