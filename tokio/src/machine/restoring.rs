//! Restores the subscriptions in a new session: the wanted ones at once, and the suspects in turns.
//!
//! The docs of [`Config::resubscribe_timeout`](crate::Config::resubscribe_timeout) and
//! [`Subscribe::receipt`](crate::Subscribe::receipt) have the rules of the turns, and their limits.

use core::time::Duration;
use std::sync::Arc;

use tokio::time::Instant;

use super::Machine;
use super::call::{Call, Key, Operation};
use super::session::pending::FrameKind;
use super::subscription::Life;
use crate::status::SubscriptionStatus;

/// How long an unanswered SUBSCRIBE delays the turns. Spring refuses a frame at once, but a
/// controller that returns nothing never answers, and neither does a quiet topic without receipts.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

impl Machine {
    pub(super) fn restore_subscriptions(&mut self, has_low_delivery_limit: bool, now: Instant) {
        self.subscriptions.start_delay(has_low_delivery_limit, now);
        for key in self.subscriptions.keys(Life::Wanted) {
            // A subscription that was never confirmed needs no resubscribe, because its original
            // call is sent again.
            if !self.ledger.contains(key) {
                self.resubscribe(key);
            }
        }
    }

    /// Calls are ordered by key, so a resubscribe precedes the application's later calls.
    pub(super) fn resubscribe(&mut self, key: Key) {
        let Some(subscription) = self.subscriptions.get(key) else { return };
        if !self.is_leaving() {
            let subscribe = Operation::Subscribe(Arc::clone(&subscription.options));
            self.ledger.add(Call::internal(key, subscribe), None);
        }
    }

    /// Returns when the next turn begins and whose it is, unless it waits for an answer.
    pub(super) fn next_turn(&self) -> Option<(Instant, Key)> {
        let turns = &self.subscriptions.turns;
        let time = turns.next_at?;
        let unanswered = &self.connection.session()?.unanswered;
        let next = *turns.order.iter().find(|key| !unanswered.contains(key))?;
        let is_restoring = self.ledger.resubscribes() > unanswered.len();
        if self.is_leaving() || self.ledger.contains(next) || (turns.are_alone && is_restoring) {
            return None;
        }
        Some((time, next))
    }

    pub(super) fn take_turn(&mut self, now: Instant) {
        let deadline = self.connection.session().and_then(|session| session.answer_deadline);
        if deadline.is_some_and(|time| time <= now) {
            self.stop_waiting_for_answers();
        }
        if let Some((_, key)) = self.next_turn().filter(|(time, _)| *time <= now) {
            self.resubscribe(key);
        }
    }

    /// Records that a resubscribe was queued or confirmed. A confirmation restarts the timeout too,
    /// because Spring can need longer than that to work through many frames.
    pub(super) fn restart_answer_timeout(&mut self, now: Instant) {
        let Some(session) = self.connection.session_mut() else { return };
        session.answer_deadline = (self.ledger.resubscribes() > 0).then(|| now + ANSWER_TIMEOUT);
    }

    fn stop_waiting_for_answers(&mut self) {
        let Some(session) = self.connection.session_mut() else { return };
        session.answer_deadline = None;
        let turns = &self.subscriptions.turns;
        let delays_turns = turns.are_alone && !turns.order.is_empty();
        let mut accepted = Vec::new();
        for (receipt, frame) in session.pending.iter() {
            match frame.kind {
                // It has not ended the session, and nothing else can show that it was accepted.
                FrameKind::Resubscribe { has_receipt: false } => {
                    accepted.push((receipt, frame.key));
                }
                // It stays pending, because its ERROR may only be late, as after a backlog on a slow link.
                FrameKind::Resubscribe { has_receipt: true } if delays_turns => {
                    session.unanswered.insert(frame.key);
                    if let Some(subscription) = self.subscriptions.get(frame.key) {
                        subscription.messages.set_status(SubscriptionStatus::Active);
                    }
                }
                _ => {}
            }
        }
        for (receipt, _) in &accepted {
            session.pending.confirm(*receipt);
        }
        for (_, key) in accepted {
            self.finish_key(key, Ok(()));
        }
    }
}
