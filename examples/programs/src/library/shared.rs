//! Shares one driver between the reader, the writer and the background task.

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker, ready};

use futures_util::task::AtomicWaker;
use stomp_tokio::Activity;
use tokio::io::{AsyncRead, AsyncWrite};

use super::state::State;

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

/// Keeps reading, writing and sending heart-beats until the connection is finished.
pub(super) async fn keep_alive<T: AsyncRead + AsyncWrite + Unpin>(shared: Arc<Shared<T>>) {
    let poll = |cx: &mut Context<'_>| {
        shared.wakers.background.register(cx.waker());
        shared.poll(|state, cx| {
            // With events paused and no work, the only activity is `Ending`.
            let polled = state.driver.poll_activity(cx, true, |_| Poll::<()>::Pending);
            if polled.is_pending() && state.decode_input() {
                // The halves may be waiting for the result, and the driver can read again.
                cx.waker().wake_by_ref();
            }
            let activity = ready!(polled);
            let Some(Activity::Ending(reason)) = activity else { return Poll::Ready(false) };
            state.note_ending(reason.into());
            Poll::Ready(true)
        })
    };
    while poll_fn(poll).await {
        // Both halves need to see that the connection is ending.
        shared.wakers.wake_by_ref();
    }
}
