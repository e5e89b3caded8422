//! Decides the mode, the prefetch and the headers of a SUBSCRIBE. They depend on the server and on
//! computed headers, so each session decides anew.

use stomp_proto::{AckMode, UsageError, Version};

use super::call::{OwnedHeaders, SubscribeOptions};
use super::message_queue::{Acking, DEFAULT_CAPACITY};
use crate::error::CallError;
use crate::profile::Peer;

/// Each session counts as a delivery of every prefetched message, and a quorum queue deletes one
/// after 20. With fewer, a reader that takes one message in each session loses none.
const ON_TAKE_PREFETCH: u16 = 16;
/// For a broker that would otherwise send a whole queue, or reuse another subscription's limit.
const MANUAL_PREFETCH: u16 = 1000;
/// The headers that name a durable subscription on ActiveMQ Classic and Artemis.
const DURABLE_NAMES: [&str; 2] = ["activemq.subscriptionName", "durable-subscription-name"];

/// How a subscription works in one session.
pub(super) struct Plan {
    pub(super) ack_mode: AckMode,
    /// The limit of unacknowledged messages that `headers` request.
    pub(super) prefetch: Option<u16>,
    pub(super) headers: OwnedHeaders,
    /// Whether the messages that can no longer be acknowledged are kept from the reader.
    pub(super) discards_stale: bool,
}

/// What a subscription reads, as far as its SUBSCRIBE shows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    /// The backlog ends with the session, so acknowledging would keep nothing.
    Transient,
    /// A name that may be an ordinary topic or a queue.
    TopicOrQueue,
    /// A queue that may end with the session.
    Queue,
    /// A queue that delivers the unacknowledged messages again in the next session.
    LastingQueue,
}

impl Plan {
    /// `has_sent_prefetch` is whether an earlier SUBSCRIBE of the session has set a prefetch.
    pub(super) fn new(
        options: &SubscribeOptions,
        peer: &Peer,
        version: Option<Version>,
        has_sent_prefetch: bool,
    ) -> Result<Self, CallError> {
        let mut headers = own_headers(options);
        if let Some(name) = &options.durable_name {
            make_durable(&mut headers, &options.destination, name, peer)?;
        }
        if options.id.is_none() && is_stored_under_its_id(&options.destination, &headers) {
            return Err(UsageError::UnnamedDurable.into());
        }

        if let (_, Some(routing_type)) = peer.route(&options.destination) {
            add_if_missing(&mut headers, "subscription-type", routing_type);
        }

        let source = Source::of(&options.destination, &headers, peer);
        // STOMP 1.0 lacks `client-individual`. For ACKs in the order of arrival, `client` is the same.
        // A relay can reorder them, but its brokers accept `client-individual` in every version.
        let in_order = match version {
            Some(Version::V1_0) if !peer.endpoint().is_relay => AckMode::Client,
            _ => AckMode::ClientIndividual,
        };
        let (ack_mode, default_prefetch) = match (options.acking, source) {
            (Acking::Chosen(mode), _) => (mode, None),
            (Acking::OnTake, _) => (in_order, Some(ON_TAKE_PREFETCH)),
            (Acking::OnNext, Source::Transient) => (AckMode::Auto, None),
            // A topic loses what is left on the broker when the session ends.
            (Acking::OnNext, Source::TopicOrQueue) => (in_order, Some(DEFAULT_CAPACITY)),
            // A job that crashes its worker counts as a delivery of all the prefetched ones.
            (Acking::OnNext, Source::Queue | Source::LastingQueue) => (in_order, Some(1)),
        };

        let mut prefetch = options.prefetch.or(default_prefetch);
        if let Some(count) = prefetch {
            for (name, value) in peer.prefetch_headers(count, ack_mode) {
                add_if_missing(&mut headers, name, &value);
            }
        } else if let Some(name) = peer.broker().inherited_prefetch_header {
            // A relay's application may refuse the header, unless it has accepted one before.
            let is_accepted = has_sent_prefetch || !peer.endpoint().is_relay;
            if ack_mode != AckMode::Auto && is_accepted && value_of(&headers, name).is_none() {
                add_if_missing(&mut headers, name, &MANUAL_PREFETCH.to_string());
                prefetch = Some(MANUAL_PREFETCH);
            }
        }

        let discards_stale = match options.acking {
            Acking::Chosen(_) => false,
            Acking::OnTake => true,
            Acking::OnNext => source == Source::LastingQueue,
        };
        Ok(Self { ack_mode, prefetch, headers, discards_stale })
    }
}

impl Source {
    fn of(destination: &str, headers: &OwnedHeaders, peer: &Peer) -> Self {
        let is_set = |name| flag(headers, name) == Some(true);
        // RabbitMQ's direct reply-to refuses a subscription that acknowledges.
        let is_direct_reply = destination == "/amq/queue/amq.rabbitmq.reply-to";
        if is_direct_reply || is_set("auto-delete") || is_set("exclusive") {
            return Self::Transient;
        }

        let routing_type = value_of(headers, "subscription-type");
        let durable = flag(headers, "durable").or(flag(headers, "persistent"));
        let has_durable_name = DURABLE_NAMES.iter().any(|name| value_of(headers, name).is_some());
        // ActiveMQ Classic and Artemis ignore RabbitMQ's headers, so a topic stays a topic there.
        let reads_queue_flags = peer.broker().durable_name_header.is_none();
        let has_no_prefix = !destination.contains('/');
        let lasts = if has_durable_name || destination.contains("::") {
            true
        } else if let Some(routing_type) = routing_type {
            if routing_type != "ANYCAST" {
                return Self::Transient;
            }
            true
        } else if has_no_prefix && peer.broker().has_unprefixed_topics {
            return Self::TopicOrQueue;
        } else if has_no_prefix
            || destination.starts_with("/queue/")
            || destination.starts_with("/amq/queue/")
        {
            durable != Some(false)
        } else if reads_queue_flags
            && (durable == Some(true) || value_of(headers, "x-queue-name").is_some())
        {
            // The queue of an exchange's subscription is exclusive by default, whatever its name.
            let is_shared =
                destination.starts_with("/topic/") || flag(headers, "exclusive") == Some(false);
            if !is_shared {
                return Self::Transient;
            }
            durable == Some(true) && flag(headers, "auto-delete") == Some(false)
        } else {
            return Self::Transient;
        };
        // An unidentified server, such as Spring's simple broker, may store nothing.
        if lasts && peer.broker().name.is_some() { Self::LastingQueue } else { Self::Queue }
    }
}

/// Adds the headers of a durable subscription in the broker's dialect, or in all dialects if the
/// broker is unidentified.
fn make_durable(
    headers: &mut OwnedHeaders,
    destination: &str,
    name: &str,
    peer: &Peer,
) -> Result<(), CallError> {
    if name.is_empty() {
        return Err(UsageError::UnnamedDurable.into());
    }
    if let Some(header) = peer.broker().durable_name_header {
        if !peer.has_client_id {
            return Err(CallError::MissingClientId);
        }
        add_if_missing(headers, header, name);
        return Ok(());
    }
    add_if_missing(headers, "durable", "true");
    add_if_missing(headers, "auto-delete", "false");
    // The queue of an exchange's subscription would get a random name, and end with its connection.
    if destination.starts_with("/exchange/") {
        add_if_missing(headers, "exclusive", "false");
        add_if_missing(headers, "x-queue-name", name);
    }
    if peer.broker().name.is_none() {
        for header in DURABLE_NAMES {
            add_if_missing(headers, header, name);
        }
    }
    Ok(())
}

/// Returns whether the id names a durable queue. Every client generates the same ids, so unrelated
/// programs would divide the messages of that queue.
fn is_stored_under_its_id(destination: &str, headers: &OwnedHeaders) -> bool {
    (destination.starts_with("/topic/") || destination.starts_with("/exchange/"))
        && ["durable", "persistent"].iter().any(|name| flag(headers, name) == Some(true))
        && value_of(headers, "x-queue-name").is_none_or(str::is_empty)
}

/// Returns the headers that the application has set. Computed ones take precedence over fixed ones.
fn own_headers(options: &SubscribeOptions) -> OwnedHeaders {
    let computed = options.header_source.as_ref().map(|source| source()).unwrap_or_default();
    let mut headers = options.headers.clone();
    headers.retain(|(name, _)| value_of(&computed, name).is_none());
    headers.extend(computed);
    headers
}

fn value_of<'a>(headers: &'a OwnedHeaders, name: &str) -> Option<&'a str> {
    headers.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
}

/// Reads a queue flag as RabbitMQ does, which ignores any other spelling.
fn flag(headers: &OwnedHeaders, name: &str) -> Option<bool> {
    match value_of(headers, name)? {
        "true" | "True" => Some(true),
        "false" | "False" => Some(false),
        _ => None,
    }
}

fn add_if_missing(headers: &mut OwnedHeaders, name: &str, value: &str) {
    if value_of(headers, name).is_none() {
        headers.push((name.to_owned(), value.to_owned()));
    }
}
