//! What happens to a worker's jobs when its connection ends while its SEND waits.

use core::time::Duration;

use stomp_broker::Config;
use stomp_broker::backend::MemoryLimits;
use tokio::time::sleep;
use tokio_tungstenite::tungstenite::Message;

use crate::admin::get;
use crate::support::{
    QUIET, TestBroker, Wire, advance_clock, commands, header, spawn_broker, start_in_memory, within,
};
use crate::websocket_client::Socket;

/// The heart-beat timeout of 200 s must not end a session while a test still waits for that.
const CONNECT: &str = "CONNECT\naccept-version:1.2\nhost:h\nheart-beat:100000,0\n\n\0";
const SUBSCRIBE: &str = "SUBSCRIBE\nid:0\ndestination:/queue/jobs\nack:client-individual\n\n\0";
const RESULT: &str = "SEND\ndestination:/queue/results\n";

/// Starts a broker with one job, and with a queue for results that is full.
async fn start() -> (TestBroker, Wire) {
    let max_wait = Duration::from_secs(3600);
    let limits = MemoryLimits { max_queue_len: 10_000, max_wait, ..MemoryLimits::default() };
    let broker = start_in_memory(Config::default(), limits).await;
    let mut other = broker.session().await;
    other.send(&format!("{RESULT}\n{:10000}\0", "")).await;
    other.request("SEND\ndestination:/queue/jobs\nreceipt:r\n\nfirst\0").await;
    (broker, other)
}

/// Returns a worker that holds the job, and the first lines of an ACK for it.
async fn worker(broker: &TestBroker) -> (Wire, String) {
    let mut wire = broker.wire().await;
    wire.send(&format!("{CONNECT}{SUBSCRIBE}")).await;
    wire.receive().await;
    let ack = format!("ACK\nid:{}\n", header(&wire.receive().await, "ack").unwrap());
    (wire, ack)
}

async fn wait_for_a_waiting_sender(broker: &TestBroker) {
    within(async { while get(broker, "/health").await["waiting_senders"] != 1 {} }).await;
}

/// Waits until only the other client is connected, and returns how many messages are then in the
/// queues of jobs and of results.
async fn final_lengths(broker: &TestBroker) -> Vec<u64> {
    within(async { while get(broker, "/connections").await["total"] != 1 {} }).await;
    let page = get(broker, "/queues").await;
    let queues = page["queues"].as_array().unwrap().iter();
    queues
        .map(|queue| queue["ready"].as_u64().unwrap() + queue["unacknowledged"].as_u64().unwrap())
        .collect()
}

/// Consumes the message that fills the queue of results, and no other.
async fn make_space(other: &mut Wire) {
    other
        .send("SUBSCRIBE\nid:1\ndestination:/queue/results\nack:client\nprefetch-count:1\n\n\0")
        .await;
    let ack = format!("ACK\nid:{}\n", header(&other.receive().await, "ack").unwrap());
    other.request(&format!("{ack}receipt:r\n\n\0")).await;
}

async fn expect_job(other: &mut Wire, body: &str, redelivered: &str) {
    let job = other.receive().await;
    assert!(job.ends_with(body) && header(&job, "redelivered") == Some(redelivered), "{job}");
}

#[tokio::test]
async fn orderly_close_stops_deliveries_and_keeps_the_order_of_requests() {
    for is_websocket in [false, true] {
        let (broker, mut other) = start().await;
        if is_websocket {
            let mut socket = Socket::open(broker.ws, &[]).await;
            socket.send(format!("{CONNECT}{SUBSCRIBE}")).await;
            socket.text().await;
            let id = header(&socket.text().await, "ack").unwrap().to_owned();
            socket.send(format!("{RESULT}\n\0ACK\nid:{id}\n\n\0")).await;
            socket.send(Message::Close(None)).await;
            assert_eq!(socket.next().await, Some(Message::Close(None)));
        } else {
            let (mut worker, ack) = worker(&broker).await;
            worker.send(&format!("{RESULT}\n\0{ack}\n\0")).await;
            worker.close().await;
        }
        wait_for_a_waiting_sender(&broker).await;
        sleep(QUIET).await;
        let jobs = "SEND\ndestination:/queue/jobs\n\nlater\0".repeat(4);
        other.send(&format!("{SUBSCRIBE}{jobs}")).await;
        for _ in 0..4 {
            expect_job(&mut other, "later", "false").await;
        }
        // The ACK has not overtaken the SEND.
        assert_eq!(get(&broker, "/queues").await["queues"][0]["unacknowledged"], 5);
        make_space(&mut other).await;
        assert_eq!(final_lengths(&broker).await, [4, 1]);
    }
}

/// The other worker keeps the job although the dead one acknowledges it later. A transaction that
/// contains such an ACK has no effect.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn reset_requeues_jobs_at_once_and_ignores_later_acks() {
    let transaction = "transaction:t\n\n\0";
    for (sends_before, is_transaction, results) in [(0, false, 2), (0, true, 0), (1, true, 1)] {
        let (broker, mut other) = start().await;
        let (mut worker, ack) = worker(&broker).await;
        let before = format!("{RESULT}\n\0").repeat(sends_before);
        // Closing a socket with an unread RECEIPT resets the connection.
        worker.send("BEGIN\nreceipt:r\ntransaction:t\n\n\0").await;
        worker.wait_for_data().await;
        let frames = if is_transaction {
            format!("{before}{RESULT}{transaction}{ack}{transaction}COMMIT\n{transaction}")
        } else {
            format!("{RESULT}\n\0{ack}\n\0{RESULT}\n\0")
        };
        worker.send(&frames).await;
        wait_for_a_waiting_sender(&broker).await;
        other.send(SUBSCRIBE).await;
        drop(worker);
        expect_job(&mut other, "first", "true").await;
        make_space(&mut other).await;
        assert_eq!(final_lengths(&broker).await, [1, results]);
    }
}

#[tokio::test]
async fn heart_beat_timeout_requeues_jobs_at_once_and_does_not_confirm_an_ignored_ack() {
    for (last_frame, late_input) in [("", ""), ("DISCONNECT\nreceipt:d\n\n\0", ""), ("", "\n")] {
        let (broker, mut other) = start().await;
        let (mut worker, ack) = worker(&broker).await;
        worker.send(&format!("{RESULT}receipt:s\n\n\0{ack}receipt:a\n\n\0{last_frame}")).await;
        wait_for_a_waiting_sender(&broker).await;
        other.send(SUBSCRIBE).await;
        advance_clock(Duration::from_secs(300)).await;
        expect_job(&mut other, "first", "true").await;
        worker.send(late_input).await;
        sleep(QUIET).await;
        make_space(&mut other).await;
        let answers = [worker.receive().await, worker.receive().await];
        assert_eq!(commands(&answers), ["RECEIPT", "ERROR"], "{answers:?}");
        assert_eq!(answers.each_ref().map(|frame| header(frame, "receipt-id")), [Some("s"), None]);
        worker.expect_end().await;
        assert_eq!(final_lengths(&broker).await, [1, 1]);
    }
}

/// Its heart-beats are stuck in the socket, after the frames that the broker does not read.
#[tokio::test]
async fn sender_that_is_not_being_read_keeps_its_session_and_its_jobs() {
    let (broker, mut other) = start().await;
    let (mut worker, ack) = worker(&broker).await;
    let backlog = format!("SEND\ndestination:/topic/nobody\n\n{:1000}\0", "").repeat(80);
    worker.send(&format!("{RESULT}\n\0{backlog}")).await;
    wait_for_a_waiting_sender(&broker).await;
    for _ in 0..3 {
        sleep(QUIET).await;
        advance_clock(Duration::from_secs(300)).await;
    }
    worker.send(&format!("{ack}receipt:r\n\n\0")).await;
    make_space(&mut other).await;
    worker.request("").await;
    drop(worker);
    assert_eq!(final_lengths(&broker).await, [0, 1]);
}

#[tokio::test]
async fn max_message_size_applies_to_both_transports_and_to_transactions() {
    for size in [1000, 17 << 20] {
        let listeners = ["--tcp", "127.0.0.1:0", "--ws", "127.0.0.1:0"];
        let program =
            spawn_broker(&[&listeners[..], &["--max-message-size", &size.to_string()]].concat());
        let mut wire = Wire::open(program.address("tcp")).await;
        let mut socket = Socket::open(program.address("ws"), &[]).await;
        // On a busy machine, the first large message can take longer than the login timeout.
        wire.send(CONNECT).await;
        socket.send(CONNECT).await;
        let send = "SEND\ndestination:/topic/a\ntransaction:t\ncontent-length";
        let frames = format!(
            "BEGIN\ntransaction:t\n\n\0{send}:{size}\n\n{}\0COMMIT\ntransaction:t\nreceipt:r\n\n\0{send}:{}\n\n",
            "x".repeat(size),
            size + 1
        );
        wire.send(&frames).await;
        socket.send(frames).await;
        for answers in [
            [wire.receive().await, wire.receive().await, wire.receive().await],
            [socket.text().await, socket.text().await, socket.text().await],
        ] {
            assert_eq!(commands(&answers), ["CONNECTED", "RECEIPT", "ERROR"], "{answers:?}");
            assert_eq!(header(&answers[2], "message"), Some("body too large"));
        }
        drop((wire, socket));
        #[cfg(unix)]
        assert_eq!(program.terminate().matches("see --max-message-size").count(), 2);
    }
}
