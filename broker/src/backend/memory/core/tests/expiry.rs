//! Tests of expiry while queues or memory are full, and of its timer.

use core::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::task::yield_now;
use tokio::time::{advance, sleep};

use super::*;
use crate::backend::Backend;
use crate::backend::memory::{Memory, lock};

const SECOND: Duration = Duration::from_secs(1);
const EXPIRES: (&str, &str) = ("expiration", "1000");
const LEN: usize = 1000;

fn route_to(queue: &str) -> [(&str, &str); 2] {
    [("x-dead-letter-exchange", ""), ("x-dead-letter-routing-key", queue)]
}

fn expiring(destination: &str) -> Vec<MemoryStep> {
    send_with(destination, &[EXPIRES], LEN)
}

/// Creates an empty queue whose dead letters go to `target`.
fn declare(store: &mut Store, name: &str, target: &str) {
    let session = store.open(Arc::default());
    add_subscription(store, session, &format!("/queue/{name}"), &route_to(target));
    store.close(session, &[]);
}

/// Sends expiring messages until one has to wait. Returns their number and the waiting sender.
fn fill_expiring(store: &mut Store, destination: &str) -> (usize, SessionId) {
    let sender = store.open(Arc::default());
    let accepted = |_: &usize| store.perform(sender, expiring(destination)) == Some(Ok(()));
    ((0..10_000).take_while(accepted).count(), sender)
}

/// Does what the timer task would do now.
fn run_timer(store: &mut Store) {
    while store.schedule.alarm().is_some_and(|alarm| alarm <= Instant::now()) {
        store.expire(Instant::now());
    }
}

/// Returns the numbers of ready and of unacknowledged messages.
fn counts(store: &Store, name: &str) -> (usize, usize) {
    let record = store.queue_named(name).unwrap().record();
    (record.ready, record.unacknowledged)
}

/// Returns a store in which a queue is full with four messages.
fn small_queues() -> Store {
    Store::new(MemoryLimits { max_queue_len: 6000, ..MemoryLimits::default() })
}

#[tokio::test(start_paused = true)]
async fn expiry_gives_a_waiting_sender_its_capacity_and_its_whole_time_to_live() {
    for mut store in [small_queues(), store()] {
        let (_, sender) = fill_expiring(&mut store, "/queue/a");
        advance(Duration::from_millis(999)).await;
        run_timer(&mut store);
        assert!(!is_done(&mut store, sender));
        advance(Duration::from_millis(1)).await;
        run_timer(&mut store);
        assert!(is_done(&mut store, sender));
        assert_eq!(counts(&store, "a"), (1, 0));
        assert_eq!(store.schedule.alarm(), Some(Instant::now() + SECOND));
    }
}

#[tokio::test(start_paused = true)]
async fn expired_message_is_not_delivered_while_the_timer_is_late() {
    let mut store = Store::new(MemoryLimits::default());
    let session = store.open(Arc::default());
    // These fill the mailbox, so the next message is assigned by a fetch.
    assert_eq!(fill(&mut store, session, "/queue/a", 1, 256), 256);
    store.perform(session, expiring("/queue/a"));
    assert_eq!(fill(&mut store, session, "/queue/a", 1, 1), 1);
    let reader = subscribe(&mut store, "/queue/a");
    advance(SECOND).await;
    assert_eq!(drain(&mut store, reader), 256);
    run_timer(&mut store);
    assert_eq!(drain(&mut store, reader), 1);
    assert_eq!(store.usage.bytes(), 0);
}

#[tokio::test(start_paused = true)]
async fn letters_wait_for_a_full_queue_without_holding_up_other_messages() {
    let mut store = small_queues();
    let sender = store.open(Arc::default());
    declare(&mut store, "a", "dead");
    assert_eq!(fill(&mut store, sender, "/queue/dead", 20_000, 1), 1);
    for _ in 0..3 {
        store.perform(sender, expiring("/queue/a"));
    }
    assert_eq!(fill(&mut store, sender, "/queue/a", 1, 1), 1);
    advance(SECOND).await;
    run_timer(&mut store);
    assert_eq!((counts(&store, "a"), store.schedule.alarm()), ((1, 3), None));
    let reader = subscribe(&mut store, "/queue/a");
    assert_eq!(drain(&mut store, reader), 1);

    let reader = subscribe(&mut store, "/queue/dead");
    let letters = drain(&mut store, reader);
    run_timer(&mut store);
    assert_eq!(letters + drain(&mut store, reader), 1 + 3);
    assert_eq!(store.usage.bytes(), 0);
}

#[tokio::test(start_paused = true)]
async fn unread_dead_letters_make_the_senders_of_their_old_queue_wait() {
    let mut store = small_queues();
    let sender = store.open(Arc::default());
    declare(&mut store, "a", "dead");
    declare(&mut store, "dead", "a");
    let mut accepted = 0;
    while accepted < 100 && store.perform(sender, expiring("/queue/a")).is_some() {
        accepted += 1;
        advance(SECOND).await;
        run_timer(&mut store);
    }
    assert_eq!((accepted, counts(&store, "a"), counts(&store, "dead")), (12, (0, 4), (8, 0)));
}

#[tokio::test(start_paused = true)]
async fn stalled_subscriber_of_dead_letters_does_not_block_the_senders_of_their_old_queue() {
    let mut store = small_queues();
    let owner = store.open(Arc::default());
    let route = [("x-dead-letter-exchange", "amq.topic"), ("x-dead-letter-routing-key", "dead")];
    add_subscription(&mut store, owner, "/queue/a", &route);
    store.close(owner, &[]);
    let subscriber = store.open(Arc::default());
    add_subscription(&mut store, subscriber, "/topic/dead", &[("ack", "client")]);

    let sender = store.open(Arc::default());
    let mut accepted = 0;
    while accepted < 100 && store.perform(sender, expiring("/queue/a")).is_some() {
        accepted += 1;
        advance(SECOND).await;
        run_timer(&mut store);
        // The subscriber reads, and has credit left, but acknowledges nothing.
        fetch(&mut store, subscriber);
    }
    assert_eq!((accepted, counts(&store, "a")), (12, (0, 4)));
    for _ in 0..3 {
        advance(STALL_CHECK).await;
        store.check_wait(sender, Instant::now());
        run_timer(&mut store);
    }
    assert!(is_done(&mut store, sender));
}

#[tokio::test(start_paused = true)]
async fn full_queues_that_dead_letter_to_each_other_swap_their_messages() {
    let mut store = small_queues();
    for (name, target) in [("a", "b"), ("b", "a")] {
        declare(&mut store, name, target);
        let (_, sender) = fill_expiring(&mut store, &format!("/queue/{name}"));
        withdraw(&mut store, sender);
    }
    advance(SECOND).await;
    run_timer(&mut store);
    assert_eq!([counts(&store, "a"), counts(&store, "b")], [(4, 0); 2]);
    assert_eq!(store.schedule.alarm(), None);
}

#[tokio::test(start_paused = true)]
async fn backlog_that_fills_the_memory_becomes_dead_letters() {
    let mut store = store();
    declare(&mut store, "a", "dead");
    declare(&mut store, "dead", "a");
    let (count, _) = fill_expiring(&mut store, "/queue/a");
    advance(SECOND).await;
    run_timer(&mut store);
    assert_eq!(counts(&store, "dead"), (count, 0));
}

#[tokio::test(start_paused = true)]
async fn waiting_letter_ends_with_either_of_its_queues() {
    for (deleted, left, expected) in [("a", "dead", (1, 0)), ("dead", "a", (0, 0))] {
        let mut store = small_queues();
        let sender = store.open(Arc::default());
        declare(&mut store, "a", "dead");
        assert_eq!(fill(&mut store, sender, "/queue/dead", 20_000, 1), 1);
        store.perform(sender, expiring("/queue/a"));
        advance(SECOND).await;
        run_timer(&mut store);
        assert_eq!(store.wait_lists.len(), 1);
        store.perform(sender, vec![MemoryStep::Delete { queue: deleted.into() }]);
        run_timer(&mut store);
        assert_eq!((counts(&store, left), store.wait_lists.len()), (expected, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn expiry_does_not_make_a_stalled_subscriber_active() {
    let mut store = store();
    let session = store.open(Arc::default());
    add_subscription(
        &mut store,
        session,
        "/topic/a",
        &[("ack", "client"), ("prefetch-count", "1")],
    );
    for _ in 0..2 {
        store.perform(session, expiring("/topic/a"));
    }
    for _ in 0..2 {
        store.check_for_stalls(Instant::now());
        advance(STALL_CHECK).await;
    }
    run_timer(&mut store);
    assert!(store.queues.values().all(|queue| queue.is_stalled() && queue.ready_bytes() == 0));
}

#[tokio::test(start_paused = true)]
async fn timer_is_set_only_while_the_head_of_a_queue_can_expire() {
    let mut store = store();
    let sender = store.open(Arc::default());
    assert_eq!(fill(&mut store, sender, "/queue/a", 1, 1), 1);
    store.perform(sender, expiring("/queue/a"));
    let alarm = store.watch_schedule().unwrap();
    let deadline = Some(Instant::now() + SECOND);
    assert_eq!(*alarm.borrow(), None);

    let reader = store.open(Arc::default());
    add_subscription(&mut store, reader, "/queue/a", &[("ack", "client"), ("prefetch-count", "1")]);
    assert_eq!(*alarm.borrow(), deadline);
    assert_eq!(drain(&mut store, reader), 2);
    assert_eq!(*alarm.borrow(), None);

    store.perform(sender, expiring("/queue/b"));
    assert_eq!(*alarm.borrow(), deadline);
    store.perform(sender, vec![MemoryStep::Delete { queue: "b".into() }]);
    assert_eq!(*alarm.borrow(), None);
}

/// Every message that is accepted must be consumed exactly once, from one queue or another.
#[tokio::test(start_paused = true)]
async fn no_message_is_lost_in_a_ring_of_dead_letter_routes() {
    const NAMES: [&str; 3] = ["a", "b", "c"];
    for seed in 0..20 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let limits = MemoryLimits { max_queue_len: 12_000, ..store().limits };
        let mut store = Store::new(limits);
        for (name, target) in NAMES.into_iter().zip(["b", "c", "a"]) {
            declare(&mut store, name, target);
        }
        let sender = store.open(Arc::default());
        let mut held = 0;
        for _ in 0..1000 {
            let queue = format!("/queue/{}", NAMES[rng.usize(..NAMES.len())]);
            match rng.u8(..8) {
                0 => advance(Duration::from_millis(rng.u64(..50))).await,
                1 => store.expire(Instant::now()),
                2 | 3 => {
                    let reader = subscribe(&mut store, &queue);
                    let tokens = Vec::from_iter(fetch(&mut store, reader));
                    if rng.bool() {
                        held -= store.settle(Outcome::Consumed, &tokens).len();
                    }
                    store.close(reader, &[]);
                }
                _ => {
                    let millis = rng.u8(..100).to_string();
                    let send = send_with(&queue, &[("expiration", &millis)], rng.usize(..3000));
                    match store.perform(sender, send) {
                        Some(result) => held += usize::from(result.is_ok()),
                        None => withdraw(&mut store, sender),
                    }
                }
            }
            assert!(store.usage.bytes() <= MAX_LEN, "seed {seed}");
        }
        advance(SECOND).await;
        let readers = NAMES.map(|name| subscribe(&mut store, &format!("/queue/{name}")));
        let mut consumed = 0;
        for _ in 0..held {
            run_timer(&mut store);
            consumed += readers.iter().map(|reader| drain(&mut store, *reader)).sum::<usize>();
        }
        assert_eq!(consumed, held, "seed {seed}");
        assert_eq!((store.usage.bytes(), store.schedule.alarm()), (0, None), "seed {seed}");
    }
}

#[test]
fn one_task_expires_messages_on_each_runtime_in_turn_and_ends_with_the_backend() {
    let runtime =
        || Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let tasks = || Handle::current().metrics().num_alive_tasks();
    let expire_many = async |memory: &Memory| {
        let channels = [(); 2].map(|()| memory.open(([127, 0, 0, 1], 1).into(), "session"));
        assert_eq!(tasks(), 1);
        // The task first sleeps until a later deadline.
        let later = send_with("/queue/later", &[("expiration", "60000")], 0);
        lock(&memory.store).perform(channels[0].session, later);
        yield_now().await;
        for _ in 0..500 {
            lock(&memory.store).perform(channels[0].session, expiring("/queue/a"));
        }
        sleep(2 * SECOND).await;
        assert_eq!(counts(&lock(&memory.store), "a"), (0, 0));
    };
    let memory = Memory::new(MemoryLimits::default());
    runtime().block_on(expire_many(&memory));
    runtime().block_on(async {
        expire_many(&memory).await;
        drop(memory);
        sleep(SECOND).await;
        assert_eq!(tasks(), 0);
    });
}
