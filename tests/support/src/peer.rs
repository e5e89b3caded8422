//! A scripted broker on a real socket. It runs a session up to a chosen stage, then closes in a chosen way.

use core::net::{Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};

use socket2::{Domain, SockRef, Socket, Type};

use crate::HANG_TIMEOUT;

/// The stage of the session at which the peer stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SessionStage {
    Accepted,
    ConnectRead,
    Connected,
    SendRead,
    MidFrame,
}

/// The way in which the peer stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseKind {
    /// Closes its socket.
    Close,
    /// Closes its socket with a reset.
    Reset,
    /// Shuts down its write side and keeps the socket.
    HalfClose,
    /// Neither reads nor writes any more, and keeps the socket.
    Silence,
}

pub const SESSION_STAGES: [SessionStage; 5] = [
    SessionStage::Accepted,
    SessionStage::ConnectRead,
    SessionStage::Connected,
    SessionStage::SendRead,
    SessionStage::MidFrame,
];

pub const CLOSE_KINDS: [CloseKind; 4] =
    [CloseKind::Close, CloseKind::Reset, CloseKind::HalfClose, CloseKind::Silence];

/// A CONNECTED frame that agrees to heart-beats.
pub const CONNECTED: &[u8] = b"CONNECTED\nversion:1.2\nheart-beat:1000,1000\n\n\0";

/// Both ends of a connection.
pub fn sockets() -> (TcpStream, TcpStream) {
    crate::open_files::raise_limit();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
}

/// A port that refuses connections for as long as this value exists.
///
/// The port of a dropped listener does not: another test can take it, or be starting a process,
/// which keeps the listener open until `exec`. This is the port of a connection's client end.
pub struct ClosedPort {
    client: TcpStream,
    _server: TcpStream,
}

impl ClosedPort {
    pub fn reserve() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        // Without `bind`, other clients could share the port, and connect to themselves.
        client.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).unwrap();
        client.connect(&listener.local_addr().unwrap().into()).unwrap();
        Self { client: client.into(), _server: listener.accept().unwrap().0 }
    }

    pub fn address(&self) -> SocketAddr {
        self.client.local_addr().unwrap()
    }
}

/// Acts as the broker until the session reaches `stage`.
pub fn play(socket: &mut TcpStream, stage: SessionStage) -> io::Result<()> {
    socket.set_read_timeout(Some(HANG_TIMEOUT))?;
    if stage >= SessionStage::ConnectRead {
        assert!(read_frame(socket)?.starts_with("CONNECT\n"));
    }
    if stage >= SessionStage::Connected {
        socket.write_all(CONNECTED)?;
    }
    if stage >= SessionStage::SendRead {
        assert!(read_frame(socket)?.starts_with("SEND\n"));
    }
    if stage >= SessionStage::MidFrame {
        socket.write_all(b"RECEIPT\nreceip")?;
    }
    Ok(())
}

/// Stops in the given way. Returns the socket if it must stay open.
pub fn close_as(socket: TcpStream, how: CloseKind) -> io::Result<Option<TcpStream>> {
    match how {
        CloseKind::Close => Ok(None),
        CloseKind::Reset => {
            SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
            Ok(None)
        }
        CloseKind::HalfClose => {
            socket.shutdown(Shutdown::Write)?;
            Ok(Some(socket))
        }
        CloseKind::Silence => Ok(Some(socket)),
    }
}

/// Reads one frame byte by byte, skipping heart-beats. The result omits the NUL.
pub fn read_frame(socket: &mut impl Read) -> io::Result<String> {
    let (mut frame, mut byte) = (Vec::new(), [0]);
    loop {
        socket.read_exact(&mut byte)?;
        match byte {
            [0] => return String::from_utf8(frame).map_err(io::Error::other),
            [b'\n'] if frame.is_empty() => {}
            [byte] => frame.push(byte),
        }
    }
}

/// Reads the remaining input, and asserts that the other end has shut down or closed its socket.
pub fn assert_ended(socket: &mut TcpStream) {
    // macOS refuses to set options on a socket that was reset. Reading it does not block.
    if let Err(error) = socket.set_read_timeout(Some(HANG_TIMEOUT)) {
        assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
    }
    if let Err(error) = socket.read_to_end(&mut Vec::new()) {
        // Windows can report a reset as an abort.
        let reset = [io::ErrorKind::ConnectionReset, io::ErrorKind::ConnectionAborted];
        assert!(reset.contains(&error.kind()), "the stream is still open: {error}");
    }
}

/// Asserts that `reason` is the right close reason for a peer that stopped this way at `stage`.
pub fn assert_reason(reason: &str, stage: SessionStage, how: CloseKind, case: &str) {
    const EOF: &str = "peer closed the connection";
    const TRUNCATED: &str = "protocol error: stream ended inside a frame";
    const LOST: &str = "connection was lost";
    let reasons: &[&str] = match how {
        CloseKind::Close | CloseKind::HalfClose if stage == SessionStage::MidFrame => &[TRUNCATED],
        // A socket that is closed with input unread resets the connection.
        CloseKind::Close => &[EOF, LOST],
        CloseKind::Reset => &[LOST],
        CloseKind::HalfClose => &[EOF],
        CloseKind::Silence if stage < SessionStage::Connected => {
            &["peer timed out (see connect_timeout, disconnect_timeout or write_timeout)"]
        }
        CloseKind::Silence => {
            &["heart-beat timeout: the peer sent nothing within the agreed interval"]
        }
    };
    assert!(reasons.iter().any(|prefix| reason.starts_with(prefix)), "{case}: {reason}");
}

/// A writer that always fails with this kind of error.
pub struct Failing(pub io::ErrorKind);

impl Write for Failing {
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        Err(self.0.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Err(self.0.into())
    }
}
