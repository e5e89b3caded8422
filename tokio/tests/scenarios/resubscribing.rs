//! Subscriptions that the server refuses after a reconnect, and headers that change between sessions.

use core::assert_matches;
use core::sync::atomic::{AtomicU32, Ordering};

use stomp_tokio::{Config, EndReason, Subscription, SubscriptionStatus};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::acknowledgements::confirm_all;
use crate::logs::warnings;
use crate::peer::{
    ARTEMIS, RABBITMQ, assert_pending, config, header, run_until_idle, secs, start, start_as,
    within_a_second,
};

const LOCKED: &str = "ERROR\nmessage:resource_locked\n\nRESOURCE_LOCKED - locked queue 'mine'\0";

/// Subscribes to `/topic/locked` and `/topic/free`, cuts the connection, and refuses the former for a while.
/// Each accepted SUBSCRIBE gets one message. The task returns the number of refusals.
async fn refuse_resubscribe_for(
    config: Config,
    seconds: u64,
) -> (Subscription, Subscription, JoinHandle<u32>) {
    let (client, mut peer, mut connection) = start_as(config, RABBITMQ).await;
    let locked = connection.confirm_subscribe(client.subscribe("/topic/locked")).await;
    let free = connection.confirm_subscribe(client.subscribe("/topic/free")).await;
    let broker = tokio::spawn(async move {
        let (start, mut refusals) = (Instant::now(), 0);
        let mut connection = peer.accept_as(RABBITMQ).await;
        while start.elapsed() < secs(seconds + 60) {
            let frame = connection.frame().await;
            if frame.contains("/topic/locked") && start.elapsed() < secs(seconds) {
                refusals += 1;
                connection.write(LOCKED).await;
                connection = peer.accept_as(RABBITMQ).await;
            } else if let Some(receipt) = header(&frame, "receipt") {
                connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
                connection.deliver(header(&frame, "id").unwrap(), "news").await;
            }
        }
        refusals
    });
    (locked, free, broker)
}

#[tokio::test(start_paused = true)]
async fn a_temporary_refusal_is_retried_with_back_off_while_other_subscriptions_work() {
    let (mut locked, mut free, broker) = refuse_resubscribe_for(config(), 100).await;
    assert!(timeout(secs(2), free.recv()).await.unwrap().is_ok());
    assert!(timeout(secs(135), locked.recv()).await.unwrap().is_ok());
    let refusals = broker.await.unwrap();
    assert!((4..20).contains(&refusals), "{refusals}");
    assert_eq!((locked.end_reason(), free.end_reason()), (None, None));
}

#[tokio::test(start_paused = true)]
async fn retries_stop_at_the_resubscribe_timeout() {
    let (locked, free, _broker) =
        refuse_resubscribe_for(config().resubscribe_timeout(secs(60)), 1000).await;
    sleep(secs(59)).await;
    assert_eq!(locked.end_reason(), None);
    sleep(secs(35)).await;
    let reason = locked.end_reason().unwrap();
    assert_matches!(reason, EndReason::Rejected { message, .. } if message == "resource_locked");
    assert_eq!(free.end_reason(), None);
}

#[tokio::test(start_paused = true)]
async fn retries_outlast_the_receipt_timeout() {
    let (mut locked, _free, _broker) =
        refuse_resubscribe_for(config().receipt_timeout(secs(1)), 100).await;
    assert!(timeout(secs(135), locked.recv()).await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn dropping_the_subscription_stops_its_retries() {
    let (locked, _free, broker) = refuse_resubscribe_for(config(), 200).await;
    sleep(secs(2)).await;
    drop(locked);
    assert!(broker.await.unwrap() <= 6);
}

#[tokio::test(start_paused = true)]
async fn subscribe_headers_are_computed_for_each_session() {
    let (client, mut peer, mut connection) = start(config()).await;
    let count = AtomicU32::new(0);
    let offset = move || vec![("offset".into(), count.fetch_add(1, Ordering::Relaxed).to_string())];
    let subscribe = client.subscribe("/a").header("offset", "fixed").headers_from(offset);
    let (_stream, frame) = connection.confirm_call(subscribe).await;
    assert_eq!(header(&frame, "offset"), Some("0"));
    drop(connection);
    assert_eq!(header(&peer.accept().await.frame().await, "offset"), Some("1"));
}

#[tokio::test(start_paused = true)]
async fn request_does_not_overtake_the_subscribe_of_a_refused_reply_queue() {
    let (client, mut peer, mut connection) =
        start_as(config().reply_queue("/topic/mine"), RABBITMQ).await;
    let (reply, ()) = tokio::join!(within_a_second(client.request("/queue/a", "")), async {
        connection.frame().await;
        connection.write(LOCKED).await;
    });
    let ((), frames) = tokio::join!(assert_pending(client.request("/queue/a", "")), async {
        confirm_all(&mut peer.accept_as(RABBITMQ).await).await
    });
    assert!(frames.starts_with("SUBSCRIBE") && frames.ends_with("SEND"), "{frames}");
    assert!(reply.is_err());
}

/// Subscribes to `/0`, `/1` and so on, and cuts the connection. The broker then answers the
/// SUBSCRIBE for `/n` with `error` for `locks[n]` seconds. Returns the subscriptions after ten
/// minutes, with the number of sessions.
async fn run_with_refusals(server: &str, locks: &[u64], error: &str) -> (Vec<Subscription>, u64) {
    let (client, mut peer, mut connection) = start_as(config(), server).await;
    let mut subscriptions = Vec::new();
    for number in 0..locks.len() {
        subscriptions
            .push(connection.confirm_subscribe(client.subscribe(format!("/{number}"))).await);
    }
    drop(connection);
    let (start, mut connection) = (Instant::now(), peer.accept_as(server).await);
    while start.elapsed() < secs(600) {
        let frame = connection.frame().await;
        let Some(destination) = header(&frame, "destination") else { continue };
        let number: usize = destination.trim_start_matches('/').parse().unwrap();
        if start.elapsed() < secs(*locks.get(number).unwrap()) {
            connection.write(error).await;
            connection = peer.accept_as(server).await;
        } else {
            let receipt = header(&frame, "receipt").unwrap();
            connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
        }
    }
    (subscriptions, client.state().sessions)
}

/// Each session delivers the unacknowledged messages of all subscriptions once more, and RabbitMQ
/// deletes a quorum queue's message after 20 deliveries.
#[tokio::test(start_paused = true)]
async fn refused_subscriptions_share_about_fifteen_retries() {
    for (locks, sessions) in [(&[1000, 0][..], 17), (&[1000; 2], 18), (&[1000; 3], 19)] {
        let (subscriptions, count) = run_with_refusals(RABBITMQ, locks, LOCKED).await;
        assert!((15..=sessions).contains(&count), "{locks:?}: {count} sessions");
        for (subscription, lock) in subscriptions.iter().zip(locks) {
            assert_eq!(subscription.end_reason().is_some(), *lock > 0, "{locks:?}");
        }
    }
}

/// Artemis gives up on a message after 10 failed deliveries.
#[tokio::test(start_paused = true)]
async fn retries_on_artemis_end_fewer_than_ten_sessions() {
    for locks in [[1000, 0], [200, 0], [1000, 1000]] {
        let (subscriptions, sessions) =
            run_with_refusals(ARTEMIS, &locks, "ERROR\nmessage:no\n\n\0").await;
        let ended: Vec<_> = subscriptions.iter().map(|jobs| jobs.end_reason().is_some()).collect();
        assert_eq!(ended, locks.map(|lock| lock == 1000));
        let lost = sessions - 1;
        assert!(lost < 10, "{lost} lost sessions");
    }
}

#[tokio::test(start_paused = true)]
async fn subscription_that_stays_refused_does_not_block_the_retries_of_others() {
    // After an unrecognized ERROR, every pending SUBSCRIBE counts as refused.
    for error in [LOCKED, "ERROR\nmessage:no\n\n\0"] {
        for locks in [[1000, 0, 0], [1000, 50, 0], [50, 1000, 100], [100, 50, 1000], [9; 3]] {
            let (subscriptions, _) = run_with_refusals(RABBITMQ, &locks, error).await;
            for (subscription, lock) in subscriptions.iter().zip(locks) {
                let is_active = subscription.status() == SubscriptionStatus::Active;
                assert_eq!(is_active, lock < 1000, "{locks:?}, {error}: {subscription:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn status_follows_the_subscription_through_a_refusal() {
    let (client, mut peer, mut connection) = start_as(config(), RABBITMQ).await;
    let mut jobs = connection.confirm_subscribe(client.subscribe("/a")).await;
    assert_eq!(jobs.status(), SubscriptionStatus::Active);
    drop(connection);
    let mut connection = peer.accept_as(RABBITMQ).await;
    connection.frame().await;
    assert_eq!(jobs.status(), SubscriptionStatus::Resubscribing);

    connection.write(LOCKED).await;
    let mut connection = peer.accept_as(RABBITMQ).await;
    run_until_idle().await;
    assert!(client.state().is_connected());
    assert_eq!(
        jobs.status().to_string(),
        r#"retrying: broker refused the subscription: "resource_locked": "RESOURCE_LOCKED - locked queue 'mine'""#
    );
    connection.confirm().await;
    run_until_idle().await;
    assert_eq!(jobs.status(), SubscriptionStatus::Active);

    jobs.drain();
    connection.confirm().await;
    run_until_idle().await;
    assert_eq!(jobs.status(), SubscriptionStatus::Ended(EndReason::Drained));
}

#[tokio::test(start_paused = true)]
async fn refused_subscribe_shows_the_first_line_of_the_explanation() {
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    warnings();
    let (result, ()) = tokio::join!(within_a_second(client.subscribe("/queue/a")), async {
        connection.frame().await;
        connection.write("ERROR\nmessage:precondition_failed\n\ninequivalent arg\nsecret\0").await;
    });
    let expected = r#"broker refused the request: "precondition_failed": "inequivalent arg""#;
    assert_eq!(result.unwrap_err().to_string(), expected);
    let log = warnings();
    assert!(log.contains("inequivalent arg") && !log.contains("secret"), "{log}");
}

#[tokio::test(start_paused = true)]
async fn subscription_that_drains_during_its_resubscribe_ends_with_the_session() {
    let (client, mut peer, mut connection) = start(config()).await;
    let mut jobs = connection.confirm_subscribe(client.subscribe("/queue/a")).await;
    drop(connection);
    let mut connection = peer.accept().await;
    assert!(connection.frame().await.starts_with("SUBSCRIBE"));
    jobs.drain();
    run_until_idle().await;
    drop(connection);

    let mut connection = within_a_second(peer.accept()).await;
    assert_eq!(jobs.recv().await.unwrap_err(), EndReason::Drained);
    let (result, frame) = connection.confirm_call(client.send("/b")).await;
    assert!(result.is_ok() && frame.starts_with("SEND"), "{frame}");
}
