//! The requester and the responder of the sans-IO client's guide, on real brokers.

use stomp_proto::client::Event;

use crate::core_session::{PREFIXED, RABBITMQ, STOCK, Session, unique};

include!("../../../examples/guide/parts/requests.rs");

/// Answers the next request of a queue on a new connection, as a service that has restarted.
pub(crate) fn answer_one(broker: &str, queue: &str) {
    let mut service = Session::connect(broker);
    service.0.session().subscribe(&SubscribeRequest::queue(queue)).unwrap();
    let request = service.message();
    let receipt = answer(service.0.session(), &request).unwrap().unwrap();
    assert_eq!(service.event(), Event::Receipt(receipt));
    service.0.session().ack(&request.token().unwrap()).unwrap();
    service.disconnect();
}

#[test]
#[ignore = "needs STOMP_ARTEMIS and STOMP_ARTEMIS_MULTICAST"]
fn requester_with_a_jms_name_gets_its_reply_if_it_subscribes_to_its_route() {
    for broker in [STOCK, PREFIXED] {
        let (service, replies) = (unique("/queue/"), unique("queue://"));
        let (name, routing_type) = BrokerKind::Artemis.route(&replies);
        let mut requester = Session::connect(broker);
        let subscribe =
            SubscribeRequest::queue(name).header("subscription-type", routing_type.unwrap());
        requester.0.session().subscribe(&subscribe).unwrap();
        requester.send(SendRequest::new(&service).header("reply-to", &replies).body("tea"));
        answer_one(broker, &service);
        assert_eq!(requester.take().body(), "TEA");
        requester.disconnect();
    }
}

#[test]
#[ignore = "needs STOMP_ACTIVEMQ, STOMP_ARTEMIS, STOMP_ARTEMIS_MULTICAST, STOMP_GATEWAY and STOMP_RABBITMQ"]
fn requester_gets_its_reply_before_and_after_a_reconnect() {
    for (broker, kind) in [
        (RABBITMQ, BrokerKind::RabbitMq),
        ("STOMP_ACTIVEMQ", BrokerKind::ActiveMq),
        (STOCK, BrokerKind::Artemis),
        (PREFIXED, BrokerKind::Artemis),
        ("STOMP_GATEWAY", BrokerKind::StompBroker),
    ] {
        let replies = unique("/temp-queue/");
        let mut requester = Session::connect(broker);
        open_replies(requester.0.session(), kind, &replies).unwrap();
        for id in ["first", "second"] {
            let service = unique("/queue/");
            ask(requester.0.session(), &service, &replies, id).unwrap();
            // The driver writes only while it waits for an event.
            let reply = std::thread::scope(|scope| {
                scope.spawn(|| answer_one(broker, &service));
                requester.message()
            });
            assert_eq!(reply.body(), "TEA", "{broker}");
            assert_eq!(reply.header("correlation-id").as_deref(), Some(id), "{broker}");

            requester.reconnect(broker);
            let Event::Connected(connected) = requester.event() else { panic!("{broker}") };
            assert_eq!(BrokerKind::of(connected.as_frame()), kind);
        }
        requester.disconnect();
    }
}
