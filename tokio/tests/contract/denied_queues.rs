//! Subscribing to a queue that is neither durable nor exclusive, which RabbitMQ denies since 4.3, and
//! other subscriptions whose sessions end in the same way.
//!
//! Debian's package permits it, so the server needs the settings of
//! `tests/interop/peers/rabbitmq.py`.

use futures_util::future::join;
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::AckMode::ClientIndividual;
use stomp_tokio::{Client, Error, Subscribe, Subscription};
use tokio::process::Command;
use tokio::time::timeout;

use crate::fixture::{Fixture, Verdict, config_for, ensure, ensure_one_session, fill, number};
use crate::network::Upstream;
use crate::runner::run_only;
use crate::server::Server::{RabbitMq, StompBroker};
use crate::server::{Transport, rabbitmq_version, socket_address};

async fn denies_transient_queues(f: &Fixture) -> bool {
    if f.server == RabbitMq {
        return rabbitmq_version(&f.direct_config).await >= (4, 3);
    }
    // Only the gateway has its queues in RabbitMQ, and it does not reveal the version.
    let gateway = StompBroker.url().map(|url| socket_address(&url));
    if !matches!(&f.upstream, Upstream::Tcp(address) if Some(address) == gateway.as_ref()) {
        return false;
    }
    let url = RabbitMq.url().expect("STOMP_RABBITMQ must name the gateway's RabbitMQ");
    rabbitmq_version(&config_for(&url)).await >= (4, 3)
}

fn topic(f: &Fixture) -> String {
    f.queue.replace("/queue/", "/topic/")
}

fn shared_subscription<'a>(f: &Fixture, client: &'a Client) -> Subscribe<'a> {
    let name = f.results.replace("/queue/", "");
    client.subscribe(topic(f)).header("x-queue-name", name).header("exclusive", "false")
}

/// Checks that the client's first subscription still works.
async fn finish_a_job(f: &Fixture, client: &Client, jobs: &mut Subscription) -> Verdict {
    fill(client, &f.queue, 0..1).await;
    f.next(jobs).await?.ack().await.unwrap();
    f.disconnect_and_expect(client, []).await
}

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn denied_subscribe_fails_and_other_subscriptions_work() {
    run_only(&[RabbitMq, StompBroker], async |f| {
        let (client, mut jobs) = f.worker(ClientIndividual, 0).await;
        let result = shared_subscription(f, &client).await;
        if !denies_transient_queues(f).await {
            let mut shared = result.map_err(|error| error.to_string())?;
            fill(&client, &topic(f), 0..1).await;
            f.finish(&mut shared).await?;
            ensure_one_session(&client)?;
        } else if f.server == RabbitMq && f.transport == Transport::WebSocket {
            // The plugin closes the connection without an ERROR.
            let is_lost = matches!(result, Err(Error::ConnectionLost));
            ensure(is_lost, "expected ConnectionLost", result)?;
        } else {
            ensure(matches!(result, Err(Error::Rejected { .. })), "expected Rejected", result)?;
        }
        finish_a_job(f, &client, &mut jobs).await
    });
}

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn denied_subscribe_fails_although_another_one_is_pending() {
    run_only(&[RabbitMq, StompBroker], async |f| {
        let (client, mut jobs) = f.worker(ClientIndividual, 0).await;
        let shared = shared_subscription(f, &client).into_future();
        let results = join(shared, client.subscribe(topic(f)).into_future()).await;
        let is_expected = match (&results, denies_transient_queues(f).await) {
            ((Ok(_), Ok(_)), false) | ((Err(Error::Rejected { .. }), Ok(_)), true) => true,
            // RabbitMQ's ERROR names no frame, so the client cannot tell which one was denied.
            ((Err(Error::ConnectionLost), Ok(_) | Err(Error::ConnectionLost)), true) => {
                f.server == RabbitMq
            }
            _ => false,
        };
        ensure(is_expected, "wrong results", results)?;
        finish_a_job(f, &client, &mut jobs).await
    });
}

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn workers_share_a_topic_through_a_durable_queue() {
    run_only(&[RabbitMq, StompBroker], async |f| {
        let mut workers = Vec::new();
        for _ in 0..2 {
            let client = f.client().await;
            let subscribe = shared_subscription(f, &client).header("durable", "true");
            let jobs = subscribe.ack_mode(ClientIndividual).prefetch(1).await.unwrap();
            workers.push((client, jobs));
        }
        fill(&f.direct_client().await, &topic(f), 0..2).await;
        let mut numbers = Vec::new();
        for (client, jobs) in &mut workers {
            numbers.push(number(&f.next(jobs).await?));
            ensure_one_session(client)?;
        }
        numbers.sort_unstable();
        ensure(numbers == [0, 1], "expected one job for each worker", numbers)
    });
}

/// Calls `stop_server` or `restart_server` for the only member of a quorum queue.
async fn control_member(function: &str, queue: &str) {
    let rabbitmqctl = std::env::var("STOMP_RABBITMQCTL").unwrap();
    let call = format!("ok = ra:{function}(quorum_queues, {{'%2F_{queue}', node()}}).");
    let line = format!("{rabbitmqctl} eval \"{call}\"");
    let output = Command::new("sh").args(["-c", &line]).output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// RabbitMQ ends these sessions with the same Close message as for a denial.
#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ_WS and STOMP_RABBITMQCTL"]
async fn subscribe_waits_while_the_only_member_of_a_quorum_queue_is_down() {
    let url = std::env::var("STOMP_RABBITMQ_WS").unwrap();
    let client = config_for(&url).connect().await.unwrap();
    let queue = format!("contract-{:x}", fastrand::u64(..));
    let destination = format!("/queue/{queue}");
    client.send(&destination).header("x-queue-type", "quorum").body("job").await.unwrap();
    control_member("stop_server", &queue).await;

    let subscriber = client.clone();
    let first_job = tokio::spawn(async move {
        let subscribe = subscriber.subscribe(&destination).header("x-queue-type", "quorum");
        subscribe.await.unwrap().recv().await.unwrap()
    });
    // A denied `subscribe` fails after three sessions.
    let mut state = client.watch();
    let retries = state.wait_for(|state| state.sessions > 4);
    timeout(HANG_TIMEOUT, retries).await.unwrap().unwrap();
    // No deadline includes this, because rabbitmqctl can take minutes to start on a busy machine.
    control_member("restart_server", &queue).await;
    let job = timeout(HANG_TIMEOUT, first_job).await.unwrap().unwrap();
    assert_eq!(job.body(), "job");
}

/// This name crashes the session as `consumer_max_per_channel` does, but needs no setting.
#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn subscribe_to_a_durable_queue_fails_if_it_crashes_every_session() {
    run_only(&[RabbitMq], async |f| {
        let (client, mut jobs) = f.worker(ClientIndividual, 0).await;
        let result = client.subscribe("/queue/amq.rabbitmq.reply-to.x").await;
        ensure(result.is_err(), "expected an error", result)?;
        finish_a_job(f, &client, &mut jobs).await
    });
}
