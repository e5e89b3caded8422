//! Predicts the close reason after a connection fault, and which requests the client reports as unconfirmed.

use stomp_proto::client::{ReceiptId, Sent, Unconfirmed};
use stomp_test::model::Request;
use stomp_test::ms;
use stomp_test::pipe::Pipe;

use super::player::{Effect, Player, Stage};

/// A request that the client has queued.
#[derive(Clone, Debug)]
pub(crate) struct Queued {
    pub(crate) kind: Request,
    /// The message that it settles.
    pub(crate) settles: Option<u64>,
    pub(crate) receipt: Option<ReceiptId>,
    /// The id of a receipt that the session does not track.
    pub(crate) untracked: Option<String>,
    /// Its byte range in the client's output.
    pub(crate) start: usize,
    pub(crate) end: usize,
    pub(crate) answer: Answer,
}

impl Queued {
    /// Returns the event that the request's RECEIPT produces, if it asks for one.
    pub(super) fn confirmation(&self) -> Option<String> {
        match &self.untracked {
            Some(id) => Some(format!("RECEIPT {id}, unknown")),
            None => self.receipt.map(|receipt| format!("RECEIPT {receipt}")),
        }
    }
}

/// The answer that the client has received for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    None,
    Receipt,
    Error,
}

impl Player {
    /// Whether `bytes` end inside a frame.
    fn is_truncated(bytes: &[u8]) -> bool {
        bytes.iter().rfind(|byte| **byte != b'\n').is_some_and(|byte| *byte != 0)
    }

    /// The close reason for the reader of a stream that has ended.
    fn end_of_stream(pipe: &Pipe, is_disconnecting: bool) -> String {
        let bytes = pipe.read_bytes();
        match (pipe.is_reset(), is_disconnecting) {
            (true, _) => "Lost".to_owned(),
            (false, _) if Self::is_truncated(bytes) => {
                let error = format!("DecodeError {{ kind: Truncated, offset: {} }}", bytes.len());
                format!("Protocol(Decode({error}))")
            }
            (false, true) => "Disconnected".to_owned(),
            (false, false) => "Eof".to_owned(),
        }
    }

    /// Returns the server's close reason, if the state of the connection makes it close now.
    pub(super) fn server_close_reason(&self, events: &[String]) -> Option<String> {
        let (up, down) = (&self.pair.up, &self.pair.down);
        let has_reported =
            |reason: &str| events.last().is_some_and(|event| event.starts_with(reason));
        if self.server == Stage::Closed {
            return None;
        }
        if has_reported("CLOSED Lost") && down.is_closed() {
            // The server wrote to a closed socket.
            return Some("Lost".to_owned());
        }
        if has_reported("CLOSED PeerSilent") && up.is_cut() {
            assert!(
                self.pair.server.heart_beat().incoming.is_some(),
                "no heart-beats were negotiated"
            );
            return Some("PeerSilent".to_owned());
        }
        let reason =
            up.has_ended().then(|| Self::end_of_stream(up, self.server == Stage::Closing))?;
        // After a clean end the server waits a while for the answers that the client asked for.
        let may_wait = matches!(&*reason, "Eof" | "Disconnected")
            && self
                .pending
                .iter()
                .any(|(receipt, effect)| receipt.is_some() || *effect == Effect::End);
        (!may_wait || has_reported("CLOSED")).then_some(reason)
    }

    /// Asserts that the state of the connection justifies the client's close reason.
    pub(super) fn check_client_close(&self, reason: &str) {
        let (up, down) = (&self.pair.up, &self.pair.down);
        let since = self.disconnected.map(|at| self.pair.now.saturating_sub(at));
        match reason {
            // The client wrote to a closed socket.
            "Lost" if up.is_closed() => return,
            "TimedOut" => return assert!(since.is_some_and(|elapsed| elapsed >= ms(5000))),
            "PeerSilent" => {
                assert!(down.is_cut() && self.pair.client.heart_beat().incoming.is_some());
            }
            _ => {
                assert!(down.has_ended(), "{reason}");
                let is_disconnecting =
                    last_frame(up.record()).is_some_and(|frame| frame.starts_with(b"DISCONNECT"));
                assert_eq!(reason, Self::end_of_stream(down, is_disconnecting));
            }
        }
        assert!(down.is_cut() || self.expected.is_empty(), "missing events: {:?}", self.expected);
        let frames = down.read_bytes().split(|byte| *byte == 0).count() - 1;
        assert_eq!(self.received, frames, "each received frame must produce an event");
    }

    pub(super) fn note_confirmation(&mut self, event: &str) {
        if event == "CLOSED Disconnected" {
            return self.note_disconnect_receipt();
        }
        let (id, answer) = match event.strip_prefix("RECEIPT ") {
            Some(receipt) => (receipt, Answer::Receipt),
            None => match event.strip_prefix("CLOSED by ERROR about ") {
                Some(id) => (id.split(':').next().unwrap_or_default(), Answer::Error),
                None => return,
            },
        };
        let matches_id = |request: &&mut Queued| {
            request.receipt.is_some_and(|receipt| receipt.to_string() == id)
        };
        if let Some(request) = self.requests.iter_mut().find(matches_id) {
            request.answer = answer;
        }
    }

    /// A graceful close follows the receipt for DISCONNECT, or an EOF instead. Records that receipt if it came.
    fn note_disconnect_receipt(&mut self) {
        let last = last_frame(self.pair.down.read_bytes()).unwrap_or_default();
        let is_for_request = |request: &Queued| {
            let frame = request.receipt.map(|receipt| format!("RECEIPT\nreceipt-id:{receipt}\n\n"));
            frame.is_some_and(|frame| frame.as_bytes() == last)
        };
        let is_untracked = last.starts_with(b"RECEIPT\nreceipt-id:untracked");
        if last.starts_with(b"RECEIPT")
            && !is_untracked
            && !self.requests.iter().any(is_for_request)
        {
            let disconnect = self
                .requests
                .iter_mut()
                .find(|request| matches!(request.kind, Request::Disconnect));
            disconnect.expect("DISCONNECT").answer = Answer::Receipt;
        }
    }

    pub(super) fn has_pending_receipt(&self) -> bool {
        self.requests
            .iter()
            .any(|request| request.receipt.is_some() && request.answer == Answer::None)
    }

    /// Asserts that the client reports exactly the unanswered requests, each with its progress.
    pub(super) fn check_unconfirmed(&self) {
        let written = self.pair.up.record().len();
        let answered = self.requests.iter().filter(|request| request.answer != Answer::None);
        let received = answered.map(|request| request.start).max().unwrap_or_default();
        let pending = self.requests.iter().filter(|request| request.answer == Answer::None);
        let pending = pending.filter_map(|request| {
            let sent = match request.start {
                start if start < received => Sent::Received,
                start if start < written => Sent::Written,
                _ => Sent::NotWritten,
            };
            Some(Unconfirmed { receipt: request.receipt?, command: request.kind.command(), sent })
        });
        assert!(pending.eq(self.pair.client.unconfirmed()), "{:?}", self.requests);
    }
}

/// Returns the last frame without its NUL, unless another frame has begun after it.
fn last_frame(bytes: &[u8]) -> Option<&[u8]> {
    let (rest, frame) = {
        let mut frames = bytes.rsplit(|byte| *byte == 0);
        (frames.next()?, frames.next()?)
    };
    rest.trim_ascii().is_empty().then(|| frame.trim_ascii_start())
}
