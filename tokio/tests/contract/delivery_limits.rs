//! Returning buffered messages to a quorum queue. Each lost session counts against its delivery
//! limit, and before RabbitMQ 4.3 so does each NACK.
//!
//! STOMP cannot declare a delivery limit, so the server needs the policies of
//! `tests/interop/peers/rabbitmq.py`.

use stomp_tokio::AckMode::ClientIndividual;
use stomp_tokio::Client;

use crate::ending::{frames_received, subscribe_and_buffer, wait_for_frames};
use crate::fixture::{Fixture, Verdict, ensure, ensure_one_session, fill, number};
use crate::reconnecting::queue_of_type;
use crate::runner::{run_only, run_over_tcp};
use crate::server::Server::RabbitMq;
use crate::server::rabbitmq_version;

const PREFETCH: u16 = 8;

async fn counts_nacks(f: &Fixture) -> bool {
    rabbitmq_version(&f.direct_config).await < (4, 3)
}

/// Creates a quorum queue, and checks that it deletes a message that is requeued more than `limit`
/// times: by NACK if that counts, and otherwise by the end of a session.
async fn queue_with_limit(f: &Fixture, limit: u32) -> Verdict<String> {
    let queue = queue_of_type(f, &format!("{}-delivery-limit-{limit}", f.queue), "quorum").await;
    let client = f.direct_client().await;
    let mut jobs = client.subscribe(&queue).ack_mode(ClientIndividual).await.unwrap();
    fill(&client, &queue, 0..1).await;
    for _ in 0..=limit {
        f.next(&mut jobs).await?.nack().await.unwrap();
    }
    if counts_nacks(f).await {
        jobs.unsubscribe().await.unwrap();
        client.disconnect().await;
    } else {
        // The job comes again. Take it, so that the end of this session is certain to count.
        f.next(&mut jobs).await?;
        client.disconnect().await;
        for _ in 0..limit {
            end_session_with_jobs(f, &queue, 1).await?;
        }
    }
    let verdict = f.audit(&queue).await.holds([]).await;
    verdict.map_err(|reason| format!("no policy sets the delivery limit {limit}: {reason}"))?;
    Ok(queue)
}

/// Takes `count` jobs in a new session, and ends it without acknowledging them.
async fn end_session_with_jobs(f: &Fixture, queue: &str, count: u16) -> Verdict {
    let client = f.direct_client().await;
    let mut jobs = client.subscribe(queue).ack_mode(ClientIndividual).await.unwrap();
    f.take(&mut jobs, count.into()).await?;
    client.disconnect().await;
    Ok(())
}

/// Buffers jobs and unsubscribes more often than the limit allows deliveries, and then disconnects.
/// Returns the queue, and how many jobs were sent to it.
async fn unsubscribe_repeatedly(f: &Fixture, limit: u32) -> Verdict<(String, u32)> {
    let queue = queue_with_limit(f, limit).await?;
    let rounds = limit + 2;
    let count = rounds * u32::from(PREFETCH);
    let client = f.client().await;
    fill(&client, &queue, 0..count).await;
    for _ in 0..rounds {
        subscribe_and_buffer(&client, &queue, PREFETCH).await.unsubscribe().await.unwrap();
    }
    client.disconnect().await;
    Ok((queue, count))
}

/// Checks that the queue has the first `returned` of the client's prefetched jobs, and that it gets
/// the others when the client disconnects.
async fn ensure_returned(f: &Fixture, client: &Client, queue: &str, returned: u32) -> Verdict {
    // The receipt shows that the server has read the earlier frames.
    fill(client, &f.results, 0..1).await;
    f.audit(queue).await.holds(0..returned).await?;
    ensure_one_session(client)?;
    client.disconnect().await;
    f.audit(queue).await.holds(returned..PREFETCH.into()).await
}

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn untaken_jobs_survive_a_limit_of_two_or_more() {
    run_only(&[RabbitMq], async |f| {
        for limit in [2, 5, 20] {
            let (queue, count) = unsubscribe_repeatedly(f, limit).await?;
            let verdict = f.audit(&queue).await.holds(0..count).await;
            verdict.map_err(|reason| format!("limit {limit}: {reason}"))?;
        }
        Ok(())
    });
}

/// The guide documents this loss. The first jobs are returned, and then requeued at the disconnect.
#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn limit_of_one_deletes_a_returned_job_only_if_nacks_count() {
    run_only(&[RabbitMq], async |f| {
        let (queue, count) = unsubscribe_repeatedly(f, 1).await?;
        let deleted = if counts_nacks(f).await { PREFETCH.into() } else { 0 };
        f.audit(&queue).await.holds(deleted..count).await
    });
}

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn queue_gets_a_job_back_twice_unless_it_counts_nacks() {
    run_only(&[RabbitMq], async |f| {
        let count = u32::from(PREFETCH);
        let returned_to_quorum = if counts_nacks(f).await { 0 } else { count };
        for (kind, returned) in [("classic", count), ("quorum", returned_to_quorum)] {
            let queue = queue_of_type(f, &format!("{}-{kind}", f.queue), kind).await;
            let client = f.client().await;
            fill(&client, &queue, 0..count).await;
            for _ in 0..2 {
                subscribe_and_buffer(&client, &queue, PREFETCH).await.unsubscribe().await.unwrap();
            }
            ensure_returned(f, &client, &queue, returned).await?;
        }
        Ok(())
    });
}

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn only_a_classic_queue_gets_back_a_job_of_an_earlier_session() {
    run_only(&[RabbitMq], async |f| {
        let count = u32::from(PREFETCH);
        for (kind, returned) in [("classic", count), ("quorum", 0)] {
            let queue = queue_of_type(f, &format!("{}-{kind}", f.queue), kind).await;
            let client = f.client().await;
            fill(&client, &queue, 0..count).await;
            end_session_with_jobs(f, &queue, PREFETCH).await?;
            subscribe_and_buffer(&client, &queue, PREFETCH).await.unsubscribe().await.unwrap();
            ensure_returned(f, &client, &queue, returned).await?;
        }
        Ok(())
    });
}

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn polling_worker_with_a_prefetch_of_one_gets_every_job() {
    const JOBS: u32 = 10;
    run_only(&[RabbitMq], async |f| {
        let queue = queue_with_limit(f, 2).await?;
        let client = f.client().await;
        fill(&client, &queue, 0..JOBS + 1).await;
        for expected in 0..JOBS {
            let mut jobs = subscribe_and_buffer(&client, &queue, 1).await;
            let job = f.next(&mut jobs).await?;
            ensure(number(&job) == expected, &format!("expected job {expected}"), &job)?;
            // The ACK lets the next job arrive, which unsubscribing has to return.
            let frames = frames_received(&client).await;
            job.ack().await.unwrap();
            wait_for_frames(&client, frames + 1).await;
            jobs.unsubscribe().await.unwrap();
        }
        ensure_one_session(&client)?;
        client.disconnect().await;
        f.audit(&queue).await.holds([JOBS]).await
    });
}

/// The cases share the queue `jobs.dead`, so they run one after another, on one transport.
#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn dead_letters_are_kept_only_if_the_effective_policy_routes_them_to_a_queue() {
    const DEFAULT_LIMIT: u32 = 20;
    const JOBS: u16 = 32;
    let cases = [
        ("dead-letters", JOBS),
        ("dead-letters-no-exchange", 0),
        ("dead-letters-no-queue", 0),
        ("dead-letters-timeout-alone", 0),
        ("dead-letters-timeout-with-keys", JOBS),
    ];
    for (policy, kept) in cases {
        println!("{policy}");
        run_over_tcp(&[RabbitMq], async |f| {
            let dead_letters = queue_of_type(f, "/queue/jobs.dead", "classic").await;
            let queue = queue_of_type(f, &format!("{}-{policy}", f.queue), "quorum").await;
            fill(&f.direct_client().await, &queue, 0..JOBS.into()).await;
            for _ in 0..=DEFAULT_LIMIT {
                end_session_with_jobs(f, &queue, JOBS).await?;
            }
            f.audit(&queue).await.holds([]).await?;
            f.audit(&dead_letters).await.holds(0..kept.into()).await
        });
    }
}
