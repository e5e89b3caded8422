//! Which messages remain on the server when a subscription ends.

use stomp_tokio::AckMode::{Client as Cumulative, ClientIndividual};
use stomp_tokio::{Client, Error, Subscription};
use tokio::time::sleep;

use crate::fixture::{
    Fixture, QUIET, Verdict, ensure, ensure_no_message, ensure_one_session, fill, number,
};
use crate::reconnecting::queue_of_type;
use crate::runner::run_only;
use crate::server::Server::{Artemis, RabbitMq};

/// Subscribes, and waits until the client has buffered `count` messages.
pub(crate) async fn subscribe_and_buffer(client: &Client, queue: &str, count: u16) -> Subscription {
    // One more frame is the receipt.
    let expected = frames_received(client).await + u64::from(count) + 1;
    let jobs = client.subscribe(queue).ack_mode(ClientIndividual).prefetch(count).await.unwrap();
    wait_for_frames(client, expected).await;
    jobs
}

pub(crate) async fn frames_received(client: &Client) -> u64 {
    client.stats().await.unwrap().frames_received
}

/// Waits until the client has received `total` frames since it connected.
pub(crate) async fn wait_for_frames(client: &Client, total: u64) {
    while frames_received(client).await < total {
        sleep(QUIET / 30).await;
    }
}

pub(crate) async fn untaken_messages_return(f: &Fixture) -> Verdict {
    // ActiveMQ delivers at most 200 unacknowledged messages, whatever the prefetch.
    let is_activemq = f.client().await.state().profile == stomp_tokio::Profile::ActiveMq;
    let max_count = if is_activemq { 200 } else { f.quick_or_full(100, 1000) };
    for kind in ["classic", "quorum"] {
        for (end, count) in [("unsubscribe", max_count), ("drop", 10), ("drain", 10)] {
            let queue = queue_of_type(f, &format!("{}-{kind}-{end}", f.queue), kind).await;
            let client = f.client().await;
            fill(&client, &queue, 0..count.into()).await;
            let mut jobs = subscribe_and_buffer(&client, &queue, count).await;
            let job = f.next(&mut jobs).await?;
            if end == "drain" {
                jobs.drain();
            }
            job.ack().await.unwrap();
            if end == "unsubscribe" {
                jobs.unsubscribe().await.unwrap();
            } else {
                drop(jobs);
            }
            // The receipt shows that the server has read the earlier frames.
            fill(&client, &f.results, 0..1).await;
            f.audit(&queue).await.holds(1..count.into()).await?;
            ensure_one_session(&client)?;
        }
    }
    Ok(())
}

/// RabbitMQ collects the ACKs of a burst while a quorum queue is busy. It passes them on at
/// UNSUBSCRIBE, but not at DISCONNECT: <https://github.com/rabbitmq/rabbitmq-server/issues/10327>.
pub(crate) async fn acks_before_unsubscribe_take_effect(f: &Fixture) -> Verdict {
    for end in ["unsubscribe", "drop", "drain"] {
        let queue = queue_of_type(f, &format!("{}-{end}", f.queue), "quorum").await;
        let client = f.client().await;
        fill(&client, &queue, 0..200).await;
        let mut jobs = subscribe_and_buffer(&client, &queue, 200).await;
        for job in f.take(&mut jobs, 200).await? {
            job.ack().await.unwrap();
        }
        if end == "drain" {
            jobs.drain();
            assert!(jobs.recv().await.is_err());
        }
        if end == "unsubscribe" {
            jobs.unsubscribe().await.unwrap();
        } else {
            drop(jobs);
        }
        client.disconnect().await;
        f.audit(&queue).await.holds([]).await.map_err(|reason| format!("after {end}: {reason}"))?;
    }
    Ok(())
}

/// Each return counts as a delivery, and RabbitMQ deletes a message after 20.
#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn repeated_unsubscribe_does_not_reach_the_delivery_limit() {
    run_only(&[RabbitMq], async |f| {
        let (queue, client) = (queue_of_type(f, &f.queue, "quorum").await, f.client().await);
        fill(&client, &queue, 0..5).await;
        for _ in 0..25 {
            let jobs = client.subscribe(&queue).ack_on_take().await.unwrap();
            sleep(QUIET).await;
            jobs.unsubscribe().await.unwrap();
        }
        client.disconnect().await;
        f.audit(&queue).await.holds(0..5).await
    });
}

/// A stream refuses a NACK, and the queue of a topic is deleted before the COMMIT.
#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn unsubscribing_from_a_stream_or_a_topic_keeps_the_session() {
    run_only(&[RabbitMq], async |f| {
        let stream = queue_of_type(f, &f.queue, "stream").await;
        for destination in [stream, f.queue.replace("/queue/", "/topic/")] {
            let client = f.client().await;
            let subscribe = client.subscribe(&destination).ack_mode(ClientIndividual).prefetch(10);
            let mut jobs = subscribe.await.unwrap();
            let before = frames_received(&client).await;
            fill(&client, &destination, 0..5).await;
            wait_for_frames(&client, before + 10).await;
            f.next(&mut jobs).await?;
            jobs.unsubscribe().await.unwrap();
            sleep(QUIET).await;
            fill(&client, &f.results, 0..1).await;
            ensure_one_session(&client)?;
        }
        Ok(())
    });
}

pub(crate) async fn reused_id_gets_no_old_message(f: &Fixture) -> Verdict {
    let client = f.client().await;
    let count = f.quick_or_full(400, 2000);
    let prefetch = f.quick_or_full(100, 500);
    fill(&client, &f.queue, 0..count).await;
    let subscribe = |to: &str| client.subscribe(to).id("jobs").ack_mode(ClientIndividual);
    // Whether messages are in flight at the drop depends on timing.
    for _ in 0..3 {
        let mut old = subscribe(&f.queue).prefetch(prefetch).await.unwrap();
        f.next(&mut old).await?;
        drop(old);
        ensure_no_message(&mut subscribe(&f.results).await.unwrap()).await?;
    }
    if f.server == Artemis {
        // In `auto` mode, it usually delivers even after the receipt of UNSUBSCRIBE.
        for round in 0..3 {
            let queue = format!("{}-{round}", f.queue);
            fill(&client, &queue, 0..count).await;
            drop(client.subscribe(queue).id("jobs").await.unwrap());
            ensure_no_message(&mut subscribe(&f.results).await.unwrap()).await?;
        }
    }

    let mut old = subscribe(&f.queue).prefetch(prefetch).await.unwrap();
    f.next(&mut old).await?;
    drop(old);
    // ActiveMQ allows reading that queue, but refuses this selector.
    let result = subscribe(f.server.forbidden()).header("selector", "((").await;
    ensure(matches!(result, Err(Error::Rejected { .. })), "expected Rejected", result)?;
    f.disconnect_and_expect(&client, 0..count).await
}

pub(crate) async fn default_prefetch_is_not_inherited(f: &Fixture) -> Verdict {
    let client = f.client().await;
    let _events = client.subscribe(&f.results).ack_on_take().await.unwrap();
    let mut jobs = client.subscribe(&f.queue).ack_mode(Cumulative).await.unwrap();
    fill(&client, &f.queue, 0..100).await;
    let batch = f.take(&mut jobs, 100).await?;
    ensure(batch.iter().map(number).eq(0..100), "wrong messages", &batch)?;
    batch[99].ack().await.unwrap();
    f.disconnect_and_expect(&client, []).await
}
