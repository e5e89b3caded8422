//! A peer of a client that stops at a chosen point of a session, in a chosen way.

use core::time::Duration;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};

use socket2::SockRef;

/// Longer than any program may take for anything.
pub const LIMIT: Duration = Duration::from_secs(60);

/// How far the peer goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Point {
    Accepted,
    ConnectRead,
    Connected,
    SendRead,
    MidFrame,
}

/// What the peer does there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leave {
    /// Closes its socket.
    Close,
    /// Closes its socket with a reset.
    Reset,
    /// Ends its stream and keeps the socket.
    HalfClose,
    /// Neither reads nor writes any more, and keeps the socket.
    Silence,
}

pub const POINTS: [Point; 5] =
    [Point::Accepted, Point::ConnectRead, Point::Connected, Point::SendRead, Point::MidFrame];

pub const LEAVES: [Leave; 4] = [Leave::Close, Leave::Reset, Leave::HalfClose, Leave::Silence];

/// What a broker that agrees on heart-beats answers to CONNECT.
pub const CONNECTED: &[u8] = b"CONNECTED\nversion:1.2\nheart-beat:1000,1000\n\n\0";

/// Both ends of a connection.
pub fn sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
}

/// Plays the broker up to `point`.
pub fn play(socket: &mut TcpStream, point: Point) -> io::Result<()> {
    socket.set_read_timeout(Some(LIMIT))?;
    if point >= Point::ConnectRead {
        assert!(read_frame(socket)?.starts_with("CONNECT\n"));
    }
    if point >= Point::Connected {
        socket.write_all(CONNECTED)?;
    }
    if point >= Point::SendRead {
        assert!(read_frame(socket)?.starts_with("SEND\n"));
    }
    if point >= Point::MidFrame {
        socket.write_all(b"RECEIPT\nreceip")?;
    }
    Ok(())
}

/// Leaves; the socket, if the peer keeps it.
pub fn leave(socket: TcpStream, how: Leave) -> io::Result<Option<TcpStream>> {
    match how {
        Leave::Close => Ok(None),
        Leave::Reset => {
            SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
            Ok(None)
        }
        Leave::HalfClose => {
            socket.shutdown(Shutdown::Write)?;
            Ok(Some(socket))
        }
        Leave::Silence => Ok(Some(socket)),
    }
}

/// Reads up to the NUL of a frame, byte by byte; heart-beats before it are left out.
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

/// Reads what is left; the other end must have ended its stream or dropped its socket.
pub fn assert_ended(socket: &mut TcpStream) {
    // macOS refuses to set options on a socket that was reset. Reading it does not block.
    if let Err(error) = socket.set_read_timeout(Some(Duration::from_secs(10))) {
        assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
    }
    if let Err(error) = socket.read_to_end(&mut Vec::new()) {
        // Windows can report a reset as an abort.
        let reset = [io::ErrorKind::ConnectionReset, io::ErrorKind::ConnectionAborted];
        assert!(reset.contains(&error.kind()), "the stream is still open: {error}");
    }
}

/// Asserts that this is how a session ends whose peer has left so.
pub fn assert_reason(reason: &str, point: Point, how: Leave, case: &str) {
    const EOF: &str = "peer closed the connection";
    // The end of a stream in the middle of a frame.
    const CUT_OFF: &str = "protocol error: stream ended inside a frame";
    const LOST: &str = "connection was lost";
    let reasons: &[&str] = match how {
        Leave::Close | Leave::HalfClose if point == Point::MidFrame => &[CUT_OFF],
        // A socket that is closed with input unread resets the connection.
        Leave::Close => &[EOF, LOST],
        Leave::Reset => &[LOST],
        Leave::HalfClose => &[EOF],
        Leave::Silence if point < Point::Connected => {
            &["peer timed out (see connect_timeout, disconnect_timeout or write_timeout)"]
        }
        Leave::Silence => &["heart-beat timeout: the peer sent nothing within the agreed interval"],
    };
    assert!(reasons.iter().any(|it| reason.starts_with(it)), "{case}: {reason}");
}

/// An output that fails in one way.
pub struct Failing(pub io::ErrorKind);

impl Write for Failing {
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        Err(self.0.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Err(self.0.into())
    }
}
