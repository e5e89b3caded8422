//! The messages that go back to the broker with UNSUBSCRIBE: those that the application will never
//! take, and those that it has dropped in the default mode.
//!
//! RabbitMQ keeps them with the connection after UNSUBSCRIBE. It refuses a NACK after that frame,
//! and delivers the message again after an earlier one. NACKs in a transaction that is committed
//! after UNSUBSCRIBE avoid both.

// These messages still wait for the end of the connection:
//
// * other messages that were taken, those that were in flight, and those beyond `MAX_RETURNED`;
// * those of a subscription that overflowed, that goes through Spring's relay, or that is in
//   `client` mode on stomp-broker;
// * those of a subscription that ends while the server allows no more open transactions;
// * a quorum queue's first message that fails `is_safe_to_nack`, and all later ones.
//
// According to RabbitMQ's source, a quorum queue can reorder returned messages: 4.2 puts them at
// the back if the queue has no delivery limit, and on 4.3 a delayed-retry policy delays them.

use std::collections::BTreeMap;

use stomp_proto::RequestError;
use stomp_proto::client::{AckRequest, AckToken, Transaction};

use super::frames::ProtoClient;

/// How many messages one UNSUBSCRIBE returns. Brokers limit a transaction to 1,024 frames.
const MAX_RETURNED: usize = 1000;

pub(super) struct Untaken {
    tokens: BTreeMap<u64, AckToken>,
    /// The first message that must not get a NACK. Later ones would overtake it each time, up to its
    /// delivery limit.
    first_kept: u64,
}

impl Untaken {
    /// `can_return` is whether the broker needs a NACK, and can get one.
    pub(super) fn new(can_return: bool) -> Self {
        Self { tokens: BTreeMap::new(), first_kept: if can_return { u64::MAX } else { 0 } }
    }

    /// Adds a message, whose token is `None` if it must not get a NACK.
    pub(super) fn add(&mut self, number: u64, token: Option<AckToken>) {
        if number >= self.first_kept {
            return;
        }
        let Some(token) = token else {
            self.first_kept = number;
            self.tokens.split_off(&number);
            return;
        };
        self.tokens.insert(number, token);
        if self.tokens.len() > MAX_RETURNED {
            self.tokens.pop_last();
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tokens.is_empty()
    }

    /// Queues BEGIN and the NACKs. The caller has to commit the transaction after UNSUBSCRIBE.
    pub(super) fn nack(&mut self, protocol: &mut ProtoClient) -> Result<Transaction, RequestError> {
        let transaction = protocol.begin()?;
        for token in core::mem::take(&mut self.tokens).into_values() {
            // RabbitMQ can be configured to discard a message by default.
            let nack = AckRequest::new(&token).header("requeue", "true");
            protocol.nack(nack.transaction(&transaction))?;
        }
        Ok(transaction)
    }
}
