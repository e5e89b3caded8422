//! The guide's `finish` ends the session, and the broker holds each message that it does not report.

use std::collections::BTreeMap;

use stomp_proto::client::{EndTransaction, SendRequest, Transaction};
use stomp_proto::{ClientConfig, CloseReason};

use super::connection::{Connection, config};
use crate::broker::{Broker, Kind, on_every_broker};

include!("../../../../guide/parts/finish.rs");

const MESSAGES: usize = 100;
/// The body of the message that meets the fault.
const FAULTY: &str = "50";

on_every_broker!(refused_message_is_reported);
on_every_broker!(refusal_in_a_transaction_is_reported);
on_every_broker!(messages_after_a_cut_are_reported);
on_every_broker!(session_ends_after_an_abort);

async fn refused_message_is_reported(broker: &Broker) {
    let mut sender = Sender::open(broker, config()).await;
    sender.send_all(None);
    let (_, missing) = sender.finish(refuse(broker, sender.queue.clone()));
    sender.assert_stored_or_missing(broker, &missing).await;
}

async fn refusal_in_a_transaction_is_reported(broker: &Broker) {
    let mut sender = Sender::open(broker, config()).await;
    let transaction = sender.connection.client.begin().unwrap();
    sender.send_all(Some(&transaction));
    let commit = sender.connection.client.next_receipt();
    sender.connection.client.commit(EndTransaction::new(transaction).receipt(commit)).unwrap();
    sender.receipts.missing.insert(commit);
    let (_, missing) = sender.finish(refuse(broker, sender.queue.clone()));
    assert!(!missing.is_empty());
}

async fn messages_after_a_cut_are_reported(broker: &Broker) {
    let mut sender = Sender::open(broker, config()).await;
    sender.send_all(None);
    let (reason, missing) = sender.finish(|frame| (!is_faulty(&frame)).then_some(frame));
    assert_eq!(reason, CloseReason::Lost);
    sender.assert_stored_or_missing(broker, &missing).await;
}

/// RabbitMQ never confirms the aborted SEND, so unless it is forgotten, it is overdue before `finish`.
async fn session_ends_after_an_abort(broker: &Broker) {
    for is_removed in [true, false] {
        let mut sender =
            Sender::open(broker, config().receipt_timeout(Duration::from_secs(5))).await;
        let transaction = sender.connection.client.begin().unwrap();
        let aborted = sender.send("aborted".to_owned(), Some(&transaction));
        sender.connection.client.abort(transaction).unwrap();
        if is_removed {
            sender.receipts.missing.remove(&aborted);
            sender.connection.client.forget_receipt(aborted);
        }
        let is_rabbitmq = matches!(broker.kind, Kind::RabbitMq | Kind::Quorum);
        // Only the receipt that never comes may be overdue, however slow the broker is.
        if !is_rabbitmq {
            sender.connection.stop_clock();
        }
        if !is_removed {
            let event = sender.connection.next_event(Some);
            sender.receipts.handle(&event);
            assert_eq!(event == Event::ReceiptOverdue(aborted), is_rabbitmq, "{event:?}");
        }

        sender.connection.stop_clock();
        sender.send_all(None);
        let expected = if is_rabbitmq && !is_removed {
            (CloseReason::Unconfirmed, [aborted].into())
        } else {
            (CloseReason::Disconnected, [].into())
        };
        assert_eq!(sender.finish(Some), expected);
        assert_eq!(broker.drain(&sender.queue).await.len(), MESSAGES);
    }
}

fn is_faulty(frame: &str) -> bool {
    frame.ends_with(&format!("\n{FAULTY}\0"))
}

/// Returns an edit that sends the faulty message to a destination that the broker refuses.
fn refuse(broker: &Broker, queue: String) -> impl FnMut(String) -> Option<String> {
    move |frame| {
        Some(if is_faulty(&frame) { frame.replace(&queue, broker.forbidden()) } else { frame })
    }
}

struct Sender {
    connection: Connection,
    receipts: Receipts,
    queue: String,
    bodies: BTreeMap<ReceiptId, String>,
}

impl Sender {
    async fn open(broker: &Broker, config: ClientConfig) -> Self {
        let queue = broker.queue().await;
        let connection = Connection::open(broker, config);
        Self { connection, receipts: Receipts::default(), queue, bodies: BTreeMap::new() }
    }

    fn send_all(&mut self, transaction: Option<&Transaction>) {
        for number in 0..MESSAGES {
            self.send(number.to_string(), transaction);
        }
    }

    fn send(&mut self, body: String, transaction: Option<&Transaction>) -> ReceiptId {
        let receipt = self.connection.client.next_receipt();
        let mut request = SendRequest::new(&self.queue).body(body.clone()).receipt(receipt);
        if let Some(transaction) = transaction {
            request = request.transaction(transaction);
        }
        self.connection.client.send(&request).unwrap();
        self.receipts.missing.insert(receipt);
        self.bodies.insert(receipt, body);
        receipt
    }

    fn finish(
        &mut self,
        mut edit: impl FnMut(String) -> Option<String>,
    ) -> (CloseReason, BTreeSet<ReceiptId>) {
        loop {
            let now = self.connection.now();
            self.receipts.finish(&mut self.connection.client, now);
            let event = self.connection.next_event(&mut edit);
            if let (Some(missing), Event::Closed(reason)) = (self.receipts.handle(&event), event) {
                return (reason, missing);
            }
        }
    }

    async fn assert_stored_or_missing(&self, broker: &Broker, missing: &BTreeSet<ReceiptId>) {
        let stored = broker.drain(&self.queue).await;
        assert!(!stored.iter().any(|body| body == FAULTY));
        for (receipt, body) in &self.bodies {
            assert!(stored.contains(body) || missing.contains(receipt), "{body} is lost");
        }
    }
}
