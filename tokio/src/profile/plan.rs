//! Decides the mode, the prefetch and the headers of a SUBSCRIBE. They depend on the server and on
//! computed headers, so each session decides anew.

use stomp_proto::{AckMode, UsageError, Version};

use super::queue_flags::is_stored_under_its_id;
use super::sources::Source;
use super::{OwnedHeaders, Peer, value_of};
use crate::error::CallError;

/// For a subscription whose backlog may end with the session, or that has to keep up with its senders.
const FEED_PREFETCH: u16 = 64;
/// Each session counts as a delivery of every prefetched message, and a quorum queue deletes one
/// after 20. With fewer, a reader that takes one message in each session loses none.
const ON_TAKE_PREFETCH: u16 = 16;
/// For a broker that would otherwise send a whole queue, or reuse another subscription's limit.
const MANUAL_PREFETCH: u16 = 1000;
/// The headers that name a durable subscription on ActiveMQ Classic and Artemis.
const DURABLE_NAMES: [&str; 2] = ["activemq.subscriptionName", "durable-subscription-name"];

type HeaderSource = Box<dyn Fn() -> OwnedHeaders + Send + Sync>;

/// When the messages of a subscription are acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Acking {
    /// When the application does so, if the destination may be a queue. It must not forget to.
    #[default]
    Required,
    OnTake,
    /// When the application does so, or never in `auto` mode.
    Chosen(AckMode),
}

#[derive(Default)]
pub(crate) struct SubscribeOptions {
    pub(crate) destination: String,
    pub(crate) id: Option<String>,
    pub(crate) acking: Acking,
    pub(crate) prefetch: Option<u16>,
    /// How many jobs a worker runs at a time, if the subscription belongs to one.
    pub(crate) concurrency: Option<u16>,
    /// Whether the default mode also applies to a topic, because a worker has chosen to acknowledge.
    pub(crate) acks_topics: bool,
    pub(crate) durable_name: Option<String>,
    pub(crate) headers: OwnedHeaders,
    pub(crate) header_source: Option<HeaderSource>,
    pub(crate) has_receipt: bool,
}

impl SubscribeOptions {
    /// Returns how many messages the application has chosen to hold at a time.
    pub(crate) fn chosen_limit(&self) -> Option<u16> {
        self.prefetch.or(self.concurrency)
    }
}

pub(crate) struct Plan {
    pub(crate) ack_mode: AckMode,
    /// The limit of unacknowledged messages that `headers` request.
    pub(crate) prefetch: Option<u16>,
    pub(crate) headers: OwnedHeaders,
    /// Whether the messages that can no longer be acknowledged are kept from the reader.
    pub(crate) discards_stale: bool,
}

impl Plan {
    /// `has_sent_prefetch` is whether an earlier SUBSCRIBE of the session has set a prefetch.
    pub(crate) fn new(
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

        let source = peer.source(&options.destination, &headers);
        let one_by_one = mode_for_single_acks(options, peer, version);
        let jobs = options.concurrency.unwrap_or(1).min(peer.broker().max_prefetch);
        let (ack_mode, default_prefetch) = match (options.acking, source) {
            (Acking::Chosen(mode), _) => (mode, None),
            (Acking::OnTake, _) => (one_by_one, Some(ON_TAKE_PREFETCH)),
            (Acking::Required, Source::Transient) if options.acks_topics => (one_by_one, None),
            (Acking::Required, Source::Transient) => (AckMode::Auto, None),
            // A topic loses what is left on the broker when the session ends, and a feed has to keep
            // up with its senders.
            (Acking::Required, Source::TopicOrQueue | Source::DurableFeed) => {
                (one_by_one, Some(FEED_PREFETCH.max(jobs)))
            }
            // A job that crashes its worker counts as a delivery of all the prefetched ones.
            (Acking::Required, Source::Queue | Source::LastingQueue) => (one_by_one, Some(jobs)),
        };

        let mut prefetch = options.prefetch.or(default_prefetch);
        if let Some(count) = prefetch {
            for (name, value) in peer.broker().kind.prefetch_headers(count, ack_mode) {
                // An Artemis that hides its name then sends one message at a time. With a window, each
                // lost session would use up a delivery of dozens of small ones.
                if name != "consumer-window-size" || peer.has_window() {
                    add_if_missing(&mut headers, name, &value.to_string());
                }
            }
        } else if let Some(name) = peer.broker().inherited_prefetch_header {
            // A relay's application may refuse the header, unless it has accepted one before.
            let is_unlimited = peer.broker().has_unlimited_prefetch && !peer.endpoint().is_relay;
            let is_needed = ack_mode != AckMode::Auto && (is_unlimited || has_sent_prefetch);
            if is_needed && value_of(&headers, name).is_none() {
                add_if_missing(&mut headers, name, &MANUAL_PREFETCH.to_string());
                prefetch = Some(MANUAL_PREFETCH);
            }
        }

        let discards_stale = match options.acking {
            Acking::Chosen(_) => false,
            Acking::OnTake => true,
            Acking::Required => matches!(source, Source::LastingQueue | Source::DurableFeed),
        };
        Ok(Self { ack_mode, prefetch, headers, discards_stale })
    }
}

/// Returns the mode in which each message gets its own ACK.
fn mode_for_single_acks(
    options: &SubscribeOptions,
    peer: &Peer,
    version: Option<Version>,
) -> AckMode {
    // STOMP 1.0 lacks `client-individual`, and a strict server refuses it. For ACKs in the order of
    // arrival, `client` is the same. A relay or concurrent handlers can reorder them, but the known
    // brokers accept `client-individual` in every version.
    let holds_several =
        options.acking == Acking::Required && options.chosen_limit().is_some_and(|count| count > 1);
    let needs_individual =
        peer.endpoint().is_relay || (holds_several && peer.broker().is_identified);
    if version == Some(Version::V1_0) && !needs_individual {
        AckMode::Client
    } else {
        AckMode::ClientIndividual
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
        if !peer.connection.has_client_id {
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
    if !peer.broker().is_identified {
        for header in DURABLE_NAMES {
            add_if_missing(headers, header, name);
        }
    }
    Ok(())
}

/// Returns the headers that the application has set. Computed ones take precedence over fixed ones.
fn own_headers(options: &SubscribeOptions) -> OwnedHeaders {
    let computed =
        options.header_source.as_ref().map_or_else(OwnedHeaders::default, |source| source());
    let mut headers = options.headers.clone();
    headers.retain(|(name, _)| value_of(&computed, name).is_none());
    headers.extend(computed);
    headers
}

fn add_if_missing(headers: &mut OwnedHeaders, name: &str, value: &str) {
    if value_of(headers, name).is_none() {
        headers.push((name.to_owned(), value.to_owned()));
    }
}
