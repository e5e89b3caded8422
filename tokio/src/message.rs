//! A message of a subscription.

use core::fmt;
use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use stomp_proto::Headers;

use crate::command::{Action, Settlement, ack_error, owned};
use crate::driver::Shared;
use crate::error::Error;
use crate::inbox::Delivery;
use crate::send::Send;
use crate::unacked::Verdict;

/// A message of a subscription.
///
/// In the modes `client` and `client-individual` it is acknowledged with [`Message::ack`] or
/// [`Message::nack`]. A message that is dropped is not acknowledged: the broker delivers it again after the
/// session.
pub struct Message {
    delivery: Delivery,
    shared: Arc<Shared>,
}

impl Message {
    pub(crate) fn new(delivery: Delivery, shared: Arc<Shared>) -> Self {
        Self { delivery, shared }
    }

    /// The body. It shares the read buffer (16 KiB or more) and keeps it in memory. To keep a small body for
    /// long, copy it with [`Bytes::copy_from_slice`].
    #[must_use]
    pub fn body(&self) -> &Bytes {
        self.delivery.frame.body()
    }

    /// The destination.
    #[must_use]
    pub fn destination(&self) -> Cow<'_, str> {
        self.header("destination").unwrap_or_default()
    }

    /// The value of the first header of that name.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<Cow<'_, str>> {
        self.delivery.frame.headers().get(name)
    }

    /// All headers.
    #[must_use]
    pub fn headers(&self) -> Headers<'_> {
        self.delivery.frame.headers()
    }

    /// Whether the message needs an acknowledgement, and its session has ended. A queue delivers such a
    /// message again, so a worker can skip it.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        let Some((_, ticket)) = &self.delivery.ack else { return false };
        let state = self.shared.state.borrow();
        !state.is_connected() || state.sessions != ticket.session || ticket.is_stale()
    }

    /// The reply to a [request](crate::Client::request): a message to its `reply-to`, with its
    /// `correlation-id`. `None` if it has no `reply-to`.
    #[must_use]
    pub fn reply(&self) -> Option<Send<'_>> {
        let reply = Send::new(&self.shared, self.header("reply-to")?.into_owned());
        Some(match self.header("correlation-id") {
            Some(id) => reply.header("correlation-id", id),
            None => reply,
        })
    }

    /// Acknowledges the message; in the mode `client` all earlier ones of the subscription too. Done when the
    /// ACK is queued, so call [`disconnect`](crate::Client::disconnect) before the program ends.
    /// In the mode `auto` it does nothing.
    ///
    /// # Errors
    ///
    /// [`Error::ConnectionLost`]: the session of the message has ended, and the broker delivers it again.
    pub async fn ack(&self) -> Result<(), Error> {
        self.settle(&self.shared, Verdict::Ack, &[], Action::Settle).await
    }

    /// Tells the broker that the message was not consumed. Otherwise like [`Message::ack`].
    ///
    /// RabbitMQ delivers it again at once, so a message that always fails comes back for ever. Use
    /// [`Message::nack_with`] to get rid of it.
    ///
    /// # Errors
    ///
    /// Those of [`Message::ack`].
    pub async fn nack(&self) -> Result<(), Error> {
        self.nack_with(&[]).await
    }

    /// [`Message::nack`] with headers. After `&[("requeue", "false")]` RabbitMQ drops the message, or moves it
    /// to the dead-letter exchange of its queue.
    ///
    /// # Errors
    ///
    /// Those of [`Message::ack`].
    pub async fn nack_with(&self, headers: &[(&str, &str)]) -> Result<(), Error> {
        self.settle(&self.shared, Verdict::Nack, headers, Action::Settle).await
    }

    /// Acknowledges through `client`, which must be the one that received the message.
    pub(crate) async fn settle(
        &self,
        client: &Arc<Shared>,
        verdict: Verdict,
        headers: &[(&str, &str)],
        action: impl FnOnce(Settlement) -> Action,
    ) -> Result<(), Error> {
        let Some((token, ticket)) = self.delivery.ack.clone() else { return Ok(()) };
        if !Arc::ptr_eq(client, &self.shared) {
            return Err(Error::ConnectionLost);
        }
        let settlement = Settlement { verdict, headers: owned(headers), token, ticket };
        client.call(action(settlement)).await.map_err(ack_error)
    }

    /// Queues the ACK without waiting. Afterwards the message behaves as in `auto` mode.
    pub(crate) fn ack_in_background(&mut self) {
        let is_stale = self.is_stale();
        if let Some((token, ticket)) = self.delivery.ack.take_if(|_| !is_stale) {
            let ack = Settlement { verdict: Verdict::Ack, headers: Vec::new(), token, ticket };
            self.shared.post(Action::Settle(ack));
        }
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.delivery.frame.fmt(f)
    }
}
