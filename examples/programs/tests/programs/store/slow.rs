//! Consumers that stall or read slowly, while their queue has a backlog.

use std::time::Duration;

use futures_util::StreamExt;
use stomp_programs::store::Store;
use tokio::io::{BufReader, duplex};
use tokio::time::{Instant, sleep, timeout};

use super::{Client, DELAY, LONG_PAUSE, connect, count, drain, filled, next_frame, numbers};
use super::{read_all, receipt, send, serve, subscribe};
use crate::endings::peers::{Connection, Output};

const BACKLOG: usize = 500;
/// The messages of 1 kB that fit in 64 KiB of the outbox and in the pipe.
const MAX_IN_FLIGHT: usize = 68;
/// Longer than the 5 s after which the driver takes work again.
const STALL: Duration = Duration::from_secs(12);

#[tokio::test(start_paused = true)]
async fn stalled_consumer_that_leaves_loses_only_the_messages_in_flight() {
    for subscriptions in [1, 20] {
        for stall in [Duration::from_secs(4), STALL, LONG_PAUSE] {
            let store = filled(BACKLOG, DELAY).await;
            let (mut client, _) = connect(&store, 0).await;
            for id in 0..subscriptions {
                let frame = format!("SUBSCRIBE\nid:{id}\ndestination:/q\n\n\0");
                client.output.write_frame(&frame).await;
            }
            sleep(stall).await;
            drop(client);
            let lost = BACKLOG - drain(&store).await.len();
            assert!(lost <= MAX_IN_FLIGHT, "{subscriptions} subscriptions, {stall:?}: {lost}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn steady_consumer_that_needs_a_minute_for_its_receive_buffer_gets_every_message() {
    const BUFFER_LEN: usize = 64 << 10;
    let store = filled(BACKLOG, DELAY).await;
    let (near, far) = duplex(BUFFER_LEN);
    serve(far, &store);
    // Like TCP, this accepts more only when the consumer has emptied the buffer.
    let mut client = Connection::bytes(BufReader::with_capacity(BUFFER_LEN, near));
    client.log_in(0).await;
    client.output.write_frame(&subscribe("auto")).await;
    let mut frames = Vec::new();
    while let Ok(frame) = timeout(LONG_PAUSE, client.frames.next()).await {
        frames.push(frame.expect("the store closed the connection"));
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(numbers(&frames), (0..BACKLOG).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn stuck_consumer_is_closed_after_five_minutes() {
    let store = filled(BACKLOG, DELAY).await;
    let (mut client, session) = connect(&store, 0).await;
    client.output.write_frame(&subscribe("client")).await;
    let start = Instant::now();
    timeout(LONG_PAUSE, session).await.unwrap().unwrap();
    assert_eq!(start.elapsed().as_secs() / 60, 5);
    assert_eq!(drain(&store).await.len(), BACKLOG);
}

#[tokio::test(start_paused = true)]
async fn deliveries_resume_after_a_stall() {
    let store = filled(BACKLOG, DELAY).await;
    let mut client = stalled_consumer(&store).await;
    let mut frames = Vec::new();
    for _ in 0..BACKLOG {
        // Only the store's delay may pass, and no timer of the session.
        frames.extend(timeout(10 * DELAY, next_frame(&mut client)).await.unwrap());
    }
    assert_eq!(numbers(&frames), (0..BACKLOG).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn deliveries_resume_for_a_client_that_sends_with_receipts_during_a_stall() {
    let store = Store::new(BACKLOG, DELAY);
    let mut client = stalled_consumer(&store).await;
    // The unread receipts alone are far more than the size at which deliveries stop.
    let ids: Vec<_> = (0..BACKLOG).map(|number| format!("{number:02000}")).collect();
    for (number, id) in ids.iter().enumerate() {
        client.output.write_frame(&send(number, &format!("receipt:{id}\n"))).await;
    }
    sleep(STALL).await;
    assert!(count(&store).0 > BACKLOG / 2, "{:?}", count(&store));

    let frames = read_all(&mut client).await;
    assert_eq!(numbers(&frames), (0..BACKLOG).collect::<Vec<_>>());
    let receipts = frames.into_iter().filter(|frame| frame.starts_with("RECEIPT\n"));
    assert!(receipts.eq(ids.iter().map(|id| receipt(id))));
    assert_eq!(count(&store), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn steady_stream_of_receipts_does_not_starve_deliveries() {
    const WINDOW: usize = 100;
    let store = Store::new(10 * WINDOW, DELAY);
    let (mut client, _) = connect(&store, 0).await;
    client.output.write_frame(&subscribe("auto")).await;
    // Each receipt that is read makes way for another, so about 200 kB of them always wait.
    let request = format!("SEND\ndestination:/other\nreceipt:{}\n\n\0", "r".repeat(2000));
    client.output.write_frame(&[request.repeat(WINDOW), send(0, ""), send(1, "")].concat()).await;
    sleep(Duration::from_secs(1)).await;
    let mut frames = Vec::new();
    for _ in 0..4 * WINDOW {
        frames.push(client.exchange(&request).await);
        sleep(10 * DELAY).await;
    }
    assert_eq!(numbers(&frames), [0, 1]);
}

/// Subscribes in `auto` mode, and stalls. The pipe is large enough to take the whole outbox in one write.
async fn stalled_consumer(store: &Store) -> Client {
    let (near, far) = duplex(128 << 10);
    serve(far, store);
    let mut client = Connection::bytes(near);
    client.log_in(0).await;
    client.output.write_frame(&subscribe("auto")).await;
    sleep(STALL).await;
    client
}
