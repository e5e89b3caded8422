//! Shares one driver between the reader, the writer and the background task.

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;
use stomp_proto::client::Event;
use stomp_tokio::Driver;
use stomp_tokio::transport::ByteStream;
use tokio::io::{AsyncRead, AsyncWrite};

use super::backlog::Backlog;
use super::ids::{Client, Ids};

#[derive(Default)]
pub(super) struct Wakers {
    pub(super) reader: AtomicWaker,
    pub(super) writer: AtomicWaker,
    pub(super) background: AtomicWaker,
}

impl Wake for Wakers {
    fn wake(self: Arc<Self>) {
        self.reader.wake();
        self.writer.wake();
        self.background.wake();
    }
}

pub(super) struct State<T> {
    pub(super) driver: Driver<Client, ByteStream<T>>,
    pub(super) ids: Ids,
    pub(super) backlog: Backlog,
    pub(super) is_closed: bool,
}

pub(super) struct Shared<T> {
    pub(super) state: Mutex<State<T>>,
    pub(super) wakers: Arc<Wakers>,
}

impl<T> Shared<T> {
    /// Calls a `poll_` method of the driver with the waker that wakes all three tasks.
    pub(super) fn poll<R>(
        &self,
        poll: impl FnOnce(&mut State<T>, &mut Context<'_>) -> Poll<R>,
    ) -> Poll<R> {
        let waker = Waker::from(self.wakers.clone());
        let result = poll(&mut self.state.lock().unwrap(), &mut Context::from_waker(&waker));
        if result.is_ready() {
            // Only a pending poll sets the driver's timer, and this task may not poll again.
            self.wakers.background.wake();
        }
        result
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> State<T> {
    pub(super) fn new(driver: Driver<Client, ByteStream<T>>) -> Self {
        Self { driver, ids: Ids::default(), backlog: Backlog::default(), is_closed: false }
    }

    /// Adds the event's reply to the backlog, if it has one.
    pub(super) fn handle(&mut self, event: Event) {
        self.is_closed = matches!(event, Event::Closed(_));
        if let Some(reply) = self.ids.reply(self.driver.session(), event) {
            self.backlog.push(reply);
        }
    }
}

/// Keeps reading, writing and sending heart-beats until the connection is finished.
pub(super) async fn keep_alive<T: AsyncRead + AsyncWrite + Unpin>(shared: Arc<Shared<T>>) {
    let poll = |cx: &mut Context<'_>| {
        shared.wakers.background.register(cx.waker());
        shared.poll(|state, cx| state.driver.poll_activity(cx, true, |_| Poll::<()>::Pending))
    };
    // With events paused and no work, the only activity is `Ending`. Both halves need to see it.
    while poll_fn(poll).await.is_some() {
        shared.wakers.wake_by_ref();
    }
}
