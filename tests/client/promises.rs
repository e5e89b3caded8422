//! What the session says of its requests is true of the bytes that were written, whatever the broker
//! and the driver do.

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
    /// Its place in `Story::queued`.
    bytes: core::ops::Range<usize>,
    is_confirmed: bool,
}

#[derive(Default)]
struct Story {
    /// The frames of all requests, and what was written of them and of DISCONNECT.
    queued: String,
    written: String,
    requests: Vec<Request>,
    reason: Option<CloseReason>,
}

impl Story {
    fn step(&mut self, app: &mut ClientEnd, (step, number): Step) {
        match step {
            "send" => self.send(app, if number % 5 == 0 { 5000 } else { 0 }),
            "write" => self.written += &app.take_bytes(number % 80),
            "write a frame" => {
                let frame = app.client.outbox().next_frame();
                self.written.extend(frame.iter().map(|it| String::from_utf8_lossy(&it.bytes)));
            }
            "ERROR" if number % 2 == 0 => app.feed("ERROR\n\n\0"),
            // Of any request, written or not.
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
            Some(Event::Receipt(receipt)) => self.confirm(receipt),
            Some(Event::UnknownReceipt(id)) => {
                let owner = self.requests.iter().find(|it| it.receipt.to_string() == *id);
                assert!(
                    owner.is_none_or(|it| it.is_confirmed || self.written.len() < it.bytes.end)
                );
            }
            Some(Event::Closed(reason)) => {
                let has_left = self.written.contains("DISCONNECT") && self.written.ends_with('\0');
                assert!(has_left || reason != CloseReason::Disconnected);
                if let CloseReason::Error { receipt: Some(receipt), .. } = reason {
                    self.confirm(receipt);
                }
                self.reason = Some(reason);
            }
            other => assert_eq!(other, None),
        }
    }

    /// A receipt is an event once, and only after the whole request was written.
    fn confirm(&mut self, receipt: ReceiptId) {
        let request = self.requests.iter_mut().find(|it| it.receipt == receipt).expect("asked for");
        assert!(!request.is_confirmed && request.bytes.end <= self.written.len(), "{receipt}");
        request.is_confirmed = true;
    }

    /// What the session says at its end is still true when the driver has written the rest of the outbox.
    fn finish(mut self, app: &mut ClientEnd) {
        app.client.handle_eof();
        while self.reason.is_none() {
            self.poll(app);
        }
        let said: Vec<_> = app.client.unconfirmed().collect();
        self.written += &app.take_bytes(usize::MAX);
        assert!(self.queued.starts_with(&self.written) || self.written.starts_with(&self.queued));
        let owed = self.requests.iter().filter(|it| !it.is_confirmed);
        assert!(owed.clone().map(|it| it.receipt).eq(said.iter().map(|it| it.receipt)));
        let confirmed = self.requests.iter().rfind(|it| it.is_confirmed);
        for (owed, said) in owed.zip(&said) {
            assert_eq!(said.sent == Sent::NotWritten, self.written.len() <= owed.bytes.start);
            if confirmed.is_some_and(|it| owed.bytes.end <= it.bytes.start) {
                assert_eq!(said.sent, Sent::Received, "a later one was confirmed");
            } else if said.sent == Sent::Received {
                assert_eq!(self.reason, Some(CloseReason::Disconnected), "else nothing says so");
            }
        }
    }
}

proptest! {
    #[test]
    fn requests_reported_as_not_written_are_never_written(
        steps in prop::collection::vec((prop::sample::select(weighted(STEPS)), 0..900usize), 1..60),
    ) {
        let mut app = ClientEnd::with_heart_beats(config().heart_beat(beats(0, 500)), "500,0");
        let mut story = Story::default();
        for step in steps {
            story.step(&mut app, step);
        }
        story.finish(&mut app);
    }
}
