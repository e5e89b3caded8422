//! Without a chosen mode, only `ack` or a commit consumes a queue's message.

use futures_util::{FutureExt, StreamExt};
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Client, EndReason, Error, Profile, Subscribe, Subscription, Version};
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep};

use crate::acknowledgements::confirm_all;
use crate::logs::warnings;
use crate::peer::{
    ACTIVEMQ, ARTEMIS, Peer, RABBITMQ, assert_pending, config, header, run_until_idle, secs, start,
    start_as, within_a_second,
};

pub(crate) const QUEUE: &str = "/queue/a";

/// Subscribes to a queue with the jobs `0..count`.
pub(crate) async fn queue_of(count: usize) -> (Broker, Client, Subscription) {
    let broker = Broker::strict();
    (0..count).for_each(|job| broker.put(QUEUE, job.to_string()));
    let client = broker.config().connect().await.unwrap();
    let jobs = client.subscribe(QUEUE).await.unwrap();
    (broker, client, jobs)
}

pub(crate) async fn left_after_disconnect(broker: &Broker, client: &Client) -> usize {
    client.disconnect().await;
    run_until_idle().await;
    assert!(client.state().is_disconnect_confirmed);
    broker.waiting(QUEUE)
}

/// Starts a subscription from a destination and its headers, such as `/topic/a durable=true`.
pub(crate) fn subscribe<'a>(client: &'a Client, text: &str) -> Subscribe<'a> {
    let mut words = text.split(' ');
    let subscribe = client.subscribe(words.next().unwrap());
    let headers = words.map(|word| word.split_once('=').unwrap());
    headers.fold(subscribe, |subscribe, (name, value)| subscribe.header(name, value))
}

#[tokio::test(start_paused = true)]
async fn mode_and_the_buffer_of_a_lost_session_depend_on_the_destination() {
    // The last two columns are the prefetch, which `auto` mode lacks, and whether a message that
    // was received before a reconnect is still returned.
    for (server, text, prefetch, is_kept) in [
        (RABBITMQ, "/queue/a", Some("1"), false),
        (RABBITMQ, "/amq/queue/a", Some("1"), false),
        (RABBITMQ, "/topic/a durable=true auto-delete=false", Some("1"), false),
        (RABBITMQ, "/topic/a durable=true", Some("1"), true),
        (RABBITMQ, "/exchange/a/b durable=true auto-delete=false", None, true),
        (RABBITMQ, "/exchange/a/b x-queue-name=q", None, true),
        (RABBITMQ, "/exchange/a/b x-queue-name=q exclusive=false", Some("1"), true),
        (RABBITMQ, "/topic/a x-queue-name=q", Some("1"), true),
        (RABBITMQ, "/queue/a durable=false", Some("1"), true),
        (RABBITMQ, "/queue/a auto-delete=true", Some("64"), true),
        (RABBITMQ, "/queue/a exclusive=true", None, true),
        (RABBITMQ, "/amq/queue/amq.rabbitmq.reply-to", None, true),
        (RABBITMQ, "/topic/a", None, true),
        (RABBITMQ, "/topic/a durable=false", None, true),
        (ACTIVEMQ, "a", Some("1"), false),
        (ACTIVEMQ, "/topic/a activemq.subscriptionName=n", Some("64"), false),
        (ACTIVEMQ, "/topic/a durable=true auto-delete=false", None, true),
        (ACTIVEMQ, "/temp-queue/a", None, true),
        (ARTEMIS, "/topic/a x-queue-name=q", None, true),
        (ARTEMIS, "a", Some("64513"), true),
        (ARTEMIS, "a subscription-type=ANYCAST", Some("1"), false),
        (ARTEMIS, "a subscription-type=MULTICAST", None, true),
        (ARTEMIS, "/topic/a::b", Some("1"), false),
        (ARTEMIS, "a durable-subscription-name=n", Some("1"), false),
        ("", "/queue/a", Some("1"), true),
        ("", "/user/queue/a", None, true),
    ] {
        let (client, mut peer, mut connection) = start_as(config(), server).await;
        let call = within_a_second(subscribe(&client, text).id("s"));
        let (jobs, frame) = tokio::join!(call, connection.confirm());
        let limit = header(&frame, "prefetch-count").or(header(&frame, "consumer-window-size"));
        let mode = prefetch.map(|_| "client-individual");
        assert_eq!((header(&frame, "ack"), limit), (mode, prefetch), "{text}");

        connection.deliver("s", "old").await;
        drop(connection);
        let mut connection = peer.accept_as(server).await;
        connection.confirm().await;
        connection.deliver("s", "new").await;
        let mut jobs = jobs.unwrap();
        let first = within_a_second(jobs.next()).await.unwrap();
        assert_eq!(first.body() == "old", is_kept, "{text}");
        if is_kept {
            drop(first);
            let second = within_a_second(jobs.next()).await.unwrap();
            assert_eq!((&**second.body(), &*confirm_all(&mut connection).await), (&b"new"[..], ""));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn computed_headers_count_and_a_prefetch_keeps_the_mode() {
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    let named = || vec![("x-queue-name".to_owned(), "q".to_owned())];
    let call = client.subscribe("/topic/a").headers_from(named).prefetch(9);
    let (_jobs, frame) = tokio::join!(within_a_second(call), connection.confirm());
    assert_eq!(header(&frame, "ack"), Some("client-individual"));
    assert_eq!(header(&frame, "prefetch-count"), Some("9"));
}

#[tokio::test(start_paused = true)]
async fn stomp_1_0_gets_client_mode() {
    let (config, mut peer) = Peer::attach(config().versions(Version::V1_0));
    let client = config.connect_in_background();
    let mut connection = peer.answer("CONNECTED\n\n\0").await;
    let mut kept = Vec::new();
    for call in [client.subscribe(QUEUE), client.subscribe("/a").ack_on_take()] {
        let (jobs, frame) = tokio::join!(within_a_second(call), connection.confirm());
        assert_eq!(header(&frame, "ack"), Some("client"));
        kept.push(jobs);
    }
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
    assert_pending(StreamExt::next(&mut jobs)).await;
    assert_eq!(confirm_all(&mut connection).await, "SEND");

    assert_eq!([c.ack().await, c.ack().await, c.nack().await], [Ok(()), Ok(()), Err(Error::Stale)]);
    assert_eq!([b.nack().await, b.ack().await], [Ok(()), Err(Error::Stale)]);
    drop((b, c));
    assert_eq!(confirm_all(&mut connection).await, "ACK:c NACK:b");
    assert_eq!(jobs.end_reason(), None);
}

#[tokio::test(start_paused = true)]
async fn cancelled_calls_skip_no_job_and_acknowledge_none_unseen() {
    let (broker, _client, mut jobs) = queue_of(300).await;
    let mut seen = 0;
    while seen < 300 {
        if let Some(job) = jobs.next().now_or_never() {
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
        let (broker, client, mut jobs) = queue_of(3).await;
        jobs.recv().await.unwrap().ack().await.unwrap();
        let _job = jobs.recv().await.unwrap();
        match end {
            "drop" => drop(jobs),
            "unsubscribe" => jobs.unsubscribe().await.unwrap(),
            "disconnect" => client.disconnect().await,
            _ => {
                jobs.drain();
                assert!(jobs.next().await.is_none());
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
            tokio::spawn(async move {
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
            assert!(connection.frame().await.starts_with(command), "{server} {end}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn transaction_consumes_its_jobs_only_if_it_commits() {
    for (count, prefetch) in [(1, None), (4, Some(4))] {
        for (commits, left) in [(true, 10 - count), (false, 10)] {
            let broker = Broker::strict();
            (0..10).for_each(|_| broker.put(QUEUE, "job"));
            let client = broker.config().connect().await.unwrap();
            let call = prefetch.into_iter().fold(client.subscribe(QUEUE), Subscribe::prefetch);
            let mut jobs = call.await.unwrap();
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
    let (broker, client, mut jobs) = queue_of(2).await;
    let job = jobs.next().await.unwrap();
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
    assert_eq!(jobs.next().await.unwrap().nack().await, Err(Error::Stale));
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
async fn nack_on_artemis_keeps_the_job_unless_it_asks_to_discard() {
    let (client, _peer, mut connection) = start_as(config(), ARTEMIS).await;
    let mut jobs = connection.confirm_subscribe(client.subscribe(QUEUE)).await;
    connection.deliver("1", "a").await;
    let job = jobs.next().await.unwrap();
    warnings();
    let error = job.nack().await.unwrap_err().to_string();
    assert!(error.contains("`forward`") && error.contains("`nack_with("), "{error}");
    assert!(warnings().contains("stays unacknowledged"));
    assert_eq!(confirm_all(&mut connection).await, "");
    job.nack_with(&[("requeue", "false")]).await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "NACK:a");
}

#[tokio::test(start_paused = true)]
async fn topic_is_read_ahead_unless_it_has_a_capacity() {
    // Half of the default `max_parked_len` is 32 MiB.
    for (capacity, expected) in [(None, 64 + 32), (Some(8), 8)] {
        let broker = Broker::strict();
        let client = broker.config().connect().await.unwrap();
        let call = client.subscribe("/topic/a");
        let _news = capacity.into_iter().fold(call, Subscribe::capacity).await.unwrap();
        let body = bytes::Bytes::from(vec![b'x'; 1 << 20]);
        (0..120).for_each(|_| broker.put("/topic/a", body.clone()));
        run_until_idle().await;
        assert_eq!(client.stats().await.unwrap().frames_received - 2, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn silent_broker_is_replaced() {
    for (config, seconds) in [(config(), 20..23), (config().profile(Profile::Spring), 30..33)] {
        let (_client, mut peer, connection) = start_as(config, "heart-beat:10000,0\n").await;
        assert_eq!(header(&connection.connect, "heart-beat"), Some("0,10000"));
        let start = Instant::now();
        peer.accept().await;
        assert!(seconds.contains(&start.elapsed().as_secs()), "{:?}", start.elapsed());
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
        jobs.next().await.unwrap();
        connection
    });
    assert!(runtime().block_on(connection.frame()).starts_with("ACK\nid:a\n"));
}
