//! What a SEND needs on each server, so that a confirmed message is kept and arrives intact.

use super::Peer;
use crate::error::Undeliverable;

const BINARY_TYPE: &str = "application/octet-stream";

/// The first segments of the destinations that Spring applications usually leave to their broker.
const BROKER_PREFIXES: [&str; 8] =
    ["topic", "queue", "user", "exchange", "amq", "temp-queue", "reply-queue", "remote-temp-queue"];

/// The destinations that Spring's relay usually passes to its broker, which confirms them.
const RELAYED_PREFIXES: [&str; 4] = ["/queue/", "/topic/", "/exchange/", "/amq/queue/"];

impl Peer {
    /// Returns the name to write for a destination, and the routing type that Artemis needs for it.
    pub(crate) fn route<'a>(&self, destination: &'a str) -> (&'a str, Option<&'static str>) {
        if !self.broker().has_routing_types {
            return (destination, None);
        }
        // `ADDRESS::QUEUE` can be the queue of a topic.
        if destination.starts_with("/queue/") && !destination.contains("::") {
            return (destination, Some("ANYCAST"));
        }
        // Artemis shows a JMS `reply-to` with a scheme, but does not read that scheme itself.
        match destination.split_once("://") {
            Some(("queue" | "temp-queue", name)) => (name, Some("ANYCAST")),
            Some(("topic" | "temp-topic", name)) => (name, Some("MULTICAST")),
            _ => (destination, None),
        }
    }

    /// Returns whether a SEND asks for a receipt only because a broker behind Spring will confirm it.
    pub(crate) fn relay_confirms(&self, destination: &str) -> bool {
        self.has_relay
            && self.receipts.is_none()
            && RELAYED_PREFIXES.iter().any(|prefix| destination.starts_with(prefix))
    }

    /// Returns whether COMMIT has to wait for the receipts of the transaction's SENDs. A relay can let
    /// it overtake one of them.
    pub(crate) fn confirms_sends_before_commit(&self) -> bool {
        let broker = self.broker();
        broker.commits_after_refusal || (self.has_relay && broker.discards_sends_after_commit)
    }

    /// Returns the `content-type` that a SEND without one needs, if any.
    pub(crate) fn content_type(&self, destination: &str, body: &[u8]) -> Option<&'static str> {
        self.needs_binary_type(destination, body).then_some(BINARY_TYPE)
    }

    /// Fails if the server would drop or corrupt a body without reporting that.
    pub(crate) fn check_body(
        &self,
        destination: &str,
        headers: &[(String, String)],
        body: &[u8],
    ) -> Result<(), Undeliverable> {
        if self.is_websocket && self.endpoint().ignores_binary_websocket && !is_utf8(body) {
            return Err(Undeliverable::BinaryOverWebSocket);
        }
        // Behind a relay, the broker's other clients get the body intact with any type.
        if self.has_relay || !self.needs_binary_type(destination, body) {
            return Ok(());
        }
        match headers.iter().find(|(name, _)| name == "content-type") {
            Some((_, own)) if !is_binary_type(own) => Err(Undeliverable::BinaryWithOtherType),
            _ => Ok(()),
        }
    }

    /// Any other destination than a broker's may lead to a Spring controller. There the type selects
    /// the converter, and Spring only logs that it has none for the controller's parameter.
    fn needs_binary_type(&self, destination: &str, body: &[u8]) -> bool {
        self.endpoint().needs_binary_type && has_broker_prefix(destination) && !is_utf8(body)
    }
}

/// Compares the whole segment, because `/topics` or `/users` can lead to a controller.
fn has_broker_prefix(destination: &str) -> bool {
    let path = destination.strip_prefix('/').unwrap_or(destination);
    path.split('/').next().is_some_and(|segment| BROKER_PREFIXES.contains(&segment))
}

fn is_binary_type(content_type: &str) -> bool {
    let (essence, _parameters) = content_type.split_once(';').unwrap_or((content_type, ""));
    essence.trim().eq_ignore_ascii_case(BINARY_TYPE)
}

fn is_utf8(body: &[u8]) -> bool {
    core::str::from_utf8(body).is_ok()
}
