//! Executes the application's instructions, and gives each call its result.

use core::sync::atomic::Ordering::Relaxed;
use std::sync::Arc;

use stomp_proto::AckMode;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::warn;

use super::call::{Call, Instruction, Key, Operation};
use super::ledger::Ledger;
use super::replies::REPLY_QUEUE;
use super::session::{Attempt, Queued, Session};
use super::subscription::Life;
use super::{FirstReceipt, Machine, SHRINK_DELAY};
use crate::error::{CallError, EndReason, Error};
use crate::handoff::message_queue::{Bounds, MessageQueue};
use crate::handoff::signals::Notice;
use crate::handoff::ticket::{Coverage, Custody};
use crate::profile::{Acking, KEPT_MESSAGES_WARNING, SubscribeOptions};
use crate::status::SubscriptionStatus;

/// The result of a call. The caller gets it when this is dropped.
pub(crate) struct CallAnswer {
    reply: Option<oneshot::Sender<Result<(), CallError>>>,
    error: Option<CallError>,
    _queued: Option<oneshot::Sender<()>>,
}

// Methods that take instructions.
impl Machine {
    /// Takes an instruction, in any state.
    pub(crate) fn execute(&mut self, instruction: Instruction, now: Instant) {
        self.take_notices();
        match instruction {
            Instruction::Stats(reply) => {
                let _: Result<(), _> = reply.send(self.connection.stats());
            }
            Instruction::Release(key) => self.release(key, now),
            // Dropping a call answers it with `Closed`.
            _ if self.is_leaving() => {}
            Instruction::Disconnect => self.leaving = Some(now),
            Instruction::Call(call) => self.accept(call, now),
            Instruction::Subscribe(call, messages) => {
                let Operation::Subscribe(options) = &call.operation else { return };
                // If the caller has already cancelled the call, subscribing would only consume
                // messages that nobody reads.
                if call.is_awaited() {
                    self.subscriptions.add(call.key, Arc::clone(options), messages);
                    self.ledger.add(call, None);
                }
            }
            Instruction::Request(mut call, reply) => {
                let Operation::Send { message, .. } = &mut call.operation else { return };
                if let Err(error) = self.replies.add_headers(call.key, message) {
                    let _ = reply.send(Err(Error::Refused(error.into())));
                    return;
                }
                if self.subscriptions.get(REPLY_QUEUE).is_none() {
                    self.subscribe_to_replies();
                }
                self.replies.add(call.key, reply);
                self.accept(call, now);
            }
            Instruction::Drain(key, unsubscribe) => self.drain(key, unsubscribe, now),
        }
    }

    /// Takes what the application's messages have reported when they were dropped.
    fn take_notices(&mut self) {
        for notice in self.signals.take_notices() {
            match notice {
                Notice::Neglected { subscription } => {
                    self.drop_subscription(subscription, EndReason::Unacknowledged);
                }
                Notice::Dropped {
                    subscription,
                    session: number,
                    number: message,
                    is_required,
                    nack,
                } => match self.connection.session_mut() {
                    Some(session) if session.number != number => {}
                    Some(session) if is_required => {
                        session.return_message(subscription, message, nack);
                    }
                    Some(session) => session.forget_message(subscription, message),
                    None => {}
                },
            }
        }
    }

    fn subscribe_to_replies(&mut self) {
        let destination = self.replies.queue.clone();
        let has_receipt = self.settings.uses_receipts;
        let custody = Custody::new(REPLY_QUEUE, destination.clone(), Arc::clone(&self.signals));
        let acking = Acking::Chosen(AckMode::Auto);
        let options =
            SubscribeOptions { destination, acking, has_receipt, ..SubscribeOptions::default() };
        // The message queue stays empty, because each reply goes to its request.
        let messages = MessageQueue::new(Bounds::default(), acking, None, custody);
        self.subscriptions.add(REPLY_QUEUE, Arc::new(options), Arc::new(messages));
        if self.connection.session().is_some() {
            self.resubscribe(REPLY_QUEUE);
        }
    }

    /// Stops accepting messages. `unsubscribe` is made at once, unless the broker expects ACKs.
    fn drain(&mut self, key: Key, unsubscribe: Call, now: Instant) {
        if self.subscriptions.get(key).is_none() {
            return;
        }
        if !self.connection.session().is_some_and(|session| session.expects_acks(key)) {
            self.accept(unsubscribe, now);
            return;
        }
        self.subscriptions.clear(key);
        if let Some(subscription) = self.subscriptions.get_mut(key) {
            subscription.life = Life::Draining;
            subscription.messages.end(EndReason::Drained);
        }
    }

    fn accept(&mut self, call: Call, now: Instant) {
        if self.connection.session().is_none() && call.operation.ends_with_session() {
            self.finish(call, Err(CallError::LOST));
        } else if let Some(call) = self.try_start(call, now) {
            self.ledger.add(call, None);
        }
    }

    /// Cancels the call, subscription or transaction that has this key.
    fn release(&mut self, key: Key, now: Instant) {
        self.queue_ready(now);
        if self.ledger.can_cancel(key) {
            self.remove_call(key);
        }
        self.drop_subscription(key, EndReason::Closed);
        self.replies.remove(key);
        if let Some(session) = self.connection.session_mut() {
            session.release_transaction(key);
        }
        self.unsubscribe_ended();
    }
}

// Methods that queue frames.
impl Machine {
    /// Queues the frame of a new call. Returns the call if its frame cannot be queued yet.
    pub(crate) fn try_start(&mut self, call: Call, now: Instant) -> Option<Call> {
        match self.try_queue(Some(&call), now) {
            Attempt::Blocked => return Some(call),
            Attempt::Queued(Queued::Pending(receipt) | Queued::Unproven(receipt)) => {
                self.ledger.add(call, Some(receipt));
            }
            Attempt::Queued(Queued::Nothing | Queued::Frame) => self.finish(call, Ok(())),
            Attempt::Failed(error) => self.finish(call, Err(error)),
        }
        None
    }

    /// Executes a new call that [needs no receipt](Operation::returns_when_queued), unless it has
    /// to wait.
    pub(crate) fn try_execute(
        &mut self,
        call: &Call,
        now: Instant,
    ) -> Option<Result<(), CallError>> {
        if call.operation.has_relay_receipt(&self.connection.session()?.peer) {
            return None;
        }
        match self.try_queue(Some(call), now) {
            Attempt::Blocked => None,
            Attempt::Queued(_) => Some(Ok(())),
            Attempt::Failed(error) => Some(Err(error)),
        }
    }

    /// Queues the frames of the ready calls in order, while the session has capacity.
    pub(super) fn queue_ready(&mut self, now: Instant) {
        self.take_notices();
        // An ended subscription may be needed to stay within `max_subscriptions`.
        self.unsubscribe_ended();
        loop {
            if self.ledger.awaits_slot() && !self.lacks_transaction_slot() {
                self.ledger.offer_slot();
            }
            let Some(call) = self.ledger.ready().next() else { break };
            let key = call.key;
            // It must not hold back the later calls, because one of them frees its slot.
            if matches!(call.operation, Operation::Begin { .. }) && self.lacks_transaction_slot() {
                self.ledger.await_slot(key);
                continue;
            }
            let is_resubscribe = call.is_resubscribe();
            match self.try_queue(None, now) {
                Attempt::Blocked => break,
                Attempt::Queued(
                    queued @ (Queued::Pending(receipt) | Queued::Unproven(receipt)),
                ) => {
                    self.ledger.set_pending(key, receipt);
                    if is_resubscribe {
                        self.restart_answer_timeout(now);
                    }
                    if matches!(queued, Queued::Unproven(_)) {
                        self.activate(key);
                    }
                }
                Attempt::Queued(Queued::Nothing | Queued::Frame) => self.finish_key(key, Ok(())),
                Attempt::Failed(error) => self.finish_key(key, Err(error)),
            }
        }
        self.unsubscribe_ended();
    }

    fn lacks_transaction_slot(&self) -> bool {
        self.connection.session().is_some_and(|session| session.free_transaction_slots() == 0)
    }

    /// Tries to queue the frame of a `new` call, or else of the first ready one.
    fn try_queue(&mut self, new: Option<&Call>, now: Instant) -> Attempt {
        let call = match new {
            Some(call) => self.ledger.is_next(&call.operation).then_some(call),
            None => self.ledger.ready().next(),
        };
        let (Some(session), Some(call)) = (self.connection.session_mut(), call) else {
            return Attempt::Blocked;
        };
        // A call that has timed out or expired must not be sent. `advance` removes it.
        let is_overdue = call.deadline.into_iter().chain(call.expires()).any(|time| time <= now);
        if is_overdue || self.ledger.must_wait(call, &session.pending) {
            return Attempt::Blocked;
        }
        match &call.operation {
            Operation::Subscribe(options) => {
                unsubscribe_ended(session, &self.ledger);
                let expects_receipts = self.first_receipt != FirstReceipt::Missing;
                if options.id.as_ref().is_some_and(|id| !session.free_id(id, expects_receipts)) {
                    if session.awaits_receipt() {
                        self.first_receipt.expect(now);
                    }
                    return Attempt::Blocked;
                }
            }
            Operation::Unsubscribe { subscription, .. }
                if could_overtake_ack(session, &self.ledger, *subscription) =>
            {
                return Attempt::Blocked;
            }
            Operation::Begin { .. } if session.free_transaction_slots() == 0 => {
                return Attempt::Blocked;
            }
            Operation::SettleInTransaction { settlement, .. } => {
                let is_kept = session.peer.broker().keeps_transacted_messages
                    && settlement.ticket.scope.coverage == Coverage::Individual
                    && !settlement.ticket.is_required();
                if is_kept && !self.has_warned_of_kept_messages {
                    self.has_warned_of_kept_messages = true;
                    warn!("{KEPT_MESSAGES_WARNING}");
                }
            }
            _ => {}
        }
        self.shrink_at.get_or_insert_with(|| now + SHRINK_DELAY);
        let attempt = session.try_queue(call, &mut self.subscriptions, now);
        if matches!(attempt, Attempt::Queued(Queued::Pending(_))) {
            self.first_receipt.expect(now);
        }
        attempt
    }

    fn unsubscribe_ended(&mut self) {
        if let Some(session) = self.connection.session_mut() {
            unsubscribe_ended(session, &self.ledger);
        }
    }
}

/// Queues UNSUBSCRIBE for the subscriptions that have ended, each after its acknowledgements.
fn unsubscribe_ended(session: &mut Session, ledger: &Ledger) {
    while let Some(key) = session.next_ending() {
        let has_unqueued_ack = ledger.ready().any(|call| call.settles_for(key));
        if has_unqueued_ack || could_overtake_ack(session, ledger, key) {
            return;
        }
        let has_queued = session.queue_unsubscribe(key);
        if !has_queued {
            return;
        }
    }
}

/// Returns whether a relay could let the UNSUBSCRIBE of a subscription overtake an unconfirmed ACK.
fn could_overtake_ack(session: &Session, ledger: &Ledger, subscription: Key) -> bool {
    session.peer.has_relay()
        && ledger.pending(&session.pending).any(|call| call.settles_for(subscription))
}

// Methods that end calls and subscriptions.
impl Machine {
    /// Removes an unfinished call from the ledger, and its frame from the session.
    pub(super) fn remove_call(&mut self, key: Key) -> Option<Call> {
        let entry = self.ledger.remove(key)?;
        if let (Some(session), Some(receipt)) = (self.connection.session_mut(), entry.receipt) {
            session.pending.abandon(receipt);
            session.unanswered.remove(&key);
        }
        Some(entry.call)
    }

    /// Removes an unfinished call, and gives it its result after the next write.
    pub(super) fn finish_key(&mut self, key: Key, result: Result<(), CallError>) {
        if let Some(call) = self.remove_call(key) {
            self.finish(call, result);
        }
    }

    fn finish(&mut self, call: Call, result: Result<(), CallError>) {
        let answer = self.conclude(call, result);
        if answer.reply.is_some() {
            self.answers.push(answer);
        }
    }

    /// Applies the result of a call to its subscription, transaction or request.
    pub(super) fn conclude(&mut self, call: Call, result: Result<(), CallError>) -> CallAnswer {
        let is_awaited = call.is_awaited();
        let Call { key, operation, reply, .. } = call;
        let is_lost = matches!(result, Err(CallError::Lost { .. }));
        let mut started = None;
        match operation {
            Operation::Send { extras, .. } => {
                started = extras.and_then(|extras| extras.queued);
                if let Err(error) = &result {
                    self.replies.answer(key, Err(error.clone().into()));
                }
                if is_lost {
                    self.ledger.suspicious_losses = 0;
                }
            }
            Operation::Subscribe(_) => match &result {
                Ok(()) => {
                    self.subscriptions.clear(key);
                    self.activate(key);
                }
                // The caller gets the error instead of a subscription.
                Err(_) if reply.is_some() => self.end_subscription(key, EndReason::Closed),
                Err(error) => self.fail_subscription(key, error.clone()),
            },
            Operation::Unsubscribe { subscription, .. } => {
                let session = self.connection.session();
                if result.is_ok()
                    && session.is_some_and(|session| session.is_subscribed(subscription))
                {
                    // Its UNSUBSCRIBE has to wait for a transaction's acknowledgements.
                    self.drop_subscription(subscription, EndReason::Drained);
                } else {
                    self.end_subscription(subscription, EndReason::Drained);
                }
            }
            Operation::Commit { transaction } => {
                if let Some(session) = self.connection.session_mut() {
                    session.release_transaction(transaction);
                }
            }
            // Nobody gets the result of this call, so `flush` has to report that it was discarded.
            Operation::Settle(settlement) if !is_awaited && !settlement.has_receipt => {
                self.signals.losses.fetch_add(is_lost.into(), Relaxed);
            }
            _ => {}
        }
        CallAnswer { reply, error: result.err(), _queued: started }
    }

    /// Reports a subscription as active, and delivers the replies that have waited for it.
    fn activate(&mut self, key: Key) {
        let (Some(subscription), Some(session)) =
            (self.subscriptions.get(key), self.connection.session())
        else {
            return;
        };
        subscription.messages.set_status(SubscriptionStatus::Active);
        if session.is_temp_queue(key) {
            for reply in self.early_replies.take(|reply| session.is_reply_for(key, reply)) {
                self.store(key, reply, true, 0);
            }
        }
    }

    fn fail_subscription(&mut self, key: Key, error: CallError) {
        if key == REPLY_QUEUE {
            self.replies.fail(&error.clone().into(), |_| true);
        }
        let reason = match error {
            CallError::Rejected { message, explanation } => {
                EndReason::Rejected { message, explanation }
            }
            _ => EndReason::NotRenewed,
        };
        self.end_subscription(key, reason);
    }

    /// Ends a subscription, whose reader still gets the buffered messages. UNSUBSCRIBE does not wait
    /// for their acknowledgements.
    pub(super) fn end_subscription(&mut self, key: Key, reason: EndReason) {
        let Some(messages) = self.remove_subscription(key) else { return };
        if !matches!(reason, EndReason::Closed | EndReason::Drained) {
            warn!(destination = messages.custody.destination, %reason, "subscription ended");
        }
        messages.custody.abandon();
        messages.end(reason);
        if let Some(session) = self.connection.session_mut() {
            session.end_route(key, false);
        }
    }

    /// Ends a subscription, whose buffered messages go back to the broker. UNSUBSCRIBE waits for the
    /// acknowledgements that can still come.
    pub(super) fn drop_subscription(&mut self, key: Key, reason: EndReason) {
        let mut untaken = Vec::new();
        if let Some(messages) = self.remove_subscription(key) {
            messages.custody.drain();
            messages.end(reason);
            untaken.extend(messages.remove(|_| true));
        }
        if let Some(session) = self.connection.session_mut() {
            session.return_untaken(key, untaken);
            session.end_route(key, true);
        }
    }

    fn remove_subscription(&mut self, key: Key) -> Option<Arc<MessageQueue>> {
        let subscription = self.subscriptions.remove(key)?;
        // This cancels its resubscribe, if one is unfinished.
        self.remove_call(key);
        self.full_queues.remove(key);
        Some(subscription.messages)
    }
}

impl Drop for CallAnswer {
    fn drop(&mut self) {
        if let Some(reply) = self.reply.take() {
            // The caller may have stopped waiting.
            let _ = reply.send(self.error.take().map_or(Ok(()), Err));
        }
    }
}
