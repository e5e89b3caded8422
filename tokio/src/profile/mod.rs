//! Server profiles. This is the only module that tests for a vendor's name, header or error text.

mod errors;

use core::time::Duration;
use std::sync::Arc;

use stomp_proto::{AckMode, ClientConfig, Frame, HeartBeatPolicy, HeartBeatTiming};

pub use self::errors::ErrorClass;
pub(crate) use self::errors::quoted_name;

/// The hint that is logged when the first receipt of a client is slow to arrive.
pub(crate) const SLOW_RECEIPT_HINT: &str = "the server has not sent a receipt yet; if it never \
    does, set `Config::profile(Profile::Spring)` for Spring, or `Config::receipts(false)`";

/// The `server` header of `testing::Broker::strict`.
pub(crate) const STRICT_TEST_BROKER: &str = "stomp-tokio-strict";

/// The bytes of Artemis's consumer window that stand for one message, including its headers.
const ARTEMIS_MESSAGE_LEN: u32 = 1024;

/// Identifies a server product, so that the client can adapt to its behaviour.
///
/// The client detects the profile from each CONNECTED frame and reports it in
/// [`State::profile`](crate::State::profile). Only [`Profile::Spring`] has to be set, with
/// [`Config::profile`](crate::Config::profile). The [guide](crate::guide::servers) has a recipe for each server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Profile {
    /// An unidentified server. Any ERROR that is not a known outage is taken for a refusal.
    #[default]
    Generic,
    /// RabbitMQ, also with `stomp.hide_server_info`. The client sends no SUBSCRIBE for a `/temp-queue/`,
    /// because the `reply-to` header opens it. It [emulates](crate::Subscribe::ack_mode) `client` mode.
    RabbitMq,
    /// ActiveMQ Classic. The client deactivates a durable subscription before it deletes it.
    ActiveMq,
    /// ActiveMQ Artemis. The client converts a prefetch count to 1 KiB per message, keeps an idle connection
    /// open without negotiated heart-beats, and splits WebSocket messages at 64,000 bytes.
    Artemis,
    /// A Spring application, with the simple broker or a broker relay. It is never detected, because Spring
    /// does not identify itself.
    ///
    /// The client requests no [receipts](crate::Config::receipts), accepts a MESSAGE without an `ack` header,
    /// sends heart-beats even while it is busy, and splits WebSocket messages at 8,000 bytes. It still adapts
    /// to the broker that a relay forwards to.
    Spring,
    /// The `stomp-broker` crate, which has RabbitMQ's destinations.
    StompBroker,
}

impl Profile {
    fn detect(connected: &Frame) -> Self {
        let Some(server) = connected.header("server") else {
            let is_rabbitmq =
                connected.header("session").is_some_and(|it| is_rabbitmq_session(&it));
            return if is_rabbitmq { Self::RabbitMq } else { Self::Generic };
        };
        let products = [
            ("RabbitMQ", Self::RabbitMq),
            ("ActiveMQ-Artemis", Self::Artemis),
            ("ActiveMQ", Self::ActiveMq),
            ("stomp-broker", Self::StompBroker),
        ];
        let product = products.into_iter().find(|(name, _)| server.starts_with(name));
        product.map_or(Self::Generic, |(_, profile)| profile)
    }
}

/// Matches `session-` and 16 bytes in URL-safe Base64. The prefix alone would also match another server's
/// `session-1`.
fn is_rabbitmq_session(session: &str) -> bool {
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    session.strip_prefix("session-").is_some_and(|id| id.len() == 22 && id.bytes().all(is_base64))
}

type Classifier = Arc<dyn Fn(&Frame) -> Option<ErrorClass> + Send + Sync>;

/// What the client knows about its server, from the configuration and from the latest CONNECTED.
#[derive(Clone, Default)]
pub(crate) struct Server {
    pub(crate) configured: Option<Profile>,
    pub(crate) classifier: Option<Classifier>,
    /// `None` until a CONNECTED has arrived, so an ERROR is then the response to CONNECT.
    detected: Option<Profile>,
    is_strict_test_broker: bool,
}

impl Server {
    pub(crate) fn identify(&mut self, connected: &Frame) {
        self.detected = Some(Profile::detect(connected));
        self.is_strict_test_broker =
            connected.header("server").is_some_and(|it| it == STRICT_TEST_BROKER);
    }

    pub(crate) fn profile(&self) -> Profile {
        self.configured.or(self.detected).unwrap_or_default()
    }

    /// Returns the product that holds the queues. Spring's relay forwards the CONNECTED of its broker.
    fn broker(&self) -> Profile {
        let configured = self.configured.filter(|profile| *profile != Profile::Spring);
        configured.or(self.detected).unwrap_or_default()
    }

    pub(crate) fn sends_receipts(&self) -> bool {
        self.configured != Some(Profile::Spring)
    }

    /// Applies the settings that must be chosen before CONNECT.
    pub(crate) fn adapt(&self, config: ClientConfig, timing: HeartBeatTiming) -> ClientConfig {
        if self.configured != Some(Profile::Spring) {
            return config.heart_beat_timing(timing);
        }
        // Spring's relay does not forward frames for `/app`, so its broker would see a busy client
        // as silent.
        let timing = HeartBeatTiming { policy: HeartBeatPolicy::Always, ..timing };
        config.heart_beat_timing(timing).accept_missing_ack()
    }

    /// Returns whether `reply-to` opens a temporary queue. Such a broker refuses a SUBSCRIBE to it.
    pub(crate) fn opens_temp_queues(&self) -> bool {
        matches!(self.broker(), Profile::RabbitMq | Profile::StompBroker)
    }

    /// Returns the SUBSCRIBE headers that limit the unacknowledged messages to `count`.
    pub(crate) fn prefetch_headers(
        &self,
        count: u16,
        mode: AckMode,
    ) -> Vec<(&'static str, String)> {
        match (self.broker(), mode) {
            // Artemis returns no credit in `auto` mode, so any window would stall the subscription.
            (Profile::Artemis, AckMode::Auto) => Vec::new(),
            (Profile::Artemis, _) => {
                vec![("consumer-window-size", (u32::from(count) * ARTEMIS_MESSAGE_LEN).to_string())]
            }
            _ => {
                ["prefetch-count", "activemq.prefetchSize"].map(|it| (it, count.to_string())).into()
            }
        }
    }

    /// Returns whether an UNSUBSCRIBE with these headers is refused while the subscription is active.
    pub(crate) fn needs_plain_unsubscribe_first(&self, headers: &[(String, String)]) -> bool {
        self.broker() == Profile::ActiveMq
            && headers.iter().any(|(name, _)| name == "activemq.subscriptionName")
    }

    /// Returns whether a NACK in `client` mode also covers the earlier messages of its subscription.
    pub(crate) fn nack_is_cumulative(&self) -> bool {
        self.broker() != Profile::ActiveMq
    }

    /// Returns whether a cumulative ACK also settles the messages of other subscriptions, including
    /// those that have ended. RabbitMQ applies it to the AMQP channel that they all share.
    pub(crate) fn cumulative_ack_spans_subscriptions(&self) -> bool {
        self.broker() == Profile::RabbitMq
    }

    /// Returns whether a cumulative ACK also consumes what an open transaction has acknowledged, so
    /// that its COMMIT fails.
    pub(crate) fn ack_overrides_open_acks(&self) -> bool {
        self.broker() == Profile::ActiveMq
    }

    /// Returns whether an ACK after UNSUBSCRIBE may take effect. The specification leaves that open.
    pub(crate) fn accepts_late_acks(&self) -> bool {
        matches!(self.broker(), Profile::Generic | Profile::StompBroker)
            && !self.is_strict_test_broker
    }

    /// Returns whether UNSUBSCRIBE invalidates the ACKs of a transaction that is still open.
    pub(crate) fn unsubscribe_voids_open_acks(&self) -> bool {
        self.broker() == Profile::ActiveMq
    }

    /// Returns how long the broker tolerates an idle client that has negotiated no heart-beats.
    pub(crate) fn idle_timeout(&self) -> Option<Duration> {
        (self.broker() == Profile::Artemis).then_some(Duration::from_secs(60))
    }

    /// Returns the length at which frames are split. Not every server reassembles them: ActiveMQ does not.
    #[cfg(feature = "websocket")]
    pub(crate) fn websocket_max_message_len(&self) -> Option<usize> {
        match self.profile() {
            Profile::Spring => Some(8000),
            Profile::Artemis => Some(64_000),
            _ => None,
        }
    }

    pub(crate) fn classify(&self, error: &Frame) -> ErrorClass {
        let custom = self.classifier.as_ref().and_then(|classify| classify(error));
        let recognize =
            if self.detected.is_some() { errors::recognize } else { errors::recognize_at_connect };
        custom.or_else(|| recognize(error)).unwrap_or(match self.profile() {
            Profile::Generic => ErrorClass::Refusal,
            _ => ErrorClass::Unrecognized,
        })
    }
}
