//! Everything that ends with a connection. Dropping it is the reset.
//!
//! This file turns a call into frames, and `events` turns the broker's frames into results.

mod acks;
pub(super) mod blame;
pub(super) mod events;
mod frames;
mod ids;
mod large_sends;
pub(super) mod pending;
mod relayed;
mod routes;
mod subscribe;
mod transaction;
mod unsubscribe;
mod untaken;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use stomp_proto::client::SendRequest;
use stomp_proto::{LimitKind, RequestError};
use tokio::time::Instant;
use tracing::warn;

use self::acks::AckStatus;
pub(super) use self::frames::Queued;
use self::frames::{BodyBuffer, with_headers};
pub(crate) use self::frames::{ProtoClient, queued_len};
use self::large_sends::{LargeSends, MAX_ORDINARY_LEN};
use self::pending::{FrameKind, Pending};
use self::routes::Routes;
use self::transaction::{AckFrame, Transaction};
use super::call::{Call, Key, Operation, Settlement};
use super::reading::Reading;
use super::subscription::Subscriptions;
use super::{Progress, Settings, TransportState};
use crate::error::CallError;
use crate::handoff::ticket::Verdict;
use crate::profile::{OutgoingMessage, Peer, value_of};

/// A message that can expire is queued only while the outbox holds at most this many bytes, which
/// the next write is likely to take. Once in the outbox, a frame cannot be withdrawn.
const MAX_LEN_BEFORE_EXPIRING: usize = 16 << 10;

pub(super) struct Session {
    /// Sessions count from 1.
    pub(super) number: u64,
    /// A new one for each connection, so that it has no resubscriptions of its own to undo. Its outbox
    /// has no limit, because [`Session::has_capacity`] applies that once for each call.
    pub(super) protocol: ProtoClient,
    pub(super) peer: Peer,
    pub(super) pending: Pending,
    pub(super) transport: TransportState,
    pub(super) reading: Reading,
    pub(super) progress: Progress,
    /// When the turns stop waiting for the pending resubscribes, and those that they no longer wait for.
    pub(super) answer_deadline: Option<Instant>,
    pub(super) unanswered: BTreeSet<Key>,
    pub(super) farewell: Farewell,
    /// When a transaction may have [stalled](Session::take_stalled) a subscription.
    pub(super) next_stall_check: Option<Instant>,
    /// The routes are dropped first, so that the tickets of the transactions end as stale.
    routes: Routes,
    /// Each transaction stays until its handle is dropped, or its `commit` has a result.
    transactions: BTreeMap<Key, Transaction>,
    body_buffer: BodyBuffer,
    large_sends: LargeSends,
    max_outbox_len: usize,
    uses_receipts: bool,
    /// Whether a SUBSCRIBE has set a prefetch.
    has_sent_prefetch: bool,
    has_warned_of_unmatched: bool,
}

/// How far `disconnect` has got.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Farewell {
    /// DISCONNECT would wait for pending receipts and unqueued UNSUBSCRIBEs.
    Waiting,
    /// It has stopped waiting for those.
    Hurried,
    Queued,
}

/// The result of trying to queue the frames of a call.
pub(super) enum Attempt {
    /// The call has to wait for a session or for capacity.
    Blocked,
    Queued(Queued),
    Failed(CallError),
}

impl Session {
    pub(super) fn new(
        number: u64,
        protocol: ProtoClient,
        peer: Peer,
        settings: &Settings,
        accepts_escaped_ids: bool,
    ) -> Self {
        Self {
            number,
            protocol,
            peer,
            pending: Pending::default(),
            transport: TransportState::Writable,
            reading: Reading::On,
            progress: Progress::None,
            answer_deadline: None,
            unanswered: BTreeSet::new(),
            farewell: Farewell::Waiting,
            next_stall_check: None,
            routes: Routes::new(accepts_escaped_ids),
            transactions: BTreeMap::new(),
            body_buffer: BodyBuffer::default(),
            large_sends: LargeSends::default(),
            max_outbox_len: settings.max_outbox_len,
            uses_receipts: settings.uses_receipts,
            has_sent_prefetch: false,
            has_warned_of_unmatched: false,
        }
    }

    /// The only check of the outbox's limit. A call can exceed it by one ACK or NACK for each
    /// unacknowledged message, so that no sequence of frames has to resume.
    fn has_capacity(&mut self) -> bool {
        self.protocol.is_connected() && self.protocol.outbox().len() <= self.max_outbox_len
    }

    /// Returns whether a frame has asked for a receipt that the client still waits for.
    pub(super) fn awaits_receipt(&self) -> bool {
        self.pending.awaits_receipt() || self.routes.ended_ids.awaits_receipt()
    }

    /// Returns the body length of the largest SEND that no receipt has followed, if it is unusually large.
    pub(super) fn largest_unconfirmed_len(&self) -> Option<usize> {
        self.large_sends.largest_after(self.pending.marks.confirmed)
    }

    /// Records frames that the client has queued by itself.
    fn queued_untracked(&mut self) {
        self.pending.marks.untracked = queued_len(&mut self.protocol);
    }

    /// Queues the frames of a call, and records what they wait for.
    pub(super) fn try_queue(
        &mut self,
        call: &Call,
        subscriptions: &mut Subscriptions,
        now: Instant,
    ) -> Attempt {
        let is_blocked = match call.operation {
            // These let the broker free its memory, and their frames are few.
            Operation::Commit { .. } | Operation::Abort { .. } => false,
            _ if call.expires().is_some() => {
                self.transport != TransportState::Writable
                    || self.protocol.outbox().len() > MAX_LEN_BEFORE_EXPIRING
                    || !self.has_capacity()
            }
            _ => !self.has_capacity(),
        };
        if is_blocked {
            return Attempt::Blocked;
        }
        match self.queue(call, subscriptions, now) {
            Ok(queued) => {
                self.track(call, queued, now);
                Attempt::Queued(queued)
            }
            Err(CallError::Refused(RequestError::NotConnected | RequestError::Ended)) => {
                Attempt::Blocked
            }
            Err(CallError::Refused(RequestError::Full(limit)))
                if limit.kind == LimitKind::PendingReceipts && limit.max > 0 =>
            {
                // If all pending receipts belong to calls that have timed out, only a new session
                // frees them.
                if !self.awaits_receipt() {
                    warn!(%limit, "reconnecting, because the broker has left too many receipts pending");
                    self.protocol.handle_lost();
                }
                Attempt::Blocked
            }
            Err(error) => Attempt::Failed(error),
        }
    }

    fn track(&mut self, call: &Call, queued: Queued, now: Instant) {
        let end = queued_len(&mut self.protocol);
        if let Operation::Send { message, .. } | Operation::SendInTransaction { message, .. } =
            &call.operation
            && message.body.len() > MAX_ORDINARY_LEN
            && !matches!(queued, Queued::Nothing)
        {
            self.large_sends.add(message.body.len(), end, self.pending.marks.confirmed);
        }
        let receipt = match queued {
            Queued::Nothing => return,
            Queued::Frame => {
                self.pending.marks.untracked = end;
                // The next session repeats a lost SUBSCRIBE, so `flush` need not report it.
                if !call.is_resubscribe() {
                    self.pending.marks.unreceipted = end;
                }
                return;
            }
            Queued::Pending(receipt) | Queued::Unproven(receipt) => receipt,
        };
        let kind = match &call.operation {
            Operation::Send { .. } => FrameKind::Message,
            Operation::Commit { transaction } => FrameKind::Commit(*transaction),
            Operation::Subscribe(options) if call.is_resubscribe() => {
                FrameKind::Resubscribe { has_receipt: options.has_receipt }
            }
            _ => FrameKind::Other,
        };
        self.pending.add(receipt, call.key, kind, end, now);
        let can_withhold = |destination: &str| self.peer.can_withhold_receipt(destination);
        let is_at_risk = match &call.operation {
            Operation::Send { message, .. } => can_withhold(&message.destination),
            Operation::Commit { transaction } => self.destinations(*transaction).any(can_withhold),
            _ => false,
        };
        if is_at_risk {
            self.pending.limit_wait(receipt);
        }
        let has_relay_receipt = match kind {
            FrameKind::Commit(key) => {
                self.transactions.get(&key).is_some_and(|open| open.has_relay_receipt)
            }
            _ => call.operation.has_relay_receipt(&self.peer),
        };
        if has_relay_receipt {
            self.pending.relayed.add(call.key, now);
        }
    }

    /// A message or transaction from an earlier session gives [`CallError::LOST`].
    fn queue(
        &mut self,
        call: &Call,
        subscriptions: &mut Subscriptions,
        now: Instant,
    ) -> Result<Queued, CallError> {
        match &call.operation {
            Operation::Send { message, extras } => {
                let lives_until = extras.as_ref().and_then(|extras| extras.lives_until);
                self.send(message, None, lives_until.map(|end| end - now), subscriptions)
            }
            Operation::SendInTransaction { message, transaction } => {
                self.send(message, Some(*transaction), None, subscriptions)
            }
            Operation::Subscribe(_) => {
                self.subscribe(call.key, subscriptions, call.is_resubscribe())
            }
            Operation::Unsubscribe { subscription, headers } => {
                let messages = &subscriptions.get(*subscription).ok_or(CallError::Stale)?.messages;
                self.unsubscribe(*subscription, headers, messages)
            }
            Operation::Settle(ack) => self.settle(ack),
            Operation::SettleInTransaction {
                settlement,
                transaction,
                waits_for_commit,
                message_len,
            } => self.settle_in(*transaction, settlement, *waits_for_commit, *message_len, now),
            Operation::Begin { transaction: key } => {
                let transaction =
                    Transaction::begin(&mut self.protocol, *key, self.peer.commit_order())?;
                self.transactions.insert(*key, transaction);
                Ok(Queued::Frame)
            }
            Operation::Commit { transaction } => self.commit(*transaction),
            Operation::Abort { transaction } => {
                let transaction = self.transactions.get_mut(transaction).ok_or(CallError::LOST)?;
                transaction.abort(&mut self.protocol, &mut self.routes, self.uses_receipts)
            }
            Operation::Flush { .. } => Ok(Queued::Nothing),
        }
    }

    fn send(
        &mut self,
        message: &OutgoingMessage,
        transaction: Option<Key>,
        time_to_live: Option<Duration>,
        subscriptions: &Subscriptions,
    ) -> Result<Queued, CallError> {
        let is_read_as_anycast = || subscriptions.reads_as_anycast(&message.destination);
        self.peer.check_message(message, is_read_as_anycast).map_err(CallError::Undeliverable)?;
        let body = self.body_buffer.duplicate(&message.body);
        if let Some(key) = transaction {
            let transaction = self.transactions.get_mut(&key).ok_or(CallError::LOST)?;
            return transaction.send(&mut self.protocol, message, body, &self.peer);
        }
        let expiry;
        let mut request = message.request(&self.peer, body);
        if let Some(left) = time_to_live {
            expiry = self.peer.expiry_headers(message, left);
            request = with_headers(request, &expiry, SendRequest::header);
        }
        if !message.has_receipt && !message.has_relay_receipt(&self.peer) {
            self.protocol.send(&request)?;
            return Ok(Queued::Frame);
        }
        let receipt = self.protocol.next_receipt();
        self.protocol.send(&request.receipt(receipt))?;
        Ok(Queued::Pending(receipt))
    }
}

// Acknowledgements and transactions.
impl Session {
    /// Executes an acknowledgement outside of any transaction.
    fn settle(&mut self, ack: &Settlement) -> Result<Queued, CallError> {
        self.check_settlement(ack)?;
        match self.routes.status(&ack.ticket, None) {
            AckStatus::Unsettled => {}
            // The NACK cannot wait for the transaction to be dropped, because a cumulative ACK could
            // consume the message first.
            AckStatus::InTransaction(key, _)
                if ack.verdict == Verdict::Nack
                    && self.transactions.get(&key).is_some_and(Transaction::is_open) =>
            {
                self.abort(key);
                return self.settle(ack);
            }
            // Without a frame there is nothing that the broker could confirm.
            AckStatus::Ended(state) if state == ack.verdict.state() && !ack.has_receipt => {
                return Ok(Queued::Nothing);
            }
            _ => return Err(CallError::Stale),
        }
        let has_receipt = ack.has_receipt || ack.has_relay_receipt(&self.peer);
        let receipt = has_receipt.then(|| self.protocol.next_receipt());
        let overridden = self.routes.acks(&ack.ticket)?.write(&mut self.protocol, ack, receipt)?;
        // Any COMMIT would make ActiveMQ apply their ACKs, and fail.
        for key in overridden {
            self.abort(key);
        }
        self.routes.review(ack.ticket.subscription());
        Ok(receipt.into())
    }

    fn settle_in(
        &mut self,
        key: Key,
        ack: &Settlement,
        waits_for_commit: bool,
        message_len: usize,
        now: Instant,
    ) -> Result<Queued, CallError> {
        self.check_settlement(ack)?;
        // A chosen mode keeps its ACKs in the transaction, because a batch above its prefetch would hang.
        let wanted = if self.peer.broker().keeps_transacted_messages && ack.ticket.is_required() {
            AckFrame::AfterCommit
        } else if waits_for_commit {
            AckFrame::Postponed
        } else {
            AckFrame::Written
        };
        let transaction = self.transactions.get_mut(&key).ok_or(CallError::LOST)?;
        let queued =
            transaction.settle(&mut self.protocol, &mut self.routes, ack, wanted, message_len)?;
        if self.peer.has_window() {
            self.next_stall_check.get_or_insert(transaction.postpone_stall(now));
        }
        Ok(queued)
    }

    /// Fails if the message is from an earlier session, or if a NACK would delete it although its
    /// caller expects it back.
    fn check_settlement(&self, ack: &Settlement) -> Result<(), CallError> {
        if ack.ticket.session != self.number {
            return Err(CallError::LOST);
        }
        let broker = self.peer.broker();
        let discards = broker.nack_discards || (broker.nack_discards_transient && ack.is_transient);
        if ack.verdict == Verdict::Ack
            || !discards
            || value_of(&ack.headers, "requeue") == Some("false")
        {
            return Ok(());
        }
        if self.routes.status(&ack.ticket, None) != AckStatus::Unsettled {
            return Err(CallError::Stale);
        }
        warn!(
            destination = ack.ticket.destination(),
            "the broker would delete the message at a NACK, so it stays unacknowledged, and counts \
             against the prefetch until the subscription ends"
        );
        Err(CallError::NackWouldDiscard)
    }

    fn commit(&mut self, key: Key) -> Result<Queued, CallError> {
        let transaction = self.transactions.get_mut(&key).ok_or(CallError::LOST)?;
        let queued = transaction.commit(
            &mut self.protocol,
            &mut self.routes,
            self.uses_receipts,
            &self.peer,
        )?;
        if self.peer.broker().commit_forgets_open_acks && !transaction.is_open() {
            self.transactions.values_mut().for_each(Transaction::forget_written_acks);
        }
        Ok(queued)
    }

    /// Returns how many more transactions the broker allows.
    pub(super) fn free_transaction_slots(&self) -> usize {
        let Some(max) = self.peer.broker().max_transactions else { return usize::MAX };
        max.saturating_sub(self.transactions.values().map(Transaction::slots).sum())
    }

    /// Aborts a transaction without a receipt, unless it has ended.
    fn abort(&mut self, key: Key) {
        let Some(transaction) = self.transactions.get_mut(&key) else { return };
        // ABORT is refused only when the session is ending, which aborts the transaction too.
        if let Ok(Queued::Frame) = transaction.abort(&mut self.protocol, &mut self.routes, false) {
            self.queued_untracked();
        }
    }

    /// Forgets a transaction, and aborts it if it is still open.
    pub(super) fn release_transaction(&mut self, key: Key) {
        self.abort(key);
        self.transactions.remove(&key);
    }

    /// Returns the subscriptions whose window is full of the messages of a transaction that has
    /// acknowledged nothing for long, each with that window.
    ///
    /// Artemis delivers only while the unacknowledged messages fit into a window of bytes, and the
    /// client holds a transaction's acknowledgements until its commit. A program that waits for the
    /// next message before it commits would hang.
    pub(super) fn take_stalled(&mut self, now: Instant) -> Vec<(Key, usize)> {
        let mut stalled = Vec::new();
        for transaction in self.transactions.values_mut() {
            if transaction.stalls_at.is_none_or(|time| time > now) {
                continue;
            }
            // The reader may only start to wait later.
            transaction.postpone_stall(now);
            let mut held_lens = BTreeMap::<Key, usize>::new();
            for (key, len) in transaction.held_messages() {
                *held_lens.entry(key).or_default() += len;
            }
            for (key, held_len) in held_lens {
                let window = self.routes.get(key).and_then(|route| route.window);
                stalled.extend(
                    window.filter(|window| held_len >= *window).map(|window| (key, window)),
                );
            }
        }
        self.next_stall_check = self.transactions.values().filter_map(|open| open.stalls_at).min();
        stalled
    }
}
