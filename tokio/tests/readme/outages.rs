//! Runs the README's worker with a database that is down for a while.
//!
//! `tests/interop` has the outages of the broker.

use core::cell::{Cell, RefCell};
use core::time::Duration;
use std::collections::BTreeSet;

use stomp_tokio::Config;
use stomp_tokio::testing::Broker;
use tokio::time::sleep;

use crate::{config_for, url, with_timeout};

/// Makes the last step of the unchanged program a call of the database.
macro_rules! println {
    ($text:literal) => {
        super::store(format!($text))?
    };
}

#[expect(dead_code, reason = "`main` runs as a process")]
#[expect(clippy::duplicate_mod, reason = "this copy uses the macro above")]
#[path = "../../examples/worker.rs"]
mod worker;

const JOBS: usize = 300;

thread_local! {
    static ROWS: RefCell<BTreeSet<String>> = RefCell::default();
    static IS_DOWN: Cell<bool> = Cell::default();
    static FAILURES: Cell<usize> = Cell::default();
}

/// Like the error of a real driver, it is no `io::Error`.
#[derive(Debug, thiserror::Error)]
#[error("the database is down")]
struct DatabaseError;

fn store(row: String) -> Result<(), DatabaseError> {
    if IS_DOWN.get() {
        FAILURES.set(FAILURES.get() + 1);
        return Err(DatabaseError);
    }
    ROWS.with_borrow_mut(|rows| rows.insert(row));
    Ok(())
}

async fn wait_until(is_reached: impl Fn() -> bool) {
    with_timeout(async {
        while !is_reached() {
            sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

/// A job that became a dead letter would never get its row.
async fn assert_each_job_gets_its_row(config: Config, outage: impl Future<Output = ()>) {
    let queue = format!("/queue/database-{}", fastrand::u64(..));
    let client = config.clone().connect().await.unwrap();
    for job in 0..JOBS {
        let send = client.send(&queue).header("reply-to", format!("{queue}-results"));
        drop(send.body(job.to_string()).start().await);
    }
    client.flush().await.unwrap();
    let script = async {
        wait_until(|| ROWS.with_borrow(BTreeSet::len) >= JOBS / 10).await;
        IS_DOWN.set(true);
        wait_until(|| FAILURES.get() > 0).await;
        outage.await;
        IS_DOWN.set(false);
        wait_until(|| ROWS.with_borrow(BTreeSet::len) == JOBS).await;
    };
    worker::work(config, &queue, script).await.unwrap();
    assert_eq!(ROWS.take().len(), JOBS);
    client.disconnect().await;
}

#[tokio::test(start_paused = true)]
async fn the_worker_outlasts_five_minutes_without_its_database_and_five_lost_connections() {
    let broker = Broker::new();
    let outage = async {
        for _ in 0..5 {
            sleep(Duration::from_secs(58)).await;
            broker.cut();
        }
        sleep(Duration::from_secs(10)).await;
    };
    assert_each_job_gets_its_row(broker.config(), outage).await;
    assert_eq!(broker.waiting("/queue/jobs.failed"), 0);
}

async fn assert_outlasts_five_seconds(server: &str) {
    let outage = async { sleep(Duration::from_secs(5)).await };
    assert_each_job_gets_its_row(config_for(&url(server)), outage).await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn the_worker_outlasts_its_database_on_rabbitmq() {
    assert_outlasts_five_seconds("RABBITMQ").await;
}

#[tokio::test]
#[ignore = "needs STOMP_ACTIVEMQ"]
async fn the_worker_outlasts_its_database_on_activemq() {
    assert_outlasts_five_seconds("ACTIVEMQ").await;
}

#[tokio::test]
#[ignore = "needs STOMP_ARTEMIS"]
async fn the_worker_outlasts_its_database_on_artemis() {
    assert_outlasts_five_seconds("ARTEMIS").await;
}
