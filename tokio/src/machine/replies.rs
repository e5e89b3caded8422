//! The requests that wait for a reply, and the replies that wait for a subscription.

use std::collections::{BTreeMap, VecDeque};

use stomp_proto::{Frame, SharedStr, UsageError};
use tokio::sync::oneshot;
use tracing::warn;

use super::call::Key;
use crate::error::Error;
use crate::handoff::message_queue::ReceivedMessage;
use crate::profile::OutgoingMessage;

/// The key of the subscription to the reply queue. It is the lowest, so its SUBSCRIBE precedes every request.
pub(super) const REPLY_QUEUE: Key = 0;
pub(super) const TEMP_QUEUE: &str = "/temp-queue/";
/// How many bytes of replies are kept until the application subscribes to their temporary queue.
const MAX_EARLY_LEN: usize = 1 << 20;

/// The replies that arrived before the application subscribed to their temporary queue.
#[derive(Default)]
pub(super) struct EarlyReplies {
    replies: VecDeque<ReceivedMessage>,
    len: usize,
}

pub(super) struct Replies {
    pub(super) queue: String,
    /// The start of each `correlation-id`. It is random, because a durable queue can hold replies
    /// to an earlier process.
    prefix: String,
    waiting: BTreeMap<Key, oneshot::Sender<Result<ReceivedMessage, Error>>>,
}

impl Replies {
    pub(super) fn new(queue: Option<String>) -> Self {
        // fastrand is only the fallback: the application can seed it, and forked processes share its state.
        let random = getrandom::u64().unwrap_or_else(|_| fastrand::u64(..));
        let prefix = format!("{random:016x}-");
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

impl EarlyReplies {
    /// Keeps a message without a subscription if it is a reply. Any other belongs to a subscription
    /// that has ended, and is dropped.
    pub(super) fn keep_if_reply(&mut self, frame: &Frame) {
        if !frame.header("subscription").is_some_and(|id| id.starts_with(TEMP_QUEUE)) {
            return;
        }
        while self.len > MAX_EARLY_LEN {
            let Some(oldest) = self.replies.pop_front() else { break };
            self.len -= oldest.len();
            warn!("dropped a reply, because its temporary queue has no subscription");
        }
        let reply = ReceivedMessage { frame: frame.to_compact(), ticket: None };
        self.len += reply.len();
        self.replies.push_back(reply);
    }

    pub(super) fn take(&mut self, is_wanted: impl Fn(&Frame) -> bool) -> VecDeque<ReceivedMessage> {
        let (taken, kept) = self.replies.drain(..).partition(|reply| is_wanted(&reply.frame));
        self.replies = kept;
        self.len = self.replies.iter().map(ReceivedMessage::len).sum();
        taken
    }
}
