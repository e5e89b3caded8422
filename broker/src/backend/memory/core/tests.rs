use bytes::Bytes;
use futures_util::FutureExt;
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

fn send(destination: &str, len: usize) -> Vec<Step> {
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
    let frame = headers.iter().fold(frame, |it, (name, value)| it.header(name, value)).build();
    let plan = Planner::new(PlannerConfig::default()).subscribe(frame.headers(), names::queue);
    let steps = steps(vec![Job::Carry { plan: plan.unwrap(), message: None }]);
    assert!(matches!(core.perform(session, steps, Pacing::On), Performed::Done));
}

fn fetch(core: &mut Core, session: SessionId) -> Option<Token> {
    let mut fetched = core.fetch(session);
    let first = fetched.pop_front()?;
    core.put_back(session, fetched);
    match first {
        Mail::Message(it) => Some(it.token),
        Mail::Cancelled(_) => None,
    }
}

/// Commits to queues that nobody reads, and to topics whose subscribers settle now and then.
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
    let (mut done, mut waiting, mut max) = (0, 0, 0);
    let start = Instant::now();
    let mut open = Vec::new();
    for _ in 0..20_000 {
        match random(8) {
            0 => {
                let session = subscribers[random(3)];
                open.extend(core::iter::from_fn(|| fetch(&mut core, session)));
            }
            1 if !open.is_empty() => {
                let token = open.swap_remove(random(open.len()));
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
                match core.perform(sender, commit, Pacing::On) {
                    Performed::Done => done += 1,
                    Performed::Full(steps) => {
                        waiting += 1;
                        core.check_for_stalls(sender, start + STALL_CHECK * waiting);
                        core.abandon(sender, steps);
                    }
                    Performed::Failed(_) => {}
                }
            }
        }
        max = max.max(core.usage.bytes());
        assert!(core.usage.bytes() <= MAX_LEN, "{}", core.usage.bytes());
    }
    assert!(done > 1000 && waiting > 1000 && max > MAX_LEN / 2, "{done} {waiting} {max}");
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
    core.perform(sender, send(), Pacing::On);
    let one = core.usage.bytes();
    let second = subscribe(&mut core, "/topic/a");
    core.perform(sender, send(), Pacing::On);
    assert_eq!(core.usage.bytes(), 2 * one + ENTRY_LEN);
    core.close(first, &[]);
    assert_eq!(core.usage.bytes(), one);
    core.close(second, &[]);
    assert_eq!(core.usage.bytes(), 0);
}

/// Sends until the sender has to wait, at most `max` times. Returns the number of accepted messages.
fn fill(core: &mut Core, sender: SessionId, destination: &str, len: usize, max: usize) -> usize {
    let accepted = |_: &usize| {
        matches!(core.perform(sender, send(destination, len), Pacing::On), Performed::Done)
    };
    (0..max).take_while(accepted).count()
}

/// Consumes all messages of a session and returns their number.
fn drain(core: &mut Core, session: SessionId) -> usize {
    core::iter::from_fn(|| fetch(core, session).map(|it| core.settle(Outcome::Consumed, &[it])))
        .count()
}

/// Takes the session's pending wake-up, if it has one.
fn is_woken(core: &Core, session: SessionId) -> bool {
    core.sessions[&session].wake.notified().now_or_never().is_some()
}

fn dropped(core: &Core) -> u64 {
    core.queues.values().map(|queue| queue.dropped).sum()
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
        let (bulk, mut overtaking) = (core.names["bulk"], 0);
        while let Some(job) = fetch(&mut core, session).filter(|it| it.queue == bulk) {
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
        assert!(accepted < 100 && !is_woken(&core, sender), "{accepted}");
        // However long the broker takes, that is not the subscriber's fault.
        for check in 0..3 {
            core.check_for_stalls(sender, Instant::now() + STALL_CHECK * check);
        }
        assert!(core.queues.values().all(|queue| !queue.is_stalled()));
        assert!(matches!(core.perform(session, send("/topic/a", 1), Pacing::Off), Performed::Done));
        assert_eq!(drain(&mut core, session), accepted + 1);
        assert!(is_woken(&core, sender));
    }
}

/// The scheduler runs woken tasks in the same order each time, so that order must not decide.
#[test]
fn waiting_senders_take_turns() {
    let small_queue = MemoryLimits { max_queue_len: 10_000, ..MemoryLimits::default() };
    let small_memory = MemoryLimits { max_len: 20_000, ..MemoryLimits::default() };
    for limits in [small_queue, small_memory] {
        for destination in ["/queue/a", "/topic/a"] {
            let mut core = Core::new(limits.clone());
            let consumer = subscribe(&mut core, destination);
            let senders = [(); 4].map(|()| core.open(Arc::default()));
            for sender in senders {
                fill(&mut core, sender, destination, 1000, 100);
            }
            let mut accepted = [0; 4];
            for _ in 0..40 {
                let token = fetch(&mut core, consumer).unwrap();
                core.settle(Outcome::Consumed, &[token]);
                for (sender, accepted) in senders.iter().zip(&mut accepted) {
                    if is_woken(&core, *sender) {
                        *accepted += fill(&mut core, *sender, destination, 1000, 100);
                    }
                }
            }
            assert_eq!(accepted, [10; 4], "{destination} {limits:?}");
        }
    }
}

#[test]
fn turn_passes_on_when_a_woken_sender_cannot_use_it() {
    for leaves in [true, false] {
        let mut core = Core::new(MemoryLimits { max_queue_len: 1, ..MemoryLimits::default() });
        let consumer = subscribe(&mut core, "/queue/b");
        let [first, second] = [(); 2].map(|()| core.open(Arc::default()));
        let commit = || ["/queue/a", "/queue/b"].into_iter().flat_map(|it| send(it, 1)).collect();
        assert!(matches!(core.perform(first, commit(), Pacing::On), Performed::Done));
        assert!(matches!(core.perform(first, commit(), Pacing::On), Performed::Full(_)));
        assert_eq!(fill(&mut core, second, "/queue/b", 1, 1), 0);
        assert_eq!(drain(&mut core, consumer), 1);
        assert!(is_woken(&core, first) && !is_woken(&core, second));
        if leaves {
            core.close(first, &[]);
        } else {
            assert!(matches!(core.perform(first, commit(), Pacing::On), Performed::Full(_)));
        }
        assert!(is_woken(&core, second));
    }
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
    let (sender, session) = (core.open(Arc::default()), subscribe(&mut core, "/topic/a"));
    assert_eq!(fill(&mut core, sender, "/topic/a", 5000, 10), 2);
    assert_eq!(core.fetch(session).len(), 2);
    let now = Instant::now();
    for (time, accepted) in [(now, 0), (now, 0), (now + STALL_CHECK, 10)] {
        core.check_for_stalls(sender, time);
        assert_eq!(fill(&mut core, sender, "/topic/a", 5000, 10), accepted);
    }
    assert_eq!(dropped(&core), 10);
}

#[test]
fn stalled_subscribers_give_up_memory_that_an_active_one_needs() {
    let mut core = Core::new(MemoryLimits { max_len: 1_000_000, ..MemoryLimits::default() });
    let [sender, stalled] = [(); 2].map(|()| core.open(Arc::default()));
    for topic in (0..30).map(|number| format!("/topic/{number}")) {
        add_subscription(&mut core, stalled, &topic, &[("ack", "client"), ("prefetch-count", "1")]);
        fill(&mut core, sender, &topic, 5000, 5);
    }
    let active = subscribe(&mut core, "/topic/a");
    for check in 0..2 {
        assert_eq!((fill(&mut core, sender, "/topic/a", 9000, 1), dropped(&core)), (0, 0));
        core.check_for_stalls(sender, Instant::now() + STALL_CHECK * check);
    }
    assert_eq!(fill(&mut core, sender, "/topic/a", 9000, 1), 1);
    assert_eq!(drain(&mut core, active), 1);
}

#[test]
fn subscribers_that_never_acknowledge_leave_memory_for_others() {
    let mut core = Core::new(MemoryLimits { max_len: 1_000_000, ..MemoryLimits::default() });
    let (sender, mut now) = (core.open(Arc::default()), Instant::now());
    for topic in (0..12).map(|number| format!("/topic/{number}")) {
        let session = subscribe(&mut core, &topic);
        for _ in 0..200 {
            fill(&mut core, sender, &topic, 5000, 1);
            core.fetch(session);
            now += STALL_CHECK;
            core.check_for_stalls(sender, now);
        }
        assert!(core.waiting.is_empty());
    }
    for destination in ["/topic/a", "/queue/a"] {
        let session = subscribe(&mut core, destination);
        assert_eq!(fill(&mut core, sender, destination, 50_000, 1), 1);
        assert_eq!(drain(&mut core, session), 1);
    }
}
