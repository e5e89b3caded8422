//! Starts programs, and opens sockets whose reads time out.

use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

use stomp_test::HANG_TIMEOUT;
use stomp_test::process::Program;

use crate::gateway::GATEWAY;

/// Starts a client, and accepts its connection. Its standard input is a pipe.
pub(crate) fn client(path: &str) -> (Program, TcpStream) {
    let (listener, address) = listen();
    let program = Program::run(Command::new(path).arg(address).stdin(Stdio::piped()));
    (program, accept(&listener))
}

/// Starts the gateway in front of `broker`. Returns it with its own address.
pub(crate) fn gateway(broker: &str) -> (Program, String) {
    let mut command = Command::new(GATEWAY);
    let program = Program::run(command.args(["127.0.0.1:0", broker]));
    let address = program.line().replace("listening on ", "");
    (program, address)
}

pub(crate) fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

pub(crate) fn accept(listener: &TcpListener) -> TcpStream {
    let (socket, _) = listener.accept().unwrap();
    socket.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
    socket
}

pub(crate) fn connect(address: &str) -> TcpStream {
    let socket = TcpStream::connect(address).unwrap();
    socket.set_nodelay(true).unwrap();
    socket.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
    socket
}
