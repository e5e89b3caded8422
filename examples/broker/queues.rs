//! The queues, which the threads of all connections share.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};

use stomp_proto::blocking::Waker;
use stomp_proto::server::{Delivery, SendFrame};

pub(crate) struct Message {
    queue: String,
    pub(crate) delivery: Delivery,
}

#[derive(Default)]
pub(crate) struct Queues(Mutex<State>);

#[derive(Default)]
struct State {
    waiting: HashMap<String, VecDeque<Message>>,
    /// The connections that have found a queue empty.
    idle: HashMap<ThreadId, Waker>,
}

impl Queues {
    pub(crate) fn publish(&self, frame: &SendFrame) {
        let queue = frame.destination().into_owned();
        let message = Message { queue: queue.clone(), delivery: Delivery::relay(frame).build() };
        let mut state = self.lock();
        state.waiting.entry(queue).or_default().push_back(message);
        state.wake();
    }

    /// Puts messages back at the front of their queues, in order.
    pub(crate) fn requeue(&self, messages: impl DoubleEndedIterator<Item = Message>) {
        let mut state = self.lock();
        for message in messages.rev() {
            state.waiting.entry(message.queue.clone()).or_default().push_front(message);
        }
        state.wake();
    }

    /// Takes a queue's oldest message. If there is none, the next message wakes the calling thread.
    pub(crate) fn take(&self, queue: &str, waker: &Waker) -> Option<Message> {
        let mut state = self.lock();
        let message = state.waiting.get_mut(queue).and_then(VecDeque::pop_front);
        if message.is_none() {
            state.waiting.remove(queue);
            state.idle.insert(thread::current().id(), waker.clone());
        }
        message
    }

    /// Drops the calling thread's waker.
    pub(crate) fn leave(&self) {
        self.lock().idle.remove(&thread::current().id());
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn wake(&mut self) {
        for (_, waker) in self.idle.drain() {
            waker.wake();
        }
    }
}
