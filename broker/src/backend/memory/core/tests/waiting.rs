//! Tests of the order in which waiting requests are served, and of workers that send.

use fastrand::Rng;

use super::capacity::{Decision, Demand};
use super::*;

const QUEUE_LEN: usize = 10_000;

/// Returns limits under which a queue fills up, and limits under which the memory does first.
fn small_limits() -> [MemoryLimits; 2] {
    [
        MemoryLimits { max_queue_len: QUEUE_LEN, ..MemoryLimits::default() },
        MemoryLimits { max_len: 200_000, ..MemoryLimits::default() },
    ]
}

fn worker(store: &mut Store, destination: &str) -> SessionId {
    let session = store.open(Arc::default());
    add_subscription(store, session, destination, &[("ack", "client"), ("prefetch-count", "1")]);
    session
}

/// Opens a session that fills a queue, and whose next message waits.
fn producer(store: &mut Store, destination: &str, len: usize) -> SessionId {
    let session = store.open(Arc::default());
    assert!(fill(store, session, destination, len, 1000) < 1000);
    session
}

fn ack(token: Token) -> MemoryStep {
    MemoryStep::Settle { outcome: Outcome::Consumed, deliveries: vec![token] }
}

fn consume_one(store: &mut Store, session: SessionId) {
    let token = fetch(store, session).unwrap();
    store.settle(Outcome::Consumed, &[token]);
}

#[test]
fn waiting_senders_take_turns() {
    let small_memory = MemoryLimits { max_len: 20_000, ..MemoryLimits::default() };
    for limits in small_limits().into_iter().take(1).chain([small_memory]) {
        for (destination, step) in
            [("/queue/a", 0), ("/topic/a", 0), ("/queue/a", 1), ("/topic/a", 1)]
        {
            let mut store = Store::new(limits.clone());
            let consumer = subscribe(&mut store, destination);
            let lengths = [3, 2, 1, 0].map(|index| 1000 + index * step);
            let senders = lengths.map(|len| producer(&mut store, destination, len));
            let mut accepted = [0; 4];
            for _ in 0..40 {
                consume_one(&mut store, consumer);
                for ((sender, len), accepted) in senders.iter().zip(lengths).zip(&mut accepted) {
                    if is_done(&mut store, *sender) {
                        *accepted += 1 + fill(&mut store, *sender, destination, len, 100);
                    }
                }
            }
            let expected = 10 - step..=10 + step;
            assert!(
                accepted.iter().all(|count| expected.contains(count)),
                "{accepted:?} {limits:?}"
            );
        }
    }
}

#[test]
fn commit_to_several_busy_queues_is_not_overtaken() {
    const QUEUES: [&str; 3] = ["/queue/a", "/queue/b", "/queue/c"];
    for limits in small_limits() {
        let mut store = Store::new(limits.clone());
        let workers = QUEUES.map(|queue| worker(&mut store, queue));
        let committer = store.open(Arc::default());
        for queue in QUEUES {
            assert_eq!(fill(&mut store, committer, queue, 1000, 5), 5);
        }
        let producers = QUEUES.map(|queue| producer(&mut store, queue, 1000));
        let commit = QUEUES.into_iter().flat_map(|queue| send(queue, 2000)).collect();
        assert_eq!(store.perform(committer, commit), None);
        let mut overtaking = 0;
        for index in (0..3).cycle() {
            consume_one(&mut store, workers[index]);
            for (producer, queue) in producers.into_iter().zip(QUEUES) {
                if is_done(&mut store, producer) {
                    overtaking += 1 + fill(&mut store, producer, queue, 1000, 100);
                }
            }
            assert!(overtaking < 12, "{limits:?}");
            if is_done(&mut store, committer) {
                break;
            }
        }
    }
}

#[test]
fn commit_that_waits_for_one_queue_does_not_block_another() {
    let [limits, _] = small_limits();
    for order in [["/queue/a", "/queue/b"], ["/queue/b", "/queue/a"]] {
        let [stuck, busy] = order;
        let mut store = Store::new(limits.clone());
        let consumer = worker(&mut store, busy);
        producer(&mut store, stuck, 1000);
        let committer = producer(&mut store, busy, 1000);
        withdraw(&mut store, committer);
        let commit = order.into_iter().flat_map(|queue| send(queue, 1000)).collect();
        assert_eq!(store.perform(committer, commit), None);
        let sender = producer(&mut store, busy, 1000);
        for _ in 0..20 {
            consume_one(&mut store, consumer);
            assert!(is_done(&mut store, sender) && !is_done(&mut store, committer));
            assert_eq!(fill(&mut store, sender, busy, 1000, 1), 0);
        }
    }
}

/// Each retry is larger than its job, and the producer's last message overshoots the limit.
#[test]
fn workers_can_send_to_the_full_queue_that_they_consume() {
    for limits in small_limits() {
        for order in ["commit", "send first", "ack first"] {
            let mut store = Store::new(limits.clone());
            let workers = [(); 3].map(|()| worker(&mut store, "/queue/a"));
            let sender = store.open(Arc::default());
            assert_eq!(fill(&mut store, sender, "/queue/a", 10, 8), 8);
            fill(&mut store, sender, "/queue/a", 7000, 100);
            for len in 20..60 {
                let jobs = workers.map(|worker| vec![ack(fetch(&mut store, worker).unwrap())]);
                let mut second_requests = Vec::new();
                for (worker, ack) in workers.into_iter().zip(jobs) {
                    let retry = send("/queue/a", len);
                    let (first, second) = match order {
                        "commit" => (retry.into_iter().chain(ack).collect(), Vec::new()),
                        "send first" => (retry, ack),
                        _ => (ack, retry),
                    };
                    assert_eq!(store.perform(worker, first), Some(Ok(())), "{order} {limits:?}");
                    second_requests.push((worker, second));
                }
                for (worker, steps) in second_requests {
                    assert_eq!(store.perform(worker, steps), Some(Ok(())), "{order} {limits:?}");
                }
                if is_done(&mut store, sender) {
                    fill(&mut store, sender, "/queue/a", 7000, 100);
                }
            }
        }
    }
}

#[test]
fn worker_exceeds_a_full_queue_by_at_most_its_jobs_and_twice_the_limit() {
    let [limits, _] = small_limits();
    for (mode, prefetch, expected) in [("auto", "9", 0), ("client", "2", 2), ("client", "99", 6)] {
        let mut store = Store::new(limits.clone());
        let sender = producer(&mut store, "/queue/a", 1000);
        withdraw(&mut store, sender);
        let headers = [("ack", mode), ("prefetch-count", prefetch)];
        add_subscription(&mut store, sender, "/queue/a", &headers);
        assert_eq!(fill(&mut store, sender, "/queue/a", 1000, 100), expected, "{mode} {prefetch}");
    }
}

#[test]
fn waiting_sender_proceeds_when_it_is_given_a_job() {
    let [limits, _] = small_limits();
    let mut store = Store::new(limits);
    let other = subscribe(&mut store, "/queue/a");
    producer(&mut store, "/queue/a", 1000);
    let idle = worker(&mut store, "/queue/a");
    assert_eq!(fill(&mut store, idle, "/queue/a", 1000, 1), 0);
    store.close(other, &[]);
    assert!(fetch(&mut store, idle).is_some() && is_done(&mut store, idle));
}

/// After every operation, the first request that waits for each queue must still be too large for it.
#[test]
fn random_operations_leave_no_fitting_request_waiting() {
    const DESTINATIONS: [&str; 5] = ["/queue/a", "/queue/b", "/queue/c", "/topic/a", "/topic/b"];
    let mut resumed = 0;
    for seed in 0..40 {
        let mut rng = Rng::with_seed(seed);
        let max_len = rng.usize(30_000..150_000);
        let limits = MemoryLimits {
            max_len,
            max_queue_len: QUEUE_LEN,
            max_queues: 16,
            ..Default::default()
        };
        let mut store = Store::new(limits);
        let join = |store: &mut Store, rng: &mut Rng| {
            let session = store.open(Arc::default());
            let mode = rng.choice(["auto", "client"]).unwrap();
            let headers = [("ack", mode), ("prefetch-count", rng.choice(["1", "5"]).unwrap())];
            add_subscription(store, session, rng.choice(DESTINATIONS).unwrap(), &headers);
            (session, Vec::new())
        };
        let mut clients: Vec<_> = (0..8).map(|_| join(&mut store, &mut rng)).collect();
        let mut now = Instant::now();
        for _ in 0..1000 {
            let client = &mut clients[rng.usize(..8)];
            let session = client.0;
            let unacknowledged = &mut client.1;
            resumed += usize::from(store.take_result(session) == Some(Ok(())));
            match rng.usize(..40) {
                0 => {
                    store.close(session, unacknowledged);
                    *client = join(&mut store, &mut rng);
                }
                1 => {
                    let departure = rng.choice([Departure::Orderly, Departure::Failed]).unwrap();
                    store.stop_deliveries(session, departure);
                }
                2 => store.time_out(session),
                3 | 4 => store.set_congested(session, rng.bool()),
                5 | 6 => {
                    now += STALL_CHECK;
                    store.check_wait(session, now);
                }
                7..15 => unacknowledged.extend(fetch(&mut store, session)),
                15..23 => {
                    let outcome =
                        if rng.u8(..5) == 0 { Outcome::GivenBack } else { Outcome::Consumed };
                    store.settle(outcome, &Vec::from_iter(unacknowledged.pop()));
                }
                _ if store.wait_lists.get(session).is_none() => {
                    let mut steps = Vec::from_iter(unacknowledged.pop().map(ack));
                    for _ in 0..rng.usize(1..4) {
                        steps.extend(send(rng.choice(DESTINATIONS).unwrap(), rng.usize(..3000)));
                    }
                    store.perform(session, steps);
                }
                _ => {}
            }
            assert!(store.usage.bytes() <= max_len, "seed {seed}");
            for (session, _) in &clients {
                let Some(waiter) = store.wait_lists.get(*session) else { continue };
                let name = &*waiter.shortage.queue;
                let first = store.wait_lists.first(name).unwrap();
                let demand =
                    Demand { name, queue: store.queue_named(name), bytes: first.shortage.bytes };
                let decision = store.decide(&first.sender, first.shortage.total, demand);
                assert!(matches!(decision, Decision::Wait(_)), "seed {seed}: {:?}", first.shortage);
            }
        }
        for (session, unacknowledged) in clients {
            store.close(session, &unacknowledged);
            assert_eq!(store.allowances.queues(session).count(), 0, "seed {seed}");
        }
        assert!(store.wait_lists.is_empty() && store.owned.is_empty() && store.backlogs.is_empty());
        assert_eq!(store.usage.bytes(), store.queues.values().map(Queue::bytes).sum::<usize>());
    }
    assert!(resumed > 500, "{resumed}");
}
