//! Measures what large transactions and full queues allocate in a broker that runs in this process.
//!
//! The counters include every thread, because lapin has its own. So this is a program of its own, and
//! its tests take turns.

#![cfg(test)]

#[path = "stories/markdown.rs"]
mod markdown;
#[path = "heap/queues.rs"]
mod queues;

use core::alloc::{GlobalAlloc, Layout};
use core::fmt::Write;
use core::sync::atomic::AtomicUsize;
use core::sync::atomic::Ordering::Relaxed;
use std::alloc::System;
use std::sync::{Mutex, PoisonError};

use stomp_broker::backend::{Amqp, Backend, Memory, MemoryLimits};
use stomp_broker::{Address, Broker, Config, Protocol};
use stomp_proto::Limits;
use stomp_test::HANG_TIMEOUT;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::runtime::Builder;
use tokio::sync::oneshot;

const MANUAL: &str = include_str!("../README.md");
const LIMITS: Limits = Limits { max_transactions: 1024, ..Limits::SERVER };
/// The values of `--max-transaction-frames` in the manual's table.
const COLUMNS: [usize; 2] = [1024, 20_000];
const MISSING: &str = "/exchange/x";

static HELD: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);
static TOTAL: AtomicUsize = AtomicUsize::new(0);
static TURN: Mutex<()> = Mutex::new(());

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: Every call is forwarded to the system allocator, and counting does not allocate.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        TOTAL.fetch_add(layout.size(), Relaxed);
        PEAK.fetch_max(HELD.fetch_add(layout.size(), Relaxed) + layout.size(), Relaxed);
        // SAFETY: The caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        HELD.fetch_sub(layout.size(), Relaxed);
        // SAFETY: The caller keeps the same contract, and the block came from `System`.
        unsafe { System.dealloc(block, layout) }
    }
}

/// The bytes that one session has cost.
struct Usage {
    peak: usize,
    /// The size of all its allocations together.
    total: usize,
}

/// Sends `frames` to a new broker, commits the transaction `0`, and disconnects. The COMMIT must
/// succeed, unless it sends to [`MISSING`].
fn commit(backend: impl Backend, max_frames: usize, frames: &str) -> Usage {
    Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let address = Address { protocol: Protocol::Tcp, address: "127.0.0.1:0".into() };
        let broker = Broker::bind(Config::default(), backend, &[address]).await.unwrap();
        let broker = broker.max_transaction_frames(max_frames).unwrap();
        let (_, address) = broker.addresses().next().unwrap();
        let (shutdown, requested) = oneshot::channel();
        let running = tokio::spawn(broker.run(async { requested.await.unwrap() }));
        let mut stream = BufReader::new(TcpStream::connect(address).await.unwrap());
        stream.write_all(b"CONNECT\naccept-version:1.2\nhost:/\n\n\0").await.unwrap();
        expect(&mut stream, "CONNECTED").await;

        let before = HELD.load(Relaxed);
        PEAK.store(before, Relaxed);
        TOTAL.store(0, Relaxed);
        stream.write_all(frames.as_bytes()).await.unwrap();
        stream.write_all(b"COMMIT\ntransaction:0\nreceipt:r\n\n\0").await.unwrap();
        if frames.contains(MISSING) {
            expect(&mut stream, "not_found").await;
        } else {
            expect(&mut stream, "RECEIPT").await;
            stream.write_all(b"DISCONNECT\nreceipt:r\n\n\0").await.unwrap();
            expect(&mut stream, "RECEIPT").await;
        }
        let usage = Usage { peak: PEAK.load(Relaxed) - before, total: TOTAL.load(Relaxed) };

        // What this broker frees later would be subtracted from the next measurement.
        drop(stream);
        shutdown.send(()).unwrap();
        running.await.unwrap();
        usage
    })
}

async fn expect(stream: &mut BufReader<TcpStream>, text: &str) {
    let mut frame = Vec::new();
    stream.read_until(0, &mut frame).await.unwrap();
    let frame = String::from_utf8(frame).unwrap();
    assert!(frame.contains(text), "{frame}");
}

fn begin(transaction: usize) -> String {
    format!("BEGIN\ntransaction:{transaction:x}\n\n\0")
}

/// Nobody subscribes to the topic, so no message stays in RabbitMQ.
fn send(transaction: usize, headers: &str, body_len: usize) -> String {
    let body = "x".repeat(body_len);
    format!("SEND\ndestination:/topic/h\ntransaction:{transaction:x}\n{headers}\n{body}\0")
}

fn ordinary_batch(count: usize) -> String {
    begin(0) + &send(0, "", 200).repeat(count)
}

/// Uses up the limit in bytes with other transactions, which stay open, before `committed`.
///
/// Until COMMIT, the shortest frames cost the most memory for their size. Each transaction has one
/// more than a power of two, so half of its list is spare capacity.
fn fill_before(committed: &str) -> String {
    const FRAMES: usize = 513;
    let mut frames = String::new();
    let mut free_len = LIMITS.max_transaction_len - committed.len();
    for transaction in 1..LIMITS.max_transactions {
        let frame = format!("SEND\ndestination:a\ntransaction:{transaction:x}\n\n\0");
        // The limit counts a name of up to three bytes, and no NUL.
        let Some(rest) = free_len.checked_sub(3 + FRAMES * (frame.len() - 1)) else { break };
        free_len = rest;
        frames += &(begin(transaction) + &frame.repeat(FRAMES));
    }
    frames + committed
}

fn shortest_frames(count: usize) -> String {
    fill_before(&(begin(0) + &send(0, "", 0).repeat(count)))
}

/// Uses up the limit in bytes with the headers that cost the most once they are committed.
///
/// A CR makes a message store its headers once for each version, and two versions escape a colon with
/// two bytes. A frame has 65 headers, so half of its list of them is spare capacity.
fn worst_case_in_memory(count: usize) -> String {
    let frame = |colons| {
        let headers = format!("a:\\r\n{}c:{}\n", "b:\n".repeat(61), ":".repeat(colons));
        send(0, &headers, 0)
    };
    let colons = LIMITS.max_transaction_len / count - frame(0).len();
    begin(0) + &frame(colons).repeat(count)
}

/// Converting a header for RabbitMQ costs far more than its bytes, so each committed frame has as
/// many as it may.
///
/// The peak comes when all frames have been converted, before the first is published. Publishing them
/// would take minutes in an unoptimised build, so RabbitMQ is made to refuse the first.
fn worst_case_with_rabbitmq(count: usize) -> String {
    // RabbitMQ gets only the first of a repeated header, so they differ.
    let letters = || ('!'..='~').filter(|letter| !matches!(letter, ':' | '\\'));
    let names = letters().map(String::from).chain(letters().map(|letter| format!("a{letter}")));
    let headers: Vec<_> = names.take(LIMITS.max_headers - 2).map(|name| name + ":\n").collect();
    let committed = begin(0) + &send(0, &headers.concat(), 0).repeat(count);
    fill_before(&committed.replacen("/topic/h", MISSING, 1))
}

fn memory() -> Memory {
    Memory::new(MemoryLimits::default())
}

fn rabbitmq() -> Amqp {
    // An unoptimised build on a busy machine can exceed the default timeouts. While it converts the
    // frames of a COMMIT, the runtime's only thread sends no heartbeat.
    let uri = std::env::var("STOMP_BROKER_AMQP").unwrap() + "?heartbeat=60";
    Amqp::new(&uri).unwrap().allow_anonymous(true).request_timeout(5 * HANG_TIMEOUT)
}

/// Compares the peak of the heap with a row of the manual's table, in MiB.
fn check_row<B: Backend>(row: &str, backend: fn() -> B, frames: fn(usize) -> String) {
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let peaks = COLUMNS.map(|count| commit(backend(), count, &frames(count)).peak);
    println!("{row}: {:?} KiB", peaks.map(|peak| peak >> 10));
    let table = markdown::table(MANUAL, "MiB, with `--max-transaction-frames`");
    let cells = table.iter().find(|cells| cells[0] == row).unwrap();
    let stated: Vec<usize> = cells[1..].iter().map(|cell| cell.parse().unwrap()).collect();
    assert_eq!(stated.len(), peaks.len());
    for (peak, stated) in peaks.into_iter().zip(stated) {
        // The lower end shows that the session was driven to the limit.
        let range = (stated << 20) / 4..=stated << 20;
        assert!(range.contains(&peak), "{row}: {peak} bytes, and the manual states {stated} MiB");
    }
}

fn check_linear_growth<B: Backend>(backend: fn() -> B) {
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    // The factor is a power of two, so that a buffer that doubles is equally full at both sizes.
    let [small, large] =
        [2500, 20_000].map(|count| commit(backend(), count, &ordinary_batch(count)).total);
    assert!(large < 9 * small, "eight times the frames allocate {large} bytes instead of {small}");
}

#[test]
fn heap_in_memory_is_as_the_manual_states() {
    check_row("in memory, bodies of 200 bytes", memory, ordinary_batch);
}

#[test]
fn shortest_frames_in_memory_are_as_the_manual_states() {
    check_row("in memory, shortest frames", memory, shortest_frames);
}

/// A frame takes more memory once it is committed, so the COMMITs must not pile up.
#[test]
fn committing_all_transactions_at_once_takes_little_more_than_their_bytes() {
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let mut frames = String::new();
    for transaction in 0..LIMITS.max_transactions {
        frames += &(begin(transaction) + &send(transaction, "", 0).repeat(65));
    }
    for transaction in 1..LIMITS.max_transactions {
        write!(frames, "COMMIT\ntransaction:{transaction:x}\n\n\0").unwrap();
    }
    let peak = commit(memory(), LIMITS.max_transaction_frames, &frames).peak;
    println!("all transactions at once: {} KiB for {} KiB", peak >> 10, frames.len() >> 10);
    assert!(peak < 3 * frames.len(), "{peak} bytes for {} bytes of frames", frames.len());
}

#[test]
#[ignore = "takes a minute"]
fn worst_case_in_memory_is_as_the_manual_states() {
    check_row("in memory, worst case", memory, worst_case_in_memory);
}

#[test]
#[ignore = "needs RabbitMQ"]
fn heap_with_rabbitmq_is_as_the_manual_states() {
    check_row("`--amqp`, bodies of 200 bytes", rabbitmq, ordinary_batch);
}

#[test]
#[ignore = "needs RabbitMQ"]
fn worst_case_with_rabbitmq_is_as_the_manual_states() {
    check_row("`--amqp`, worst case", rabbitmq, worst_case_with_rabbitmq);
}

#[test]
fn allocations_in_memory_are_linear_in_the_frames() {
    check_linear_growth(memory);
}

#[test]
#[ignore = "needs RabbitMQ"]
fn allocations_with_rabbitmq_are_linear_in_the_frames() {
    check_linear_growth(rabbitmq);
}
