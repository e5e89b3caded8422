//! Tests of limits, lag and slow subscribers, with the helpers for all tests of the core.

mod waiting;
mod workers;

use bytes::Bytes;
use stomp_proto::destination::{Planner, PlannerConfig};
use stomp_proto::{Command, Frame};

use super::*;
use crate::backend::interface::{Job, Outgoing};
use crate::backend::memory::limits::STALL_CHECK;
use crate::backend::memory::message::ENTRY_LEN;
use crate::backend::memory::step::steps;
use crate::names;

const MAX_LEN: usize = 64_000;
const QUEUES: usize = 4;

fn core() -> Core {
    let limits = MemoryLimits { max_len: MAX_LEN, max_queues: QUEUES, ..Default::default() };
    Core::new(limits)
}

/// Returns the steps of a SEND with a body of `len` bytes.
fn send(destination: &str, len: usize) -> Vec<MemoryStep> {
    let frame = Frame::builder(Command::Send).header("destination", destination).build();
    let plan = Planner::new(PlannerConfig::default()).send(frame.headers(), names::queue);
    let body = Bytes::from(vec![b'x'; len]);
    let message = Some(Outgoing { headers: frame.headers(), body: &body });
    steps(vec![Job::Carry { plan: plan.unwrap(), message }])
}

fn subscribe(core: &mut Core, destination: &str) -> SessionId {
    let session = core.open(Arc::default());
    add_subscription(core, session, destination, &[("ack", "client")]);
    session
}

fn add_subscription(
    core: &mut Core,
    session: SessionId,
    destination: &str,
    headers: &[(&str, &str)],
) {
    let frame = Frame::builder(Command::Subscribe)
        .header("destination", destination)
        .header("id", destination);
    let frame =
        headers.iter().fold(frame, |frame, (name, value)| frame.header(name, value)).build();
    let plan = Planner::new(PlannerConfig::default()).subscribe(frame.headers(), names::queue);
    let steps = steps(vec![Job::Carry { plan: plan.unwrap(), message: None }]);
    assert_eq!(core.perform(session, steps), Some(Ok(())));
}

/// Takes one message from a session's mailbox.
fn fetch(core: &mut Core, session: SessionId) -> Option<Token> {
    let mut fetched = core.fetch(session);
    let first = fetched.pop_front()?;
    core.put_back(session, fetched);
    match first {
        Mail::Message(message) => Some(message.token),
        Mail::Cancelled(_) => None,
    }
}

/// Commits to queues that nobody reads, and to topics whose subscribers acknowledge occasionally.
#[test]
fn memory_limit_is_never_exceeded() {
    let mut core = core();
    let sender = core.open(Arc::new(Notify::new()));
    let topics = ["/topic/a", "/topic/a", "/topic/b"];
    let subscribers = topics.map(|topic| subscribe(&mut core, topic));
    // Knuth's linear congruential generator, with a fixed seed.
    let mut state: u64 = 1;
    let mut random = |max: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        usize::try_from(state >> 40).unwrap() % max
    };
    let mut done = 0;
    let mut waiting = 0;
    let mut peak = 0;
    let start = Instant::now();
    let mut unacknowledged = Vec::new();
    for _ in 0..20_000 {
        match random(8) {
            0 => {
                let session = subscribers[random(3)];
                unacknowledged.extend(core::iter::from_fn(|| fetch(&mut core, session)));
            }
            1 if !unacknowledged.is_empty() => {
                let token = unacknowledged.swap_remove(random(unacknowledged.len()));
                core.settle(Outcome::Consumed, &[token]);
            }
            2 => {
                let session = subscribe(&mut core, &format!("/queue/{}", random(QUEUES)));
                let tokens = Vec::from_iter(fetch(&mut core, session));
                core.settle(Outcome::Consumed, &tokens);
                core.close(session, &[]);
            }
            _ => {
                let largest = [100, 3000, 30_000][random(3)];
                let commit: Vec<_> = (0..=random(4))
                    .flat_map(|_| {
                        let all = ["/queue/0", "/queue/1", "/queue/2", "/queue/3"];
                        let destination = [&all[..], &topics].concat()[random(7)];
                        send(destination, random(largest))
                    })
                    .collect();
                match core.perform(sender, commit) {
                    Some(Ok(())) => done += 1,
                    None => {
                        waiting += 1;
                        core.check_wait(sender, start + STALL_CHECK * waiting);
                        withdraw(&mut core, sender);
                    }
                    Some(Err(_)) => {}
                }
            }
        }
        peak = peak.max(core.usage.bytes());
        assert!(core.usage.bytes() <= MAX_LEN, "{}", core.usage.bytes());
    }
    assert!(done > 1000 && waiting > 1000 && peak > MAX_LEN / 2, "{done} {waiting} {peak}");
    for session in subscribers {
        core.close(session, &[]);
    }
    for queue in 0..QUEUES {
        let session = subscribe(&mut core, &format!("/queue/{queue}"));
        while let Some(token) = fetch(&mut core, session) {
            core.settle(Outcome::Consumed, &[token]);
        }
    }
    assert_eq!(core.usage.bytes(), 0);
}

#[test]
fn shared_message_counts_once_plus_its_entries() {
    let mut core = core();
    let sender = core.open(Arc::new(Notify::new()));
    let first = subscribe(&mut core, "/topic/a");
    let send = || send("/topic/a", 1000);
    core.perform(sender, send());
    let one = core.usage.bytes();
    let second = subscribe(&mut core, "/topic/a");
    core.perform(sender, send());
    assert_eq!(core.usage.bytes(), 2 * one + ENTRY_LEN);
    core.close(first, &[]);
    assert_eq!(core.usage.bytes(), one);
    core.close(second, &[]);
    assert_eq!(core.usage.bytes(), 0);
}

/// Sends until a message has to wait, at most `max` times. Returns the number of accepted messages.
fn fill(core: &mut Core, sender: SessionId, destination: &str, len: usize, max: usize) -> usize {
    let accepted = |_: &usize| core.perform(sender, send(destination, len)) == Some(Ok(()));
    (0..max).take_while(accepted).count()
}

/// Ends a session's wait, whatever its result.
fn withdraw(core: &mut Core, sender: SessionId) {
    core.time_out(sender);
    core.take_result(sender);
}

/// Consumes all messages of a session and returns their number.
fn drain(core: &mut Core, session: SessionId) -> usize {
    let mut count = 0;
    while let Some(token) = fetch(core, session) {
        core.settle(Outcome::Consumed, &[token]);
        count += 1;
    }
    count
}

/// Takes the result of a request that has waited, and returns whether there was one.
fn is_done(core: &mut Core, session: SessionId) -> bool {
    core.take_result(session).map(Result::unwrap).is_some()
}

fn dropped(core: &Core) -> u64 {
    assert_eq!(core.dropped, core.queues.values().map(|queue| queue.dropped).sum::<u64>());
    core.dropped
}

#[test]
fn backlog_does_not_starve_other_subscriptions() {
    for destinations in [["/queue/bulk", "/topic/control"], ["/topic/control", "/queue/bulk"]] {
        let mut core = Core::new(MemoryLimits::default());
        let [sender, session] = [(); 2].map(|()| core.open(Arc::default()));
        for destination in destinations {
            add_subscription(&mut core, session, destination, &[("ack", "client")]);
        }
        assert_eq!(fill(&mut core, sender, "/queue/bulk", 1, 2000), 2000);
        assert_eq!(fill(&mut core, sender, "/topic/control", 1, 1), 1);
        let bulk = core.names["bulk"];
        let mut overtaking = 0;
        while let Some(job) = fetch(&mut core, session).filter(|token| token.queue == bulk) {
            core.settle(Outcome::Consumed, &[job]);
            overtaking += 1;
        }
        // The topic message waits for at most a full mailbox plus one more message of the backlog.
        assert!(overtaking <= 257, "{overtaking}");
    }
}

#[test]
fn sender_waits_while_delivery_lags() {
    for mode in ["auto", "client"] {
        let mut core = Core::new(MemoryLimits::default());
        let [sender, session] = [(); 2].map(|()| core.open(Arc::default()));
        add_subscription(&mut core, session, "/topic/a", &[("ack", mode)]);
        let accepted = fill(&mut core, sender, "/topic/a", 10_000, 100);
        assert!(accepted < 100 && !is_done(&mut core, sender), "{accepted}");
        // A delay in the broker's own delivery must not mark the subscriber as stalled.
        for check in 0..3 {
            core.check_for_stalls(Instant::now() + STALL_CHECK * check);
        }
        assert!(core.queues.values().all(|queue| !queue.is_stalled()));
        assert_eq!(fill(&mut core, session, "/topic/a", 1, 1), 0);
        core.check_wait(session, Instant::now());
        assert!(is_done(&mut core, session) && !is_done(&mut core, sender));
        assert_eq!(drain(&mut core, session), accepted + 2);
        assert!(is_done(&mut core, sender));
    }
}

#[test]
fn sender_stops_waiting_for_a_subscriber_that_becomes_congested() {
    let mut core = Core::new(MemoryLimits::default());
    let sender = core.open(Arc::default());
    let session = subscribe(&mut core, "/topic/a");
    assert!(fill(&mut core, sender, "/topic/a", 10_000, 100) < 100);
    core.set_congested(session, true);
    assert!(is_done(&mut core, sender));
}

#[test]
fn blocked_subscriber_loses_messages_and_delays_no_sender() {
    let small_queue = MemoryLimits { max_queue_len: 100_000, ..MemoryLimits::default() };
    let small_memory = MemoryLimits { max_len: 200_000, ..MemoryLimits::default() };
    for limits in [small_queue, small_memory] {
        for mode in ["auto", "client"] {
            let mut core = Core::new(limits.clone());
            let [sender, session] = [(); 2].map(|()| core.open(Arc::default()));
            add_subscription(
                &mut core,
                session,
                "/topic/a",
                &[("ack", mode), ("prefetch-count", "1")],
            );
            core.set_congested(session, mode == "auto");
            assert_eq!(fill(&mut core, sender, "/topic/a", 1000, 500), 500);
            assert!(dropped(&core) > 400);
            assert_eq!(drain(&mut core, session) as u64, 500 - dropped(&core));
        }
    }
}

#[test]
fn idle_consumers_are_served_while_another_queue_fills_the_pool() {
    let mut core = core();
    let sender = core.open(Arc::default());
    assert!(fill(&mut core, sender, "/queue/unread", 100, 1000) < 1000);
    withdraw(&mut core, sender);
    let len = 2 * core.limits.share();
    for destination in ["/topic/a", "/queue/a"] {
        let session = subscribe(&mut core, destination);
        assert_eq!(fill(&mut core, sender, destination, len, 1), 1);
        assert_eq!(drain(&mut core, session), 1);
    }
}

#[test]
fn subscriber_that_never_acknowledges_delays_a_sender_only_briefly() {
    let mut core = Core::new(MemoryLimits { max_queue_len: 10_000, ..MemoryLimits::default() });
    let sender = core.open(Arc::default());
    let session = subscribe(&mut core, "/topic/a");
    assert_eq!(fill(&mut core, sender, "/topic/a", 5000, 10), 2);
    assert_eq!(core.fetch(session).len(), 2);
    let now = Instant::now();
    for (time, is_accepted) in [(now, false), (now, false), (now + STALL_CHECK, true)] {
        core.check_wait(sender, time);
        assert_eq!(is_done(&mut core, sender), is_accepted);
    }
    assert_eq!(fill(&mut core, sender, "/topic/a", 5000, 9), 9);
    assert_eq!(dropped(&core), 10);
}

#[test]
fn every_memory_shortage_reclaims_from_stalled_subscribers() {
    for (destination, has_consumer) in [("/topic/a", true), ("/queue/a", true), ("/queue/a", false)]
    {
        let mut core = Core::new(MemoryLimits { max_len: 1_000_000, ..MemoryLimits::default() });
        let [sender, stalled] = [(); 2].map(|()| core.open(Arc::default()));
        for topic in (0..30).map(|number| format!("/topic/{number}")) {
            let headers = [("ack", "client"), ("prefetch-count", "1")];
            add_subscription(&mut core, stalled, &topic, &headers);
            fill(&mut core, sender, &topic, 5000, 5);
            withdraw(&mut core, sender);
        }
        if has_consumer {
            subscribe(&mut core, destination);
        }
        assert_eq!(fill(&mut core, sender, destination, 9000, 1), 0);
        for check in 0..2 {
            assert!(!is_done(&mut core, sender) && dropped(&core) == 0);
            core.check_wait(sender, Instant::now() + STALL_CHECK * check);
        }
        assert!(is_done(&mut core, sender), "{destination}");
        // Only what was needed is dropped, and the next shortage does not wait for another check.
        let before = dropped(&core);
        assert_eq!(fill(&mut core, sender, "/queue/b", 9000, 20), 20);
        assert!(dropped(&core) > before);
    }
}

#[test]
fn subscribers_that_never_acknowledge_leave_memory_for_others() {
    let mut core = Core::new(MemoryLimits { max_len: 1_000_000, ..MemoryLimits::default() });
    let sender = core.open(Arc::default());
    let mut now = Instant::now();
    for topic in (0..12).map(|number| format!("/topic/{number}")) {
        let session = subscribe(&mut core, &topic);
        for _ in 0..200 {
            if core.lines.is_empty() {
                core.take_result(sender);
                fill(&mut core, sender, &topic, 5000, 1);
            }
            core.fetch(session);
            now += STALL_CHECK;
            core.check_wait(sender, now);
        }
        assert!(core.lines.is_empty());
    }
    for destination in ["/topic/a", "/queue/a"] {
        let session = subscribe(&mut core, destination);
        assert_eq!(fill(&mut core, sender, destination, 50_000, 1), 1);
        assert_eq!(drain(&mut core, session), 1);
    }
}
