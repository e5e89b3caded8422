//! Which names the client takes for queues, and the prefetch that it then chooses.

use core::ops::Range;

use stomp_test::HANG_TIMEOUT;
use stomp_tokio::AckMode::ClientIndividual;
use stomp_tokio::{Client, Subscription};

use crate::fixture::{
    Fixture, Verdict, ensure, ensure_no_message, ensure_one_session, fill, number,
};
use crate::network::Condition;
use crate::runner::run_only;
use crate::server::Endpoint;
use crate::server::Server::{ActiveMq, Artemis, RabbitMq, StompBroker};

const JOBS: u32 = 100;
/// The default prefetch of a source that must keep up with its senders.
const FEED_PREFETCH: u32 = 64;

/// Finishes one job, and checks that the others stay in the queue. In `auto` mode they would be gone.
async fn ensure_backlog_stays(f: &Fixture, queue: &str, headers: &[(&str, &str)]) -> Verdict {
    let client = f.client().await;
    let subscribe = client.subscribe(queue);
    let subscribe = headers.iter().fold(subscribe, |all, &(name, value)| all.header(name, value));
    let mut jobs = subscribe.await.unwrap();
    f.finish(&mut jobs).await?;
    let _unfinished = f.next(&mut jobs).await?;
    client.disconnect().await;
    let verdict = f.audit(queue).await.holds(1..JOBS).await;
    verdict.map_err(|reason| format!("{queue} with {headers:?}: {reason}"))
}

/// Finishes the next messages, and checks that they are these, in any order.
async fn finish_all(f: &Fixture, from: &mut Subscription, expected: Range<u32>) -> Verdict {
    let mut found = Vec::new();
    for _ in expected.clone() {
        found.push(number(&f.finish(from).await?));
    }
    found.sort_unstable();
    ensure(found.iter().copied().eq(expected.clone()), &format!("expected {expected:?}"), found)
}

#[test]
#[ignore = "needs STOMP_ACTIVEMQ or STOMP_ARTEMIS"]
fn queue_without_a_known_prefix_keeps_its_backlog() {
    for prefix in ["", "queue/", "orders/eu/"] {
        run_only(&[ActiveMq, Artemis], async |f| {
            let (sender, queue) = (f.direct_client().await, f.queue.replace("/queue/", prefix));
            // On Artemis, this header makes the new address a queue.
            let first = sender.send(&queue).header("destination-type", "ANYCAST");
            f.confirm(first.body("0")).await?;
            fill(&sender, &queue, 1..JOBS).await;
            ensure_backlog_stays(f, &queue, &[]).await
        });
    }
}

#[test]
#[ignore = "needs STOMP_ACTIVEMQ"]
fn name_with_a_jms_scheme_keeps_its_backlog_on_activemq() {
    for scheme in ["queue://", "topic://", "temp-queue://", "temp-topic://"] {
        run_only(&[ActiveMq], async |f| {
            let queue = f.queue.replace("/queue/", scheme);
            fill(&f.direct_client().await, &queue, 0..JOBS).await;
            ensure_backlog_stays(f, &queue, &[]).await
        });
    }
}

#[test]
#[ignore = "needs STOMP_ARTEMIS"]
fn queue_of_a_topic_keeps_its_backlog_on_artemis() {
    run_only(&[Artemis], async |f| {
        let (sender, topic) = (f.direct_client().await, f.queue.replace("/queue/", "/topic/"));
        let queue = format!("{topic}::{}.a", f.queue.replace("/queue/", ""));
        sender.subscribe(&queue).await.unwrap().unsubscribe().await.unwrap();
        fill(&sender, &topic, 0..JOBS).await;
        ensure_backlog_stays(f, &queue, &[]).await
    });
}

#[test]
fn queue_keeps_its_backlog_if_the_server_ignores_a_flag() {
    for flag in ["exclusive", "auto-delete"] {
        run_only(&[StompBroker, RabbitMq, ActiveMq, Artemis], async |f| {
            fill(&f.direct_client().await, &f.queue, 0..JOBS).await;
            // A SUBSCRIBE to `/amq/queue/` declares nothing.
            let prefix = if matches!(f.server, StompBroker | RabbitMq) { "/amq" } else { "" };
            ensure_backlog_stays(f, &format!("{prefix}{}", f.queue), &[(flag, "true")]).await
        });
    }
}

#[test]
fn worker_that_leaves_a_shared_auto_delete_queue_takes_no_job_with_it() {
    for prefix in ["/queue/", "/topic/"] {
        run_only(&[StompBroker, RabbitMq], async |f| {
            let name = f.queue.trim_start_matches("/queue/");
            let join = async |client: &Client| {
                let subscribe = client.subscribe(format!("{prefix}{name}"));
                let subscribe = subscribe.header("x-queue-name", name).header("durable", "true");
                subscribe.header("auto-delete", "true").await.unwrap()
            };
            let (leaver, stayer) = (f.client().await, f.direct_client().await);
            let mut first = join(&leaver).await;
            fill(&stayer, &format!("/amq{}", f.queue), 0..JOBS).await;
            let mut second = join(&stayer).await;
            finish_all(f, &mut second, FEED_PREFETCH..JOBS).await?;

            f.finish(&mut first).await?;
            leaver.disconnect().await;
            finish_all(f, &mut second, 1..FEED_PREFETCH).await?;
            ensure_no_message(&mut second).await
        });
    }
}

/// With a prefetch of 1, a distant reader would get one message for each round trip.
#[test]
#[ignore = "needs STOMP_ACTIVEMQ"]
fn durable_feed_delivers_64_messages_in_one_round_trip() {
    run_only(&[ActiveMq], async |f| {
        let name = f.queue.trim_start_matches("/queue/");
        let topic = format!("/topic/{name}");
        let reader = f.config().header("client-id", name).connect().await.unwrap();
        let mut feed = reader.subscribe(&topic).durable(name).await.unwrap();
        f.network.set(Condition::RequestsStall);
        fill(&f.direct_client().await, &topic, 0..JOBS).await;
        finish_all(f, &mut feed, 0..FEED_PREFETCH).await?;
        ensure_no_message(&mut feed).await?;
        f.network.set(Condition::Up);
        finish_all(f, &mut feed, FEED_PREFETCH..JOBS).await
    });
}

/// Each run counts as a delivery of the prefetched jobs, and the queue deletes a job after 20.
#[tokio::test]
#[ignore = "needs STOMP_GATEWAY"]
async fn runs_of_one_manual_ack_get_every_job_of_the_gateways_quorum_queue() {
    const RUNS: u32 = 30;
    let gateway = Endpoint::Url(StompBroker.url().unwrap());
    let f = Fixture::new(StompBroker, gateway, HANG_TIMEOUT).await;
    let sender = f.direct_client().await;
    for job in 0..RUNS {
        let send = sender.send(&f.queue).header("x-queue-type", "quorum");
        send.body(job.to_string()).await.unwrap();
    }
    let mut done = Vec::new();
    for _ in 0..RUNS {
        let client = f.direct_client().await;
        let subscribe = client.subscribe(&f.queue).header("x-queue-type", "quorum");
        let mut jobs = subscribe.ack_mode(ClientIndividual).await.unwrap();
        done.push(number(&f.finish(&mut jobs).await.unwrap()));
        client.disconnect().await;
    }
    done.sort_unstable();
    assert_eq!(done, (0..RUNS).collect::<Vec<_>>());
}

/// RabbitMQ refuses a subscription to it that acknowledges.
#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn direct_reply_to_is_not_taken_for_a_queue() {
    for prefix in ["/amq/queue/", "/queue/"] {
        run_only(&[RabbitMq], async |f| {
            let client = f.client().await;
            let result = client.subscribe(format!("{prefix}amq.rabbitmq.reply-to")).await;
            ensure(result.is_ok(), prefix, &result)?;
            fill(&client, &f.queue, 0..1).await;
            ensure_one_session(&client)
        });
    }
}
