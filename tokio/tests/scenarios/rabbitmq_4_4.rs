//! The limits of RabbitMQ's rewritten STOMP plugin, and that earlier versions are not held to them.

use core::future::pending;
use core::pin::pin;

use futures_util::future::join_all;
use stomp_tokio::{Client, Error, Message, Profile, SendError, Transaction};
use tokio::time::{Instant, sleep, timeout};

use crate::acknowledgements::confirm_all;
use crate::logs::warnings;
use crate::peer::{Connection, assert_pending, config, header, secs, start_as, within_a_second};

const OLD: &str = "server:RabbitMQ/4.3.6\n";
const NEW: &str = "server:RabbitMQ/4.4.2\n";

#[tokio::test(start_paused = true)]
async fn missing_receipt_times_out_only_if_its_queue_can_vanish() {
    for (server, destination, times_out) in [
        (NEW, "/topic/a", true),
        (NEW, "/exchange/a/b", true),
        ("server:RabbitMQ/4.10.0\n", "/topic/a", true),
        ("server:RabbitMQ/5.0.0-rc.1\n", "/topic/a", true),
        (NEW, "/reply-queue/amq.gen-1", true),
        (NEW, "/queue/a", false),
        (NEW, "/amq/queue/a", false),
        (OLD, "/reply-queue/amq.gen-1", false),
        (OLD, "/topic/a", false),
        ("server:RabbitMQ/3.13.7\n", "/topic/a", false),
    ] {
        let config = config().profile(Profile::RabbitMq);
        let (client, _peer, mut connection) = start_as(config, server).await;
        // Neither an earlier receipt nor an earlier pending message changes that.
        connection.confirm_call(client.send(destination)).await.0.unwrap();
        let _earlier = client.send("/queue/b").start().await;
        let start = Instant::now();
        let result = timeout(secs(600), client.send(destination).into_future()).await.ok();
        let expected = if times_out { (Some(Err(SendError::TimedOut)), 30) } else { (None, 600) };
        assert_eq!((result, start.elapsed().as_secs()), expected, "{server} {destination}");
    }
}

#[tokio::test(start_paused = true)]
async fn session_goes_on_when_the_withheld_receipt_arrives() {
    let (client, _peer, mut connection) = start_as(config(), NEW).await;
    assert_eq!(client.send("/topic/a").await, Err(SendError::TimedOut));
    let next = client.send("/topic/a").start().await;
    assert_eq!(confirm_all(&mut connection).await, "SEND SEND");
    assert_eq!((next.await, client.state().sessions), (Ok(()), 1));
}

#[tokio::test(start_paused = true)]
async fn slow_upload_and_a_longer_receipt_timeout_get_their_time() {
    for (config, body_len) in [(config(), 100_000), (config().receipt_timeout(secs(200)), 1)] {
        let (client, _peer, mut connection) = start_as(config, NEW).await;
        let receipt = client.send("/topic/a").body("x".repeat(body_len)).start().await;
        sleep(secs(100)).await;
        connection.confirm().await;
        assert_eq!(receipt.await, Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn commit_times_out_if_it_has_a_topics_message() {
    for (destination, expected) in [("/topic/a", Some(Err(Error::TimedOut))), ("/queue/a", None)] {
        let (client, _peer, _connection) = start_as(config(), NEW).await;
        let transaction = client.begin().await.unwrap();
        transaction.send(destination).await.unwrap();
        assert_eq!(timeout(secs(600), transaction.commit()).await.ok(), expected);
    }
}

async fn begin_sixteen(client: &Client, connection: &mut Connection) -> Vec<Transaction> {
    let mut open = Vec::new();
    for _ in 0..16 {
        open.push(client.begin().await.unwrap());
        assert!(connection.frame().await.starts_with("BEGIN"));
    }
    open
}

#[tokio::test(start_paused = true)]
async fn seventeenth_begin_waits_and_holds_back_no_other_call() {
    let (client, _peer, mut connection) = start_as(config(), NEW).await;
    let mut open = begin_sixteen(&client, &mut connection).await;
    let (mut first, mut second) = (pin!(client.begin()), pin!(client.begin()));
    assert_pending(&mut first).await;
    assert_pending(&mut second).await;
    within_a_second(open[0].send("/queue/a").receipt(false)).await.unwrap();
    within_a_second(client.flush()).await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "SEND");

    let commit = within_a_second(open.remove(0).commit());
    let (result, frames) = tokio::join!(commit, confirm_all(&mut connection));
    assert_eq!((result, &*frames), (Ok(()), "COMMIT BEGIN"));
    let _first = within_a_second(first).await.unwrap();
    assert_pending(&mut second).await;
    open.pop();
    let _second = within_a_second(second).await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "ABORT BEGIN");
}

#[tokio::test(start_paused = true)]
async fn earlier_version_allows_more_transactions() {
    let (client, _peer, mut connection) = start_as(config(), OLD).await;
    let _open = begin_sixteen(&client, &mut connection).await;
    within_a_second(client.begin()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn waiting_begin_can_time_out_be_cancelled_or_get_the_next_session() {
    let config = config().receipt_timeout(secs(5));
    let (client, mut peer, mut connection) = start_as(config, NEW).await;
    let mut open = begin_sixteen(&client, &mut connection).await;
    assert_eq!(client.begin().await.err(), Some(Error::TimedOut));
    assert_pending(client.begin()).await;
    open.pop();
    assert_eq!(confirm_all(&mut connection).await, "ABORT");

    open.push(client.begin().await.unwrap());
    let mut waiting = pin!(client.begin());
    assert_pending(&mut waiting).await;
    drop(connection);
    let _connection = peer.accept_as(NEW).await;
    within_a_second(waiting).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn waiting_begin_is_logged_and_does_not_delay_disconnect() {
    warnings();
    let (client, _peer, mut connection) = start_as(config(), NEW).await;
    let _open = begin_sixteen(&client, &mut connection).await;
    let mut waiting = pin!(client.begin());
    assert!(timeout(secs(31), &mut waiting).await.is_err());
    assert!(warnings().contains("another transaction to end"));
    connection.confirm_call(client.disconnect()).await;
    assert_eq!(waiting.await.err(), Some(Error::Closed));
}

#[tokio::test(start_paused = true)]
async fn burst_of_transactions_stays_within_the_limit() {
    let (client, _peer, mut connection) = start_as(config(), NEW).await;
    let task = async || client.begin().await?.commit().await;
    let tasks = join_all((0..100).map(|_| task()));
    let (results, frames) = tokio::join!(tasks, confirm_all(&mut connection));
    assert!(results.iter().all(Result::is_ok));
    let open = frames.split(' ').scan(0, |open, command| {
        *open += if command == "BEGIN" { 1 } else { -1 };
        Some(*open)
    });
    assert_eq!(open.max(), Some(16));
}

/// UNSUBSCRIBE otherwise writes a transaction's ACKs in a second transaction.
#[tokio::test(start_paused = true)]
async fn unsubscribe_opens_no_seventeenth_transaction() {
    let (client, _peer, mut connection) = start_as(config(), NEW).await;
    let mut jobs = connection.confirm_subscribe(client.subscribe("/queue/a")).await;
    connection.deliver("1", "a").await;
    let job = jobs.recv().await.unwrap();
    let mut open = begin_sixteen(&client, &mut connection).await;
    let transaction = open.remove(0);
    transaction.send("/queue/results").await.unwrap();
    transaction.ack(&job).await.unwrap();
    within_a_second(jobs.unsubscribe()).await.unwrap();
    let (result, frames) = tokio::join!(transaction.commit(), confirm_all(&mut connection));
    assert_eq!((result, &*frames), (Ok(()), "SEND COMMIT ACK:a UNSUBSCRIBE:1"));
}

#[tokio::test(start_paused = true)]
async fn concurrency_implies_a_prefetch_of_at_most_4000() {
    for (server, prefetch) in [(NEW, "4000"), (OLD, "5000")] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let worker = client.subscribe("/queue/a").worker().concurrency(5000);
        assert_pending(worker.run(async |_: &Message| pending::<Result<(), Error>>().await)).await;
        assert_eq!(header(&connection.frame().await, "prefetch-count"), Some(prefetch));
    }
}
