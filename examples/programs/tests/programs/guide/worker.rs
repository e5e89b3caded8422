//! The guide's worker leaves early, so it runs many times against one backlog.

use std::iter::repeat_n;

use crate::broker::{Broker, on_every_broker};
use crate::quorum::worker;

/// More than the 20 deliveries after which a quorum queue deletes a message.
const RUNS: usize = 25;
const BACKLOG: usize = 500;
/// A run can empty the queue, and the next one would wait for ever without new orders.
const ORDERS_PER_RUN: usize = 40;
const PREFETCH: usize = 10;

on_every_broker!(repeated_runs_answer_or_keep_each_order);

async fn repeated_runs_answer_or_keep_each_order(broker: &Broker) {
    let orders = broker.queue().await;
    let answers = broker.queue().await;
    broker.fill(&orders, repeat_n("tea?".to_owned(), BACKLOG)).await;
    for run in 0..RUNS {
        broker.fill(&orders, repeat_n("tea?".to_owned(), ORDERS_PER_RUN)).await;
        let most_held = worker::run(broker.socket(), &orders, &answers, PREFETCH);
        assert!(most_held <= PREFETCH, "run {run} held {most_held} orders");
    }
    let answered = broker.drain(&answers).await.len();
    let sent = BACKLOG + RUNS * ORDERS_PER_RUN;
    let kept = broker.drain_until(&orders, |kept| answered + kept.len() >= sent).await.len();
    println!("{:?}: {answered} orders answered, {kept} kept", broker.kind);
    assert!(answered >= RUNS);
    assert_eq!(answered + kept, sent);
}
