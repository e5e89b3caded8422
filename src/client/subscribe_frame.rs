//! Writes a subscription's SUBSCRIBE. Its ack mode and some headers depend on the broker and the
//! version, so each session decides them anew.

use super::broker::{BrokerState, PREFETCH_COUNT, PREFETCH_SIZE, WINDOW_SIZE};
use super::subscriptions::ActiveSubscription;
use crate::codec::{EncodeError, HeadWriter};
use crate::frame::{AckMode, name};
use crate::version::Version;

pub(super) const SUBSCRIPTION_TYPE: &str = "subscription-type";

/// The headers that the client can add to a SUBSCRIBE.
const ADDITIONS: [&str; 4] = [SUBSCRIPTION_TYPE, PREFETCH_COUNT, PREFETCH_SIZE, WINDOW_SIZE];

/// The set of [`ADDITIONS`] that a request leaves to the client.
#[derive(Clone, Copy, Debug)]
pub(super) struct Additions([bool; ADDITIONS.len()]);

impl Additions {
    pub(super) fn new(is_allowed: impl Fn(&str) -> bool) -> Self {
        Self(ADDITIONS.map(is_allowed))
    }

    pub(super) fn allows(self, name: &str) -> bool {
        ADDITIONS.iter().zip(self.0).any(|(other, is_allowed)| *other == name && is_allowed)
    }
}

impl ActiveSubscription {
    /// Writes the headers of SUBSCRIBE, without `receipt`. Call
    /// [`BrokerState::subscribe_queued`] once the frame is in the outbox.
    pub(super) fn write_subscribe(
        &self,
        broker: BrokerState,
        version: Version,
        head: &mut HeadWriter<'_>,
    ) -> Result<(), EncodeError> {
        let mut ack_mode = self.ack_mode;
        let mut prefetch = self.prefetch.map(u16::from);
        if self.may_be_cumulative && !broker.kind.has_individual_acks(version) {
            // With one message in flight, a cumulative ACK can cover no other.
            ack_mode = AckMode::Client;
            prefetch = Some(1);
        }

        head.header(name::ID.as_bytes(), self.id.as_bytes())?;
        head.header(name::DESTINATION.as_bytes(), self.destination.as_bytes())?;
        match ack_mode {
            // `auto` is the default in all versions, so it needs no header.
            AckMode::Auto => {}
            AckMode::Client => head.header(name::ACK.as_bytes(), b"client")?,
            AckMode::ClientIndividual => head.header(name::ACK.as_bytes(), b"client-individual")?,
        }
        for (name, value) in &self.headers {
            head.header(name.as_bytes(), value.as_bytes())?;
        }

        let additions = self.additions;
        if additions.allows(SUBSCRIPTION_TYPE) && broker.kind.needs_anycast(&self.destination) {
            head.header(SUBSCRIPTION_TYPE.as_bytes(), b"ANYCAST")?;
        }
        if let Some(count) = prefetch {
            for (name, value) in broker.kind.prefetch_headers(count, ack_mode) {
                if additions.allows(name) {
                    head.decimal(name, value.into());
                }
            }
        } else if let Some(count) = broker.prefetch_reset()
            && ack_mode.expects_ack()
            && additions.allows(PREFETCH_COUNT)
            && self.header(PREFETCH_COUNT).is_none()
        {
            head.decimal(PREFETCH_COUNT, count.into());
        }
        Ok(())
    }
}
