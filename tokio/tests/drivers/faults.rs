//! A stream that misbehaves in a chosen way, for blocking and async drivers alike.

use std::io::{self, ErrorKind, Read, Write};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// The kind of every injected error. A loopback socket never reports it.
pub(crate) const INJECTED: ErrorKind = ErrorKind::NetworkDown;

/// How a stream misbehaves. A number is the stream offset at which the fault occurs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Fault {
    None,
    /// Sends nothing until it is flushed.
    Buffering,
    /// Reads and writes one byte per call.
    OneByte,
    Eof(usize),
    ReadError(usize),
    WriteError(usize),
    FlushError(usize),
}

pub(crate) struct Faulty<T> {
    pub(crate) inner: T,
    fault: Fault,
    read: usize,
    written: usize,
    buffer: Vec<u8>,
}

impl<T> Faulty<T> {
    pub(crate) fn new(inner: T, fault: Fault) -> Self {
        Self { inner, fault, read: 0, written: 0, buffer: Vec::new() }
    }
}

impl<T: Read> Read for Faulty<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let max = buffer.len().min(match self.fault {
            Fault::Eof(at) if at == self.read => return Ok(0),
            Fault::ReadError(at) if at == self.read => return Err(INJECTED.into()),
            Fault::Eof(at) | Fault::ReadError(at) => at - self.read,
            Fault::OneByte => 1,
            _ => usize::MAX,
        });
        self.inner.read(&mut buffer[..max]).inspect(|len| self.read += len)
    }
}

impl<T: Write> Write for Faulty<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let max = bytes.len().min(match self.fault {
            Fault::Buffering => return self.buffer.write(bytes),
            Fault::WriteError(at) if at == self.written => return Err(INJECTED.into()),
            Fault::WriteError(at) => at - self.written,
            Fault::OneByte => 1,
            _ => usize::MAX,
        });
        self.inner.write(&bytes[..max]).inspect(|len| self.written += len)
    }

    fn flush(&mut self) -> io::Result<()> {
        if matches!(self.fault, Fault::FlushError(at) if self.written > at) {
            return Err(INJECTED.into());
        }
        while !self.buffer.is_empty() {
            let len = self.inner.write(&self.buffer)?;
            self.buffer.drain(..len);
        }
        self.inner.flush()
    }
}

/// A tokio socket with the interface of a non-blocking `std` one.
pub(crate) struct TokioSocket(pub(crate) TcpStream);

impl Read for TokioSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl Write for TokioSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Faulty<TokioSocket> {
    fn poll_retry<R>(
        &mut self,
        mut poll_ready: impl FnMut(&TcpStream) -> Poll<io::Result<()>>,
        mut call: impl FnMut(&mut Self) -> io::Result<R>,
    ) -> Poll<io::Result<R>> {
        loop {
            match to_poll(call(self)) {
                Poll::Pending => ready!(poll_ready(&self.inner.0))?,
                ready @ Poll::Ready(_) => return ready,
            }
        }
    }
}

impl AsyncRead for Faulty<TokioSocket> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll_retry(
            |socket| socket.poll_read_ready(cx),
            |stream| stream.read(buffer.initialize_unfilled()),
        )
        .map_ok(|len| buffer.advance(len))
    }
}

impl AsyncWrite for Faulty<TokioSocket> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_retry(|socket| socket.poll_write_ready(cx), |stream| stream.write(bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_retry(|socket| socket.poll_write_ready(cx), Write::flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner.0).poll_shutdown(cx)
    }
}

pub(crate) fn to_poll<T>(result: io::Result<T>) -> Poll<io::Result<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Poll::Pending,
        result => Poll::Ready(result),
    }
}
