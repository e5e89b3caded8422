//! Finds subscriptions by id and destination when there are too many for a search through all.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

use super::subscriptions::{EndedSubscription, Subscription};

/// All subscriptions of one id, or of one destination, counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Group {
    /// How many are live, and how many of those in the mode `auto`.
    live: usize,
    live_auto: usize,
    /// The sum of the numbers of the live ones. If one is live, its number.
    live_sum: u64,
    /// How many ended ones are remembered, and how many of those were in the mode `auto`.
    ended: usize,
    ended_auto: usize,
    /// Whether the client acknowledges the messages of the one that ended last.
    is_last_by_client: bool,
}

impl Group {
    pub(super) fn has_live(self) -> bool {
        self.live > 0
    }

    /// The number of the live one, if there is no other.
    pub(super) fn only_live(self) -> Option<u64> {
        (self.live == 1).then_some(self.live_sum)
    }

    /// Whether the client acknowledges the messages of every live one.
    pub(super) fn are_live_by_client(self) -> bool {
        self.live_auto == 0
    }

    pub(super) fn has_ended(self) -> bool {
        self.ended > 0
    }

    pub(super) fn has_ended_auto(self) -> bool {
        self.ended_auto > 0
    }

    /// Whether the client acknowledges the messages of the one that ended last.
    pub(super) fn is_last_ended_by_client(self) -> bool {
        self.is_last_by_client
    }

    pub(super) fn add(&mut self, subscription: &Subscription) {
        self.live += 1;
        self.live_auto += usize::from(!subscription.is_by_client());
        self.live_sum = self.live_sum.wrapping_add(subscription.number());
    }

    fn remove(&mut self, subscription: &Subscription) {
        self.live -= 1;
        self.live_auto -= usize::from(!subscription.is_by_client());
        self.live_sum = self.live_sum.wrapping_sub(subscription.number());
    }

    pub(super) fn end(&mut self, ended: &EndedSubscription) {
        self.ended += 1;
        self.ended_auto += usize::from(!ended.is_by_client);
        self.is_last_by_client = ended.is_by_client;
    }

    /// Removes the one that ended first.
    fn forget(&mut self, ended: &EndedSubscription) {
        self.ended -= 1;
        self.ended_auto -= usize::from(!ended.is_by_client);
        self.is_last_by_client &= self.ended > 0;
    }

    fn is_empty(self) -> bool {
        self.live == 0 && self.ended == 0
    }
}

type Groups = BTreeMap<Box<str>, Group>;

/// The groups of all subscriptions.
///
/// Invariant: a group counts what a search through all subscriptions would count.
#[derive(Debug, Default)]
pub(super) struct SubscriptionIndex {
    /// Only of ended ones: an id has one live subscription at most.
    ended_by_id: Groups,
    by_destination: Groups,
}

impl SubscriptionIndex {
    pub(super) fn of<'a>(
        live: impl Iterator<Item = &'a Subscription>,
        ended: impl Iterator<Item = &'a EndedSubscription>,
    ) -> Self {
        let mut index = Self::default();
        live.for_each(|subscription| index.add(subscription));
        ended.for_each(|ended| index.remember(ended));
        index
    }

    pub(super) fn ended_of_id(&self, id: &str) -> Group {
        self.ended_by_id.get(id).copied().unwrap_or_default()
    }

    pub(super) fn of_destination(&self, destination: &str) -> Group {
        self.by_destination.get(destination).copied().unwrap_or_default()
    }

    pub(super) fn add(&mut self, subscription: &Subscription) {
        let destination = &subscription.destination;
        update(&mut self.by_destination, destination, |group| group.add(subscription));
    }

    pub(super) fn remove(&mut self, subscription: &Subscription) {
        let destination = &subscription.destination;
        update(&mut self.by_destination, destination, |group| group.remove(subscription));
    }

    pub(super) fn remember(&mut self, ended: &EndedSubscription) {
        update(&mut self.ended_by_id, &ended.id, |group| group.end(ended));
        update(&mut self.by_destination, &ended.destination, |group| group.end(ended));
    }

    pub(super) fn forget(&mut self, ended: &EndedSubscription) {
        update(&mut self.ended_by_id, &ended.id, |group| group.forget(ended));
        update(&mut self.by_destination, &ended.destination, |group| group.forget(ended));
    }

    /// How many groups there are.
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.ended_by_id.len() + self.by_destination.len()
    }
}

fn update(groups: &mut Groups, key: &str, change: impl FnOnce(&mut Group)) {
    let Some(group) = groups.get_mut(key) else {
        let mut group = Group::default();
        change(&mut group);
        groups.insert(key.into(), group);
        return;
    };
    change(group);
    if group.is_empty() {
        groups.remove(key);
    }
}
