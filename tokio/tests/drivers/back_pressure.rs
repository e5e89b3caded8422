//! The rules for back-pressure that all drivers share, on pipes and a paused clock.

use std::assert_matches;
use std::future::{pending, poll_fn, ready};
use std::task::Poll;
use std::time::Duration;

use bytes::Buf;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::server::{self, ConnectResponse, ErrorResponse};
use stomp_proto::{Client, ClientConfig, CloseReason, HeartBeat, Limits, Server, ServerConfig};
use stomp_tokio::transport::ByteStream;
use stomp_tokio::{Activity, Driver, Next};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::time::{Instant, sleep, timeout};

type ClientDriver = Driver<Client<Instant>, ByteStream<DuplexStream>>;
type ServerDriver = Driver<Server<Instant, ()>, ByteStream<DuplexStream>>;

const PIPE_LEN: usize = 16 << 10;
const SEND: &[u8] = b"SEND\ndestination:/q\n\n\0";
const MESSAGE: &[u8] = b"MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/q\n\n\0";
const HOUR: Duration = Duration::from_secs(3600);

async fn client(max_outbox_len: usize) -> (ClientDriver, DuplexStream) {
    client_with(ClientConfig::new("/").limits(Limits { max_outbox_len, ..Limits::CLIENT })).await
}

async fn client_with(config: ClientConfig) -> (ClientDriver, DuplexStream) {
    let (near, mut broker) = duplex(PIPE_LEN);
    let mut driver = Driver::new(Client::new(config, Instant::now()).unwrap(), near);
    broker.write_all(b"CONNECTED\nversion:1.2\n\n\0").await.unwrap();
    assert_matches!(driver.next_event().await, Some(Event::Connected(_)));
    (driver, broker)
}

async fn server(client_heart_beat: &str) -> (ServerDriver, DuplexStream) {
    server_with(ServerConfig::new(), client_heart_beat).await
}

async fn server_with(
    config: ServerConfig,
    client_heart_beat: &str,
) -> (ServerDriver, DuplexStream) {
    let (near, mut client) = duplex(PIPE_LEN);
    let mut driver = Driver::new(Server::new(config, Instant::now()), near);
    let connect =
        format!("CONNECT\naccept-version:1.2\nhost:h\nheart-beat:{client_heart_beat}\n\n\0");
    client.write_all(connect.as_bytes()).await.unwrap();
    let Some(server::Event::Connect { responder, .. }) = driver.next_event().await else {
        panic!()
    };
    let response = ConnectResponse::new("s").heart_beat(HeartBeat::every(Duration::from_secs(1)));
    driver.session().accept(responder, &response).unwrap();
    driver.flush().await.unwrap();
    client.read_buf(&mut Vec::new()).await.unwrap();
    (driver, client)
}

/// Reads at 100 kB/s after `delay`, and closes the pipe when it has read `frames` frames.
async fn read_steadily(mut broker: DuplexStream, delay: Duration, mut frames: usize) {
    sleep(delay).await;
    let mut buffer = [0; 10_000];
    while frames > 0 {
        let len = broker.read(&mut buffer).await.unwrap();
        assert_ne!(len, 0, "{frames} frames are missing");
        frames -= buffer[..len].split(|byte| *byte == 0).count() - 1;
        sleep(Duration::from_millis(100)).await;
    }
}

fn request() -> SendRequest<'static> {
    SendRequest::new("/q").body("x".repeat(1000))
}

/// Sends `count` messages as work and disconnects. Returns the time of DISCONNECT and the result.
async fn send_all(driver: &mut ClientDriver, count: usize) -> (Duration, CloseReason) {
    let (start, mut left, mut elapsed) = (Instant::now(), count, Duration::MAX);
    loop {
        match timeout(HOUR, driver.next_event_or(ready(()))).await.unwrap().unwrap() {
            Next::Work(()) if left == 0 => {
                elapsed = start.elapsed();
                driver.session().disconnect(Instant::now()).unwrap();
            }
            Next::Work(()) => {
                driver.session().send(&request()).unwrap();
                left -= 1;
            }
            Next::Event(Event::Closed(reason)) => return (elapsed, reason),
            Next::Event(event) => panic!("{event:?}"),
        }
    }
}

/// Keeps events paused for up to an hour. Returns the close reason, if the driver reports one.
async fn wait_for_ending(driver: &mut ServerDriver) -> Option<CloseReason> {
    match timeout(HOUR, driver.next_activity(true, pending::<()>())).await.ok()? {
        Some(Activity::Ending(reason)) => Some(reason),
        other => panic!("{other:?}"),
    }
}

/// Resumes events, and returns the number of SENDs and the close reason.
async fn resume_and_count_sends(driver: &mut ServerDriver) -> (usize, CloseReason) {
    let mut sends = 0;
    loop {
        match driver.next_event().await.unwrap() {
            server::Event::Send { .. } => sends += 1,
            server::Event::Closed { reason, .. } => return (sends, reason),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn steady_peer_keeps_work_at_the_low_water_mark() {
    for (max_outbox_len, mark) in [(16 << 20, 64 << 10), (10_000, 5000)] {
        let (mut driver, broker) = client(max_outbox_len).await;
        let broker = tokio::spawn(read_steadily(broker, Duration::ZERO, 8002));
        assert_eq!(send_all(&mut driver, 8000).await.1, CloseReason::Disconnected);
        broker.await.unwrap();
        let peak = driver.session().stats().max_outbox_len;
        assert!((mark..mark + 1100).contains(&peak), "{peak}");
    }
}

#[tokio::test(start_paused = true)]
async fn work_finishes_and_disconnect_times_out_when_the_peer_stalls() {
    let (mut driver, _broker) = client(16 << 20).await;
    assert_eq!(send_all(&mut driver, 1000).await, (Duration::from_secs(5), CloseReason::TimedOut));
}

#[tokio::test(start_paused = true)]
async fn low_water_mark_applies_again_when_a_stalled_peer_resumes() {
    let (mut driver, broker) = client(500_000).await;
    let broker = tokio::spawn(read_steadily(broker, Duration::from_secs(20), 2002));
    let (elapsed, reason) = send_all(&mut driver, 2000).await;
    broker.await.unwrap();
    assert_eq!(reason, CloseReason::Disconnected);
    assert!((500_000..501_100).contains(&driver.session().stats().max_outbox_len));
    // Reading takes 20 s. With a full outbox, the work would end 5 s before that.
    assert!(elapsed > Duration::from_secs(39), "{elapsed:?}");
}

#[tokio::test(start_paused = true)]
async fn responses_above_the_low_water_mark_do_not_starve_work() {
    let (mut driver, mut broker) = client(16 << 20).await;
    // The broker keeps 200 messages in flight, and each gets a reply of 1 kB.
    tokio::spawn(async move {
        let (mut buffer, mut credit) = ([0; 10_000], 200);
        while broker.write_all(&MESSAGE.repeat(credit)).await.is_ok() {
            sleep(Duration::from_millis(100)).await;
            let len = broker.read(&mut buffer).await.unwrap();
            credit = buffer[..len].split(|byte| *byte == 0).count() - 1;
        }
    });
    for _ in 0..200 {
        driver.next_event().await.unwrap();
        driver.session().send(&request()).unwrap();
    }
    let start = Instant::now();
    while let Next::Event(_) = driver.next_event_or(ready(())).await.unwrap() {
        driver.session().send(&request()).unwrap();
        assert!(start.elapsed() < Duration::from_secs(3));
    }
    assert!(driver.session().outbox().remaining() > 100_000);
}

#[tokio::test(start_paused = true)]
async fn paused_driver_sends_heart_beats_and_bounds_its_inbox() {
    let (mut driver, client) = server("1000,1000").await;
    let (mut input, mut output) = tokio::io::split(client);
    let beats = tokio::spawn(async move { input.read_to_end(&mut Vec::new()).await.unwrap() });
    tokio::spawn(async move {
        output.write_all(&SEND.repeat(20_000)).await.unwrap();
        output.shutdown().await.unwrap();
    });
    // Back-pressure blocks the client's heart-beats, so their absence must not cause a timeout.
    assert_eq!(wait_for_ending(&mut driver).await, None);
    assert!(driver.session().stats().max_inbox_len <= Limits::SERVER.max_inbox_len + PIPE_LEN);
    assert_eq!(resume_and_count_sends(&mut driver).await, (20_000, CloseReason::Eof));
    drop(driver);
    assert!(beats.await.unwrap() >= 3600);
}

#[tokio::test(start_paused = true)]
async fn paused_driver_reports_eof_once_and_then_a_failed_write() {
    let (mut driver, mut client) = server("0,0").await;
    client.write_all(&SEND.repeat(3)).await.unwrap();
    client.shutdown().await.unwrap();
    assert_eq!(wait_for_ending(&mut driver).await, Some(CloseReason::Eof));
    assert_eq!(wait_for_ending(&mut driver).await, None);
    assert_matches!(driver.next_activity(true, ready(())).await, Some(Activity::Work(())));

    drop(client);
    let subscription = driver.session().open_subscription("a").unwrap();
    driver.session().deliver(subscription, &server::Delivery::builder("/q").build(), ()).unwrap();
    assert_eq!(wait_for_ending(&mut driver).await, Some(CloseReason::Lost));
    assert!(timeout(HOUR, driver.next_activity(true, ready(()))).await.is_err());
    assert_eq!(resume_and_count_sends(&mut driver).await, (3, CloseReason::Lost));
}

#[tokio::test(start_paused = true)]
async fn paused_driver_reports_a_silent_peer() {
    let (mut driver, mut client) = server("1000,0").await;
    client.write_all(&SEND.repeat(3)).await.unwrap();
    let start = Instant::now();
    assert_eq!(wait_for_ending(&mut driver).await, Some(CloseReason::PeerSilent));
    assert_eq!(start.elapsed(), Duration::from_millis(2500));
    assert_eq!(resume_and_count_sends(&mut driver).await, (3, CloseReason::PeerSilent));
}

#[tokio::test(start_paused = true)]
async fn paused_driver_reports_eof_despite_endless_work() {
    let (mut driver, mut client) = server("0,0").await;
    client.shutdown().await.unwrap();
    for _ in 0..10_000 {
        if let Some(Activity::Ending(reason)) = driver.next_activity(true, ready(())).await {
            assert_eq!(reason, CloseReason::Eof);
            return;
        }
    }
    panic!("the EOF was not reported");
}

#[tokio::test(start_paused = true)]
async fn session_that_the_application_ends_finishes_while_paused() {
    let (mut driver, mut client) = server("0,0").await;
    client.write_all(SEND).await.unwrap();
    assert_eq!(wait_for_ending(&mut driver).await, None);
    driver.session().fail(None, &ErrorResponse::new("shutting down"));
    let closed = driver.next_activity(true, ready(())).await;
    assert_matches!(closed, Some(Activity::Event(server::Event::Closed { .. })));
    assert!(driver.next_activity(true, ready(())).await.is_none());
    let mut output = String::new();
    client.read_to_string(&mut output).await.unwrap();
    assert!(output.starts_with("ERROR\n"), "{output}");
}

#[tokio::test(start_paused = true)]
async fn driver_rebuilt_from_its_parts_continues_the_session() {
    let (mut driver, mut client) = server("0,0").await;
    client.write_all(&SEND.repeat(2)).await.unwrap();
    assert_matches!(driver.next_event().await, Some(server::Event::Send { .. }));
    let (session, transport) = driver.into_parts();
    client.write_all(SEND).await.unwrap();
    drop(client);
    let mut driver = Driver::with_transport(session, transport);
    assert_eq!(resume_and_count_sends(&mut driver).await, (2, CloseReason::Eof));
}

/// RabbitMQ closes a connection whose socket has been blocked for 30 s.
#[tokio::test(start_paused = true)]
async fn pause_blocks_the_broker_unless_the_inbox_holds_the_prefetched_messages() {
    const PREFETCH: usize = 32;
    let head = "MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/q\n\n";
    let prefetched = format!("{head}{}\0", "x".repeat(500_000)).repeat(PREFETCH);
    for (max_inbox_len, is_blocked) in [(Limits::CLIENT.max_inbox_len, true), (20_000_000, false)] {
        let limits = Limits { max_inbox_len, ..Limits::CLIENT };
        let (mut driver, mut broker) = client_with(ClientConfig::new("/").limits(limits)).await;
        let write = timeout(Duration::from_secs(30), broker.write_all(prefetched.as_bytes()));
        tokio::select! {
            result = write => assert_eq!(result.is_err(), is_blocked, "{max_inbox_len}"),
            activity = driver.next_activity(true, pending::<()>()) => panic!("{activity:?}"),
        }
    }
}

/// Pauses events until each request has a reply of 1 MiB, and restarts the heart-beat timeout
/// meanwhile. Returns the number of replies and the close reason, unless that takes over an hour.
async fn reply_while_paused(driver: &mut ServerDriver) -> Option<(usize, CloseReason)> {
    let subscription = driver.session().open_subscription("a").unwrap();
    let reply = server::Delivery::builder("/replies").body(vec![b'x'; 1 << 20]).build();
    let (mut replies, mut is_paused) = (0, false);
    let serve = async {
        loop {
            let capacity = poll_fn(|_| if is_paused { Poll::Ready(()) } else { Poll::Pending });
            match driver.next_activity(is_paused, capacity).await.unwrap() {
                Activity::Event(server::Event::Send { .. }) => is_paused = true,
                Activity::Event(server::Event::Disconnect { responder, .. }) => {
                    driver.session().confirm(responder);
                }
                Activity::Work(()) => {
                    _ = driver.session().deliver(subscription, &reply, ()).unwrap();
                    replies += 1;
                    is_paused = false;
                }
                Activity::Ending(CloseReason::PeerSilent) => {
                    driver.session().handle_partial_input();
                }
                Activity::Ending(reason)
                | Activity::Event(server::Event::Closed { reason, .. }) => {
                    return (replies, reason);
                }
                Activity::Event(event) => panic!("{event:?}"),
            }
        }
    };
    timeout(HOUR, serve).await.ok()
}

#[tokio::test(start_paused = true)]
async fn only_strict_write_timeout_ends_a_frozen_client_whose_timeout_is_restarted() {
    let strict = ServerConfig::new().strict_write_timeout(Duration::from_secs(30));
    for (config, expected) in [(ServerConfig::new(), None), (strict, Some(CloseReason::TimedOut))] {
        let (mut driver, mut client) = server_with(config, "1000,0").await;
        client.write_all(&SEND.repeat(20)).await.unwrap();
        let end = reply_while_paused(&mut driver).await;
        assert_eq!(end.map(|(_, reason)| reason), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn restarted_timeout_keeps_the_last_requests_of_a_client_that_reads_slowly() {
    let config = ServerConfig::new().strict_write_timeout(Duration::from_secs(30));
    let (mut driver, mut client) = server_with(config, "1000,0").await;
    client.write_all(&SEND.repeat(20)).await.unwrap();
    client.write_all(b"DISCONNECT\n\n\0").await.unwrap();
    tokio::spawn(read_steadily(client, Duration::ZERO, 20));
    assert_eq!(reply_while_paused(&mut driver).await, Some((20, CloseReason::Disconnected)));
}

#[tokio::test(start_paused = true)]
async fn only_receipt_timeout_reveals_a_broker_that_sends_but_does_not_read() {
    const TIMEOUT: Duration = Duration::from_secs(60);
    let plain = ClientConfig::new("/").limits(Limits { max_outbox_len: 500_000, ..Limits::CLIENT });
    for (config, expected) in [(plain.clone(), None), (plain.receipt_timeout(TIMEOUT), Some(60))] {
        let (mut driver, mut broker) = client_with(config).await;
        tokio::spawn(async move {
            while broker.write_all(MESSAGE).await.is_ok() {
                sleep(Duration::from_secs(1)).await;
            }
        });
        let start = Instant::now();
        let mut overdue_after = None;
        while overdue_after.is_none() && start.elapsed() < HOUR {
            // Each message completes the call, so this timeout never expires.
            match timeout(TIMEOUT, driver.next_event_or(ready(()))).await.unwrap().unwrap() {
                Next::Work(()) => {
                    let receipt = driver.session().next_receipt();
                    driver.session().send(&request().receipt(receipt)).unwrap();
                }
                Next::Event(Event::Message(_)) => {}
                Next::Event(Event::ReceiptOverdue(_)) => overdue_after = Some(start.elapsed()),
                Next::Event(event) => panic!("{event:?}"),
            }
        }
        assert!(!driver.session().has_room());
        assert_eq!(overdue_after.map(|elapsed| elapsed.as_secs()), expected);
    }
}
