//! The format of a transcript: steps, settings, and events as JSON.

use std::fs;

use serde_json::{Value, json};
use stomp_proto::{CloseReason, Frame, HeartBeat, Version, VersionSet};

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/transcripts");

const ACTION_FIELDS: &str =
    "ack body destination headers id message-id receipt subscription transaction";

/// A transcript, as its file has it.
pub(crate) struct Transcript(pub(crate) Value);

/// One step. Its keyword is `who`, or `who-what`.
pub(crate) struct Step<'a> {
    pub(crate) who: &'a str,
    pub(crate) what: &'a str,
    pub(crate) argument: &'a Value,
    pub(crate) whole: &'a Value,
}

impl Transcript {
    pub(crate) fn all() -> Vec<Self> {
        let files = stomp_test::folder::entries(DIRECTORY).map(|path| {
            let transcript: Value =
                serde_json::from_slice(&fs::read(&path).expect("read")).expect("JSON");
            assert!(path.ends_with(required_text(&transcript, "id").to_lowercase() + ".json"));
            Self(transcript)
        });
        files.collect()
    }

    /// Asserts that the player knows every field, because it would ignore a misspelled one. The
    /// fields of an event need no list: an unknown one never matches.
    pub(crate) fn assert_known_fields(&self) {
        assert_fields(&self.0, "id title clauses websocket client server steps");
        assert_fields(&self.0["client"], "versions heart-beat host login passcode");
        assert_fields(&self.0["server"], "versions heart-beat session strict max-body-length");
        assert!(self.0["client"].is_object() || self.0["server"].is_object(), "no end to play");
        for Step { who, what, argument, whole } in self.steps() {
            let keyword = if what == "acts" { who.to_owned() } else { format!("{who}-{what}") };
            assert_fields(whole, &format!("{keyword} refused more"));
            match (who, what) {
                ("client" | "server", "acts") => {
                    let action = argument.as_object().expect("an action");
                    assert_eq!(action.len(), 1, "{whole}");
                    for fields in action.values() {
                        assert_fields(fields, ACTION_FIELDS);
                    }
                }
                ("client" | "server", "writes") => {
                    assert_fields(argument, "command headers suggested-message suggested-body");
                }
                ("client" | "server", "event" | "deadline" | "closes")
                | ("time" | "connection", "acts") => {}
                _ => panic!("unknown keyword in {whole}"),
            }
        }
    }

    pub(crate) fn steps(&self) -> impl Iterator<Item = Step<'_>> {
        self.0["steps"].as_array().expect("steps").iter().map(|whole| {
            let mut keys = whole.as_object().expect("a step").keys();
            let keyword = keys.find(|key| *key != "refused" && *key != "more").expect("a keyword");
            let (who, what) = keyword.split_once('-').unwrap_or((keyword, "acts"));
            Step { who, what, argument: &whole[keyword], whole }
        })
    }

    /// Returns variants of this transcript, each with one expectation changed, or one event or write removed.
    pub(crate) fn changes(&self) -> Vec<(String, Self)> {
        let mut all = Vec::new();
        // Skip an end that is not played: its output is only input here, and may have no effect.
        let steps = self.steps().enumerate().filter(|(_, step)| self.0.get(step.who).is_some());
        for (number, Step { who, what, whole, .. }) in steps {
            let [mut without, mut changed] = [self.0.clone(), self.0.clone()];
            if matches!(what, "event" | "writes") {
                without["steps"].as_array_mut().expect("steps").remove(number);
                all.push((format!("the removal of {whole}"), Self(without)));
            }
            let expected = &mut changed["steps"][number][format!("{who}-{what}")];
            if !matches!(what, "closes" | "acts") && change(expected) {
                all.push((format!("the change of {whole}"), Self(changed)));
            }
        }
        all
    }
}

/// Asserts that `value`, if it is an object, has only fields among the words of `known`.
fn assert_fields(value: &Value, known: &str) {
    let Some(object) = value.as_object() else { return };
    for field in object.keys() {
        assert!(known.split(' ').any(|name| name == field), "unknown field {field} in {value}");
    }
}

/// Changes the first scalar in `value`. Returns `false` if there is none.
fn change(value: &mut Value) -> bool {
    match value {
        Value::Null | Value::Bool(_) => *value = Value::from("changed"),
        Value::Number(number) => *value = Value::from(number.as_u64().map(|number| number + 1)),
        Value::String(text) => *text = text.replacen(['1', '2', 'a', '\n'], "changed", 1) + "x",
        Value::Array(values) => match values.first_mut() {
            Some(first) => return change(first),
            None => values.push(Value::from("changed")),
        },
        Value::Object(values) => return values.values_mut().next().is_some_and(change),
    }
    true
}

/// The string field `name`, if there is one.
pub(crate) fn text<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    object.get(name).and_then(Value::as_str)
}

/// The names and values of `headers`, which are pairs in an array.
pub(crate) fn headers(object: &Value) -> impl Iterator<Item = (&str, &str)> {
    let pairs = object["headers"].as_array().into_iter().flatten();
    pairs.map(|pair| (pair[0].as_str().expect("a name"), pair[1].as_str().expect("a value")))
}

pub(crate) fn required_text<'a>(object: &'a Value, name: &str) -> &'a str {
    text(object, name).expect(name)
}

pub(crate) fn versions(end: &Value) -> Option<VersionSet> {
    end["versions"].as_array()?.iter().map(|version| Version::parse(version.as_str()?)).collect()
}

pub(crate) fn heart_beat(end: &Value) -> Option<HeartBeat> {
    HeartBeat::parse(&format!("{},{}", end["heart-beat"][0], end["heart-beat"][1]))
}

/// The fields of an event, with the body of its frame and the first value of each header.
pub(crate) fn with_frame(mut fields: Value, frame: &Frame) -> Value {
    fields["body"] = json!(String::from_utf8_lossy(frame.body()));
    for header in frame.headers().iter() {
        fields["headers"][&*header.name()] = json!(frame.header(&header.name()));
    }
    fields
}

/// Whether `actual` has everything that `expected` has. It may have more.
pub(crate) fn contains(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (Value::Object(actual), Value::Object(expected)) => {
            expected.iter().all(|(name, expected)| {
                actual.get(name).is_some_and(|value| contains(value, expected))
            })
        }
        (Value::Array(actual), Value::Array(expected)) => {
            actual.len() == expected.len()
                && actual.iter().zip(expected).all(|(actual, expected)| contains(actual, expected))
        }
        _ => actual == expected,
    }
}

/// The implementation-neutral name that transcripts use for a close reason.
pub(crate) fn reason_name(reason: &CloseReason) -> &'static str {
    match reason {
        CloseReason::Disconnected => "disconnect",
        CloseReason::Eof => "end of stream",
        CloseReason::Lost => "lost",
        CloseReason::TimedOut => "timeout",
        CloseReason::PeerSilent => "silent",
        CloseReason::Protocol(_) => "protocol error",
        CloseReason::Error { .. } => "error",
        CloseReason::Failed { .. } => "failed by the application",
        reason => panic!("unknown reason {reason:?}"),
    }
}
