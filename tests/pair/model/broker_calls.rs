//! The operations of the broker and the network.

use stomp_proto::RequestError;
use stomp_proto::server::{Delivery, DeliveryBuilder, ErrorResponse, Responder};
use stomp_test::With;
use stomp_test::pair::Pair;

use super::operations::{ACK_IDS, MESSAGE_IDS};
use super::player::{Expected, Player, Stage};

impl Player {
    /// Delivers a message with generated or chosen ids. If `unchecked`, the subscription may be
    /// unconfirmed or ended.
    pub(super) fn deliver(
        &mut self,
        to: usize,
        message_id: Option<usize>,
        ack_id: Option<usize>,
        unchecked: bool,
    ) {
        let subscriptions = &self.model.subscriptions;
        let is_live = |subscription: &usize| {
            subscriptions[*subscription].is_confirmed && !subscriptions[*subscription].has_ended
        };
        let live: Vec<_> = (0..subscriptions.len())
            .filter(|subscription| unchecked || is_live(subscription))
            .collect();
        let Some(subscription) = to.checked_rem(live.len()).map(|index| live[index]) else {
            return;
        };
        let message_id = message_id.map(|index| MESSAGE_IDS[index % MESSAGE_IDS.len()]);
        let ack_id = ack_id.map(|index| ACK_IDS[index % ACK_IDS.len()]);
        let number = self.pair.broker.message_count() + 1;
        let destination = self.model.subscriptions[subscription].destination.clone();
        let delivery = Delivery::builder(destination).with(message_id, DeliveryBuilder::message_id);
        let delivery = delivery.with(ack_id, DeliveryBuilder::ack_id).body(number.to_string());
        self.pair.broker.publish("/nowhere", delivery.build());
        let Pair { broker, server, .. } = &mut self.pair;
        let delivered = broker.deliver_to(server, subscription, number);
        let expected = if self.server == Stage::Connected && !self.pair.up.has_ended() {
            self.model.deliver(subscription, number, message_id, ack_id).map_err(RequestError::from)
        } else {
            Err(RequestError::Ended)
        };
        assert_eq!(delivered, expected);
        if expected.is_ok() {
            self.expected.push_back(Expected::Message { number, subscription });
        }
    }

    pub(super) fn confirm(&mut self, index: usize) {
        let Some(index) = index.checked_rem(self.pending.len()) else { return };
        if self.server == Stage::Closed {
            return;
        }
        assert!(self.pair.broker.try_confirm(&mut self.pair.server, index));
        if let Some((receipt, effect)) = self.pending.remove(index) {
            self.apply(receipt, effect);
        }
        self.pair.turn();
    }

    pub(super) fn release(&mut self, subscription: usize) {
        let Some(subscription) = subscription.checked_rem(self.model.subscriptions.len()) else {
            return;
        };
        let released = self.pair.broker.release(&mut self.pair.server, subscription);
        let expected = if self.server == Stage::Closed {
            Vec::new()
        } else {
            self.model.release(subscription)
        };
        assert_eq!(released, expected);
    }

    pub(super) fn fail(&mut self) {
        self.pair.server.fail(None::<Responder>, &ErrorResponse::new("enough"));
        if self.server == Stage::Closed {
            return;
        }
        self.expect("CLOSED by ERROR: enough");
        self.close_server("Failed: enough");
        self.pair.turn();
    }

    pub(super) fn lose(&mut self) {
        self.pair.lose_connection();
        self.pair.turn();
        self.expected.clear();
        if self.server != Stage::Closed {
            self.close_server("Lost");
        }
        if !self.has_client_closed {
            self.expect("CLOSED Lost");
        }
    }
}
