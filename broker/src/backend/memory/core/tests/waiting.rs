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

fn worker(core: &mut Core, destination: &str) -> SessionId {
    let session = core.open(Arc::default());
    add_subscription(core, session, destination, &[("ack", "client"), ("prefetch-count", "1")]);
    session
}

/// Opens a session that fills a queue, and whose next message waits.
fn producer(core: &mut Core, destination: &str, len: usize) -> SessionId {
    let session = core.open(Arc::default());
    assert!(fill(core, session, destination, len, 1000) < 1000);
    session
}

fn ack(token: Token) -> MemoryStep {
    MemoryStep::Settle { outcome: Outcome::Consumed, deliveries: vec![token] }
}

fn consume_one(core: &mut Core, session: SessionId) {
    let token = fetch(core, session).unwrap();
    core.settle(Outcome::Consumed, &[token]);
}

#[test]
fn waiting_senders_take_turns() {
    let small_memory = MemoryLimits { max_len: 20_000, ..MemoryLimits::default() };
    for limits in small_limits().into_iter().take(1).chain([small_memory]) {
        for (destination, step) in
            [("/queue/a", 0), ("/topic/a", 0), ("/queue/a", 1), ("/topic/a", 1)]
        {
            let mut core = Core::new(limits.clone());
            let consumer = subscribe(&mut core, destination);
            let lengths = [3, 2, 1, 0].map(|index| 1000 + index * step);
            let senders = lengths.map(|len| producer(&mut core, destination, len));
            let mut accepted = [0; 4];
            for _ in 0..40 {
                consume_one(&mut core, consumer);
                for ((sender, len), accepted) in senders.iter().zip(lengths).zip(&mut accepted) {
                    if is_done(&mut core, *sender) {
                        *accepted += 1 + fill(&mut core, *sender, destination, len, 100);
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
        let mut core = Core::new(limits.clone());
        let workers = QUEUES.map(|queue| worker(&mut core, queue));
        let committer = core.open(Arc::default());
        for queue in QUEUES {
            assert_eq!(fill(&mut core, committer, queue, 1000, 5), 5);
        }
        let producers = QUEUES.map(|queue| producer(&mut core, queue, 1000));
        let commit = QUEUES.into_iter().flat_map(|queue| send(queue, 2000)).collect();
        assert_eq!(core.perform(committer, commit), None);
        let mut overtaking = 0;
        for index in (0..3).cycle() {
            consume_one(&mut core, workers[index]);
            for (producer, queue) in producers.into_iter().zip(QUEUES) {
                if is_done(&mut core, producer) {
                    overtaking += 1 + fill(&mut core, producer, queue, 1000, 100);
                }
            }
            assert!(overtaking < 12, "{limits:?}");
            if is_done(&mut core, committer) {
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
        let mut core = Core::new(limits.clone());
        let consumer = worker(&mut core, busy);
        producer(&mut core, stuck, 1000);
        let committer = producer(&mut core, busy, 1000);
        withdraw(&mut core, committer);
        let commit = order.into_iter().flat_map(|queue| send(queue, 1000)).collect();
        assert_eq!(core.perform(committer, commit), None);
        let sender = producer(&mut core, busy, 1000);
        for _ in 0..20 {
            consume_one(&mut core, consumer);
            assert!(is_done(&mut core, sender) && !is_done(&mut core, committer));
            assert_eq!(fill(&mut core, sender, busy, 1000, 1), 0);
        }
    }
}

/// Each retry is larger than its job, and the producer's last message overshoots the limit.
#[test]
fn workers_can_send_to_the_full_queue_that_they_consume() {
    for limits in small_limits() {
        for order in ["commit", "send first", "ack first"] {
            let mut core = Core::new(limits.clone());
            let workers = [(); 3].map(|()| worker(&mut core, "/queue/a"));
            let sender = core.open(Arc::default());
            assert_eq!(fill(&mut core, sender, "/queue/a", 10, 8), 8);
            fill(&mut core, sender, "/queue/a", 7000, 100);
            for len in 20..60 {
                let jobs = workers.map(|worker| vec![ack(fetch(&mut core, worker).unwrap())]);
                let mut second_requests = Vec::new();
                for (worker, ack) in workers.into_iter().zip(jobs) {
                    let retry = send("/queue/a", len);
                    let (first, second) = match order {
                        "commit" => (retry.into_iter().chain(ack).collect(), Vec::new()),
                        "send first" => (retry, ack),
                        _ => (ack, retry),
                    };
                    assert_eq!(core.perform(worker, first), Some(Ok(())), "{order} {limits:?}");
                    second_requests.push((worker, second));
                }
                for (worker, steps) in second_requests {
                    assert_eq!(core.perform(worker, steps), Some(Ok(())), "{order} {limits:?}");
                }
                if is_done(&mut core, sender) {
                    fill(&mut core, sender, "/queue/a", 7000, 100);
                }
            }
        }
    }
}

#[test]
fn worker_exceeds_a_full_queue_by_at_most_its_jobs_and_twice_the_limit() {
    let [limits, _] = small_limits();
    for (mode, prefetch, expected) in [("auto", "9", 0), ("client", "2", 2), ("client", "99", 6)] {
        let mut core = Core::new(limits.clone());
        let sender = producer(&mut core, "/queue/a", 1000);
        withdraw(&mut core, sender);
        let headers = [("ack", mode), ("prefetch-count", prefetch)];
        add_subscription(&mut core, sender, "/queue/a", &headers);
        assert_eq!(fill(&mut core, sender, "/queue/a", 1000, 100), expected, "{mode} {prefetch}");
    }
}

#[test]
fn waiting_sender_proceeds_when_it_is_given_a_job() {
    let [limits, _] = small_limits();
    let mut core = Core::new(limits);
    let other = subscribe(&mut core, "/queue/a");
    producer(&mut core, "/queue/a", 1000);
    let idle = worker(&mut core, "/queue/a");
    assert_eq!(fill(&mut core, idle, "/queue/a", 1000, 1), 0);
    core.close(other, &[]);
    assert!(fetch(&mut core, idle).is_some() && is_done(&mut core, idle));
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
        let mut core = Core::new(limits);
        let join = |core: &mut Core, rng: &mut Rng| {
            let session = core.open(Arc::default());
            let mode = rng.choice(["auto", "client"]).unwrap();
            let headers = [("ack", mode), ("prefetch-count", rng.choice(["1", "5"]).unwrap())];
            add_subscription(core, session, rng.choice(DESTINATIONS).unwrap(), &headers);
            (session, Vec::new())
        };
        let mut clients: Vec<_> = (0..8).map(|_| join(&mut core, &mut rng)).collect();
        let mut now = Instant::now();
        for _ in 0..1000 {
            let client = &mut clients[rng.usize(..8)];
            let session = client.0;
            let held = &mut client.1;
            resumed += usize::from(core.take_result(session) == Some(Ok(())));
            match rng.usize(..40) {
                0 => {
                    core.close(session, held);
                    *client = join(&mut core, &mut rng);
                }
                1 => {
                    let departure = rng.choice([Departure::Orderly, Departure::Failed]).unwrap();
                    core.stop_deliveries(session, departure);
                }
                2 => core.time_out(session),
                3 | 4 => core.set_congested(session, rng.bool()),
                5 | 6 => {
                    now += STALL_CHECK;
                    core.check_wait(session, now);
                }
                7..15 => held.extend(fetch(&mut core, session)),
                15..23 => {
                    let outcome =
                        if rng.u8(..5) == 0 { Outcome::GivenBack } else { Outcome::Consumed };
                    core.settle(outcome, &Vec::from_iter(held.pop()));
                }
                _ if core.lines.get(session).is_none() => {
                    let mut steps = Vec::from_iter(held.pop().map(ack));
                    for _ in 0..rng.usize(1..4) {
                        steps.extend(send(rng.choice(DESTINATIONS).unwrap(), rng.usize(..3000)));
                    }
                    core.perform(session, steps);
                }
                _ => {}
            }
            assert!(core.usage.bytes() <= max_len, "seed {seed}");
            for (session, _) in &clients {
                let Some(waiter) = core.lines.get(*session) else { continue };
                let name = &*waiter.shortage.queue;
                let first = core.lines.first(name).unwrap();
                let demand =
                    Demand { name, queue: core.queue_named(name), bytes: first.shortage.bytes };
                let decision = core.decide(&first.sender, first.shortage.total, demand);
                assert!(matches!(decision, Decision::Wait(_)), "seed {seed}: {:?}", first.shortage);
            }
        }
        for (session, held) in clients {
            core.close(session, &held);
            assert_eq!(core.holdings.queues(session).count(), 0, "seed {seed}");
        }
        assert!(core.lines.is_empty() && core.owned.is_empty() && core.backlogs.is_empty());
        assert_eq!(core.usage.bytes(), core.queues.values().map(Queue::bytes).sum::<usize>());
    }
    assert!(resumed > 500, "{resumed}");
}
