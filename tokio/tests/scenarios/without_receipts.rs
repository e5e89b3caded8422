//! Servers that send no receipts, such as Spring's simple broker.

use core::assert_matches;
use core::time::Duration;

use stomp_tokio::{
    Client, Config, EndReason, Error, Profile, SendError, Subscription, SubscriptionStatus,
};
use tokio::time::{Instant, advance, sleep, timeout};

use crate::peer::{Peer, RABBITMQ, config, header, run_until_idle, secs, start, start_as};

const STOCK: &str = "Failed to send message to ExecutorSubscribableChannel[clientInboundChannel]";

#[tokio::test(start_paused = true)]
async fn call_fails_30_s_after_its_frame_if_no_receipt_has_ever_arrived() {
    let (client, _peer, _connection) = start(config()).await;
    let start = Instant::now();
    let error = client.subscribe("/topic/a").await.unwrap_err();
    assert_eq!((&error, start.elapsed().as_secs()), (&Error::NoReceipt, 30));
    let text = error.to_string();
    assert!(text.contains("`Profile::Spring`") && text.contains("`receipts(false)`"), "{text}");
    assert_eq!(client.send("/a").await, Err(SendError::NoReceipt));
}

#[tokio::test(start_paused = true)]
async fn call_keeps_waiting_for_a_server_that_is_known_to_send_receipts() {
    for (server, has_confirmed) in [("", true), (RABBITMQ, false)] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        if has_confirmed {
            tokio::join!(client.send("/a").into_future(), connection.confirm()).0.unwrap();
        }
        assert!(timeout(secs(600), client.send("/a").into_future()).await.is_err(), "{server}");
    }
}

#[tokio::test(start_paused = true)]
async fn receipt_timeout_of_any_length_replaces_the_30_s() {
    let (client, _peer, _connection) = start(config().receipt_timeout(Duration::MAX)).await;
    assert!(timeout(secs(600), client.send("/a").into_future()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn first_receipt_that_arrived_while_the_thread_was_blocked_counts() {
    let (client, _peer, mut connection) = start(config()).await;
    let receipt = client.send("/a").start().await;
    connection.confirm().await;
    advance(secs(31)).await;
    assert_eq!(receipt.await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn slow_upload_does_not_count_as_a_missing_receipt() {
    let (client, _peer, mut connection) = start(config()).await;
    let receipt = client.send("/a").body("x".repeat(100_000)).start().await;
    sleep(secs(600)).await;
    connection.frame().await;
    sleep(secs(29)).await;
    connection.write("RECEIPT\nreceipt-id:1\n\n\0").await;
    assert_eq!(receipt.await, Ok(()));
}

/// Subscribes without receipts and cuts the connection. From then on the server refuses every frame
/// for `/secret` without naming it, and answers a SUBSCRIBE for `/busy` with a message.
async fn restore(
    config: Config,
    names: &[&str],
    error: &'static str,
) -> (Client, Vec<Subscription>) {
    let (client, peer, connection) = start(config).await;
    let mut subscriptions = Vec::new();
    for &name in names {
        subscriptions.push(client.subscribe(name).await.unwrap());
    }
    drop(connection);
    tokio::spawn(serve(peer, error));
    (client, subscriptions)
}

async fn serve(mut peer: Peer, error: &str) {
    let mut connection = peer.accept().await;
    loop {
        let frame = connection.frame().await;
        match header(&frame, "destination") {
            Some("/secret") => {
                connection.write(&format!("ERROR\nmessage:{error}\n\n\0")).await;
                connection = peer.accept().await;
            }
            Some("/busy") => connection.deliver(header(&frame, "id").unwrap(), "news").await,
            Some(_) => {}
            // At the end of the connection, reading no longer waits.
            None => run_until_idle().await,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn refused_subscription_ends_and_spares_the_others() {
    let spring = || config().profile(Profile::Spring);
    for (config, error) in [(spring(), STOCK), (spring(), "no"), (config().receipts(false), "no")] {
        for names in [["/secret", "/quiet", "/busy"], ["/busy", "/quiet", "/secret"]] {
            let (client, subscriptions) = restore(config.clone(), &names, error).await;
            sleep(secs(400)).await;
            let sessions = client.state().sessions;
            sleep(secs(400)).await;
            assert!(sessions < 20 && client.state().sessions == sessions, "{error}: {sessions}");
            for (subscription, name) in subscriptions.iter().zip(names) {
                let status = subscription.status();
                if name == "/secret" {
                    assert_matches!(
                        status,
                        SubscriptionStatus::Ended(EndReason::Rejected { .. }),
                        "{error}"
                    );
                } else {
                    assert_eq!(status, SubscriptionStatus::Active, "{error}: {name}");
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn refused_message_after_a_reconnect_delays_no_subscription() {
    let (client, subscriptions) =
        restore(config().profile(Profile::Spring), &["/quiet"; 3], STOCK).await;
    for pause in [1, 2, 4, 8] {
        sleep(secs(pause)).await;
        assert!(subscriptions.iter().all(|feed| feed.status() == SubscriptionStatus::Active));
        client.send("/secret").await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn receipt_timeout_names_a_server_that_has_never_sent_a_receipt() {
    for (server, has_confirmed, body_len, error) in [
        ("", false, 1, SendError::NoReceipt),
        ("", true, 1, SendError::TimedOut),
        (RABBITMQ, false, 1, SendError::TimedOut),
        // The server does not have the frame yet.
        ("", false, 100_000, SendError::TimedOut),
    ] {
        let config = config().receipt_timeout(secs(5));
        let (client, _peer, mut connection) = start_as(config, server).await;
        if has_confirmed {
            connection.confirm_call(client.send("/a")).await.0.unwrap();
        }
        assert_eq!(client.send("/a").body("x".repeat(body_len)).await, Err(error));
    }
}
