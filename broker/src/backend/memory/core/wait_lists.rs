//! The requests that wait for capacity, indexed by what can end their wait.

use alloc::collections::{BTreeMap, BTreeSet};
use core::cmp::Reverse;

use stomp_proto::SharedStr;

use super::capacity::{Cause, Sender, Shortage};
use crate::backend::memory::queue::SessionId;
use crate::backend::memory::step::MemoryStep;

/// Orders requests by the time at which they began to wait.
pub(super) type ArrivalNumber = u64;

#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) arrival: ArrivalNumber,
    pub(super) sender: Sender,
    pub(super) steps: Vec<MemoryStep>,
    pub(super) shortage: Shortage,
}

/// A position in the wait list of a queue. Requests that may exceed the queue's limit come first,
/// because they fit earlier.
type Place = (Reverse<bool>, ArrivalNumber, SessionId);

impl Waiter {
    fn place(&self) -> Place {
        (Reverse(self.shortage.may_exceed), self.arrival, self.sender.session)
    }
}

/// Each request waits in the wait list of one queue. If it lacks memory, it is also indexed by that.
#[derive(Debug)]
pub(super) struct WaitLists {
    waiters: BTreeMap<SessionId, Waiter>,
    /// Wait lists are found by name, because a waiting request may be the one that declares its queue.
    by_queue: BTreeMap<SharedStr, BTreeSet<Place>>,
    /// The wait lists whose first request may fit now.
    changed: BTreeSet<SharedStr>,
    /// The requests that lack memory, by the level below which they fit.
    by_level: BTreeSet<(usize, Reverse<ArrivalNumber>, SessionId)>,
    /// Those of them that need at most `max_excess` bytes, oldest first.
    by_age: BTreeSet<(ArrivalNumber, SessionId)>,
    max_excess: usize,
}

impl WaitLists {
    pub(super) fn new(max_excess: usize) -> Self {
        Self {
            waiters: BTreeMap::new(),
            by_queue: BTreeMap::new(),
            changed: BTreeSet::new(),
            by_level: BTreeSet::new(),
            by_age: BTreeSet::new(),
            max_excess,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.waiters.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    pub(super) fn get(&self, session: SessionId) -> Option<&Waiter> {
        self.waiters.get(&session)
    }

    pub(super) fn insert(&mut self, waiter: Waiter) {
        let session = waiter.sender.session;
        let cause = waiter.shortage.cause;
        self.by_queue.entry(waiter.shortage.queue.clone()).or_default().insert(waiter.place());
        let previous = self.waiters.insert(session, waiter);
        debug_assert!(previous.is_none(), "a session has two waiting requests");
        self.set_cause(session, cause);
    }

    pub(super) fn remove(&mut self, session: SessionId) -> Option<Waiter> {
        self.remove_from_memory_index(session);
        let waiter = self.waiters.remove(&session)?;
        let queue = &waiter.shortage.queue;
        if let Some(list) = self.by_queue.get_mut(queue) {
            list.remove(&waiter.place());
            if list.is_empty() {
                self.by_queue.remove(queue);
                self.changed.remove(queue);
            } else {
                self.changed.insert(queue.clone());
            }
        }
        Some(waiter)
    }

    /// Updates why a request waits for its queue.
    pub(super) fn set_cause(&mut self, session: SessionId, cause: Cause) {
        self.remove_from_memory_index(session);
        let Some(waiter) = self.waiters.get_mut(&session) else { return };
        waiter.shortage.cause = cause;
        let Cause::Memory(Reverse(level)) = cause else { return };
        self.by_level.insert((level, Reverse(waiter.arrival), session));
        if waiter.shortage.total <= self.max_excess {
            self.by_age.insert((waiter.arrival, session));
        }
    }

    fn remove_from_memory_index(&mut self, session: SessionId) {
        let Some(waiter) = self.waiters.get(&session) else { return };
        let Cause::Memory(Reverse(level)) = waiter.shortage.cause else { return };
        self.by_level.remove(&(level, Reverse(waiter.arrival), session));
        self.by_age.remove(&(waiter.arrival, session));
    }

    /// Records that a queue may accept more than before.
    pub(super) fn note_change(&mut self, queue: &SharedStr) {
        if self.by_queue.contains_key(queue) {
            self.changed.insert(queue.clone());
        }
    }

    pub(super) fn take_changed(&mut self) -> Option<SharedStr> {
        self.changed.pop_first()
    }

    /// Returns the first request in the wait list of a queue.
    pub(super) fn first(&self, queue: &str) -> Option<&Waiter> {
        let (_, _, session) = self.by_queue.get(queue)?.first()?;
        self.get(*session)
    }

    /// Returns a request that lacked memory and has enough when `usage` bytes are in use.
    pub(super) fn fitting(&self, usage: usize) -> Option<&Waiter> {
        let (level, _, session) = self.by_level.last()?;
        if usage < *level { self.get(*session) } else { None }
    }

    /// Returns the oldest request that lacks memory and needs at most `max_excess` bytes.
    pub(super) fn oldest_for_memory(&self) -> Option<&Waiter> {
        let (_, session) = self.by_age.first()?;
        self.get(*session)
    }
}
