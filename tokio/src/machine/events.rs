//! Handles the broker's frames.

use core::mem;

use bytes::BytesMut;
use stomp_proto::client::{Connected, Deviation, Event, Message, ReceiptId, Tolerance};
use stomp_proto::{CloseReason, Command, ProtocolError, Stats, Version};
use tokio::time::Instant;
use tracing::warn;

use super::call::{Key, Operation};
use super::reading::{Reading, Waiter};
use super::replies::REPLY_QUEUE;
use super::session::Session;
use super::session::events::Routed;
use super::session::pending::FrameKind;
use super::{Connection, FirstReceipt, Machine, Progress, SHRINK_DELAY, TransportState};
use crate::profile::{Acking, SubscribeOptions};
use crate::runtime::message_queue::{Put, ReceivedMessage};
use crate::trace;

impl Machine {
    /// Decodes what has been read, including the chunks that were read ahead.
    ///
    /// A subscription that ends would otherwise treat messages that arrived long ago as in flight, and
    /// a reader that polls without waiting would get none while another queue is full.
    pub(crate) fn catch_up(
        &mut self,
        mut next_chunk: impl FnMut() -> Option<BytesMut>,
        now: Instant,
    ) {
        loop {
            self.take_events(Waiter::Client, now);
            if self.is_paused() || self.close_reason.is_some() {
                return;
            }
            let Some(session) = self.connection.session_mut() else { return };
            let Some(chunk) = next_chunk() else { return };
            session.protocol.receive(&chunk);
        }
    }

    /// Takes events until there are none, or until reading pauses. `waiter` applies if nobody else waits.
    pub(super) fn take_events(&mut self, waiter: Waiter, now: Instant) {
        while self.close_reason.is_none() {
            let reading = self.decide_reading(waiter, now);
            let (event, is_connected) = match &mut self.connection {
                Connection::None(_) => return,
                Connection::Opening(protocol, _) => (protocol.poll_event(now), false),
                Connection::Session(session) => {
                    session.reading = reading;
                    if reading != Reading::On {
                        return;
                    }
                    (session.protocol.poll_event(now), true)
                }
            };
            let Some(event) = event else { return };
            trace::received(&event, is_connected);
            self.shrink_at.get_or_insert_with(|| now + SHRINK_DELAY);
            match (event, self.connection.session_mut()) {
                (Event::Message(message), _) => self.deliver(message, now),
                (Event::Receipt(receipt), Some(session)) => {
                    self.first_receipt = FirstReceipt::Arrived;
                    session.receipt_arrived(receipt, now);
                    self.confirm(receipt, now);
                }
                (Event::UnknownReceipt(id), Some(session)) => {
                    if let Some(receipt) = session.send_confirmed(&id) {
                        self.confirm(receipt, now);
                    }
                }
                (Event::Connected(connected), _) => self.connected(&connected, now),
                (Event::Closed(reason), _) => self.close_reason = Some(reason),
                // Receipt timeouts are tracked by the ledger instead, because they count from the
                // call rather than from the frame.
                (Event::ReceiptOverdue(_) | Event::Receipt(_) | Event::UnknownReceipt(_), _) => {}
            }
        }
    }

    /// Decides whether to take the next frame. The table in `reading` summarizes the rules.
    fn decide_reading(&mut self, waiter: Waiter, now: Instant) -> Reading {
        let Some(session) = self.connection.session() else { return Reading::On };
        if session.transport == TransportState::Ending || self.has_waiting_call(session) {
            return Reading::On;
        }
        let waiter = if self.signals.has_waiting_reader() {
            Waiter::Reader
        } else if self.ledger.resubscribes() > 0 || self.ledger.has_flushes() {
            // The reader of a full queue may be waiting for the status `Active`. One that flushes is
            // about to pause, and RabbitMQ closes a connection that is not read.
            Waiter::Client
        } else {
            waiter
        };
        self.full_queues.decide(waiter, &self.subscriptions, now)
    }

    /// Returns whether a call of the application may need the broker's next frames to be read.
    fn has_waiting_call(&self, session: &Session) -> bool {
        // A flush expects no frame, but a broker may stop reading until it can write.
        let is_flush_blocked =
            self.ledger.has_flushes() && session.transport == TransportState::Blocked;
        self.ledger.has_calls() || is_flush_blocked || !self.replies.is_empty() || self.is_leaving()
    }

    fn connected(&mut self, connected: &Connected, now: Instant) {
        let opening = mem::replace(&mut self.connection, Connection::None(Stats::default()));
        let Connection::Opening(mut protocol, facts) = opening else {
            debug_assert!(false, "a connection has a second CONNECTED");
            return;
        };
        let peer = self.settings.server.identify(connected.as_frame(), facts);
        peer.adapt(&mut protocol);
        let profile = peer.profile();
        let dead_letters = peer.dead_letter_rules();
        let has_low_delivery_limit = peer.broker().has_low_delivery_limit;
        let accepts_escaped_ids = connected.version() == Version::V1_0
            && self.settings.leniency.escaped_subscription_on_1_0 == Tolerance::Accept;
        self.sessions += 1;
        let session =
            Session::new(self.sessions, *protocol, peer, &self.settings, accepts_escaped_ids);
        self.connection = Connection::Session(Box::new(session));
        self.signals.set_session(Some(self.sessions));

        // A message can follow CONNECTED in the same read, so the routes must exist by then.
        self.restore_subscriptions(has_low_delivery_limit, now);
        self.queue_ready(now);
        self.reporter.session_started(connected, profile, dead_letters, self.sessions);
    }

    /// Completes the call that waits for this receipt, or takes a commit to its next stage.
    fn confirm(&mut self, receipt: ReceiptId, now: Instant) {
        let Some(session) = self.connection.session_mut() else { return };
        let Some(frame) = session.confirm(receipt) else { return };
        let Some(call) = self.ledger.remove(frame.key).map(|entry| entry.call) else { return };
        if let Operation::Subscribe(options) = &call.operation {
            self.confirms_subscribe |= options.has_receipt;
        }
        if call.is_resubscribe() {
            session.unanswered.remove(&frame.key);
        } else {
            session.progress = Progress::Healthy;
        }
        match frame.kind {
            FrameKind::Message => self.ledger.suspicious_losses = 0,
            FrameKind::Commit(transaction) if session.needs_another_stage(transaction) => {
                self.ledger.add(call, None);
                return;
            }
            FrameKind::Resubscribe { .. } => self.restart_answer_timeout(now),
            FrameKind::Commit(_) | FrameKind::Other => {}
        }
        self.wake_earlier_readers();
        // The call's frame is already written, so its result need not wait for the next write.
        drop(self.conclude(call, Ok(())));
    }

    /// Wakes the readers before a caller is woken in the middle of a turn. On one thread, the caller
    /// would otherwise run before the readers of messages that arrived ahead of its result.
    fn wake_earlier_readers(&mut self) {
        self.ready_readers.clear();
    }

    fn deliver(&mut self, message: Message, now: Instant) {
        // The message may complete a `subscribe`, so this is checked first.
        let is_idle =
            self.connection.session().is_some_and(|session| !self.has_waiting_call(session));
        let Some(session) = self.connection.session_mut() else { return };
        session.progress = session.progress.max(Progress::Delivery);
        let has_window = session.peer.has_window();
        let Some(Routed { subscription: key, ticket, confirms, excess }) = session.route(&message)
        else {
            self.early_replies.keep_if_reply(message.as_frame());
            return;
        };
        if ticket.is_none()
            && let Err(error) = self.check_missing_ack(key, &message)
        {
            self.close_reason = Some(CloseReason::Protocol(error));
            return;
        }
        // A message proves that its SUBSCRIBE took effect, even if no receipt ever arrives.
        if let Some(receipt) = confirms {
            self.confirm(receipt, now);
            self.cancel_receipt_warning();
        }
        self.has_delivered = true;
        let delivery = ReceivedMessage { frame: message.into_frame(), ticket };
        if key == REPLY_QUEUE {
            self.wake_earlier_readers();
            self.replies.deliver(delivery);
            return;
        }
        if has_window && delivery.ticket.is_some() {
            self.check_window(key, &delivery);
        }
        self.store(key, delivery, is_idle, excess);
    }

    /// Puts a message into its subscription's queue. See [`put`](crate::runtime::message_queue::MessageQueue::put).
    pub(super) fn store(
        &mut self,
        key: Key,
        delivery: ReceivedMessage,
        is_idle: bool,
        excess: usize,
    ) {
        let put = match self.subscriptions.get(key) {
            Some(subscription) => {
                subscription.messages.put(delivery, is_idle, excess, &mut self.ready_readers)
            }
            None => Put::Refused(delivery),
        };
        match put {
            Put::WithinCapacity => {}
            Put::AtCapacity => self.full_queues.add(key, false),
            Put::NearLimit => self.full_queues.add(key, true),
            Put::Overflow(reason) => self.end_subscription(key, reason),
            Put::Refused(delivery) => {
                if let Some(session) = self.connection.session_mut() {
                    session.return_untaken(key, [delivery]);
                }
            }
        }
    }

    /// Logs once if messages of this size leave handlers idle, because the broker limits bytes.
    fn check_window(&mut self, key: Key, delivery: &ReceivedMessage) {
        let (Some(session), Some(subscription)) =
            (self.connection.session(), self.subscriptions.get_mut(key))
        else {
            return;
        };
        let SubscribeOptions { destination, concurrency, prefetch, .. } = &*subscription.options;
        let (Some(count), Some(window)) = (concurrency.or(*prefetch), session.window(key)) else {
            return;
        };
        if count == 1 || subscription.has_warned_of_window {
            return;
        }
        let len = delivery.wire_len();
        // A plain `prefetch` may have been raised for the size already, so two messages are enough.
        if window.div_ceil(len) < concurrency.unwrap_or(2).into() {
            subscription.has_warned_of_window = true;
            let needed = session.peer.prefetch_for(count, len).unwrap_or_default();
            warn!(
                destination,
                "Artemis limits the prefetch in bytes; to hold {count} messages of {len} bytes, \
                 set `prefetch({needed})`"
            );
        }
    }

    /// Fails if the application has asked for acknowledgements, and the message lacks a header that
    /// they need. Without a chosen mode, it may as well be a server that knows only `auto`.
    fn check_missing_ack(&self, key: Key, message: &Message) -> Result<(), ProtocolError> {
        if !message.deviations().any(|deviation| deviation == Deviation::MissingAck) {
            return Ok(());
        }
        let (Some(session), Some(subscription)) =
            (self.connection.session(), self.subscriptions.get(key))
        else {
            return Ok(());
        };
        let is_default = subscription.options.acking == Acking::Required;
        let ends_browsing = message.header("browser").as_deref() == Some("end")
            && self.settings.leniency.browser_end_without_ack == Tolerance::Accept;
        if is_default || ends_browsing || session.peer.endpoint().omits_ack_header {
            return Ok(());
        }
        let name = match session.protocol.version() {
            Some(Version::V1_2) => "ack",
            _ if message.header("message-id").is_none() => "message-id",
            _ => "subscription",
        };
        Err(ProtocolError::MissingHeader { command: Command::Message, name })
    }
}
