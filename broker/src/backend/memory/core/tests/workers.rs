//! Tests of when a worker yields to the other senders of its queue. No time passes in them.

use super::*;

const QUEUE: &str = "/queue/a";
const BODY_LEN: usize = 1000;

/// Returns a store whose queue is full at about 100 messages.
fn full_queue() -> Store {
    let mut store = Store::new(MemoryLimits { max_queue_len: 160_000, ..MemoryLimits::default() });
    let filler = producer(&mut store);
    withdraw(&mut store, filler);
    store
}

/// Opens a session whose SEND waits.
fn producer(store: &mut Store) -> SessionId {
    let session = store.open(Arc::default());
    assert!(fill(store, session, QUEUE, BODY_LEN, 1000) < 1000);
    session
}

fn consumer(store: &mut Store, prefetch: usize) -> SessionId {
    let session = store.open(Arc::default());
    let headers = [("ack", "client-individual"), ("prefetch-count", &prefetch.to_string())];
    add_subscription(store, session, QUEUE, &headers);
    session
}

fn acknowledge(store: &mut Store, session: SessionId) {
    let token = fetch(store, session).unwrap();
    store.settle(Outcome::Consumed, &[token]);
}

/// Sends `count` messages and then acknowledges one. Returns `false` if a SEND waits instead.
fn work(store: &mut Store, worker: SessionId, count: usize) -> bool {
    if fill(store, worker, QUEUE, BODY_LEN, count) < count {
        return false;
    }
    acknowledge(store, worker);
    true
}

/// Lets `worker` replace every message that it and `other` acknowledge, for at most 100 rounds.
/// Returns the round in which it has to wait.
fn replace_all(store: &mut Store, worker: SessionId, other: SessionId) -> Option<usize> {
    (0..100).find(|_| {
        acknowledge(store, other);
        !work(store, worker, 2)
    })
}

/// Returns a worker that has put the queue ten messages over its limit, and a second consumer.
fn overfill(store: &mut Store, prefetch: usize) -> (SessionId, SessionId) {
    let worker = consumer(store, prefetch);
    assert!((0..10).all(|_| work(store, worker, 2)));
    (worker, consumer(store, 1))
}

#[test]
fn worker_yields_after_taking_as_much_from_others_as_it_holds() {
    for prefetch in [2, 5, 20, 50] {
        let mut store = full_queue();
        let (worker, other) = overfill(&mut store, prefetch);
        let producer = producer(&mut store);
        let round = replace_all(&mut store, worker, other).unwrap();
        assert!((prefetch..prefetch + 3).contains(&round), "{prefetch}: {round}");
        for _ in 0..15 {
            acknowledge(&mut store, other);
        }
        assert!(is_done(&mut store, producer) && is_done(&mut store, worker), "{prefetch}");
    }
}

#[test]
fn worker_does_not_yield_if_no_sender_waits() {
    let mut store = full_queue();
    let (worker, other) = overfill(&mut store, 5);
    assert_eq!(replace_all(&mut store, worker, other), None);
}

#[test]
fn worker_does_not_yield_if_nobody_else_can_drain_the_queue() {
    for has_left in [true, false] {
        let mut store = full_queue();
        let (worker, other) = overfill(&mut store, 5);
        assert_eq!(replace_all(&mut store, worker, other), None);
        if has_left {
            store.close(other, &[]);
        } else {
            assert_eq!(fill(&mut store, other, QUEUE, BODY_LEN, 2), 1);
        }
        producer(&mut store);
        assert!((0..20).all(|_| work(&mut store, worker, 3)), "{has_left}");
    }
}

#[test]
fn sole_worker_keeps_its_allowance_beside_a_waiting_producer_and_an_idle_consumer() {
    for (prefetch, count) in [(2, 2), (3, 3), (5, 2), (20, 3)] {
        let mut store = full_queue();
        let worker = consumer(&mut store, prefetch);
        consumer(&mut store, 1);
        producer(&mut store);
        assert!((0..40).all(|_| work(&mut store, worker, count)), "{prefetch} {count}");
    }
}

#[test]
fn consumer_that_stalls_delays_a_worker_for_one_check() {
    let mut store = full_queue();
    let (worker, other) = overfill(&mut store, 5);
    assert_eq!(replace_all(&mut store, worker, other), None);
    producer(&mut store);
    assert!(!work(&mut store, worker, 2));
    store.check_wait(worker, Instant::now());
    assert!(is_done(&mut store, worker));
    acknowledge(&mut store, worker);
    assert!((0..20).all(|_| work(&mut store, worker, 3)));
}

/// However long the queue takes to drain, the worker's SEND never times out for having yielded.
#[test]
fn yielding_worker_sends_one_request_per_check_and_per_ack() {
    let mut store = full_queue();
    let (worker, other) = overfill(&mut store, 10);
    producer(&mut store);
    replace_all(&mut store, worker, other).unwrap();
    for _ in 0..3 {
        acknowledge(&mut store, other);
        store.check_wait(worker, Instant::now());
        assert!(is_done(&mut store, worker));
        acknowledge(&mut store, worker);
        assert_eq!(fill(&mut store, worker, QUEUE, BODY_LEN, 2), 1);
    }
}
