//! The task that expires messages, and the schedule that it follows.

use alloc::collections::BTreeSet;
use alloc::sync::Weak;
use std::sync::Mutex;

use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout_at};

use super::core::Store;
use super::lock;
use super::queue::{Queue, QueueId};

/// When the task must next run, or `None` if it has no timer.
type Alarm = Option<Instant>;

/// The queues that have work for the task. A queue whose first message cannot expire is not listed.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// The deadline of each queue's first message.
    deadlines: BTreeSet<(Instant, QueueId)>,
    /// The queues whose next dead letter can be attempted.
    letters: BTreeSet<QueueId>,
    alarm: watch::Sender<Alarm>,
}

#[derive(Debug)]
pub(super) enum Work {
    Expire(QueueId),
    SendLetter(QueueId),
}

impl Schedule {
    /// Returns the receiver for a new task, unless one is running. A task ends with its runtime, which
    /// the store can outlive.
    pub(super) fn watch(&self) -> Option<watch::Receiver<Alarm>> {
        self.alarm.is_closed().then(|| self.alarm.subscribe())
    }

    /// Lists a queue under the deadline of its head. Call it whenever the head may have changed.
    #[inline]
    pub(super) fn update(&mut self, queue: &mut Queue) {
        let deadline = queue.head_deadline();
        if deadline != queue.scheduled {
            self.set_deadline(queue, deadline);
        }
    }

    pub(super) fn set_deadline(&mut self, queue: &mut Queue, deadline: Option<Instant>) {
        if let Some(old) = queue.scheduled {
            self.deadlines.remove(&(old, queue.id));
        }
        if let Some(new) = deadline {
            self.deadlines.insert((new, queue.id));
        }
        queue.scheduled = deadline;
        self.notify();
    }

    pub(super) fn add_letter(&mut self, queue: QueueId) {
        self.letters.insert(queue);
        self.notify();
    }

    /// Returns the next work that is due.
    pub(super) fn next(&mut self, now: Instant) -> Option<Work> {
        if let Some(queue) = self.letters.pop_first() {
            return Some(Work::SendLetter(queue));
        }
        let (deadline, queue) = self.deadlines.first()?;
        (*deadline <= now).then_some(Work::Expire(*queue))
    }

    /// Returns when the next work is due.
    pub(super) fn alarm(&self) -> Alarm {
        if !self.letters.is_empty() {
            return Some(Instant::now());
        }
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Sets the alarm for the task's next sleep.
    pub(super) fn reset_alarm(&self) {
        self.alarm.send_replace(self.alarm());
    }

    /// Wakes the task if it must run earlier, or no longer needs its timer. A later deadline does not
    /// wake it, because every delivery from a backlog causes one.
    fn notify(&self) {
        let next = self.alarm();
        self.alarm.send_if_modified(|alarm| {
            let is_changed = match (*alarm, next) {
                (Some(alarm), Some(next)) => next < alarm,
                (alarm, next) => alarm != next,
            };
            if is_changed {
                *alarm = next;
            }
            is_changed
        });
    }
}

/// Expires messages until the store is dropped.
pub(super) async fn run(store: Weak<Mutex<Store>>, mut alarm: watch::Receiver<Alarm>) {
    loop {
        let next = *alarm.borrow_and_update();
        let is_dropped = match next {
            None => alarm.changed().await.is_err(),
            Some(time) if time > Instant::now() => {
                matches!(timeout_at(time, alarm.changed()).await, Ok(Err(_)))
            }
            Some(_) => {
                let Some(store) = store.upgrade() else { return };
                lock(&store).expire(Instant::now());
                yield_now().await;
                false
            }
        };
        if is_dropped {
            return;
        }
    }
}
