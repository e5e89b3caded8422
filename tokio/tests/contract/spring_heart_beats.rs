//! A sans-IO client that sends only to `/app` through Spring's relay.

use core::assert_matches;
use core::time::Duration;

use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, HeartBeat, HeartBeatPolicy, HeartBeatTiming};
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::transport::WebSocket;
use stomp_tokio::{Driver, Next};
use tokio::net::TcpStream;
use tokio::time::{Instant, interval};
use tokio_tungstenite::client_async;

use crate::fixture::{LIMITS, QUIET};
use crate::server::Server::Relay;
use crate::server::socket_address;

const HEART_BEAT: HeartBeat = HeartBeat { outgoing: 5000, incoming: 0 };
/// Five intervals. The broker closes a connection after three silent ones.
const DURATION: Duration = Duration::from_secs(25);

/// Keeps sending to a controller for `duration`. Returns the reason if the session ends.
async fn keep_sending(policy: HeartBeatPolicy, duration: Duration) -> Option<String> {
    let url = Relay.url().unwrap();
    let stream = TcpStream::connect(socket_address(&url)).await.unwrap();
    let (socket, _) = client_async(&url, stream).await.unwrap();
    let timing = HeartBeatTiming { policy, ..HeartBeatTiming::default() };
    let config =
        ClientConfig::new("/").heart_beat(HEART_BEAT).heart_beat_timing(timing).limits(LIMITS);
    let client = Client::new(config, Instant::now()).unwrap();
    let mut driver = Driver::with_transport(client, WebSocket::tungstenite(socket));
    assert_matches!(driver.next_event().await, Some(Event::Connected(_)));

    let start = Instant::now();
    let mut ticks = interval(QUIET);
    while start.elapsed() < duration {
        match driver.next_event_or(ticks.tick()).await.unwrap() {
            Next::Event(Event::Closed(reason)) => return Some(reason.to_string()),
            Next::Event(_) => {}
            // This fails only if the session is ending, which the next event reports.
            Next::Work(_) => {
                drop(driver.session().send(&SendRequest::new("/app/position").body("here")));
            }
        }
    }
    None
}

#[tokio::test]
#[ignore = "needs STOMP_SPRING_RELAY"]
async fn busy_session_lasts_only_if_it_always_sends_heart_beats() {
    let (default, always) = tokio::join!(
        keep_sending(HeartBeatPolicy::default(), DURATION + HANG_TIMEOUT),
        keep_sending(HeartBeatPolicy::Always, DURATION)
    );
    assert!(default.as_ref().unwrap().contains("Connection to broker closed."), "{default:?}");
    assert_eq!(always, None);
}
