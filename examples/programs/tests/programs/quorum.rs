//! The guide's consumers leave a real quorum queue while orders keep arriving. No order that they have
//! handled may be back in the queue. `tests/interop/run` provides the server.

use std::net::TcpStream;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::{SinkExt, StreamExt};
use stomp_programs::library::{Ack, Command, Connection, Options, Reply};
use stomp_test::peer::LIMIT;
use stomp_test::process::Program;
use stomp_tokio::Client;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{sleep, timeout};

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

    include!("../../src/guide/worker.rs");

    /// Runs the worker until it has disconnected. Only the names of its queues are replaced.
    /// Returns the most orders that it held at one time.
    pub(crate) fn run(mut socket: TcpStream, orders: &str, answers: &str) -> usize {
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
            socket.write_all(output.as_bytes()).unwrap();
            len = socket.read(&mut buffer).expect("the worker waits for ever");
            assert_ne!(len, 0, "the broker closed the connection");
        }
    }
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn guide_worker_repeats_no_order() {
    check_worker(&broker_address()).await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn guide_worker_repeats_no_order_through_the_gateway() {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_gateway"));
    let gateway = Program::run(command.arg("127.0.0.1:0").arg(broker_address()));
    check_worker(&gateway.line().replace("listening on ", "")).await;
}

async fn check_worker(address: &str) {
    let client = Client::connect(url().as_str()).await.unwrap();
    for round in 0..ROUNDS {
        let orders = declare(&client, "orders").await;
        let answers = declare(&client, "answers").await;
        let producer = Producer::start(&client, &orders).await;
        let queues = (orders.clone(), answers.clone());
        let socket = socket(address);
        spawn_blocking(move || worker::run(socket, &queues.0, &queues.1)).await.unwrap();
        let sent = producer.stop().await;
        let answered = count(&client, &answers).await;
        assert!(answered > 0, "round {round}");
        assert_eq!(answered + count(&client, &orders).await, sent, "round {round}");
    }
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn library_order_of_closing_repeats_no_message() {
    let client = Client::connect(url().as_str()).await.unwrap();
    for round in 0..ROUNDS {
        let orders = declare(&client, "library").await;
        let producer = Producer::start(&client, &orders).await;
        timeout(LIMIT, consume_backlog(&orders)).await.unwrap();
        let sent = producer.stop().await;
        assert_eq!(BACKLOG + count(&client, &orders).await, sent, "round {round}");
    }
}

/// Acknowledges `BACKLOG` messages with the example library, and closes as its docs advise.
async fn consume_backlog(queue: &str) {
    let socket = socket(&broker_address());
    socket.set_nonblocking(true).unwrap();
    let socket = tokio::net::TcpStream::from_std(socket).unwrap();
    let options =
        Options { host: "/", login: Some(("guest", "guest")), heart_beat: Duration::ZERO };
    let mut connection = Connection::open(socket, options).await.unwrap();
    let subscribe =
        Command::Subscribe { id: "0".into(), destination: queue.into(), ack: Ack::Individual };
    connection.send(subscribe.into()).await.unwrap();
    let mut acknowledged = 0;
    let mut confirmed = 0;
    while confirmed < BACKLOG {
        match connection.next().await.unwrap().unwrap() {
            Reply::Message(message) if acknowledged < BACKLOG => {
                let ack = Command::Ack { message: message.ack_id.unwrap(), transaction: None };
                connection.feed(ack.with_receipt("ack")).await.unwrap();
                acknowledged += 1;
            }
            Reply::Message(_) => {}
            Reply::Receipt(_) => confirmed += 1,
        }
    }
    connection.feed(Command::Unsubscribe { id: "0".into() }.into()).await.unwrap();
    connection.close().await.unwrap();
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

/// Creates a quorum queue, and returns a destination that does not declare it again.
async fn declare(client: &Client, name: &str) -> String {
    let name =
        format!("{name}-{}", SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos());
    let subscribe = client.subscribe(format!("/queue/{name}")).header("x-queue-type", "quorum");
    subscribe.await.unwrap().unsubscribe().await.unwrap();
    format!("/amq/queue/{name}")
}

/// Consumes a queue. A marker shows where it ends, and a pause lets late requeues arrive.
async fn count(client: &Client, queue: &str) -> usize {
    client.send(queue).body("end").await.unwrap();
    let mut messages = client.subscribe(queue).await.unwrap();
    let mut count = 0;
    while timeout(LIMIT, messages.next()).await.unwrap().unwrap().body() != "end" {
        count += 1;
    }
    while let Ok(Some(_)) = timeout(Duration::from_millis(500), messages.next()).await {
        count += 1;
    }
    count
}

fn url() -> String {
    std::env::var("STOMP_RABBITMQ").expect("STOMP_RABBITMQ")
}

fn broker_address() -> String {
    url().split_once('@').unwrap().1.split('/').next().unwrap().to_owned()
}

fn socket(address: &str) -> TcpStream {
    let socket = TcpStream::connect(address).unwrap();
    socket.set_nodelay(true).unwrap();
    socket.set_read_timeout(Some(LIMIT)).unwrap();
    socket
}
