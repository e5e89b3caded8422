//! Runs one job of a client that has many subscriptions: `subscriptions JOB SIZE COUNT [ROUNDS]`.
//!
//! It has the arguments and the output of `benches/growth.rs`, and `benches/growth.py` runs it for
//! all sizes. The broker is a task on the same thread, whose cost does not depend on the size.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "a bench may panic and print")]

use std::time::Instant;

use stomp_tokio::{AckMode, Client, Config, Subscription};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};

const JOBS: [&str; 4] =
    ["subscriptions/full", "subscriptions/reply", "subscriptions/replace", "subscriptions/drain"];
const REPLIES: &str = "/temp-queue/replies";

fn main() {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    // `cargo bench` passes `--bench`, and other arguments that are meant for criterion.
    if arguments.iter().any(|argument| argument.starts_with('-')) {
        return;
    }
    let number =
        |at, default| arguments.get(at).map_or(default, |text: &String| text.parse().unwrap());
    for job in JOBS {
        if arguments.first().is_none_or(|name| name == job) {
            run(job, number(1, 10), number(2, 1), number(3, 1));
        }
    }
}

fn run(job: &str, size: usize, count: usize, rounds: usize) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let mut bench = None;
    let set_up = || bench = Some(runtime.block_on(Bench::new(job, size)));
    let held = allocation_counter::measure(set_up).bytes_current;
    let mut bench = bench.unwrap();
    let (mut units, mut allocations, mut nanoseconds) = (0, 0, u128::MAX);
    for _ in 0..rounds {
        let start = Instant::now();
        let round = || units = runtime.block_on(bench.round(job, count));
        allocations = allocation_counter::measure(round).count_total;
        nanoseconds = nanoseconds.min(start.elapsed().as_nanos());
    }
    println!(
        "{{\"job\": \"{job}\", \"size\": {size}, \"units\": {units}, \"held\": {held}, \
         \"allocations\": {allocations}, \"nanoseconds\": {nanoseconds}}}"
    );
}

struct Bench {
    client: Client,
    /// The subscriptions, whose ids are their positions.
    all: Vec<Subscription>,
    replies: Subscription,
}

impl Bench {
    async fn new(job: &str, size: usize) -> Self {
        let connect = Config::new("stomp://localhost".parse().unwrap()).connect_with(|_| async {
            let (client_end, broker_end) = tokio::io::duplex(1 << 20);
            tokio::spawn(serve(broker_end));
            Ok(client_end)
        });
        let client = connect.await.unwrap();
        let mut all = Vec::new();
        for id in 0..size {
            all.push(subscribe(&client, id).await);
        }
        if job == "subscriptions/full" {
            for id in 0..size - 1 {
                client.send(id.to_string()).await.unwrap();
            }
        }
        let replies = client.subscribe(REPLIES).await.unwrap();
        Self { client, all, replies }
    }

    /// Runs `count` operations, and returns the units of work that they covered.
    async fn round(&mut self, job: &str, count: usize) -> usize {
        let Self { client, all, replies } = self;
        let last = all.len() - 1;
        for _ in 0..count {
            match job {
                // A message for one subscription while all the others are full.
                "subscriptions/full" => {
                    client.send(last.to_string()).no_receipt().await.unwrap();
                    all.last_mut().unwrap().recv().await.unwrap();
                }
                // A reply on a temporary queue, which RabbitMQ delivers without a SUBSCRIBE.
                "subscriptions/reply" => {
                    client.send(REPLIES).no_receipt().await.unwrap();
                    replies.recv().await.unwrap();
                }
                // One subscription ends, and another takes its id.
                "subscriptions/replace" => {
                    all.pop();
                    all.push(subscribe(client, last).await);
                }
                _ => drain_and_subscribe(client, all).await,
            }
        }
        if job == "subscriptions/drain" { count * all.len() } else { count }
    }
}

async fn subscribe(client: &Client, id: usize) -> Subscription {
    let subscribe = client.subscribe("/queue/jobs").ack_mode(AckMode::ClientIndividual);
    subscribe.id(id.to_string()).capacity(1).await.unwrap()
}

/// Drains every subscription while one of its messages is being processed, and then replaces it.
async fn drain_and_subscribe(client: &Client, all: &mut Vec<Subscription>) {
    let mut jobs = Vec::new();
    for (id, mut subscription) in all.drain(..).enumerate() {
        client.send(id.to_string()).await.unwrap();
        jobs.push(subscription.recv().await.unwrap());
        subscription.drain();
    }
    for job in &jobs {
        job.ack().await.unwrap();
    }
    for id in 0..jobs.len() {
        all.push(subscribe(client, id).await);
    }
}

/// Confirms every frame, and delivers each SEND to the subscription whose id is its destination.
async fn serve(stream: DuplexStream) -> std::io::Result<()> {
    let (mut stream, mut frame, mut number) = (BufReader::new(stream), Vec::new(), 0_u64);
    while stream.read_until(0, &mut frame).await? > 0 {
        let text = String::from_utf8(core::mem::take(&mut frame)).unwrap();
        let header = |name| text.lines().find_map(|line| line.strip_prefix(name));
        if text.starts_with("CONNECT") {
            stream.write_all(b"CONNECTED\nversion:1.2\nserver:RabbitMQ/4\n\n\0").await?;
        } else if text.starts_with("SEND") {
            number += 1;
            let id = header("destination:").unwrap();
            let head = format!("subscription:{id}\ndestination:/q\nmessage-id:{number}");
            stream.write_all(format!("MESSAGE\n{head}\nack:{number}\n\n\0").as_bytes()).await?;
        }
        if let Some(id) = header("receipt:") {
            stream.write_all(format!("RECEIPT\nreceipt-id:{id}\n\n\0").as_bytes()).await?;
        }
    }
    Ok(())
}
