//! Describes events and close reasons as lines of text, for tests to compare.

use bytes::Bytes;
use stomp_proto::client::{self, Message};
use stomp_proto::server::{self, SubscriptionId, TransactionOperation, UnackedDelivery};
use stomp_proto::{CloseReason, Headers};

/// Describes a client event. `name` labels a message.
pub fn client_event(event: &client::Event, name: impl FnOnce(&Message) -> String) -> String {
    use client::Event;
    match event {
        Event::Connected(connected) => format!("CONNECTED {}", connected.version()),
        Event::Message(message) => format!("MESSAGE {}", name(message)),
        Event::Receipt(receipt) => format!("RECEIPT {receipt}"),
        Event::ReceiptOverdue(receipt) => format!("RECEIPT {receipt} is overdue"),
        Event::UnknownReceipt(receipt) => format!("RECEIPT {receipt}, unknown"),
        Event::Closed(reason) => format!("CLOSED {}", close_reason(reason)),
    }
}

/// Describes a server event. `name` labels a subscription.
pub fn server_event(
    event: &server::Event<u64>,
    name: &mut impl FnMut(SubscriptionId) -> String,
) -> String {
    use server::Event;
    let send =
        |frame: &server::SendFrame| format!("SEND {} {}", frame.destination(), body(frame.body()));
    let mut settled = |command, frame: &server::AckFrame, deliveries: &[UnackedDelivery<u64>]| {
        assert!(deliveries.iter().all(|delivery| delivery.subscription == frame.subscription()));
        format!("{command} {} {:?}", name(frame.subscription()), values(deliveries))
    };
    match event {
        Event::Connect { frame, .. } => {
            format!("{} {}", frame.as_frame().command(), frame.version())
        }
        Event::Send { frame, .. } => send(frame),
        Event::Subscribe { frame, .. } => {
            let (name, destination) = (name(frame.subscription()), frame.destination());
            format!("SUBSCRIBE {name} {destination} {}", frame.ack_mode())
        }
        Event::Unsubscribe { frame, .. } => format!("UNSUBSCRIBE {}", name(frame.subscription())),
        Event::Ack { frame, deliveries, .. } => settled("ACK", frame, deliveries),
        Event::Nack { frame, deliveries, .. } => settled("NACK", frame, deliveries),
        Event::Commit { transaction, operations, .. } => {
            let operations = operations.iter().map(|operation| match operation {
                TransactionOperation::Send(frame) => send(frame),
                TransactionOperation::Ack { frame, deliveries: all } => settled("ACK", frame, all),
                TransactionOperation::Nack { frame, deliveries: all } => {
                    settled("NACK", frame, all)
                }
            });
            format!("COMMIT {transaction}: {}", operations.collect::<Vec<_>>().join(", "))
        }
        Event::Releasable { subscription } => format!("RELEASABLE {}", name(*subscription)),
        Event::Disconnect { .. } => "DISCONNECT".to_owned(),
        Event::Closed { reason, open } => {
            format!("CLOSED {} {:?}", close_reason(reason), values(open))
        }
    }
}

pub fn close_reason(reason: &CloseReason) -> String {
    match reason {
        CloseReason::Failed { message } => format!("Failed: {message}"),
        CloseReason::Error { frame, receipt, .. } => {
            let message = frame.header("message").unwrap_or_default();
            match receipt {
                Some(receipt) => format!("by ERROR about {receipt}: {message}"),
                None => format!("by ERROR: {message}"),
            }
        }
        reason => format!("{reason:?}"),
    }
}

/// Removes a decode error's position in its frame, which follows from its offset in the stream.
pub fn without_position(description: &str) -> String {
    let cut = description.split_once(", position: ").and_then(|(before, position)| {
        // In `position: Body { byte: 4 } }`, the first closing brace ends the position.
        let (_, after) = position.split_once('}')?;
        Some(format!("{before}{after}"))
    });
    cut.unwrap_or_else(|| description.to_owned())
}

/// Returns a short body in quotes, or the length of a long one.
pub fn body(body: &Bytes) -> String {
    if body.len() <= 200 {
        format!("\"{}\"", body.escape_ascii())
    } else {
        format!("{} bytes", body.len())
    }
}

/// Headers as names and values, in their order.
pub fn headers(headers: Headers<'_>) -> Vec<(String, String)> {
    headers.iter().map(|header| (header.name().into_owned(), header.value().into_owned())).collect()
}

/// The values that the application gave the deliveries.
pub fn values(deliveries: &[UnackedDelivery<u64>]) -> Vec<u64> {
    deliveries.iter().map(|delivery| delivery.value).collect()
}
