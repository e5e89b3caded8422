//! The calls that have no result yet, in order. The ledger needs neither a socket nor a clock.
//!
//! A call passes through up to three stages. A message beyond `max_pending` is *deferred*. A call
//! that only needs a session with capacity is *ready*. A call whose frame is queued and whose
//! receipt has not arrived is *pending*.

mod ending;
mod relayed;
mod window;

use std::collections::BTreeSet;

use stomp_proto::client::{ReceiptId, Sent};
use tokio::time::Instant;

use self::relayed::Relayed;
use self::window::Window;
use super::call::{Call, Key, Operation};
use super::sorted_queue::SortedQueue;
use crate::config::Resend;
use crate::error::CallError;

/// After this many [suspicious losses](Ledger::suspicious_losses), a suspect that times out is
/// assumed to be what ends the sessions. `TimedOut` would invite its sender to retry forever.
const MAX_SUSPICIOUS_LOSSES: u8 = 5;

#[derive(Default)]
pub(super) struct Ledger {
    entries: SortedQueue<Key, Entry>,
    deferred: BTreeSet<Key>,
    ready: BTreeSet<Key>,
    pending: SortedQueue<ReceiptId, Key>,
    /// When each call times out. All calls have the same timeout, so these arrive in order.
    deadlines: SortedQueue<(Instant, Key), ()>,
    /// When each message expires, if it can.
    expiries: BTreeSet<(Instant, Key)>,
    /// How many more messages can be ready or pending.
    free_slots: usize,
    /// How many of the unfinished calls are resubscribes, for which no caller waits.
    resubscribes: usize,
    /// How many of the unfinished calls are flushes.
    flushes: usize,
    window: Window,
    relayed: Relayed,
    /// The subscriptions whose resubscribe was pending in a session that [may have ended with a
    /// refusal](crate::profile::Peer::can_hide_refusal), and that have not been confirmed since.
    lost_resubscribes: BTreeSet<Key>,
    /// How many sessions in a row have ended without an ERROR while a message was the suspect,
    /// since a message was last confirmed or reported as unknown. This is not counted per message,
    /// because with a long back-off a message times out after one or two sessions.
    suspicious_losses: u8,
    resend: Resend,
    confirms_subscribe: bool,
    marks: Marks,
}

/// Byte offsets in the output of the current session.
#[derive(Default)]
struct Marks {
    /// The offset after the last frame whose call returned `Ok` without a receipt.
    unreceipted_end: u64,
    /// The offset after the last frame that no call waits for. An ERROR can be about such a frame.
    untracked: u64,
    /// The offset after the last frame that the broker has confirmed.
    confirmed: u64,
    flushed: u64,
}

struct Entry {
    call: Call,
    frame: Option<PendingFrame>,
    /// Whether an earlier session wrote the call's frame, and whether the broker received it.
    sent: Sent,
    /// How many sessions have ended after writing the call's frame.
    losses: u8,
    suspicions: u8,
    /// How many sessions have [crashed](crate::profile::Peer::is_crash) while the call was a
    /// `subscribe` and the oldest pending request.
    crashes: u8,
}

#[derive(Clone, Copy)]
struct PendingFrame {
    receipt: ReceiptId,
    end: u64,
    /// The end of the last frame without a pending call, at the time this frame was queued.
    untracked: u64,
}

// Methods that inspect the unfinished calls.
impl Ledger {
    pub(super) fn new(max_pending: usize, resend: Resend) -> Self {
        let mut ledger = Self::default();
        ledger.free_slots = max_pending;
        ledger.resend = resend;
        ledger
    }

    /// Returns whether a call of the application other than a flush has no result yet.
    pub(super) fn has_calls(&self) -> bool {
        self.entries.len() > self.resubscribes + self.flushes
    }

    pub(super) fn has_flushes(&self) -> bool {
        self.flushes > 0
    }

    pub(super) fn resubscribes(&self) -> usize {
        self.resubscribes
    }

    /// Returns whether a call is pending, and the broker has confirmed no later frame.
    pub(super) fn can_cause_error(&self, key: Key) -> bool {
        let frame = self.entries.get(key).and_then(|entry| entry.frame);
        frame.is_some_and(|frame| frame.end > self.marks.confirmed)
    }

    pub(super) fn contains(&self, key: Key) -> bool {
        self.entries.get(key).is_some()
    }

    pub(super) fn has_unqueued(&self) -> bool {
        !self.ready.is_empty() || !self.deferred.is_empty()
    }

    pub(super) fn has_unflushed(&self) -> bool {
        self.marks.unreceipted_end > self.marks.flushed
    }

    /// Returns whether a new call would be the next one to be queued.
    pub(super) fn is_next(&self, operation: &Operation) -> bool {
        match operation {
            Operation::Flush { .. } => false,
            Operation::Send { .. } if self.free_slots == 0 => false,
            _ => self.ready.is_empty(),
        }
    }

    /// Returns whether a call is a message that has to wait for the result of an earlier one.
    pub(super) fn must_wait(&self, call: &Call) -> bool {
        self.window.is_full() && matches!(call.operation, Operation::Send { .. })
    }

    pub(super) fn ready(&self) -> impl Iterator<Item = &Call> {
        self.ready.iter().filter_map(|key| Some(&expected(self.entries.get(*key))?.call))
    }

    pub(super) fn pending(&self) -> impl Iterator<Item = &Call> {
        self.pending.iter().filter_map(|(_, key)| Some(&expected(self.entries.get(*key))?.call))
    }

    pub(super) fn next_alarm(&self) -> Option<Instant> {
        let alarm = self.first_alarm().map(|(time, _)| time);
        match self.relayed.deadline() {
            Some(deadline) => Some(alarm.map_or(deadline, |alarm| alarm.min(deadline))),
            None => alarm,
        }
    }

    fn first_alarm(&self) -> Option<(Instant, Key)> {
        let deadline = self.deadlines.iter().next().map(|(alarm, ())| alarm);
        deadline.into_iter().chain(self.expiries.first().copied()).min()
    }
}

// Methods that move a call from one stage to the next.
impl Ledger {
    /// Adds a call whose frame is not queued.
    pub(super) fn add(&mut self, call: Call) {
        match call.operation {
            Operation::Flush { .. } => self.flushes += 1,
            Operation::Send { .. } if self.free_slots == 0 => {
                self.deferred.insert(call.key);
            }
            _ => {
                self.ready.insert(call.key);
            }
        }
        self.insert(Entry::new(call));
    }

    /// Adds a call whose frame is queued up to the position `end`.
    pub(super) fn add_pending(&mut self, call: Call, receipt: ReceiptId, end: u64) {
        self.pending.insert(receipt, call.key);
        if matches!(call.operation, Operation::Send { .. }) {
            self.window.add_pending();
        }
        let mut entry = Entry::new(call);
        entry.set_pending(PendingFrame { receipt, end, untracked: self.marks.untracked });
        self.insert(entry);
    }

    fn insert(&mut self, entry: Entry) {
        debug_assert!(!self.contains(entry.call.key), "two unfinished calls have the same key");
        if matches!(entry.call.operation, Operation::Send { .. }) {
            self.free_slots = self.free_slots.saturating_sub(1);
        }
        self.resubscribes += usize::from(entry.call.is_resubscribe());
        if let Some(deadline) = entry.call.deadline {
            self.deadlines.insert((deadline, entry.call.key), ());
        }
        self.expiries.extend(expiry(&entry.call));
        self.entries.insert(entry.call.key, entry);
    }

    /// Records that the frame of a ready call is queued up to the position `end`.
    pub(super) fn set_pending(&mut self, key: Key, receipt: ReceiptId, end: u64) {
        let Some(entry) = expected(self.entries.get_mut(key)) else { return };
        entry.set_pending(PendingFrame { receipt, end, untracked: self.marks.untracked });
        if matches!(entry.call.operation, Operation::Send { .. }) {
            self.window.add_pending();
        }
        self.ready.remove(&key);
        self.pending.insert(receipt, key);
    }

    /// Starts the timeout of a call that becomes pending only because it goes through Spring's relay.
    pub(super) fn expect_relay_receipt(&mut self, key: Key, now: Instant) {
        self.relayed.add(key, now);
    }

    /// Records a frame whose call returns `Ok` without a receipt.
    pub(super) fn queued_unreceipted(&mut self, end: u64) {
        self.marks.unreceipted_end = end;
        self.marks.untracked = end;
    }

    /// Records a frame that the client has queued by itself.
    pub(super) fn queued_untracked(&mut self, end: u64) {
        self.marks.untracked = end;
    }

    pub(super) fn flushed(&mut self, end: u64) {
        self.marks.flushed = end;
    }

    /// Frees the buffers if no call is unfinished.
    pub(super) fn shrink(&mut self) {
        if self.entries.len() == 0 {
            self.entries = SortedQueue::default();
            self.pending = SortedQueue::default();
            self.deadlines = SortedQueue::default();
        }
    }

    /// Removes the pending call that a receipt confirms, unless `is_complete` reports that it needs
    /// further receipts.
    pub(super) fn confirm(
        &mut self,
        receipt: ReceiptId,
        is_complete: impl FnOnce(&Operation) -> bool,
    ) -> Option<Call> {
        let key = self.pending.remove(receipt)?;
        let entry = expected(self.entries.remove(key))?;
        self.marks.confirmed = self.marks.confirmed.max(expected(entry.frame)?.end);
        if !is_complete(&entry.call.operation) {
            self.pending.insert(receipt, key);
            self.entries.insert(key, entry);
            return None;
        }
        if matches!(entry.call.operation, Operation::Subscribe(_)) {
            self.confirms_subscribe = true;
            self.lost_resubscribes.remove(&key);
        }
        if entry.is_message() {
            self.window.confirm();
            self.suspicious_losses = 0;
        }
        self.relayed.confirm(key);
        self.release(&entry.call, false);
        Some(entry.call)
    }

    pub(super) fn remove(&mut self, key: Key) -> Option<Call> {
        let Entry { call, frame, .. } = self.entries.remove(key)?;
        if let Some(PendingFrame { receipt, end, .. }) = frame {
            self.pending.remove(receipt);
            self.relayed.remove(key);
            self.marks.untracked = self.marks.untracked.max(end);
            if matches!(call.operation, Operation::Send { .. }) {
                self.window.remove_pending();
            }
        }
        self.ready.remove(&key);
        let was_deferred = self.deferred.remove(&key);
        self.release(&call, was_deferred);
        Some(call)
    }

    /// Frees the timers and the `max_pending` slot of a removed call.
    fn release(&mut self, call: &Call, was_deferred: bool) {
        if let Some(deadline) = call.deadline {
            self.deadlines.remove((deadline, call.key));
        }
        if let Some(expiry) = expiry(call) {
            self.expiries.remove(&expiry);
        }
        self.resubscribes -= usize::from(call.is_resubscribe());
        self.flushes -= usize::from(matches!(call.operation, Operation::Flush { .. }));
        self.window.release(call.key);
        if matches!(call.operation, Operation::Send { .. }) && !was_deferred {
            match self.deferred.pop_first() {
                Some(next) => {
                    self.ready.insert(next);
                }
                None => self.free_slots += 1,
            }
        }
    }

    /// Cancels a call. A message within `max_pending`, an acknowledgement and a commit are still sent.
    pub(super) fn cancel(&mut self, key: Key) {
        self.lost_resubscribes.remove(&key);
        match self.entries.get(key).map(|entry| &entry.call.operation) {
            Some(Operation::Send { .. }) if !self.deferred.contains(&key) => {}
            Some(
                Operation::Settle(_)
                | Operation::SettleInTransaction { .. }
                | Operation::Commit { .. },
            )
            | None => {}
            Some(_) => {
                self.remove(key);
            }
        }
    }

    /// Removes a call that has timed out or expired.
    pub(super) fn next_overdue(&mut self, now: Instant) -> Option<(Call, CallError)> {
        if let Some(key) = self.relayed.overdue(now) {
            return self.fail(key, CallError::NoReceipt);
        }
        while let Some((time, key)) = self.first_alarm().filter(|(time, _)| *time <= now) {
            let entry = expected(self.entries.get(key))?;
            let error = if entry.call.deadline == Some(time) {
                let is_suspect = entry.is_message() && entry.suspicions > 0;
                if is_suspect && self.suspicious_losses >= MAX_SUSPICIOUS_LOSSES {
                    entry.unless_written(CallError::TimedOut)
                } else if self.relayed.contains(key) {
                    CallError::NoReceipt
                } else {
                    CallError::TimedOut
                }
            } else if entry.frame.is_none() {
                entry.unless_written(CallError::Expired)
            } else {
                self.expiries.remove(&(time, key));
                continue;
            };
            return self.fail(key, error);
        }
        None
    }

    /// Removes a call whose result is `error`.
    fn fail(&mut self, key: Key, error: CallError) -> Option<(Call, CallError)> {
        let call = expected(self.remove(key))?;
        if matches!((&call.operation, &error), (Operation::Send { .. }, CallError::Lost { .. })) {
            self.suspicious_losses = 0;
        }
        Some((call, error))
    }

    /// Removes the oldest call if it is a flush that has its result.
    pub(super) fn next_flush(&mut self, losses: u64) -> Option<(Call, Result<(), CallError>)> {
        // The search passes the resubscribes, of which there can be many.
        if self.flushes == 0 {
            return None;
        }
        let (key, _) = self.entries.iter().find(|(_, entry)| !entry.call.is_resubscribe())?;
        let entry = expected(self.entries.get_mut(key))?;
        let Operation::Flush { known_losses, until } = &mut entry.call.operation else {
            return None;
        };
        let result = if losses > *known_losses {
            Err(CallError::LOST)
        } else {
            let end = *until.get_or_insert(self.marks.unreceipted_end);
            if end > self.marks.flushed {
                return None;
            }
            Ok(())
        };
        Some((expected(self.remove(key))?, result))
    }
}

/// Fails the remaining calls when the client closes or its runtime shuts down.
impl Drop for Ledger {
    fn drop(&mut self) {
        for entry in core::mem::take(&mut self.entries).into_values() {
            let error = match entry.call.operation {
                _ if entry.frame.is_some() => CallError::LOST,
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
    fn new(call: Call) -> Self {
        Self { call, frame: None, sent: Sent::NotWritten, losses: 0, suspicions: 0, crashes: 0 }
    }

    fn is_message(&self) -> bool {
        matches!(self.call.operation, Operation::Send { .. })
    }

    fn set_pending(&mut self, frame: PendingFrame) {
        self.frame = Some(frame);
        if let Operation::Send { extras: Some(extras), .. } = &mut self.call.operation {
            extras.queued = None;
        }
    }

    /// Adjusts an error that means "not sent", which is true only if no session has written the
    /// message.
    fn unless_written(&self, error: CallError) -> CallError {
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
