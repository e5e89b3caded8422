//! A transactional worker on a RabbitMQ node that is killed again and again.
//!
//! `tests/interop/run --only crashes` starts the node. It sends SIGKILL and restarts the node
//! whenever this test prints [`KILL`].

use core::time::Duration;
use std::collections::BTreeSet;

use futures_util::StreamExt;
use stomp_tokio::{AckMode, Backoff, Client, Error, Message};
use tokio::time::timeout;

use crate::fixture::{config_for, fill, number};
use crate::server::Server;

const JOBS: u32 = 100_000;
const KILLS: u64 = 10;
pub(crate) const KILL: &str = "kill the broker";
const CONCURRENCY: u16 = 200;
/// Once every job was seen, a pause of this length means that the queue is empty.
const IDLE: Duration = Duration::from_secs(5);

/// Returns the ways to the broker. Each line of the variable has a server's title, a comma and a URL.
pub(crate) fn routes() -> Vec<(Server, String)> {
    let routes = std::env::var("STOMP_CRASHING").expect("run tests/interop/run");
    let routes = routes.lines().map(|route| route.split_once(',').unwrap());
    routes.map(|(title, url)| (Server::with_title(title), url.to_owned())).collect()
}

#[tokio::test]
#[ignore = "needs tests/interop/run, which kills the broker"]
async fn committed_results_survive_crashes() {
    let (_, url) = &routes()[0];
    let backoff = Backoff { longest: Duration::from_secs(1), ..Backoff::default() };
    let client = config_for(url).backoff(backoff).connect().await.unwrap();
    fill(&client, "/queue/jobs", 0..JOBS).await;

    let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::ClientIndividual);
    let jobs = jobs.prefetch(CONCURRENCY).await.unwrap();
    // Each attempt has its own result, so that a redelivered job cannot hide a lost one.
    let attempts = jobs.map(Result::unwrap).enumerate().map(async |(attempt, job)| {
        ((number(&job), attempt), process(&client, &job, attempt).await)
    });
    let mut attempts = attempts.buffer_unordered(CONCURRENCY.into());
    let (mut seen, mut committed, mut failed, mut kills) = (BTreeSet::new(), BTreeSet::new(), 0, 0);
    loop {
        // A job that was seen may still be in progress, or wait for its redelivery.
        let (result, outcome) = match timeout(IDLE, attempts.next()).await {
            Ok(attempt) => attempt.unwrap(),
            Err(_) if seen.len() < JOBS as usize => continue,
            Err(_) => break,
        };
        seen.insert(result.0);
        match outcome {
            Ok(()) => drop(committed.insert(result)),
            Err(_) => failed += 1,
        }
        if kills < KILLS && seen.len() as u64 > (kills + 1) * u64::from(JOBS) / (KILLS + 1) {
            kills += 1;
            println!("{KILL}");
        }
    }
    drop(attempts);
    assert!(client.state().sessions > KILLS, "{:?}", client.state());

    let stored = read_results(&client).await;
    let missing = committed.difference(&stored).count();
    let finished: BTreeSet<_> = stored.iter().map(|(job, _)| *job).collect();
    println!(
        "summary: {JOBS} jobs, {kills} kills, {} commits succeeded, {failed} attempts failed, \
         {missing} committed results missing, {} duplicate results, {} jobs without a result",
        committed.len(),
        stored.len() - finished.len(),
        seen.difference(&finished).count(),
    );
    assert_eq!((missing, finished.len()), (0, seen.len()));
    // Only the jobs in progress during a crash may fail.
    assert!(failed <= 2 * KILLS * u64::from(CONCURRENCY));
}

async fn process(client: &Client, job: &Message, attempt: usize) -> Result<(), Error> {
    let transaction = client.begin().await?;
    let result = transaction.send("/queue/results");
    result.header("attempt", attempt.to_string()).body(job.body().clone()).await?;
    transaction.ack(job).await?;
    transaction.commit().await
}

/// Returns the job and attempt of each result. A message without an attempt marks the end.
async fn read_results(client: &Client) -> BTreeSet<(u32, usize)> {
    client.send("/queue/results").await.unwrap();
    let (mut results, mut stored) =
        (client.subscribe("/queue/results").prefetch(1000).await.unwrap(), BTreeSet::new());
    loop {
        let result = results.recv().await.unwrap();
        result.ack().await.unwrap();
        let Some(attempt) = result.header("attempt") else { return stored };
        stored.insert((number(&result), attempt.parse().unwrap()));
    }
}
