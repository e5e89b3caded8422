//! Waits for a non-blocking socket, a deadline or another thread, using only `std`.
//!
//! `std` has no `poll`, so the portable way to wait is to retry after a short pause. Where
//! possible, a helper thread blocks in `peek` instead, which reports input at once and costs nothing
//! when idle. Socket timeouts are not an alternative: Winsock leaves the socket in an undefined state.

use alloc::sync::Arc;
use alloc::task::Wake;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::io::{self, ErrorKind};
use std::net::{Shutdown, TcpStream};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::Instant;

/// Whether the helper thread is known to work. On Windows `shutdown` does not interrupt its `peek`.
/// On FreeBSD `peek` holds the socket's receive lock, so the driver could not read.
pub(super) const USES_THREAD: bool =
    cfg!(any(target_os = "linux", target_os = "android", target_vendor = "apple"));

const MIN_PAUSE: Duration = Duration::from_micros(50);
const MAX_PAUSE: Duration = Duration::from_millis(5);

/// Waits for the socket of one connection.
pub(super) struct Waiter {
    socket: Arc<TcpStream>,
    watch: Arc<Watch>,
    /// Asks the helper thread, if there is one, to wait for input once.
    watcher: Option<SyncSender<()>>,
    /// The pause before the next retry. It doubles while no bytes move.
    pause: Duration,
    /// Whether the application has taken the socket, so that it must stay open.
    is_released: bool,
}

/// Lets other threads end a wait. A driver keeps the same one for all its connections.
#[derive(Debug)]
pub(super) struct Signal {
    wake_ups: SyncSender<()>,
    /// Whether the application has asked for a wake-up.
    pub(super) is_woken: AtomicBool,
}

/// The state that a waiter shares with its helper thread. Each connection has its own, because the
/// previous connection's thread can still be running.
#[derive(Default)]
struct Watch {
    is_watching: AtomicBool,
    /// The error that `peek` took from the socket. The lock is held during `peek`.
    peek_error: Mutex<Option<io::Error>>,
}

impl Waiter {
    pub(super) fn new(
        socket: Arc<TcpStream>,
        signal: &Arc<Signal>,
        uses_thread: bool,
    ) -> io::Result<Self> {
        ignore_reset(socket.set_read_timeout(None))?;
        socket.set_nonblocking(true)?;
        let watch = Arc::default();
        let watcher = uses_thread.then(|| spawn_watcher(&socket, &watch, signal)).transpose()?;
        Ok(Self { socket, watch, watcher, pause: MIN_PAUSE, is_released: false })
    }

    /// Waits until a blocked `read` or `write` is worth retrying. It can return early.
    pub(super) fn wait(
        &mut self,
        wake_ups: &Receiver<()>,
        read: bool,
        write: bool,
        deadline: Option<Instant>,
    ) -> io::Result<()> {
        let mut timeout =
            deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
        let watcher = if read { self.watcher.as_ref() } else { None };
        if write || (read && watcher.is_none()) {
            timeout = timeout.min(self.pause);
            self.pause = (self.pause * 2).min(MAX_PAUSE);
        }
        if let Some(watcher) = watcher {
            // Both threads share the socket's blocking mode. A `peek` that starts after the mode is
            // switched back merely returns early.
            self.socket.set_nonblocking(false)?;
            if !self.watch.is_watching.swap(true, Ordering::AcqRel) {
                let _ = watcher.send(());
            }
            let _ = wake_ups.recv_timeout(timeout);
            self.socket.set_nonblocking(true)?;
        } else if timeout > MAX_PAUSE {
            let _ = wake_ups.recv_timeout(timeout);
        } else if wake_ups.try_recv().is_err() {
            // On Windows, `sleep` has a much finer resolution than a timed wait.
            thread::sleep(timeout);
        }
        Ok(())
    }

    /// Returns a blocking handle to the socket, and leaves the connection open.
    pub(super) fn release(&mut self) -> io::Result<TcpStream> {
        let socket = self.socket.try_clone()?;
        socket.set_nonblocking(false)?;
        self.is_released = true;
        Ok(socket)
    }

    pub(super) fn note_progress(&mut self) {
        self.pause = MIN_PAUSE;
    }

    /// Checks that an EOF is real. A socket reports a reset only once, perhaps to the helper
    /// thread, and EOF from then on.
    pub(super) fn confirm_eof(&self) -> io::Result<()> {
        if self.watcher.is_some() {
            // TLS can end before TCP does, so the thread may still be blocked.
            let _ = self.socket.shutdown(Shutdown::Read);
        }
        self.watch.peek_error.lock().ok().and_then(|mut error| error.take()).map_or(Ok(()), Err)
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        if !self.is_released {
            // Ends the helper thread's `peek`.
            let _ = self.socket.shutdown(Shutdown::Both);
        }
    }
}

impl Signal {
    /// Creates a signal, and the receiver of its wake-ups for [`Waiter::wait`].
    pub(super) fn new() -> (Arc<Self>, Receiver<()>) {
        let (sender, receiver) = sync_channel(1);
        (Arc::new(Self { wake_ups: sender, is_woken: AtomicBool::new(false) }), receiver)
    }
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        // If the channel is full, a wake-up is already pending.
        let _ = self.wake_ups.try_send(());
    }
}

/// Ignores the refusal of an option by a socket that the peer has reset: `EINVAL` on macOS, and
/// `ECONNRESET` on FreeBSD. Reading that socket still gives its remaining input, and then the end.
pub(super) fn ignore_reset(result: io::Result<()>) -> io::Result<()> {
    match result.as_ref().map_err(io::Error::kind) {
        Err(ErrorKind::InvalidInput | ErrorKind::ConnectionReset) => Ok(()),
        _ => result,
    }
}

fn spawn_watcher(
    socket: &Arc<TcpStream>,
    watch: &Arc<Watch>,
    signal: &Arc<Signal>,
) -> io::Result<SyncSender<()>> {
    let socket = Arc::clone(socket);
    let watch = Arc::clone(watch);
    let signal = Arc::clone(signal);
    let (sender, requests) = sync_channel(1);
    thread::Builder::new().name("stomp-reader".into()).spawn(move || {
        for () in requests {
            if let Ok(mut slot) = watch.peek_error.lock() {
                let error = socket.peek(&mut [0]).err().filter(|error| {
                    !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
                });
                *slot = slot.take().or(error);
            }
            watch.is_watching.store(false, Ordering::Release);
            signal.wake_by_ref();
        }
    })?;
    Ok(sender)
}
