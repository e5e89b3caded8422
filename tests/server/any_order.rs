//! Random sequences of calls and input must not panic, lose or repeat a delivery's value, or write
//! invalid STOMP.

use proptest::prelude::*;
use stomp_proto::codec::{Decoder, DecoderConfig, Item};
use stomp_test::broker_app::{BrokerApp, Pending};
use stomp_test::choices::{Step, weighted};

use crate::prelude::*;

const STEPS: &[(usize, &[&str])] = &[
    (80, &["poll", "confirm", "deliver", "drain"]),
    (40, &["ACK", "NACK", "io"]),
    (20, &["SUBSCRIBE", "UNSUBSCRIBE", "SEND", "wait"]),
    (10, &["BEGIN", "COMMIT", "ABORT", "release"]),
    (2, &["DISCONNECT", "\n", "\r\n", "SEND\ndest", "fail", "eof", "lost"]),
];

/// A session, its application, and the frames that it has written.
struct Observer {
    end: ServerEnd,
    app: BrokerApp,
    decoder: Decoder,
    written: Vec<Frame>,
}

impl Observer {
    /// `serial` is the receipt of a frame, or the value of a delivery.
    fn step(&mut self, (step, number): Step, serial: u64) {
        let Self { end, app, written, .. } = self;
        let subscriber = number.checked_rem(app.subscribers.len());
        let body = if step == "SEND" { "x" } else { "" };
        let frame = |lines: &str| format!("{step}\n{lines}receipt:{serial}\n\n{body}\0");
        let transaction = format!("transaction:{}\n", number % 3);
        let inside = if number / 100 % 2 == 0 { &transaction } else { "" };
        match step {
            "SUBSCRIBE" | "UNSUBSCRIBE" => {
                let mode = ["auto", "client", "client-individual"][number / 3 % 3];
                end.feed(frame(&format!("id:{}\ndestination:/q\nack:{mode}\n", number % 3)));
            }
            "SEND" | "DISCONNECT" => end.feed(frame(&format!("destination:/q\n{inside}"))),
            "BEGIN" | "COMMIT" | "ABORT" => end.feed(frame(&transaction)),
            "ACK" | "NACK" => {
                let messages = written.iter().filter(|frame| frame.command() == Command::Message);
                let Some(message) = messages.cycle().nth(number % 20) else { return };
                let [ack, id, subscription] = ["ack", "message-id", "subscription"]
                    .map(|name| message.header(name).unwrap_or_default());
                let lines = match end.server.version() {
                    Some(V1_2) if ack.is_empty() => return,
                    Some(V1_2) => format!("id:{ack}\n"),
                    _ => format!("message-id:{id}\nsubscription:{subscription}\n"),
                };
                end.feed(frame(&(lines + inside)));
            }
            "poll" => {
                if let Some(event) = end.event() {
                    app.process(&mut end.server, event);
                } else {
                    let awaits_accept = matches!(app.pending.front(), Some(Pending::Connect(_)));
                    assert!(end.driver().can_wait() || awaits_accept, "{:?}", end.server);
                }
            }
            "confirm" if app.pending.is_empty() => {}
            "confirm" => _ = app.try_confirm(&mut end.server, number % app.pending.len()),
            "fail" => app.fail(&mut end.server, &ErrorResponse::new("a:b\nc")),
            "deliver" => {
                // Choose ids that look like generated ones.
                let id = (number < 2000).then(|| format!("{}-{}", number / 16 % 8, number / 4 % 4));
                let delivery = Delivery::builder("/q")
                    .header("k", "a\rb:c")
                    .with(id, |builder, id| builder.message_id(&id).ack_id(&format!("a{id}")))
                    .body("x".repeat(if number % 11 == 0 { 3000 } else { 0 }));
                _ = subscriber
                    .map(|index| app.deliver(&mut end.server, index, &delivery.build(), serial));
            }
            "release" => _ = subscriber.map(|index| app.release(&mut end.server, index)),
            "drain" => self.drain(number),
            "wait" => {
                end.now += ms(number as u64 % 900);
                // An expired deadline may be returned once, to make the application poll.
                _ = end.io();
                assert!(end.driver().deadline().is_none_or(|next| next > end.now));
            }
            "io" => _ = end.io(),
            "eof" => end.server.handle_eof(),
            "lost" => end.server.handle_lost(),
            bytes => end.feed(bytes),
        }
    }

    fn drain(&mut self, count: usize) {
        self.decoder.push(self.end.take_bytes(count).as_bytes());
        while let Some(item) = self.decoder.next_item().expect("the output is valid STOMP") {
            let last = self.written.last().map(Frame::command);
            let Item::Frame(frame) = item else {
                assert!(last.is_some(), "a heart-beat before CONNECTED");
                continue;
            };
            match (last, frame.command()) {
                (None, Command::Connected) => {
                    self.decoder.set_version(self.end.server.version().unwrap());
                }
                (Some(Command::Error), _) => panic!("{frame:?} after ERROR"),
                (_, Command::Error) | (Some(_), Command::Message | Command::Receipt) => {}
                _ => panic!("{frame:?} after {last:?}"),
            }
            let id = frame.header("receipt-id");
            assert!(
                id.is_none()
                    || self.written.iter().all(|earlier| earlier.header("receipt-id") != id)
            );
            self.written.push(frame);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn random_call_sequences_return_each_delivery_exactly_once(
        version in prop::sample::select(&Version::ALL),
        dialect in prop::sample::select(&PRESETS),
        opens in prop::bool::weighted(0.95),
        steps in prop::collection::vec((prop::sample::select(weighted(STEPS)), 0..4000usize), 1..80),
    ) {
        let config = limited(|limits| {
            limits.max_outbox_len = 4000;
            limits.max_unacknowledged = 6;
            limits.max_subscriptions = 4;
            limits.max_transaction_frames = 4;
        });
        let mut end = ServerEnd::new(config.dialect(dialect));
        if opens {
            end.feed(format!("STOMP\naccept-version:{version}\nhost:h\nheart-beat:1000,1000\n\n\0"));
        }
        let app = BrokerApp::new(ConnectResponse::new("s").heart_beat(beats(1000, 1000)));
        let decoder = Decoder::new(DecoderConfig::default());
        let mut observer = Observer { end, app, decoder, written: Vec::new() };
        observer.app.relays = false;
        let (start, end) = ([("poll", 0), ("confirm", 0)], [("drain", usize::MAX), ("lost", 0)]);
        for (step, serial) in [&start, &*steps, &end].concat().into_iter().zip(1..) {
            observer.step(step, serial);
        }
        // Whatever happened, the session ends when its transport does.
        while let Some(event) = observer.end.event() {
            observer.app.process(&mut observer.end.server, event);
        }
        assert!(observer.app.closed.is_some());
        assert!(observer.end.is_finished() && observer.end.written().is_empty());
    }
}
