//! The instructions that handles send to the connection task.

use core::time::Duration;
use std::sync::Arc;

use stomp_proto::Stats;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::error::{CallError, Error};
use crate::handoff::message_queue::{MessageQueue, ReceivedMessage};
use crate::handoff::ticket::{Ticket, Verdict};
use crate::profile::{OutgoingMessage, OwnedHeaders, Peer, SubscribeOptions};

/// Identifies a call, a subscription or a transaction. Keys count up from 1 in the order of the calls.
pub(crate) type Key = u64;

/// A message from a handle to the connection task. The task takes instructions in every state, so
/// their channel needs no bound.
pub(crate) enum Instruction {
    Call(Call),
    /// An [`Operation::Subscribe`] and the queue for its messages. The subscription has the key of
    /// the call.
    Subscribe(Call, Arc<MessageQueue>),
    Request(Call, oneshot::Sender<Result<ReceivedMessage, Error>>),
    /// Drains the subscription with this key. The call unsubscribes, unless messages must be
    /// acknowledged first.
    Drain(Key, Call),
    /// The future or handle with this key was dropped.
    Release(Key),
    Stats(oneshot::Sender<Stats>),
    Disconnect,
}

pub(crate) struct Call {
    pub(crate) key: Key,
    pub(crate) operation: Operation,
    pub(crate) deadline: Option<Instant>,
    /// The channel for the call's result, or `None` if the client made the call itself.
    pub(crate) reply: Option<oneshot::Sender<Result<(), CallError>>>,
}

pub(crate) enum Operation {
    Send {
        message: OutgoingMessage,
        extras: Option<Box<SendExtras>>,
    },
    Subscribe(Arc<SubscribeOptions>),
    Unsubscribe {
        subscription: Key,
        headers: OwnedHeaders,
    },
    Settle(Settlement),
    Begin {
        transaction: Key,
    },
    SendInTransaction {
        message: OutgoingMessage,
        transaction: Key,
    },
    SettleInTransaction {
        settlement: Settlement,
        transaction: Key,
        /// Whether the frame is postponed until COMMIT.
        waits_for_commit: bool,
        message_len: usize,
    },
    Commit {
        transaction: Key,
    },
    Abort {
        transaction: Key,
    },
    Flush {
        /// How many [losses](crate::handoff::signals::Signals::losses) need not be reported to the caller.
        known_losses: u64,
        /// The stream offset up to which the session's output must be written. Set once all earlier
        /// calls have ended.
        until: Option<u64>,
    },
}

#[derive(Clone)]
pub(crate) struct Settlement {
    pub(crate) verdict: Verdict,
    pub(crate) headers: OwnedHeaders,
    pub(crate) ticket: Arc<Ticket>,
    /// Whether the call waits for the broker's receipt. Never set in a transaction.
    pub(crate) has_receipt: bool,
    /// Whether this is a NACK of a message without `persistent:true`.
    pub(crate) is_transient: bool,
}

/// What only some sends have. It is boxed, because a send sets the size of every instruction, and
/// an idle client keeps memory for over a hundred of those.
#[derive(Default)]
pub(crate) struct SendExtras {
    /// When the message is withdrawn if it still waits in the client. It is never after `lives_until`.
    pub(crate) expires: Option<Instant>,
    /// When its time to live ends.
    pub(crate) lives_until: Option<Instant>,
    /// A channel that closes when the message is queued or has failed.
    pub(crate) queued: Option<oneshot::Sender<()>>,
}

impl Call {
    /// Creates a call without a caller or a deadline.
    pub(crate) fn internal(key: Key, operation: Operation) -> Self {
        Self { key, operation, deadline: None, reply: None }
    }

    pub(crate) fn is_awaited(&self) -> bool {
        self.reply.as_ref().is_some_and(|reply| !reply.is_closed())
    }

    /// Returns whether this is a SEND outside of any transaction.
    pub(crate) fn is_message(&self) -> bool {
        matches!(self.operation, Operation::Send { .. })
    }

    /// Returns whether this is a SUBSCRIBE that the client sends by itself.
    pub(crate) fn is_resubscribe(&self) -> bool {
        self.reply.is_none() && matches!(self.operation, Operation::Subscribe(_))
    }

    /// Returns whether this is an ACK or NACK outside of any transaction, for a message of this subscription.
    pub(crate) fn settles_for(&self, subscription: Key) -> bool {
        matches!(&self.operation, Operation::Settle(ack) if ack.ticket.subscription() == subscription)
    }

    pub(crate) fn expires(&self) -> Option<Instant> {
        match &self.operation {
            Operation::Send { extras: Some(extras), .. } => extras.expires,
            _ => None,
        }
    }
}

impl Operation {
    /// Creates a send whose two limits start now. `max_wait` limits only its wait in the client.
    pub(crate) fn send(
        message: OutgoingMessage,
        max_wait: Option<Duration>,
        time_to_live: Option<Duration>,
    ) -> Self {
        let Some(shorter) = max_wait.into_iter().chain(time_to_live).min() else {
            return Self::Send { message, extras: None };
        };
        let now = Instant::now();
        let extras = SendExtras {
            expires: now.checked_add(shorter),
            lives_until: time_to_live.and_then(|time| now.checked_add(time)),
            queued: None,
        };
        Self::Send { message, extras: Some(Box::new(extras)) }
    }

    /// Returns whether the operation is valid only in the current session.
    pub(crate) fn ends_with_session(&self) -> bool {
        match self {
            Self::Send { .. } | Self::Subscribe(_) | Self::Begin { .. } | Self::Flush { .. } => {
                false
            }
            Self::Unsubscribe { .. }
            | Self::Settle(_)
            | Self::SendInTransaction { .. }
            | Self::SettleInTransaction { .. }
            | Self::Commit { .. }
            | Self::Abort { .. } => true,
        }
    }

    /// Returns whether a SEND or ACK asks for a receipt only because it goes through Spring's relay.
    pub(crate) fn has_relay_receipt(&self, peer: &Peer) -> bool {
        match self {
            Self::Send { message, .. } => message.has_relay_receipt(peer),
            Self::Settle(settlement) => settlement.has_relay_receipt(peer),
            _ => false,
        }
    }

    /// Returns whether the operation is complete as soon as its frame is queued, unless it turns
    /// out to have a [relay's receipt](Self::has_relay_receipt).
    pub(crate) fn returns_when_queued(&self) -> bool {
        match self {
            Self::Send { message, .. } => !message.has_receipt,
            Self::Settle(settlement) => !settlement.has_receipt,
            Self::Begin { .. }
            | Self::SendInTransaction { .. }
            | Self::SettleInTransaction { .. } => true,
            Self::Subscribe(_)
            | Self::Unsubscribe { .. }
            | Self::Commit { .. }
            | Self::Abort { .. }
            | Self::Flush { .. } => false,
        }
    }
}

impl Settlement {
    pub(crate) fn ack(ticket: Arc<Ticket>) -> Self {
        Self {
            verdict: Verdict::Ack,
            headers: Vec::new(),
            ticket,
            has_receipt: false,
            is_transient: false,
        }
    }

    /// Returns whether the frame asks for a receipt because it goes through Spring's relay, where a
    /// later UNSUBSCRIBE or DISCONNECT could overtake it.
    pub(crate) fn has_relay_receipt(&self, peer: &Peer) -> bool {
        peer.has_relay() && !self.has_receipt && self.ticket.is_required()
    }
}

pub(crate) fn owned(headers: &[(&str, &str)]) -> OwnedHeaders {
    headers.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}
