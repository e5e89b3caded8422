//! The messages that are assigned to a session and wait for its connection task.

use alloc::collections::{BTreeSet, VecDeque};
use core::ops::Bound::{Excluded, Unbounded};

use stomp_proto::destination::ConsumerTag;

use super::consumers::ConsumerId;
use super::queue::{Assignment, QueueId, Token};

/// The number of messages at which a mailbox is full. It is small because other consumers cannot
/// take these messages.
const MAX_MESSAGES: usize = 256;
/// The number of bytes at which a mailbox or a batch is full.
const MAX_LEN: usize = 256 << 10;
/// The number of messages that a session fetches under one lock.
const BATCH: usize = 64;

#[derive(Debug)]
pub(super) enum Mail {
    Message(Assignment),
    Cancelled(ConsumerTag),
    Overflowed(ConsumerTag),
}

impl Mail {
    pub(super) fn is_from(&self, queue: QueueId) -> bool {
        matches!(self, Self::Message(assignment) if assignment.token.queue == queue)
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Message(assignment) => assignment.message.bytes(),
            Self::Cancelled(_) | Self::Overflowed(_) => 0,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Mailbox {
    mail: VecDeque<Mail>,
    bytes: usize,
    /// Consumers that found the mailbox full. They get the free space in turn.
    waiting: BTreeSet<ConsumerId>,
    last_served: Option<ConsumerId>,
    is_closed: bool,
}

impl Mailbox {
    pub(super) fn is_empty(&self) -> bool {
        self.mail.is_empty()
    }

    pub(super) fn has_message_from(&self, queue: QueueId) -> bool {
        self.mail.iter().any(|mail| mail.is_from(queue))
    }

    fn is_full(&self) -> bool {
        self.is_closed || self.mail.len() >= MAX_MESSAGES || self.bytes >= MAX_LEN
    }

    /// Returns whether there is space for a message. If not, the consumer waits for its turn.
    pub(super) fn request_space(&mut self, consumer: ConsumerId) -> bool {
        if self.is_full() {
            self.waiting.insert(consumer);
        }
        !self.is_full()
    }

    /// Returns the waiting consumer that may get the next message, unless the mailbox is full.
    pub(super) fn next_turn(&mut self) -> Option<ConsumerId> {
        if self.is_full() {
            return None;
        }
        let mut later =
            self.waiting.range((self.last_served.map_or(Unbounded, Excluded), Unbounded));
        self.last_served = later.next().or(self.waiting.first()).copied();
        self.last_served
    }

    pub(super) fn stop_waiting(&mut self, consumer: ConsumerId) {
        self.waiting.remove(&consumer);
    }

    pub(super) fn push(&mut self, mail: Mail) {
        self.bytes += mail.bytes();
        self.mail.push_back(mail);
    }

    pub(super) fn take_batch(&mut self) -> VecDeque<Mail> {
        let mut batch = VecDeque::with_capacity(self.mail.len().min(BATCH));
        let mut bytes = 0;
        while batch.len() < BATCH && bytes < MAX_LEN {
            let Some(mail) = self.mail.pop_front() else { break };
            bytes += mail.bytes();
            batch.push_back(mail);
        }
        self.bytes -= bytes;
        batch
    }

    /// Returns the unused end of a batch to the front.
    pub(super) fn put_back(&mut self, batch: VecDeque<Mail>) {
        for mail in batch.into_iter().rev() {
            self.bytes += mail.bytes();
            self.mail.push_front(mail);
        }
    }

    pub(super) fn retain(&mut self, keep: impl FnMut(&Mail) -> bool) {
        self.mail.retain(keep);
        self.bytes = self.mail.iter().map(Mail::bytes).sum();
    }

    /// Refuses all further messages, and returns the tokens of those that were not fetched.
    pub(super) fn close(&mut self) -> Vec<Token> {
        self.is_closed = true;
        self.bytes = 0;
        let tokens = self.mail.drain(..).filter_map(|mail| match mail {
            Mail::Message(assignment) => Some(assignment.token),
            Mail::Cancelled(_) | Mail::Overflowed(_) => None,
        });
        tokens.collect()
    }
}
