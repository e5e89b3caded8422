//! A server alone, moved call by call, with a clock that moves on request.

use core::time::Duration;

use stomp_proto::codec::Limits;
use stomp_proto::server::{
    ConnectFrame, ConnectResponder, ConnectResponse, Delivered, Delivery, Dialect, ErrorResponse,
    Event, Responder, SubscriptionId,
};
use stomp_proto::{CloseReason, HeartBeat, Refused, RequestError, Server, ServerConfig, Version};

use crate::driver::Driver;
use crate::end::End;
use crate::words::{server_event, values};
use crate::{NOTHING, V1_0, V1_1, V1_2, explained};

pub fn speaking(dialect: Dialect) -> ServerConfig {
    ServerConfig::new().dialect(dialect)
}

pub fn limited(set: impl FnOnce(&mut Limits)) -> ServerConfig {
    let mut limits = Limits::SERVER;
    set(&mut limits);
    ServerConfig::new().limits(limits)
}

/// A message that gets its ids from the session.
pub fn plain() -> Delivery {
    Delivery::builder("/q").body("x").build()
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
    /// The CONNECT of the client.
    pub client: Option<ConnectFrame>,
    pub responders: Vec<Responder>,
    driver: Driver,
    /// The text of the error with which the session has ended.
    pub wrong: String,
}

/// A MESSAGE as it was written, and the version of its session.
#[derive(Debug)]
pub struct Message(pub String, Version);

impl Message {
    pub fn header(&self, name: &str) -> Option<&str> {
        let (head, _) = self.0.split_once("\n\n")?;
        let mut headers = head.lines().filter_map(|line| line.split_once(':'));
        headers.find(|header| header.0 == name).map(|header| header.1)
    }

    /// Its ACK, in the form of the version.
    pub fn ack(&self) -> String {
        self.settle("ACK", "")
    }

    /// Its ACK or NACK, with more header lines.
    pub fn settle(&self, command: &str, more: &str) -> String {
        let header = |name| self.header(name).unwrap_or_else(|| panic!("no {name}: {self:?}"));
        let id = header("message-id");
        let lines = match self.1 {
            V1_0 => format!("message-id:{id}"),
            V1_1 => format!("subscription:{}\nmessage-id:{id}", header("subscription")),
            V1_2 => format!("id:{}", header("ack")),
        };
        format!("{command}\n{lines}\n{more}\n\0")
    }
}

impl End for ServerEnd {
    type Session = Server<Duration, u64>;

    fn parts(&mut self) -> (&mut Self::Session, &mut Driver, &mut Duration) {
        (&mut self.server, &mut self.driver, &mut self.now)
    }

    fn next_event(&mut self) -> Option<String> {
        let event = self.event()?;
        let words = server_event(&event, &mut |subscription| self.number(subscription));
        self.keep(event);
        Some(words)
    }
}

impl Default for ServerEnd {
    fn default() -> Self {
        Self::new(ServerConfig::new())
    }
}

impl ServerEnd {
    pub fn new(config: ServerConfig) -> Self {
        Self {
            server: Server::new(config, Duration::ZERO),
            now: Duration::ZERO,
            subscriptions: Vec::new(),
            connect: None,
            client: None,
            responders: Vec::new(),
            driver: Driver::NEW,
            wrong: String::new(),
        }
    }

    /// A session that has yet to answer a CONNECT with these further header lines.
    pub fn answering(config: ServerConfig, version: Version, lines: &str) -> Self {
        let mut broker = Self::new(config);
        let connect = format!("CONNECT\naccept-version:{version}\nhost:h\n{lines}\n\0");
        assert_eq!(broker.hears(connect), [format!("CONNECT {version}")]);
        broker
    }

    /// A session of 1.2 with these `heart-beat` headers. CONNECTED was written at 0 ms.
    pub fn beating(config: ServerConfig, theirs: &str, ours: &str) -> Self {
        let mut broker = Self::answering(config, V1_2, &format!("heart-beat:{theirs}\n"));
        broker.accept(&ConnectResponse::new("s").heart_beat(HeartBeat::parse(ours).unwrap()));
        let connected = format!("CONNECTED\nversion:1.2\nsession:s\nheart-beat:{ours}\n\n\0");
        assert_eq!((broker.events(), broker.written()), (vec![], vec![connected]));
        broker
    }

    /// A session of that version, with nothing to write.
    pub fn connected(version: Version) -> Self {
        Self::connected_with(ServerConfig::default(), version)
    }

    pub fn connected_with(config: ServerConfig, version: Version) -> Self {
        let mut broker = Self::answering(config, version, "");
        broker.accept(&ConnectResponse::new("s1"));
        let beats = if version == V1_0 { "" } else { "heart-beat:0,0\n" };
        let connected = format!("CONNECTED\nversion:{version}\nsession:s1\n{beats}\n\0");
        assert_eq!(broker.written(), [connected]);
        broker
    }

    /// A session with the subscription `#0` in that mode, and its deliveries 1 to `count` open.
    pub fn with_open(version: Version, mode: &str, count: u64) -> (Self, Vec<Message>) {
        let mut broker = Self::subscribed(Dialect::LENIENT, version, &[mode]);
        let messages = (1..=count).map(|value| broker.deliver(0, value)).collect();
        (broker, messages)
    }

    /// A session with a subscription in each of these modes. Their ids are `0`, `1` and so on.
    pub fn subscribed(dialect: Dialect, version: Version, modes: &[&str]) -> Self {
        let mut broker = Self::connected_with(speaking(dialect), version);
        for (id, mode) in modes.iter().enumerate() {
            broker.subscribe(&id.to_string(), mode);
        }
        broker
    }

    /// Asserts that a frame ends the session with that protocol error, and that all open deliveries
    /// come back. The client gets one ERROR with that `message` and its receipt; returns the body.
    #[track_caller]
    pub fn refuses(&mut self, frame: impl AsRef<str>, error: &str, message: &str) -> String {
        let (frame, unacknowledged) = (frame.as_ref(), self.server.unacknowledged());
        self.feed(frame);
        let Some(Event::Closed { reason: CloseReason::Protocol(found), open }) = self.event()
        else {
            panic!("{frame:?} is no protocol error")
        };
        assert_eq!((&*format!("{found:?}"), open.len()), (error, unacknowledged), "{frame:?}");
        let receipt = frame.lines().find_map(|line| line.strip_prefix("receipt:"));
        let receipt = receipt.map(|id| format!("receipt-id:{id}\n")).unwrap_or_default();
        let written = self.written().concat();
        let body = written.split_once("\n\n").expect("an ERROR").1.trim_end_matches('\0');
        assert_eq!(written, explained(&receipt, message, body), "{frame:?}");
        // A log says what the body says, except where the body has the words of another broker.
        assert!(body.ends_with(&found.to_string()) || body == "id header required", "{body}");
        assert!(self.event().is_none() && self.has_closed_write());
        body.to_owned()
    }

    /// The same for a frame that lacks a header.
    #[track_caller]
    pub fn misses(&mut self, frame: impl AsRef<str>, name: &str) {
        let command = frame.as_ref().lines().next().expect("a command");
        let variant = command[..1].to_owned() + &command[1..].to_lowercase();
        let error = format!("MissingHeader {{ command: {variant}, name: {name:?} }}");
        let (message, body) = match (command, name) {
            ("SUBSCRIBE", "id") => ("invalid subscription".into(), "id header required".into()),
            _ => (format!("missing {name}"), format!("{command} without {name}")),
        };
        assert_eq!(self.refuses(&frame, &error, &message), body);
    }

    /// The same for an ACK or NACK that names no delivery.
    #[track_caller]
    pub fn refuses_ack(&mut self, frame: impl AsRef<str>) {
        self.refuses(frame, "UnknownDelivery", "unknown ack id");
    }

    /// Why a delivery is refused. Its value has to come back.
    #[track_caller]
    pub fn cannot_deliver(&mut self, subscription: usize, delivery: &Delivery) -> RequestError {
        refused(self.try_deliver(subscription, delivery, 99), 99)
    }

    /// The ERROR about what the client did wrong. Its body is the text of the error.
    pub fn refusal(&self, message: &str) -> String {
        explained("", message, &self.wrong)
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

    /// Confirms it, and takes all frames from the outbox.
    pub fn confirmed(&mut self) -> Vec<String> {
        self.confirm();
        self.written()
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
        Message(written.remove(0), self.server.version().expect("connected"))
    }

    /// A delivery of `x` under an id of the session's.
    pub fn deliver(&mut self, subscription: usize, value: u64) -> Message {
        self.send(subscription, &plain(), value)
    }

    /// The values of what `release` gives back.
    pub fn release(&mut self, subscription: usize) -> Vec<u64> {
        values(&self.server.release(self.subscriptions[subscription]))
    }

    /// Keeps what the application needs of an event.
    pub fn keep(&mut self, event: Event<u64>) {
        if let Event::Subscribe { frame, .. } = &event {
            self.subscriptions.push(frame.subscription());
        }
        match event {
            Event::Connect { frame, responder } => {
                (self.client, self.connect) = (Some(frame), Some(responder));
            }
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
