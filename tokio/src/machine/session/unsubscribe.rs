//! The end of a subscription on the wire, and the time from which its id can be used again.

use stomp_proto::client::{AckToken, ReceiptId, SubscriptionHandle, UnsubscribeRequest};
use stomp_proto::{Command, Frame, RequestError};

use super::Session;
use super::frames::{Queued, with_headers};
use super::routes::RouteState;
use crate::error::CallError;
use crate::handoff::message_queue::{MessageQueue, ReceivedMessage};
use crate::handoff::ticket::TicketState;
use crate::machine::call::Key;
use crate::profile::{OwnedHeaders, is_safe_to_nack};

impl Session {
    pub(super) fn unsubscribe(
        &mut self,
        key: Key,
        headers: &OwnedHeaders,
        messages: &MessageQueue,
    ) -> Result<Queued, CallError> {
        let mut has_to_wait = false;
        let mut free_slots = self.free_transaction_slots();
        for transaction in self.transactions.values_mut() {
            let slots = transaction.slots();
            has_to_wait |= transaction.delays_unsubscribe(
                &mut self.protocol,
                &mut self.routes,
                key,
                free_slots > 0,
            )?;
            free_slots -= transaction.slots() - slots;
        }
        // It then ends like a dropped subscription, whose UNSUBSCRIBE has no headers.
        if has_to_wait && headers.is_empty() {
            return Ok(Queued::Nothing);
        }
        let Some(route) = self.routes.get(key) else {
            // Without an UNSUBSCRIBE frame, the broker would never see the caller's headers.
            return if headers.is_empty() { Ok(Queued::Nothing) } else { Err(CallError::LOST) };
        };
        let id = route.id.clone();
        let receipt = route.options.has_receipt.then(|| self.protocol.next_receipt());
        let durable = self.peer.broker().inactive_durable_header;
        let needs_two_frames = headers.iter().any(|(name, _)| Some(name.as_str()) == durable);
        if let Some(handle) = route.handle() {
            self.return_untaken(key, messages.remove(|delivery| delivery.ticket.is_some()));
            let (headers, receipt) =
                if needs_two_frames { (&Vec::new(), None) } else { (headers, receipt) };
            self.write_unsubscribe(key, handle, headers, receipt)?;
        } else if route.state == RouteState::TempQueue || headers.is_empty() {
            return Ok(Queued::Nothing);
        } else if !needs_two_frames {
            return Err(CallError::Stale);
        }
        if needs_two_frames {
            self.delete_durable(&id, headers, receipt)?;
        }
        if let Some(receipt) = receipt {
            self.routes.ended_ids.reserve(id, receipt);
        }
        Ok(receipt.into())
    }

    /// Queues a second UNSUBSCRIBE, whose headers name a durable subscription that is now inactive.
    fn delete_durable(
        &mut self,
        id: &str,
        headers: &OwnedHeaders,
        receipt: Option<ReceiptId>,
    ) -> Result<(), RequestError> {
        // The sans-IO client reserves numeric ids for the subscriptions that it tracks.
        let mut frame = Frame::builder(Command::Unsubscribe).header("id", &format!("ended-{id}"));
        if let Some(receipt) = receipt {
            frame = frame.header("receipt", &receipt.to_string());
        }
        for (name, value) in headers {
            frame = frame.header(name, value);
        }
        self.protocol.send_frame(&frame.build())
    }

    /// Queues UNSUBSCRIBE, and returns the untaken messages. If the request is refused after their
    /// NACKs are queued, a plain UNSUBSCRIBE takes its place.
    fn write_unsubscribe(
        &mut self,
        key: Key,
        handle: SubscriptionHandle,
        headers: &OwnedHeaders,
        receipt: Option<ReceiptId>,
    ) -> Result<(), RequestError> {
        // If another BEGIN would end the session, the messages stay with the connection.
        let has_untaken = self.routes.get(key).is_some_and(|route| !route.untaken.is_empty());
        let returns_untaken = has_untaken && self.free_transaction_slots() > 0;
        let Some(route) = self.routes.get_mut(key) else { return Ok(()) };
        let mut request = with_headers(handle.into(), headers, UnsubscribeRequest::header);
        if let Some(receipt) = receipt {
            request = request.receipt(receipt);
        }
        if !returns_untaken {
            self.protocol.unsubscribe(request)?;
            self.routes.enter(key, RouteState::Unsubscribing);
            return Ok(());
        }
        let transaction = route.untaken.nack(&mut self.protocol)?;
        let result = self.protocol.unsubscribe(request);
        if result.is_err() {
            self.protocol.unsubscribe(handle)?;
        }
        self.protocol.commit(transaction).map_err(|refused| refused.error)?;
        self.routes.enter(key, RouteState::Unsubscribing);
        result
    }

    /// Takes messages that the application will never get.
    pub(in crate::machine) fn return_untaken(
        &mut self,
        key: Key,
        deliveries: impl IntoIterator<Item = ReceivedMessage>,
    ) {
        for ReceivedMessage { frame, ticket } in deliveries {
            let Some(ticket) = ticket.filter(|ticket| ticket.session == self.number) else {
                continue;
            };
            let nack = is_safe_to_nack(&frame).then(|| ticket.token.clone());
            self.return_message(key, ticket.number, nack);
        }
    }

    /// Gives up an unsettled message. `nack` is its token, unless it must not get a NACK.
    pub(in crate::machine) fn return_message(
        &mut self,
        key: Key,
        number: u64,
        nack: Option<AckToken>,
    ) {
        let Some(route) = self.routes.get_mut(key) else { return };
        if route.acks.has_row(number) {
            route.acks.end(number, TicketState::Stale);
            route.untaken.add(number, nack);
            self.routes.review(key);
        }
    }

    /// Records that a message was dropped in a chosen mode.
    pub(in crate::machine) fn forget_message(&mut self, key: Key, number: u64) {
        if let Some(route) = self.routes.get_mut(key) {
            route.acks.forget(number);
            self.routes.review(key);
        }
    }

    /// Ends the route of a subscription that has ended. `waits` is whether its UNSUBSCRIBE may wait
    /// for the application's acknowledgements.
    pub(in crate::machine) fn end_route(&mut self, key: Key, waits: bool) {
        let Some(route) = self.routes.get(key) else { return };
        let next = match route.state {
            RouteState::Subscribing(handle, _) | RouteState::Active(handle) if waits => {
                RouteState::Dropped(handle)
            }
            RouteState::Subscribing(handle, _) | RouteState::Active(handle) => {
                RouteState::Ending(handle)
            }
            RouteState::TempQueue | RouteState::Unsubscribing => RouteState::Ended,
            RouteState::Dropped(_) | RouteState::Ending(_) | RouteState::Ended => {
                // The subscription may have been abandoned since.
                self.routes.review(key);
                return;
            }
        };
        self.routes.enter(key, next);
    }

    /// Returns the first ended subscription whose UNSUBSCRIBE is not queued.
    pub(in crate::machine) fn next_ending(&self) -> Option<Key> {
        self.routes.ending.front().copied()
    }

    /// Queues the UNSUBSCRIBE of an ended subscription, if there is capacity. Returns whether it did.
    pub(in crate::machine) fn queue_unsubscribe(&mut self, key: Key) -> bool {
        if !self.has_capacity() {
            return false;
        }
        if let Some((route, handle)) =
            self.routes.get(key).and_then(|route| Some((route, route.handle()?)))
        {
            // Only an id that the application has set can be used again, so only that needs a receipt.
            let has_receipt = route.options.has_receipt && route.options.id.is_some();
            let receipt = has_receipt.then(|| self.protocol.next_receipt());
            let id = route.id.clone();
            let result = self.write_unsubscribe(key, handle, &Vec::new(), receipt);
            if let (Ok(()), Some(receipt)) = (&result, receipt) {
                self.routes.ended_ids.reserve(id, receipt);
            } else if self.routes.get(key).is_some_and(|route| route.handle().is_some()) {
                // The pending receipts may never arrive, and the subscription must end anyway.
                if self.write_unsubscribe(key, handle, &Vec::new(), None).is_err() {
                    return false;
                }
            }
            self.routes.enter(key, RouteState::Ended);
            self.queued_untracked();
        }
        if self.next_ending() == Some(key) {
            self.routes.ending.pop_front();
        }
        true
    }

    /// Returns whether a SUBSCRIBE can use this id. The broker may deliver the messages of an earlier
    /// subscription under it until it has confirmed that one's UNSUBSCRIBE.
    pub(in crate::machine) fn free_id(&mut self, id: &str, expects_receipts: bool) -> bool {
        if let Some(key) = self.routes.key_of_id(id) {
            let state = self.routes.get(key).map(|route| route.state);
            // All earlier calls are queued, and a later acknowledgement would wait for this SUBSCRIBE.
            if matches!(state, Some(RouteState::Dropped(_) | RouteState::Ending(_))) {
                let has_queued = self.queue_unsubscribe(key);
                if !has_queued {
                    return false;
                }
            }
        }
        if !expects_receipts {
            self.routes.ended_ids.abandon_receipts();
        }
        !self.routes.ended_ids.is_reserved(id)
    }
}
