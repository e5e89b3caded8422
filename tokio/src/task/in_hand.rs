//! The message that a subscription without a chosen mode has returned last. The client acknowledges
//! it once the application shows that it has finished it.

use core::future::poll_fn;
use core::task::{Context, Poll};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::call::Key;
use super::unacked::Ticket;

/// The messages in hand of a client, by subscription.
#[derive(Default)]
pub(crate) struct Hands(Mutex<BTreeMap<Key, Hand>>);

/// Holds the message in hand of one subscription.
#[derive(Clone, Default)]
pub(crate) struct Hand(Arc<Mutex<Option<Taken>>>);

struct Taken {
    ticket: Arc<Ticket>,
    reader: TaskId,
}

/// Identifies a task by the address of its waker's data. Unlike tokio's task ids, that also covers
/// `block_on`. A combinator with wakers of its own counts as another task, which costs a redelivery.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct TaskId(usize);

impl Hands {
    pub(crate) fn add(&self, subscription: Key) -> Hand {
        lock(&self.0).entry(subscription).or_default().clone()
    }

    pub(crate) fn remove(&self, subscription: Key) {
        lock(&self.0).remove(&subscription);
    }

    /// Takes the messages that are finished when `caller` disconnects. One that another task has
    /// taken and still holds is not, because its handler is running and can fail.
    pub(crate) fn take_finished(&self, caller: TaskId) -> Vec<Arc<Ticket>> {
        let is_finished =
            |taken: &mut Taken| taken.reader == caller || Arc::strong_count(&taken.ticket) == 1;
        let hands = lock(&self.0);
        let finished = hands.values().filter_map(|hand| lock(&hand.0).take_if(is_finished));
        finished.map(|taken| taken.ticket).collect()
    }
}

impl Hand {
    pub(crate) fn put(&self, ticket: Arc<Ticket>, reader: TaskId) {
        *lock(&self.0) = Some(Taken { ticket, reader });
    }

    pub(crate) fn take(&self) -> Option<Arc<Ticket>> {
        lock(&self.0).take().map(|taken| taken.ticket)
    }

    /// Leaves this message to the application, if it is the one in hand.
    pub(crate) fn release(&self, ticket: &Arc<Ticket>) {
        lock(&self.0).take_if(|taken| Arc::ptr_eq(&taken.ticket, ticket));
    }
}

impl TaskId {
    pub(crate) fn of(context: &Context<'_>) -> Self {
        Self(context.waker().data().addr())
    }

    pub(crate) async fn current() -> Self {
        poll_fn(|context| Poll::Ready(Self::of(context))).await
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
