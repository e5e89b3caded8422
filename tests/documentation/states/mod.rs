//! Compares the state tables in the docs of `client` and `server` with what the sessions do.
//!
//! A state accepts a call if the call succeeds or has its effect there. A timer runs in a state if
//! shortening it makes the session act sooner.

mod client;
mod server;

use core::time::Duration;
use std::collections::BTreeSet;

use stomp_proto::bytes::Buf;
use stomp_proto::{HeartBeat, Io, Limits, Session};

use crate::{files, read, root, rows};

const START: Duration = Duration::ZERO;

/// The state that a session is in, and the one timer that is short.
#[derive(Clone, Copy)]
struct Setup {
    state: &'static str,
    short_timer: &'static str,
}

impl Setup {
    fn timeout(self, timer: &str) -> Duration {
        Duration::from_secs(match timer {
            _ if timer == self.short_timer => 5,
            // `max_disconnect_timeout` is raised to this one, so it must expire before the others.
            "disconnect_timeout" => 20,
            _ => 100,
        })
    }

    fn limits(self, defaults: &Limits) -> Limits {
        Limits {
            connect_timeout: self.timeout("connect_timeout"),
            disconnect_timeout: self.timeout("disconnect_timeout"),
            max_disconnect_timeout: self.timeout("max_disconnect_timeout"),
            close_timeout: self.timeout("close_timeout"),
            ..*defaults
        }
    }

    fn heart_beat(self) -> HeartBeat {
        HeartBeat {
            outgoing: HeartBeat::every(self.timeout("outgoing heart-beat")).outgoing,
            incoming: HeartBeat::every(self.timeout("heart-beat timeout")).incoming,
        }
    }
}

/// The timers that both roles can configure.
const TIMERS: [&str; 6] = [
    "connect_timeout",
    "disconnect_timeout",
    "max_disconnect_timeout",
    "close_timeout",
    "outgoing heart-beat",
    "heart-beat timeout",
];

/// A call's name, and a function that makes the call and returns whether it was accepted.
type Call<Scene> = (&'static str, fn(Scene) -> bool);

/// What is needed to check the table of one module.
struct Machine<'a, Scene, S> {
    module: &'a str,
    states: &'a [&'static str],
    calls: &'a [Call<Scene>],
    /// The timer that only this role has.
    own_timer: &'static str,
    scene: fn(Setup) -> Scene,
    session: fn(Scene) -> S,
}

impl<Scene, S: Session<Instant = Duration>> Machine<'_, Scene, S> {
    fn assert_documented(&self) {
        let docs = module_docs(self.module);
        let table = rows(&docs, &["state", "calls that it accepts", "timers that run"]);
        let states: Vec<_> = table.iter().map(|row| row[0]).collect();
        assert_eq!(states, self.states);
        for (row, &state) in table.iter().zip(self.states) {
            assert!(diagram(&docs).contains(&format!(" {state} ")), "{state} is not drawn");
            assert_eq!(names(row[1]), self.accepted_calls(state), "calls in {state}");
            assert_eq!(names(row[2]), self.running_timers(state), "timers in {state}");
        }
        for method in fallible_methods(self.module) {
            assert!(self.calls.iter().any(|call| call.0 == method), "{method} is not tried");
        }
    }

    fn accepted_calls(&self, state: &'static str) -> BTreeSet<&str> {
        let scene = || (self.scene)(Setup { state, short_timer: "" });
        self.calls.iter().filter(|(_, call)| call(scene())).map(|(name, _)| *name).collect()
    }

    fn running_timers(&self, state: &'static str) -> BTreeSet<&str> {
        let action_times = |short_timer| {
            [Peer::Silent, Peer::Trickling, Peer::Stalled].map(|peer| {
                first_action((self.session)((self.scene)(Setup { state, short_timer })), peer)
            })
        };
        let timers = TIMERS.into_iter().chain([self.own_timer]);
        timers.filter(|timer| action_times(timer) != action_times("")).collect()
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Peer {
    /// Reads everything and sends nothing.
    Silent,
    /// Reads everything, and sends an endless frame at one byte per second.
    Trickling,
    /// Neither reads nor sends.
    Stalled,
}

/// Returns the second in which the session first queues output, has an event or finishes.
fn first_action(mut session: impl Session<Instant = Duration>, peer: Peer) -> Option<u64> {
    let queued = session.outbox().remaining();
    if peer != Peer::Stalled {
        session.outbox().advance(queued);
    }
    if peer == Peer::Trickling {
        session.receive(b"ERROR\nmessage:");
    }
    let queued = session.outbox().remaining();
    (0..300).find(|second| {
        let now = Duration::from_secs(*second);
        if peer == Peer::Trickling {
            session.receive(b"x");
        }
        let is_finished = matches!(session.poll_io(now), Io::Finished);
        is_finished || session.poll_event(now).is_some() || session.outbox().remaining() != queued
    })
}

#[test]
fn the_diagrams_show_every_close_reason_of_their_role() {
    let source = read("src/session/error/mod.rs");
    let body = source.split_once("pub enum CloseReason {").unwrap().1;
    let lines = body.lines().take_while(|line| *line != "}").map(str::trim);
    let variants = lines.filter(|line| line.starts_with(char::is_uppercase));
    let reasons: Vec<_> = variants.filter_map(|line| line.split([' ', '(', ',']).next()).collect();
    assert!(reasons.contains(&"Eof"));
    for (module, of_other_role) in [("client", "Failed"), ("server", "Error")] {
        let docs = module_docs(module);
        for reason in &reasons {
            let is_drawn = diagram(&docs).contains(&format!("[{reason}]"));
            assert_eq!(is_drawn, *reason != of_other_role, "{module}: {reason}");
        }
    }
}

fn module_docs(module: &str) -> String {
    let source = read(format!("src/{module}/mod.rs"));
    let lines = source.lines().filter_map(|line| line.strip_prefix("//!"));
    lines.flat_map(|line| [line.strip_prefix(' ').unwrap_or(line), "\n"]).collect()
}

fn diagram(docs: &str) -> &str {
    docs.split_once("```text\n").unwrap().1.split_once("```").unwrap().0
}

/// Splits a cell at its commas, and removes the markup and footnote marks.
fn names(cell: &str) -> BTreeSet<&str> {
    let names = cell.split(',').map(|name| name.trim_matches([' ', '`', '²']));
    names.filter(|name| *name != "none").collect()
}

/// Returns the public methods of a module's session that change it and can fail.
fn fallible_methods(module: &str) -> Vec<String> {
    let mut methods = Vec::new();
    for source in files(&root().join("src").join(module), "rs").into_iter().map(read) {
        for block in source.split("\nimpl<I: Instant").skip(1) {
            for method in block.split("\n}").next().unwrap().split("    pub fn ").skip(1) {
                let signature = method.split('{').next().unwrap();
                if signature.contains("&mut self") && signature.contains("Result<") {
                    methods.push(signature.split(['(', '<']).next().unwrap().to_owned());
                }
            }
        }
    }
    assert!(!methods.is_empty(), "found no method in {module}");
    methods
}
