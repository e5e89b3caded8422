//! The sans-IO client's restored subscriptions on real brokers.

use core::assert_matches;

use stomp_proto::CloseReason;
use stomp_proto::client::{Event, SendRequest, SubscribeRequest};

use crate::core_session::{PREFIXED, RABBITMQ, Session, unique};
use crate::server::Server;

#[test]
#[ignore = "needs STOMP_ARTEMIS and STOMP_RABBITMQ"]
fn refused_subscription_ends_each_session_until_it_is_unsubscribed() {
    for (broker, server) in [(RABBITMQ, Server::RabbitMq), (PREFIXED, Server::Artemis)] {
        let queue = unique("/queue/");
        let mut reader = Session::connect(broker);
        reader.0.session().subscribe(&SubscribeRequest::queue(&queue)).unwrap();
        let forbidden = SubscribeRequest::queue(server.forbidden());
        let refused = reader.0.session().subscribe(&forbidden).unwrap();
        assert_matches!(reader.event(), Event::Closed(CloseReason::Error { .. }));

        reader.reconnect(broker);
        assert_matches!(reader.event(), Event::Connected(_));
        assert_matches!(reader.event(), Event::Closed(CloseReason::Error { .. }));

        let mut sender = Session::connect(broker);
        sender.send(SendRequest::new(&queue).body("job"));
        sender.disconnect();

        reader.reconnect(broker);
        reader.0.session().unsubscribe(refused).unwrap();
        assert_matches!(reader.event(), Event::Connected(_));
        assert_eq!(reader.take().body(), "job");
        // This receipt follows the restored SUBSCRIBEs, so none of them was refused.
        reader.send(SendRequest::new(&unique("/queue/")));
        reader.disconnect();
    }
}
