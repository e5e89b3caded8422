//! The loop for a blocking TCP socket, ready to use. Another thread can wake it.
//!
//! This is the only module that touches a socket, a clock or a thread. It needs the feature `std`.
//!
//! ```
//! use std::net::TcpStream;
//! use std::time::Instant;
//!
//! use stomp_proto::blocking::Driver;
//! use stomp_proto::client::{Event, SendRequest};
//! use stomp_proto::{Client, ClientConfig, CloseReason};
//! # use stomp_proto::server::{self, ConnectResponse, Server, ServerConfig};
//! # let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
//! # let address = listener.local_addr()?;
//! # std::thread::spawn(move || {
//! #     let server = Server::<_, ()>::new(ServerConfig::new(), Instant::now());
//! #     let mut driver = Driver::new(server, listener.accept().unwrap().0).unwrap();
//! #     while let Some(event) = driver.next_event() {
//! #         match event {
//! #             server::Event::Connect { responder, .. } => {
//! #                 driver.session().accept(responder, &ConnectResponse::new("s")).unwrap()
//! #             }
//! #             server::Event::Disconnect { responder, .. } => driver.session().confirm(responder),
//! #             _ => {}
//! #         }
//! #     }
//! # });
//!
//! let socket = TcpStream::connect(address)?;
//! let mut driver = Driver::new(Client::new(ClientConfig::new("/"), Instant::now())?, socket)?;
//! while let Some(event) = driver.next_event() {
//!     match event {
//!         Event::Connected(_) => {
//!             driver.session().send(&SendRequest::new("/queue/a").body("hello"))?;
//!             driver.session().disconnect(Instant::now())?;
//!         }
//!         Event::Closed(reason) => assert_eq!(reason, CloseReason::Disconnected),
//!         _ => {}
//!     }
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::fmt;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Instant;

use crate::session::{Io, Session};

/// Bytes of one read.
const READ_LEN: usize = 64 << 10;

/// How long a write may block. Two ends that both write for as long as it takes would wait for each other.
const WRITE_TIMEOUT: Duration = Duration::from_millis(5);

/// What a socket reports when its own timeout has passed. On Unix, `TimedOut` means a dead connection.
const NOT_READY: ErrorKind =
    if cfg!(windows) { ErrorKind::TimedOut } else { ErrorKind::WouldBlock };

/// Drives a [`Client`](crate::Client) or a [`Server`](crate::Server) over a TCP socket.
///
/// It starts one thread, which only reads the socket. Everything else happens in your calls, heart-beats too.
/// Dropping the driver closes the connection and ends the thread.
pub struct Driver<S> {
    session: S,
    socket: Socket,
    /// The read buffer, unless the reader has it. Without it the reader waits: that is back-pressure.
    buffer: Option<Box<[u8]>>,
    to_reader: Sender<Box<[u8]>>,
    inputs: Receiver<Input>,
    waker: Waker,
    /// After a write that blocked while input waited, reading gets the same time.
    reads_until: Instant,
    error: Option<io::Error>,
}

/// Makes [`Driver::complete_io`] return, from any thread.
#[derive(Clone, Debug)]
pub struct Waker {
    inputs: Sender<Input>,
    /// Whether a wake-up waits in the channel, so that they do not pile up.
    is_pending: Arc<AtomicBool>,
}

enum Input {
    Read(Box<[u8]>, io::Result<usize>),
    Wake,
}

/// Ends the read that the reader waits in.
struct Socket(Arc<TcpStream>);

impl<S: Session<Instant = Instant>> Driver<S> {
    /// Takes a session and its connected socket. It sets the socket's mode, its timeouts and `TCP_NODELAY`.
    ///
    /// # Errors
    ///
    /// The socket refuses an option, or no thread can be started.
    pub fn new(session: S, socket: TcpStream) -> io::Result<Self> {
        socket.set_nonblocking(false)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(None)?;
        socket.set_write_timeout(Some(WRITE_TIMEOUT))?;
        let socket = Socket(Arc::new(socket));
        let (to_reader, buffers) = channel::<Box<[u8]>>();
        let (to_driver, inputs) = channel();
        let waker = Waker { inputs: to_driver.clone(), is_pending: Arc::default() };
        let reader = Arc::clone(&socket.0);
        thread::Builder::new().name("stomp-reader".into()).spawn(move || {
            buffers.into_iter().try_for_each(|mut buffer| {
                let result = (&*reader).read(&mut buffer);
                to_driver.send(Input::Read(buffer, result))
            })
        })?;
        let buffer = Some(alloc::vec![0; READ_LEN].into());
        Ok(Self {
            session,
            socket,
            buffer,
            to_reader,
            inputs,
            waker,
            reads_until: Instant::now(),
            error: None,
        })
    }

    /// The session, for requests and answers. The next call that waits writes them.
    pub fn session(&mut self) -> &mut S {
        &mut self.session
    }

    /// Closes the connection and returns the session, for [`Client::reconnect`](crate::Client::reconnect).
    pub fn into_session(self) -> S {
        self.session
    }

    /// A handle for other threads. They put their work into a channel of yours, and then wake the loop.
    pub fn waker(&self) -> Waker {
        self.waker.clone()
    }

    /// The first error of the socket: the cause of a [`CloseReason::Lost`](crate::CloseReason::Lost).
    pub fn error(&self) -> Option<&io::Error> {
        self.error.as_ref()
    }

    /// Waits for the next event; `None`: the session is finished. A [`Waker`] does not end this wait.
    pub fn next_event(&mut self) -> Option<S::Event> {
        loop {
            let event = self.session.poll_event(Instant::now());
            if event.is_some() || !self.complete_io() {
                return event;
            }
        }
    }

    /// One turn of the loop: writes, or waits for input, a deadline or a [`Waker`]. `false`: the session is
    /// finished. Before each call, poll the events of the session and take the work of other threads.
    #[must_use = "`false` ends the loop"]
    pub fn complete_io(&mut self) -> bool {
        let (read, write, deadline) = match self.session.poll_io(Instant::now()) {
            Io::Wait { read, write, deadline } => (read, write, deadline),
            Io::CloseWrite => {
                let result = self.socket.0.shutdown(Shutdown::Write);
                self.check(result, S::handle_write_failed);
                return true;
            }
            Io::Finished => return false,
        };
        if let Some(buffer) = self.buffer.take_if(|_| read) {
            // The reader lives as long as this sender.
            let _ = self.to_reader.send(buffer);
        }
        let start = Instant::now();
        let first = if write && start < self.reads_until {
            self.inputs.recv_timeout(self.reads_until - start).ok()
        } else if write {
            let result = self.session.outbox().write_to(&mut &*self.socket.0);
            self.check(result, S::handle_write_failed);
            let input = self.inputs.try_recv().ok();
            if matches!(input, Some(Input::Read(..))) && start.elapsed() >= WRITE_TIMEOUT {
                self.reads_until = Instant::now() + WRITE_TIMEOUT;
            }
            input
        } else if let Some(deadline) = deadline {
            self.inputs.recv_timeout(deadline.saturating_duration_since(start)).ok()
        } else {
            self.inputs.recv().ok()
        };
        // At most one read and one wake-up wait.
        for input in [first, self.inputs.try_recv().ok()].into_iter().flatten() {
            let Input::Read(buffer, result) = input else {
                // A swap, to see what was done before a `wake` that found the flag set.
                self.waker.is_pending.swap(false, Ordering::AcqRel);
                continue;
            };
            match self.check(result, S::handle_lost) {
                Some(0) => self.session.handle_eof(),
                Some(len) => self.session.receive(buffer.get(..len).unwrap_or_default()),
                None => {}
            }
            self.buffer = Some(buffer);
        }
        true
    }

    /// Tells the session of an error of the socket, unless the call only has to be repeated.
    fn check<T>(&mut self, result: io::Result<T>, tell: fn(&mut S)) -> Option<T> {
        match result {
            Ok(value) => return Some(value),
            Err(error) if matches!(error.kind(), NOT_READY | ErrorKind::Interrupted) => {}
            Err(error) => {
                tell(&mut self.session);
                self.error.get_or_insert(error);
            }
        }
        None
    }
}

impl Waker {
    /// Ends the present or the next wait of [`Driver::complete_io`]. It never blocks, and does nothing after the
    /// driver was dropped.
    pub fn wake(&self) {
        if !self.is_pending.swap(true, Ordering::AcqRel) {
            let _ = self.inputs.send(Input::Wake);
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

impl<S: fmt::Debug> fmt::Debug for Driver<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Without the buffer, because it can contain credentials.
        f.debug_struct("Driver").field("session", &self.session).finish_non_exhaustive()
    }
}
