//! What the client reports about its requests matches the bytes that were written, whatever the broker
//! and the driver do.

use core::ops::Range;

use crate::prelude::*;
use proptest::prelude::*;
use stomp_test::choices::{Step, weighted};

const STEPS: &[(usize, &[&str])] = &[
    (8, &["send", "write", "RECEIPT", "poll"]),
    (2, &["write a frame", "wait"]),
    (1, &["ERROR", "nonsense", "eof", "lost", "disconnect"]),
];

/// A request that was accepted.
struct Request {
    receipt: ReceiptId,
    /// The range of its frame in `History::queued`.
    bytes: Range<usize>,
    is_confirmed: bool,
}

#[derive(Default)]
struct History {
    /// The frames of all requests.
    queued: String,
    /// The bytes that were written, which may include a DISCONNECT.
    written: String,
    requests: Vec<Request>,
    reason: Option<CloseReason>,
}

impl History {
    fn step(&mut self, app: &mut ClientEnd, (step, number): Step) {
        match step {
            "send" => self.send(app, if number % 5 == 0 { 5000 } else { 0 }),
            "write" => self.written += &app.take_bytes(number % 80),
            "write a frame" => {
                let frame = app.client.outbox().next_frame();
                self.written
                    .extend(frame.iter().map(|frame| String::from_utf8_lossy(&frame.bytes)));
            }
            "ERROR" if number % 2 == 0 => app.feed("ERROR\n\n\0"),
            // The id may name any request, written or not.
            "RECEIPT" | "ERROR" => app.feed(format!("{step}\nreceipt-id:{}\n\n\0", number % 13)),
            "nonsense" => app.feed("NONSENSE\n"),
            "eof" => app.client.handle_eof(),
            "lost" => app.client.handle_lost(),
            "disconnect" => _ = app.client.disconnect(app.now),
            "wait" => app.advance_to(u64::try_from(app.now.as_millis()).unwrap() + number as u64),
            "poll" => self.poll(app),
            unknown => panic!("{unknown}"),
        }
    }

    fn send(&mut self, app: &mut ClientEnd, len: usize) {
        let (start, receipt, body) =
            (self.queued.len(), app.client.next_receipt(), "x".repeat(len));
        if app.client.send(&SendRequest::new("/q").receipt(receipt).body(body.clone())).is_ok() {
            let length = if len == 0 { String::new() } else { format!("content-length:{len}\n") };
            let frame = format!("SEND\ndestination:/q\nreceipt:{receipt}\n{length}\n{body}\0");
            self.queued += &frame;
            let bytes = start..self.queued.len();
            self.requests.push(Request { receipt, bytes, is_confirmed: false });
        }
    }

    fn poll(&mut self, app: &mut ClientEnd) {
        match app.event() {
            Some(Event::Receipt(receipt)) => self.confirm(receipt, |bytes| bytes.end),
            Some(Event::UnknownReceipt(id)) => {
                assert!(self.pending(&id).is_none_or(|named| self.written.len() < named.bytes.end));
            }
            Some(Event::Closed(reason)) => {
                let has_disconnected =
                    self.written.contains("DISCONNECT") && self.written.ends_with('\0');
                assert!(has_disconnected || reason != CloseReason::Disconnected);
                match &reason {
                    CloseReason::Error { receipt: Some(receipt), .. } => {
                        self.confirm(*receipt, |bytes| bytes.start + 1);
                    }
                    CloseReason::Error { frame, receipt: None, .. } => {
                        let named = frame.header("receipt-id").and_then(|id| self.pending(&id));
                        assert!(named.is_none_or(|named| self.written.len() <= named.bytes.start));
                    }
                    _ => {}
                }
                self.reason = Some(reason);
            }
            other => assert_eq!(other, None),
        }
    }

    fn pending(&self, receipt_id: &str) -> Option<&Request> {
        let mut pending = self.requests.iter().filter(|request| !request.is_confirmed);
        pending.find(|request| request.receipt.to_string() == receipt_id)
    }

    /// A request must be answered once, and only after the `needed` number of bytes was written.
    fn confirm(&mut self, receipt: ReceiptId, needed: fn(&Range<usize>) -> usize) {
        let request = self
            .requests
            .iter_mut()
            .find(|request| request.receipt == receipt)
            .expect("a requested receipt");
        assert!(!request.is_confirmed && needed(&request.bytes) <= self.written.len(), "{receipt}");
        request.is_confirmed = true;
    }

    /// Closes the session. Its report must still hold after the driver has written the rest of the outbox.
    fn finish(mut self, app: &mut ClientEnd) {
        app.client.handle_eof();
        while self.reason.is_none() {
            self.poll(app);
        }
        let reported: Vec<_> = app.client.unconfirmed().collect();
        self.written += &app.take_bytes(usize::MAX);
        assert!(self.queued.starts_with(&self.written) || self.written.starts_with(&self.queued));
        let pending = self.requests.iter().filter(|request| !request.is_confirmed);
        assert!(
            pending
                .clone()
                .map(|request| request.receipt)
                .eq(reported.iter().map(|entry| entry.receipt))
        );
        let confirmed = self.requests.iter().rfind(|request| request.is_confirmed);
        for (pending, reported) in pending.zip(&reported) {
            assert_eq!(
                reported.sent == Sent::NotWritten,
                self.written.len() <= pending.bytes.start
            );
            if confirmed.is_some_and(|later| pending.bytes.end <= later.bytes.start) {
                assert_eq!(reported.sent, Sent::Received, "a later one was confirmed");
            } else if reported.sent == Sent::Received {
                assert_eq!(self.reason, Some(CloseReason::Unconfirmed), "no other evidence exists");
            }
        }
    }
}

#[test]
fn error_identifies_a_request_once_any_of_it_is_written() {
    for (written, is_identified) in [(0, false), (1, true), (1000, true), (usize::MAX, true)] {
        let mut app = ClientEnd::connected(V1_2);
        let receipts = [(); 2].map(|()| {
            let receipt = app.client.next_receipt();
            let request = SendRequest::new("/q").receipt(receipt).body(vec![b'x'; 100_000]);
            app.client.send(&request).unwrap();
            receipt
        });
        app.take_bytes(written);
        app.feed(format!("ERROR\nreceipt-id:{}\nmessage:body too large\n\n\0", receipts[0]));
        let Some(Event::Closed(CloseReason::Error { receipt, .. })) = app.event() else { panic!() };
        assert_eq!(receipt, is_identified.then_some(receipts[0]), "{written}");
        let unconfirmed: Vec<_> = app.client.unconfirmed().map(|request| request.receipt).collect();
        assert_eq!(unconfirmed, receipts[usize::from(is_identified)..], "{written}");
    }
}

proptest! {
    #[test]
    fn requests_reported_as_not_written_are_never_written(
        steps in prop::collection::vec((prop::sample::select(weighted(STEPS)), 0..900usize), 1..60),
    ) {
        let mut app = ClientEnd::with_heart_beats(config().heart_beat(beats(0, 500)), "500,0");
        let mut history = History::default();
        for step in steps {
            history.step(&mut app, step);
        }
        history.finish(&mut app);
    }
}
