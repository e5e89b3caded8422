//! Takes a MESSAGE to its subscription's queue or to its request.

use stomp_proto::client::{Deviation, Message, Tolerance};
use stomp_proto::{CloseReason, Command, ProtocolError, Version};
use tokio::time::Instant;
use tracing::warn;

use super::call::Key;
use super::replies::REPLY_QUEUE;
use super::session::events::Routed;
use super::{Machine, Progress};
use crate::handoff::message_queue::{Put, ReceivedMessage};
use crate::profile::{Acking, Peer, SubscribeOptions};

impl Machine {
    pub(super) fn deliver(&mut self, message: Message, now: Instant) {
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
        let held = window.div_ceil(len);
        // A plain `prefetch` may have been raised for the size already, so two messages are enough.
        if held >= concurrency.unwrap_or(2).into() {
            return;
        }
        let (needed, admitted) = Peer::prefetch_for(count, len);
        if admitted > held {
            subscription.has_warned_of_window = true;
            warn!(
                destination,
                "Artemis limits the prefetch in bytes; to hold {admitted} messages of {len} bytes, \
                 set `prefetch({needed})`"
            );
        }
    }

    /// Fails if the application has asked for acknowledgements, and the message lacks a header that
    /// they need. Without a chosen mode, it may as well be a server that knows only `auto`.
    ///
    /// The core accepts every such frame, because the answer depends on how the application has
    /// subscribed.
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
