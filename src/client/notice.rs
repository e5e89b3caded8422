//! Diagnostics, and the one kind of ERROR that does not end a session.

use alloc::collections::VecDeque;

use super::subscriptions::SubscriptionHandle;
use crate::frame::{Frame, SharedStr, name};
use crate::session::connection::Connection;
use crate::session::{Instant, explanation};

/// Bounds memory for applications that never call `poll_notice`.
const MAX_NOTICES: usize = 64;

/// A diagnostic that is reported separately from a client's events. See
/// [`Client::poll_notice`](super::Client::poll_notice).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// The session ended with an ERROR while this subscription was being resubscribed. The notice
    /// is available as soon as [`Event::Closed`](super::Event::Closed) has been returned.
    ///
    /// The next session tries again. To give up on the subscription, call
    /// [`unsubscribe`](super::Client::unsubscribe) right after
    /// [`reconnect`](super::Client::reconnect). Check `is_named` first.
    #[doc(alias = "resubscribe")]
    #[non_exhaustive]
    RenewalRefused {
        /// The subscription that was being resubscribed.
        subscription: SubscriptionHandle,
        /// `true` if the ERROR's `receipt-id` identified this SUBSCRIBE, so the refusal is certain.
        ///
        /// `false` if the ERROR had no `receipt-id`, as is always the case with RabbitMQ. The
        /// subscription is then a guess, and the ERROR may be about something else, such as a
        /// shutdown. Read the ERROR before you drop the subscription.
        ///
        /// The guess is the first resubscription that got neither a RECEIPT nor a MESSAGE. It is
        /// made only if the broker is known to confirm SUBSCRIBE and has confirmed no later frame.
        is_named: bool,
    },
    /// The broker reported an unknown subscription after an UNSUBSCRIBE, and the session continues.
    ///
    /// This covers an ERROR without `receipt-id` whose `message` is `Subscription not found` or
    /// `No subscription found`. RabbitMQ 4 sends one for each message that was in flight. It sends
    /// no RECEIPT for an UNSUBSCRIBE whose id it never knew.
    ///
    /// If the connection closes within [`close_timeout`](crate::Limits::close_timeout) and without
    /// another frame, [`Event::Closed`](super::Event::Closed) reports this ERROR as the reason.
    #[non_exhaustive]
    SubscriptionNotFound {
        /// The first line of the ERROR's body, truncated to about 200 bytes.
        explanation: SharedStr,
    },
}

/// Pending notices, oldest first. They survive a reconnect.
#[derive(Default)]
pub(super) struct Notices(VecDeque<Notice>);

impl Notices {
    pub(super) fn push(&mut self, notice: Notice) {
        let waiting = &mut self.0;
        if waiting.len() == MAX_NOTICES {
            let needs_no_action = |it: &Notice| matches!(it, Notice::SubscriptionNotFound { .. });
            waiting.remove(waiting.iter().position(needs_no_action).unwrap_or(0));
        }
        waiting.push_back(notice);
    }

    pub(super) fn pop(&mut self) -> Option<Notice> {
        let notice = self.0.pop_front();
        if self.0.is_empty() {
            self.0.shrink_to_fit();
        }
        notice
    }
}

/// Recognises ERROR frames that are only a side effect of UNSUBSCRIBE.
///
/// Every other ERROR ends the session. Even if the broker keeps the connection open, it will never
/// confirm the failed request (STOMP 1.2, "ERROR").
pub(super) struct HarmlessErrors<I> {
    /// The outbox offset at which the session's first UNSUBSCRIBE ends.
    unsubscribed_at: Option<u64>,
    last: Option<LastError<I>>,
}

struct LastError<I> {
    frame: Frame,
    /// The number of frames that the session had received, including this ERROR.
    frames_received: u64,
    /// If the connection closes after this time, the ERROR is assumed not to be the cause.
    until: Option<I>,
}

impl<I: Instant> HarmlessErrors<I> {
    pub(super) const NONE: Self = Self { unsubscribed_at: None, last: None };

    pub(super) fn unsubscribe_queued(&mut self, end: u64) {
        self.unsubscribed_at.get_or_insert(end);
    }

    /// Returns a notice if the ERROR is harmless.
    pub(super) fn accept(&mut self, error: &Frame, connection: &Connection<I>) -> Option<Notice> {
        self.unsubscribed_at.filter(|end| *end <= connection.outbox.written())?;
        let message = error.header(name::MESSAGE)?;
        let is_echo = matches!(&*message, "Subscription not found" | "No subscription found");
        // An ERROR with a `receipt-id` fails a request that the application is waiting for.
        if !is_echo || error.header(name::RECEIPT_ID).is_some() {
            return None;
        }
        self.last = Some(LastError {
            frame: error.to_compact(),
            frames_received: connection.stats().frames_received,
            until: connection.timers.after(connection.limits().close_timeout),
        });
        Some(Notice::SubscriptionNotFound { explanation: SharedStr::new(&explanation(error)) })
    }

    /// Takes the last harmless ERROR if it is recent and no frame followed it.
    pub(super) fn take_recent(&mut self, connection: &Connection<I>) -> Option<Frame> {
        let LastError { frame, frames_received, until } = self.last.take()?;
        let is_recent = until.is_none_or(|until| !connection.timers.has_passed(until));
        (is_recent && frames_received == connection.stats().frames_received).then_some(frame)
    }
}
