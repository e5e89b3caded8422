//! A client whose login is refused shows the reason and fails. The modules `tls` and `websocket` test
//! the two clients that need another transport.

use std::io::{Read, Write};

use stomp_test::peer::{CloseKind, read_frame};
use stomp_test::process::Program;

use crate::launch;

/// The last line on standard error of a client that never got a session.
pub(crate) const NO_SESSION: &str = "Error: \"the broker did not accept the connection\"\n";

#[test]
fn every_tcp_client_reports_a_refused_login() {
    for path in [
        env!("CARGO_BIN_EXE_batches"),
        env!("CARGO_BIN_EXE_by_hand"),
        env!("CARGO_BIN_EXE_client"),
        env!("CARGO_BIN_EXE_consumer"),
        env!("CARGO_BIN_EXE_embassy"),
        env!("CARGO_BIN_EXE_publisher"),
        env!("CARGO_BIN_EXE_service"),
        env!("CARGO_BIN_EXE_smol"),
        env!("CARGO_BIN_EXE_tasks"),
        env!("CARGO_BIN_EXE_threads"),
    ] {
        let (mut program, socket) = launch::client(path);
        drop(program.input());
        refuse(socket);
        assert_refused(program, path);
    }
}

/// Answers CONNECT with an ERROR, and closes the connection.
pub(crate) fn refuse(mut stream: impl Read + Write) {
    let connect = read_frame(&mut stream).unwrap();
    assert!(connect.starts_with("CONNECT\n") && connect.contains("\nhost:/\n"), "{connect:?}");
    stream.write_all(b"ERROR\nmessage:Bad CONNECT\n\nAccess refused\0").unwrap();
}

pub(crate) fn assert_refused(program: Program, name: &str) {
    let end = program.end();
    assert_eq!(end.status, Some(1), "{name}: {end:?}");
    let output = end.stdout.concat() + &end.stderr;
    assert!(output.contains("Bad CONNECT"), "{name}: {end:?}");
    assert!(output.contains("Access refused"), "{name}: {end:?}");
}

/// Returns whether the program can miss a frame that was written just before this close. A close with
/// unread input is a reset too, and only Linux is known to deliver what arrived before a reset.
pub(crate) fn can_discard_input(how: CloseKind) -> bool {
    !cfg!(target_os = "linux") && matches!(how, CloseKind::Close | CloseKind::Reset)
}
