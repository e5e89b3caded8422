//! Resubscribes after a reconnect, and remembers unconfirmed UNSUBSCRIBEs so that they can be
//! repeated.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use bytes::BytesMut;

use super::broker::BrokerState;
use super::receipts::{OutboxRange, parse_generated_id};
use super::subscriptions::{ActiveSubscription, Subscriptions};
use crate::codec::{EncodeError, HeadWriter};
use crate::frame::{Command, name};
use crate::session::connection::Connection;
use crate::session::{Instant, ReceiptId, SubscriptionHandle};
use crate::version::Version;

/// A resubscription's `receipt` is this prefix plus its handle's number, so it uses none of the
/// application's receipt numbers.
pub(super) const RECEIPT_PREFIX: &str = "renewal-";

#[derive(Default)]
pub(super) struct Resubscriptions {
    /// Unconfirmed resubscriptions by handle number, which is also the order they were queued in.
    pending: BTreeMap<u64, Resubscription>,
    /// Subscriptions with an unconfirmed UNSUBSCRIBE, oldest first. The receipt id is `None` if
    /// that was in an earlier session.
    unsubscribing: Vec<(Option<ReceiptId>, ActiveSubscription)>,
    /// Whether the broker has ever confirmed a SUBSCRIBE. If not, a missing RECEIPT proves nothing.
    confirms_subscribe: bool,
}

struct Resubscription {
    handle: SubscriptionHandle,
    frame: OutboxRange,
    has_message: bool,
}

impl Resubscriptions {
    pub(super) fn reconnect(&mut self) {
        self.pending.clear();
        for (receipt, _) in &mut self.unsubscribing {
            *receipt = None;
        }
    }

    /// Queues SUBSCRIBE for every active subscription. Removes and returns those that `version`
    /// cannot represent.
    pub(super) fn resubscribe(
        &mut self,
        subscriptions: &mut Subscriptions,
        connection: &mut Connection<impl Instant>,
        broker: &mut BrokerState,
        version: Version,
    ) -> Vec<SubscriptionHandle> {
        debug_assert!(self.pending.is_empty(), "a session resubscribes only once");
        let mut not_renewed = Vec::new();
        for subscription in subscriptions.active() {
            let handle = subscription.handle;
            let write = |out: &mut BytesMut| -> Result<(), EncodeError> {
                let mut head = HeadWriter::new(out, Command::Subscribe, version);
                subscription.write_subscribe(*broker, version, &mut head)?;
                head.raw_header(
                    name::RECEIPT,
                    format!("{RECEIPT_PREFIX}{}", handle.number).as_bytes(),
                );
                head.finish();
                Ok(())
            };
            let start = connection.outbox.end();
            if connection.queue(write, &[]).is_err() {
                not_renewed.push(handle);
                continue;
            }
            broker.subscribe_queued(subscription);
            if connection.can_write() {
                let frame = OutboxRange { start, end: connection.outbox.end() };
                self.pending.insert(
                    handle.number.get(),
                    Resubscription { handle, frame, has_message: false },
                );
            }
        }
        for handle in &not_renewed {
            subscriptions.remove(*handle);
        }
        subscriptions.mark_restored();
        not_renewed
    }

    /// Removes the resubscription that `receipt_id` identifies.
    pub(super) fn answer(
        &mut self,
        receipt_id: &[u8],
    ) -> Option<(SubscriptionHandle, OutboxRange)> {
        let number = parse_generated_id(receipt_id.strip_prefix(RECEIPT_PREFIX.as_bytes())?)?;
        let Resubscription { handle, frame, .. } = self.pending.remove(&number)?;
        if self.pending.is_empty() {
            self.pending = BTreeMap::new();
        }
        Some((handle, frame))
    }

    pub(super) fn subscribe_confirmed(&mut self) {
        self.confirms_subscribe = true;
    }

    #[inline]
    pub(super) fn message_received(&mut self, handle: Option<SubscriptionHandle>) {
        let Some(handle) = handle else { return };
        if let Some(resubscription) = self.pending.get_mut(&handle.number.get()) {
            resubscription.has_message = true;
        }
    }

    /// Guesses which resubscription caused an ERROR without `receipt-id`. `received` counts the
    /// `written` bytes that are known to have reached the broker.
    pub(super) fn guess_refused(&self, received: u64, written: u64) -> Option<SubscriptionHandle> {
        let first = self.pending.values().find(|resubscription| !resubscription.has_message)?;
        let is_next = received < first.frame.end && first.frame.end <= written;
        (self.confirms_subscribe && is_next).then_some(first.handle)
    }

    /// Returns the outbox offset after the last pending resubscription. All of the application's
    /// requests follow it.
    pub(super) fn end(&self) -> u64 {
        self.pending.last_key_value().map_or(0, |(_, last)| last.frame.end)
    }

    /// Remembers a subscription until its UNSUBSCRIBE is confirmed. Keeps only the newest `max`.
    pub(super) fn unsubscribe_queued(
        &mut self,
        subscription: &ActiveSubscription,
        receipt: Option<ReceiptId>,
        max: usize,
    ) {
        self.unsubscribing.retain(|(_, earlier)| earlier.handle != subscription.handle);
        if receipt.is_some() {
            self.unsubscribing.push((receipt, subscription.clone()));
        }
        self.unsubscribing.drain(..self.unsubscribing.len().saturating_sub(max));
    }

    pub(super) fn unsubscribe_answered(&mut self, receipt: ReceiptId) {
        self.unsubscribing.retain(|(asked, _)| *asked != Some(receipt));
        if self.unsubscribing.is_empty() {
            self.unsubscribing = Vec::new();
        }
    }

    /// Returns the subscription if an earlier session left its UNSUBSCRIBE unconfirmed.
    pub(super) fn repeatable_unsubscribe(
        &self,
        handle: SubscriptionHandle,
    ) -> Option<&ActiveSubscription> {
        self.unsubscribing
            .iter()
            .find(|(receipt, subscription)| receipt.is_none() && subscription.handle == handle)
            .map(|(_, subscription)| subscription)
    }
}
