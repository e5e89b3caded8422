//! The shortest worker, through each way in which it can end, and the shortest durable subscription.

use core::time::Duration;

use stomp_tokio::{Client, Error, Message};
use tokio::time::Instant;

use crate::fixture::{Fixture, Verdict, ensure, fill, number};
use crate::runner::run_only;
use crate::server::Server::{ActiveMq, Artemis, RabbitMq, StompBroker};

const JOBS: u32 = 20;
/// The job at which the worker ends.
const LAST: u32 = 3;

/// The worker of the documentation.
async fn work(
    client: Client,
    queue: String,
    mut handle: impl AsyncFnMut(&Message) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut jobs = client.subscribe(queue).await?;
    while let Some(job) = jobs.next().await {
        handle(&job).await?;
    }
    Ok(())
}

async fn client_with_jobs(f: &Fixture) -> Client {
    let client = f.client().await;
    fill(&client, &f.queue, 0..JOBS).await;
    client
}

pub(crate) async fn killed_worker_leaves_its_job(f: &Fixture) -> Verdict {
    let client = client_with_jobs(f).await;
    // The server sees what it sees of a killed process: the connection ends without another frame.
    let handle = async |job: &Message| {
        if number(job) < LAST {
            return Ok(());
        }
        f.go_offline(&client).await;
        Err(Error::Closed)
    };
    work(client.clone(), f.queue.clone(), handle).await.unwrap_err();
    f.disconnect_and_expect(&client, LAST..JOBS).await
}

pub(crate) async fn panicking_worker_leaves_its_job(f: &Fixture) -> Verdict {
    let client = client_with_jobs(f).await;
    let handle = async |job: &Message| {
        assert!(number(job) < LAST, "this handler is meant to panic");
        Ok(())
    };
    let tasks = tokio::task::LocalSet::new();
    let worker = tasks.spawn_local(work(client.clone(), f.queue.clone(), handle));
    assert!(tasks.run_until(worker).await.unwrap_err().is_panic());
    f.disconnect_and_expect(&client, LAST..JOBS).await
}

pub(crate) async fn stopped_worker_leaves_the_later_jobs(f: &Fixture) -> Verdict {
    let client = client_with_jobs(f).await;
    let handle = async |job: &Message| {
        if number(job) == LAST {
            client.disconnect().await;
        }
        Ok(())
    };
    work(client.clone(), f.queue.clone(), handle).await.unwrap();
    f.audit(&f.queue).await.holds(LAST + 1..JOBS).await
}

pub(crate) async fn cut_repeats_only_the_job_in_hand(f: &Fixture) -> Verdict {
    let client = client_with_jobs(f).await;
    let mut done = Vec::new();
    let handle = async |job: &Message| {
        done.push(number(job));
        if done.len() == LAST as usize + 1 {
            f.cut(&client).await;
        }
        if done.len() == JOBS as usize + 1 {
            client.disconnect().await;
        }
        job.ack().await
    };
    work(client.clone(), f.queue.clone(), handle).await.unwrap();
    done.sort_unstable();
    ensure(done.iter().copied().eq((0..=LAST).chain(LAST..JOBS)), "wrong jobs", &done)?;
    f.audit(&f.queue).await.holds([]).await
}

/// Nagle's algorithm would delay each job by 40 ms.
pub(crate) async fn next_job_arrives_without_a_pause(f: &Fixture) -> Verdict {
    let client = f.direct_client().await;
    fill(&client, &f.queue, 0..100).await;
    let mut jobs = client.subscribe(&f.queue).await.unwrap();
    let mut waits = Vec::new();
    for _ in 0..100 {
        let start = Instant::now();
        f.next(&mut jobs).await?;
        waits.push(start.elapsed());
    }
    // A busy machine delays some jobs too, so only the fastest ones count.
    waits.sort_unstable();
    ensure(waits[5] < Duration::from_millis(35), "nearly every job was late", waits[5])?;
    f.disconnect_and_expect(&client, []).await
}

pub(crate) async fn nack_never_deletes_unnoticed(f: &Fixture) -> Verdict {
    let client = client_with_jobs(f).await;
    let mut jobs = client.subscribe(&f.queue).await.unwrap();
    let result = f.next(&mut jobs).await?.nack().await;
    let expected = if f.server == Artemis { Err(Error::NackWouldDiscard) } else { Ok(()) };
    ensure(result == expected, "wrong result", result)?;
    f.disconnect_and_expect(&client, 0..JOBS).await
}

#[test]
fn durable_subscription_keeps_messages_while_its_program_is_away() {
    run_only(&[StompBroker, RabbitMq, ActiveMq, Artemis], async |f| {
        let name = f.queue.trim_start_matches("/queue/");
        let mut destinations = vec![format!("/topic/{name}")];
        if matches!(f.server, StompBroker | RabbitMq) {
            destinations.push(format!("/exchange/amq.direct/{name}"));
        }
        // ActiveMQ can still hold the client id of the previous run.
        let config = f.direct_config.clone().header("client-id", name).wait_for_broker(true);
        let sender = f.direct_client().await;
        for destination in destinations {
            for run in [0..0, 0..LAST, LAST..JOBS] {
                let client = config.clone().connect().await.unwrap();
                let mut news = client.subscribe(&destination).durable(name).await.unwrap();
                let taken = f.take(&mut news, run.len()).await?;
                ensure(taken.iter().map(number).eq(run.clone()), "wrong messages", &taken)?;
                client.disconnect().await;
                if run.is_empty() {
                    fill(&sender, &destination, 0..JOBS).await;
                }
            }
        }
        Ok(())
    });
}

#[test]
#[ignore = "needs real servers"]
fn url_without_a_path_connects() {
    run_only(&[RabbitMq, ActiveMq, Artemis], async |f| {
        let url = f.server.url().unwrap();
        let client = Client::connect(url.trim_end_matches("/%2F")).await;
        ensure(client.is_ok(), "the server refused the connection", client)
    });
}
