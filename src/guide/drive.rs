use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use stomp_proto::{Io, Session};

/// Drives a session over a blocking socket until it is finished.
fn drive<S: Session<Instant = Instant>>(
    session: &mut S,
    mut socket: TcpStream,
    mut handle: impl FnMut(&mut S, S::Event),
) {
    loop {
        while let Some(event) = session.poll_event(Instant::now()) {
            handle(session, event);
        }
        let done = match session.poll_io(Instant::now()) {
            Io::Wait { read, write, deadline } => {
                let wait = deadline.map(|at| at.saturating_duration_since(Instant::now()));
                exchange(session, &mut socket, (read, write), wait)
            }
            Io::CloseWrite => socket.shutdown(Shutdown::Write),
            Io::Finished => return,
        };
        match done.map_err(|error| error.kind()) {
            // Nothing could be read or written for now.
            Ok(()) | Err(NOT_READY | ErrorKind::Interrupted) => {}
            Err(_) => session.handle_lost(),
        }
    }
}

/// What a socket reports when its own timeout has passed. On Unix, `TimedOut` means a dead connection.
const NOT_READY: ErrorKind =
    if cfg!(windows) { ErrorKind::TimedOut } else { ErrorKind::WouldBlock };

/// How long a blocked read or write may delay the other while there is something to write.
const MOMENT: Duration = Duration::from_millis(5);

/// Writes what the socket takes. Reads if nothing was written, or if a deadline is near.
fn exchange(
    session: &mut impl Session,
    socket: &mut TcpStream,
    (read, write): (bool, bool),
    wait: Option<Duration>,
) -> io::Result<()> {
    if write {
        socket.set_write_timeout(Some(MOMENT))?;
        match session.outbox().write_to(socket).map_err(|error| error.kind()) {
            Ok(_) if wait.is_none_or(|wait| wait > 20 * MOMENT) => return Ok(()),
            Ok(_) | Err(NOT_READY | ErrorKind::Interrupted) => {}
            // The last words of the peer can still be read, an ERROR perhaps.
            Err(_) => session.handle_write_failed(),
        }
    }
    let wait = if write { Some(MOMENT) } else { wait.map(|wait| wait.max(MOMENT)) };
    if !read {
        // Reading is suspended until the application has answered, which it does in `handle`.
        thread::sleep(wait.unwrap_or(MOMENT));
        return Ok(());
    }
    socket.set_read_timeout(wait)?;
    let mut chunk = [0; 4096];
    match socket.read(&mut chunk)? {
        0 => session.handle_eof(),
        count => session.receive(&chunk[..count]),
    }
    Ok(())
}
