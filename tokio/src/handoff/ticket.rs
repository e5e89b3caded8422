//! What the application's side knows about an unacknowledged message.
//!
//! The machine keeps the table of these messages, and publishes the state of each in its ticket. So
//! taking, checking and dropping a settled message needs no lock.

use core::sync::atomic::Ordering::{AcqRel, Acquire, Release};
use core::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize};
use core::task::{Context, Poll};
use std::sync::Arc;

use futures_util::task::AtomicWaker;
use stomp_proto::client::AckToken;
use tracing::error;

use super::signals::{Notice, Signals};
use crate::error::EndReason;

// A ticket's state and flags share one atomic, so that a message that is taken while it ends is
// counted in `Custody::held` either twice or not at all.
const STATE_MASK: u8 = 0b11;
const IS_REQUIRED: u8 = 0b100;
const IS_SAFE_TO_NACK: u8 = 0b1000;

/// Stands for one message until it is settled. The message and its pending acknowledgements share it.
pub(crate) struct Ticket {
    custody: Arc<Custody>,
    /// The number of the session in which the message arrived.
    pub(crate) session: u64,
    /// The position of the message among those of its subscription in that session.
    pub(crate) number: u64,
    /// It does not keep the read buffer alive, because a transaction can hold the ticket long after
    /// the message is dropped.
    pub(crate) token: AckToken,
    pub(crate) scope: Scope,
    bits: AtomicU8,
}

/// The life of a message. It leaves `Unsettled` once.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TicketState {
    Unsettled = 0,
    Acked = 1,
    Nacked = 2,
    /// The server would no longer accept an acknowledgement.
    Stale = 3,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Ack,
    Nack,
}

/// How the acknowledgements of a subscription work in one session.
#[derive(Clone, Copy)]
pub(crate) struct Scope {
    pub(crate) coverage: Coverage,
    /// Whether the messages that can no longer be acknowledged are kept from the reader.
    pub(crate) discards_stale: bool,
    /// Whether messages can still be settled after UNSUBSCRIBE.
    pub(crate) outlives_subscription: bool,
}

/// Which messages an acknowledgement settles, and with how many frames.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    Individual,
    Cumulative,
    /// A NACK covers only its own message.
    CumulativeAck,
    /// The broker is in `client-individual` mode, so each covered message needs a frame.
    Emulated,
}

/// What the tickets of a subscription share with its handle, across sessions.
pub(crate) struct Custody {
    pub(crate) key: u64,
    pub(crate) destination: String,
    pub(crate) signals: Arc<Signals>,
    /// How many messages the application has taken in the default mode, and not settled.
    held: AtomicUsize,
    is_neglected: AtomicBool,
    /// Whether the subscription accepts no more messages.
    is_ending: AtomicBool,
    /// Whether UNSUBSCRIBE does not wait for the messages that the application holds.
    is_abandoned: AtomicBool,
    /// Whether UNSUBSCRIBE waits for an open transaction.
    is_in_transaction: AtomicBool,
    has_stalled: AtomicBool,
    /// A reader that [waits](Custody::poll_turn) until its previous message is settled.
    reader: AtomicWaker,
}

/// What the reader of the default mode may do while it holds an unsettled message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Holding {
    /// Asking for another message ends the subscription.
    One,
    /// It gets another message only after it has settled this one.
    OneAtATime,
    Several,
}

impl Verdict {
    pub(crate) fn state(self) -> TicketState {
        match self {
            Self::Ack => TicketState::Acked,
            Self::Nack => TicketState::Nacked,
        }
    }
}

impl Coverage {
    pub(crate) fn is_cumulative(self, verdict: Verdict) -> bool {
        match self {
            Self::Individual => false,
            Self::Cumulative | Self::Emulated => true,
            Self::CumulativeAck => verdict == Verdict::Ack,
        }
    }
}

impl Ticket {
    pub(crate) fn new(
        custody: Arc<Custody>,
        session: u64,
        number: u64,
        token: AckToken,
        scope: Scope,
    ) -> Self {
        Self { custody, session, number, token, scope, bits: AtomicU8::new(0) }
    }

    pub(crate) fn subscription(&self) -> u64 {
        self.custody.key
    }

    pub(crate) fn destination(&self) -> &str {
        &self.custody.destination
    }

    pub(crate) fn state(&self) -> TicketState {
        match self.bits.load(Acquire) & STATE_MASK {
            0 => TicketState::Unsettled,
            1 => TicketState::Acked,
            2 => TicketState::Nacked,
            _ => TicketState::Stale,
        }
    }

    pub(crate) fn end(&self, state: TicketState) {
        let before = self.bits.fetch_or(state as u8, AcqRel);
        debug_assert!(before & STATE_MASK == 0, "a message ends twice");
        if before & IS_REQUIRED != 0 {
            self.custody.held.fetch_sub(1, AcqRel);
            if self.scope.coverage != Coverage::Individual {
                self.custody.reader.wake();
            }
        }
    }

    /// Records that the application has taken the message in the default mode, and has to settle it.
    pub(crate) fn require(&self) {
        let before = self.bits.fetch_or(IS_REQUIRED, AcqRel);
        if before & STATE_MASK == 0 {
            self.custody.held.fetch_add(1, AcqRel);
        }
    }

    pub(crate) fn allow_nack(&self) {
        self.bits.fetch_or(IS_SAFE_TO_NACK, AcqRel);
    }

    pub(crate) fn is_required(&self) -> bool {
        self.bits.load(Acquire) & IS_REQUIRED != 0
    }

    /// Returns whether the session has ended before the message was settled, and its queue lasts.
    pub(crate) fn is_superseded(&self) -> bool {
        // With `ack_on_take`, the stale messages of a topic are discarded too.
        let has_lasting_queue = self.is_required() && self.scope.discards_stale;
        has_lasting_queue
            && !self.custody.signals.accepts_acks_of(self.session)
            && matches!(self.state(), TicketState::Unsettled | TicketState::Stale)
    }

    /// Returns whether an ACK would fail.
    pub(crate) fn is_stale(&self) -> bool {
        let Custody { signals, is_abandoned, is_in_transaction, .. } = &*self.custody;
        if !signals.accepts_acks_of(self.session) {
            return true;
        }
        match self.state() {
            // The machine learns of a dropped subscription only later.
            TicketState::Unsettled => {
                is_abandoned.load(Acquire)
                    && !is_in_transaction.load(Acquire)
                    && !self.scope.outlives_subscription
            }
            TicketState::Acked => false,
            TicketState::Nacked | TicketState::Stale => true,
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let bits = *self.bits.get_mut();
        if bits & STATE_MASK != 0 {
            return;
        }
        let Self { custody, session, number, .. } = self;
        let is_required = bits & IS_REQUIRED != 0;
        custody.signals.notify(Notice::Dropped {
            subscription: custody.key,
            session: *session,
            number: *number,
            is_required,
            nack: (bits & IS_SAFE_TO_NACK != 0).then(|| self.token.clone()),
        });
        // After `disconnect`, the application could not have acknowledged it.
        if is_required && custody.signals.accepts_acks_of(*session) {
            custody.neglect();
        } else if is_required {
            custody.held.fetch_sub(1, AcqRel);
            custody.reader.wake();
        }
    }
}

impl Custody {
    pub(crate) fn new(key: u64, destination: String, signals: Arc<Signals>) -> Self {
        Self {
            key,
            destination,
            signals,
            held: AtomicUsize::new(0),
            is_neglected: AtomicBool::new(false),
            is_ending: AtomicBool::new(false),
            is_abandoned: AtomicBool::new(false),
            is_in_transaction: AtomicBool::new(false),
            has_stalled: AtomicBool::new(false),
            reader: AtomicWaker::new(),
        }
    }

    /// Returns whether the reader of the default mode gets another message.
    pub(crate) fn poll_turn(&self, holding: Holding, context: &Context<'_>) -> Poll<bool> {
        if holding == Holding::OneAtATime {
            self.reader.register(context.waker());
        }
        if self.is_neglected() {
            return Poll::Ready(false);
        }
        if holding == Holding::Several || self.held.load(Acquire) == 0 {
            return Poll::Ready(true);
        }
        if holding == Holding::OneAtATime && !self.is_ending() {
            return Poll::Pending;
        }
        self.neglect();
        Poll::Ready(false)
    }

    /// Ends the subscription because of a message that the application has not settled.
    fn neglect(&self) {
        self.is_neglected.store(true, Release);
        let was_ending = self.is_ending.swap(true, AcqRel);
        self.reader.wake();
        if !was_ending {
            self.signals.request_catch_up();
            self.signals.notify(Notice::Neglected { subscription: self.key });
            let reason = EndReason::Unacknowledged;
            error!(destination = self.destination, %reason, "subscription ended");
        }
    }

    /// Returns whether the application has forgotten to settle a message in the default mode.
    pub(crate) fn is_neglected(&self) -> bool {
        self.is_neglected.load(Acquire)
    }

    /// Records that the subscription accepts no more messages. Its taken ones can still be settled.
    pub(crate) fn drain(&self) {
        self.is_ending.store(true, Release);
        self.reader.wake();
    }

    /// Records that UNSUBSCRIBE does not wait for the taken messages.
    pub(crate) fn abandon(&self) {
        self.is_abandoned.store(true, Release);
        self.drain();
    }

    pub(crate) fn is_ending(&self) -> bool {
        self.is_ending.load(Acquire)
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.is_abandoned.load(Acquire)
    }

    /// Records that dropped messages have used up the prefetch. Returns whether that is new.
    pub(crate) fn is_first_stall(&self) -> bool {
        !self.has_stalled.swap(true, AcqRel)
    }

    pub(crate) fn set_in_transaction(&self, is_in_transaction: bool) {
        self.is_in_transaction.store(is_in_transaction, Release);
    }
}
