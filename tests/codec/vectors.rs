//! Runs the codec vectors: bytes to frames and frames to bytes, in every version.

use core::fmt::Debug;

use crate::prelude::*;
use serde_json::{Value, json};

const VECTORS: &str = include_str!("../data/codec-vectors.jsonl");

#[test]
fn decode_vectors_hold_for_any_reads() {
    let vectors = vectors("decode");
    assert_ne!(vectors.len(), 0);
    for vector in vectors {
        let id = &vector["id"];
        let outcome = setup(&vector).outcome(&bytes(&vector["in"]));
        let (mut found, mut kept) = (Vec::new(), Vec::new());
        for item in outcome.items {
            let Item::Frame(frame) = item else { continue };
            kept.extend(frame.malformed);
            found.push(PlainFrame { malformed: Vec::new(), ..frame });
        }
        assert_eq!(found, list(&vector["frames"]).iter().map(plain).collect::<Vec<_>>(), "{id}");
        assert_eq!(kept, list(&vector["kept"]).iter().map(bytes).collect::<Vec<_>>(), "{id}");
        let ended = vector["eof"] == true;
        match (vector["err"].as_str(), outcome.rest) {
            (None, Ok(rest)) => assert_eq!(rest, bytes(&vector["rest"]), "{id}"),
            (Some(kind), Ok(_)) if ended => {
                assert_eq!(variant(outcome.finish.unwrap_err().kind), kind, "{id}");
            }
            (Some(kind), Err(error)) => assert_eq!(variant(error.kind), kind, "{id}"),
            (expected, rest) => panic!("{id}: {rest:?} is not {expected:?}"),
        }
    }
}

#[test]
fn encode_vectors_hold() {
    let vectors = vectors("encode");
    assert_ne!(vectors.len(), 0);
    for vector in vectors {
        let id = &vector["id"];
        let frame = crate::streams::built(&plain(&vector["frame"]));
        let version = version(&vector["ver"]).unwrap();
        let content_length = match &vector["opts"] {
            Value::Null => ContentLength::Automatic,
            opts if *opts == json!({ "content_length": "omit" }) => ContentLength::Omit,
            other => panic!("{id}: {other}"),
        };
        let mut out = BytesMut::from("before");
        let result = encode(frame.as_frame_ref(), version, content_length, &mut out);
        let written = out.strip_prefix(b"before").unwrap();
        assert_eq!(written, bytes(&vector["out"]), "{id}");
        assert_eq!(result.err().map(variant).as_deref(), vector["err"].as_str(), "{id}");
    }
}

/// The other tests would ignore a misspelled field or operation.
#[test]
fn vectors_have_only_known_fields() {
    for line in VECTORS.lines() {
        let vector: Value = serde_json::from_str(line).expect(line);
        let known = match vector["op"].as_str() {
            Some("decode") => "op id note ver malformed opts in eof frames kept rest err",
            Some("encode") => "op id note ver opts frame out err",
            _ => panic!("unknown operation in {line}"),
        };
        for field in vector.as_object().unwrap().keys() {
            assert!(known.split(' ').any(|name| name == field), "unknown field {field} in {line}");
        }
    }
}

fn vectors(op: &str) -> Vec<Value> {
    let vectors = VECTORS.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    vectors.filter(|vector| vector["op"] == op).collect()
}

fn setup(vector: &Value) -> Setup {
    let mut setup = Setup { version: version(&vector["ver"]), ..Setup::default() };
    setup.config.malformed_header = match vector["malformed"].as_str() {
        Some("reject") => MalformedHeader::Reject,
        Some("keep") => MalformedHeader::Keep,
        other => panic!("malformed: {other:?}"),
    };
    for (option, bound) in vector["opts"].as_object().into_iter().flatten() {
        let bound = bound.as_u64().unwrap().try_into().unwrap();
        let limits = &mut setup.config.limits;
        match option.as_str() {
            "max_body" => limits.max_body_len = bound,
            "max_headers" => limits.max_headers = bound,
            "max_head_len" => limits.max_head_len = bound,
            other => panic!("option {other}"),
        }
    }
    setup
}

fn version(ver: &Value) -> Option<Version> {
    match ver.as_str().unwrap() {
        "pre" => None,
        ver => Some(Version::parse(ver).unwrap()),
    }
}

/// Converts a JSON array of command, headers and body.
fn plain(frame: &Value) -> PlainFrame {
    let command = Command::ALL.into_iter().find(|command| frame[0] == command.as_str()).unwrap();
    let text = |field: &Value| String::from_utf8(bytes(field)).unwrap();
    let headers =
        list(&frame[1]).iter().map(|header| (text(&header[0]), text(&header[1]))).collect();
    PlainFrame { command, headers, malformed: Vec::new(), body: bytes(&frame[2]) }
}

/// Encodes a JSON string as Latin-1. Any other value gives no bytes.
fn bytes(latin_1: &Value) -> Vec<u8> {
    let text = latin_1.as_str().unwrap_or_default();
    text.chars().map(|byte| u8::try_from(byte).unwrap()).collect()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the name of an error's variant. The vectors use one name for both `content-length` errors.
fn variant(error: impl Debug) -> String {
    let error = format!("{error:?}").replace("ConflictingContentLength", "InvalidContentLength");
    error.chars().take_while(char::is_ascii_alphanumeric).collect()
}
