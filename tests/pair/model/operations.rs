//! The operations that a generated test applies to a pair.

use stomp_proto::client::AckMode;

/// An index is taken modulo the number of candidates. An operation that would break a rule is skipped
/// unless it is `unchecked`, because it ends the session. `Resubscribe` replaces a subscription with one
/// that has the same id.
#[derive(Clone, Debug)]
pub(crate) enum Operation {
    // The client.
    Subscribe { name: Option<usize>, mode: usize, receipt: bool, unchecked: bool },
    Unsubscribe { index: usize, receipt: bool },
    Resubscribe(usize),
    Send { transaction: Option<usize>, receipt: bool },
    SendUntracked { transaction: Option<usize> },
    Settle { nack: bool, token: usize, transaction: Option<usize>, receipt: bool, unchecked: bool },
    Begin,
    End { commit: bool, index: usize, receipt: bool },
    Disconnect,
    // The broker.
    Deliver { to: usize, message_id: Option<usize>, ack_id: Option<usize>, unchecked: bool },
    Confirm(usize),
    Release(usize),
    Fail,
    // Time and the network.
    Turn,
    Drive,
    Wait(u64),
    Lose,
    CutUp,
    CutDown,
}

/// Names of subscriptions that the client chooses; a name always has the same mode.
pub(crate) const NAMES: [&str; 3] = ["a:\\", "b", ""];
pub(crate) const MODES: [AckMode; 3] = [AckMode::Client, AckMode::ClientIndividual, AckMode::Auto];
/// Ids that the broker chooses.
pub(super) const MESSAGE_IDS: [&str; 2] = ["m:1\\", ""];
pub(super) const ACK_IDS: [&str; 2] = ["t:1\\", "m:1\\"];

/// Operations that create and confirm two subscriptions.
pub(crate) fn prologue() -> [Operation; 6] {
    let subscribe = |name, mode| {
        let (name, receipt, unchecked) = (Some(name), false, false);
        Operation::Subscribe { name, mode, receipt, unchecked }
    };
    let confirm = || Operation::Confirm(0);
    [subscribe(0, 0), subscribe(1, 1), Operation::Drive, confirm(), confirm(), Operation::Drive]
}
