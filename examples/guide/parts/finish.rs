use core::time::Duration;
use std::collections::BTreeSet;

use stomp_proto::Client;
use stomp_proto::client::{Event, ReceiptId};

/// The receipts to wait for before disconnecting.
#[derive(Default)]
struct Receipts {
    /// Insert the receipt of each request. After ABORT, remove those of the transaction's SENDs,
    /// and pass them to `Client::forget_receipt`.
    missing: BTreeSet<ReceiptId>,
    /// The receipts that have exceeded the `receipt_timeout`.
    overdue: BTreeSet<ReceiptId>,
}

impl Receipts {
    /// Handles every event of the session. At its end, returns the receipts that never arrived.
    fn handle(&mut self, event: &Event) -> Option<BTreeSet<ReceiptId>> {
        match event {
            Event::Receipt(receipt) => {
                self.missing.remove(receipt);
                self.overdue.remove(receipt);
            }
            Event::ReceiptOverdue(receipt) => _ = self.overdue.insert(*receipt),
            Event::Closed(_) => return Some(core::mem::take(self).missing),
            _ => {}
        }
        None
    }

    /// Disconnects once each receipt has arrived or is overdue.
    /// Call it after your last request, and again after each event.
    fn finish(&self, client: &mut Client<Duration>, now: Duration) {
        if self.missing.is_subset(&self.overdue) {
            // This fails only if the session is already ending.
            _ = client.disconnect(now);
        }
    }
}
