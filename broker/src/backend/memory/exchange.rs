//! Exchanges, which map a routing key to the queues bound with it.

use alloc::collections::{BTreeMap, BTreeSet};

use stomp_proto::SharedStr;

use super::patterns::{Patterns, words};
use super::queue::QueueId;

/// The built-in exchanges. Clients cannot declare others.
#[derive(Debug)]
pub(super) struct Exchanges {
    all: [(&'static str, Exchange); 5],
    /// The bindings of each queue, so that deleting one does not scan all exchanges.
    bound: BTreeMap<QueueId, BTreeSet<(usize, SharedStr)>>,
    bindings: usize,
}

#[derive(Debug)]
struct Exchange {
    kind: ExchangeKind,
    bindings: Bindings,
    /// The wildcard bindings of a topic exchange.
    patterns: Patterns,
}

type Bindings = BTreeMap<SharedStr, BTreeSet<QueueId>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExchangeKind {
    Direct,
    Topic,
    Fanout,
}

impl Exchanges {
    pub(super) fn new() -> Self {
        let exchange =
            |kind| Exchange { kind, bindings: BTreeMap::new(), patterns: Patterns::default() };
        let all = [
            ("amq.direct", exchange(ExchangeKind::Direct)),
            ("amq.topic", exchange(ExchangeKind::Topic)),
            ("amq.fanout", exchange(ExchangeKind::Fanout)),
            // STOMP binds without arguments, so a headers exchange matches every message.
            ("amq.headers", exchange(ExchangeKind::Fanout)),
            ("amq.match", exchange(ExchangeKind::Fanout)),
        ];
        Self { all, bound: BTreeMap::new(), bindings: 0 }
    }

    pub(super) fn exists(&self, name: &str) -> bool {
        self.all.iter().any(|(known, _)| *known == name)
    }

    /// Returns the total number of bindings.
    pub(super) fn bindings(&self) -> usize {
        self.bindings
    }

    pub(super) fn is_bound(&self, name: &str, key: &str, queue: QueueId) -> bool {
        let Some(index) = self.all.iter().position(|(known, _)| *known == name) else {
            return false;
        };
        self.bound.get(&queue).is_some_and(|bound| bound.contains(&(index, SharedStr::new(key))))
    }

    /// Returns the queues that match a routing key, without duplicates.
    pub(super) fn route(&self, name: &str, key: &str) -> Vec<QueueId> {
        let exchange = self.all.iter().find(|(known, _)| *known == name);
        exchange.map_or_else(Vec::new, |(_, exchange)| exchange.route(key))
    }

    pub(super) fn bind(&mut self, name: &str, key: &SharedStr, queue: QueueId) {
        let exchange = self.all.iter_mut().enumerate().find(|(_, (known, _))| *known == name);
        let Some((index, (_, exchange))) = exchange else { return };
        let is_new = self.bound.entry(queue).or_default().insert((index, key.clone()));
        if !is_new {
            return;
        }
        if exchange.kind == ExchangeKind::Topic && is_pattern(key) {
            exchange.patterns.insert(&words(key), queue);
        } else {
            exchange.bindings.entry(key.clone()).or_default().insert(queue);
        }
        self.bindings += 1;
    }

    /// Removes all bindings of a queue.
    pub(super) fn unbind(&mut self, queue: QueueId) {
        for (index, key) in self.bound.remove(&queue).unwrap_or_default() {
            let Some((_, exchange)) = self.all.get_mut(index) else { continue };
            if let Some(queues) = exchange.bindings.get_mut(&key) {
                queues.remove(&queue);
                if queues.is_empty() {
                    exchange.bindings.remove(&key);
                }
            } else {
                exchange.patterns.remove(&words(&key), queue);
            }
            self.bindings -= 1;
        }
    }
}

impl Exchange {
    fn route(&self, key: &str) -> Vec<QueueId> {
        let mut queues: Vec<_> = match self.kind {
            ExchangeKind::Direct | ExchangeKind::Topic => self
                .bindings
                .get(key)
                .map_or_else(Vec::new, |queues| queues.iter().copied().collect()),
            ExchangeKind::Fanout => self.bindings.values().flatten().copied().collect(),
        };
        if !self.patterns.is_empty() {
            self.patterns.find(&words(key), &mut queues);
        }
        queues.sort_unstable();
        queues.dedup();
        queues
    }
}

/// Whether one of the dot-separated words is a wildcard.
fn is_pattern(pattern: &str) -> bool {
    pattern.split('.').any(|word| matches!(word, "*" | "#"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: QueueId = QueueId(1);
    const SECOND: QueueId = QueueId(2);

    fn bound(bindings: &[(&str, &str, QueueId)]) -> Exchanges {
        let mut exchanges = Exchanges::new();
        for (exchange, key, queue) in bindings {
            exchanges.bind(exchange, &SharedStr::new(key), *queue);
        }
        exchanges
    }

    fn assert_unbound(exchanges: &Exchanges) {
        assert_eq!(exchanges.bindings(), 0);
        for (name, exchange) in &exchanges.all {
            assert!(exchange.bindings.is_empty() && exchange.patterns.is_empty(), "{name}");
        }
        assert!(exchanges.bound.is_empty());
    }

    #[test]
    fn overlapping_bindings_route_once() {
        let exchanges = bound(&[
            ("amq.topic", "a.b", FIRST),
            ("amq.topic", "a.*", FIRST),
            ("amq.topic", "#", FIRST),
            ("amq.topic", "a.b", SECOND),
            ("amq.direct", "a.*", SECOND),
            ("amq.fanout", "a", FIRST),
            ("amq.fanout", "b", FIRST),
        ]);
        for (exchange, key, queues) in [
            ("amq.topic", "a.b", &[FIRST, SECOND][..]),
            ("amq.topic", "a.c", &[FIRST]),
            ("amq.direct", "a.*", &[SECOND]),
            ("amq.direct", "a.b", &[]),
            ("amq.fanout", "c", &[FIRST]),
            ("amq.headers", "a", &[]),
        ] {
            assert_eq!(exchanges.route(exchange, key), queues, "{exchange} {key}");
        }
    }

    #[test]
    fn bindings_are_counted_once_and_end_with_their_queue() {
        let bindings = [
            ("amq.topic", "a.b", FIRST),
            ("amq.topic", "a.b", FIRST),
            ("amq.topic", "a.*", FIRST),
            ("amq.topic", "a.*", SECOND),
            ("amq.fanout", "a.*", FIRST),
            ("nowhere", "a", FIRST),
        ];
        let mut exchanges = bound(&bindings);
        assert_eq!(exchanges.bindings(), 4);
        exchanges.unbind(FIRST);
        assert_eq!(exchanges.bindings(), 1);
        assert_eq!(exchanges.route("amq.topic", "a.b"), [SECOND]);
        assert_eq!(exchanges.route("amq.fanout", "a.*"), []);
        exchanges.unbind(FIRST);
        exchanges.unbind(SECOND);
        assert_unbound(&exchanges);
    }

    #[test]
    fn empty_pattern_gets_only_the_empty_key_and_ends_with_its_queue() {
        let mut exchanges = bound(&[("amq.topic", "", FIRST), ("amq.topic", "*", SECOND)]);
        for (key, queues) in [("", &[FIRST][..]), ("a", &[SECOND]), (".", &[])] {
            assert_eq!(exchanges.route("amq.topic", key), queues, "{key}");
        }
        exchanges.unbind(FIRST);
        assert_eq!(exchanges.route("amq.topic", ""), []);
        assert_eq!(exchanges.route("amq.topic", "a"), [SECOND]);
        exchanges.unbind(SECOND);
        assert_unbound(&exchanges);
    }

    #[test]
    fn wildcard_must_be_a_whole_word() {
        for (pattern, expected) in
            [("", false), ("a.b", false), ("a*.#b", false), ("*", true), ("a.#", true)]
        {
            assert_eq!(is_pattern(pattern), expected, "{pattern}");
        }
    }
}
