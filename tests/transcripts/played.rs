//! One end of a transcript, and what must hold of it at each step.

use alloc::collections::VecDeque;
use core::time::Duration;

use bytes::Buf;
use serde_json::Value;
use stomp_proto::Session;
use stomp_test::driver::Driver;
use stomp_test::rng::Rng;

use crate::transcript::{Step, contains, text};

/// How bytes are cut into reads.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Chunking {
    Whole,
    Bytes,
    Random(u64),
}

/// An end of a session whose events and requests are JSON.
pub(crate) trait End {
    type Session: Session<Instant = Duration>;

    fn session(&mut self) -> &mut Self::Session;

    /// Keeps what later steps need of an event; the event as the transcript has it.
    fn tell(&mut self, event: <Self::Session as Session>::Event) -> Value;

    /// Does what a step says. `false`: it was refused.
    fn act(&mut self, what: &str, argument: &Value, now: Duration) -> bool;
}

/// What the player does with either end.
pub(crate) trait Play {
    /// Polls as a driver does after each thing that happens.
    fn poll(&mut self, now: Duration);
    /// Checks that every event was compared.
    fn check_events(&self, place: &str);
    /// Checks that all output was compared.
    fn check_output(&mut self, place: &str);
    fn act(&mut self, step: &Step<'_>, now: Duration, place: &str);
    fn compare(&mut self, expected: &Value, place: &str);
    fn compare_deadline(&mut self, expected: &Value, now: Duration, place: &str);
    /// Takes what the end writes, which has to be what the step says.
    fn write(&mut self, step: &Step<'_>, now: Duration, place: &str) -> Vec<u8>;
    fn read(&mut self, bytes: &[u8], chunking: Chunking, now: Duration);
    fn read_end(&mut self, now: Duration);
    fn lose(&mut self, now: Duration);
    fn has_closed_write(&mut self, now: Duration) -> bool;
    /// Output and events that no step has compared.
    fn left_over(&mut self, now: Duration) -> String;
}

pub(crate) fn played<E: End + 'static>(end: E, is_websocket: bool) -> Box<dyn Play> {
    let (driver, events) = (Driver::NEW, VecDeque::new());
    Box::new(Played { end, driver, events, is_websocket, writes_later: false })
}

/// An end, its driver and the events that no step has compared.
struct Played<E> {
    end: E,
    driver: Driver,
    events: VecDeque<Value>,
    /// Whether its output is WebSocket messages.
    is_websocket: bool,
    /// Whether some of its output is written later.
    writes_later: bool,
}

impl<E: End> Play for Played<E> {
    fn poll(&mut self, now: Duration) {
        while let Some(event) = self.end.session().poll_event(now) {
            let event = self.end.tell(event);
            self.events.push_back(event);
        }
        let _ = self.driver.io(self.end.session(), now);
        while let Some(event) = self.end.session().poll_event(now) {
            let event = self.end.tell(event);
            self.events.push_back(event);
        }
        // A driver asks last, and waits from then on.
        let _ = self.driver.io(self.end.session(), now);
    }

    fn lose(&mut self, now: Duration) {
        self.end.session().handle_lost();
        self.poll(now);
    }

    fn check_events(&self, place: &str) {
        assert_eq!(self.events.front(), None, "{place}: before it");
    }

    fn check_output(&mut self, place: &str) {
        let left = self.end.session().outbox().remaining();
        assert!(left == 0 || self.writes_later, "{place}: {left} bytes of output before it");
    }

    fn act(&mut self, step: &Step<'_>, now: Duration, place: &str) {
        self.check_output(place);
        self.writes_later = step.is_partial();
        let action = step.argument.as_object().expect("an action");
        let (what, argument) = action.iter().next().expect("an action");
        let is_refused = step.whole.get("refused").is_some();
        assert_eq!(self.end.act(what, argument, now), !is_refused, "{place}");
        self.poll(now);
    }

    fn compare(&mut self, expected: &Value, place: &str) {
        let event = self.events.pop_front().unwrap_or_else(|| panic!("{place}: no event"));
        assert!(contains(&event, expected), "{place}: {event}");
    }

    fn compare_deadline(&mut self, expected: &Value, now: Duration, place: &str) {
        self.poll(now);
        let deadline = self.driver.deadline().map(|it| it.as_millis());
        assert_eq!(deadline, expected.as_u64().map(u128::from), "{place}");
    }

    fn write(&mut self, step: &Step<'_>, now: Duration, place: &str) -> Vec<u8> {
        let expected = step.argument;
        self.writes_later = step.is_partial();
        self.poll(now);
        let bytes = match expected.as_str() {
            Some(text) if !self.is_websocket => self.take(text.len()),
            _ => {
                let frame = self.end.session().outbox().next_frame();
                let frame = frame.unwrap_or_else(|| panic!("{place}: nothing is written"));
                assert!(frame.is_text, "{place}");
                frame.bytes.to_vec()
            }
        };
        let written = String::from_utf8(bytes).expect("text");
        match expected.as_str() {
            Some(expected) => assert_eq!(written, expected, "{place}"),
            None => Self::compare_frame(&written, expected, place),
        }
        self.poll(now);
        written.into_bytes()
    }

    fn read(&mut self, bytes: &[u8], chunking: Chunking, now: Duration) {
        let mut rest = bytes;
        let mut rng = Rng::new(if let Chunking::Random(seed) = chunking { seed } else { 0 });
        while !rest.is_empty() {
            let len = match chunking {
                _ if self.is_websocket => rest.len(),
                Chunking::Whole => rest.len(),
                Chunking::Bytes => 1,
                Chunking::Random(_) => {
                    rest.len().min(1 + usize::try_from(rng.below(20)).expect("small"))
                }
            };
            let (chunk, after) = rest.split_at(len);
            self.end.session().receive(chunk);
            self.poll(now);
            rest = after;
        }
    }

    fn read_end(&mut self, now: Duration) {
        self.end.session().handle_eof();
        self.poll(now);
    }

    fn has_closed_write(&mut self, now: Duration) -> bool {
        self.poll(now);
        self.driver.has_closed_write()
    }

    fn left_over(&mut self, now: Duration) -> String {
        self.poll(now);
        let len = self.end.session().outbox().remaining();
        let output = String::from_utf8(self.take(len)).expect("text");
        let events: Vec<_> = self.events.iter().map(Value::to_string).collect();
        output + &events.concat()
    }
}

impl<E: End> Played<E> {
    fn take(&mut self, len: usize) -> Vec<u8> {
        let outbox = self.end.session().outbox();
        let len = len.min(outbox.remaining());
        outbox.copy_to_bytes(len).to_vec()
    }

    /// A frame with the command, headers and suggested texts of a step, and more headers.
    fn compare_frame(written: &str, expected: &Value, place: &str) {
        let (head, rest) = written.split_once("\n\n").expect("a frame");
        let mut lines = head.lines();
        assert_eq!(lines.next(), text(expected, "command"), "{place}");
        let headers: Vec<_> = lines.filter_map(|line| line.split_once(':')).collect();
        let named = expected["headers"].as_object().expect("headers").iter();
        let named = named.map(|(name, value)| (&**name, value.as_str().expect("text")));
        let suggested = text(expected, "suggested-message").map(|message| ("message", message));
        for header in named.chain(suggested) {
            assert!(headers.contains(&header), "{place}: {header:?} is missing in {written:?}");
        }
        if let Some(body) = text(expected, "suggested-body") {
            assert_eq!(rest.strip_suffix('\0'), Some(body), "{place}");
        }
    }
}
