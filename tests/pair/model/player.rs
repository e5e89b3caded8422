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

use super::closing::Queued;
use super::operations::{NAMES, Operation};

/// An event that the client must receive.
#[derive(Clone, Debug)]
pub(super) enum Expected {
    Event(String),
    /// A message for the subscription with this index.
    Message {
        number: u64,
        subscription: usize,
    },
}

/// The client's view of a subscription.
#[derive(Clone, Debug)]
pub(super) struct ClientSubscription {
    pub(super) id: SubscriptionHandle,
    pub(super) name: String,
    pub(super) mode: AckMode,
    pub(super) is_live: bool,
}

/// A received message's acknowledgement token, and whether it was used.
#[derive(Clone, Debug)]
pub(super) struct Token {
    pub(super) handle: AckToken,
    pub(super) ids: Ids,
    pub(super) number: u64,
    /// The index of the subscription.
    pub(super) subscription: usize,
    pub(super) usage: Usage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    Unused,
    InTransaction(u64),
    Settled,
}

/// What confirming a request does, apart from sending its receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Nothing,
    Activate(usize),
    End,
}

/// The server's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Connected,
    /// The application has received the `Disconnect` event.
    Closing,
    Closed,
}

pub(crate) struct Player {
    pub(crate) pair: Pair,
    pub(super) model: Model,
    /// How many of `requests` the server has read.
    arrived: usize,
    /// Requests that the application has not answered, with the client's event for their receipt.
    pub(super) pending: VecDeque<(Option<String>, Effect)>,
    /// The events that the server's application must receive.
    pub(super) expected_events: Vec<String>,
    /// The events that are in flight to the client.
    pub(super) expected: VecDeque<Expected>,
    pub(super) subscriptions: Vec<ClientSubscription>,
    pub(super) transactions: Vec<(u64, Transaction)>,
    pub(super) begun: u64,
    pub(super) tokens: Vec<Token>,
    /// How many of the client's messages have been checked.
    pub(super) seen: usize,
    pub(super) disconnected: Option<Duration>,
    pub(crate) server: Stage,
    pub(crate) has_client_closed: bool,
    /// Whether the server has read the end of the stream and waits for late answers.
    is_awaiting: bool,
    /// Every request that the client has queued.
    pub(crate) requests: Vec<Queued>,
    /// The offset of the next request in the client's output.
    pub(super) start: usize,
    /// How many frames the client has turned into events, including CONNECTED.
    pub(super) received: usize,
}

impl Player {
    pub(crate) fn new((setup, answers): (Setup, Answers)) -> Self {
        let model = Model::new(setup.version, setup.dialect);
        let mut pair = setup.connected();
        pair.broker.answers = answers;
        Self {
            pair,
            model,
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
            requests: Vec::new(),
            start: 0,
            received: 1,
        }
    }

    pub(crate) fn play(&mut self, operation: &Operation) {
        match *operation {
            Operation::Subscribe { name, mode, receipt, unchecked } => {
                self.subscribe(name, mode, receipt, unchecked);
            }
            Operation::Unsubscribe { index, receipt } => self.unsubscribe(index, receipt),
            Operation::Resubscribe(name) => self.resubscribe(name % NAMES.len()),
            Operation::Send { transaction, receipt } => self.send(transaction, receipt),
            Operation::SendUntracked { transaction } => self.send_untracked(transaction),
            Operation::Settle { nack, token, transaction, receipt, unchecked } => {
                self.settle(nack, token, transaction, receipt, unchecked);
            }
            Operation::Begin => self.begin(),
            Operation::End { commit, index, receipt } => self.end(commit, index, receipt),
            Operation::Disconnect => self.disconnect(),
            Operation::Deliver { to, message_id, ack_id, unchecked } => {
                self.deliver(to, message_id, ack_id, unchecked);
            }
            Operation::Confirm(index) => self.confirm(index),
            Operation::Release(subscription) => self.release(subscription),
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
            assert!(self.expected.is_empty(), "missing events: {:?}", self.expected);
        }
    }

    /// Ends the session if necessary, and asserts that both ends finish.
    pub(super) fn finish(&mut self) {
        self.play(&Operation::Drive);
        self.disconnect();
        self.play(&Operation::Drive);
        // DISCONNECT has aborted all transactions, so their deliveries can be released.
        for subscription in (0..self.model.subscriptions.len()).step_by(2) {
            self.release(subscription);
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
            let next = self
                .requests
                .get(self.arrived)
                .filter(|request| request.end <= self.pair.up.read_len());
            let Some(request) = next.cloned() else { break };
            self.arrived += 1;
            self.process(&request);
        }
        let events = self.pair.broker.events();
        if let Some(reason) = self.server_close_reason(&events) {
            if reason.starts_with("Protocol") {
                self.expect("CLOSED by ERROR: malformed frame");
            }
            if reason == "PeerSilent" {
                self.expect("CLOSED by ERROR: heart-beat timeout");
            }
            self.close_server(&reason);
        }
        self.is_awaiting = self.server != Stage::Closed && self.pair.up.has_ended();
        assert_eq!(events, core::mem::take(&mut self.expected_events));
        for event in self.pair.app.events() {
            self.receive(&event);
        }
        self.check_unconfirmed();
    }

    fn process(&mut self, request: &Queued) {
        let index = self.model.subscriptions.len();
        match self.model.process(&request.kind) {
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
            Outcome::Event(expected) => {
                self.expected_events.push(expected);
                let effect = match request.kind {
                    Request::Subscribe { .. } => Effect::Activate(index),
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

    /// Records the effects of confirming a request.
    pub(super) fn apply(&mut self, confirmation: Option<String>, effect: Effect) {
        if let Some(confirmation) = confirmation {
            self.expect(confirmation);
        }
        match effect {
            Effect::Nothing => {}
            Effect::Activate(index) => self.model.subscriptions[index].is_confirmed = true,
            Effect::End => {
                self.expect("CLOSED Disconnected");
                self.close_server("Disconnected");
            }
        }
    }

    pub(super) fn expect(&mut self, event: impl Into<String>) {
        self.expected.push_back(Expected::Event(event.into()));
    }

    pub(super) fn close_server(&mut self, reason: &str) {
        let reason = match (reason, self.is_awaiting, self.server) {
            ("Lost", true, Stage::Closing) => "Disconnected",
            ("Lost", true, _) => "Eof",
            _ => reason,
        };
        self.server = Stage::Closed;
        self.expected_events.push(format!("CLOSED {reason} {:?}", self.model.close()));
    }

    fn receive(&mut self, mut event: &str) {
        // The model predicts that DISCONNECT ends the session. Its reason follows from the receipts.
        if matches!(event, "CLOSED Disconnected" | "CLOSED Unconfirmed") {
            assert_eq!(event == "CLOSED Unconfirmed", self.has_pending_receipt(), "{event}");
            event = "CLOSED Disconnected";
        }
        let is_next = match self.expected.front() {
            Some(Expected::Event(expected)) => expected == event,
            _ => false,
        };
        match event.strip_prefix("CLOSED ").filter(|_| !is_next) {
            Some(reason) => self.check_client_close(reason),
            None => match self.expected.pop_front() {
                Some(Expected::Message { number, subscription }) => {
                    self.receive_message(event, number, subscription);
                }
                Some(Expected::Event(expected)) => assert_eq!(event, expected),
                None => panic!("unexpected {event:?}"),
            },
        }
        self.received += usize::from(is_next || !event.starts_with("CLOSED"));
        self.note_confirmation(event);
        if event.starts_with("CLOSED") {
            self.has_client_closed = true;
            self.expected.clear();
        }
    }

    fn receive_message(&mut self, event: &str, number: u64, subscription: usize) {
        let ClientSubscription { name, mode, .. } = &self.subscriptions[subscription];
        let matches_by_destination = self.matches_by_destination();
        let mut live = (0..).zip(&self.subscriptions).filter(|(_, known)| known.is_live);
        let owner = live.find(|(at, known)| {
            if matches_by_destination { *at == subscription } else { known.name == *name }
        });
        let owner = owner.map_or("of no subscription".to_owned(), |(at, _)| format!("#{at}"));
        assert_eq!(event, format!("MESSAGE {owner} \"{number}\""));
        let message = &self.pair.app.messages[self.seen];
        self.seen += 1;
        let ids = ids(message);
        let token = message.token();
        assert_eq!(token.is_some(), *mode != AckMode::Auto, "{message:?}");
        self.model.learn(number, &ids);
        let usage = Usage::Unused;
        self.tokens.extend(token.map(|handle| Token { handle, ids, number, subscription, usage }));
    }

    /// Whether a MESSAGE has no `subscription` header, so that only its destination identifies the
    /// subscription.
    pub(super) fn matches_by_destination(&self) -> bool {
        self.model.version == V1_0 && self.model.dialect == Dialect::KUBEMQ
    }
}

fn ids(message: &Message) -> Ids {
    let header = |name| message.headers().get(name).map_or_else(String::new, String::from);
    Ids {
        subscription: header("subscription"),
        message_id: header("message-id"),
        ack: header("ack"),
    }
}
