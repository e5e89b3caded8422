//! The `poll_` methods of the tokio driver, which must run its timer as the async methods do.

use std::assert_matches;
use std::future::poll_fn;
use std::io::ErrorKind;
use std::task::Poll;
use std::time::Duration;

use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, CloseReason, HeartBeat};
use stomp_tokio::transport::ByteStream;
use stomp_tokio::{Activity, Driver};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{Instant, sleep, timeout};

type TestDriver = Driver<Client<Instant>, ByteStream<DuplexStream>>;

const SECOND: Duration = Duration::from_secs(1);

/// Returns a connected driver, and the broker's end of a pipe that holds 1 KiB.
async fn connect(server_heart_beat: &str) -> (TestDriver, DuplexStream) {
    let (near, mut far) = tokio::io::duplex(1024);
    let config = ClientConfig::new("/").heart_beat(HeartBeat::every(SECOND));
    let mut driver = Driver::new(Client::new(config, Instant::now()).unwrap(), near);
    let connected = format!("CONNECTED\nversion:1.2\nheart-beat:{server_heart_beat}\n\n\0");
    far.write_all(connected.as_bytes()).await.unwrap();
    assert_matches!(driver.next_event().await, Some(Event::Connected(_)));
    while far.read_u8().await.unwrap() != 0 {}
    (driver, far)
}

#[tokio::test(start_paused = true)]
async fn poll_flush_waits_for_the_peer_and_keeps_events() {
    let (mut driver, mut far) = connect("0,0").await;
    far.write_all(b"RECEIPT\nreceipt-id:x\n\n\0").await.unwrap();
    driver.session().send(&SendRequest::new("/q").body(vec![b'x'; 5000])).unwrap();
    let start = Instant::now();
    let reader = tokio::spawn(async move {
        sleep(3 * SECOND).await;
        while far.read_u8().await.unwrap() != 0 {}
        far
    });
    poll_fn(|cx| driver.poll_flush(cx)).await.unwrap();
    assert_eq!(start.elapsed(), 3 * SECOND);
    let _far = reader.await.unwrap();
    assert_eq!(driver.next_event().await, Some(Event::UnknownReceipt("x".into())));
}

#[tokio::test(start_paused = true)]
async fn poll_flush_fails_when_the_peer_is_silent() {
    let (mut driver, _far) = connect("1000,0").await;
    driver.session().send(&SendRequest::new("/q").body(vec![b'x'; 5000])).unwrap();
    let start = Instant::now();
    let flushed = timeout(60 * SECOND, poll_fn(|cx| driver.poll_flush(cx))).await.unwrap();
    assert_eq!(flushed.unwrap_err().kind(), ErrorKind::TimedOut);
    assert_eq!(start.elapsed(), Duration::from_millis(3500));
}

#[tokio::test(start_paused = true)]
async fn paused_poll_activity_sends_heart_beats_and_keeps_events() {
    let (mut driver, mut far) = connect("0,1000").await;
    far.write_all(b"RECEIPT\nreceipt-id:x\n\n\0").await.unwrap();
    let paused = poll_fn(|cx| driver.poll_activity(cx, true, |_| Poll::<()>::Pending));
    timeout(10 * SECOND, paused).await.unwrap_err();
    let mut beats = [0; 10];
    timeout(Duration::ZERO, far.read_exact(&mut beats)).await.unwrap().unwrap();
    assert_eq!(beats, [b'\n'; 10]);

    let work = poll_fn(|cx| driver.poll_activity(cx, true, |_| Poll::Ready(7))).await;
    assert_eq!(work, Some(Activity::Work(7)));
    far.shutdown().await.unwrap();
    for (is_paused, expected) in [
        (true, Activity::Ending(CloseReason::Eof)),
        (false, Activity::Event(Event::UnknownReceipt("x".into()))),
        (false, Activity::Event(Event::Closed(CloseReason::Eof))),
    ] {
        let activity = poll_fn(|cx| driver.poll_activity(cx, is_paused, |_| Poll::<()>::Pending));
        assert_eq!(activity.await, Some(expected));
    }
}
