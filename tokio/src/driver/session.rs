//! What the client does with each command and each event of the protocol. It never waits.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Buf;
use stomp_proto::client::{Connected, Event, Message, Notice, SubscriptionHandle, Transaction};
use stomp_proto::{AckMode, ClientConfig, CloseReason, LimitKind, RequestError, UsageError};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::fate::is_about_the_broker;
use super::inboxes::{Inboxes, Reading, Route};
use super::ledger::{LOST, Ledger, rejection};
use super::replies::{REPLY_QUEUE, Replies};
use super::reporter::Reporter;
use super::requests::{Protocol, Requests};
use crate::command::{Action, Call, Command, Interest, Key};
use crate::config::Config;
use crate::error::{EndReason, Error, SendError};
use crate::inbox::{Delivery, Inbox};

/// These brokers open a temporary queue when `reply-to` names it. Others, such as ActiveMQ, need a SUBSCRIBE.
const OPEN_TEMP_QUEUES: [&str; 2] = ["RabbitMQ", "stomp-broker"];

/// The sessions of a client, one after the other.
pub(super) struct Session {
    /// Dropped first, so that whoever gets `Closed` finds that in the state too.
    pub(super) reporter: Reporter,
    /// Set from the first connection on. It keeps its subscriptions from session to session.
    pub(super) protocol: Option<Protocol>,
    pub(super) ledger: Ledger,
    inboxes: Inboxes,
    replies: Replies,
    /// Set from CONNECTED until `end`.
    pub(super) live: Option<Live>,
    /// Set when the current connection is over.
    pub(super) close_reason: Option<CloseReason>,
    /// The connection is failing. The frames that have come are taken now, with or without room.
    pub(super) is_ending: bool,
    pub(super) reading: Reading,
    /// How many sessions have begun.
    count: u64,
    /// Since when the application wants to disconnect.
    leaving: Option<Instant>,
    disconnect_timeout: Duration,
}

/// What ends with a session.
pub(super) struct Live {
    transactions: BTreeMap<Key, Transaction>,
    opens_temp_queues: bool,
    refused_renewal: Option<SubscriptionHandle>,
    /// Whether a receipt or a message has come.
    pub(super) was_useful: bool,
}

impl Session {
    pub(super) fn new(config: &Config, reporter: Reporter) -> Self {
        Self {
            reporter,
            protocol: None,
            ledger: Ledger::new(config.max_pending, config.resend),
            inboxes: Inboxes::default(),
            replies: Replies::new(config.reply_queue.clone()),
            live: None,
            close_reason: None,
            is_ending: false,
            reading: Reading::On,
            count: 0,
            leaving: None,
            disconnect_timeout: config
                .limits
                .max_disconnect_timeout
                .max(config.limits.disconnect_timeout),
        }
    }

    /// Queues CONNECT for a new connection.
    pub(super) fn begin(&mut self, config: ClientConfig, now: Instant) -> Result<(), RequestError> {
        match &mut self.protocol {
            Some(protocol) => drop(protocol.reconnect(config, now)?),
            None => self.protocol = Some(Protocol::new(config, now)?),
        }
        (self.close_reason, self.is_ending) = (None, false);
        Ok(())
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.leaving.is_some()
    }

    /// When `advance` has something to do, even if nothing happens.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let pause = if let Reading::Paused { until } = self.reading { until } else { None };
        [self.ledger.next_alarm(), self.leave_by(), pause].into_iter().flatten().min()
    }

    fn leave_by(&self) -> Option<Instant> {
        self.live.as_ref().and(self.leaving)?.checked_add(self.disconnect_timeout)
    }

    /// Takes a command, in any state.
    pub(super) fn command(&mut self, command: Command, now: Instant) {
        match command {
            Command::Stats(reply) => {
                let stats = self.protocol.as_ref().map(Protocol::stats);
                let _: Result<(), _> = reply.send(stats.unwrap_or_default());
            }
            Command::Release(key) => self.release(key, now),
            // A dropped call is answered with `Closed`.
            _ if self.is_leaving() => {}
            Command::Disconnect => self.leaving = Some(now),
            Command::Call(call) => self.accept(call),
            Command::Subscribe(call, inbox) => {
                let Action::Subscribe(interest) = &call.action else { return };
                // A consumer that was given up already would only swallow messages.
                if !call.reply.is_closed() {
                    self.inboxes.add(call.key, Arc::clone(interest), inbox);
                    self.accept(call);
                }
            }
            Command::Ask(mut call, reply) => {
                let Action::Send { message, .. } = &mut call.action else { return };
                if let Err(error) = self.replies.address(call.key, message) {
                    return drop(reply.send(Err(Error::Refused(error.into()))));
                }
                if self.inboxes.get(REPLY_QUEUE).is_none() {
                    let interest = Arc::new(Interest::new(self.replies.queue.clone()));
                    // The inbox stays empty, because each reply goes to its request.
                    self.inboxes.add(REPLY_QUEUE, interest, Arc::new(Inbox::new(1, 0)));
                    self.subscribe_anew(REPLY_QUEUE);
                }
                self.replies.add(call.key, reply);
                self.accept(call);
            }
            Command::Drain(key, unsubscribe) => match self.inboxes.get(key) {
                Some(entry) if entry.interest.ack_mode != AckMode::Auto && self.live.is_some() => {
                    entry.inbox.end(EndReason::Drained);
                }
                Some(_) => self.accept(unsubscribe),
                None => {}
            },
        }
    }

    fn accept(&mut self, call: Call) {
        if self.live.is_none() && call.action.ends_with_session() {
            return self.finish(call, Err(LOST));
        }
        self.ledger.add(call);
    }

    /// Undoes whatever has this key.
    fn release(&mut self, key: Key, now: Instant) {
        // Earlier calls go first: an ACK must not come behind its UNSUBSCRIBE.
        self.carry_out(now);
        self.ledger.give_up(key);
        self.inboxes.end(key, EndReason::Closed);
        self.replies.remove(key);
        let (Some(protocol), Some(live)) = (&mut self.protocol, &mut self.live) else { return };
        // ABORT is refused only when the session ends, which aborts too.
        if live.transactions.remove(&key).is_some_and(|it| protocol.abort(it).is_ok()) {
            self.ledger.queued_untracked(queued_len(protocol));
        }
    }

    /// Does all that can be done now. Receipts that have come count before deadlines.
    pub(super) fn advance(&mut self, now: Instant) {
        // Before CONNECTED is taken, because that renews the subscriptions.
        self.unsubscribe_unwanted();
        self.take_events(now);
        while let Some((call, error)) = self.ledger.next_overdue(now) {
            self.finish(call, Err(error));
        }
        self.carry_out(now);
        self.ledger.answer_flushes();

        if !self.is_leaving() || self.close_reason.is_some() {
            return;
        }
        if self.live.is_none() {
            self.close_reason = Some(CloseReason::Disconnected);
        } else if self.leave_by().is_some_and(|time| time <= now) {
            self.close_reason = Some(CloseReason::TimedOut);
        } else if let Some(protocol) =
            self.protocol.as_mut().filter(|_| !self.ledger.has_unqueued())
        {
            // An error: DISCONNECT is queued already.
            let _: Result<(), _> = protocol.disconnect(now);
        }
    }

    /// Takes events until there is none, or until a subscription is full and nobody waits for the broker.
    fn take_events(&mut self, now: Instant) {
        // An ACK that finds room does not wait for the broker, so it must not count below.
        self.carry_out(now);
        while self.close_reason.is_none() {
            let is_idle = self.live.is_some() && self.ledger.is_empty() && self.replies.is_empty();
            let may_pause = is_idle && !self.is_ending && !self.is_leaving();
            self.reading = if may_pause { self.inboxes.reading(now) } else { Reading::On };
            let Some(protocol) = self.protocol.as_mut().filter(|_| self.reading == Reading::On)
            else {
                return;
            };
            let event = protocol.poll_event(now);
            while let Some(notice) = protocol.poll_notice() {
                match (notice, &mut self.live) {
                    (Notice::RenewalRefused { subscription, .. }, Some(live)) => {
                        live.refused_renewal = Some(subscription);
                    }
                    (notice, _) => debug!(?notice, "the session goes on"),
                }
            }
            if let (Some(Event::Message(_) | Event::Receipt(_)), Some(live)) =
                (&event, &mut self.live)
            {
                live.was_useful = true;
            }
            match event {
                Some(Event::Connected(connected)) => self.connected(&connected),
                Some(Event::Message(message)) => self.deliver(message),
                Some(Event::Receipt(receipt)) => {
                    if let Some(call) = self.ledger.confirm(receipt) {
                        self.finish(call, Ok(()));
                    }
                }
                // The ledger has the deadlines, because they count from the call.
                Some(Event::ReceiptOverdue(_) | Event::UnknownReceipt(_)) => {}
                Some(Event::Closed(reason)) => self.close_reason = Some(reason),
                None => return,
            }
        }
    }

    fn connected(&mut self, connected: &Connected) {
        let server = connected.server().unwrap_or_default();
        self.live = Some(Live {
            transactions: BTreeMap::new(),
            opens_temp_queues: OPEN_TEMP_QUEUES.iter().any(|name| server.starts_with(name)),
            refused_renewal: None,
            was_useful: false,
        });
        for handle in connected.not_renewed() {
            if let Some(key) = self.inboxes.key_of(*handle) {
                self.fail_subscription(key, LOST);
            }
        }
        self.count += 1;
        self.reporter.connected(connected.version(), self.count);
    }

    fn deliver(&mut self, message: Message) {
        let (receiver, token) = (self.inboxes.receiver_of(&message), message.token());
        let delivery = Delivery { frame: message.into_frame(), token, session: self.count };
        match receiver {
            Some(REPLY_QUEUE) => self.replies.deliver(delivery),
            Some(key) => self.inboxes.deliver(key, delivery),
            None => self.inboxes.keep_if_reply(&delivery),
        }
    }

    /// Queues the frames of the calls that are ready, in their order, while the session has room.
    fn carry_out(&mut self, now: Instant) {
        self.unsubscribe_unwanted();
        // A call whose time is over must not be sent. `advance` takes it out first.
        if self.ledger.next_alarm().is_some_and(|time| time <= now) {
            return;
        }
        while let (Some(protocol), Some(live), Some(call)) =
            (&mut self.protocol, &mut self.live, self.ledger.next_ready())
        {
            let key = call.key;
            let mut requests = Requests {
                protocol,
                inboxes: &mut self.inboxes,
                transactions: &mut live.transactions,
                opens_temp_queues: live.opens_temp_queues,
            };
            let (call, result) = match requests.queue(call) {
                Ok(receipt) => (self.ledger.queued(key, receipt, queued_len(protocol)), Ok(())),
                Err(RequestError::NotConnected | RequestError::Ended) => return,
                Err(RequestError::Full(limit)) if limit.kind == LimitKind::OutboxBytes => return,
                Err(RequestError::Full(limit))
                    if limit.kind == LimitKind::PendingReceipts && limit.max > 0 =>
                {
                    // Only a new session frees the receipts of calls that have timed out.
                    if !self.ledger.has_pending() {
                        warn!(%limit, "ending a session whose receipts do not come");
                        protocol.handle_lost();
                    }
                    return;
                }
                Err(RequestError::Usage(UsageError::Stale)) => (self.ledger.remove(key), Err(LOST)),
                Err(error) => (self.ledger.remove(key), Err(SendError::Refused(error))),
            };
            if let Some(call) = call {
                self.finish(call, result);
            }
        }
    }

    fn unsubscribe_unwanted(&mut self) {
        let Some(protocol) = &mut self.protocol else { return };
        while let Some(&handle) = self.inboxes.unwanted.front() {
            match protocol.unsubscribe(handle) {
                Err(RequestError::Full(_) | RequestError::Ended) => return,
                Ok(()) if self.live.is_some() => self.ledger.queued_untracked(queued_len(protocol)),
                // It is not renewed, or the session has dropped it already.
                Ok(()) | Err(RequestError::NotConnected | RequestError::Usage(_)) => {}
            }
            self.inboxes.unwanted.pop_front();
        }
    }

    /// Gives a call its result.
    fn finish(&mut self, call: Call, result: Result<(), SendError>) {
        match (&call.action, &result) {
            // The caller gets the error, and no subscription that could tell it.
            (Action::Subscribe(_), Err(_)) if !call.reply.is_closed() => {
                self.inboxes.end(call.key, EndReason::Closed);
            }
            (Action::Subscribe(_), Err(error)) => self.fail_subscription(call.key, error.clone()),
            (Action::Unsubscribe { subscription, .. }, _) => {
                // It may wait to be made anew.
                self.ledger.remove(*subscription);
                self.inboxes.end(*subscription, EndReason::Drained);
            }
            (Action::Send { .. }, Err(error)) => {
                self.replies.answer(call.key, Err(error.clone().into()));
            }
            _ => {}
        }
        call.answer(result);
    }

    fn fail_subscription(&mut self, key: Key, error: SendError) {
        if key == REPLY_QUEUE {
            self.replies.fail(&error.clone().into(), |_| true);
        }
        let reason = match error {
            SendError::Rejected { message, explanation } => {
                EndReason::Rejected { message, explanation }
            }
            _ => EndReason::NotRenewed,
        };
        self.inboxes.end(key, reason);
    }

    /// Subscribes by a call of the driver's own, in place of a renewal by the protocol.
    fn subscribe_anew(&mut self, key: Key) {
        let Some(entry) = self.inboxes.get(key) else { return };
        let action = Action::Subscribe(Arc::clone(&entry.interest));
        self.ledger.add(Call { key, action, deadline: None, reply: oneshot::channel().0 });
    }

    /// Decides what becomes of calls and subscriptions after a session.
    pub(super) fn end(&mut self, reason: &CloseReason) {
        let (Some(protocol), Some(live)) = (&self.protocol, self.live.take()) else { return };
        let error = match reason {
            CloseReason::Error { frame, .. } if !is_about_the_broker(frame) => Some(&**frame),
            _ => None,
        };
        let about_a_call = error.filter(|_| live.refused_renewal.is_none());
        for (call, error) in self.ledger.end_session(about_a_call, protocol.unconfirmed()) {
            self.finish(call, Err(error));
        }
        let refused = live.refused_renewal.and_then(|handle| self.inboxes.key_of(handle));
        if let Some((key, error)) = refused.zip(error) {
            self.fail_subscription(key, rejection(error));
        }
        self.replies.fail(&Error::ConnectionLost, |key| !self.ledger.contains(key));
        for key in self.inboxes.keys() {
            let Some(entry) = self.inboxes.get(key) else { continue };
            if entry.inbox.end_reason().is_some() {
                self.inboxes.end(key, EndReason::Drained);
            } else if self.ledger.contains(key) {
                // It was never confirmed. Its call goes on in the next session.
                self.inboxes.detach(key);
            } else if matches!(entry.route, Route::TempQueue) {
                // The next broker may need a SUBSCRIBE.
                self.inboxes.detach(key);
                self.subscribe_anew(key);
            }
        }
    }
}

/// How many bytes the session has queued since it began.
fn queued_len(protocol: &mut Protocol) -> u64 {
    protocol.stats().bytes_written + protocol.outbox().remaining() as u64
}
