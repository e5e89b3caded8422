//! Readers of large messages on real threads and a real socket, who make calls in between.
//!
//! The seed determines what they do, but not when.

use core::future::IntoFuture;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::mpsc;
use std::thread;

use fastrand::Rng;
use futures_util::{FutureExt, StreamExt};
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Client, Config, Message, Subscription};
use tokio::io::copy_bidirectional;
use tokio::net::TcpListener;
use tokio::runtime::Builder;

use crate::network::Network;
use crate::user::text;
use crate::{QUEUES, Violations};

const MESSAGES_PER_QUEUE: usize = 24;

/// What the readers of one run share.
#[derive(Clone)]
struct Stage {
    broker: Broker,
    network: Network,
    /// Whether the readers cut the connection now and then.
    has_cuts: bool,
    violations: Violations,
}

struct Reader {
    stage: Stage,
    client: Client,
    queue: &'static str,
    messages: Subscription,
    sends: usize,
    rng: Rng,
}

impl Stage {
    fn new(rng: &mut Rng, violations: Violations) -> Self {
        let broker = Broker::new();
        let network = Network::new(broker.clone(), rng.fork());
        network.state().buffer_bits = 19..24;
        let has_cuts = rng.u8(..3) == 0;
        Self { broker, network, has_cuts, violations }
    }

    /// Fills one or two queues with numbered messages, and returns a reader for each.
    async fn subscribe(&self, client: &Client, rng: &mut Rng) -> Vec<Reader> {
        let mut readers = Vec::new();
        for &queue in &QUEUES[..rng.usize(1..=2)] {
            let request = client.subscribe(queue);
            let request = match rng.u8(..3) {
                // In `auto` mode a cut loses the messages in flight.
                0 if !self.has_cuts => request.ack_mode(AckMode::Auto),
                1 => request.ack_mode(AckMode::ClientIndividual),
                _ => request.prefetch(rng.u16(1..30)),
            };
            let messages = request.capacity(1 << rng.u8(..3)).await.unwrap();
            let (stage, client) = (self.clone(), client.clone());
            readers.push(Reader { stage, client, queue, messages, sends: 0, rng: rng.fork() });
        }
        for number in 0..MESSAGES_PER_QUEUE {
            for reader in &readers {
                let padding = " ".repeat(rng.choice([0, 40_000, 300_000]).unwrap());
                self.broker.put(reader.queue, format!("{number}{padding}"));
            }
        }
        readers
    }
}

impl Reader {
    /// Takes every message of the queue. It needs no runtime.
    async fn run(mut self) {
        let Stage { broker, has_cuts, violations, .. } = self.stage.clone();
        let mut seen = BTreeSet::new();
        while seen.len() < MESSAGES_PER_QUEUE {
            let message = self.next_message().await;
            let number: usize = text(message.body()).parse().unwrap();
            let is_next = has_cuts || number == seen.len();
            violations.check(is_next, "a reader's messages are in order", number);
            seen.insert(number);
            let acked = message.ack().await;
            violations.check(has_cuts || acked.is_ok(), "a reader's ACK succeeds", acked);
            self.work().await;
        }
        if has_cuts {
            return;
        }
        // The receipt proves that the broker has all earlier frames.
        self.client.send("/topic/done").await.unwrap();
        let left = broker.waiting(self.queue) + broker.unacknowledged(self.queue);
        violations.check(left == 0, "a reader's ACKs arrive", left);
        let results = broker.waiting(&self.result_queue());
        violations.check(results == self.sends, "a reader's sends arrive once", results);
    }

    fn result_queue(&self) -> String {
        format!("{}.results", self.queue)
    }

    async fn next_message(&mut self) -> Message {
        let message = match self.rng.u8(..4) {
            0 => self.messages.recv().now_or_never(),
            1 => self.messages.next().await,
            _ => None,
        };
        match message {
            Some(message) => message.unwrap(),
            None => self.messages.recv().await.unwrap(),
        }
    }

    /// Takes some time, and may make a call or cut the connection.
    async fn work(&mut self) {
        let micros = if self.rng.u8(..10) == 0 { 3000 } else { 50 };
        thread::sleep(Duration::from_micros(self.rng.u64(1..micros)));
        // Only after a cut can a call fail, and then nothing is counted.
        match self.rng.u8(..20) {
            0..=2 => {
                self.sends += 1;
                // This is rare, because a call that waits makes the task read everything.
                let has_receipt = self.rng.u8(..8) == 0;
                let send = self.client.send(self.result_queue()).receipt(has_receipt);
                drop(send.await);
            }
            3 => drop(self.client.flush().await),
            4 if self.rng.u8(..4) == 0 => {
                drop(self.client.send("/topic/cancelled").into_future().now_or_never());
            }
            5..=8 => drop(self.client.stats().await),
            9 if self.stage.has_cuts => self.stage.network.cut(),
            _ => {}
        }
    }
}

async fn relay(listener: TcpListener, network: Network) {
    while let Ok((mut socket, _)) = listener.accept().await {
        socket.set_nodelay(true).unwrap();
        let mut stream = network.open().unwrap();
        tokio::spawn(async move { copy_bidirectional(&mut socket, &mut stream).await });
    }
}

fn run(seed: u64, violations: Violations) {
    let mut rng = Rng::with_seed(seed);
    let workers = rng.usize(1..=3);
    let runtime = Builder::new_multi_thread().worker_threads(workers).enable_all().build().unwrap();
    let stage = runtime.block_on(async { Stage::new(&mut rng, violations) });
    let readers = runtime.block_on(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(relay(listener, stage.network.clone()));
        let config = Config::new(format!("stomp://{address}").parse().unwrap());
        let client = config.connect_timeout(HANG_TIMEOUT).connect().await.unwrap();
        stage.subscribe(&client, &mut rng).await
    });
    thread::scope(|scope| {
        for reader in readers {
            let runtime = &runtime;
            match rng.u8(..4) {
                0 => scope.spawn(|| runtime.block_on(reader.run())),
                1 => scope.spawn(|| runtime.block_on(runtime.spawn(reader.run())).unwrap()),
                2 => scope.spawn(|| futures_executor::block_on(reader.run())),
                _ => scope.spawn(|| {
                    Builder::new_current_thread().build().unwrap().block_on(reader.run());
                }),
            };
        }
    });
}

#[test]
fn readers_on_real_threads_break_no_rule() {
    for seed in 0..stomp_test::quick_or_full(5, 30) {
        let violations = Violations::default();
        let of_run = violations.clone();
        let (done, is_done) = mpsc::channel();
        thread::spawn(move || {
            run(seed, of_run);
            done.send(())
        });
        assert_eq!(is_done.recv_timeout(HANG_TIMEOUT), Ok(()), "seed {seed}");
        let broken = violations.0.lock().unwrap();
        assert!(broken.is_empty(), "seed {seed}: {broken:?}");
    }
}
