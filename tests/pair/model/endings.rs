//! How sessions may end for what became of the connection, and what the client knows of its requests
//! then.

use stomp_proto::client::{ReceiptId, Sent, Unconfirmed};
use stomp_test::model::Request;
use stomp_test::ms;
use stomp_test::pipe::Pipe;

use super::player::{Effect, Player, Stage};

/// A request of the client's that was taken.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    pub(crate) what: Request,
    /// The message that it settles.
    pub(crate) settles: Option<u64>,
    pub(crate) receipt: Option<ReceiptId>,
    /// The id of a receipt that the session does not track.
    pub(crate) untracked: Option<String>,
    /// Its place in the bytes that the client writes.
    pub(crate) start: usize,
    pub(crate) end: usize,
    pub(crate) answer: Answer,
}

impl Asked {
    /// Returns the event that the request's RECEIPT produces, if it asks for one.
    pub(super) fn confirmation(&self) -> Option<String> {
        match &self.untracked {
            Some(id) => Some(format!("RECEIPT {id}, unknown")),
            None => self.receipt.map(|receipt| format!("RECEIPT {receipt}")),
        }
    }
}

/// What the client was told about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Nothing,
    Receipt,
    Error,
}

impl Player {
    /// Whether a session that wrote all this and no more has said a frame in half.
    fn is_torn(bytes: &[u8]) -> bool {
        bytes.iter().rfind(|byte| **byte != b'\n').is_some_and(|byte| *byte != 0)
    }

    /// How a stream ends for its reader: `None` inside a frame.
    fn end_of_stream(wire: &Pipe, is_leaving: bool) -> String {
        let bytes = wire.read_bytes();
        match (wire.is_reset(), is_leaving) {
            (true, _) => "Lost".to_owned(),
            (false, _) if Self::is_torn(bytes) => {
                let error = format!("DecodeError {{ kind: Truncated, offset: {} }}", bytes.len());
                format!("Protocol(Decode({error}))")
            }
            (false, true) => "Disconnected".to_owned(),
            (false, false) => "Eof".to_owned(),
        }
    }

    /// How the session of the server ends, if it does now for what became of the connection.
    pub(super) fn end_of_server(&self, told: &[String]) -> Option<String> {
        let (up, down) = (&self.pair.up, &self.pair.down);
        let has_said = |reason: &str| told.last().is_some_and(|told| told.starts_with(reason));
        if self.server == Stage::Closed {
            return None;
        }
        if has_said("CLOSED Lost") && down.is_closed() {
            // It wrote to a client that was gone.
            return Some("Lost".to_owned());
        }
        if has_said("CLOSED PeerSilent") && up.is_cut() {
            assert!(self.pair.server.heart_beat().incoming.is_some(), "it was promised nothing");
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
        (!may_wait || has_said("CLOSED")).then_some(reason)
    }

    /// The session of the client ends for what became of the connection.
    pub(super) fn receive_end(&self, reason: &str) {
        let (up, down) = (&self.pair.up, &self.pair.down);
        let since = self.disconnected.map(|at| self.pair.now.saturating_sub(at));
        match reason {
            // It wrote to a server that was gone.
            "Lost" if up.is_closed() => return,
            "TimedOut" => return assert!(since.is_some_and(|it| it >= ms(5000))),
            "PeerSilent" => {
                assert!(down.is_cut() && self.pair.client.heart_beat().incoming.is_some());
            }
            _ => {
                assert!(down.has_ended(), "{reason}");
                let is_leaving =
                    last_frame(up.record()).is_some_and(|it| it.starts_with(b"DISCONNECT"));
                assert_eq!(reason, Self::end_of_stream(down, is_leaving));
            }
        }
        assert!(down.is_cut() || self.expected.is_empty(), "never told: {:?}", self.expected);
        let frames = down.read_bytes().split(|byte| *byte == 0).count() - 1;
        assert_eq!(self.received, frames, "the frames that came, and the events of them");
    }

    pub(super) fn note_confirmation(&mut self, told: &str) {
        if told == "CLOSED Disconnected" {
            return self.note_the_last_receipt();
        }
        let (about, answer) = match told.strip_prefix("RECEIPT ") {
            Some(receipt) => (receipt, Answer::Receipt),
            None => match told.strip_prefix("CLOSED by ERROR about ") {
                Some(about) => (about.split(':').next().unwrap_or_default(), Answer::Error),
                None => return,
            },
        };
        let is_it = |asked: &&mut Asked| asked.receipt.is_some_and(|it| it.to_string() == about);
        if let Some(asked) = self.asked.iter_mut().find(is_it) {
            asked.answer = answer;
        }
    }

    /// A session that ends in good order has had the receipt of its DISCONNECT, or the end of the
    /// stream in place of it.
    fn note_the_last_receipt(&mut self) {
        let last = last_frame(self.pair.down.read_bytes()).unwrap_or_default();
        let is_of_another = |asked: &Asked| {
            let frame = asked.receipt.map(|receipt| format!("RECEIPT\nreceipt-id:{receipt}\n\n"));
            frame.is_some_and(|frame| frame.as_bytes() == last)
        };
        let is_untracked = last.starts_with(b"RECEIPT\nreceipt-id:untracked");
        if last.starts_with(b"RECEIPT") && !is_untracked && !self.asked.iter().any(is_of_another) {
            let disconnect =
                self.asked.iter_mut().find(|it| matches!(it.what, Request::Disconnect));
            disconnect.expect("DISCONNECT").answer = Answer::Receipt;
        }
    }

    /// The client names the requests that were not answered, and how far they have come, and no other.
    pub(super) fn check_unconfirmed(&self) {
        let written = self.pair.up.record().len();
        let answered = self.asked.iter().filter(|asked| asked.answer != Answer::Nothing);
        let received = answered.map(|asked| asked.start).max().unwrap_or_default();
        let owed = self.asked.iter().filter(|asked| asked.answer == Answer::Nothing);
        let owed = owed.filter_map(|asked| {
            let sent = match asked.start {
                start if start < received => Sent::Received,
                start if start < written => Sent::Written,
                _ => Sent::NotWritten,
            };
            Some(Unconfirmed { receipt: asked.receipt?, command: asked.what.command(), sent })
        });
        assert!(owed.eq(self.pair.client.unconfirmed()), "{:?}", self.asked);
    }
}

/// The last frame, without its NUL, if no other has begun behind it.
fn last_frame(bytes: &[u8]) -> Option<&[u8]> {
    let (rest, frame) = {
        let mut frames = bytes.rsplit(|byte| *byte == 0);
        (frames.next()?, frames.next()?)
    };
    rest.trim_ascii().is_empty().then(|| frame.trim_ascii_start())
}
