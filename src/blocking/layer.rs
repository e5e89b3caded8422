//! The stream that the driver uses: the TCP socket itself, or a TLS library on top of it.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The maximum number of bytes that a [`Socket`] buffers. This is well above what one write of
/// rustls produces. Apple's Secure Transport can exceed it, because it encrypts a whole write at
/// once. It queues what the socket refuses, and its `flush` does not empty that queue.
const MAX_UNSENT_LEN: usize = 256 << 10;

/// Small chunks are copied into one write of up to this many bytes.
const GATHER_LEN: usize = 64 << 10;

/// A non-blocking stream. Any method can fail with `WouldBlock`.
pub(super) trait Layer: Send {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize>;
    fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize>;
    fn flush(&mut self) -> io::Result<()>;
    fn close(&mut self) -> io::Result<()>;

    /// Returns whether this is the socket itself, without a stream on top.
    fn is_plain(&self) -> bool;

    /// Makes the socket under a stream fail with `WouldBlock` once it has read `len` more bytes.
    fn limit_reads(&mut self, _len: Option<usize>) {}
}

/// The TCP socket without a stream on top.
pub(super) struct Plain {
    tcp: Arc<TcpStream>,
    gathered: Vec<u8>,
}

impl Plain {
    pub(super) fn new(tcp: &Arc<TcpStream>) -> Self {
        Self { tcp: Arc::clone(tcp), gathered: Vec::new() }
    }
}

impl Layer for Plain {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (&*self.tcp).read(buffer)
    }

    /// `write_vectored` would raise SIGPIPE after the peer has left, which kills a host that does
    /// not ignore it, such as a C program. `write` suppresses the signal.
    fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        if let [first, rest @ ..] = slices
            && (rest.is_empty() || first.len() >= GATHER_LEN)
        {
            return (&*self.tcp).write(first);
        }
        self.gathered.clear();
        for slice in slices {
            let capacity = GATHER_LEN - self.gathered.len();
            self.gathered.extend_from_slice(slice.get(..capacity).unwrap_or(slice));
        }
        (&*self.tcp).write(&self.gathered)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn close(&mut self) -> io::Result<()> {
        self.tcp.shutdown(Shutdown::Write)
    }

    fn is_plain(&self) -> bool {
        true
    }
}

/// The caller's stream, with a second handle to the socket under it.
pub(super) struct Wrapped<T> {
    stream: T,
    socket: Socket,
    close: Option<fn(&mut T)>,
}

impl<T> Wrapped<T> {
    pub(super) fn new(
        tcp: &Arc<TcpStream>,
        open: impl FnOnce(Socket) -> io::Result<T>,
        close: fn(&mut T),
    ) -> io::Result<Self> {
        let shared = Arc::default();
        let socket = || Socket { tcp: Arc::clone(tcp), shared: Arc::clone(&shared) };
        Ok(Self { stream: open(socket())?, socket: socket(), close: Some(close) })
    }
}

impl<T: Read + Write + Send> Layer for Wrapped<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.read(buffer)
    }

    fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.stream.write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        let flushed = self.stream.flush();
        let mut shared = self.socket.send_buffered();
        match shared.error.take() {
            Some(error) => Err(error),
            None if shared.unsent.is_empty() => flushed,
            None => flushed.and(Err(ErrorKind::WouldBlock.into())),
        }
    }

    fn close(&mut self) -> io::Result<()> {
        if let Some(close) = self.close.take() {
            close(&mut self.stream);
        }
        self.flush()?;
        self.socket.tcp.shutdown(Shutdown::Write)
    }

    fn is_plain(&self) -> bool {
        false
    }

    fn limit_reads(&mut self, len: Option<usize>) {
        self.socket.lock().read_limit = len;
    }
}

/// The TCP socket that [`Driver::with_stream`](super::Driver::with_stream) gives to a TLS library.
///
/// It buffers what the operating system does not accept at once, and reports write errors to the
/// driver rather than to the library. A TLS stream may otherwise refuse to read while it cannot
/// write, which would deadlock two busy peers and hide a final ERROR frame.
pub struct Socket {
    tcp: Arc<TcpStream>,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Default)]
struct Shared {
    unsent: VecDeque<u8>,
    /// The first write error.
    error: Option<io::Error>,
    /// The bytes that remain of [`Layer::limit_reads`].
    read_limit: Option<usize>,
}

impl Socket {
    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes buffered bytes until the socket would block, and returns what remains.
    fn send_buffered(&self) -> MutexGuard<'_, Shared> {
        let mut shared = self.lock();
        while !shared.unsent.is_empty() {
            match (&*self.tcp).write(shared.unsent.as_slices().0) {
                Ok(len @ 1..) => {
                    shared.unsent.drain(..len);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                result => {
                    shared.unsent.clear();
                    shared.error.get_or_insert(result.err().unwrap_or(ErrorKind::WriteZero.into()));
                }
            }
        }
        shared
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Write before reading, because in a TLS handshake the peer answers only after it has all
        // of our bytes.
        if self.send_buffered().read_limit == Some(0) {
            return Err(ErrorKind::WouldBlock.into());
        }
        let len = (&*self.tcp).read(buffer)?;
        if let Some(limit) = &mut self.lock().read_limit {
            *limit = limit.saturating_sub(len);
        }
        Ok(len)
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut shared = self.send_buffered();
        let capacity = MAX_UNSENT_LEN - shared.unsent.len();
        if capacity == 0 {
            return Err(ErrorKind::WouldBlock.into());
        }
        let bytes = bytes.get(..capacity).unwrap_or(bytes);
        shared.unsent.extend(bytes);
        drop(shared);
        drop(self.send_buffered());
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Socket").field("tcp", &self.tcp).finish_non_exhaustive()
    }
}
