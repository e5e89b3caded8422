//! The life of a subscription, flow control, and requests with a reply.

use core::future::IntoFuture;
use core::time::Duration;

use stomp_test::HANG_TIMEOUT;
use stomp_tokio::AckMode::{Auto, ClientIndividual};
use stomp_tokio::{Error, HeartBeat};
use tokio::time::sleep;

use crate::fixture::{
    Fixture, QUIET, Verdict, ensure, ensure_no_message, ensure_one_session, fill, number, padded,
};
use crate::server::Server;

pub(crate) async fn subscription_survives_reconnect(f: &Fixture) -> Verdict {
    let (client, mut jobs) = f.worker(ClientIndividual, 0).await;
    f.cut(&client).await;
    fill(&client, &f.queue, 0..5).await;
    for job in f.take(&mut jobs, 5).await? {
        job.ack().await.unwrap();
    }
    ensure_no_message(&mut jobs).await?;
    f.disconnect_and_expect(&client, []).await
}

pub(crate) async fn refused_subscribe_is_rejected(f: &Fixture) -> Verdict {
    let (client, mut jobs) = f.worker(ClientIndividual, 0).await;
    // ActiveMQ allows reading that queue, but refuses this selector.
    let result = client.subscribe(f.server.forbidden()).header("selector", "((").await;
    ensure(matches!(result, Err(Error::Rejected { .. })), "expected Rejected", result)?;
    fill(&client, &f.queue, 0..1).await;
    f.next(&mut jobs).await?.ack().await.unwrap();
    f.disconnect_and_expect(&client, []).await
}

pub(crate) async fn unsubscribe_stops_delivery(f: &Fixture) -> Verdict {
    let audit = f.audit(&f.queue).await;
    let (client, jobs) = f.worker(Auto, 0).await;
    drop(client.subscribe(&f.queue).await.unwrap());
    jobs.unsubscribe().await.unwrap();
    // Without receipts, only a round trip shows that the server has processed those frames.
    let mut echo = client.subscribe(&f.results).await.unwrap();
    fill(&client, &f.results, 0..1).await;
    f.finish(&mut echo).await?;
    let before = client.stats().await.unwrap().frames_received;
    for number in 0..10 {
        client.send(&f.queue).body(number.to_string()).no_receipt().await.unwrap();
    }
    audit.holds(0..10).await?;
    let frames = client.stats().await.unwrap().frames_received - before;
    ensure(frames == 0, "frames arrived after UNSUBSCRIBE", frames)
}

pub(crate) async fn topic_wildcard_matches(f: &Fixture) -> Verdict {
    let (client, topic) = (f.client().await, f.queue.replace("/queue/", "/topic/"));
    let mut all = client.subscribe(format!("{topic}.*")).await.unwrap();
    let mut one = client.subscribe(format!("{topic}.b")).await.unwrap();
    fill(&client, &format!("{topic}.a"), 0..1).await;
    fill(&client, &format!("{topic}.b"), 1..2).await;
    fill(&client, &format!("{topic}-other.b"), 2..3).await;
    f.take(&mut all, 2).await?;
    let message = f.next(&mut one).await?;
    ensure(number(&message) == 1, "wrong message", message)?;
    ensure_no_message(&mut all).await
}

pub(crate) async fn prefetch_is_reached(f: &Fixture) -> Verdict {
    for mode in [Auto, ClientIndividual] {
        let client = f.client().await;
        let mut jobs = client.subscribe(&f.queue).ack_mode(mode).prefetch(20).await.unwrap();
        fill(&client, &f.queue, 0..200).await;
        for _ in 0..10 {
            for job in f.take(&mut jobs, 20).await? {
                job.ack().await.unwrap();
            }
        }
        if mode == Auto {
            f.disconnect_reader(&client, jobs).await?;
        } else {
            f.disconnect_and_expect(&client, []).await?;
        }
    }
    Ok(())
}

pub(crate) async fn prefetch_is_not_exceeded(f: &Fixture) -> Verdict {
    let client = f.client().await;
    let mut jobs = client.subscribe(&f.queue).ack_mode(ClientIndividual).prefetch(5).await.unwrap();
    fill(&client, &f.queue, 0..20).await;
    let _unacknowledged = f.take(&mut jobs, 5).await?;
    ensure_no_message(&mut jobs).await?;
    // Another consumer gets all the others while this one is still connected.
    f.audit(&f.queue).await.holds(5..20).await?;
    f.disconnect_and_expect(&client, 0..5).await
}

pub(crate) async fn unread_subscription_blocks_nothing(f: &Fixture) -> Verdict {
    let (client, mut unread) = f.worker(Auto, 200).await;
    let mut other = client.subscribe(&f.results).await.unwrap();
    fill(&client, &f.results, 0..1).await;
    f.finish(&mut other).await?;
    f.take(&mut unread, 200).await?;
    f.disconnect_reader(&client, unread).await
}

pub(crate) async fn replies_reach_their_requests(f: &Fixture) -> Verdict {
    let config = match f.server {
        Server::Spring | Server::Relay | Server::Artemis => f.config().reply_queue(&f.results),
        _ => f.config(),
    };
    let client = config.connect().await.unwrap();
    // The first job proves that the subscription exists, even without receipts.
    let (service, mut requests) = f.worker(Auto, 1).await;
    f.next(&mut requests).await?;
    let serve = async {
        for request in f.take(&mut requests, 2).await.unwrap().iter().rev() {
            request.reply().unwrap().body(request.body().clone()).await.unwrap();
        }
    };
    let request = |body| client.request(&f.queue, body).timeout(HANG_TIMEOUT).into_future();
    let (first, second, ()) = tokio::join!(request("1"), request("2"), serve);
    let replies = [first, second].map(|reply| reply.map(|reply| number(&reply)));
    ensure(replies == [Ok(1), Ok(2)], "wrong replies", replies)?;
    f.disconnect_reader(&service, requests).await
}

pub(crate) async fn temporary_queue_is_private(f: &Fixture) -> Verdict {
    let (service, mut requests) = f.worker(Auto, 0).await;
    let client = f.client().await;
    let mut foreign = service.subscribe("/temp-queue/replies").await.unwrap();
    let mut own = client.subscribe("/temp-queue/replies").await.unwrap();
    client.send(&f.queue).header("reply-to", "/temp-queue/replies").await.unwrap();
    let request = f.next(&mut requests).await?;
    for _ in 0..4 {
        request.reply().unwrap().await.unwrap();
    }
    f.take(&mut own, 4).await?;
    ensure_no_message(&mut foreign).await?;
    f.disconnect_reader(&service, requests).await
}

/// ActiveMQ answers such a reply with an ERROR, but keeps the connection.
pub(crate) async fn responder_outlives_a_requester(f: &Fixture) -> Verdict {
    let (service, requester) = (f.client().await, f.direct_client().await);
    let mut requests = service.subscribe(&f.queue).await.unwrap();
    let request = tokio::select! {
        reply = requester.request(&f.queue, "0").timeout(HANG_TIMEOUT).into_future() => panic!("{reply:?}"),
        request = f.next(&mut requests) => request?,
    };
    requester.disconnect().await;
    // The server deletes the temporary queue after it has confirmed DISCONNECT.
    sleep(f.shorten(QUIET * 3)).await;

    request.reply().unwrap().no_receipt().await.unwrap();
    f.confirm(request.reply().unwrap()).await?;
    let transaction = service.begin().await.unwrap();
    transaction.send(request.header("reply-to").unwrap()).await.unwrap();
    transaction.ack(&request).await.unwrap();
    transaction.commit().await.map_err(|error| format!("the commit failed: {error}"))?;
    f.disconnect_and_expect(&service, []).await?;
    f.ensure_clean_end(&service)
}

pub(crate) async fn request_fails_with_its_session(f: &Fixture) -> Verdict {
    let (service, client) = (f.direct_client().await, f.client().await);
    let mut requests = service.subscribe(&f.queue).await.unwrap();
    let (result, ()) =
        tokio::join!(client.request(&f.queue, "0").timeout(HANG_TIMEOUT).into_future(), async {
            f.finish(&mut requests).await.unwrap();
            f.cut(&client).await;
        });
    ensure(matches!(result, Err(Error::ConnectionLost)), "expected ConnectionLost", result)?;
    ensure_no_message(&mut requests).await?;
    f.disconnect_and_expect(&service, []).await
}

/// RabbitMQ closes a connection whose socket has been blocked for 30 s. The backlog is larger than
/// the socket's buffers.
pub(crate) async fn slow_job_keeps_session(f: &Fixture) -> Verdict {
    let config = f.direct_config.clone().heart_beat(HeartBeat::every(Duration::from_secs(10)));
    let client = config.connect().await.unwrap();
    for number in 0..400 {
        client.send(&f.queue).body(padded(number, 50_000)).await.unwrap();
    }
    // Spring ends a session whose unsent messages exceed 512 KiB.
    let prefetch = if f.server == Server::Relay { 10 } else { 400 };
    let mut jobs =
        client.subscribe(&f.queue).ack_mode(ClientIndividual).prefetch(prefetch).await.unwrap();
    sleep(Duration::from_secs(45)).await;
    for _ in 0..400 {
        let result = f.next(&mut jobs).await?.ack().await;
        ensure(result.is_ok(), "an ACK failed", result)?;
    }
    f.disconnect_and_expect(&client, []).await?;
    f.ensure_clean_end(&client)
}

/// Artemis closes a connection without heart-beats after 60 idle seconds.
pub(crate) async fn idle_client_keeps_session(f: &Fixture) -> Verdict {
    let (audit, client) = (f.audit(&f.queue).await, f.client().await);
    sleep(Duration::from_secs(70)).await;
    fill(&client, &f.queue, 0..1).await;
    ensure_one_session(&client)?;
    audit.holds([0]).await
}
