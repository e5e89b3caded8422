//! Fills a queue, and compares the heap with `--memory`.

use core::net::SocketAddr;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;
use std::sync::PoisonError;

use stomp_broker::backend::{Backend, Memory, MemoryLimits};
use stomp_broker::{Address, Broker, Config, Protocol};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::runtime::Builder;

use crate::{HELD, PEAK, TURN};

const MEMORY: usize = 3 << 20;
/// The part of the memory that one backlog may use.
const POOL: usize = MEMORY / 2;
const ROUTE: &str = "x-dead-letter-exchange:\nx-dead-letter-routing-key:dead\n";

struct Session(BufReader<TcpStream>);

impl Session {
    async fn open(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let mut session = Self(BufReader::new(stream));
        let answer = session.request("CONNECT\naccept-version:1.2\nhost:/\n\n\0").await;
        assert!(answer.starts_with("CONNECTED"), "{answer}");
        session
    }

    async fn receive(&mut self) -> String {
        let mut frame = Vec::new();
        self.0.read_until(0, &mut frame).await.unwrap();
        String::from_utf8(frame.trim_ascii_start().to_vec()).unwrap()
    }

    async fn request(&mut self, frames: &str) -> String {
        self.0.write_all(frames.as_bytes()).await.unwrap();
        self.receive().await
    }

    /// Repeats a SEND until it is refused, and returns how often it was accepted.
    async fn fill(mut self, send: &str) -> usize {
        let mut count = 0;
        loop {
            let answer = self.request(send).await;
            if !answer.starts_with("RECEIPT") {
                assert!(answer.contains("queue is full"), "{answer}");
                return count;
            }
            count += 1;
        }
    }
}

/// Runs a test with a new broker, which refuses a SEND as soon as it lacks memory.
fn with_broker<T>(test: impl AsyncFnOnce(SocketAddr, Memory) -> T) -> T {
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let limits =
            MemoryLimits { max_len: MEMORY, max_wait: Duration::ZERO, ..MemoryLimits::default() };
        let memory = Memory::new(limits);
        let address = Address { protocol: Protocol::Tcp, address: "127.0.0.1:0".into() };
        let broker = Broker::bind(Config::default(), memory.clone(), &[address]).await.unwrap();
        let (_, address) = broker.addresses().next().unwrap();
        tokio::spawn(broker.run(core::future::pending()));
        test(address, memory).await
    })
}

fn send(destination: &str, headers: &str, body_len: usize) -> String {
    format!("SEND\ndestination:{destination}\nreceipt:r\n{headers}\n{}\0", "x".repeat(body_len))
}

/// Returns headers that take five times their size: a CR gives each STOMP version its own copy, and
/// two versions escape a colon with two bytes.
fn crafted_headers(colons: usize) -> String {
    format!("a:\\r\nc:{}\n", ":".repeat(colons))
}

#[test]
fn crafted_headers_and_their_dead_letters_fit_in_memory() {
    // A body is inside the buffer, a slice of it, or a copy, depending on its share of the bytes.
    for (colons, body_len) in [(100, 1), (10_000, 1), (10_000, 10_000), (10_000, 30_000)] {
        with_broker(async |address, memory| {
            let job = send("/queue/jobs", &(crafted_headers(colons) + ROUTE), body_len);
            let mut worker = Session::open(address).await;
            worker.request(&send("/queue/dead", "", 0)).await;
            let before = HELD.load(Relaxed);
            PEAK.store(before, Relaxed);

            let count = Session::open(address).await.fill(&job).await;
            let queued = HELD.load(Relaxed) - before;
            // The lower end shows that the broker does not count far more than it keeps.
            assert!((POOL / 8 * 7..POOL / 8 * 9).contains(&queued), "{colons}: {queued} bytes");

            let subscribe = "SUBSCRIBE\nid:0\ndestination:/amq/queue/jobs\nack:client\n";
            let mut last = worker.request(&format!("{subscribe}prefetch-count:0\n\n\0")).await;
            for _ in 1..count {
                last = worker.receive().await;
            }
            // One NACK rejects them all, so all messages and all their letters exist at once.
            let id = last.lines().find_map(|line| line.strip_prefix("ack:")).unwrap();
            worker.request(&format!("NACK\nid:{id}\nrequeue:false\nreceipt:r\n\n\0")).await;
            assert_eq!(memory.queues(0, 1).unwrap().queues[0].ready, count + 1);

            let [dead, peak] = [&HELD, &PEAK].map(|bytes| bytes.load(Relaxed) - before);
            println!("{colons} colons, body of {body_len}: {queued}, {dead} dead, peak {peak}");
            assert!(dead < POOL / 4 * 5, "{colons}: {dead} bytes as dead letters");
            assert!(peak < MEMORY, "{colons}: a peak of {peak} bytes");
        });
    }
}

#[test]
fn ordinary_message_counts_at_most_its_body_twice_its_headers_and_512_bytes() {
    let json = "content-type:application/json\npersistent:true\n";
    let request = "correlation-id:0b6f1c0e-6c1b-4f5e-9d55-3f0f8a1f7c21\nreply-to:/queue/replies\n";
    let colons = "sent:2026-01-10T06:05:31+00:00\nsource:https://shop.example:8443/orders/17\n";
    let many = (0..30).map(|number| format!("header-{number}:value-{number}\n"));
    let many = many.collect::<Vec<_>>().concat();
    let token = format!("authorization:Bearer {}\n", "t".repeat(900));
    let long_name = format!("/queue/{}", "orders.".repeat(12));
    for (destination, headers, body_len) in [
        ("a", "", 0),
        ("/queue/a", "", 100),
        ("/queue/orders", json, 1000),
        ("/queue/orders", json, 20_000),
        ("/queue/orders", request, 200),
        ("/queue/orders", colons, 200),
        ("/queue/orders", "expiration:3600000\n", 200),
        ("/queue/orders", &many, 200),
        ("/queue/orders", &token, 200),
        (&long_name, colons, 200),
    ] {
        let (count, held) = with_broker(async |address, _| {
            let before = HELD.load(Relaxed);
            let send = send(destination, headers, body_len);
            let count = Session::open(address).await.fill(&send).await;
            (count, HELD.load(Relaxed) - before)
        });
        let headers_len = format!("destination:{destination}\nreceipt:r\n{headers}").len();
        let least = POOL / (body_len + 2 * headers_len + 512);
        println!("headers of {headers_len}, body of {body_len}: {count} ({least}) in {held} bytes");
        assert!(count >= least, "{headers}: {count} messages instead of {least}");
        assert!(held < POOL / 4 * 5, "{headers}: {held} bytes");
    }
}
