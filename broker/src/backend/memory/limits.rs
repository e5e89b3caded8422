//! The limits of the in-memory backend.

use core::time::Duration;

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
    /// The total up to which any queue accepts messages.
    pub(super) fn pool(&self) -> usize {
        self.max_len / 2
    }

    /// The total up to which messages for active consumers are accepted.
    pub(super) fn pool_for_consumers(&self) -> usize {
        self.max_len / 4 * 3
    }

    /// The bytes that each queue may hold when the pool is used up.
    pub(super) fn share(&self) -> usize {
        // `max_queues` applies to shared and to exclusive queues separately.
        self.max_len / 2 / 2 / self.max_queues.max(1)
    }

    /// The backlog that a blocked subscriber may keep when the pool is used up.
    pub(super) fn max_backlog(&self) -> usize {
        (self.max_len / 32).max(self.share())
    }

    /// The bytes by which senders may run ahead of the delivery to a subscriber that is not blocked.
    pub(super) fn max_lag(&self) -> usize {
        (self.max_queue_len.min(self.max_backlog()) / 4).min(256 << 10)
    }
}
