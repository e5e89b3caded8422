//! What a server does with each request, as rules over plain lists. It shares no code with the crate.

use stomp_proto::client::AckMode;
use stomp_proto::server::{AckInAuto, Dialect};
use stomp_proto::{Command, UsageError, Version};

use crate::{V1_0, V1_1, V1_2};

/// What a client asks for.
#[derive(Clone, Debug)]
pub enum What {
    Send { body: String, transaction: Option<u64> },
    Subscribe { name: String, destination: String, mode: AckMode },
    Unsubscribe { name: String },
    Settle { nack: bool, ids: Ids, transaction: Option<u64> },
    Begin(u64),
    Commit(u64),
    Abort(u64),
    Disconnect,
}

impl What {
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

    /// The transaction that it is done in.
    pub fn transaction(&self) -> Option<u64> {
        match self {
            Self::Send { transaction, .. } | Self::Settle { transaction, .. } => *transaction,
            _ => None,
        }
    }
}

/// What a MESSAGE says about itself; empty what it does not say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ids {
    pub subscription: String,
    pub message_id: String,
    pub ack: String,
}

/// What a request does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The application gets an event, and answers.
    Told(String),
    /// The session answers it by itself.
    Silent,
    /// The session confirms an ABORT by itself, and returns deliveries in these NACK events.
    Aborted(Vec<String>),
    /// The session ends: its reason, and what the ERROR says.
    Fault(&'static str, &'static str),
    /// The session ends because of a request that a `Client` never writes.
    Malformed,
}

const UNKNOWN: Outcome = Outcome::Fault("UnknownDelivery", "unknown ack id");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Open,
    /// A transaction settles it.
    Held,
    Gone,
}

/// A delivery in a client mode.
#[derive(Clone, Debug)]
struct Made {
    number: u64,
    /// The place of its subscription.
    of: usize,
    /// As far as they were chosen, or the client has them.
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
    /// Whether `release` was called after it ended.
    is_released: bool,
}

#[derive(Clone, Debug)]
enum Held {
    Send(String),
    Settle { nack: bool, of: usize, places: Vec<usize> },
}

#[derive(Clone, Debug)]
pub struct Model {
    pub version: Version,
    pub dialect: Dialect,
    pub subscriptions: Vec<Subscription>,
    /// In the order in which they were made.
    made: Vec<Made>,
    /// The numbers of the deliveries that were settled or released, in that order.
    pub gone: Vec<u64>,
    /// The chosen `ack` ids that were written in the mode `auto`.
    consumed: Vec<String>,
    transactions: Vec<(u64, Vec<Held>)>,
}

impl Model {
    pub fn new(version: Version, dialect: Dialect) -> Self {
        let (subscriptions, made, gone, consumed, transactions) = Default::default();
        Self { version, dialect, subscriptions, made, gone, consumed, transactions }
    }

    pub fn process(&mut self, what: &What) -> Outcome {
        match what {
            What::Send { body, transaction: None } => told(format!("SEND /sent {body:?}")),
            What::Send { body, transaction: Some(transaction) } => {
                self.hold(*transaction, Held::Send(body.clone()))
            }
            What::Subscribe { name, destination, mode } => self.subscribe(name, destination, *mode),
            What::Unsubscribe { name } => {
                let is_it = |it: &Subscription| !it.has_ended && it.name == *name;
                let Some(place) = self.subscriptions.iter().position(is_it) else {
                    // STOMP does not say what a second UNSUBSCRIBE is.
                    let is_lenient = self.dialect == Dialect::LENIENT;
                    return if is_lenient { Outcome::Silent } else { Outcome::Malformed };
                };
                self.subscriptions[place].has_ended = true;
                told(format!("UNSUBSCRIBE #{place}"))
            }
            What::Settle { nack, ids, transaction } => self.settle(*nack, ids, *transaction),
            What::Begin(it) if self.has_transaction(*it) => Outcome::Malformed,
            What::Commit(it) | What::Abort(it) if !self.has_transaction(*it) => Outcome::Malformed,
            What::Begin(transaction) => {
                self.transactions.push((*transaction, Vec::new()));
                Outcome::Silent
            }
            What::Commit(transaction) => {
                let held = self.end(*transaction);
                let work: Vec<_> = held.into_iter().map(|held| self.carry_out(held)).collect();
                told(format!("COMMIT {transaction}: {}", work.join(", ")))
            }
            What::Abort(transaction) => {
                let mut events = Vec::new();
                for held in self.end(*transaction) {
                    let Held::Settle { of, places, .. } = held else { continue };
                    if self.subscriptions[of].is_released {
                        events.push(self.carry_out(Held::Settle { nack: true, of, places }));
                    } else {
                        self.set(&places, State::Open);
                    }
                }
                Outcome::Aborted(events)
            }
            What::Disconnect => {
                self.abort_all();
                told("DISCONNECT".to_owned())
            }
        }
    }

    pub fn has_transaction(&self, transaction: u64) -> bool {
        self.transactions.iter().any(|open| open.0 == transaction)
    }

    /// The numbers of the deliveries in that state, oldest first.
    pub fn deliveries(&self, state: State) -> impl Iterator<Item = u64> {
        self.made.iter().filter(move |made| made.state == state).map(|made| made.number)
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
            return Outcome::Fault(reason, "invalid subscription");
        }
        if !self.allows_mode(mode) {
            let reason = "NotInVersion { what: \"ack mode client-individual\", since: V1_1, \
                          version: V1_0 }";
            return Outcome::Fault(reason, "ack mode client-individual on STOMP 1.0");
        }
        if self.subscriptions.iter().any(|it| !it.has_ended && it.name == name) {
            return Outcome::Malformed;
        }
        let place = self.subscriptions.len();
        self.subscriptions.push(Subscription {
            name: name.to_owned(),
            destination: destination.to_owned(),
            mode,
            is_confirmed: false,
            has_ended: false,
            is_released: false,
        });
        told(format!("SUBSCRIBE #{place} {destination} {mode}"))
    }

    /// STOMP 1.2, "ACK": what it names, and in a cumulative mode all before it.
    fn settle(&mut self, nack: bool, ids: &Ids, transaction: Option<u64>) -> Outcome {
        let (is_1_0, is_lenient) = (self.version == V1_0, self.dialect == Dialect::LENIENT);
        if nack && !self.allows_nack() {
            let reason = "NotInVersion { what: \"NACK\", since: V1_1, version: V1_0 }";
            return Outcome::Fault(reason, "NACK on STOMP 1.0");
        }
        let mut named = self.named(self.version, ids);
        if named.is_empty() && is_lenient {
            // A wrong subscription on 1.1, or a message-id in the `id` of 1.2.
            let id = if self.version == V1_2 { &ids.ack } else { &ids.message_id };
            named = self.named(V1_0, &Ids { message_id: id.clone(), ..ids.clone() });
        }
        if named.is_empty() {
            return Outcome::Malformed;
        }
        named.retain(|place| self.made[*place].state != State::Gone);
        if named.is_empty() && self.consumed.contains(&ids.ack) {
            return Outcome::Silent;
        }
        let Some(&place) = named.iter().find(|place| self.made[**place].state == State::Open)
        else {
            // Made it was: the client got it. A transaction may settle it by now.
            let own = self.transactions.iter().filter(|open| Some(open.0) == transaction);
            let is_repeated = own.flat_map(|open| &open.1).any(|held| match held {
                Held::Settle { places, .. } => places.iter().any(|place| named.contains(place)),
                Held::Send(_) => false,
            });
            let is_settled = named.is_empty() || is_repeated;
            // A strict dialect remembers no settled id, and sees only an open delivery that is misnamed.
            let (id, reasons) = match self.version {
                V1_2 => (&ids.ack, ["AckByMessageId(Ack)", "AckByMessageId(Nack)"]),
                _ => (&ids.message_id, ["WrongSubscription(Ack)", "WrongSubscription(Nack)"]),
            };
            let is_namesake = |it: &Made| is_open(it) && it.message_id.as_ref() == Some(id);
            if named.is_empty() && !is_lenient && self.made.iter().any(is_namesake) {
                return Outcome::Fault(reasons[usize::from(nack)], "unknown ack id");
            }
            return if is_settled && is_lenient { Outcome::Silent } else { UNKNOWN };
        };
        let of = self.made[place].of;
        let is_cumulative =
            self.subscriptions[of].mode == AckMode::Client && (!is_1_0 || is_lenient);
        let is_covered = |it: &usize| {
            let made = &self.made[*it];
            *it == place || (is_cumulative && *it < place && made.of == of && is_open(made))
        };
        let places: Vec<_> = (0..self.made.len()).filter(is_covered).collect();
        let held = Held::Settle { nack, of, places };
        match transaction {
            Some(transaction) => self.hold(transaction, held),
            None => Outcome::Told(self.carry_out(held)),
        }
    }

    /// The deliveries that answer to these ids on a version, the one that is meant first.
    fn named(&self, version: Version, ids: &Ids) -> Vec<usize> {
        let is_named = |place: &usize| {
            let made = &self.made[*place];
            match version {
                V1_0 => made.message_id.as_ref() == Some(&ids.message_id),
                V1_1 => {
                    made.message_id.as_ref() == Some(&ids.message_id)
                        && self.subscriptions[made.of].name == ids.subscription
                }
                V1_2 => made.ack.as_ref() == Some(&ids.ack),
            }
        };
        let mut named: Vec<_> = (0..self.made.len()).filter(is_named).collect();
        if version == V1_1 {
            // The live subscription of that name before those that ended, the newest first.
            let of = |place: &usize| self.made[*place].of;
            named.sort_by_key(|place| {
                (self.subscriptions[of(place)].has_ended, usize::MAX - of(place))
            });
        }
        named
    }

    fn hold(&mut self, transaction: u64, held: Held) -> Outcome {
        if let Held::Settle { places, .. } = &held {
            self.set(places, State::Held);
        }
        let open = self.transactions.iter_mut().find(|open| open.0 == transaction);
        open.expect("an open transaction").1.push(held);
        Outcome::Silent
    }

    fn carry_out(&mut self, held: Held) -> String {
        match held {
            Held::Send(body) => format!("SEND /sent {body:?}"),
            Held::Settle { nack, of, places } => {
                self.set(&places, State::Gone);
                let command = if nack { "NACK" } else { "ACK" };
                format!("{command} #{of} {:?}", self.numbers(&places))
            }
        }
    }

    fn give_back(&mut self, held: Vec<Held>) {
        for held in held {
            if let Held::Settle { places, .. } = held {
                self.set(&places, State::Open);
            }
        }
    }

    fn end(&mut self, transaction: u64) -> Vec<Held> {
        let place = self.transactions.iter().position(|open| open.0 == transaction);
        self.transactions.remove(place.expect("an open transaction")).1
    }

    fn abort_all(&mut self) {
        for (_, held) in core::mem::take(&mut self.transactions) {
            self.give_back(held);
        }
    }

    // ---- what the application does

    /// Makes a delivery, or says why not.
    pub fn deliver(
        &mut self,
        of: usize,
        number: u64,
        message_id: Option<&str>,
        ack_id: Option<&str>,
    ) -> Result<(), UsageError> {
        let subscription = &self.subscriptions[of];
        if !subscription.is_confirmed || subscription.has_ended {
            return Err(UsageError::UnknownSubscription);
        }
        let ack_id = ack_id.filter(|_| self.version == V1_2);
        if subscription.mode == AckMode::Auto {
            let is_written = self.dialect.ack_in_auto == AckInAuto::Written && ack_id.is_some();
            let mut there = self.made.iter().filter(|made| made.state != State::Gone);
            let is_taken = is_written && there.any(|made| made.ack.as_deref() == ack_id);
            self.consumed.extend(ack_id.filter(|_| is_written && !is_taken).map(ToOwned::to_owned));
            return if is_taken { Err(UsageError::DuplicateAckId) } else { Ok(()) };
        }
        let mut there = self.made.iter().filter(|made| made.state != State::Gone);
        let is_taken = |made: &Made| made.of == of && made.message_id.as_deref() == message_id;
        if message_id.is_some() && there.clone().any(is_taken) {
            return Err(UsageError::DuplicateMessageId);
        }
        if ack_id.is_some() && there.any(|made| made.ack.as_deref() == ack_id) {
            return Err(UsageError::DuplicateAckId);
        }
        self.made.push(Made {
            number,
            of,
            message_id: message_id.map(ToOwned::to_owned),
            ack: ack_id.map(ToOwned::to_owned),
            state: State::Open,
        });
        Ok(())
    }

    /// The client has a message, and with it the ids that the session gave it.
    pub fn learn(&mut self, number: u64, ids: &Ids) {
        if let Some(made) = self.made.iter_mut().find(|made| made.number == number) {
            made.message_id = Some(ids.message_id.clone());
            made.ack = Some(ids.ack.clone());
        }
    }

    /// Takes back the deliveries of a subscription that no transaction holds.
    pub fn release(&mut self, of: usize) -> Vec<u64> {
        self.subscriptions[of].is_released = self.subscriptions[of].has_ended;
        let is_free = |place: &usize| self.made[*place].of == of && is_open(&self.made[*place]);
        let places: Vec<_> = (0..self.made.len()).filter(is_free).collect();
        self.set(&places, State::Gone);
        self.numbers(&places)
    }

    /// The session is over: all that is not settled, also by what was held.
    pub fn close(&self) -> Vec<u64> {
        let left = self.made.iter().filter(|made| made.state != State::Gone);
        left.map(|made| made.number).collect()
    }

    fn numbers(&self, places: &[usize]) -> Vec<u64> {
        places.iter().map(|place| self.made[*place].number).collect()
    }

    fn set(&mut self, places: &[usize], state: State) {
        if state == State::Gone {
            self.gone.extend(self.numbers(places));
        }
        for place in places {
            self.made[*place].state = state;
        }
    }
}

fn is_open(made: &Made) -> bool {
    made.state == State::Open
}

fn told(words: String) -> Outcome {
    Outcome::Told(words)
}
