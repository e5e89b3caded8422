//! Every way in which the broker's side ends, as a stomp-tokio sender with `AtLeastOnce` sees it.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use stomp_tokio::{Config, ConnectError, Resend, SendError};
use tokio::io::{DuplexStream, duplex};
use tokio::time::{Instant, sleep, timeout};

use super::{header, numbers, serve, spawn};
use crate::endings::peers::{Connection, Output};
use crate::gateway_unsubscribe::{expect, message, receipt_for, start, subscribe};

const HOUR: Duration = Duration::from_secs(3600);

/// What a broker does instead of answering a frame.
#[derive(Clone, Copy, Debug)]
enum Fault {
    /// Writes this and closes. `{id}` stands for the frame's receipt.
    Writes(&'static str),
    /// Keeps its connection, but neither reads nor writes.
    Freezes,
}

use Fault::{Freezes, Writes};

const CLOSES: Fault = Writes("");

const OUTAGES: [Fault; 9] = [
    CLOSES,
    Freezes,
    Writes("RECEIPT\nrecei"),
    Writes("HTTP/1.1 502 Bad Gateway\r\n\r\n"),
    Writes("ERROR\nmessage:broker is blocked\noutcome:unknown\n\n\0"),
    Writes("ERROR\nmessage:broker is unavailable\n\n\0"),
    Writes("ERROR\nmessage:The broker is shutting down\n\n\0"),
    // An operator closes the connection on RabbitMQ.
    Writes("ERROR\nmessage:Processing error\n\nreason:\n{server_initiated_close,320,<<>>}\0"),
    // The gateway cannot deliver this.
    Writes("MESSAGE\nsubscription:/temp-queue/a\nmessage-id:1\ndestination:/q\n\n\0"),
];

/// Returns a configuration whose connections go through the gateway, and the number of frames with
/// `command` that the broker has read. The first `failures` of them get `fault`.
fn config(command: &'static str, fault: Fault, failures: usize) -> (Config, Arc<AtomicUsize>) {
    let attempts = Arc::new(AtomicUsize::new(0));
    let counter = attempts.clone();
    let config = Config::recommended("stomp://gateway".parse().unwrap());
    let config = config.resend(Resend::AtLeastOnce).connector(move |_| {
        let (client, broker_end) = spawn();
        let counter = counter.clone();
        tokio::spawn(broker(broker_end, fault, move |frame| {
            frame.starts_with(command) && counter.fetch_add(1, Ordering::Relaxed) < failures
        }));
        async { Ok(client) }
    });
    (config, attempts)
}

async fn broker(socket: DuplexStream, fault: Fault, must_fail: impl Fn(&str) -> bool) {
    let mut gateway = Connection::bytes(socket);
    while let Some(frame) = gateway.frames.next().await {
        if must_fail(&frame) {
            let id = header(&frame, "receipt").unwrap_or_default();
            match fault {
                Writes(bytes) => gateway.output.write_frame(&bytes.replace("{id}", id)).await,
                Freezes => sleep(HOUR).await,
            }
            return;
        }
        let reply = if frame.starts_with("CONNECT") {
            "CONNECTED\nversion:1.2\nheart-beat:5000,0\n\n\0".to_owned()
        } else {
            receipt_for(&frame)
        };
        gateway.output.write_frame(&reply).await;
    }
}

/// Sends one message. Returns the result, and how often the broker has read it.
async fn send(fault: Fault, failures: usize) -> (Result<(), SendError>, usize) {
    let (config, attempts) = config("SEND", fault, failures);
    let client = config.connect().await.unwrap();
    let result = client.send("/q").body("hello").await;
    (result, attempts.load(Ordering::Relaxed))
}

#[tokio::test(start_paused = true)]
async fn message_is_sent_again_after_an_outage() {
    for fault in OUTAGES {
        assert_eq!(send(fault, 1).await, (Ok(()), 2), "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn refused_message_is_not_sent_again() {
    for error in ["ERROR\nmessage:no\nreceipt-id:{id}\n\nwhy\0", "ERROR\nmessage:no\n\nwhy\0"] {
        let refusal = SendError::Rejected { message: "no".into(), explanation: "why".into() };
        assert_eq!(send(Writes(error), 1).await, (Err(refusal), 1), "{error}");
    }
}

/// The result must not be `TimedOut`, which stomp-tokio's worker retries without a limit.
#[tokio::test(start_paused = true)]
async fn message_that_always_closes_the_connection_is_given_up() {
    // The delays between the attempts are random.
    for _ in 0..20 {
        let (result, attempts) = send(CLOSES, usize::MAX).await;
        assert_eq!(result, Err(SendError::Unknown { received: false }));
        assert!((5..=10).contains(&attempts), "{attempts}");
    }
}

#[tokio::test(start_paused = true)]
async fn attempts_are_limited_whichever_outage_a_message_causes() {
    for fault in OUTAGES {
        let (config, attempts) = config("SEND", fault, usize::MAX);
        let client = config.receipt_timeout(HOUR).connect().await.unwrap();
        let result = client.send("/q").body("hello").await;
        assert_eq!(result, Err(SendError::Unknown { received: false }), "{fault:?}");
        assert_eq!(attempts.load(Ordering::Relaxed), 10, "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn first_connect_is_repeated_after_an_outage_but_not_after_a_refusal() {
    for fault in OUTAGES {
        let (config, attempts) = config("CONNECT", fault, 1);
        config.connect().await.unwrap_or_else(|error| panic!("{fault:?}: {error}"));
        assert_eq!(attempts.load(Ordering::Relaxed), 2, "{fault:?}");
    }
    let (config, _) = config("CONNECT", Writes("ERROR\nmessage:Bad CONNECT\n\n\0"), 1);
    let error = config.connect().await.unwrap_err();
    assert_matches!(error, ConnectError::Refused(_));
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_disconnect_leaves_the_outcome_unknown() {
    for is_send_confirmed in [true, false] {
        let (mut client, mut broker) = start().await;
        // With an `auto` subscription, DISCONNECT does not wait for the receipt.
        subscribe(&mut client, &mut broker, "a", "auto").await;
        let requests = "SEND\ndestination:/q\nreceipt:0\n\n\0DISCONNECT\nreceipt:last\n\n\0";
        client.output.write_frame(requests).await;
        let send = expect(&mut broker, "SEND").await;
        let disconnect = expect(&mut broker, "DISCONNECT").await;
        let confirmed = if is_send_confirmed { send } else { disconnect };
        broker.output.write_frame(&receipt_for(&confirmed)).await;
        drop(broker);
        let error = client.frames.collect::<Vec<_>>().await.pop().unwrap();
        assert_eq!(header(&error, "outcome"), Some("unknown"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn broker_that_freezes_while_a_message_waits_leaves_the_outcome_unknown() {
    let (client, broker) = spawn();
    let mut client = Connection::bytes(client);
    let mut broker = Connection::bytes(broker);
    broker.output.write_frame("CONNECTED\nversion:1.2\nheart-beat:5000,0\n\n\0").await;
    client.log_in(0).await;
    expect(&mut broker, "CONNECT").await;
    let id = subscribe(&mut client, &mut broker, "a", "auto").await;
    // The client is not reading, so the second message waits, and the broker's events are paused.
    let large = message(&id, "large").replace('\0', &("x".repeat(2 << 20) + "\0"));
    broker.output.write_frame(&(large + &message(&id, "waiting"))).await;
    // The heart-beat timeout is 15.5 s, and the ERROR then waits 5 s for the client.
    sleep(Duration::from_secs(17)).await;
    let error = client.frames.collect::<Vec<_>>().await.pop().unwrap();
    assert_eq!(header(&error, "outcome"), Some("unknown"), "{error:.200}");
}

#[tokio::test(start_paused = true)]
async fn refusal_by_the_gateway_is_not_an_outage() {
    let (mut client, _broker) = start().await;
    let error = client.exchange("SUBSCRIBE\nid:0\ndestination:/q\nack:client\n\n\0").await;
    assert_eq!(error, "ERROR\nmessage:not supported\n\n");
}

/// The client reads only after it has written a batch, and its receipts exceed the pipe.
#[tokio::test(start_paused = true)]
async fn receipts_before_a_close_reach_a_client_that_is_still_writing() {
    const COUNT: usize = 2000;
    let request = |number| format!("SEND\ndestination:/q\nreceipt:{number}\n\n\0");
    let (mut client, mut broker) = start().await;
    for number in 0..COUNT {
        client.output.write_frame(&request(number)).await;
        let send = expect(&mut broker, "SEND").await;
        broker.output.write_frame(&receipt_for(&send)).await;
    }
    drop(broker);
    sleep(Duration::from_secs(1)).await;
    let started = Instant::now();
    client.output.write_frame(&request(COUNT).repeat(10_000)).await;
    let replies = client.frames.collect::<Vec<_>>().await;
    assert!(numbers(&replies, "RECEIPT", "receipt-id").into_iter().eq(0..COUNT));
    assert_eq!((replies.len(), started.elapsed().as_secs()), (COUNT, 0));
}

#[tokio::test(start_paused = true)]
async fn session_ends_after_a_close_although_the_client_neither_reads_nor_closes() {
    for body_len in [0, 100_000] {
        let (client, near) = duplex(16 << 10);
        let (far, broker) = duplex(16 << 10);
        let gateway = tokio::spawn(serve(near, far));
        let mut client = Connection::bytes(client);
        let mut broker = Connection::bytes(broker);
        broker.output.write_frame("CONNECTED\nversion:1.2\n\n\0").await;
        client.log_in(0).await;
        expect(&mut broker, "CONNECT").await;
        let id = subscribe(&mut client, &mut broker, "a", "auto").await;
        let last = message(&id, "last").replace('\0', &("x".repeat(body_len) + "\0"));
        broker.output.write_frame(&last).await;
        drop(broker);
        let is_ok = timeout(Duration::from_secs(45), gateway).await.expect("the gateway hangs");
        assert!(!is_ok.unwrap());
    }
}
