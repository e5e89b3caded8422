//! The driver's view of either end of a session.

pub(crate) mod connection;
mod error;
mod foreign;
mod heart_beat;
mod identity;
mod inbox;
pub(crate) mod keep_alive;
mod outbox;

use core::fmt;

use bytes::BytesMut;

pub(crate) use error::explanation;
pub use error::{
    CloseReason, LimitExceeded, LimitKind, ProtocolError, Refused, RequestError, UsageError,
};
pub use foreign::ForeignProtocol;
pub use heart_beat::{HeartBeat, HeartBeatIntervals, HeartBeatPolicy, HeartBeatTiming};
pub(crate) use identity::{Identity, Owner};
pub use keep_alive::Instant;
pub(crate) use keep_alive::Timer;
pub(crate) use outbox::SHARE_FROM;
pub use outbox::{FramePiece, Outbox, OutgoingFrame};

/// What a driver does with a session, be it a [`Client`](crate::Client) or a
/// [`Server`](crate::Server).
///
/// One turn of the loop: poll events until there are none, ask [`Session::poll_io`] what to do, do it.
/// Any method may be called at any time and any number of times; none of them panics.
///
/// ```
/// use core::time::Duration;
/// use stomp_proto::{Io, Session};
///
/// /// What a driver needs of its socket and its clock.
/// trait Driver<S: Session> {
///     fn now(&self) -> S::Instant;
///     /// Reads into the session if `read`, writes its outbox if `write`, until the deadline.
///     fn exchange(&mut self, session: &mut S, read: bool, write: bool, deadline: Option<S::Instant>);
///     fn close_write(&mut self);
/// }
///
/// fn drive<S: Session>(
///     session: &mut S,
///     driver: &mut impl Driver<S>,
///     mut handle: impl FnMut(&mut S, S::Event),
/// ) {
///     loop {
///         while let Some(event) = session.poll_event(driver.now()) {
///             handle(session, event);
///         }
///         match session.poll_io(driver.now()) {
///             Io::Wait { read, write, deadline } => driver.exchange(session, read, write, deadline),
///             Io::CloseWrite => driver.close_write(),
///             Io::Finished => return,
///         }
///     }
/// }
/// ```
///
/// Both have these methods of their own as well. Import the trait only for code that drives either end.
///
/// The trait is sealed: [`Client`](crate::Client) and [`Server`](crate::Server) implement it, and nothing
/// else can, so that methods can be added to it.
pub trait Session: sealed::Sealed + sealed::Driven {
    /// The clock of the driver.
    type Instant: Instant;
    /// What the session tells the application.
    type Event;

    /// The next event; `None`: nothing more without new input, time, room in the outbox, or an answer
    /// of the application.
    ///
    /// Reads frames up to and including the first that makes an event, so that the state of the
    /// session is never ahead of the event in your hand. Not polling is back-pressure: soon
    /// [`Session::poll_io`] says not to read, and the peer waits.
    fn poll_event(&mut self, now: Self::Instant) -> Option<Self::Event>;

    /// Acts on the deadlines that have passed (queues a heart-beat, finds the peer silent), and says
    /// what to do next.
    ///
    /// Early or late is fine. The answer holds until the next call of any other method: ask again
    /// after each. Only this method finds that a time is over; [`Session::poll_event`] then has the event.
    ///
    /// A deadline of the peer takes effect after the driver has waited until it, and has come back within
    /// 100 ms. A driver that was busy instead is told to read and write for 100 ms more, eight times at
    /// most, because the answer may wait in the socket. When your timer and your socket are both ready,
    /// read first.
    fn poll_io(&mut self, now: Self::Instant) -> Io<Self::Instant>;

    /// Copies bytes in that came from the peer.
    ///
    /// What is received although [`Io::Wait`] said not to read is kept.
    fn receive(&mut self, bytes: &[u8]);

    /// Where to read into without a copy, and what to write at the same time.
    ///
    /// Reserve room in the inbox, append to it, and leave alone what it holds.
    fn buffers(&mut self) -> (&mut BytesMut, &mut Outbox);

    /// What to write.
    fn outbox(&mut self) -> &mut Outbox;

    /// The peer has ended its stream. What it sent before is still delivered.
    fn handle_eof(&mut self);

    /// A write has failed: what was to be written is discarded, and requests are refused with
    /// [`RequestError::Ended`].
    ///
    /// The peer is still read until its stream ends, for at most
    /// [`close_timeout`](crate::Limits::close_timeout): a broker that refuses a frame sends its last receipts
    /// and an ERROR before it closes. Without an ERROR the session ends with [`CloseReason::Lost`].
    fn handle_write_failed(&mut self);

    /// A read has failed, or the transport is dead in another way: nothing more is read or written. What
    /// was received before is still delivered. After a failed write, call [`Session::handle_write_failed`].
    fn handle_lost(&mut self);

    /// What the session has counted so far.
    fn stats(&self) -> Stats;
}

/// Gives a session the methods of [`Session`] as its own, for code that does not import the trait.
macro_rules! inherent_session_methods {
    (impl<I $(, $parameter:ident)*> $session:ty, $event:ty) => {
        impl<I: $crate::Instant $(, $parameter)*> $crate::session::sealed::Driven for $session {
            fn driver_hooks(session: &mut Self) -> &mut impl $crate::session::connection::Hooks {
                &mut session.connection
            }
        }

        impl<I: $crate::Instant $(, $parameter)*> $session {
            /// The next event: [`Session::poll_event`](crate::Session::poll_event).
            #[inline]
            pub fn poll_event(&mut self, now: I) -> Option<$event> {
                $crate::Session::poll_event(self, now)
            }

            /// What the driver does next: [`Session::poll_io`](crate::Session::poll_io).
            #[inline]
            pub fn poll_io(&mut self, now: I) -> $crate::Io<I> {
                $crate::Session::poll_io(self, now)
            }

            /// Copies bytes from the peer in: [`Session::receive`](crate::Session::receive).
            #[inline]
            pub fn receive(&mut self, bytes: &[u8]) {
                $crate::Session::receive(self, bytes);
            }

            /// Where to read into and what to write: [`Session::buffers`](crate::Session::buffers).
            #[inline]
            pub fn buffers(&mut self) -> (&mut bytes::BytesMut, &mut $crate::Outbox) {
                $crate::Session::buffers(self)
            }

            /// What to write: [`Session::outbox`](crate::Session::outbox).
            #[inline]
            pub fn outbox(&mut self) -> &mut $crate::Outbox {
                $crate::Session::outbox(self)
            }

            /// The peer has ended its stream: [`Session::handle_eof`](crate::Session::handle_eof).
            #[inline]
            pub fn handle_eof(&mut self) {
                $crate::Session::handle_eof(self);
            }

            /// A write has failed: [`Session::handle_write_failed`](crate::Session::handle_write_failed).
            pub fn handle_write_failed(&mut self) {
                $crate::Session::handle_write_failed(self);
            }

            /// The transport is lost: [`Session::handle_lost`](crate::Session::handle_lost).
            #[inline]
            pub fn handle_lost(&mut self) {
                $crate::Session::handle_lost(self);
            }

            /// What the session has counted so far: [`Session::stats`](crate::Session::stats).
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
    pub trait Sealed {}

    /// Gives the drivers of this crate access to the connection.
    pub trait Driven {
        // Not a method, so that it does not show up in generic code of other crates.
        #[doc(hidden)]
        fn driver_hooks(session: &mut Self) -> &mut impl super::connection::Hooks
        where
            Self: Sized;
    }
}

/// What a driver does next: the answer of [`Session::poll_io`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "the driver does what it says"]
pub enum Io<I> {
    /// Read if `read`, write the outbox if `write`, until `deadline`; then poll events and ask again.
    ///
    /// A deadline that has come already means that there is something to poll. Nothing to wait for
    /// means that the application owes the session an answer, or has not polled all events; go on when
    /// it has.
    Wait {
        /// Whether to read. `false` is back-pressure: the application does not poll, or has to answer
        /// first; or the peer has ended its stream.
        read: bool,
        /// Whether the outbox holds something.
        write: bool,
        /// When to ask again if nothing happens before.
        deadline: Option<I>,
    },
    /// Everything is written and nothing will be: end our stream (half-close), then ask again. Said
    /// once.
    ///
    /// The peer's stream is still read until it ends or has had its time: a socket that is closed with
    /// unread input can take back the ERROR just written (STOMP 1.2, "Connection Lingering").
    CloseWrite,
    /// Drop the socket. The last event was handed out, the output was written or lost, and the peer
    /// has ended its stream or had its time. Said from then on, and nothing else.
    Finished,
}

/// What a session has counted since it began: the result of [`Session::stats`](crate::Session::stats).
///
/// A client that [reconnects](crate::Client::reconnect) begins a new session, and counts from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// Frames that were read, without heart-beats.
    pub frames_received: u64,
    /// Frames that were queued, written or not, without heart-beats.
    pub frames_queued: u64,
    /// Bytes that were received.
    pub bytes_received: u64,
    /// Bytes that were taken from the outbox.
    pub bytes_written: u64,
    /// Line ends between frames: heart-beats, and the line end that some brokers send after each frame.
    /// Modulo 2^32.
    pub line_ends_received: u64,
    /// Heart-beats that were queued, modulo 2^32.
    pub heart_beats_queued: u64,
    /// ERROR frames that a client has received, or a server has queued.
    pub errors: u64,
    /// The most bytes that were in the inbox at a poll.
    pub max_inbox_len: usize,
    /// The most bytes that were in the outbox.
    pub max_outbox_len: usize,
    /// Server: the most deliveries that were unacknowledged.
    pub max_unacknowledged: usize,
}

/// Whether a deviation from the text is accepted or an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tolerance {
    /// It is accepted.
    Accept,
    /// It is an error.
    Refuse,
}

impl Tolerance {
    pub(crate) fn accepts(self) -> bool {
        self == Self::Accept
    }
}

/// A receipt: [`Client::next_receipt`](crate::Client::next_receipt) makes it, and any one request of
/// the same session can ask for it.
///
/// `Display` writes the value of the `receipt` header.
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
