//! The README's worker on the quorum queues of a three-node RabbitMQ cluster, while one node fails.
//!
//! `tests/interop/run --only cluster` starts the nodes, and a `stomp-broker --amqp` for each of the
//! first two. It causes the faults that this test [requests](request).

#[expect(dead_code, reason = "the test calls `work` with failover addresses instead of `main`")]
#[path = "../../examples/worker.rs"]
mod worker;

use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use core::time::Duration;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::Arc;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{Address, Client, Config};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::fixture::number;

/// The sender stays this many jobs ahead, so that a fault finds confirmed jobs in the queue.
const BACKLOG: usize = 200;
/// The number of sends in flight. With only one, the worker could catch up with the sender.
const CONCURRENCY: usize = 4;
/// Work has resumed when this many jobs that were sent after a fault have their results.
const PROGRESS: usize = 100;
/// A step can wait this long for the timeouts after which clients and nodes give up on a frozen node.
const FAILOVER: Duration = Duration::from_secs(180);
/// The delays between the worker's 30 attempts add up to at most this.
const ALL_ATTEMPTS: Duration = Duration::from_mins(11);
/// No fault hits this node. The results are counted there.
const HEALTHY_NODE: usize = 2;

#[tokio::test]
#[ignore = "needs tests/interop/run, which starts the cluster"]
async fn worker_resumes_and_loses_no_confirmed_job() {
    println!("| fault | route | confirmed jobs | lost | duplicate results | longest pause |");
    println!("|---|---|--:|--:|--:|--:|");

    let cases = fail_node("drain", 0).await;
    request("revive 0").await;
    join_all(cases.into_iter().map(Case::finish)).await;

    // The jobs that the frozen node holds can return as late as its thaw.
    let cases = fail_node("freeze", 1).await;
    request("thaw 1").await;
    join_all(cases.into_iter().map(Case::finish)).await;

    let cases = fail_node("kill", 0).await;
    join_all(cases.iter().map(Case::skips_undeliverable_reply)).await;
    join_all(cases.into_iter().map(Case::finish)).await;
}

/// Starts a worker on each route, causes the fault, and waits until work resumes without `node`.
async fn fail_node(fault: &'static str, node: usize) -> Vec<Case> {
    let routes = [("direct", ports("NODES")), ("brokers", ports("BROKERS"))];
    let cases = join_all(routes.map(|(route, ports)| Case::start(fault, route, ports, node))).await;
    for case in &cases {
        request(&format!("check {node} {}", case.name())).await;
    }
    for case in &cases {
        case.prepare_for_fault().await;
    }
    request(&format!("{fault} {node}")).await;
    join_all(cases.iter().map(Case::resumes_elsewhere)).await;
    cases
}

/// Asks `tests/interop/harness/cluster.py` to act on a node, and waits until it has.
async fn request(line: &str) {
    let mut control = TcpStream::connect(("127.0.0.1", ports("CONTROL")[0])).await.unwrap();
    control.write_all(format!("{line}\n").as_bytes()).await.unwrap();
    let mut response = String::new();
    control.read_to_string(&mut response).await.unwrap();
    assert_eq!(response, "ok", "{line}");
}

fn ports(name: &str) -> Vec<u16> {
    let list = std::env::var(format!("STOMP_CLUSTER_{name}"));
    let list = list.expect("run tests/interop/run --only cluster");
    list.split(',').map(|port| port.parse().unwrap()).collect()
}

fn address(port: u16, virtual_host: &str) -> Address {
    format!("stomp://guest:guest@127.0.0.1:{port}/{virtual_host}").parse().unwrap()
}

/// A sender and a worker on one route, under one fault.
struct Case {
    fault: &'static str,
    route: &'static str,
    tally: watch::Sender<Tally>,
    sender: Client,
    sender_failover: Arc<Failover>,
    worker_failover: Arc<Failover>,
    /// The temporary queue of a requester that is connected to the failing node.
    reply_to: String,
    _requester: Client,
    _tasks: JoinSet<()>,
}

impl Case {
    /// Returns when jobs are being processed through `ports[node]`.
    async fn start(
        fault: &'static str,
        route: &'static str,
        mut ports: Vec<u16>,
        node: usize,
    ) -> Self {
        let name = format!("{fault}-{route}");
        ports.rotate_left(node);
        let sender_failover = Arc::new(Failover::default());
        let worker_failover = Arc::new(Failover::default());
        let sender = sender_failover.config(&ports, &name).connect().await.unwrap();
        // The node on which a queue is declared becomes its leader.
        for queue in ["/queue/jobs", "/queue/results", "/queue/jobs.failed", "/queue/requests"] {
            let subscription = sender.subscribe(queue).ack_on_take().await.unwrap();
            subscription.unsubscribe().await.unwrap();
        }
        let healthy = address(self::ports("NODES")[HEALTHY_NODE], &name);
        let observer = Config::recommended(healthy).connect().await.unwrap();
        let requester = Config::recommended(address(ports[0], &name)).connect().await.unwrap();
        let reply_to = reply_queue(&requester, &observer).await;

        let tally = watch::Sender::new(Tally::default());
        let mut tasks = JoinSet::new();
        tasks.spawn(run_sender(sender.clone(), tally.clone()));
        tasks.spawn(count_results(observer, tally.clone()));
        wait_for(&tally, &name, "the backlog", |tally| tally.waiting.len() >= BACKLOG).await;
        tasks.spawn(run_worker(worker_failover.config(&ports, &name), tally.clone()));
        wait_for(&tally, &name, "the first results", |tally| tally.results.len() >= PROGRESS).await;
        Self {
            fault,
            route,
            tally,
            sender,
            sender_failover,
            worker_failover,
            reply_to,
            _requester: requester,
            _tasks: tasks,
        }
    }

    /// Returns the name of the case, which is also that of its virtual host.
    fn name(&self) -> String {
        format!("{}-{}", self.fault, self.route)
    }

    async fn prepare_for_fault(&self) {
        let has_backlog = |tally: &Tally| tally.waiting.len() >= BACKLOG / 2;
        wait_for(&self.tally, &self.name(), "jobs to put at risk", has_backlog).await;
        self.sender_failover.is_allowed.store(true, Ordering::Relaxed);
        self.worker_failover.is_allowed.store(true, Ordering::Relaxed);
        self.tally.send_modify(|tally| tally.longest_pause = Duration::ZERO);
    }

    /// Checks that the fault drove every connection to another address, and that work continues.
    async fn resumes_elsewhere(&self) {
        self.resumes().await;
        let moved = |failover: &Failover| failover.connections.load(Ordering::Relaxed);
        assert!(moved(&self.sender_failover) >= 1, "{}: the sender did not fail over", self.name());
        assert!(moved(&self.worker_failover) >= 1, "{}: the worker did not fail over", self.name());
        self.tally.send_modify(|tally| tally.failover_pause = tally.longest_pause);
    }

    async fn resumes(&self) {
        let next_job = self.tally.borrow().next_job;
        let has_resumed = |tally: &Tally| tally.results.range(next_job..).count() >= PROGRESS;
        wait_for(&self.tally, &self.name(), "new results", has_resumed).await;
    }

    /// Checks that the worker continues if a requester's node is down, and sets that job aside in the
    /// end. RabbitMQ refuses the reply without an ERROR, so the job first uses all its attempts.
    async fn skips_undeliverable_reply(&self) {
        let job = take_job_number(&self.tally);
        let send = self.sender.send("/queue/jobs").header("reply-to", self.reply_to.as_str());
        send.header("persistent", "true").body(job.to_string()).await.unwrap();
        self.resumes().await;
        let has_failed = |tally: &Tally| tally.failed.contains(&job);
        let _ = timeout(ALL_ATTEMPTS, self.tally.subscribe().wait_for(has_failed)).await;
        wait_for(&self.tally, &self.name(), "the job in jobs.failed", has_failed).await;
        self.resumes().await;
    }

    /// Stops the sender, checks that no confirmed job is missing, and prints a row of the table.
    async fn finish(self) {
        self.tally.send_modify(|tally| tally.is_stopping = true);
        let is_complete = |tally: &Tally| tally.has_stopped && tally.waiting.is_empty();
        wait_for(&self.tally, &self.name(), "every confirmed job", is_complete).await;
        let tally = self.tally.borrow();
        println!(
            "| {} | {} | {} | {} | {} | {:.1} s |",
            self.fault,
            self.route,
            tally.confirmed,
            tally.waiting.len(),
            tally.duplicates,
            tally.failover_pause.as_secs_f64(),
        );
    }
}

/// Keeps clients on their first address until the fault, so that it cannot miss them.
#[derive(Default)]
struct Failover {
    is_allowed: AtomicBool,
    /// The number of connections that were opened to other addresses.
    connections: AtomicUsize,
}

impl Failover {
    fn config(self: &Arc<Self>, ports: &[u16], virtual_host: &str) -> Config {
        let first = ports[0];
        let mut config = Config::recommended(address(first, virtual_host));
        for port in &ports[1..] {
            config = config.or(address(*port, virtual_host));
        }
        let failover = Arc::clone(self);
        config.connector(move |address| Arc::clone(&failover).open(address.port(), first))
    }

    async fn open(self: Arc<Self>, port: u16, first: u16) -> std::io::Result<TcpStream> {
        if port != first && !self.is_allowed.load(Ordering::Relaxed) {
            return Err(ErrorKind::ConnectionRefused.into());
        }
        let socket = TcpStream::connect(("127.0.0.1", port)).await?;
        socket.set_nodelay(true)?;
        if port != first {
            self.connections.fetch_add(1, Ordering::Relaxed);
        }
        Ok(socket)
    }
}

/// What has happened to the jobs of one case. A job's body is its number, and so is its result.
#[derive(Default)]
struct Tally {
    next_job: u32,
    confirmed: usize,
    /// The confirmed jobs that have reached neither `/queue/results` nor `/queue/jobs.failed`.
    waiting: BTreeSet<u32>,
    results: BTreeSet<u32>,
    failed: BTreeSet<u32>,
    duplicates: usize,
    last_confirmation: Option<Instant>,
    /// The longest time between two confirmations since the fault. It includes a pause of the
    /// worker, because the sender then waits for the backlog to shrink.
    longest_pause: Duration,
    /// The value of `longest_pause` when work had resumed.
    failover_pause: Duration,
    is_stopping: bool,
    has_stopped: bool,
    /// Why the worker or the observer ended. Neither ever should.
    exit: Option<String>,
}

async fn wait_for(
    tally: &watch::Sender<Tally>,
    case: &str,
    what: &str,
    is_done: impl Fn(&Tally) -> bool,
) {
    let mut changes = tally.subscribe();
    let change = changes.wait_for(|tally| is_done(tally) || tally.exit.is_some());
    let is_in_time = timeout(FAILOVER + HANG_TIMEOUT, change).await.is_ok();
    let Tally { confirmed, waiting, exit, .. } = &*tally.borrow();
    assert_eq!(*exit, None, "{case}: while waiting for {what}");
    assert!(
        is_in_time,
        "{case}: timed out waiting for {what}; of {confirmed} confirmed jobs, these are missing: \
         {waiting:?}"
    );
}

fn take_job_number(tally: &watch::Sender<Tally>) -> u32 {
    let job = tally.borrow().next_job;
    tally.send_modify(|tally| tally.next_job += 1);
    job
}

async fn run_sender(sender: Client, tally: watch::Sender<Tally>) {
    join_all((0..CONCURRENCY).map(|_| send_jobs(&sender, &tally))).await;
    tally.send_modify(|tally| tally.has_stopped = true);
}

/// Sends each job once, so that a resend cannot hide the loss of a confirmed one.
async fn send_jobs(sender: &Client, tally: &watch::Sender<Tally>) {
    let mut changes = tally.subscribe();
    loop {
        changes.wait_for(|tally| tally.waiting.len() < BACKLOG || tally.is_stopping).await.unwrap();
        if tally.borrow().is_stopping {
            break;
        }
        let job = take_job_number(tally);
        let send = sender.send("/queue/jobs").header("persistent", "true").body(job.to_string());
        if send.await.is_err() {
            sleep(Duration::from_millis(100)).await;
            continue;
        }
        tally.send_modify(|tally| {
            tally.confirmed += 1;
            if let Some(last) = tally.last_confirmation.replace(Instant::now()) {
                tally.longest_pause = tally.longest_pause.max(last.elapsed());
            }
            // A result can overtake the receipt of its job.
            if !tally.results.contains(&job) && !tally.failed.contains(&job) {
                tally.waiting.insert(job);
            }
        });
    }
}

async fn run_worker(config: Config, tally: watch::Sender<Tally>) {
    let result = worker::work(config, "/queue/jobs", core::future::pending::<()>()).await;
    tally.send_modify(|tally| tally.exit = Some(format!("the worker returned {result:?}")));
}

async fn count_results(observer: Client, tally: watch::Sender<Tally>) {
    let results = observer.subscribe("/queue/results").ack_on_take().await.unwrap();
    let failed = observer.subscribe("/queue/jobs.failed").ack_on_take().await.unwrap();
    let mut messages = stream::select(results, failed);
    while let Some(Ok(message)) = messages.next().await {
        let job = number(&message);
        tally.send_modify(|tally| {
            tally.waiting.remove(&job);
            if message.destination().ends_with(".failed") {
                tally.failed.insert(job);
                return;
            }
            if !tally.results.insert(job) {
                tally.duplicates += 1;
            }
        });
    }
    tally.send_modify(|tally| tally.exit = Some(format!("the observer ended: {messages:?}")));
}

/// Creates a temporary queue of `requester`, and returns the destination that others use for it.
async fn reply_queue(requester: &Client, observer: &Client) -> String {
    requester.send("/queue/requests").header("reply-to", "/temp-queue/replies").await.unwrap();
    let mut requests = observer.subscribe("/queue/requests").ack_on_take().await.unwrap();
    let request = timeout(HANG_TIMEOUT, requests.recv()).await.unwrap().unwrap();
    request.header("reply-to").unwrap().into_owned()
}
