//! The tokio server leaks no socket or thread, however its clients end their connections.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use socket2::SockRef;
use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::{assert_ended, read_frame};
use stomp_test::process::Program;

use crate::launch;
use crate::limits::reserve_files;

const CONNECT: &[u8] = b"CONNECT\naccept-version:1.2\nhost:h\n\n\0";

/// The behaviour of a client. It returns its socket if it keeps it open.
type Client = fn(TcpStream) -> Option<TcpStream>;

#[test]
fn server_releases_the_resources_of_ended_connections() {
    let kinds: [(&str, usize, Client); 15] = [
        ("closes before CONNECT", 50, |_| None),
        ("resets before CONNECT", 50, |socket| {
            reset(socket);
            None
        }),
        ("half-closes before CONNECT", 50, |socket| Some(half_close(socket))),
        ("is silent before CONNECT", 50, Some),
        ("closes with CONNECTED unread", 50, |mut socket| {
            socket.write_all(CONNECT).unwrap();
            None
        }),
        ("closes after CONNECTED", 50, |socket| {
            connected(socket);
            None
        }),
        ("resets after CONNECTED", 50, |socket| {
            reset(connected(socket));
            None
        }),
        ("half-closes after CONNECT", 50, |mut socket| {
            socket.write_all(CONNECT).unwrap();
            Some(half_close(socket))
        }),
        ("closes in a frame", 50, |socket| {
            half_a_frame(socket);
            None
        }),
        ("half-closes in a frame", 50, |socket| Some(half_close(half_a_frame(socket)))),
        ("is silent after CONNECTED, with heart-beats", 50, |mut socket| {
            let connect = b"CONNECT\naccept-version:1.2\nhost:h\nheart-beat:1000,1000\n\n\0";
            socket.write_all(connect).unwrap();
            Some(socket)
        }),
        ("never reads after a malformed frame", 50, |socket| {
            let mut socket = connected(socket);
            socket.write_all(b"BOGUS\n\n\0").unwrap();
            Some(socket)
        }),
        ("fills the socket before the ERROR", 5, |socket| Some(fill_and_fail(socket))),
        ("disconnects", 50, |socket| {
            let mut socket = disconnected(socket);
            assert_eq!(socket.read(&mut [0]).unwrap(), 0);
            None
        }),
        ("keeps its socket after DISCONNECT", 50, |socket| Some(disconnected(socket))),
    ];
    // Silence takes 15 s with the program's real timeouts, so only the full run includes it.
    let is_included = |kind: &str| stomp_test::quick_or_full(!kind.contains("silent"), true);
    let kinds: Vec<_> = kinds.into_iter().filter(|(kind, ..)| is_included(kind)).collect();
    let _files = reserve_files();
    // Several kinds wait for the server's close timeout. With fewer clients of each, all kinds can
    // wait at the same time within the limit of open files.
    let (kinds_at_once, max_count) = stomp_test::quick_or_full((kinds.len(), 5), (3, 50));
    for group in kinds.chunks(kinds_at_once) {
        thread::scope(|scope| {
            for &(kind, count, client) in group {
                scope.spawn(move || run(kind, count.min(max_count), client));
            }
        });
    }
}

#[test]
fn server_accepts_again_after_running_out_of_file_descriptors() {
    const DESCRIPTORS: usize = 40;
    let _files = reserve_files();
    let path = env!("CARGO_BIN_EXE_server");
    let script = format!(r#"ulimit -n {DESCRIPTORS} && exec "$0" 127.0.0.1:0"#);
    let mut program = Program::run(Command::new("sh").args(["-c", &script, path]));
    let line = program.line();
    let address = line.strip_prefix("listening on ").expect("an address");
    let connect = || launch::connect(address);
    // The connections that the server cannot accept wait in the listen backlog.
    let many: Vec<_> = (0..2 * DESCRIPTORS).map(|_| connect()).collect();
    let start = Instant::now();
    while program.resources().0 < DESCRIPTORS {
        assert!(
            start.elapsed() < HANG_TIMEOUT,
            "{:?} descriptors and threads",
            program.resources()
        );
        thread::sleep(Duration::from_millis(10));
    }
    let waiting = connect();
    drop(many);
    assert_eq!(disconnected(waiting).read(&mut [0]).unwrap(), 0);
    assert_eq!(disconnected(connect()).read(&mut [0]).unwrap(), 0);
    program.kill();
    let stderr = program.end().stderr;
    assert!(stderr.starts_with("cannot accept: "), "{stderr}");
}

#[test]
fn commit_is_refused_and_not_followed_by_a_confirmed_disconnect() {
    let program = Program::start(env!("CARGO_BIN_EXE_server"), "127.0.0.1:0");
    let mut socket = connected(launch::connect(&program.line().replace("listening on ", "")));
    let transaction = "BEGIN\ntransaction:t\n\n\0COMMIT\ntransaction:t\nreceipt:1\n\n\0";
    socket.write_all(format!("{transaction}DISCONNECT\nreceipt:2\n\n\0").as_bytes()).unwrap();
    let reply = read_frame(&mut socket).unwrap();
    assert!(reply.starts_with("ERROR\nreceipt-id:1\nmessage:not supported\n"), "{reply}");
}

/// Runs `count` clients of one kind. Each kind gets its own server, so that a leak can be attributed.
fn run(kind: &str, count: usize, client: Client) {
    let program = Program::start(env!("CARGO_BIN_EXE_server"), "127.0.0.1:0");
    let line = program.line();
    let address = line.strip_prefix("listening on ").expect("an address");
    let connect = || launch::connect(address);
    let before = program.resources();
    assert_eq!(disconnected(connect()).read(&mut [0]).unwrap(), 0, "{kind}");
    let baseline = wait_for_release(&program, before);
    assert!(baseline <= before, "{kind}: {baseline:?} after one connection");

    let open_sockets: Vec<_> = (0..count).filter_map(|_| client(connect())).collect();
    // The server accepts in order. Until it has accepted those clients, it has nothing to release.
    drop(disconnected(connect()));
    let after = wait_for_release(&program, baseline);
    assert!(after <= baseline, "{kind}: {after:?} descriptors and threads, before {baseline:?}");
    for mut socket in open_sockets {
        assert_ended(&mut socket);
    }
    // The server still accepts new clients.
    assert_eq!(disconnected(connect()).read(&mut [0]).unwrap(), 0, "{kind}");
}

/// Waits until the program's descriptors and threads are at most `baseline`, or until the timeout.
/// Returns the last counts.
fn wait_for_release(program: &Program, baseline: (usize, usize)) -> (usize, usize) {
    let start = Instant::now();
    loop {
        let counts = program.resources();
        let is_released = counts.0 <= baseline.0 && counts.1 <= baseline.1;
        if is_released || start.elapsed() > HANG_TIMEOUT {
            return counts;
        }
        thread::sleep(Duration::from_millis(50));
    }
}

fn connected(mut socket: TcpStream) -> TcpStream {
    socket.write_all(CONNECT).unwrap();
    assert!(read_frame(&mut socket).unwrap().starts_with("CONNECTED\nversion:1.2\n"));
    socket
}

/// Runs a complete session, and returns the socket without closing it.
fn disconnected(socket: TcpStream) -> TcpStream {
    let mut socket = connected(socket);
    socket.write_all(b"SEND\ndestination:/queue/a\nreceipt:1\n\nhi\0").unwrap();
    assert_eq!(read_frame(&mut socket).unwrap(), "RECEIPT\nreceipt-id:1\n\n");
    socket.write_all(b"DISCONNECT\nreceipt:2\n\n\0").unwrap();
    assert_eq!(read_frame(&mut socket).unwrap(), "RECEIPT\nreceipt-id:2\n\n");
    socket
}

fn half_a_frame(socket: TcpStream) -> TcpStream {
    let mut socket = connected(socket);
    socket.write_all(b"SEND\ndestination:/queue/a\n\nhal").unwrap();
    socket
}

fn half_close(socket: TcpStream) -> TcpStream {
    socket.shutdown(Shutdown::Write).unwrap();
    socket
}

fn reset(socket: TcpStream) {
    SockRef::from(&socket).set_linger(Some(Duration::ZERO)).unwrap();
    drop(socket);
}

/// Asks for more receipts than the sockets hold, reads none of them, and sends a malformed frame.
fn fill_and_fail(socket: TcpStream) -> TcpStream {
    let mut socket = connected(socket);
    let receipt = "r".repeat(60 << 10);
    let frame = format!("SEND\ndestination:/queue/a\nreceipt:{receipt}\n\n\0");
    for _ in 0..200 {
        socket.write_all(frame.as_bytes()).unwrap();
    }
    socket.write_all(b"BOGUS\n\n\0").unwrap();
    socket
}
