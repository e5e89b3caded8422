//! A trie of topic patterns, in which `*` matches one word and `#` any number of words.

use alloc::collections::{BTreeMap, BTreeSet};
use core::mem;

use smallvec::{SmallVec, smallvec};
use stomp_proto::SharedStr;

use super::queue::QueueId;

/// The numbers of leading words of a routing key that a pattern prefix can match, in ascending
/// order. Tracking all of them at once visits each node at most once, without backtracking.
type Offsets = SmallVec<[usize; 8]>;

/// A node of the trie.
///
/// A chain without branches is a single node, so a pattern adds at most two nodes however long it is.
#[derive(Debug, Default)]
pub(super) struct Patterns {
    /// The words on the edge from the parent. Empty only at the root.
    label: Vec<SharedStr>,
    /// The child nodes, keyed by the first word of their label.
    children: BTreeMap<SharedStr, Self>,
    /// The queues whose pattern ends here.
    queues: BTreeSet<QueueId>,
}

impl Patterns {
    pub(super) fn is_empty(&self) -> bool {
        self.children.is_empty() && self.queues.is_empty()
    }

    pub(super) fn insert(&mut self, pattern: &[&str], queue: QueueId) {
        let common = self.label.iter().zip(pattern).take_while(|(a, b)| a.as_str() == **b).count();
        let label = self.label.split_off(common);
        if let Some(first) = label.first().cloned() {
            let children = mem::take(&mut self.children);
            let queues = mem::take(&mut self.queues);
            self.children.insert(first, Self { label, children, queues });
        }
        let Some(rest @ [first, ..]) = pattern.get(common..) else {
            self.queues.insert(queue);
            return;
        };
        let child = self.children.entry(SharedStr::new(first)).or_insert_with(|| Self {
            label: rest.iter().map(|word| SharedStr::new(word)).collect(),
            ..Self::default()
        });
        child.insert(rest, queue);
    }

    /// Removes a pattern that was inserted for `queue`.
    pub(super) fn remove(&mut self, pattern: &[&str], queue: QueueId) {
        let Some(rest @ [first, ..]) = pattern.get(self.label.len()..) else {
            self.queues.remove(&queue);
            return;
        };
        let Some(child) = self.children.get_mut(*first) else { return };
        child.remove(rest, queue);
        if child.queues.is_empty() && child.children.len() <= 1 {
            match child.children.pop_first() {
                Some((_, only)) => {
                    child.label.extend(only.label);
                    child.children = only.children;
                    child.queues = only.queues;
                }
                None => {
                    self.children.remove(*first);
                }
            }
        }
    }

    /// Appends the queues of every pattern that matches `key`.
    pub(super) fn find(&self, key: &[&str], found: &mut Vec<QueueId>) {
        self.visit(key, smallvec![0], found);
    }

    fn visit(&self, key: &[&str], mut offsets: Offsets, found: &mut Vec<QueueId>) {
        let mut runs = self.label.split(|word| word.as_str() == "#").peekable();
        while let Some(run) = runs.next() {
            let mut ends = offsets.iter().filter_map(|start| match_run(run, key, *start));
            let Some(first) = ends.next() else { return };
            offsets = match runs.peek() {
                // The `#` that follows reaches every later offset from the earliest match.
                Some(_) => (first..=key.len()).collect(),
                None => [first].into_iter().chain(ends).collect(),
            };
        }
        if offsets.last() == Some(&key.len()) {
            found.extend(&self.queues);
        }
        let next_words = offsets.iter().filter_map(|offset| key.get(*offset).copied());
        let mut edges: SmallVec<[&str; 8]> = next_words.chain(["*", "#"]).collect();
        edges.sort_unstable();
        edges.dedup();
        for child in edges.into_iter().filter_map(|word| self.children.get(word)) {
            child.visit(key, offsets.clone(), found);
        }
    }
}

/// Splits a pattern or routing key at its dots.
///
/// As in RabbitMQ, an empty key has no words, whereas `a..b` has three.
pub(super) fn words(key: &str) -> SmallVec<[&str; 8]> {
    if key.is_empty() {
        return SmallVec::new();
    }
    key.split('.').collect()
}

/// Matches pattern words other than `#` at `start`, and returns the offset after them.
fn match_run(run: &[SharedStr], key: &[&str], start: usize) -> Option<usize> {
    let end = start + run.len();
    let mut pairs = run.iter().map(SharedStr::as_str).zip(key.get(start..end)?);
    pairs.all(|(wanted, word)| wanted == "*" || wanted == *word).then_some(end)
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;

    fn find(trie: &Patterns, key: &[&str]) -> Vec<QueueId> {
        let mut found = Vec::new();
        trie.find(key, &mut found);
        found.sort();
        found
    }

    fn matches(pattern: &str, key: &str) -> bool {
        let mut trie = Patterns::default();
        trie.insert(&words(pattern), QueueId(0));
        find(&trie, &words(key)) == [QueueId(0)]
    }

    fn matches_by_definition(pattern: &[&str], key: &[&str]) -> bool {
        match (pattern, key) {
            (["#", rest @ ..], _) => {
                (0..=key.len()).any(|n| matches_by_definition(rest, &key[n..]))
            }
            ([wanted, rest @ ..], [word, key @ ..]) => {
                ["*", word].contains(wanted) && matches_by_definition(rest, key)
            }
            _ => pattern.is_empty() && key.is_empty(),
        }
    }

    fn nodes(trie: &Patterns) -> usize {
        1 + trie.children.values().map(nodes).sum::<usize>()
    }

    #[test]
    fn trie_matches_the_definition_and_stays_compact() {
        let mut rng = Rng::with_seed(1);
        let random = |rng: &mut Rng| -> Vec<_> {
            (0..rng.usize(..7)).map(|_| ["a", "b", "", "*", "#"][rng.usize(..5)]).collect()
        };
        let mut trie = Patterns::default();
        let mut bound = Vec::new();
        for queue in (0..3000).map(QueueId) {
            let pattern = random(&mut rng);
            trie.insert(&pattern, queue);
            bound.push((pattern, queue));
            while bound.len() > rng.usize(..100) {
                let (pattern, queue) = bound.remove(rng.usize(..bound.len()));
                trie.remove(&pattern, queue);
            }
            let key = random(&mut rng);
            let matching = bound.iter().filter(|(pattern, _)| matches_by_definition(pattern, &key));
            let expected: Vec<_> = matching.map(|(_, queue)| *queue).collect();
            assert_eq!(find(&trie, &key), expected, "{key:?} in {bound:?}");
            assert!(nodes(&trie) <= 1 + 2 * bound.len());
        }
    }

    #[test]
    fn star_matches_one_word_and_hash_any_number() {
        for (pattern, fitting, unfit) in [
            ("a.b", &["a.b"][..], &["a", "a.b.c", "a.c", "A.b", ""][..]),
            ("", &[""], &["a", "."]),
            ("*", &["a"], &["a.b", ""]),
            ("*.*", &["a.b", "a.", "."], &["a", ""]),
            ("a.*.c", &["a.b.c", "a..c"], &["a.c", "a.b.b.c"]),
            ("#", &["", "a", "a.b.c"], &[]),
            ("a.#", &["a", "a.b", "a.b.c"], &["b", "ab"]),
            ("#.c", &["c", "a.c", "a.c.c"], &["a", "c.a"]),
            ("#.a.#.b.#", &["a.b", "x.a.y.b.z", "a.a.b.b"], &["b.a", "a", "b"]),
            ("#.*", &["a", "a.b"], &[""]),
            ("a.#.#.b", &["a.b", "a.x.b"], &["a", "a.b.c"]),
            ("*.#.*", &["a.b", "a.b.c"], &["a"]),
            ("a*", &["a*"], &["ab"]),
        ] {
            for key in fitting {
                assert!(matches(pattern, key), "{pattern} {key}");
            }
            for key in unfit {
                assert!(!matches(pattern, key), "{pattern} {key}");
            }
        }
    }

    #[test]
    fn many_hashes_cause_no_exponential_backtracking() {
        let pattern = vec!["#.a"; 2000].join(".") + ".b";
        let key = vec!["a"; 4000].join(".");
        assert!(!matches(&pattern, &key));
    }
}
