//! A `Client` with a random application, against a broker that mostly follows the protocol.

use std::time::Duration;

use super::common::{Network, describe, heart_beat, limits, log_stats, number};
use super::proto::client::{
    AckRequest, AckToken, BeginTransaction, DisconnectRequest, EndTransaction, Event, Leniency,
    Notice, ReceiptId, SendRequest, SubscribeRequest, SubscriptionHandle, Transaction,
    UnsubscribeRequest,
};
use super::proto::codec::ContentLength;
use super::proto::{AckMode, Client, ClientConfig, Command, Frame, Limits, Version};
use super::proto::{HeartBeatPolicy, HeartBeatTiming};
use crate::input::{self, DESTINATIONS, HEART_BEATS, IDS, recent};
use crate::script::Script;

const STEPS: usize = 120;
const FAULT_INTERVAL: usize = 40;

pub(crate) fn run(script: &mut Script) {
    let version = script.pick(&Version::ALL);
    let mut app = App {
        client: Client::new(config(script, version), Duration::ZERO).unwrap(),
        subscriptions: Vec::new(),
        tokens: Vec::new(),
        transactions: Vec::new(),
    };
    let mut network = Network::default();
    let mut broker = Broker { version, is_connected: false, receipts: 0, messages: 0 };
    for _ in 0..STEPS {
        if script.one_in(2) {
            app.request(script, network.now);
        }
        if script.one_in(2) {
            let frame = broker.next_frame(script, &network.output);
            network.input.extend(frame);
        }
        let is_open = network.step(script, &mut app.client);
        if !script.one_in(5) {
            app.poll(script, network.now);
        }
        if !is_open {
            log_stats(script, &app.client);
            let result = app.client.reconnect(config(script, version), network.now);
            script.log("reconnect", &result);
            if result.is_ok() {
                network.input.clear();
                network.output.clear();
                broker = Broker { version, is_connected: false, receipts: 0, messages: 0 };
            }
        }
    }
    app.client.handle_lost();
    app.poll(script, network.now);
    script.log("unconfirmed", Vec::from_iter(app.client.unconfirmed()));
    log_stats(script, &app.client);
}

fn config(script: &mut Script, version: Version) -> ClientConfig {
    let limits = limits(script, Limits::CLIENT);
    let leniency = script.pick(&[Leniency::LENIENT, Leniency::STRICT]);
    script.log("config", (&limits, &leniency));
    let mut config = ClientConfig::new("/").login("user").passcode("secret");
    config = config.limits(limits).leniency(leniency).heart_beat(heart_beat(script));
    if script.one_in(2) {
        config = config.versions(version);
    }
    if script.one_in(2) {
        config = config.receipt_timeout(Duration::from_secs(1));
    }
    if script.one_in(4) {
        config = config.accept_missing_ack();
    }
    if script.one_in(8) {
        config = config.strict();
    }
    config
}

struct App {
    client: Client<Duration>,
    subscriptions: Vec<SubscriptionHandle>,
    tokens: Vec<AckToken>,
    transactions: Vec<Transaction>,
}

impl App {
    fn poll(&mut self, script: &mut Script, now: Duration) {
        while let Some(event) = self.client.poll_event(now) {
            match event {
                Event::Connected(connected) => {
                    let lost = connected.not_renewed().iter();
                    let lost: Vec<_> = lost.map(|it| number(&self.subscriptions, it)).collect();
                    let deviations = Vec::from_iter(connected.deviations());
                    let agreed = (connected.version(), connected.heart_beat());
                    script.log("Connected", (agreed, lost, deviations));
                    script.log("body, x", (connected.body(), connected.header("x")));
                }
                Event::Message(message) => {
                    let subscription =
                        message.subscription().map(|it| number(&self.subscriptions, &it));
                    let deviations = Vec::from_iter(message.deviations());
                    let (frame, token) = (describe(message.as_frame()), message.token());
                    script.log("Message", (subscription, token.is_some(), deviations, frame));
                    script.log("x", message.header("x"));
                    self.tokens.extend(token);
                }
                Event::Receipt(receipt) => {
                    let headers = self.client.receipt_headers().map(|all| format!("{all:?}"));
                    script.log("Receipt", (receipt, headers));
                }
                event => script.log("event", event),
            }
        }
        while let Some(notice) = self.client.poll_notice() {
            match notice {
                Notice::RenewalRefused { subscription, is_named, .. } => {
                    let subscription = number(&self.subscriptions, &subscription);
                    script.log("RenewalRefused", (subscription, is_named));
                }
                Notice::SubscriptionNotFound { explanation, .. } => {
                    script.log("SubscriptionNotFound", explanation);
                }
                // A later version may add notices.
                _ => {}
            }
        }
        script.log("has_room", self.client.has_room());
        script.log("is_connected", self.client.is_connected());
    }

    fn request(&mut self, script: &mut Script, now: Duration) {
        let receipt = script.one_in(2).then(|| self.client.next_receipt());
        match script.below(43) {
            0..8 => self.send(script, receipt),
            8..16 => self.subscribe(script, receipt),
            16..19 => self.unsubscribe(script, receipt),
            19..29 => self.acknowledge(script, receipt),
            29..32 => self.begin(script, receipt),
            32..36 => self.end_transaction(script, receipt),
            36 => script.log("send_heart_beat", self.client.send_heart_beat()),
            37 => {
                let command = script.pick(&[Command::Send, Command::Ack, Command::Message]);
                let (name, value) = input::header(script);
                let frame = Frame::builder(command).header(name, value).build();
                let result = self.client.send_frame(&frame);
                script.log("send_frame", (describe(&frame), result));
            }
            38 if script.one_in(2) => {
                let (name, value) = input::header(script);
                let request = DisconnectRequest::new().header(name, value);
                let result = self.client.disconnect_with(&request, now);
                script.log("disconnect_with", (name, value, result));
            }
            38 => script.log("disconnect", self.client.disconnect(now)),
            39 => {
                script.log("call", "reuse_transaction_ids");
                self.client.reuse_transaction_ids();
            }
            40 => {
                let policy = script.pick(&[HeartBeatPolicy::WhenIdle, HeartBeatPolicy::Always]);
                let timeout_intervals = script.pick(&[1, 2, 4]);
                let timing = HeartBeatTiming { policy, timeout_intervals, ..Default::default() };
                script.log("set_heart_beat_timing", timing);
                self.client.set_heart_beat_timing(timing);
            }
            41 => {
                let pending = Vec::from_iter(self.client.unconfirmed().map(|sent| sent.receipt));
                if let Some(index) = script.index(&pending) {
                    script.log("forget_receipt", self.client.forget_receipt(pending[index]));
                }
            }
            _ => script.log("unconfirmed", Vec::from_iter(self.client.unconfirmed())),
        }
    }

    fn send(&mut self, script: &mut Script, receipt: Option<ReceiptId>) {
        let (destination, body) = (script.pick(DESTINATIONS), input::body(script));
        let (name, value) = input::header(script);
        let frame = Frame::builder(Command::Send).header("destination", destination);
        let frame = frame.header(name, value).body(body.clone()).build();
        let kind = script.pick(&["send", "send", "relay", "edited relay", "filtered relay"]);
        let mut request = match kind {
            "send" => SendRequest::new(destination).header(name, value).body(body),
            "relay" => SendRequest::relay(&frame),
            "filtered relay" => SendRequest::relay(&frame).retain_headers(|name, _| name != "x"),
            _ => SendRequest::relay(&frame).set_header("x", "edited").remove_header("y"),
        };
        if script.one_in(4) {
            request = request.content_length(ContentLength::Omit);
        }
        if let Some(index) = script.index(&self.transactions) {
            request = request.transaction(&self.transactions[index]);
        }
        if let Some(receipt) = receipt {
            request = request.receipt(receipt);
        } else if script.one_in(6) {
            request = request.untracked_receipt("untracked");
        }
        script.log(kind, (describe(&frame), self.client.send(&request)));
    }

    fn subscribe(&mut self, script: &mut Script, receipt: Option<ReceiptId>) {
        let mode = script.pick(&[AckMode::Auto, AckMode::Client, AckMode::ClientIndividual]);
        let (name, value) = input::header(script);
        let mut request =
            SubscribeRequest::new(script.pick(DESTINATIONS)).ack_mode(mode).header(name, value);
        if script.one_in(8) {
            request = request.retain_headers(|name, _| name != "x");
        }
        let id = script.one_in(2).then(|| script.pick(IDS));
        if let Some(id) = id {
            request = request.id(id);
        }
        if let Some(receipt) = receipt {
            request = request.receipt(receipt);
        }
        let result = self.client.subscribe(&request);
        script.log("subscribe", (id, mode, name, value, result.as_ref().map(drop)));
        self.subscriptions.extend(result);
    }

    fn unsubscribe(&mut self, script: &mut Script, receipt: Option<ReceiptId>) {
        let Some(index) = script.index(&self.subscriptions) else { return };
        let mut request = UnsubscribeRequest::new(self.subscriptions[index]);
        if let Some(receipt) = receipt {
            request = request.receipt(receipt);
        }
        script.log("unsubscribe", (index, self.client.unsubscribe(request)));
    }

    fn acknowledge(&mut self, script: &mut Script, receipt: Option<ReceiptId>) {
        let Some(index) = script.index(&self.tokens) else { return };
        let token = self.tokens.remove(index);
        let mut request = AckRequest::new(&token);
        if let Some(index) = script.index(&self.transactions) {
            request = request.transaction(&self.transactions[index]);
        }
        if let Some(receipt) = receipt {
            request = request.receipt(receipt);
        }
        if script.one_in(3) {
            script.log("nack", self.client.nack(request));
        } else {
            script.log("ack", self.client.ack(request));
        }
    }

    fn begin(&mut self, script: &mut Script, receipt: Option<ReceiptId>) {
        let result = if let Some(receipt) = receipt {
            let (name, value) = input::header(script);
            self.client.begin_with(&BeginTransaction::new().header(name, value).receipt(receipt))
        } else {
            self.client.begin()
        };
        script.log("begin", result.as_ref().map(drop));
        self.transactions.extend(result);
    }

    fn end_transaction(&mut self, script: &mut Script, receipt: Option<ReceiptId>) {
        let Some(index) = script.index(&self.transactions) else { return };
        let mut request = EndTransaction::new(self.transactions.remove(index));
        if let Some(receipt) = receipt {
            request = request.receipt(receipt);
        }
        if script.one_in(3) {
            script.log("abort", self.client.abort(request).map_err(|refused| refused.error));
        } else {
            script.log("commit", self.client.commit(request).map_err(|refused| refused.error));
        }
    }
}

struct Broker {
    version: Version,
    is_connected: bool,
    /// The number of receipts that it has sent in order.
    receipts: usize,
    messages: usize,
}

impl Broker {
    /// Returns the next bytes for a client that has written `output`.
    fn next_frame(&mut self, script: &mut Script, output: &[u8]) -> Vec<u8> {
        let (command, headers) = match script.below(60) {
            _ if !output.contains(&0) => return Vec::new(),
            0 => {
                let message = script.pick(&["refused", "Subscription not found"]);
                let mut headers = vec![("message", message.to_owned())];
                if script.one_in(2) {
                    headers.push(("receipt-id", recent(script, output, "receipt")));
                }
                ("ERROR", headers)
            }
            _ if !self.is_connected => {
                self.is_connected = true;
                let (outgoing, incoming) = script.pick(HEART_BEATS);
                let heart_beat = format!("{outgoing},{incoming}");
                (
                    "CONNECTED",
                    vec![("version", self.version.to_string()), ("heart-beat", heart_beat)],
                )
            }
            1..4 => ("RECEIPT", vec![("receipt-id", recent(script, output, "receipt"))]),
            4..26 => {
                let mut requested = input::values(output, "receipt").into_iter();
                let Some(id) = requested.nth(self.receipts) else { return Vec::new() };
                self.receipts += 1;
                let mut headers = vec![("receipt-id", id)];
                if script.one_in(4) {
                    headers.push(("result", "done".to_owned()));
                }
                ("RECEIPT", headers)
            }
            26..54 => {
                self.messages += 1;
                let headers = vec![
                    ("subscription", recent(script, output, "id")),
                    ("destination", recent(script, output, "destination")),
                    ("message-id", format!("m{}", self.messages)),
                    ("ack", format!("a{}", self.messages)),
                ];
                ("MESSAGE", headers)
            }
            _ => return script.pick(&["", "\n"]).into(),
        };
        input::frame(script, command, headers, FAULT_INTERVAL)
    }
}
