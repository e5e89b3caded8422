//! Drops or dead-letters the messages that have expired at the head of their queue.
//!
//! Other operations only stop delivering at such a message, and leave it to the
//! [timer](crate::backend::memory::timer). If they removed it, its dead letter would dispatch another
//! queue, whose head can have expired too, and so on without a bound.
//!
//! A queue rejects its expired messages in the name of [a session of its own](QueueId::own_session).
//! So a dead letter waits for capacity as that of a NACK does, and counts against its old queue
//! meanwhile, but does not hold up the messages after it.

use tokio::sync::watch;
use tokio::time::Instant;
use tracing::warn;

use super::Store;
use super::capacity::Sender;
use crate::backend::interface::Outcome;
use crate::backend::memory::queue::QueueId;
use crate::backend::memory::step::MemoryStep;
use crate::backend::memory::timer::Work;

/// The most messages that are expired or dead-lettered under one lock.
const BATCH: usize = 64;

const DROPPED: &str =
    "expired messages are dropped: their dead-letter queue is missing, or is their own queue";
const WAITING: &str =
    "expired messages wait for their dead-letter queue; see --max-queue-size and --memory";

impl Store {
    /// Returns the receiver for a new timer task, unless one is running.
    pub(in crate::backend::memory) fn watch_schedule(
        &self,
    ) -> Option<watch::Receiver<Option<Instant>>> {
        self.schedule.watch()
    }

    /// Does a batch of the work that is due at `now`.
    pub(in crate::backend::memory) fn expire(&mut self, now: Instant) {
        for _ in 0..BATCH {
            match self.schedule.next(now) {
                Some(Work::Expire(queue)) => self.expire_head(queue, now),
                Some(Work::SendLetter(queue)) => self.send_letter(queue),
                None => break,
            }
            self.serve_waiting();
        }
        self.schedule.reset_alarm();
    }

    fn expire_head(&mut self, id: QueueId, now: Instant) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        let expired = queue.expire_head(now);
        debug_assert!(expired.is_some(), "the schedule has the deadline of another head");
        if queue.dead_letters.is_some() {
            self.schedule.add_letter(id);
        } else if let Some(token) = expired {
            queue.settle(token, Outcome::Rejected, &mut self.usage, &mut self.allowances);
        }
        self.dispatch(id);
    }

    /// Dead-letters the oldest expired message of a queue, unless that already waits for capacity.
    fn send_letter(&mut self, id: QueueId) {
        let session = id.own_session();
        if self.wait_lists.get(session).is_some() {
            return;
        }
        let oldest = self.queues.get(&id).and_then(|queue| queue.deliveries_to(session).next());
        let Some(token) = oldest else { return };
        let mut steps =
            vec![MemoryStep::Settle { outcome: Outcome::Rejected, deliveries: vec![token] }];
        self.add_dead_letters(&mut steps);
        let arrival = self.generate_id();
        match self.attempt(arrival, Sender::of_expired(id), steps) {
            Some(Ok(())) => self.schedule.add_letter(id),
            Some(Err(_)) => {
                // No client can be told, and waiting would not help. RabbitMQ drops it too.
                self.warn_once(id, DROPPED);
                drop(self.apply_outcome(Outcome::Rejected, &[token]));
                self.schedule.add_letter(id);
            }
            None => self.warn_once(id, WAITING),
        }
    }

    /// Logs a warning, unless it was also the last one for this queue.
    fn warn_once(&mut self, id: QueueId, warning: &'static str) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        if queue.last_warning.replace(warning) != Some(warning) {
            warn!(queue = ?queue.name.as_str(), "{warning}");
        }
    }
}
