//! The server of a transcript.

use core::time::Duration;

use serde_json::{Value, json};
use stomp_proto::codec::Limits;
use stomp_proto::server::{
    ConnectFrame, ConnectResponse, Delivery, Dialect, ErrorResponse, Event, SendFrame,
    SubscriptionId, TransactionOperation, UnackedDelivery,
};
use stomp_proto::{Command, Server, ServerConfig, Version};
use stomp_test::broker_app::BrokerApp;

use crate::client::{header_map, heart_beat};
use crate::played::End;
use crate::player::{because, versions};
use crate::transcript::{headers, text};

pub(crate) struct ServerEnd {
    /// The value of a delivery is its place in `messages`.
    server: Server<Duration, u64>,
    app: BrokerApp,
    /// The message-ids of all deliveries.
    messages: Vec<String>,
}

impl ServerEnd {
    pub(crate) fn new(end: &Value, subprotocol: Option<Version>) -> Self {
        let mut limits = Limits::SERVER;
        if let Some(length) = end.get("max-body-length").and_then(Value::as_u64) {
            limits.max_body_len = usize::try_from(length).expect("small");
        }
        let is_strict = end.get("strict").is_some();
        let dialect = if is_strict { Dialect::SPEC } else { Dialect::LENIENT };
        let mut config = ServerConfig::new().dialect(dialect).limits(limits);
        if let Some(versions) = versions(end) {
            config = config.versions(versions);
        }
        let accept = ConnectResponse::new(text(end, "session").expect("a session"));
        let mut app = BrokerApp::new(accept.heart_beat(heart_beat(end)));
        app.relays = false;
        let server = Server::new(config.subprotocol(subprotocol), Duration::ZERO);
        Self { server, app, messages: Vec::new() }
    }

    fn deliver(&mut self, argument: &Value) -> bool {
        let destination = text(argument, "destination").expect("a destination").to_owned();
        let message_id = text(argument, "message-id").expect("a message-id");
        let mut delivery = Delivery::builder(destination).message_id(message_id);
        if let Some(ack) = text(argument, "ack") {
            delivery = delivery.ack_id(ack);
        }
        for (name, value) in headers(argument) {
            delivery = delivery.header(name, value);
        }
        let body = text(argument, "body").unwrap_or_default().to_owned();
        self.deliver_to(argument, &delivery.body(body).build(), message_id)
    }

    fn relay(&mut self, argument: &Value) -> bool {
        let frame = self.app.log.frames.iter().rfind(|it| it.command() == Command::Send);
        let delivery = Delivery::relay_frame(frame.expect("a SEND")).build();
        self.deliver_to(argument, &delivery, "relayed")
    }

    fn deliver_to(&mut self, argument: &Value, delivery: &Delivery, message_id: &str) -> bool {
        let id = text(argument, "subscription");
        let index = self.app.subscribers.iter().position(|it| it.id.as_deref() == id);
        self.messages.push(message_id.to_owned());
        let number = self.messages.len() as u64;
        self.app.deliver(&mut self.server, index.expect("a subscription"), delivery, number).is_ok()
    }

    fn connect(frame: &ConnectFrame) -> Value {
        json!({ "connect": {
            "version": frame.version().as_str(),
            "host": frame.host(),
            "login": frame.login(),
            "passcode": frame.passcode(),
        }})
    }

    fn ids(&self, deliveries: &[UnackedDelivery<u64>]) -> Vec<&str> {
        let index = |it: &UnackedDelivery<u64>| usize::try_from(it.value - 1).expect("small");
        deliveries.iter().map(|it| &*self.messages[index(it)]).collect()
    }

    fn settled(&self, of: SubscriptionId, deliveries: &[UnackedDelivery<u64>]) -> Value {
        json!({ "subscription": self.id(of), "messages": self.ids(deliveries) })
    }

    fn operation(&self, operation: &TransactionOperation<u64>) -> Value {
        match operation {
            TransactionOperation::Send(frame) => json!({ "send": send(frame) }),
            TransactionOperation::Ack { frame, deliveries } => {
                json!({ "ack": self.settled(frame.subscription(), deliveries) })
            }
            TransactionOperation::Nack { frame, deliveries } => {
                json!({ "nack": self.settled(frame.subscription(), deliveries) })
            }
        }
    }

    fn id(&self, subscription: SubscriptionId) -> Option<&str> {
        self.app.subscribers[self.app.index(subscription)].id.as_deref()
    }
}

impl End for ServerEnd {
    type Session = Server<Duration, u64>;

    fn session(&mut self) -> &mut Self::Session {
        &mut self.server
    }

    fn tell(&mut self, event: Event<u64>) -> Value {
        let told = match &event {
            Event::Connect { frame, .. } => Self::connect(frame),
            Event::Send { frame, .. } => json!({ "send": send(frame) }),
            Event::Subscribe { frame, .. } => json!({ "subscribe": {
                "id": frame.as_frame().header("id"),
                "destination": frame.destination(),
                "ack": frame.ack_mode().as_str(),
            }}),
            Event::Unsubscribe { frame, .. } => {
                json!({ "unsubscribe": { "id": self.id(frame.subscription()) } })
            }
            Event::Ack { frame, deliveries, .. } => {
                json!({ "ack": self.settled(frame.subscription(), deliveries) })
            }
            Event::Nack { frame, deliveries, .. } => {
                json!({ "nack": self.settled(frame.subscription(), deliveries) })
            }
            Event::Commit { transaction, operations, .. } => {
                let operations: Vec<_> = operations.iter().map(|it| self.operation(it)).collect();
                json!({ "commit": { "transaction": &**transaction, "operations": operations } })
            }
            Event::Disconnect { .. } => json!({ "disconnect": {} }),
            Event::Closed { reason, open } => json!({ "closed": {
                "because": because(reason), "unacknowledged": self.ids(open),
            }}),
        };
        self.app.take(&mut self.server, event);
        told
    }

    fn act(&mut self, what: &str, argument: &Value, _: Duration) -> bool {
        match what {
            "accept" | "confirm" => self.app.try_confirm(&mut self.server, 0),
            "fail" => {
                let error = ErrorResponse::new(argument.as_str().expect("a message"));
                self.app.fail(&mut self.server, &error);
                true
            }
            "deliver" => self.deliver(argument),
            "relay" => self.relay(argument),
            what => panic!("unknown action {what}"),
        }
    }
}

fn send(frame: &SendFrame) -> Value {
    json!({
        "destination": frame.destination(),
        "headers": header_map(frame.as_frame().headers()),
        "body": String::from_utf8_lossy(frame.body()),
    })
}
