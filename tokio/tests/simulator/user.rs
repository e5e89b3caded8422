//! A task that uses the client at random, gives calls up, and writes down what it was told.

use core::future::IntoFuture;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use futures_util::FutureExt;
use futures_util::future::join_all;
use stomp_tokio::{AckMode, Client, Error, Message, SendError, Subscription, Transaction};
use tokio::time::{Instant, sleep, timeout};

use crate::{Faults, QUEUES, RECEIPT_TIMEOUT, REFUSED};

pub(crate) struct User {
    name: usize,
    client: Client,
    rng: Rng,
    /// Nothing goes wrong in this run, so every call has to succeed.
    is_calm: bool,
    faults: Faults,
    last_number: u32,
    subscriptions: Vec<Subscription>,
    messages: Vec<Message>,
    transactions: Vec<(Transaction, Vec<String>)>,
    pub(crate) diary: Diary,
}

#[derive(Default)]
pub(crate) struct Diary {
    /// For each body of which the client has said it: whether the broker has accepted it.
    pub(crate) is_accepted: BTreeMap<String, bool>,
    pub(crate) acknowledged: BTreeSet<String>,
}

impl User {
    pub(crate) fn new(
        name: usize,
        client: Client,
        rng: Rng,
        is_calm: bool,
        faults: Faults,
    ) -> Self {
        Self {
            name,
            client,
            rng,
            is_calm,
            faults,
            last_number: 0,
            subscriptions: Vec::new(),
            messages: Vec::new(),
            transactions: Vec::new(),
            diary: Diary::default(),
        }
    }

    pub(crate) async fn work(mut self, until: Instant) -> Self {
        let client = self.client.clone();
        while Instant::now() < until {
            match self.rng.u8(..16) {
                0..=3 => self.send(&client).await,
                4 => self.subscribe(&client).await,
                5..=7 => self.read().await,
                8 | 9 => self.settle().await,
                10 if self.transactions.len() < 2 => {
                    let begun = self.call(client.begin()).await.and_then(Result::ok);
                    self.transactions.extend(begun.map(|transaction| (transaction, Vec::new())));
                }
                10..=12 => self.use_transaction().await,
                13 => drop(self.call(client.stats()).await),
                14 => drop(take(&mut self.rng, &mut self.subscriptions)),
                _ => sleep(Duration::from_millis(self.rng.u64(..60_000))).await,
            }
        }
        self
    }

    /// Awaits a call, or gives it up at some point.
    async fn call<T>(
        &mut self,
        call: impl IntoFuture<Output = Result<T, Error>>,
    ) -> Option<Result<T, Error>> {
        let result = match self.rng.u8(..10) {
            0 => call.into_future().now_or_never(),
            1 => timeout(Duration::from_millis(self.rng.u64(..30)), call.into_future()).await.ok(),
            _ => {
                let limit = RECEIPT_TIMEOUT + Duration::from_secs(1);
                let result = timeout(limit, call.into_future()).await.ok();
                let rule = if self.is_calm {
                    "no call waits for somebody else's reader"
                } else {
                    "every call ends within its time"
                };
                self.faults.check(result.is_some(), rule, self.name);
                result
            }
        };
        if let Some(Err(error)) = &result {
            self.faults.check(!self.is_calm, "no call fails on a healthy connection", error);
        }
        result
    }

    fn destination(&mut self) -> &'static str {
        if !self.is_calm && self.rng.u8(..20) == 0 {
            return REFUSED;
        }
        self.rng.choice(QUEUES).unwrap()
    }

    fn body(&mut self, kind: &str) -> String {
        self.last_number += 1;
        format!("{kind}{} {:06}", self.name, self.last_number)
    }

    async fn send(&mut self, client: &Client) {
        let (destination, has_receipt) = (self.destination(), self.rng.u8(..5) > 0);
        let is_burst = destination != REFUSED && self.rng.u8(..40) == 0;
        let count = if is_burst { 150 } else { self.rng.usize(1..4) };
        let bodies: Vec<_> = (0..count).map(|_| self.body("user")).collect();
        let sends = join_all(bodies.iter().map(|body| {
            let send = client.send(destination).body(body.clone());
            if has_receipt { send } else { send.no_receipt() }.into_future()
        }));
        let Some(Ok(results)) = self.call(sends.map(Ok)).await else { return };
        for (body, result) in bodies.into_iter().zip(results) {
            let is_right = result.is_ok() || !self.is_calm;
            self.faults.check(is_right, "no call fails on a healthy connection", &result);
            let is_accepted = match &result {
                Ok(()) if has_receipt || self.is_calm => true,
                Ok(()) | Err(SendError::Unknown { .. } | SendError::TimedOut) => continue,
                Err(error @ SendError::Rejected { .. }) => {
                    self.faults.check(
                        destination == REFUSED,
                        "only what was refused is rejected",
                        error,
                    );
                    let has_cause = destination != REFUSED
                        || [REFUSED, "shutting"].iter().any(|it| error.to_string().contains(it));
                    self.faults.check(has_cause, "an error says its cause", error);
                    false
                }
                Err(_) => false,
            };
            self.diary.is_accepted.insert(body, is_accepted);
        }
    }

    async fn subscribe(&mut self, client: &Client) {
        let destination = self.destination();
        let subscribe = client.subscribe(destination).ack_mode(AckMode::ClientIndividual);
        let subscribe = subscribe.capacity(1 << self.rng.u8(..12));
        let subscribe = subscribe.header("prefetch-count", self.rng.u8(..30).to_string());
        match self.call(subscribe).await {
            Some(Ok(subscription)) => self.subscriptions.push(subscription),
            Some(Err(error @ Error::Rejected { .. })) => {
                self.faults.check(
                    destination == REFUSED,
                    "only what was refused is rejected",
                    error,
                );
            }
            Some(Err(_)) | None => {}
        }
    }

    async fn read(&mut self) {
        let Some(mut subscription) = take(&mut self.rng, &mut self.subscriptions) else { return };
        for _ in 0..self.rng.u8(1..20) {
            let next = timeout(Duration::from_millis(50), subscription.next()).await;
            let Ok(Some(message)) = next else { break };
            self.messages.push(message);
        }
        self.subscriptions.push(subscription);
    }

    async fn settle(&mut self) {
        for _ in 0..self.rng.u8(1..30) {
            let Some(message) = take(&mut self.rng, &mut self.messages) else { return };
            match self.rng.u8(..8) {
                0 => drop(message),
                1 => drop(self.call(message.nack()).await),
                _ => {
                    self.diary.acknowledged.insert(text(message.body()));
                    self.call(message.ack()).await;
                }
            }
        }
    }

    async fn use_transaction(&mut self) {
        let Some((transaction, mut bodies)) = take(&mut self.rng, &mut self.transactions) else {
            return;
        };
        let body = self.body("transaction");
        if self.call(transaction.send(QUEUES[0]).body(body.clone())).await == Some(Ok(())) {
            bodies.push(body);
        }
        if let Some(message) = take(&mut self.rng, &mut self.messages) {
            self.diary.acknowledged.insert(text(message.body()));
            self.call(transaction.ack(&message)).await;
        }
        let is_committed = match self.rng.u8(..3) {
            0 => return self.transactions.push((transaction, bodies)),
            1 => false,
            _ if self.call(transaction.commit()).await == Some(Ok(())) => true,
            _ => return,
        };
        self.diary.is_accepted.extend(bodies.into_iter().map(|body| (body, is_committed)));
    }
}

fn take<T>(rng: &mut Rng, items: &mut Vec<T>) -> Option<T> {
    (!items.is_empty()).then(|| items.swap_remove(rng.usize(..items.len())))
}

pub(crate) fn text(body: &[u8]) -> String {
    String::from_utf8_lossy(body).into_owned()
}
