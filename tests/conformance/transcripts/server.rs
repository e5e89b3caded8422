//! Translates between a transcript's JSON and the server's calls and events.

use core::time::Duration;

use serde_json::{Value, json};
use stomp_proto::server::{
    ConnectResponse, Delivery, DeliveryBuilder, Dialect, ErrorResponse, Event,
};
use stomp_proto::{Command, Frame, ServerConfig, Version};
use stomp_test::With;
use stomp_test::broker_app::BrokerApp;
use stomp_test::server_end::limited;

use super::player::Translator;
use super::transcript::{
    headers, heart_beat, reason_name, required_text, text, versions, with_frame,
};

type Server = stomp_proto::Server<Duration, u64>;

pub(crate) struct ServerTranslator {
    app: BrokerApp,
    /// The argument of each delivery. The value of a delivery is its index here.
    deliveries: Vec<Value>,
}

pub(crate) fn start(end: &Value, subprotocol: Option<Version>) -> (Server, ServerTranslator) {
    let max_body_len = end["max-body-length"].as_u64().and_then(|len| len.try_into().ok());
    let config =
        limited(|limits| limits.max_body_len = max_body_len.unwrap_or(limits.max_body_len))
            .with(end.get("strict"), |config, _| config.dialect(Dialect::SPEC))
            .with(versions(end), ServerConfig::versions)
            .subprotocol(subprotocol);
    let accept = ConnectResponse::new(required_text(end, "session"));
    let mut app = BrokerApp::new(accept.with(heart_beat(end), ConnectResponse::heart_beat));
    app.relays = false;
    (Server::new(config, Duration::ZERO), ServerTranslator { app, deliveries: Vec::new() })
}

impl ServerTranslator {
    /// Returns the field `name` of each of these deliveries.
    fn field(&self, name: &str, values: &[u64]) -> Value {
        values
            .iter()
            .map(|value| self.deliveries[usize::try_from(*value).expect("small")][name].clone())
            .collect()
    }

    /// Converts a request to JSON. For a COMMIT, `operations` are the frames of its transaction.
    fn request(&mut self, frame: &Frame, operations: &[Frame]) -> Value {
        let names = ["host", "login", "passcode", "id", "destination", "transaction"];
        let mut fields = with_frame(
            names.iter().map(|name| (*name, json!(frame.header(name)))).collect(),
            frame,
        );
        match frame.command() {
            Command::Connect | Command::Stomp => {
                fields["version"] =
                    json!(self.app.client.as_ref().map(|connect| connect.version().as_str()));
                return json!({ "connect": fields });
            }
            Command::Subscribe => {
                fields["ack"] =
                    json!(self.app.subscribers.last().map(|subscriber| subscriber.mode.as_str()));
            }
            Command::Ack | Command::Nack => {
                let (_, values) = self.app.log.settled.remove(0);
                fields["subscription"] = self.field("subscription", &values)[0].take();
                fields["messages"] = self.field("message-id", &values);
            }
            Command::Commit => {
                fields["operations"] =
                    operations.iter().map(|operation| self.request(operation, &[])).collect();
            }
            _ => {}
        }
        json!({ frame.command().as_str().to_lowercase(): fields })
    }
}

impl Translator<Server> for ServerTranslator {
    fn translate_event(&mut self, server: &mut Server, event: Event<u64>) -> Value {
        let known = self.app.log.frames.len();
        self.app.process(server, event);
        if let Some(reason) = &self.app.closed {
            let unacked = self.field("message-id", &self.app.log.returned);
            return json!({ "closed": { "because": reason_name(reason), "unacknowledged": unacked } });
        }
        let frames = self.app.log.frames[known..].to_vec();
        self.request(&frames[0], &frames[1..])
    }

    fn act(&mut self, server: &mut Server, action: &str, argument: &Value, _: Duration) -> bool {
        let Self { app, deliveries } = self;
        let delivery = match action {
            "accept" | "confirm" => return app.try_confirm(server, 0),
            "fail" => {
                app.fail(server, &ErrorResponse::new(argument.as_str().expect("a message")));
                return true;
            }
            "deliver" => Delivery::builder(required_text(argument, "destination"))
                .message_id(required_text(argument, "message-id"))
                .with(text(argument, "ack"), DeliveryBuilder::ack_id)
                .with(text(argument, "body").map(String::from), DeliveryBuilder::body),
            "relay" => {
                let frame = app.log.frames.iter().rfind(|frame| frame.command() == Command::Send);
                Delivery::relay_frame(frame.expect("a SEND"))
            }
            action => panic!("unknown action {action}"),
        };
        let delivery =
            headers(argument).fold(delivery, |builder, (name, value)| builder.header(name, value));
        let id = text(argument, "subscription");
        let index = app
            .subscribers
            .iter()
            .position(|subscriber| subscriber.id.as_deref() == id)
            .expect("known");
        deliveries.push(argument.clone());
        app.deliver(server, index, &delivery.build(), deliveries.len() as u64 - 1).is_ok()
    }
}
