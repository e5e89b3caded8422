//! What the broker and the network do in the name of an operation.

use stomp_proto::RequestError;
use stomp_proto::server::{Delivery, DeliveryBuilder, ErrorResponse, Responder};
use stomp_test::With;
use stomp_test::pair::Pair;

use super::operations::{ACK_IDS, MESSAGE_IDS};
use super::player::{Expected, Player, Stage};

impl Player {
    /// Under ids of the session's or of the broker's; with the unchecked, also to a subscription that
    /// has ended or was not confirmed.
    pub(super) fn deliver(
        &mut self,
        to: usize,
        message_id: Option<usize>,
        ack_id: Option<usize>,
        unchecked: bool,
    ) {
        let subscriptions = &self.reference.subscriptions;
        let is_live = |of: &usize| subscriptions[*of].is_confirmed && !subscriptions[*of].has_ended;
        let live: Vec<_> = (0..subscriptions.len()).filter(|of| unchecked || is_live(of)).collect();
        let Some(of) = to.checked_rem(live.len()).map(|place| live[place]) else { return };
        let message_id = message_id.map(|place| MESSAGE_IDS[place % MESSAGE_IDS.len()]);
        let ack_id = ack_id.map(|place| ACK_IDS[place % ACK_IDS.len()]);
        let number = self.pair.broker.message_count() + 1;
        let destination = self.reference.subscriptions[of].destination.clone();
        let delivery = Delivery::builder(destination).with(message_id, DeliveryBuilder::message_id);
        let delivery = delivery.with(ack_id, DeliveryBuilder::ack_id).body(number.to_string());
        self.pair.broker.publish("/nowhere", delivery.build());
        let Pair { broker, server, .. } = &mut self.pair;
        let delivered = broker.deliver_to(server, of, number);
        let expected = if self.server == Stage::Connected && !self.pair.up.has_ended() {
            self.reference.deliver(of, number, message_id, ack_id).map_err(RequestError::from)
        } else {
            Err(RequestError::Ended)
        };
        assert_eq!(delivered, expected);
        if expected.is_ok() {
            self.expected.push_back(Expected::Message { number, of });
        }
    }

    pub(super) fn confirm(&mut self, place: usize) {
        let Some(place) = place.checked_rem(self.pending.len()) else { return };
        if self.server == Stage::Closed {
            return;
        }
        assert!(self.pair.broker.try_confirm(&mut self.pair.server, place));
        if let Some((receipt, effect)) = self.pending.remove(place) {
            self.apply(receipt, effect);
        }
        self.pair.turn();
    }

    pub(super) fn release(&mut self, of: usize) {
        let Some(of) = of.checked_rem(self.reference.subscriptions.len()) else { return };
        let released = self.pair.broker.release(&mut self.pair.server, of);
        let expected =
            if self.server == Stage::Closed { Vec::new() } else { self.reference.release(of) };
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
