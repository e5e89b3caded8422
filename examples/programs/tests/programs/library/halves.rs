//! Wake-ups, heart-beats and back-pressure, with the halves in different tasks or not polled at all.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use futures_util::{FutureExt, SinkExt, StreamExt, stream};
use stomp_programs::library::{Ack, Error, Reply, Request};
use stomp_proto::Version;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, advance, sleep, timeout};

use super::{SECOND, connect, expect_wake, send, subscribe};

#[tokio::test(start_paused = true)]
async fn waiting_reader_is_woken_after_the_other_task_has_sent() {
    for version in Version::ALL {
        // Without heart-beats, no timer can wake the reader by chance.
        let (connection, mut broker) = connect(version, "0,0").await;
        let (mut sink, mut stream) = connection.split();
        let reader = tokio::spawn(async move { stream.next().await });
        sleep(SECOND).await;
        sink.send(send("x", None).with_receipt("sent")).await.unwrap();
        broker.read().await;
        sleep(SECOND).await;
        // This makes the writer the last task that polls the driver.
        sink.flush().await.unwrap();
        broker.write("RECEIPT\nreceipt-id:1\n\n\0").await;
        assert_eq!(expect_wake(reader).await.unwrap(), Some(Ok(Reply::Receipt("sent".into()))));
    }
}

#[tokio::test(start_paused = true)]
async fn slow_peer_slows_the_writer_while_the_reader_continues() {
    for version in Version::ALL {
        let (connection, mut broker) = connect(version, "0,0").await;
        let (mut sink, stream) = connection.split();
        let start = Instant::now();
        let reader = tokio::spawn(stream.take(20).collect::<Vec<_>>());
        let writer = tokio::spawn(async move {
            for number in 0..20 {
                let request = send(format!("{number:4000}"), None);
                // `feed` does not flush, so only `poll_ready` can slow this loop down.
                sink.feed(request.with_receipt(&format!("r{number}"))).await.unwrap();
            }
            let elapsed = start.elapsed();
            sink.flush().await.unwrap();
            elapsed
        });
        for number in 0..20 {
            sleep(SECOND).await;
            assert!(broker.read().await.ends_with(&format!("\n\n{number:4000}")));
            broker.write(&format!("RECEIPT\nreceipt-id:{}\n\n\0", number + 1)).await;
        }
        // A batch has five requests, so the last five do not wait for the broker.
        assert_eq!(expect_wake(writer).await.unwrap(), 15 * SECOND);
        let receipts = (0..20).map(|number| Ok(Reply::Receipt(format!("r{number}"))));
        assert_eq!(expect_wake(reader).await.unwrap(), receipts.collect::<Vec<_>>());
    }
}

#[tokio::test(start_paused = true)]
async fn heart_beats_continue_and_messages_wait_while_the_caller_does_nothing() {
    for version in Version::ALL {
        let (mut connection, mut broker) = connect(version, "1000,1000").await;
        connection.send(subscribe("s", Ack::Auto).into()).await.unwrap();
        broker.read().await;
        for number in 0..30 {
            let beat = timeout(SECOND, broker.0.read_u8()).await;
            assert_eq!(beat.unwrap().unwrap(), b'\n');
            broker.deliver("s", &number.to_string()).await;
        }
        for number in 0..30 {
            let Some(Ok(Reply::Message(message))) = expect_wake(connection.next()).await else {
                panic!()
            };
            assert_eq!(message.body, number.to_string().as_bytes());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn caller_that_does_not_read_slows_the_broker_down_and_loses_nothing() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    connection.send(subscribe("s", Ack::Auto).into()).await.unwrap();
    let flood = tokio::spawn(async move {
        for number in 0..1000 {
            broker.deliver("s", &format!("{number:0100}")).await;
        }
        broker
    });
    sleep(60 * SECOND).await;
    assert!(!flood.is_finished());
    for number in 0..1000 {
        let Some(Ok(Reply::Message(message))) = expect_wake(connection.next()).await else {
            panic!()
        };
        assert_eq!(message.body, format!("{number:0100}").as_bytes());
    }
}

#[tokio::test(start_paused = true)]
async fn request_is_written_without_a_flush() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    poll_fn(|cx| connection.poll_ready_unpin(cx)).await.unwrap();
    sleep(SECOND).await;
    connection.start_send_unpin(send("x", None).into()).unwrap();
    assert!(broker.read().await.starts_with("SEND\n"));
}

#[tokio::test(start_paused = true)]
async fn both_halves_fail_when_the_broker_is_silent() {
    let (connection, _broker) = connect(Version::V1_2, "1000,0").await;
    let (mut sink, mut stream) = connection.split();
    let reader = tokio::spawn(async move { stream.next().await });
    let writer = tokio::spawn(async move { sink.send(send([b'x'; 4000], None).into()).await });
    assert_eq!(expect_wake(reader).await.unwrap(), Some(Err(Error::TimedOut)));
    assert!(matches!(expect_wake(writer).await.unwrap(), Err(Error::TimedOut | Error::Closed)));
}

#[tokio::test(start_paused = true)]
async fn reader_sees_a_timeout_that_another_task_finds_before_the_timer_fires() {
    let deadline = Instant::now() + Duration::from_millis(2500);
    let (connection, _broker) = connect(Version::V1_2, "1000,1000").await;
    let (mut sink, mut stream) = connection.split();
    let reader = tokio::spawn(async move { stream.next().await });
    sleep(2 * SECOND).await;
    // Awaiting this would let the runtime fire the timer.
    let _ = advance(deadline - Instant::now()).now_or_never();
    sink.flush().await.unwrap();
    assert_eq!(expect_wake(reader).await.unwrap(), Some(Err(Error::TimedOut)));
    assert_eq!(Instant::now(), deadline);
}

#[tokio::test(start_paused = true)]
async fn waiting_writer_fails_as_soon_as_the_reader_finds_an_error() {
    let (connection, mut broker) = connect(Version::V1_2, "0,0").await;
    let (mut sink, mut stream) = connection.split();
    // The first frame fills the pipe, so the second is unwritten when the session ends.
    let filler = 1024 - "SEND\ndestination:/q\ncontent-length:999\n\n\0".len();
    sink.send(send(vec![b'x'; filler], None).into()).await.unwrap();
    let writer = tokio::spawn(async move { sink.send(send("x", None).into()).await });
    sleep(SECOND).await;
    broker.write("ERROR\nmessage:no\n\n\0").await;
    let start = Instant::now();
    assert!(matches!(stream.next().await, Some(Err(Error::Broker { .. }))));
    assert_eq!(expect_wake(writer).await.unwrap(), Err(Error::Closed));
    assert_eq!(start, Instant::now());
}

#[tokio::test(start_paused = true)]
async fn idle_halves_in_one_task_do_not_wake_each_other() {
    let (connection, _broker) = connect(Version::V1_2, "0,0").await;
    let (sink, mut stream) = connection.split();
    // `forward` flushes each time that it is polled.
    let writer = stream::pending::<Result<Request, Error>>().forward(sink);
    let mut both = pin!(async { tokio::join!(writer, stream.next()) });
    let mut polls = 0;
    let counted = poll_fn(|cx| {
        polls += 1;
        assert!(polls < 10, "the task spins");
        both.as_mut().poll(cx)
    });
    timeout(60 * SECOND, counted).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn dropping_the_connection_closes_the_socket() {
    let (connection, mut broker) = connect(Version::V1_2, "0,0").await;
    drop(connection);
    assert_eq!(expect_wake(broker.0.read(&mut [0])).await.unwrap(), 0);
    broker.0.write_all(b"\n").await.unwrap_err();
}
