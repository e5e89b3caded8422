//! The requests that wait for a reply on the reply queue of the client.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

use stomp_proto::{SharedStr, UsageError};
use tokio::sync::oneshot;
use tracing::warn;

use super::call::{Key, OutgoingMessage};
use super::message_queue::ReceivedMessage;
use crate::error::Error;

/// The key of the subscription to the reply queue. It is the lowest, so its SUBSCRIBE precedes every request.
pub(super) const REPLY_QUEUE: Key = 0;

pub(super) struct Replies {
    pub(super) queue: String,
    /// The start of each `correlation-id`. It is random, because a durable queue can hold replies
    /// to an earlier process.
    prefix: String,
    waiting: BTreeMap<Key, oneshot::Sender<Result<ReceivedMessage, Error>>>,
}

impl Replies {
    pub(super) fn new(queue: Option<String>) -> Self {
        // The application can seed fastrand, and forked processes share the keys of `RandomState`,
        // so hash the time too. Unlike tokio's clock, this one cannot be paused.
        let prefix = format!("{:016x}-", RandomState::new().hash_one(Instant::now()));
        let queue = queue.unwrap_or_else(|| format!("/temp-queue/{prefix}replies"));
        Self { queue, prefix, waiting: BTreeMap::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Adds `reply-to` and `correlation-id` to a request.
    pub(super) fn add_headers(
        &self,
        key: Key,
        message: &mut OutgoingMessage,
    ) -> Result<(), UsageError> {
        let id = format!("{}{key}", self.prefix);
        for (name, value) in [("reply-to", self.queue.clone()), ("correlation-id", id)] {
            if message.headers.iter().any(|(other, _)| other == name) {
                return Err(UsageError::OwnedHeader(SharedStr::from(name)));
            }
            message.headers.push((name.to_owned(), value));
        }
        Ok(())
    }

    pub(super) fn add(&mut self, key: Key, reply: oneshot::Sender<Result<ReceivedMessage, Error>>) {
        self.waiting.insert(key, reply);
    }

    pub(super) fn remove(&mut self, key: Key) {
        self.waiting.remove(&key);
    }

    pub(super) fn deliver(&mut self, delivery: ReceivedMessage) {
        let id = delivery.frame.header("correlation-id");
        let key = id.and_then(|id| id.strip_prefix(&self.prefix)?.parse().ok());
        let Some(key) = key else {
            warn!("dropped a reply without a correlation-id of this client");
            return;
        };
        self.answer(key, Ok(delivery));
    }

    /// Passes a reply or an error to the request with this key, if it is still waiting.
    pub(super) fn answer(&mut self, key: Key, result: Result<ReceivedMessage, Error>) {
        if let Some(reply) = self.waiting.remove(&key) {
            let _ = reply.send(result);
        }
    }

    pub(super) fn fail(&mut self, error: &Error, mut fails: impl FnMut(Key) -> bool) {
        for (key, reply) in core::mem::take(&mut self.waiting) {
            if fails(key) {
                let _ = reply.send(Err(error.clone()));
            } else {
                self.add(key, reply);
            }
        }
    }
}
