//! Ends a connection: gathers the evidence for [`blame`], drops the session, and applies the outcomes.

use core::mem;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;
use std::collections::BTreeMap;
use std::io;

use stomp_proto::client::Sent;
use stomp_proto::{CloseReason, Frame};
use tokio::time::Instant;
use tracing::warn;

use super::call::{Key, Operation};
use super::session::Session;
use super::session::blame::{self, Evidence, Kind, Outcome, Request, Restoring, TurnsTaken};
use super::session::events::names_transaction;
use super::session::pending::FrameKind;
use super::subscription::Life;
use super::{Connection, FirstReceipt, Machine, Progress};
use crate::error::{CallError, EndReason, Error};
use crate::profile::is_never_denied;
use crate::status::SubscriptionStatus;

/// RabbitMQ denies a SUBSCRIBE at once. A cluster without a majority ends the session in the same way,
/// but only after 30 s, and accepts the subscription once it has recovered.
const MAX_DENIAL_DELAY: Duration = Duration::from_secs(10);

struct Decided {
    key: Key,
    sent: Sent,
    is_overdue: bool,
    outcome: Outcome,
}

impl Machine {
    /// Ends the current connection. If it had a session, returns what that has achieved, and takes `io`
    /// for the report. `close_text` is the reason in a WebSocket's normal Close message.
    pub(crate) fn end(
        &mut self,
        reason: &CloseReason,
        io: &mut Option<io::Error>,
        close_text: Option<&str>,
        now: Instant,
    ) -> Option<Progress> {
        self.close_reason = None;
        let ended = Connection::None(self.connection.stats());
        let Connection::Session(session) = mem::replace(&mut self.connection, ended) else {
            return None;
        };
        let error =
            if let CloseReason::Error { frame, .. } = reason { Some(&**frame) } else { None };
        let (decided, is_progress) = self.decide(&session, error, close_text, now);
        let progress = if is_progress { Progress::Healthy } else { session.progress };
        let marks = session.pending.marks;
        self.signals.losses.fetch_add((marks.unreceipted > marks.flushed).into(), Relaxed);
        self.reporter.is_disconnect_confirmed = session.protocol.is_disconnect_confirmed();
        let large_send_len = session.largest_unconfirmed_len();

        // The messages are stale first, so that one may be dropped as soon as it says so.
        drop(session);
        self.signals.set_session(None);
        for (_, subscription) in self.subscriptions.iter() {
            subscription.messages.end_session();
        }
        for key in self.subscriptions.keys(Life::Draining) {
            self.end_subscription(key, EndReason::Drained);
        }
        // This precedes the results, so that a caller who gets an error finds its cause in the state.
        if !matches!(reason, CloseReason::Disconnected | CloseReason::Unconfirmed) {
            self.reporter.session_failed(reason, io.take(), large_send_len);
        }
        self.apply(decided, reason, error, now);
        self.cancel_receipt_warning();
        self.replies.fail(&Error::ConnectionLost, |key| !self.ledger.contains(key));
        self.answers.clear();
        Some(progress)
    }

    /// Returns the outcome of each pending call, and whether the next session will differ because of that.
    fn decide(
        &mut self,
        session: &Session,
        error: Option<&Frame>,
        close_text: Option<&str>,
        now: Instant,
    ) -> (Vec<Decided>, bool) {
        let Session { peer, pending, .. } = session;
        let is_prompt = pending.oldest_since.is_some_and(|since| now - since <= MAX_DENIAL_DELAY);
        let evidence = Evidence {
            error,
            peer,
            has_crashed: error.is_none()
                && is_prompt
                && close_text.is_some_and(|text| peer.is_crash(text)),
            can_overtake: self.first_receipt == FirstReceipt::Arrived
                && error.is_some_and(|error| peer.can_overtake_receipts(error)),
            has_rival: pending.marks.untracked > pending.marks.confirmed,
            confirms_subscribe: self.confirms_subscribe,
            has_subscriptions: self.subscriptions.iter().next().is_some(),
            resend: self.settings.resend,
        };
        let (keys, requests): (Vec<_>, Vec<_>) =
            self.requests(session, error, now).into_iter().unzip();
        let decision = blame::decide(&requests, evidence);
        let decided = keys.into_iter().zip(&requests).zip(decision.outcomes).map(
            |((key, request), outcome)| Decided {
                key,
                sent: request.sent,
                is_overdue: request.is_overdue(),
                outcome,
            },
        );
        let decided = decided.collect();
        self.subscriptions.turns.are_alone |= evidence.can_overtake;
        (decided, decision.is_progress)
    }

    /// Describes the pending calls, in the order of their frames.
    fn requests<'a>(
        &'a self,
        session: &'a Session,
        error: Option<&Frame>,
        now: Instant,
    ) -> Vec<(Key, Request<'a>)> {
        let named = error.and_then(|error| error.header("receipt-id")).unwrap_or_default();
        let unconfirmed: BTreeMap<_, _> =
            session.protocol.unconfirmed().map(|request| (request.receipt, request.sent)).collect();
        let written = session.protocol.stats().bytes_written;
        let confirmed = session.pending.marks.confirmed;
        let mut requests = Vec::new();
        for (receipt, frame) in session.pending.iter() {
            let Some(entry) = self.ledger.get(frame.key) else { continue };
            let mut request = Request {
                kind: Kind::SessionBound,
                destinations: Vec::new(),
                is_named: receipt.to_string() == named,
                // The sans-IO client does not list a request that an ERROR or a RECEIPT has named. Such a
                // request was written.
                sent: unconfirmed.get(&receipt).copied().unwrap_or(Sent::Written),
                has_earlier_rival: frame.untracked > confirmed,
                has_later_answer: frame.end <= confirmed,
                suspicions: entry.suspicions,
            };
            match (&entry.call.operation, frame.kind) {
                (Operation::Send { message, .. }, _) => {
                    request.kind = Kind::Send;
                    request.destinations.push(&message.destination);
                }
                (Operation::Subscribe(options), FrameKind::Resubscribe { has_receipt }) => {
                    let is_overdue = session.unanswered.contains(&frame.key);
                    let turns = self.subscriptions.turns_taken(frame.key, now);
                    request.kind = Kind::Resubscribe(Restoring { has_receipt, is_overdue, turns });
                    request.destinations.push(&options.destination);
                    request.suspicions =
                        self.subscriptions.get(frame.key).map_or(0, |own| own.suspicions);
                    if !has_receipt && frame.end > written {
                        request.sent = Sent::NotWritten;
                    }
                }
                (Operation::Subscribe(options), _) => {
                    let can_be_denied = !is_never_denied(&options.destination, &options.headers);
                    request.kind = Kind::Subscribe { can_be_denied };
                    request.destinations.push(&options.destination);
                }
                // An ERROR about one of the transaction's messages rejects the commit.
                (_, FrameKind::Commit(transaction)) => {
                    request.is_named |= names_transaction(&named, transaction);
                    request.destinations.extend(session.destinations(transaction));
                }
                _ => {}
            }
            requests.push((frame.key, request));
        }
        requests
    }

    /// Gives the failed calls their errors, and leaves the others ready for the next session.
    fn apply(
        &mut self,
        mut decided: Vec<Decided>,
        reason: &CloseReason,
        error: Option<&Frame>,
        now: Instant,
    ) {
        let is_message = |key| self.ledger.get(key).is_some_and(|entry| entry.call.is_message());
        let has_suspect =
            decided.iter().any(|call| call.outcome == Outcome::Suspect && is_message(call.key));
        let losses = &mut self.ledger.suspicious_losses;
        *losses = if has_suspect && error.is_none() { losses.saturating_add(1) } else { 0 };

        // Overdue subscriptions get the last turns, or the next refusal would be as ambiguous as this one.
        decided.sort_by_key(|call| call.is_overdue);
        for Decided { key, sent, is_overdue, outcome } in decided {
            // A subscription that has ended with the session has cancelled its resubscribe.
            if !self.ledger.contains(key) {
                continue;
            }
            let is_suspect = matches!(outcome, Outcome::Suspect | Outcome::Turn);
            self.ledger.lose(key, sent, is_suspect);
            if let (Some(subscription), true) = (self.subscriptions.get_mut(key), is_suspect) {
                subscription.suspicions = subscription.suspicions.saturating_add(1);
            }
            // The other suspects have their own timeouts, and an immediate turn would add a session.
            if self.subscriptions.turns_taken(key, now) == (TurnsTaken::Some { has_time: false }) {
                self.subscriptions.turns.next_at = None;
            }
            match outcome {
                Outcome::Retry if is_overdue => self.subscriptions.clear(key),
                Outcome::Retry | Outcome::Suspect => {}
                Outcome::Turn => self.give_turn(key, reason, now),
                Outcome::Rejected => {
                    self.finish_key(key, Err(error.map_or(CallError::LOST, CallError::rejected)));
                }
                Outcome::Unknown => {
                    let lost =
                        self.ledger.get(key).map(|entry| entry.unless_written(CallError::LOST));
                    self.finish_key(key, Err(lost.unwrap_or(CallError::LOST)));
                }
            }
        }

        let ready = self
            .ledger
            .ready()
            .filter(|call| call.is_resubscribe() || call.operation.ends_with_session());
        for (key, is_resubscribe) in
            ready.map(|call| (call.key, call.is_resubscribe())).collect::<Vec<_>>()
        {
            if is_resubscribe {
                // The next session makes its own.
                self.remove_call(key);
            } else {
                self.finish_key(key, Err(CallError::LOST));
            }
        }
    }

    /// Schedules a retry. It logs the ERROR, if there was one, and shows it in the subscription's status.
    fn give_turn(&mut self, key: Key, reason: &CloseReason, now: Instant) {
        self.subscriptions.give_turn(key, now);
        let Some(subscription) = self.subscriptions.get(key) else { return };
        if let CloseReason::Error { frame, .. } = reason {
            let destination = &subscription.options.destination;
            warn!(destination, %reason, "cannot resubscribe; trying again later");
            subscription.messages.set_status(SubscriptionStatus::retrying(frame));
        }
        self.subscriptions.turns.are_alone |= !subscription.options.has_receipt;
    }
}
