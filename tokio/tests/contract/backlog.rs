//! Messages that already wait in a queue when the client subscribes, and readers that are behind.

use core::time::Duration;

use stomp_tokio::AckMode::Auto;
use stomp_tokio::{Client, HeartBeat, SubscriptionStatus};
use tokio::time::{sleep, timeout};

use crate::fixture::{Fixture, QUIET, Verdict, ensure, ensure_one_session};

/// The number of messages and the size of each body.
const BACKLOGS: [(u8, usize); 2] = [(100, 100_000), (30, 1_000_000)];
const QUICK_BACKLOGS: [(u8, usize); 2] = [(30, 100_000), (5, 1_000_000)];
/// A longer wait for one message counts as a stall.
const MAX_PAUSE: Duration = Duration::from_secs(15);
/// Any timer would wake a stalled client. One without heart-beats sends WebSocket pings instead, so
/// this offers heart-beats that are not due before the check ends.
const HOURLY: HeartBeat = HeartBeat { outgoing: 3_600_000, incoming: 0 };

pub(crate) async fn backlog_arrives_without_a_pause(f: &Fixture) -> Verdict {
    // The proxy would hand over the bytes in small pieces, unlike a socket that has filled up.
    let client = f.direct_config.clone().heart_beat(HOURLY).connect().await.unwrap();
    for (count, len) in f.quick_or_full(QUICK_BACKLOGS, BACKLOGS) {
        fill(&client, &f.queue, count, len).await?;
        // In `auto` mode, no ACK wakes the client either.
        let mut backlog = client.subscribe(&f.queue).ack_mode(Auto).await.unwrap();
        for number in 0..count {
            let Ok(message) = timeout(MAX_PAUSE, backlog.recv()).await else {
                return Err(format!("stalled after {number} of {count} messages"));
            };
            ensure(message.unwrap().body() == &body(number, len), "wrong message", number)?;
        }
        // Artemis acknowledges a message after writing it, and requeues it if UNSUBSCRIBE comes first.
        sleep(f.shorten(QUIET)).await;
        backlog.unsubscribe().await.unwrap();
    }
    ensure_one_session(&client)?;
    f.disconnect_and_expect(&client, []).await
}

pub(crate) async fn flush_causes_no_overflow(f: &Fixture) -> Verdict {
    let (count, len) = (200, 10_000);
    let client = f.direct_client().await;
    fill(&client, &f.queue, count, len).await?;
    let backlog = client.subscribe(&f.queue).ack_mode(Auto).capacity(8).max_parked_len(512 << 10);
    let mut backlog = backlog.await.unwrap();
    for number in 0..count {
        let message = f.next(&mut backlog).await?;
        ensure(message.body() == &body(number, len), "wrong message", number)?;
        client.send(&f.results).no_receipt().await.unwrap();
        client.flush().await.unwrap();
        sleep(Duration::from_millis(1)).await;
    }
    ensure_one_session(&client)?;
    f.disconnect_and_expect(&client, []).await
}

pub(crate) async fn full_subscription_becomes_active(f: &Fixture) -> Verdict {
    let client = f.client().await;
    let mut full = client.subscribe(&f.queue).ack_mode(Auto).capacity(1).await.unwrap();
    fill(&client, &f.queue, 3, 1).await?;
    f.next(&mut full).await?;
    sleep(f.shorten(QUIET)).await;
    f.cut(&client).await;
    let restored = timeout(MAX_PAUSE, async {
        while full.status() != SubscriptionStatus::Active {
            sleep(Duration::from_millis(10)).await;
        }
    });
    ensure(restored.await.is_ok(), "the subscription is not active", full.status())
}

async fn fill(client: &Client, queue: &str, count: u8, len: usize) -> Verdict {
    for number in 0..count {
        let send = client.send(queue).body(body(number, len));
        let result = timeout(MAX_PAUSE, send).await;
        ensure(result == Ok(Ok(())), &format!("message {number} was not sent"), result)?;
    }
    Ok(())
}

/// Returns ASCII, which every transport carries.
fn body(number: u8, len: usize) -> Vec<u8> {
    vec![number % 127 + 1; len]
}
