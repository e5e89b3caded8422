//! The client: its parts, how a session is opened and reopened, and what the driver calls.

use alloc::vec::Vec;
use core::fmt;

use bytes::BytesMut;

use super::config::{ClientConfig, Tolerances};
use super::deadlines::ReceiptDeadlines;
use super::event::Event;
use super::handshake::Offer;
use super::notice::{HarmlessErrors, Notice, Notices};
use super::receipts::{Receipts, Unconfirmed};
use super::renewals::Renewals;
use super::state::{Reply, SessionId, State};
use super::subscriptions::Subscriptions;
use crate::codec::DecoderConfig;
use crate::frame::Role;
use crate::session::connection::Connection;
use crate::session::sealed::Sealed;
use crate::session::{
    HeartBeatIntervals, Identity, Instant, Io, LimitExceeded, LimitKind, Outbox, ReceiptId,
    RequestError, Session, Stats, UsageError, inherent_session_methods,
};
use crate::version::Version;

/// The client's end of one session at a time.
///
/// Before CONNECTED and after [`Client::disconnect`], every request is refused with
/// [`RequestError::NotConnected`]; after the session has ended, with [`RequestError::Ended`]. A request
/// that is refused has changed nothing and queued nothing.
///
/// Tokens, transactions, receipts and subscriptions belong to the client that made them, and the first
/// three also to one session of it: another client, or the same one after it has
/// [reconnected](Client::reconnect), refuses them with [`UsageError::Stale`]. Drop them with the
/// client: a client that is created later may not recognise them as foreign.
///
/// `I` is the clock of the driver. With the feature `std` it is `std::time::Instant` unless you name another.
pub struct Client<#[cfg(feature = "std")] I = std::time::Instant, #[cfg(not(feature = "std"))] I> {
    pub(crate) connection: Connection<I>,
    pub(super) state: State,
    pub(super) offer: Offer,
    pub(super) tolerances: Tolerances,
    /// Reserves the address that tells this client from all others.
    _identity: Identity,
    pub(super) session: SessionId,
    pub(super) receipts: Receipts,
    pub(super) receipt_deadlines: Option<ReceiptDeadlines<I>>,
    pub(super) subscriptions: Subscriptions,
    pub(super) renewals: Renewals,
    pub(super) harmless_errors: HarmlessErrors<I>,
    pub(super) notices: Notices,
    /// The number of the last transaction that was begun. It goes on from session to session.
    pub(super) last_transaction: u64,
}

impl<I: Instant> Client<I> {
    /// A client at the start of a connection, with CONNECT in its outbox.
    ///
    /// The answer is [`Event::Connected`], or [`Event::Closed`] when
    /// [`connect_timeout`](crate::codec::Limits::connect_timeout) has passed, or before.
    ///
    /// # Errors
    ///
    /// * [`UsageError::NoVersion`]: no version is offered, or not the one of the subprotocol.
    /// * [`UsageError::MissingHost`]: 1.1 or 1.2 is offered without a host.
    /// * [`UsageError::OwnedHeader`]: the configuration has a header that CONNECT
    ///   [owns](super::SendRequest#headers-that-a-request-owns).
    /// * [`UsageError::Encode`]: CONNECT cannot carry a value.
    #[expect(clippy::needless_pass_by_value, reason = "credentials are dropped after their use")]
    pub fn new(config: ClientConfig, now: I) -> Result<Self, UsageError> {
        let (connection, offer) = Self::open(&config, now)?;
        let identity = Identity::new();
        let owner = identity.owner();
        Ok(Self {
            connection,
            state: State::Connecting,
            offer,
            tolerances: config.tolerances,
            _identity: identity,
            session: SessionId::first(owner),
            receipts: Receipts::new(owner),
            receipt_deadlines: config.receipt_timeout.map(ReceiptDeadlines::new),
            subscriptions: Subscriptions::new(owner),
            renewals: Renewals::default(),
            harmless_errors: HarmlessErrors::NONE,
            notices: Notices::default(),
            last_transaction: 0,
        })
    }

    /// Ends this session at once and opens the next one on another connection: the outbox is emptied,
    /// and CONNECT is queued. Allowed in every state; usually called after [`Event::Closed`].
    ///
    /// The result is what [`Client::unconfirmed`] says of the session that has ended: the requests that
    /// the application may have to send again.
    ///
    /// Live subscriptions continue with the same handles and ids. When CONNECTED comes, their SUBSCRIBE
    /// frames are queued again before [`Event::Connected`] is returned. They ask for receipts that only the
    /// session sees. If the broker refuses one, [`Notice::RenewalRefused`] names it. To drop a subscription,
    /// call [`Client::unsubscribe`] before CONNECTED comes.
    ///
    /// Receipt numbers go on, so none is used twice. Tokens, transactions and receipts of the session
    /// that has ended are [`UsageError::Stale`].
    ///
    /// # Errors
    ///
    /// Those of [`Client::new`], and [`RequestError::Full`] if there are more subscriptions than
    /// the configuration allows. After an error the session that was there goes on.
    #[expect(clippy::needless_pass_by_value, reason = "as in `new`")]
    pub fn reconnect(
        &mut self,
        config: ClientConfig,
        now: I,
    ) -> Result<Vec<Unconfirmed>, RequestError> {
        let max = config.limits.max_subscriptions;
        LimitExceeded::check(LimitKind::Subscriptions, self.subscriptions.len(), max)?;
        let (connection, offer) = Self::open(&config, now)?;
        let unconfirmed = self.unconfirmed().collect();
        (self.connection, self.offer, self.tolerances) = (connection, offer, config.tolerances);
        self.state = State::Connecting;
        self.session = self.session.next();
        self.receipts.reconnect();
        self.receipt_deadlines = config.receipt_timeout.map(ReceiptDeadlines::new);
        self.subscriptions.reconnect();
        self.renewals.reconnect();
        self.harmless_errors = HarmlessErrors::NONE;
        Ok(unconfirmed)
    }

    /// A connection with CONNECT in its outbox, and what CONNECT offers.
    fn open(config: &ClientConfig, now: I) -> Result<(Connection<I>, Offer), UsageError> {
        let offer = Offer::of(config)?;
        let decoder = DecoderConfig {
            limits: config.limits.clone(),
            malformed_header: config.malformed_header,
        };
        let mut connection = Connection::new(Role::Server, decoder, config.heart_beat_timing, now);
        connection.queue(|out| offer.write_connect(config, out), &[])?;
        Ok((connection, offer))
    }

    /// The next piece of news that is no [`Event`], oldest first. Ask after [`Client::poll_event`], which makes
    /// them. Allowed in every state.
    ///
    /// A program need not call this. At most 64 notices wait, also across [`Client::reconnect`]. Then the
    /// oldest is dropped, first of those that need no action.
    pub fn poll_notice(&mut self) -> Option<Notice> {
        self.notices.pop()
    }

    /// Makes a receipt, for one request to ask for. Allowed in every state.
    ///
    /// When the broker has sent the RECEIPT, [`Event::Receipt`] has the same id. Receipts come in any
    /// order, and some come late: `RabbitMQ` confirms a persistent message when it is stored (STOMP
    /// 1.2, "RECEIPT").
    pub fn next_receipt(&mut self) -> ReceiptId {
        self.receipts.issue()
    }

    /// The requests whose receipts have not come, in the order of their receipts. Allowed in every
    /// state; final after [`Event::Closed`].
    ///
    /// A request that an ERROR has named is not among them.
    pub fn unconfirmed(&self) -> impl Iterator<Item = Unconfirmed> {
        self.receipts.unconfirmed(self.connection.outbox.written())
    }

    /// Whether the outbox has room for a request. If a request was refused because it has none, try
    /// again after some of the outbox was written.
    #[must_use]
    pub fn has_room(&self) -> bool {
        !self.connection.is_full()
    }

    /// Returns `true` if the broker sent the RECEIPT for this session's DISCONNECT, which proves
    /// that it received every earlier frame.
    ///
    /// [`CloseReason::Disconnected`](crate::CloseReason::Disconnected) alone does not prove that:
    /// it is also reported when the broker closes the connection instead of replying.
    #[must_use]
    pub fn is_disconnect_confirmed(&self) -> bool {
        self.state.disconnect().is_some_and(|it| it.reply == Some(Reply::Receipt))
    }

    /// The version of the session; `None` before CONNECTED.
    #[must_use]
    pub fn version(&self) -> Option<Version> {
        self.state.version()
    }

    /// The heart-beats of the session; none before CONNECTED.
    #[must_use]
    pub fn heart_beat(&self) -> HeartBeatIntervals {
        self.connection.heart_beat_intervals()
    }

    /// The first bytes, at most 128, of what could not be read as STOMP, for a person to look at.
    ///
    /// It is empty unless the session has ended with
    /// [`ProtocolError::Foreign`](crate::ProtocolError::Foreign) or with an
    /// [unknown command](crate::codec::DecodeErrorKind::UnknownCommand). The bytes can contain a
    /// credential, so no error and no `Debug` shows them, except the status line of an HTTP response.
    #[must_use]
    pub fn rejected_bytes(&self) -> &[u8] {
        self.connection.rejected_bytes()
    }
}

impl<I> Sealed for Client<I> {}

inherent_session_methods!(impl<I> Client<I>, Event);

impl<I: Instant> Session for Client<I> {
    type Instant = I;
    type Event = Event;

    fn receive(&mut self, bytes: &[u8]) {
        self.connection.receive(bytes);
    }

    fn buffers(&mut self) -> (&mut BytesMut, &mut Outbox) {
        self.connection.buffers()
    }

    fn outbox(&mut self) -> &mut Outbox {
        &mut self.connection.outbox
    }

    fn poll_event(&mut self, now: I) -> Option<Event> {
        self.next_event(now)
    }

    fn poll_io(&mut self, now: I) -> Io<I> {
        self.connection.advance(now);
        if let Some(deadlines) = &mut self.receipt_deadlines {
            deadlines.poll_io(&mut self.connection);
        }
        self.connection.next_io()
    }

    fn handle_eof(&mut self) {
        if let State::Disconnecting(_, disconnect) = &mut self.state {
            let is_written = disconnect.frame.end <= self.connection.outbox.written();
            if is_written && self.connection.can_read() {
                disconnect.reply.get_or_insert(Reply::Eof);
            }
        }
        self.connection.handle_eof();
    }

    fn handle_write_failed(&mut self) {
        self.connection.handle_write_failed();
    }

    fn handle_lost(&mut self) {
        self.connection.handle_lost();
    }

    fn stats(&self) -> Stats {
        self.connection.stats()
    }
}

impl<I> fmt::Debug for Client<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The inbox and the outbox are left out, because they can contain credentials.
        f.debug_struct("Client")
            .field("state", &self.state)
            .field("subscriptions", &self.subscriptions.len())
            .field("pending_receipts", &self.receipts.len())
            .finish_non_exhaustive()
    }
}
