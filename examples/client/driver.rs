//! Drives a session over a blocking socket: take it with you to embed the crate in blocking `std`.

use core::time::Duration;
use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, TcpStream};
use std::thread;
use std::time::Instant;

use stomp_proto::{Io, Session};

/// Bytes of one read.
const READ_LEN: usize = 64 << 10;

/// The longest wait for input while there is more to write.
const PATIENCE: Duration = Duration::from_millis(5);

/// The shortest wait, because a socket takes none for an error.
const MOMENT: Duration = Duration::from_millis(1);

/// Either end of a session, and the socket to the other end.
///
/// One thread does it all. It writes no more than the socket has room for, and comes back to
/// reading: two ends that write as long as it takes, at the same time, would each wait for the
/// other to read.
pub(crate) struct Driver<S> {
    session: S,
    socket: TcpStream,
    chunk: Box<[u8]>,
    error: Option<io::Error>,
}

impl<S: Session<Instant = Instant>> Driver<S> {
    pub(crate) fn new(session: S, socket: TcpStream) -> io::Result<Self> {
        // The outbox puts together what goes together.
        socket.set_nodelay(true)?;
        let chunk = vec![0; READ_LEN].into();
        Ok(Self { session, socket, chunk, error: None })
    }

    /// The session, for requests and answers. The next [`Driver::next_event`] writes them.
    pub(crate) fn session(&mut self) -> &mut S {
        &mut self.session
    }

    /// Waits for the next event; `None`: the session is over.
    pub(crate) fn next_event(&mut self) -> Option<S::Event> {
        loop {
            if let Some(event) = self.session.poll_event(Instant::now()) {
                return Some(event);
            }
            let done = match self.session.poll_io(Instant::now()) {
                Io::Wait { read, write, deadline } => self.exchange(read, write, deadline),
                Io::CloseWrite => self.socket.shutdown(Shutdown::Write),
                Io::Finished => return None,
            };
            if let Err(error) = done {
                self.session.handle_lost();
                self.error.get_or_insert(error);
            }
        }
    }

    /// What was wrong with the socket, if the session was lost.
    pub(crate) fn error(&self) -> Option<&io::Error> {
        self.error.as_ref()
    }

    /// Writes; if there is nothing to write or no room for it, waits for input or the deadline.
    fn exchange(&mut self, read: bool, write: bool, deadline: Option<Instant>) -> io::Result<()> {
        if write && self.write()? > 0 {
            // There may be events that waited for room in the outbox.
            return Ok(());
        }
        let mut wait = deadline.map(|at| at.saturating_duration_since(Instant::now()).max(MOMENT));
        if write || !read {
            wait = Some(wait.map_or(PATIENCE, |wait| wait.min(PATIENCE)));
        }
        if read {
            self.socket.set_read_timeout(wait)?;
            self.read().or_else(unless_passing)?;
        } else {
            thread::sleep(wait.unwrap_or(PATIENCE));
        }
        Ok(())
    }

    /// Writes what the socket has room for; the number of bytes.
    fn write(&mut self) -> io::Result<usize> {
        self.socket.set_nonblocking(true)?;
        let written = self.session.outbox().write_to(&mut self.socket);
        self.socket.set_nonblocking(false)?;
        Ok(written.or_else(unless_passing).unwrap_or_else(|error| {
            // The last words of the peer can still be read, an ERROR perhaps.
            self.session.handle_write_failed();
            self.error = Some(error);
            0
        }))
    }

    /// Reads once; the number of bytes.
    fn read(&mut self) -> io::Result<usize> {
        let count = self.socket.read(&mut self.chunk)?;
        match self.chunk.get(..count) {
            Some(bytes) if count > 0 => self.session.receive(bytes),
            _ => self.session.handle_eof(),
        }
        Ok(count)
    }
}

/// Takes it as no error that no byte could be written or read for now.
fn unless_passing(error: io::Error) -> io::Result<usize> {
    match error.kind() {
        // A read that timed out is the first on Unix and the second on Windows.
        ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted => Ok(0),
        _ => Err(error),
    }
}
