//! How much room there is for messages, who gets it, and who waits for it.
//!
//! All messages together have [`MemoryLimits::max_len`] at the most:
//!
//! ```text
//!   │◀──────── max_len / 2 ────────▶│◀────────── max_len / 2 ──────────▶│
//!   │   for whoever comes first     │ a share for each queue there may  │
//!   │                               │ be, and as many of single sessions│
//! ```
//!
//! What comes while there is room for it in the first half is let in. What comes later is let in where its
//! queue has no more than a share with it. So what a queue has beyond its share came in while all of it was
//! in the first half, and whoever fills that does not keep out those who send little.

use alloc::collections::BTreeMap;
use core::time::Duration;

use super::message::{ENTRY_LEN, Message};
use super::queue::{Queue, QueueId};

/// Bounds on what the queues hold.
///
/// A message counts its body, twice its headers, and 512 bytes. By default a queue's share is 16 KiB. A queue
/// or binding too many, and a message that can never fit, get the ERROR `resource_error`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryLimits {
    /// Bytes in one queue, with all that is delivered and not settled. Who sends to a full queue has
    /// to wait; one of a single session drops the oldest messages that nobody has instead. Default:
    /// 64 MiB.
    pub max_queue_len: usize,
    /// Bytes of all messages, which they never exceed. When half of it is taken, a queue is full that
    /// would have more than its share, which is a quarter of it by [`MemoryLimits::max_queues`]; so that
    /// whoever fills the memory does not keep out those who do not. Default: 1 GiB.
    pub max_len: usize,
    /// How long a SEND to a full queue may wait before its session ends. Default: 30 s.
    pub max_wait: Duration,
    /// Queues, and as many again that are of a single session each. Default: 16,384.
    pub max_queues: usize,
    /// Bindings. Default: 65,536.
    pub max_bindings: usize,
    /// Unsettled deliveries of a consumer that does not say `prefetch-count`. Default: 1,000.
    pub prefetch_count: u16,
}

impl Default for MemoryLimits {
    fn default() -> Self {
        Self {
            max_queue_len: 64 << 20,
            max_len: 1 << 30,
            max_wait: Duration::from_secs(30),
            max_queues: 16_384,
            max_bindings: 65_536,
            prefetch_count: 1000,
        }
    }
}

impl MemoryLimits {
    /// What is there for whoever comes first.
    pub(super) fn free(&self) -> usize {
        self.max_len / 2
    }

    /// What each queue may have beyond that.
    pub(super) fn share(&self) -> usize {
        // As many again are of a single session each.
        self.max_len / 2 / 2 / self.max_queues.max(1)
    }
}

/// What steps need room for.
#[derive(Default)]
pub(super) struct Need<'a> {
    pub(super) bytes: usize,
    /// In each queue that is not of a single session.
    pub(super) queues: BTreeMap<&'a str, usize>,
}

impl<'a> Need<'a> {
    /// A message that comes to so many queues.
    pub(super) fn message(&mut self, message: &Message, queues: usize) {
        if queues > 0 {
            self.bytes += message.bytes() + (queues - 1) * ENTRY_LEN;
        }
    }

    /// A message that comes to that queue.
    pub(super) fn of_queue(&mut self, name: &'a str, message: &Message) {
        *self.queues.entry(name).or_default() += message.bytes();
    }
}

/// Whether there is room.
#[derive(Debug)]
pub(super) enum Room {
    /// There is; a queue of a single session may have so much of it, and drops the oldest then.
    Enough { for_owned: usize },
    /// There is none now.
    Lacking(Lack),
}

/// What there has to be room for, before it is worth to look again.
#[derive(Clone, Copy, Debug)]
pub(super) enum Lack {
    /// The queue has all that it may.
    Queue(QueueId),
    /// So much in all, or so much in the share of a queue.
    Bytes { all: usize, queue: Option<QueueId>, of_queue: usize },
}

impl Lack {
    pub(super) fn has_gone(
        self,
        queues: &BTreeMap<QueueId, Queue>,
        limits: &MemoryLimits,
        usage: usize,
    ) -> bool {
        // A queue that is gone may be made again.
        let has = |queue| queues.get(&queue).map_or(0, Queue::bytes);
        match self {
            Self::Queue(queue) => has(queue) < limits.max_queue_len,
            Self::Bytes { all, queue, of_queue } => {
                usage + all <= limits.free() || queue.map_or(0, has) + of_queue <= limits.share()
            }
        }
    }
}
