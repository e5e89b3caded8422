//! What clients and servers share, and their interface to a driver.

pub(crate) mod connection;
mod error;
mod foreign;
mod heart_beat;
mod identity;
mod inbox;
mod outbox;
mod retention;
pub(crate) mod timers;
pub(crate) mod transit;
mod utf8;

use core::fmt;
use core::num::NonZeroU64;

use bytes::BytesMut;

pub use error::{
    CloseReason, LimitExceeded, LimitKind, ProtocolError, Refused, RequestError, UsageError,
};
pub use foreign::ForeignProtocol;
pub use heart_beat::{
    HeartBeat, HeartBeatIntervals, HeartBeatPolicy, HeartBeatTiming, ParseHeartBeatError,
};
pub(crate) use identity::{Identity, Owner};
pub(crate) use outbox::SHARE_FROM;
pub use outbox::{FramePiece, Outbox, OutgoingFrame};
pub(crate) use retention::{SMALL_LEN, body_for_outbox};
pub use timers::Instant;
pub(crate) use timers::Timer;
pub(crate) use utf8::is_utf8;

/// The interface between a driver and a [`Client`](crate::Client) or a [`Server`](crate::Server).
///
/// Most programs use a [ready-made driver](crate::guide::drivers). To write your own, follow the
/// [rules for drivers](Io#rules-for-drivers). Any method can be called at any time, and none panics.
///
/// Both types also have these methods as inherent ones, so you only need the trait for code that is
/// generic over the two. The trait is sealed.
pub trait Session: sealed::Sealed + sealed::Driven {
    /// The type of the time values that the driver passes in.
    type Instant: Instant;
    /// The type of the events that the session produces.
    type Event;

    /// Returns the next event, if there is one.
    ///
    /// After `None`, a further event needs new input, a deadline, capacity in the outbox, or a
    /// response from the application.
    ///
    /// Frames are decoded only up to the one that produces the event, so the session's state is
    /// never ahead of it. If you stop polling, the inbox fills and the driver stops reading.
    fn poll_event(&mut self, now: Self::Instant) -> Option<Self::Event>;

    /// Checks the deadlines, queues a heart-beat if one is due, and returns what to do next.
    ///
    /// You can call this early or late. The result is valid until you call another method. Only
    /// this method detects timeouts, which [`Session::poll_event`] then reports.
    ///
    /// A driver that calls after a deadline gets a grace period of 100 ms, because the peer's
    /// answer may be in the socket. The peer times out if the driver waits until that period ends,
    /// and calls within another 100 ms. A driver that is later, or that was handling an event
    /// instead, gets up to eight periods. The time from this call to the next poll counts as
    /// waiting, even if the driver was busy.
    ///
    /// Each grace period lasts at least until the next call. So a driver that polls at a fixed tick
    /// above 100 ms can find a timeout eight *ticks* late. Wake up at the returned deadline
    /// instead.
    ///
    /// A call that advances the time to exactly the deadline gets no grace period, so that a
    /// virtual clock can jump from one deadline to the next.
    fn poll_io(&mut self, now: Self::Instant) -> Io<Self::Instant>;

    /// Copies bytes received from the peer into the inbox.
    ///
    /// The bytes are accepted even if [`Io::Wait`] did not ask for input.
    fn receive(&mut self, bytes: &[u8]);

    /// Returns the inbox and the outbox, for reading without a copy while writing.
    ///
    /// You can reserve capacity in the inbox and append to it. Do not change its existing bytes.
    fn buffers(&mut self) -> (&mut BytesMut, &mut Outbox);

    /// Returns the bytes that are waiting to be written.
    fn outbox(&mut self) -> &mut Outbox;

    /// Reports that bytes have arrived which the transport still holds, such as the start of a
    /// WebSocket message or of a TLS record.
    ///
    /// The next [`poll_io`](Self::poll_io) restarts the heart-beat timeout, so that a large message
    /// on a slow link does not end the session. Bytes that reach the inbox need no such call.
    ///
    /// Call it only if new bytes were read, or a dead peer is never noticed. If your WebSocket
    /// library does not report that, wrap its socket in a reader that sets a flag. Whether pings
    /// and pongs count is up to you.
    ///
    /// A server that has [paused events](crate::driver#slowing-the-peer-down) may also call it when
    /// the client is silent, because the client's DISCONNECT may be among those events. Heart-beats
    /// then no longer detect a client that has frozen, so also set
    /// [`strict_write_timeout`](crate::ServerConfig::strict_write_timeout). With the default write
    /// timeout, such a session would stay open for ever.
    fn handle_partial_input(&mut self);

    /// Reports that the peer closed its sending direction. Earlier input is still delivered.
    ///
    /// Also call it for the error `UnexpectedEof`, which rustls returns if the peer omits
    /// `close_notify`. That peer may still be reading.
    fn handle_eof(&mut self);

    /// Reports that a write failed.
    ///
    /// The outbox is discarded, and further requests fail with [`RequestError::Ended`].
    ///
    /// Reading continues until EOF, because a broker that refuses a frame sends its last receipts
    /// and an ERROR before it closes. The session waits for input for a total of
    /// [`close_timeout`](crate::Limits::close_timeout). Time in which it has input for you, or you
    /// handle an event, does not count. Without an ERROR, it ends with [`CloseReason::Lost`].
    fn handle_write_failed(&mut self);

    /// Reports that a read failed, or that the connection is unusable for another reason.
    ///
    /// Nothing more is read or written, but earlier input is still delivered. After a failed write,
    /// call [`Session::handle_write_failed`] instead.
    fn handle_lost(&mut self);

    /// Returns the session's counters.
    fn stats(&self) -> Stats;
}

/// Repeats the methods of [`Session`] as inherent ones, and implements the drivers' access.
///
/// The doc comment before a method's name is appended to its docs, because the examples differ between
/// a client and a server.
macro_rules! inherent_session_methods {
    (
        impl<I $(, $parameter:ident)*> $session:ty, $event:ty;
        $(#[$poll_event:meta])* poll_event,
        $(#[$poll_io:meta])* poll_io,
        $(#[$receive:meta])* receive,
        $(#[$outbox:meta])* outbox,
        $(#[$handle_eof:meta])* handle_eof,
        $(#[$handle_write_failed:meta])* handle_write_failed,
        $(#[$handle_lost:meta])* handle_lost,
    ) => {
        impl<I: $crate::Instant $(, $parameter)*> $crate::session::sealed::Driven for $session {
            fn driver_hooks(session: &mut Self) -> &mut impl $crate::session::connection::Hooks {
                &mut session.connection
            }
        }

        impl<I: $crate::Instant $(, $parameter)*> $session {
            /// Returns the [next event](crate::Session::poll_event).
            ///
            $(#[$poll_event])*
            #[inline]
            pub fn poll_event(&mut self, now: I) -> Option<$event> {
                $crate::Session::poll_event(self, now)
            }

            /// Checks the deadlines and returns [what to do next](crate::Session::poll_io).
            ///
            $(#[$poll_io])*
            #[inline]
            pub fn poll_io(&mut self, now: I) -> $crate::Io<I> {
                $crate::Session::poll_io(self, now)
            }

            /// [Copies received bytes](crate::Session::receive) into the inbox.
            ///
            $(#[$receive])*
            #[inline]
            pub fn receive(&mut self, bytes: &[u8]) {
                $crate::Session::receive(self, bytes);
            }

            /// Returns the [inbox and the outbox](crate::Session::buffers).
            #[inline]
            pub fn buffers(&mut self) -> (&mut bytes::BytesMut, &mut $crate::Outbox) {
                $crate::Session::buffers(self)
            }

            /// Returns the bytes that are waiting to be written.
            ///
            $(#[$outbox])*
            #[inline]
            pub fn outbox(&mut self) -> &mut $crate::Outbox {
                $crate::Session::outbox(self)
            }

            /// Reports that the peer [closed its sending direction](crate::Session::handle_eof).
            ///
            $(#[$handle_eof])*
            #[inline]
            pub fn handle_eof(&mut self) {
                $crate::Session::handle_eof(self);
            }

            /// Reports bytes that
            /// [the transport still holds](crate::Session::handle_partial_input).
            pub fn handle_partial_input(&mut self) {
                $crate::Session::handle_partial_input(self);
            }

            /// Reports that [a write failed](crate::Session::handle_write_failed).
            ///
            $(#[$handle_write_failed])*
            pub fn handle_write_failed(&mut self) {
                $crate::Session::handle_write_failed(self);
            }

            /// Reports that the connection [is unusable](crate::Session::handle_lost).
            ///
            $(#[$handle_lost])*
            #[inline]
            pub fn handle_lost(&mut self) {
                $crate::Session::handle_lost(self);
            }

            /// Returns the session's counters.
            #[must_use]
            pub fn stats(&self) -> $crate::Stats {
                $crate::Session::stats(self)
            }
        }
    };
}
pub(crate) use inherent_session_methods;

pub(crate) mod sealed {
    /// Keeps others from implementing [`Session`](super::Session).
    #[expect(unnameable_types, reason = "a crate that could name it could implement `Session`")]
    pub trait Sealed {}

    /// Gives the drivers of this crate access to the connection.
    #[expect(unnameable_types, reason = "only the drivers of this crate may use it")]
    pub trait Driven {
        // `driver_hooks` takes no `self`, so that it does not show up in generic code of other
        // crates.
        #[doc(hidden)]
        fn driver_hooks(session: &mut Self) -> &mut impl super::connection::Hooks
        where
            Self: Sized;
    }
}

/// The I/O that a driver should perform next, returned by [`Session::poll_io`].
///
/// # Rules for drivers
///
/// A [hand-written driver](crate::guide::drivers#writing-a-driver-by-hand) runs this loop:
///
/// 1. **Handle one event** from [`Session::poll_event`], unless you have paused events. Without I/O
///    between slow events, a backlog delays ACKs and heart-beats, or fills the outbox. If you got no
///    event, or the outbox is empty, retry the requests or [deliveries](crate::Server::deliver) that
///    need [capacity](crate::Client::has_room).
/// 2. **Call [`Session::poll_io`].** On [`Io::Wait`], go to step 3. On [`Io::CloseWrite`], flush
///    and close the sending direction, and only then go to step 1. Stop on [`Io::Finished`], and
///    not at the `Closed` event, so that the last frame reaches the peer.
/// 3. **Read, write and flush, without waiting.** If `read` is set, read once and
///    [pass on the bytes](Session::receive), [EOF](Session::handle_eof) or
///    [error](Session::handle_lost). Read first, because an EOF that is found after DISCONNECT was
///    written looks like the broker's answer. Then write the [`Outbox`] and flush, until you are done
///    or the transport blocks. TLS streams and WebSocket sinks buffer their output, but the session
///    regards it as sent, and never asks for a flush.
/// 4. **Go to step 1 if you got an event, or a read or write completed.** One read can hold several
///    events. A write can unblock a server's next event, change the deadline or let the session close.
/// 5. **Wait** for the first of the following. Then repeat step 3, because input may prevent a
///    timeout, and go to step 1.
///    * `read` is set, and the socket or your TLS library has input. Wait for this even while a write
///      is blocked, or two busy peers deadlock.
///    * The transport is writable, if a write or a flush is blocked. `write` does not cover the flush.
///    * The `deadline` has passed.
///    * Code outside the loop makes a request, responds to an event or resumes events.
///
/// It must also follow these rules:
///
/// * **While [events are paused](crate::driver#slowing-the-peer-down), still wait** in step 5, or
///   the loop spins.
/// * **With an edge-triggered poller such as mio, read in step 3 even without a notification.**
///   Readiness that was reported while `read` was `false` is not reported again.
/// * **Keep reading after a failed write** or flush, but attempt neither again. Call
///   [`Session::handle_write_failed`], and keep the I/O error, because the session only reports
///   [`CloseReason::Lost`].
/// * **Return from a read by the deadline**, even in the middle of a message, or heart-beats stop.
///   A WebSocket library keeps reading while bytes trickle in, so give it a non-blocking socket.
///   If it keeps a message even when it reports `WouldBlock`, as tungstenite does, give it no further
///   frame until its flush completes, or its buffer grows without limit and no write timeout fires.
/// * **Report partial messages** with [`Session::handle_partial_input`] if the transport delivers
///   only whole ones. Otherwise each must arrive within the heart-beat timeout.
/// * **Set `TCP_NODELAY` or use vectored writes**, preferably both. See [`Outbox`].
/// * **On Linux, set `TCP_NOTSENT_LOWAT` in any loop that waits for readiness**, for example to 16 KiB,
///   with the socket2 crate and its feature `all`. Otherwise the kernel hides the progress of a slow but
///   steady reader. A server's [`write_timeout`](crate::ServerConfig::write_timeout) can then expire, and
///   a client's `disconnect` can lose unconfirmed messages. A client that has stopped reading can also stay
///   connected far longer than [`strict_write_timeout`](crate::ServerConfig::strict_write_timeout).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "the driver must perform this I/O"]
pub enum Io<I> {
    /// Read, write and possibly wait, as in steps 3 to 5 of [the loop](Io#rules-for-drivers).
    ///
    /// A deadline that has already passed means "do not wait", and does not promise an event. If there
    /// is nothing to wait for, the application has yet to poll an event or to respond to one.
    Wait {
        /// Whether the driver should read from the transport. It is `false` while the inbox is
        /// full, while a server's application has not answered CONNECT, and after EOF.
        read: bool,
        /// Whether the outbox has bytes to write.
        write: bool,
        /// When to call [`Session::poll_io`] again if nothing else happens.
        deadline: Option<I>,
    },
    /// Flush and close the sending direction, then poll again. This is returned at most once.
    ///
    /// The flush blocks if the peer does not read, so give it a timeout of at least `close_timeout`,
    /// and report a [failed write](Session::handle_write_failed) if that expires. Do not poll the session
    /// during the flush: if a client has half-closed the connection, you would get [`Io::Finished`] and
    /// lose the last frames.
    ///
    /// Reading continues until EOF or [`close_timeout`](crate::Limits::close_timeout), because
    /// closing a socket with unread input can discard the ERROR that was just written (STOMP 1.2,
    /// "Connection Lingering").
    CloseWrite,
    /// Drop the connection. The last event was returned, the output was written or lost, and the
    /// peer has closed or timed out. All later calls return this too.
    Finished,
}

/// The counters of one session, returned by [`Session::stats`].
///
/// A client that [reconnects](crate::Client::reconnect) begins a new session, and counts from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// The number of frames decoded, excluding heart-beats.
    pub frames_received: u64,
    /// The number of frames queued for writing, excluding heart-beats.
    pub frames_queued: u64,
    /// The number of bytes received.
    pub bytes_received: u64,
    /// The number of bytes that the driver has taken from the outbox.
    pub bytes_written: u64,
    /// The number of line endings received between frames. These are heart-beats, and the line
    /// ending that some brokers send after each frame.
    #[doc(alias = "line_endings_received")]
    pub line_ends_received: u64,
    /// The number of heart-beats queued for writing.
    pub heart_beats_queued: u64,
    /// The number of ERROR frames that a client has received or a server has queued.
    pub errors: u64,
    /// The peak size of the inbox, in bytes.
    pub max_inbox_len: usize,
    /// The peak size of the outbox, in bytes.
    pub max_outbox_len: usize,
    /// The peak number of unacknowledged messages of a server. Always 0 for a client.
    pub max_unacknowledged: usize,
}

/// Whether to accept a deviation from the STOMP specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tolerance {
    /// Accept the peer's deviation from the specification.
    Accept,
    /// Treat the peer's deviation from the specification as an error.
    Refuse,
}

impl Tolerance {
    pub(crate) fn accepts(self) -> bool {
        self == Self::Accept
    }
}

/// Identifies a receipt that a request can ask for.
///
/// Create one with [`Client::next_receipt`](crate::Client::next_receipt), and use it for one
/// request of the same session.
///
/// `Display` writes the value of the `receipt` header.
///
/// An id also records which client issued it. Two clients that get identical input therefore return
/// unequal ids, although they display the same. That also applies to subscription handles, ack
/// tokens and the events that contain them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReceiptId {
    pub(crate) number: u64,
    pub(crate) owner: Owner,
}

impl fmt::Display for ReceiptId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number.fmt(f)
    }
}

impl fmt::Debug for ReceiptId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ReceiptId({})", self.number)
    }
}

/// Identifies a subscription. Returned by [`Client::subscribe`](crate::Client::subscribe).
///
/// A handle is distinct from the `id` header. It stays valid until you unsubscribe, even across
/// [`reconnect`](crate::Client::reconnect).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubscriptionHandle {
    pub(crate) number: NonZeroU64,
    pub(crate) owner: Owner,
}

impl fmt::Debug for SubscriptionHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SubscriptionHandle({})", self.number)
    }
}
