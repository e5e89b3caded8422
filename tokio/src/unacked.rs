//! The table of a subscription's unacknowledged messages.
//!
//! Brokers end the session when an ACK is repeated, is covered by a cumulative ACK, or follows
//! UNSUBSCRIBE. The table decides whether an acknowledgement is written, whether a message is stale,
//! and when a dropped subscription may unsubscribe. A row lives no longer than its [`Ticket`], so
//! messages that the application drops take no memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use stomp_proto::client::AckToken;
use tracing::warn;

use crate::signals::Signals;

pub(crate) struct Unacked {
    destination: String,
    prefetch: Option<u16>,
    signals: Arc<Signals>,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    /// The unsettled messages, numbered in order of arrival.
    rows: BTreeSet<u64>,
    nacked: BTreeSet<u64>,
    last_number: u64,
    /// How many messages count against the prefetch, including dropped ones.
    outstanding: u64,
    enlisted: BTreeMap<u64, Enlisted>,
    scope: Scope,
    phase: Phase,
    has_warned: bool,
}

/// An acknowledgement in an open transaction.
pub(crate) struct Enlisted {
    pub(crate) transaction: u64,
    pub(crate) verdict: Verdict,
    /// Whether its frame is held back until COMMIT.
    pub(crate) is_held: bool,
}

/// Which frames also settle all earlier messages of the subscription.
#[derive(Clone, Copy, Default)]
pub(crate) struct Scope {
    pub(crate) ack_is_cumulative: bool,
    pub(crate) nack_is_cumulative: bool,
}

/// How far a subscription has ended. It only moves forward.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    #[default]
    Active,
    /// UNSUBSCRIBE waits until every message is settled or dropped.
    Draining,
    /// UNSUBSCRIBE waits only for open transactions and for earlier acknowledgements.
    Abandoned,
    Unsubscribed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Ack,
    Nack,
}

/// The state of a message of the current session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Unsettled,
    /// The transaction with this key settles it, unless it is aborted.
    InTransaction(u64, Verdict),
    Settled(Verdict),
    /// It was still unsettled when UNSUBSCRIBE was queued.
    Unsubscribed,
}

/// Owns the row of one message. The message and its pending acknowledgements share it.
pub(crate) struct Ticket {
    unacked: Arc<Unacked>,
    number: u64,
    /// The number of the session in which the message arrived.
    pub(crate) session: u64,
    /// A compact copy, because a transaction can hold the ticket long after the message is gone.
    pub(crate) token: AckToken,
}

impl Unacked {
    pub(crate) fn new(destination: String, prefetch: Option<u16>, signals: Arc<Signals>) -> Self {
        Self { destination, prefetch, signals, table: Mutex::default() }
    }

    pub(crate) fn set_scope(&self, scope: Scope) {
        self.lock().scope = scope;
    }

    pub(crate) fn end_session(&self) {
        let mut table = self.lock();
        table.rows.clear();
        table.enlisted.clear();
        table.outstanding = 0;
    }

    pub(crate) fn add(self: &Arc<Self>, session: u64, token: &AckToken) -> Arc<Ticket> {
        let mut table = self.lock();
        table.last_number += 1;
        table.outstanding += 1;
        let number = table.last_number;
        table.rows.insert(number);
        Arc::new(Ticket { unacked: Arc::clone(self), number, session, token: token.to_compact() })
    }

    pub(crate) fn enter(&self, phase: Phase) {
        let mut table = self.lock();
        table.phase = table.phase.max(phase);
    }

    /// Returns whether UNSUBSCRIBE would invalidate an acknowledgement that it has to wait for.
    pub(crate) fn delays_unsubscribe(&self) -> bool {
        let table = self.lock();
        !table.enlisted.is_empty() || (table.phase == Phase::Draining && !table.rows.is_empty())
    }

    /// Returns whether there is a prefetch and the broker keeps to it.
    pub(crate) fn is_within_prefetch(&self) -> bool {
        self.prefetch.is_some_and(|count| self.lock().outstanding <= count.into())
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    fn is_cumulative(&self, verdict: Verdict) -> bool {
        match verdict {
            Verdict::Ack => self.scope.ack_is_cumulative,
            Verdict::Nack => self.scope.nack_is_cumulative,
        }
    }
}

impl Ticket {
    pub(crate) fn belongs_to(&self, unacked: &Arc<Unacked>) -> bool {
        Arc::ptr_eq(&self.unacked, unacked)
    }

    pub(crate) fn status(&self) -> Status {
        let table = self.unacked.lock();
        if !table.rows.contains(&self.number) {
            let is_nacked = table.nacked.contains(&self.number);
            return Status::Settled(if is_nacked { Verdict::Nack } else { Verdict::Ack });
        }
        if table.phase == Phase::Unsubscribed {
            return Status::Unsubscribed;
        }
        let last = if table.scope.ack_is_cumulative { u64::MAX } else { self.number };
        table
            .enlisted
            .range(self.number..=last)
            .find(|(number, it)| **number == self.number || table.is_cumulative(it.verdict))
            .map_or(Status::Unsettled, |(_, it)| Status::InTransaction(it.transaction, it.verdict))
    }

    /// Returns whether acknowledging this message would cover one whose own frame is still held back.
    pub(crate) fn covers_held(&self, verdict: Verdict) -> bool {
        let table = self.unacked.lock();
        let previous = table.enlisted.range(..self.number).next_back();
        table.is_cumulative(verdict) && previous.is_some_and(|(_, it)| it.is_held)
    }

    /// Returns whether an ACK would fail even in the session of the message.
    pub(crate) fn is_stale(&self) -> bool {
        let table = self.unacked.lock();
        let has_ended = match table.phase {
            Phase::Active | Phase::Draining => false,
            Phase::Abandoned => table.enlisted.is_empty(),
            Phase::Unsubscribed => true,
        };
        (has_ended && table.rows.contains(&self.number)) || table.nacked.contains(&self.number)
    }

    /// Records that an ACK or NACK is queued, or the COMMIT that applies it.
    pub(crate) fn settle(&self, verdict: Verdict) {
        let mut table = self.unacked.lock();
        if !table.rows.remove(&self.number) {
            return;
        }
        table.outstanding = table.outstanding.saturating_sub(1);
        if verdict == Verdict::Nack {
            table.nacked.insert(self.number);
        }
        if !table.is_cumulative(verdict) {
            return;
        }
        table.outstanding = table.outstanding.min(table.last_number - self.number);
        while let Some(&number) = table.rows.first().filter(|it| **it < self.number) {
            table.rows.pop_first();
            if verdict == Verdict::Nack {
                table.nacked.insert(number);
            }
        }
    }

    pub(crate) fn enlist(&self, enlisted: Enlisted) {
        self.unacked.lock().enlisted.insert(self.number, enlisted);
    }

    /// Undoes [`Ticket::enlist`] when the transaction ends.
    pub(crate) fn delist(&self) {
        self.unacked.lock().enlisted.remove(&self.number);
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let Unacked { destination, prefetch, signals, .. } = &*self.unacked;
        let mut table = self.unacked.lock();
        table.nacked.remove(&self.number);
        if !table.rows.remove(&self.number) || !table.rows.is_empty() {
            return;
        }
        let is_stalled = prefetch.is_some_and(|count| table.outstanding >= count.into());
        match table.phase {
            Phase::Draining => signals.work.notify_one(),
            Phase::Active if is_stalled && !table.has_warned => {
                table.has_warned = true;
                drop(table);
                warn!(
                    destination,
                    prefetch,
                    "messages that were dropped without `ack` or `nack` have used up the prefetch; \
                     the broker delivers no more until the client reconnects"
                );
            }
            _ => {}
        }
    }
}
