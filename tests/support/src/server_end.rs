//! A server alone, moved by hand, with a clock that moves on request.

use core::time::Duration;

use bytes::Buf;
use stomp_proto::codec::Limits;
use stomp_proto::server::{
    ConnectResponder, ConnectResponse, Delivered, Delivery, Dialect, ErrorResponse, Event,
    Responder, SubscriptionId,
};
use stomp_proto::{CloseReason, Io, Refused, RequestError, Server, ServerConfig, Version};

use crate::driver::Driver;
use crate::words::{server_event, values};
use crate::{NOTHING, V1_0, V1_1, V1_2, explained, ms};

/// The ERROR of a server that speaks all versions, none of them the client's.
pub const UNSUPPORTED_VERSION: &str = "ERROR\nversion:1.0,1.1,1.2\nmessage:unsupported version\ncontent-type:text/plain\n\
     content-length:37\n\nSupported versions are 1.0, 1.1, 1.2\n\0";

pub fn speaking(dialect: Dialect) -> ServerConfig {
    ServerConfig::new().dialect(dialect)
}

pub fn limited(set: impl FnOnce(&mut Limits)) -> ServerConfig {
    let mut limits = Limits::SERVER;
    set(&mut limits);
    ServerConfig::new().limits(limits)
}

/// A message under that `message-id`.
pub fn named(message_id: &str) -> Delivery {
    Delivery::builder("/q").message_id(message_id).body("x").build()
}

/// An ERROR of the application, without a body, that is not about a frame with a receipt.
pub fn error(message: &str) -> String {
    format!("ERROR\nmessage:{message}\n\n\0")
}

pub fn error_for(receipt: &str, message: &str) -> String {
    format!("ERROR\nreceipt-id:{receipt}\nmessage:{message}\n\n\0")
}

/// A server session, and the responders that the test has not used yet.
pub struct ServerEnd {
    pub server: Server<Duration, u64>,
    pub now: Duration,
    /// In the order in which they came; `#0` is the first.
    pub subscriptions: Vec<SubscriptionId>,
    pub connect: Option<ConnectResponder>,
    pub responders: Vec<Responder>,
    driver: Driver,
    /// The text of the error with which the session has ended.
    pub wrong: String,
}

/// A MESSAGE as it was written.
#[derive(Debug)]
pub struct Message(pub String);

impl Message {
    pub fn header(&self, name: &str) -> Option<&str> {
        let (head, _) = self.0.split_once("\n\n")?;
        let mut headers = head.lines().filter_map(|line| line.split_once(':'));
        headers.find(|header| header.0 == name).map(|header| header.1)
    }

    /// The header lines that acknowledge it on that version.
    fn acknowledged_on(&self, version: Version) -> String {
        let header = |name| self.header(name).unwrap_or_else(|| panic!("no {name}: {self:?}"));
        match version {
            V1_0 => format!("message-id:{}\n", header("message-id")),
            V1_1 => {
                let (of, id) = (header("subscription"), header("message-id"));
                format!("subscription:{of}\nmessage-id:{id}\n")
            }
            V1_2 => format!("id:{}\n", header("ack")),
        }
    }
}

impl ServerEnd {
    pub fn new(config: ServerConfig) -> Self {
        Self {
            server: Server::new(config, Duration::ZERO),
            now: Duration::ZERO,
            subscriptions: Vec::new(),
            connect: None,
            responders: Vec::new(),
            driver: Driver::NEW,
            wrong: String::new(),
        }
    }

    /// A session of that version, with nothing to write.
    pub fn connected(version: Version) -> Self {
        Self::connected_with(ServerConfig::default(), version)
    }

    pub fn connected_with(config: ServerConfig, version: Version) -> Self {
        let mut broker = Self::new(config);
        broker.feed(format!("CONNECT\naccept-version:{version}\nhost:h\n\n\0"));
        assert_eq!(broker.events(), [format!("CONNECT {version}")]);
        broker.accept(&ConnectResponse::new("s1"));
        let beats = if version == V1_0 { "" } else { "heart-beat:0,0\n" };
        let connected = format!("CONNECTED\nversion:{version}\nsession:s1\n{beats}\n\0");
        assert_eq!(broker.written(), [connected]);
        broker
    }

    /// A session with the subscription `#0` in that mode, and its deliveries 1 to `count` open.
    pub fn with_open(version: Version, mode: &str, count: u64) -> (Self, Vec<Message>) {
        let mut broker = Self::connected(version);
        broker.subscribe("0", mode);
        let messages = (1..=count).map(|value| broker.deliver(0, value)).collect();
        (broker, messages)
    }

    /// Bytes from the client.
    pub fn feed(&mut self, bytes: impl AsRef<[u8]>) {
        self.server.receive(bytes.as_ref());
    }

    /// The clock moves, and the deadlines that have passed are acted on.
    pub fn at(&mut self, milliseconds: u64) {
        self.now = ms(milliseconds);
        let _ = self.io();
    }

    /// What the driver does next. `CloseWrite` is done here.
    pub fn io(&mut self) -> Io<Duration> {
        self.driver.io(&mut self.server, self.now)
    }

    /// The next deadline in milliseconds.
    pub fn deadline(&mut self) -> Option<u128> {
        let _ = self.io();
        self.driver.deadline().map(|deadline| deadline.as_millis())
    }

    pub fn wants_read(&mut self) -> bool {
        let _ = self.io();
        self.driver.wants_read()
    }

    pub fn has_closed_write(&mut self) -> bool {
        let _ = self.io();
        self.driver.has_closed_write()
    }

    pub fn is_finished(&mut self) -> bool {
        let _ = self.io();
        self.driver.is_finished()
    }

    pub fn event(&mut self) -> Option<Event<u64>> {
        self.server.poll_event(self.now)
    }

    /// The ERROR about what the client did wrong. Its body is the text of the error.
    pub fn refusal(&self, message: &str) -> String {
        explained("", message, &self.wrong)
    }

    /// The same, about a frame with a receipt.
    pub fn refusal_for(&self, receipt: &str, message: &str) -> String {
        explained(&format!("receipt-id:{receipt}\n"), message, &self.wrong)
    }

    /// The next event in words.
    pub fn next_event(&mut self) -> Option<String> {
        let event = self.event()?;
        Some(self.note(event))
    }

    /// All events that there are, in words.
    pub fn events(&mut self) -> Vec<String> {
        core::iter::from_fn(|| self.next_event()).collect()
    }

    /// All that is to be written, frame by frame.
    pub fn written(&mut self) -> Vec<String> {
        let frames = core::iter::from_fn(|| self.server.outbox().next_frame());
        frames.map(|frame| String::from_utf8(frame.bytes.to_vec()).expect("text")).collect()
    }

    /// That many bytes of what is to be written.
    pub fn take(&mut self, count: usize) -> String {
        let bytes = self.server.outbox().copy_to_bytes(count).to_vec();
        String::from_utf8(bytes).expect("text")
    }

    pub fn accept(&mut self, accept: &ConnectResponse) {
        let responder = self.connect.take().expect("a CONNECT that waits");
        self.server.accept(responder, accept).expect("accepted");
    }

    /// Confirms the oldest request that is owed an answer.
    pub fn confirm(&mut self) {
        let responder = self.responders.remove(0);
        self.server.confirm(responder);
    }

    /// Fails the oldest request that is owed an answer.
    pub fn fail(&mut self, failure: &ErrorResponse) {
        let responder = self.responders.remove(0);
        self.server.fail(responder, failure);
    }

    /// A confirmed subscription; its number.
    pub fn subscribe(&mut self, id: &str, mode: &str) -> usize {
        let number = self.subscriptions.len();
        self.feed(format!("SUBSCRIBE\nid:{id}\ndestination:/q\nack:{mode}\n\n\0"));
        assert_eq!(self.events(), [format!("SUBSCRIBE #{number} /q {mode}")]);
        self.confirm();
        assert_eq!(self.written(), NOTHING);
        number
    }

    pub fn unsubscribe(&mut self, id: &str) {
        self.feed(format!("UNSUBSCRIBE\nid:{id}\n\n\0"));
        let told = self.events();
        assert!(told.len() == 1 && told[0].starts_with("UNSUBSCRIBE #"), "{told:?}");
        self.confirm();
    }

    pub fn try_deliver(
        &mut self,
        subscription: usize,
        delivery: &Delivery,
        value: u64,
    ) -> Result<Delivered<u64>, Refused<u64>> {
        self.server.deliver(self.subscriptions[subscription], delivery, value)
    }

    /// A delivery that goes out; the MESSAGE.
    pub fn send(&mut self, subscription: usize, delivery: &Delivery, value: u64) -> Message {
        self.try_deliver(subscription, delivery, value).expect("delivered");
        let mut written = self.written();
        assert_eq!(written.len(), 1, "{written:?}");
        Message(written.remove(0))
    }

    /// A delivery of `x` under an id of the session's.
    pub fn deliver(&mut self, subscription: usize, value: u64) -> Message {
        self.send(subscription, &Delivery::builder("/q").body("x").build(), value)
    }

    /// The client acknowledges a MESSAGE, in the form of the version.
    pub fn ack(&mut self, message: &Message) {
        self.settle("ACK", message, "");
    }

    pub fn settle(&mut self, command: &str, message: &Message, more: &str) {
        let version = self.server.version().expect("connected");
        let lines = message.acknowledged_on(version);
        self.feed(format!("{command}\n{lines}{more}\n\0"));
    }

    /// The values of what `release` gives back.
    pub fn release(&mut self, subscription: usize) -> Vec<u64> {
        values(&self.server.release(self.subscriptions[subscription]))
    }

    /// Keeps what the application needs of an event; the event in words.
    pub fn note(&mut self, event: Event<u64>) -> String {
        let words = server_event(&event, &mut |subscription| self.number(subscription));
        self.keep(event);
        words
    }

    /// Keeps what the application needs of an event.
    pub fn keep(&mut self, event: Event<u64>) {
        if let Event::Subscribe { frame, .. } = &event {
            self.subscriptions.push(frame.subscription());
        }
        match event {
            Event::Connect { responder, .. } => self.connect = Some(responder),
            Event::Closed { reason: CloseReason::Protocol(error), .. } => {
                self.wrong = error.to_string();
            }
            Event::Closed { .. } => {}
            Event::Send { responder, .. }
            | Event::Subscribe { responder, .. }
            | Event::Unsubscribe { responder, .. }
            | Event::Ack { responder, .. }
            | Event::Nack { responder, .. }
            | Event::Commit { responder, .. }
            | Event::Disconnect { responder, .. } => self.responders.push(responder),
        }
    }

    /// A subscription that is not known yet gets the next number.
    fn number(&self, subscription: SubscriptionId) -> String {
        let number = self.subscriptions.iter().position(|known| *known == subscription);
        format!("#{}", number.unwrap_or(self.subscriptions.len()))
    }
}

/// Why a delivery was refused, with its value back.
pub fn refused<T>(result: Result<T, Refused<u64>>, value: u64) -> RequestError {
    let refused = result.err().expect("refused");
    assert_eq!(refused.value, value);
    refused.error
}
