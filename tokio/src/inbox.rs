//! The buffer between the connection task and the reader of one subscription.
//!
//! A tokio channel would not do: the task has to know whether the reader is waiting, and has to
//! *park* messages beyond the capacity while it keeps reading for other calls.

use core::future::Future;
use core::pin::pin;
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use stomp_proto::Frame;
use tokio::time::Instant;

use crate::error::EndReason;
use crate::signals::Signals;
use crate::unacked::{Ticket, Unacked};

/// A reader that takes no message for this long counts as stopped rather than slow.
const READER_TIMEOUT: Duration = Duration::from_secs(5);
/// A reader yields after this many messages, and an empty inbox keeps capacity for as many.
const BATCH: usize = 128;

pub(crate) struct Delivery {
    pub(crate) frame: Frame,
    /// The message's acknowledgement state, or `None` if it needs no acknowledgement.
    pub(crate) ticket: Option<Arc<Ticket>>,
}

/// The size limits of a subscription's inbox.
#[derive(Clone, Copy, Default)]
pub(crate) struct Bounds {
    pub(crate) capacity: usize,
    pub(crate) max_parked_len: usize,
    /// How many taken messages may be unsettled. `ack_on_take` needs this limit, because its reader
    /// does not wait for the outbox.
    pub(crate) max_waiting_acks: Option<usize>,
    /// Whether the client keeps reading into a full inbox as long as the broker respects the
    /// prefetch limit. This matters after a reconnect, when stale messages occupy the capacity.
    pub(crate) follows_prefetch: bool,
    /// Whether other subscriptions wait for this subscription's reader even if it has stopped.
    pub(crate) blocks_readers: bool,
}

pub(crate) struct Inbox {
    pub(crate) unacked: Arc<Unacked>,
    bounds: Bounds,
    state: Mutex<State>,
}

struct State {
    deliveries: VecDeque<Delivery>,
    parked_len: usize,
    /// When the reader last took a message while others were parked, or when parking began.
    progress: Instant,
    taken_since_yield: usize,
    reader: Option<Waker>,
    end: Option<EndReason>,
}

/// How full an inbox is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Level {
    /// The subscription's reader is waiting for a message.
    Awaited,
    HasCapacity,
    Full,
    /// Half of `max_parked_len` is used. Reading for other subscriptions pauses until this time, or
    /// indefinitely if it is `None`.
    NearLimit(Option<Instant>),
}

impl Delivery {
    /// Returns the approximate size in bytes of a compact copy of the message.
    pub(crate) fn len(&self) -> usize {
        let headers = self.frame.headers().iter();
        let head: usize = headers.map(|it| it.name().len() + it.raw_value().len() + 2).sum();
        size_of::<Self>() + head + self.frame.body().len()
    }
}

impl Inbox {
    pub(crate) fn new(bounds: Bounds, unacked: Unacked) -> Self {
        let state = State {
            deliveries: VecDeque::new(),
            parked_len: 0,
            progress: Instant::now(),
            taken_since_yield: 0,
            reader: None,
            end: None,
        };
        Self { unacked: Arc::new(unacked), bounds, state: Mutex::new(state) }
    }

    /// Stores a message. Returns whether the inbox is now full, or why the subscription has to end.
    pub(crate) fn put(&self, mut delivery: Delivery, can_pause: bool) -> Result<bool, EndReason> {
        let Bounds { capacity, max_parked_len, follows_prefetch, blocks_readers, .. } = self.bounds;
        let mut state = self.lock();
        if state.end.is_some() {
            return Ok(false);
        }
        // Prefer pausing to overflowing if the client only kept reading because a prefetch limit is
        // set. Reading ahead must not end the subscription.
        let prefers_pause =
            blocks_readers || (follows_prefetch && state.parked_len <= max_parked_len / 2);
        if state.deliveries.len() >= capacity {
            if state.parked_len == 0 {
                state.progress = Instant::now();
            }
            // A copy does not keep the read buffer in memory.
            delivery.frame = delivery.frame.to_compact();
            state.parked_len += delivery.len();
        }
        state.deliveries.push_back(delivery);
        let is_exceeded = |max| self.unacked.len().saturating_sub(state.deliveries.len()) > max;
        if (state.parked_len > max_parked_len && !(prefers_pause && can_pause))
            || (!can_pause && self.bounds.max_waiting_acks.is_some_and(is_exceeded))
        {
            return Err(EndReason::Overflow { max_parked_len });
        }
        let is_full = state.deliveries.len() >= capacity;
        wake_reader(state);
        Ok(is_full)
    }

    /// Stops accepting messages. If the subscription has already ended, its end reason is kept.
    pub(crate) fn end(&self, reason: EndReason) {
        let mut state = self.lock();
        state.end.get_or_insert(reason);
        wake_reader(state);
    }

    /// Drops the buffered messages that `is_unwanted` selects.
    pub(crate) fn discard(&self, is_unwanted: impl Fn(&Delivery) -> bool) {
        let mut state = self.lock();
        state.deliveries.retain(|it| !is_unwanted(it));
        state.parked_len =
            state.deliveries.iter().skip(self.bounds.capacity).map(Delivery::len).sum();
    }

    pub(crate) fn end_reason(&self) -> Option<EndReason> {
        self.lock().end.clone()
    }

    pub(crate) fn level(&self) -> Level {
        let Bounds { capacity, max_parked_len, follows_prefetch, blocks_readers, .. } = self.bounds;
        let state = self.lock();
        if state.reader.is_some() {
            Level::Awaited
        } else if state.end.is_some() || state.deliveries.len() < capacity {
            Level::HasCapacity
        } else if state.parked_len > max_parked_len / 2 {
            Level::NearLimit((!blocks_readers).then(|| state.progress + READER_TIMEOUT))
        } else if follows_prefetch && self.unacked.is_within_prefetch() {
            Level::HasCapacity
        } else {
            Level::Full
        }
    }

    /// Waits for the next message. If the future is dropped, the reader no longer counts as
    /// waiting.
    pub(crate) async fn take(&self, signals: &Signals) -> Option<Delivery> {
        struct Reader<'a>(Option<&'a Inbox>);
        impl Drop for Reader<'_> {
            fn drop(&mut self) {
                if let Some(inbox) = self.0 {
                    inbox.lock().reader = None;
                }
            }
        }
        let mut reader = Reader(Some(self));
        let delivery = core::future::poll_fn(|context| self.poll_take(context, signals)).await;
        reader.0.take();
        delivery
    }

    /// Takes the next message, and wakes the connection task if it may have to resume reading.
    pub(crate) fn poll_take(
        &self,
        context: &mut Context<'_>,
        signals: &Signals,
    ) -> Poll<Option<Delivery>> {
        let mut state = self.lock();
        // A reader with a backlog never has to wait. Make it yield, or it could starve the
        // connection task on the same thread and so stop the heart-beats.
        if state.taken_since_yield > 0 && signals.is_task_late() {
            state.taken_since_yield = 0;
            signals.work.notify_one();
            // Unlike a plain wake, `yield_now` lets the runtime poll its sockets and timers first.
            if pin!(tokio::task::yield_now()).poll(context).is_pending() {
                return Poll::Pending;
            }
        }
        if state.taken_since_yield == BATCH {
            state.taken_since_yield = 0;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        if let Some(unparked) = state.deliveries.get(self.bounds.capacity) {
            state.parked_len -= unparked.len();
            state.progress = Instant::now();
        }
        if state.deliveries.len() >= self.bounds.capacity {
            signals.readers.notify_one();
        }
        let delivery = state.deliveries.pop_front();
        if state.deliveries.is_empty() {
            state.deliveries.shrink_to(BATCH);
        }
        if delivery.is_some() || state.end.is_some() {
            state.taken_since_yield += 1;
            return Poll::Ready(delivery);
        }
        (state.reader, state.taken_since_yield) = (Some(context.waker().clone()), 0);
        signals.readers.notify_one();
        Poll::Pending
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn wake_reader(mut state: MutexGuard<'_, State>) {
    let reader = state.reader.take();
    drop(state);
    if let Some(reader) = reader {
        reader.wake();
    }
}
