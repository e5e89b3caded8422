//! Implements `ClientConfig::receipt_timeout`.
//!
//! A receipt may be unread in the socket or undecoded in the inbox when its deadline passes. So it
//! is reported in two steps. It becomes overdue once the driver has had a chance to read, and the
//! event follows once the bytes read by then are decoded. Neither step needs an empty inbox.

use alloc::collections::BTreeMap;
use core::time::Duration;

use super::receipts::OutboxRange;
use crate::session::connection::Connection;
use crate::session::timers::{Timer, Timers};
use crate::session::{Instant, ReceiptId};

/// The minimum time that a busy driver gets to catch up with the socket.
const GRACE_PERIOD: Duration = Duration::from_millis(100);

/// The deadlines of pending receipts.
///
/// The maps are keyed by the request's offset in the outbox, which orders them by age and
/// distinguishes two requests that use the same receipt id in turn.
pub(super) struct ReceiptDeadlines<I> {
    timeout: Duration,
    /// Receipts that are not overdue yet, with their deadlines. Requests are queued without the
    /// current time, so the newest have no deadline until the next poll.
    waiting: BTreeMap<u64, (ReceiptId, Option<I>)>,
    /// Set once the oldest deadline in `waiting` has passed.
    expiry: Option<Expiry<I>>,
    /// Receipts to report, each with the input offset up to which frames are decoded first. The
    /// next `poll_event` sets the offset.
    overdue: BTreeMap<u64, (ReceiptId, Option<u64>)>,
}

/// A snapshot from the poll that first saw a passed deadline.
#[derive(Clone, Copy)]
struct Expiry<I> {
    seen_at: I,
    grace_ends: I,
    bytes_received: u64,
}

impl<I: Instant> ReceiptDeadlines<I> {
    pub(super) fn new(timeout: Duration) -> Self {
        Self { timeout, waiting: BTreeMap::new(), expiry: None, overdue: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, receipt: ReceiptId, request: OutboxRange) {
        let earlier = self.waiting.insert(request.start, (receipt, None));
        debug_assert!(earlier.is_none(), "no two requests start at the same offset");
    }

    pub(super) fn remove(&mut self, request: OutboxRange) {
        self.waiting.remove(&request.start);
        self.overdue.remove(&request.start);
    }

    /// Checks the receipt timer on a quiet connection, where the driver waits until that timer
    /// fires.
    pub(super) fn poll_io(&mut self, connection: &mut Connection<I>) {
        self.update(connection);
        let is_reading = connection.wants_read();
        // The timer restarts while reading is paused. With a zero timeout the driver would spin.
        let retry_after = self.timeout.max(GRACE_PERIOD);
        if connection.timers.check_input(Timer::Receipt, retry_after, is_reading) {
            self.expire(|due| connection.timers.has_passed(due));
            self.update(connection);
            connection.require_poll();
        }
    }

    /// Checks the receipt deadlines on a busy connection, where new bytes prove that the driver is
    /// reading. Returns an overdue receipt to report before the next frame.
    pub(super) fn poll_event(&mut self, connection: &mut Connection<I>) -> Option<ReceiptId> {
        let received = connection.inbox.decoder.received();
        if let Some(Expiry { seen_at, grace_ends, bytes_received }) = self.expiry
            && received > bytes_received
            && connection.timers.has_passed(grace_ends)
        {
            self.expire(|due| due <= seen_at);
            self.expiry = None;
            connection.timers.stop(Timer::Receipt);
        }
        self.update(connection);
        for (_, offset) in self.overdue.values_mut().rev() {
            if offset.is_some() {
                break;
            }
            *offset = Some(received);
        }
        let offset = self.overdue.values().next()?.1?;
        let decoded = received.saturating_sub(connection.inbox.decoder.buffered() as u64);
        if decoded < offset {
            return None;
        }
        // Frames or the end of the stream may follow, with no further input to wake the driver.
        if decoded < received || !connection.can_read() {
            connection.require_poll();
        }
        self.pop_overdue()
    }

    /// Takes the oldest overdue receipt. Call it only after decoding the input that could contain
    /// that receipt.
    pub(super) fn pop_overdue(&mut self) -> Option<ReceiptId> {
        self.overdue.pop_first().map(|(_, (receipt, _))| receipt)
    }

    /// Frees the nodes that empty maps retain.
    pub(super) fn shrink(&mut self) {
        if self.waiting.is_empty() && self.overdue.is_empty() {
            self.waiting = BTreeMap::new();
            self.overdue = BTreeMap::new();
        }
    }

    /// Gives new requests their deadline, and sets the receipt timer to the oldest one.
    fn update(&mut self, connection: &mut Connection<I>) {
        let timers = &mut connection.timers;
        for (_, due) in self.waiting.values_mut().rev() {
            if due.is_some() {
                break;
            }
            *due = timers.after(self.timeout);
        }
        let Some(&(_, Some(due))) = self.waiting.values().next() else {
            self.expiry = None;
            return timers.stop(Timer::Receipt);
        };
        timers.postpone(Timer::Receipt, due);
        self.expiry.take_if(|expiry| expiry.seen_at < due);
        if self.expiry.is_none() && timers.has_passed(due) {
            self.expiry = Expiry::now(timers, connection.inbox.decoder.received());
        }
    }

    fn expire(&mut self, has_passed: impl Fn(I) -> bool) {
        while let Some(oldest) = self.waiting.first_entry() {
            let (_, due) = oldest.get();
            if !due.is_some_and(&has_passed) {
                break;
            }
            let (request, (receipt, _)) = oldest.remove_entry();
            self.overdue.insert(request, (receipt, None));
        }
    }
}

impl<I: Instant> Expiry<I> {
    /// Returns `None` if the clock would overflow.
    fn now(timers: &Timers<I>, bytes_received: u64) -> Option<Self> {
        let seen_at = timers.after(Duration::ZERO)?;
        let grace_ends = timers.after(GRACE_PERIOD)?;
        Some(Self { seen_at, grace_ends, bytes_received })
    }
}
