//! Negotiates the WebSocket subprotocol with any header values. The results must match a plain reading
//! of the documented rules.

use stomp_proto::websocket::{Answer, offer, select, verify};
use stomp_proto::{Version, VersionSet};

use super::rules::bits;

/// The registered names, from the lowest version to the highest.
const NAMES: [(&str, Version); 3] =
    [("v10.stomp", Version::V1_0), ("v11.stomp", Version::V1_1), ("v12.stomp", Version::V1_2)];

/// Checks one input, and panics if it finds a fault.
///
/// The first byte selects two sets of versions. Each line of the rest is the value of a header.
pub fn run(input: &[u8]) {
    let Some((first, bytes)) = input.split_first() else { return };
    let Ok(text) = core::str::from_utf8(bytes) else { return };
    let supported = versions(*first);
    let offered = versions(first >> 3);

    let listed: Vec<_> = text.split(['\n', ',']).filter_map(version_named).collect();
    let highest = listed.into_iter().filter(|version| supported.contains(*version)).max();
    assert_eq!(select(text.split('\n'), supported), highest);

    assert_eq!(verify(offered, None), Answer::None);
    for line in text.split('\n') {
        assert_eq!(verify(offered, Some(line)), expected_answer(offered, line), "{line:?}");
    }

    // Both ends of a handshake agree on the highest common version.
    let common = offered.iter().filter(|version| supported.contains(*version)).max();
    let selected = select([offer(offered).as_str()], supported);
    let answer = verify(offered, selected.map(Version::subprotocol));
    assert_eq!(answer, common.map_or(Answer::None, Answer::Negotiated));
}

/// Returns the versions whose bit is set, of the lowest three.
fn versions(byte: u8) -> VersionSet {
    let switches = Version::ALL.into_iter().zip(bits::<3>(byte));
    switches.filter(|(_, is_set)| *is_set).map(|(version, _)| version).collect()
}

fn version_named(text: &str) -> Option<Version> {
    let entry = NAMES.iter().find(|(name, _)| *name == text.trim_matches([' ', '\t']));
    entry.map(|(_, version)| *version)
}

fn expected_answer(offered: VersionSet, line: &str) -> Answer {
    if line.bytes().all(|byte| byte == b' ' || byte == b'\t') {
        return Answer::None;
    }
    if offered.is_empty() {
        return Answer::Unsolicited(version_named(line));
    }
    match version_named(line) {
        Some(version) if offered.contains(version) => Answer::Negotiated(version),
        Some(version) => Answer::NotOffered(version),
        None => Answer::Unknown,
    }
}
