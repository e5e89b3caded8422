//! What the handles ask of the driver.

use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::sync::Arc;

use bytes::Bytes;
use stomp_proto::client::AckToken;
use stomp_proto::codec::ContentLength;
use stomp_proto::{AckMode, Stats};
use tokio::sync::{Notify, broadcast, mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::error::{Error, SendError};
use crate::events::{ConnectionEvent, State};
use crate::inbox::{Delivery, Inbox};

/// Names a call, a subscription or a transaction. Keys grow from 1, so they are also the order of the calls.
pub(crate) type Key = u64;
pub(crate) type Headers = Vec<(String, String)>;
type Answer = oneshot::Receiver<Result<(), SendError>>;

/// The driver takes commands in every state, so their channel needs no bound.
pub(crate) enum Command {
    Call(Call),
    /// An [`Action::Subscribe`], and where its messages go. The subscription has the key of the call.
    Subscribe(Call, Arc<Inbox>),
    /// An [`Action::Send`], and where its reply goes.
    Ask(Call, oneshot::Sender<Result<Delivery, Error>>),
    /// A subscription takes no more messages. The call unsubscribes, if the ack mode allows that now.
    Drain(Key, Call),
    /// The future or the handle that had this key was dropped.
    Release(Key),
    Stats(oneshot::Sender<Stats>),
    Disconnect,
}

pub(crate) struct Call {
    pub(crate) key: Key,
    pub(crate) action: Action,
    pub(crate) deadline: Option<Instant>,
    pub(crate) reply: oneshot::Sender<Result<(), SendError>>,
}

pub(crate) enum Action {
    Send {
        message: Outgoing,
        has_receipt: bool,
        expires: Option<Instant>,
        /// Dropped when the message is queued, or has failed.
        queued: Option<oneshot::Sender<()>>,
    },
    Subscribe(Arc<Interest>),
    Unsubscribe {
        subscription: Key,
        headers: Headers,
    },
    Settle {
        settle: Settle,
        token: AckToken,
        transaction: Option<Key>,
    },
    Begin {
        transaction: Key,
    },
    SendInTransaction {
        message: Outgoing,
        transaction: Key,
    },
    Commit {
        transaction: Key,
    },
    Flush {
        /// How many bytes of the session must be written. The driver sets it when earlier calls have ended.
        until: Option<u64>,
    },
}

pub(crate) enum Settle {
    Ack,
    Nack(Headers),
}

/// What a SEND has.
pub(crate) struct Outgoing {
    pub(crate) destination: String,
    pub(crate) headers: Headers,
    pub(crate) body: Bytes,
    pub(crate) content_length: ContentLength,
}

/// What a SUBSCRIBE has.
pub(crate) struct Interest {
    pub(crate) destination: String,
    pub(crate) id: Option<String>,
    pub(crate) ack_mode: AckMode,
    pub(crate) headers: Headers,
}

/// What all handles of a client share. When it is dropped, the channel closes and the driver leaves.
pub(crate) struct Shared {
    pub(crate) commands: mpsc::UnboundedSender<Command>,
    pub(crate) events: broadcast::Sender<ConnectionEvent>,
    pub(crate) state: watch::Receiver<State>,
    /// Readers of subscriptions tell a driver that has stopped reading to look again.
    pub(crate) readers: Arc<Notify>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) last_key: AtomicU64,
}

/// Owns what the driver keeps under a key, and releases it when dropped. It is made before the call that
/// creates that thing, so a call that is given up at any point leaves nothing behind.
pub(crate) struct Claim {
    pub(crate) shared: Arc<Shared>,
    pub(crate) key: Key,
}

/// A caller that waits. If it is dropped before `finish`, the driver learns that the call was given up.
pub(crate) struct Waiting<'a> {
    shared: &'a Shared,
    key: Option<Key>,
}

impl Shared {
    /// If the driver has ended, the command is dropped, and with it the sender of its answer.
    pub(crate) fn command(&self, command: Command) {
        drop(self.commands.send(command));
    }

    pub(crate) fn next_key(&self) -> Key {
        self.last_key.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// A call whose time counts from now.
    pub(crate) fn prepare(&self, key: Key, action: Action) -> (Call, Answer) {
        let (reply, answer) = oneshot::channel();
        let deadline = self.timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        (Call { key, action, deadline, reply }, answer)
    }

    /// Nothing may be awaited before this: at any `await` tokio can let a later call go first.
    pub(crate) fn submit(&self, action: Action) -> (Waiting<'_>, Answer) {
        let key = self.next_key();
        let (call, answer) = self.prepare(key, action);
        self.command(Command::Call(call));
        (Waiting { shared: self, key: Some(key) }, answer)
    }

    pub(crate) async fn call(&self, action: Action) -> Result<(), SendError> {
        let (waiting, answer) = self.submit(action);
        let result = answer.await.unwrap_or(Err(SendError::Closed));
        waiting.finish();
        result
    }
}

impl Claim {
    pub(crate) fn new(shared: &Arc<Shared>) -> Self {
        Self { shared: Arc::clone(shared), key: shared.next_key() }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.shared.command(Command::Release(self.key));
    }
}

impl Waiting<'_> {
    pub(crate) fn finish(mut self) {
        self.key = None;
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            self.shared.command(Command::Release(key));
        }
    }
}

impl Call {
    pub(crate) fn answer(self, result: Result<(), SendError>) {
        // The caller may have stopped waiting.
        drop(self.reply.send(result));
    }
}

impl Action {
    /// Whether it is about something that ends with its session, so that no later session can carry it out.
    pub(crate) fn ends_with_session(&self) -> bool {
        match self {
            Self::Send { .. } | Self::Subscribe(_) | Self::Begin { .. } | Self::Flush { .. } => {
                false
            }
            Self::Unsubscribe { .. }
            | Self::Settle { .. }
            | Self::SendInTransaction { .. }
            | Self::Commit { .. } => true,
        }
    }
}

impl Outgoing {
    pub(crate) fn new(destination: String) -> Self {
        let content_length = ContentLength::Automatic;
        Self { destination, headers: Vec::new(), body: Bytes::new(), content_length }
    }
}

impl Interest {
    pub(crate) fn new(destination: String) -> Self {
        Self { destination, id: None, ack_mode: AckMode::Auto, headers: Vec::new() }
    }
}

pub(crate) fn owned(headers: &[(&str, &str)]) -> Headers {
    headers.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}
