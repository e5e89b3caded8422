//! The guide's service leaves a real quorum queue while orders keep arriving. No order that it has
//! handled may be back in the queue. `tests/interop/run` provides the server.

use std::time::Duration;

use stomp_tokio::Client;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep;

use crate::broker::{Broker, Kind};
use crate::{launch, service};

/// Without UNSUBSCRIBE, RabbitMQ drops ACKs only in some runs.
const ROUNDS: usize = 8;
/// The orders that wait for the service.
const BACKLOG: usize = 500;
/// Further orders arrive in bursts, because RabbitMQ drops only the later ACKs of a burst.
const BURST: usize = 100;

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn service_repeats_no_order() {
    let broker = Broker::connect(Kind::Quorum).await;
    check_service(&broker, &broker.host_and_port()).await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn service_repeats_no_order_through_the_gateway() {
    let broker = Broker::connect(Kind::Quorum).await;
    let (_gateway, address) = launch::gateway(&broker.host_and_port());
    check_service(&broker, &address).await;
}

async fn check_service(broker: &Broker, address: &str) {
    for round in 0..ROUNDS {
        let orders = broker.queue().await;
        let results = broker.queue().await;
        let producer = Producer::start(&broker.client, &orders).await;
        let queues = (orders.clone(), results.clone());
        let socket = launch::connect(address);
        // With its own prefetch, the service's bursts of ACKs are too short to be dropped.
        spawn_blocking(move || service::run(socket, &queues.0, &queues.1, BACKLOG, BURST))
            .await
            .unwrap();
        let sent = producer.stop().await;
        let answered = broker.drain(&results).await.len();
        assert!(answered > 0, "round {round}");
        let kept = broker.drain_until(&orders, |kept| answered + kept.len() >= sent).await;
        assert_eq!(answered + kept.len(), sent, "round {round}");
    }
}

/// Sends the backlog, and then further orders until it is stopped.
struct Producer {
    stop: oneshot::Sender<()>,
    task: JoinHandle<usize>,
}

impl Producer {
    async fn start(client: &Client, queue: &str) -> Self {
        send_orders(client, queue, BACKLOG).await;
        let (stop, mut stopped) = oneshot::channel();
        let client = client.clone();
        let queue = queue.to_owned();
        let task = tokio::spawn(async move {
            let mut sent = BACKLOG;
            while stopped.try_recv().is_err() {
                sleep(Duration::from_millis(50)).await;
                send_orders(&client, &queue, BURST).await;
                sent += BURST;
            }
            sent
        });
        Self { stop, task }
    }

    /// Returns the number of orders that were sent.
    async fn stop(self) -> usize {
        self.stop.send(()).unwrap();
        self.task.await.unwrap()
    }
}

async fn send_orders(client: &Client, queue: &str, count: usize) {
    let mut receipts = Vec::new();
    for _ in 0..count {
        receipts.push(client.send(queue).body("tea?").start().await);
    }
    for receipt in receipts {
        receipt.await.unwrap();
    }
}
