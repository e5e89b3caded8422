//! The client of the tests, in the words of a transcript.

use alloc::collections::BTreeMap;
use core::time::Duration;

use serde_json::{Value, json};
use stomp_proto::client::{
    AckRequest, EndTransaction, Event, SendRequest, SubscribeRequest, Transaction,
    UnsubscribeRequest,
};
use stomp_proto::{AckMode, ClientConfig, CloseReason, Command, Version};
use stomp_test::With;
use stomp_test::client_app::ClientApp;

use super::player::Translator;
use super::transcript::{because, headers, heart_beat, need, text, versions, with_frame};

type Client = stomp_proto::Client<Duration>;

#[derive(Default)]
pub(crate) struct OfClient {
    app: ClientApp,
    /// The ids of `app.subscriptions`.
    ids: Vec<Value>,
    transactions: BTreeMap<String, Transaction>,
}

pub(crate) fn start(end: &Value, subprotocol: Option<Version>) -> (Client, OfClient) {
    let config = text(end, "host")
        .map_or_else(ClientConfig::without_host, ClientConfig::new)
        .with(versions(end), ClientConfig::versions)
        .with(text(end, "login"), ClientConfig::login)
        .with(text(end, "passcode"), ClientConfig::passcode)
        .with(heart_beat(end), ClientConfig::heart_beat)
        .subprotocol(subprotocol);
    (Client::new(config, Duration::ZERO).expect("a client"), OfClient::default())
}

impl Translator<Client> for OfClient {
    fn tell(&mut self, _: &mut Client, event: Event) -> Value {
        let app = &mut self.app;
        app.process(event);
        let Some(frame) = app.frames.pop() else {
            return json!({ "closed": app.closed.as_ref().map(because) });
        };
        if let Some(CloseReason::Error { receipt, .. }) = app.closed {
            let receipt = receipt.map(|it| it.to_string());
            let fields = json!({ "message": frame.header("message"), "receipt": receipt });
            json!({ "error": with_frame(fields, &frame) })
        } else if let Some(it) = app.connected.take() {
            json!({ "connected": { "version": it.version().as_str(), "session": it.session() } })
        } else if let (Command::Message, Some(it)) = (frame.command(), app.messages.last()) {
            let index = app.subscriptions.iter().position(|own| Some(*own) == it.subscription());
            let (of, id, to) = (index.map(|it| &self.ids[it]), it.message_id(), it.destination());
            let fields = json!({ "subscription": of, "message-id": id, "destination": to });
            json!({ "message": with_frame(fields, &frame) })
        } else {
            let name = if app.receipts.pop().is_some() { "receipt" } else { "unknown-receipt" };
            json!({ name: frame.header("receipt-id") })
        }
    }

    fn act(&mut self, client: &mut Client, what: &str, argument: &Value, now: Duration) -> bool {
        let Self { app, ids, transactions } = self;
        // The session chooses the receipt of DISCONNECT.
        let named = text(argument, "receipt").filter(|_| what != "disconnect");
        let receipt = named.map(|_| client.next_receipt());
        assert_eq!(receipt.map(|it| it.to_string()).as_deref(), named);
        let name = text(argument, "transaction").unwrap_or_default();
        match what {
            "send" => {
                let request = SendRequest::new(need(argument, "destination"))
                    .with(text(argument, "body").map(String::from), SendRequest::body)
                    .with(transactions.get(name), SendRequest::transaction)
                    .with(receipt, SendRequest::receipt);
                client.send(&headers(argument).fold(request, |it, (k, v)| it.header(k, v))).is_ok()
            }
            "subscribe" => {
                let request = SubscribeRequest::new(need(argument, "destination"))
                    .id(need(argument, "id"))
                    .ack_mode(AckMode::parse(need(argument, "ack")).expect("a mode"));
                app.subscribe(client, &request).map(|_| ids.push(argument["id"].clone())).is_ok()
            }
            "unsubscribe" => {
                let index = ids.iter().position(|id| *id == argument["id"]).expect("subscribed");
                let request = UnsubscribeRequest::new(app.subscriptions[index]);
                client.unsubscribe(request.with(receipt, UnsubscribeRequest::receipt)).is_ok()
            }
            "ack" | "nack" => {
                let id = need(argument, "message-id");
                let message = app.messages.iter().rfind(|it| it.message_id() == id).expect(id);
                let token = message.token().expect("a token");
                let it =
                    AckRequest::new(&token).with(transactions.get(name), AckRequest::transaction);
                if what == "ack" { client.ack(it).is_ok() } else { client.nack(it).is_ok() }
            }
            "begin" => client.begin().map(|it| transactions.insert(name.to_owned(), it)).is_ok(),
            "commit" | "abort" => {
                let it = EndTransaction::new(transactions.remove(name).expect("begun"));
                let it = it.with(receipt, EndTransaction::receipt);
                if what == "commit" { client.commit(it).is_ok() } else { client.abort(it).is_ok() }
            }
            "disconnect" => client.disconnect(now).is_ok(),
            what => panic!("unknown action {what}"),
        }
    }
}
