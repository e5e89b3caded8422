//! The calls that have no result yet: their order, limits and timeouts.
//!
//! A call passes through up to three stages. A message beyond `max_pending` is *deferred*. A call
//! that only needs a session with capacity is *ready*. A call whose frame is queued and whose
//! receipt has not arrived is *pending*. A ready `begin` steps aside and *awaits a slot* while the
//! broker allows no more transactions.

mod window;

use std::collections::BTreeSet;

use stomp_proto::client::{ReceiptId, Sent};
use tokio::time::Instant;

use self::window::Window;
use super::call::{Call, Key, Operation};
use super::session::pending::{Marks, Pending};
use super::sorted_queue::SortedQueue;
use crate::error::CallError;

/// After this many [suspicious losses](Ledger::suspicious_losses), a suspect that times out is
/// assumed to be what ends the sessions. `TimedOut` would invite its sender to retry forever.
/// The docs of [`Resend::AtLeastOnce`](crate::Resend::AtLeastOnce) have the delays that follow.
const MAX_SUSPICIOUS_LOSSES: u8 = 5;

#[derive(Default)]
pub(super) struct Ledger {
    entries: SortedQueue<Key, Entry>,
    deferred: BTreeSet<Key>,
    ready: BTreeSet<Key>,
    awaiting_slot: BTreeSet<Key>,
    /// When each call times out. All calls have the same timeout, so these arrive in order.
    deadlines: SortedQueue<(Instant, Key), ()>,
    /// When each message expires, if it can.
    expiries: BTreeSet<(Instant, Key)>,
    /// How many more messages can be ready or pending.
    free_slots: usize,
    /// How many of the unfinished calls are resubscribes, for which no caller waits.
    resubscribes: usize,
    flushes: usize,
    window: Window,
    /// How many sessions in a row have ended without an ERROR while a message was the suspect,
    /// since a message was last confirmed or reported as unknown. This is not counted per message,
    /// because with a long back-off a message times out after one or two sessions.
    pub(super) suspicious_losses: u8,
}

pub(super) struct Entry {
    pub(super) call: Call,
    /// The receipt for which the call is pending in the current session.
    pub(super) receipt: Option<ReceiptId>,
    /// Whether an earlier session wrote the call's frame, and whether the broker received it.
    sent: Sent,
    /// How many sessions have ended after writing the call's frame.
    losses: u8,
    /// How many sessions have ended with the call as a suspect.
    pub(super) suspicions: u8,
}

#[derive(Clone, Copy)]
pub(super) enum Stage {
    Deferred,
    AwaitingSlot,
    Ready,
    Pending(ReceiptId),
}

// Methods that inspect the unfinished calls.
impl Ledger {
    pub(super) fn new(max_pending: usize) -> Self {
        let mut ledger = Self::default();
        ledger.free_slots = max_pending;
        ledger
    }

    /// Returns whether a call of the application other than a flush waits for the broker.
    pub(super) fn has_calls(&self) -> bool {
        self.entries.len() > self.resubscribes + self.flushes + self.awaiting_slot.len()
    }

    pub(super) fn oldest_call(&self) -> Option<Key> {
        // The search passes the resubscribes, of which there can be many.
        if self.entries.len() == self.resubscribes {
            return None;
        }
        self.entries.iter().find(|(_, entry)| !entry.call.is_resubscribe()).map(|(key, _)| key)
    }

    pub(super) fn stage(&self, entry: &Entry) -> Stage {
        match entry.receipt {
            Some(receipt) => Stage::Pending(receipt),
            None if self.deferred.contains(&entry.call.key) => Stage::Deferred,
            None if self.awaiting_slot.contains(&entry.call.key) => Stage::AwaitingSlot,
            None => Stage::Ready,
        }
    }

    pub(super) fn awaits_slot(&self) -> bool {
        !self.awaiting_slot.is_empty()
    }

    pub(super) fn has_flushes(&self) -> bool {
        self.flushes > 0
    }

    pub(super) fn resubscribes(&self) -> usize {
        self.resubscribes
    }

    pub(super) fn get(&self, key: Key) -> Option<&Entry> {
        self.entries.get(key)
    }

    pub(super) fn contains(&self, key: Key) -> bool {
        self.get(key).is_some()
    }

    pub(super) fn has_unqueued(&self) -> bool {
        !self.ready.is_empty() || !self.deferred.is_empty()
    }

    /// Returns whether a new call would be the next one to be queued.
    pub(super) fn is_next(&self, operation: &Operation) -> bool {
        match operation {
            Operation::Flush { .. } => false,
            Operation::Send { .. } if self.free_slots == 0 => false,
            Operation::Begin { .. } if self.awaits_slot() => false,
            _ => self.ready.is_empty(),
        }
    }

    /// Returns whether a call is a message that has to wait for the result of an earlier one.
    pub(super) fn must_wait(&self, call: &Call, pending: &Pending) -> bool {
        call.is_message() && self.window.is_full(pending.messages, pending.confirmed_messages)
    }

    /// Returns whether dropping its future withdraws a call. A message within `max_pending`, an
    /// acknowledgement and a commit are still sent.
    pub(super) fn can_cancel(&self, key: Key) -> bool {
        self.get(key).is_some_and(|entry| match entry.call.operation {
            Operation::Send { .. } => self.deferred.contains(&key),
            Operation::Settle(_)
            | Operation::SettleInTransaction { .. }
            | Operation::Commit { .. } => false,
            _ => true,
        })
    }

    pub(super) fn ready(&self) -> impl Iterator<Item = &Call> {
        self.ready.iter().filter_map(|key| Some(&expected(self.get(*key))?.call))
    }

    pub(super) fn pending<'a>(&'a self, pending: &'a Pending) -> impl Iterator<Item = &'a Call> {
        pending.iter().filter_map(|(_, frame)| Some(&expected(self.get(frame.key))?.call))
    }

    /// Returns the first time at which a call times out or expires, and that call.
    pub(super) fn first_alarm(&self) -> Option<(Instant, Key)> {
        let deadline = self.deadlines.iter().next().map(|(alarm, ())| alarm);
        deadline.into_iter().chain(self.expiries.first().copied()).min()
    }
}

// Methods that move a call from one stage to the next.
impl Ledger {
    /// Adds a call. It is pending if it has a receipt, and otherwise its frame is not queued.
    pub(super) fn add(&mut self, call: Call, receipt: Option<ReceiptId>) {
        debug_assert!(!self.contains(call.key), "two unfinished calls have the same key");
        match call.operation {
            _ if receipt.is_some() => {}
            Operation::Flush { .. } => self.flushes += 1,
            Operation::Send { .. } if self.free_slots == 0 => {
                self.deferred.insert(call.key);
            }
            _ => {
                self.ready.insert(call.key);
            }
        }
        if call.is_message() {
            self.free_slots = self.free_slots.saturating_sub(1);
        }
        self.resubscribes += usize::from(call.is_resubscribe());
        if let Some(deadline) = call.deadline {
            self.deadlines.insert((deadline, call.key), ());
        }
        self.expiries.extend(expiry(&call));
        let mut entry =
            Entry { call, receipt: None, sent: Sent::NotWritten, losses: 0, suspicions: 0 };
        if let Some(receipt) = receipt {
            entry.set_pending(receipt);
        }
        self.entries.insert(entry.call.key, entry);
    }

    pub(super) fn set_pending(&mut self, key: Key, receipt: ReceiptId) {
        if let Some(entry) = expected(self.entries.get_mut(key)) {
            entry.set_pending(receipt);
        }
        self.ready.remove(&key);
    }

    /// Sets a ready `begin` aside until the broker allows another transaction.
    pub(super) fn await_slot(&mut self, key: Key) {
        self.ready.remove(&key);
        self.awaiting_slot.insert(key);
    }

    /// Makes the oldest of those calls ready again.
    pub(super) fn offer_slot(&mut self) {
        self.ready.extend(self.awaiting_slot.pop_first());
    }

    /// Makes a pending call ready for the next session. `sent` is how far its frame has got.
    pub(super) fn lose(&mut self, key: Key, sent: Sent, is_suspect: bool) {
        let Some(entry) = expected(self.entries.get_mut(key)) else { return };
        entry.receipt = None;
        entry.suspicions = entry.suspicions.saturating_add(is_suspect.into());
        if sent != Sent::NotWritten {
            entry.losses = entry.losses.saturating_add(1);
            if entry.sent != Sent::Received {
                entry.sent = sent;
            }
        }
        // Restore the message's timer, which may have fired while it was pending.
        self.expiries.extend(expiry(&entry.call));
        self.ready.insert(key);
        if entry.call.is_message() {
            self.window.resend(key, entry.losses);
        }
    }

    /// Removes a call, and frees its timers and its `max_pending` slot.
    pub(super) fn remove(&mut self, key: Key) -> Option<Entry> {
        let entry = self.entries.remove(key)?;
        let call = &entry.call;
        let mut was_deferred = false;
        if entry.receipt.is_none() {
            self.ready.remove(&key);
            self.awaiting_slot.remove(&key);
            was_deferred = self.deferred.remove(&key);
        }
        if let Some(deadline) = call.deadline {
            self.deadlines.remove((deadline, key));
        }
        if let Some(expiry) = expiry(call) {
            self.expiries.remove(&expiry);
        }
        self.resubscribes -= usize::from(call.is_resubscribe());
        self.flushes -= usize::from(matches!(call.operation, Operation::Flush { .. }));
        self.window.release(key);
        if call.is_message() && !was_deferred {
            match self.deferred.pop_first() {
                Some(next) => {
                    self.ready.insert(next);
                }
                None => self.free_slots += 1,
            }
        }
        Some(entry)
    }

    /// Frees the buffers if no call is unfinished.
    pub(super) fn shrink(&mut self) {
        if self.entries.len() == 0 {
            self.entries = SortedQueue::default();
            self.deadlines = SortedQueue::default();
        }
    }

    pub(super) fn next_overdue(&mut self, now: Instant) -> Option<(Key, CallError)> {
        while let Some((time, key)) = self.first_alarm().filter(|(time, _)| *time <= now) {
            let entry = expected(self.get(key))?;
            if entry.call.deadline == Some(time) {
                let is_suspect = entry.call.is_message() && entry.suspicions > 0;
                if is_suspect && self.suspicious_losses >= MAX_SUSPICIOUS_LOSSES {
                    return Some((key, entry.unless_written(CallError::TimedOut)));
                }
                return Some((key, CallError::TimedOut));
            }
            if entry.receipt.is_none() {
                return Some((key, entry.unless_written(CallError::Expired)));
            }
            self.expiries.remove(&(time, key));
        }
        None
    }

    /// Returns the oldest call if it is a flush that has its result, and that result.
    pub(super) fn next_flush(
        &mut self,
        losses: u64,
        marks: Marks,
    ) -> Option<(Key, Result<(), CallError>)> {
        // The search passes the resubscribes, of which there can be many.
        if self.flushes == 0 {
            return None;
        }
        // The caller of `flush` may hold the transaction for whose slot a `begin` waits.
        let (key, _) = self.entries.iter().find(|(key, entry)| {
            !entry.call.is_resubscribe() && !self.awaiting_slot.contains(key)
        })?;
        let entry = expected(self.entries.get_mut(key))?;
        let Operation::Flush { known_losses, until } = &mut entry.call.operation else {
            return None;
        };
        if losses > *known_losses {
            return Some((key, Err(CallError::LOST)));
        }
        (*until.get_or_insert(marks.unreceipted) <= marks.flushed).then_some((key, Ok(())))
    }
}

/// Fails the remaining calls when the client closes or its runtime shuts down.
impl Drop for Ledger {
    fn drop(&mut self) {
        for entry in core::mem::take(&mut self.entries).into_values() {
            let error = match entry.call.operation {
                _ if entry.receipt.is_some() => CallError::LOST,
                Operation::Send { .. } => entry.unless_written(CallError::Closed),
                _ => CallError::Closed,
            };
            if let Some(reply) = entry.call.reply {
                let _ = reply.send(Err(error));
            }
        }
    }
}

impl Entry {
    fn set_pending(&mut self, receipt: ReceiptId) {
        self.receipt = Some(receipt);
        if let Operation::Send { extras: Some(extras), .. } = &mut self.call.operation {
            extras.queued = None;
        }
    }

    /// Adjusts an error that means "not sent", which is true only if no session has written the
    /// message.
    pub(super) fn unless_written(&self, error: CallError) -> CallError {
        match self.sent {
            Sent::NotWritten => error,
            sent => CallError::Lost { received: sent == Sent::Received },
        }
    }
}

/// Asserts that one part of the ledger has what another part refers to.
#[track_caller]
fn expected<T>(value: Option<T>) -> Option<T> {
    debug_assert!(value.is_some(), "the ledger is inconsistent");
    value
}

fn expiry(call: &Call) -> Option<(Instant, Key)> {
    Some((call.expires()?, call.key))
}
