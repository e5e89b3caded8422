//! The requests that wait for a receipt, ordered by receipt number.

use alloc::collections::{BTreeMap, VecDeque};

/// An ordered map that is fastest when numbers are added and removed in ascending order.
///
/// That order needs only a queue. To reach any other position, the entries before it move to a tree.
/// Each entry moves at most once, so every order takes amortised logarithmic time.
///
/// Invariant: `queue` is sorted, and its numbers are greater than all in `overtaken`.
#[derive(Debug)]
pub(super) struct PendingMap<T> {
    overtaken: BTreeMap<u64, T>,
    queue: VecDeque<(u64, T)>,
}

impl<T> PendingMap<T> {
    pub(super) fn new() -> Self {
        Self { overtaken: BTreeMap::new(), queue: VecDeque::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.overtaken.len() + self.queue.len()
    }

    /// Iterates in ascending order of numbers.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        let overtaken = self.overtaken.iter().map(|(number, value)| (*number, value));
        overtaken.chain(self.queue.iter().map(|(number, value)| (*number, value)))
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        if self.is_above_all(number) {
            return false;
        }
        self.overtaken.contains_key(&number)
            || self.queue.binary_search_by_key(&number, |(number, _)| *number).is_ok()
    }

    /// Adds a number that is not in the map.
    pub(super) fn insert(&mut self, number: u64, value: T) {
        debug_assert!(!self.contains(number), "the caller has checked for a duplicate");
        if self.is_above_all(number) {
            self.queue.push_back((number, value));
        } else {
            self.overtake(number);
            self.overtaken.insert(number, value);
        }
    }

    /// Removes and returns the value of `number` if it satisfies `predicate`.
    pub(super) fn remove_if(&mut self, number: u64, predicate: impl Fn(&T) -> bool) -> Option<T> {
        self.overtake(number);
        match self.queue.front() {
            Some((first, value)) if *first == number && predicate(value) => {
                self.queue.pop_front().map(|(_, value)| value)
            }
            _ if self.overtaken.get(&number).is_some_and(predicate) => {
                self.overtaken.remove(&number)
            }
            _ => None,
        }
    }

    /// Frees most unused memory.
    pub(super) fn shrink(&mut self) {
        // An empty tree keeps its root node.
        if self.overtaken.is_empty() {
            self.overtaken = BTreeMap::new();
        }
        if self.queue.len() * 4 < self.queue.capacity() {
            self.queue.shrink_to_fit();
        }
    }

    fn is_above_all(&self, number: u64) -> bool {
        match self.queue.back() {
            Some((last, _)) => *last < number,
            None => self.overtaken.last_key_value().is_none_or(|(last, _)| *last < number),
        }
    }

    /// Moves the entries below `number` from the queue to the tree.
    fn overtake(&mut self, number: u64) {
        while let Some((first, value)) = self.queue.pop_front_if(|(first, _)| *first < number) {
            self.overtaken.insert(first, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_an_ordered_map(steps in vec((0..4u8, 0..12u64), 0..80)) {
            let mut map = PendingMap::new();
            let mut model = BTreeMap::new();
            for (value, (operation, number)) in steps.into_iter().enumerate() {
                prop_assert_eq!(map.contains(number), model.contains_key(&number));
                match operation {
                    0 => prop_assert_eq!(map.remove_if(number, |_| true), model.remove(&number)),
                    1 => prop_assert_eq!(map.remove_if(number, |_| false), None),
                    _ if model.contains_key(&number) => map.shrink(),
                    _ => {
                        map.insert(number, value);
                        model.insert(number, value);
                    }
                }
                prop_assert_eq!(map.len(), model.len());
                prop_assert!(map.iter().eq(model.iter().map(|(number, value)| (*number, value))));
            }
        }
    }

    #[test]
    fn a_missing_receipt_does_not_make_the_queue_grow() {
        let mut map = PendingMap::new();
        map.insert(1, ());
        for number in 2..1000 {
            map.insert(number, ());
            assert_eq!(map.remove_if(number, |()| true), Some(()));
        }
        assert_eq!((map.overtaken.len(), map.queue.len()), (1, 0));
        assert!(map.queue.capacity() <= 4);
    }

    #[test]
    fn shrinking_frees_the_memory_of_a_burst_whose_last_receipt_is_missing() {
        let mut map = PendingMap::new();
        for number in 0..1000 {
            map.insert(number, ());
        }
        for number in 0..999 {
            map.remove_if(number, |()| true);
        }
        map.shrink();
        assert!(map.queue.capacity() <= 4 && map.contains(999));
    }
}
