//! What each frame from the broker does to the session, and which event it makes.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::client::Client;
use super::config::{Deviation, Deviations};
use super::event::{Connected, Event, Message, MessageMeta};
use super::receipts::OutboxRange;
use super::state::State;
use super::subscriptions::SubscriptionHandle;
use crate::codec::{EncodeError, HeadWriter};
use crate::frame::escape::EscapeRules;
use crate::frame::{Command, Frame, HeaderEncoding, Headers, SharedStr, name};
use crate::session::{CloseReason, HeartBeat, Instant, ProtocolError, ReceiptId};
use crate::version::Version;

impl<I: Instant> Client<I> {
    /// The next event, if there is one.
    pub(super) fn next_event(&mut self, now: I) -> Option<Event> {
        self.connection.begin_poll(now);
        if self.connection.is_closed() {
            return self.connection.take_close_reason().map(Event::Closed);
        }
        let end = match self.connection.find_frame() {
            Ok(Some(layout)) if layout.command == Command::Message => {
                match self.check_message(self.connection.inbox.decoder.found_headers(layout)) {
                    // The event is built here, because it is large and each return would copy it.
                    Ok(meta) => {
                        let frame = self.connection.take_frame(layout);
                        return Some(Event::Message(Message::new(frame, meta, self.session)));
                    }
                    Err(error) => CloseReason::Protocol(error),
                }
            }
            Ok(Some(layout)) => {
                let frame = self.connection.take_frame(layout);
                match self.handle_frame(frame) {
                    Event::Closed(reason) => reason,
                    event => {
                        // After CONNECTED this starts the heart-beats now and not at the next call.
                        self.connection.advance(now);
                        return Some(event);
                    }
                }
            }
            Ok(None) => return self.next_overdue().map(Event::ReceiptOverdue),
            Err(reason) => self.end_of_stream(reason),
        };
        self.connection.close(end);
        self.receipt_deadlines = None;
        // `unconfirmed` says that these frames were not written, so they must not be written later.
        self.connection.outbox.discard_unwritten();
        self.connection.take_close_reason().map(Event::Closed)
    }

    /// Ends a poll that has found no frame. The result is the next receipt that has not come in time.
    #[inline]
    fn next_overdue(&mut self) -> Option<ReceiptId> {
        let is_idle = self.connection.release_idle_memory();
        if is_idle {
            self.receipts.shrink();
            self.subscriptions.shrink();
        }
        let deadlines = self.receipt_deadlines.as_mut()?;
        if is_idle {
            deadlines.shrink();
        }
        deadlines.watch(&mut self.connection.clock);
        deadlines.next_overdue()
    }

    #[inline]
    fn check_message(&self, message: Headers<'_>) -> Result<MessageMeta, ProtocolError> {
        match self.state.version() {
            Some(version) => MessageMeta::of(message, version, &self.subscriptions, self.leniency),
            None => Err(ProtocolError::UnexpectedFrame(Command::Message)),
        }
    }

    /// The event of a frame other than MESSAGE.
    #[cold]
    fn handle_frame(&mut self, frame: Frame) -> Event {
        let event = match (frame.command(), self.state.version()) {
            (Command::Receipt, Some(_)) => self.handle_receipt(&frame),
            (Command::Error, version) => Ok(self.handle_error(frame, version)),
            (Command::Connected, None) => self.handle_connected(frame),
            (command, _) => Err(ProtocolError::UnexpectedFrame(command)),
        };
        event.unwrap_or_else(|error| Event::Closed(CloseReason::Protocol(error)))
    }

    #[cold]
    fn handle_connected(&mut self, mut frame: Frame) -> Result<Event, ProtocolError> {
        let version = self.offer.version_of(&frame)?;
        if version == Version::V1_0 {
            // The frame was decoded before the version was known.
            frame.reread(HeaderEncoding::Padded);
            frame.drop_body();
        } else if !frame.body().is_empty() {
            return Err(ProtocolError::UnexpectedBody(Command::Connected));
        }
        let mut deviations = Deviations::NONE;
        let theirs = frame.header(name::HEART_BEAT).map(|value| HeartBeat::parse_trimmed(&value));
        let theirs = match theirs {
            None => HeartBeat::NONE,
            Some(Some(theirs)) => theirs,
            Some(None) if self.leniency.invalid_heart_beat.accepts() => {
                deviations.add(Deviation::InvalidHeartBeat);
                HeartBeat::NONE
            }
            Some(None) => return Err(ProtocolError::invalid_header(&frame, name::HEART_BEAT)),
        };
        // The bytes behind CONNECTED in the inbox are decoded in this version.
        self.connection.connected(version, self.offer.heart_beat, theirs);
        let heart_beat = self.connection.heart_beat_intervals();
        self.state = State::Connected(version);
        let not_renewed = self.renew_subscriptions(version);
        Ok(Event::Connected(Connected { frame, version, heart_beat, not_renewed, deviations }))
    }

    /// Queues SUBSCRIBE for the live subscriptions of the previous session. Those whose SUBSCRIBE
    /// cannot be written end, and are the result.
    fn renew_subscriptions(&mut self, version: Version) -> Vec<SubscriptionHandle> {
        let mut not_renewed = Vec::new();
        for subscription in self.subscriptions.live() {
            let write = |out: &mut _| -> Result<(), EncodeError> {
                let mut head = HeadWriter::new(out, Command::Subscribe, version);
                subscription.write(&mut head)?;
                head.finish();
                Ok(())
            };
            if self.connection.queue(write, &[]).is_err() {
                not_renewed.push(subscription.handle);
            }
        }
        for handle in &not_renewed {
            self.subscriptions.remove(*handle);
        }
        not_renewed
    }

    /// The reason for which the session ends when no frame can follow.
    #[cold]
    fn end_of_stream(&mut self, reason: CloseReason) -> CloseReason {
        match reason {
            // STOMP 1.2, "Connection Lingering": the broker may close so fast that its last RECEIPT
            // is lost.
            CloseReason::Eof if self.has_written_disconnect() => CloseReason::Disconnected,
            reason => reason,
        }
    }

    fn handle_receipt(&mut self, frame: &Frame) -> Result<Event, ProtocolError> {
        let missing =
            ProtocolError::MissingHeader { command: Command::Receipt, name: name::RECEIPT_ID };
        let receipt_id = frame.headers().find(name::RECEIPT_ID).ok_or(missing)?;
        let bytes = receipt_id.value_bytes();
        if let Some((receipt, request)) =
            self.receipts.confirm(&bytes, self.connection.outbox.written())
        {
            if let Some(deadlines) = &mut self.receipt_deadlines {
                deadlines.remove(request.frame);
            }
            return Ok(Event::Receipt(receipt));
        }
        match self.state.disconnect() {
            Some(disconnect)
                if self.receipts.issued(&bytes) == Some(disconnect.receipt)
                    && self.has_written(disconnect.frame) =>
            {
                self.receipts.answered(disconnect.frame);
                Ok(Event::Closed(CloseReason::Disconnected))
            }
            _ => Ok(Event::UnknownReceipt(SharedStr::new(&receipt_id.value()))),
        }
    }

    fn has_written_disconnect(&self) -> bool {
        self.state.disconnect().is_some_and(|disconnect| self.has_written(disconnect.frame))
    }

    /// Whether a frame was taken from the outbox to its end. The broker cannot answer it before.
    fn has_written(&self, frame: OutboxRange) -> bool {
        frame.end <= self.connection.outbox.written()
    }

    /// An ERROR ends the session in every version: some brokers do not close the connection after it,
    /// but no broker promises to go on (STOMP 1.2, "ERROR").
    #[cold]
    fn handle_error(&mut self, mut frame: Frame, version: Option<Version>) -> Event {
        self.connection.note_error();
        if version.is_none() {
            // No text says which escapes are defined before CONNECTED. Undefined ones are kept as they
            // are, because the application needs this ERROR and not a decoding error about it.
            let escapes = EscapeRules::of(Some(self.offer.highest), Command::Error);
            frame.reread(match self.offer.highest {
                Version::V1_0 => HeaderEncoding::Padded,
                Version::V1_1 | Version::V1_2 => HeaderEncoding::Escaped(escapes),
            });
        }
        let receipt_id = frame.headers().find(name::RECEIPT_ID);
        let written = self.connection.outbox.written();
        let receipt = receipt_id.and_then(|it| self.receipts.confirm(&it.value_bytes(), written));
        Event::Closed(CloseReason::Error {
            frame: Box::new(frame),
            receipt: receipt.map(|it| it.0),
        })
    }
}
