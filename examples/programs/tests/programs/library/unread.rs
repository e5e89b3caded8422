//! A caller that sends and does not read: it notices every ending, whatever has arrived before.

use std::fmt::Write;
use std::pin::Pin;

use futures_util::stream::LocalBoxStream;
use futures_util::{Sink, SinkExt, StreamExt, stream};
use stomp_programs::library::{Ack, Command, Connection, Error, Reply, Request};
use stomp_proto::Version;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::time::{Instant, sleep};

use super::{Broker, SECOND, connect, expect_wake, send, subscribe};

const ERROR: &str = "ERROR\nmessage:no\n\n\0";

type Sender = Pin<Box<dyn Sink<Request, Error = Error>>>;

/// What has happened on the connection before it ends.
#[derive(Clone, Copy, Debug)]
enum History {
    Nothing,
    /// More heart-beats than the inbox holds.
    HeartBeats,
    /// More receipts than the inbox holds.
    Receipts,
    /// A subscription that has no message.
    IdleSubscription,
}

#[derive(Clone, Copy, Debug)]
enum Ending {
    /// An ERROR, after which the connection stays open, as on ActiveMQ.
    Error,
    InvalidFrame,
    Eof,
    Silence,
}

fn refusal() -> Error {
    Error::Broker { message: "no".into(), receipt: None }
}

/// Returns the sink, and the stream if the connection is split.
fn halves(
    connection: Connection<DuplexStream>,
    is_split: bool,
) -> (Sender, LocalBoxStream<'static, Result<Reply, Error>>) {
    if is_split {
        let (sink, stream) = connection.split();
        (Box::pin(sink), stream.boxed_local())
    } else {
        (Box::pin(connection), stream::empty().boxed_local())
    }
}

/// Sends the connection's first requests with a receipt, and lets the broker confirm them all.
async fn send_and_confirm(
    count: usize,
    sink: &mut (impl Sink<Request, Error = Error> + Unpin),
    broker: &mut Broker,
) {
    let mut requests = stream::iter(0..count).map(|_| Ok(send("x", None).with_receipt("sent")));
    let confirm = async {
        let mut frames = BufReader::new(&mut broker.0).split(0);
        let mut receipts = String::new();
        for number in 1..=count {
            frames.next_segment().await.unwrap();
            write!(receipts, "RECEIPT\nreceipt-id:{number}\n\n\0").unwrap();
        }
        broker.write(&receipts).await;
    };
    tokio::join!(expect_wake(sink.send_all(&mut requests)), confirm).0.unwrap();
}

/// Plays the history, and returns the number of replies that it leaves unread.
async fn play(history: History, sink: &mut Sender, broker: &mut Broker) -> usize {
    match history {
        History::Nothing => 0,
        History::HeartBeats => {
            broker.write(&"\n".repeat(200_000)).await;
            0
        }
        History::Receipts => {
            send_and_confirm(5000, sink, broker).await;
            5000
        }
        History::IdleSubscription => {
            sink.send(subscribe("s", Ack::Auto).into()).await.unwrap();
            0
        }
    }
}

async fn check_next_send_fails(history: History) {
    for (ending, error) in [
        (Ending::Error, refusal()),
        (Ending::InvalidFrame, Error::Protocol),
        (Ending::Eof, Error::Closed),
        (Ending::Silence, Error::TimedOut),
    ] {
        for is_split in [false, true] {
            let case = format!("{history:?}, {ending:?}, split: {is_split}");
            let (connection, mut broker) = connect(Version::V1_2, "1000,0").await;
            let (mut sink, stream) = halves(connection, is_split);
            let unread = play(history, &mut sink, &mut broker).await;
            match ending {
                Ending::Error => broker.write(ERROR).await,
                Ending::InvalidFrame => broker.write("BOGUS\n\n\0").await,
                Ending::Eof => broker.0.shutdown().await.unwrap(),
                Ending::Silence => sleep(10 * SECOND).await,
            }
            sleep(SECOND / 10).await;
            for expected in [error.clone(), Error::Closed] {
                let result = expect_wake(sink.send(send("x", None).into())).await;
                assert_eq!(result, Err(expected), "{case}");
            }
            if is_split {
                let mut replies: Vec<_> = expect_wake(stream.collect()).await;
                assert_eq!(replies.pop(), Some(Err(error.clone())), "{case}");
                assert_eq!(replies.len(), unread, "{case}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn send_reports_each_ending_of_a_new_connection() {
    check_next_send_fails(History::Nothing).await;
}

#[tokio::test(start_paused = true)]
async fn send_reports_each_ending_after_many_heart_beats() {
    check_next_send_fails(History::HeartBeats).await;
}

#[tokio::test(start_paused = true)]
async fn send_reports_each_ending_after_many_receipts() {
    check_next_send_fails(History::Receipts).await;
}

#[tokio::test(start_paused = true)]
async fn send_reports_each_ending_beside_an_idle_subscription() {
    check_next_send_fails(History::IdleSubscription).await;
}

#[tokio::test(start_paused = true)]
async fn waiting_send_fails_as_soon_as_an_error_arrives() {
    for is_split in [false, true] {
        let (connection, mut broker) = connect(Version::V1_2, "0,0").await;
        let (mut sink, _stream) = halves(connection, is_split);
        let start = Instant::now();
        let refuse = async {
            sleep(SECOND).await;
            broker.write(ERROR).await;
        };
        let large = sink.send(send([b'x'; 4000], None).into());
        assert_eq!(tokio::join!(expect_wake(large), refuse).0, Err(refusal()));
        assert_eq!(start.elapsed(), SECOND);
    }
}

#[tokio::test(start_paused = true)]
async fn unread_receipts_count_towards_the_limit_of_pending_ones() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    let request = send("x", None).with_receipt("sent");
    send_and_confirm(65_536, &mut connection, &mut broker).await;
    sleep(SECOND).await;
    assert_eq!(connection.send(request.clone()).await, Err(Error::Busy));
    assert_eq!(connection.send(send("x", None).into()).await, Ok(()));
    assert_eq!(connection.next().await, Some(Ok(Reply::Receipt("sent".into()))));
    assert_eq!(connection.send(request.clone()).await, Ok(()));
    assert_eq!(connection.send(request).await, Err(Error::Busy));
    assert_eq!(connection.send(Command::Disconnect.with_receipt("bye")).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn message_that_is_read_after_unsubscribe_has_no_ack_id() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    connection.send(subscribe("s", Ack::Individual).into()).await.unwrap();
    broker.deliver("s", "m").await;
    sleep(SECOND).await;
    connection.send(Command::Unsubscribe { id: "s".into() }.into()).await.unwrap();
    let Some(Ok(Reply::Message(message))) = expect_wake(connection.next()).await else { panic!() };
    assert_eq!((message.subscription, message.ack_id), (None, None));
}

/// The messages arrive before or after UNSUBSCRIBE, and the background task runs in between.
#[tokio::test(start_paused = true)]
async fn unread_messages_can_be_acknowledged_when_their_id_is_subscribed_again() {
    for is_late in [false, true] {
        let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
        connection.send(subscribe("s", Ack::Individual).into()).await.unwrap();
        if !is_late {
            broker.deliver("s", "first").await;
            sleep(SECOND).await;
        }
        connection.send(Command::Unsubscribe { id: "s".into() }.into()).await.unwrap();
        if is_late {
            broker.deliver("s", "first").await;
        }
        broker.deliver("s", "second").await;
        sleep(SECOND).await;
        connection.send(subscribe("s", Ack::Individual).into()).await.unwrap();
        for _ in 0..3 {
            broker.read().await;
        }
        for id in ["first", "second"] {
            let reply = expect_wake(connection.next()).await;
            let Some(Ok(Reply::Message(message))) = reply else { panic!("{reply:?}") };
            assert_eq!(message.subscription.as_deref(), Some("s"));
            let ack = Command::Ack { message: message.ack_id.unwrap(), transaction: None };
            connection.send(ack.into()).await.unwrap();
            let frame = broker.read().await;
            assert!(frame.starts_with("ACK\n") && frame.contains(id), "{frame}");
        }
    }
}

/// With `feed`, the split sink would drop a refused request, and also the one that reports it.
#[tokio::test(start_paused = true)]
async fn send_on_a_split_sink_fails_only_for_its_own_request() {
    let (connection, mut broker) = connect(Version::V1_2, "0,0").await;
    let (mut sink, _stream) = connection.split();
    assert_eq!(sink.send(send("a", Some("t")).into()).await, Err(Error::UnknownId));
    sink.send(Command::Begin { transaction: "t".into() }.into()).await.unwrap();
    sink.send(send("a", Some("t")).into()).await.unwrap();
    sink.send(send("b", None).into()).await.unwrap();
    assert!(broker.read().await.starts_with("BEGIN\n"));
    assert!(broker.read().await.ends_with("\n\na"));
    assert!(broker.read().await.ends_with("\n\nb"));
}
