//! Plays a transcript, and asserts that each end's output and events match it.

use alloc::collections::VecDeque;
use core::time::Duration;

use bytes::Buf;
use fastrand::Rng;
use serde_json::Value;
use stomp_proto::{Session, Version, VersionSet, websocket};
use stomp_test::driver::Driver;
use stomp_test::ms;

use super::transcript::{Step, Transcript, contains, required_text, text, versions};
use super::{client, server};

/// Translates between JSON and the application of the tests.
pub(crate) trait Translator<S: Session> {
    /// Passes an event to the application, and returns it in the transcript's JSON form.
    fn translate_event(&mut self, session: &mut S, event: S::Event) -> Value;

    /// Performs a step's action. Returns `false` if the session refused it.
    fn act(&mut self, session: &mut S, what: &str, argument: &Value, now: Duration) -> bool;
}

/// Plays the client alone, the server alone, and both together, where the transcript has them.
pub(crate) fn play(transcript: &Transcript) {
    let [client, server, websocket] =
        ["client", "server", "websocket"].map(|key| transcript.0.get(key));
    let subprotocol = websocket.map(|websocket| negotiate(websocket, &transcript.0["server"]));
    for longest_read in [usize::MAX, 1, 7, 20] {
        for (client, server) in [(client, None), (None, server), (client, server)] {
            let ends = (client.is_some(), server.is_some());
            // The test runner prints this if the test fails.
            println!("{}, ends {ends:?}, reads of up to {longest_read}", transcript.0["id"]);
            let reads = websocket.is_none().then_some(longest_read);
            let mut client =
                client.map(|settings| Endpoint::new(client::start(settings, subprotocol), reads));
            let mut server =
                server.map(|settings| Endpoint::new(server::start(settings, subprotocol), reads));
            for step in transcript.steps() {
                println!("{}", step.whole);
                if step.who == "client" {
                    let bytes = client.as_mut().and_then(|end| end.own_step(&step));
                    if let Some(end) = &mut server {
                        end.other_step(&step, bytes.as_deref());
                    }
                } else {
                    let bytes = server.as_mut().and_then(|end| end.own_step(&step));
                    if let Some(end) = &mut client {
                        end.other_step(&step, bytes.as_deref());
                    }
                }
            }
            client.into_iter().for_each(Endpoint::finish);
            server.into_iter().for_each(Endpoint::finish);
        }
    }
}

struct Endpoint<S, T> {
    session: S,
    translator: T,
    driver: Driver,
    now: Duration,
    /// Events that no step has checked yet.
    events: VecDeque<Value>,
    /// `None` means whole WebSocket messages.
    longest_read: Option<usize>,
    /// Whether some of its output is written later.
    writes_later: bool,
}

impl<S: Session<Instant = Duration>, T: Translator<S>> Endpoint<S, T> {
    fn new((session, translator): (S, T), longest_read: Option<usize>) -> Self {
        let (driver, events) = (Driver::NEW, VecDeque::new());
        Self { session, translator, driver, now: ms(0), events, longest_read, writes_later: false }
    }

    /// Plays a step of this end, the clock or the network. Returns the bytes that it writes.
    fn own_step(&mut self, step: &Step<'_>) -> Option<String> {
        let Step { who, what, argument, whole } = *step;
        self.poll();
        assert!(what == "event" || self.events.is_empty(), "unchecked events: {:?}", self.events);
        match (who, what) {
            ("time" | "connection", _) => self.other_step(step, None),
            (_, "acts") => {
                self.assert_written();
                self.writes_later = whole.get("more").is_some();
                let (what, argument) = argument
                    .as_object()
                    .and_then(|action| action.iter().next())
                    .expect("an action");
                let is_done = self.translator.act(&mut self.session, what, argument, self.now);
                assert_eq!(is_done, whole.get("refused").is_none());
                self.poll();
            }
            (_, "event") => {
                let event = self.events.pop_front().expect("an event");
                assert!(contains(&event, argument), "{event}");
            }
            (_, "deadline") => assert_eq!(self.driver.deadline(), argument.as_u64().map(ms)),
            (_, "closes") => assert!(self.driver.has_closed_write()),
            (_, "writes") => {
                self.writes_later = whole.get("more").is_some();
                return Some(self.write(argument));
            }
            _ => panic!("unknown keyword"),
        }
        None
    }

    /// Plays a step of the peer, the clock or the network. `written` is the peer's real output, if it is
    /// played too.
    fn other_step(&mut self, step: &Step<'_>, written: Option<&str>) {
        assert!(
            step.what == "event" || self.events.is_empty(),
            "unchecked events: {:?}",
            self.events
        );
        // Only a server may have output that is written after the bytes that it reads.
        if matches!((step.who, step.what), ("time", _) | ("server", "writes")) {
            self.assert_written();
        }
        match (step.who, step.what) {
            ("time", _) => self.now = ms(step.argument.as_u64().expect("milliseconds")),
            ("connection", _) => self.session.handle_lost(),
            (_, "closes") => self.session.handle_eof(),
            (_, "writes") => self.read(written.unwrap_or(&example(step.argument)).as_bytes()),
            _ => return,
        }
        self.poll();
    }

    /// Polls twice, because a deadline that `poll_io` acts on can make an event.
    fn poll(&mut self) {
        for _ in 0..2 {
            while let Some(event) = self.session.poll_event(self.now) {
                self.events.push_back(self.translator.translate_event(&mut self.session, event));
            }
            let _ = self.driver.io(&mut self.session, self.now);
        }
    }

    fn assert_written(&mut self) {
        assert!(self.writes_later || self.session.outbox().is_empty(), "unchecked output");
    }

    fn read(&mut self, mut bytes: &[u8]) {
        let mut rng = Rng::with_seed(bytes.len() as u64);
        while !bytes.is_empty() {
            let len = self.longest_read.map_or(usize::MAX, |max| rng.usize(1..=max));
            let (read, rest) = bytes.split_at(len.min(bytes.len()));
            self.session.receive(read);
            self.poll();
            bytes = rest;
        }
    }

    fn write(&mut self, expected: &Value) -> String {
        let outbox = self.session.outbox();
        let bytes = match expected.as_str() {
            Some(text) if self.longest_read.is_some() => outbox.copy_to_bytes(text.len()),
            _ => outbox.next_frame().filter(|frame| frame.is_text).expect("a frame of text").bytes,
        };
        let written = String::from_utf8(bytes.to_vec()).expect("text");
        if expected.is_string() {
            assert_eq!(written, *expected);
        } else {
            // It may have more headers than the example, and a body where that has none.
            let example = example(expected);
            let (head, body) = example.split_once("\n\n").expect("a frame");
            assert!(
                head.lines().all(|line| written.lines().any(|actual| actual == line)),
                "{written:?}"
            );
            assert!(body == "\0" || written.ends_with(&format!("\n\n{body}")), "{written:?}");
        }
        self.poll();
        written
    }

    fn finish(mut self) {
        self.poll();
        assert!(self.events.is_empty() && self.session.outbox().is_empty(), "{:?}", self.events);
    }
}

/// Returns bytes that match a `writes` step.
fn example(expected: &Value) -> String {
    if let Some(bytes) = expected.as_str() {
        return bytes.to_owned();
    }
    let names = expected["headers"].as_object().expect("headers").keys();
    let lines: String = names
        .flat_map(|name| [name, ":", required_text(&expected["headers"], name), "\n"])
        .collect();
    let [command, message] =
        ["command", "suggested-message"].map(|name| required_text(expected, name));
    let body = text(expected, "suggested-body").unwrap_or_default();
    format!("{command}\n{lines}message:{message}\n\n{body}\0")
}

/// Checks the WebSocket handshake, and returns the negotiated version.
fn negotiate(expected: &Value, server: &Value) -> Version {
    let offer = websocket::offer(VersionSet::ALL);
    let answer = websocket::select([&*offer], versions(server).expect("versions")).expect("one");
    assert_eq!(
        [&*offer, answer.subprotocol()],
        ["offer", "answer"].map(|key| required_text(expected, key))
    );
    let verified = websocket::verify(VersionSet::ALL, Some(answer.subprotocol()));
    assert_eq!(verified, websocket::Answer::Negotiated(answer));
    answer
}
