//! The frames of the guide's requester and responder. stomp-tokio's contract suite runs them on real brokers.

use std::time::Instant;

use stomp_proto::ClientConfig;
use stomp_proto::client::Event;

include!("../../../examples/guide/parts/requests.rs");

fn connected(broker: BrokerKind) -> Client {
    let mut client = Client::new(ClientConfig::new("/").broker(broker), Instant::now()).unwrap();
    commands(&mut client);
    client.receive(b"CONNECTED\nversion:1.2\n\n\0");
    client.poll_event(Instant::now());
    client
}

/// Takes the frames from the outbox, and returns their first lines.
fn commands(client: &mut Client) -> Vec<String> {
    let frames = core::iter::from_fn(|| client.outbox().next_frame());
    frames.map(|frame| str::from_utf8(&frame.bytes).unwrap().lines().take(1).collect()).collect()
}

#[test]
fn requester_subscribes_only_where_reply_to_does_not_open_the_queue() {
    for (broker, expected) in [
        (BrokerKind::RabbitMq, &["SEND"][..]),
        (BrokerKind::StompBroker, &["SEND"]),
        (BrokerKind::ActiveMq, &["SUBSCRIBE", "SEND"]),
        (BrokerKind::Artemis, &["SUBSCRIBE", "SEND"]),
    ] {
        let mut client = connected(broker);
        open_replies(&mut client, broker, "/temp-queue/a").unwrap();
        ask(&mut client, "/queue/upper", "/temp-queue/a", "1").unwrap();
        assert_eq!(commands(&mut client), expected, "{broker:?}");
    }
}

#[test]
fn responder_waits_for_a_receipt_only_if_it_has_replied() {
    for (header, has_reply) in [("reply-to:/queue/b\n", true), ("", false)] {
        let mut client = connected(BrokerKind::RabbitMq);
        let head = "MESSAGE\nsubscription:1\nmessage-id:m\ndestination:/queue/a";
        client.receive(format!("{head}\n{header}\ntea\0").as_bytes());
        let Some(Event::Message(request)) = client.poll_event(Instant::now()) else { panic!() };
        assert_eq!(answer(&mut client, &request).unwrap().is_some(), has_reply);
        assert_eq!(commands(&mut client).len(), usize::from(has_reply));
    }
}
