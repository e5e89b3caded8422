//! Fills and counts the queues of a real broker.

use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use stomp_broker::Protocol;
use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::read_frame;
use stomp_tokio::{Address, Client};
use tokio::time::timeout;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A server with queues in memory. `connect` starts stomp-broker in this process.
    Memory,
    /// RabbitMQ with classic queues.
    RabbitMq,
    /// RabbitMQ with quorum queues.
    Quorum,
    ActiveMq,
    /// `stomp-broker --amqp` with quorum queues.
    Gateway,
}

pub(crate) struct Broker {
    pub(crate) kind: Kind,
    address: Address,
    pub(crate) client: Client,
}

impl Broker {
    pub(crate) async fn connect(kind: Kind) -> Self {
        let variable = |name| std::env::var(name).expect(name);
        let url = match kind {
            Kind::Memory => start_in_memory().await,
            Kind::RabbitMq | Kind::Quorum => variable("STOMP_RABBITMQ"),
            Kind::ActiveMq => variable("STOMP_ACTIVEMQ"),
            Kind::Gateway => variable("STOMP_GATEWAY"),
        };
        Self::at(kind, &url).await
    }

    pub(crate) async fn at(kind: Kind, url: &str) -> Self {
        let client = Client::connect(url).await.unwrap();
        Self { kind, address: url.parse().unwrap(), client }
    }

    pub(crate) fn host_and_port(&self) -> String {
        self.address.to_string()
    }

    /// Returns the address of a proxy for one connection, which replaces a program's own queue.
    pub(crate) fn rename_queue(&self, own: &str, queue: &str) -> String {
        let edits = vec![(format!("destination:{own}\n"), format!("destination:{queue}\n"))];
        editing_proxy(self.socket(), edits)
    }

    pub(crate) fn socket(&self) -> TcpStream {
        let socket = TcpStream::connect((self.address.host(), self.address.port())).unwrap();
        socket.set_nodelay(true).unwrap();
        socket.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
        socket
    }

    /// Returns a destination for which the broker refuses a SEND.
    pub(crate) fn forbidden(&self) -> &'static str {
        match self.kind {
            Kind::ActiveMq => "/queue/secret",
            _ => "/exchange/missing/key",
        }
    }

    /// Returns the destination of a new, empty queue.
    pub(crate) async fn queue(&self) -> String {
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

    pub(crate) async fn fill(&self, queue: &str, bodies: impl IntoIterator<Item = String>) {
        let mut receipts = Vec::new();
        for body in bodies {
            receipts.push(self.client.send(queue).body(body).start().await);
        }
        for receipt in receipts {
            receipt.await.unwrap();
        }
    }

    /// Consumes a queue. A marker shows where it ends, and a pause lets unexpected requeues arrive.
    pub(crate) async fn drain(&self, queue: &str) -> Vec<String> {
        self.drain_until(queue, |_| true).await
    }

    /// Like [`drain`](Self::drain), but also waits until the bodies are complete, because a broker
    /// can requeue the messages of an ended session long after the marker. If they stay incomplete,
    /// it returns them after a timeout.
    pub(crate) async fn drain_until(
        &self,
        queue: &str,
        is_complete: impl Fn(&[String]) -> bool,
    ) -> Vec<String> {
        self.client.send(queue).body("end").await.unwrap();
        let mut messages = self.client.subscribe(queue).await.unwrap();
        let mut bodies = Vec::new();
        let mut has_marker = false;
        let mut limit = HANG_TIMEOUT;
        while let Ok(message) = timeout(limit, messages.recv()).await {
            let message = message.unwrap();
            let body = String::from_utf8(message.body().to_vec()).unwrap();
            message.ack().await.unwrap();
            if body == "end" {
                has_marker = true;
            } else {
                bodies.push(body);
            }
            if has_marker && is_complete(&bodies) {
                limit = Duration::from_millis(500);
            }
        }
        assert!(has_marker, "the marker did not arrive");
        bodies
    }
}

/// Returns the address of a proxy for one connection to `broker`. In the program's frames, it
/// replaces the first text of each pair with the second.
pub(crate) fn editing_proxy(broker: TcpStream, edits: Vec<(String, String)>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        let (program, _) = listener.accept().unwrap();
        program.set_nodelay(true).unwrap();
        thread::scope(|scope| {
            scope.spawn(|| {
                let _ = io::copy(&mut &broker, &mut &program);
                let _ = program.shutdown(Shutdown::Write);
            });
            let mut frames = BufReader::new(&program);
            // Heart-beats are passed on too, or the broker would end an idle session.
            let mut writer = BufWriter::new(&broker);
            while let Ok([first, ..]) = frames.fill_buf() {
                if *first == b'\n' {
                    frames.consume(1);
                    writer.write_all(b"\n").unwrap();
                } else if let Ok(mut frame) = read_frame(&mut frames) {
                    for (from, to) in &edits {
                        frame = frame.replace(from, to);
                    }
                    write!(writer, "{frame}\0").unwrap();
                }
                // A burst of frames stays one write.
                if frames.buffer().is_empty() && writer.flush().is_err() {
                    break;
                }
            }
            let _ = broker.shutdown(Shutdown::Write);
        });
    });
    address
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

/// Defines a test for each broker that runs `check(&Broker)`. `tests/interop/run` provides the
/// brokers of the ignored ones.
macro_rules! on_every_broker {
    ($check:ident) => {
        $crate::broker::on_every_broker! {
            $check:
            in_memory: Memory,
            #[ignore = "needs STOMP_RABBITMQ"] on_rabbitmq: RabbitMq,
            #[ignore = "needs STOMP_RABBITMQ"] on_a_quorum_queue: Quorum,
            #[ignore = "needs STOMP_ACTIVEMQ"] on_activemq: ActiveMq,
            #[ignore = "needs STOMP_GATEWAY"] through_stomp_broker: Gateway,
        }
    };
    ($check:ident: $($(#[$ignore:meta])? $name:ident: $kind:ident,)*) => {
        mod $check {
            use $crate::broker::{Broker, Kind};
            $(
                // The programs block the test's thread, so the broker needs another.
                #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
                $(#[$ignore])?
                async fn $name() {
                    super::$check(&Broker::connect(Kind::$kind).await).await;
                }
            )*
        }
    };
}

pub(crate) use on_every_broker;
