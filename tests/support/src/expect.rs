//! Helpers to decode a stream and state the expected result in one line.

use stomp_proto::codec::{DecodeError, DecodeErrorKind, MalformedHeader};
use stomp_proto::{Command, Version};

use crate::decoding::{Item, Outcome, PlainFrame, Setup};

/// No negotiated version, and each version.
pub const ANY_VERSION: [Option<Version>; 4] =
    [None, Some(Version::V1_0), Some(Version::V1_1), Some(Version::V1_2)];

/// Decodes `bytes`, rejecting malformed header lines.
pub fn decode_strict(version: impl Into<Option<Version>>, bytes: impl AsRef<[u8]>) -> Outcome {
    Setup::of(version).outcome(bytes.as_ref())
}

/// Decodes `bytes`, keeping malformed header lines.
pub fn decode_lenient(version: impl Into<Option<Version>>, bytes: impl AsRef<[u8]>) -> Outcome {
    let mut setup = Setup::of(version);
    setup.config.malformed_header = MalformedHeader::Keep;
    setup.outcome(bytes.as_ref())
}

/// Decodes `bytes` both strictly and leniently, and asserts that the results are equal.
pub fn decode_both(version: impl Into<Option<Version>>, bytes: impl AsRef<[u8]>) -> Outcome {
    let version = version.into();
    let outcome = decode_strict(version, &bytes);
    assert_eq!(
        decode_lenient(version, bytes),
        outcome,
        "lenient and strict decoding differ, {version:?}"
    );
    outcome
}

/// A frame without malformed header lines.
pub fn frame(command: Command, headers: &[(&str, &str)], body: &[u8]) -> Item {
    frame_with_malformed(command, headers, &[], body)
}

/// A frame with malformed header lines.
pub fn frame_with_malformed(
    command: Command,
    headers: &[(&str, &str)],
    malformed: &[&[u8]],
    body: &[u8],
) -> Item {
    Item::Frame(PlainFrame {
        command,
        headers: headers.iter().map(|&(name, value)| (name.into(), value.into())).collect(),
        malformed: malformed.iter().map(|line| line.to_vec()).collect(),
        body: body.to_vec(),
    })
}

/// The expected result of decoding. It omits an error's position in its frame, which follows from the offset.
#[derive(Debug)]
pub struct Expected {
    items: Vec<Item>,
    rest: Result<Vec<u8>, ErrorAt>,
    finish: Result<(), ErrorAt>,
}

/// The kind of an error, and its offset in the stream.
type ErrorAt = (DecodeErrorKind, u64);

impl PartialEq<Expected> for Outcome {
    fn eq(&self, expected: &Expected) -> bool {
        let error_at = |error: DecodeError| (error.kind, error.offset);
        self.items == expected.items
            && self.rest.clone().map_err(error_at) == expected.rest
            && self.finish.map_err(error_at) == expected.finish
    }
}

/// Expects these items and no leftover bytes.
pub fn complete(items: impl Into<Vec<Item>>) -> Expected {
    Expected { items: items.into(), rest: Ok(Vec::new()), finish: Ok(()) }
}

/// Expects these items, then the incomplete frame `rest`, which ends at stream offset `end`.
pub fn incomplete(items: impl Into<Vec<Item>>, rest: &[u8], end: u64) -> Expected {
    let truncated = (DecodeErrorKind::Truncated, end);
    Expected { items: items.into(), rest: Ok(rest.to_vec()), finish: Err(truncated) }
}

/// Expects these items, then an error.
pub fn failed(items: impl Into<Vec<Item>>, kind: DecodeErrorKind, offset: u64) -> Expected {
    let error = (kind, offset);
    Expected { items: items.into(), rest: Err(error), finish: Err(error) }
}
