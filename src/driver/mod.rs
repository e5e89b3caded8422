//! A poll-based driver that runs a [`Client`](crate::Client) or a [`Server`](crate::Server) on any
//! async runtime.
//!
//! You implement [`Transport`] for your connection, pass the current time to
//! [`Driver::poll_event`], and set a timer for [`Driver::deadline`]. The
//! [guide](crate::guide::drivers#other-runtimes) does this for smol. For tokio use
//! `stomp_tokio::Driver`, and for threads use [`blocking::Driver`](crate::blocking::Driver). Both
//! are built on this module.
//!
//! The driver follows the [rules for drivers](crate::Io#rules-for-drivers), but you set the socket's
//! options.
//!
//! # Back-pressure
//!
//! *Work* is a value of your own that a driver waits for along with the session's events, such as the
//! next message to send from a channel. You pass its source to [`Driver::poll_event_or`], or to
//! `next_event_or` in the other two drivers, and get back either an event or work. The
//! [guide](crate::guide::client#threads-and-tasks) has an example. This section applies to all
//! three drivers.
//!
//! **A slow peer slows your work down.** The driver takes work only while the session is connected and
//! at most 64 KiB wait in the outbox, its buffer of unwritten frames. If the peer reads slowly, your
//! messages therefore stay in the channel, and a bounded channel makes its senders wait. The rest of
//! the outbox stays free for your responses to events, such as ACKs. For that reason the threshold is
//! never more than half of [`max_outbox_len`](crate::Limits::max_outbox_len).
//!
//! When you get work, the outbox has capacity for a frame. So to wait for capacity alone, pass work
//! that is always ready. The driver does not check other [limits](crate::Limits), so a frame can still
//! be refused at `max_pending_receipts` or `max_unacknowledged`.
//!
//! **A future that you pass as work must be cancel safe**, as a channel's `recv` is, because it is
//! dropped whenever an event comes first. The guide has
//! [more rules for servers](crate::guide::server#with-a-store).
//!
//! ## If the peer stops reading
//!
//! If the driver held work back for ever, your loop would never see that its channel has ended, and
//! would never disconnect. So when nothing could be written for 5 s, the driver takes work again,
//! until the outbox is full. If you have more to send than the outbox holds, the loop still blocks,
//! and you need [a timeout](crate::guide::client#if-the-broker-stops-reading) to give up.
//!
//! A WebSocket takes a whole frame at once and hides its progress, so a slow peer can look like one
//! that has stopped. After a large frame, the driver therefore waits 5 s for each 64 KiB of it, up to
//! 60 s.
//!
//! ## Slowing the peer down
//!
//! If you cannot handle another event yet, *pause* events: call [`Driver::poll_activity`], or
//! `next_activity` in the other two drivers, with `is_paused` set. The driver still writes, sends
//! heart-beats and takes work. Incoming frames collect in the inbox, its buffer of undecoded input.
//! Once that exceeds [`max_inbox_len`](crate::Limits::max_inbox_len), the driver stops reading, so the
//! peer has to wait. It then cannot see the peer's heart-beats, and stops checking them. If the
//! connection ends during a pause, you get [`Activity::Ending`] as an early warning. The remaining
//! events and `Closed` follow when you resume. Do not pause a client before `Connected`, because its
//! heart-beats start only with that event.
//!
//! **RabbitMQ closes a connection that you stop reading**, and the queues redeliver its unacknowledged messages.
//! Before you pause a consumer, subscribe with
//! [ACKs and a prefetch](crate::guide::brokers#rabbitmq-without-stomp-tokio), and raise
//! `max_inbox_len` above the size of all prefetched messages, including their headers. The driver then
//! never has to stop reading. For a prefetch of 32 and messages of 500 kB, 20 MB is enough.
//!
//! **A paused server can mistake a client that is leaving for a dead one.** A client sends no
//! heart-beats after DISCONNECT. During a pause that frame stays undecoded in the inbox, so the server
//! still expects heart-beats. When they time out, the driver returns [`Activity::Ending`] with
//! [`PeerSilent`](crate::CloseReason::PeerSilent), and stops taking work. Dropping the driver would
//! lose the client's last requests, so resume events and handle them until `Closed`.
//! `examples/guide/gateway.rs` shows what to do if you cannot resume yet.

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

/// Drives a session over a [`Transport`], without a runtime, timer or clock of its own.
///
/// The driver reads, writes and sends heart-beats only while you poll it, and wakes only the task
/// that polled it last. If two tasks share a driver, poll with
/// [a waker that wakes both](crate::guide::drivers#one-waker).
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
    /// `work` is subject to [back-pressure](self#back-pressure). Events and work cannot starve each
    /// other.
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
    /// The [pause](self#slowing-the-peer-down) applies to this call only. A connection that ends is
    /// reported as [`Activity::Ending`] as soon as a read, a write or a timeout shows it. While the
    /// inbox is full, only a write can.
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
    /// It can return `Ok` after the peer has left. Only a receipt proves delivery. Dropping the
    /// connection can lose flushed frames too, so a client should
    /// [`disconnect`](crate::Client::disconnect) and wait for `Closed` first.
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

    /// Returns the connection's [I/O error](Link::error), which explains
    /// [`CloseReason::Lost`](crate::CloseReason::Lost).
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
