//! The example `broker` loses no message, however a session ends.

#[path = "../../examples/broker/main.rs"]
#[expect(dead_code, reason = "its `main` would need a process of its own")]
mod example;

use core::time::Duration;
use std::io::{BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use socket2::SockRef;
use stomp_proto::{Limits, ServerConfig};
use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::{CloseKind, close_as, read_frame, sockets};

use self::example::connection::Connection;
use self::example::queues::Queues;

const CONNECT: &str = "CONNECT\naccept-version:1.2\nhost:h\npasscode:hush\n\n\0";
const DISCONNECT: &str = "DISCONNECT\nreceipt:last\n\n\0";
const UNSUBSCRIBE: &str = "UNSUBSCRIBE\nid:0\n\n\0";
const BEGIN: &str = "BEGIN\ntransaction:t\n\n\0";
const COMMIT: &str = "COMMIT\ntransaction:t\n\n\0";
const ABORT: &str = "ABORT\ntransaction:t\n\n\0";
const IN_TRANSACTION: &str = "transaction:t\n";

#[test]
fn message_wakes_a_waiting_worker_and_its_ack_removes_it() {
    let broker = Broker::default();
    let mut worker = broker.connect();
    worker.subscribe("client", "1");
    worker.assert_idle();
    broker.fill(2);
    for number in 0..2 {
        let ack = worker.job(number);
        worker.write(&settle("ACK", &ack, ""));
    }
    worker.write(DISCONNECT);
    worker.expect("RECEIPT\nreceipt-id:last\n");
    worker.close(CloseKind::Close);
    broker.assert_holds(0..0);
}

#[test]
fn every_ending_requeues_the_unacknowledged_messages_in_order() {
    let last_frames = ["", "SEND\ndestination:/q\n\nhal", DISCONNECT, "BOGUS\n\n\0", UNSUBSCRIBE];
    for last in last_frames {
        for how in [CloseKind::Close, CloseKind::Reset, CloseKind::HalfClose] {
            let broker = Broker::default();
            broker.fill(5);
            let mut worker = broker.connect();
            worker.subscribe("client-individual", "3");
            let acks = [0, 1, 2].map(|number| worker.job(number));
            worker.write(&settle("ACK", &acks[0], ""));
            worker.job(3);
            // Neither request of an open transaction takes effect.
            let ack = settle("ACK", &acks[1], IN_TRANSACTION);
            worker.write(&[BEGIN, &ack, &send(9, IN_TRANSACTION), last].concat());
            worker.close(how);
            broker.assert_holds(1..5);
        }
    }
}

#[test]
fn session_that_never_logs_in_ends_and_changes_nothing() {
    let wrong = CONNECT.replace("hush", "guess") + &send(9, "");
    let missing = CONNECT.replace("passcode:hush\n", "") + &send(9, "");
    for input in ["", "CONNECT\nacc", &send(9, ""), &wrong, &missing] {
        for how in [CloseKind::Close, CloseKind::Reset, CloseKind::HalfClose, CloseKind::Silence] {
            let broker = Broker::default();
            let mut limits = Limits::SERVER;
            // Another client could find the connection closed before it has ended it.
            if how == CloseKind::Silence {
                limits.connect_timeout = Duration::from_millis(100);
                limits.close_timeout = Duration::from_millis(100);
            }
            let mut client = broker.open(ServerConfig::new().limits(limits));
            client.write(input);
            client.close(how);
            broker.assert_holds(0..0);
        }
    }
}

#[test]
fn requests_before_a_half_close_are_answered() {
    let broker = Broker::default();
    let mut sender = broker.open(ServerConfig::new());
    sender.write(&[CONNECT, &send(0, ""), &send(1, "receipt:r\n")].concat());
    sender.socket.get_ref().shutdown(Shutdown::Write).unwrap();
    sender.expect("CONNECTED\n");
    sender.expect("RECEIPT\n");
    broker.assert_holds(0..2);
}

/// This takes about 20 s, because the broker agrees to no interval below 10 s.
#[test]
fn frozen_worker_with_heart_beats_loses_its_job() {
    let broker = Broker::default();
    broker.fill(1);
    let mut frozen = broker.open(ServerConfig::new());
    frozen.write(&CONNECT.replace("host:h", "host:h\nheart-beat:1000,0"));
    frozen.expect("CONNECTED\n");
    frozen.subscribe("client", "1");
    frozen.job(0);
    let mut other = broker.connect();
    other.subscribe("client", "1");
    other.job(0);
    frozen.expect("ERROR\n");
}

#[test]
fn worker_that_stops_reading_loses_its_jobs() {
    const COUNT: usize = 300;
    let broker = Broker::default();
    let mut sender = broker.connect();
    let padding = format!("padding:{}\n", "x".repeat(4000));
    for number in 0..COUNT {
        sender.write(&send(number, &padding));
    }
    sender.assert_idle();

    let limits = Limits { close_timeout: Duration::from_millis(100), ..Limits::SERVER };
    let config = ServerConfig::new().limits(limits).strict_write_timeout(Duration::from_millis(50));
    let (socket, accepted) = sockets();
    SockRef::from(&accepted).set_send_buffer_size(4096).unwrap();
    SockRef::from(&socket).set_recv_buffer_size(4096).unwrap();
    let mut worker = broker.start(socket, accepted, config);
    worker.write(CONNECT);
    worker.subscribe("client", "0");
    worker.close(CloseKind::Silence);
    broker.assert_holds(0..COUNT);
}

#[test]
fn refused_delivery_waits_for_an_event_without_spinning() {
    let broker = Broker::default();
    broker.fill(3);
    let limits = Limits { max_unacknowledged: 1, ..Limits::SERVER };
    let mut worker = broker.open(ServerConfig::new().limits(limits));
    worker.write(CONNECT);
    worker.expect("CONNECTED\n");
    worker.subscribe("client", "0");
    let ack = worker.job(0);
    thread::sleep(Duration::from_millis(300));
    worker.write(&settle("ACK", &ack, ""));
    worker.job(1);
    let steps = worker.close(CloseKind::Close);
    assert!(steps < 20, "{steps}");
    broker.assert_holds(1..3);
}

#[test]
fn prefetch_lets_in_as_many_messages_as_are_settled() {
    for (mode, settled) in [("client", 2), ("client-individual", 1)] {
        let broker = Broker::default();
        broker.fill(10);
        let mut worker = broker.connect();
        worker.subscribe(mode, "2");
        let [_, second] = [0, 1].map(|number| worker.job(number));
        let ack = settle("ACK", &second, IN_TRANSACTION);
        worker.write(&[BEGIN, &ack, ABORT, BEGIN, &ack].concat());
        worker.assert_idle();
        worker.write(COMMIT);
        for number in 2..2 + settled {
            worker.job(number);
        }
        worker.assert_idle();
    }
}

#[test]
fn prefetch_defaults_to_10_and_neither_0_nor_auto_mode_sets_a_limit() {
    for (mode, prefetch, delivered) in
        [("auto", "1", 12), ("client", "0", 12), ("client", "-1", 10), ("client", "", 10)]
    {
        let broker = Broker::default();
        broker.fill(12);
        let mut worker = broker.connect();
        worker.subscribe(mode, prefetch);
        for number in 0..delivered {
            worker.job(number);
        }
        worker.assert_idle();
    }
}

#[test]
fn nack_requeues_and_commit_applies_every_operation() {
    let broker = Broker::default();
    broker.fill(2);
    let mut worker = broker.connect();
    worker.subscribe("client-individual", "2");
    let [first, second] = [0, 1].map(|number| worker.job(number));
    worker.write(&settle("NACK", &second, ""));
    let second = worker.job(1);
    let ack = settle("ACK", &first, IN_TRANSACTION);
    let nack = settle("NACK", &second, IN_TRANSACTION);
    worker.write(&[BEGIN, &ack, &nack, &send(2, IN_TRANSACTION), COMMIT].concat());
    worker.job(1);
    worker.job(2);
    worker.close(CloseKind::Close);
    broker.assert_holds(1..3);
}

#[test]
fn unsubscribe_and_a_later_abort_requeue_while_the_session_continues() {
    let broker = Broker::default();
    broker.fill(2);
    let mut worker = broker.connect();
    worker.subscribe("client-individual", "2");
    let [first, _] = [0, 1].map(|number| worker.job(number));
    worker.write(&[BEGIN, &settle("ACK", &first, IN_TRANSACTION), UNSUBSCRIBE].concat());
    let mut other = broker.connect();
    other.subscribe("auto", "0");
    other.job(1);
    worker.write(ABORT);
    other.job(0);
}

#[test]
fn ack_of_an_earlier_session_settles_no_message() {
    let broker = Broker::default();
    broker.fill(1);
    let mut worker = broker.connect();
    worker.subscribe("client", "1");
    let old = worker.job(0);
    worker.close(CloseKind::Reset);
    let mut worker = broker.connect();
    worker.subscribe("client", "1");
    worker.job(0);
    worker.write(&settle("ACK", &old, ""));
    worker.assert_idle();
    worker.close(CloseKind::Close);
    broker.assert_holds(0..1);
}

#[test]
fn backlog_holds_up_neither_another_queue_nor_a_request() {
    const BACKLOG: usize = 2000;
    let broker = Broker::default();
    broker.fill(BACKLOG);
    let mut worker = broker.open(ServerConfig::new());
    let subscriptions =
        "SUBSCRIBE\nid:0\ndestination:/q\n\n\0SUBSCRIBE\nid:1\ndestination:/other\n\n\0";
    let request = "SEND\ndestination:/other\nreceipt:r\n\nother\0";
    worker.write(&[CONNECT, subscriptions, request].concat());
    let frames: Vec<_> = (0..BACKLOG / 2).map(|_| worker.expect("")).collect();
    assert!(frames.iter().any(|frame| frame.starts_with("RECEIPT\n")));
    assert!(frames.iter().any(|frame| frame.ends_with("\n\nother")));
}

#[test]
fn served_socket_has_keepalive() {
    let (mut socket, accepted) = sockets();
    // The observer keeps the connection open if `serve` fails.
    socket.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
    let observer = accepted.try_clone().unwrap();
    thread::spawn(|| example::serve(accepted, &Queues::default(), None));
    socket.write_all(b"CONNECT\n\n\0").unwrap();
    assert!(read_frame(&mut socket).unwrap().starts_with("CONNECTED\n"));
    assert!(SockRef::from(&observer).keepalive().unwrap());
}

fn send(number: usize, headers: &str) -> String {
    format!("SEND\ndestination:/q\n{headers}\n{number}\0")
}

fn settle(command: &str, id: &str, headers: &str) -> String {
    format!("{command}\nid:{id}\n{headers}\n\0")
}

#[derive(Default)]
struct Broker(Arc<Queues>);

impl Broker {
    fn start(&self, socket: TcpStream, accepted: TcpStream, config: ServerConfig) -> Peer {
        socket.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
        socket.set_nodelay(true).unwrap();
        let queues = Arc::clone(&self.0);
        let session = thread::spawn(move || {
            let mut connection = Connection::new(accepted, config, &queues, Some("hush")).unwrap();
            let mut steps = 0;
            while connection.step() {
                steps += 1;
            }
            steps
        });
        Peer { socket: BufReader::new(socket), session }
    }

    fn open(&self, config: ServerConfig) -> Peer {
        let (socket, accepted) = sockets();
        self.start(socket, accepted, config)
    }

    fn connect(&self) -> Peer {
        let mut peer = self.open(ServerConfig::new());
        peer.write(CONNECT);
        peer.expect("CONNECTED\n");
        peer
    }

    fn fill(&self, count: usize) {
        let mut sender = self.connect();
        sender.write(&(0..count).map(|number| send(number, "")).collect::<String>());
        sender.assert_idle();
    }

    /// Asserts that the queue has exactly these messages, by appending one and consuming them all.
    #[track_caller]
    fn assert_holds(&self, numbers: core::ops::Range<usize>) {
        let mut consumer = self.connect();
        consumer.write(&send(usize::MAX, ""));
        consumer.subscribe("auto", "0");
        for number in numbers.chain([usize::MAX]) {
            consumer.job(number);
        }
    }
}

struct Peer {
    socket: BufReader<TcpStream>,
    /// Returns the number of steps that the session took.
    session: JoinHandle<usize>,
}

impl Peer {
    fn write(&mut self, frames: &str) {
        self.socket.get_mut().write_all(frames.as_bytes()).unwrap();
    }

    fn subscribe(&mut self, mode: &str, prefetch: &str) {
        let headers = format!("id:0\ndestination:/q\nack:{mode}\nprefetch-count:{prefetch}");
        self.write(&format!("SUBSCRIBE\n{headers}\n\n\0"));
    }

    #[track_caller]
    fn expect(&mut self, start: &str) -> String {
        let frame = read_frame(self.socket.by_ref()).unwrap();
        assert!(frame.starts_with(start), "expected {start:?}, got {frame:?}");
        frame
    }

    /// Reads the message with this number, and returns its `ack` header, or "" if it has none.
    #[track_caller]
    fn job(&mut self, number: usize) -> String {
        let frame = self.expect("MESSAGE\n");
        assert!(frame.ends_with(&format!("\n\n{number}")), "expected {number}, got {frame:?}");
        frame.lines().find_map(|line| line.strip_prefix("ack:")).unwrap_or_default().to_owned()
    }

    /// Asserts that the broker has handled all requests, and delivers nothing more.
    #[track_caller]
    fn assert_idle(&mut self) {
        // A message could still follow the first receipt.
        for _ in 0..2 {
            self.write("SEND\ndestination:/probes\nreceipt:probe\n\n\0");
            self.expect("RECEIPT\nreceipt-id:probe\n");
        }
    }

    /// Waits until the broker has finished the connection, and returns the session's steps.
    fn close(self, how: CloseKind) -> usize {
        let _open_socket = close_as(self.socket.into_inner(), how).unwrap();
        crate::with_timeout(|| Ok(self.session.join().unwrap())).unwrap()
    }
}
