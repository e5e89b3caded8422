//! A message in a queue, and how it looks to a subscriber.

use alloc::borrow::Cow;
use core::cell::LazyCell;
use core::sync::atomic::{AtomicUsize, Ordering};

use stomp_proto::destination::name::{PERSISTENT, REDELIVERED, REPLY_TO};
use stomp_proto::destination::{DeliveryMode, Properties, message_reply_to};
use stomp_proto::frame::name::{CONTENT_LENGTH, DESTINATION};
use stomp_proto::server::Delivery;

use crate::backend::interface::Outgoing;
use crate::backend::spelling;

/// What a message takes besides its bytes, about, with its place in a queue.
const OVERHEAD: usize = 512;
/// Of that, what its place in a queue takes: one message may be in very many.
pub(super) const ENTRY_LEN: usize = 128;

/// Shared by the queues that have it.
#[derive(Debug)]
pub(super) struct Message {
    first: Delivery,
    bytes: usize,
    /// How many queues it is in.
    queues: AtomicUsize,
}

/// The bytes of all messages in queues, each once, and of all their places there.
#[derive(Debug, Default)]
pub(super) struct MemoryUsage(usize);

impl MemoryUsage {
    pub(super) fn bytes(&self) -> usize {
        self.0
    }

    /// The message enters a queue.
    pub(super) fn add(&mut self, message: &Message) {
        let is_first = message.queues.fetch_add(1, Ordering::Relaxed) == 0;
        self.0 += if is_first { message.bytes } else { ENTRY_LEN };
    }

    /// The message leaves a queue.
    pub(super) fn remove(&mut self, message: &Message) {
        let was_last = message.queues.fetch_sub(1, Ordering::Relaxed) == 1;
        self.0 -= if was_last { message.bytes } else { ENTRY_LEN };
    }
}

/// Which time it is that a message is delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    First,
    Redelivery,
}

impl Message {
    /// A message that goes through an exchange with a routing key.
    pub(super) fn new(
        sent: Outgoing<'_>,
        exchange: &str,
        key: &str,
        properties: &Properties<'_>,
    ) -> Self {
        let destination = spelling::of_send(sent.headers, exchange, key);
        let mut header_bytes = DESTINATION.len() + destination.len() + 2;
        // It may wait for long, and must not keep the read buffer that it came in.
        let mut builder =
            Delivery::builder_with_body(destination, sent.body).header(REDELIVERED, "false");
        // Under the original scheme it is a header like any other.
        let is_property =
            LazyCell::new(|| !properties.headers().any(|header| header.name() == PERSISTENT));
        for header in sent.headers.iter() {
            let name = header.name();
            let value = match &*name {
                // These are the broker's to say.
                DESTINATION | CONTENT_LENGTH | REDELIVERED => continue,
                name if spelling::is_reserved(name) => continue,
                PERSISTENT if *is_property => match properties.delivery_mode() {
                    DeliveryMode::Persistent => Cow::Borrowed("true"),
                    DeliveryMode::Transient => continue,
                },
                REPLY_TO => properties.reply_to().map_or_else(|| header.value(), message_reply_to),
                _ => header.value(),
            };
            header_bytes += name.len() + value.len() + 2;
            builder = builder.header(name, value);
        }
        // Headers are kept with spare room, or once for each version.
        let bytes = sent.body.len() + 2 * header_bytes + OVERHEAD;
        Self { first: builder.build(), bytes, queues: AtomicUsize::new(0) }
    }

    /// What it counts in a queue, its place included.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// What a subscriber gets.
    pub(super) fn delivery(&self, attempt: Attempt) -> Delivery {
        match attempt {
            Attempt::First => self.first.clone(),
            Attempt::Redelivery => self.first.clone().with_header(REDELIVERED, "true"),
        }
    }
}
