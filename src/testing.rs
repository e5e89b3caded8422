//! An in-memory client and server with a virtual clock, for testing your own code.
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
//! // The clock is virtual, so this hour takes no real time.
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
//!         PairEvent::Client(_)
//!         | PairEvent::Server(
//!             server::Event::Subscribe { .. }
//!             | server::Event::Unsubscribe { .. }
//!             | server::Event::Ack { .. }
//!             | server::Event::Nack { .. }
//!             | server::Event::Commit { .. }
//!             | server::Event::Releasable { .. }
//!             | server::Event::Disconnect { .. }
//!             | server::Event::Closed { .. },
//!         ) => panic!("unexpected {event:?}"),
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

/// A client and a server, connected in memory without latency.
///
/// `I` is the time type. The pair never reads a real clock, so `std::time::Instant` works as well
/// as `Duration`. To break the connection, call `handle_lost` on one end. To reconnect, call
/// [`Client::reconnect`] and replace the [`Server`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Pair<I, T = ()> {
    /// The client end of the connection.
    pub client: Client<I>,
    /// The server end of the connection.
    pub server: Server<I, T>,
    /// The virtual time. Advancing it yourself simulates a pause of both ends.
    pub now: I,
    /// While `true`, no bytes are transferred, which simulates a peer or a network that hangs.
    pub is_stalled: bool,
}

/// An event of one end of a [`Pair`].
#[derive(Debug)]
pub enum PairEvent<T = ()> {
    /// An event of the client.
    Client(client::Event),
    /// An event of the server.
    Server(server::Event<T>),
}

impl<I: Instant, T> Pair<I, T> {
    /// Creates a pair whose client has queued CONNECT.
    ///
    /// # Errors
    ///
    /// Fails if [`Client::new`] rejects the configuration.
    pub fn new(client: ClientConfig, server: ServerConfig, now: I) -> Result<Self, UsageError> {
        let client = Client::new(client, now)?;
        let server = Server::new(server, now);
        Ok(Self { client, server, now, is_stalled: false })
    }

    /// Transfers bytes and advances the clock until either end has an event.
    ///
    /// Returns `None` once the clock reaches `until` without one. Pass [`now`](Self::now) to keep
    /// the clock still.
    pub fn next_event(&mut self, until: I) -> Option<PairEvent<T>> {
        loop {
            if let Some(event) = self.client.poll_event(self.now) {
                return Some(PairEvent::Client(event));
            }
            if let Some(event) = self.server.poll_event(self.now) {
                return Some(PairEvent::Server(event));
            }
            let client = self.client.poll_io(self.now);
            let server = self.server.poll_io(self.now);
            if !self.is_stalled {
                let near = &mut self.client.connection;
                let far = &mut self.server.connection;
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

/// Transfers bytes, an EOF or a write error in one direction. Returns whether anything happened.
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
        // `CloseWrite` cannot trigger the EOF, because it is returned only once, perhaps during a
        // stall.
        (_, Io::Wait { read: true, .. }) if from.is_closed() => to.handle_eof(),
        _ => return false,
    }
    true
}
