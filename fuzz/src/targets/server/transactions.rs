//! Checks that COMMIT reports the frames that the client sent, although the server decodes them twice.

use alloc::collections::BTreeMap;

use stomp_proto::codec::{DecodeErrorKind, Decoder, Item};
use stomp_proto::{Command, Frame, Version};

/// Compares the frames of each `Event::Commit` with those that a plain decoder finds in the input.
pub(super) fn check_commits(input: &[u8], version: Version, commits: &[Vec<Frame>]) {
    let mut decoder = Decoder::default();
    decoder.push(input);
    let mut commits = commits.iter();
    let mut open: BTreeMap<String, Vec<Frame>> = BTreeMap::new();
    while commits.len() > 0 {
        let frame = match decoder.next_item() {
            Ok(Some(Item::Frame(frame))) => frame,
            Ok(Some(Item::Eol)) => continue,
            // Only a server can ignore a blank body, so the rest cannot be checked.
            Err(error) if error.kind == DecodeErrorKind::UnexpectedBody => return,
            end => panic!("the input has too few COMMITs: {end:?}"),
        };
        // The first frame was CONNECT.
        decoder.set_version(version);
        let Some(name) = frame.header("transaction").map(String::from) else { continue };
        match frame.command() {
            Command::Begin => {
                open.insert(name, Vec::new());
            }
            Command::Send | Command::Ack | Command::Nack => {
                open.get_mut(&name).unwrap().push(frame);
            }
            Command::Commit => check_frames(&open[&name], commits.next().unwrap()),
            _ => {}
        }
    }
}

fn check_frames(sent: &[Frame], committed: &[Frame]) {
    let mut committed = committed.iter().peekable();
    for frame in sent {
        // A server can ignore an ACK or NACK, for example if its message is already settled.
        let is_committed = committed.next_if_eq(&frame).is_some();
        assert!(is_committed || frame.command() != Command::Send, "{frame:?} was not committed");
    }
    assert_eq!(committed.next(), None, "the client did not send this");
}
