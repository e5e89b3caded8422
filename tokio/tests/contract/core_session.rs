//! A blocking session of the sans-IO client with a real broker.

use core::assert_matches;
use std::net::TcpStream;
use std::time::Instant;

use stomp_proto::blocking::Driver;
use stomp_proto::client::{Event, Message, SendRequest, SubscribeRequest};
use stomp_proto::{AckMode, Client, ClientConfig, Version};
use stomp_test::HANG_TIMEOUT;

use crate::fixture::LIMITS;
use crate::server::socket_address;

pub(crate) const RABBITMQ: &str = "STOMP_RABBITMQ";
/// An acceptor of Artemis with the prefixes `/queue/` and `/topic/`.
pub(crate) const PREFIXED: &str = "STOMP_ARTEMIS";
/// An acceptor of Artemis without prefixes.
pub(crate) const STOCK: &str = "STOMP_ARTEMIS_MULTICAST";

/// A session with the broker that an environment variable names.
pub(crate) struct Session(pub(crate) Driver<Client>);

impl Session {
    pub(crate) fn connect(broker: &str) -> Self {
        Self::with_version(broker, Version::V1_2)
    }

    pub(crate) fn with_version(broker: &str, version: Version) -> Self {
        let client = Client::new(config().versions(version), Instant::now()).unwrap();
        let mut session = Self(Driver::new(client, socket(broker)).unwrap());
        assert_matches!(session.event(), Event::Connected(_));
        session
    }

    /// Returns once the broker has confirmed the subscription.
    pub(crate) fn with_topic(broker: &str, topic: &str) -> Self {
        let mut session = Self::connect(broker);
        let receipt = session.0.session().next_receipt();
        let request = SubscribeRequest::new(topic, AckMode::Auto).receipt(receipt);
        session.0.session().subscribe(&request).unwrap();
        assert_eq!(session.event(), Event::Receipt(receipt));
        session
    }

    /// Starts the next session, without waiting for CONNECTED.
    pub(crate) fn reconnect(&mut self, broker: &str) {
        self.0.reconnect(config(), socket(broker)).unwrap();
    }

    pub(crate) fn event(&mut self) -> Event {
        self.0.next_event_timeout(HANG_TIMEOUT).expect("an event is missing")
    }

    /// Returns once the broker has confirmed the message.
    pub(crate) fn send(&mut self, request: SendRequest<'_>) {
        let receipt = self.0.session().next_receipt();
        self.0.session().send(&request.receipt(receipt)).unwrap();
        assert_eq!(self.event(), Event::Receipt(receipt));
    }

    pub(crate) fn message(&mut self) -> Message {
        match self.event() {
            Event::Message(message) => message,
            other => panic!("a message is missing: {other:?}"),
        }
    }

    /// Waits for a message, and acknowledges it.
    pub(crate) fn take(&mut self) -> Message {
        let message = self.message();
        if let Some(token) = message.token() {
            self.0.session().ack(&token).unwrap();
        }
        message
    }

    pub(crate) fn disconnect(mut self) {
        self.0.session().disconnect(Instant::now()).unwrap();
        while self.0.next_event().is_some() {}
    }
}

fn socket(broker: &str) -> TcpStream {
    TcpStream::connect(socket_address(&std::env::var(broker).unwrap())).unwrap()
}

pub(crate) fn config() -> ClientConfig {
    ClientConfig::new("/").login("guest").passcode("guest").limits(LIMITS)
}

pub(crate) fn unique(prefix: &str) -> String {
    format!("{prefix}contract-{:x}", fastrand::u64(..))
}
