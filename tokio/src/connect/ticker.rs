//! A periodic timer that starts when it is first polled, so that it costs nothing where it is not needed.

use core::pin::Pin;
use core::task::Context;
use core::time::Duration;

use tokio::time::{Sleep, sleep};

#[derive(Default)]
pub(super) struct Ticker(Option<Pin<Box<Sleep>>>);

impl Ticker {
    /// Returns `true` once per `period`, and wakes the task when it should be called again.
    pub(super) fn tick(&mut self, cx: &mut Context<'_>, period: Duration) -> bool {
        let timer = self.0.get_or_insert_with(|| Box::pin(sleep(period)));
        let is_due = timer.as_mut().poll(cx).is_ready();
        if is_due {
            timer.set(sleep(period));
            cx.waker().wake_by_ref();
        }
        is_due
    }
}
