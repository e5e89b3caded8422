//! Tracks requests that are waiting for a receipt.

use super::pending::PendingMap;
use crate::codec::HeadWriter;
use crate::frame::{Command, name, text};
use crate::session::{LimitExceeded, LimitKind, Owner, ReceiptId, RequestError, UsageError};

/// A request whose receipt has not arrived. See
/// [`Client::unconfirmed`](super::Client::unconfirmed).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unconfirmed {
    /// The receipt id that was attached to the request.
    pub receipt: ReceiptId,
    /// The request's command, such as SEND.
    pub command: Command,
    /// How far the request is known to have travelled.
    pub sent: Sent,
}

/// Describes whether an unconfirmed request may have reached the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Sent {
    /// No byte of the request has left the outbox. Once the session has ended, you can resend it
    /// without a duplicate, except a SUBSCRIBE, which [`reconnect`](super::Client::reconnect) repeats.
    NotWritten,
    /// At least one byte of the request has left the outbox, so the broker may have received it.
    Written,
    /// The broker received the request, because it answered a later one. Whether it was processed
    /// is unknown (STOMP 1.2, "RECEIPT").
    Received,
}

/// A frame's position in the session's output stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OutboxRange {
    /// The offset of the first byte.
    pub(super) start: u64,
    /// The offset just past the last byte.
    pub(super) end: u64,
}

/// A request that waits for its receipt.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pending {
    pub(super) command: Command,
    pub(super) frame: OutboxRange,
}

/// The receipts of a session.
///
/// Invariant: the keys of `pending` are greater than `last_of_earlier_sessions` and not greater than
/// `last_issued`.
#[derive(Debug)]
pub(super) struct Receipts {
    owner: Owner,
    /// The last receipt number that the client issued before this session.
    last_of_earlier_sessions: u64,
    /// The most recently issued receipt number. Not reset on reconnect.
    last_issued: u64,
    /// Pending requests by receipt number.
    pending: PendingMap<Pending>,
    /// How many bytes the broker is known to have received.
    pub(super) received: u64,
}

impl ReceiptId {
    pub(super) fn write(self, head: &mut HeadWriter<'_>) {
        head.decimal(name::RECEIPT, self.number);
    }
}

impl Receipts {
    pub(super) fn new(owner: Owner) -> Self {
        Self {
            owner,
            last_of_earlier_sessions: 0,
            last_issued: 0,
            pending: PendingMap::new(),
            received: 0,
        }
    }

    /// Forgets the pending receipts but keeps counting, so that no number is reused.
    pub(super) fn reconnect(&mut self) {
        *self = Self {
            last_of_earlier_sessions: self.last_issued,
            last_issued: self.last_issued,
            ..Self::new(self.owner)
        };
    }

    /// Returns the id that [`issue`](Self::issue) will return next.
    pub(super) fn peek(&self) -> ReceiptId {
        self.id(self.last_issued.saturating_add(1))
    }

    pub(super) fn issue(&mut self) -> ReceiptId {
        let receipt = self.peek();
        self.last_issued = receipt.number;
        receipt
    }

    /// Fails if the receipt id is stale, already pending, or would exceed the limit.
    pub(super) fn check(&self, receipt: ReceiptId, max: usize) -> Result<(), RequestError> {
        if receipt.owner != self.owner || !self.is_issued(receipt.number) {
            return Err(UsageError::Stale.into());
        }
        if self.pending.contains(receipt.number) {
            return Err(UsageError::DuplicateReceipt.into());
        }
        Ok(LimitExceeded::check(LimitKind::PendingReceipts, self.pending.len() + 1, max)?)
    }

    /// Starts tracking a frame that was just queued.
    pub(super) fn add_pending(&mut self, receipt: ReceiptId, command: Command, frame: OutboxRange) {
        debug_assert!(self.is_issued(receipt.number), "`check` has refused other receipts");
        self.pending.insert(receipt.number, Pending { command, frame });
    }

    /// Parses a header value as a receipt id that this session issued.
    pub(super) fn issued(&self, text: &[u8]) -> Option<ReceiptId> {
        let number = parse_generated_id(text).filter(|number| self.is_issued(*number))?;
        Some(self.id(number))
    }

    /// Removes the request that `receipt_id` identifies, provided it lies within the `written`
    /// bytes. The broker cannot have processed an incomplete frame.
    pub(super) fn confirm(
        &mut self,
        receipt_id: &[u8],
        written: u64,
    ) -> Option<(ReceiptId, Pending)> {
        self.remove_if(receipt_id, |request| request.frame.end <= written)
    }

    /// Removes the request that an ERROR identifies, provided it starts within the `written` bytes.
    /// The broker can refuse a frame as soon as it has read the head.
    pub(super) fn refuse(
        &mut self,
        receipt_id: &[u8],
        written: u64,
    ) -> Option<(ReceiptId, Pending)> {
        self.remove_if(receipt_id, |request| request.frame.start < written)
    }

    /// Removes a request without recording a reply.
    pub(super) fn forget(&mut self, receipt: ReceiptId) -> Option<Pending> {
        if receipt.owner != self.owner {
            return None;
        }
        self.pending.remove_if(receipt.number, |_| true)
    }

    #[inline]
    fn remove_if(
        &mut self,
        receipt_id: &[u8],
        can_be_answered: impl Fn(&Pending) -> bool,
    ) -> Option<(ReceiptId, Pending)> {
        let number = parse_generated_id(receipt_id)?;
        let request = self.pending.remove_if(number, can_be_answered)?;
        self.answered(request.frame.start);
        Some((self.id(number), request))
    }

    /// Records a reply to the frame at `start`, which proves that all earlier frames were received
    /// (STOMP 1.2, "RECEIPT").
    pub(super) fn answered(&mut self, start: u64) {
        self.received = self.received.max(start);
    }

    pub(super) fn len(&self) -> usize {
        self.pending.len()
    }

    pub(super) fn shrink(&mut self) {
        self.pending.shrink();
    }

    /// Lists the pending requests, given the number of bytes `written` so far.
    pub(super) fn unconfirmed(&self, written: u64) -> impl Iterator<Item = Unconfirmed> {
        let sent = move |frame: &OutboxRange| match frame {
            _ if written <= frame.start => Sent::NotWritten,
            _ if frame.end <= self.received => Sent::Received,
            _ => Sent::Written,
        };
        let pending = self.pending.iter();
        pending.map(move |(number, Pending { command, frame })| Unconfirmed {
            receipt: self.id(number),
            command: *command,
            sent: sent(frame),
        })
    }

    fn is_issued(&self, number: u64) -> bool {
        self.last_of_earlier_sessions < number && number <= self.last_issued
    }

    fn id(&self, number: u64) -> ReceiptId {
        ReceiptId { number, owner: self.owner }
    }
}

/// Parses an id in the form that the session generates: a positive number without sign, whitespace
/// or leading zeros. Saturates on overflow.
pub(super) fn parse_generated_id(text: &[u8]) -> Option<u64> {
    match text {
        [b'0', ..] => None,
        digits => text::decimal(digits),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_numbers_parse_as_generated_ids() {
        for (text, number) in [
            ("1", Some(1)),
            ("907", Some(907)),
            ("18446744073709551615", Some(u64::MAX)),
            ("18446744073709551616", Some(u64::MAX)),
            ("0", None),
            ("01", None),
            ("+1", None),
            ("1 ", None),
            ("one", None),
            ("", None),
        ] {
            assert_eq!(parse_generated_id(text.as_bytes()), number, "{text}");
        }
    }
}
