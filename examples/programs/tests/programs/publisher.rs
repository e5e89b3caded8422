//! Runs the blocking publisher against real brokers, and against scripted ones that fail.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use stomp_programs::publisher::Publisher;
use stomp_proto::Limits;
use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::{CloseKind, assert_ended, close_as, read_frame, sockets};
use stomp_test::process::Program;
use tokio::time::timeout;

use crate::broker::{Broker, Kind, on_every_broker};
use crate::limits::reserve_files;

const PUBLISHER: &str = env!("CARGO_BIN_EXE_publisher");
const GUEST: (&str, &str) = ("guest", "guest");
/// The timeout of tests in which a message gets no receipt.
const SHORT: Duration = Duration::from_millis(200);

on_every_broker!(program_publishes_a_persistent_message);

async fn program_publishes_a_persistent_message(broker: &Broker) {
    let queue = broker.queue().await;
    let end = Program::start(PUBLISHER, &broker.rename_queue("/queue/a", &queue)).end();
    assert!(end.is_success() && end.stderr.is_empty(), "{end:?}");
    let mut messages = broker.client.subscribe(queue).await.unwrap();
    let message = timeout(HANG_TIMEOUT, messages.recv()).await.unwrap().unwrap();
    assert_eq!(message.body(), "hello");
    assert_eq!(message.header("persistent").as_deref(), Some("true"));
    message.ack().await.unwrap();
}

on_every_broker!(confirmed_messages_are_stored_without_close);

async fn confirmed_messages_are_stored_without_close(broker: &Broker) {
    let queue = broker.queue().await;
    let bodies = ["tea".to_owned(), String::new(), "a\0b".to_owned(), "x".repeat(1 << 20)];
    let mut publisher = Publisher::open(broker.socket(), "/", GUEST, HANG_TIMEOUT).unwrap();
    for body in &bodies {
        publisher.publish(&queue, body.as_bytes()).unwrap();
    }
    drop(publisher);
    assert!(broker.drain(&queue).await == bodies, "the queue holds other bodies");
}

on_every_broker!(refused_send_has_the_reason_and_ends_the_publisher);

async fn refused_send_has_the_reason_and_ends_the_publisher(broker: &Broker) {
    let queue = broker.queue().await;
    let mut publisher = Publisher::open(broker.socket(), "/", GUEST, HANG_TIMEOUT).unwrap();
    publisher.publish(&queue, b"before").unwrap();
    let error = publisher.publish(broker.forbidden(), b"refused").unwrap_err().to_string();
    let cause = if broker.kind == Kind::ActiveMq { "not authorized" } else { "missing" };
    assert!(error.starts_with("broker reported") && error.contains(cause), "{error}");
    publisher.publish(&queue, b"after").unwrap_err();
    publisher.close().unwrap_err();
    assert_eq!(broker.drain(&queue).await, ["before"]);
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY"]
async fn wrong_passcode_has_the_reason() {
    for kind in [Kind::RabbitMq, Kind::Gateway] {
        let socket = Broker::connect(kind).await.socket();
        let error = Publisher::open(socket, "/", ("guest", "wrong"), HANG_TIMEOUT).err().unwrap();
        assert!(error.to_string().to_lowercase().contains("access refused"), "{kind:?}: {error}");
    }
}

#[test]
fn connect_has_the_host_and_the_login_but_no_outgoing_heart_beats() {
    let (socket, mut broker) = sockets();
    broker.write_all(b"CONNECTED\nversion:1.2\n\n\0").unwrap();
    let mut publisher = Publisher::open(socket, "shop", ("ann", "secret"), SHORT).unwrap();
    assert_times_out(publisher.publish("/q", b""));
    assert_eq!(
        read_frame(&mut broker).unwrap(),
        "CONNECT\naccept-version:1.0,1.1,1.2\nhost:shop\nlogin:ann\npasscode:secret\nheart-beat:0,10000\n\n"
    );
}

#[test]
fn late_receipt_does_not_confirm_the_next_message() {
    let (mut publisher, mut broker) = connected(SHORT);
    assert_times_out(publisher.publish("/q", b"first"));
    let first = read_frame(&mut broker).unwrap();
    // The receipt arrives while the second call waits.
    let script = thread::spawn(move || {
        let second = read_frame(&mut broker).unwrap();
        confirm(&mut broker, &first);
        (broker, second)
    });
    assert_times_out(publisher.publish("/q", b"second"));
    // This one arrives between two calls.
    let (mut broker, second) = script.join().unwrap();
    confirm(&mut broker, &second);
    assert_times_out(publisher.publish("/q", b"third"));
}

#[test]
fn broker_that_left_while_the_publisher_was_idle_fails_every_call() {
    let _files = reserve_files();
    for how in [CloseKind::Close, CloseKind::Reset, CloseKind::HalfClose] {
        let (mut publisher, broker) = connected(HANG_TIMEOUT);
        let _open_socket = close_as(broker, how).unwrap();
        for _ in 0..2 {
            let error = publisher.publish("/q", b"tea").unwrap_err();
            assert_ne!(error.kind(), ErrorKind::TimedOut, "{how:?}");
        }
        publisher.close().unwrap_err();
    }
}

#[test]
fn error_that_arrived_while_the_publisher_was_idle_is_reported() {
    let (mut publisher, mut broker) = connected(HANG_TIMEOUT);
    broker.write_all(b"ERROR\nmessage:shutting down\n\n\0").unwrap();
    let error = publisher.publish("/q", b"tea").unwrap_err();
    assert_eq!(error.to_string(), r#"broker reported "shutting down""#);
}

#[test]
fn publisher_recovers_when_a_broker_that_filled_its_outbox_reads_again() {
    let (mut publisher, mut broker) = connected(SHORT);
    let body = vec![b'x'; 2 * Limits::CLIENT.max_outbox_len];
    assert_times_out(publisher.publish("/q", &body));
    let mut large_frames = 1;
    // Windows accepts a write of any size while its buffer has space, which leaves the outbox empty.
    while cfg!(windows) && publisher.publish("/q", &body).unwrap_err().kind() == ErrorKind::TimedOut
    {
        large_frames += 1;
        assert!(large_frames < 10, "the outbox does not fill up");
    }
    let error = publisher.publish("/q", b"refused").unwrap_err();
    assert!(error.to_string().contains("max_outbox_len"), "{error}");

    let script = thread::spawn(move || {
        for _ in 0..large_frames {
            // The rest of a large frame is as long as its head.
            io::copy(&mut (&broker).take(body.len() as u64), &mut io::sink()).unwrap();
            read_frame(&mut broker).unwrap();
        }
        while let Ok(frame) = read_frame(&mut broker) {
            assert!(!frame.ends_with("refused"));
            confirm(&mut broker, &frame);
        }
    });
    let start = Instant::now();
    while let Err(error) = publisher.publish("/q", b"tea") {
        assert!(start.elapsed() < HANG_TIMEOUT, "the publisher does not recover: {error}");
        thread::sleep(Duration::from_millis(20));
    }
    publisher.close().unwrap();
    script.join().unwrap();
}

#[test]
fn drop_closes_the_connection_to_a_broker_that_does_not_read() {
    let (mut publisher, mut broker) = connected(SHORT);
    assert_times_out(publisher.publish("/q", &vec![b'x'; Limits::CLIENT.max_outbox_len]));
    drop(publisher);
    assert_ended(&mut broker);
}

#[test]
fn close_waits_for_the_answer_to_disconnect() {
    let (publisher, mut broker) = connected(SHORT);
    let closing = thread::spawn(move || publisher.close());
    assert!(read_frame(&mut broker).unwrap().starts_with("DISCONNECT\n"));
    // The timeout of `publish` does not apply.
    thread::sleep(3 * SHORT);
    broker.write_all(b"ERROR\nmessage:no\n\n\0").unwrap();
    let error = closing.join().unwrap().unwrap_err();
    assert_eq!(error.to_string(), r#"broker reported "no""#);
}

/// Returns an open publisher, and the broker's end of its connection.
fn connected(timeout: Duration) -> (Publisher, TcpStream) {
    let (socket, mut broker) = sockets();
    broker.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
    let opening = thread::spawn(move || Publisher::open(socket, "/", GUEST, timeout));
    read_frame(&mut broker).unwrap();
    broker.write_all(b"CONNECTED\nversion:1.2\n\n\0").unwrap();
    (opening.join().unwrap().unwrap(), broker)
}

/// Sends the receipt that a frame requests.
fn confirm(broker: &mut TcpStream, frame: &str) {
    let id = frame.lines().find_map(|line| line.strip_prefix("receipt:")).unwrap();
    broker.write_all(format!("RECEIPT\nreceipt-id:{id}\n\n\0").as_bytes()).unwrap();
}

#[track_caller]
fn assert_times_out(result: io::Result<()>) {
    assert_eq!(result.map_err(|error| error.kind()), Err(ErrorKind::TimedOut));
}
