//! A message to send, and the SEND that it becomes on each server.

use bytes::Bytes;
use stomp_proto::client::SendRequest;
use stomp_proto::codec::ContentLength;

use super::{OwnedHeaders, Peer, value_of};

pub(crate) struct OutgoingMessage {
    pub(crate) destination: String,
    pub(crate) headers: OwnedHeaders,
    pub(crate) body: Bytes,
    pub(crate) content_length: ContentLength,
    /// Whether `content-length` is written even for an empty body, whatever `content_length` says.
    pub(crate) always_has_length: bool,
    /// The caller's choice or the client's default. See also [`Self::has_relay_receipt`].
    pub(crate) has_receipt: bool,
    relay_receipt: RelayReceipt,
    /// Whether this is the copy of a topic's message to [what may be its queue](crate::Undeliverable::TopicQueue).
    pub(crate) may_miss_topic_queue: bool,
}

/// Whether a message asks for a receipt if it goes through Spring's relay.
#[derive(Clone, Copy)]
enum RelayReceipt {
    /// If the relay usually passes on its destination, and the client has no setting for receipts.
    ByDefault,
    /// Only if `has_receipt` is set.
    AsChosen,
    Always,
}

impl OutgoingMessage {
    pub(crate) fn new(destination: String, has_receipt: bool) -> Self {
        Self {
            destination,
            headers: Vec::new(),
            body: Bytes::new(),
            content_length: ContentLength::Automatic,
            always_has_length: false,
            has_receipt,
            relay_receipt: RelayReceipt::ByDefault,
            may_miss_topic_queue: false,
        }
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        value_of(&self.headers, name)
    }

    pub(crate) fn choose_receipt(&mut self, has_receipt: bool) {
        self.has_receipt = has_receipt;
        self.relay_receipt = RelayReceipt::AsChosen;
    }

    /// Asks a relay's broker for a receipt, whatever the client's setting is.
    pub(crate) fn require_relay_receipt(&mut self) {
        self.relay_receipt = RelayReceipt::Always;
    }

    /// Returns whether the message asks for a receipt because it goes through Spring's relay. Only the
    /// session that queues it can know that.
    pub(crate) fn has_relay_receipt(&self, peer: &Peer) -> bool {
        match self.relay_receipt {
            RelayReceipt::ByDefault => peer.relay_confirms(&self.destination),
            RelayReceipt::AsChosen => false,
            RelayReceipt::Always => peer.has_relay(),
        }
    }

    /// Builds the request for this server. `body` is a copy of the message's own.
    pub(crate) fn request(&self, peer: &Peer, body: Bytes) -> SendRequest<'_> {
        let (destination, routing_type) = peer.route(&self.destination);
        let mut request = SendRequest::new(destination).body(body);
        request = if self.always_has_length {
            request.always_content_length()
        } else {
            request.content_length(self.content_length)
        };
        if let Some(content_type) = peer.content_type(destination, &self.body)
            && self.header("content-type").is_none()
        {
            request = request.header("content-type", content_type);
        }
        if let Some(routing_type) = routing_type
            && self.header("destination-type").is_none()
        {
            request = request.header("destination-type", routing_type);
        }
        let persistent = self.header("persistent");
        // Unlike the core, this also covers an unidentified server. It precedes the caller's headers,
        // because RabbitMQ lets only a later `durable` override it.
        if persistent.is_none() {
            request = request.header("persistent", "true");
        }
        // Without the header the message is not persistent either, but its queue is an ordinary one.
        let omits_persistent = persistent.is_some_and(|value| value.eq_ignore_ascii_case("false"))
            && peer.broker().declares_with_persistent;
        if omits_persistent {
            request = request.remove_header("persistent");
        }
        for (name, value) in &self.headers {
            if !(omits_persistent && name == "persistent") {
                request = request.header(name, value);
            }
        }
        request
    }
}
