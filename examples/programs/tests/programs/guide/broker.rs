//! Fills and counts the queues of a real broker.

use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use stomp_broker::Protocol;
use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_test::peer::LIMIT;
use stomp_tokio::{Address, Client};
use tokio::time::timeout;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// stomp-broker in this process.
    Memory,
    /// RabbitMQ with classic queues.
    RabbitMq,
    /// RabbitMQ with quorum queues.
    Quorum,
    ActiveMq,
    /// `stomp-broker --amqp` with quorum queues.
    Gateway,
}

pub(super) struct Broker {
    pub(super) kind: Kind,
    address: Address,
    client: Client,
}

impl Broker {
    pub(super) async fn connect(kind: Kind) -> Self {
        let variable = |name| std::env::var(name).expect(name);
        let url = match kind {
            Kind::Memory => start_in_memory().await,
            Kind::RabbitMq | Kind::Quorum => variable("STOMP_RABBITMQ"),
            Kind::ActiveMq => variable("STOMP_ACTIVEMQ"),
            Kind::Gateway => variable("STOMP_GATEWAY"),
        };
        let client = Client::connect(url.as_str()).await.unwrap();
        Self { kind, address: url.parse().unwrap(), client }
    }

    pub(super) fn socket(&self) -> TcpStream {
        let socket = TcpStream::connect((self.address.host(), self.address.port())).unwrap();
        socket.set_nodelay(true).unwrap();
        socket.set_read_timeout(Some(LIMIT)).unwrap();
        socket
    }

    /// Returns a destination for which the broker refuses a SEND.
    pub(super) fn forbidden(&self) -> &'static str {
        match self.kind {
            Kind::ActiveMq => "/remote-temp-queue/ID\\cgone-1\\c1\\c1",
            _ => "/exchange/missing/key",
        }
    }

    /// Returns the destination of a new, empty queue.
    pub(super) async fn queue(&self) -> String {
        static QUEUES: AtomicUsize = AtomicUsize::new(0);
        let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos();
        let queue = format!("/queue/guide-{time}-{}", QUEUES.fetch_add(1, Ordering::Relaxed));
        if !matches!(self.kind, Kind::Quorum | Kind::Gateway) {
            return queue;
        }
        let subscribe = self.client.subscribe(queue.as_str()).header("x-queue-type", "quorum");
        subscribe.await.unwrap().unsubscribe().await.unwrap();
        // This form does not declare the queue again.
        format!("/amq{queue}")
    }

    pub(super) async fn fill(&self, queue: &str, bodies: impl IntoIterator<Item = String>) {
        let mut receipts = Vec::new();
        for body in bodies {
            receipts.push(self.client.send(queue).body(body).start().await);
        }
        for receipt in receipts {
            receipt.await.unwrap();
        }
    }

    /// Consumes a queue. A marker shows where it ends, and a pause lets late requeues arrive.
    pub(super) async fn drain(&self, queue: &str) -> Vec<String> {
        self.client.send(queue).body("end").await.unwrap();
        let mut messages = self.client.subscribe(queue).await.unwrap();
        let mut bodies = Vec::new();
        let mut limit = LIMIT;
        while let Ok(message) = timeout(limit, messages.next()).await {
            let body = String::from_utf8(message.unwrap().body().to_vec()).unwrap();
            if body == "end" {
                limit = Duration::from_millis(500);
            } else {
                bodies.push(body);
            }
        }
        assert_ne!(limit, LIMIT, "the marker did not arrive");
        bodies
    }
}

/// Starts stomp-broker in this process, and returns its URL.
async fn start_in_memory() -> String {
    let address = "127.0.0.1:0".to_owned();
    let addresses = [stomp_broker::Address { protocol: Protocol::Tcp, address }];
    let backend = Memory::new(MemoryLimits::default());
    let broker = stomp_broker::Broker::bind(stomp_broker::Config::default(), backend, &addresses);
    let broker = broker.await.unwrap();
    let (_, address) = broker.addresses().next().unwrap();
    tokio::spawn(broker.run(std::future::pending()));
    format!("stomp://guest:guest@{address}/%2F")
}
