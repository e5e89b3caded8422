//! The guide's consumers leave a real quorum queue while orders keep arriving. No order that they have
//! handled may be back in the queue. `tests/interop/run` provides the server.

use std::time::Duration;

use stomp_tokio::Client;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep;

use crate::broker::{Broker, Kind};
use crate::launch;

/// Without UNSUBSCRIBE, RabbitMQ drops ACKs only in some runs.
const ROUNDS: usize = 8;
/// The orders that wait for the consumer.
const BACKLOG: usize = 500;
/// Further orders arrive in bursts, because RabbitMQ drops only the later ACKs of a burst.
const BURST: usize = 100;

#[expect(unused_imports, reason = "only the guide's `main` uses `Io`")]
pub(crate) mod worker {
    use std::io::{Read, Write};
    use std::net::TcpStream;

    include!("../../../guide/parts/worker.rs");

    /// Runs the worker until it has disconnected. Its queues and its prefetch on RabbitMQ are
    /// replaced. Returns the most orders that it held at one time.
    pub(crate) fn run(
        mut socket: TcpStream,
        orders: &str,
        answers: &str,
        prefetch: usize,
    ) -> usize {
        let config = ClientConfig::new("/").login("guest").passcode("guest");
        let mut client = Client::new(config, Duration::ZERO).unwrap();
        let mut worker = Worker::default();
        let mut buffer = vec![0; 64 << 10];
        let mut len = 0;
        let mut most_held = 0;
        loop {
            let input = std::str::from_utf8(&buffer[..len]).unwrap();
            let output = turn(&mut client, &mut worker, Duration::ZERO, input).unwrap();
            if let Some(reason) = worker.end {
                assert_eq!(reason, CloseReason::Disconnected);
                return most_held;
            }
            most_held = most_held.max(worker.answered.len());
            let output = output.replace("/queue/orders", orders).replace("/queue/answers", answers);
            let output =
                output.replace("prefetch-count:10\n", &format!("prefetch-count:{prefetch}\n"));
            socket.write_all(output.as_bytes()).unwrap();
            len = socket.read(&mut buffer).expect("the worker waits for ever");
            assert_ne!(len, 0, "the broker closed the connection");
        }
    }
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn guide_worker_repeats_no_order() {
    let broker = Broker::connect(Kind::Quorum).await;
    check_worker(&broker, &broker.host_and_port()).await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn guide_worker_repeats_no_order_through_the_gateway() {
    let broker = Broker::connect(Kind::Quorum).await;
    let (_gateway, address) = launch::gateway(&broker.host_and_port());
    check_worker(&broker, &address).await;
}

async fn check_worker(broker: &Broker, address: &str) {
    for round in 0..ROUNDS {
        let orders = broker.queue().await;
        let answers = broker.queue().await;
        let producer = Producer::start(&broker.client, &orders).await;
        let queues = (orders.clone(), answers.clone());
        let socket = launch::connect(address);
        // With its own small prefetch, the worker's bursts of ACKs are too short to be dropped.
        spawn_blocking(move || worker::run(socket, &queues.0, &queues.1, BACKLOG)).await.unwrap();
        let sent = producer.stop().await;
        let answered = broker.drain(&answers).await.len();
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
            // The worker leaves only when it is idle, so the gaps grow until one is long enough.
            let mut gap = Duration::ZERO;
            while stopped.try_recv().is_err() {
                gap += Duration::from_millis(10);
                sleep(gap).await;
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
