//! A `Server` with a random application, against a client that mostly follows the protocol.

use std::time::Duration;

use super::common::{Network, describe, heart_beat, limits, log_stats, number};
use super::proto::server::{
    AckFrame, ConnectResponse, Delivery, Dialect, ErrorResponse, Event, FrameEnd, Responder,
    SendFrame, SubscriptionId, TransactionOperation, UnackedDelivery,
};
use super::proto::{Limits, Server, ServerConfig, Version};
use crate::input::{self, DESTINATIONS, HEART_BEATS, IDS, recent};
use crate::script::Script;

const STEPS: usize = 120;
const FAULT_INTERVAL: usize = 60;

pub(crate) fn run(script: &mut Script) {
    let mut app = App {
        server: Server::new(config(script), Duration::ZERO),
        responders: Vec::new(),
        subscriptions: Vec::new(),
        last_send: None,
        deliveries: 0,
    };
    let mut network = Network::default();
    let mut peer = Peer::default();
    for _ in 0..STEPS {
        if script.one_in(2) {
            let frame = peer.next_frame(script, &network.output);
            network.input.extend(frame);
        }
        if !network.step(script, &mut app.server) {
            break;
        }
        if !script.one_in(5) {
            app.poll(script, network.now);
        }
        app.act(script);
    }
    app.server.handle_lost();
    app.poll(script, network.now);
    log_stats(script, &app.server);
}

fn config(script: &mut Script) -> ServerConfig {
    let limits = limits(script, Limits::SERVER);
    let dialect =
        script.pick(&[Dialect::LENIENT, Dialect::LENIENT, Dialect::SPEC, Dialect::KUBEMQ]);
    let write_timeout = script.one_in(3).then_some(Duration::from_secs(1));
    script.log("config", (&limits, &dialect, write_timeout));
    let frame_end = script.pick(&[FrameEnd::Nul, FrameEnd::NulAndEol]);
    let mut config = ServerConfig::new().limits(limits).dialect(dialect).frame_end(frame_end);
    if script.one_in(4) {
        config = config.ignore_blank_body();
    }
    if script.one_in(4) {
        config = config.accept_missing_subscription_id();
    }
    if script.one_in(8) {
        config = config.subprotocol(script.pick(&Version::ALL));
    }
    if script.one_in(2) {
        config = config.accept_subprotocol_mismatch();
    }
    if script.one_in(20) {
        script.log("message_id_prefix", "prefix-");
        config = config.message_id_prefix("prefix-");
    }
    match write_timeout {
        Some(timeout) if script.one_in(2) => config.strict_write_timeout(timeout),
        Some(timeout) => config.write_timeout(timeout),
        None => config,
    }
}

struct App {
    server: Server<Duration, u32>,
    /// Requests that it answers later, in any order.
    responders: Vec<Responder>,
    subscriptions: Vec<SubscriptionId>,
    last_send: Option<SendFrame>,
    deliveries: u32,
}

impl App {
    fn poll(&mut self, script: &mut Script, now: Duration) {
        while let Some(event) = self.server.poll_event(now) {
            let Some(responder) = self.handle(script, event) else { continue };
            if script.one_in(4) {
                self.responders.push(responder);
            } else {
                self.respond(script, responder);
            }
        }
        script.log(
            "has_room, unacknowledged",
            (self.server.has_room(), self.server.unacknowledged()),
        );
    }

    fn handle(&mut self, script: &mut Script, event: Event<u32>) -> Option<Responder> {
        match event {
            Event::Connect { frame, responder } => {
                let offer = (frame.version(), frame.heart_beat(), frame.login(), frame.passcode());
                script.log("Connect", offer);
                if script.one_in(40) {
                    self.server.fail(responder, &ErrorResponse::new("login refused"));
                    return None;
                }
                let response = ConnectResponse::new("session").heart_beat(heart_beat(script));
                let result = self.server.accept(responder, &response).map_err(|it| it.error);
                script.log("accept", (result, self.server.heart_beat()));
                None
            }
            Event::Send { frame, responder } => {
                script.log("Send", (describe(frame.as_frame()), frame.header("x")));
                self.last_send = Some(frame);
                Some(responder)
            }
            Event::Subscribe { frame, responder } => {
                let name = self.server.subscription_name(frame.subscription());
                script.log("Subscribe", (name, frame.destination(), frame.ack_mode()));
                self.subscriptions.push(frame.subscription());
                Some(responder)
            }
            Event::Unsubscribe { frame, responder } => {
                script.log("Unsubscribe", number(&self.subscriptions, &frame.subscription()));
                if script.one_in(2) {
                    self.release(script, frame.subscription());
                }
                Some(responder)
            }
            Event::Ack { frame, deliveries, responder } => {
                script.log("Ack", self.settlement(&frame, &deliveries));
                Some(responder)
            }
            Event::Nack { frame, deliveries, responder } => {
                script.log("Nack", self.settlement(&frame, &deliveries));
                Some(responder)
            }
            Event::Commit { transaction, operations, responder } => {
                let operations = operations.iter().map(|operation| match operation {
                    TransactionOperation::Send(frame) => describe(frame.as_frame()),
                    TransactionOperation::Ack { frame, deliveries } => {
                        format!("Ack {}", self.settlement(frame, deliveries))
                    }
                    TransactionOperation::Nack { frame, deliveries } => {
                        format!("Nack {}", self.settlement(frame, deliveries))
                    }
                });
                script.log("Commit", (transaction, Vec::from_iter(operations)));
                Some(responder)
            }
            Event::Disconnect { frame, responder } => {
                script.log("Disconnect", describe(frame.as_frame()));
                Some(responder)
            }
            Event::Closed { reason, open } => {
                script.log("Closed", (reason, values(&open)));
                None
            }
        }
    }

    fn settlement(&self, frame: &AckFrame, deliveries: &[UnackedDelivery<u32>]) -> String {
        let subscription = number(&self.subscriptions, &frame.subscription());
        format!("{:?}", (subscription, frame.scope(), frame.is_from_abort(), values(deliveries)))
    }

    fn act(&mut self, script: &mut Script) {
        if let (true, Some(index)) = (script.one_in(4), script.index(&self.responders)) {
            let responder = self.responders.remove(index);
            self.respond(script, responder);
        }
        let Some(index) = script.index(&self.subscriptions) else { return };
        match script.below(200) {
            0 => {
                script.log("call", "fail without a request");
                self.server.fail(None, &ErrorResponse::new("shutting down"));
            }
            1..4 => self.release(script, self.subscriptions[index]),
            4..120 => self.deliver(script, index),
            _ => {}
        }
    }

    fn respond(&mut self, script: &mut Script, responder: Responder) {
        if script.one_in(100) {
            script.log("fail", responder.wants_receipt());
            self.server.fail(responder, &ErrorResponse::new("refused").explanation("why"));
        } else if script.one_in(8) {
            let header = input::header(script);
            let result = self.server.confirm_with(responder, &[header]);
            script.log("confirm_with", (header, result.as_ref().map_err(|refused| &refused.error)));
            if let Err(refused) = result {
                self.responders.push(refused.value);
            }
        } else {
            script.log("confirm", responder.wants_receipt());
            self.server.confirm(responder);
        }
    }

    fn release(&mut self, script: &mut Script, subscription: SubscriptionId) {
        let released = values(&self.server.release(subscription));
        script.log("release", (number(&self.subscriptions, &subscription), released));
    }

    fn deliver(&mut self, script: &mut Script, index: usize) {
        let mut builder = match self.last_send.take() {
            Some(send) => Delivery::relay(&send),
            None => Delivery::builder(script.pick(DESTINATIONS)).body(input::body(script)),
        };
        let (name, value) = input::header(script);
        builder = match script.below(8) {
            0 => builder.message_id(script.pick(IDS)),
            1 => builder.ack_id(script.pick(IDS)),
            2 => builder.set_header(name, value).remove_header("y"),
            3 => builder.header(name, value).retain_headers(|name, _| name != "x"),
            _ => builder.header(name, value),
        };
        self.deliveries += 1;
        let result =
            self.server.deliver(self.subscriptions[index], &builder.build(), self.deliveries);
        let result = result.map(|it| (it.dropped_headers, it.settled)).map_err(|it| it.error);
        script.log("deliver", (self.deliveries, index, name, value, result));
    }
}

fn values(deliveries: &[UnackedDelivery<u32>]) -> Vec<u32> {
    deliveries.iter().map(|delivery| delivery.value).collect()
}

/// Remembers what is open, so that most of its frames are valid and a run gets far.
#[derive(Default)]
struct Peer {
    frames: usize,
    subscriptions: Vec<&'static str>,
    transactions: Vec<&'static str>,
}

impl Peer {
    /// Returns the next bytes for a server that has written `output`.
    fn next_frame(&mut self, script: &mut Script, output: &[u8]) -> Vec<u8> {
        self.frames += 1;
        let destination = ("destination", script.pick(DESTINATIONS).to_owned());
        let (command, mut headers) = match script.below(100) {
            _ if self.frames == 1 => (script.pick(&["CONNECT", "STOMP"]), connect(script)),
            0 => ("DISCONNECT", Vec::new()),
            1..20 => ("SEND", vec![destination]),
            20..40 => {
                let (id, was_open) = toggle(script, &mut self.subscriptions);
                let mode = script.pick(&["auto", "client", "client", "client-individual"]);
                if was_open {
                    ("UNSUBSCRIBE", vec![("id", id)])
                } else {
                    ("SUBSCRIBE", vec![("id", id), destination, ("ack", mode.to_owned())])
                }
            }
            40..55 => {
                let (id, was_open) = toggle(script, &mut self.transactions);
                let end = script.pick(&["COMMIT", "COMMIT", "ABORT"]);
                (if was_open { end } else { "BEGIN" }, vec![("transaction", id)])
            }
            55..95 => match delivered(script, output) {
                Some(headers) => (script.pick(&["ACK", "ACK", "ACK", "NACK"]), headers),
                None => return Vec::new(),
            },
            _ => return b"\n".to_vec(),
        };
        let can_join = matches!(command, "SEND" | "ACK" | "NACK") && script.one_in(2);
        if let (true, Some(index)) = (can_join, script.index(&self.transactions)) {
            headers.push(("transaction", self.transactions[index].to_owned()));
        }
        if script.one_in(2) {
            headers.push(("receipt", format!("r{}", self.frames)));
        }
        input::frame(script, command, headers, FAULT_INTERVAL)
    }
}

fn connect(script: &mut Script) -> Vec<(&'static str, String)> {
    let versions = script.pick(&["1.0", "1.1", "1.1", "1.2", "1.2", "1.0,1.1,1.2", "1.1, 1.2", ""]);
    let (outgoing, incoming) = script.pick(HEART_BEATS);
    vec![
        ("accept-version", versions.to_owned()),
        ("host", "/".to_owned()),
        ("login", "user".to_owned()),
        ("passcode", script.pick(&["secret", r"a\cb"]).to_owned()),
        ("heart-beat", format!("{outgoing},{incoming}")),
    ]
}

/// Picks an id, and closes it if it was open or else opens it. Rarely, it gets that wrong.
fn toggle(script: &mut Script, open: &mut Vec<&'static str>) -> (String, bool) {
    let id = script.pick(IDS);
    let was_open = open.contains(&id) != script.one_in(FAULT_INTERVAL);
    open.retain(|other| *other != id);
    if !was_open {
        open.push(id);
    }
    (id.to_owned(), was_open)
}

/// Returns the headers that acknowledge a recent MESSAGE in any version.
fn delivered(script: &mut Script, output: &[u8]) -> Option<Vec<(&'static str, String)>> {
    let frames = output.split_inclusive(|byte| *byte == 0).filter(|frame| frame.ends_with(b"\0"));
    let messages = frames.filter(|frame| frame.trim_ascii_start().starts_with(b"MESSAGE\n"));
    let last: Vec<_> = messages.rev().take(5).collect();
    let message = last[script.index(&last)?];
    let names = [("id", "ack"), ("message-id", "message-id"), ("subscription", "subscription")];
    Some(names.map(|(name, source)| (name, recent(script, message, source))).into())
}
