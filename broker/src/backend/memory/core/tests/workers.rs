//! Tests of a worker's allowance at a full queue. No time passes in them, so no timer can help.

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

/// The worker's ACKs come after its SENDs. If those waited, it would work at the other's pace.
#[test]
fn worker_keeps_its_allowance_whatever_the_pace_of_another_consumer() {
    for (prefetch, count) in [(2, 2), (3, 3), (5, 2), (20, 3)] {
        // The other consumer acknowledges a job in each of these first rounds, and then stalls.
        for active_rounds in [0, 1, 10, 40] {
            let mut store = full_queue();
            let worker = consumer(&mut store, prefetch);
            let other = consumer(&mut store, 1);
            producer(&mut store);
            for round in 0..40 {
                assert!(work(&mut store, worker, count), "{prefetch} {active_rounds}: {round}");
                if round < active_rounds {
                    acknowledge(&mut store, other);
                }
            }
        }
    }
}

#[test]
fn waiting_sender_gets_its_turn_once_the_follow_ups_are_done() {
    for rounds in [1, 10, 40] {
        let mut store = full_queue();
        let worker = consumer(&mut store, 3);
        let producer = producer(&mut store);
        for _ in 0..rounds {
            assert!(work(&mut store, worker, 2));
        }
        for _ in 0..rounds {
            acknowledge(&mut store, worker);
        }
        assert!(!is_done(&mut store, producer), "{rounds}");
        acknowledge(&mut store, worker);
        assert!(is_done(&mut store, producer), "{rounds}");
    }
}
