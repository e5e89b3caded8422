//! Tests that no client can make another lose messages, starve or be disconnected.
//!
//! The broker and its clients share one thread. A busy machine therefore slows them all alike, and
//! the broker does not mistake a subscriber for a slow one.

use core::cell::{Cell, RefCell};
use core::fmt::Write;
use core::future::pending;
use core::panic::AssertUnwindSafe;
use core::time::Duration;
use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::panic::resume_unwind;
use std::{env, thread};

use fastrand::Rng;
use futures_util::FutureExt;
use futures_util::future::join_all;
use stomp_broker::Config;
use stomp_broker::backend::MemoryLimits;
use tokio::time::sleep;
use tokio::{join, select};

use crate::admin::get;
use crate::support::{
    BROKER_TURN, TestBroker, Wire, header, memory_limits, rabbitmq_uri, start, start_in_memory,
    within,
};

const SENDERS: usize = 3;
/// The number of bursts per sender. A request with `reply-to` follows each burst.
const BURSTS: usize = 20;
/// Since 4.2, RabbitMQ can close a sender's connection with this text if a queue is deleted during
/// the sender's first message to it. Its other clients have the same problem.
const DELETED_QUEUE_RACE: &str = "failed to deliver message: {not_found";

/// The topic and body length of each message of each burst.
type Script = Vec<Vec<(&'static str, usize)>>;

async fn subscribe(broker: &TestBroker, destination: &str, ack: &str) -> Wire {
    let mut wire = broker.session().await;
    wire.request(&format!(
        "SUBSCRIBE\nid:0\ndestination:{destination}\nack:{ack}\nreceipt:r\n\n\0"
    ))
    .await;
    wire
}

/// Receives a MESSAGE, and acknowledges it if its mode requires that.
async fn receive(wire: &mut Wire) -> String {
    let message = wire.receive().await;
    assert!(message.starts_with("MESSAGE\n"), "{message}");
    if let Some(id) = header(&message, "ack") {
        wire.send(&format!("ACK\nid:{id}\n\n\0")).await;
    }
    message
}

fn number(message: &str, name: &str) -> usize {
    header(message, name).unwrap().parse().unwrap()
}

#[tokio::test]
async fn well_behaved_clients_get_every_message_beside_clients_that_stall_leave_or_fill_queues() {
    let is_in_memory = rabbitmq_uri().is_none();
    let seeds = if is_in_memory && env::var_os("STOMP_TEST_FULL").is_some() { 20 } else { 2 };
    for seed in 0..seeds {
        let Err(panic) = run_seed(seed, is_in_memory).await else { continue };
        let is_race =
            panic.downcast_ref::<String>().is_some_and(|text| text.contains(DELETED_QUEUE_RACE));
        if is_in_memory || !is_race {
            resume_unwind(panic);
        }
        // Unlike `eprintln!`, this is also shown if the test passes.
        writeln!(
            io::stderr(),
            "note: repeating seed {seed} after a race in RabbitMQ: {DELETED_QUEUE_RACE}"
        )
        .unwrap();
        if let Err(panic) = run_seed(seed, is_in_memory).await {
            resume_unwind(panic);
        }
    }
}

/// Runs the traffic on a new broker beside stalled subscribers. Returns the panic of a client.
async fn run_seed(seed: u64, is_in_memory: bool) -> thread::Result<()> {
    let limits = MemoryLimits { max_len: 16 << 20, max_queue_len: 2 << 20, ..memory_limits() };
    let mut broker =
        if is_in_memory { start_in_memory(Config::default(), limits).await } else { start().await };
    if is_in_memory && seed.is_multiple_of(2) {
        fill_memory(&broker).await;
    }
    let mut stalled = Vec::new();
    for ack in ["auto", "client\nprefetch-count:3"] {
        stalled.push(subscribe(&broker, "/topic/#", ack).await);
    }
    let result = AssertUnwindSafe(run_traffic(&broker, seed)).catch_unwind().await;
    if result.is_err() {
        // Messages that are still in flight must not reach the subscribers of the next attempt.
        drop(stalled);
        broker.shut_down();
        broker.join().await;
        return result;
    }
    if is_in_memory {
        assert_ne!(get(&broker, "/health").await["dropped"], 0, "seed {seed} reached no limit");
    }
    broker.shut_down();
    Ok(())
}

/// Fills almost half of the 16 MiB limit with messages that nobody consumes.
async fn fill_memory(broker: &TestBroker) {
    let mut filler = broker.session().await;
    let len = (1 << 20) - 1000;
    for queue in 0..8 {
        let head = format!("SEND\ndestination:/queue/{queue}\nreceipt:r\ncontent-length:{len}");
        filler.request(&format!("{head}\n\n{}\0", "x".repeat(len))).await;
    }
}

async fn run_traffic(broker: &TestBroker, seed: u64) {
    let mut rng = Rng::with_seed(seed);
    let mut burst =
        || (0..rng.usize(1..24)).map(|_| (["a", "b"][rng.usize(..2)], rng.usize(..8000))).collect();
    let scripts: Vec<Script> =
        (0..SENDERS).map(|_| (0..BURSTS).map(|_| burst()).collect()).collect();
    let (mut subscribers, mut workers) = (Vec::new(), Vec::new());
    for ack in ["auto", "client", "client-individual"] {
        let topic = ["a", "b", "*"][rng.usize(..3)];
        let wire = subscribe(broker, &format!("/topic/{topic}"), ack).await;
        subscribers.push(read_topic(wire, topic, &scripts, seed));
        workers.push(reply(subscribe(broker, "/queue/service", ack).await));
    }
    let senders = scripts.iter().enumerate().map(|(id, script)| send(broker, id, script, seed));
    select! {
        _ = async { join!(join_all(senders), join_all(subscribers)) } => {}
        _ = async { join!(join_all(workers), connect_and_drop(broker, rng)) } => {}
    }
}

async fn send(broker: &TestBroker, id: usize, script: &Script, seed: u64) {
    let mut wire = broker.session().await;
    let mut sequence = 0..;
    for (round, burst) in script.iter().enumerate() {
        let mut frames = String::new();
        for ((topic, len), n) in burst.iter().zip(&mut sequence) {
            let body = "x".repeat(*len);
            write!(frames, "SEND\ndestination:/topic/{topic}\nfrom:{id}\nn:{n}\n\n{body}\0")
                .unwrap();
        }
        frames += "SEND\ndestination:/queue/service\nreply-to:/temp-queue/r\n";
        let early = wire.request(&format!("{frames}n:{round}\nreceipt:r\n\n\0")).await.pop();
        let reply = match early {
            Some(reply) => reply,
            None => receive(&mut wire).await,
        };
        assert_eq!(number(&reply, "n"), round, "seed {seed}");
    }
}

/// Expects each sender's messages for `topic` exactly once and in order.
async fn read_topic(mut wire: Wire, topic: &str, scripts: &[Script], seed: u64) {
    let numbers = |script: &Script| -> Vec<_> {
        let all = script.iter().flatten().enumerate();
        all.filter(|(_, (to, _))| [*to, "*"].contains(&topic)).map(|(n, _)| n).collect()
    };
    let mut expected: Vec<_> = scripts.iter().map(|script| numbers(script).into_iter()).collect();
    while expected.iter().any(|rest| rest.len() > 0) {
        let message = receive(&mut wire).await;
        let next = expected[number(&message, "from")].next();
        assert_eq!(Some(number(&message, "n")), next, "seed {seed}");
    }
}

/// Answers every request at its `reply-to` destination.
async fn reply(mut worker: Wire) {
    loop {
        let request = receive(&mut worker).await;
        let (to, n) = (header(&request, "reply-to").unwrap(), number(&request, "n"));
        worker.send(&format!("SEND\ndestination:{to}\nn:{n}\n\n{:4000}\0", "")).await;
    }
}

/// Repeatedly connects, subscribes or sends a request, and closes without DISCONNECT.
async fn connect_and_drop(broker: &TestBroker, mut rng: Rng) {
    loop {
        let request = rng.choice([
            "SUBSCRIBE\nid:0\ndestination:/topic/*",
            "SUBSCRIBE\nid:0\ndestination:/queue/service\nack:client",
            "SEND\ndestination:/queue/service\nreply-to:/temp-queue/r\nn:0",
        ]);
        broker.session().await.request(&format!("{}\nreceipt:r\n\n\0", request.unwrap())).await;
    }
}

/// The queues of the pipeline test. Each job is retried once on its own queue.
const STAGES: [&str; 3] = ["/queue/a", "/queue/b", "/queue/c"];
/// The number of jobs that each producer sends to each of its queues.
const JOBS: usize = 60;

/// Producers keep the queues full, so each request of a worker must wait or exceed a limit.
#[tokio::test]
async fn retries_and_transactions_complete_on_full_queues_beside_stalled_subscribers() {
    let seeds = if env::var_os("STOMP_TEST_FULL").is_some() { 24 } else { 4 };
    for seed in 0..seeds {
        let mut rng = Rng::with_seed(seed);
        // Even seeds reach the limit of a queue first, and odd seeds the memory limit.
        let max_queue_len = if seed % 2 == 0 { 40_000 } else { 1 << 20 };
        let limits = MemoryLimits { max_len: 512 << 10, max_queue_len, ..memory_limits() };
        let broker = start_in_memory(Config::default(), limits).await;
        let stalled = if seed % 4 >= 2 { stall_near_the_limit(&broker).await } else { Vec::new() };
        let done = RefCell::new(BTreeSet::new());
        let mut producers = vec![produce(&broker, &STAGES, rng.fork())];
        producers.extend(STAGES.chunks(1).map(|queue| produce(&broker, queue, rng.fork())));
        let workers =
            STAGES.repeat(2).into_iter().map(|queue| work(&broker, queue, &done, rng.fork()));
        let workers: Vec<_> = workers.collect();
        let start_workers = async {
            if !stalled.is_empty() {
                // Until the workers start, only dropping the stalled backlogs can free memory.
                within(async { while get(&broker, "/health").await["dropped"] == 0 {} }).await;
            }
            within(async { while get(&broker, "/health").await["waiting_senders"] != 4 {} }).await;
            join_all(workers).await;
        };
        let all_done = async {
            join_all(producers).await;
            while done.borrow().len() < 2 * STAGES.len() * JOBS {
                within(get(&broker, "/health")).await;
            }
        };
        select! {
            () = start_workers => {}
            () = all_done => {}
        }
        let dropped = get(&broker, "/health").await["dropped"].as_u64().unwrap();
        assert_eq!(dropped > 0, !stalled.is_empty(), "seed {seed}");
    }
}

/// Returns subscribers whose backlogs fill nearly half of 512 KiB. Each backlog is too small for a
/// SEND to its own topic to trim it.
async fn stall_near_the_limit(broker: &TestBroker) -> Vec<Wire> {
    let (mut sender, mut stalled) = (broker.session().await, Vec::new());
    for topic in (0..16).map(|number| format!("/topic/{number}")) {
        stalled.push(subscribe(broker, &topic, "client\nprefetch-count:1").await);
        for len in [0, 7000, 7000] {
            sender.request(&format!("SEND\ndestination:{topic}\nreceipt:r\n\n{:len$}\0", "")).await;
        }
    }
    stalled
}

/// Sends jobs to one queue, or in transactions to several.
async fn produce(broker: &TestBroker, queues: &[&str], mut rng: Rng) {
    let mut wire = broker.session().await;
    for n in 0..JOBS {
        let mut send = |queue: &&str, last_header: &str| {
            let head = format!("SEND\ndestination:{queue}\njob:{queue}-{}-{n}", queues.len());
            format!("{head}\n{last_header}\n\n{}\0", "x".repeat(rng.usize(1000..4000)))
        };
        let frames = if let [queue] = queues {
            send(queue, "receipt:r")
        } else {
            let sends: String = queues.iter().map(|queue| send(queue, "transaction:t")).collect();
            format!("BEGIN\ntransaction:t\n\n\0{sends}COMMIT\ntransaction:t\nreceipt:r\n\n\0")
        };
        wire.request(&frames).await;
    }
}

/// Sends each new job back to its queue, and records it when it returns.
async fn work(broker: &TestBroker, queue: &str, done: &RefCell<BTreeSet<String>>, mut rng: Rng) {
    let mut wire = broker.session().await;
    let mode = format!("ack:client-individual\nprefetch-count:{}", rng.usize(1..4));
    wire.send(&format!("SUBSCRIBE\nid:0\ndestination:{queue}\n{mode}\n\n\0")).await;
    loop {
        let message = wire.receive().await;
        assert!(message.starts_with("MESSAGE\n"), "{message}");
        let (job, id) = (header(&message, "job").unwrap(), header(&message, "ack").unwrap());
        let ack = format!("ACK\nid:{id}\n");
        if header(&message, "attempt").is_some() {
            assert!(done.borrow_mut().insert(job.to_owned()), "{job} came twice");
            wire.send(&format!("{ack}\n\0")).await;
            continue;
        }
        let body = message.split_once("\n\n").unwrap().1;
        let retry = format!("SEND\ndestination:{queue}\njob:{job}\nattempt:2\n");
        let frames = if rng.bool() {
            format!("{retry}\n{body}\0{ack}\n\0")
        } else {
            let end = "transaction:t\n\n";
            format!("BEGIN\n{end}\0{ack}{end}\0{retry}{end}{body}\0COMMIT\n{end}\0")
        };
        wire.send(&frames).await;
    }
}

/// Returns limits under which `/queue/a` is full at about 100 messages from [`job`]. Even seeds
/// reach the limit of the queue, and odd seeds the memory limit.
fn limits_for_100_jobs(seed: u64) -> MemoryLimits {
    let limits = memory_limits();
    if seed.is_multiple_of(2) {
        MemoryLimits { max_queue_len: 160_000, ..limits }
    } else {
        MemoryLimits { max_len: 320_000, ..limits }
    }
}

/// Returns a SEND to `/queue/a` with one further header.
fn job(header: &str) -> String {
    format!("SEND\ndestination:/queue/a\n{header}\n\n{:1000}\0", "")
}

async fn subscribe_to_jobs(broker: &TestBroker, prefetch: usize) -> Wire {
    let mut wire = broker.session().await;
    let mode = format!("ack:client-individual\nprefetch-count:{prefetch}");
    wire.send(&format!("SUBSCRIBE\nid:0\ndestination:/queue/a\n{mode}\n\n\0")).await;
    wire
}

/// For each job, sends the frames that `handle` returns and then the ACK.
async fn handle_jobs(mut wire: Wire, mut handle: impl FnMut(&str) -> String) {
    loop {
        let message = wire.receive().await;
        assert!(message.starts_with("MESSAGE\n"), "{message}");
        let id = header(&message, "ack").unwrap();
        wire.send(&format!("{}ACK\nid:{id}\n\n\0", handle(&message))).await;
    }
}

/// Nothing but the workers' own ACKs shortens the queue, and those come after their SENDs.
#[tokio::test]
async fn workers_that_send_several_follow_ups_finish_beside_a_waiting_producer() {
    let seeds = if env::var_os("STOMP_TEST_FULL").is_some() { 24 } else { 6 };
    for seed in 0..seeds {
        let mut rng = Rng::with_seed(seed);
        let broker = start_in_memory(Config::default(), limits_for_100_jobs(seed)).await;
        // Follow-ups come in runs, during which the queue grows by more than a worker holds.
        let follow_ups: Vec<_> =
            (0..300).map(|n| if n % 10 < 4 { rng.usize(2..=3) } else { 0 }).collect();
        let unfinished = Cell::new(follow_ups.len() + follow_ups.iter().sum::<usize>());
        let handle = |message: &str| {
            unfinished.set(unfinished.get() - 1);
            job("follow-ups:0").repeat(number(message, "follow-ups"))
        };
        let work = async {
            within(async { while get(&broker, "/health").await["waiting_senders"] != 1 {} }).await;
            let mut workers = Vec::new();
            for _ in 0..if seed % 3 == 2 { 2 } else { 1 } {
                let wire = subscribe_to_jobs(&broker, rng.usize(3..6)).await;
                workers.push(handle_jobs(wire, handle));
            }
            join_all(workers).await;
        };
        let produce = async {
            let mut producer = broker.session().await;
            for count in &follow_ups {
                producer.request(&job(&format!("follow-ups:{count}\nreceipt:r"))).await;
            }
            within(async {
                while unfinished.get() > 0 {
                    sleep(BROKER_TURN).await;
                }
            })
            .await;
        };
        select! {
            () = work => {}
            () = produce => {}
        }
    }
}

/// The sender must wait for the subscribers many times, even after it has closed its socket.
#[tokio::test]
async fn burst_larger_than_the_memory_reaches_every_subscriber() {
    const COUNT: usize = 1000;
    let limits = MemoryLimits { max_len: 512 << 10, ..memory_limits() };
    // Closing a socket with unread data resets the connection. The broker notices that when it reads,
    // or, with receipts, when it writes.
    for (has_unread, receipt) in [(false, ""), (true, ""), (false, "receipt:r\n")] {
        // Other systems discard the received data at a reset.
        if !cfg!(target_os = "linux") && (has_unread || !receipt.is_empty()) {
            continue;
        }
        let broker = start_in_memory(Config::default(), limits.clone()).await;
        let subscribers = join_all((0..5).map(|_| subscribe(&broker, "/topic/a", "auto"))).await;
        let burst: Vec<_> = (0..COUNT)
            .map(|n| format!("SEND\ndestination:/topic/a\n{receipt}n:{n}\n\n\0"))
            .collect();
        let mut sender = broker.session().await;
        if has_unread {
            sender.send("BEGIN\ntransaction:t\nreceipt:r\n\n\0").await;
            sender.wait_for_data().await;
        }
        sender.send(&burst.concat()).await;
        drop(sender);
        join_all(subscribers.into_iter().map(|mut wire| async move {
            for n in 0..COUNT {
                assert_eq!(number(&receive(&mut wire).await, "n"), n);
            }
        }))
        .await;
    }
}

#[tokio::test]
async fn message_ids_are_unique_across_sessions_and_brokers() {
    let mut ids = BTreeSet::new();
    for broker in [start().await, start().await] {
        for ack in ["auto", "auto", "client", "client"] {
            let mut wire = subscribe(&broker, "/topic/ids", ack).await;
            for _ in 0..2 {
                wire.send("SEND\ndestination:/topic/ids\n\n\0").await;
                let message = receive(&mut wire).await;
                assert!(
                    ids.insert(header(&message, "message-id").unwrap().to_owned()),
                    "{message}"
                );
            }
        }
    }
}

/// The slow subscriber's unacknowledged messages fill its queue long before its prefetch window.
#[tokio::test]
async fn subscriber_that_acknowledges_slowly_does_not_slow_down_its_topic() {
    let limits = MemoryLimits { max_queue_len: 20_000, ..memory_limits() };
    let broker = start_in_memory(Config::default(), limits).await;
    let mut slow = subscribe(&broker, "/topic/a", "client-individual").await;
    let mut quick = subscribe(&broker, "/topic/a", "client-individual").await;
    let mut sender = broker.session().await;
    let acknowledge_slowly = async {
        for _ in 0..100 {
            let frame = slow.receive().await;
            // Once its queue has overflowed, it reaches an ERROR.
            let Some(id) = header(&frame, "ack") else { return pending().await };
            slow.send(&format!("ACK\nid:{id}\n\n\0")).await;
            sleep(Duration::from_millis(300)).await;
        }
    };
    let publish = async {
        for n in 0..200 {
            sender.request(&format!("SEND\ndestination:/topic/a\nn:{n}\nreceipt:r\n\n\0")).await;
            assert_eq!(number(&receive(&mut quick).await, "n"), n);
        }
    };
    select! {
        () = acknowledge_slowly => panic!("each SEND waited for an ACK"),
        () = publish => {}
    }
}
