//! Says in one line what is to become of a stream.

use stomp_proto::codec::{DecodeError, DecodeErrorKind, MalformedHeader};
use stomp_proto::{Command, Version};

use crate::decoding::{Item, Outcome, Plain, Setup};

/// Before a version is set, and under each.
pub const ANY: [Option<Version>; 4] =
    [None, Some(Version::V1_0), Some(Version::V1_1), Some(Version::V1_2)];

/// What becomes of `bytes` where malformed header lines are fatal.
pub fn reject(version: impl Into<Option<Version>>, bytes: impl AsRef<[u8]>) -> Outcome {
    Setup::of(version).outcome(bytes.as_ref())
}

/// What becomes of `bytes` where malformed header lines are kept apart.
pub fn keep(version: impl Into<Option<Version>>, bytes: impl AsRef<[u8]>) -> Outcome {
    let mut setup = Setup::of(version);
    setup.config.malformed_header = MalformedHeader::Keep;
    setup.outcome(bytes.as_ref())
}

/// What becomes of `bytes` whatever is done about malformed header lines.
pub fn either(version: impl Into<Option<Version>>, bytes: impl AsRef<[u8]>) -> Outcome {
    let version = version.into();
    let outcome = reject(version, &bytes);
    assert_eq!(keep(version, bytes), outcome, "kept instead of rejected, {version:?}");
    outcome
}

/// A frame without malformed header lines.
pub fn frame(command: Command, headers: &[(&str, &str)], body: &[u8]) -> Item {
    frame_with_malformed(command, headers, &[], body)
}

/// A frame with malformed header lines kept apart.
pub fn frame_with_malformed(
    command: Command,
    headers: &[(&str, &str)],
    malformed: &[&[u8]],
    body: &[u8],
) -> Item {
    Item::Frame(Plain {
        command,
        headers: headers.iter().map(|&(name, value)| (name.into(), value.into())).collect(),
        malformed: malformed.iter().map(|line| line.to_vec()).collect(),
        body: body.to_vec(),
    })
}

/// What is to become of a stream. Where in its frame an error stands follows from the stream, and is
/// what its text says.
#[derive(Debug)]
pub struct Expected {
    items: Vec<Item>,
    rest: Result<Vec<u8>, Defect>,
    finish: Result<(), Defect>,
}

/// What is wrong, and behind how many bytes of the stream.
type Defect = (DecodeErrorKind, u64);

impl PartialEq<Expected> for Outcome {
    fn eq(&self, expected: &Expected) -> bool {
        let defect = |error: DecodeError| (error.kind, error.offset);
        self.items == expected.items
            && self.rest.clone().map_err(defect) == expected.rest
            && self.finish.map_err(defect) == expected.finish
    }
}

/// These items, and nothing behind them.
pub fn whole(items: impl Into<Vec<Item>>) -> Expected {
    Expected { items: items.into(), rest: Ok(Vec::new()), finish: Ok(()) }
}

/// These items, and `rest`, which reaches to byte `end` of the stream and waits for more.
pub fn waiting(items: impl Into<Vec<Item>>, rest: &[u8], end: u64) -> Expected {
    let truncated = (DecodeErrorKind::Truncated, end);
    Expected { items: items.into(), rest: Ok(rest.to_vec()), finish: Err(truncated) }
}

/// These items, and then an error.
pub fn failed(items: impl Into<Vec<Item>>, kind: DecodeErrorKind, offset: u64) -> Expected {
    let error = (kind, offset);
    Expected { items: items.into(), rest: Err(error), finish: Err(error) }
}
