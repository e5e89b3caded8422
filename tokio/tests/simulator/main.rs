//! Random users share a client over a network that fails at random, on a paused clock.
//!
//! The seed determines the whole run. `SEEDS=17..18` replays one run, and a wider range searches longer:
//!
//! ```sh
//! SEEDS=0..10000 cargo test -p stomp-tokio --test simulator -- --nocapture
//! ```

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod backlog;
mod memory;
mod network;
mod slow_topics;
mod threads;
mod user;
mod worker;

use core::fmt::Debug;
use core::future::{IntoFuture, ready};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use fastrand::Rng;
use network::Network;
use stomp_tokio::proto::Limits;
use stomp_tokio::testing::Broker;
use stomp_tokio::{Client, HeartBeat, Resend, Version};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use user::{Reports, User, text};

const QUEUES: [&str; 3] = ["/queue/a", "/queue/b", "/queue/c"];
/// A second client answers each request to this queue with the same body.
const ECHO: &str = "/queue/echo";
/// The workers forward their failed jobs to this queue.
const FAILED: &str = "/queue/failed";
const REFUSED: &str = "/queue/refused";
/// In some runs the broker refuses this queue after the client has subscribed.
const REFUSED_LATER: &str = "/queue/refused_later";
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(20);
const WORK_TIME: Duration = Duration::from_secs(300);
/// Longer than every timeout and every wait between attempts.
const IDLE_TIME: Duration = Duration::from_secs(120);
const MAX_IDLE_BYTES: i64 = 96 << 10;

/// The rules that a run has broken, each with its first example.
#[derive(Clone, Default)]
struct Violations(Arc<Mutex<BTreeMap<&'static str, String>>>);

impl Violations {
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
    /// No failure is injected in this run.
    is_healthy: bool,
    resend: Resend,
    violations: Violations,
    reports: Reports,
    /// The client's connection task holds a clone, so the reference count shows when it has ended.
    task: Arc<()>,
}

#[derive(Debug, PartialEq)]
struct Outcome {
    violations: BTreeMap<&'static str, String>,
    bodies: Vec<String>,
    connections: u32,
}

fn simulate(seed: u64) -> Outcome {
    // The client takes its back-off jitter from the thread's generator.
    fastrand::seed(seed);
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    let _clock = runtime.enter();
    let (mut rng, broker) = (Rng::with_seed(seed), Broker::new());
    broker.refuse(REFUSED);
    let mut run = Run {
        network: Network::new(broker.clone(), rng.fork()),
        broker,
        is_healthy: rng.u8(..4) == 0,
        resend: if rng.bool() { Resend::AtLeastOnce } else { Resend::Never },
        rng,
        violations: Violations::default(),
        reports: Reports::default(),
        task: Arc::new(()),
    };
    let client = runtime.block_on(run.work());
    if run.rng.bool() {
        // Cut the connection first, so that the measurement covers only the client's own memory.
        run.network.state().is_down = true;
        run.network.cut();
        runtime.block_on(sleep(IDLE_TIME));
        let change = allocation_counter::measure(|| {
            drop(client);
            runtime.block_on(sleep(IDLE_TIME));
        });
        let held = -change.bytes_current;
        run.violations.check(held < MAX_IDLE_BYTES, "an idle client holds little memory", held);
    } else {
        drop(client);
        runtime.block_on(sleep(IDLE_TIME));
    }
    run.violations.check(
        Arc::strong_count(&run.task) == 1,
        "the connection task ends with the client",
        (),
    );
    let error = run.network.state().protocol_error.take();
    run.violations.check(error.is_none(), "the broker accepts every frame", error);
    let bodies = runtime.block_on(run.check_messages());
    runtime.block_on(backlog::read_backlog(run.rng.fork(), run.violations.clone()));
    let violations = run.violations.0.lock().unwrap().clone();
    Outcome { violations, bodies, connections: run.network.state().connections }
}

async fn echo(client: Client) {
    let mut requests = client.subscribe(ECHO).ack_on_take().await.unwrap();
    while let Ok(request) = requests.recv().await {
        drop(request.reply().unwrap().body(request.body().clone()).await);
    }
}

impl Run {
    async fn connect(&mut self) -> Client {
        let (network, task) = (self.network.clone(), Arc::clone(&self.task));
        let mut config = self.broker.config();
        // Most healthy runs have no timers, because a timer would hide a missed wake-up.
        if !self.is_healthy || self.rng.u8(..4) == 0 {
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
        let mut probe = client.subscribe("/queue/probe").await.unwrap();
        let refused_later = client.subscribe(REFUSED_LATER).await.unwrap();
        if self.rng.u8(..4) == 0 {
            self.broker.refuse(REFUSED_LATER);
        }
        let until = Instant::now() + WORK_TIME;
        let mut users = Vec::new();
        for name in 0..self.rng.usize(1..5) {
            let user = User::new(
                name,
                client.clone(),
                self.rng.fork(),
                self.is_healthy,
                self.violations.clone(),
            );
            users.push(tokio::spawn(user.work(until)));
        }
        let disconnects_early = !self.is_healthy && self.rng.u8(..5) == 0;
        if disconnects_early {
            let (client, violations) = (client.clone(), self.violations.clone());
            let wait = WORK_TIME.mul_f64(self.rng.f64());
            tokio::spawn(async move {
                sleep(wait).await;
                let limit = Limits::CLIENT.max_disconnect_timeout + Duration::from_secs(2);
                let result = timeout(limit, client.disconnect()).await;
                violations.check(
                    result.is_ok(),
                    "every call ends within its timeout",
                    "disconnect",
                );
            });
        }
        while !self.is_healthy && Instant::now() < until {
            self.inject_failure().await;
        }
        for user in users {
            let reports = user.await.unwrap().reports;
            self.reports.is_accepted.extend(reports.is_accepted);
            self.reports.acknowledged.extend(reports.acknowledged);
            self.reports.consumed.extend(reports.consumed);
        }
        sleep(IDLE_TIME).await;
        if disconnects_early {
            return client;
        }

        let sent = timeout(IDLE_TIME, client.send("/queue/probe").into_future()).await;
        let echo = timeout(IDLE_TIME, probe.recv()).await;
        let works = sent == Ok(Ok(())) && matches!(echo, Ok(Ok(_)));
        self.violations.check(works, "the client works when the network does", (sent, echo));
        drop(refused_later);
        let consumers = QUEUES.map(|queue| self.broker.consumers(queue));
        self.violations.check(
            consumers == [0; 3],
            "dropped subscriptions leave no consumer",
            consumers,
        );
        let network::State { open_transactions, connections, .. } = *self.network.state();
        self.violations.check(
            open_transactions == 0,
            "no transaction stays open",
            open_transactions,
        );
        self.violations.check(
            !self.is_healthy || connections == 1,
            "no healthy session ends",
            connections,
        );
        client
    }

    async fn inject_failure(&mut self) {
        sleep(Duration::from_millis(self.rng.u64(..30_000))).await;
        // Stall the network before half of the failures, so that they hit requests in flight.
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
                self.violations.check(
                    count <= 12,
                    "the client backs off from sessions that end at once",
                    count,
                );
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
            // Some of these restarts hit a session that is resubscribing.
            _ => {
                for _ in 0..100 {
                    self.broker.restart();
                    sleep(Duration::from_millis(self.rng.u64(..10))).await;
                }
            }
        }
    }

    /// Compares the results of the users' calls with the broker's queues. Returns the accepted bodies.
    async fn check_messages(&self) -> Vec<String> {
        let reader = self.broker.config().connect().await.unwrap();
        let mut accounted_for = self.reports.acknowledged.clone();
        for queue in QUEUES {
            let mut rest = reader.subscribe(queue).ack_on_take().await.unwrap();
            while let Ok(Ok(message)) = timeout(IDLE_TIME, rest.recv()).await {
                let body = text(message.body());
                let is_consumed = self.reports.consumed.contains(&body);
                self.violations.check(!is_consumed, "a successful ACK consumes its message", &body);
                accounted_for.insert(body);
            }
        }
        let mut bodies = Vec::new();
        for frame in self.broker.received() {
            if frame.header("destination").as_deref() == Some(FAILED) {
                accounted_for.insert(text(frame.body()));
            } else {
                bodies.push(text(frame.body()));
            }
        }
        let (mut seen, mut last) = (BTreeSet::new(), BTreeMap::new());
        for body in &bodies {
            let Some((sender, number)) = body.split_once(' ') else { continue };
            self.violations.check(
                accounted_for.contains(body),
                "only an ACK consumes a message",
                body,
            );
            let is_outside_transaction = sender.starts_with("user");
            if !seen.insert(body) {
                let is_allowed = is_outside_transaction && self.resend == Resend::AtLeastOnce;
                self.violations.check(is_allowed, "nothing is sent twice", body);
            } else if is_outside_transaction {
                let is_in_order = last.insert(sender, number) < Some(number);
                self.violations.check(is_in_order, "messages of one task are in order", body);
            }
        }
        for (body, &is_accepted) in &self.reports.is_accepted {
            let rule = if is_accepted {
                "nothing confirmed is lost"
            } else {
                "a message reported as not sent never arrives"
            };
            self.violations.check(seen.contains(body) == is_accepted, rule, body);
        }
        bodies
    }
}

#[test]
fn random_users_on_a_bad_network_break_no_rule() {
    let default = stomp_test::quick_or_full("0..10", "0..100");
    let seeds = std::env::var("SEEDS").unwrap_or(default.to_owned());
    let (start, end) = seeds.split_once("..").expect("SEEDS is a range such as 17..18");
    let (start, end): (u64, u64) = (start.parse().unwrap(), end.parse().unwrap());
    let (mut broken, mut messages, mut connections) = (BTreeMap::new(), 0, 0);
    for seed in start..end {
        let outcome = std::panic::catch_unwind(|| simulate(seed));
        let outcome = outcome.unwrap_or_else(|_| panic!("SEEDS={seed}..{}", seed + 1));
        messages += outcome.bodies.len();
        connections += outcome.connections;
        for (rule, example) in outcome.violations {
            broken.entry(rule).or_insert((0, seed, example)).0 += 1;
        }
    }
    let hours = (end - start) * WORK_TIME.as_secs() / 3600;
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
    for seed in 0..stomp_test::quick_or_full(1, 3) {
        assert_eq!(simulate(seed), simulate(seed), "seed {seed}");
    }
}
