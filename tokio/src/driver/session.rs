//! One session: the loop between the socket, the handles and the protocol.

use std::collections::{BTreeMap, HashMap};

use stomp_proto::client::{Event, Message, ReceiptId, Sent};
use stomp_proto::{CloseReason, Io, Outbox};
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, trace};

use super::{Command, Driver, End, Pending};
use crate::address::Address;
use crate::config::Resend;
use crate::config::Socket;
use crate::error::{ConnectError, SendError};
use crate::events::ConnectionEvent;
use crate::subscription::Sink;

/// How many bytes are read at once.
const READ: usize = 16 << 10;

/// How far a session has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Connecting,
    Connected,
    /// The application leaves: it does not have to take the messages that wait.
    Leaving,
    /// DISCONNECT is queued.
    Left,
}

/// What a session knows beside the driver.
struct State {
    phase: Phase,
    end: Option<CloseReason>,
    /// Whether the socket may hold bytes that it has accepted, as TLS does.
    is_unflushed: bool,
    /// A message for a subscription that has no room. Until it has, no event is taken.
    blocked: Option<(mpsc::Sender<Message>, Message)>,
}

/// What has happened.
enum Happened {
    Read(std::io::Result<usize>),
    Written(std::io::Result<usize>),
    Command(Option<Command>),
    Room,
    Leave,
    Time,
}

impl Driver {
    /// Runs a session whose CONNECT is queued, until it has ended.
    pub(super) async fn session(&mut self, address: &Address, socket: Box<dyn Socket>) -> End {
        let phase = Phase::Connecting;
        let mut state = State { phase, end: None, is_unflushed: false, blocked: None };
        let (mut reader, mut writer) = tokio::io::split(socket);
        loop {
            self.take_events(address, &mut state);
            let is_leaving = *self.leaving.borrow();
            // After the last event a client has nothing to write, and does not wait for the broker to close.
            if state.end.is_some() || (is_leaving && state.phase == Phase::Connecting) {
                break;
            }
            if state.takes_requests() {
                self.send_waiting();
                if is_leaving {
                    self.leave(&mut state);
                }
            }
            let Some(client) = &mut self.client else { break };
            let (read, write, deadline) = match client.poll_io(Instant::now()) {
                Io::Wait { read, write, deadline } => (read, write, deadline),
                Io::CloseWrite => {
                    if writer.shutdown().await.is_err() {
                        client.handle_lost();
                    }
                    continue;
                }
                Io::Finished => break,
            };
            let takes_commands =
                state.takes_requests() && self.resend.is_empty() && client.has_room();
            let (inbox, outbox) = client.buffers();
            inbox.reserve(READ);
            let blocked = state.blocked.as_ref().map(|(sender, _)| sender);
            let happened = tokio::select! {
                read = reader.read_buf(inbox), if read => Happened::Read(read),
                written = push(&mut writer, outbox, write), if write || state.is_unflushed => {
                    Happened::Written(written)
                }
                command = self.commands.recv(), if takes_commands => Happened::Command(command),
                () = has_room(blocked), if blocked.is_some() => Happened::Room,
                _ = self.leaving.wait_for(|it| *it), if !is_leaving => Happened::Leave,
                () = until(deadline), if deadline.is_some() => Happened::Time,
            };
            match happened {
                Happened::Read(Ok(0)) => client.handle_eof(),
                Happened::Read(Ok(count)) => trace!(count, "read"),
                Happened::Written(Ok(count)) => {
                    trace!(count, "written");
                    state.is_unflushed = count > 0;
                }
                Happened::Read(Err(error)) | Happened::Written(Err(error)) => {
                    debug!(%error, "transport failed");
                    client.handle_lost();
                }
                Happened::Command(Some(command)) => self.carry_out(command),
                Happened::Room => state.unblock(),
                Happened::Command(None) | Happened::Leave | Happened::Time => {}
            }
        }
        self.end_session(&state);
        match state.end {
            _ if state.phase == Phase::Left || *self.leaving.borrow() => End::Left,
            Some(reason) if state.phase == Phase::Connecting => match reason {
                CloseReason::TimedOut => End::Failed(ConnectError::TimedOut),
                reason => End::Failed(ConnectError::Refused(reason)),
            },
            Some(reason) => End::Lost(reason),
            None => End::Left,
        }
    }

    /// Takes the events of the session, unless a message waits for room.
    fn take_events(&mut self, address: &Address, state: &mut State) {
        while state.blocked.is_none() {
            let Some(client) = &mut self.client else { return };
            let Some(event) = client.poll_event(Instant::now()) else { return };
            match event {
                Event::Connected(connected) => {
                    state.phase = Phase::Connected;
                    for handle in connected.not_renewed() {
                        self.sinks.remove(handle);
                    }
                    let version = connected.version();
                    debug!(broker = %address, %version, "connected");
                    self.tell(ConnectionEvent::Connected { address: address.to_string(), version });
                    if let Some(first) = self.first.take() {
                        let _: Result<(), _> = first.send(Ok(()));
                    }
                }
                Event::Message(message) => self.deliver(message, state),
                Event::Receipt(receipt) => {
                    if let Some(pending) = self.pending.remove(&receipt) {
                        pending.succeed();
                    }
                }
                Event::ReceiptOverdue(receipt) => {
                    if let Some(pending) = self.pending.remove(&receipt) {
                        pending.fail(SendError::TimedOut);
                    }
                }
                // Of a request that was given up.
                Event::UnknownReceipt(_) => {}
                Event::Closed(reason) => {
                    state.end = Some(reason);
                }
            }
        }
    }

    fn deliver(&mut self, message: Message, state: &mut State) {
        let sink = message.subscription().and_then(|handle| self.sinks.get(&handle));
        match sink {
            Some(Sink::Bounded(sender)) => match sender.try_send(message) {
                Err(TrySendError::Full(message)) if state.phase < Phase::Leaving => {
                    state.blocked = Some((sender.clone(), message));
                }
                Ok(()) | Err(TrySendError::Full(_) | TrySendError::Closed(_)) => {}
            },
            // An error: the subscription was dropped, and UNSUBSCRIBE is on its way.
            Some(Sink::Unbounded(sender)) => drop(sender.send(message)),
            None => {}
        }
    }

    /// Queues DISCONNECT once all commands that were given before are carried out.
    fn leave(&mut self, state: &mut State) {
        (state.phase, state.blocked) = (Phase::Leaving, None);
        loop {
            let Some(client) = &mut self.client else { return };
            if !self.resend.is_empty() || !client.has_room() {
                return;
            }
            if let Ok(command) = self.commands.try_recv() {
                self.carry_out(command);
                continue;
            }
            if client.disconnect(Instant::now()).is_ok() {
                state.phase = Phase::Left;
            }
            return;
        }
    }

    /// Decides what becomes of the requests that were not confirmed.
    fn end_session(&mut self, state: &State) {
        self.transactions.clear();
        let Some(client) = &self.client else { return };
        let sent: HashMap<_, _> = client.unconfirmed().map(|it| (it.receipt, it.sent)).collect();
        let mut pending = core::mem::take(&mut self.pending);
        let error = state.end.as_ref().and_then(rejected);
        let is_rejected = error.is_some();
        if let Some((error, receipt)) = error {
            // RabbitMQ does not say which request an ERROR is about. It is about the only one, if there is
            // only one; and a SUBSCRIBE that was refused would be refused again in each session.
            let is_alone = pending.len() == 1;
            let is_it = |receipt_of: &ReceiptId, request: &Pending| match receipt {
                Some(receipt) => *receipt_of == receipt,
                None => is_alone || matches!(request, Pending::Subscribe { .. }),
            };
            let (refused, others) =
                pending.into_iter().partition::<BTreeMap<_, _>, _>(|(it, what)| is_it(it, what));
            pending = others;
            for request in refused.into_values() {
                if let Pending::Subscribe { handle, .. } = &request {
                    self.sinks.remove(handle);
                    self.refused.push(*handle);
                }
                request.fail(error.clone());
            }
        }
        for (receipt, request) in pending {
            let sent = sent.get(&receipt).copied().unwrap_or(Sent::Written);
            // What is sent again after an ERROR could be what the ERROR was about.
            let is_again = sent == Sent::NotWritten
                || (self.config.resend == Resend::AtLeastOnce && !is_rejected);
            match request {
                Pending::Send(sending) if is_again && state.phase < Phase::Left => {
                    self.resend.push_back(sending);
                }
                Pending::Send(_) if sent == Sent::NotWritten => request.fail(SendError::Closed),
                // The next session renews it.
                Pending::Subscribe { .. } => request.succeed(),
                Pending::Send(_) | Pending::Commit { .. } => {
                    request.fail(SendError::Unknown { received: sent == Sent::Received });
                }
            }
        }
    }
}

/// The error of a request that an ERROR refuses, and its receipt if the ERROR has it.
fn rejected(reason: &CloseReason) -> Option<(SendError, Option<ReceiptId>)> {
    let CloseReason::Error { frame, receipt } = reason else { return None };
    let message = frame.header("message").unwrap_or_default().into_owned();
    let explanation = String::from_utf8_lossy(frame.body()).into_owned();
    Some((SendError::Rejected { message, explanation }, *receipt))
}

impl State {
    fn takes_requests(&self) -> bool {
        matches!(self.phase, Phase::Connected | Phase::Leaving)
    }

    /// Delivers the message that waits, if there is room now.
    fn unblock(&mut self) {
        let Some((sender, message)) = self.blocked.take() else { return };
        if let Err(TrySendError::Full(message)) = sender.try_send(message) {
            self.blocked = Some((sender, message));
        }
    }
}

impl Pending {
    fn succeed(self) {
        // An error: the caller has dropped its future.
        match self {
            Self::Send(sending) => drop(sending.reply.send(Ok(()))),
            Self::Subscribe { handle, reply } => drop(reply.send(Ok(handle))),
            Self::Commit { reply } => drop(reply.send(Ok(()))),
        }
    }

    fn fail(self, error: SendError) {
        match self {
            Self::Send(sending) => drop(sending.reply.send(Err(error))),
            Self::Subscribe { reply, .. } => drop(reply.send(Err(error.into()))),
            Self::Commit { reply } => drop(reply.send(Err(error.into()))),
        }
    }
}

/// Writes some output or, if there is none, what the socket still holds; then the count is 0.
async fn push(
    writer: &mut (impl AsyncWrite + Unpin),
    outbox: &mut Outbox,
    has_output: bool,
) -> std::io::Result<usize> {
    if has_output {
        return writer.write_buf(outbox).await;
    }
    writer.flush().await.map(|()| 0)
}

/// Done when a message can be put into a subscription, or when the subscription is gone.
async fn has_room(sender: Option<&mpsc::Sender<Message>>) {
    if let Some(sender) = sender {
        drop(sender.reserve().await);
    }
}

async fn until(deadline: Option<Instant>) {
    if let Some(deadline) = deadline {
        sleep_until(deadline).await;
    }
}
