//! The headers with which a SUBSCRIBE describes its queue to RabbitMQ and `stomp-broker`.

use super::value_of;

/// What the headers set. `None` leaves a flag to the server.
pub(super) struct QueueFlags {
    pub(super) durable: Option<bool>,
    pub(super) auto_delete: Option<bool>,
    pub(super) exclusive: Option<bool>,
    pub(super) has_name: bool,
    pub(super) is_quorum: bool,
}

impl QueueFlags {
    pub(super) fn parse(headers: &[(String, String)]) -> Self {
        // RabbitMQ ignores any other spelling.
        let flag = |name| match value_of(headers, name)? {
            "true" | "True" => Some(true),
            "false" | "False" => Some(false),
            _ => None,
        };
        // The two headers set the same flag, and the later one counts.
        let last = headers.iter().rfind(|(name, _)| name == "durable" || name == "persistent");
        Self {
            durable: last.and_then(|(name, _)| flag(name)),
            auto_delete: flag("auto-delete"),
            exclusive: flag("exclusive"),
            has_name: value_of(headers, "x-queue-name").is_some_and(|name| !name.is_empty()),
            is_quorum: value_of(headers, "x-queue-type") == Some("quorum"),
        }
    }
}

/// Returns whether the id names a durable queue. Every client generates the same ids, so unrelated
/// programs would divide the messages of that queue.
pub(crate) fn is_stored_under_its_id(destination: &str, headers: &[(String, String)]) -> bool {
    let flags = QueueFlags::parse(headers);
    let is_bound = destination.starts_with("/topic/") || destination.starts_with("/exchange/");
    is_bound && flags.durable == Some(true) && !flags.has_name
}

/// Returns whether a SUBSCRIBE declares no queue, or a durable quorum queue. RabbitMQ denies neither as
/// a transient queue, but crashes the session in the same way while the only node of a quorum queue is
/// down. Other durable queues are not exempt, because a limit such as `consumer_max_per_channel`
/// crashes every session too.
pub(crate) fn is_never_denied(destination: &str, headers: &[(String, String)]) -> bool {
    let flags = QueueFlags::parse(headers);
    let is_durable = flags.durable.unwrap_or(destination.starts_with("/queue/"));
    destination.starts_with("/amq/queue/") || (is_durable && flags.is_quorum)
}
