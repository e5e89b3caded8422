//! Any calls in any order: no panic, no value lost or given twice, no byte that is not STOMP.

use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

use bytes::Buf;
use proptest::prelude::*;
use stomp_proto::codec::{Decoder, DecoderConfig, Item};
use stomp_proto::server::{ConnectResponse, Delivery, ErrorResponse};
use stomp_proto::{Command, HeartBeat, Io, Role, Server, ServerConfig, Version};
use stomp_test::broker_app::{BrokerApp, Pending};
use stomp_test::driver::Driver;
use stomp_test::server_end::limited;
use stomp_test::{PRESETS, ms};

#[derive(Clone, Debug)]
enum Step {
    Feed(String),
    Poll,
    /// Confirms the reply at that place among those that are owed.
    Confirm(usize),
    Fail,
    Deliver {
        subscription: usize,
        message_id: Option<u8>,
        large: bool,
    },
    Release(usize),
    /// The client acknowledges what was written at that place, perhaps in a transaction.
    Settle {
        message: usize,
        nack: bool,
        transaction: Option<u8>,
    },
    Drain(usize),
    Wait(u64),
    Io,
    Eof,
    Lost,
}

/// A session with all that can be said about it from outside.
struct Observer {
    server: Server<Duration, u64>,
    driver: Driver,
    version: Version,
    now: Duration,
    app: BrokerApp,
    delivered: u64,
    wire: Decoder,
    messages: Vec<BTreeMap<String, String>>,
    answered: BTreeSet<String>,
    last: Option<Command>,
    receipts: u32,
}

impl Observer {
    fn new(config: ServerConfig, version: Version) -> Self {
        let heart_beat = HeartBeat { outgoing: 1000, incoming: 1000 };
        let mut app = BrokerApp::new(ConnectResponse::new("s").heart_beat(heart_beat));
        app.relays = false;
        Self {
            server: Server::new(config, ms(0)),
            driver: Driver::NEW,
            version,
            now: ms(0),
            app,
            delivered: 0,
            wire: Decoder::new(DecoderConfig::default()),
            messages: Vec::new(),
            answered: BTreeSet::new(),
            last: None,
            receipts: 0,
        }
    }

    fn poll(&mut self) {
        let Some(event) = self.server.poll_event(self.now) else { return self.check_wait() };
        self.app.take(&mut self.server, event);
    }

    /// A session without events names something to wait for, unless the application owes an answer.
    fn check_wait(&mut self) {
        let _ = self.driver.io(&mut self.server, self.now);
        let is_owed = matches!(self.app.pending.front(), Some(Pending::Connect(_)));
        assert!(is_owed || self.driver.can_wait(), "{:?}", self.server);
    }

    fn drain(&mut self, count: usize) {
        let bytes = self.server.outbox().copy_to_bytes(count);
        self.wire.push(&bytes);
        while let Some(item) = self.wire.next_item().expect("what a server writes is STOMP") {
            let Item::Frame(frame) = item else {
                assert!(self.last.is_some(), "a beat before CONNECTED");
                continue;
            };
            assert_ne!(self.last, Some(Command::Error), "a frame after ERROR: {frame:?}");
            assert_eq!(frame.command().sender(), Role::Server);
            let is_first = matches!(frame.command(), Command::Connected | Command::Error);
            assert!(is_first || self.last.is_some(), "before CONNECTED: {frame:?}");
            self.last = Some(frame.command());
            match frame.command() {
                Command::Connected => self.wire.set_version(self.version),
                Command::Message => {
                    let headers = frame.headers().iter();
                    let headers = headers.map(|one| (one.name().into(), one.value().into()));
                    self.messages.push(headers.collect());
                }
                _ => {}
            }
            if let Some(id) = frame.header("receipt-id") {
                assert!(self.answered.insert(id.to_string()), "{id} was answered twice");
            }
        }
    }

    fn feed(&mut self, frame: &str) {
        self.receipts += 1;
        let frame = frame.replace("RECEIPT", &format!("receipt:{}\n", self.receipts));
        self.server.receive(frame.as_bytes());
    }

    fn settle(&mut self, message: usize, nack: bool, transaction: Option<u8>) {
        let Some(message) = self.messages.get(message % self.messages.len().max(1)) else { return };
        let names: &[(&str, &str)] = match self.version {
            Version::V1_0 => &[("message-id", "message-id")],
            Version::V1_1 => &[("message-id", "message-id"), ("subscription", "subscription")],
            Version::V1_2 => &[("id", "ack")],
        };
        let mut frame = if nack { "NACK\n".to_owned() } else { "ACK\n".to_owned() };
        for (to, from) in names {
            let Some(value) = message.get(*from) else { return };
            frame = format!("{frame}{to}:{value}\n");
        }
        if let Some(transaction) = transaction {
            frame = format!("{frame}transaction:{transaction}\n");
        }
        self.feed(&(frame + "RECEIPT\n\0"));
    }

    fn deliver(&mut self, subscription: usize, message_id: Option<u8>, large: bool) {
        let Some(index) = subscription.checked_rem(self.app.subscribers.len()) else { return };
        let mut delivery = Delivery::builder("/q").header("k", "a\rb:c");
        if let Some(id) = message_id {
            // Of the kind that the session draws itself.
            let (id, place) = (id / 4, id % 4);
            let (id, ack) = (format!("{id}-{place}"), format!("a{id}-{place}"));
            delivery = delivery.message_id(&id).ack_id(&ack);
        }
        let delivery = delivery.body(if large { "x".repeat(3000) } else { String::new() });
        self.delivered += 1;
        let _ = self.app.deliver(&mut self.server, index, &delivery.build(), self.delivered);
    }

    fn step(&mut self, step: &Step) {
        match step {
            Step::Feed(frame) => self.feed(frame),
            Step::Poll => self.poll(),
            Step::Confirm(at) => {
                let Some(place) = at.checked_rem(self.app.pending.len()) else { return };
                self.app.try_confirm(&mut self.server, place);
            }
            Step::Fail => self.app.fail(&mut self.server, &ErrorResponse::new("a:b\nc")),
            Step::Deliver { subscription, message_id, large } => {
                self.deliver(*subscription, *message_id, *large);
            }
            Step::Release(at) => {
                let Some(index) = at.checked_rem(self.app.subscribers.len()) else { return };
                self.app.release(&mut self.server, index);
            }
            Step::Settle { message, nack, transaction } => {
                self.settle(*message, *nack, *transaction);
            }
            Step::Drain(count) => self.drain(*count),
            Step::Wait(milliseconds) => {
                self.now += ms(*milliseconds);
                let _ = self.driver.io(&mut self.server, self.now);
                // A deadline that has come may be named once, for the application to poll.
                let _ = self.driver.io(&mut self.server, self.now);
                let next = self.driver.deadline();
                assert!(next.is_none_or(|next| next > self.now), "{next:?} at {:?}", self.now);
            }
            Step::Io => {
                let _ = self.driver.io(&mut self.server, self.now);
            }
            Step::Eof => self.server.handle_eof(),
            Step::Lost => self.server.handle_lost(),
        }
    }

    /// Whatever happened, the session ends when its transport does.
    fn end(mut self) {
        self.drain(usize::MAX);
        self.server.handle_lost();
        while self.app.closed.is_none() {
            let owed = self.app.pending.len();
            self.poll();
            assert!(self.app.closed.is_some() || self.app.pending.len() > owed);
        }
        assert!(self.server.poll_event(self.now).is_none());
        assert_eq!(self.driver.io(&mut self.server, self.now), Io::Finished);
        assert_eq!(self.server.outbox().remaining(), 0);
    }
}

fn step() -> impl Strategy<Value = Step> {
    let feed = |frame: String| Step::Feed(frame);
    let mode = prop::sample::select(vec!["auto", "client", "client-individual"]);
    let transaction = || prop::option::of(0..3u8);
    prop_oneof![
        2 => (0..3u8, mode).prop_map(move |(id, mode)| {
            feed(format!("SUBSCRIBE\nid:{id}\ndestination:/q\nack:{mode}\nRECEIPT\n\0"))
        }),
        2 => (0..3u8).prop_map(move |id| feed(format!("UNSUBSCRIBE\nid:{id}\nRECEIPT\n\0"))),
        2 => transaction().prop_map(move |name| {
            let line = name.map(|name| format!("transaction:{name}\n")).unwrap_or_default();
            feed(format!("SEND\ndestination:/q\n{line}RECEIPT\nx\0"))
        }),
        3 => (0..3u8, 0..3usize).prop_map(move |(name, which)| {
            let command = ["BEGIN", "COMMIT", "ABORT"][which];
            feed(format!("{command}\ntransaction:{name}\nRECEIPT\n\0"))
        }),
        1 => prop::sample::select(vec!["\n", "\r\n", "DISCONNECT\nRECEIPT\n\0", "SEND\ndest"])
            .prop_map(move |bytes| feed(bytes.to_owned())),
        10 => Just(Step::Poll),
        4 => Just(Step::Io),
        8 => (0..4usize).prop_map(Step::Confirm),
        8 => (0..4usize, prop::option::of(0..32u8), prop::bool::weighted(0.1)).prop_map(
            |(subscription, message_id, large)| Step::Deliver { subscription, message_id, large }
        ),
        1 => (0..4usize).prop_map(Step::Release),
        8 => (0..20usize, any::<bool>(), transaction())
            .prop_map(|(message, nack, transaction)| Step::Settle { message, nack, transaction }),
        6 => (0..4000usize).prop_map(Step::Drain),
        2 => (0..900u64).prop_map(Step::Wait),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn nothing_is_lost_and_nothing_is_said_twice(
        version in prop::sample::select(Version::ALL.to_vec()),
        preset in 0..3usize,
        opens in prop::bool::weighted(0.95),
        steps in prop::collection::vec(step(), 1..80),
        ends in prop::option::weighted(0.3, (any::<bool>(), 0..80usize)),
        fails in prop::option::weighted(0.1, 0..80usize),
    ) {
        let mut config = limited(|limits| {
            limits.max_outbox_len = 4000;
            limits.max_unacknowledged = 6;
            limits.max_subscriptions = 4;
            limits.max_transaction_frames = 4;
        });
        config = config.dialect(PRESETS[preset]);
        let mut observer = Observer::new(config, version);
        if opens {
            let beats = "heart-beat:1000,1000\n";
            observer.feed(&format!("CONNECT\naccept-version:{version}\nhost:h\n{beats}\n\0"));
            observer.step(&Step::Poll);
            observer.step(&Step::Confirm(0));
        }
        for (number, step) in steps.iter().enumerate() {
            observer.step(step);
            if fails == Some(number) {
                observer.step(&Step::Fail);
            }
            if let Some((lost, at)) = ends {
                if at == number {
                    observer.step(if lost { &Step::Lost } else { &Step::Eof });
                }
            }
        }
        observer.end();
    }
}
