use core::time::Duration;
use std::collections::BTreeSet;

use stomp_proto::client::{AckToken, EndTransaction, Event, Message, ReceiptId, SendRequest};
use stomp_proto::{Client, RequestError};

/// Splits each job into words, and sends them in one transaction.
/// Subscribe to the jobs with `SubscribeRequest::queue`.
#[derive(Default)]
struct Splitter {
    /// The unacknowledged jobs, each with the receipts that it still waits for.
    jobs: Vec<(AckToken, BTreeSet<ReceiptId>)>,
}

impl Splitter {
    /// After an error, disconnect. The broker then requeues each job that has no ACK.
    fn handle(&mut self, event: Event, client: &mut Client<Duration>) -> Result<(), RequestError> {
        match event {
            Event::Message(job) => {
                let receipts = send_words(&job, client)?;
                if let Some(token) = job.token() {
                    self.jobs.push((token, receipts));
                }
            }
            Event::Receipt(receipt) => {
                for (token, receipts) in &mut self.jobs {
                    // Rule 2: the job is our copy of the words, so keep it until the last receipt.
                    if receipts.remove(&receipt) && receipts.is_empty() {
                        // Rule 3: acknowledge it only now, outside the transaction.
                        client.ack(&*token)?;
                    }
                }
                self.jobs.retain(|(_, receipts)| !receipts.is_empty());
            }
            // The queue redelivers these jobs, so some of their words may be sent twice.
            Event::Closed(_) => self.jobs.clear(),
            _ => {}
        }
        Ok(())
    }
}

/// Queues the whole transaction, and returns the receipts to wait for.
fn send_words(
    job: &Message,
    client: &mut Client<Duration>,
) -> Result<BTreeSet<ReceiptId>, RequestError> {
    let transaction = client.begin()?;
    let mut receipts = BTreeSet::new();
    // Rule 1: ask for a receipt on each SEND and on COMMIT, and commit without waiting for them.
    for word in String::from_utf8_lossy(job.body()).split_whitespace() {
        let receipt = client.next_receipt();
        let request = SendRequest::new("/queue/words").body(word.to_owned());
        let queued = client.send(&request.transaction(&transaction).receipt(receipt));
        if let Err(error) = queued {
            // The outbox is full, for example. Rule 4: after ABORT, forget the receipts.
            client.abort(transaction).map_err(|refused| refused.error)?;
            for receipt in receipts {
                client.forget_receipt(receipt);
            }
            return Err(error);
        }
        receipts.insert(receipt);
    }
    let receipt = client.next_receipt();
    let commit = EndTransaction::new(transaction).receipt(receipt);
    client.commit(commit).map_err(|refused| refused.error)?;
    receipts.insert(receipt);
    Ok(receipts)
}
