//! Replays the recorded clients' output through a `Server`.

use std::collections::HashMap;

use super::broker::{self, Outcome};
use super::prelude::*;

/// How the recorded ActiveMQ refused a login.
const WRONG_PASSCODE: &str =
    "session closed by the application: \"User name [system] or password is invalid.\"";
const NO_LOGIN: &str =
    "session closed by the application: \"User name [null] or password is invalid.\"";

/// The recordings that our server closes before the client does, each with the end of the reason's text.
const ENDED_BY_THE_SERVER: [(&str, &str); 13] = [
    // It acknowledges an empty id: `ACK\nmessage-id:\n\n\0`. ActiveMQ answers with ERROR too.
    (
        "perl-net-stomp-1.1-activemq 1",
        "the message was never delivered, is already acknowledged, or was sent in auto mode",
    ),
    // Requirement C-016: the recorded broker refused the login.
    ("raw-auth-bad-activemq_auth_42211 1", WRONG_PASSCODE),
    ("raw-auth-bad-activemq_auth_42212 1", WRONG_PASSCODE),
    ("raw-auth-none-activemq_auth_42211 1", NO_LOGIN),
    ("raw-auth-none-activemq_auth_42212 1", NO_LOGIN),
    // These clients promise heart-beats and send none. The recorded brokers closed them too.
    (
        "raw-heartbeat-silent-client-1.2-activemq 1",
        "heart-beat timeout: the peer sent nothing within the agreed interval",
    ),
    (
        "raw-heartbeat-silent-client-1.2-rabbitmq 1",
        "heart-beat timeout: the peer sent nothing within the agreed interval",
    ),
    // `BOGUS\n\n\0`
    ("raw-ws-session-1.2-activemq 1", "at byte 2 of its line (stream offset 520)"),
    ("raw-ws-session-1.2-rabbitmq 1", "at byte 2 of its line (stream offset 509)"),
    ("raw-ws-session-1.2-rabbitmq_binframe 1", "at byte 2 of its line (stream offset 581)"),
    ("raw-ws-session-1.2-stompbrokerjs 1", "at byte 2 of its line (stream offset 549)"),
    // Requirement F-033: its DISCONNECT has no blank line.
    ("stomper-1.1-activemq 1", "NUL at byte 1, before the end of the head (stream offset 345)"),
    ("stomper-1.1-rabbitmq 1", "NUL at byte 1, before the end of the head (stream offset 333)"),
];

#[test]
fn server_closes_only_the_known_faulty_sessions() {
    let mut expected = ENDED_BY_THE_SERVER.iter();
    for_all(|recording, outcome| {
        if !closed_without_error(outcome.closed.as_ref()) {
            let reason = outcome.closed.as_ref().expect("a close reason").to_string();
            let is_expected =
                |entry: &(&str, &str)| entry.0 == recording.name() && reason.ends_with(entry.1);
            assert!(expected.next().is_some_and(is_expected), "{}: {reason}", recording.name());
        }
    });
    assert_eq!(expected.next(), None);
}

#[test]
fn client_frames_become_events() {
    for_all(|recording, outcome| {
        assert_matches(recording, &outcome.log.frames, &events_of(recording));
    });
}

#[test]
fn every_requested_receipt_is_sent() {
    for_all(|recording, outcome| {
        let frames = written(recording, outcome, Command::Receipt);
        let written = frames.iter().map(|frame| header(frame, name::RECEIPT_ID));
        let requested =
            requests(recording).into_iter().filter_map(|frame| frame.header(name::RECEIPT));
        let requested: Vec<_> = requested.map(|receipt| Some(receipt.into())).collect();
        assert_matches(recording, &written.collect::<Vec<_>>(), &requested);
    });
}

#[test]
fn acks_settle_the_matching_deliveries() {
    let (mut count, mut cumulative) = (0, Vec::new());
    for_all(|recording, outcome| {
        for (frame, deliveries) in &outcome.log.settled {
            let (ack_header, message_header) = match recording.version.expect("connected") {
                Version::V1_0 | Version::V1_1 => (name::MESSAGE_ID, name::MESSAGE_ID),
                Version::V1_2 => (name::ID, name::ACK),
            };
            let is_named =
                |message: &&Frame| header(message, message_header) == header(frame, ack_header);
            let number = (1..).zip(messages(recording)).find(|(_, message)| is_named(message));
            let number = number.map(|(number, _)| number);
            assert_eq!(deliveries.last().copied(), number, "{}: {frame:?}", recording.name());
            count += 1;
            if deliveries.len() > 1 {
                cumulative.push((recording.name(), deliveries.clone()));
            }
        }
    });
    assert_eq!(count, 255, "all but the ACK with an empty id");
    // All other clients acknowledge each message individually.
    let probes = ["raw-ack-cumulative-1.2-activemq 1", "raw-ack-cumulative-1.2-rabbitmq 1"];
    assert_eq!(cumulative, probes.map(|probe| (probe.to_owned(), vec![1, 2, 3])));
}

#[test]
fn messages_are_written_as_the_recorded_broker_wrote_them() {
    for_all(|recording, outcome| {
        assert_eq!(outcome.undelivered, [], "{}", recording.name());
        let written = written(recording, outcome, Command::Message);
        let written: Vec<_> = written.iter().map(without_extras).collect();
        let recorded: Vec<_> = messages(recording).map(without_extras).collect();
        assert_matches(recording, &written, &recorded);
    });
}

#[test]
fn events_do_not_depend_on_how_bytes_arrive() {
    for recording in recording::all() {
        let (whole, split) = (broker::replay(recording), broker::replay_in(recording, 1));
        assert_eq!(split.record.events, whole.record.events, "{}", recording.name());
        // An ERROR for a malformed frame is written at once. It names the receipt only if that header
        // came before the malformed line, or in the same read.
        let is_malformed =
            whole.record.events.iter().any(|event| event.contains("Protocol(Decode("));
        let late = if is_malformed { "ERROR\nreceipt-id:e1\n" } else { "ERROR\n" };
        let text = |(at, bytes): (_, Bytes)| {
            (at, String::from_utf8_lossy(&bytes).replace(late, "ERROR\n"))
        };
        let [split, whole] =
            [split, whole].map(|outcome| outcome.record.written.into_iter().map(text));
        assert!(split.eq(whole), "{}", recording.name());
    }
}

/// All recordings but those of [`raw_errors`](super::raw_errors).
fn for_all(mut check: impl FnMut(&Recording, &Outcome)) {
    for recording in
        recording::all().filter(|recording| !recording.capture.starts_with("raw-error-"))
    {
        check(recording, &broker::replay(recording));
    }
}

/// Asserts that `actual` equals `all`, or is a prefix of it if the server closed the session early.
fn assert_matches<T: core::fmt::Debug + PartialEq>(recording: &Recording, actual: &[T], all: &[T]) {
    if ENDED_BY_THE_SERVER.iter().any(|(name, _)| *name == recording.name()) {
        assert!(all.starts_with(actual), "{}: {actual:?}, not {all:?}", recording.name());
    } else {
        assert_eq!(actual, all, "{}", recording.name());
    }
}

/// What the recorded client sent, up to the end of its session.
fn requests(recording: &Recording) -> Vec<&Frame> {
    recording::through(Command::Disconnect, recording.frames(Role::Client))
}

/// The frames that must become events. Those of a transaction follow its COMMIT.
fn events_of(recording: &Recording) -> Vec<Frame> {
    let mut events = Vec::new();
    let mut transactions: HashMap<String, Vec<Frame>> = HashMap::new();
    for frame in requests(recording) {
        let Some(transaction) = header(frame, name::TRANSACTION) else {
            events.push(frame.clone());
            continue;
        };
        let held = transactions.entry(transaction.clone()).or_default();
        match frame.command() {
            Command::Begin | Command::Abort => held.clear(),
            Command::Commit => {
                let commit = Frame::builder(Command::Commit);
                events.push(commit.header(name::TRANSACTION, &transaction).build());
                events.append(held);
            }
            _ => held.push(frame.clone()),
        }
    }
    events
}

fn messages(recording: &Recording) -> impl Iterator<Item = &Frame> {
    recording.frames(Role::Server).filter(|frame| frame.command() == Command::Message)
}

/// The frames of that command that were written.
fn written(recording: &Recording, outcome: &Outcome, command: Command) -> Vec<Frame> {
    let bytes: Vec<u8> =
        outcome.record.written.iter().flat_map(|(_, bytes)| bytes.to_vec()).collect();
    let frames = recording::decode(Role::Server, recording.version, &bytes);
    frames.into_iter().filter(|frame| frame.command() == command).collect()
}

/// The sorted headers and the body of a MESSAGE. Omits `content-length`, which not every broker writes,
/// and the headers that `RabbitMQ` copies from the SEND.
fn without_extras(message: &Frame) -> (Vec<(String, String)>, &[u8]) {
    let extras = [name::CONTENT_LENGTH, name::RECEIPT, name::TRANSACTION];
    let mut headers = describe::headers(message.headers());
    headers.retain(|(name, _)| !extras.contains(&&**name));
    headers.sort();
    (headers, message.body())
}
