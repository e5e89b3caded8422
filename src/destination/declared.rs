//! Remembers the queues that a session has declared.

use alloc::collections::BTreeMap;

use super::queue::Lifetime;
use crate::frame::SharedStr;

/// The queues that were most recently declared for `/queue` destinations.
#[derive(Clone, Debug, Default)]
pub(super) struct Declared {
    /// Each queue's lifetime, and its key in `by_age`.
    queues: BTreeMap<SharedStr, (Lifetime, u64)>,
    by_age: BTreeMap<u64, SharedStr>,
}

impl Declared {
    pub(super) fn get(&self, queue: &str) -> Option<Lifetime> {
        self.queues.get(queue).map(|(lifetime, _)| *lifetime)
    }

    pub(super) fn len(&self) -> usize {
        self.queues.len()
    }

    /// Records a declaration, and forgets the oldest one if there are more than `max`.
    pub(super) fn insert(&mut self, queue: SharedStr, lifetime: Lifetime, max: usize) {
        self.remove(&queue);
        let number = self.by_age.last_key_value().map_or(0, |(newest, _)| newest + 1);
        self.by_age.insert(number, queue.clone());
        self.queues.insert(queue, (lifetime, number));
        if self.len() > max
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.queues.remove(&oldest);
        }
    }

    pub(super) fn remove(&mut self, queue: &str) {
        if let Some((_, number)) = self.queues.remove(queue) {
            self.by_age.remove(&number);
        }
    }
}
