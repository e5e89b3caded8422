//! Plays a transcript: what an end does, writes and is told has to be what the transcript says.

use alloc::collections::VecDeque;
use core::time::Duration;

use bytes::Buf;
use serde_json::Value;
use stomp_proto::{Session, Version, VersionSet, websocket};
use stomp_test::driver::Driver;
use stomp_test::ms;
use stomp_test::rng::Rng;

use super::transcript::{Step, Transcript, contains, need, text, versions};
use super::{client, server};

/// Translates between JSON and the application of the tests.
pub(crate) trait Translator<S: Session> {
    /// Hands an event to the application; the event as the transcript has it.
    fn tell(&mut self, session: &mut S, event: S::Event) -> Value;

    /// Does what a step says. `false`: it was refused.
    fn act(&mut self, session: &mut S, what: &str, argument: &Value, now: Duration) -> bool;
}

/// Plays each end alone and both, as far as the transcript has them.
pub(crate) fn play(transcript: &Transcript) {
    let [client, server, websocket] =
        ["client", "server", "websocket"].map(|it| transcript.0.get(it));
    let subprotocol = websocket.map(|it| negotiate(it, &transcript.0["server"]));
    for longest_read in [u64::MAX, 1, 7, 20] {
        for (client, server) in [(client, None), (None, server), (client, server)] {
            let ends = (client.is_some(), server.is_some());
            // A test that fails shows what it has printed.
            println!("{}, ends {ends:?}, reads of up to {longest_read}", transcript.0["id"]);
            let reads = websocket.is_none().then_some(longest_read);
            let mut client = client.map(|it| Played::new(client::start(it, subprotocol), reads));
            let mut server = server.map(|it| Played::new(server::start(it, subprotocol), reads));
            for step in transcript.steps() {
                println!("{}", step.whole);
                if step.who == "client" {
                    let bytes = client.as_mut().and_then(|it| it.own(&step));
                    if let Some(it) = &mut server {
                        it.of_others(&step, bytes.as_deref());
                    }
                } else {
                    let bytes = server.as_mut().and_then(|it| it.own(&step));
                    if let Some(it) = &mut client {
                        it.of_others(&step, bytes.as_deref());
                    }
                }
            }
            client.into_iter().for_each(Played::finish);
            server.into_iter().for_each(Played::finish);
        }
    }
}

struct Played<S, T> {
    session: S,
    translator: T,
    driver: Driver,
    now: Duration,
    /// The events that no step has compared.
    events: VecDeque<Value>,
    /// `None`: it reads and writes WebSocket messages.
    longest_read: Option<u64>,
    /// Whether some of its output is written later.
    writes_later: bool,
}

impl<S: Session<Instant = Duration>, T: Translator<S>> Played<S, T> {
    fn new((session, translator): (S, T), longest_read: Option<u64>) -> Self {
        let (driver, events) = (Driver::NEW, VecDeque::new());
        Self { session, translator, driver, now: ms(0), events, longest_read, writes_later: false }
    }

    /// A step of this end, of the clock or of the network; the bytes that it writes.
    fn own(&mut self, step: &Step<'_>) -> Option<String> {
        let Step { who, what, argument, whole } = *step;
        self.poll();
        assert!(what == "event" || self.events.is_empty(), "before it: {:?}", self.events);
        match (who, what) {
            ("time" | "connection", _) => self.of_others(step, None),
            (_, "acts") => {
                self.assert_written();
                self.writes_later = whole.get("more").is_some();
                let (what, argument) =
                    argument.as_object().and_then(|it| it.iter().next()).expect("an action");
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

    /// Any other step. `written` is what the peer wrote, if it is played.
    fn of_others(&mut self, step: &Step<'_>, written: Option<&str>) {
        assert!(step.what == "event" || self.events.is_empty(), "before it: {:?}", self.events);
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
                self.events.push_back(self.translator.tell(&mut self.session, event));
            }
            let _ = self.driver.io(&mut self.session, self.now);
        }
    }

    fn assert_written(&mut self) {
        assert!(self.writes_later || self.session.outbox().is_empty(), "there is output before it");
    }

    fn read(&mut self, mut bytes: &[u8]) {
        let mut rng = Rng::new(bytes.len() as u64);
        while !bytes.is_empty() {
            let len = self.longest_read.and_then(|most| usize::try_from(1 + rng.below(most)).ok());
            let (read, rest) = bytes.split_at(len.unwrap_or(usize::MAX).min(bytes.len()));
            self.session.receive(read);
            self.poll();
            bytes = rest;
        }
    }

    fn write(&mut self, expected: &Value) -> String {
        let outbox = self.session.outbox();
        let bytes = match expected.as_str() {
            Some(text) if self.longest_read.is_some() => outbox.copy_to_bytes(text.len()),
            _ => outbox.next_frame().filter(|it| it.is_text).expect("a frame of text").bytes,
        };
        let written = String::from_utf8(bytes.to_vec()).expect("text");
        if expected.is_string() {
            assert_eq!(written, *expected);
        } else {
            // It may have more headers than the example, and a body where that has none.
            let example = example(expected);
            let (head, body) = example.split_once("\n\n").expect("a frame");
            assert!(head.lines().all(|line| written.lines().any(|it| it == line)), "{written:?}");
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

/// Bytes that match what a step says.
fn example(expected: &Value) -> String {
    if let Some(bytes) = expected.as_str() {
        return bytes.to_owned();
    }
    let names = expected["headers"].as_object().expect("headers").keys();
    let lines: String =
        names.flat_map(|it| [it, ":", need(&expected["headers"], it), "\n"]).collect();
    let [command, message] = ["command", "suggested-message"].map(|name| need(expected, name));
    let body = text(expected, "suggested-body").unwrap_or_default();
    format!("{command}\n{lines}message:{message}\n\n{body}\0")
}

/// The version that the WebSocket handshake settles.
fn negotiate(expected: &Value, server: &Value) -> Version {
    let offer = websocket::offer(VersionSet::ALL);
    let answer = websocket::select([&*offer], versions(server).expect("versions")).expect("one");
    assert_eq!([&*offer, answer.subprotocol()], ["offer", "answer"].map(|it| need(expected, it)));
    let verified = websocket::verify(VersionSet::ALL, Some(answer.subprotocol()));
    assert_eq!(verified, websocket::Answer::Negotiated(answer));
    answer
}
