//! The same client on three drivers, and the client without `std`, against a scripted broker.

use std::io::{Read, Write};
use std::thread;

use stomp_proto::CloseReason;
use stomp_test::peer::{
    CONNECTED, CloseKind, SESSION_STAGES, SessionStage, assert_ended, assert_reason, close_as,
    play, read_frame,
};
use stomp_test::process::End;

use crate::launch;
use crate::limits::{close_kinds, reserve_files};
use crate::login::{NO_SESSION, can_discard_input};

const CLIENTS: [&str; 3] =
    [env!("CARGO_BIN_EXE_client"), env!("CARGO_BIN_EXE_smol"), env!("CARGO_BIN_EXE_by_hand")];
const SENSOR: &str = env!("CARGO_BIN_EXE_embassy");

#[test]
fn client_disconnects_when_its_message_is_confirmed() {
    for path in CLIENTS {
        let (program, mut socket) = launch::client(path);
        assert!(read_frame(&mut socket).unwrap().starts_with("CONNECT\n"));
        socket.write_all(CONNECTED).unwrap();
        assert!(read_frame(&mut socket).unwrap().ends_with("\n\nhello"));
        let message = b"MESSAGE\nsubscription:9\nmessage-id:1\ndestination:/queue/a\n\nhi\0";
        socket.write_all(message).unwrap();
        socket.write_all(b"RECEIPT\nreceipt-id:1\n\n\0").unwrap();
        assert_eq!(read_frame(&mut socket).unwrap(), "DISCONNECT\nreceipt:2\n\n");
        socket.write_all(b"RECEIPT\nreceipt-id:2\n\n\0").unwrap();
        assert_eq!(socket.read(&mut [0]).unwrap(), 0, "{path}");
        drop(socket);
        assert_eq!(close_reason(&program.end(), true), "disconnected", "{path}");
    }
}

#[test]
fn sensor_sends_each_reading_after_a_receipt_and_heart_beats_in_between() {
    let (program, mut socket) = launch::client(SENSOR);
    assert!(read_frame(&mut socket).unwrap().starts_with("CONNECT\n"));
    socket.write_all(b"CONNECTED\nversion:1.2\nheart-beat:0,1000\n\n\0").unwrap();
    for (receipt, end) in (1..).zip(["20.5", "20.7", "21.0", "DISCONNECT\nreceipt:4\n\n"]) {
        assert!(read_frame(&mut socket).unwrap().ends_with(end));
        if receipt == 1 {
            let mut next = [0];
            socket.read_exact(&mut next).unwrap();
            assert_eq!(&next, b"\n");
        }
        write!(socket, "RECEIPT\nreceipt-id:{receipt}\n\n\0").unwrap();
    }
    assert_eq!(close_reason(&program.end(), true), "disconnected");
}

/// The broker keeps its socket open, so only the program's timer can end it.
#[test]
fn client_ends_when_the_broker_reports_an_error() {
    let running = CLIENTS.map(|path| {
        let (program, mut socket) = launch::client(path);
        read_frame(&mut socket).unwrap();
        socket.write_all(b"ERROR\nmessage:no\n\n\0").unwrap();
        (program, socket)
    });
    for (program, mut socket) in running {
        assert_eq!(close_reason(&program.end(), false), r#"broker reported "no""#);
        assert_ended(&mut socket);
    }
}

#[test]
fn client_exits_however_the_broker_closes() {
    let _files = reserve_files();
    for how in close_kinds() {
        thread::scope(|scope| {
            for path in CLIENTS.into_iter().chain([SENSOR]) {
                for stage in SESSION_STAGES {
                    scope.spawn(move || run(path, stage, how));
                }
            }
        });
    }
}

fn run(path: &str, stage: SessionStage, how: CloseKind) {
    let (program, mut socket) = launch::client(path);
    if stage == SessionStage::Accepted {
        // An earlier reset could make `connect` fail, before there is a session.
        socket.peek(&mut [0]).unwrap();
    }
    play(&mut socket, stage).unwrap();
    let open_socket = close_as(socket, how).unwrap();
    let end = program.end();
    let had_session = if stage == SessionStage::Connected && can_discard_input(how) {
        end.is_success()
    } else {
        stage >= SessionStage::Connected
    };
    let reason = close_reason(&end, had_session);
    assert_reason(&reason, stage, how, &format!("{path}, {stage:?}, {how:?}"));
    if let Some(mut socket) = open_socket {
        assert_ended(&mut socket);
    }
}

/// Returns the line that the program printed. A lost connection must also show its I/O error, and
/// only a program that had no session fails.
fn close_reason(end: &End, had_session: bool) -> String {
    let [reason] = &end.stdout[..] else { panic!("{end:?}") };
    let is_lost = *reason == CloseReason::Lost.to_string();
    let (status, failure) = if had_session { (0, "") } else { (1, NO_SESSION) };
    let Some(io_error) = end.stderr.strip_suffix(failure) else { panic!("{end:?}") };
    assert_eq!((end.status, !io_error.is_empty()), (Some(status), is_lost), "{end:?}");
    reason.clone()
}
