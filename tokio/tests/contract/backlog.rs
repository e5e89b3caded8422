//! Messages that already wait in a queue when the client subscribes, and readers that are behind.

use core::time::Duration;

use stomp_tokio::AckMode::Auto;
use stomp_tokio::{Client, HeartBeat, Message, Subscription, SubscriptionStatus};
use tokio::time::{sleep, timeout};

use crate::fixture::{Fixture, QUIET, Verdict, ensure, ensure_one_session};
use crate::server::Server::Artemis;

/// The number of messages and the size of each body.
const BACKLOGS: [(u8, usize); 2] = [(100, 100_000), (30, 1_000_000)];
const QUICK_BACKLOGS: [(u8, usize); 2] = [(30, 100_000), (5, 1_000_000)];
/// A stall must be noticed before the client's own timers end it. The first is a WebSocket's ping,
/// after 20 s.
const LONG_PAUSE: Duration = Duration::from_secs(15);
/// Any timer would wake a stalled client. One without heart-beats sends WebSocket pings instead, so
/// this offers heart-beats that are not due before the check ends.
const HOURLY: HeartBeat = HeartBeat { outgoing: 3_600_000, incoming: 0 };

pub(crate) async fn backlog_arrives_without_a_pause(f: &Fixture) -> Verdict {
    // The proxy would hand over the bytes in small pieces, unlike a socket that has filled up.
    let client = f.direct_config.clone().heart_beat(HOURLY).connect().await.unwrap();
    let mut queues = Vec::new();
    for (count, len) in f.quick_or_full(QUICK_BACKLOGS, BACKLOGS) {
        let queue = format!("{}-{len}", f.queue);
        fill(f, &client, &queue, count, len).await?;
        // In `auto` mode, no ACK wakes the client either.
        let mut backlog = client.subscribe(&queue).ack_mode(Auto).await.unwrap();
        for number in 0..count {
            let message = next_without_a_stall(f, &client, &mut backlog).await;
            let message =
                message.map_err(|reason| format!("message {number} of {count}: {reason}"))?;
            ensure(message.body() == &body(number, len), "wrong message", number)?;
        }
        if f.server == Artemis {
            // It acknowledges a message after writing it, and requeues it if UNSUBSCRIBE comes
            // first. One more message takes that risk in place of the backlog's last one.
            f.confirm(client.send(&queue).body("0")).await?;
            f.next(&mut backlog).await?;
        }
        backlog.unsubscribe().await.unwrap();
        queues.push(queue);
    }
    ensure_one_session(&client)?;
    client.disconnect().await;
    for queue in &queues {
        let left = f.audit(queue).await.read(0).await;
        ensure(left.is_empty() || (f.server == Artemis && left == [0]), "messages are left", left)?;
    }
    Ok(())
}

/// Receives a message. A long pause is the client's fault if waking the client ends it. Otherwise
/// the server is slow.
async fn next_without_a_stall(
    f: &Fixture,
    client: &Client,
    backlog: &mut Subscription,
) -> Verdict<Message> {
    if let Ok(message) = timeout(LONG_PAUSE, backlog.recv()).await {
        return Ok(message.unwrap());
    }
    let _receipt = client.send(&f.results).start().await;
    if timeout(Duration::from_secs(1), backlog.recv()).await.is_ok() {
        return Err("the client stalled until a call woke it".to_owned());
    }
    f.next(backlog).await
}

pub(crate) async fn flush_causes_no_overflow(f: &Fixture) -> Verdict {
    let (count, len) = (200, 10_000);
    let client = f.direct_client().await;
    fill(f, &client, &f.queue, count, len).await?;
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
    f.disconnect_reader(&client, backlog).await
}

pub(crate) async fn full_subscription_becomes_active(f: &Fixture) -> Verdict {
    let client = f.client().await;
    let mut full = client.subscribe(&f.queue).ack_mode(Auto).capacity(1).await.unwrap();
    fill(f, &client, &f.queue, 3, 1).await?;
    f.next(&mut full).await?;
    sleep(f.shorten(QUIET)).await;
    f.cut(&client).await;
    let restored = timeout(f.limit_if_paused(LONG_PAUSE), async {
        while full.status() != SubscriptionStatus::Active {
            sleep(Duration::from_millis(10)).await;
        }
    });
    ensure(restored.await.is_ok(), "the subscription is not active", full.status())
}

async fn fill(f: &Fixture, client: &Client, queue: &str, count: u8, len: usize) -> Verdict {
    for number in 0..count {
        let send = client.send(queue).body(body(number, len));
        f.confirm(send).await.map_err(|reason| format!("message {number}: {reason}"))?;
    }
    Ok(())
}

/// Returns ASCII, which every transport carries.
fn body(number: u8, len: usize) -> Vec<u8> {
    vec![number % 127 + 1; len]
}
