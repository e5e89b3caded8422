//! Frames that an interceptor of the Spring application refuses.

use core::pin::pin;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use core::time::Duration;
use std::sync::Arc;

use futures_util::{SinkExt, StreamExt};
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{Client, EndReason, SendError, Subscription, SubscriptionStatus};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::client_async;

use crate::fixture::{QUIET, config_for, ensure, fill};
use crate::reconnecting::{ensure_all_continue, subscribe_until_reconnect};
use crate::runner::run_only;
use crate::server::Server::{Relay, Spring};
use crate::server::socket_address;

#[test]
#[ignore = "needs STOMP_SPRING_RELAY"]
fn refused_send_is_rejected_after_a_round_trip() {
    run_only(&[Relay], async |f| {
        let client = f.client().await;
        fill(&client, &f.queue, 0..1).await;
        // Spring loses an ERROR only while it is still writing its previous frame.
        sleep(QUIET).await;
        let result = client.send(Relay.forbidden()).await;
        ensure(matches!(result, Err(SendError::Rejected { .. })), "expected Rejected", result)
    });
}

/// Each call is written together with the SUBSCRIBE that restores the subscription.
#[test]
#[ignore = "needs STOMP_SPRING_RELAY"]
fn refused_calls_end_no_subscription() {
    for has_profile in [true, false] {
        run_only(&[Relay], async |f| {
            let plain = config_for(&Relay.url().unwrap());
            let config = if has_profile { f.direct_config.clone() } else { plain };
            let network = f.network.clone();
            let client = config.connector(move |_| network.clone().open()).connect().await.unwrap();
            let mut allowed = [(f.queue.clone(), client.subscribe(&f.queue).await.unwrap())];
            for call in ["subscribe", "send", "no_receipt"] {
                f.go_offline(&client).await;
                let sessions = client.state().sessions;
                let refused = async {
                    match call {
                        "subscribe" => assert!(client.subscribe("/topic/secret").await.is_err()),
                        "send" => assert!(client.send("/topic/secret").await.is_err()),
                        _ => client.send("/app/secret").no_receipt().await.unwrap(),
                    }
                };
                tokio::join!(refused, f.go_online(&client));
                client.watch().wait_for(|state| state.sessions > sessions + 1).await.unwrap();
                while allowed[0].1.end_reason().is_none() && !is_active(&allowed[0].1) {
                    sleep(QUIET / 10).await;
                }
                ensure(is_active(&allowed[0].1), call, allowed[0].1.status())?;
            }
            ensure_all_continue(f, &mut allowed).await
        });
    }
}

#[test]
#[ignore = "needs STOMP_SPRING_RELAY"]
fn turn_of_a_refused_subscription_delays_no_confirmed_one() {
    run_only(&[Relay], async |f| {
        let client = f.client().await;
        let mut allowed = [(f.queue.clone(), client.subscribe(&f.queue).await.unwrap())];
        let mut refused = Vec::new();
        for _ in 0..4 {
            refused.push(subscribe_until_reconnect(f, &client).await);
        }
        f.cut(&client).await;
        assert!(refused[0].recv().await.is_err());
        while refused.iter().any(|subscription| subscription.end_reason().is_none()) {
            let status = allowed[0].1.status();
            let has_to_wait = matches!(status, SubscriptionStatus::Retrying { .. });
            ensure(!has_to_wait, "the allowed subscription takes another turn", status)?;
            sleep(QUIET / 10).await;
        }
        ensure_all_continue(f, &mut allowed).await
    });
}

#[test]
#[ignore = "needs STOMP_SPRING_RELAY"]
fn allowed_subscription_survives_a_resubscribe_timeout_of_zero() {
    run_only(&[Relay], async |f| {
        let client = f.config().resubscribe_timeout(Duration::ZERO).connect().await.unwrap();
        let mut refused = subscribe_until_reconnect(f, &client).await;
        let mut allowed = [(f.queue.clone(), client.subscribe(&f.queue).await.unwrap())];
        f.cut(&client).await;
        assert!(refused.recv().await.is_err());
        ensure_all_continue(f, &mut allowed).await
    });
}

/// After the reconnect the controller returns nothing, so nothing answers its SUBSCRIBE.
#[test]
#[ignore = "needs STOMP_SPRING_RELAY"]
fn unanswered_subscription_blocks_no_turn() {
    run_only(&[Relay], async |f| {
        let client = f.client().await;
        let is_silent = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_silent);
        let subscribe = client
            .subscribe("/app/portfolio")
            .headers_from(move || vec![("silent".to_owned(), flag.load(Relaxed).to_string())]);
        let silent = subscribe.await.unwrap();
        is_silent.store(true, Relaxed);
        let mut allowed = [(f.queue.clone(), client.subscribe(&f.queue).await.unwrap())];
        let mut refused = subscribe_until_reconnect(f, &client).await;
        f.cut(&client).await;

        let end = timeout(HANG_TIMEOUT, refused.recv()).await;
        ensure(end.is_ok(), "the refused subscription gets no turn", refused.status())?;
        let reason = refused.end_reason();
        ensure(matches!(reason, Some(EndReason::Rejected { .. })), "expected Rejected", reason)?;
        ensure(silent.end_reason().is_none(), "the unanswered one has ended", silent.status())?;
        ensure_all_continue(f, &mut allowed).await
    });
}

/// The simple broker sends no receipts, so only a message confirms a subscription.
#[test]
#[ignore = "needs STOMP_SPRING"]
fn quiet_subscription_delays_no_other_without_receipts() {
    run_only(&[Spring], async |f| {
        let sender = f.direct_client().await;
        let client = f.config().receipts(true).connect().await.unwrap();
        let (quiet, busy) = (format!("{}-quiet", f.queue), format!("{}-busy", f.queue));
        let (mut refused, _quiet, busy_subscription) = (
            while_sending(&sender, &f.results, subscribe_until_reconnect(f, &client)).await,
            while_sending(&sender, &quiet, client.subscribe(&quiet)).await.unwrap(),
            while_sending(&sender, &busy, client.subscribe(&busy)).await.unwrap(),
        );
        f.cut(&client).await;
        while let Ok(message) = refused.recv().await {
            message.ack().await.unwrap();
        }
        let restored = async {
            while !is_active(&busy_subscription) {
                sleep(QUIET / 10).await;
            }
        };
        let result = timeout(HANG_TIMEOUT, while_sending(&sender, &busy, restored)).await;
        ensure(result.is_ok(), "the busy subscription is not restored", busy_subscription.status())
    });
}

async fn while_sending<T>(
    sender: &Client,
    destination: &str,
    call: impl IntoFuture<Output = T>,
) -> T {
    let mut call = pin!(call.into_future());
    loop {
        if let Ok(output) = timeout(QUIET / 10, &mut call).await {
            return output;
        }
        sender.send(destination).await.unwrap();
    }
}

fn is_active(subscription: &Subscription) -> bool {
    subscription.status() == SubscriptionStatus::Active
}

/// The second application calls `setPreserveReceiveOrder(true)`.
#[test]
#[ignore = "needs STOMP_SPRING and STOMP_SPRING_UNSAFE_ORDER"]
fn refused_login_reaches_a_controller_only_with_preserve_receive_order() {
    for (variable, is_reached) in [("STOMP_SPRING", false), ("STOMP_SPRING_UNSAFE_ORDER", true)] {
        run_only(&[Spring], async |f| {
            let url = std::env::var(variable).unwrap();
            let config = Spring.configure(config_for(&url));
            let reader = config.connect().await.unwrap();
            let mut greetings = reader.subscribe("/topic/greetings").await.unwrap();
            reader.send("/app/hello").body("reader").await.unwrap();
            f.next(&mut greetings).await?;

            let stream = TcpStream::connect(socket_address(&url)).await.unwrap();
            let (mut socket, _) = client_async(&url, stream).await.unwrap();
            socket.feed("CONNECT\naccept-version:1.2\nsecret:true\n\n\0".into()).await.unwrap();
            socket.send("SEND\ndestination:/app/hello\n\nintruder\0".into()).await.unwrap();
            if is_reached {
                let greeting = f.next(&mut greetings).await?;
                return ensure(greeting.body() == "hello intruder", "wrong greeting", greeting);
            }

            while let Some(Ok(_)) = timeout(HANG_TIMEOUT, socket.next()).await.unwrap() {}
            reader.send("/app/hello").body("again").await.unwrap();
            let greeting = f.next(&mut greetings).await?;
            ensure(greeting.body() == "hello again", "the login check was bypassed", greeting)
        });
    }
}
