//! Every way to end a session, against each program that takes messages from a sender.
//!
//! The rule: every confirmed SEND arrives, and a confirmed DISCONNECT follows all requested receipts.
//! Deliveries to a subscriber who is leaving may be dropped.

pub(crate) mod peers;
mod programs;

use std::time::Duration;

use stomp_test::HANG_TIMEOUT;
use stomp_test::quick_or_full;
use tokio::runtime::Builder;
use tokio::time::timeout;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Program {
    Chat,
    Gateway,
    Server,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Sender {
    ReadsAsItGoes,
    ReadsAfterBatch,
    NeverReads,
    /// Reads as it goes, and has an `auto` subscription to what it sends.
    Subscribed,
    /// Has that subscription, and writes more than the chat holds for it without reading.
    FarBehind,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    DisconnectAndWait,
    DisconnectAndClose,
    /// On a WebSocket, this is a Close message.
    HalfClose,
    Silence,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Broker {
    ConfirmsInOrder,
    /// Confirms ten SENDs a second. It confirms DISCONNECT at once, and drops the pending receipts.
    ConfirmsDisconnectFirst,
    /// Confirms only DISCONNECT.
    SendsNoReceipts,
    /// Stops reading and writing after 20 frames.
    GoesSilent,
}

use Broker::{ConfirmsDisconnectFirst, ConfirmsInOrder, GoesSilent, SendsNoReceipts};
use Ending::{DisconnectAndClose, DisconnectAndWait, HalfClose, Silence};
use Program::{Chat, Gateway, Server};
use Sender::{FarBehind, NeverReads, ReadsAfterBatch, ReadsAsItGoes, Subscribed};

#[derive(Clone, Copy, Debug)]
struct Row {
    program: Program,
    sender: Sender,
    ending: Ending,
    broker: Broker,
}

/// What the sender was told, and what became of its numbered SENDs.
#[derive(Default)]
struct Outcome {
    arrived: Vec<usize>,
    /// The SENDs that were confirmed before DISCONNECT was.
    confirmed: Vec<usize>,
    is_disconnect_confirmed: bool,
    has_error: bool,
}

fn table() -> Vec<Row> {
    let mut rows = Vec::new();
    for program in [Chat, Gateway, Server] {
        let mut add = |sender, ending, broker| rows.push(Row { program, sender, ending, broker });
        add(ReadsAfterBatch, DisconnectAndWait, ConfirmsInOrder);
        add(NeverReads, DisconnectAndWait, ConfirmsInOrder);
        let brokers: &[_] = match program {
            // These are the broker themselves.
            Chat | Server => &[ConfirmsInOrder],
            Gateway => &[ConfirmsInOrder, ConfirmsDisconnectFirst, SendsNoReceipts, GoesSilent],
        };
        for ending in [DisconnectAndWait, DisconnectAndClose, HalfClose, Silence] {
            for &broker in brokers {
                add(ReadsAsItGoes, ending, broker);
                add(Subscribed, ending, broker);
            }
        }
        if program == Chat {
            add(FarBehind, DisconnectAndClose, ConfirmsInOrder);
        }
    }
    rows
}

#[test]
fn no_ending_loses_a_confirmed_message() {
    let mut failures = Vec::new();
    for row in table() {
        // The server runs as a process, so it takes real time to notice silence. `FarBehind` needs
        // the full batch.
        let is_slow = (row.program == Server && row.ending == Silence) || row.sender == FarBehind;
        if is_slow && quick_or_full(true, false) {
            continue;
        }
        if let Err(fault) = row.run().and_then(|outcome| row.check(&outcome)) {
            failures.push(format!("{row:?}: {fault}"));
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

impl Row {
    /// The number of SENDs, each with a body of 1 kB and a receipt.
    fn count(self) -> usize {
        match self.sender {
            ReadsAfterBatch | FarBehind => quick_or_full(4000, 30_000),
            // The unread SENDs fit into the pipe, so that no blocked write reveals the silence.
            _ if self.broker == GoesSilent => 25,
            // Their receipts can take 4 s: more than the gateway waits for one, less than `close_timeout`.
            _ => 40,
        }
    }

    /// Pads the id, so that the receipts of a batch exceed 1 MiB in both forms of the test.
    fn receipt_id(self, number: usize) -> String {
        let width = if self.count() > 4000 { 36 } else { 500 };
        format!("{number:0width$}")
    }

    fn run(self) -> Result<Outcome, String> {
        let is_paused = self.program != Server;
        let limit = if is_paused { Duration::from_secs(7200) } else { HANG_TIMEOUT };
        let runtime = Builder::new_current_thread().enable_all().start_paused(is_paused).build();
        let session = async {
            match self.program {
                Chat => programs::chat(self).await,
                Gateway => programs::gateway(self).await,
                Server => programs::server(self).await,
            }
        };
        let outcome = runtime.unwrap().block_on(async { timeout(limit, session).await });
        outcome.map_err(|_| "the session does not end".into())
    }

    fn check(self, outcome: &Outcome) -> Result<(), String> {
        let Outcome { arrived, confirmed, is_disconnect_confirmed, has_error } = outcome;
        let is_in_order = |numbers: &[usize]| numbers.iter().copied().eq(0..numbers.len());
        let is_all_confirmed = confirmed.len() == self.count();
        let fault = if !is_in_order(arrived) || !is_in_order(confirmed) {
            "a SEND is missing, repeated or out of order"
        } else if confirmed.len() > arrived.len() {
            "a confirmed SEND did not arrive"
        } else if *is_disconnect_confirmed && !is_all_confirmed {
            "DISCONNECT was confirmed without all receipts"
        } else if self.must_all_arrive() && arrived.len() < self.count() {
            "a SEND that was written did not arrive"
        } else if self.must_all_be_confirmed() && !is_all_confirmed {
            "a receipt is missing"
        } else if self.awaits_answer() && *is_disconnect_confirmed != self.must_all_be_confirmed() {
            "DISCONNECT got the wrong answer"
        } else if self.awaits_answer() && has_error == is_disconnect_confirmed {
            "DISCONNECT must end in either a confirmation or an error"
        } else if self.must_report_dead_broker() && !has_error {
            "the sender was not told that the broker is dead"
        } else {
            return Ok(());
        };
        let counts = format!("{} arrived, {} confirmed", arrived.len(), confirmed.len());
        Err(format!("{fault} ({} sent, {counts})", self.count()))
    }

    fn must_all_arrive(self) -> bool {
        match self.program {
            Chat => true,
            // It refuses SUBSCRIBE.
            Server if self.sender == Subscribed => false,
            // A connection that is closed with replies in flight fails, and can lose requests.
            _ => self.ending != DisconnectAndClose && self.broker != GoesSilent,
        }
    }

    fn must_all_be_confirmed(self) -> bool {
        let can_read = match self.ending {
            DisconnectAndClose => false,
            // A WebSocket carries no data after a Close message.
            HalfClose => self.program != Chat,
            DisconnectAndWait | Silence => true,
        };
        let are_receipts_sent = match self.broker {
            ConfirmsInOrder => true,
            ConfirmsDisconnectFirst => !self.sends_disconnect() || self.holds_disconnect(),
            SendsNoReceipts | GoesSilent => false,
        };
        self.must_all_arrive() && are_receipts_sent && can_read && self.sender != NeverReads
    }

    fn must_report_dead_broker(self) -> bool {
        self.broker == GoesSilent && matches!(self.ending, DisconnectAndWait | Silence)
    }

    fn sends_disconnect(self) -> bool {
        matches!(self.ending, DisconnectAndWait | DisconnectAndClose)
    }

    fn holds_disconnect(self) -> bool {
        self.program == Gateway && self.sender != Subscribed
    }

    fn awaits_answer(self) -> bool {
        self.sends_disconnect() && self.ending != DisconnectAndClose && self.sender != NeverReads
    }
}
