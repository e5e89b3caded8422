//! Plays operations on a pair, and compares both ends with the model after every one.

use alloc::collections::VecDeque;
use core::time::Duration;

use bytes::Buf;
use stomp_proto::client::{AckMode, AckToken, Message, SubscriptionHandle, Transaction};
use stomp_proto::server::Dialect;
use stomp_test::broker_app::Answers;
use stomp_test::model::{Ids, Model, Outcome, Request};
use stomp_test::pair::{Pair, Setup};
use stomp_test::{V1_0, ms};

use super::endings::Asked;
use super::operations::{NAMES, Operation};

/// An event that the client has to get.
#[derive(Clone, Debug)]
pub(super) enum Expected {
    Words(String),
    /// A message of the subscription at that place.
    Message {
        number: u64,
        of: usize,
    },
}

/// A subscription, as the client has it.
#[derive(Clone, Debug)]
pub(super) struct Subscribed {
    pub(super) id: SubscriptionHandle,
    pub(super) name: String,
    pub(super) mode: AckMode,
    pub(super) is_live: bool,
}

/// What acknowledges a message, and whether it has.
#[derive(Clone, Debug)]
pub(super) struct Token {
    pub(super) of_client: AckToken,
    pub(super) ids: Ids,
    pub(super) number: u64,
    /// The place of the subscription.
    pub(super) of: usize,
    pub(super) usage: Usage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    None,
    /// In a transaction that is open.
    In(u64),
    Full,
}

/// What confirming a request does, beside its receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Nothing,
    Live(usize),
    End,
}

/// How far the server has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Connected,
    /// The application has been told of DISCONNECT.
    Closing,
    Closed,
}

pub(crate) struct Player {
    pub(crate) pair: Pair,
    pub(super) reference: Model,
    /// How many of `asked` the server has read.
    arrived: usize,
    /// Requests that the application has not answered, with the client's event for their receipt.
    pub(super) pending: VecDeque<(Option<String>, Effect)>,
    /// The events that the application behind the server has to get.
    pub(super) expected_events: Vec<String>,
    /// Under way to the client.
    pub(super) expected: VecDeque<Expected>,
    pub(super) subscriptions: Vec<Subscribed>,
    pub(super) transactions: Vec<(u64, Transaction)>,
    pub(super) begun: u64,
    pub(super) tokens: Vec<Token>,
    /// How many messages of the client's application were compared.
    pub(super) seen: usize,
    pub(super) disconnected: Option<Duration>,
    pub(crate) server: Stage,
    pub(crate) has_client_closed: bool,
    /// Whether the server has read the end of the stream and waits for late answers.
    is_awaiting: bool,
    /// All that the client has asked for.
    pub(crate) asked: Vec<Asked>,
    /// The bytes that go out before the next request.
    pub(super) start: usize,
    /// The events of the client that a frame made, CONNECTED first.
    pub(super) received: usize,
}

impl Player {
    pub(crate) fn new((setup, answers): (Setup, Answers)) -> Self {
        let reference = Model::new(setup.version, setup.dialect);
        let mut pair = setup.connected();
        pair.broker.answers = answers;
        Self {
            pair,
            reference,
            arrived: 0,
            pending: VecDeque::new(),
            expected_events: Vec::new(),
            expected: VecDeque::new(),
            subscriptions: Vec::new(),
            transactions: Vec::new(),
            begun: 0,
            tokens: Vec::new(),
            seen: 0,
            disconnected: None,
            server: Stage::Connected,
            has_client_closed: false,
            is_awaiting: false,
            asked: Vec::new(),
            start: 0,
            received: 1,
        }
    }

    pub(crate) fn play(&mut self, operation: &Operation) {
        match *operation {
            Operation::Subscribe { name, mode, receipt, unchecked } => {
                self.subscribe(name, mode, receipt, unchecked);
            }
            Operation::Unsubscribe { place, receipt } => self.unsubscribe(place, receipt),
            Operation::Renew(name) => self.renew(name % NAMES.len()),
            Operation::Send { transaction, receipt } => self.send(transaction, receipt),
            Operation::SendUntracked { transaction } => self.send_untracked(transaction),
            Operation::Settle { nack, token, transaction, receipt, unchecked } => {
                self.settle(nack, token, transaction, receipt, unchecked);
            }
            Operation::Begin => self.begin(),
            Operation::End { commit, place, receipt } => self.end(commit, place, receipt),
            Operation::Disconnect => self.disconnect(),
            Operation::Deliver { to, message_id, ack_id, unchecked } => {
                self.deliver(to, message_id, ack_id, unchecked);
            }
            Operation::Confirm(place) => self.confirm(place),
            Operation::Release(of) => self.release(of),
            Operation::Fail => self.fail(),
            Operation::Turn => {
                self.pair.turn();
            }
            Operation::Drive => self.pair.drive(),
            Operation::Wait(time) => self.pair.run_for(ms(time)),
            Operation::Lose => self.lose(),
            Operation::CutUp => self.pair.up.cut = Some(self.pair.up.record().len()),
            Operation::CutDown => {
                self.pair.turn();
                self.observe();
                self.pair.down.cut = Some(self.pair.down.record().len());
            }
        }
        self.observe();
        let is_cut = self.pair.down.is_cut();
        if matches!(operation, Operation::Drive) && !self.has_client_closed && !is_cut {
            assert!(self.expected.is_empty(), "never told: {:?}", self.expected);
        }
    }

    /// Ends the session if it has not ended; then every event has come.
    pub(super) fn finish(&mut self) {
        self.play(&Operation::Drive);
        self.disconnect();
        self.play(&Operation::Drive);
        // What a transaction held is open again, so that it can be taken back.
        for of in (0..self.reference.subscriptions.len()).step_by(2) {
            self.release(of);
        }
        while !self.pending.is_empty() && self.server != Stage::Closed {
            self.play(&Operation::Confirm(0));
        }
        self.play(&Operation::Wait(30_000));
        assert!(self.has_client_closed && self.server == Stage::Closed);
        assert!(self.pair.is_finished());
        let Pair { client, server, .. } = &mut self.pair;
        assert!(!client.outbox().has_remaining() && !server.outbox().has_remaining());
    }

    // ---- the comparison

    /// Compares both ends with the model, as far as the bytes have arrived.
    pub(super) fn observe(&mut self) {
        while self.server != Stage::Closed {
            let next = self.asked.get(self.arrived).filter(|it| it.end <= self.pair.up.read_len());
            let Some(request) = next.cloned() else { break };
            self.arrived += 1;
            self.process(&request);
        }
        let told = self.pair.broker.events();
        if let Some(reason) = self.end_of_server(&told) {
            if reason.starts_with("Protocol") {
                self.expect("CLOSED by ERROR: malformed frame");
            }
            if reason == "PeerSilent" {
                self.expect("CLOSED by ERROR: heart-beat timeout");
            }
            self.close_server(&reason);
        }
        self.is_awaiting = self.server != Stage::Closed && self.pair.up.has_ended();
        assert_eq!(told, core::mem::take(&mut self.expected_events));
        for told in self.pair.app.events() {
            self.receive(&told);
        }
        self.check_unconfirmed();
    }

    fn process(&mut self, request: &Asked) {
        let place = self.reference.subscriptions.len();
        match self.reference.process(&request.what) {
            Outcome::NoEvent => self.apply(request.confirmation(), Effect::Nothing),
            Outcome::Aborted(events) => {
                self.expected_events.extend(events);
                self.apply(request.confirmation(), Effect::Nothing);
            }
            Outcome::Malformed => panic!("a client wrote {request:?}"),
            Outcome::Rejected(reason, message) => {
                let about = request.receipt.map(|receipt| format!(" about {receipt}"));
                let about = about.unwrap_or_default();
                self.expect(format!("CLOSED by ERROR{about}: {message}"));
                self.close_server(&format!("Protocol({reason})"));
            }
            Outcome::Event(words) => {
                self.expected_events.push(words);
                let effect = match request.what {
                    Request::Subscribe { .. } => Effect::Live(place),
                    Request::Disconnect => Effect::End,
                    _ => Effect::Nothing,
                };
                if effect == Effect::End {
                    self.server = Stage::Closing;
                }
                match self.pair.broker.answers {
                    Answers::AtOnce => self.apply(request.confirmation(), effect),
                    _ => self.pending.push_back((request.confirmation(), effect)),
                }
            }
        }
    }

    /// A request was confirmed.
    pub(super) fn apply(&mut self, confirmation: Option<String>, effect: Effect) {
        if let Some(confirmation) = confirmation {
            self.expect(confirmation);
        }
        match effect {
            Effect::Nothing => {}
            Effect::Live(place) => self.reference.subscriptions[place].is_confirmed = true,
            Effect::End => {
                self.expect("CLOSED Disconnected");
                self.close_server("Disconnected");
            }
        }
    }

    pub(super) fn expect(&mut self, event: impl Into<String>) {
        self.expected.push_back(Expected::Words(event.into()));
    }

    pub(super) fn close_server(&mut self, reason: &str) {
        let reason = match (reason, self.is_awaiting, self.server) {
            ("Lost", true, Stage::Closing) => "Disconnected",
            ("Lost", true, _) => "Eof",
            _ => reason,
        };
        self.server = Stage::Closed;
        self.expected_events.push(format!("CLOSED {reason} {:?}", self.reference.close()));
    }

    fn receive(&mut self, told: &str) {
        let is_next = match self.expected.front() {
            Some(Expected::Words(words)) => words == told,
            _ => false,
        };
        match told.strip_prefix("CLOSED ").filter(|_| !is_next) {
            Some(reason) => self.receive_end(reason),
            None => match self.expected.pop_front() {
                Some(Expected::Message { number, of }) => self.receive_message(told, number, of),
                Some(Expected::Words(words)) => assert_eq!(told, words),
                None => panic!("unexpected {told:?}"),
            },
        }
        self.received += usize::from(is_next || !told.starts_with("CLOSED"));
        self.note_confirmation(told);
        if told.starts_with("CLOSED") {
            self.has_client_closed = true;
            self.expected.clear();
        }
    }

    fn receive_message(&mut self, told: &str, number: u64, of: usize) {
        let Subscribed { name, mode, .. } = &self.subscriptions[of];
        let is_nameless = self.is_nameless();
        let mut live = (0..).zip(&self.subscriptions).filter(|(_, it)| it.is_live);
        let whose = live.find(|(at, it)| if is_nameless { *at == of } else { it.name == *name });
        let whose = whose.map_or("of no subscription".to_owned(), |(at, _)| format!("#{at}"));
        assert_eq!(told, format!("MESSAGE {whose} \"{number}\""));
        let message = &self.pair.app.messages[self.seen];
        self.seen += 1;
        let ids = ids(message);
        let token = message.token();
        assert_eq!(token.is_some(), *mode != AckMode::Auto, "{message:?}");
        self.reference.learn(number, &ids);
        let usage = Usage::None;
        self.tokens.extend(token.map(|of_client| Token { of_client, ids, number, of, usage }));
    }

    /// Whether nothing but the destination tells whose a message is.
    pub(super) fn is_nameless(&self) -> bool {
        self.reference.version == V1_0 && self.reference.dialect == Dialect::KUBEMQ
    }
}

fn ids(message: &Message) -> Ids {
    let header = |name| message.headers().get(name).map(String::from).unwrap_or_default();
    Ids {
        subscription: header("subscription"),
        message_id: header("message-id"),
        ack: header("ack"),
    }
}
