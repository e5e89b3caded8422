//! The state that the tasks share, and how the writing half learns that the connection has ended.

use std::mem;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use stomp_proto::Limits;
use stomp_proto::client::{Connected, Event};
use stomp_tokio::Driver;
use stomp_tokio::transport::ByteStream;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

use super::backlog::Backlog;
use super::error::Error;
use super::ids::{Client, Ids};
use super::messages::{Command, Request};

/// Requests share a write until this many bytes are queued.
const BATCH_LEN: usize = 16 << 10;

/// A batch also ends after this time. A caller that computes its requests may never yield, and the
/// background task then writes nothing, not even heart-beats.
const BATCH_TIME: Duration = Duration::from_millis(1);

/// The most receipts that the caller has requested and not read yet.
const MAX_UNREAD_RECEIPTS: usize = Limits::CLIENT.max_pending_receipts;

/// With this many receipts unread, each request is flushed. Otherwise a burst would outrun the
/// reader, and reach that limit.
const MAX_BATCHED_RECEIPTS: usize = 16_384;

pub(super) struct State<T> {
    pub(super) driver: Driver<Client, ByteStream<T>>,
    ids: Ids,
    pub(super) backlog: Backlog,
    pub(super) is_closed: bool,
    /// The message at which `decode_input` has stopped. It is translated only when it is read,
    /// because its subscription may end or be replaced before that.
    next_message: Option<Event>,
    /// Whether `decode_input` has closed the session, and no send has reported that yet.
    must_report_error: bool,
    flushed_at: Instant,
    /// Why the connection is ending, and how many bytes had arrived by then.
    ending: Option<(Error, u64)>,
    /// The error that ends the stream, once the session has closed.
    error: Option<Error>,
}

impl<T: AsyncRead + AsyncWrite + Unpin> State<T> {
    pub(super) fn new(driver: Driver<Client, ByteStream<T>>, connected: &Connected) -> Self {
        Self {
            driver,
            ids: Ids::new(connected),
            backlog: Backlog::default(),
            is_closed: false,
            next_message: None,
            must_report_error: false,
            flushed_at: Instant::now(),
            ending: None,
            error: None,
        }
    }

    pub(super) fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        match self.next_message.take() {
            Some(message) => Poll::Ready(Some(message)),
            None => self.driver.poll_event(cx),
        }
    }

    /// Adds the event's reply to the backlog, if it has one.
    pub(super) fn handle(&mut self, event: Event) {
        self.is_closed = matches!(event, Event::Closed(_));
        if let Some(reply) = self.ids.reply(self.driver.session(), event) {
            self.error = reply.as_ref().err().cloned();
            self.backlog.push(reply);
        }
    }

    /// Decodes up to the next message. Returns whether it made progress.
    pub(super) fn decode_input(&mut self) -> bool {
        // A timeout takes effect only when the caller is back, because the broker may recover.
        if self.is_closed || self.is_ending() {
            return false;
        }
        let inbox_len = self.inbox_len();
        while !self.is_closed && self.next_message.is_none() {
            match self.driver.session().poll_event(Instant::now()) {
                Some(message @ Event::Message(_)) => self.next_message = Some(message),
                Some(event) => self.handle(event),
                None => break,
            }
        }
        self.must_report_error = self.is_closed;
        self.is_closed || self.inbox_len() < inbox_len
    }

    fn inbox_len(&mut self) -> usize {
        let (inbox, _) = self.driver.session().buffers();
        inbox.len()
    }

    /// Fails once with the error that `decode_input` found, unless the stream has returned it.
    fn report_error(&mut self) -> Result<(), Error> {
        let must_report = mem::take(&mut self.must_report_error) && !self.backlog.is_empty();
        match &self.error {
            Some(error) if must_report => Err(error.clone()),
            _ => Ok(()),
        }
    }

    fn unread_receipts(&self) -> usize {
        self.ids.pending_receipts() + self.backlog.receipts()
    }

    pub(super) fn queue(&mut self, request: Request) -> Result<(), Error> {
        self.report_error()?;
        // The session's limit does not cover the receipts in the backlog.
        let is_full = !self.is_closed && self.unread_receipts() >= MAX_UNREAD_RECEIPTS;
        if is_full && request.receipt.is_some() && !matches!(request.command, Command::Disconnect) {
            return Err(Error::Busy);
        }
        self.ids.queue(self.driver.session(), request)
    }

    pub(super) fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        ready!(self.poll_ending(cx))?;
        if self.is_closed
            || self.driver.session().outbox().len() >= BATCH_LEN
            || self.flushed_at.elapsed() >= BATCH_TIME
            || self.unread_receipts() >= MAX_BATCHED_RECEIPTS
        {
            return self.poll_flush(cx);
        }
        Poll::Ready(Ok(()))
    }

    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.report_error()?;
        while let Err(error) = ready!(self.driver.poll_flush(cx)) {
            if self.is_closed {
                return Poll::Ready(Err(error.into()));
            }
            self.note_ending(error.into());
            ready!(self.poll_ending(cx))?;
        }
        self.flushed_at = Instant::now();
        Poll::Ready(Ok(()))
    }

    pub(super) fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        // This fails only if DISCONNECT is already queued or the session has ended.
        let _ = self.driver.session().disconnect(Instant::now());
        while !self.is_closed {
            ready!(self.poll_into_backlog(cx))?;
        }
        let is_confirmed = self.driver.session().is_disconnect_confirmed() && self.error.is_none();
        Poll::Ready(if is_confirmed { Ok(()) } else { Err(Error::Closed) })
    }

    /// Handles one event for the writing half, because the caller may not be reading.
    fn poll_into_backlog(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        if self.backlog.is_full() {
            return Poll::Ready(Err(Error::Busy));
        }
        let event = ready!(self.poll_event(cx)).ok_or(Error::Closed)?;
        self.handle(event);
        // The reader may be waiting for this reply.
        cx.waker().wake_by_ref();
        Poll::Ready(Ok(()))
    }

    pub(super) fn note_ending(&mut self, reason: Error) {
        self.ending = Some((reason, self.driver.session().stats().bytes_received));
    }

    fn is_ending(&mut self) -> bool {
        let Some((reason, received)) = &self.ending else { return false };
        // A silent broker that sends again keeps its session, and no activity reports that.
        let has_recovered =
            *reason == Error::TimedOut && self.driver.session().stats().bytes_received > *received;
        !self.is_closed && !has_recovered
    }

    /// If the connection is ending, takes its last events and fails with the stream's error.
    fn poll_ending(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        while self.is_ending() {
            // This also reads, so it can find that the broker has recovered.
            if self.poll_into_backlog(cx)?.is_pending() && self.is_ending() {
                return Poll::Pending;
            }
            if self.is_closed {
                return Poll::Ready(Err(self.error.clone().unwrap_or(Error::Closed)));
            }
        }
        Poll::Ready(Ok(()))
    }
}
