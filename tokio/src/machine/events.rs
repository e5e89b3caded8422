//! Handles the broker's frames.

use core::mem;

use stomp_proto::client::{Connected, Event, ReceiptId, Tolerance};
use stomp_proto::{Stats, Version};
use tokio::time::Instant;

use super::call::Operation;
use super::reading::{Reading, Waiter};
use super::session::Session;
use super::session::pending::FrameKind;
use super::{Connection, FirstReceipt, Machine, Progress, SHRINK_DELAY};
use crate::trace;

impl Machine {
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
    pub(super) fn confirm(&mut self, receipt: ReceiptId, now: Instant) {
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
    pub(super) fn wake_earlier_readers(&mut self) {
        self.ready_readers.clear();
    }
}
