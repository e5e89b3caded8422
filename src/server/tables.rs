//! Compact collections: a slab that shrinks after a burst, and hashes of recent names.

use alloc::collections::{BTreeMap, VecDeque};
use core::mem;

use slab::Slab;

/// A slot number. It is stable until its value is removed, and may then be reused.
pub(super) type Index = u32;

/// Slabs up to this capacity are kept, so that steady traffic does not allocate.
const SMALL: usize = 64;

/// A larger slab is freed once it has this many slots per value.
const SPARSE: usize = 16;

/// A slab that returns its memory after a burst.
///
/// A plain slab cannot shrink below its highest index, and indexes cannot change because ids
/// contain them. So the few values that outlive a burst move to a map, and move back when a new
/// slab grows to their index.
///
/// Invariant: every index in `survivors` is above those of `slab`, and is not its vacant key.
#[derive(Debug)]
pub(super) struct Slots<T> {
    slab: Slab<T>,
    survivors: BTreeMap<Index, T>,
}

impl<T> Slots<T> {
    pub(super) fn new() -> Self {
        Self { slab: Slab::new(), survivors: BTreeMap::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.slab.len() + self.survivors.len()
    }

    /// The index that the next [`Slots::insert`] uses.
    pub(super) fn next_index(&self) -> Index {
        index(self.slab.vacant_key())
    }

    #[inline]
    pub(super) fn insert(&mut self, value: T) {
        debug_assert!(
            self.survivors.keys().next().is_none_or(|lowest| *lowest > self.next_index()),
            "the slab would reuse the index of a survivor"
        );
        self.slab.insert(value);
        if !self.survivors.is_empty() {
            self.restore_survivors();
        }
    }

    #[inline]
    pub(super) fn get(&self, index: Index) -> Option<&T> {
        let Self { slab, survivors } = self;
        slab.get(index as usize).or_else(|| survivors.get(&index))
    }

    #[inline]
    pub(super) fn get_mut(&mut self, index: Index) -> Option<&mut T> {
        let Self { slab, survivors } = self;
        slab.get_mut(index as usize).or_else(|| survivors.get_mut(&index))
    }

    #[inline]
    pub(super) fn remove(&mut self, index: Index) -> Option<T> {
        let Self { slab, survivors } = self;
        if slab.contains(index as usize) {
            slab.try_remove(index as usize)
        } else {
            survivors.remove(&index)
        }
    }

    /// Frees a sparse slab. The cost is amortised over the removals that made it sparse.
    #[inline]
    pub(super) fn compact(&mut self) {
        let capacity = self.slab.capacity();
        if capacity > SMALL && self.slab.len() <= capacity / SPARSE {
            let left = mem::take(&mut self.slab).into_iter();
            self.survivors.extend(left.map(|(key, value)| (index(key), value)));
            self.restore_survivors();
        }
    }

    /// Frees the spare capacity that is normally kept for steady traffic.
    pub(super) fn shrink(&mut self) {
        let Self { slab, survivors } = self;
        if survivors.is_empty() {
            *survivors = BTreeMap::new();
        }
        if slab.capacity() <= SMALL {
            slab.shrink_to_fit();
        }
    }

    pub(super) fn into_values(self) -> impl Iterator<Item = T> {
        self.slab.into_iter().map(|(_, value)| value).chain(self.survivors.into_values())
    }

    #[cold]
    fn restore_survivors(&mut self) {
        while let Some(value) = self.survivors.remove(&index(self.slab.vacant_key())) {
            self.slab.insert(value);
        }
    }
}

fn index(key: usize) -> Index {
    // Memory runs out long before the index overflows.
    Index::try_from(key).unwrap_or(Index::MAX)
}

/// A name's 64-bit FNV-1a hash.
///
/// A client can construct a collision, but that only makes the session ignore one of that client's
/// frames as a repeat. A fingerprint alone never settles a delivery or ends a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fingerprint(u64);

impl Fingerprint {
    pub(super) fn of(name: &str) -> Self {
        Self(0xcbf2_9ce4_8422_2325).and(name)
    }

    /// Extends the hash with a second name.
    pub(super) fn and(self, name: &str) -> Self {
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        // NUL separates the two names, because neither can contain one.
        Self(name.bytes().fold(step(self.0, 0), step))
    }
}

/// The last `MAX` names, oldest first. Distinguishes a late ACK or UNSUBSCRIBE from an invalid one.
#[derive(Debug, Default)]
pub(super) struct Recent<const MAX: usize>(VecDeque<u64>);

impl<const MAX: usize> Recent<MAX> {
    pub(super) fn push(&mut self, name: Fingerprint) {
        // Remove before adding: one name more would double the capacity.
        if self.0.len() >= MAX {
            self.0.pop_front();
        }
        self.0.push_back(name.0);
    }

    /// Adds a name after removing any earlier occurrence of it, in linear time.
    pub(super) fn refresh(&mut self, name: Fingerprint) {
        self.0.retain(|known| *known != name.0);
        self.push(name);
    }

    pub(super) fn contains(&self, name: Fingerprint) -> bool {
        self.0.contains(&name.0)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn indexes_stay_stable_when_the_slab_shrinks() {
        let mut slots = Slots::new();
        let mut model = BTreeMap::new();
        for (round, burst) in [1000, 300, 2000, 70, 1000].into_iter().enumerate() {
            for number in 0..burst {
                assert_eq!(model.insert(slots.next_index(), (round, number)), None);
                slots.insert((round, number));
            }
            model.retain(|index, value| {
                let stays = value.1 % 250 == 249 && value.0 + 2 > round;
                if !stays {
                    assert_eq!(slots.remove(*index), Some(*value));
                    slots.compact();
                }
                stays
            });
            assert!(slots.slab.capacity() <= SMALL, "round {round}");
            slots.shrink();
            assert_eq!(slots.len(), model.len());
            for index in 0..2100 {
                assert_eq!(slots.get(index), model.get(&index));
                assert_eq!(slots.get_mut(index), model.get_mut(&index));
            }
        }
        let left: Vec<_> = slots.into_values().collect();
        assert_eq!(left, [(4, 249), (4, 499), (4, 749), (4, 999)]);
    }

    #[test]
    fn small_or_dense_slab_is_not_rebuilt() {
        for (count, removed) in [(8, 8), (1000, 500)] {
            let mut slots = Slots::new();
            for number in 0..count {
                slots.insert(number);
            }
            let capacity = slots.slab.capacity();
            for index in 0..removed {
                slots.remove(index);
                slots.compact();
            }
            assert_eq!(slots.slab.capacity(), capacity, "{count} values");
        }
    }
}
