//! Resolves the ledger's calls when a session ends.

use std::collections::BTreeMap;

use stomp_proto::Frame;
use stomp_proto::client::{ReceiptId, Sent, Unconfirmed};

use super::{Entry, Ledger, Marks, PendingFrame, Relayed, expected, expiry};
use crate::error::CallError;
use crate::profile::{Peer, is_never_denied};
use crate::task::call::{Call, Key, Operation};
use crate::task::outcome::{Ending, Pending, RequestKind, RequestOutcome, decide};
use crate::task::replies::REPLY_QUEUE;
use crate::task::sorted_queue::SortedQueue;
use crate::task::transactions::{Transactions, parse_receipt};

/// A `subscribe` that was the oldest pending request in this many crashed sessions is assumed to be
/// their cause. Fewer can be a coincidence, because a broker that stops ends its sessions that way too.
const MAX_CRASHES: u8 = 3;

impl Ledger {
    /// Returns the calls that fail with the session. The other calls of the application are ready for
    /// the next one. Resubscribes are dropped, because the next session plans its own.
    ///
    /// `has_crashed` is whether the server reported a [crash](Peer::is_crash) instead of an ERROR, soon
    /// after it reached the oldest pending request.
    pub(in crate::task) fn end_session(
        &mut self,
        error: Option<&Frame>,
        has_crashed: bool,
        subscriptions: usize,
        unconfirmed: impl Iterator<Item = Unconfirmed>,
        peer: &Peer,
        transactions: &Transactions,
    ) -> Vec<(Call, CallError)> {
        let sent: BTreeMap<_, _> =
            unconfirmed.map(|request| (request.receipt, request.sent)).collect();
        // The sans-IO client does not list a request that an ERROR or a RECEIPT has named. Such a
        // request was written.
        let sent = |receipt| sent.get(&receipt).copied().unwrap_or(Sent::Written);
        let outcomes = self.outcomes(error, subscriptions, sent, peer, transactions);
        let oldest = self.pending.iter().next().map(|(_, key)| *key);
        self.pending = SortedQueue::default();
        self.marks = Marks::default();
        self.relayed = Relayed::default();
        self.window.end_session();

        let lost = self.ready().filter(|call| call.operation.ends_with_session());
        let mut failed: Vec<_> = lost.map(|call| (call.key, CallError::LOST)).collect();
        let mut has_suspect = false;
        for (key, mut outcome) in outcomes {
            let Some(entry) = expected(self.entries.get_mut(key)) else { continue };
            let Some(PendingFrame { receipt, .. }) = expected(entry.frame.take()) else { continue };
            if sent(receipt) != Sent::NotWritten {
                entry.losses = entry.losses.saturating_add(1);
                if entry.sent != Sent::Received {
                    entry.sent = sent(receipt);
                }
                // One such loss is probably the network's, but a second one counts as a refusal.
                let may_be_refused =
                    error.is_none() && entry.call.is_resubscribe() && peer.can_hide_refusal();
                if may_be_refused {
                    let is_first_loss = self.lost_resubscribes.insert(key);
                    if !is_first_loss {
                        outcome = RequestOutcome::RetryAsSuspect;
                    }
                }
                // A new `subscribe` has no timeout, so nothing else would end these reconnects.
                if has_crashed && oldest == Some(key) && can_be_denied(&entry.call) {
                    entry.crashes += 1;
                    if entry.crashes == MAX_CRASHES {
                        outcome = RequestOutcome::Unknown;
                    }
                }
            }
            match outcome {
                RequestOutcome::Rejected => {
                    let rejection = expected(error).map_or(CallError::LOST, CallError::rejected);
                    failed.push((key, rejection));
                }
                RequestOutcome::Unknown => {
                    failed.push((key, entry.unless_written(CallError::LOST)));
                }
                RequestOutcome::RetryAsSuspect if entry.call.is_resubscribe() => {
                    failed.push((key, CallError::LOST));
                }
                RequestOutcome::Retry | RequestOutcome::RetryAsSuspect => {
                    if outcome == RequestOutcome::RetryAsSuspect {
                        entry.suspicions += 1;
                        has_suspect |= entry.is_message();
                    }
                    // Restore the message's timer, which may have fired while it was pending.
                    self.expiries.extend(expiry(&entry.call));
                    self.ready.insert(key);
                    if entry.is_message() {
                        self.window.resend(key, entry.losses);
                    }
                }
            }
        }
        if has_suspect && error.is_none() {
            self.suspicious_losses = self.suspicious_losses.saturating_add(1);
        } else {
            self.suspicious_losses = 0;
        }
        let resubscribes = self.ready().filter(|call| call.is_resubscribe());
        let resubscribes: Vec<_> = resubscribes.map(|call| call.key).collect();
        for key in resubscribes {
            self.remove(key);
        }
        failed.into_iter().filter_map(|(key, error)| self.fail(key, error)).collect()
    }

    /// Decides the outcome of each pending call.
    fn outcomes(
        &self,
        error: Option<&Frame>,
        subscriptions: usize,
        sent: impl Fn(ReceiptId) -> Sent,
        peer: &Peer,
        transactions: &Transactions,
    ) -> BTreeMap<Key, RequestOutcome> {
        let named = error.and_then(|error| error.header("receipt-id")).unwrap_or_default();
        let mut keys = Vec::new();
        let mut requests = Vec::new();
        let mut has_resubscribe = false;
        for (receipt, &key) in self.pending.iter() {
            let Some(entry) = expected(self.entries.get(key)) else { continue };
            let sent = sent(receipt);
            // The reply queue takes no turns, because the next request subscribes to it again.
            has_resubscribe |=
                sent != Sent::NotWritten && entry.call.is_resubscribe() && key != REPLY_QUEUE;
            let suspicions = entry.suspicions;
            let mut add = |kind, destination, receipt| {
                keys.push(key);
                requests.push(Pending { kind, destination, receipt, sent, suspicions });
            };
            let receipt = receipt.to_string();
            match &entry.call.operation {
                Operation::Send { message, .. } => {
                    add(RequestKind::Send, &*message.destination, receipt);
                }
                Operation::Subscribe(options) => {
                    add(RequestKind::Subscribe, &options.destination, receipt);
                }
                // An ERROR about one of the transaction's messages rejects the commit.
                &Operation::Commit { transaction } => {
                    let is_named = parse_receipt(&named).is_some_and(|(key, _)| key == transaction);
                    let receipt = if is_named { named.to_string() } else { receipt };
                    let mut destinations = transactions.destinations(transaction);
                    add(
                        RequestKind::SessionBound,
                        destinations.next().unwrap_or_default(),
                        receipt,
                    );
                    for destination in destinations {
                        add(RequestKind::SessionBound, destination, String::new());
                    }
                }
                _ => add(RequestKind::SessionBound, "", receipt),
            }
        }
        // A broker answers SUBSCRIBE before it reads the next frame, so later frames cannot have
        // caused the ERROR. For Spring, `has_resubscribe_among_others` takes precedence.
        let oldest = keys.first().and_then(|key| self.entries.get(*key));
        let untracked = match oldest {
            Some(Entry { call, frame: Some(frame), .. })
                if self.confirms_subscribe && call.is_resubscribe() =>
            {
                frame.untracked
            }
            _ => self.marks.untracked,
        };
        let written = requests.iter().filter(|request| request.sent != Sent::NotWritten).count();
        let has_others = written > 1 || self.marks.untracked > self.marks.confirmed;
        let ending = Ending {
            error,
            peer,
            has_other_frames: untracked > self.marks.confirmed,
            confirms_subscribe: self.confirms_subscribe,
            has_resubscribe_among_others: has_resubscribe && has_others,
            subscriptions,
            resend: self.resend,
        };
        let mut outcomes = BTreeMap::new();
        for (key, outcome) in keys.into_iter().zip(decide(&requests, ending)) {
            if outcomes.get(&key) != Some(&RequestOutcome::Rejected) {
                outcomes.insert(key, outcome);
            }
        }
        outcomes
    }
}

/// Returns whether a call is a new `subscribe` whose queue the server may deny.
fn can_be_denied(call: &Call) -> bool {
    let Operation::Subscribe(options) = &call.operation else { return false };
    !call.is_resubscribe() && !is_never_denied(&options.destination, &options.headers)
}
