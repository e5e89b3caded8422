//! A blocking connection that writes arbitrary bytes, and checks all input for leaked credentials.

use core::net::SocketAddr;
use core::time::Duration;
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::thread;
use std::time::Instant;

use stomp_test::HANG_TIMEOUT;

use crate::attack::{Queues, Target, catch_panic};

pub(crate) const PASSCODE: &str = "markedpasscode";
/// The login and passcode of every peer. They must not appear in replies or logs.
pub(crate) const CREDENTIALS: [&str; 2] = ["markedlogin", PASSCODE];
/// Credentials that look like a STOMP command.
pub(crate) const UPPER_CASE_CREDENTIALS: [&str; 2] = ["MARKEDLOGIN", "MARKEDPASSCODE"];
/// [`Peer::flood_until_stalled`] gives up after `PAUSES` consecutive periods of this length without progress.
const PAUSE: Duration = Duration::from_millis(400);
const PAUSES: u32 = 5;
/// The delay before a blocked write is tried again.
const RETRY: Duration = Duration::from_millis(1);
const WRITE_LEN: usize = 64 << 10;

pub(crate) struct Peer {
    stream: TcpStream,
    inbox: Vec<u8>,
    /// The number of bytes at the start of `inbox` that were already returned.
    taken: usize,
    /// The latest frame that was skipped while reading to the end of the stream.
    last: Option<Vec<u8>>,
    /// Whether a read has reached the orderly end of the stream. macOS would report a later reset.
    has_ended: bool,
}

/// The result of writing a large amount of data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flood {
    /// All bytes were written.
    Accepted,
    /// The broker closed the connection.
    Closed,
    /// The broker stopped reading after this many bytes.
    Stalled(usize),
}

impl Peer {
    pub(crate) fn open(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(HANG_TIMEOUT)).unwrap();
        Self { stream, inbox: Vec::new(), taken: 0, last: None, has_ended: false }
    }

    /// Logs in with STOMP 1.2, in a way that the broker's backend accepts.
    pub(crate) fn login_for_backend(target: Target) -> Self {
        match target.queues {
            Queues::InMemory => Self::login(target.tcp),
            // RabbitMQ does not know `CREDENTIALS`. A client without a login acts as the user in the URI.
            Queues::InRabbitMq => {
                let mut peer = Self::open(target.tcp);
                peer.send("CONNECT\naccept-version:1.2\nhost:/\n\n\0");
                let connected = peer.text();
                assert!(connected.starts_with("CONNECTED\n"), "{connected}");
                peer
            }
        }
    }

    /// Logs in with STOMP 1.2 and [`CREDENTIALS`].
    pub(crate) fn login(address: SocketAddr) -> Self {
        Self::login_with_version(address, "1.2")
    }

    pub(crate) fn login_with_version(address: SocketAddr, version: &str) -> Self {
        let mut peer = Self::open(address);
        peer.send(connect(version));
        let connected = peer.text();
        assert!(connected.starts_with("CONNECTED\n"), "{connected}");
        peer
    }

    /// Writes bytes, all of which the broker must accept.
    pub(crate) fn send(&mut self, bytes: impl AsRef<[u8]>) {
        // Windows would accept a single write whole, long before the broker has read it.
        for piece in bytes.as_ref().chunks(WRITE_LEN) {
            self.stream.write_all(piece).expect("the write failed");
        }
    }

    /// Writes as many of the bytes as the broker accepts.
    ///
    /// It buffers the replies meanwhile. A flood that outlasts the broker's close timeout ends in a
    /// reset, at which Windows discards unread input.
    pub(crate) fn flood(&mut self, bytes: &[u8]) -> Flood {
        self.write_until(bytes, |peer, blocked_for| {
            while matches!(peer.read(), Ok(1..)) {}
            blocked_for >= HANG_TIMEOUT
        })
    }

    /// Like [`flood`](Self::flood), but reads nothing and expects a stall. After each pause the
    /// broker must answer `other`, which shows that it has stopped reading and is not merely slow.
    pub(crate) fn flood_until_stalled(&mut self, other: &mut Self, bytes: &[u8]) -> Flood {
        let mut rest = bytes;
        let mut pauses = 0;
        while pauses < PAUSES {
            let flood = self.write_until(rest, |_, blocked_for| blocked_for >= PAUSE);
            let Flood::Stalled(written) = flood else { return flood };
            rest = &rest[written..];
            pauses = if written > 0 { 1 } else { pauses + 1 };
            assert_eq!(other.sync(), [""; 0]);
        }
        Flood::Stalled(bytes.len() - rest.len())
    }

    /// Writes the bytes. After each attempt, it calls `gives_up` with the time for which writes have
    /// been blocked.
    ///
    /// It polls, because a send timeout leaves a socket in an undefined state on Windows, and macOS
    /// refuses to change that timeout after a reset.
    fn write_until(
        &mut self,
        bytes: &[u8],
        gives_up: impl Fn(&mut Self, Duration) -> bool,
    ) -> Flood {
        self.stream.set_nonblocking(true).unwrap();
        let mut rest = bytes;
        let mut last_progress = Instant::now();
        let flood = loop {
            if rest.is_empty() {
                break Flood::Accepted;
            }
            let attempt = Instant::now();
            match self.stream.write(&rest[..rest.len().min(WRITE_LEN)]) {
                Ok(count) => {
                    rest = &rest[count..];
                    last_progress = attempt;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(RETRY),
                Err(_) => break Flood::Closed,
            }
            if gives_up(self, attempt - last_progress) {
                break Flood::Stalled(bytes.len() - rest.len());
            }
        };
        self.stream.set_nonblocking(false).unwrap();
        flood
    }

    /// Writes the bytes on another thread while `read` runs.
    pub(crate) fn send_while_reading(&mut self, bytes: Vec<u8>, read: impl FnOnce(&mut Self)) {
        let mut writer = self.stream.try_clone().unwrap();
        let writing = thread::spawn(move || writer.write_all(&bytes));
        read(self);
        writing.join().unwrap().expect("the write failed");
    }

    /// Writes `piece` repeatedly until the broker closes the connection, and describes how the stream ended.
    pub(crate) fn flood_until_closed(&mut self, piece: &[u8]) -> String {
        self.flood_while_reading(piece, Self::read_to_end)
    }

    /// Like [`flood_until_closed`](Self::flood_until_closed), but `read` reads and describes the replies.
    pub(crate) fn flood_while_reading(
        &mut self,
        piece: &[u8],
        read: impl FnOnce(&mut Self) -> String,
    ) -> String {
        let mut writer = self.stream.try_clone().unwrap();
        thread::scope(|scope| {
            let flood = scope.spawn(move || {
                let start = Instant::now();
                let mut written = 0;
                while start.elapsed() < HANG_TIMEOUT {
                    if let Err(error) = writer.write_all(piece) {
                        return error.kind();
                    }
                    written += piece.len();
                    // Save CPU once a broker that kept these bytes would exceed its ceiling.
                    let pause = if written > 80 << 20 { 50 } else { 2 };
                    thread::sleep(Duration::from_millis(pause));
                }
                ErrorKind::TimedOut
            });
            let ending = catch_panic(|| read(self));
            if ending.is_err() {
                // Stop the writer, so that the failure is reported without waiting for the timeout.
                self.stream.shutdown(Shutdown::Both).unwrap();
            }
            let error = flood.join().unwrap();
            let ending = ending.unwrap_or_else(|error| panic!("{error}"));
            assert!(!is_timeout(error), "the broker did not close the connection");
            format!("{ending}; cut off")
        })
    }

    /// Waits for the next frame, and returns it without its NUL.
    pub(crate) fn frame(&mut self) -> Vec<u8> {
        loop {
            if let Some(frame) = self.take_frame() {
                return frame;
            }
            assert_ne!(self.read().expect("no frame"), 0, "the stream has ended");
        }
    }

    pub(crate) fn text(&mut self) -> String {
        String::from_utf8(self.frame()).unwrap()
    }

    /// Requests a RECEIPT, and returns the frames that arrive before it, with ASCII escapes.
    pub(crate) fn sync(&mut self) -> Vec<String> {
        self.send("BEGIN\ntransaction:sync\n\n\0ABORT\ntransaction:sync\nreceipt:sync\n\n\0");
        let mut frames = Vec::new();
        loop {
            let frame = self.frame();
            if frame == b"RECEIPT\nreceipt-id:sync\n\n" {
                return frames;
            }
            frames.push(frame.escape_ascii().to_string());
        }
    }

    /// Reads to the end of the stream, and describes it: `ERROR <message>`, `end of stream` or `reset`.
    pub(crate) fn read_to_end(&mut self) -> String {
        self.skip_to_end().expect("the broker did not end the stream")
    }

    /// Like [`read_to_end`](Self::read_to_end), but returns `None` instead of blocking.
    pub(crate) fn try_read_to_end(&mut self) -> Option<String> {
        self.stream.set_nonblocking(true).unwrap();
        let ending = self.skip_to_end();
        self.stream.set_nonblocking(false).unwrap();
        ending
    }

    /// Returns `None` if a read times out before the stream ends.
    fn skip_to_end(&mut self) -> Option<String> {
        loop {
            while let Some(frame) = self.take_frame() {
                self.last = Some(frame);
            }
            match self.read() {
                Ok(0) => break,
                Ok(_) => {}
                Err(error) if is_timeout(error) => return None,
                Err(_) => return Some("reset".into()),
            }
        }
        Some(match self.last.as_deref().map(String::from_utf8_lossy) {
            Some(frame) if frame.starts_with("ERROR\n") => format!("ERROR {}", message(&frame)),
            _ => "end of stream".into(),
        })
    }

    /// Returns all frames up to an orderly end of the stream, with ASCII escapes.
    pub(crate) fn remaining_frames(&mut self) -> Vec<String> {
        let mut frames = Vec::new();
        loop {
            while let Some(frame) = self.take_frame() {
                frames.push(frame.escape_ascii().to_string());
            }
            if self.read().expect("expected an orderly end of the stream") == 0 {
                return frames;
            }
        }
    }

    /// Counts the frames up to the end of the stream or a reset.
    pub(crate) fn count_remaining_frames(&mut self) -> usize {
        let mut frames = 0;
        loop {
            while self.take_frame().is_some() {
                frames += 1;
            }
            match self.read() {
                Ok(1..) => {}
                Err(error) if is_timeout(error) => panic!("the broker did not end the stream"),
                Ok(_) | Err(_) => return frames,
            }
        }
    }

    /// Waits until the socket has data, and leaves it unread.
    pub(crate) fn wait_for_data(&self) {
        assert_ne!(self.stream.peek(&mut [0]).expect("no answer"), 0, "the stream has ended");
    }

    /// Reads exactly `count` bytes.
    pub(crate) fn bytes(&mut self, count: usize) -> Vec<u8> {
        while self.inbox.len() - self.taken < count {
            assert_ne!(self.read().expect("too few bytes"), 0, "the stream has ended");
        }
        self.taken += count;
        self.inbox[self.taken - count..self.taken].to_vec()
    }

    pub(crate) fn half_close(&self) {
        self.stream.shutdown(Shutdown::Write).unwrap();
    }

    fn read(&mut self) -> Result<usize, ErrorKind> {
        if self.has_ended {
            return Ok(0);
        }
        self.inbox.drain(..self.taken);
        self.taken = 0;
        let from = self.inbox.len();
        let mut piece = [0; 16 << 10];
        let count = self.stream.read(&mut piece).map_err(|error| error.kind())?;
        self.has_ended = count == 0;
        self.inbox.extend_from_slice(&piece[..count]);
        assert_no_credentials(&self.inbox[from.saturating_sub(PASSCODE.len())..]);
        Ok(count)
    }

    /// Takes a complete frame from the inbox. It avoids stomp-proto's decoder, which is under test.
    fn take_frame(&mut self) -> Option<Vec<u8>> {
        let bytes = &self.inbox[self.taken..];
        let start = bytes.iter().position(|byte| *byte != b'\n')?;
        let bytes = &bytes[start..];
        let head = memchr::memmem::find(bytes, b"\n\n")? + 2;
        let lines = String::from_utf8_lossy(&bytes[..head]);
        let length = lines.lines().find_map(|line| line.strip_prefix("content-length:"));
        let end = match length {
            Some(length) => head + length.parse::<usize>().unwrap(),
            None => head + bytes[head..].iter().position(|byte| *byte == 0)?,
        };
        assert_eq!(*bytes.get(end)?, 0, "{lines}");
        let frame = bytes[..end].to_vec();
        self.taken += start + end + 1;
        Some(frame)
    }
}

/// Returns a CONNECT frame with [`CREDENTIALS`].
pub(crate) fn connect(version: &str) -> String {
    let [login, passcode] = CREDENTIALS;
    format!("CONNECT\naccept-version:{version}\nhost:h\nlogin:{login}\npasscode:{passcode}\n\n\0")
}

pub(crate) fn assert_no_credentials(answer: &[u8]) {
    for credential in CREDENTIALS.into_iter().chain(UPPER_CASE_CREDENTIALS) {
        let is_shown = memchr::memmem::find(answer, credential.as_bytes()).is_some();
        assert!(!is_shown, "a credential is in {}", answer.escape_ascii());
    }
}

/// Returns the `message` header of an ERROR frame.
pub(crate) fn message(error: &str) -> &str {
    error.lines().find_map(|line| line.strip_prefix("message:")).unwrap_or_default()
}

fn is_timeout(error: ErrorKind) -> bool {
    matches!(error, ErrorKind::WouldBlock | ErrorKind::TimedOut)
}
