//! Tests of NACKs that publish dead letters while memory is short.

use super::*;

const TO_DEAD: [(&str, &str); 3] =
    [("ack", "client"), ("x-dead-letter-exchange", ""), ("x-dead-letter-routing-key", "dead")];
const JOB_LEN: usize = 5000;

/// Returns a store whose queue `dead` has used up its share, and a worker for `jobs`.
fn store_with_worker(headers: &[(&str, &str)]) -> (Store, SessionId) {
    let limits = MemoryLimits { max_len: 1_000_000, max_queues: 125, ..Default::default() };
    let mut store = Store::new(limits);
    let worker = store.open(Arc::default());
    assert_eq!(fill(&mut store, worker, "/queue/dead", JOB_LEN, 1), 1);
    add_subscription(&mut store, worker, "/queue/jobs", headers);
    (store, worker)
}

/// Adds queues with one message each, until more than `level` bytes are in use.
fn use_memory(store: &mut Store, level: usize) {
    let session = store.open(Arc::default());
    let mut names = (0..).map(|number| format!("/queue/{number}"));
    while store.usage.bytes() <= level {
        let name = names.next().unwrap();
        add_subscription(store, session, &name, &[("ack", "client")]);
        let is_large = store.usage.bytes() + 10_000 < store.limits.pool_for_consumers();
        assert_eq!(fill(store, session, &name, if is_large { 9000 } else { 1000 }, 1), 1);
    }
}

fn reject(store: &mut Store, worker: SessionId, deliveries: Vec<Token>) -> Option<Performed> {
    store.perform(worker, vec![MemoryStep::Settle { outcome: Outcome::Rejected, deliveries }])
}

#[test]
fn backlog_becomes_dead_letters_however_much_memory_is_in_use() {
    for level in [500_000, 625_000, 750_000] {
        for batch in [1, 20] {
            let (mut store, worker) = store_with_worker(&TO_DEAD);
            assert_eq!(fill(&mut store, worker, "/amq/queue/jobs", JOB_LEN, 20), 20);
            use_memory(&mut store, level);
            let before = store.usage.bytes();
            let jobs: Vec<_> = core::iter::from_fn(|| fetch(&mut store, worker)).collect();
            for jobs in jobs.chunks(batch) {
                assert_eq!(reject(&mut store, worker, jobs.to_vec()), Some(Ok(())), "{level}");
                assert_eq!(store.usage.bytes(), before);
            }
            assert_eq!(store.queue_named("dead").unwrap().record().ready, 21);
        }
    }
}

#[test]
fn dead_letter_of_a_backlog_can_be_rejected_again() {
    let (mut store, worker) = store_with_worker(&TO_DEAD);
    let first = store.open(Arc::default());
    let to_jobs = [TO_DEAD[0], TO_DEAD[1], ("x-dead-letter-routing-key", "jobs")];
    add_subscription(&mut store, first, "/queue/first", &to_jobs);
    assert_eq!(fill(&mut store, first, "/amq/queue/first", JOB_LEN, 1), 1);
    use_memory(&mut store, 750_000);
    for session in [first, worker] {
        let job = fetch(&mut store, session).unwrap();
        assert_eq!(reject(&mut store, session, vec![job]), Some(Ok(())));
    }
}

/// A small message for an empty queue is accepted up to the limit, so without a bound these rounds
/// would move all memory into the dead-letter queue.
#[test]
fn worker_that_rejects_every_new_job_leaves_the_second_half_to_others() {
    let (mut store, worker) = store_with_worker(&TO_DEAD);
    let sender = store.open(Arc::default());
    loop {
        assert_eq!(fill(&mut store, sender, "/amq/queue/jobs", 1000, 1), 1);
        let job = fetch(&mut store, worker).unwrap();
        if reject(&mut store, worker, vec![job]).is_none() {
            break;
        }
    }
    // The last letter and the waiting job exceed the half.
    assert!((500_000..503_000).contains(&store.usage.bytes()), "{}", store.usage.bytes());
    assert_eq!(fill(&mut store, sender, "/queue/other", 1000, 1), 1);

    let reader = subscribe(&mut store, "/amq/queue/dead");
    let letter = fetch(&mut store, reader).unwrap();
    assert!(!is_done(&mut store, worker));
    store.settle(Outcome::Consumed, &[letter]);
    assert!(is_done(&mut store, worker));
}

#[test]
fn dead_letter_for_several_queues_needs_memory_for_its_further_entries() {
    for (level, expected) in [(500_000, Some(Ok(()))), (625_000, None)] {
        let (mut store, worker) =
            store_with_worker(&[("ack", "client"), ("x-dead-letter-exchange", "amq.fanout")]);
        for _ in 0..2 {
            let reader = store.open(Arc::default());
            add_subscription(&mut store, reader, "/exchange/amq.fanout", &[("exclusive", "false")]);
        }
        assert_eq!(fill(&mut store, worker, "/exchange/amq.fanout", JOB_LEN, 1), 1);
        assert_eq!(fill(&mut store, worker, "/amq/queue/jobs", JOB_LEN, 2), 2);
        use_memory(&mut store, level);
        let added = if expected.is_some() { 2 * ENTRY_LEN } else { 0 };
        let after = store.usage.bytes() + added;
        let jobs = core::iter::from_fn(|| fetch(&mut store, worker)).collect();
        assert_eq!(reject(&mut store, worker, jobs), expected, "{level}");
        assert_eq!(store.usage.bytes(), after);
    }
}

#[test]
fn dead_letter_of_a_message_that_another_queue_keeps_needs_memory() {
    let (mut store, worker) = store_with_worker(&TO_DEAD);
    add_subscription(&mut store, worker, "/topic/a", &TO_DEAD);
    let other = subscribe(&mut store, "/topic/a");
    assert_eq!(fill(&mut store, other, "/topic/a", JOB_LEN, 1), 1);
    use_memory(&mut store, 750_000);
    let message = fetch(&mut store, worker).unwrap();
    assert_eq!(reject(&mut store, worker, vec![message]), None);
}
