//! The broker of the tests, in the words of a transcript.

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
use super::transcript::{because, headers, heart_beat, need, text, versions, with_frame};

type Server = stomp_proto::Server<Duration, u64>;

pub(crate) struct OfServer {
    app: BrokerApp,
    /// The argument of each delivery. The value of a delivery is its index here.
    deliveries: Vec<Value>,
}

pub(crate) fn start(end: &Value, subprotocol: Option<Version>) -> (Server, OfServer) {
    let max_body_len = end["max-body-length"].as_u64().and_then(|it| it.try_into().ok());
    let config = limited(|it| it.max_body_len = max_body_len.unwrap_or(it.max_body_len))
        .with(end.get("strict"), |it, _| it.dialect(Dialect::SPEC))
        .with(versions(end), ServerConfig::versions)
        .subprotocol(subprotocol);
    let accept = ConnectResponse::new(need(end, "session"));
    let mut app = BrokerApp::new(accept.with(heart_beat(end), ConnectResponse::heart_beat));
    app.relays = false;
    (Server::new(config, Duration::ZERO), OfServer { app, deliveries: Vec::new() })
}

impl OfServer {
    /// That field of these deliveries.
    fn field(&self, name: &str, values: &[u64]) -> Value {
        values
            .iter()
            .map(|it| self.deliveries[usize::try_from(*it).expect("small")][name].clone())
            .collect()
    }

    /// A request that the broker has carried out. Those of a transaction stand behind its COMMIT.
    fn request(&mut self, frame: &Frame, behind: &[Frame]) -> Value {
        let names = ["host", "login", "passcode", "id", "destination", "transaction"];
        let mut it =
            with_frame(names.iter().map(|it| (*it, json!(frame.header(it)))).collect(), frame);
        match frame.command() {
            Command::Connect | Command::Stomp => {
                it["version"] = json!(self.app.client.as_ref().map(|it| it.version().as_str()));
                return json!({ "connect": it });
            }
            Command::Subscribe => {
                it["ack"] = json!(self.app.subscribers.last().map(|it| it.mode.as_str()));
            }
            Command::Ack | Command::Nack => {
                let (_, values) = self.app.log.settled.remove(0);
                it["subscription"] = self.field("subscription", &values)[0].take();
                it["messages"] = self.field("message-id", &values);
            }
            Command::Commit => {
                it["operations"] = behind.iter().map(|it| self.request(it, &[])).collect();
            }
            _ => {}
        }
        json!({ frame.command().as_str().to_lowercase(): it })
    }
}

impl Translator<Server> for OfServer {
    fn tell(&mut self, server: &mut Server, event: Event<u64>) -> Value {
        let known = self.app.log.frames.len();
        self.app.process(server, event);
        if let Some(reason) = &self.app.closed {
            let open = self.field("message-id", &self.app.log.returned);
            return json!({ "closed": { "because": because(reason), "unacknowledged": open } });
        }
        let frames = self.app.log.frames[known..].to_vec();
        self.request(&frames[0], &frames[1..])
    }

    fn act(&mut self, server: &mut Server, what: &str, argument: &Value, _: Duration) -> bool {
        let Self { app, deliveries } = self;
        let delivery = match what {
            "accept" | "confirm" => return app.try_confirm(server, 0),
            "fail" => {
                app.fail(server, &ErrorResponse::new(argument.as_str().expect("a message")));
                return true;
            }
            "deliver" => Delivery::builder(need(argument, "destination"))
                .message_id(need(argument, "message-id"))
                .with(text(argument, "ack"), DeliveryBuilder::ack_id)
                .with(text(argument, "body").map(String::from), DeliveryBuilder::body),
            "relay" => {
                let frame = app.log.frames.iter().rfind(|it| it.command() == Command::Send);
                Delivery::relay_frame(frame.expect("a SEND"))
            }
            what => panic!("unknown action {what}"),
        };
        let delivery = headers(argument).fold(delivery, |it, (name, value)| it.header(name, value));
        let id = text(argument, "subscription");
        let index = app.subscribers.iter().position(|it| it.id.as_deref() == id).expect("known");
        deliveries.push(argument.clone());
        app.deliver(server, index, &delivery.build(), deliveries.len() as u64 - 1).is_ok()
    }
}
