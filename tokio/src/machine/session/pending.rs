//! The frames of one session that wait for an answer, and how far its output has got.

use core::time::Duration;

use stomp_proto::client::ReceiptId;
use tokio::time::Instant;

use super::relayed::Relayed;
use crate::machine::call::Key;
use crate::machine::sorted_queue::SortedQueue;

/// How long a call waits after its frame is flushed, if its receipt may never come.
const MISSING_RECEIPT_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(in crate::machine) struct Pending {
    frames: SortedQueue<ReceiptId, PendingFrame>,
    /// The frames whose receipt a known broker can withhold.
    at_risk: SortedQueue<ReceiptId, ()>,
    pub(in crate::machine) relayed: Relayed,
    /// How many of the frames are messages, and how many messages the broker has confirmed.
    pub(in crate::machine) messages: usize,
    pub(in crate::machine) confirmed_messages: usize,
    /// When the oldest frame was queued, or when a later receipt arrived. The server handles requests
    /// in order, so it has been working on that frame since then.
    pub(in crate::machine) oldest_since: Option<Instant>,
    /// When the transport was last read. This is recorded only while a receipt may never come.
    pub(in crate::machine) read_at: Option<Instant>,
    pub(in crate::machine) marks: Marks,
}

/// Byte offsets in the output of the session.
#[derive(Clone, Copy, Default)]
pub(in crate::machine) struct Marks {
    /// The offset after the last frame whose call returned `Ok` without a receipt.
    pub(in crate::machine) unreceipted: u64,
    /// The offset after the last frame that no call waits for. An ERROR can be about such a frame.
    pub(in crate::machine) untracked: u64,
    /// The offset after the last frame that the broker has confirmed.
    pub(in crate::machine) confirmed: u64,
    pub(in crate::machine) flushed: u64,
}

#[derive(Clone, Copy)]
pub(in crate::machine) struct PendingFrame {
    pub(in crate::machine) key: Key,
    pub(in crate::machine) kind: FrameKind,
    pub(in crate::machine) end: u64,
    /// [`Marks::untracked`] at the time this frame was queued.
    pub(in crate::machine) untracked: u64,
    /// When it was flushed. This is recorded only while a receipt may never come.
    flushed_at: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::machine) enum FrameKind {
    Message,
    /// A stage of the commit of the transaction with this key.
    Commit(Key),
    Resubscribe {
        has_receipt: bool,
    },
    Other,
}

impl Pending {
    /// Adds a frame that is queued up to the offset `end`.
    pub(super) fn add(
        &mut self,
        receipt: ReceiptId,
        key: Key,
        kind: FrameKind,
        end: u64,
        now: Instant,
    ) {
        if self.frames.len() == 0 {
            self.oldest_since = Some(now);
        }
        self.messages += usize::from(kind == FrameKind::Message);
        let untracked = self.marks.untracked;
        self.frames.insert(receipt, PendingFrame { key, kind, end, untracked, flushed_at: None });
    }

    /// Records that the broker can withhold the receipt of a frame that was just added.
    pub(super) fn limit_wait(&mut self, receipt: ReceiptId) {
        self.at_risk.insert(receipt, ());
    }

    pub(in crate::machine) fn has_receipt_at_risk(&self) -> bool {
        self.at_risk.len() > 0
    }

    pub(in crate::machine) fn is_flushed(&self, receipt: ReceiptId) -> bool {
        self.frames.get(receipt).is_some_and(|frame| frame.end <= self.marks.flushed)
    }

    pub(in crate::machine) fn iter(&self) -> impl Iterator<Item = (ReceiptId, &PendingFrame)> {
        self.frames.iter()
    }

    /// Returns whether a frame has asked for a receipt that has not arrived.
    pub(in crate::machine) fn awaits_receipt(&self) -> bool {
        self.iter().any(|(_, frame)| frame.kind != FrameKind::Resubscribe { has_receipt: false })
    }

    pub(super) fn answered(&mut self, receipt: ReceiptId) -> Option<PendingFrame> {
        let frame = *self.frames.get(receipt)?;
        self.marks.confirmed = self.marks.confirmed.max(frame.end);
        Some(frame)
    }

    /// Removes a frame that counts as accepted.
    pub(in crate::machine) fn confirm(&mut self, receipt: ReceiptId) {
        let Some(frame) = self.remove(receipt) else { return };
        if frame.kind == FrameKind::Message {
            self.messages -= 1;
            self.confirmed_messages = self.confirmed_messages.saturating_add(1);
        }
        self.relayed.confirm(frame.key);
    }

    /// Removes a frame whose call has ended without an answer.
    pub(in crate::machine) fn abandon(&mut self, receipt: ReceiptId) {
        let Some(frame) = self.remove(receipt) else { return };
        self.messages -= usize::from(frame.kind == FrameKind::Message);
        self.marks.untracked = self.marks.untracked.max(frame.end);
        self.relayed.remove(frame.key);
    }

    fn remove(&mut self, receipt: ReceiptId) -> Option<PendingFrame> {
        if self.has_receipt_at_risk() {
            self.at_risk.remove(receipt);
        }
        self.frames.remove(receipt)
    }

    /// Starts the timeout of each flushed frame. Call it while a receipt may never come.
    pub(in crate::machine) fn start_receipt_timeouts(&mut self, now: Instant) {
        self.read_at = Some(now);
        let flushed = self.marks.flushed;
        let frames = self.frames.values_mut().rev().skip_while(|frame| frame.end > flushed);
        for frame in frames.take_while(|frame| frame.flushed_at.is_none()) {
            frame.flushed_at = Some(now);
        }
    }

    /// Returns the first of those timeouts, and its call. `is_silent` is whether the server may send no
    /// receipts at all. A resubscribe has no caller, and so no timeout.
    pub(in crate::machine) fn missing_receipt_timeout(
        &self,
        is_silent: bool,
    ) -> Option<(Instant, Key)> {
        let frame = if is_silent {
            let mut frames = self.iter().map(|(_, frame)| frame);
            frames.find(|frame| !matches!(frame.kind, FrameKind::Resubscribe { .. }))?
        } else {
            let (receipt, ()) = self.at_risk.iter().next()?;
            self.frames.get(receipt)?
        };
        Some((frame.flushed_at? + MISSING_RECEIPT_TIMEOUT, frame.key))
    }

    /// Frees the buffer if no frame is pending.
    pub(in crate::machine) fn shrink(&mut self) {
        if self.frames.len() == 0 {
            self.frames = SortedQueue::default();
            self.at_risk = SortedQueue::default();
        }
    }
}
