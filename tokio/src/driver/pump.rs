//! The loops that wait. They move bytes and commands to the session, and decide nothing.

use core::future::{Future, poll_fn};
use core::pin::{Pin, pin};
use core::task::{Context, Poll};
use std::io;
use std::sync::Arc;

use stomp_proto::{CloseReason, Io};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, Sleep, sleep_until};
use tracing::debug;

use super::inboxes::Reading;
use super::session::Session;
use crate::command::Command;
use crate::transport::{Received, Transport};

/// How many commands are taken before one write. The limit keeps busy senders from stopping the reads.
const COMMANDS_A_TURN: usize = 1024;
/// After so many turns other tasks run, even if a stream of the caller is always ready.
const TURNS_A_YIELD: u32 = 128;

pub(super) struct Pump {
    pub(super) session: Session,
    /// Dropped after the session, because `disconnect` returns when this channel closes.
    commands: mpsc::UnboundedReceiver<Command>,
    has_handles: bool,
    readers: Arc<Notify>,
    timer: Pin<Box<Sleep>>,
    turns: u32,
}

/// A connection, and what the pump remembers of it.
struct Wire<'a> {
    transport: &'a mut (dyn Transport + Send),
    /// Whether the transport may hold bytes that it has accepted, as TLS does.
    is_unflushed: bool,
    error: Option<io::Error>,
}

impl Pump {
    pub(super) fn new(
        session: Session,
        commands: mpsc::UnboundedReceiver<Command>,
        readers: Arc<Notify>,
    ) -> Self {
        let timer = Box::pin(sleep_until(Instant::now()));
        Self { session, commands, has_handles: true, readers, timer, turns: 0 }
    }

    /// Serves commands between two connections, until the future is done. `None`: the application leaves.
    pub(super) async fn during<T>(&mut self, future: impl Future<Output = T>) -> Option<T> {
        let mut future = pin!(future);
        loop {
            self.session.advance(Instant::now());
            if self.session.is_leaving() {
                return None;
            }
            if let Some(output) = self.wait(None, |_, context| future.as_mut().poll(context)).await
            {
                return Some(output);
            }
        }
    }

    /// Runs a connection whose CONNECT is queued, until it is over.
    pub(super) async fn run(
        &mut self,
        transport: &mut (dyn Transport + Send),
    ) -> (CloseReason, Option<io::Error>) {
        let mut wire = Wire { transport, is_unflushed: false, error: None };
        loop {
            let now = Instant::now();
            self.session.advance(now);
            // After the last event a client has nothing to write, and does not wait for the broker to close.
            if let Some(reason) = &self.session.close_reason {
                return (reason.clone(), wire.error);
            }
            let (read, write, deadline) =
                match self.session.protocol.as_mut().map(|it| it.poll_io(now)) {
                    Some(Io::Wait { read, write, deadline }) => (read, write, deadline),
                    Some(Io::CloseWrite | Io::Finished) | None => (false, false, Some(now)),
                };
            // The protocol has an event that no frame has caused: its end.
            self.session.is_ending |= deadline.is_some_and(|deadline| deadline <= now);
            self.wait(deadline, |session, context| wire.poll(session, read, write, context)).await;
        }
    }

    /// Waits until something happens, and takes all commands that have come.
    async fn wait<T>(
        &mut self,
        deadline: Option<Instant>,
        mut work: impl FnMut(&mut Session, &mut Context<'_>) -> Poll<T>,
    ) -> Option<T> {
        self.turns = (self.turns + 1) % TURNS_A_YIELD;
        if self.turns == 0 {
            tokio::task::yield_now().await;
        }
        let deadline = deadline.into_iter().chain(self.session.deadline()).min();
        if let Some(deadline) = deadline.filter(|deadline| *deadline != self.timer.deadline()) {
            self.timer.as_mut().reset(deadline);
        }
        let is_paused = self.session.reading != Reading::On;
        let mut output = None;
        tokio::select! {
            // The socket is first, so it is read once more when the timer fires.
            biased;
            done = poll_fn(|context| work(&mut self.session, context)) => output = Some(done),
            command = self.commands.recv(), if self.has_handles => self.take(command, Instant::now()),
            () = self.readers.notified(), if is_paused => {}
            () = &mut self.timer, if deadline.is_some() => {}
        }
        let now = Instant::now();
        for _ in 0..COMMANDS_A_TURN {
            match self.commands.try_recv() {
                Err(mpsc::error::TryRecvError::Empty) => break,
                _ if !self.has_handles => break,
                command => self.take(command.ok(), now),
            }
        }
        output
    }

    /// `None`: the last handle was dropped.
    fn take(&mut self, command: Option<Command>, now: Instant) {
        self.has_handles = command.is_some();
        self.session.command(command.unwrap_or(Command::Disconnect), now);
    }
}

impl Wire<'_> {
    /// Writes and reads once, so that neither can starve the other. Ready if one of them has moved.
    fn poll(
        &mut self,
        session: &mut Session,
        read: bool,
        write: bool,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        let Some(protocol) = &mut session.protocol else { return Poll::Pending };
        let (mut moved, mut result) = (Poll::Pending, Ok(()));
        if write && !self.is_unflushed {
            if let Poll::Ready(written) = self.transport.poll_write(context, protocol.outbox()) {
                self.is_unflushed = written.is_ok();
                (moved, result) = (Poll::Ready(()), written);
            }
        }
        if self.is_unflushed {
            if let Poll::Ready(flushed) = self.transport.poll_flush(context) {
                self.is_unflushed = false;
                moved = Poll::Ready(());
                result = flushed.map(|()| session.ledger.flushed(protocol.stats().bytes_written));
            }
        }
        if let Err(error) = result {
            debug!(%error, "cannot write");
            self.error.get_or_insert(error);
            // The broker may have said why before it closed, so reading goes on.
            protocol.handle_write_failed();
            session.is_ending = true;
        }
        if !read {
            return moved;
        }
        match self.transport.poll_read(context, protocol.buffers().0) {
            Poll::Pending => return moved,
            Poll::Ready(Ok(Received::Data | Received::Partial)) => return Poll::Ready(()),
            Poll::Ready(Ok(Received::Eof)) => protocol.handle_eof(),
            Poll::Ready(Err(error)) => {
                debug!(%error, "cannot read");
                // An alert of TLS says more than the broken pipe before it.
                self.error = Some(error);
                protocol.handle_lost();
            }
        }
        session.is_ending = true;
        Poll::Ready(())
    }
}
