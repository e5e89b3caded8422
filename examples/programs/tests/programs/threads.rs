//! The client with a second thread, against a scripted broker.

use std::io::Write;
use std::net::TcpStream;
use std::process::ChildStdin;

use stomp_test::peer::read_frame;
use stomp_test::process::Program;

use crate::launch;

#[test]
fn input_lines_and_eof_wake_an_idle_driver() {
    let (program, mut input, mut socket) = start();
    // The broker is silent, so only the waker can make the driver send the later lines.
    for line in ["tea", "cake", "bill"] {
        writeln!(input, "{line}").unwrap();
        assert_eq!(body(&mut socket), line);
    }
    (1..=3).for_each(|receipt| confirm(&mut socket, receipt));
    drop(input);
    assert_disconnects(program, socket, 3);
}

#[test]
fn more_lines_than_the_window_arrive_in_order() {
    let (program, mut input, mut socket) = start();
    (1..=500).for_each(|line| writeln!(input, "{line}").unwrap());
    drop(input);
    for first in (1..=500).step_by(100) {
        (first..first + 100).for_each(|line| assert_eq!(body(&mut socket), line.to_string()));
        (first..first + 100).for_each(|receipt| confirm(&mut socket, receipt));
    }
    assert_disconnects(program, socket, 500);
}

#[test]
fn an_error_ends_the_program_while_its_thread_waits_for_input() {
    let (program, mut input, mut socket) = start();
    writeln!(input, "tea").unwrap();
    assert_eq!(body(&mut socket), "tea");
    socket.write_all(b"ERROR\nmessage:sold out\n\n\0").unwrap();
    drop(socket);
    let end = program.end();
    assert_eq!(end.stdout, ["1 sent, 0 confirmed"]);
    assert!(end.status == Some(1) && end.stderr.contains("sold out"), "{end:?}");
}

/// Starts the program, and accepts its session without heart-beats.
fn start() -> (Program, ChildStdin, TcpStream) {
    let (mut program, mut socket) = launch::client(env!("CARGO_BIN_EXE_threads"));
    let input = program.input();
    assert!(read_frame(&mut socket).unwrap().starts_with("CONNECT\n"));
    socket.write_all(b"CONNECTED\nversion:1.2\n\n\0").unwrap();
    (program, input, socket)
}

fn body(socket: &mut TcpStream) -> String {
    read_frame(socket).unwrap().split_once("\n\n").unwrap().1.to_owned()
}

fn confirm(socket: &mut TcpStream, receipt: u32) {
    write!(socket, "RECEIPT\nreceipt-id:{receipt}\n\n\0").unwrap();
}

fn assert_disconnects(program: Program, mut socket: TcpStream, lines: u32) {
    assert_eq!(read_frame(&mut socket).unwrap(), format!("DISCONNECT\nreceipt:{}\n\n", lines + 1));
    confirm(&mut socket, lines + 1);
    drop(socket);
    let end = program.end();
    assert_eq!((end.status, end.stderr.as_str()), (Some(0), ""));
    assert_eq!(end.stdout, [format!("{lines} sent, {lines} confirmed")]);
}
