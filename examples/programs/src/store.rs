//! An in-process stand-in for the database of the `store` program.

use std::collections::BTreeMap;
use std::time::Duration;

use stomp_proto::server::{Delivery, SendFrame};
use tokio::sync::watch;
use tokio::time::sleep;

/// A message's queue and number. The number is unique across queues, and is its `store-id` header.
pub type Key = (String, u64);

/// Queues of messages. As with a database, a call takes effect before its answer arrives.
///
/// Clones share the messages.
#[derive(Clone)]
pub struct Store {
    rows: watch::Sender<Rows>,
    capacity: usize,
    delay: Duration,
}

/// The contents of a [`Store`].
#[derive(Default)]
pub struct Rows {
    /// The messages that can be taken.
    pub ready: BTreeMap<Key, Delivery>,
    /// The messages that were taken, and are neither removed nor requeued yet.
    pub taken: BTreeMap<Key, Delivery>,
    last_number: u64,
}

impl Store {
    /// Creates a store for up to `capacity` messages, which answers each call after `delay`.
    #[must_use]
    pub fn new(capacity: usize, delay: Duration) -> Self {
        Self { rows: watch::Sender::default(), capacity, delay }
    }

    /// Inserts new messages and removes taken ones, atomically.
    ///
    /// # Errors
    ///
    /// Fails and changes nothing if the result would exceed the capacity.
    pub async fn write(&self, insert: &[SendFrame], remove: &[Key]) -> Result<(), &'static str> {
        self.call(|rows| {
            if rows.ready.len() + rows.taken.len() + insert.len() > self.capacity + remove.len() {
                return Err("the store is full");
            }
            for frame in insert {
                rows.last_number += 1;
                let id = rows.last_number.to_string();
                let key = (frame.destination().into_owned(), rows.last_number);
                // As a `message-id`, the number would let a late ACK settle a redelivery.
                // `set_header` replaces a sender's header, so that nobody can forge the number.
                rows.ready.insert(key, Delivery::relay(frame).set_header("store-id", &id).build());
            }
            for key in remove {
                rows.taken.remove(key);
            }
            Ok(())
        })
        .await
    }

    /// Marks a queue's oldest ready message as taken, and returns it.
    ///
    /// **This is not cancel safe**: the message stays taken, and nobody gets it.
    pub async fn take(&self, queue: &str) -> Option<(Key, Delivery)> {
        self.call(|rows| {
            let key = rows.first_ready(queue)?;
            let delivery = rows.ready.remove(&key)?;
            rows.taken.insert(key.clone(), delivery.clone());
            Some((key, delivery))
        })
        .await
    }

    /// Makes a taken message ready again, at its old position.
    pub async fn requeue(&self, key: &Key) {
        self.call(|rows| {
            if let Some(delivery) = rows.taken.remove(key) {
                rows.ready.insert(key.clone(), delivery);
            }
        })
        .await;
    }

    /// Waits until a queue has a ready message. This is cancel safe, because it changes nothing.
    pub async fn wait_for_message(&self, queue: &str) {
        // This fails only without a sender, and `self` is one.
        let _ = self.watch().wait_for(|rows| rows.first_ready(queue).is_some()).await;
    }

    /// Returns a view of the contents, which is notified of each call.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Rows> {
        self.rows.subscribe()
    }

    async fn call<R>(&self, operation: impl FnOnce(&mut Rows) -> R) -> R {
        let mut result = None;
        self.rows.send_modify(|rows| result = Some(operation(rows)));
        sleep(self.delay).await;
        result.expect("`send_modify` has run the operation")
    }
}

impl Rows {
    fn first_ready(&self, queue: &str) -> Option<Key> {
        let keys = (queue.to_owned(), 0)..=(queue.to_owned(), u64::MAX);
        self.ready.range(keys).next().map(|(key, _)| key.clone())
    }
}
