//! How many sessions a RabbitMQ gets, and how many of them log in at a time.

use core::time::Duration;

use stomp_broker::Config;
use stomp_broker::backend::{Amqp, AmqpLimits};
use stomp_proto::client::Event;
use stomp_proto::{Client, ClientConfig};
use tokio::time::{Instant, sleep};

use crate::support::{Peer, Running, start_on, within};

async fn start_with(limits: AmqpLimits) -> Running {
    let uri = std::env::var("STOMP_BROKER_AMQP").unwrap();
    start_on(Config::default(), Amqp::new(&uri).unwrap().limits(limits)).await
}

/// A client whose CONNECT is not answered yet.
async fn new_peer(broker: &Running) -> Peer {
    let client = Client::new(ClientConfig::new("/"), Instant::now()).unwrap();
    Peer::new(broker.tcp, client).await.unwrap()
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn session_beyond_the_limit_is_refused_until_one_ends() {
    let limits = AmqpLimits { max_sessions: 1, ..AmqpLimits::default() };
    let broker = start_with(limits).await;
    let first = broker.client().await;
    let (message, body, _) = new_peer(&broker).await.error().await;
    assert_eq!(message, "too many sessions");
    assert_eq!(body, "there are 1 sessions, which is the limit (--max-sessions)\n");
    first.disconnect().await;
    let free = async {
        while Peer::try_connect(broker.tcp, ClientConfig::new("/")).await.is_none() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    within(free).await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn logins_beyond_the_limit_wait_for_their_turn() {
    let limits = AmqpLimits { max_pending_logins: 1, ..AmqpLimits::default() };
    let broker = start_with(limits).await;
    let mut peers = Vec::new();
    for _ in 0..10 {
        peers.push(new_peer(&broker).await);
    }
    for peer in &mut peers {
        assert!(matches!(peer.event().await, Event::Connected(_)));
    }
}
