//! Acknowledgements and the transactions of one session.
//!
//! RabbitMQ's receipt for COMMIT only means that it has read the frame. The receipts of the
//! transaction's SENDs follow it, and they confirm that the messages are stored. So a commit waits
//! for all of them. They are tracked here and not by the sans-IO client, because none arrives before
//! COMMIT or after ABORT, so they must not count against a limit.
//!
//! Artemis applies an ACK at once, even after it has refused one of the transaction's SENDs. There a
//! commit has a second round: once it is confirmed, the same call writes the postponed
//! acknowledgements.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use stomp_proto::client::{self, AckRequest, AckToken, EndTransaction, ReceiptId};
use stomp_proto::{Refused, RequestError};

use super::call::{Key, OutgoingMessage, Settlement};
use super::frames::{BodyBuffer, ProtoClient, Queued, send_request, with_headers};
use super::unacked::{Ticket, TicketStatus, Verdict};
use super::unsubscribes::{OpenGuard, OpenTransactions};
use crate::error::CallError;
use crate::profile::Peer;

/// The transactions of a session, by key. Each stays here until its handle is dropped.
#[derive(Default)]
pub(super) struct Transactions {
    by_key: BTreeMap<Key, TransactionState>,
    pub(super) open: OpenTransactions,
}

#[derive(Default)]
struct TransactionState {
    /// The sans-IO client's transaction, or `None` once COMMIT or ABORT is queued.
    handle: Option<client::Transaction>,
    /// `Some` as long as `handle` is.
    guard: Option<OpenGuard>,
    /// How many SENDs have asked for a receipt. `unconfirmed` has the numbers of those that still
    /// wait for it.
    sends: u64,
    unconfirmed: BTreeSet<u64>,
    /// The destinations of the transaction's SENDs. An ERROR that quotes one rejects the commit.
    destinations: BTreeSet<String>,
    /// The receipt of COMMIT, if it has arrived before those of the SENDs.
    early_receipt: Option<ReceiptId>,
    acks: VecDeque<(Arc<Ticket>, Verdict)>,
    /// How many of the first `acks` did not wait for COMMIT, and how many of those the broker has
    /// forgotten.
    written_acks: usize,
    forgotten_acks: usize,
    /// The ACK and NACK frames that are not written yet. They precede COMMIT, except in a second
    /// round, where each belongs to the entry of `acks` at the same position.
    postponed: VecDeque<(AckToken, Settlement)>,
    /// Whether the transaction was aborted because one of its messages was settled outside it. Only
    /// `commit` reports that.
    is_aborted: bool,
}

impl Transactions {
    pub(super) fn begin(
        &mut self,
        protocol: &mut ProtoClient,
        key: Key,
    ) -> Result<Queued, CallError> {
        let handle = Some(protocol.begin()?);
        let guard = Some(self.open.add());
        self.by_key.insert(key, TransactionState { handle, guard, ..TransactionState::default() });
        Ok(Queued::Frame)
    }

    pub(super) fn send(
        &mut self,
        protocol: &mut ProtoClient,
        key: Key,
        message: &OutgoingMessage,
        peer: &Peer,
        buffer: &mut BodyBuffer,
    ) -> Result<Queued, CallError> {
        let transaction = self.get(key)?;
        if transaction.is_aborted {
            return Ok(Queued::Nothing);
        }
        let request = send_request(message, peer, buffer).transaction(transaction.handle()?);
        if !message.has_receipt {
            protocol.send(&request)?;
            return Ok(Queued::Frame);
        }
        let number = transaction.sends + 1;
        protocol.send(&request.untracked_receipt(&format!("tx-{key}-{number}")))?;
        transaction.sends = number;
        transaction.unconfirmed.insert(number);
        if !transaction.destinations.contains(&message.destination) {
            transaction.destinations.insert(message.destination.clone());
        }
        Ok(Queued::Frame)
    }

    /// Executes an acknowledgement outside of any transaction.
    pub(super) fn settle(
        &mut self,
        protocol: &mut ProtoClient,
        settlement: &Settlement,
    ) -> Result<Queued, CallError> {
        match settlement.ticket.status(None) {
            TicketStatus::Unsettled => {
                // If the outbox fills up, the next call continues.
                let Settlement { ticket, verdict, .. } = settlement;
                ticket.settle_earlier(*verdict, |token| {
                    write(protocol, token, settlement, None, None)
                })?;
                let receipt = settlement.has_receipt.then(|| protocol.next_receipt());
                write(protocol, &ticket.token, settlement, None, receipt)?;
                let overridden = ticket.overridden(*verdict);
                ticket.settle(*verdict);
                // Any COMMIT would make ActiveMQ apply their ACKs, and fail.
                for key in overridden {
                    self.force_abort(protocol, key)?;
                }
                Ok(receipt.into())
            }
            TicketStatus::InTransaction(key, _) if settlement.verdict == Verdict::Nack => {
                if self.get(key)?.is_committed() {
                    return Err(CallError::Stale);
                }
                // The NACK cannot wait for the transaction to be dropped, because a cumulative ACK
                // could consume the message first.
                self.force_abort(protocol, key)?;
                self.settle(protocol, settlement)
            }
            // Without a frame there is nothing that the broker could confirm.
            TicketStatus::Settled(_) if settlement.has_receipt => Err(CallError::Stale),
            TicketStatus::Settled(verdict) if verdict == settlement.verdict => Ok(Queued::Nothing),
            TicketStatus::Settled(_)
            | TicketStatus::InTransaction(..)
            | TicketStatus::Unsubscribed
            | TicketStatus::Forgotten => Err(CallError::Stale),
        }
    }

    /// Aborts an open transaction whose handle the application still has.
    fn force_abort(&mut self, protocol: &mut ProtoClient, key: Key) -> Result<(), RequestError> {
        self.release(protocol, key).ok_or(RequestError::Ended)?;
        self.by_key
            .insert(key, TransactionState { is_aborted: true, ..TransactionState::default() });
        Ok(())
    }

    pub(super) fn settle_in(
        &mut self,
        protocol: &mut ProtoClient,
        key: Key,
        settlement: &Settlement,
        waits_for_commit: bool,
    ) -> Result<Queued, CallError> {
        let transaction = self.get(key)?;
        let verdict = settlement.verdict;
        let status = settlement.ticket.status(Some(key));
        if status == TicketStatus::Settled(verdict)
            || status == TicketStatus::InTransaction(key, verdict)
        {
            return Ok(Queued::Nothing);
        }
        if status != TicketStatus::Unsettled {
            return Err(CallError::Stale);
        }
        if transaction.is_aborted {
            return Ok(Queued::Nothing);
        }
        let mut tokens = settlement.ticket.tokens().into_iter();
        if !waits_for_commit {
            // Only the first frame can fail the call, which has then changed nothing.
            let first = tokens.next().ok_or(CallError::Stale)?;
            write(protocol, &first, settlement, Some(transaction.handle()?), None)?;
        }
        transaction.postponed.extend(tokens.map(|token| (token, settlement.clone())));
        settlement.ticket.add_to_transaction(key, verdict, !waits_for_commit);
        transaction.acks.push_back((Arc::clone(&settlement.ticket), verdict));
        if waits_for_commit {
            return Ok(Queued::Nothing);
        }
        transaction.written_acks = transaction.acks.len();
        // `commit` writes what does not fit into the outbox now.
        let _ = transaction.write_postponed(protocol);
        Ok(Queued::Frame)
    }

    /// Queues the postponed acknowledgements and COMMIT. If the outbox fills up, the next call
    /// continues.
    pub(super) fn commit(
        &mut self,
        protocol: &mut ProtoClient,
        key: Key,
        uses_receipts: bool,
        peer: &Peer,
    ) -> Result<Queued, CallError> {
        let transaction = self.get(key)?;
        let has_receipts = uses_receipts || transaction.sends > 0;
        if transaction.is_committed() {
            return transaction.write_second_round(protocol, key, has_receipts);
        }
        // Check the acknowledgements before COMMIT, because the broker would publish the SENDs even
        // if one of them failed.
        let can_take_effect = |(ticket, _): &(Arc<Ticket>, _)| match ticket.status(Some(key)) {
            TicketStatus::InTransaction(owner, _) => owner == key,
            TicketStatus::Unsubscribed => {
                transaction.postponed.is_empty() && !peer.broker().unsubscribe_voids_open_acks
            }
            TicketStatus::Unsettled | TicketStatus::Settled(_) | TicketStatus::Forgotten => false,
        };
        if transaction.is_aborted || !transaction.acks.iter().all(can_take_effect) {
            return Err(CallError::Stale);
        }
        if !peer.broker().applies_acks_at_once {
            transaction.write_postponed(protocol)?;
        }
        let receipt = has_receipts.then(|| protocol.next_receipt());
        transaction.end(receipt, |request| protocol.commit(request))?;
        let applied = transaction.acks.len().saturating_sub(transaction.postponed.len());
        for (ticket, verdict) in transaction.acks.drain(..applied) {
            ticket.settle(verdict);
        }
        if !has_receipts {
            transaction.write_second_round(protocol, key, has_receipts)?;
        }
        if peer.broker().commit_forgets_open_acks {
            for other in self.by_key.values_mut() {
                other.forgotten_acks = other.written_acks;
            }
        }
        Ok(receipt.into())
    }

    /// Queues ABORT, after which the transaction's messages are unacknowledged again.
    pub(super) fn abort(
        &mut self,
        protocol: &mut ProtoClient,
        key: Key,
        uses_receipts: bool,
    ) -> Result<Queued, CallError> {
        let transaction = self.get(key)?;
        if transaction.is_aborted {
            return Ok(Queued::Nothing);
        }
        let receipt = uses_receipts.then(|| protocol.next_receipt());
        transaction.end(receipt, |request| protocol.abort(request))?;
        self.release(protocol, key);
        Ok(receipt.into())
    }

    /// Forgets a transaction. If it is still open, queues ABORT and returns `Some`.
    pub(super) fn release(&mut self, protocol: &mut ProtoClient, key: Key) -> Option<()> {
        let transaction = self.by_key.remove(&key)?;
        for (index, (ticket, _)) in transaction.acks.iter().enumerate() {
            ticket.remove_from_transaction(index < transaction.forgotten_acks);
        }
        // ABORT is refused only when the session is ending, which aborts the transaction too.
        protocol.abort(transaction.handle?).ok()
    }

    /// Records the receipt of COMMIT. Returns whether the commit is complete.
    pub(super) fn confirm_commit(&mut self, key: Key, receipt: ReceiptId) -> bool {
        let Ok(transaction) = self.get(key) else { return false };
        transaction.early_receipt = Some(receipt);
        transaction.unconfirmed.is_empty()
    }

    /// Records the receipt of a SEND. If that completes a commit, returns the receipt of COMMIT.
    pub(super) fn confirm_send(&mut self, receipt: &str) -> Option<ReceiptId> {
        let (key, number) = parse_receipt(receipt)?;
        let transaction = self.by_key.get_mut(&key)?;
        transaction.unconfirmed.remove(&number);
        if transaction.unconfirmed.is_empty() { transaction.early_receipt } else { None }
    }

    /// Returns whether a confirmed commit still has acknowledgements to write.
    pub(super) fn needs_second_round(&self, key: Key) -> bool {
        self.by_key.get(&key).is_some_and(|transaction| !transaction.postponed.is_empty())
    }

    pub(super) fn destinations(&self, key: Key) -> impl Iterator<Item = &str> {
        self.by_key
            .get(&key)
            .into_iter()
            .flat_map(|transaction| &transaction.destinations)
            .map(String::as_str)
    }

    fn get(&mut self, key: Key) -> Result<&mut TransactionState, CallError> {
        self.by_key.get_mut(&key).ok_or(CallError::LOST)
    }
}

impl TransactionState {
    fn handle(&self) -> Result<&client::Transaction, CallError> {
        self.handle.as_ref().ok_or(CallError::LOST)
    }

    /// Returns whether COMMIT is queued.
    fn is_committed(&self) -> bool {
        self.handle.is_none() && !self.is_aborted
    }

    /// Queues COMMIT or ABORT with `queue`. If that fails, the transaction stays open.
    fn end(
        &mut self,
        receipt: Option<ReceiptId>,
        queue: impl FnOnce(EndTransaction<'_>) -> Result<(), Refused<client::Transaction>>,
    ) -> Result<(), CallError> {
        let mut request = EndTransaction::new(self.handle.take().ok_or(CallError::LOST)?);
        if let Some(receipt) = receipt {
            request = request.receipt(receipt);
        }
        if let Err(refused) = queue(request) {
            self.handle = Some(refused.value);
            return Err(refused.error.into());
        }
        self.guard = None;
        Ok(())
    }

    fn write_postponed(&mut self, protocol: &mut ProtoClient) -> Result<(), CallError> {
        while let Some((token, settlement)) = self.postponed.front() {
            write(protocol, token, settlement, Some(self.handle()?), None)?;
            self.postponed.pop_front();
        }
        Ok(())
    }

    /// Queues the postponed acknowledgements after COMMIT. Only the last one needs a receipt,
    /// because the ERROR for an earlier one would come first.
    fn write_second_round(
        &mut self,
        protocol: &mut ProtoClient,
        key: Key,
        has_receipts: bool,
    ) -> Result<Queued, CallError> {
        let mut receipt = None;
        while let Some((token, settlement)) = self.postponed.front() {
            let Settlement { ticket, verdict, .. } = settlement;
            // `Stale` would mean that nothing was applied, but the messages are published.
            if ticket.status(Some(key)) != TicketStatus::InTransaction(key, *verdict) {
                return Err(CallError::LOST);
            }
            if has_receipts && self.postponed.len() == 1 {
                receipt = Some(protocol.next_receipt());
            }
            write(protocol, token, settlement, None, receipt)?;
            ticket.settle(*verdict);
            self.postponed.pop_front();
            self.acks.pop_front();
        }
        Ok(receipt.into())
    }
}

/// Returns the transaction and the number of the SEND that asked for this receipt.
pub(super) fn parse_receipt(receipt: &str) -> Option<(Key, u64)> {
    let (key, number) = receipt.strip_prefix("tx-")?.split_once('-')?;
    Some((key.parse().ok()?, number.parse().ok()?))
}

fn write(
    protocol: &mut ProtoClient,
    token: &AckToken,
    settlement: &Settlement,
    transaction: Option<&client::Transaction>,
    receipt: Option<ReceiptId>,
) -> Result<(), RequestError> {
    let mut request = with_headers(AckRequest::new(token), &settlement.headers, AckRequest::header);
    if let Some(transaction) = transaction {
        request = request.transaction(transaction);
    }
    if let Some(receipt) = receipt {
        request = request.receipt(receipt);
    }
    match settlement.verdict {
        Verdict::Ack => protocol.ack(request),
        Verdict::Nack => protocol.nack(request),
    }
}
