//! Refusals of Spring's interceptors, which overtake the receipts of its relay's broker.

use core::assert_matches;
use core::time::Duration;

use futures_util::future::join_all;
use stomp_tokio::proto::codec::Limits;
use stomp_tokio::{
    Client, Config, EndReason, Error, ErrorClass, Profile, Resend, SendError, Subscription,
    SubscriptionStatus,
};
use tokio::time::{Instant, sleep, timeout};

use crate::peer::{Peer, RABBITMQ, config, header, secs, start_as};

const STOCK: &str = "Failed to send message to ExecutorSubscribableChannel[clientInboundChannel]";
const ROUND_TRIP: Duration = Duration::from_millis(30);

fn spring() -> Config {
    config().profile(Profile::Spring).receipts(true)
}

/// Subscribes to these destinations and cuts the connection. From then on, the server refuses each
/// destination that starts with `/secret`, does not answer `/silent`, and needs 4 s for `/slow` and 15 s
/// for `/secret/late`.
async fn restore(
    config: Config,
    destinations: &[&str],
    error: &'static str,
) -> (Client, Vec<Subscription>) {
    let (client, peer, mut connection) = start_as(config, RABBITMQ).await;
    let mut subscriptions = Vec::new();
    for &destination in destinations {
        subscriptions.push(connection.confirm_subscribe(client.subscribe(destination)).await);
    }
    drop(connection);
    client.watch().wait_for(|state| !state.is_connected()).await.unwrap();
    tokio::spawn(serve(peer, error));
    (client, subscriptions)
}

/// Refuses a frame after one round trip, but confirms the others only when the client has stopped writing.
async fn serve(mut peer: Peer, error: &str) {
    let mut connection = peer.accept_as(RABBITMQ).await;
    let mut receipts = Vec::new();
    loop {
        let Ok(frame) = timeout(ROUND_TRIP / 3, connection.frame()).await else {
            for receipt in receipts.drain(..) {
                connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
            }
            continue;
        };
        if frame.is_empty() {
            return;
        }
        if frame.contains("destination:/slow") {
            sleep(secs(4)).await;
            let receipt = header(&frame, "receipt").unwrap();
            connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
        } else if frame.contains("destination:/secret") {
            let is_late = frame.contains("destination:/secret/late");
            sleep(if is_late { secs(15) } else { ROUND_TRIP }).await;
            connection.write(&format!("ERROR\nmessage:{error}\n\n\0")).await;
            receipts.clear();
            connection = peer.accept_as(RABBITMQ).await;
        } else if !frame.contains("destination:/silent") {
            receipts.extend(header(&frame, "receipt").map(str::to_owned));
        }
    }
}

fn is_rejected(subscription: &Subscription) -> bool {
    matches!(subscription.end_reason(), Some(EndReason::Rejected { .. }))
}

#[tokio::test(start_paused = true)]
async fn only_the_refused_subscriptions_end() {
    let custom = || spring().classify_errors(|_| Some(ErrorClass::Refusal));
    for names in [&["/secret"][..], &["/secret", "/a"], &["/a", "/b", "/secret", "/c", "/secret2"]]
    {
        for (config, error) in [(spring(), STOCK), (config(), STOCK), (custom(), "Forbidden")] {
            let (client, subscriptions) = restore(config, names, error).await;
            sleep(secs(10)).await;
            for (subscription, name) in subscriptions.iter().zip(names) {
                if name.starts_with("/secret") {
                    assert!(is_rejected(subscription), "{names:?}: {subscription:?}");
                } else {
                    assert_eq!(subscription.status(), SubscriptionStatus::Active, "{names:?}");
                }
            }
            assert!(client.state().sessions <= 5, "{names:?}: {:?}", client.state());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn each_refused_subscription_costs_one_session_and_no_delay() {
    for config in [spring(), config()] {
        let names = ["/a", "/secret", "/secret"].repeat(5);
        let (client, subscriptions) = restore(config, &names, STOCK).await;
        sleep(secs(10)).await;
        for group in subscriptions.chunks(3) {
            assert_eq!(group[0].status(), SubscriptionStatus::Active);
            assert!(group[1..].iter().all(is_rejected), "{group:?}");
        }
        // The others are the first session, the one with the ambiguous refusal, and the last.
        assert_eq!(client.state().sessions, 10 + 3);
    }
}

#[tokio::test(start_paused = true)]
async fn each_suspect_gets_a_turn_with_a_timeout_of_zero() {
    let temporary = spring().classify_errors(|_| Some(ErrorClass::TemporaryRefusal));
    for config in [spring(), temporary] {
        let config = config.resubscribe_timeout(Duration::ZERO);
        let (client, subscriptions) =
            restore(config.clone(), &["/a", "/secret", "/b"], STOCK).await;
        sleep(secs(10)).await;
        assert_eq!(subscriptions[0].status(), SubscriptionStatus::Active);
        assert!(is_rejected(&subscriptions[1]), "{subscriptions:?}");
        assert_eq!(subscriptions[2].status(), SubscriptionStatus::Active);
        assert_eq!(client.state().sessions, 4);

        let (client, subscriptions) = restore(config, &["/secret"], STOCK).await;
        sleep(secs(10)).await;
        assert!(is_rejected(&subscriptions[0]), "{subscriptions:?}");
        assert_eq!(client.state().sessions, 3);
    }
}

#[tokio::test(start_paused = true)]
async fn turns_after_an_outage_start_without_its_back_off() {
    let (client, mut peer, mut connection) = start_as(spring(), RABBITMQ).await;
    let _refused = connection.confirm_subscribe(client.subscribe("/secret")).await;
    let allowed = connection.confirm_subscribe(client.subscribe("/a")).await;
    drop(connection);
    for _ in 0..10 {
        drop(peer.stream().await);
    }
    tokio::spawn(serve(peer, STOCK));
    client.watch().wait_for(|state| state.sessions == 2).await.unwrap();
    sleep(secs(2)).await;
    assert_eq!(allowed.status(), SubscriptionStatus::Active);
}

#[tokio::test(start_paused = true)]
async fn another_servers_refusal_ends_the_oldest_subscription_at_once() {
    let (client, subscriptions) = restore(config(), &["/secret", "/a"], "access_refused").await;
    sleep(secs(10)).await;
    assert!(is_rejected(&subscriptions[0]));
    assert_eq!(subscriptions[1].status(), SubscriptionStatus::Active);
    assert_eq!(client.state().sessions, 3);
}

#[tokio::test(start_paused = true)]
async fn refused_calls_end_no_subscription() {
    for call in ["subscribe", "send", "no_receipt"] {
        let (client, subscriptions) = restore(spring(), &["/a"], STOCK).await;
        for _ in 0..5 {
            match call {
                "subscribe" => {
                    let result = client.subscribe("/secret").await;
                    assert_matches!(result, Err(Error::Rejected { .. }));
                }
                "send" => assert!(client.send("/secret").await.is_err()),
                _ => client.send("/secret").no_receipt().await.unwrap(),
            }
            client.watch().wait_for(|state| !state.is_connected()).await.unwrap();
        }
        sleep(secs(60)).await;
        assert_eq!(subscriptions[0].status(), SubscriptionStatus::Active, "{call}");
    }
}

#[tokio::test(start_paused = true)]
async fn calls_beside_a_refused_subscription_succeed() {
    let config = spring().resend(Resend::AtLeastOnce);
    let (client, subscriptions) = restore(config, &["/secret"], STOCK).await;
    let (sent, subscribed) =
        tokio::join!(client.send("/a").into_future(), client.subscribe("/b").into_future());
    assert_eq!(sent, Ok(()));
    subscribed.unwrap();
    sleep(secs(10)).await;
    assert!(is_rejected(&subscriptions[0]));
}

#[tokio::test(start_paused = true)]
async fn resent_message_is_rejected_once_it_is_alone() {
    let config = spring().resend(Resend::AtLeastOnce);
    let (client, subscriptions) = restore(config, &["/a"], STOCK).await;
    assert_matches!(client.send("/secret").await, Err(SendError::Rejected { .. }));
    sleep(secs(10)).await;
    assert_eq!(subscriptions[0].status(), SubscriptionStatus::Active);
}

#[tokio::test(start_paused = true)]
async fn new_subscriptions_after_a_refused_one_succeed() {
    let (client, _subscriptions) = restore(spring(), &["/a"], STOCK).await;
    sleep(secs(10)).await;
    let calls = ["/secret", "/b", "/c"].map(|name| client.subscribe(name).into_future());
    let results = join_all(calls).await;
    assert_matches!(results[..], [Err(Error::Rejected { .. }), Ok(_), Ok(_)]);
}

#[tokio::test(start_paused = true)]
async fn refused_reply_queue_rejects_the_request() {
    let (client, _subscriptions) = restore(spring().reply_queue("/secret"), &["/a"], STOCK).await;
    sleep(secs(10)).await;
    let result = client.request("/b", "").await;
    assert_matches!(result, Err(Error::Rejected { .. }));
}

#[tokio::test(start_paused = true)]
async fn subscription_among_sends_without_receipts_is_retried_until_its_timeout() {
    let config = spring().resubscribe_timeout(secs(20));
    let (client, subscriptions) = restore(config, &["/a", "/secret"], STOCK).await;
    let start = Instant::now();
    while subscriptions[1].end_reason().is_none() {
        client.send("/app/position").no_receipt().await.unwrap();
        sleep(ROUND_TRIP * 2 / 3).await;
    }
    assert!((20..25).contains(&start.elapsed().as_secs()), "{:?}", start.elapsed());
    assert_eq!(subscriptions[1].end_reason(), Some(EndReason::NotRenewed));
    assert_eq!(subscriptions[0].end_reason(), None);
}

fn is_active(subscription: &Subscription) -> bool {
    subscription.status() == SubscriptionStatus::Active
}

/// `/silent` first has a turn of its own, and in the next session the turn of `/b` waits for it.
#[tokio::test(start_paused = true)]
async fn unanswered_subscription_delays_the_turns_by_10_s_in_each_session() {
    for config in [spring(), config()] {
        let (client, subscriptions) =
            restore(config, &["/silent", "/a", "/secret", "/b"], STOCK).await;
        let [silent, a, refused, b] = &subscriptions[..] else {
            panic!("expected four subscriptions")
        };
        sleep(secs(10)).await;
        assert!(!subscriptions.iter().any(is_active), "{subscriptions:?}");
        sleep(secs(10)).await;
        assert!(is_active(a) && is_rejected(refused) && !is_active(b), "{subscriptions:?}");
        sleep(secs(2)).await;
        assert!([silent, a, b].into_iter().all(is_active), "{subscriptions:?}");
        assert_eq!(client.state().sessions, 4);
    }
}

#[tokio::test(start_paused = true)]
async fn subscriptions_do_not_count_as_unanswered_while_spring_confirms_earlier_ones() {
    let mut names = vec!["/slow"; 6];
    names.extend(["/secret", "/a"]);
    let (client, subscriptions) = restore(spring(), &names, STOCK).await;
    sleep(secs(80)).await;
    assert!(is_rejected(&subscriptions[6]) && is_active(&subscriptions[7]), "{subscriptions:?}");
    assert_eq!(client.state().sessions, 4);
}

#[tokio::test(start_paused = true)]
async fn receipts_of_other_calls_do_not_extend_the_wait_for_an_answer() {
    let (client, subscriptions) = restore(spring(), &["/secret", "/silent"], STOCK).await;
    client.watch().wait_for(|state| state.sessions == 4).await.unwrap();
    let start = Instant::now();
    while !is_active(&subscriptions[1]) {
        assert!(start.elapsed() < secs(12), "{subscriptions:?}");
        client.send("/a").await.unwrap();
        sleep(secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn unanswered_subscription_remains_a_possible_cause_of_a_refusal() {
    for (names, refused) in [(["/silent", "/secret"], 1), (["/secret/late", "/a"], 0)] {
        let (client, subscriptions) = restore(spring(), &names, STOCK).await;
        sleep(secs(60)).await;
        assert!(is_rejected(&subscriptions[refused]), "{subscriptions:?}");
        assert!(is_active(&subscriptions[1 - refused]), "{subscriptions:?}");
        assert_eq!(client.state().sessions, 5);
    }
}

#[tokio::test(start_paused = true)]
async fn unanswered_subscription_outlasts_a_refused_turn_with_a_timeout_of_zero() {
    let config = spring().resubscribe_timeout(Duration::ZERO);
    let (_client, subscriptions) = restore(config, &["/silent", "/secret"], STOCK).await;
    sleep(secs(60)).await;
    assert!(is_active(&subscriptions[0]), "{subscriptions:?}");
    assert_eq!(subscriptions[1].end_reason(), Some(EndReason::NotRenewed));
}

#[tokio::test(start_paused = true)]
async fn late_refusal_among_other_frames_is_retried_until_its_timeout() {
    let config = spring().resubscribe_timeout(secs(60));
    let (client, subscriptions) = restore(config, &["/secret/late"], STOCK).await;
    for _ in 0..120 {
        client.send("/app/position").no_receipt().await.unwrap();
        sleep(secs(1)).await;
    }
    assert_eq!(subscriptions[0].end_reason(), Some(EndReason::NotRenewed));
}

#[tokio::test(start_paused = true)]
async fn unanswered_subscription_outlasts_later_errors_about_other_frames() {
    // Only the receipt of a later frame rules it out as the cause of an ERROR that may be Spring's.
    for (config, names, error) in
        [(spring(), ["/silent", "/a"], STOCK), (config(), ["/a", "/silent"], "not_found")]
    {
        let (client, mut peer, mut connection) = start_as(config, RABBITMQ).await;
        let first = connection.confirm_subscribe(client.subscribe(names[0])).await;
        let second = connection.confirm_subscribe(client.subscribe(names[1])).await;
        drop(connection);
        let mut connection = peer.accept_as(RABBITMQ).await;
        sleep(ROUND_TRIP).await;
        connection.write(&format!("ERROR\nmessage:{STOCK}\n\n\0")).await;
        tokio::spawn(serve(peer, error));
        sleep(secs(600)).await;
        assert!(client.send("/secret").await.is_err());
        sleep(secs(60)).await;
        assert_eq!([first.end_reason(), second.end_reason()], [None, None], "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn unanswered_subscription_stays_unconfirmed_without_springs_turns() {
    let temporary = config().classify_errors(|_| Some(ErrorClass::TemporaryRefusal));
    for (config, names, error) in [
        (spring(), &["/silent"][..], STOCK),
        (temporary, &["/secret", "/silent"], "resource_locked"),
    ] {
        let (_client, subscriptions) = restore(config, names, error).await;
        for _ in 0..120 {
            sleep(secs(1)).await;
            assert!(!subscriptions.iter().any(is_active), "{subscriptions:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn turn_that_waits_for_capacity_is_sent_later() {
    let limits = Limits { max_outbox_len: 1000, ..Limits::CLIENT };
    let (client, mut peer, mut connection) = start_as(spring().limits(limits), RABBITMQ).await;
    let first = connection.confirm_subscribe(client.subscribe("/a")).await;
    let second = connection.confirm_subscribe(client.subscribe("/b")).await;
    drop(connection);
    let mut connection = peer.accept_as(RABBITMQ).await;
    connection.frame().await;
    connection.write(&format!("ERROR\nmessage:{STOCK}\n\n\0")).await;

    // The first turn gets no answer, and a message fills the outbox before the second begins.
    let mut connection = peer.accept_as(RABBITMQ).await;
    assert_eq!(header(&connection.frame().await, "destination"), Some("/a"));
    client.send("/large").body("x".repeat(50_000)).no_receipt().await.unwrap();
    sleep(secs(25)).await;
    assert!(is_active(&first) && !is_active(&second), "{first:?} {second:?}");

    assert_eq!(header(&connection.frame().await, "destination"), Some("/large"));
    assert_eq!(header(&connection.frame().await, "destination"), Some("/b"));
    sleep(secs(9)).await;
    assert!(!is_active(&second));
    sleep(secs(2)).await;
    assert!(is_active(&second));
}
