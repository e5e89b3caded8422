//! What callers send and receive. No type of stomp-proto appears here.

use super::ids::AckId;

/// Header names and values, in order.
pub type Headers = Vec<(String, String)>;

/// A frame to send.
#[derive(Clone, Debug)]
pub struct Request {
    /// What the broker should do.
    pub command: Command,
    /// Any string. It comes back in a [`Reply::Receipt`], or in the error that refuses the request.
    pub receipt: Option<String>,
}

/// What the broker should do. The `id` and `transaction` fields can be any string.
#[derive(Clone, Debug)]
pub enum Command {
    /// Sends a message.
    Send { destination: String, headers: Headers, body: Vec<u8>, transaction: Option<String> },
    /// Starts a subscription.
    Subscribe { id: String, destination: String, ack: Ack },
    /// Starts a subscription with more headers, such as RabbitMQ's `prefetch-count`.
    SubscribeWith { id: String, destination: String, ack: Ack, headers: Headers },
    /// Ends a subscription. Its messages can no longer be acknowledged.
    Unsubscribe { id: String },
    /// Reports that a message was consumed.
    Ack { message: AckId, transaction: Option<String> },
    /// Reports that a message was not consumed.
    Nack { message: AckId, transaction: Option<String> },
    /// Opens a transaction.
    Begin { transaction: String },
    /// Applies a transaction.
    Commit { transaction: String },
    /// Discards a transaction.
    Abort { transaction: String },
    /// Ends the session. Keep the [order of closing](super::Connection): closing the sink returns
    /// the result.
    Disconnect,
}

impl Command {
    /// Creates a request that asks for a receipt.
    #[must_use]
    pub fn with_receipt(self, receipt: &str) -> Request {
        Request { command: self, receipt: Some(receipt.to_owned()) }
    }
}

impl From<Command> for Request {
    fn from(command: Command) -> Self {
        Self { command, receipt: None }
    }
}

/// How the messages of a subscription are acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ack {
    /// A message is consumed when the broker sends it.
    Auto,
    /// An ACK or NACK also covers the earlier messages.
    Cumulative,
    /// Each message needs an ACK or NACK of its own.
    Individual,
}

/// A frame from the broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The broker delivered a message.
    Message(Message),
    /// The broker has processed the request with this receipt.
    Receipt(String),
}

/// A message from the broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The subscription's id, or `None` if it has ended.
    pub subscription: Option<String>,
    /// The id to acknowledge, or `None` with [`Ack::Auto`] or if the subscription has ended.
    pub ack_id: Option<AckId>,
    /// All well-formed headers, unescaped.
    pub headers: Headers,
    /// The body, which may be empty.
    pub body: Vec<u8>,
}
