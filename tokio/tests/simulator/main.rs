//! Random users share a client over a network that fails at random, on a paused clock.
//!
//! Everything follows from one seed. `SEEDS=17..18` replays one run, and `SEEDS=0..10000` searches longer:
//!
//! ```sh
//! SEEDS=0..10000 cargo test -p stomp-tokio --test simulator -- --nocapture
//! ```

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod memory;
mod network;
mod user;

use core::fmt::Debug;
use core::future::{IntoFuture, ready};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use fastrand::Rng;
use network::Network;
use stomp_tokio::proto::Limits;
use stomp_tokio::testing::Broker;
use stomp_tokio::{Client, HeartBeat, Overflow, Resend, Version};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use user::{Reports, User, text};

const QUEUES: [&str; 3] = ["/queue/a", "/queue/b", "/queue/c"];
/// A second client answers each request to this queue with the same body.
const ECHO: &str = "/queue/echo";
const REFUSED: &str = "/queue/refused";
/// In some runs the broker refuses this queue after the client has subscribed.
const WITHDRAWN: &str = "/queue/withdrawn";
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(20);
/// How long users work in a run.
const WORK: Duration = Duration::from_secs(300);
/// Longer than every timeout and every wait between attempts.
const REST: Duration = Duration::from_secs(120);
/// The memory that an idle client may hold.
const IDLE_BYTES: i64 = 96 << 10;

/// The rules that a run has broken, each with its first example.
#[derive(Clone, Default)]
struct Faults(Arc<Mutex<BTreeMap<&'static str, String>>>);

impl Faults {
    fn check(&self, holds: bool, rule: &'static str, example: impl Debug) {
        if !holds {
            self.0.lock().unwrap().entry(rule).or_insert_with(|| format!("{example:?}"));
        }
    }
}

struct Run {
    rng: Rng,
    broker: Broker,
    network: Network,
    is_calm: bool,
    resend: Resend,
    faults: Faults,
    reports: Reports,
    /// The task of the client holds a clone.
    task: Arc<()>,
}

#[derive(Debug, PartialEq)]
struct Outcome {
    faults: BTreeMap<&'static str, String>,
    bodies: Vec<String>,
    connections: u32,
}

fn simulate(seed: u64) -> Outcome {
    // The client takes its back-off jitter from the thread's generator.
    fastrand::seed(seed);
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    let _clock = runtime.enter();
    let (mut rng, broker) = (Rng::with_seed(seed), Broker::strict());
    broker.refuse(REFUSED);
    let mut run = Run {
        network: Network::new(broker.clone(), rng.fork()),
        broker,
        is_calm: rng.u8(..4) == 0,
        resend: if rng.bool() { Resend::AtLeastOnce } else { Resend::Never },
        rng,
        faults: Faults::default(),
        reports: Reports::default(),
        task: Arc::new(()),
    };
    let client = runtime.block_on(run.work());
    if run.rng.bool() {
        // Without a connection, what is freed with the client is the client's alone.
        run.network.state().is_down = true;
        run.network.cut();
        runtime.block_on(sleep(REST));
        let change = allocation_counter::measure(|| {
            drop(client);
            runtime.block_on(sleep(REST));
        });
        let held = -change.bytes_current;
        run.faults.check(held < IDLE_BYTES, "no memory is left", held);
    } else {
        drop(client);
        runtime.block_on(sleep(REST));
    }
    run.faults.check(Arc::strong_count(&run.task) == 1, "no task is left", ());
    let error = run.network.state().protocol_error.take();
    run.faults.check(error.is_none(), "the broker accepts every frame", error);
    let bodies = runtime.block_on(run.check_messages());
    let faults = run.faults.0.lock().unwrap().clone();
    Outcome { faults, bodies, connections: run.network.state().connections }
}

async fn echo(client: Client) {
    let mut requests = client.subscribe(ECHO).await.unwrap();
    while let Some(request) = requests.next().await {
        drop(request.reply().unwrap().body(request.body().clone()).await);
    }
}

impl Run {
    async fn connect(&mut self) -> Client {
        let (network, task) = (self.network.clone(), Arc::clone(&self.task));
        let mut config = self.broker.config();
        // A timer would rescue a client that has missed a wake-up.
        if !self.is_calm || self.rng.u8(..4) == 0 {
            config = config
                .heart_beat(HeartBeat::every(Duration::from_secs(5)))
                .receipt_timeout(RECEIPT_TIMEOUT);
        }
        let config = config
            .versions(self.rng.choice(Version::ALL).unwrap())
            .resend(self.resend)
            .max_pending(1 << self.rng.u8(1..11))
            .limits(Limits { max_outbox_len: 1 << self.rng.u8(8..20), ..Limits::CLIENT });
        let connect = config.connect_with(move |_| {
            let _held = Arc::clone(&task);
            ready(network.open())
        });
        connect.await.unwrap()
    }

    /// Lets the users work, and returns the client when it is idle.
    async fn work(&mut self) -> Client {
        let client = self.connect().await;
        // Dropping the set stops the service.
        let mut service = JoinSet::new();
        service.spawn(echo(self.broker.config().connect().await.unwrap()));
        let mut witness = client.subscribe("/queue/witness").await.unwrap();
        let withdrawn = client.subscribe(WITHDRAWN).await.unwrap();
        if self.rng.u8(..4) == 0 {
            self.broker.refuse(WITHDRAWN);
        }
        let until = Instant::now() + WORK;
        let mut users = Vec::new();
        for name in 0..self.rng.usize(1..5) {
            let user =
                User::new(name, client.clone(), self.rng.fork(), self.is_calm, self.faults.clone());
            users.push(tokio::spawn(user.work(until)));
        }
        let leaves_early = !self.is_calm && self.rng.u8(..5) == 0;
        if leaves_early {
            let (client, faults) = (client.clone(), self.faults.clone());
            let wait = WORK.mul_f64(self.rng.f64());
            tokio::spawn(async move {
                sleep(wait).await;
                let limit = Limits::CLIENT.max_disconnect_timeout + Duration::from_secs(2);
                let left = timeout(limit, client.disconnect()).await;
                faults.check(left.is_ok(), "every call ends within its time", "disconnect");
            });
        }
        while !self.is_calm && Instant::now() < until {
            self.disturb().await;
        }
        for user in users {
            let reports = user.await.unwrap().reports;
            self.reports.is_accepted.extend(reports.is_accepted);
            self.reports.acknowledged.extend(reports.acknowledged);
            self.reports.consumed.extend(reports.consumed);
        }
        sleep(REST).await;
        if leaves_early {
            return client;
        }

        let sent = timeout(REST, client.send("/queue/witness").into_future()).await;
        let echo = timeout(REST, witness.next()).await;
        let works = sent == Ok(Ok(())) && matches!(echo, Ok(Some(_)));
        self.faults.check(works, "the client works when the network does", (sent, echo));
        drop(withdrawn);
        let consumers = QUEUES.map(|queue| self.broker.consumers(queue));
        self.faults.check(consumers == [0; 3], "no consumer is left", consumers);
        let network::State { open_transactions, connections, .. } = *self.network.state();
        self.faults.check(open_transactions == 0, "no transaction is left", open_transactions);
        self.faults.check(
            !self.is_calm || connections == 1,
            "no healthy session ends",
            connections,
        );
        client
    }

    async fn disturb(&mut self) {
        sleep(Duration::from_millis(self.rng.u64(..30_000))).await;
        // Half of the time requests are in flight when it happens.
        if self.rng.bool() {
            let stall = Duration::from_millis(self.rng.u64(..7_000));
            self.network.state().stalled_until = Instant::now() + stall;
            sleep(stall + Duration::from_millis(self.rng.u64(..3))).await;
        }
        let time = Duration::from_millis(self.rng.u64(..40_000));
        let connections = self.network.state().connections;
        match self.rng.u8(..9) {
            0 => self.network.cut(),
            1 => self.broker.restart(),
            2 => self.network.state().drops_bytes[self.rng.usize(..2)] = true,
            3 => self.network.state().stalled_until = Instant::now() + time,
            4 => {
                self.network.state().is_down = true;
                self.network.cut();
                sleep(time).await;
                self.network.state().is_down = false;
            }
            5 => {
                self.network.state().is_flapping = true;
                self.network.cut();
                sleep(time).await;
                self.network.state().is_flapping = false;
                let count = self.network.state().connections - connections;
                self.faults.check(count <= 12, "useless sessions become rare", count);
            }
            6 => {
                self.broker.stop();
                sleep(time).await;
                self.broker.start();
            }
            7 => {
                self.broker.pause();
                sleep(time).await;
                // Frames of an abandoned connection would otherwise race with those of the next.
                if self.network.state().connections != connections {
                    self.broker.cut();
                }
                self.broker.start();
            }
            // Some of these meet a session that is resubscribing.
            _ => {
                for _ in 0..100 {
                    self.broker.restart();
                    sleep(Duration::from_millis(self.rng.u64(..10))).await;
                }
            }
        }
    }

    /// Compares what the users were told with what the broker has. Returns the bodies that it has accepted.
    async fn check_messages(&self) -> Vec<String> {
        let reader = self.broker.config().connect().await.unwrap();
        let mut kept = self.reports.acknowledged.clone();
        for queue in QUEUES {
            let mut rest = reader.subscribe(queue).overflow(Overflow::Buffer).await.unwrap();
            while let Ok(Some(message)) = timeout(REST, rest.next()).await {
                let body = text(message.body());
                let is_consumed = self.reports.consumed.contains(&body);
                self.faults.check(!is_consumed, "a successful ACK consumes its message", &body);
                kept.insert(body);
            }
        }
        let bodies: Vec<_> =
            self.broker.received().iter().map(|frame| text(frame.body())).collect();
        let (mut seen, mut last) = (BTreeSet::new(), BTreeMap::new());
        for body in &bodies {
            let Some((sender, number)) = body.split_once(' ') else { continue };
            self.faults.check(kept.contains(body), "only an ACK consumes a message", body);
            let is_plain = sender.starts_with("user");
            if !seen.insert(body) {
                let is_chosen = is_plain && self.resend == Resend::AtLeastOnce;
                self.faults.check(is_chosen, "nothing is sent twice", body);
            } else if is_plain {
                let is_in_order = last.insert(sender, number) < Some(number);
                self.faults.check(is_in_order, "messages of one task are in order", body);
            }
        }
        for (body, &is_accepted) in &self.reports.is_accepted {
            let rule =
                if is_accepted { "nothing confirmed is lost" } else { "\"not sent\" is true" };
            self.faults.check(seen.contains(body) == is_accepted, rule, body);
        }
        bodies
    }
}

#[test]
fn random_users_on_a_bad_network_break_no_rule() {
    let default = if std::env::var_os("STOMP_TEST_FULL").is_some() { "0..100" } else { "0..20" };
    let seeds = std::env::var("SEEDS").unwrap_or(default.to_owned());
    let (start, end) = seeds.split_once("..").expect("SEEDS is a range such as 17..18");
    let (start, end): (u64, u64) = (start.parse().unwrap(), end.parse().unwrap());
    let (mut broken, mut messages, mut connections) = (BTreeMap::new(), 0, 0);
    for seed in start..end {
        let outcome = std::panic::catch_unwind(|| simulate(seed));
        let outcome = outcome.unwrap_or_else(|_| panic!("SEEDS={seed}..{}", seed + 1));
        messages += outcome.bodies.len();
        connections += outcome.connections;
        for (rule, example) in outcome.faults {
            broken.entry(rule).or_insert((0, seed, example)).0 += 1;
        }
    }
    let hours = (end - start) * WORK.as_secs() / 3600;
    println!(
        "seeds {seeds}: {hours} hours of work, {messages} messages, {connections} connections"
    );
    for (rule, (runs, seed, example)) in &broken {
        println!("broken in {runs} runs: {rule}; SEEDS={seed}..{}: {example}", seed + 1);
    }
    assert!(broken.is_empty());
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..3 {
        assert_eq!(simulate(seed), simulate(seed), "seed {seed}");
    }
}
