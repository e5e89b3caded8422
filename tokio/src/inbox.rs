//! The messages that wait for the reader of one subscription.
//!
//! It is no channel of tokio, because the driver has to know whether the reader waits, and has to put messages
//! beyond the capacity.

use core::future::poll_fn;
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use stomp_proto::Frame;
use stomp_proto::client::AckToken;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::error::EndReason;

pub(crate) const MAX_PARKED_LEN: usize = 64 << 20;
/// A reader that takes no message for so long counts as stopped, not as slow.
const PATIENCE: Duration = Duration::from_secs(5);
/// A reader lets other tasks run after so many messages, and an empty inbox keeps room for as many.
const BATCH: usize = 128;

pub(crate) struct Delivery {
    pub(crate) frame: Frame,
    pub(crate) token: Option<AckToken>,
    /// The number of the session in which it came.
    pub(crate) session: u64,
}

pub(crate) struct Inbox {
    capacity: usize,
    max_parked_len: usize,
    state: Mutex<State>,
}

struct State {
    /// Those beyond the capacity are parked.
    deliveries: VecDeque<Delivery>,
    parked_len: usize,
    /// When the reader last took a message while others were parked, or when parking began.
    progress: Instant,
    taken_in_a_row: usize,
    reader: Option<Waker>,
    end: Option<EndReason>,
}

/// What an inbox wants of the driver.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Level {
    /// Its reader waits for a message.
    Awaited,
    HasRoom,
    Full,
    /// It has used half of its limit. Until this time its reader counts as slow, and other readers wait for it.
    NearLimit(Instant),
}

impl Delivery {
    /// About how many bytes it holds once it is compact.
    pub(crate) fn len(&self) -> usize {
        let headers = self.frame.headers().iter();
        let head: usize = headers.map(|it| it.name().len() + it.raw_value().len() + 2).sum();
        size_of::<Self>() + head + self.frame.body().len()
    }

    /// A copy that does not keep the read buffer in memory.
    pub(crate) fn to_compact(&self) -> Self {
        let token = self.token.as_ref().map(AckToken::to_compact);
        Self { frame: self.frame.to_compact(), token, session: self.session }
    }
}

impl Inbox {
    pub(crate) fn new(capacity: usize, max_parked_len: usize) -> Self {
        let state = State {
            deliveries: VecDeque::new(),
            parked_len: 0,
            progress: Instant::now(),
            taken_in_a_row: 0,
            reader: None,
            end: None,
        };
        Self { capacity, max_parked_len, state: Mutex::new(state) }
    }

    /// Returns whether the inbox is full now, or why it has to end. It keeps the message in both cases.
    pub(crate) fn put(&self, mut delivery: Delivery) -> Result<bool, EndReason> {
        let mut state = self.lock();
        if state.end.is_some() {
            return Ok(false);
        }
        if state.deliveries.len() >= self.capacity {
            if state.parked_len == 0 {
                state.progress = Instant::now();
            }
            delivery = delivery.to_compact();
            state.parked_len += delivery.len();
        }
        state.deliveries.push_back(delivery);
        if state.parked_len > self.max_parked_len {
            return Err(EndReason::Overflow { max_parked_len: self.max_parked_len });
        }
        let is_full = state.deliveries.len() >= self.capacity;
        wake_reader(state);
        Ok(is_full)
    }

    /// The first reason stays.
    pub(crate) fn end(&self, reason: EndReason) {
        let mut state = self.lock();
        state.end.get_or_insert(reason);
        wake_reader(state);
    }

    pub(crate) fn end_reason(&self) -> Option<EndReason> {
        self.lock().end.clone()
    }

    pub(crate) fn level(&self) -> Level {
        let state = self.lock();
        if state.reader.is_some() {
            Level::Awaited
        } else if state.end.is_some() || state.deliveries.len() < self.capacity {
            Level::HasRoom
        } else if state.parked_len > self.max_parked_len / 2 {
            Level::NearLimit(state.progress + PATIENCE)
        } else {
            Level::Full
        }
    }

    /// Like `poll_take`, but a reader that gives up no longer counts as waiting.
    pub(crate) async fn take(&self, driver: &Notify) -> Option<Delivery> {
        struct Reader<'a>(&'a Inbox);
        impl Drop for Reader<'_> {
            fn drop(&mut self) {
                self.0.lock().reader = None;
            }
        }
        let _reader = Reader(self);
        poll_fn(|context| self.poll_take(context, driver)).await
    }

    /// Tells the `driver` whenever it may have to read on.
    pub(crate) fn poll_take(
        &self,
        context: &mut Context<'_>,
        driver: &Notify,
    ) -> Poll<Option<Delivery>> {
        let mut state = self.lock();
        // On a runtime with one thread, a reader with a long backlog would stop the heart-beats.
        if state.taken_in_a_row == BATCH {
            state.taken_in_a_row = 0;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        if let Some(unparked) = state.deliveries.get(self.capacity) {
            state.parked_len -= unparked.len();
            state.progress = Instant::now();
        }
        if state.deliveries.len() >= self.capacity {
            driver.notify_one();
        }
        let delivery = state.deliveries.pop_front();
        if state.deliveries.is_empty() {
            state.deliveries.shrink_to(BATCH);
        }
        if delivery.is_some() || state.end.is_some() {
            state.taken_in_a_row += 1;
            return Poll::Ready(delivery);
        }
        (state.reader, state.taken_in_a_row) = (Some(context.waker().clone()), 0);
        driver.notify_one();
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
