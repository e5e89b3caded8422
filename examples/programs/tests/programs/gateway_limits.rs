//! The gateway with a silent client, and at its limits of time and capacity.

use std::time::Duration;

use stomp_proto::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, copy, duplex, split};
use tokio::time::{Instant, sleep, timeout};

use crate::gateway::Behaviour::{Fast, Stalls};
use crate::gateway::{broker, header, numbers, peer, serve, spawn};

const CONNECT: &str = "CONNECT\naccept-version:1.2\nhost:h\nheart-beat:5000,0\n\n\0";
const CONNECTED: &str = "CONNECTED\nversion:1.2\n\n\0";
const SUBSCRIBE: &str = "SUBSCRIBE\nid:0\ndestination:/q\nack:client-individual\n\n\0";
const DISCONNECT: &str = "DISCONNECT\nreceipt:last\n\n\0";
const LAST_RECEIPT: &str = "RECEIPT\nreceipt-id:last\n";
const DEADLINE: Duration = Duration::from_secs(3600);
const MAX_UNACKNOWLEDGED: usize = Limits::SERVER.max_unacknowledged;

/// Limits the direction towards the broker to 100 kB/s.
fn slow_link(gateway: DuplexStream) -> DuplexStream {
    let (near, broker) = duplex(16 << 10);
    let (mut from_gateway, mut to_gateway) = split(gateway);
    let (mut from_broker, mut to_broker) = split(near);
    tokio::spawn(async move { copy(&mut from_broker, &mut to_gateway).await });
    tokio::spawn(async move {
        let mut buffer = vec![0; 10_000];
        while let Ok(len @ 1..) = from_gateway.read(&mut buffer).await {
            to_broker.write_all(&buffer[..len]).await.unwrap();
            sleep(Duration::from_millis(100)).await;
        }
        to_broker.shutdown().await.unwrap();
    });
    broker
}

/// Writes `requests`, sends no heart-beats, and returns the frames that arrive until the close.
async fn write_and_read_until_eof(client: DuplexStream, requests: &str) -> Vec<String> {
    let (mut input, mut output) = split(client);
    let mut replies = String::new();
    let exchange = async {
        tokio::try_join!(output.write_all(requests.as_bytes()), input.read_to_string(&mut replies))
    };
    timeout(DEADLINE, exchange).await.expect("the gateway hangs").unwrap();
    replies.split_terminator('\0').map(|frame| frame.trim_start().to_owned()).collect()
}

fn send(number: usize, body_len: usize) -> String {
    format!("SEND\ndestination:/q\nnumber:{number}\nreceipt:{number}\n\n{}\0", "x".repeat(body_len))
}

#[tokio::test(start_paused = true)]
async fn requests_of_a_silent_client_are_relayed_and_then_it_times_out_unless_it_disconnected() {
    // The first SEND keeps the others waiting for 1 s or 30 s: less or more than the heart-beat timeout.
    for first_len in [100_000, 3_000_000] {
        for last in [DISCONNECT, ""] {
            let (client, broker_end) = spawn();
            let broker = tokio::spawn(broker(slow_link(broker_end), Fast));
            let first = send(0, first_len);
            let others: String = (1..11).map(|number| send(number, 5)).collect();
            let started = Instant::now();
            let replies =
                write_and_read_until_eof(client, &[CONNECT, &first, &others, last].concat()).await;

            let case = format!("{first_len} bytes, then {last:?}: {replies:?}");
            assert!(started.elapsed() < Duration::from_secs(60), "{case}");
            assert!(
                numbers(&broker.await.unwrap(), "SEND", "number").into_iter().eq(0..11),
                "{case}"
            );
            let expected = if last.is_empty() { "ERROR\n" } else { LAST_RECEIPT };
            assert!(replies.last().unwrap().starts_with(expected), "{case}");
        }
    }
}

/// This broker does not read while its output is blocked, so messages must keep flowing.
#[tokio::test(start_paused = true)]
async fn messages_still_reach_a_client_that_is_silent_after_disconnect() {
    let (client, mut broker_end) = spawn();
    let broker = tokio::spawn(async move {
        broker_end.write_all(CONNECTED.as_bytes()).await.unwrap();
        sleep(Duration::from_secs(60)).await;
        let message = deliveries("1", 1).replace("\n\n", &format!("\n\n{}", "x".repeat(100_000)));
        for _ in 0..300 {
            broker_end.write_all(message.as_bytes()).await.unwrap();
        }
        peer(broker_end, Fast, "", |frame, sender| {
            if let Some(receipt) = receipt_for(frame) {
                sender.send(receipt).unwrap();
            }
        })
        .await
    });
    let requests = [CONNECT, SUBSCRIBE, &send(0, 1_200_000), &send(1, 5), &send(2, 5), DISCONNECT];
    let replies = write_and_read_until_eof(client, &requests.concat()).await;
    let last = replies.last().unwrap();
    assert!(last.starts_with(LAST_RECEIPT), "{last}");
    assert_eq!(numbers(&broker.await.unwrap(), "SEND", "number"), [0, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn requests_wait_at_max_pending_receipts() {
    let limit = Limits::CLIENT.max_pending_receipts;
    let (client, broker_end) = spawn();
    let mut withheld = Vec::new();
    tokio::spawn(peer(broker_end, Fast, CONNECTED, move |frame, sender| {
        withheld.extend(receipt_for(frame));
        // Withhold the receipts until the gateway has reached its limit.
        if withheld.len() == limit || frame.starts_with("DISCONNECT") {
            let receipts = std::mem::take(&mut withheld).concat();
            let sender = sender.clone();
            tokio::spawn(async move {
                sleep(Duration::from_secs(1)).await;
                sender.send(receipts).unwrap();
            });
        }
    }));
    let sends: String = (0..limit + 10).map(|number| send(number, 0)).collect();
    let replies = write_and_read_until_eof(client, &[CONNECT, &sends, DISCONNECT].concat()).await;
    assert!(numbers(&replies, "RECEIPT", "receipt-id").into_iter().eq(0..limit + 10));
    assert!(replies.last().unwrap().starts_with(LAST_RECEIPT));
}

#[tokio::test(start_paused = true)]
async fn disconnect_waits_3_s_for_a_receipt_unless_a_subscription_is_auto() {
    let auto = "SUBSCRIBE\nid:auto\ndestination:/q\n\n\0";
    let missing = "ERROR\nmessage:broker\\c 1 receipts are missing\n";
    let cases = [
        (String::new(), 2, 2, LAST_RECEIPT),
        (String::new(), 4, 3, missing),
        (SUBSCRIBE.to_owned(), 2, 2, LAST_RECEIPT),
        ([auto, SUBSCRIBE].concat(), 2, 0, missing),
    ];
    for (subscriptions, receipt_delay, expected_delay, expected) in cases {
        let (client, broker_end) = spawn();
        tokio::spawn(peer(broker_end, Fast, CONNECTED, move |frame, sender| {
            let Some(receipt) = receipt_for(frame) else { return };
            let delay = if frame.starts_with("SEND") { receipt_delay } else { 0 };
            let sender = sender.clone();
            tokio::spawn(async move {
                sleep(Duration::from_secs(delay)).await;
                let _ = sender.send(receipt);
            });
        }));
        let started = Instant::now();
        let requests = [CONNECT, &subscriptions, &send(0, 5), DISCONNECT].concat();
        let replies = write_and_read_until_eof(client, &requests).await;
        let case = format!("{subscriptions:?}, receipt after {receipt_delay} s: {replies:?}");
        assert!(replies.last().unwrap().starts_with(expected), "{case}");
        assert_eq!(started.elapsed().as_secs(), expected_delay, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn client_that_never_reads_is_stopped_at_16_mib_of_receipts_and_then_closed() {
    let (mut client, broker_end) = spawn();
    let broker = tokio::spawn(broker(broker_end, Fast));
    let started = Instant::now();
    client.write_all(CONNECT.as_bytes()).await.unwrap();
    let frame = format!("SEND\ndestination:/q\nnumber:0\nreceipt:{}\n\n\0", "r".repeat(32 << 10));
    let error = client.write_all(frame.repeat(600).as_bytes()).await.unwrap_err();
    assert_eq!(started.elapsed().as_secs(), 30, "{error}");
    let relayed = numbers(&broker.await.unwrap(), "SEND", "number").len();
    assert!((512..530).contains(&relayed), "{relayed}");
}

#[tokio::test(start_paused = true)]
async fn messages_beyond_the_outbox_wait_for_a_client_that_has_stalled() {
    const COUNT: usize = 200;
    let (client, broker_end) = spawn();
    tokio::spawn(peer(broker_end, Fast, CONNECTED, |frame, sender| {
        if frame.starts_with("SUBSCRIBE") {
            let messages = deliveries(header(frame, "id").unwrap(), COUNT);
            sender.send(messages.replace('\0', &format!("{}\0", "x".repeat(100_000)))).unwrap();
        }
        sender.send(receipt_for(frame).unwrap_or_default()).unwrap();
    }));
    let greeting = [CONNECT, SUBSCRIBE].concat();
    let mut received = 0;
    let frames = peer(client, Stalls(20), &greeting, |frame, sender| {
        received += usize::from(frame.starts_with("MESSAGE"));
        if received == COUNT {
            sender.send(DISCONNECT.to_owned()).unwrap();
        }
    });
    let frames = timeout(DEADLINE, frames).await.expect("the gateway hangs");
    assert_eq!(count_messages(&frames), COUNT);
}

/// With `auto`, whatever the gateway has taken from the broker is lost if the client then closes.
#[tokio::test(start_paused = true)]
async fn stalled_subscriber_holds_1_mib_of_messages_unless_it_awaits_a_receipt() {
    for (request, expected) in [(String::new(), 10..15), (send(0, 5), 165..175)] {
        let (mut client, mut broker_end) = spawn();
        let subscribe = "SUBSCRIBE\nid:0\ndestination:/q\n\n\0";
        client.write_all([CONNECT, subscribe, &request].concat().as_bytes()).await.unwrap();
        broker_end.write_all(CONNECTED.as_bytes()).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let message = deliveries("1", 1).replace('\0', &format!("{}\0", "x".repeat(100_000)));
        let mut taken = 0;
        let deliver = async {
            loop {
                broker_end.write_all(message.as_bytes()).await.unwrap();
                taken += 1;
            }
        };
        // The driver stops holding messages back for a stalled client after 5 s.
        let _ = timeout(Duration::from_secs(7), deliver).await;
        assert!(expected.contains(&taken), "{taken} messages after {request:?}");
    }
}

/// Nothing else wakes the gateway here: one write takes the whole backlog, and both peers are idle.
#[tokio::test(start_paused = true)]
async fn message_after_a_backlog_is_delivered_at_once() {
    let (mut client, near) = duplex(4 << 20);
    let (far, mut broker_end) = duplex(4 << 20);
    tokio::spawn(serve(near, far));
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/q\n\n\0";
    client.write_all([CONNECT, subscribe].concat().as_bytes()).await.unwrap();
    broker_end.write_all(CONNECTED.as_bytes()).await.unwrap();
    sleep(Duration::from_millis(1)).await;
    let messages = deliveries("1", 2).replacen('\0', &format!("{}\0", "x".repeat(1 << 20)), 1);
    let mut buffer = vec![0; 4 << 20];
    // `select!` polls its branches in random order, and only one order needs the wake-up.
    for _ in 0..16 {
        broker_end.write_all(messages.as_bytes()).await.unwrap();
        sleep(Duration::from_millis(1)).await;
        let len = client.read(&mut buffer).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&buffer[..len]).matches("MESSAGE\n").count(), 2);
    }
}

fn receipt_for(frame: &str) -> Option<String> {
    header(frame, "receipt").map(|id| format!("RECEIPT\nreceipt-id:{id}\n\n\0"))
}

fn deliveries(subscription: &str, count: usize) -> String {
    let head = format!("MESSAGE\nsubscription:{subscription}\ndestination:/q");
    let messages = (0..count).map(|id| format!("{head}\nmessage-id:{id}\nack:{id}\n\n\0"));
    messages.collect::<Vec<_>>().concat()
}

/// Runs a consumer that reads `window` of the broker's `count` messages before it reacts. From then
/// on, `react` receives each frame and the unacknowledged ids, and returns the frames to send.
async fn consume(
    count: usize,
    window: usize,
    mut react: impl FnMut(&str, &mut Vec<String>) -> String,
) -> Vec<String> {
    let (client, broker_end) = spawn();
    tokio::spawn(peer(broker_end, Fast, CONNECTED, move |frame, sender| {
        if frame.starts_with("SUBSCRIBE") {
            sender.send(deliveries(header(frame, "id").unwrap(), count)).unwrap();
        }
        if let Some(receipt) = receipt_for(frame) {
            sender.send(receipt).unwrap();
        }
    }));
    let mut unacknowledged = Vec::new();
    let mut received = 0;
    let greeting = [CONNECT, SUBSCRIBE].concat();
    let consumer = peer(client, Fast, &greeting, |frame, sender| {
        if let Some(id) = header(frame, "ack") {
            unacknowledged.push(id.to_owned());
            received += 1;
        }
        if received >= window {
            sender.send(react(frame, &mut unacknowledged)).unwrap();
        }
    });
    timeout(DEADLINE, consumer).await.expect("the gateway hangs")
}

fn ack(id: &str) -> String {
    format!("ACK\nid:{id}\n\n\0")
}

fn count_messages(frames: &[String]) -> usize {
    frames.iter().filter(|frame| frame.starts_with("MESSAGE")).count()
}

#[tokio::test(start_paused = true)]
async fn messages_wait_at_max_unacknowledged_until_an_ack_or_disconnect() {
    let mut acks = 0;
    let frames = consume(MAX_UNACKNOWLEDGED + 10, MAX_UNACKNOWLEDGED, |_, unacknowledged| {
        acks += 1;
        match acks {
            ..=5 => ack(&unacknowledged.pop().unwrap()),
            6 => DISCONNECT.to_owned(),
            _ => String::new(),
        }
    })
    .await;
    assert_eq!(count_messages(&frames), MAX_UNACKNOWLEDGED + 5);
    assert!(frames.last().unwrap().starts_with(LAST_RECEIPT));
}

#[tokio::test(start_paused = true)]
async fn consumer_that_awaits_a_receipt_before_each_ack_gets_an_error_only_beyond_the_limit() {
    let mut cases = vec![(10, LAST_RECEIPT), (MAX_UNACKNOWLEDGED + 1, "ERROR\n")];
    cases.extend(stomp_test::quick_or_full(None, Some((MAX_UNACKNOWLEDGED, LAST_RECEIPT))));
    for (count, expected) in cases {
        let mut jobs = 0;
        let frames = consume(count, count.min(MAX_UNACKNOWLEDGED), |frame, unacknowledged| {
            jobs += 1;
            match jobs {
                1 => send(jobs, 0),
                2..=5 if frame.starts_with("RECEIPT") => {
                    ack(&unacknowledged.pop().unwrap()) + &send(jobs, 0)
                }
                6 => DISCONNECT.to_owned(),
                _ => String::new(),
            }
        })
        .await;
        let last = frames.last().unwrap();
        assert!(last.starts_with(expected), "{count} messages: {last}");
    }
}
