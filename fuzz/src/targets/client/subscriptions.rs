//! A model of the client's subscriptions, which outlive a session.

use alloc::collections::{BTreeMap, BTreeSet};
use core::mem;

use stomp_proto::client::{AckMode, BrokerKind, Connected, Message, ReceiptId, SubscriptionHandle};
use stomp_proto::{Command, Frame, Version};

#[derive(Clone, Debug)]
pub(super) struct Subscription {
    pub(super) id: String,
    pub(super) mode: AckMode,
    /// Whether `SubscribeRequest::queue` has left the mode to the client.
    pub(super) is_queue: bool,
    pub(super) header: (&'static str, &'static str),
}

#[derive(Default)]
pub(super) struct Subscriptions {
    /// Every handle that the client has issued.
    issued: Vec<SubscriptionHandle>,
    /// Handles are ordered by age.
    active: BTreeMap<SubscriptionHandle, Subscription>,
    /// This session's UNSUBSCRIBEs that have no answer.
    unsubscribing: BTreeMap<ReceiptId, SubscriptionHandle>,
    /// The subscriptions whose UNSUBSCRIBE an earlier session left unconfirmed.
    repeatable: BTreeSet<SubscriptionHandle>,
    /// The receipts of the UNSUBSCRIBEs that this session repeated.
    repeated: Vec<String>,
    /// The subscriptions that this session had to resubscribe.
    resubscribed: BTreeMap<SubscriptionHandle, Subscription>,
}

impl Subscriptions {
    pub(super) fn add(&mut self, handle: SubscriptionHandle, subscription: Subscription) {
        assert!(self.issued.iter().all(|earlier| *earlier < handle));
        assert!(self.active.values().all(|active| active.id != subscription.id));
        self.issued.push(handle);
        self.active.insert(handle, subscription);
    }

    pub(super) fn can_unsubscribe(&self, handle: SubscriptionHandle) -> bool {
        self.active.contains_key(&handle) || self.repeatable.contains(&handle)
    }

    pub(super) fn unsubscribed(&mut self, handle: SubscriptionHandle, receipt: ReceiptId) {
        if self.active.remove(&handle).is_none() {
            assert!(self.repeatable.remove(&handle), "{handle:?} had already ended");
            self.repeated.push(receipt.to_string());
        }
        self.unsubscribing.insert(receipt, handle);
    }

    pub(super) fn answered(&mut self, receipt: ReceiptId) {
        self.unsubscribing.remove(&receipt);
    }

    /// Starts the next session, and returns every handle, whether or not its subscription has ended.
    pub(super) fn reconnect(&mut self) -> Vec<SubscriptionHandle> {
        self.repeatable.extend(mem::take(&mut self.unsubscribing).into_values());
        self.repeated.clear();
        self.resubscribed.clear();
        self.issued.clone()
    }

    /// Drops a subscription before CONNECTED, and returns whether it was active.
    pub(super) fn cancel(&mut self, handle: SubscriptionHandle) -> bool {
        self.active.remove(&handle).is_some()
    }

    /// Checks that the client keeps exactly the subscriptions that the new version can represent.
    pub(super) fn connected(&mut self, connected: &Connected) {
        let mut dropped = Vec::new();
        self.active.retain(|handle, subscription| {
            let fits =
                connected.version() == Version::V1_2 || !subscription.header.1.contains('\r');
            if !fits {
                dropped.push(*handle);
            }
            fits
        });
        assert_eq!(connected.not_renewed(), dropped);
        self.resubscribed = self.active.clone();
        let may_be_strict = matches!(
            BrokerKind::of(connected.as_frame()),
            BrokerKind::Generic | BrokerKind::StompBroker
        );
        for subscription in self.resubscribed.values_mut() {
            if subscription.is_queue && may_be_strict && connected.version() == Version::V1_0 {
                subscription.mode = AckMode::Client;
            }
        }
    }

    pub(super) fn check_message(&self, message: &Message) {
        if let Some(id) = message.header("subscription") {
            let active = self.active.iter().find(|(_, active)| active.id == id);
            assert_eq!(message.subscription(), active.map(|(handle, _)| *handle));
        }
        if let Some(handle) = message.subscription() {
            assert!(self.active[&handle].mode != AckMode::Auto || message.token().is_none());
        }
    }

    pub(super) fn was_resubscribed(&self, handle: SubscriptionHandle) -> bool {
        self.resubscribed.contains_key(&handle)
    }

    /// Checks the frames that followed CONNECT. The session may have ended before it wrote them all.
    pub(super) fn check_output(&self, frames: &[Frame]) {
        for (frame, subscription) in frames.iter().zip(self.resubscribed.values()) {
            let mode = frame.header("ack").map_or(AckMode::Auto, |mode| mode.parse().unwrap());
            assert_eq!((frame.command(), mode), (Command::Subscribe, subscription.mode));
            let id = ("id", subscription.id.as_str());
            for (name, value) in [id, ("destination", "/queue/a"), subscription.header] {
                assert_eq!(frame.header(name).as_deref(), Some(value));
            }
        }
        for (index, frame) in frames.iter().enumerate() {
            let receipt = frame.header("receipt").unwrap_or_default();
            assert_eq!(receipt.starts_with("renewal-"), index < self.resubscribed.len());
            if self.repeated.iter().any(|repeated| *repeated == receipt) {
                // A broker can only end what this session subscribed to, and `auto` would consume.
                let previous = &frames[index - 1];
                assert_eq!(previous.command(), Command::Subscribe);
                assert_eq!(previous.header("id"), frame.header("id"));
                assert!(previous.header("ack").is_some_and(|mode| mode != "auto"));
            }
        }
    }
}
