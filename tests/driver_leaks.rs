//! The blocking driver finishes however the peer closes, and leaks no file descriptor or thread.
//!
//! The counts are those of the whole process, so this file has only one test.

#![cfg(test)]

use std::assert_matches;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use stomp_proto::Session;
use stomp_proto::blocking::{Driver, Waker};
use stomp_proto::codec::Limits;
use stomp_proto::server::ConnectResponse;
use stomp_proto::{
    Client, ClientConfig, CloseReason, HeartBeat, Server, ServerConfig, client, server,
};
use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::{
    CLOSE_KINDS, CloseKind, SESSION_STAGES, SessionStage, assert_ended, assert_reason, close_as,
    play, read_frame, sockets,
};

const CONNECT: &[u8] = b"CONNECT\naccept-version:1.2\nhost:h\nheart-beat:1000,1000\n\n\0";

/// Larger than the socket buffers, so that the write blocks if the peer does not read.
const LARGE: usize = 12 << 20;

#[test]
fn driver_finishes_however_the_peer_closes() {
    let before = open_resources();
    #[cfg(unix)]
    writing_to_a_closed_socket_raises_no_signal();
    both_ends_end_cleanly();
    parts_keep_the_connection_open();
    // A waker must not keep a connection's thread or socket alive.
    let _waker = reconnects_release_their_connections();
    // Other systems may discard unread input when the connection is reset.
    if cfg!(target_os = "linux") {
        error_frame_is_reported_after_a_failed_write();
    }
    thread::scope(|scope| {
        for how in CLOSE_KINDS {
            scope.spawn(move || {
                client_finishes_when_peer_closes(SessionStage::Connected, how, &vec![b'x'; LARGE]);
            });
        }
        for stage in SESSION_STAGES {
            for how in CLOSE_KINDS {
                scope.spawn(move || client_finishes_when_peer_closes(stage, how, b"hi"));
                scope.spawn(move || server_finishes_when_peer_closes(stage, how));
            }
        }
    });
    // A joined thread may stay listed for a moment.
    let begin = Instant::now();
    while open_resources() != before {
        assert!(
            begin.elapsed() < HANG_TIMEOUT,
            "{:?} descriptors and threads, before {before:?}",
            open_resources()
        );
        thread::sleep(Duration::from_millis(5));
    }
}

/// Counts the file descriptors and threads of this process, where `/proc` lists them.
fn open_resources() -> Option<(usize, usize)> {
    let count = |path| std::fs::read_dir(path).unwrap().count();
    cfg!(target_os = "linux").then(|| (count("/proc/self/fd"), count("/proc/self/task")))
}

fn drive<S: Session<Instant = Instant>>(
    session: S,
    socket: TcpStream,
    mut handle: impl FnMut(&mut S, S::Event),
) {
    let mut driver = Driver::new(session, socket).unwrap();
    while let Some(event) = driver.next_event() {
        handle(driver.session(), event);
    }
}

fn both_ends_end_cleanly() {
    let (near, far) = sockets();
    thread::scope(|scope| {
        let broker = scope.spawn(|| run_server(far, Timeouts::LONG));
        assert_eq!(run_client(near, b"hi", Timeouts::LONG), "disconnected");
        assert_eq!(broker.join().unwrap(), "disconnected");
    });
}

/// Runs with the default action of SIGPIPE, as in a C program. The signal would kill this test.
#[cfg(unix)]
fn writing_to_a_closed_socket_raises_no_signal() {
    const SIGPIPE: i32 = 13;
    const SIG_DFL: usize = 0;
    unsafe extern "C" {
        fn signal(number: i32, handler: usize) -> usize;
    }
    // SAFETY: `SIG_DFL` is a valid action, and runs no code in this process.
    let previous = unsafe { signal(SIGPIPE, SIG_DFL) };
    // A small frame is one chunk, and a large one several.
    for len in [10, 10_000] {
        let (mut driver, far) = connected_client();
        drop(far);
        // The driver reads the EOF and goes on writing, until the peer's reset arrives.
        let request = client::SendRequest::new("/queue/a").body(vec![b'x'; len]);
        while driver.session().send(&request).is_ok() && driver.flush().is_ok() {}
        assert!(driver.error().is_some());
    }
    // SAFETY: this restores the action that Rust's runtime had set.
    unsafe { signal(SIGPIPE, previous) };
}

fn parts_keep_the_connection_open() {
    let (mut driver, mut far) = connected_client();
    driver.session().send(&client::SendRequest::new("/queue/a")).unwrap();
    let (client, socket) = driver.into_parts();
    let mut driver = Driver::new(client, socket.unwrap()).unwrap();
    driver.flush().unwrap();
    assert!(read_frame(&mut far).unwrap().starts_with("SEND\n"));
    far.write_all(b"ERROR\n\n\0").unwrap();
    let event = driver.next_event();
    assert_matches!(event, Some(client::Event::Closed(CloseReason::Error { .. })));
}

/// Replaces connections that are open or have ended, and has some calls refused. Returns a waker of the
/// dropped driver.
fn reconnects_release_their_connections() -> Waker {
    let (mut driver, far) = connected_client();
    let mut kept_open = vec![far];
    for has_stream in [false, true] {
        let reconnect = |driver: &mut Driver<Client>, config, socket| {
            if has_stream {
                driver.reconnect_with_stream(config, socket, Ok, |_| {})
            } else {
                driver.reconnect(config, socket)
            }
        };
        for how in CLOSE_KINDS {
            let (near, far) = sockets();
            let invalid = ClientConfig::new("h").header("host", "other");
            assert!(reconnect(&mut driver, invalid, near).is_err());
            kept_open.push(far);

            let (near, mut far) = sockets();
            reconnect(&mut driver, ClientConfig::new("h"), near).unwrap();
            driver.flush().unwrap();
            play(&mut far, SessionStage::Connected).unwrap();
            assert_matches!(driver.next_event(), Some(client::Event::Connected(_)));
            // This leaves the driver's thread waiting for input.
            let _ = driver.next_event_timeout(Duration::from_millis(5));
            kept_open.extend(close_as(far, how).unwrap());
        }
    }
    let waker = driver.waker();
    drop(driver);
    for socket in &mut kept_open {
        assert_ended(socket);
    }
    waker
}

fn connected_client() -> (Driver<Client>, TcpStream) {
    let (near, mut far) = sockets();
    let client = Client::new(ClientConfig::new("h"), Instant::now()).unwrap();
    let mut driver = Driver::new(client, near).unwrap();
    driver.flush().unwrap();
    play(&mut far, SessionStage::Connected).unwrap();
    assert_matches!(driver.next_event(), Some(client::Event::Connected(_)));
    (driver, far)
}

/// The broker refuses a frame that is too long, and closes while the client still writes it.
fn error_frame_is_reported_after_a_failed_write() {
    let (near, mut far) = sockets();
    let client = thread::spawn(|| run_client(near, &vec![b'x'; LARGE], Timeouts::LONG));
    far.set_nodelay(true).unwrap();
    play(&mut far, SessionStage::Connected).unwrap();
    far.read_exact(&mut [0; 100]).unwrap();
    far.write_all(b"ERROR\nmessage:too large\n\n\0").unwrap();
    drop(far);
    assert_eq!(client.join().unwrap(), "broker reported \"too large\"");
}

/// Runs a client against a broker that stops at `stage`.
fn client_finishes_when_peer_closes(stage: SessionStage, how: CloseKind, body: &[u8]) {
    let (near, mut far) = sockets();
    let case = format!("client, {stage:?}, {how:?}, {} bytes", body.len());
    let ((reason_tx, reason_rx), body) = (mpsc::channel(), body.to_vec());
    let timeouts = Timeouts::for_peer(stage, how);
    let client = thread::spawn(move || reason_tx.send(run_client(near, &body, timeouts)).unwrap());
    play(&mut far, stage).unwrap();
    let kept_open = close_as(far, how).unwrap();
    let reason = reason_rx.recv_timeout(HANG_TIMEOUT).expect(&case);
    client.join().unwrap();
    assert_reason(&reason, stage, how, &case);
    if let Some(mut socket) = kept_open {
        assert_ended(&mut socket);
    }
}

/// Runs a server against a client that stops at `stage`.
fn server_finishes_when_peer_closes(stage: SessionStage, how: CloseKind) {
    let (mut near, far) = sockets();
    let case = format!("server, {stage:?}, {how:?}");
    let (reason_tx, reason_rx) = mpsc::channel();
    // The server accepts every CONNECT that it reads.
    let reached = if stage == SessionStage::ConnectRead { SessionStage::Connected } else { stage };
    let timeouts = Timeouts::for_peer(reached, how);
    let server = thread::spawn(move || reason_tx.send(run_server(far, timeouts)).unwrap());
    near.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
    // These share one write, because a pause between them could become a heart-beat timeout.
    let mut requests = Vec::new();
    if stage >= SessionStage::ConnectRead {
        requests.extend(CONNECT);
    }
    if stage >= SessionStage::SendRead {
        requests.extend(b"SEND\ndestination:/queue/a\nreceipt:1\n\nhi\0");
    }
    if stage >= SessionStage::MidFrame {
        requests.extend(b"SEND\ndestination:/queue/a\n\nhal");
    }
    near.write_all(&requests).unwrap();
    if stage >= SessionStage::Connected {
        assert!(read_frame(&mut near).unwrap().starts_with("CONNECTED\n"));
    }
    if stage >= SessionStage::SendRead {
        assert_eq!(read_frame(&mut near).unwrap(), "RECEIPT\nreceipt-id:1\n\n");
    }
    let kept_open = close_as(near, how).unwrap();
    let reason = reason_rx.recv_timeout(HANG_TIMEOUT).expect(&case);
    server.join().unwrap();
    assert_reason(&reason, reached, how, &case);
    if let Some(mut socket) = kept_open {
        assert_ended(&mut socket);
    }
}

/// Sends `body`, and disconnects when that is confirmed. Returns the close reason.
fn run_client(socket: TcpStream, body: &[u8], timeouts: Timeouts) -> String {
    let config = ClientConfig::new("h").heart_beat(timeouts.heart_beat).limits(timeouts.limits());
    let client = Client::new(config, Instant::now()).unwrap();
    let mut reason = None;
    drive(client, socket, |client, event| match event {
        client::Event::Connected(_) => {
            let receipt = client.next_receipt();
            let request = client::SendRequest::new("/queue/a").body(body.to_vec());
            client.send(&request.receipt(receipt)).unwrap();
        }
        client::Event::Receipt(_) => client.disconnect(Instant::now()).unwrap(),
        client::Event::Closed(closed) => reason = Some(closed.to_string()),
        client::Event::Message(_)
        | client::Event::ReceiptOverdue(_)
        | client::Event::UnknownReceipt(_) => {}
    });
    reason.expect("Closed")
}

/// Confirms everything. Returns the close reason.
fn run_server(socket: TcpStream, timeouts: Timeouts) -> String {
    let config = ServerConfig::new().limits(timeouts.limits());
    let server = Server::<Instant, ()>::new(config, Instant::now());
    let mut reason = None;
    drive(server, socket, |server, event| match event {
        server::Event::Connect { responder, .. } => {
            server
                .accept(responder, &ConnectResponse::new("s").heart_beat(timeouts.heart_beat))
                .unwrap();
        }
        server::Event::Send { responder, .. } | server::Event::Disconnect { responder, .. } => {
            server.confirm(responder);
        }
        server::Event::Closed { reason: closed, .. } => reason = Some(closed.to_string()),
        other => panic!("{other:?}"),
    });
    reason.expect("Closed")
}

/// How long a session waits for its peer.
#[derive(Clone, Copy)]
struct Timeouts {
    connect: Duration,
    heart_beat: HeartBeat,
}

impl Timeouts {
    /// Without heart-beats, because an unread one turns a slow peer's close into a reset.
    const LONG: Self =
        Self { connect: HANG_TIMEOUT, heart_beat: HeartBeat { outgoing: 0, incoming: 0 } };

    /// Shortens only the timeout that must end the session, so that a slow peer reaches no other.
    fn for_peer(stage: SessionStage, how: CloseKind) -> Self {
        if how != CloseKind::Silence {
            Self::LONG
        } else if stage < SessionStage::Connected {
            Self { connect: Duration::from_secs(3), ..Self::LONG }
        } else {
            Self { heart_beat: HeartBeat { outgoing: 1000, incoming: 1000 }, ..Self::LONG }
        }
    }

    fn limits(self) -> Limits {
        Limits {
            connect_timeout: self.connect,
            disconnect_timeout: HANG_TIMEOUT,
            // This expires for each peer that keeps its socket open.
            close_timeout: Duration::from_secs(1),
            ..Limits::SERVER
        }
    }
}
