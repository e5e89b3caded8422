//! The `store` program, on pipes and a paused clock. Its count of messages must always add up.

mod late_ack;
mod leaving;
mod slow;

use std::time::Duration;

use futures_util::StreamExt;
use stomp_programs::store::Store;
use stomp_test::peer::LIMIT;
use stomp_test::process::Program;
use stomp_tokio::transport::ByteStream;
use tokio::io::{DuplexStream, WriteHalf, duplex};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::endings::peers::{Connection, Output, body, number_in};
use crate::gateway::header;

#[expect(dead_code, reason = "the tests replace `main`")]
#[path = "../../../src/bin/store.rs"]
mod program;

type Client = Connection<WriteHalf<DuplexStream>>;

const DELAY: Duration = Duration::from_millis(2);
/// Longer than any timeout of the program, and than its pending changes take.
const LONG_PAUSE: Duration = Duration::from_secs(600);
const DISCONNECT: &str = "DISCONNECT\nreceipt:last\n\n\0";

#[tokio::test]
async fn program_delivers_a_message_over_tcp() {
    let program = Program::start(env!("CARGO_BIN_EXE_store"), "127.0.0.1:0");
    let socket = TcpStream::connect(program.line().replace("listening on ", "")).await.unwrap();
    let mut client = Connection::bytes(socket);
    let session = async {
        client.log_in(0).await;
        client.output.write_frame(&subscribe("auto")).await;
        assert_eq!(number_in(&client.exchange(&send(7, "")).await), Some(7));
        assert_eq!(client.exchange(DISCONNECT).await, receipt("last"));
        assert_eq!(client.frames.next().await, None);
    };
    timeout(LIMIT, session).await.unwrap();
}

#[tokio::test]
async fn program_prints_why_a_session_ended_unless_it_was_disconnect() {
    let mut program = Program::start(env!("CARGO_BIN_EXE_store"), "127.0.0.1:0");
    let address = program.line().replace("listening on ", "");
    for last in [DISCONNECT, ""] {
        let mut client = Connection::bytes(TcpStream::connect(&address).await.unwrap());
        client.log_in(0).await;
        client.output.write_frame(last).await;
        client.output.half_close().await;
        timeout(LIMIT, client.frames.count()).await.unwrap();
    }
    assert!(program.wait_for_stderr("peer closed"));
    program.kill();
    assert_eq!(program.end().stderr, "a session ended: peer closed the connection\n");
}

/// Each ACK is an event that arrives during a take.
#[tokio::test(start_paused = true)]
async fn consumer_receives_every_message_once_and_in_order() {
    for mode in ["auto", "client", "client-individual"] {
        let store = filled(200, DELAY).await;
        assert_eq!(consume(&store, mode).await, (0..200).collect::<Vec<_>>(), "{mode}");
        assert_eq!(count(&store), (0, 0), "{mode}");
    }
}

#[tokio::test(start_paused = true)]
async fn two_consumers_share_the_messages() {
    let store = filled(201, DELAY).await;
    let (mut first, second) = tokio::join!(consume(&store, "client"), consume(&store, "auto"));
    assert!(!first.is_empty() && !second.is_empty());
    first.extend(second);
    first.sort_unstable();
    assert_eq!(first, (0..201).collect::<Vec<_>>());
    assert_eq!(count(&store), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn prefetch_holds_messages_back_until_an_ack_or_nack() {
    let store = filled(30, DELAY).await;
    let (mut client, _) = connect(&store, 0).await;
    client.output.write_frame(&subscribe("client-individual")).await;
    let messages = read_all(&mut client).await;
    assert_eq!(numbers(&messages), (0..10).collect::<Vec<_>>());
    assert_eq!(count(&store), (20, 10));

    client.output.write_frame(&settle("ACK", &messages[0], "")).await;
    assert_eq!(numbers(&read_all(&mut client).await), [10]);
    assert_eq!(count(&store), (19, 10));

    client.output.write_frame(&settle("NACK", &messages[1], "")).await;
    assert_eq!(read_all(&mut client).await.len(), 1);
    assert_eq!(count(&store), (19, 10));
    drop(client);
    assert_eq!(drain(&store).await, (1..30).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn receipts_are_in_order_and_queues_are_separate() {
    let store = Store::new(10, DELAY);
    let (mut client, _) = connect(&store, 0).await;
    let requests = [
        &send(0, "receipt:1\n"),
        "SUBSCRIBE\nid:0\ndestination:/other\nreceipt:2\n\n\0",
        &send(1, "receipt:3\n"),
        "UNSUBSCRIBE\nid:0\nreceipt:4\n\n\0",
        DISCONNECT,
    ];
    client.output.write_frame(&requests.concat()).await;
    assert_eq!(read_all(&mut client).await, ["1", "2", "3", "4", "last"].map(receipt));
    assert_eq!(drain(&store).await, [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn sends_without_receipts_are_stored_after_the_session_has_ended() {
    for last in ["", "BOGUS\n\n\0", "DISCONNECT\n\n\0"] {
        let store = Store::new(300, DELAY);
        let (mut client, _) = connect(&store, 0).await;
        for number in 0..300 {
            client.output.write_frame(&send(number, "")).await;
        }
        client.output.write_frame(last).await;
        drop(client);
        assert_eq!(drain(&store).await, (0..300).collect::<Vec<_>>(), "{last}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_store_slows_the_sender_down() {
    let store = Store::new(1000, Duration::from_secs(1));
    let (mut client, _) = connect(&store, 0).await;
    for number in 0..1000 {
        client.output.write_frame(&send(number, "")).await;
        // The pending changes, the inbox and the pipe hold about 200 of these messages.
        assert!(number < count(&store).0 + 300, "{number} are written");
    }
}

/// From 11 subscriptions on, their removals alone exceed the limit of pending requests.
#[tokio::test(start_paused = true)]
async fn busy_auto_subscriptions_do_not_keep_a_request_waiting() {
    const BACKLOG: usize = 1000;
    for subscriptions in [9, 11, 30] {
        for request in [&send(BACKLOG, "receipt:last\n"), DISCONNECT] {
            let store = filled(BACKLOG, DELAY).await;
            let (mut client, _) = connect(&store, 0).await;
            for id in 0..subscriptions {
                let frame = format!("SUBSCRIBE\nid:{id}\ndestination:/q\n\n\0");
                client.output.write_frame(&frame).await;
            }
            let mut frames = Vec::new();
            for _ in 0..200 {
                frames.push(next_frame(&mut client).await.unwrap());
            }
            client.output.write_frame(request).await;
            frames.extend(read_all(&mut client).await);

            let position = frames.iter().position(|frame| *frame == receipt("last")).unwrap();
            // The request waits for at most one prefetch of each subscription. The pipe holds a few more.
            let limit = 200 + 10 * subscriptions + 50;
            assert!(position < limit, "{subscriptions} subscriptions: after {position} messages");
            drop(client);
            let mut all = numbers(&frames);
            all.extend(drain(&store).await);
            all.sort_unstable();
            let sent = BACKLOG + usize::from(request != DISCONNECT);
            assert_eq!(all, (0..sent).collect::<Vec<_>>());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn busy_sender_does_not_keep_its_own_messages_waiting() {
    let store = Store::new(1000, DELAY);
    let (mut client, _) = connect(&store, 0).await;
    client.output.write_frame(&subscribe("auto")).await;
    let write = async {
        for number in 0..1000 {
            client.output.write_frame(&send(number, "")).await;
        }
    };
    // The first prefetch is delivered before the pause, so wait for several.
    let read = client.frames.by_ref().take(40).count();
    tokio::select! {
        () = write => panic!("deliveries waited until the sender was done"),
        count = read => assert_eq!(count, 40),
    }
}

#[tokio::test(start_paused = true)]
async fn full_store_refuses_a_send_and_the_later_requests() {
    let store = Store::new(2, DELAY);
    let (mut client, _) = connect(&store, 0).await;
    // There are enough to pause the events.
    for number in 0..150 {
        client.output.write_frame(&send(number, &format!("receipt:{number}\n"))).await;
    }
    let replies = read_all(&mut client).await;
    let error = "ERROR\nreceipt-id:2\nmessage:the store is full\n\n".to_owned();
    assert_eq!(replies, [receipt("0"), receipt("1"), error]);
    assert_eq!(drain(&store).await, [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn transaction_takes_effect_completely_or_not_at_all() {
    let cases: [(_, _, _, &[usize]); 3] = [
        ("COMMIT", 1, "RECEIPT\n", &[1, 2]),
        ("ABORT", 1, "RECEIPT\n", &[0, 1]),
        // The second SEND exceeds the capacity.
        ("COMMIT", 2, "ERROR\n", &[0, 1]),
    ];
    for (end, sends, reply, left) in cases {
        let store = filled(2, DELAY).await;
        let (mut client, _) = connect(&store, 0).await;
        client.output.write_frame(&subscribe("client-individual")).await;
        let messages = read_all(&mut client).await;
        let mut frames = String::from("BEGIN\ntransaction:t\n\n\0");
        frames += &settle("ACK", &messages[0], "transaction:t\n");
        frames += &settle("NACK", &messages[1], "transaction:t\n");
        frames.extend((2..2 + sends).map(|number| send(number, "transaction:t\n")));
        client.output.write_frame(&frames).await;
        client.output.write_frame(&format!("{end}\ntransaction:t\nreceipt:end\n\n\0")).await;
        let replies = read_all(&mut client).await;
        assert!(replies.iter().any(|frame| frame.starts_with(reply)), "{end}: {replies:?}");
        drop(client);
        assert_eq!(drain(&store).await, left, "{end} with {sends} SENDs");
    }
}

#[tokio::test(start_paused = true)]
async fn ack_of_an_earlier_session_removes_no_message() {
    let store = filled(1, DELAY).await;
    let (mut client, session) = connect(&store, 0).await;
    let old = client.exchange(&subscribe("client-individual")).await;
    drop(client);
    session.await.unwrap();

    let (mut client, _) = connect(&store, 0).await;
    client.exchange(&subscribe("client-individual")).await;
    assert_eq!(client.exchange(&settle("ACK", &old, "receipt:r\n")).await, receipt("r"));
    drop(client);
    assert_eq!(drain(&store).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn cumulative_ack_removes_messages_only_in_its_own_session_in_every_version() {
    for (version, ack_header) in [("1.0", "message-id"), ("1.1", "message-id"), ("1.2", "id")] {
        for is_late in [true, false] {
            let store = filled(5, DELAY).await;
            let receive_all = async || {
                let (near, far) = duplex(2048);
                serve(far, &store);
                let mut client = Connection::bytes(near);
                client.exchange(&format!("CONNECT\naccept-version:{version}\nhost:h\n\n\0")).await;
                client.output.write_frame(&subscribe("client")).await;
                let messages = read_all(&mut client).await;
                assert_eq!(numbers(&messages), [0, 1, 2, 3, 4]);
                (client, messages)
            };
            let (_, old) = receive_all().await;
            sleep(LONG_PAUSE).await;
            let (mut client, new) = receive_all().await;
            let id = header(if is_late { &old[3] } else { &new[3] }, "message-id").unwrap();
            let ack = format!("ACK\nsubscription:0\n{ack_header}:{id}\nreceipt:r\n\n\0");
            assert_eq!(client.exchange(&ack).await, receipt("r"));
            drop(client);
            let left: &[usize] = if is_late { &[0, 1, 2, 3, 4] } else { &[4] };
            assert_eq!(drain(&store).await, left, "{version}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn store_id_survives_a_redelivery_and_cannot_be_forged() {
    let store = Store::new(1, DELAY);
    let (mut client, _) = connect(&store, 0).await;
    client.output.write_frame(&subscribe("client-individual")).await;
    let first = client.exchange(&send(0, "store-id:7\nstore-id:8\n")).await;
    let second = client.exchange(&settle("NACK", &first, "")).await;
    for message in [first, second] {
        let ids: Vec<_> = message.lines().filter(|line| line.starts_with("store-id")).collect();
        assert_eq!(ids, ["store-id:1"]);
    }
}

#[tokio::test]
async fn ids_differ_after_a_restart_and_have_the_same_length() {
    let first_id = async || {
        let program = Program::start(env!("CARGO_BIN_EXE_store"), "127.0.0.1:0");
        let socket = TcpStream::connect(program.line().replace("listening on ", "")).await.unwrap();
        let mut client = Connection::bytes(socket);
        client.log_in(0).await;
        client.output.write_frame(&subscribe("client")).await;
        header(&client.exchange(&send(0, "")).await, "ack").unwrap().to_owned()
    };
    let old = timeout(LIMIT, first_id()).await.unwrap();
    let new = timeout(LIMIT, first_id()).await.unwrap();
    assert!(old != new && old.len() == new.len(), "{old}, {new}");
}

pub(crate) fn serve(socket: DuplexStream, store: &Store) -> JoinHandle<()> {
    tokio::spawn(program::serve(ByteStream::new(socket), store.clone()))
}

/// Waits until the store is idle, checks that no message is taken, and consumes all of them.
pub(crate) async fn drain(store: &Store) -> Vec<usize> {
    sleep(LONG_PAUSE).await;
    assert_eq!(count(store).1, 0, "messages are still taken");
    let numbers = consume(store, "client-individual").await;
    assert_eq!(count(store), (0, 0), "messages are left");
    numbers
}

/// Acknowledges each message until no more arrive, and returns their numbers.
async fn consume(store: &Store, mode: &str) -> Vec<usize> {
    let (mut client, session) = connect(store, 0).await;
    client.output.write_frame(&subscribe(mode)).await;
    let mut numbers = Vec::new();
    while let Some(message) = next_frame(&mut client).await {
        numbers.push(number_in(&message).expect(&message));
        if mode != "auto" {
            client.output.write_frame(&settle("ACK", &message, "")).await;
        }
    }
    assert_eq!(client.exchange(DISCONNECT).await, receipt("last"));
    session.await.unwrap();
    numbers
}

/// Returns a store that is full with the messages `0..len`.
async fn filled(len: usize, delay: Duration) -> Store {
    let store = Store::new(len, delay);
    let (mut client, session) = connect(&store, 0).await;
    for number in 0..len {
        client.output.write_frame(&send(number, "")).await;
    }
    assert_eq!(client.exchange(DISCONNECT).await, receipt("last"));
    session.await.unwrap();
    store
}

/// Logs in, with a promise of a heart-beat every `interval` milliseconds.
async fn connect(store: &Store, interval: u32) -> (Client, JoinHandle<()>) {
    let (near, far) = duplex(2048);
    let session = serve(far, store);
    let mut client = Connection::bytes(near);
    client.log_in(interval).await;
    (client, session)
}

async fn next_frame(client: &mut Client) -> Option<String> {
    timeout(LONG_PAUSE, client.frames.next()).await.ok()?
}

/// Reads until the stream ends or stays silent.
async fn read_all(client: &mut Client) -> Vec<String> {
    let mut frames = Vec::new();
    while let Some(frame) = next_frame(client).await {
        frames.push(frame);
    }
    frames
}

/// Returns the numbers of ready and of taken messages.
fn count(store: &Store) -> (usize, usize) {
    let rows = store.watch();
    let rows = rows.borrow();
    (rows.ready.len(), rows.taken.len())
}

fn numbers(frames: &[String]) -> Vec<usize> {
    frames.iter().filter_map(|frame| number_in(frame)).collect()
}

fn send(number: usize, headers: &str) -> String {
    format!("SEND\ndestination:/q\n{headers}\n{}\0", body(number))
}

fn subscribe(mode: &str) -> String {
    format!("SUBSCRIBE\nid:0\ndestination:/q\nack:{mode}\n\n\0")
}

fn settle(command: &str, message: &str, headers: &str) -> String {
    format!("{command}\nid:{}\n{headers}\n\0", header(message, "ack").expect(message))
}

fn receipt(id: &str) -> String {
    format!("RECEIPT\nreceipt-id:{id}\n\n")
}
