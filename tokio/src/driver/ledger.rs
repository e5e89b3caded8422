//! The calls that have no result yet, in their order. It needs neither a socket nor a clock.
//!
//! A call goes through up to three stages. A message beyond `max_pending` is *held*. A call that needs only a
//! session with room is *ready*. A call whose frame is queued and whose receipt has not come is *pending*.

use std::collections::{BTreeMap, BTreeSet};

use stomp_proto::Frame;
use stomp_proto::client::{ReceiptId, Sent, Unconfirmed};
use tokio::time::Instant;

use super::fate::{Ending, Fate, Kind, Open, judge};
use crate::command::{Action, Call, Key};
use crate::config::Resend;
use crate::error::SendError;

/// The connection was lost. For calls other than `send` it becomes `Error::ConnectionLost`.
pub(super) const LOST: SendError = SendError::Unknown { received: false };

#[derive(Default)]
pub(super) struct Ledger {
    entries: BTreeMap<Key, Box<Entry>>,
    held: BTreeSet<Key>,
    ready: BTreeSet<Key>,
    pending: BTreeMap<ReceiptId, Key>,
    /// When to look at a call again: its deadline, and when it expires.
    alarms: BTreeSet<(Instant, Key)>,
    /// How many more messages can be ready or pending.
    places: usize,
    resend: Resend,
    confirms_subscribe: bool,
    /// Whether a session has ended with unwritten frames, and no flush has reported it.
    has_lost_frames: bool,
    marks: Marks,
}

/// Positions in the bytes that this session has queued.
#[derive(Default)]
struct Marks {
    /// The end of the last frame whose caller was told that it is queued.
    promised: u64,
    /// The end of the last frame that no pending call stands for. An ERROR can be about such a frame.
    untracked: u64,
    /// The end of the last frame that the broker has confirmed.
    confirmed: u64,
    flushed: u64,
}

struct Entry {
    call: Call,
    /// While it is pending: its receipt, and where its frame ends.
    frame: Option<(ReceiptId, u64)>,
    /// How far it has come in earlier sessions.
    sent: Sent,
    strikes: u8,
}

impl Ledger {
    pub(super) fn new(max_pending: usize, resend: Resend) -> Self {
        let mut ledger = Self::default();
        (ledger.places, ledger.resend) = (max_pending, resend);
        ledger
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn contains(&self, key: Key) -> bool {
        self.entries.contains_key(&key)
    }

    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(super) fn has_unqueued(&self) -> bool {
        !self.ready.is_empty() || !self.held.is_empty()
    }

    pub(super) fn add(&mut self, call: Call) {
        let key = call.key;
        match call.action {
            Action::Flush { .. } => {}
            Action::Send { .. } if self.places == 0 => drop(self.held.insert(key)),
            Action::Send { .. } => {
                self.places -= 1;
                self.ready.insert(key);
            }
            _ => drop(self.ready.insert(key)),
        }
        self.alarms.extend(alarms(&call));
        let entry = Entry { call, frame: None, sent: Sent::NotWritten, strikes: 0 };
        self.entries.insert(key, Box::new(entry));
    }

    pub(super) fn next_ready(&self) -> Option<&Call> {
        Some(&self.entries.get(self.ready.first()?)?.call)
    }

    /// The frame of a call is queued, up to the position `end`. Without a receipt the call is done.
    pub(super) fn queued(
        &mut self,
        key: Key,
        receipt: Option<ReceiptId>,
        end: u64,
    ) -> Option<Call> {
        let Some(receipt) = receipt else {
            (self.marks.promised, self.marks.untracked) = (end, end);
            return self.remove(key);
        };
        let entry = self.entries.get_mut(&key)?;
        entry.frame = Some((receipt, end));
        if let Action::Send { queued, .. } = &mut entry.call.action {
            *queued = None;
        }
        self.ready.remove(&key);
        self.pending.insert(receipt, key);
        None
    }

    /// The driver has queued a frame of its own.
    pub(super) fn queued_untracked(&mut self, end: u64) {
        self.marks.untracked = end;
    }

    pub(super) fn flushed(&mut self, end: u64) {
        self.marks.flushed = end;
    }

    /// The call that a receipt confirms; `None` if it has timed out or was given up.
    pub(super) fn confirm(&mut self, receipt: ReceiptId) -> Option<Call> {
        let key = self.pending.remove(&receipt)?;
        let entry = self.entries.get_mut(&key)?;
        let (_, end) = entry.frame.take()?;
        self.marks.confirmed = self.marks.confirmed.max(end);
        self.confirms_subscribe |= matches!(entry.call.action, Action::Subscribe(_));
        self.remove(key)
    }

    pub(super) fn remove(&mut self, key: Key) -> Option<Call> {
        let Entry { call, frame, .. } = *self.entries.remove(&key)?;
        for alarm in alarms(&call) {
            self.alarms.remove(&alarm);
        }
        if let Some((receipt, end)) = frame {
            self.pending.remove(&receipt);
            self.marks.untracked = self.marks.untracked.max(end);
        }
        self.ready.remove(&key);
        if matches!(call.action, Action::Send { .. }) && !self.held.remove(&key) {
            match self.held.pop_first() {
                Some(next) => drop(self.ready.insert(next)),
                None => self.places += 1,
            }
        }
        Some(call)
    }

    /// The caller has stopped waiting. A message within `max_pending` and an acknowledgement are still sent.
    pub(super) fn give_up(&mut self, key: Key) {
        match self.entries.get(&key).map(|entry| &entry.call.action) {
            Some(Action::Send { .. }) if !self.held.contains(&key) => {}
            Some(Action::Settle { .. }) | None => {}
            Some(_) => drop(self.remove(key)),
        }
    }

    pub(super) fn next_alarm(&self) -> Option<Instant> {
        self.alarms.first().map(|(time, _)| *time)
    }

    /// Takes out a call whose time is over.
    pub(super) fn next_overdue(&mut self, now: Instant) -> Option<(Call, SendError)> {
        while self.next_alarm()? <= now {
            let (time, key) = self.alarms.pop_first()?;
            let entry = self.entries.get(&key)?;
            let error = if entry.call.deadline == Some(time) {
                SendError::TimedOut
            } else if entry.frame.is_none() {
                entry.unless_written(SendError::Expired)
            } else {
                continue;
            };
            return Some((self.remove(key)?, error));
        }
        None
    }

    /// Answers each flush that is the oldest call, if the frames before it are written.
    pub(super) fn answer_flushes(&mut self) {
        let result = if self.has_lost_frames { Err(LOST) } else { Ok(()) };
        while let Some((&key, entry)) = self.entries.iter_mut().next() {
            let Action::Flush { until } = &mut entry.call.action else { return };
            if result.is_ok() && *until.get_or_insert(self.marks.promised) > self.marks.flushed {
                return;
            }
            let Some(call) = self.remove(key) else { return };
            call.answer(result.clone());
            self.has_lost_frames = false;
        }
    }

    /// A session has ended. Returns the calls that fail with it. The others are ready for the next session.
    pub(super) fn end_session(
        &mut self,
        error: Option<&Frame>,
        unconfirmed: impl Iterator<Item = Unconfirmed>,
    ) -> Vec<(Call, SendError)> {
        let (pending, marks) =
            (core::mem::take(&mut self.pending), core::mem::take(&mut self.marks));
        self.has_lost_frames |= marks.promised > marks.flushed;
        let sent: BTreeMap<_, _> = unconfirmed.map(|it| (it.receipt, it.sent)).collect();
        // The session does not list the request that the ERROR has named.
        let sent = |receipt| sent.get(&receipt).copied().unwrap_or(Sent::Written);
        let open = |(&receipt, key)| Some(self.entries.get(key)?.open(receipt, sent(receipt)));
        let ending = Ending {
            error,
            has_other_frames: marks.untracked > marks.confirmed,
            confirms_subscribe: self.confirms_subscribe,
            resend: self.resend,
        };
        let fates = judge(&pending.iter().filter_map(open).collect::<Vec<_>>(), ending);

        let is_lost =
            |key: &&Key| self.entries.get(key).is_some_and(|it| it.call.action.ends_with_session());
        let mut failed: Vec<_> =
            self.ready.iter().filter(is_lost).map(|key| (*key, LOST)).collect();
        for ((receipt, key), fate) in pending.into_iter().zip(fates) {
            let Some(entry) = self.entries.get_mut(&key) else { continue };
            entry.frame = None;
            if entry.sent != Sent::Received && sent(receipt) != Sent::NotWritten {
                entry.sent = sent(receipt);
            }
            match fate {
                Fate::Rejected => failed.push((key, error.map_or(LOST, rejection))),
                Fate::Unknown => failed.push((key, entry.unless_written(LOST))),
                Fate::Again | Fate::AgainWithStrike => {
                    entry.strikes += u8::from(fate == Fate::AgainWithStrike);
                    // It may have expired while it was pending.
                    self.alarms.extend(alarms(&entry.call));
                    self.ready.insert(key);
                }
            }
        }
        failed.into_iter().filter_map(|(key, error)| Some((self.remove(key)?, error))).collect()
    }
}

/// The client ends, or its runtime does.
impl Drop for Ledger {
    fn drop(&mut self) {
        for entry in core::mem::take(&mut self.entries).into_values() {
            let error = match entry.call.action {
                _ if entry.frame.is_some() => LOST,
                Action::Send { .. } => entry.unless_written(SendError::Closed),
                _ => SendError::Closed,
            };
            entry.call.answer(Err(error));
        }
    }
}

impl Entry {
    /// An error that says "was not sent" is true only if no session has written the message.
    fn unless_written(&self, error: SendError) -> SendError {
        match self.sent {
            Sent::NotWritten => error,
            sent => SendError::Unknown { received: sent == Sent::Received },
        }
    }

    fn open(&self, receipt: ReceiptId, sent: Sent) -> Open<'_> {
        let (kind, destination) = match &self.call.action {
            Action::Send { message, .. } => (Kind::Send, &*message.destination),
            Action::Subscribe(interest) => (Kind::Subscribe, &*interest.destination),
            _ => (Kind::OfThisSession, ""),
        };
        Open { kind, destination, receipt: receipt.to_string(), sent, strikes: self.strikes }
    }
}

fn alarms(call: &Call) -> impl Iterator<Item = (Instant, Key)> {
    let expires = if let Action::Send { expires, .. } = call.action { expires } else { None };
    call.deadline.into_iter().chain(expires).map(|time| (time, call.key))
}

pub(super) fn rejection(error: &Frame) -> SendError {
    let message = error.header("message").unwrap_or_default().into_owned();
    SendError::Rejected { message, explanation: String::from_utf8_lossy(error.body()).into_owned() }
}
