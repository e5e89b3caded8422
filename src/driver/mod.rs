//! A poll-based driver that runs a [`Client`](crate::Client) or a [`Server`](crate::Server) on any
//! async runtime.
//!
//! You implement [`Transport`] for your connection, pass the current time to
//! [`Driver::poll_event`], and set a timer for [`Driver::deadline`]. The
//! [guide](crate::guide::loops#other-runtimes) does this for smol. For tokio use
//! `stomp_tokio::Driver`, and for threads use [`blocking::Driver`](crate::blocking::Driver). Both
//! are built on this module.
//!
//! The driver follows the [rules for drivers](crate::Io#rules-for-drivers), but you set the socket's
//! options.
//!
//! # Back-pressure
//!
//! These rules hold for all three drivers.
//!
//! **A slow peer slows your work down.** Work is taken only while the session is connected and at
//! most 64 KiB wait in the outbox, or half of [`max_outbox_len`](crate::Limits::max_outbox_len) if
//! that is less. The rest of the outbox stays free for responses such as ACKs. Those that you queue
//! while work waits do not count towards the 64 KiB.
//!
//! **If the peer stops reading, work resumes after 5 s, but only until the outbox is full.** Giving up
//! then needs [a timeout of your own](crate::guide::threads). While a large frame is being flushed, the
//! driver waits 5 s for each 64 KiB of it, and at most 60 s.
//!
//! **A source that cannot be slowed down needs the outbox as a buffer.** Passed as work, a broadcast
//! channel would overflow during a burst, although the peer keeps reading. Receive from it in another
//! branch of `select!`, and queue each item at once. Pass it as work only when the outbox is near
//! `max_outbox_len`, which bounds the memory of each connection. End the session if a frame is refused
//! as [`Full`](crate::RequestError::Full), or if the channel reports lost items. If it is refused as
//! [`Ended`](crate::RequestError::Ended), drop the item and keep taking events: the peer is leaving, and
//! ending the session would discard its last requests. The
//! [chat server](crate::guide::websocket#a-chat-server-on-axum) does this in
//! `examples/programs/src/bin/chat.rs`.
//!
//! **A future that you pass as work must be cancel safe**, because it is dropped at each event. Run
//! any other in a task of its own, and pass a channel's `recv`, as the [store](crate::guide::store)
//! does.
//!
//! **To wait for capacity**, pass work that is ready at once. It is returned when a frame can be
//! queued. Capacity covers only the outbox: check other [limits](crate::Limits) yourself, such as
//! `max_pending_receipts` and `max_unacknowledged`.
//!
//! **To slow the peer down**, pause events with [`Driver::poll_activity`] or the other drivers'
//! `next_activity`. Writing, heart-beats and work continue. Reading continues until the inbox
//! exceeds [`max_inbox_len`](crate::Limits::max_inbox_len), and the peer's heart-beats are checked
//! only until then. [`Activity::Ending`] reports a connection that ends meanwhile. On RabbitMQ, a pause
//! [needs ACKs and a prefetch](crate::guide::pitfalls#a-slow-handler-gets-handled-messages-again).
//!
//! **A client is silent after DISCONNECT.** A paused server has not seen that frame yet, and so
//! reports [`PeerSilent`](crate::CloseReason::PeerSilent). Do not drop the driver then, or the last
//! requests are lost. Work stops until you have resumed and reached DISCONNECT. If resuming depends on
//! work, restart the timeout with [`handle_partial_input`](Session::handle_partial_input), as the
//! [gateway](crate::guide::gateway) does in `examples/programs/src/bin/gateway.rs`.

mod link;
mod schedule;
mod throttle;
mod transport;

use core::convert::Infallible;
use core::fmt;
use core::task::{Context, Poll};
use std::io;

pub use self::link::{Link, Step};
pub(crate) use self::schedule::Schedule;
pub use self::schedule::{Activity, Next};
pub use self::transport::{Received, Transport};
use crate::session::Session;

/// Drives a session over a [`Transport`], without a runtime, timer or clock of its own. See the
/// [guide](crate::guide::loops#other-runtimes) for an example.
///
/// The driver only works while you poll it. A handler that takes longer than the heart-beat
/// interval should run in another task.
///
/// # One waker
///
/// Every `poll_` method both reads and writes, and only the waker of the latest call is woken. If two
/// tasks share a driver, as the halves of a split `Stream` and `Sink` do, one flush leaves the reader
/// asleep for ever. Poll with [a waker that wakes both](crate::guide::library#one-waker).
pub struct Driver<S: Session, T> {
    session: S,
    link: Link<T>,
    schedule: Schedule<S::Instant>,
}

impl<S: Session, T: Transport> Driver<S, T> {
    /// Creates a driver for a session and its connected transport.
    pub fn new(session: S, transport: T) -> Self {
        Self { session, link: Link::new(transport), schedule: Schedule::new() }
    }

    /// Performs I/O and returns the next event, or `None` when the connection is finished.
    ///
    /// After [`Poll::Pending`], call again when the task is woken, at the
    /// [`deadline`](Self::deadline), or after you have used the session. Continue after the
    /// `Closed` event until the result is `None`, so that a final ERROR or RECEIPT is written.
    pub fn poll_event(&mut self, cx: &mut Context<'_>, now: S::Instant) -> Poll<Option<S::Event>> {
        self.poll_event_or(cx, now, |_| Poll::<Infallible>::Pending)
            .map(|next| next.map(|Next::Event(event)| event))
    }

    /// Polls for the [next event](Self::poll_event) or for outgoing work, such as a channel's next
    /// item.
    ///
    /// `work` is polled only while the session is connected and little output is waiting, so a slow
    /// peer [slows the source down](self#back-pressure). Events and work cannot starve each other.
    ///
    /// A server also polls `work` while a client that is leaving waits for receipts. It can then
    /// still `confirm`, but `deliver` fails with [`Ended`](crate::RequestError::Ended). That is no
    /// reason to end the session.
    pub fn poll_event_or<W>(
        &mut self,
        cx: &mut Context<'_>,
        now: S::Instant,
        work: impl FnMut(&mut Context<'_>) -> Poll<W>,
    ) -> Poll<Option<Next<S::Event, W>>> {
        self.schedule.poll_next(cx, &mut self.session, &mut self.link, now, false, work)
    }

    /// Polls like [`poll_event_or`](Self::poll_event_or), but takes no events if `is_paused`.
    ///
    /// Pause while you cannot handle another event, to [slow the peer down](self#back-pressure).
    /// The pause applies to this call only. A connection that ends is reported as
    /// [`Activity::Ending`] as soon as a read, a write or a timeout shows it. While the inbox is
    /// full, only a write can.
    pub fn poll_activity<W>(
        &mut self,
        cx: &mut Context<'_>,
        now: S::Instant,
        is_paused: bool,
        work: impl FnMut(&mut Context<'_>) -> Poll<W>,
    ) -> Poll<Option<Activity<S::Event, W>>> {
        self.schedule.poll_activity(cx, &mut self.session, &mut self.link, now, is_paused, work)
    }

    /// Writes and flushes all queued frames. After [`Poll::Pending`], wait as for
    /// [`poll_event`](Self::poll_event).
    ///
    /// Polling for events also writes, so this is only needed before you stop polling for a while.
    /// No events are consumed, so the inbox can fill. A flush can then wait indefinitely for a peer
    /// that is blocked or frozen.
    ///
    /// Success does not mean that the peer has read the frames, and dropping the connection can
    /// still lose them. A client should [`disconnect`](crate::Client::disconnect) and wait for
    /// `Closed` first.
    ///
    /// # Errors
    ///
    /// * [`BrokenPipe`](io::ErrorKind::BrokenPipe) if the transport has failed, with the cause in
    ///   [`error`](Self::error), or if the session has ended and discarded unwritten output.
    /// * [`TimedOut`](io::ErrorKind::TimedOut) if a timeout has expired.
    pub fn poll_flush(&mut self, cx: &mut Context<'_>, now: S::Instant) -> Poll<io::Result<()>> {
        self.schedule.poll_flush(cx, &mut self.session, &mut self.link, now)
    }

    /// Returns the time at which to poll again after [`Poll::Pending`], if a timer is needed.
    pub fn deadline(&self) -> Option<S::Instant> {
        self.schedule.deadline
    }

    /// Returns the session, for requests and responses. Later polls write the frames.
    pub fn session(&mut self) -> &mut S {
        &mut self.session
    }

    /// Returns the transport.
    pub fn transport(&mut self) -> &mut T {
        self.link.transport_mut()
    }

    /// Returns the connection's I/O error, which explains
    /// [`CloseReason::Lost`](crate::CloseReason::Lost).
    ///
    /// It is `None` once the session has ended with `Disconnected`.
    pub fn error(&self) -> Option<&io::Error> {
        self.link.error()
    }

    /// Drops the transport and returns the session, for example to
    /// [reconnect](crate::Client::reconnect).
    pub fn into_session(self) -> S {
        self.session
    }

    /// Returns the session and the transport, without flushing or closing.
    ///
    /// Bytes that were read stay in the session's inbox, and unwritten ones in its outbox.
    pub fn into_parts(self) -> (S, T) {
        (self.session, self.link.into_transport())
    }
}

impl<S: Session + fmt::Debug, T> fmt::Debug for Driver<S, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Driver")
            .field("session", &self.session)
            .field("link", &self.link)
            .finish_non_exhaustive()
    }
}
