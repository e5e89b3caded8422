//! Writes a subscription's SUBSCRIBE. Its ack mode and some headers depend on the broker and the
//! version, so each session decides them anew.

use super::broker::{BrokerKind, PREFETCH_COUNT, PREFETCH_SIZE, WINDOW_SIZE};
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

    fn allows(self, name: &str) -> bool {
        ADDITIONS.iter().zip(self.0).any(|(other, is_allowed)| *other == name && is_allowed)
    }
}

/// The broker of one session, and what it remembers of the session's SUBSCRIBE frames.
#[derive(Clone, Copy)]
pub(super) struct BrokerState {
    pub(super) kind: BrokerKind,
    /// Whether the session's last `prefetch-count` came from a request's `prefetch`. One that the
    /// application has set as a header is left for later subscriptions to inherit.
    has_added_prefetch: bool,
}

impl BrokerState {
    pub(super) fn new(kind: BrokerKind) -> Self {
        Self { kind, has_added_prefetch: false }
    }

    /// Writes the headers of SUBSCRIBE, without `receipt`. Call [`Self::subscribe_queued`] once the frame is
    /// in the outbox.
    pub(super) fn write_subscribe(
        self,
        subscription: &ActiveSubscription,
        version: Version,
        head: &mut HeadWriter<'_>,
    ) -> Result<(), EncodeError> {
        let mut ack_mode = subscription.ack_mode;
        let mut prefetch = subscription.prefetch.map(u16::from);
        if subscription.may_be_cumulative && !self.kind.has_individual_acks(version) {
            // With one message in flight, a cumulative ACK can cover no other.
            ack_mode = AckMode::Client;
            prefetch = Some(1);
        }

        head.header(name::ID.as_bytes(), subscription.id.as_bytes())?;
        head.header(name::DESTINATION.as_bytes(), subscription.destination.as_bytes())?;
        match ack_mode {
            // `auto` is the default in all versions, so it needs no header.
            AckMode::Auto => {}
            AckMode::Client => head.header(name::ACK.as_bytes(), b"client")?,
            AckMode::ClientIndividual => head.header(name::ACK.as_bytes(), b"client-individual")?,
        }
        for (name, value) in &subscription.headers {
            head.header(name.as_bytes(), value.as_bytes())?;
        }

        let additions = subscription.additions;
        if additions.allows(SUBSCRIPTION_TYPE) && self.kind.needs_anycast(&subscription.destination)
        {
            head.header(SUBSCRIPTION_TYPE.as_bytes(), b"ANYCAST")?;
        }
        if let Some(count) = prefetch {
            for (name, value) in self.kind.prefetch_headers(count, ack_mode) {
                if additions.allows(name) {
                    head.decimal(name, value.into());
                }
            }
        } else if self.has_added_prefetch
            && ack_mode.expects_ack()
            && additions.allows(PREFETCH_COUNT)
            && subscription.header(PREFETCH_COUNT).is_none()
            && let Some(count) = self.kind.default_prefetch_count()
        {
            head.decimal(PREFETCH_COUNT, count.into());
        }
        Ok(())
    }

    /// Records that the subscription's SUBSCRIBE was queued.
    pub(super) fn subscribe_queued(&mut self, subscription: &ActiveSubscription) {
        if subscription.header(PREFETCH_COUNT).is_some() {
            self.has_added_prefetch = false;
        } else if subscription.prefetch.is_some() && subscription.additions.allows(PREFETCH_COUNT) {
            self.has_added_prefetch = true;
        }
    }
}
