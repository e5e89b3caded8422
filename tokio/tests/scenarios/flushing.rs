//! When `flush` makes the client read.

use stomp_tokio::testing::Broker;
use stomp_tokio::AckMode;

use crate::peer::{assert_pending, config, run_until_idle, start, within_a_second};

#[tokio::test(start_paused = true)]
async fn reader_that_flushes_before_each_job_does_not_overflow() {
    for mode in [AckMode::Auto, AckMode::ClientIndividual] {
        let broker = Broker::strict();
        (0..500).for_each(|number| broker.put("/queue/jobs", format!("{number:1000}")));
        let client = broker.config().connect().await.unwrap();
        let jobs = client.subscribe("/queue/jobs").ack_mode(mode);
        let mut jobs = jobs.max_parked_len(0).await.unwrap();
        for number in 0..500 {
            let job = within_a_second(jobs.next()).await.unwrap();
            assert_eq!(job.body(), &format!("{number:1000}"));
            job.ack().await.unwrap();
            client.send("/queue/progress").no_receipt().await.unwrap();
            within_a_second(client.flush()).await.unwrap();
            run_until_idle().await;
        }
        assert_eq!((jobs.end_reason(), broker.waiting("/queue/progress")), (None, 500));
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
        let messages = client.stats().await.unwrap().frames_received - 2;
        assert_eq!(
            (broker.is_finished(), messages),
            (is_blocked, if is_blocked { 200 } else { 1 })
        );
        for number in 0..200 {
            let message = within_a_second(full.next()).await.unwrap();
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
    tokio::join!(within_a_second(client.flush()), connection.confirm()).0.unwrap();
}
