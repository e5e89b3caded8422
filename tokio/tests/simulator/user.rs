//! A task that uses the client at random, cancels calls, and records their results.

use core::future::{IntoFuture, pending};
use core::panic::AssertUnwindSafe;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;
use std::sync::Mutex;

use fastrand::Rng;
use futures_util::future::join_all;
use futures_util::{FutureExt, StreamExt};
use stomp_tokio::{
    AckMode, Client, Error, Message, SendError, Subscription, Transaction, WorkerError,
};
use tokio::time::{Instant, sleep, timeout};

use crate::{ECHO, FAILED, QUEUES, RECEIPT_TIMEOUT, REFUSED, Violations};

/// Longer than the total delay of a healthy network, and shorter than any timer of the client.
const NETWORK_DELAY: Duration = Duration::from_secs(4);
/// Longer than any job that does not hang.
const JOB_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct User {
    name: usize,
    client: Client,
    rng: Rng,
    /// Nothing goes wrong in this run, so every call has to succeed.
    is_healthy: bool,
    violations: Violations,
    last_number: u32,
    subscriptions: Vec<(Subscription, Mode)>,
    messages: Vec<Message>,
    transactions: Vec<(Transaction, Vec<String>)>,
    pub(crate) reports: Reports,
}

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Individual,
    Cumulative,
    OnTake,
    Default,
}

/// What the handler of one worker has done.
#[derive(Default)]
struct JobLog {
    /// The message ids of the deliveries.
    started: BTreeSet<String>,
    /// The bodies for which it has returned `Ok`.
    finished: Vec<String>,
    has_panicked: bool,
}

/// What the results of a user's calls claim about the broker.
#[derive(Default)]
pub(crate) struct Reports {
    /// Whether the broker accepted a body, for each body whose outcome the client reported.
    pub(crate) is_accepted: BTreeMap<String, bool>,
    /// The bodies that an ACK may have consumed.
    pub(crate) acknowledged: BTreeSet<String>,
    /// The bodies whose ACK succeeded on a connection that never failed.
    pub(crate) consumed: BTreeSet<String>,
}

impl User {
    pub(crate) fn new(
        name: usize,
        client: Client,
        rng: Rng,
        is_healthy: bool,
        violations: Violations,
    ) -> Self {
        Self {
            name,
            client,
            rng,
            is_healthy,
            violations,
            last_number: 0,
            subscriptions: Vec::new(),
            messages: Vec::new(),
            transactions: Vec::new(),
            reports: Reports::default(),
        }
    }

    pub(crate) async fn work(mut self, until: Instant) -> Self {
        let client = self.client.clone();
        while Instant::now() < until {
            match self.rng.u8(..20) {
                0..=3 => self.send(&client).await,
                4 => self.subscribe(&client).await,
                5..=7 => self.read().await,
                8 | 9 => self.settle().await,
                10 if self.transactions.len() < 2 => {
                    let begun = self.call(client.begin()).await.and_then(Result::ok);
                    let begun =
                        begun.map(|begun| if self.rng.bool() { begun.hold_acks() } else { begun });
                    self.transactions.extend(begun.map(|transaction| (transaction, Vec::new())));
                }
                10..=12 => self.use_transaction().await,
                13 => drop(self.call(client.stats()).await),
                14 => drop(take_random(&mut self.rng, &mut self.subscriptions)),
                15 => self.drain().await,
                16 => drop(self.call(client.flush()).await),
                17 => self.request(&client).await,
                18 => self.run_worker(&client).await,
                _ => sleep(Duration::from_millis(self.rng.u64(..60_000))).await,
            }
        }
        self
    }

    /// Awaits a call, or cancels it at some point.
    async fn call<T>(
        &mut self,
        call: impl IntoFuture<Output = Result<T, Error>>,
    ) -> Option<Result<T, Error>> {
        let name = core::any::type_name_of_val(&call);
        let result = match self.rng.u8(..10) {
            0 => call.into_future().now_or_never(),
            1 => timeout(Duration::from_millis(self.rng.u64(..30)), call.into_future()).await.ok(),
            _ => {
                let (limit, rule) = if self.is_healthy {
                    (NETWORK_DELAY, "no call waits for a timer or for another task to read")
                } else {
                    (RECEIPT_TIMEOUT + Duration::from_secs(1), "every call ends within its timeout")
                };
                let result = timeout(limit, call.into_future()).await.ok();
                self.violations.check(result.is_some(), rule, name);
                result
            }
        };
        if let Some(Err(error)) = &result {
            // Users acknowledge messages of subscriptions that they have dropped.
            let is_expected = !self.is_healthy || *error == Error::Stale;
            self.violations.check(is_expected, "no call fails on a healthy connection", error);
        }
        result
    }

    fn destination(&mut self) -> &'static str {
        if !self.is_healthy && self.rng.u8(..20) == 0 {
            return REFUSED;
        }
        self.rng.choice(QUEUES).unwrap()
    }

    fn body(&mut self, kind: &str) -> String {
        self.last_number += 1;
        format!("{kind}{} {:06}", self.name, self.last_number)
    }

    /// Some bodies are larger than the outbox, and need many reads and writes.
    fn padding_len(&mut self, is_burst: bool) -> usize {
        match self.rng.u8(..40) {
            0 if !is_burst => 100_000,
            1..=8 => 2_000,
            _ => 0,
        }
    }

    async fn send(&mut self, client: &Client) {
        let (destination, has_receipt) = (self.destination(), self.rng.u8(..5) > 0);
        let is_burst = destination != REFUSED && self.rng.u8(..40) == 0;
        let count = if is_burst { 150 } else { self.rng.usize(1..4) };
        let bodies: Vec<_> = (0..count).map(|_| self.body("user")).collect();
        let lifetime =
            (self.rng.u8(..4) == 0).then(|| Duration::from_millis(1 << self.rng.u8(..14)));
        let padding = " ".repeat(self.padding_len(is_burst));
        let sends = join_all(bodies.iter().map(|body| {
            let mut send = client.send(destination).body(format!("{body}{padding}"));
            if let Some(lifetime) = lifetime {
                send = send.expires(lifetime);
            }
            if has_receipt { send } else { send.no_receipt() }.into_future()
        }));
        let Some(Ok(results)) = self.call(sends.map(Ok)).await else { return };
        for (body, result) in bodies.into_iter().zip(results) {
            let has_expired = lifetime.is_some() && result == Err(SendError::Expired);
            let is_expected = result.is_ok() || has_expired || !self.is_healthy;
            self.violations.check(is_expected, "no call fails on a healthy connection", &result);
            let is_accepted = match &result {
                Ok(()) if has_receipt || self.is_healthy => true,
                Ok(()) | Err(SendError::Unknown { .. } | SendError::TimedOut) => continue,
                Err(error @ SendError::Rejected { .. }) => {
                    self.violations.check(
                        destination == REFUSED,
                        "only a call for the refused queue is rejected",
                        error,
                    );
                    let has_cause = destination != REFUSED
                        || [REFUSED, "shutting"]
                            .iter()
                            .any(|cause| error.to_string().contains(cause));
                    self.violations.check(has_cause, "an error reports its cause", error);
                    false
                }
                Err(_) => false,
            };
            self.reports.is_accepted.insert(body, is_accepted);
        }
    }

    async fn request(&mut self, client: &Client) {
        // Without a space, the final count of queued messages ignores this body.
        let body = self.body("request").replace(' ', "-");
        let request = client.request(ECHO, body.clone()).timeout(RECEIPT_TIMEOUT);
        if let Some(Ok(reply)) = self.call(request).await {
            self.violations.check(reply.body() == &body, "a request gets its own reply", body);
        }
    }

    async fn subscribe(&mut self, client: &Client) {
        let destination = self.destination();
        let subscribe = client.subscribe(destination);
        let (subscribe, mode) = match self.rng.u8(..5) {
            0 => (subscribe.ack_mode(AckMode::Client), Mode::Cumulative),
            1 => (subscribe.ack_on_take(), Mode::OnTake),
            2 if self.rng.bool() => (subscribe, Mode::Default),
            2 => (subscribe.prefetch(self.rng.u16(1..30)), Mode::Default),
            _ => (subscribe.ack_mode(AckMode::ClientIndividual), Mode::Individual),
        };
        let subscribe = subscribe.capacity(1 << self.rng.u8(..12));
        let subscribe = subscribe.header("prefetch-count", self.rng.u8(..30).to_string());
        match self.call(subscribe).await {
            Some(Ok(subscription)) => self.subscriptions.push((subscription, mode)),
            Some(Err(error @ Error::Rejected { .. })) => {
                self.violations.check(
                    destination == REFUSED,
                    "only a call for the refused queue is rejected",
                    error,
                );
            }
            Some(Err(_)) | None => {}
        }
    }

    /// Runs a worker whose jobs take up to a second, until it stops or is dropped. They can fail, panic,
    /// hang, and end their session.
    async fn run_worker(&mut self, client: &Client) {
        let time = Duration::from_millis(self.rng.u64(..10_000));
        let mut worker = client
            .subscribe(self.rng.choice(QUEUES).unwrap())
            .worker()
            .concurrency(self.rng.u16(1..9))
            .attempts(self.rng.u32(1..4))
            .until(sleep(time));
        if self.rng.bool() {
            worker = worker.dead_letter(FAILED);
        }
        let has_timeout = self.rng.bool();
        if has_timeout {
            worker = worker.timeout(JOB_TIMEOUT);
        }
        let (rng, log) = (Mutex::new(self.rng.fork()), Mutex::new(JobLog::default()));
        let (violations, is_healthy) = (&self.violations, self.is_healthy);
        let run = worker.run(async |job| {
            let id = job.header("message-id").unwrap().into_owned();
            let is_retry = !log.lock().unwrap().started.insert(id);
            let rule = "a job of a lost session is not retried";
            violations.check(!is_retry || !job.is_stale(), rule, job);

            let millis = rng.lock().unwrap().u64(..1000);
            sleep(Duration::from_millis(millis)).await;
            match millis % 40 {
                0..8 => return Err("failed"),
                8 => {
                    log.lock().unwrap().has_panicked = true;
                    // Unlike `panic!`, this prints nothing.
                    resume_unwind(Box::new(()));
                }
                9..12 if has_timeout => pending().await,
                12 | 13 if has_timeout && !is_healthy => {
                    return client.send(REFUSED).await.map_err(|_| "refused");
                }
                _ => {}
            }
            log.lock().unwrap().finished.push(text(job.body()));
            Ok(())
        });
        // A stop can wait for a job, two forwards, an ACK and UNSUBSCRIBE, and then flushes.
        let wait = if self.is_healthy { NETWORK_DELAY } else { RECEIPT_TIMEOUT };
        let is_dropped = self.rng.u8(..4) == 0;
        let limit = if is_dropped { time / 2 } else { time + 6 * wait };
        let result = timeout(limit, AssertUnwindSafe(run).catch_unwind()).await;
        self.violations.check(is_dropped || result.is_ok(), "a worker stops in time", self.name);

        let JobLog { finished, has_panicked, .. } = log.into_inner().unwrap();
        self.reports.acknowledged.extend(finished.iter().cloned());
        let Ok(result) = result else { return };
        let rule = "a worker panics if and only if its handler does";
        self.violations.check(result.is_err() == has_panicked, rule, has_panicked);
        if self.is_healthy {
            let is_expected = matches!(
                result,
                Ok(Ok(()) | Err(WorkerError::Job(_) | WorkerError::TimedOut)) | Err(_)
            );
            self.violations.check(is_expected, "no call fails on a healthy connection", result);
            self.reports.consumed.extend(finished);
        }
    }

    async fn read(&mut self) {
        let Some((mut subscription, mode)) = take_random(&mut self.rng, &mut self.subscriptions)
        else {
            return;
        };
        for _ in 0..self.rng.u8(1..20) {
            let next = timeout(Duration::from_millis(50), subscription.recv()).await;
            let Ok(Ok(message)) = next else { break };
            if mode == Mode::Default && self.rng.u8(..4) > 0 {
                self.ack(&message).await;
            }
            self.keep(message, mode);
        }
        self.subscriptions.push((subscription, mode));
    }

    async fn drain(&mut self) {
        let Some((mut subscription, mode)) = take_random(&mut self.rng, &mut self.subscriptions)
        else {
            return;
        };
        subscription.drain();
        let rest = timeout(RECEIPT_TIMEOUT, subscription.collect::<Vec<_>>()).await;
        self.violations.check(rest.is_ok(), "a drained subscription ends", self.name);
        // A subscription that had already ended yields its reason.
        for message in rest.unwrap_or_default().into_iter().flatten() {
            let is_usable = !self.is_healthy || !message.is_stale();
            self.violations.check(is_usable, "a drained message can be acknowledged", &message);
            self.keep(message, mode);
        }
    }

    fn keep(&mut self, message: Message, mode: Mode) {
        // In the other modes a message can be consumed without a call of its own `ack`.
        if matches!(mode, Mode::Cumulative | Mode::OnTake) {
            self.reports.acknowledged.insert(text(message.body()));
        }
        self.messages.push(message);
    }

    async fn ack(&mut self, message: &Message) {
        self.reports.acknowledged.insert(text(message.body()));
        if self.call(message.ack()).await == Some(Ok(())) && self.is_healthy {
            self.reports.consumed.insert(text(message.body()));
        }
    }

    async fn settle(&mut self) {
        for _ in 0..self.rng.u8(1..30) {
            let Some(message) = take_random(&mut self.rng, &mut self.messages) else {
                return;
            };
            match self.rng.u8(..8) {
                0 => continue,
                1 => drop(self.call(message.nack()).await),
                _ => self.ack(&message).await,
            }
            // Some messages are settled twice.
            if self.rng.u8(..8) == 0 {
                self.messages.push(message);
            }
        }
    }

    async fn use_transaction(&mut self) {
        let Some((transaction, mut bodies)) = take_random(&mut self.rng, &mut self.transactions)
        else {
            return;
        };
        let body = self.body("transaction");
        if self.call(transaction.send(QUEUES[0]).body(body.clone())).await == Some(Ok(())) {
            bodies.push(body);
        }
        if let Some(message) = take_random(&mut self.rng, &mut self.messages) {
            self.reports.acknowledged.insert(text(message.body()));
            self.call(transaction.ack(&message)).await;
        }
        let is_committed = match self.rng.u8(..3) {
            0 => return self.transactions.push((transaction, bodies)),
            1 => false,
            _ if self.call(transaction.commit()).await == Some(Ok(())) => true,
            _ => return,
        };
        self.reports.is_accepted.extend(bodies.into_iter().map(|body| (body, is_committed)));
    }
}

fn take_random<T>(rng: &mut Rng, items: &mut Vec<T>) -> Option<T> {
    (!items.is_empty()).then(|| items.swap_remove(rng.usize(..items.len())))
}

/// Returns a body without its padding.
pub(crate) fn text(body: &[u8]) -> String {
    let start = &body[..body.len().min(32)];
    String::from_utf8_lossy(start).trim_end().to_owned()
}
