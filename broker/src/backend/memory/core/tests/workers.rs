//! Tests of when a worker yields to the other senders of its queue. No time passes in them.

use super::*;

const QUEUE: &str = "/queue/a";
const BODY_LEN: usize = 1000;

/// Returns a core whose queue is full at about 100 messages.
fn full_queue() -> Core {
    let mut core = Core::new(MemoryLimits { max_queue_len: 160_000, ..MemoryLimits::default() });
    let filler = producer(&mut core);
    withdraw(&mut core, filler);
    core
}

/// Opens a session whose SEND waits.
fn producer(core: &mut Core) -> SessionId {
    let session = core.open(Arc::default());
    assert!(fill(core, session, QUEUE, BODY_LEN, 1000) < 1000);
    session
}

fn consumer(core: &mut Core, prefetch: usize) -> SessionId {
    let session = core.open(Arc::default());
    let headers = [("ack", "client-individual"), ("prefetch-count", &prefetch.to_string())];
    add_subscription(core, session, QUEUE, &headers);
    session
}

fn acknowledge(core: &mut Core, session: SessionId) {
    let token = fetch(core, session).unwrap();
    core.settle(Outcome::Consumed, &[token]);
}

/// Sends `count` messages and then acknowledges one. Returns `false` if a SEND waits instead.
fn work(core: &mut Core, worker: SessionId, count: usize) -> bool {
    if fill(core, worker, QUEUE, BODY_LEN, count) < count {
        return false;
    }
    acknowledge(core, worker);
    true
}

/// Lets `worker` replace every message that it and `other` acknowledge, for at most 100 rounds.
/// Returns the round in which it has to wait.
fn replace_all(core: &mut Core, worker: SessionId, other: SessionId) -> Option<usize> {
    (0..100).find(|_| {
        acknowledge(core, other);
        !work(core, worker, 2)
    })
}

/// Returns a worker that has put the queue ten messages over its limit, and a second consumer.
fn overfill(core: &mut Core, prefetch: usize) -> (SessionId, SessionId) {
    let worker = consumer(core, prefetch);
    assert!((0..10).all(|_| work(core, worker, 2)));
    (worker, consumer(core, 1))
}

#[test]
fn worker_yields_after_taking_as_much_from_others_as_it_holds() {
    for prefetch in [2, 5, 20, 50] {
        let mut core = full_queue();
        let (worker, other) = overfill(&mut core, prefetch);
        let producer = producer(&mut core);
        let round = replace_all(&mut core, worker, other).unwrap();
        assert!((prefetch..prefetch + 3).contains(&round), "{prefetch}: {round}");
        for _ in 0..15 {
            acknowledge(&mut core, other);
        }
        assert!(is_done(&mut core, producer) && is_done(&mut core, worker), "{prefetch}");
    }
}

#[test]
fn worker_does_not_yield_if_no_sender_waits() {
    let mut core = full_queue();
    let (worker, other) = overfill(&mut core, 5);
    assert_eq!(replace_all(&mut core, worker, other), None);
}

#[test]
fn worker_does_not_yield_if_nobody_else_can_drain_the_queue() {
    for has_left in [true, false] {
        let mut core = full_queue();
        let (worker, other) = overfill(&mut core, 5);
        assert_eq!(replace_all(&mut core, worker, other), None);
        if has_left {
            core.close(other, &[]);
        } else {
            assert_eq!(fill(&mut core, other, QUEUE, BODY_LEN, 2), 1);
        }
        producer(&mut core);
        assert!((0..20).all(|_| work(&mut core, worker, 3)), "{has_left}");
    }
}

#[test]
fn sole_worker_keeps_its_allowance_beside_a_waiting_producer_and_an_idle_consumer() {
    for (prefetch, count) in [(2, 2), (3, 3), (5, 2), (20, 3)] {
        let mut core = full_queue();
        let worker = consumer(&mut core, prefetch);
        consumer(&mut core, 1);
        producer(&mut core);
        assert!((0..40).all(|_| work(&mut core, worker, count)), "{prefetch} {count}");
    }
}

#[test]
fn consumer_that_stalls_delays_a_worker_for_one_check() {
    let mut core = full_queue();
    let (worker, other) = overfill(&mut core, 5);
    assert_eq!(replace_all(&mut core, worker, other), None);
    producer(&mut core);
    assert!(!work(&mut core, worker, 2));
    core.check_wait(worker, Instant::now());
    assert!(is_done(&mut core, worker));
    acknowledge(&mut core, worker);
    assert!((0..20).all(|_| work(&mut core, worker, 3)));
}

/// However long the queue takes to drain, the worker's SEND never times out for having yielded.
#[test]
fn yielding_worker_sends_one_request_per_check_and_per_ack() {
    let mut core = full_queue();
    let (worker, other) = overfill(&mut core, 10);
    producer(&mut core);
    replace_all(&mut core, worker, other).unwrap();
    for _ in 0..3 {
        acknowledge(&mut core, other);
        core.check_wait(worker, Instant::now());
        assert!(is_done(&mut core, worker));
        acknowledge(&mut core, worker);
        assert_eq!(fill(&mut core, worker, QUEUE, BODY_LEN, 2), 1);
    }
}
