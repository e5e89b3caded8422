//! The sans-IO client's `forward` and `relay` on real brokers, and from one broker to another.

use core::assert_matches;

use stomp_proto::client::{Event, Message, SendRequest, SubscribeRequest};
use stomp_proto::{CloseReason, Version};

use crate::core_session::{PREFIXED, RABBITMQ, STOCK, Session, unique};

const BODIES: [&str; 10] = ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"];
/// The body of the message that marks the end of a queue.
const MARKER: &str = "marker";

/// Where the original messages come from.
#[derive(Clone, Copy, PartialEq)]
enum Source {
    Queue,
    /// A queue whose messages are not persistent.
    Transient,
    Topic,
}

/// Sends [`BODIES`] through a broker, and returns them as received messages.
fn originals(broker: &str, source: Source) -> [Message; 10] {
    let name = unique(if source == Source::Topic { "/topic/" } else { "/queue/" });
    let subscriber = (source == Source::Topic).then(|| Session::with_topic(broker, &name));
    let mut sender = Session::connect(broker);
    for body in BODIES {
        let mut request = SendRequest::new(&name).body(body);
        if source == Source::Transient {
            request = request.remove_header("persistent");
        }
        sender.send(request);
    }
    sender.disconnect();
    let mut reader = subscriber.unwrap_or_else(|| {
        let mut reader = Session::connect(broker);
        reader.0.session().subscribe(&SubscribeRequest::queue(&name)).unwrap();
        reader
    });
    let messages = BODIES.map(|_| reader.take());
    reader.disconnect();
    messages
}

/// Forwards messages to a queue that nobody has read, and disconnects, which deletes an exclusive queue.
fn forward_all(mut writer: Session, queue: &str, messages: &[Message]) {
    for message in messages {
        writer.send(SendRequest::forward(queue, message));
    }
    writer.disconnect();
}

/// Checks that a queue holds exactly [`BODIES`]. The ANYCAST headers are for a name without `/queue/`.
#[track_caller]
fn assert_holds_all(broker: &str, queue: &str) {
    let mut reader = Session::connect(broker);
    reader.send(SendRequest::new(queue).header("destination-type", "ANYCAST").body(MARKER));
    let request = SubscribeRequest::queue(queue).header("subscription-type", "ANYCAST");
    reader.0.session().subscribe(&request).unwrap();
    let bodies = core::iter::repeat_with(|| reader.take().body().clone());
    let stored = Vec::from_iter(bodies.take_while(|body| body != MARKER));
    reader.disconnect();
    assert_eq!(stored, BODIES, "{queue} on {broker}");
}

/// Checks that each of two new subscribers gets every message. A queue would divide them.
#[track_caller]
fn assert_is_topic(broker: &str, topic: &str) {
    let mut readers = [(); 2].map(|()| Session::with_topic(broker, topic));
    let mut sender = Session::connect(broker);
    for body in BODIES {
        sender.send(SendRequest::new(topic).body(body));
    }
    for reader in &mut readers {
        for body in BODIES {
            assert_eq!(reader.take().body(), body, "{topic} on {broker}");
        }
    }
    sender.disconnect();
    readers.into_iter().for_each(Session::disconnect);
}

#[track_caller]
fn assert_copies_are_stored(from: &str, source: Source, to: &str) {
    let queue = unique("/queue/");
    let messages = originals(from, source);
    forward_all(Session::connect(to), &queue, &messages);
    assert_holds_all(to, &queue);
}

/// RabbitMQ is the control, because it has no routing types.
#[test]
#[ignore = "needs STOMP_ARTEMIS, STOMP_ARTEMIS_MULTICAST and STOMP_RABBITMQ"]
fn copy_of_a_queues_message_leaves_a_topic_a_topic() {
    for broker in [STOCK, PREFIXED, RABBITMQ] {
        let [order, ..] = originals(broker, Source::Queue);
        let [forwarded_to, relayed_to] = [(); 2].map(|()| unique("/topic/"));
        let mut writer = Session::connect(broker);
        writer.send(SendRequest::forward(&forwarded_to, &order));
        writer.send(SendRequest::relay(order.as_frame()).destination(&relayed_to));
        writer.disconnect();
        assert_is_topic(broker, &forwarded_to);
        assert_is_topic(broker, &relayed_to);
    }
}

#[test]
#[ignore = "needs STOMP_ARTEMIS and STOMP_ARTEMIS_MULTICAST"]
fn copies_from_a_topic_reach_a_new_artemis_queue() {
    assert_copies_are_stored(STOCK, Source::Topic, STOCK);
    assert_copies_are_stored(PREFIXED, Source::Topic, PREFIXED);
}

#[test]
#[ignore = "needs STOMP_ARTEMIS_MULTICAST and STOMP_RABBITMQ"]
fn copies_from_another_broker_reach_a_new_artemis_queue() {
    assert_copies_are_stored(RABBITMQ, Source::Queue, STOCK);
}

/// In the last two cases the client adds no type, so the copy needs that of the original.
#[test]
#[ignore = "needs STOMP_ARTEMIS_MULTICAST"]
fn copies_from_an_artemis_queue_reach_a_new_one_in_any_version_and_under_any_name() {
    let messages = originals(STOCK, Source::Queue);
    for (prefix, version) in
        [("/queue/", Version::V1_2), ("/queue/", Version::V1_0), ("shop/", Version::V1_2)]
    {
        let queue = unique(prefix);
        forward_all(Session::with_version(STOCK, version), &queue, &messages);
        assert_holds_all(STOCK, &queue);
    }
}

#[test]
#[ignore = "needs STOMP_ARTEMIS_MULTICAST and STOMP_RABBITMQ"]
fn transient_and_persistent_messages_from_artemis_are_stored_on_rabbitmq() {
    assert_copies_are_stored(STOCK, Source::Transient, RABBITMQ);
    assert_copies_are_stored(STOCK, Source::Queue, RABBITMQ);
}

/// The guide's advice for the names that JMS uses.
#[test]
#[ignore = "needs STOMP_ARTEMIS_MULTICAST"]
fn name_without_a_prefix_works_with_its_type_set_or_removed_by_hand() {
    let [queue, topic] = [(); 2].map(|()| unique(""));
    let [order, ..] = originals(STOCK, Source::Queue);
    let mut writer = Session::connect(STOCK);
    for body in BODIES {
        writer.send(SendRequest::new(&queue).header("destination-type", "ANYCAST").body(body));
    }
    writer.send(SendRequest::forward(&topic, &order).remove_header("destination-type"));
    writer.disconnect();
    assert_holds_all(STOCK, &queue);
    assert_is_topic(STOCK, &topic);
}

/// RabbitMQ is the control. Its dead letters need their priority.
#[test]
#[ignore = "needs STOMP_ARTEMIS, STOMP_ARTEMIS_MULTICAST and STOMP_RABBITMQ"]
fn message_from_rabbitmq_arrives_with_any_priority() {
    let source = unique("/queue/");
    let mut rabbitmq = Session::connect(RABBITMQ);
    rabbitmq.send(SendRequest::new(&source).header("priority", "10").body("copy"));
    rabbitmq.0.session().subscribe(&SubscribeRequest::queue(&source)).unwrap();
    let original = rabbitmq.take();
    rabbitmq.disconnect();

    for (broker, expected) in [(STOCK, "9"), (PREFIXED, "9"), (RABBITMQ, "10")] {
        let queue = unique("/queue/");
        let mut session = Session::connect(broker);
        session.send(SendRequest::forward(&queue, &original));
        session.send(SendRequest::new(&queue).header("priority", "+10").body("new"));
        session.0.session().subscribe(&SubscribeRequest::queue(&queue)).unwrap();
        for body in ["copy", "new"] {
            let message = session.take();
            assert_eq!(message.body(), body, "{broker}");
            assert_eq!(message.header("priority").as_deref(), Some(expected), "{broker}");
        }
        session.disconnect();
    }
}

/// The guide's advice for a bridge to RabbitMQ.
#[test]
#[ignore = "needs STOMP_ACTIVEMQ, STOMP_ARTEMIS and STOMP_RABBITMQ"]
fn rabbitmq_accepts_a_request_from_a_jms_broker_only_without_its_reply_to() {
    for (broker, reply_to) in [("STOMP_ACTIVEMQ", "/temp-queue/a"), (PREFIXED, "queue://a")] {
        let queue = unique("/queue/");
        // ActiveMQ would show the requester itself its own name for the temporary queue.
        let mut requester = Session::connect(broker);
        requester.send(SendRequest::new(&queue).header("reply-to", reply_to));
        let mut source = Session::connect(broker);
        source.0.session().subscribe(&SubscribeRequest::queue(&queue)).unwrap();
        let request = source.take();
        source.disconnect();
        requester.disconnect();

        let mut bridge = Session::connect(RABBITMQ);
        let copy = SendRequest::forward(&queue, &request);
        bridge.send(copy.clone().remove_header("reply-to"));
        bridge.0.session().send(&copy).unwrap();
        assert_matches!(bridge.event(), Event::Closed(CloseReason::Error { .. }), "{broker}");
    }
}

#[test]
#[ignore = "needs STOMP_ACTIVEMQ, STOMP_ARTEMIS and STOMP_RABBITMQ"]
fn selector_filters_only_on_a_jms_broker() {
    for (broker, expected) in
        [(RABBITMQ, "south"), ("STOMP_ACTIVEMQ", "north"), (PREFIXED, "north")]
    {
        let queue = unique("/queue/");
        let mut session = Session::connect(broker);
        for region in ["south", "north"] {
            session.send(SendRequest::new(&queue).header("region", region).body(region));
        }
        let request = SubscribeRequest::queue(&queue).header("selector", "region = 'north'");
        session.0.session().subscribe(&request).unwrap();
        assert_eq!(session.take().body(), expected, "{broker}");
        session.disconnect();
    }
}
