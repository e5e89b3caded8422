use std::collections::HashMap;

use stomp_proto::server::{
    Delivered, Event, SubscriptionId, TransactionOperation, UnackedDelivery,
};

/// How many more messages each subscription of one session may get. One without a prefetch has no entry.
#[derive(Default)]
struct Prefetch {
    remaining: HashMap<SubscriptionId, usize>,
}

impl Prefetch {
    /// Call this before each `deliver`. If it returns `false`, keep the message in its queue.
    fn allows(&self, subscription: SubscriptionId) -> bool {
        self.remaining.get(&subscription) != Some(&0)
    }

    /// Call this after each successful `deliver`.
    fn count<T>(&mut self, subscription: SubscriptionId, delivered: &Delivered<T>) {
        // In `auto` mode the message is already settled, and no ACK follows.
        if delivered.settled.is_none() {
            self.remaining.entry(subscription).and_modify(|remaining| *remaining -= 1);
        }
    }

    /// Call this with each event, before you handle it.
    fn observe<T>(&mut self, event: &Event<T>) {
        match event {
            Event::Subscribe { frame, .. } => {
                // A value of 0, or one that is not a number, sets no limit.
                let header = frame.header("prefetch-count");
                if let Some(limit @ 1..) = header.and_then(|value| value.parse().ok()) {
                    self.remaining.insert(frame.subscription(), limit);
                }
            }
            Event::Unsubscribe { frame, .. } => {
                self.remaining.remove(&frame.subscription());
            }
            Event::Ack { deliveries, .. } | Event::Nack { deliveries, .. } => self.free(deliveries),
            Event::Commit { operations, .. } => {
                for operation in operations {
                    match operation {
                        TransactionOperation::Ack { deliveries, .. }
                        | TransactionOperation::Nack { deliveries, .. } => self.free(deliveries),
                        TransactionOperation::Send(_) => {}
                    }
                }
            }
            _ => {}
        }
    }

    /// Also call this with the result of `release`, if the subscription continues.
    fn free<T>(&mut self, deliveries: &[UnackedDelivery<T>]) {
        for delivery in deliveries {
            self.remaining.entry(delivery.subscription).and_modify(|remaining| *remaining += 1);
        }
    }
}
