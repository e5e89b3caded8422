//! A client and a server in memory with a virtual clock, for tests of your own code.
//!
//! ```
//! use core::time::Duration;
//!
//! use stomp_proto::server::ConnectResponse;
//! use stomp_proto::testing::{Pair, PairEvent};
//! use stomp_proto::{ClientConfig, ServerConfig, client, server};
//!
//! let mut pair = Pair::<_>::new(ClientConfig::new("/"), ServerConfig::new(), Duration::ZERO)?;
//! let mut orders = Vec::new();
//! // An hour passes at once.
//! while let Some(event) = pair.next_event(Duration::from_secs(3600)) {
//!     match event {
//!         PairEvent::Server(server::Event::Connect { responder, .. }) => {
//!             pair.server.accept(responder, &ConnectResponse::new("session-1"))?;
//!         }
//!         PairEvent::Client(client::Event::Connected(_)) => {
//!             pair.client.send(&client::SendRequest::new("/queue/orders").body("tea"))?;
//!         }
//!         PairEvent::Server(server::Event::Send { frame, responder }) => {
//!             orders.push(frame.body().clone());
//!             pair.server.confirm(responder);
//!         }
//!         other => panic!("{other:?}"),
//!     }
//! }
//! assert_eq!(orders, ["tea"]);
//! # Ok::<(), Box<dyn core::error::Error>>(())
//! ```

use bytes::Buf;

use crate::client::{self, Client, ClientConfig};
use crate::server::{self, Server, ServerConfig};
use crate::session::connection::Connection;
use crate::session::{Instant, Io, UsageError};

/// The two ends of one connection. Bytes take no time on it.
///
/// `I` is the clock, which is never read: `std::time::Instant` serves as well as `Duration`. To break the
/// connection, call `handle_lost` on one end. To connect again, call [`Client::reconnect`] and put a new
/// [`Server`] in.
#[derive(Debug)]
#[non_exhaustive]
pub struct Pair<I, T = ()> {
    /// The client.
    pub client: Client<I>,
    /// The server.
    pub server: Server<I, T>,
    /// The virtual time. Moving it forward pauses both ends. To play one end that hangs, set `is_stalled`.
    pub now: I,
    /// While this is set, nothing gets from one end to the other, and neither end is told so.
    pub is_stalled: bool,
}

/// An event of one end of a [`Pair`].
#[derive(Debug)]
pub enum PairEvent<T = ()> {
    /// Of the client.
    Client(client::Event),
    /// Of the server.
    Server(server::Event<T>),
}

impl<I: Instant, T> Pair<I, T> {
    /// A connection on which the client is about to send CONNECT.
    ///
    /// # Errors
    ///
    /// Those of [`Client::new`].
    pub fn new(client: ClientConfig, server: ServerConfig, now: I) -> Result<Self, UsageError> {
        let (client, server) = (Client::new(client, now)?, Server::new(server, now));
        Ok(Self { client, server, now, is_stalled: false })
    }

    /// Moves bytes, and the clock from deadline to deadline, until one end has an event. `None`: there is none
    /// until the time `until`, and the clock has come there. Pass [`now`](Self::now) to let no time pass.
    pub fn next_event(&mut self, until: I) -> Option<PairEvent<T>> {
        loop {
            if let Some(event) = self.client.poll_event(self.now) {
                return Some(PairEvent::Client(event));
            }
            if let Some(event) = self.server.poll_event(self.now) {
                return Some(PairEvent::Server(event));
            }
            let (client, server) = (self.client.poll_io(self.now), self.server.poll_io(self.now));
            if !self.is_stalled {
                let (near, far) = (&mut self.client.connection, &mut self.server.connection);
                let up = carry(near, client, far, server);
                let down = carry(far, server, near, client);
                if up || down {
                    continue;
                }
            }
            let deadlines = [client, server].into_iter().filter_map(|io| match io {
                Io::Wait { deadline, .. } => deadline,
                Io::CloseWrite => Some(self.now),
                Io::Finished => None,
            });
            let until = until.max(self.now);
            let next = deadlines.min().filter(|next| *next <= until);
            self.now = next.unwrap_or(until);
            next?;
        }
    }
}

/// Does in one direction what two drivers and their sockets would do. `false`: there was nothing to do.
fn carry<I: Instant>(
    from: &mut Connection<I>,
    writer: Io<I>,
    to: &mut Connection<I>,
    reader: Io<I>,
) -> bool {
    match (writer, reader) {
        (Io::Wait { write: true, .. }, Io::Wait { read: true, .. }) => {
            to.receive(from.outbox.chunk());
            from.outbox.advance(from.outbox.chunk().len());
        }
        (Io::Wait { write: true, .. }, Io::Finished) => from.handle_write_failed(),
        // Not at `CloseWrite`, which is said once and can fall into a stall.
        (_, Io::Wait { read: true, .. }) if from.is_closed() => to.handle_eof(),
        _ => return false,
    }
    true
}
