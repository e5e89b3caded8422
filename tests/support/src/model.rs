//! A reference model of the server, built on plain lists. It shares no code with the library.

use stomp_proto::client::AckMode;
use stomp_proto::server::{AckInAuto, Dialect};
use stomp_proto::{Command, UsageError, Version};

use crate::{V1_0, V1_1, V1_2};

/// A client's request.
#[derive(Clone, Debug)]
pub enum Request {
    Send { body: String, transaction: Option<u64> },
    Subscribe { name: String, destination: String, mode: AckMode },
    Unsubscribe { name: String },
    Settle { nack: bool, ids: Ids, transaction: Option<u64> },
    Begin(u64),
    Commit(u64),
    Abort(u64),
    Disconnect,
}

impl Request {
    pub fn command(&self) -> Command {
        match self {
            Self::Send { .. } => Command::Send,
            Self::Subscribe { .. } => Command::Subscribe,
            Self::Unsubscribe { .. } => Command::Unsubscribe,
            Self::Settle { nack: false, .. } => Command::Ack,
            Self::Settle { nack: true, .. } => Command::Nack,
            Self::Begin(_) => Command::Begin,
            Self::Commit(_) => Command::Commit,
            Self::Abort(_) => Command::Abort,
            Self::Disconnect => Command::Disconnect,
        }
    }

    /// The transaction that the request is part of.
    pub fn transaction(&self) -> Option<u64> {
        match self {
            Self::Send { transaction, .. } | Self::Settle { transaction, .. } => *transaction,
            _ => None,
        }
    }
}

/// The identifying headers of a MESSAGE. A missing header is an empty string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ids {
    pub subscription: String,
    pub message_id: String,
    pub ack: String,
}

/// The expected effect of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The application gets an event with this description.
    Event(String),
    /// The session handles the request without an event.
    NoEvent,
    /// The session confirms an ABORT by itself, and reports these `Releasable` events.
    Aborted(Vec<String>),
    /// The session closes with this protocol error and this ERROR `message`.
    Rejected(&'static str, &'static str),
    /// The session ends because of a request that a `Client` never writes.
    Malformed,
}

const UNKNOWN_ACK_ID: Outcome = Outcome::Rejected("UnknownDelivery", "unknown ack id");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Open,
    /// Acknowledged in a transaction that is still open.
    Held,
    Settled,
}

/// A delivery that needs an acknowledgement.
#[derive(Clone, Debug)]
struct DeliveryRecord {
    number: u64,
    /// An index into `Model::subscriptions`.
    owner: usize,
    /// The ids are known once the application has chosen them or the client has received them.
    message_id: Option<String>,
    ack: Option<String>,
    state: State,
}

#[derive(Clone, Debug)]
pub struct Subscription {
    pub name: String,
    pub destination: String,
    pub mode: AckMode,
    pub is_confirmed: bool,
    pub has_ended: bool,
    /// Whether `release` was called after it ended, and since its last `Releasable`.
    is_released: bool,
}

#[derive(Clone, Debug)]
enum Held {
    Send(String),
    Settle { nack: bool, owner: usize, indexes: Vec<usize> },
}

#[derive(Clone, Debug)]
pub struct Model {
    pub version: Version,
    pub dialect: Dialect,
    pub subscriptions: Vec<Subscription>,
    /// In order of delivery.
    records: Vec<DeliveryRecord>,
    /// The numbers of the deliveries that were settled or released, in that order.
    pub settled: Vec<u64>,
    /// The `ack` ids that the application chose for deliveries in `auto` mode.
    auto_ack_ids: Vec<String>,
    transactions: Vec<(u64, Vec<Held>)>,
}

impl Model {
    pub fn new(version: Version, dialect: Dialect) -> Self {
        Self {
            version,
            dialect,
            subscriptions: Vec::new(),
            records: Vec::new(),
            settled: Vec::new(),
            auto_ack_ids: Vec::new(),
            transactions: Vec::new(),
        }
    }

    pub fn process(&mut self, request: &Request) -> Outcome {
        match request {
            Request::Send { body, transaction: None } => event(format!("SEND /sent {body:?}")),
            Request::Send { body, transaction: Some(transaction) } => {
                self.hold(*transaction, Held::Send(body.clone()))
            }
            Request::Subscribe { name, destination, mode } => {
                self.subscribe(name, destination, *mode)
            }
            Request::Unsubscribe { name } => {
                let is_named = |known: &Subscription| !known.has_ended && known.name == *name;
                let Some(index) = self.subscriptions.iter().position(is_named) else {
                    // The specification does not define a repeated UNSUBSCRIBE.
                    let is_lenient = self.dialect == Dialect::LENIENT;
                    return if is_lenient { Outcome::NoEvent } else { Outcome::Malformed };
                };
                self.subscriptions[index].has_ended = true;
                event(format!("UNSUBSCRIBE #{index}"))
            }
            Request::Settle { nack, ids, transaction } => self.settle(*nack, ids, *transaction),
            Request::Begin(id) if self.has_transaction(*id) => Outcome::Malformed,
            Request::Commit(id) | Request::Abort(id) if !self.has_transaction(*id) => {
                Outcome::Malformed
            }
            Request::Begin(transaction) => {
                self.transactions.push((*transaction, Vec::new()));
                Outcome::NoEvent
            }
            Request::Commit(transaction) => {
                let held = self.end(*transaction);
                let work: Vec<_> = held.into_iter().map(|held| self.apply(held)).collect();
                event(format!("COMMIT {transaction}: {}", work.join(", ")))
            }
            Request::Abort(transaction) => {
                let mut events = Vec::new();
                for held in self.end(*transaction) {
                    let Held::Settle { owner, indexes, .. } = held else { continue };
                    self.set(&indexes, State::Open);
                    if core::mem::take(&mut self.subscriptions[owner].is_released) {
                        events.push(format!("RELEASABLE #{owner}"));
                    }
                }
                Outcome::Aborted(events)
            }
            Request::Disconnect => {
                self.abort_all();
                event("DISCONNECT".to_owned())
            }
        }
    }

    pub fn has_transaction(&self, transaction: u64) -> bool {
        self.transactions.iter().any(|open| open.0 == transaction)
    }

    /// The numbers of the deliveries in that state, oldest first.
    pub fn deliveries(&self, state: State) -> impl Iterator<Item = u64> {
        self.records.iter().filter(move |record| record.state == state).map(|record| record.number)
    }

    pub fn allows_name(&self, name: &str) -> bool {
        !name.is_empty() || self.version == V1_0 || self.dialect != Dialect::KUBEMQ
    }

    pub fn allows_mode(&self, mode: AckMode) -> bool {
        let is_known = mode != AckMode::ClientIndividual || self.version != V1_0;
        is_known || self.dialect != Dialect::SPEC
    }

    pub fn allows_nack(&self) -> bool {
        self.version != V1_0 || self.dialect != Dialect::SPEC
    }

    fn subscribe(&mut self, name: &str, destination: &str, mode: AckMode) -> Outcome {
        if !self.allows_name(name) {
            let reason = "MissingHeader { command: Subscribe, name: \"id\" }";
            return Outcome::Rejected(reason, "invalid subscription");
        }
        if !self.allows_mode(mode) {
            let reason = "NotInVersion { what: \"ack mode client-individual\", since: V1_1, \
                          version: V1_0 }";
            return Outcome::Rejected(reason, "ack mode client-individual on STOMP 1.0");
        }
        if self.subscriptions.iter().any(|known| !known.has_ended && known.name == name) {
            return Outcome::Malformed;
        }
        let index = self.subscriptions.len();
        self.subscriptions.push(Subscription {
            name: name.to_owned(),
            destination: destination.to_owned(),
            mode,
            is_confirmed: false,
            has_ended: false,
            is_released: false,
        });
        event(format!("SUBSCRIBE #{index} {destination} {mode}"))
    }

    /// Settles the named delivery, and in a cumulative mode all earlier ones (STOMP 1.2, "ACK").
    fn settle(&mut self, nack: bool, ids: &Ids, transaction: Option<u64>) -> Outcome {
        let (is_1_0, is_lenient) = (self.version == V1_0, self.dialect == Dialect::LENIENT);
        if nack && !self.allows_nack() {
            let reason = "NotInVersion { what: \"NACK\", since: V1_1, version: V1_0 }";
            return Outcome::Rejected(reason, "NACK on STOMP 1.0");
        }
        let mut matching = self.matching(self.version, ids);
        if matching.is_empty() && is_lenient {
            // A wrong subscription on 1.1, or a message-id in the `id` of 1.2.
            let id = if self.version == V1_2 { &ids.ack } else { &ids.message_id };
            matching = self.matching(V1_0, &Ids { message_id: id.clone(), ..ids.clone() });
        }
        if matching.is_empty() {
            return Outcome::Malformed;
        }
        matching.retain(|index| self.records[*index].state != State::Settled);
        if matching.is_empty() && self.auto_ack_ids.contains(&ids.ack) {
            return Outcome::NoEvent;
        }
        let Some(&index) = matching.iter().find(|index| self.records[**index].state == State::Open)
        else {
            // The client received this delivery, so it is either settled or held by a transaction.
            let own = self.transactions.iter().filter(|open| Some(open.0) == transaction);
            let is_repeated = own.flat_map(|open| &open.1).any(|held| match held {
                Held::Settle { indexes, .. } => {
                    indexes.iter().any(|index| matching.contains(index))
                }
                Held::Send(_) => false,
            });
            let is_settled = matching.is_empty() || is_repeated;
            // A strict dialect forgets settled ids, so it only diagnoses a wrong id for an unsettled delivery.
            let (id, reasons) = match self.version {
                V1_2 => (&ids.ack, ["AckByMessageId(Ack)", "AckByMessageId(Nack)"]),
                _ => (&ids.message_id, ["WrongSubscription(Ack)", "WrongSubscription(Nack)"]),
            };
            let has_same_message_id =
                |record: &DeliveryRecord| is_open(record) && record.message_id.as_ref() == Some(id);
            if matching.is_empty() && !is_lenient && self.records.iter().any(has_same_message_id) {
                return Outcome::Rejected(reasons[usize::from(nack)], "unknown ack id");
            }
            return if is_settled && is_lenient { Outcome::NoEvent } else { UNKNOWN_ACK_ID };
        };
        let owner = self.records[index].owner;
        let is_cumulative =
            self.subscriptions[owner].mode == AckMode::Client && (!is_1_0 || is_lenient);
        let is_covered = |other: &usize| {
            let record = &self.records[*other];
            *other == index
                || (is_cumulative && *other < index && record.owner == owner && is_open(record))
        };
        let indexes: Vec<_> = (0..self.records.len()).filter(is_covered).collect();
        let held = Held::Settle { nack, owner, indexes };
        match transaction {
            Some(transaction) => self.hold(transaction, held),
            None => Outcome::Event(self.apply(held)),
        }
    }

    /// Returns the indexes of the deliveries that match `ids` in `version`, best match first.
    fn matching(&self, version: Version, ids: &Ids) -> Vec<usize> {
        let is_match = |index: &usize| {
            let record = &self.records[*index];
            match version {
                V1_0 => record.message_id.as_ref() == Some(&ids.message_id),
                V1_1 => {
                    record.message_id.as_ref() == Some(&ids.message_id)
                        && self.subscriptions[record.owner].name == ids.subscription
                }
                V1_2 => record.ack.as_ref() == Some(&ids.ack),
            }
        };
        let mut matching: Vec<_> = (0..self.records.len()).filter(is_match).collect();
        if version == V1_1 {
            // Prefer the active subscription with that id, then the most recently ended one.
            let owner = |index: &usize| self.records[*index].owner;
            matching.sort_by_key(|index| {
                (self.subscriptions[owner(index)].has_ended, usize::MAX - owner(index))
            });
        }
        matching
    }

    fn hold(&mut self, transaction: u64, held: Held) -> Outcome {
        if let Held::Settle { indexes, .. } = &held {
            self.set(indexes, State::Held);
        }
        let open = self.transactions.iter_mut().find(|open| open.0 == transaction);
        open.expect("an open transaction").1.push(held);
        Outcome::NoEvent
    }

    fn apply(&mut self, held: Held) -> String {
        match held {
            Held::Send(body) => format!("SEND /sent {body:?}"),
            Held::Settle { nack, owner, indexes } => {
                self.set(&indexes, State::Settled);
                let command = if nack { "NACK" } else { "ACK" };
                format!("{command} #{owner} {:?}", self.numbers(&indexes))
            }
        }
    }

    fn undo(&mut self, held: Vec<Held>) {
        for held in held {
            if let Held::Settle { indexes, .. } = held {
                self.set(&indexes, State::Open);
            }
        }
    }

    fn end(&mut self, transaction: u64) -> Vec<Held> {
        let index = self.transactions.iter().position(|open| open.0 == transaction);
        self.transactions.remove(index.expect("an open transaction")).1
    }

    fn abort_all(&mut self) {
        for (_, held) in core::mem::take(&mut self.transactions) {
            self.undo(held);
        }
    }

    // ---- calls of the application

    /// Records a delivery, or returns the error that the server must return.
    pub fn deliver(
        &mut self,
        owner: usize,
        number: u64,
        message_id: Option<&str>,
        ack_id: Option<&str>,
    ) -> Result<(), UsageError> {
        let subscription = &self.subscriptions[owner];
        if !subscription.is_confirmed || subscription.has_ended {
            return Err(UsageError::UnknownSubscription);
        }
        let ack_id = ack_id.filter(|_| self.version == V1_2);
        if subscription.mode == AckMode::Auto {
            let is_written = self.dialect.ack_in_auto == AckInAuto::Written && ack_id.is_some();
            let mut unsettled = self.records.iter().filter(|record| record.state != State::Settled);
            let is_taken = is_written && unsettled.any(|record| record.ack.as_deref() == ack_id);
            if is_written && !is_taken {
                self.auto_ack_ids.extend(ack_id.map(ToOwned::to_owned));
            }
            return if is_taken { Err(UsageError::DuplicateAckId) } else { Ok(()) };
        }
        let mut unsettled = self.records.iter().filter(|record| record.state != State::Settled);
        let is_taken = |record: &DeliveryRecord| {
            record.owner == owner && record.message_id.as_deref() == message_id
        };
        if message_id.is_some() && unsettled.clone().any(is_taken) {
            return Err(UsageError::DuplicateMessageId);
        }
        if ack_id.is_some() && unsettled.any(|record| record.ack.as_deref() == ack_id) {
            return Err(UsageError::DuplicateAckId);
        }
        self.records.push(DeliveryRecord {
            number,
            owner,
            message_id: message_id.map(ToOwned::to_owned),
            ack: ack_id.map(ToOwned::to_owned),
            state: State::Open,
        });
        Ok(())
    }

    /// Records the ids that the session generated, once the client has received the message.
    pub fn learn(&mut self, number: u64, ids: &Ids) {
        if let Some(record) = self.records.iter_mut().find(|record| record.number == number) {
            record.message_id = Some(ids.message_id.clone());
            record.ack = Some(ids.ack.clone());
        }
    }

    /// Releases a subscription's deliveries, except those held by a transaction.
    pub fn release(&mut self, owner: usize) -> Vec<u64> {
        self.subscriptions[owner].is_released = self.subscriptions[owner].has_ended;
        let is_free =
            |index: &usize| self.records[*index].owner == owner && is_open(&self.records[*index]);
        let indexes: Vec<_> = (0..self.records.len()).filter(is_free).collect();
        self.set(&indexes, State::Settled);
        self.numbers(&indexes)
    }

    /// Returns the deliveries that `Closed` must report: all unsettled ones, including held ones.
    pub fn close(&self) -> Vec<u64> {
        let left = self.records.iter().filter(|record| record.state != State::Settled);
        left.map(|record| record.number).collect()
    }

    fn numbers(&self, indexes: &[usize]) -> Vec<u64> {
        indexes.iter().map(|index| self.records[*index].number).collect()
    }

    fn set(&mut self, indexes: &[usize], state: State) {
        if state == State::Settled {
            self.settled.extend(self.numbers(indexes));
        }
        for index in indexes {
            self.records[*index].state = state;
        }
    }
}

fn is_open(record: &DeliveryRecord) -> bool {
    record.state == State::Open
}

fn event(description: String) -> Outcome {
    Outcome::Event(description)
}
