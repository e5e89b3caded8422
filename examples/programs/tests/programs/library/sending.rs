//! A caller that only sends: its requests share writes, and it learns of a dead broker.

use std::future::pending;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use futures_util::{FutureExt, SinkExt, StreamExt, stream};
use stomp_programs::library::{Command, Connection, Error, Reply};
use stomp_proto::Version;
use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, duplex, join,
};
use tokio::task::coop::{consume_budget, unconstrained};
use tokio::time::{advance, sleep, timeout};

use super::{Broker, OPTIONS, SECOND, connect, expect_wake, send};

/// Records each write. Writes fail after the list is taken.
#[derive(Clone)]
struct Writes(Arc<Mutex<Option<Vec<Vec<u8>>>>>);

impl AsyncWrite for Writes {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut writes = self.0.lock().unwrap();
        writes.as_mut().ok_or(io::ErrorKind::BrokenPipe)?.push(bytes.to_vec());
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl Writes {
    fn drain(&self) -> Vec<Vec<u8>> {
        self.0.lock().unwrap().replace(Vec::new()).unwrap()
    }
}

/// Opens a connection whose writes are recorded, and never block.
async fn connect_recorded() -> (Connection<impl AsyncRead + AsyncWrite + Unpin>, Broker, Writes) {
    let (near, far) = duplex(1024);
    let mut broker = Broker(far);
    broker.write("CONNECTED\nversion:1.2\n\n\0").await;
    let writes = Writes(Arc::new(Mutex::new(Some(Vec::new()))));
    let connection = Connection::open(join(near, writes.clone()), OPTIONS).await.unwrap();
    writes.drain();
    (connection, broker, writes)
}

fn frame(body: &str) -> String {
    format!("SEND\ndestination:/q\ncontent-length:{}\n\n{body}\0", body.len())
}

#[tokio::test(start_paused = true)]
async fn send_all_shares_writes_and_keeps_the_order() {
    let bodies: Vec<_> = (0..10_000).map(|number| format!("{number:100}")).collect();
    let frames: String = bodies.iter().map(|body| frame(body)).collect();
    for is_split in [false, true] {
        let (mut connection, _broker, writes) = connect_recorded().await;
        let mut requests = stream::iter(&bodies).map(|body| Ok(send(body.clone(), None).into()));
        if is_split {
            connection.split().0.send_all(&mut requests).await.unwrap();
        } else {
            connection.send_all(&mut requests).await.unwrap();
        }
        let writes = writes.drain();
        assert!(writes.len() < 300, "{} writes", writes.len());
        assert!(writes.concat() == frames.as_bytes());
    }
}

#[tokio::test(start_paused = true)]
async fn send_all_writes_the_requests_of_a_slow_source_that_never_yields() {
    let (mut connection, _broker, writes) = connect_recorded().await;
    let mut written = Vec::new();
    let mut requests = stream::iter(0..10).map(|_| {
        // This is a computation that takes time, so the background task cannot run.
        let _ = advance(SECOND / 100).now_or_never();
        written.push(writes.drain().len());
        Ok(send("x", None).into())
    });
    connection.send_all(&mut requests).await.unwrap();
    // A request is written when the next one is ready.
    assert_eq!(written, [0, 0, 1, 1, 1, 1, 1, 1, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn send_all_shares_writes_while_few_receipts_are_pending() {
    let (mut connection, _broker, writes) = connect_recorded().await;
    let mut requests = stream::iter(0..10_000).map(|_| Ok(send("x", None).with_receipt("sent")));
    connection.send_all(&mut requests).await.unwrap();
    let count = writes.drain().len();
    assert!(count < 300, "{count} writes");
}

#[tokio::test(start_paused = true)]
async fn send_all_does_not_outrun_the_task_that_reads_its_receipts() {
    // The session allows 65,536 pending receipts, and the pipe can hold them all.
    const COUNT: usize = 70_000;
    let (near, far) = duplex(8 << 20);
    let (input, mut output) = tokio::io::split(far);
    tokio::spawn(unconstrained(async move {
        let mut frames = BufReader::new(input).split(0);
        frames.next_segment().await.unwrap();
        output.write_all(b"CONNECTED\nversion:1.2\n\n\0").await.unwrap();
        for number in 1..=COUNT {
            frames.next_segment().await.unwrap();
            let receipt = format!("RECEIPT\nreceipt-id:{number}\n\n\0");
            output.write_all(receipt.as_bytes()).await.unwrap();
        }
        pending::<()>().await;
    }));
    let (mut sink, stream) = Connection::open(near, OPTIONS).await.unwrap().split();
    let reader = tokio::spawn(stream.take(COUNT).for_each(|reply| {
        assert_eq!(reply, Ok(Reply::Receipt("sent".into())));
        // Like a reader that passes each reply to a channel, this one yields now and then.
        consume_budget()
    }));
    let mut requests = stream::iter(0..COUNT).map(|_| Ok(send("x", None).with_receipt("sent")));
    assert_eq!(expect_wake(sink.send_all(&mut requests)).await, Ok(()));
    expect_wake(reader).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn send_and_flush_write_before_they_return() {
    let (mut connection, _broker, writes) = connect_recorded().await;
    connection.send(send("a", None).into()).await.unwrap();
    assert_eq!(writes.drain(), [frame("a").into_bytes()]);
    connection.feed(send("b", None).into()).await.unwrap();
    connection.feed(send("c", None).into()).await.unwrap();
    connection.flush().await.unwrap();
    assert_eq!(writes.drain(), [(frame("b") + &frame("c")).into_bytes()]);
}

#[tokio::test(start_paused = true)]
async fn feed_waits_after_one_batch_for_as_long_as_the_broker_does_not_read() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    let body = "x".repeat(1000);
    let mut count = 0;
    while let Ok(result) = timeout(60 * SECOND, connection.feed(send(&*body, None).into())).await {
        result.unwrap();
        count += 1;
    }
    // The outbox holds 16 KiB, and the pipe one more.
    assert_eq!(count, 17);
    for _ in 0..count {
        assert!(broker.read().await.ends_with(&body));
    }
    expect_wake(connection.send(send("x", None).into())).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn send_reports_a_silent_broker_and_ends_the_connection() {
    // The large message is still being written at the timeout. The small one is sent after it.
    for (pause, len) in [(12, 1), (0, 4000)] {
        let (connection, mut broker) = connect(Version::V1_2, "1000,1000").await;
        let (mut sink, stream) = connection.split();
        sink.send(send("x", None).with_receipt("early")).await.unwrap();
        broker.write("RECEIPT\nreceipt-id:1\n\n\0").await;
        sleep(pause * SECOND).await;
        let result = expect_wake(sink.send(send(vec![b'x'; len], None).into())).await;
        assert_eq!(result, Err(Error::TimedOut));

        // It is too late for the broker to recover.
        broker.deliver("s", "late").await;
        expect_wake(broker.0.read_to_end(&mut Vec::new())).await.unwrap();
        assert_eq!(expect_wake(sink.send(send("x", None).into())).await, Err(Error::Closed));
        assert_eq!(expect_wake(sink.close()).await, Err(Error::Closed));
        let replies: Vec<_> = expect_wake(stream.collect()).await;
        assert_eq!(replies, [Ok(Reply::Receipt("early".into())), Err(Error::TimedOut)]);
    }
}

#[tokio::test(start_paused = true)]
async fn sends_work_if_the_broker_recovers_before_one_has_failed() {
    // Without a delay, the heart-beat is still in the socket when the send starts.
    for has_delay in [true, false] {
        let (mut connection, mut broker) = connect(Version::V1_2, "1000,1000").await;
        for _ in 0..3 {
            sleep(12 * SECOND).await;
            broker.write("\n").await;
            if has_delay {
                sleep(SECOND).await;
            }
            // A send that had to wait would be woken by the next heart-beat, and hide the wait.
            assert_eq!(connection.send(send("x", None).into()).now_or_never(), Some(Ok(())));
            assert!(broker.read().await.starts_with("SEND\n"));
        }
        sleep(12 * SECOND).await;
        assert_eq!(
            expect_wake(connection.feed(send("x", None).into())).await,
            Err(Error::TimedOut)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn send_reports_why_the_broker_closed() {
    let refusal = Error::Broker { message: "no".into(), receipt: None };
    for (last_frame, error) in [("ERROR\nmessage:no\n\n\0", refusal), ("", Error::Closed)] {
        // After a half-close, writes still succeed.
        let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
        broker.write(last_frame).await;
        broker.0.shutdown().await.unwrap();
        sleep(SECOND).await;
        assert_eq!(expect_wake(connection.send(send("x", None).into())).await, Err(error.clone()));
        assert_eq!(expect_wake(connection.collect::<Vec<_>>()).await, [Err(error)]);
    }
}

#[tokio::test(start_paused = true)]
async fn send_whose_write_fails_reports_the_brokers_last_error() {
    let refusal = Error::Broker { message: "no".into(), receipt: None };
    for (last_frame, error) in [("ERROR\nmessage:no\n\n\0", refusal), ("", Error::Closed)] {
        let (mut connection, mut broker, writes) = connect_recorded().await;
        writes.0.lock().unwrap().take();
        broker.write(last_frame).await;
        assert_eq!(expect_wake(connection.send(send("x", None).into())).await, Err(error.clone()));
        // The tables are empty now, but an unknown id is not the reason.
        let unsubscribe = Command::Unsubscribe { id: "s".into() };
        assert_eq!(expect_wake(connection.feed(unsubscribe.into())).await, Err(Error::Closed));
        assert_eq!(expect_wake(connection.collect::<Vec<_>>()).await, [Err(error)]);
    }
}
