//! Sends copies of failed jobs to their dead-letter queue, so that a receipt means that they are in it.
//!
//! RabbitMQ declares a queue only at the first SEND of a session. If the queue is then deleted, it
//! confirms and discards the later ones. And if it refuses the declaration, it ends the session, and
//! with it all running jobs. So there the letters get short sessions of their own.

use core::mem;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;
use std::sync::Arc;

use tokio::sync::Mutex;
use tokio::time::Instant;
use tracing::warn;

use crate::client::{Client, Message};
use crate::error::{ConnectError, SendError};
use crate::profile::{DeadLetterRules, existing_queue, proves_queue_exists};
use crate::runtime::{Task, sleep};

/// How long a connection takes new letters after its first one has shown that the queue exists.
const OPEN_TIME: Duration = Duration::from_secs(1);

pub(super) struct DeadLetters {
    worker: Client,
    source: String,
    queue: String,
    /// The first letter of a connection keeps this locked, so that a refusal can only be about it.
    connection: Arc<Mutex<Connection>>,
    /// The worker's session that follows one whose refusal has proved that the queue exists.
    session_after_proof: AtomicU64,
}

enum Connection {
    /// The next letter opens a connection.
    Closed,
    /// A letter was confirmed on this route, so the later ones overlap.
    Open { route: Route, until: Instant, _closer: Task },
}

/// A second connection ends when the last copy of its route is dropped, and so after its letters.
#[derive(Clone)]
struct Route {
    client: Client,
    is_second_connection: bool,
    destination: String,
}

#[derive(Clone, Copy)]
struct Letter<'a> {
    job: &'a Message,
    error: &'a str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Confirmed,
    /// The job is left to its queue, usually because it is [superseded](Message::is_superseded).
    NotSent,
}

/// Returns whether a letter failed without a refusal, as it does in an outage.
pub(super) fn may_be_outage(error: &SendError) -> bool {
    use SendError::{Closed, NoReceipt, TimedOut, Unknown};
    matches!(error, Unknown { .. } | TimedOut | NoReceipt | Closed)
}

impl DeadLetters {
    pub(super) fn new(worker: Client, source: String, queue: String) -> Self {
        let connection = Arc::new(Mutex::new(Connection::Closed));
        Self { worker, source, queue, connection, session_after_proof: AtomicU64::new(0) }
    }

    /// Sends a copy of `job` with the text of its error, and waits for the receipt.
    pub(super) async fn send(&self, job: &Message, error: &str) -> Result<Outcome, SendError> {
        let letter = Letter { job, error };
        match self.attempt(letter).await {
            // A full queue ends the session as an outage does, so try only once more.
            Err(error) if may_be_outage(&error) && !job.is_superseded() => {
                self.attempt(letter).await
            }
            result => result,
        }
    }

    pub(super) async fn close(&self) {
        let connection = mem::replace(&mut *self.connection.lock().await, Connection::Closed);
        if let Connection::Open { route, .. } = connection
            && route.is_second_connection
        {
            route.client.disconnect().await;
        }
    }

    async fn attempt(&self, letter: Letter<'_>) -> Result<Outcome, SendError> {
        if !self.wait_for_session(letter.job).await {
            return Ok(Outcome::NotSent);
        }
        if !rules(&self.worker).needs_own_connection {
            return self.forward(letter, &self.route(None, false)).await;
        }
        let mut connection = self.connection.lock().await;
        // The closer can be late, for example after a handler has blocked its thread.
        if let Connection::Open { route, until, .. } = &*connection
            && Instant::now() < *until
        {
            let route = route.clone();
            drop(connection);
            if let Ok(outcome) = self.forward(letter, &route).await {
                return Ok(outcome);
            }
            // Another letter may have ended the session, so this one now goes alone.
            connection = self.connection.lock().await;
        }
        *connection = Connection::Closed;
        match self.send_first(letter, false, &mut connection).await {
            Err(error) if proves_queue_exists(&error) => {
                self.send_first(letter, true, &mut connection).await
            }
            result => result,
        }
    }

    /// Opens a connection and sends its first letter. If that is confirmed, others can follow it.
    async fn send_first(
        &self,
        letter: Letter<'_>,
        queue_exists: bool,
        connection: &mut Connection,
    ) -> Result<Outcome, SendError> {
        if !self.wait_for_session(letter.job).await {
            return Ok(Outcome::NotSent);
        }
        let second = self.worker.connect_again().await.inspect_err(warn_of_fallback).ok();
        let route = self.route(second, queue_exists);
        let session = self.worker.state().sessions;
        let result = self.forward(letter, &route).await;
        match &result {
            Ok(Outcome::Confirmed) => {
                let until = Instant::now() + OPEN_TIME;
                *connection = Connection::Open { route, until, _closer: self.spawn_closer() };
            }
            // The job comes again in the next session, whose letter would be refused in the same way.
            Err(error) if proves_queue_exists(error) && !route.is_second_connection => {
                self.session_after_proof.store(session + 1, Relaxed);
            }
            _ => {}
        }
        result
    }

    /// Returns the route over a second connection or, without one, over the worker's.
    fn route(&self, second: Option<Client>, mut queue_exists: bool) -> Route {
        let is_second_connection = second.is_some();
        if !is_second_connection {
            queue_exists |= self.session_after_proof.load(Relaxed) == self.worker.state().sessions;
        }
        Route {
            client: second.unwrap_or_else(|| self.worker.clone()),
            is_second_connection,
            destination: if queue_exists {
                existing_queue(&self.queue)
            } else {
                self.queue.clone()
            },
        }
    }

    fn spawn_closer(&self) -> Task {
        let connection = Arc::downgrade(&self.connection);
        Task::spawn(async move {
            sleep(OPEN_TIME).await;
            if let Some(connection) = connection.upgrade() {
                *connection.lock().await = Connection::Closed;
            }
        })
    }

    /// Waits for the end of an outage, during which the timeout of a send must not run out. Returns
    /// `false` at once if the job needs no letter.
    async fn wait_for_session(&self, job: &Message) -> bool {
        if job.is_superseded() {
            return false;
        }
        self.worker.wait_while_connecting().await;
        true
    }

    async fn forward(&self, letter: Letter<'_>, route: &Route) -> Result<Outcome, SendError> {
        if letter.job.is_superseded() {
            return Ok(Outcome::NotSent);
        }
        let copy = route.client.send(&route.destination).forward(letter.job);
        let mut copy = copy.header("error", letter.error).header("error-source", &self.source);
        if rules(&route.client).needs_anycast {
            copy = copy.header("destination-type", "ANYCAST");
        }
        copy.confirmed().await?;
        Ok(Outcome::Confirmed)
    }
}

fn rules(client: &Client) -> DeadLetterRules {
    client.shared.state.borrow().server.dead_letters
}

fn warn_of_fallback(error: &ConnectError) {
    warn!(%error, "cannot open a connection for dead letters; using the worker's");
}
