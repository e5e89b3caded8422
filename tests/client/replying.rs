//! The SEND that `reply` makes for a received message.

use crate::forwarding::{received, sent_frame};
use crate::prelude::*;

fn refusal(request: &SendRequest<'_>) -> RequestError {
    let mut app = ClientEnd::connected_with(config().broker(BrokerKind::Artemis), V1_2);
    let error = app.client.send(request).unwrap_err();
    assert_eq!(app.written(), NOTHING);
    error
}

fn unrepresentable(name: &'static str) -> RequestError {
    let command = Command::Send;
    UsageError::Encode(EncodeError::Unrepresentable { name: name.into(), command, version: V1_2 })
        .into()
}

#[test]
fn reply_has_only_the_first_reply_to_and_correlation_id_of_its_request() {
    let headers = "a:1\nreply-to:b\\cc\ncorrelation-id:7\\n\nreply-to:d\ncorrelation-id:8\n";
    let request = received(&format!("{headers}content-length:3\n"), "job");
    let reply = SendRequest::reply(&request).unwrap();
    let head = "SEND\ndestination:b\\cc\ncorrelation-id:7\\n\n";
    assert_eq!(sent_frame(BrokerKind::Generic, &reply), format!("{head}\n\0"));
    let reply = reply.body("done");
    assert_eq!(
        sent_frame(BrokerKind::Generic, &reply),
        format!("{head}content-length:4\n\ndone\0")
    );
}

#[test]
fn message_without_reply_to_has_no_reply() {
    assert!(SendRequest::reply(&received("correlation-id:7\nreply-tomato:\\t\n", "")).is_none());
}

#[test]
fn only_artemis_gets_a_translated_name() {
    for (reply_to, name, routing_type) in [
        ("queue\\c//b", "b", Some("ANYCAST")),
        ("temp-queue\\c//b", "b", Some("ANYCAST")),
        ("topic\\c//b", "b", Some("MULTICAST")),
        ("temp-topic\\c//b", "b", Some("MULTICAST")),
        ("/queue/b", "/queue/b", Some("ANYCAST")),
        ("/temp-queue/b", "/temp-queue/b", None),
        ("http\\c//b", "http\\c//b", None),
        ("b", "b", None),
    ] {
        let request = received(&format!("reply-to:{reply_to}\n"), "");
        let reply = SendRequest::reply(&request).unwrap();
        let line = routing_type.map_or(String::new(), |kind| format!("destination-type:{kind}\n"));
        let expected = format!("SEND\ndestination:{name}\n{line}persistent:true\n\n\0");
        assert_eq!(sent_frame(BrokerKind::Artemis, &reply), expected);
        for broker in [BrokerKind::RabbitMq, BrokerKind::ActiveMq, BrokerKind::StompBroker] {
            let expected = format!("SEND\ndestination:{reply_to}\npersistent:true\n\n\0");
            assert_eq!(sent_frame(broker, &reply), expected);
        }
    }
}

/// Programs use such names on both sides, and would lose every message if only one side changed.
#[test]
fn any_other_name_with_a_scheme_is_sent_as_given() {
    let message = received("reply-to:queue://c\n", "");
    let redirected = SendRequest::reply(&message).unwrap().destination("queue://b");
    let copy = SendRequest::forward("queue://b", &message).remove_header("reply-to");
    for request in [SendRequest::new("queue://b"), copy, redirected] {
        let expected = "SEND\ndestination:queue\\c//b\npersistent:true\n\n\0";
        assert_eq!(sent_frame(BrokerKind::Artemis, &request), expected);
    }
    let mut app = ClientEnd::connected_with(config().broker(BrokerKind::Artemis), V1_2);
    app.subscribe_to("queue://b", AckMode::Auto);
    assert_eq!(app.written(), ["SUBSCRIBE\nid:1\ndestination:queue\\c//b\n\n\0"]);
}

#[test]
fn callers_headers_replace_those_of_a_reply() {
    let request = received("reply-to:queue://b\ncorrelation-id:7\n", "");
    let reply = SendRequest::reply(&request).unwrap().remove_header("persistent");
    let set = reply.clone().header("destination-type", "MULTICAST").header("correlation-id", "8");
    let expected = "destination-type:MULTICAST\ncorrelation-id:8\npriority:9\n";
    assert_eq!(
        sent_frame(BrokerKind::Artemis, &set.header("priority", "10")),
        format!("SEND\ndestination:b\n{expected}\n\0")
    );
    let reply = reply.remove_header("destination-type");
    for removed in
        [reply.clone().remove_header("correlation-id"), reply.retain_headers(|_, _| false)]
    {
        assert_eq!(sent_frame(BrokerKind::Artemis, &removed), "SEND\ndestination:b\n\n\0");
    }
}

#[test]
fn reply_that_could_not_reach_its_request_is_refused() {
    for (headers, expected) in [
        ("reply-to:\n", UsageError::MissingDestination.into()),
        ("reply-to:queue://\n", UsageError::MissingDestination.into()),
        ("reply-to:\\t\n", unrepresentable("reply-to")),
        ("reply-to:b\ncorrelation-id:\\t\n", unrepresentable("correlation-id")),
    ] {
        let request = received(headers, "");
        assert_eq!(refusal(&SendRequest::reply(&request).unwrap()), expected, "{headers:?}");
    }
}

#[test]
fn caller_can_replace_a_malformed_header() {
    let request = received("reply-to:\\t\ncorrelation-id:\\t\n", "");
    let reply =
        SendRequest::reply(&request).unwrap().destination("b").header("correlation-id", "7");
    let expected = "SEND\ndestination:b\ncorrelation-id:7\n\n\0";
    assert_eq!(sent_frame(BrokerKind::Generic, &reply), expected);
}
