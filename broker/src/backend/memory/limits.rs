//! The limits of the in-memory backend.

use core::time::Duration;

/// The longest interval between two checks for stalled subscribers.
pub(super) const STALL_CHECK: Duration = Duration::from_secs(1);

/// Limits on the queues of the [`Memory`](super::Memory) backend.
///
/// A message counts as its buffer and 376 bytes, plus 128 bytes for each further queue that holds it.
/// The buffer has the body, up to 512 spare bytes, and the encoded headers: once, or up to three times
/// if the STOMP versions write them differently. Too many queues or bindings, or a message that can
/// never fit, cause the ERROR `resource_error`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryLimits {
    /// The size at which a queue is full, in bytes, unacknowledged messages included. Default: 64
    /// MiB.
    ///
    /// Senders wait for a full queue, unless it is that of a
    /// [slow subscriber](super::Memory#slow-subscribers). [Workers](super::Memory#waiting-senders),
    /// expired messages, and transactions that have already waited for the queue, can fill it to twice
    /// the limit.
    pub max_queue_len: usize,
    /// The maximum size of all messages together, in bytes. Default: 1 GiB.
    ///
    /// Any queue can use the first half. Workers, and requests whose turn has come, can use five
    /// eighths. Messages for active consumers are accepted up to three quarters. Beyond that, a queue
    /// can hold only its share, `max_len / 4 / max_queues` (16 KiB by default). A client that fills
    /// queues therefore does not block the others. A request may take at most half.
    ///
    /// A dead letter takes over the memory of the rejected or expired message. If that was accepted within
    /// the first half, the letter waits only for what it needs beyond that, above five eighths. Otherwise
    /// it waits like any other message.
    pub max_len: usize,
    /// How long a SEND to a full queue may wait before its session ends. Default: 30 s.
    pub max_wait: Duration,
    /// The maximum number of shared queues, and separately of exclusive queues (topic subscriptions
    /// and reply queues). Default: 16,384.
    pub max_queues: usize,
    /// The maximum number of bindings between exchanges and queues. Default: 65,536.
    pub max_bindings: usize,
    /// The maximum number of unacknowledged messages for a subscription whose session has sent no
    /// `prefetch-count`. Default: 1,000.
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
    /// How often a waiting sender checks for stalled subscribers. Finding one can take three
    /// checks, which must all come before the sender times out.
    pub(super) fn stall_check(&self) -> Duration {
        STALL_CHECK.min(self.max_wait / 4)
    }

    /// The memory use, in bytes, up to which any queue accepts messages.
    pub(super) fn pool(&self) -> usize {
        self.max_len / 2
    }

    /// The bytes by which workers, and requests whose turn has come, may exceed the pool.
    pub(super) fn max_excess(&self) -> usize {
        self.max_len / 8
    }

    /// The memory use, in bytes, up to which messages for active consumers are accepted.
    pub(super) fn pool_for_consumers(&self) -> usize {
        self.max_len / 4 * 3
    }

    /// The bytes that each queue may hold once half of the memory is in use.
    pub(super) fn share(&self) -> usize {
        // Half of the memory is divided among `max_queues` shared and as many exclusive queues.
        self.max_len / 2 / 2 / self.max_queues.max(1)
    }

    /// The backlog that a blocked subscriber may keep once half of the memory is in use.
    pub(super) fn max_backlog(&self) -> usize {
        (self.max_len / 32).max(self.share())
    }

    /// The bytes by which senders may run ahead of the delivery to a subscriber that is not blocked.
    pub(super) fn max_lag(&self) -> usize {
        (self.max_queue_len.min(self.max_backlog()) / 4).min(256 << 10)
    }
}
