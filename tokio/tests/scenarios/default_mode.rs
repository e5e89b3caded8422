//! Without a chosen mode, only `ack` or a commit consumes a queue's message.

use futures_util::{FutureExt, StreamExt};
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Client, EndReason, Error, Profile, Subscribe, Subscription};
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep, timeout};

use crate::acknowledgements::confirm_all;
use crate::logs::warnings;
use crate::peer::{
    ACTIVEMQ, ARTEMIS, RABBITMQ, assert_pending, config, header, run_until_idle, secs, start,
    start_as, within_a_second,
};

pub(crate) const QUEUE: &str = "/queue/a";

/// Sets options of a subscription.
pub(crate) type Choice = fn(Subscribe<'_>) -> Subscribe<'_>;

/// Subscribes to a queue with the jobs `0..count`.
pub(crate) async fn queue_of(
    count: usize,
    prefetch: Option<u16>,
) -> (Broker, Client, Subscription) {
    let broker = Broker::new();
    (0..count).for_each(|job| broker.put(QUEUE, job.to_string()));
    let client = broker.config().connect().await.unwrap();
    let call = prefetch.into_iter().fold(client.subscribe(QUEUE), Subscribe::prefetch);
    let jobs = call.await.unwrap();
    (broker, client, jobs)
}

pub(crate) async fn left_after_disconnect(broker: &Broker, client: &Client) -> usize {
    client.disconnect().await;
    run_until_idle().await;
    assert!(client.state().is_disconnect_confirmed);
    broker.waiting(QUEUE)
}

#[tokio::test(start_paused = true)]
async fn message_is_settled_once_and_only_by_its_own_call() {
    let (client, _peer, mut connection) = start(config()).await;
    let mut jobs = connection.confirm_subscribe(client.subscribe(QUEUE).prefetch(3)).await;
    let mut held = Vec::new();
    for id in ["a", "b", "c"] {
        connection.deliver_with("1", id, "reply-to:/queue/b\n").await;
        held.push(jobs.recv().await.unwrap());
    }
    let [a, b, c] = held.try_into().unwrap();
    a.reply().unwrap().no_receipt().await.unwrap();
    assert_pending(jobs.recv()).await;
    assert_pending(jobs.next()).await;
    assert_eq!(confirm_all(&mut connection).await, "SEND");

    assert_eq!([c.ack().await, c.ack().await, c.nack().await], [Ok(()), Ok(()), Err(Error::Stale)]);
    assert_eq!([b.nack().await, b.ack().await], [Ok(()), Err(Error::Stale)]);
    drop((b, c));
    assert_eq!(confirm_all(&mut connection).await, "ACK:c NACK:b");
    assert_eq!(jobs.end_reason(), None);
}

#[tokio::test(start_paused = true)]
async fn cancelled_calls_skip_no_job_and_acknowledge_none_unseen() {
    let (broker, _client, mut jobs) = queue_of(300, None).await;
    let mut seen = 0;
    while seen < 300 {
        if let Some(job) = jobs.recv().now_or_never() {
            let job = job.unwrap();
            assert_eq!(job.body(), &seen.to_string());
            job.ack().await.unwrap();
            seen += 1;
        }
        tokio::task::yield_now().await;
        assert!(broker.waiting(QUEUE) + broker.unacknowledged(QUEUE) >= 300 - seen);
    }
}

#[tokio::test(start_paused = true)]
async fn no_end_acknowledges_the_job_in_hand() {
    for end in ["drop", "unsubscribe", "disconnect", "drain"] {
        let (broker, client, mut jobs) = queue_of(3, None).await;
        jobs.recv().await.unwrap().ack().await.unwrap();
        let _job = jobs.recv().await.unwrap();
        match end {
            "drop" => drop(jobs),
            "unsubscribe" => jobs.unsubscribe().await.unwrap(),
            "disconnect" => client.disconnect().await,
            _ => {
                jobs.drain();
                assert!(jobs.recv().await.is_err());
                drop(jobs);
            }
        }
        assert_eq!(left_after_disconnect(&broker, &client).await, 2, "{end}");
    }
}

#[tokio::test(start_paused = true)]
async fn ack_through_a_relay_is_confirmed_before_unsubscribe_or_disconnect_can_overtake_it() {
    // RabbitMQ can hide its name, but not the form of its session ids.
    const HIDDEN: &str = "session:session-0123456789abcdefghijkl\n";
    for (profile, server, is_relayed) in [
        (Profile::Spring, RABBITMQ, true),
        (Profile::Spring, HIDDEN, true),
        (Profile::Spring, ACTIVEMQ, true),
        (Profile::Spring, "", false),
        (Profile::RabbitMq, RABBITMQ, false),
    ] {
        for end in ["drop", "unsubscribe", "disconnect"] {
            let (client, _peer, mut connection) = start_as(config().profile(profile), server).await;
            let mut jobs = connection.confirm_subscribe(client.subscribe(QUEUE)).await;
            connection.deliver("1", "a").await;
            let job = jobs.recv().await.unwrap();
            let acked = tokio::spawn(async move { job.ack().await });
            let ack = connection.frame().await;
            assert_eq!(header(&ack, "receipt").is_some(), is_relayed, "{server} {ack}");
            assert_eq!(acked.is_finished(), !is_relayed);
            let ending = client.clone();
            let ended = tokio::spawn(async move {
                match end {
                    "drop" => drop(jobs),
                    "unsubscribe" => jobs.unsubscribe().await.unwrap(),
                    _ => ending.disconnect().await,
                }
            });
            if let Some(receipt) = header(&ack, "receipt") {
                assert_eq!(connection.frame().await, "", "{server} {end}");
                connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
            }
            assert_eq!(within_a_second(acked).await.unwrap(), Ok(()));
            let command = if end == "disconnect" { "DISCONNECT" } else { "UNSUBSCRIBE" };
            assert!(connection.confirm().await.starts_with(command), "{server} {end}");
            connection.close().await;
            within_a_second(ended).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn transaction_consumes_its_jobs_only_if_it_commits() {
    for (count, prefetch) in [(1, None), (4, Some(4))] {
        for (commits, left) in [(true, 10 - count), (false, 10)] {
            let (broker, client, mut jobs) = queue_of(10, prefetch).await;
            let transaction = client.begin().await.unwrap();
            for _ in 0..count {
                transaction.ack(&within_a_second(jobs.recv()).await.unwrap()).await.unwrap();
            }
            if prefetch.is_some() {
                assert_pending(jobs.recv()).await;
            }
            if commits { transaction.commit().await } else { transaction.abort().await }.unwrap();
            let next = within_a_second(jobs.recv()).await;
            assert_eq!(next.as_ref().err(), (!commits).then_some(&EndReason::Unacknowledged));
            assert_eq!(left_after_disconnect(&broker, &client).await, left, "{count} {commits}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn job_of_a_lost_session_comes_back_and_its_ack_succeeds() {
    let (broker, client, mut jobs) = queue_of(2, None).await;
    let job = jobs.recv().await.unwrap();
    broker.cut();
    sleep(secs(1)).await;
    assert_eq!((job.ack().await, job.nack().await), (Ok(()), Err(Error::ConnectionLost)));
    let again = jobs.recv().await.unwrap();
    drop(job);
    assert_eq!((&**again.body(), jobs.end_reason()), (&b"0"[..], None));
    assert_eq!(client.flush().await, Ok(()));
    assert_eq!(left_after_disconnect(&broker, &client).await, 2);
}

#[tokio::test(start_paused = true)]
async fn server_without_acks_works_unless_the_application_asked_for_them() {
    const MESSAGE: &str = "MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/queue/a\n\n\0";
    let (client, _peer, mut connection) = start(config()).await;
    let mut jobs = connection.confirm_subscribe(client.subscribe(QUEUE)).await;
    connection.write(MESSAGE).await;
    assert_eq!(jobs.recv().await.unwrap().nack().await, Err(Error::Stale));
    // The server does not deliver again, so `drain` has to accept what is in flight.
    jobs.drain();
    run_until_idle().await;
    connection.write(MESSAGE).await;
    assert_eq!(confirm_all(&mut connection).await, "UNSUBSCRIBE:1");
    assert_eq!(within_a_second(jobs.count()).await, 1);

    let (client, _peer, mut connection) = start(config()).await;
    let manual = client.subscribe(QUEUE).ack_mode(AckMode::ClientIndividual);
    let _jobs = connection.confirm_subscribe(manual).await;
    connection.write(MESSAGE).await;
    run_until_idle().await;
    assert!(client.state().last_error.unwrap().to_string().ends_with("MESSAGE without ack"));
}

#[tokio::test(start_paused = true)]
async fn nack_that_would_delete_the_job_keeps_it_unless_it_asks_to_discard() {
    for (server, headers, is_refused) in [
        (ARTEMIS, "persistent:true\n", true),
        (ACTIVEMQ, "", true),
        (ACTIVEMQ, "persistent:false\n", true),
        (ACTIVEMQ, "persistent:true\n", false),
        (RABBITMQ, "", false),
    ] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let mut jobs = connection.confirm_subscribe(client.subscribe(QUEUE)).await;
        connection.deliver_with("1", "a", headers).await;
        let job = jobs.recv().await.unwrap();
        warnings();
        let result = job.nack().await;
        assert_eq!(result.is_err(), is_refused, "{server}{headers}");
        assert_eq!(warnings().contains("stays unacknowledged"), is_refused);
        if let Err(error) = result {
            let text = error.to_string();
            assert!(text.contains("`forward`") && text.contains("`nack_with("), "{text}");
            assert_eq!(
                client.begin().await.unwrap().nack(&job).await,
                Err(Error::NackWouldDiscard)
            );
            assert_eq!(confirm_all(&mut connection).await, "BEGIN ABORT");
            job.nack_with(&[("requeue", "false")]).await.unwrap();
        }
        assert_eq!(confirm_all(&mut connection).await, "NACK:a");
    }
}

#[tokio::test(start_paused = true)]
async fn ack_that_comes_too_late_is_an_error_except_on_a_topic() {
    for (end, error) in [("unsubscribe", Error::Stale), ("disconnect", Error::Closed)] {
        for (destination, expected) in [(QUEUE, Err(error)), ("/topic/a", Ok(()))] {
            let broker = Broker::new();
            let client = broker.config().connect().await.unwrap();
            let mut jobs = client.subscribe(destination).await.unwrap();
            broker.put(destination, "job");
            let job = jobs.recv().await.unwrap();
            match end {
                "unsubscribe" => jobs.unsubscribe().await.unwrap(),
                _ => client.disconnect().await,
            }
            assert_eq!(job.ack().await, expected, "{end}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn ack_through_a_relay_reports_a_missing_receipt_only_in_the_default_mode() {
    for (mode, expected) in [(None, Err(Error::NoReceipt)), (Some(AckMode::Client), Ok(()))] {
        let (client, _peer, mut connection) =
            start_as(config().profile(Profile::Spring), RABBITMQ).await;
        let call = mode.into_iter().fold(client.subscribe(QUEUE), Subscribe::ack_mode);
        let mut jobs = connection.confirm_subscribe(call).await;
        connection.deliver("1", "a").await;
        let job = jobs.recv().await.unwrap();
        assert_eq!(timeout(secs(60), job.ack()).await, Ok(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn ack_that_a_relay_refuses_is_like_one_of_a_lost_session() {
    let (client, _peer, mut connection) =
        start_as(config().profile(Profile::Spring), RABBITMQ).await;
    let mut jobs = connection.confirm_subscribe(client.subscribe(QUEUE)).await;
    connection.deliver("1", "a").await;
    let job = jobs.recv().await.unwrap();
    let (result, ()) = tokio::join!(job.ack(), async {
        let frame = connection.frame().await;
        let receipt = header(&frame, "receipt").unwrap();
        connection.write(&format!("ERROR\nreceipt-id:{receipt}\nmessage:expired\n\n\0")).await;
    });
    assert_eq!(result, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn prefetch_that_is_too_small_for_the_window_of_artemis_is_logged_once() {
    for (server, prefetch, len, advice) in [
        (ARTEMIS, 8, 20_000, Some("`prefetch(160)`")),
        (ARTEMIS, 160, 20_000, None),
        (ARTEMIS, 8, 500, None),
        (ARTEMIS, 1, 20_000, None),
        (ACTIVEMQ, 8, 20_000, None),
    ] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let _jobs = connection.confirm_subscribe(client.subscribe(QUEUE).prefetch(prefetch)).await;
        warnings();
        let head = "MESSAGE\nsubscription:1\nmessage-id:a\nack:a\ndestination:/queue/a";
        connection.write(&format!("{head}\n\n{}\0", "x".repeat(len)).repeat(2)).await;
        run_until_idle().await;
        let log = warnings();
        assert_eq!(log.matches("`prefetch(").count(), advice.iter().count(), "{log}");
        assert!(advice.is_none_or(|advice| log.contains(advice)), "{log}");
    }
}

#[tokio::test(start_paused = true)]
async fn silent_broker_is_replaced() {
    for config in [config(), config().profile(Profile::Spring)] {
        let (_client, mut peer, connection) = start_as(config, "heart-beat:10000,0\n").await;
        assert_eq!(header(&connection.connect, "heart-beat"), Some("0,10000"));
        let start = Instant::now();
        peer.accept().await;
        assert!((30..33).contains(&start.elapsed().as_secs()), "{:?}", start.elapsed());
    }
}

#[test]
fn ack_on_take_is_written_when_main_returns() {
    let runtime =
        || Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let mut connection = runtime().block_on(async {
        let (client, _peer, mut connection) = start(config()).await;
        let mut jobs = connection.confirm_subscribe(client.subscribe(QUEUE).ack_on_take()).await;
        connection.deliver("1", "a").await;
        jobs.recv().await.unwrap();
        connection
    });
    assert!(runtime().block_on(connection.frame()).starts_with("ACK\nid:a\n"));
}
