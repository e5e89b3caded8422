//! The limits on sessions in RabbitMQ, and on concurrent logins.

use core::assert_matches;
use core::time::Duration;

use stomp_broker::Config;
use stomp_broker::backend::{Amqp, AmqpLimits};
use stomp_proto::ClientConfig;
use stomp_proto::client::Event;
use tokio::time::sleep;

use crate::amqp::uri;
use crate::support::{Peer, TestBroker, login_error, start_with_backend, within};

async fn start_with(limits: AmqpLimits) -> TestBroker {
    let amqp = Amqp::new(&uri()).unwrap().allow_anonymous(true);
    start_with_backend(Config::default(), amqp.limits(limits)).await
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn session_beyond_the_limit_is_refused_until_one_ends() {
    let limits = AmqpLimits { max_sessions: 1, ..AmqpLimits::default() };
    let broker = start_with(limits).await;
    let first = broker.client().await;
    let (message, body, _) = login_error(&broker, ClientConfig::new("/")).await;
    assert_eq!(message, "too many sessions");
    assert_eq!(body, "there are 1 sessions, which is the limit (--max-sessions)\n");
    first.disconnect().await;
    let reconnect = async {
        while Peer::try_connect(broker.tcp, ClientConfig::new("/")).await.is_none() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    within(reconnect).await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn logins_beyond_the_limit_wait_for_their_turn() {
    let limits = AmqpLimits { max_pending_logins: 1, ..AmqpLimits::default() };
    let broker = start_with(limits).await;
    let mut peers = Vec::new();
    for _ in 0..10 {
        peers.push(Peer::open(broker.tcp, ClientConfig::new("/")).await.unwrap());
    }
    for peer in &mut peers {
        assert_matches!(peer.event().await, Event::Connected(_));
    }
}
