//! When `flush` makes the client read, and which losses it reports to which clone.

use futures_util::FutureExt;
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Client, Error};
use tokio::time::sleep;

use crate::peer::{assert_pending, config, run_until_idle, secs, start, within_a_second};

const LOST: Result<(), Error> = Err(Error::ConnectionLost);

/// Flushes twice, because a loss is reported only once.
async fn flush_twice(client: &Client) -> [Result<(), Error>; 2] {
    [within_a_second(client.flush()).await, within_a_second(client.flush()).await]
}

#[tokio::test(start_paused = true)]
async fn reader_that_flushes_before_each_job_does_not_overflow() {
    for mode in [AckMode::Auto, AckMode::ClientIndividual] {
        let broker = Broker::new();
        (0..500).for_each(|number| broker.put("/queue/jobs", format!("{number:1000}")));
        let client = broker.config().connect().await.unwrap();
        let jobs = client.subscribe("/queue/jobs").ack_mode(mode);
        let mut jobs = jobs.max_parked_len(0).await.unwrap();
        for number in 0..500 {
            let job = within_a_second(jobs.recv()).await.unwrap();
            assert_eq!(job.body(), &format!("{number:1000}"));
            job.ack().await.unwrap();
            client.send("/queue/progress").no_receipt().await.unwrap();
            within_a_second(client.flush()).await.unwrap();
            run_until_idle().await;
        }
        assert_eq!((jobs.end_reason(), broker.waiting("/queue/progress")), (None, 500));
    }
}

/// RabbitMQ would close the connection of a slow reader, and lose its backlog in `auto` mode.
#[tokio::test(start_paused = true)]
async fn flushes_read_ahead_up_to_half_of_the_limit() {
    for (limit, expected) in [(10_000_000, 100..101), (1_000_000, 40..52), (0, 1..3)] {
        let broker = Broker::new();
        (0..100).for_each(|_| broker.put("/queue/jobs", vec![b'x'; 10_000]));
        let client = broker.config().connect().await.unwrap();
        let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Auto);
        let jobs = jobs.capacity(1).max_parked_len(limit).await.unwrap();
        for _ in 0..200 {
            within_a_second(client.flush()).await.unwrap();
            run_until_idle().await;
        }
        let messages = client.stats().await.unwrap().frames_received - 2;
        assert!(expected.contains(&messages), "{limit}: {messages}");
        assert_eq!(jobs.end_reason(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn flush_reads_for_a_broker_that_writes_before_it_reads() {
    // The connection holds 4 KiB, so only the larger message blocks it.
    for (len, is_blocked) in [(100, false), (10_000, true)] {
        let (client, _peer, mut connection) = start(config()).await;
        let mut full = connection.confirm_subscribe(client.subscribe("/a").capacity(1)).await;
        let broker = tokio::spawn(async move {
            for number in 0..200 {
                connection.deliver("1", &format!("{number:1000}")).await;
            }
            connection.frame().await;
            connection
        });
        run_until_idle().await;
        client.send("/b").body(vec![b'x'; len]).no_receipt().await.unwrap();
        within_a_second(client.flush()).await.unwrap();
        run_until_idle().await;
        assert_eq!(broker.is_finished(), is_blocked);
        for number in 0..200 {
            let message = within_a_second(full.recv()).await.unwrap();
            assert_eq!(message.body(), &format!("{number:1000}"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn flush_reads_the_receipt_of_an_earlier_call_after_a_full_subscription() {
    let (client, _peer, mut connection) = start(config()).await;
    let _full = connection.confirm_subscribe(client.subscribe("/a").capacity(1)).await;
    drop(client.send("/b").start().await);
    connection.deliver("1", "a").await;
    connection.deliver("1", "b").await;
    assert_pending(client.flush()).await;
    connection.confirm_call(client.flush()).await.0.unwrap();
}

#[tokio::test(start_paused = true)]
async fn each_clone_reports_the_losses_since_it_was_made() {
    let (client, _peer, mut connection) = start(config()).await;
    let earlier = client.clone();
    let mut requests = connection.confirm_subscribe(client.subscribe("/a")).await;
    let worker = client.clone();
    let nested = worker.clone();
    connection
        .write("MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/a\nreply-to:/b\n\n\0")
        .await;
    let request = requests.recv().await.unwrap();
    request.reply().unwrap().body(vec![b'x'; 10_000]).no_receipt().await.unwrap();
    drop(connection);
    run_until_idle().await;

    assert_eq!(flush_twice(&worker).await, [LOST, Ok(())]);
    assert_eq!(flush_twice(&nested).await, [LOST, Ok(())]);
    assert_eq!(flush_twice(&earlier).await, [LOST, Ok(())]);
    // The subscriber has yet to report the loss, but its new clone does not inherit that.
    assert_eq!(client.clone().flush().await, Ok(()));
    assert_eq!(flush_twice(&client).await, [LOST, Ok(())]);
}

#[tokio::test(start_paused = true)]
async fn flush_reports_a_waiting_ack_unless_its_own_call_does() {
    for ack in ["on take", "cancelled", "awaited", "none"] {
        let (client, _peer, mut connection) = start(config()).await;
        let jobs = client.subscribe("/a").ack_mode(AckMode::ClientIndividual);
        let jobs = if ack == "on take" { jobs.ack_on_take() } else { jobs };
        let mut jobs = connection.confirm_subscribe(jobs).await;
        connection.deliver("1", "job").await;
        // A message that can expire waits while the connection is blocked, and so do later calls.
        drop(client.send("/b").body(vec![b'x'; 10_000]).start().await);
        let sender = client.clone();
        tokio::spawn(async move { sender.send("/b").expires(secs(2)).await });
        run_until_idle().await;

        let job = jobs.recv().await.unwrap();
        match ack {
            "cancelled" => assert!(job.ack().now_or_never().is_none()),
            "awaited" => drop(tokio::spawn(async move { assert_eq!(job.ack().await, LOST) })),
            _ => {}
        }
        run_until_idle().await;
        drop(connection);
        sleep(secs(3)).await;
        let expected = if matches!(ack, "on take" | "cancelled") { LOST } else { Ok(()) };
        assert_eq!(flush_twice(&client).await, [expected, Ok(())], "{ack}");
    }
}

#[tokio::test(start_paused = true)]
async fn flush_reports_an_ack_that_reaches_the_task_after_its_session_has_ended() {
    let (client, _peer, mut connection) = start(config()).await;
    let jobs = client.subscribe("/a").ack_mode(AckMode::ClientIndividual);
    let mut jobs = connection.confirm_subscribe(jobs).await;
    connection.deliver("1", "job").await;
    let job = jobs.recv().await.unwrap();
    drop(connection);
    run_until_idle().await;
    assert_eq!((job.ack().await, client.flush().await), (LOST, Ok(())));
    assert!(job.ack().now_or_never().is_none());
    assert_eq!(flush_twice(&client).await, [LOST, Ok(())]);
}
