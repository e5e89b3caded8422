//! Many open transactions, and those of more than 1,024 frames, which `--max-transaction-frames` allows.

#![cfg(unix)]

use core::net::SocketAddr;
use core::ops::Range;
use std::io::ErrorKind;

use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Broker, Config};
use stomp_proto::Version;
use stomp_test::HANG_TIMEOUT;
use stomp_test::process::Program;

use crate::support::{
    Wire, broker_command, delete_queues, header, rabbitmq_uri, spawn_broker, within,
};

const BATCH: usize = 20_000;
const RAISED: [&str; 2] = ["--max-transaction-frames", "20000"];
const WITH_RABBITMQ: [&str; 2] = ["--allow-anonymous", "--ignore-host"];
const BEGIN: &str = "BEGIN\ntransaction:t\n\n\0";
const COMMIT: &str = "COMMIT\ntransaction:t\nreceipt:r\n\n\0";
const DISCONNECT: &str = "DISCONNECT\nreceipt:r\n\n\0";
const SUBSCRIBE: &str = "SUBSCRIBE\nid:0\ndestination:/queue/a\nreceipt:r\n\n\0";

/// Returns the value for `--request-timeout`. A large COMMIT on a busy machine can exceed the default.
fn request_timeout() -> String {
    (3 * HANG_TIMEOUT).as_secs().to_string()
}

/// Starts the binary, with its queues in RabbitMQ if `STOMP_BROKER_AMQP` holds a URI.
async fn start(options: &[&str]) -> (Program, SocketAddr) {
    let mut arguments = [&["--tcp", "127.0.0.1:0"], options].concat();
    let uri = rabbitmq_uri();
    let timeout = request_timeout();
    arguments.extend(["--request-timeout", &timeout]);
    if let Some(uri) = &uri {
        within(delete_queues(uri)).await;
        arguments.extend(["--amqp", uri]);
        arguments.extend(WITH_RABBITMQ);
    }
    let program = spawn_broker(&arguments);
    let address = program.address("tcp");
    (program, address)
}

async fn connect(address: SocketAddr) -> Wire {
    Wire::open(address).await.connected(Version::V1_2).await
}

/// Returns SENDs of the transaction, each with its number as a body of 200 bytes.
fn sends(numbers: Range<usize>) -> String {
    let send = |number| format!("SEND\ndestination:/queue/a\ntransaction:t\n\n{number:0200}\0");
    numbers.map(send).collect::<Vec<_>>().concat()
}

async fn expect_numbers(consumer: &mut Wire, numbers: Range<usize>) {
    for number in numbers {
        let message = consumer.receive_late().await;
        assert!(message.ends_with(&format!("\n\n{number:0200}")), "{number}: {message}");
    }
}

/// Checks that the consumer's queue has no further message, by sending one more.
async fn expect_drained(mut consumer: Wire) {
    consumer.send("SEND\ndestination:/queue/a\n\nlast\0").await;
    let message = consumer.receive().await;
    assert!(message.ends_with("\n\nlast"), "{message}");
    consumer.request(DISCONNECT).await;
}

#[tokio::test]
async fn transaction_at_the_limit_commits_whole_and_in_order() {
    for (options, limit) in [(&[][..], 1024), (&RAISED, BATCH)] {
        let (program, address) = start(options).await;
        let mut consumer = connect(address).await;
        consumer.request(SUBSCRIBE).await;
        let mut sender = connect(address).await;
        sender.send(&format!("{BEGIN}{}{COMMIT}", sends(0..limit))).await;
        expect_numbers(&mut consumer, 0..limit).await;
        sender.request("").await;
        sender.request(DISCONNECT).await;
        expect_drained(consumer).await;
        let log = program.terminate();
        assert!(!log.contains("--max-transaction-frames"), "{log}");
    }
}

#[tokio::test]
async fn transaction_beyond_the_limit_has_no_effect_and_the_log_names_the_option() {
    for (options, limit) in [(&[][..], 1024), (&RAISED, BATCH)] {
        let (program, address) = start(&[options, &["--log", "warn"]].concat()).await;
        let mut consumer = connect(address).await;
        consumer.request(SUBSCRIBE).await;
        let mut sender = connect(address).await;
        sender.send(&format!("{BEGIN}{}{COMMIT}", sends(0..limit + 1))).await;
        let error = sender.receive().await;
        let expected = format!("more than {limit} frames in a transaction");
        assert_eq!(header(&error, "message"), Some(&*expected), "{error}");
        sender.close().await;
        expect_drained(consumer).await;
        let log = program.terminate();
        assert!(log.contains("see --max-transaction-frames"), "{log}");
    }
}

/// With RabbitMQ, the broker checks a large transaction in several parts.
#[tokio::test]
async fn refusal_in_any_part_of_a_large_transaction_publishes_nothing() {
    let (program, address) = start(&RAISED).await;
    let mut consumer = connect(address).await;
    consumer.request(SUBSCRIBE).await;
    let missing = "SEND\ndestination:/exchange/missing\ntransaction:t\n\n\0";
    for position in [0, 1023, 1024, 2100] {
        let mut sender = connect(address).await;
        let (before, after) = (sends(0..position), sends(position..2100));
        sender.send(&format!("{BEGIN}{before}{missing}{after}{COMMIT}")).await;
        let error = sender.receive().await;
        assert_eq!(header(&error, "message"), Some("not_found"), "{position}: {error}");
        sender.close().await;
    }
    expect_drained(consumer).await;
    program.terminate();
}

#[tokio::test]
async fn limit_in_bytes_stays() {
    let (program, address) = start(&RAISED).await;
    let mut sender = connect(address).await;
    let send = format!("SEND\ndestination:/queue/a\ntransaction:t\n\n{}\0", "x".repeat(8 << 10));
    sender.send(&format!("{BEGIN}{}{COMMIT}", send.repeat(2048))).await;
    let error = sender.receive().await;
    assert_eq!(header(&error, "message"), Some("more than 16777216 bytes in transactions"));
    sender.close().await;
    let log = program.terminate();
    assert!(!log.contains("--max-transaction-frames"), "the option would not help: {log}");
}

#[tokio::test]
async fn all_allowed_transactions_can_be_open_and_commit() {
    let (program, address) = start(&[]).await;
    let mut consumer = connect(address).await;
    consumer.request(SUBSCRIBE).await;
    let mut sender = connect(address).await;
    let rename = |frames: &str, number| frames.replace(":t\n", &format!(":{number}\n"));
    for number in 0..1024 {
        sender.send(&rename(&format!("{BEGIN}{}", sends(number..number + 1)), number)).await;
    }
    // Committing them all would take seconds with RabbitMQ.
    for number in 1000..1024 {
        sender.request(&rename(COMMIT, number)).await;
    }
    expect_numbers(&mut consumer, 1000..1024).await;
    sender.request(DISCONNECT).await;
    expect_drained(consumer).await;
    program.terminate();
}

#[tokio::test]
async fn names_count_against_the_limit_in_bytes() {
    let (program, address) = start(&[]).await;
    let mut sender = connect(address).await;
    let padding = "n".repeat((32 << 10) - 3);
    for number in 0..512 {
        sender.send(&format!("BEGIN\ntransaction:{number:03}{padding}\n\n\0")).await;
    }
    sender.request("SEND\ndestination:/topic/a\nreceipt:r\n\n\0").await;
    sender.send(BEGIN).await;
    let error = sender.receive().await;
    assert_eq!(header(&error, "message"), Some("more than 16777216 bytes in transactions"));
    sender.close().await;
    program.terminate();
}

/// A producer that asks for no receipt can close its connection as soon as it has written COMMIT.
#[tokio::test]
async fn large_commit_completes_after_its_sender_has_closed() {
    let (program, address) = start(&RAISED).await;
    let mut consumer = connect(address).await;
    consumer.request(SUBSCRIBE).await;
    let mut sender = connect(address).await;
    sender.send(&format!("{BEGIN}{}COMMIT\ntransaction:t\n\n\0", sends(0..BATCH))).await;
    sender.close().await;
    expect_numbers(&mut consumer, 0..BATCH).await;
    expect_drained(consumer).await;
    program.terminate();
}

#[tokio::test]
async fn large_transaction_of_acks_removes_its_messages() {
    let (program, address) = start(&RAISED).await;
    let mut worker = connect(address).await;
    worker.request(&format!("{BEGIN}{}{COMMIT}", sends(0..2000))).await;
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client-individual\n";
    worker.send(&format!("{subscribe}prefetch-count:2000\n\n\0{BEGIN}")).await;
    for _ in 0..2000 {
        let message = worker.receive().await;
        let id = header(&message, "ack").unwrap();
        worker.send(&format!("ACK\nid:{id}\ntransaction:t\n\n\0")).await;
    }
    worker.request(COMMIT).await;
    worker.request(DISCONNECT).await;
    let mut consumer = connect(address).await;
    assert_eq!(consumer.request(SUBSCRIBE).await, [""; 0]);
    expect_drained(consumer).await;
    program.terminate();
}

/// Sends a message to the session's own topic subscription, and receives it.
async fn round_trip(bystander: &mut Wire) {
    bystander.send("SEND\ndestination:/topic/own\n\nping\0").await;
    assert!(bystander.receive().await.ends_with("\n\nping"));
}

async fn connect_bystander(address: SocketAddr) -> Wire {
    let mut bystander = connect(address).await;
    bystander.request("SUBSCRIBE\nid:0\ndestination:/topic/own\nreceipt:r\n\n\0").await;
    bystander
}

#[tokio::test]
async fn other_sessions_are_served_while_a_large_commit_waits_for_its_queue() {
    let timeout = request_timeout();
    let options = ["--tcp", "127.0.0.1:0", "--max-queue-size", "1", "--request-timeout", &timeout];
    let program = spawn_broker(&[&options[..], &RAISED].concat());
    let address = program.address("tcp");
    let mut bystander = connect_bystander(address).await;
    let mut sender = connect(address).await;
    // These fill the queue.
    sender.request(&format!("{BEGIN}{}{COMMIT}", sends(0..2000))).await;
    // The broker handles COMMIT before it writes the RECEIPT of a frame that arrives with it.
    sender.send(&format!("{BEGIN}{}", sends(2000..2000 + BATCH))).await;
    sender.request("BEGIN\ntransaction:u\nreceipt:r\n\n\0").await;
    sender.request(&format!("ABORT\ntransaction:u\nreceipt:r\n\n\0{COMMIT}")).await;
    round_trip(&mut bystander).await;

    let mut consumer = connect(address).await;
    consumer.send("SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0").await;
    expect_numbers(&mut consumer, 0..2000 + BATCH).await;
    sender.request("").await;
}

/// The broker stops routing such a COMMIT, but still reports its other faults first.
#[tokio::test]
async fn commit_that_can_never_fit_into_memory_is_refused_whole() {
    let options = ["--tcp", "127.0.0.1:0", "--memory", "4"];
    let program = spawn_broker(&[&options[..], &RAISED].concat());
    let address = program.address("tcp");
    let missing = "SEND\ndestination:/exchange/missing\ntransaction:t\n\n\0";
    for (count, last, message) in
        [(2000, missing, "not_found"), (4000, missing, "not_found"), (4000, "", "resource_error")]
    {
        let mut sender = connect(address).await;
        sender.send(&format!("{BEGIN}{}{last}{COMMIT}", sends(0..count))).await;
        let error = sender.receive().await;
        assert_eq!(header(&error, "message"), Some(message), "{error}");
    }
    let mut consumer = connect(address).await;
    assert_eq!(consumer.request(SUBSCRIBE).await, [""; 0]);
    expect_drained(consumer).await;
}

/// The broker has one worker thread here, so a COMMIT that occupied it would stop the bystander.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn other_sessions_are_served_while_a_large_commit_is_published() {
    let uri = crate::amqp::uri();
    within(delete_queues(&uri)).await;
    let options = ["--tcp", "127.0.0.1:0", "--amqp", &uri];
    let mut command = broker_command();
    command.args(options).args(WITH_RABBITMQ).args(RAISED);
    command.args(["--request-timeout", &request_timeout()]);
    let program = Program::run(command.env("TOKIO_WORKER_THREADS", "1"));
    let address = program.address("tcp");
    let mut consumer = connect(address).await;
    consumer.request(SUBSCRIBE).await;
    let mut sender = connect(address).await;
    sender.send(&format!("{BEGIN}{}{COMMIT}", sends(0..BATCH))).await;
    expect_numbers(&mut consumer, 0..1).await;
    consumer.send("SEND\ndestination:/queue/a\n\nbystander\0").await;
    let mut overtaken = BATCH - 1;
    while !consumer.receive().await.ends_with("\n\nbystander") {
        overtaken -= 1;
    }
    assert!(overtaken > 0, "the other session had to wait for the whole COMMIT");
    // Nearly all of the COMMIT's messages are still to be published.
    let receipt = sender.receive_late().await;
    assert_eq!(header(&receipt, "receipt-id"), Some("r"), "{receipt}");
    assert!(receipt.starts_with("RECEIPT\n"), "{receipt}");
}

#[tokio::test]
async fn limit_below_the_default_is_refused_with_the_minimum() {
    let limit = async |count| {
        let backend = Memory::new(MemoryLimits::default());
        Broker::bind(Config::default(), backend, &[]).await.unwrap().max_transaction_frames(count)
    };
    for count in [0, 1000, 1023] {
        let error = limit(count).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidInput);
        assert!(error.to_string().ends_with("the minimum is 1024"), "{error}");

        let count = count.to_string();
        let ended = spawn_broker(&["--tcp", "127.0.0.1:0", RAISED[0], &count]).end();
        assert_eq!(ended.status, Some(1));
        assert!(ended.stderr.contains(&format!("--max-transaction-frames: {error}")), "{ended:?}");
    }
    for count in [1024, usize::MAX] {
        limit(count).await.unwrap();
    }
}
