//! The headers and the results of `time_to_live`.

use core::time::Duration;
use std::time::SystemTime;

use stomp_tokio::testing::Broker;
use stomp_tokio::{Error, Profile, Resend, SendError};
use tokio::time::{Instant, sleep};

use crate::peer::{
    ACTIVEMQ, ARTEMIS, RABBITMQ, STOMP_BROKER, config, header, run_until_idle, secs, start_as,
};

const TEN_YEARS: Duration = Duration::from_hours(10 * 365 * 24);

fn millis_since_1970() -> u128 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis()
}

fn number(frame: &str, name: &str) -> Option<u128> {
    header(frame, name).map(|value| value.parse().unwrap())
}

#[tokio::test(start_paused = true)]
async fn each_server_gets_its_own_header() {
    for (server, has_expiration, has_expires) in [
        (RABBITMQ, true, false),
        (STOMP_BROKER, true, false),
        (ACTIVEMQ, false, true),
        (ARTEMIS, false, true),
        ("", true, true),
    ] {
        // A relay passes on the CONNECTED of its broker.
        for config in [config(), config().profile(Profile::Spring).receipts(true)] {
            let (client, _peer, mut connection) = start_as(config, server).await;
            let earliest = millis_since_1970() + 60_000;
            let send = client.send("/queue/a").time_to_live(secs(60));
            let (result, frame) = connection.confirm_call(send).await;
            let latest = millis_since_1970() + 60_001;
            result.unwrap();
            assert_eq!(number(&frame, "expiration"), has_expiration.then_some(60_000), "{frame}");
            let is_on_time = number(&frame, "expires").map(|at| (earliest..=latest).contains(&at));
            assert_eq!(is_on_time, has_expires.then_some(true), "{frame}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn time_is_rounded_up_and_omitted_above_ten_years() {
    let (client, _peer, mut connection) = start_as(config(), "").await;
    for (time, expected) in [
        (Duration::from_micros(1), Some(1)),
        (Duration::from_micros(1500), Some(2)),
        (TEN_YEARS, Some(TEN_YEARS.as_millis())),
        (TEN_YEARS + Duration::from_nanos(1), None),
        (Duration::MAX, None),
    ] {
        let (result, frame) = connection.confirm_call(client.send("/a").time_to_live(time)).await;
        result.unwrap();
        assert_eq!(number(&frame, "expiration"), expected, "{time:?}");
        assert_eq!(header(&frame, "expires").is_some(), expected.is_some(), "{time:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn callers_header_wins() {
    let (client, _peer, mut connection) = start_as(config(), "").await;
    for (own, other) in [("expiration", "expires"), ("expires", "expiration")] {
        let send = client.send("/a").time_to_live(secs(60)).header(own, "7");
        let (_, frame) = connection.confirm_call(send).await;
        assert_eq!(frame.matches(&format!("\n{own}:")).count(), 1, "{frame}");
        assert_eq!(header(&frame, own), Some("7"));
        assert!(header(&frame, other).is_some(), "{frame}");
    }
}

#[tokio::test(start_paused = true)]
async fn neither_expires_nor_a_requests_timeout_writes_a_header() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    client.send("/queue/a").expires(secs(60)).await.unwrap();
    assert_eq!(client.request("/queue/a", "").await.unwrap_err(), Error::TimedOut);
    let limited = client.request("/queue/a", "").time_to_live(secs(5)).await;
    assert_eq!(limited.unwrap_err(), Error::TimedOut);
    let has_header = broker.received().into_iter().filter_map(|frame| {
        let has_header = frame.header("expiration").or(frame.header("expires")).is_some();
        (frame.header("destination").as_deref() == Some("/queue/a")).then_some(has_header)
    });
    assert_eq!(Vec::from_iter(has_header), [false, false, true]);
}

#[tokio::test(start_paused = true)]
async fn resent_message_has_the_time_that_is_left_in_the_header_of_its_new_server() {
    let (client, mut peer, mut connection) =
        start_as(config().resend(Resend::AtLeastOnce), ACTIVEMQ).await;
    let start = Instant::now();
    let receipt = client.send("/queue/a").time_to_live(secs(60)).start().await;
    assert!(header(&connection.frame().await, "expires").is_some());
    sleep(secs(20)).await;
    drop(connection);
    let mut connection = peer.accept_as(RABBITMQ).await;
    let frame = connection.confirm().await;
    let left = secs(60).saturating_sub(start.elapsed());
    assert_eq!(number(&frame, "expiration"), Some(left.as_millis()));
    assert_eq!(header(&frame, "expires"), None);
    receipt.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn shorter_limit_withdraws_a_message_that_waits_in_the_client() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    broker.stop();
    run_until_idle().await;
    for (expires, time_to_live, expected) in [(9, 3, 3), (2, 9, 2), (9, 0, 0)] {
        let start = Instant::now();
        let send = client.send("/queue/a").expires(secs(expires)).time_to_live(secs(time_to_live));
        assert_eq!((send.await, start.elapsed()), (Err(SendError::Expired), secs(expected)));
    }
    for (time_to_live, error, expected) in
        [(3, Error::Expired, 3), (5, Error::TimedOut, 5), (9, Error::TimedOut, 5)]
    {
        let start = Instant::now();
        let request = client.request("/queue/a", "").timeout(secs(5));
        let result = request.time_to_live(secs(time_to_live)).await;
        assert_eq!((result.unwrap_err(), start.elapsed()), (error, secs(expected)));
    }
    broker.start();
    client.send("/queue/b").await.unwrap();
    let sent_to_a =
        |frame: &stomp_proto::Frame| frame.header("destination").as_deref() == Some("/queue/a");
    assert!(!broker.received().iter().any(sent_to_a));
}
