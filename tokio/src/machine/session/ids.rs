//! The ids of the subscriptions that have ended in one session.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use stomp_proto::client::ReceiptId;

/// How many ids of ended subscriptions are remembered.
const MAX_ENDED: usize = 1024;

#[derive(Default)]
pub(super) struct EndedIds {
    /// The ids under which the broker may still deliver, and the receipts that end this.
    reserved: BTreeSet<String>,
    by_receipt: BTreeMap<ReceiptId, String>,
    /// The ids that the application had set for the latest ended subscriptions, and their order.
    latest: BTreeSet<String>,
    order: VecDeque<String>,
}

impl EndedIds {
    /// Keeps an id in use until the receipt of its UNSUBSCRIBE arrives.
    pub(super) fn reserve(&mut self, id: String, receipt: ReceiptId) {
        self.reserved.insert(id.clone());
        self.by_receipt.insert(receipt, id);
    }

    pub(super) fn confirm(&mut self, receipt: ReceiptId) {
        if let Some(id) = self.by_receipt.remove(&receipt) {
            self.reserved.remove(&id);
        }
    }

    /// Frees the ids that wait for a receipt, because the server sends none.
    pub(super) fn abandon_receipts(&mut self) {
        self.reserved.clear();
        self.by_receipt.clear();
    }

    pub(super) fn awaits_receipt(&self) -> bool {
        !self.by_receipt.is_empty()
    }

    /// Returns whether a message of an ended subscription can still arrive with this id.
    pub(super) fn is_reserved(&self, id: &str) -> bool {
        self.reserved.contains(id)
    }

    pub(super) fn record(&mut self, id: &str) {
        let is_new = self.latest.insert(id.to_owned());
        if is_new {
            self.order.push_back(id.to_owned());
        }
        if self.latest.len() > MAX_ENDED
            && let Some(oldest) = self.order.pop_front()
        {
            self.latest.remove(&oldest);
        }
    }

    /// Returns whether a subscription for which the application had set this id has ended lately.
    pub(super) fn contains(&self, id: &str) -> bool {
        self.latest.contains(id)
    }
}
