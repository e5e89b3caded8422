//! The default mode, in which only `ack` consumes a job, and the shortest durable subscription.

use core::error::Error as StdError;
use core::time::Duration;

use stomp_tokio::{Client, EndReason, Error, Message, Subscription, Version};
use tokio::time::Instant;

use crate::fixture::{
    Fixture, Verdict, config_for, ensure, ensure_no_message, ensure_one_session, fill, number,
};
use crate::reconnecting::queue_of_type;
use crate::runner::run_only;
use crate::server::Server::{ActiveMq, Artemis, RabbitMq, StompBroker};

const JOBS: u32 = 20;
/// The job at which the worker ends.
const LAST: u32 = 3;

/// The loop of the documentation.
async fn work(
    client: Client,
    queue: String,
    mut handle: impl AsyncFnMut(&Message),
) -> Result<(), Box<dyn StdError>> {
    let mut jobs = client.subscribe(queue).await?;
    loop {
        let job = jobs.recv().await?;
        handle(&job).await;
        job.ack().await?;
    }
}

async fn client_with_jobs(f: &Fixture) -> Client {
    let client = f.client().await;
    fill(&client, &f.queue, 0..JOBS).await;
    client
}

pub(crate) async fn panicking_loop_leaves_its_job(f: &Fixture) -> Verdict {
    let client = client_with_jobs(f).await;
    let handle =
        async |job: &Message| assert!(number(job) < LAST, "this handler is meant to panic");
    let tasks = tokio::task::LocalSet::new();
    let worker = tasks.spawn_local(work(client.clone(), f.queue.clone(), handle));
    assert!(tasks.run_until(worker).await.unwrap_err().is_panic());
    f.disconnect_and_expect(&client, LAST..JOBS).await
}

pub(crate) async fn disconnect_leaves_the_job_in_hand(f: &Fixture) -> Verdict {
    let client = client_with_jobs(f).await;
    let handle = async |job: &Message| {
        if number(job) == LAST {
            client.disconnect().await;
        }
    };
    let error = work(client.clone(), f.queue.clone(), handle).await.unwrap_err();
    ensure(error.downcast_ref() == Some(&Error::Closed), "expected Closed from `ack`", error)?;
    f.audit(&f.queue).await.holds(LAST..JOBS).await
}

pub(crate) async fn cut_repeats_only_the_job_in_hand(f: &Fixture) -> Verdict {
    let client = client_with_jobs(f).await;
    let mut jobs = client.subscribe(&f.queue).await.unwrap();
    let mut done = Vec::new();
    for turn in 0..=JOBS {
        let job = f.next(&mut jobs).await?;
        if turn == LAST {
            f.cut(&client).await;
        }
        job.ack().await.unwrap();
        done.push(number(&job));
    }
    done.sort_unstable();
    ensure(done.iter().copied().eq((0..=LAST).chain(LAST..JOBS)), "wrong jobs", &done)?;
    f.disconnect_and_expect(&client, []).await
}

async fn ensure_unacknowledged(jobs: &mut Subscription) -> Verdict {
    let next = jobs.recv().await;
    ensure(matches!(next, Err(EndReason::Unacknowledged)), "expected Unacknowledged", next)
}

pub(crate) async fn forgotten_job_stays_in_its_queue(f: &Fixture) -> Verdict {
    for is_dropped in [false, true] {
        let client = client_with_jobs(f).await;
        let mut jobs = client.subscribe(&f.queue).await.unwrap();
        f.finish(&mut jobs).await?;
        let mut job = Some(f.next(&mut jobs).await?);
        if is_dropped {
            drop(job.take());
        }
        ensure_unacknowledged(&mut jobs).await?;
        f.disconnect_and_expect(&client, 1..JOBS).await?;
    }
    Ok(())
}

/// Another consumer gets the job while the first one is still connected.
pub(crate) async fn dropped_job_returns_at_once(f: &Fixture) -> Verdict {
    for kind in ["classic", "quorum"] {
        let queue = queue_of_type(f, &format!("{}-{kind}", f.queue), kind).await;
        let client = f.client().await;
        fill(&client, &queue, 0..2).await;
        let mut jobs = client.subscribe(&queue).prefetch(2).await.unwrap();
        let (dropped, held) = (f.next(&mut jobs).await?, f.next(&mut jobs).await?);
        drop(dropped);
        ensure_unacknowledged(&mut jobs).await?;
        held.ack_confirmed().await.unwrap();
        // The receipt shows that the server has read the earlier frames.
        fill(&client, &f.results, 0..1).await;
        f.audit(&queue).await.holds([0]).await?;
        ensure_one_session(&client)?;
        client.disconnect().await;
        f.audit(&queue).await.holds([]).await?;
    }
    Ok(())
}

/// STOMP 1.0 defines only cumulative ACKs.
pub(crate) async fn ack_on_1_0_spares_the_running_jobs(f: &Fixture) -> Verdict {
    let client = f.client_of_version(Version::V1_0).await;
    fill(&client, &f.queue, 0..5).await;
    let mut jobs = client.subscribe(&f.queue).prefetch(3).await.unwrap();
    let running = f.take(&mut jobs, 3).await?;
    running[2].ack().await.unwrap();
    f.expect_in_one_session(&client, [0, 1, 3, 4]).await
}

/// Artemis does not identify itself in STOMP 1.0.
#[test]
#[ignore = "needs STOMP_ARTEMIS"]
fn unidentified_server_on_1_0_gives_one_job_at_a_time() {
    run_only(&[Artemis], async |f| {
        fill(&f.direct_client().await, &f.queue, 0..5).await;
        let client = f.config().versions(Version::V1_0).connect().await.unwrap();
        let mut jobs = client.subscribe(&f.queue).prefetch(3).await.unwrap();
        let first = f.next(&mut jobs).await?;
        ensure_no_message(&mut jobs).await?;
        first.ack().await.unwrap();
        let _running = f.next(&mut jobs).await?;
        f.disconnect_and_expect(&client, 1..5).await
    });
}

/// Nagle's algorithm would delay each job by 40 ms. That is a timer of the kernel, which no paused
/// clock controls.
pub(crate) async fn timed_next_job_arrives_without_a_pause(f: &Fixture) -> Verdict {
    let client = f.direct_client().await;
    fill(&client, &f.queue, 0..100).await;
    let mut jobs = client.subscribe(&f.queue).await.unwrap();
    let mut waits = Vec::new();
    for _ in 0..100 {
        let start = Instant::now();
        f.finish(&mut jobs).await?;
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
                let mut numbers = Vec::new();
                for _ in run.clone() {
                    numbers.push(number(&f.finish(&mut news).await?));
                }
                // A busy Artemis can return the previous run's prefetched message after later ones.
                if f.server == Artemis {
                    numbers.sort_unstable();
                }
                ensure(numbers.iter().copied().eq(run.clone()), "wrong messages", numbers)?;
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
#[ignore = "needs STOMP_ACTIVEMQ or STOMP_ARTEMIS"]
fn durable_backlog_needs_the_same_client_id() {
    run_only(&[ActiveMq, Artemis], async |f| {
        let name = f.queue.trim_start_matches("/queue/");
        let topic = format!("/topic/{name}");
        let sender = f.direct_client().await;
        let error = sender.subscribe(&topic).durable(name).await.unwrap_err();
        let has_advice = error.to_string().contains("stays the same");
        ensure(error == Error::MissingClientId && has_advice, "wrong error", error)?;

        // Each run sends its number, and then reads the oldest message that was kept for its id.
        for (run, id, oldest) in [(0, "a", 0), (1, "b", 1), (2, "a", 1)] {
            let config = f.direct_config.clone().header("client-id", format!("{name}-{id}"));
            let client = config.wait_for_broker(true).connect().await.unwrap();
            let mut news = client.subscribe(&topic).durable(name).await.unwrap();
            fill(&sender, &topic, run..run + 1).await;
            let message = f.finish(&mut news).await?;
            ensure(number(&message) == oldest, "wrong message", message)?;
            client.disconnect().await;
        }
        Ok(())
    });
}

#[test]
#[ignore = "needs real servers"]
fn url_without_a_path_connects() {
    run_only(&[RabbitMq, ActiveMq, Artemis], async |f| {
        let url = f.server.url().unwrap();
        let client = config_for(url.trim_end_matches("/%2F")).connect().await;
        ensure(client.is_ok(), "the server refused the connection", client)
    });
}
