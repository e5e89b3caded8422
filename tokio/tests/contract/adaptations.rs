//! Guarantees that hold only because the client adapts to the behaviour of a particular server.

use core::future::IntoFuture;
use core::time::Duration;

use futures_util::future::join_all;
use stomp_tokio::AckMode::{Client as Cumulative, ClientIndividual};
use stomp_tokio::{Error, HeartBeat};
use tokio::time::sleep;

use crate::artemis;
use crate::fixture::{Fixture, QUIET, Verdict, ensure, ensure_no_message, fill};
use crate::network::Condition;
use crate::runner::run_only;
use crate::server::Server;

pub(crate) async fn binary_body_needs_no_type(f: &Fixture) -> Verdict {
    let client = f.client().await;
    let mut messages = client.subscribe(&f.queue).await.unwrap();
    let body = &[0x89, b'P', 0xff, 0, 1][..];
    f.confirm(client.send(&f.queue).body(body)).await?;
    let message = f.finish(&mut messages).await?;
    ensure(message.body() == body, "the body changed", message)?;
    f.disconnect_and_expect(&client, []).await?;
    f.ensure_clean_end(&client)
}

pub(crate) async fn only_the_refused_subscribe_fails(f: &Fixture) -> Verdict {
    // ActiveMQ allows reading that queue, but refuses this selector.
    refuse_one_subscribe(f, f.server.forbidden(), "((").await?;
    if f.server == Server::Artemis {
        // Artemis has a different error message for each cause.
        refuse_one_subscribe(f, "/queue/denied-address", "a = 1").await?;
        refuse_one_subscribe(f, "/queue/denied-queue", "a = 1").await?;
        refuse_one_subscribe(f, &f.queue, "((").await?;
    }
    Ok(())
}

async fn refuse_one_subscribe(f: &Fixture, destination: &str, selector: &str) -> Verdict {
    for refused in 0..3 {
        let client = f.client().await;
        let mut requests = vec![client.subscribe(&f.queue), client.subscribe(&f.results)];
        requests.insert(refused, client.subscribe(destination).header("selector", selector));
        let mut results = join_all(requests.into_iter().map(IntoFuture::into_future)).await;
        let result = results.remove(refused);
        ensure(matches!(result, Err(Error::Rejected { .. })), "expected Rejected", result)?;
        for (queue, result) in [&f.queue, &f.results].into_iter().zip(&mut results) {
            let messages = result.as_mut().map_err(|error| error.to_string())?;
            fill(&client, queue, 0..1).await;
            f.finish(messages).await?;
        }
        client.disconnect().await;
    }
    Ok(())
}

pub(crate) async fn prefetch_of_one_is_exact(f: &Fixture) -> Verdict {
    let client = f.client().await;
    let mut jobs = client.subscribe(&f.queue).ack_mode(ClientIndividual).prefetch(1).await.unwrap();
    fill(&client, &f.queue, 0..5).await;
    f.next(&mut jobs).await?.ack().await.unwrap();
    let _unacknowledged = f.next(&mut jobs).await?;
    ensure_no_message(&mut jobs).await?;
    f.disconnect_and_expect(&client, 1..5).await
}

/// ActiveMQ sends its first heart-beat after two whole intervals.
pub(crate) async fn timed_late_heart_beat_keeps_session(f: &Fixture) -> Verdict {
    let heart_beat = HeartBeat::every(Duration::from_secs(5));
    let client = f.config().heart_beat(heart_beat).connect().await.unwrap();
    sleep(Duration::from_millis(9500)).await;
    f.network.set(Condition::RepliesStall);
    sleep(Duration::from_millis(1500)).await;
    f.network.set(Condition::Up);
    client.disconnect().await;
    f.ensure_clean_end(&client)
}

/// The test broker's heart-beats are punctual, so the network holds them back as ActiveMQ would.
#[test]
fn session_survives_two_silent_intervals() {
    run_only(&[Server::Testing], async |f| {
        let heart_beat = HeartBeat::every(Duration::from_secs(5));
        let client = f.config().heart_beat(heart_beat).connect().await.unwrap();
        f.network.set(Condition::RepliesStall);
        sleep(Duration::from_secs(11)).await;
        f.network.set(Condition::Up);
        client.disconnect().await;
        f.ensure_clean_end(&client)
    });
}

pub(crate) async fn refused_result_keeps_job(f: &Fixture) -> Verdict {
    let (client, mut jobs) = f.worker(ClientIndividual, 1).await;
    let (job, transaction) = (f.next(&mut jobs).await?, client.begin().await.unwrap());
    transaction.ack(&job).await.unwrap();
    // The refusal arrives only after COMMIT is written, as it does over a slow network.
    f.network.set(Condition::RepliesStall);
    let mut forbidden = f.server.forbidden();
    if f.server == Server::Artemis {
        // It reads on after this refusal, but only while it is writing a message to its journal.
        forbidden = "/queue/denied-address";
        client.send(&f.results).no_receipt().await.unwrap();
    }
    transaction.send(forbidden).await.unwrap();
    let (result, ()) = tokio::join!(transaction.commit(), async {
        sleep(QUIET).await;
        f.network.set(Condition::Up);
    });
    assert!(result.is_err());
    f.disconnect_and_expect(&client, [0]).await
}

pub(crate) async fn many_transactions_keep_session(f: &Fixture) -> Verdict {
    let (client, mut jobs) = f.worker(Cumulative, 121).await;
    for _ in 0..120 {
        let (job, transaction) = (f.next(&mut jobs).await?, client.begin().await.unwrap());
        let transaction = transaction.hold_acks();
        transaction.send(&f.results).body(job.body().clone()).await.unwrap();
        transaction.ack(&job).await.unwrap();
        transaction.commit().await.map_err(|error| error.to_string())?;
    }
    if f.server == Server::Artemis {
        // Artemis has one for the connection, and keeps one for each transaction id.
        let sessions = artemis::server_sessions(f, &client).await?;
        ensure(sessions == 2, "the transactions did not share an id", sessions)?;
    }
    f.disconnect_and_expect(&client, [120]).await?;
    f.audit(&f.results).await.holds(0..120).await?;
    f.ensure_clean_end(&client)
}
