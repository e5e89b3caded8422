//! Random sequences of calls and input must not panic or break an invariant.

use crate::prelude::*;
use proptest::prelude::*;
use proptest::sample::select;
use stomp_test::choices::{Step, weighted};
use stomp_test::client_app::ClientApp;

const STEPS: &[(usize, &[&str])] = &[
    (24, &["poll"]),
    (12, &["write", "wait", "io", "send", "subscribe", "ack"]),
    (6, &["unsubscribe", "begin", "commit", "forget", "MESSAGE", "RECEIPT"]),
    (3, &["eof", "lost", "send_frame", "disconnect", "reconnect"]),
    // Input from the broker.
    (6, &["CONNECTED\nversion:1.2\nheart-beat:500,500\n\n\0"]),
    (2, &["\n", "CONNECTED\nsession: s\n\n\0", "MESSAGE\nmessage-id:1\ndestination:/q\n\nx\0"]),
    (1, &["ERROR\nreceipt-id:2\n\n\0", "noise"]),
];

/// An application that makes arbitrary calls and keeps their results.
#[derive(Default)]
struct RandomApp {
    app: ClientApp,
    transactions: Vec<Transaction>,
    receipts: Vec<ReceiptId>,
    written: String,
    is_lost: bool,
}

impl RandomApp {
    fn step(&mut self, end: &mut ClientEnd, (step, number): Step) {
        match step {
            "poll" => match end.event() {
                Some(event) => self.app.process(event),
                // A client never waits for its application, so without events it must have I/O or a
                // deadline to wait for.
                None => assert!(end.driver().can_wait(), "{:?}", end.client),
            },
            "write" => self.written += &end.take_bytes(number % 200),
            "wait" => end.advance_to(u64::try_from(end.now.as_millis()).unwrap() + number as u64),
            "io" => _ = end.io(),
            "eof" => end.client.handle_eof(),
            "lost" => {
                self.is_lost = true;
                end.client.handle_lost();
            }
            "reconnect" => {
                self.check_written(end);
                end.reconnect(config());
                self.app.closed = None;
                self.is_lost = false;
            }
            "forget" if self.receipts.is_empty() => {}
            "forget" => {
                let forgotten = self.receipts[number % self.receipts.len()];
                let (removed, kept): (Vec<_>, Vec<_>) =
                    end.client.unconfirmed().partition(|request| request.receipt == forgotten);
                assert_eq!(end.client.forget_receipt(forgotten), !removed.is_empty());
                assert!(end.client.unconfirmed().eq(kept));
            }
            "MESSAGE" => end.feed(message(&(number % 4).to_string(), "m")),
            "RECEIPT" => end.feed(receipt(&(number % 6).to_string())),
            "noise" => {
                let mut rng = fastrand::Rng::with_seed(number as u64);
                let byte = |_| b"CEMORS\n:\0"[rng.usize(..9)];
                end.feed((0..number % 13).map(byte).collect::<Vec<_>>());
            }
            bytes if !bytes.starts_with(char::is_lowercase) => end.feed(bytes),
            request => {
                let before = end.client.outbox().remaining();
                let has_queued = self.request(end, request, number) == Some(true);
                let after = end.client.outbox().remaining();
                assert!(if has_queued { after > before || self.is_lost } else { after == before });
            }
        }
    }

    /// Makes a request, and returns whether it queued a frame. Returns `None` if there is nothing to
    /// apply it to.
    fn request(&mut self, end: &mut ClientEnd, request: &str, number: usize) -> Option<bool> {
        let (client, app) = (&mut end.client, &mut self.app);
        Some(match request {
            "send" => {
                let receipt = Some(client.next_receipt()).filter(|_| number % 2 == 0);
                let request = SendRequest::new("/q").body("x").with(receipt, SendRequest::receipt);
                self.receipts.extend(receipt);
                let is_connected = client.is_connected();
                let result = client.send(&request);
                let is_refused =
                    matches!(result, Err(RequestError::NotConnected | RequestError::Ended));
                assert_eq!(is_connected, !is_refused);
                result.is_ok()
            }
            "subscribe" => {
                let mode = if number % 2 == 0 { AckMode::Client } else { AckMode::Auto };
                let id = (number % 4 < 2).then_some("0");
                let request = SubscribeRequest::new("/q").with(id, SubscribeRequest::id);
                app.subscribe(client, &request.ack_mode(mode)).is_ok()
            }
            // Before CONNECTED, the subscription belongs to an earlier session and is dropped without a frame.
            "unsubscribe" => {
                client.unsubscribe(app.subscriptions.pop()?).is_ok() && client.version().is_some()
            }
            "ack" => client.ack(&app.messages.pop()?.token()?).is_ok(),
            "begin" => client.begin().map(|begun| self.transactions.push(begun)).is_ok(),
            "commit" => {
                let result = client.commit(self.transactions.pop()?);
                result.map_err(|refused| self.transactions.push(refused.value)).is_ok()
            }
            "send_frame" => {
                let frame = Frame::builder(Command::Send).header("receipt", "3");
                client.send_frame(&frame.build()).is_ok()
            }
            "disconnect" if number % 2 == 0 => client.disconnect(end.now).is_ok(),
            "disconnect" => {
                let name = ["token", "receipt", ""][number % 3];
                client.disconnect_with(&DisconnectRequest::new().header(name, "1"), end.now).is_ok()
            }
            unknown => panic!("{unknown}"),
        })
    }

    /// CONNECT comes only first. Nothing follows DISCONNECT, not even a heart-beat.
    fn check_written(&mut self, end: &mut ClientEnd) {
        let written = core::mem::take(&mut self.written) + &end.take_bytes(usize::MAX);
        assert!(
            !written.split('\0').skip(1).any(|frame| frame.trim_start().starts_with("CONNECT"))
        );
        let last = written.split_once("DISCONNECT").and_then(|(_, rest)| rest.split_once('\0'));
        assert!(last.is_none_or(|(_, after)| after.is_empty()), "{written:?}");
    }
}

proptest! {
    #[test]
    fn random_call_sequences_keep_the_invariants(
        first in select(&["", "CONNECTED\nversion:1.1\n\n\0"]),
        steps in prop::collection::vec((select(weighted(STEPS)), 0..900usize), 0..60),
    ) {
        let mut end = ClientEnd::unwritten(config().heart_beat(beats(300, 300)));
        let mut random_app = RandomApp::default();
        for step in [&[(first, 0), ("poll", 0)], &*steps, &[("lost", 0)]].concat() {
            random_app.step(&mut end, step);
        }
        while let Some(event) = end.event() {
            random_app.app.process(event);
        }
        assert!(random_app.app.closed.is_some() && end.is_finished());
        random_app.check_written(&mut end);
    }
}
