//! The messages that go back to the broker with UNSUBSCRIBE: those that the application will never
//! take, and those that it has dropped in the default mode.
//!
//! RabbitMQ keeps them with the connection after UNSUBSCRIBE. It refuses a NACK after that frame,
//! and delivers the message again after an earlier one. NACKs in a transaction that is committed
//! after UNSUBSCRIBE avoid both.
//!
//! The docs of [`Subscription`](crate::Subscription#returned-messages) list the messages that still
//! wait for the end of the connection.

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
