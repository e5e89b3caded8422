//! What a server does with deliveries, as rules over plain lists. It shares no code with the crate.

use stomp_proto::Version;
use stomp_proto::server::Dialect;
use stomp_test::{V1_0, V1_1, V1_2};

/// What stays the same in a sequence.
#[derive(Clone, Copy, Debug)]
pub(super) struct Setting {
    pub(super) mode: &'static str,
    pub(super) version: Version,
    pub(super) dialect: Dialect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    /// To the newest subscription `a`.
    Deliver,
    Settle {
        nack: bool,
        target: Target,
        in_transaction: bool,
    },
    Begin,
    Commit,
    Abort,
    /// Of subscription `a`.
    Unsubscribe,
    Resubscribe,
    /// Of the newest subscription `a`.
    Release,
    EndOfStream,
}

/// The delivery that an ACK or NACK names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    OldestOpen,
    NewestOpen,
    /// The one that was settled or released last.
    Settled,
    /// One that the transaction settles.
    Held,
    /// That of subscription `b`: on 1.1 with the wrong subscription, on 1.2 by its message-id.
    Foreign,
    /// One that was never made.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum State {
    Open,
    Held,
    /// By the how-manieth.
    Settled(usize),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Made {
    value: u64,
    /// The number of its subscription.
    of: usize,
    state: State,
}

#[derive(Clone, Debug)]
pub(super) struct Model {
    setting: Setting,
    state: Everything,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Everything {
    /// Whether each subscription is live; `#0` is `b`, all others are `a`.
    subscriptions: Vec<bool>,
    /// In their order.
    made: Vec<Made>,
    settled: usize,
    /// Of the open transaction: NACK or not, the subscription and the values of each frame.
    transaction: Option<Vec<(bool, usize, Vec<u64>)>>,
    is_closed: bool,
}

impl PartialEq for Model {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
    }
}

impl Eq for Model {}

impl core::hash::Hash for Model {
    fn hash<H: core::hash::Hasher>(&self, state: &mut H) {
        self.state.hash(state);
    }
}

impl Model {
    /// A delivery 0 of `b` is open, and `a` has none.
    pub(super) fn new(setting: Setting) -> Self {
        let made = vec![Made { value: 0, of: 0, state: State::Open }];
        let (subscriptions, transaction) = (vec![true, true], None);
        let state = Everything { subscriptions, made, settled: 0, transaction, is_closed: false };
        Self { setting, state }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.is_closed
    }

    /// The operations that can happen. An ACK of a settled delivery cannot if there is none.
    pub(super) fn operations(&self) -> Vec<Operation> {
        use Operation::{
            Abort, Begin, Commit, Deliver, EndOfStream, Release, Resubscribe, Unsubscribe,
        };
        let mut all =
            vec![Deliver, Begin, Commit, Abort, Unsubscribe, Resubscribe, Release, EndOfStream];
        let targets = [
            Target::OldestOpen,
            Target::NewestOpen,
            Target::Settled,
            Target::Held,
            Target::Foreign,
            Target::Unknown,
        ];
        for target in targets {
            let is_same = target == Target::NewestOpen
                && self.named(target) == self.named(Target::OldestOpen);
            if self.named(target).is_none() || is_same {
                continue;
            }
            for nack in [false, true] {
                for in_transaction in [false, true] {
                    if !in_transaction || self.state.transaction.is_some() {
                        all.push(Operation::Settle { nack, target, in_transaction });
                    }
                }
            }
        }
        all
    }

    /// The frame of an operation; empty if it is a call.
    pub(super) fn frame(&self, operation: Operation) -> String {
        let frame = |command: &str, lines: &str| format!("{command}\n{lines}\n\0");
        match operation {
            Operation::Deliver | Operation::Release | Operation::EndOfStream => String::new(),
            Operation::Begin => frame("BEGIN", "transaction:x\n"),
            Operation::Commit => frame("COMMIT", "transaction:x\n"),
            Operation::Abort => frame("ABORT", "transaction:x\n"),
            Operation::Unsubscribe => frame("UNSUBSCRIBE", "id:a\n"),
            Operation::Resubscribe => {
                let mode = self.setting.mode;
                frame("SUBSCRIBE", &format!("id:a\ndestination:/q\nack:{mode}\n"))
            }
            Operation::Settle { nack, target, in_transaction } => {
                let value = self.named(target).expect("a delivery");
                let mut lines = match self.setting.version {
                    V1_0 => format!("message-id:m{value}\n"),
                    V1_1 => format!("subscription:a\nmessage-id:m{value}\n"),
                    V1_2 if target == Target::Foreign => format!("id:m{value}\n"),
                    V1_2 => format!("id:t{value}\n"),
                };
                if in_transaction {
                    lines += "transaction:x\n";
                }
                frame(if nack { "NACK" } else { "ACK" }, &lines)
            }
        }
    }

    /// What the application is told.
    pub(super) fn apply(&mut self, operation: Operation) -> Vec<String> {
        let newest = self.state.subscriptions.len() - 1;
        match operation {
            Operation::Deliver => vec![self.deliver(newest)],
            Operation::Settle { nack, target, in_transaction } => {
                self.settle(nack, target, in_transaction)
            }
            Operation::Begin => {
                if self.state.transaction.is_some() {
                    return self.fail();
                }
                self.state.transaction = Some(Vec::new());
                Vec::new()
            }
            Operation::Commit => {
                let Some(held) = self.state.transaction.take() else { return self.fail() };
                let operations: Vec<_> = held
                    .into_iter()
                    .map(|(nack, of, values)| self.carry_out(nack, of, &values))
                    .collect();
                vec![format!("COMMIT x: {}", operations.join(", "))]
            }
            Operation::Abort => {
                let Some(held) = self.state.transaction.take() else { return self.fail() };
                let values: Vec<_> = held.into_iter().flat_map(|(_, _, values)| values).collect();
                self.set(&values, State::Open);
                Vec::new()
            }
            Operation::Unsubscribe => {
                if core::mem::take(&mut self.state.subscriptions[newest]) {
                    return vec![format!("UNSUBSCRIBE #{newest}")];
                }
                // STOMP does not say what a second UNSUBSCRIBE is.
                if self.is_lenient() { Vec::new() } else { self.fail() }
            }
            Operation::Resubscribe => {
                if self.state.subscriptions[newest] {
                    return self.fail();
                }
                self.state.subscriptions.push(true);
                vec![format!("SUBSCRIBE #{} /q {}", newest + 1, self.setting.mode)]
            }
            Operation::Release => {
                let has_ended = !self.state.subscriptions[newest];
                let is_taken =
                    |it: &Made| it.state == State::Open || (has_ended && is_unsettled(it));
                let open = self.values(|it| it.of == newest && is_taken(it));
                if let Some(held) = self.state.transaction.as_mut().filter(|_| has_ended) {
                    held.retain(|(_, of, _)| *of != newest);
                }
                self.mark_settled(&open);
                vec![format!("RELEASED {open:?}")]
            }
            Operation::EndOfStream => self.close("Eof"),
        }
    }

    /// How many deliveries are open or held.
    pub(super) fn unacknowledged(&self) -> usize {
        if self.state.is_closed { 0 } else { self.values(is_unsettled).len() }
    }

    fn deliver(&mut self, newest: usize) -> String {
        let value = self.state.made.len() as u64;
        let (is_live, is_auto) = (self.state.subscriptions[newest], self.setting.mode == "auto");
        // A number that was refused is not used again.
        let state = if is_live && !is_auto { State::Open } else { State::Settled(usize::MAX) };
        self.state.made.push(Made { value, of: newest, state });
        match (is_live, is_auto) {
            (false, _) => "REFUSED".to_owned(),
            (true, true) => format!("DELIVERED, settled {:?}", Some(value)),
            (true, false) => "DELIVERED, settled None".to_owned(),
        }
    }

    /// STOMP 1.2, "ACK": what it names, and in the mode `client` everything before it.
    fn settle(&mut self, nack: bool, target: Target, in_transaction: bool) -> Vec<String> {
        let Setting { version, dialect, .. } = self.setting;
        if nack && version == V1_0 && dialect == Dialect::SPEC {
            return self.fail();
        }
        let value = self.named(target).expect("a delivery");
        let named = self.state.made.iter().find(|it| it.value == value).cloned();
        let Some(named) = named else { return self.fail() };
        if target == Target::Foreign && version != V1_0 && !self.is_lenient() {
            return self.fail();
        }
        match named.state {
            State::Open => {}
            State::Held if !in_transaction => return self.fail(),
            State::Held | State::Settled(_) => {
                return if self.is_lenient() { Vec::new() } else { self.fail() };
            }
        }
        let mode = if named.of == 0 { "client" } else { self.setting.mode };
        let is_cumulative = mode == "client" && (version != V1_0 || self.is_lenient());
        let covered = self.values(|it| {
            let is_before = is_cumulative && it.of == named.of && it.value <= value;
            it.state == State::Open && (it.value == value || is_before)
        });
        if !in_transaction {
            return vec![self.carry_out(nack, named.of, &covered)];
        }
        self.set(&covered, State::Held);
        let held = self.state.transaction.as_mut().expect("an open transaction");
        held.push((nack, named.of, covered));
        Vec::new()
    }

    fn carry_out(&mut self, nack: bool, of: usize, values: &[u64]) -> String {
        self.mark_settled(values);
        format!("{} #{of} {values:?}", if nack { "NACK" } else { "ACK" })
    }

    /// A protocol error ends the session.
    fn fail(&mut self) -> Vec<String> {
        self.close("Protocol")
    }

    fn close(&mut self, reason: &str) -> Vec<String> {
        self.state.is_closed = true;
        vec![format!("CLOSED {reason} {:?}", self.values(is_unsettled))]
    }

    fn is_lenient(&self) -> bool {
        self.setting.dialect == Dialect::LENIENT
    }

    /// The value of a target; `None`: there is none.
    fn named(&self, target: Target) -> Option<u64> {
        // In the mode `auto` there is nothing to acknowledge.
        let of_a = self.state.made.iter().filter(|it| it.of > 0);
        let mut open = of_a.clone().filter(|it| it.state == State::Open).map(|it| it.value);
        match target {
            Target::OldestOpen => open.next(),
            Target::NewestOpen => open.next_back(),
            Target::Settled => {
                let settled = of_a.filter_map(|it| match it.state {
                    State::Settled(number) if number != usize::MAX => Some((number, it.value)),
                    _ => None,
                });
                settled.max().map(|(_, value)| value)
            }
            Target::Held => of_a.rev().find(|it| it.state == State::Held).map(|it| it.value),
            Target::Foreign => Some(0),
            Target::Unknown => Some(999),
        }
    }

    fn values(&self, filter: impl Fn(&Made) -> bool) -> Vec<u64> {
        self.state.made.iter().filter(|it| filter(it)).map(|it| it.value).collect()
    }

    fn mark_settled(&mut self, values: &[u64]) {
        for value in values {
            self.state.settled += 1;
            self.set(&[*value], State::Settled(self.state.settled));
        }
    }

    fn set(&mut self, values: &[u64], state: State) {
        for made in self.state.made.iter_mut().filter(|it| values.contains(&it.value)) {
            made.state = state;
        }
    }
}

fn is_unsettled(made: &Made) -> bool {
    !matches!(made.state, State::Settled(_))
}
