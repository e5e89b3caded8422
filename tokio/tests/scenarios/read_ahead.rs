//! While a slow reader pauses decoding, the client keeps reading the socket, up to one bound.

use futures_util::{FutureExt, StreamExt};
use stomp_tokio::{AckMode, Client, Overflow, Subscribe, Subscription, SubscriptionStatus};
use tokio::time::timeout;

use crate::acknowledgements::confirm_all;
use crate::peer::{
    Connection, Peer, RABBITMQ, config, run_until_idle, secs, start, start_as, within_a_second,
};

const LIMIT: usize = 400_000;

type Configure = fn(Subscribe<'_>) -> Subscribe<'_>;

/// Subscribes to `count` topics that nobody reads, with half of `LIMIT` as their bound.
async fn subscribe(
    count: usize,
    configure: Configure,
) -> (Client, Peer, Connection, Vec<Subscription>) {
    let (client, peer, mut connection) = start(config()).await;
    let mut feeds = Vec::new();
    for _ in 0..count {
        let feed = configure(client.subscribe("/topic/a").max_parked_len(LIMIT));
        feeds.push(connection.confirm_subscribe(feed).await);
    }
    (client, peer, connection, feeds)
}

fn message(id: usize, number: usize, body_len: usize) -> String {
    format!(
        "MESSAGE\nsubscription:{id}\nmessage-id:1\ndestination:/topic/a\n\n{number:body_len$}\0"
    )
}

/// Sends to the subscriptions in turn until the client stops reading. Returns the number of whole
/// messages, and the part of the last one that is left.
async fn flood(connection: &mut Connection, count: usize, body_len: usize) -> (usize, Vec<u8>) {
    let mut number = 0;
    loop {
        assert!(number < 100_000, "the client never stops reading");
        let mut rest = message(number % count + 1, number, body_len).into_bytes();
        while !rest.is_empty() {
            let Ok(len) = timeout(secs(1), connection.write_some(&rest)).await else {
                return (number, rest);
            };
            rest.drain(..len);
        }
        number += 1;
    }
}

#[tokio::test(start_paused = true)]
async fn subscriptions_share_one_bound_unless_the_application_has_chosen_to_stop() {
    let cases: [(Configure, _); 3] = [
        (|feed| feed, 120..180),
        (|feed| feed.capacity(64), 0..1),
        (|feed| feed.overflow(Overflow::StopReading), 0..1),
    ];
    for (configure, expected) in cases {
        for count in [1, 10] {
            let (_client, _peer, mut connection, _feeds) = subscribe(count, configure).await;
            let (sent, _) = flood(&mut connection, count, 1000).await;
            // The queues take up to 64 messages each, and the inbox and the connection up to 85. Half
            // of the limit is about 155 messages.
            let ahead = sent.saturating_sub(64 * count + 85);
            assert!(expected.contains(&ahead), "{count} subscriptions: {ahead}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn call_can_decode_all_that_was_read_ahead() {
    for body_len in [1, 1000] {
        let (client, _peer, mut connection) = start(config()).await;
        let feed = client.subscribe("/topic/a").max_parked_len(2 << 20);
        let feed = connection.confirm_subscribe(feed).await;
        let (_, rest) = flood(&mut connection, 1, body_len).await;
        let (result, _) = tokio::join!(within_a_second(client.send("/a")), async {
            connection.write_bytes(&rest).await;
            connection.confirm().await
        });
        assert_eq!((result, feed.end_reason()), (Ok(()), None), "{body_len}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_subscriptions_read_ahead_no_more_after_a_call_has_parked_half_of_the_limit() {
    let (client, _peer, mut connection, feeds) = subscribe(2, |feed| feed).await;
    // Only the first subscription stops the decoding, and only the second one has a backlog.
    for number in 0..64 {
        connection.write(&message(1, number, 1)).await;
    }
    let (result, ()) = tokio::join!(within_a_second(client.send("/a")), async {
        for number in 0..64 + 170 {
            connection.write(&message(2, number, 1000)).await;
        }
        connection.confirm().await;
    });
    assert_eq!((result, feeds[1].end_reason()), (Ok(()), None));
    let (sent, _) = flood(&mut connection, 1, 1000).await;
    assert!(sent <= 85, "{sent}");
}

#[tokio::test(start_paused = true)]
async fn ending_a_subscription_returns_the_jobs_that_were_read_ahead() {
    for is_dropped in [false, true] {
        let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
        let jobs = client.subscribe("/queue/a").ack_mode(AckMode::ClientIndividual);
        let jobs = connection.confirm_subscribe(jobs).await;
        for number in 0..500 {
            connection.deliver("1", &format!("{number:0200}")).await;
        }
        run_until_idle().await;
        if is_dropped {
            drop(jobs);
        } else {
            tokio::spawn(jobs.unsubscribe());
        }
        assert_eq!(confirm_all(&mut connection).await.matches("NACK").count(), 500);
    }
}

#[tokio::test(start_paused = true)]
async fn drain_delivers_what_was_read_ahead() {
    for mode in [AckMode::Auto, AckMode::ClientIndividual] {
        let (client, _peer, mut connection) = start(config().receipts(false)).await;
        let mut feed = client.subscribe("/topic/a").ack_mode(mode).await.unwrap();
        for number in 0..500 {
            connection.deliver("1", &format!("{number:0200}")).await;
        }
        run_until_idle().await;
        feed.drain();
        run_until_idle().await;
        assert_eq!(within_a_second(feed.count()).await, 500, "{mode:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn reader_that_polls_without_waiting_gets_its_message_beside_a_full_subscription() {
    let (_client, _peer, mut connection, mut feeds) = subscribe(2, |feed| feed).await;
    for number in 0..100 {
        connection.write(&message(1, number, 1000)).await;
    }
    connection.write(&message(2, 0, 1)).await;
    run_until_idle().await;
    assert!(feeds[1].recv().now_or_never().is_none());
    run_until_idle().await;
    assert!(feeds[1].recv().now_or_never().is_some());
}

#[tokio::test(start_paused = true)]
async fn end_of_the_connection_is_noticed_at_once_and_loses_nothing() {
    let (_client, mut peer, mut connection, mut feeds) = subscribe(1, |feed| feed).await;
    for number in 0..250 {
        connection.write(&message(1, number, 1000)).await;
    }
    drop(connection);
    let _connection = within_a_second(peer.accept()).await;
    for number in 0..250 {
        let body = within_a_second(feeds[0].recv()).await.unwrap().body().clone();
        assert_eq!(body, format!("{number:1000}"));
    }
}

#[tokio::test(start_paused = true)]
async fn small_messages_after_large_ones_overflow_nothing_at_the_end_of_the_connection() {
    let (client, mut peer, mut connection) = start(config()).await;
    let feed = client.subscribe("/topic/a").max_parked_len(2 << 20);
    let mut feed = connection.confirm_subscribe(feed).await;
    for number in 0..64 {
        connection.write(&message(1, number, 1000)).await;
    }
    let (small, _) = flood(&mut connection, 1, 1).await;
    drop(connection);
    for _ in 0..64 + small {
        within_a_second(feed.recv()).await.unwrap();
    }
    let _connection = within_a_second(peer.accept()).await;
    assert_eq!(feed.end_reason(), None);
}

#[tokio::test(start_paused = true)]
async fn slow_subscriptions_share_what_is_parked_for_a_waiting_reader() {
    let (client, _peer, mut connection, feeds) = subscribe(9, |feed| feed).await;
    let mut other = connection.confirm_subscribe(client.subscribe("/topic/b")).await;
    tokio::spawn(async move { other.recv().await });
    run_until_idle().await;
    let before = client.stats().await.unwrap().frames_received;
    flood(&mut connection, 9, 1000).await;
    let parked = client.stats().await.unwrap().frames_received - before - 9 * 64;
    assert!((140..200).contains(&parked), "{parked}");
    assert!(feeds.iter().all(|feed| feed.status() == SubscriptionStatus::Active));
}
