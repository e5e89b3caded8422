//! Indexes the message ids and ack ids that the application chose.

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;

use smallvec::SmallVec;

use super::Receiver;
use super::generated::GeneratedId;
use crate::frame::SharedStr;
use crate::server::config::Dialect;
use crate::server::tables::{Fingerprint, Index, Recent};
use crate::version::Version;

/// The ids that the application chose for one delivery. Those that are `None` are generated.
#[derive(Debug, Default)]
pub(in crate::server) struct ChosenIds {
    pub(in crate::server) message_id: Option<SharedStr>,
    pub(in crate::server) ack_id: Option<SharedStr>,
}

/// Selects the kinds of settled ids to remember: only those that can change how an ACK is handled.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::server) struct Remembered {
    ack_ids: bool,
    message_ids: bool,
    pub(super) pairs: bool,
}

impl Remembered {
    pub(in crate::server) fn new(dialect: &Dialect, version: Version) -> Self {
        let late = dialect.ack_of_settled.accepts();
        let by_message_id = dialect.ack_by_message_id.accepts();
        Self {
            ack_ids: late || by_message_id,
            message_ids: late && (version != Version::V1_2 || by_message_id),
            pairs: version == Version::V1_1
                && (late || dialect.ack_with_wrong_subscription.accepts()),
        }
    }
}

/// The number of settled ids remembered, per kind.
const REMEMBERED: usize = 4096;

/// Indexes deliveries by the ids that the application chose. Generated ids contain their slot and
/// need no index.
#[derive(Debug, Default)]
pub(super) struct ChosenIdIndex {
    by_ack_id: BTreeMap<SharedStr, Index>,
    /// One entry per `message-id`, even if many subscriptions received the message.
    messages: BTreeMap<SharedStr, MessageRecord>,
    /// Deliveries, keyed by message key and delivery tag.
    by_age: BTreeMap<(u64, u64), Index>,
    /// Deliveries, keyed by message key, hash of the subscription's id, and subscription number.
    by_subscription: BTreeMap<(u64, Fingerprint, u64), Index>,
    /// Counts aborted ACKs and NACKs. An abort makes deliveries available again, so it invalidates
    /// every `MessageRecord::held_below`.
    pub(super) aborts: u64,
    /// The `ack` ids of recently settled deliveries.
    pub(super) ack_ids: Recent<REMEMBERED>,
    pub(super) message_ids: Recent<REMEMBERED>,
    /// Hashes of the subscription id and `message-id` of recently settled deliveries.
    pub(super) pairs: Recent<REMEMBERED>,
    /// The `ack` ids of recent deliveries in `auto` mode.
    pub(super) consumed: Recent<REMEMBERED>,
}

#[derive(Debug)]
struct MessageRecord {
    /// A short substitute for the `message-id`: the tag of its first delivery.
    key: u64,
    deliveries: usize,
    /// All deliveries of this message with a lower tag are held by transactions. Valid only while
    /// `aborts` equals [`ChosenIdIndex::aborts`].
    held_below: u64,
    aborts: u64,
}

impl ChosenIdIndex {
    pub(super) fn insert(&mut self, ids: &ChosenIds, to: Receiver, tag: u64, index: Index) {
        if let Some(id) = &ids.ack_id {
            let replaced = self.by_ack_id.insert(id.clone(), index);
            debug_assert!(replaced.is_none(), "`deliver` refuses an ack id that is in use");
        }
        if let Some(id) = &ids.message_id {
            let message = self.messages.entry(id.clone()).or_insert(MessageRecord {
                key: tag,
                deliveries: 0,
                held_below: 0,
                aborts: 0,
            });
            message.deliveries += 1;
            self.by_age.insert((message.key, tag), index);
            let key = (message.key, to.id, to.subscription.number);
            let replaced = self.by_subscription.insert(key, index);
            debug_assert!(replaced.is_none(), "`deliver` refuses a message id that is in use");
        }
    }

    /// Removes the ids of a delivery that is settled.
    pub(super) fn remove(&mut self, ids: ChosenIds, to: Receiver, tag: u64, keep: Remembered) {
        if let Some(id) = ids.ack_id {
            let removed = self.by_ack_id.remove(&id);
            debug_assert!(removed.is_some(), "a chosen ack id is indexed");
            if keep.ack_ids {
                self.ack_ids.push(Fingerprint::of(&id));
            }
        }
        let Some(id) = ids.message_id else { return };
        if keep.message_ids {
            self.message_ids.push(Fingerprint::of(&id));
        }
        if keep.pairs {
            self.pairs.push(to.id.and(&id));
        }
        debug_assert!(self.messages.contains_key(&id), "a chosen message id is indexed");
        let Entry::Occupied(mut entry) = self.messages.entry(id) else { return };
        let message = entry.get_mut();
        let by_age = self.by_age.remove(&(message.key, tag));
        let by_subscription =
            self.by_subscription.remove(&(message.key, to.id, to.subscription.number));
        debug_assert!(by_age.is_some() && by_age == by_subscription, "both refer to the delivery");
        message.deliveries -= 1;
        if message.deliveries == 0 {
            entry.remove();
        }
    }

    pub(super) fn with_ack_id(&self, id: &[u8]) -> Option<Index> {
        self.by_ack_id.get(core::str::from_utf8(id).ok()?).copied()
    }

    /// Returns a message's deliveries, oldest first.
    pub(super) fn with_message_id(&self, id: &str) -> impl Iterator<Item = Index> {
        let all = |it: &MessageRecord| self.by_age.range((it.key, 0)..=(it.key, u64::MAX));
        self.messages.get(id).into_iter().flat_map(all).map(|(_, index)| *index)
    }

    /// Returns a message's deliveries, skipping the oldest ones if transactions are known to hold
    /// them.
    pub(super) fn maybe_available(&self, id: &str) -> impl Iterator<Item = Index> {
        let rest = |it: &MessageRecord| {
            let first = if it.aborts == self.aborts { it.held_below } else { 0 };
            self.by_age.range((it.key, first)..=(it.key, u64::MAX))
        };
        self.messages.get(id).into_iter().flat_map(rest).map(|(_, index)| *index)
    }

    pub(super) fn note_held_below(&mut self, id: &str, tag: u64) {
        if let Some(message) = self.messages.get_mut(id) {
            message.held_below = tag;
            message.aborts = self.aborts;
        }
    }

    /// Returns a message's deliveries to the subscriptions whose id has this hash, newest first.
    pub(super) fn in_subscriptions(
        &self,
        id: &str,
        of: Fingerprint,
    ) -> impl Iterator<Item = Index> {
        let all = move |it: &MessageRecord| {
            self.by_subscription.range((it.key, of, 0)..=(it.key, of, u64::MAX))
        };
        self.messages.get(id).into_iter().flat_map(all).rev().map(|(_, index)| *index)
    }

    pub(super) fn has_message_id(&self, to: Receiver, id: &str) -> bool {
        let Some(message) = self.messages.get(id) else { return false };
        self.by_subscription.contains_key(&(message.key, to.id, to.subscription.number))
    }

    pub(super) fn collides_with(&self, generated: &GeneratedId<'_>) -> bool {
        let join = |[prefix, suffix]: [&[u8]; 2]| {
            let mut id = SmallVec::<[u8; 64]>::from_slice(prefix);
            id.extend_from_slice(suffix);
            SharedStr::from_checked(&id)
        };
        self.messages.contains_key(&join(generated.message_id()))
            || self.by_ack_id.contains_key(&join(generated.ack_id()))
    }

    /// Frees the nodes that the maps retain. All of them must be empty.
    pub(super) fn shrink(&mut self) {
        debug_assert!(self.by_ack_id.is_empty() && self.messages.is_empty());
        debug_assert!(self.by_age.is_empty() && self.by_subscription.is_empty());
        self.by_ack_id = BTreeMap::new();
        self.messages = BTreeMap::new();
        self.by_age = BTreeMap::new();
        self.by_subscription = BTreeMap::new();
    }
}
