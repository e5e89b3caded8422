//! Decides the outcome of the calls and subscriptions of a session that has ended.

use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;
use std::io;

use stomp_proto::{CloseReason, Frame};
use tokio::time::Instant;
use tracing::warn;

use super::{ClientState, Live};
use crate::error::{CallError, Error};
use crate::profile::ErrorClass;
use crate::status::SubscriptionStatus;
use crate::task::call::{Call, Key};
use crate::task::frames::ProtoClient;
use crate::task::replies::REPLY_QUEUE;

/// RabbitMQ denies a SUBSCRIBE at once. A cluster without a majority ends the session in the same way,
/// but only after 30 s, and accepts the subscription once it has recovered.
const MAX_DENIAL_DELAY: Duration = Duration::from_secs(10);

impl ClientState {
    /// Ends the established session. Returns whether the broker rejected one of its calls or
    /// subscriptions, or Spring's refusal made one a new suspect. `close_text` is the reason in a
    /// WebSocket's normal Close message.
    pub(in crate::task) fn end(
        &mut self,
        reason: &CloseReason,
        io: Option<io::Error>,
        close_text: Option<&str>,
        now: Instant,
    ) -> bool {
        let (Some(protocol), Some(live)) = (&self.protocol, self.live.take()) else { return false };
        let frame = error_frame(reason);
        self.reporter.is_disconnect_confirmed = protocol.is_disconnect_confirmed();
        self.signals.losses.fetch_add(self.ledger.has_unflushed().into(), Relaxed);
        self.old_handles = self.subscriptions.end_session();
        // This follows the end of the messages, so that one may be dropped as soon as it is stale. It
        // precedes the results, so that a caller who gets an error finds its cause in the state.
        if !matches!(reason, CloseReason::Disconnected | CloseReason::Unconfirmed) {
            self.reporter.session_failed(reason, io);
        }
        let can_overtake = frame.is_some_and(|error| self.peer.can_overtake_receipts(error));

        // The order matters. The ledger decides the outcome of every request that it still has, so the
        // skipped resubscribes leave it first. Turns are taken in the order in which they are given, so
        // the possible causes get theirs after the failed calls. Otherwise the next refusal would be
        // ambiguous in the same way.
        let possible_causes = self.remove_skipped_resubscribes(can_overtake);
        let failed = self.take_failed_calls(&live, frame, close_text, now);
        self.cancel_receipt_warning();
        let has_rejection = self.retry_or_fail(failed, reason, can_overtake, now);
        self.give_last_turns(possible_causes, now);

        self.replies.fail(&Error::ConnectionLost, |key| !self.ledger.contains(key));
        self.answers.clear();
        has_rejection
    }

    /// Removes the skipped resubscribes from the ledger, so that they count as frames without a receipt.
    /// Returns the removed ones that may have caused the ERROR.
    fn remove_skipped_resubscribes(&mut self, can_overtake: bool) -> Vec<Key> {
        // Spring's refusal counts against the newest resubscribe in any case, or a late ERROR could end
        // the sessions forever.
        let resubscribes = self.ledger.pending().filter(|call| call.is_resubscribe());
        let newest = resubscribes.last().map(|call| call.key);
        let mut possible_causes = Vec::new();
        for key in self.resubscribes.end_session(can_overtake) {
            if !can_overtake || !self.ledger.can_cause_error(key) {
                self.ledger.remove(key);
                self.resubscribes.forget(key);
            } else if Some(key) != newest {
                self.ledger.remove(key);
                possible_causes.push(key);
            }
        }
        possible_causes
    }

    /// Lets the ledger decide which calls fail with the session, and returns them.
    fn take_failed_calls(
        &mut self,
        live: &Live,
        frame: Option<&Frame>,
        close_text: Option<&str>,
        now: Instant,
    ) -> Vec<(Call, CallError)> {
        let is_prompt = live.oldest_pending_since.is_some_and(|at| now - at <= MAX_DENIAL_DELAY);
        let has_crashed =
            frame.is_none() && is_prompt && close_text.is_some_and(|text| self.peer.is_crash(text));
        self.ledger.end_session(
            frame,
            has_crashed,
            self.subscriptions.keys().len(),
            self.protocol.iter().flat_map(ProtoClient::unconfirmed),
            &self.peer,
            &live.transactions,
        )
    }

    /// Schedules a retry of each failed resubscribe that may have one, and gives the other calls their
    /// errors. Returns whether a call was rejected, or is a new suspect.
    fn retry_or_fail(
        &mut self,
        failed: Vec<(Call, CallError)>,
        reason: &CloseReason,
        can_overtake: bool,
        now: Instant,
    ) -> bool {
        let frame = error_frame(reason);
        let is_permanent =
            frame.is_some_and(|error| self.peer.classify(error) == ErrorClass::Refusal);
        let mut has_rejection = false;
        for (call, error) in failed {
            let is_rejected = matches!(error, CallError::Rejected { .. });
            has_rejection |= is_rejected;
            let may_retry = call.is_resubscribe() && !(is_rejected && is_permanent);
            // A refused SUBSCRIBE of the reply queue is not scheduled for later, because a request
            // could overtake it. The next request retries it instead.
            if may_retry && call.key != REPLY_QUEUE {
                // It may be allowed, so it gets one turn even with a timeout of zero, and soon.
                let is_new_suspect =
                    can_overtake && !is_rejected && !self.resubscribes.takes_turns(call.key);
                has_rejection |= is_new_suspect;
                let tries_again = self.resubscribes.refused(call.key, now) || is_new_suspect;
                if tries_again {
                    self.report_retry(call.key, reason);
                    continue;
                }
            }
            self.finish(call, Err(error));
        }
        has_rejection
    }

    /// Logs the ERROR, if there was one, and shows it in the subscription's status.
    fn report_retry(&self, key: Key, reason: &CloseReason) {
        if let Some((entry, frame)) = self.subscriptions.get(key).zip(error_frame(reason)) {
            let destination = &entry.options.destination;
            warn!(destination, %reason, "cannot resubscribe; trying again later");
            entry.messages.set_status(SubscriptionStatus::retrying(frame));
        }
    }

    /// Moves those of `possible_causes` that take turns to the end of the turns.
    fn give_last_turns(&mut self, possible_causes: Vec<Key>, now: Instant) {
        for key in possible_causes {
            if self.resubscribes.takes_turns(key) {
                self.resubscribes.refused(key, now);
            }
        }
    }
}

fn error_frame(reason: &CloseReason) -> Option<&Frame> {
    if let CloseReason::Error { frame, .. } = reason { Some(frame) } else { None }
}
