//! A server session: what it holds, how it is driven, and how it ends.

use alloc::collections::VecDeque;
use core::fmt;
use core::time::Duration;

use bytes::BytesMut;

use super::config::{AckScope, Dialect, FrameEnd, ServerConfig};
use super::deliveries::{Deliveries, Hold};
use super::error_frame::{ErrorFrame, is_wrong_case, unread_receipt};
use super::event::Event;
use super::state::State;
use super::subscriptions::{SubscriptionId, Subscriptions};
use super::transactions::Transactions;
use crate::codec::DecodeErrorKind::Truncated;
use crate::codec::{DecodeError, DecoderConfig, MalformedHeader};
use crate::frame::{Command, Role, SharedStr};
use crate::session::connection::Connection;
use crate::session::sealed::Sealed;
use crate::session::{
    CloseReason, HeartBeatIntervals, Identity, Instant, Io, Outbox, ProtocolError, Session, Stats,
    Timer, inherent_session_methods,
};
use crate::version::{Version, VersionSet};

/// The server's end of a session.
///
/// `I` is the clock of the driver. With the feature `std` it is `std::time::Instant` unless you name another.
///
/// `T` is a value of the broker for each delivery. It comes back when the delivery is settled, or with
/// [`Event::Closed`].
///
/// ```
/// use core::time::Duration;
/// use stomp_proto::server::{ConnectResponse, Event, Server, ServerConfig};
///
/// let mut server = Server::<Duration, u64>::new(ServerConfig::new(), Duration::ZERO);
/// server.receive(b"CONNECT\naccept-version:1.2\nhost:h\n\n\0");
/// while let Some(event) = server.poll_event(Duration::ZERO) {
///     match event {
///         Event::Connect { frame, responder } => {
///             assert_eq!(frame.host().as_deref(), Some("h"));
///             server.accept(responder, &ConnectResponse::new("session-1")).expect("no line end in it");
///         }
///         _ => {}
///     }
/// }
/// let connected = server.outbox().next_frame().map(|frame| frame.bytes);
/// assert_eq!(
///     connected.as_deref(),
///     Some(&b"CONNECTED\nversion:1.2\nsession:session-1\nheart-beat:0,0\n\n\0"[..])
/// );
/// ```
pub struct Server<
    #[cfg(feature = "std")] I = std::time::Instant,
    #[cfg(not(feature = "std"))] I,
    T = (),
> {
    /// The versions that this connection can speak.
    pub(super) open_versions: VersionSet,
    /// The version of the WebSocket subprotocol.
    pub(super) subprotocol: Option<Version>,
    pub(super) dialect: Dialect,
    write_timeout: Duration,
    /// How many requests that ask for a receipt are not answered yet.
    pub(super) pending_receipts: u64,
    /// Every responder and subscription of this session carries its address.
    pub(super) identity: Identity,
    pub(crate) connection: Connection<I>,
    pub(super) state: State,
    pub(super) subscriptions: Subscriptions,
    pub(super) deliveries: Deliveries<T>,
    pub(super) transactions: Transactions,
    /// Aborted acknowledgements of released subscriptions, each to become an [`Event::Nack`]. Their
    /// deliveries stay in the table until then, so that [`Event::Closed`] cannot miss them.
    pub(super) aborted: VecDeque<(SubscriptionId, AckScope, Hold)>,
}

impl<I: Instant, T> Server<I, T> {
    /// A session that waits for CONNECT, at most for [`Limits::connect_timeout`].
    ///
    /// [`Limits::connect_timeout`]: crate::codec::Limits::connect_timeout
    #[must_use]
    pub fn new(config: ServerConfig, now: I) -> Self {
        // A server that kept malformed header lines would relay them.
        let malformed_header = MalformedHeader::Reject;
        let open_versions = config.open_versions();
        let ServerConfig {
            subprotocol,
            dialect,
            limits,
            heart_beat_timing: timing,
            frame_end,
            message_id_prefix,
            write_timeout,
            ..
        } = config;
        let decoder = DecoderConfig { limits, malformed_header };
        let mut connection = Connection::new(Role::Client, decoder, timing, now);
        if frame_end == FrameEnd::NulAndEol {
            connection.outbox.end_frames_with_eol();
        }
        let identity = Identity::new();
        let subscriptions = Subscriptions::new(identity.owner());
        Self {
            open_versions,
            subprotocol,
            dialect,
            write_timeout,
            pending_receipts: 0,
            identity,
            connection,
            state: State::AwaitConnect,
            subscriptions,
            deliveries: Deliveries::new(message_id_prefix.into()),
            transactions: Transactions::new(),
            aborted: VecDeque::new(),
        }
    }

    /// The version that was negotiated, once CONNECT was read.
    #[must_use]
    pub fn version(&self) -> Option<Version> {
        self.state.version()
    }

    /// The heart-beat intervals that were negotiated.
    #[must_use]
    pub fn heart_beat(&self) -> HeartBeatIntervals {
        self.connection.heart_beat_intervals()
    }

    /// A name for a subscription, for logs and administration: the id that the client gave, or `auto-N`,
    /// which is never in a MESSAGE. `None`: it has ended and its deliveries are settled.
    #[must_use]
    pub fn subscription_name(&self, subscription: SubscriptionId) -> Option<SharedStr> {
        self.subscriptions.name(subscription)
    }

    /// Whether the outbox has room for a delivery. A delivery that was refused because it was full can be
    /// tried again after output was written.
    #[must_use]
    pub fn has_room(&self) -> bool {
        !self.connection.is_full()
    }

    /// How many deliveries are unacknowledged.
    #[must_use]
    pub fn unacknowledged(&self) -> usize {
        self.deliveries.len()
    }

    /// The first bytes, at most 128, of what is not STOMP, for a person to look at.
    ///
    /// Empty unless the session has ended with [`ProtocolError::Foreign`] or with an
    /// [unknown command](crate::codec::DecodeErrorKind::UnknownCommand). The bytes can contain a
    /// credential. No error and no `Debug` shows them, apart from the status line of an HTTP response.
    #[must_use]
    pub fn rejected_bytes(&self) -> &[u8] {
        self.connection.rejected_bytes()
    }

    /// Ends the session because of what the client did. ERROR names the `receipt` of the frame.
    fn reject(&mut self, error: ProtocolError, receipt: Option<&SharedStr>) {
        if let Some(mut answer) = ErrorFrame::of(&error) {
            if is_wrong_case(&error, self.connection.inbox.decoder.buffer()) {
                answer.explanation.push_str("; STOMP commands are upper case");
            }
            self.queue_error(receipt, &answer);
        }
        self.connection.close(CloseReason::Protocol(error));
    }

    /// Ends the session because the stream of the client ended or cannot be read, or after a timeout.
    fn end(&mut self, reason: CloseReason) {
        // If the transport is lost during the wait for late answers, the end of the stream came first.
        let was_waiting =
            self.state != State::AwaitConnect && self.connection.clock.is_set(Timer::Answer);
        let reason =
            if was_waiting && reason == CloseReason::Lost { CloseReason::Eof } else { reason };
        match (reason, self.state) {
            (CloseReason::Protocol(error), _) => {
                let receipt = match &error {
                    // The frame is not wrong, it was cut off. If ERROR named its receipt, the client
                    // would take the request for refused, and not send it again.
                    ProtocolError::Decode(DecodeError { kind: Truncated, .. }) => None,
                    _ => self.unread_receipt(),
                };
                self.reject(error, receipt.as_ref());
            }
            (CloseReason::Eof, State::Disconnecting(_)) => {
                self.connection.close(CloseReason::Disconnected);
            }
            (reason, _) => {
                if let Some(answer) = self.timeout_error(&reason) {
                    self.queue_error(None, &answer);
                }
                self.connection.close(reason);
            }
        }
    }

    /// A client that has ended its stream may still read. Gives the application `close_timeout` for the
    /// answers that the client waits for. `false`: there are none, or the time is over.
    fn wait_for_answers(&mut self) -> bool {
        if self.pending_receipts == 0 && !matches!(self.state, State::Answering(_)) {
            return false;
        }
        let limit = self.connection.limits().close_timeout;
        self.connection.clock.start(Timer::Answer, limit);
        !self.connection.clock.is_overdue(Timer::Answer)
    }

    /// The receipt that a frame asks for which could not be read, or not yet.
    fn unread_receipt(&mut self) -> Option<SharedStr> {
        let version = self.state.announced_version();
        unread_receipt(self.connection.inbox.decoder.buffer(), version)
    }

    /// The ERROR for a client that a timeout ends.
    fn timeout_error(&self, reason: &CloseReason) -> Option<ErrorFrame> {
        match reason {
            CloseReason::TimedOut if self.state == State::AwaitConnect => {
                Some(ErrorFrame::connect_timeout(self.connection.limits().connect_timeout))
            }
            CloseReason::PeerSilent => {
                let (after, interval) = self.connection.silence_timeout()?;
                Some(ErrorFrame::silence(after, interval))
            }
            _ => None,
        }
    }
}

impl<I, T> Sealed for Server<I, T> {}

inherent_session_methods!(impl<I, T> Server<I, T>, Event<T>);

impl<I: Instant, T> Session for Server<I, T> {
    type Instant = I;
    type Event = Event<T>;

    fn receive(&mut self, bytes: &[u8]) {
        self.connection.receive(bytes);
    }

    fn buffers(&mut self) -> (&mut BytesMut, &mut Outbox) {
        self.connection.buffers()
    }

    fn outbox(&mut self) -> &mut Outbox {
        &mut self.connection.outbox
    }

    fn poll_event(&mut self, now: I) -> Option<Event<T>> {
        self.connection.begin_poll(now);
        loop {
            if self.connection.is_closed() {
                let reason = self.connection.take_close_reason()?;
                self.transactions = Transactions::new();
                self.aborted = VecDeque::new();
                self.subscriptions = Subscriptions::new(self.identity.owner());
                return Some(Event::Closed { reason, open: self.deliveries.drain() });
            }
            if !self.aborted.is_empty() {
                return self.next_aborted();
            }
            if matches!(self.state, State::Answering(_) | State::Disconnecting(_)) {
                // Bytes behind CONNECT wait for the answer. Bytes behind DISCONNECT are ignored.
                let reason = self.connection.input_end()?;
                if reason == CloseReason::Eof && self.wait_for_answers() {
                    return None;
                }
                self.end(reason);
                continue;
            }
            if self.connection.is_full() {
                // Each frame can ask for a RECEIPT, so frames wait until output is written. A client reads
                // on with a full outbox: otherwise both ends could wait for each other.
                let reason = self.connection.timeout()?;
                self.end(reason);
                continue;
            }
            match self.connection.find_frame() {
                Ok(Some(layout)) => {
                    let frame = self.connection.take_frame(layout);
                    if matches!(
                        (self.state, frame.command()),
                        (State::AwaitConnect, Command::Connect | Command::Stomp)
                    ) {
                        match self.connect(frame) {
                            Ok(event) => return Some(event),
                            // STOMP 1.2, "receipt": it may be added to any frame other than CONNECT.
                            Err(error) => self.reject(error, None),
                        }
                    } else if let Some((accepted, responder)) = self.handle(&frame) {
                        return Some(accepted.into_event(frame, responder));
                    }
                }
                Ok(None) => {
                    let Some(error) = self.early_error() else {
                        if self.connection.release_idle_memory() {
                            self.deliveries.shrink();
                            self.transactions.shrink();
                            self.subscriptions.shrink();
                        }
                        return None;
                    };
                    let receipt = self.unread_receipt();
                    self.reject(error, receipt.as_ref());
                }
                Err(CloseReason::Eof) if self.wait_for_answers() => return None,
                Err(reason) => self.end(reason),
            }
        }
    }

    #[inline]
    fn poll_io(&mut self, now: I) -> Io<I> {
        self.connection.advance(now);
        self.connection.watch_writes(self.write_timeout);
        let is_answering =
            matches!(self.state, State::Answering(_)) && !self.connection.is_closed();
        match self.connection.next_io() {
            // What is behind CONNECT is not read before the application has answered it.
            Io::Wait { write, deadline, .. } if is_answering => {
                Io::Wait { read: false, write, deadline }
            }
            io => io,
        }
    }

    fn handle_eof(&mut self) {
        self.connection.handle_eof();
    }

    fn handle_write_failed(&mut self) {
        self.connection.handle_write_failed();
    }

    fn handle_lost(&mut self) {
        self.connection.handle_lost();
    }

    fn stats(&self) -> Stats {
        let max_unacknowledged = self.deliveries.max_len();
        Stats { max_unacknowledged, ..self.connection.stats() }
    }
}

impl<I, T> fmt::Debug for Server<I, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Without the bytes that it holds, because they can contain credentials.
        f.debug_struct("Server")
            .field("state", &self.state)
            .field("subscriptions", &self.subscriptions.len())
            .field("unacknowledged", &self.deliveries.len())
            .finish_non_exhaustive()
    }
}
