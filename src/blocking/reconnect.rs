//! Moves a client's driver to a new connection.

use alloc::vec::Vec;
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Instant;

use super::transport::StdTransport;
use super::{Driver, Socket, new_schedule};
use crate::client::{Client, ClientConfig, Unconfirmed};
use crate::driver::Link;

impl Driver<Client> {
    /// Closes the connection, and starts the client's next session on `socket`. Returns the old
    /// session's [unconfirmed](Client::unconfirmed) requests, which you may need to send again.
    ///
    /// This calls [`Client::reconnect`], so it works in any state, discards unwritten output and
    /// unpolled input, and restores the subscriptions. It does not wait for the broker: the next event
    /// is `Connected`, or `Closed` if the login fails.
    ///
    /// The driver's [`Waker`](super::Waker)s keep working, and a wake-up during the outage is not lost.
    ///
    /// # Errors
    ///
    /// * [`ErrorKind::InvalidInput`]: the driver has a [stream](Self::with_stream), so a plain socket
    ///   would send the passcode without TLS. Call [`reconnect_with_stream`](Self::reconnect_with_stream).
    /// * [`ErrorKind::InvalidInput`] with a [`RequestError`](crate::RequestError) inside:
    ///   [`Client::reconnect`] has refused `config`.
    /// * Any error of [`new`](Self::new).
    ///
    /// The driver then keeps its session and its connection, and `socket` is closed.
    pub fn reconnect(
        &mut self,
        config: ClientConfig,
        socket: TcpStream,
    ) -> io::Result<Vec<Unconfirmed>> {
        if !self.link.transport().is_plain() {
            let message = "this driver has a stream, such as TLS; call `reconnect_with_stream`";
            return Err(io::Error::new(ErrorKind::InvalidInput, message));
        }
        let transport = StdTransport::plain(socket, &self.waker.0)?;
        self.start_session(config, transport)
    }

    /// Reconnects like [`reconnect`](Self::reconnect), over a stream that wraps `socket`, usually for
    /// TLS. `open` and `close` are used as in [`with_stream`](Self::with_stream).
    ///
    /// The driver need not have had a stream before. The previous stream is dropped without a call of
    /// its `close`.
    ///
    /// # Errors
    ///
    /// * [`ErrorKind::InvalidInput`] with a [`RequestError`](crate::RequestError) inside:
    ///   [`Client::reconnect`] has refused `config`.
    /// * Any error of [`with_stream`](Self::with_stream).
    ///
    /// The driver then keeps its session and its connection, and `socket` is closed.
    pub fn reconnect_with_stream<T: Read + Write + Send + 'static>(
        &mut self,
        config: ClientConfig,
        socket: TcpStream,
        open: impl FnOnce(Socket) -> io::Result<T>,
        close: fn(&mut T),
    ) -> io::Result<Vec<Unconfirmed>> {
        let transport = StdTransport::with_stream(socket, &self.waker.0, open, close)?;
        self.start_session(config, transport)
    }

    /// The transport is built first, because the end of the old session cannot be undone.
    fn start_session(
        &mut self,
        config: ClientConfig,
        transport: StdTransport,
    ) -> io::Result<Vec<Unconfirmed>> {
        let unconfirmed = self
            .session
            .reconnect(config, Instant::now())
            .map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))?;
        self.link = Link::new(transport);
        self.schedule = new_schedule();
        Ok(unconfirmed)
    }
}
