//! Mirrors RabbitMQ's list of a channel's unsettled deliveries, to find those that one cumulative ACK
//! can clear.
//!
//! An *orphan* is a delivery whose queue has been deleted. It stays in that list, which RabbitMQ
//! searches from the oldest entry for each settlement. So settling many orphans after older deliveries
//! would stall the channel, whereas those at the front need no search.

use alloc::collections::{BTreeMap, BTreeSet};

/// The unsettled delivery tags of a channel. `S` identifies a subscription.
///
/// A cumulative ACK covers every lower tag, including deliveries that lapin still buffers. So this
/// type does not record arrivals: RabbitMQ numbers deliveries consecutively from 1, and every tag is
/// *live* until it is settled or orphaned.
pub(super) struct Unsettled<S> {
    /// The highest tag that is not live, or 0.
    highest: u64,
    /// The live tags below `highest`.
    live: BTreeSet<u64>,
    orphans: BTreeMap<u64, S>,
    /// The number of orphans of each subscription that has any.
    counts: BTreeMap<S, usize>,
    /// The subscriptions that have no orphans left, until they are reported.
    cleared: Vec<S>,
}

impl<S: Copy + Ord> Unsettled<S> {
    pub(super) fn new() -> Self {
        Self {
            highest: 0,
            live: BTreeSet::new(),
            orphans: BTreeMap::new(),
            counts: BTreeMap::new(),
            cleared: Vec::new(),
        }
    }

    /// Records that the queue of a live delivery has been deleted.
    pub(super) fn orphan(&mut self, tag: u64, subscription: S) {
        let was_live = self.remove_live(tag);
        debug_assert!(was_live, "a cancelled consumer leaves only live deliveries");
        if was_live {
            self.orphans.insert(tag, subscription);
            *self.counts.entry(subscription).or_default() += 1;
        }
    }

    /// Records a settlement, and returns whether to send it. A cleared tag must not be settled again,
    /// because RabbitMQ would close the channel.
    #[must_use]
    pub(super) fn settle(&mut self, tag: u64) -> bool {
        self.remove_live(tag) || self.remove_orphan(tag)
    }

    /// Removes the orphans that are older than every live delivery, and returns the tag of the
    /// cumulative ACK that covers them.
    #[must_use]
    pub(super) fn clear_oldest(&mut self) -> Option<u64> {
        let mut last = None;
        while let Some((&tag, _)) = self.orphans.first_key_value() {
            if self.live.first().is_some_and(|&live| live < tag) {
                break;
            }
            self.remove_orphan(tag);
            last = Some(tag);
        }
        last
    }

    /// Returns a subscription whose last orphan has been cleared or settled. Each is returned once.
    pub(super) fn pop_cleared(&mut self) -> Option<S> {
        self.cleared.pop()
    }

    fn remove_live(&mut self, tag: u64) -> bool {
        if tag <= self.highest {
            return self.live.remove(&tag);
        }
        self.live.extend(self.highest + 1..tag);
        self.highest = tag;
        true
    }

    fn remove_orphan(&mut self, tag: u64) -> bool {
        let Some(subscription) = self.orphans.remove(&tag) else { return false };
        match self.counts.get_mut(&subscription) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                self.counts.remove(&subscription);
                self.cleared.push(subscription);
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use core::iter;

    use super::*;

    /// RabbitMQ's side of a channel.
    #[derive(Default)]
    struct Model {
        /// The unsettled tags with their subscriptions, oldest first.
        list: Vec<(u64, u64)>,
        /// The subscriptions whose queues are deleted.
        deleted: BTreeSet<u64>,
    }

    impl Model {
        fn position(&self, tag: u64) -> Option<usize> {
            self.list.iter().position(|(other, _)| *other == tag)
        }

        fn ack_up_to(&mut self, tag: u64) {
            let position = self.position(tag).expect("the ACK names a settled or unknown tag");
            for (tag, subscription) in self.list.drain(..=position) {
                assert!(self.deleted.contains(&subscription), "the ACK covers the live tag {tag}");
            }
        }

        fn subscriptions_with_orphans(&self) -> BTreeSet<u64> {
            let subscriptions = self.list.iter().map(|(_, subscription)| *subscription);
            subscriptions.filter(|subscription| self.deleted.contains(subscription)).collect()
        }
    }

    #[test]
    fn cumulative_acks_cover_exactly_the_oldest_orphans() {
        let mut acks = 0;
        for seed in 0..300 {
            println!("seed {seed}");
            acks += run_session(&mut fastrand::Rng::with_seed(seed));
        }
        assert!(acks > 1000, "{acks}");
    }

    /// Delivers, settles and unsubscribes at random. Returns the number of cumulative ACKs.
    fn run_session(random: &mut fastrand::Rng) -> usize {
        let mut unsettled = Unsettled::new();
        let mut model = Model::default();
        let mut active = [0, 1, 2];
        // The tags that the client can still settle, which include cleared ones.
        let mut unacknowledged = Vec::new();
        let mut last_tag = 0;
        let mut acks = 0;
        for next_subscription in 3..200 {
            let mut waiting = model.subscriptions_with_orphans();
            let subscription = &mut active[random.usize(..3)];
            match random.u8(..10) {
                0 => {
                    for (tag, _) in model.list.iter().filter(|(_, owner)| owner == subscription) {
                        unsettled.orphan(*tag, *subscription);
                        waiting.insert(*subscription);
                    }
                    model.deleted.insert(*subscription);
                    *subscription = next_subscription;
                }
                1..5 if !unacknowledged.is_empty() => {
                    let tag = unacknowledged.remove(random.usize(..unacknowledged.len()));
                    assert_eq!(unsettled.settle(tag), model.position(tag).is_some(), "tag {tag}");
                    model.list.retain(|(other, _)| *other != tag);
                }
                _ => {
                    last_tag += 1;
                    model.list.push((last_tag, *subscription));
                    unacknowledged.push(last_tag);
                }
            }
            if let Some(tag) = unsettled.clear_oldest() {
                model.ack_up_to(tag);
                acks += 1;
            }
            if let Some((tag, subscription)) = model.list.first() {
                assert!(!model.deleted.contains(subscription), "the orphan {tag} is not cleared");
            }

            let remaining = model.subscriptions_with_orphans();
            let mut cleared: Vec<_> = iter::from_fn(|| unsettled.pop_cleared()).collect();
            cleared.sort_unstable();
            assert_eq!(cleared, Vec::from_iter(&waiting - &remaining));
            assert_eq!(unsettled.counts.len(), remaining.len());
            assert!(unsettled.live.len() + unsettled.orphans.len() <= model.list.len());
        }
        acks
    }
}
