//! A set of deliveries that can be split and merged without visiting every element.
//!
//! A cumulative ACK in a transaction holds all deliveries up to a tag, and ABORT returns them. A
//! client can repeat that indefinitely, so neither step may be linear in the number of deliveries.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;

use crate::server::tables::Index;

/// A binary trie keyed by delivery tag, at most 64 levels deep.
///
/// A split follows one path. A join descends into both halves only where both sets have the same
/// node, and frees one of the two. Its cost is therefore amortised over the splits and insertions
/// that created the nodes.
#[derive(Debug, Default)]
pub(super) enum TagSet {
    #[default]
    Empty,
    One {
        tag: u64,
        index: Index,
    },
    /// Two non-empty halves: the tags below `middle`, and the rest. All tags share the bits of
    /// `middle` above its lowest set bit.
    Many {
        middle: u64,
        halves: Box<(Self, Self)>,
    },
}

impl TagSet {
    pub(super) fn contains(&self, wanted: u64) -> bool {
        match self {
            Self::Empty => false,
            Self::One { tag, .. } => *tag == wanted,
            Self::Many { middle, halves } if wanted < *middle => halves.0.contains(wanted),
            Self::Many { halves, .. } => halves.1.contains(wanted),
        }
    }

    /// Removes and returns the deliveries up to and including `last`.
    pub(super) fn split_through(&mut self, last: u64) -> Self {
        let (low, high) = match mem::take(self) {
            Self::Many { middle, halves } if last < (middle | (middle - 1)) => {
                let (mut low, mut high) = *halves;
                if last < middle {
                    let taken = low.split_through(last);
                    high.join(low);
                    (taken, high)
                } else {
                    low.join(high.split_through(last));
                    (low, high)
                }
            }
            one @ Self::One { tag, .. } if last < tag => (Self::Empty, one),
            all => (all, Self::Empty),
        };
        *self = high;
        low
    }

    /// Adds the deliveries of another set.
    pub(super) fn join(&mut self, mut other: Self) {
        if self.root() < other.root() {
            mem::swap(self, &mut other);
        }
        let (Some((half_width, ours)), Some((_, theirs))) = (self.root(), other.root()) else {
            return;
        };
        match self {
            // The other set lies within the range of this one.
            Self::Many { halves, .. } if (ours ^ theirs) / 2 < half_width => match other {
                Self::Many { middle, halves: others } if middle == ours => {
                    halves.0.join(others.0);
                    halves.1.join(others.1);
                }
                _ if theirs < ours => halves.0.join(other),
                _ => halves.1.join(other),
            },
            _ => {
                debug_assert_ne!(ours, theirs, "a delivery is in only one set");
                let Some(bit) = (ours ^ theirs).checked_ilog2() else { return };
                let this = mem::take(self);
                let halves = Box::new(if ours < theirs { (this, other) } else { (other, this) });
                *self = Self::Many { middle: ours.max(theirs) >> bit << bit, halves };
            }
        }
    }

    /// Returns each delivery's tag and slot, oldest first.
    pub(super) fn into_vec(self) -> Vec<(u64, Index)> {
        let mut all = Vec::new();
        self.append_to(&mut all);
        all
    }

    fn append_to(self, all: &mut Vec<(u64, Index)>) {
        match self {
            Self::Empty => {}
            Self::One { tag, index } => all.push((tag, index)),
            Self::Many { halves, .. } => {
                halves.0.append_to(all);
                halves.1.append_to(all);
            }
        }
    }

    /// Returns the width of each half's tag range, and the middle tag.
    fn root(&self) -> Option<(u64, u64)> {
        match self {
            Self::Empty => None,
            Self::One { tag, .. } => Some((0, *tag)),
            Self::Many { middle, .. } => Some((1 << middle.trailing_zeros(), *middle)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn tag() -> impl Strategy<Value = u64> {
        prop_oneof![0..40u64, u64::MAX - 8.., any::<u64>()]
    }

    proptest! {
        #[test]
        fn splits_and_joins_move_the_right_tags_and_keep_their_order(
            tags in prop::collection::btree_map(tag(), 0..3usize, 0..40),
            moves in prop::collection::vec((0..3usize, 0..3usize, tag()), 0..20),
        ) {
            let (mut sets, mut tags): ([TagSet; 3], _) = (Default::default(), tags);
            for ((&tag, &set), index) in tags.iter().zip(0..) {
                sets[set].join(TagSet::One { tag, index });
            }
            for (from, to, last) in moves {
                let taken = sets[from].split_through(last);
                sets[to].join(taken);
                for (_, set) in tags.range_mut(..=last).filter(|(_, set)| **set == from) {
                    *set = to;
                }
            }
            for (number, set) in sets.into_iter().enumerate() {
                prop_assert!(tags.iter().all(|(tag, of)| set.contains(*tag) == (*of == number)));
                let found: Vec<_> = set.into_vec().into_iter().map(|(_, index)| index).collect();
                let expected = tags.values().zip(0..).filter(|(of, _)| **of == number).map(|(_, index)| index);
                prop_assert_eq!(found, expected.collect::<Vec<Index>>());
            }
        }
    }
}
